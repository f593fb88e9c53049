#!/usr/bin/env bash
# Starts one gateway of a measured pair from files alone, by the contract of the benchmark kit:
# FB_ROLE (gwa, gwb), FB_LISTEN, FB_UPSTREAM, FB_UPSTREAM2, FB_CERTS, FB_WORK, FB_VARIANT (tcp, http,
# two: tcp with two workers, on all cores; policies: http with a policy for everything; early: tcp
# with `tunnel.earlyData`; tls: tcp over the TCP transport).
# The kit's certificates are of a form that our gateways refuse (no `/rialto/gateway/ID`), so a pair
# of issuers is made beside them; both roles take their identities from there.
set -euo pipefail

rialto="${RIALTO_BIN:?names the release binary, target/release/rialto}"
variant="${FB_VARIANT:-tcp}"
more=()
workers=1
early=
case "$variant" in
  default) variant=tcp ;;
  early) variant=tcp early="earlyData: true" ;;
  tls) variant=tcp RIALTO_BENCH_TRANSPORT=tcp ;;
  policies) variant=http more=(--policies) ;;
  two) variant=tcp workers=2; taskset -pc "0-$(($(nproc --all) - 1))" $$ > /dev/null ;;
esac
# The near gateway's port is the service's; the far one cannot know it otherwise.
port="${RIALTO_BENCH_PORT:-19080}"
pair="$FB_CERTS/rialto-$variant${more[*]}"
mkdir -p "$pair" "$FB_WORK"

upstreams=("$FB_UPSTREAM")
[ -z "${FB_UPSTREAM2:-}" ] || upstreams+=("$FB_UPSTREAM2")
# Several far gateways run side by side, each on an address of its own.
admin="$(cut -d: -f1 <<< "$FB_LISTEN"):9913"
case "$FB_ROLE" in
  gwa) side=near tunnel="${FB_UPSTREAM%:*}" capture=bind admin="${FB_LISTEN%:*}:9903" ;;
  gwb) side=far tunnel="$FB_LISTEN" capture=off ;;
  *) echo "role $FB_ROLE: only pairs of gateways are measured (gwa, gwb)" >&2; exit 2 ;;
esac
# The near gateway dials from an address of its own network, and nobody dials it.
[ "$side" = near ] && tunnel="$(ip -o route get "$tunnel" | sed -n 's/.* src \([^ ]*\).*/\1/p'):0"

# Identities live a day; a pair that is older than half of it is made anew.
[ -z "$(find "$pair" -maxdepth 1 -name near.key -mmin +360)" ] || rm -rf "${pair:?}"/*
data="$(flock "$FB_CERTS" "$rialto" generate bench-state --folder "$pair" --side "$side" \
  --listen "$FB_LISTEN" --upstream "${upstreams[@]}" --protocol "$variant" --port "$port" "${more[@]}")"

cat > "$FB_WORK/gateway.yaml" <<YAML
id: $(basename "$data")
dataFolder: $data
agentSocket: $FB_WORK/agent.sock
tunnel:
  listen: $tunnel
  carriers: ${RIALTO_BENCH_TRANSPORT:-auto}
  $early
capture: $capture
admin: $admin
accessLog: ${RIALTO_BENCH_LOG:-off}
workers: $workers
${RIALTO_BENCH_SETTINGS:-}
YAML
exec "$rialto" gateway --config "$FB_WORK/gateway.yaml" --log warn
