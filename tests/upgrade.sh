#!/usr/bin/env bash
# Tests an upgrade from an earlier release and the downgrade, also under load. Builds the commit
# FROM and runs its components beside this tree's. The build is cached in Cargo's target directory.
set -euo pipefail
cd "$(dirname "$0")/.."

from="$(git rev-parse --verify --quiet "${FROM:-63a8161}^{commit}")" || {
  echo "the commit ${FROM:-63a8161} is missing; in a shallow clone, run \`git fetch --unshallow\`" >&2
  exit 1
}
released="$(realpath -m "${CARGO_TARGET_DIR:-target}")/released/$from"
mkdir -p "$released/source"
git archive "$from" | tar -x -C "$released/source"
(cd "$released/source" && CARGO_TARGET_DIR="$released/target" cargo build --workspace --locked)

RIALTO_RELEASED="$released/target/debug/rialto" \
  cargo test --workspace --locked --test it -- released:: --ignored --nocapture "$@"
make --no-print-directory test-clients ARGS="-k earlier_release" \
  RIALTO="${CARGO_TARGET_DIR:-target}/debug/rialto" RIALTO_RELEASED="$released/target/debug/rialto"
