# A bad object costs that object alone, large pods do not keep an agent from starting, an agent
# hands over to its standby, and it restores an identity that was wiped.
# shellcheck shell=bash

active_agent() { k "$WEST" --namespace rialto get lease rialto-agent -o 'jsonpath={.spec.holderIdentity}'; }
agent_log() { k "$WEST" --namespace rialto logs "$(active_agent)" "$@"; }
scale_details() {
  k "$WEST" --namespace books scale deployment/details --replicas "$1" >/dev/null
  until_has "$1/$1 healthy" r describe service books/details
}
replace_agent() {
  are_ready "$WEST"
  until_has "agent is up" agent_log
  agent_log --follow >"$work/old-agent.log" &
  k "$WEST" --namespace rialto delete pod "$(active_agent)" --timeout 60s >/dev/null
  are_ready "$WEST"
  until_has "agent is up" agent_log
}
# time_of TEXT: when the first line of a log with TEXT was written, in seconds.
time_of() { date --date "$(grep -F "$1" | sed -n '1s/{"timestamp":"\([^"]*\)".*/\1/p')" +%s.%N; }

k "$WEST" create -f - >/dev/null <<X
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: typo, namespace: default, labels: {kubernetes.io/service-name: typo}}
addressType: IPv4
ports: [{name: db, port: 80800}]
endpoints: []
X
until_has "default/typo" checked
scale_details 3
k "$WEST" --namespace default delete endpointslice typo >/dev/null
step "check names an EndpointSlice with port 80800, and new endpoints still arrive"

python3 - <<'X' | k "$WEST" create -f - >/dev/null
import json
for number in range(170):
    print(json.dumps({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": {"name": f"large-{number}", "namespace": "default", "labels": {"large": ""},
                     "annotations": {"template": "x" * 200_000}},
        "spec": {"schedulingGates": [{"name": "never"}], "containers": [{"name": "c", "image": "busybox:1"}]},
    }))
X
replace_agent
scale_details 1
k "$WEST" --namespace default delete pods --selector large --wait=false >/dev/null
step "the agent starts beside 170 pods of 200 kB"

h_west() { helm --kubeconfig "$WEST" --namespace rialto "$@"; }
if [[ $(helm version --short) == v3.* ]]; then replace=(--force); else replace=(--force-replace --server-side=false); fi
h_west upgrade rialto deploy/helm/rialto --reuse-values "${replace[@]}" >/dev/null
replace_agent
stopped=$(time_of "stopping; a second signal" <"$work/old-agent.log")
started_at=$(agent_log | time_of "agent is up")
scale_details 2
step "the agent keeps its identity through a forced upgrade, and hands over in $(
  echo "$started_at $stopped" | awk '{printf "%.2f s", $1 - $2}')"

box=$(basename "$(dirname "$WEST")")
if [ -e "/run/netns/$box" ]; then
  are_ready "$WEST"
  cut_off=$(active_agent)
  of_pod() { k "$WEST" --namespace rialto get pod "$cut_off" -o "jsonpath={.status.$1}"; }
  nsenter --net="/run/netns/$box" nft "add table ip deaf
    add chain ip deaf in { type filter hook prerouting priority -400; }
    add rule ip deaf in ip saddr $(of_pod podIP) tcp dport { 443, 6443 } drop"
  until_has terminated of_pod 'containerStatuses[0].lastState'
  step "an agent that alone lost the API server stops"
  scale_details 3
  nsenter --net="/run/netns/$box" nft delete table ip deaf
  scale_details 2
  are_ready "$WEST"
  step "its standby reports the cluster's changes"
fi
