# A node: containerd, the kubelet and kube-proxy.
# shellcheck shell=bash disable=SC2154  # kubebox sets the variables

node_name() { of_node "$name-node" "$1"; }
# containerd's state directory, and the prefix of its sockets.
runtime_of() { echo "/run/kubebox-$(namespace_of "$1")"; }
node_ctr() { ctr --address "$(runtime_of "$1").sock" --namespace k8s.io "${@:2}"; }

start_containerd() {
  local node=$1 home=$state/node-$1 runtime
  runtime=$(runtime_of "$node")
  mkdir -p "$home/cni"
  cat >"$home/cni/10.conflist" <<JSON
{"cniVersion": "1.0.0", "name": "$(namespace_of "$node")", "plugins": [
  {"type": "bridge", "bridge": "cni0", "isGateway": true, "hairpinMode": true,
   "ipam": {"type": "host-local", "dataDir": "$state/ipam",
            "ranges": [[{"subnet": "$(pod_range_of "$node")"}]], "routes": [{"dst": "0.0.0.0/0"}]}},
  {"type": "portmap", "capabilities": {"portMappings": true}}]}
JSON
  cat >"$home/containerd.toml" <<TOML
version = 2
root = "$home/containerd"
state = "$runtime"
[grpc]
address = "$runtime.sock"
[ttrpc]
address = "$runtime.ttrpc"
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "docker.io/kubebox/pause:1"
# Without CAP_SYS_RESOURCE, the kernel refuses the score that every pod asks for.
restrict_oom_score_adj = true
netns_mounts_under_state_dir = true
[plugins."io.containerd.grpc.v1.cri".cni]
bin_dir = "/usr/lib/cni"
conf_dir = "$home/cni"
TOML
  # The kubelet's volumes must propagate into containers.
  mount --make-rshared /
  start_in_node "$node" containerd containerd --config "$home/containerd.toml"
  wait_for "$(of_node containerd "$node")" node_ctr "$node" version
}

load_base_images() {
  local busybox=$state/images/busybox coredns=$state/images/coredns applet
  mkdir -p "$busybox"/{bin,tmp}
  cp /bin/busybox "$busybox/bin/"
  for applet in $(/bin/busybox --list); do
    [ "$applet" = busybox ] || ln -s busybox "$busybox/bin/$applet"
  done
  # Like the public image, it runs its arguments as a command.
  image docker.io/library/busybox:1 "$busybox" /bin/env
  image docker.io/kubebox/pause:1 "$busybox" /bin/sleep 2147483647
  install -D "${KUBEBOX_COREDNS:-$programs/bin/coredns}" "$coredns/coredns"
  image docker.io/kubebox/coredns:1 "$coredns" /coredns
}

start_kubelet() {
  local node=$1 home=$state/node-$1 cgroup
  for cgroup in $(cgroups_of "$node"); do mkdir -p "$cgroup" 2>/dev/null || true; done
  cat >"$home/kubelet.yaml" <<YAML
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
failCgroupV1: false
failSwapOn: false
cgroupDriver: cgroupfs
cgroupRoot: /kubebox-$(namespace_of "$node")
enforceNodeAllocatable: []
containerRuntimeEndpoint: unix://$(runtime_of "$node").sock
clusterDomain: cluster.local
clusterDNS: [$(dns_address)]
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
podLogsDir: $home/pods
evictionHard: {memory.available: 100Mi, nodefs.available: "1%", imagefs.available: "1%"}
# No registry has the images, so a full disk must not remove them.
imageGCHighThresholdPercent: 100
YAML
  cat >"$home/proxy.yaml" <<YAML
apiVersion: kubeproxy.config.k8s.io/v1alpha1
kind: KubeProxyConfiguration
mode: nftables
clusterCIDR: $(pod_range)
hostnameOverride: $(node_name "$node")
clientConnection: {kubeconfig: $state/kubeconfig}
conntrack: {maxPerCore: 0}
YAML
  start_in_node "$node" kubelet kubelet --kubeconfig kubeconfig --config "$home/kubelet.yaml" \
    --root-dir "$home/kubelet" --cert-dir "$home/kubelet/pki" \
    --hostname-override "$(node_name "$node")" --node-ip "$(address_of "$node")"
  # kube-proxy reads the node's address once, and soon gives up waiting for it.
  wait_for "$(of_node kubelet "$node")" cluster_kubectl get "node/$(node_name "$node")"
  start_in_node "$node" proxy kube-proxy --config "$home/proxy.yaml"
}

# Each node has a cgroup of its own, because a kubelet stops all pods in it that it does not know.
cgroups_of() {
  local hierarchy hierarchies=(/sys/fs/cgroup/*/)
  [ ! -e /sys/fs/cgroup/cgroup.controllers ] || hierarchies=(/sys/fs/cgroup/)
  for hierarchy in "${hierarchies[@]}"; do echo "${hierarchy}kubebox-$(namespace_of "$1")"; done
}

is_ready() {
  cluster_kubectl wait "node/$(node_name "$1")" --for condition=Ready --timeout 10s
}

remove_node() {
  local node=$1 runtime task cgroup
  runtime=$(runtime_of "$node")
  # The kubelet would start the containers again.
  kill_in_node "$node" kubelet
  for task in $(node_ctr "$node" tasks list --quiet 2>/dev/null); do
    node_ctr "$node" tasks delete --force "$task" >/dev/null 2>&1 || true
  done
  kill_in_node "$node"
  # Pods outlive a runtime that was already stopped, as by an interrupted run.
  for cgroup in $(cgroups_of "$node"); do
    find "$cgroup" -name cgroup.procs -exec xargs --no-run-if-empty --arg-file {} kill -KILL \; \
      2>/dev/null || true
  done
  awk -v home="$state/node-$node/" -v runtime="$runtime/" \
    'index($2, home) == 1 || index($2, runtime) == 1 { print $2 }' /proc/mounts |
    tac | xargs --no-run-if-empty umount --lazy
  for cgroup in $(cgroups_of "$node"); do
    find "$cgroup" -depth -type d -delete 2>/dev/null || true
  done
  find /var/log/containers -lname "$state/*" -delete 2>/dev/null || true
  rm -rf "$runtime" "$runtime".{sock,ttrpc}
}

# kill_in_node NODE [PROGRAM]: kills the processes in the node's namespace, and waits for their end.
kill_in_node() {
  local process killed=()
  for process in $(ip netns pids "$(namespace_of "$1")" 2>/dev/null); do
    [ $# = 1 ] || grep -qsx "$2" "/proc/$process/comm" || continue
    if kill -KILL "$process" 2>/dev/null; then killed+=("$process"); fi
  done
  for process in "${killed[@]}"; do
    while [ -e "/proc/$process/ns/net" ]; do sleep 0.1; done
  done
}
