#!/usr/bin/env bash
# The last step of optimize.sh: BOLT records which blocks of code each component runs, and places
# them together. The kernel maps a program's file in pieces of 64 KiB or more, so a component then
# maps little code that it does not use.
#
#   reorder.sh BINARY OUTPUT    BINARY must be linked with --emit-relocs
set -euo pipefail
binary=$1 output=$2
work="$(realpath "$(mktemp -d "$binary.XXXXXX")")"
trap 'rm -rf "$work"' EXIT

# Its warnings about the assembly code of AWS-LC are expected, so only a failure shows them.
bolt() { llvm-bolt "$binary" "$@" >"$work/log" 2>&1 || { cat "$work/log" >&2; exit 1; }; }

# The functions that a component ran, the busiest first. A profile has a line for each branch:
# three fields for its source, three for its target, and two counts.
functions_of() {
  awk '$1 == 1 { count[$2] += $8 } $4 == 1 { count[$5] += $8 }
    END { for (name in count) if (count[name]) printf "%.0f %s\n", count[name], name }' \
    "$work/$1"-*.fdata | sort -rn | cut -d ' ' -f 2
}

# BOLT 22 takes the address of a packed relocation for its offset in the file, and would silently
# overwrite other data if the two differed.
offsets_are_addresses() {
  local type offset address
  while read -r type offset address _; do
    [ "$type" != LOAD ] || ((offset == address)) || return 1
  done < <(readelf --wide --segments "$binary")
}

if [[ "$(readelf --dynamic "$binary")" == *"(RELR)"* ]] && ! offsets_are_addresses; then
  echo "BOLT cannot rewrite the packed relocations of $binary; link it with Rust's own lld" >&2
  exit 1
fi

bolt -o "$work/rialto" --instrument --instrumentation-file="$work/process" \
  --instrumentation-file-append-pid
python3 -B "$(dirname "$0")/../bench/train.py" "$work/rialto" "$work"
merge-fdata -q -o "$work/all.fdata" "$work"/*-*.fdata
for role in gateway edge dns agent bridge; do functions_of "$role"; done |
  awk '!seen[$0]++' >"$work/order"

# Only Rust code is rewritten, whose names begin with _Z or _R. The cryptography stays as it is.
bolt -o "$work/reordered" --data="$work/all.fdata" --skip-funcs='[^_].*,_[^ZR].*' \
  --reorder-functions=user --function-order="$work/order" --reorder-blocks=ext-tsp \
  --split-functions --split-all-cold --split-eh --jump-tables=move --no-huge-pages
"$work/reordered" --version
install -D "$work/reordered" "$output"
