#!/usr/bin/env bash
# Fuzzes a parser: tests/fuzz/run.sh TARGET [SECONDS], where TARGET is a name in targets.rs. Inputs
# that add coverage go into corpora/TARGET.txt, one per line in base64, and the tests replay them.
# An input that crashes the parser is saved at the path that libFuzzer prints.
set -euo pipefail
cd "$(dirname "$0")"
target="${1:?name one of the targets in targets.rs}"
seconds="${2:-1800}"
folder="$(realpath -m "${CARGO_TARGET_DIR:-target}")/fuzz/$target"
corpus="corpora/$target.txt"

# Use the product's dependency versions.
cp ../../Cargo.lock .
host="$(rustc -vV | sed -n 's/^host: //p')"
export CARGO_TARGET_DIR="${folder%/*}/build"
# Coverage counters for libFuzzer; `--target` keeps them out of build scripts and macros.
RUSTFLAGS="-Cpasses=sancov-module -Cllvm-args=-sanitizer-coverage-level=4 \
-Cllvm-args=-sanitizer-coverage-inline-8bit-counters -Cllvm-args=-sanitizer-coverage-pc-table \
-Cllvm-args=-sanitizer-coverage-trace-compares -Cdebug-assertions -Coverflow-checks" \
  cargo build --release --target "$host"

mkdir -p corpora "$folder/found" "$folder/least" "$folder/broken"
number=0
while read -r line; do
  number=$((number + 1))
  base64 -d <<<"$line" >"$folder/found/kept-$number"
done < <(cat "$corpus" 2>/dev/null)

export RIALTO_FUZZ="$target"
run=("$CARGO_TARGET_DIR/$host/release/parsers" "-artifact_prefix=$folder/broken/" -max_len=2048)
"${run[@]}" -max_total_time="$seconds" -print_final_stats=1 "$folder/found"
# For `make test-all`, whose results are valid only while the tree stays as it is.
[ -z "${KEEP_CORPUS:-}" ] || exit 0
rm -f "$folder"/least/*
"${run[@]}" -merge=1 "$folder/least" "$folder/found"
for input in "$folder"/least/*; do base64 -w0 "$input" && echo; done | sort >"$corpus"
echo "$corpus: $(wc -l <"$corpus") inputs"
