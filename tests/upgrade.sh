#!/usr/bin/env bash
# Tests an upgrade from each release, or from the commit FROM, and the downgrade, also under load.
# The earlier binaries are kept in Cargo's target directory.
set -euo pipefail
cd "$(dirname "$0")/.."

RELEASES="63a8161 508d764 9918583"
target="$(realpath -m "${CARGO_TARGET_DIR:-target}")"
released="$target/released"

# build COMMIT OUTPUT: all commits share the compiled dependencies. The sources get the current time,
# so that Cargo does not take another commit's packages for theirs.
build() {
  rm -rf "$released/source"
  mkdir -p "$released/source"
  git archive "$1" | tar --extract --touch -C "$released/source"
  (cd "$released/source" && CARGO_TARGET_DIR="$released/target" cargo build --workspace --locked)
  install -D "$released/target/debug/rialto" "$2.new"
  mv "$2.new" "$2"
}

for name in ${FROM:-$RELEASES}; do
  from="$(git rev-parse --verify --quiet "$name^{commit}")" || {
    echo "the commit $name is missing; in a shallow clone, run \`git fetch --unshallow\`" >&2
    exit 1
  }
  echo "== from $name"
  export RIALTO_RELEASED="$released/$from/rialto"
  [ -x "$RIALTO_RELEASED" ] || build "$from" "$RIALTO_RELEASED"
  cargo test --workspace --locked --test it -- released:: --ignored --nocapture "$@"
  make --no-print-directory test-clients ARGS="-k earlier_release" \
    RIALTO="${RIALTO_UNDER_TEST:-$target/debug/rialto}" RIALTO_RELEASED="$RIALTO_RELEASED"
done
