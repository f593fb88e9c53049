#!/usr/bin/env bash
# Lints the shell, Python and Go files and the workflows; `make check` installs the linters.
set -euo pipefail
cd "$(dirname "$0")/.."

# These files are older than their language's linter. Do not add to the list.
exempt=(
  bench/{dns,http2,neighbours,udp}.py
  tests/telemetry/expressions.py
  tests/interop/websocket.py
  tests/telemetry/{collector.go,whole.py}
)
# The Kubernetes checks are parts of one script and share its variables.
exempt+=('tests/kubernetes/*.sh')
# Each of these is one call of an upstream suite, and vetting it would compile Kubernetes' client.
exempt+=(tests/conformance/{,mcs/}conformance_test.go)

files() { git ls-files --cached --others --exclude-standard "$@" "${exempt[@]/#/:!}"; }

mapfile -t scripts < <(files '*.sh' .ci/run tests/kubebox/kubebox)
shellcheck --external-sources --severity warning "${scripts[@]}"

if command -v actionlint >/dev/null; then
  actionlint .github/workflows/*.yml
else
  echo "actionlint is not installed, so the workflows are not checked" >&2
fi

mapfile -t python < <(files '*.py')
if [ "${#python[@]}" -gt 0 ]; then
  ruff check --no-cache --config tests/pyproject.toml "${python[@]}"
  ruff format --no-cache --config tests/pyproject.toml --check "${python[@]}"
  mypy --config-file tests/pyproject.toml --cache-dir "${CARGO_TARGET_DIR:-target}/tests/mypy" \
    "${python[@]}"
fi

if ! command -v go >/dev/null; then
  echo "Go is not installed, so its files are not checked" >&2
  exit 0
fi
for directory in $(files '*.go' | xargs -r dirname | sort -u); do
  mapfile -t sources < <(files '*.go' | grep "^$directory/[^/]*$" | xargs -n 1 basename)
  (cd "$directory" && go vet "${sources[@]}" && diff <(gofmt -l "${sources[@]}") /dev/null)
done
