#!/usr/bin/env bash
# Tests an upgrade from the last release, or from the commit FROM, and the downgrade, also under load.
# The earlier binary is RIALTO_RELEASED, or is built once and kept in Cargo's target directory.
set -euo pipefail
cd "$(dirname "$0")/.."

RELEASE=ad9648c5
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

if [ -z "${RIALTO_RELEASED:-}" ]; then
  name=${FROM:-$RELEASE}
  from="$(git rev-parse --verify --quiet "$name^{commit}")" || {
    echo "the commit $name is missing; in a shallow clone, run \`git fetch --unshallow\`" >&2
    exit 1
  }
  RIALTO_RELEASED="$released/$from/rialto"
  [ -x "$RIALTO_RELEASED" ] || build "$from" "$RIALTO_RELEASED"
fi
RIALTO_RELEASED="$(realpath "$RIALTO_RELEASED")"
export RIALTO_RELEASED
tests/run.sh released "$@"
