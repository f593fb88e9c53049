# Kubernetes' control plane, which runs in the first node's namespace and in the state directory.
# shellcheck shell=bash disable=SC2154  # kubebox sets the variables

start_control_plane() {
  local etcd=http://127.0.0.1:2379 server token
  server=https://$(address_of 1):6443
  # The prefix keeps YAML from reading it as a number.
  token=admin$(openssl rand -hex 16)
  echo "$token" >token
  echo "$token,admin,admin,system:masters" >tokens.csv
  openssl genrsa -out service-accounts.key 2048 2>/dev/null
  cat >kubeconfig <<YAML
apiVersion: v1
kind: Config
clusters: [{name: $name, cluster: {server: "$server", insecure-skip-tls-verify: true}}]
users: [{name: $name, user: {token: $token}}]
contexts: [{name: $name, context: {cluster: $name, user: $name}}]
current-context: $name
YAML
  chmod 600 kubeconfig

  start_in_node 1 etcd etcd --data-dir etcd --unsafe-no-fsync \
    --listen-client-urls "$etcd" --advertise-client-urls "$etcd"
  wait_for etcd in_node 1 curl --silent --fail --noproxy '*' "$etcd/health"
  start_in_node 1 apiserver kube-apiserver --etcd-servers "$etcd" \
    --advertise-address "$(address_of 1)" --secure-port 6443 --cert-dir certs \
    --service-account-issuer https://kubernetes.default.svc \
    --service-account-key-file service-accounts.key \
    --service-account-signing-key-file service-accounts.key \
    --service-cluster-ip-range "$(service_range)" \
    --token-auth-file tokens.csv --authorization-mode Node,RBAC \
    --allow-privileged --kubelet-preferred-address-types InternalIP
  wait_for apiserver curl --silent --fail --noproxy '*' --max-time 30 --cacert certs/apiserver.crt \
    --header "Authorization: Bearer $token" "$server/readyz"
  start_in_node 1 controller-manager kube-controller-manager --kubeconfig kubeconfig \
    --leader-elect=false --root-ca-file certs/apiserver.crt \
    --service-account-private-key-file service-accounts.key
  start_in_node 1 scheduler kube-scheduler --kubeconfig kubeconfig --leader-elect=false
}
