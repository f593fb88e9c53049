#!/usr/bin/env bash
# Builds the binary with profile-guided optimisation: compiles it with counters, runs
# bench/train.py on it, and compiles it again with the counts. `make dist` packages the result.
#
#   optimize.sh OUTPUT
set -euo pipefail
output="$(realpath -m "${1:?names the file to write}")"
cd "$(dirname "$0")/.."

host="$(rustc --print host-tuple)"
work="$(realpath -m "${CARGO_TARGET_DIR:-target}")/pgo"
built="$work/$host/dist/rialto"
tools="$(rustc --print sysroot)/lib/rustlib/$host/bin"
profdata="${LLVM_PROFDATA:-$tools/llvm-profdata}"
export PATH="$PATH:/usr/sbin"
# Packaging strips debug information, so do not generate it.
export CARGO_PROFILE_DIST_DEBUG=false

fail() { echo "$*" >&2; exit 1; }

llvm_major() { sed -n 's/.*LLVM version:* \([0-9]*\).*/\1/p'; }

check_prerequisites() {
  local llvm program
  llvm="$(rustc -vV | llvm_major)"
  [ "$("$profdata" merge --version 2>/dev/null | llvm_major)" = "$llvm" ] ||
    fail "llvm-profdata $llvm is missing: run \`rustup component add llvm-tools\`," \
      "or set LLVM_PROFDATA"
  for program in python3 nm nginx h2load dig dnsperf openssl; do
    command -v "$program" >/dev/null || fail "$program is missing: on Debian, \`make dist\` installs it"
  done
}

# build FLAG FINAL_FLAG...: the first flag is for all packages, the others only for the binary.
# Because of --target, none applies to build scripts and macros.
build() {
  local flags IFS=$'\x1f'
  IFS=' ' read -ra flags <<<"${RUSTFLAGS:-}"
  flags+=("$1")
  CARGO_ENCODED_RUSTFLAGS="${flags[*]}" "${CARGO:-cargo}" rustc --locked --profile dist \
    --package rialto --bin rialto --target "$host" --target-dir "$work" -- "${@:2}"
}

# Rust's own linker, which is the default on x86-64.
has_lld() { [ "$host" = x86_64-unknown-linux-gnu ] && [ -d "$tools/gcc-ld" ]; }

has_glibc() { printf '%s\n' "glibc $1" "$(getconf GNU_LIBC_VERSION)" | sort -VC; }

check_prerequisites
# The counters are inserted before link-time optimisation, so this build can skip that work.
build -Cprofile-generate -Copt-level=0

# A new path for each run, so that Cargo never reuses code that was built with another profile.
rm -rf "$work"/profiles.*
profiles="$(mktemp -d "$work/profiles.XXXXXX")"
python3 -B bench/train.py "$built" "$profiles"
# Without --sparse, functions that did not run, such as those for Kubernetes, would count as cold.
"$profdata" merge --sparse --output "$profiles/all.profdata" "$profiles"/*.profraw

layout=()
if has_lld; then
  # Moves the blocks that never ran out of their functions, and orders the functions by component.
  layout=(-Cllvm-args={-enable-split-machine-functions,-mfs-psi-cutoff=0}
    -Cllvm-args=-enable-ext-tsp-block-placement "-Clinker=$PWD/deploy/link_in_order.py")
  export PROFILES="$profiles" LLVM_PROFDATA="$profdata"
  # Packed relocations make the file smaller and take less memory.
  ! has_glibc 2.36 || layout+=('-Clink-arg=-Wl,-z,pack-relative-relocs')
fi
# The command line's own code was not optimised in the first build, so its counts do not match.
build "-Cprofile-use=$profiles/all.profdata" -Cllvm-args=-no-pgo-warn-mismatch "${layout[@]}"
install -D "$built" "$output"
