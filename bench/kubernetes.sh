#!/usr/bin/env bash
# An agent in front of a Kubernetes cluster of 2,000 Services, 20,000 endpoints and as many Pods.
#
#   kubernetes.sh [OPTION…]     the options are of `cargo bench --bench kubernetes`
#
# kubebox makes the cluster, which is removed again, as `large 3` unless KUBEBOX_LARGE says another.
# Only its API server and etcd go on: the objects are made by hand, and nothing is to run for them.
set -euo pipefail
cd "$(dirname "$0")/.."
KUBEBOX=${KUBEBOX:-tests/kubebox/kubebox}
cluster=${KUBEBOX_LARGE:-large 3}
name=${cluster% *} number=${cluster#* }
end() { "$KUBEBOX" down "$name" "$number" >/dev/null 2>&1 || true; }
trap end EXIT

state=$(dirname "$("$KUBEBOX" up "$name" "$number")")
for crd in deploy/helm/rialto/crds/*.yaml; do
  "$KUBEBOX" kubectl "$name" apply -f "$crd" >/dev/null
done
are_established() {
  "$KUBEBOX" kubectl "$name" wait --for condition=Established crd --all >/dev/null
}
# `kubectl wait` fails at once for a CRD that has no conditions yet.
for _ in $(seq 10); do are_established 2>/dev/null && break; sleep 1; done
are_established
for part in lb kubelet proxy scheduler controller-manager; do kill "$(cat "$state/pid/$part")"; done
${CARGO:-cargo} bench --workspace --locked --bench kubernetes -- \
  --server "172.30.$number.2:6443" --ca "$state/certs/apiserver.crt" --token "$state/token" "$@"
