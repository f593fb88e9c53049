#!/usr/bin/env bash
# Stands in for kind, with kubebox's clusters `east` and `west`. Writes $HOME/NAME.kubeconfig.
set -euo pipefail
declare -A numbers=([east]=1 [west]=2)

# Adds what the quick start needs of kind: its context, its nodes' names, and a volume.
create() {
  local hosts='hosts {\n172.30.1.2 east-control-plane\n172.30.2.2 west-control-plane\nfallthrough\n}'
  local config
  config=$("$KUBEBOX" up "$1" "${numbers[$1]}")
  export KUBECONFIG=$HOME/$1.kubeconfig
  cp "$config" "$KUBECONFIG"
  kubectl config set-context "kind-$1" --cluster "$1" --user "$1"
  kubectl --namespace kube-system get configmap coredns --output jsonpath='{.data.Corefile}' |
    sed "/errors/a $hosts" |
    kubectl --namespace kube-system create configmap coredns --from-file Corefile=/dev/stdin \
      --dry-run=client --output yaml | kubectl apply -f -
  kubectl --namespace kube-system delete pods --selector k8s-app=kube-dns --wait=false
  kubectl create -f - <<YAML
apiVersion: v1
kind: PersistentVolume
metadata: {name: volume}
spec:
  capacity: {storage: 2Gi}
  accessModes: [ReadWriteOnce]
  local: {path: $(mktemp -d "$(dirname "$config")/volume.XXXX")}
  nodeAffinity:
    required:
      nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: Exists}]}]
YAML
}

case "$*" in
  'create cluster --name '*) create "$4" ;;
  'load image-archive '*' --name '*) "$KUBEBOX" load "$5" "$3" ;;
  'delete clusters '*) for name in "${@:3}"; do "$KUBEBOX" down "$name" "${numbers[$name]}"; done ;;
  *) echo "the test's kind does not know: $*" >&2; exit 2 ;;
esac
