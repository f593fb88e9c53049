#!/usr/bin/env bash
# Builds the binary with profile-guided optimisation: compiles it with counters, runs
# bench/train.py on it, and compiles it again with the counts. See docs/install.md.
#
#   optimize.sh OUTPUT
set -euo pipefail
output="$(realpath -m "${1:?names the file to write}")"
cd "$(dirname "$0")/.."

host="$(rustc --print host-tuple)"
work="$(realpath -m "${CARGO_TARGET_DIR:-target}")/pgo"
built="$work/$host/release/rialto"
profdata="${LLVM_PROFDATA:-$(rustc --print sysroot)/lib/rustlib/$host/bin/llvm-profdata}"
export PATH="$PATH:/usr/sbin"

fail() { echo "$*" >&2; exit 1; }

llvm_major() { sed -n 's/.*LLVM version:* \([0-9]*\).*/\1/p'; }

check_prerequisites() {
  local llvm program
  llvm="$(rustc -vV | llvm_major)"
  [ "$("$profdata" merge --version 2>/dev/null | llvm_major)" = "$llvm" ] ||
    fail "llvm-profdata $llvm is missing: run \`rustup component add llvm-tools\`," \
      "or set LLVM_PROFDATA"
  for program in python3 nginx h2load dig dnsperf openssl; do
    command -v "$program" >/dev/null || fail "$program is missing: run \`make setup-optimized\`"
  done
}

# build FLAG FINAL_FLAG...: the first flag is for all packages, the others only for the binary.
# Because of --target, none applies to build scripts and macros.
build() {
  local flags IFS=$'\x1f'
  IFS=' ' read -ra flags <<<"${RUSTFLAGS:-}"
  flags+=("$1")
  CARGO_ENCODED_RUSTFLAGS="${flags[*]}" "${CARGO:-cargo}" rustc --locked --release \
    --package rialto --bin rialto --target "$host" --target-dir "$work" -- "${@:2}"
}

# The kernel maps a program's file in blocks of 64 KiB or more. This linker script keeps the
# functions that each component runs together, so that it maps little code of the others.
linker_script() {
  local role
  echo 'SECTIONS {'
  for role in gateway edge dns agent; do
    echo ".text.$role : { *("
    "$profdata" merge --sparse --output "$profiles/$role.profdata" "$profiles/$role"-*.profraw
    # A local function's name begins with "UNIT;". Link-time optimisation may append a suffix.
    "$profdata" show --covered "$profiles/$role.profdata" | sed 's/.*;//; s/.*/.text.&*/' | sort -u
    echo ') }'
  done
  echo '} INSERT BEFORE .text;'
}

check_prerequisites
# The counters are inserted before link-time optimisation, so this build can skip that work.
build -Cprofile-generate -Copt-level=0

# A new path for each run, so that Cargo never reuses code that was built with another profile.
rm -rf "$work"/profiles.*
profiles="$(mktemp -d "$work/profiles.XXXXXX")"
python3 -B bench/train.py "$built" "$profiles"
# Without --sparse, functions that did not run, such as those for Kubernetes, would count as cold.
"$profdata" merge --sparse --output "$profiles/all.profdata" "$profiles"/*.profraw
linker_script >"$profiles/layout.ld"

# The command line's own code was not optimised in the first build, so its counts do not match.
build "-Cprofile-use=$profiles/all.profdata" "-Clink-arg=-T$profiles/layout.ld" \
  -Cllvm-args=-profile-guided-section-prefix=false -Cllvm-args=-no-pgo-warn-mismatch
install -D "$built" "$output"
