#!/usr/bin/env bash
# Measures the control plane: what a change costs beside few and many services, and after what time
# the last of 1,000 watchers knows of one. Three members share core 1, and clients have core 0, as
# the benchmark kit has it for etcd.
# RIALTO_BIN names the binary, CONTROL_BENCH what `cargo bench --no-run --bench control` built;
# figures are added to the file FIGURES.
set -euo pipefail
rialto="${RIALTO_BIN:?names the rialto binary}"
bench="${CONTROL_BENCH:?names the built benchmark, target/release/deps/control-...}"
figures="${FIGURES:-/dev/stdout}"
work="$(mktemp -d)"
pids=()
stop() { [ ${#pids[@]} = 0 ] || { kill "${pids[@]}"; wait "${pids[@]}"; } 2>/dev/null || true; }
trap 'stop; rm -rf "$work"' EXIT

# Waits until a command succeeds.
until_works() { for _ in $(seq 100); do "$@" >/dev/null 2>&1 && return; sleep 0.1; done; "$@"; }

figure() { printf '%s\t%s\t%s\t%s\n' "$@" >> "$figures"; } # CASE NAME KEY VALUE

member() { # NUMBER
  local port=$((17600 + 10 * $1))
  cat > "$work/$1.yaml" <<YAML
id: bridge-$1
listen: 127.0.0.1:$port
rest: 127.0.0.1:$((port + 1))
admin: 127.0.0.1:$((port + 2))
data: $work/member-$1
YAML
  [ "$1" = 1 ] || echo "joinTokenFile: $work/$1.token" >> "$work/$1.yaml"
  taskset -c 1 "$rialto" bridge --config "$work/$1.yaml" > "$work/$1.out" 2> "$work/$1.log" &
  pids+=($!)
  until_works grep -qx ready "$work/$1.out"
}

client() { taskset -c 0 "$bench" "$1" 127.0.0.1:17611 "$token" "${@:2}"; }

ulimit -n "$(ulimit -Hn)"
"$bench" | tee "$work/changes"
while read -r services _ live memory _; do
  figure control "among $services" live_us "$live"
  figure control "among $services" memory_mib "$memory"
done < <(tail -n +2 "$work/changes")

member 1
export RIALTO_SERVER=http://127.0.0.1:17611
token="$(sed -n 's/^admin-token //p' "$work/1.out")"
export RIALTO_TOKEN_FILE="$work/admin.token"
echo "$token" > "$RIALTO_TOKEN_FILE"
for number in 2 3; do
  "$rialto" join token --member > "$work/$number.token"
  member "$number"
done
figure etcd rialto connections1000_last_p50_us "$(client watchers 1000)"
# A node serves 1,000 watches at most, so it must first notice that those have ended.
sleep 1
figure etcd rialto watch1000_last_p50_us "$(client streams 1000)"
