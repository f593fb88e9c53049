# A cluster's network: a bridge on this machine, and a network namespace for each node.
# shellcheck shell=bash disable=SC2154  # kubebox sets the variables

nodes() { cat "$state/nodes"; }

# of_node WORD NODE: the word itself for the first node, and `WORD-2` for the second.
of_node() { if [ "$2" = 1 ]; then echo "$1"; else echo "$1-$2"; fi; }
namespace_of() { of_node "$name" "$1"; }
address_of() { echo "172.30.$number.$(($1 + 1))"; }
pod_range() { echo "10.24$number.0.0/16"; }
pod_range_of() { echo "10.24$number.$((($1 - 1) * 128)).0/17"; }
service_range() { echo "10.$((100 + number)).0.0/16"; }
dns_address() { echo "10.$((100 + number)).0.10"; }

# `ip netns exec` would also hide the mounts that the kubelet and containerd share.
in_node() { nsenter --net="/run/netns/$(namespace_of "$1")" "${@:2}"; }

# start_in_node NODE NAME COMMAND...
start_in_node() {
  start "$(of_node "$2" "$1")" nsenter --net="/run/netns/$(namespace_of "$1")" "${@:3}"
}

create_network() {
  local node
  # Without an address of its own, a bridge changes it when a node is added.
  ip link add "kb$number" address "02:6b:62:00:00:0$number" type bridge
  ip address add "172.30.$number.1/24" dev "kb$number"
  ip link set "kb$number" up
  sysctl -qw net.ipv4.ip_forward=1
  for node in $(nodes); do connect_node "$node"; done
  # The addresses of load balancers, which kube-proxy serves.
  ip route add "172.30.$number.128/25" via "$(address_of 1)"
}

connect_node() {
  local node=$1 other
  ip netns add "$(namespace_of "$node")"
  ip link add "kb$number-$node" type veth peer name eth0 netns "$(namespace_of "$node")"
  ip link set "kb$number-$node" master "kb$number" up
  in_node "$node" ip link set lo up
  in_node "$node" ip address add "$(address_of "$node")/24" dev eth0
  in_node "$node" ip link set eth0 up
  in_node "$node" ip route add default via "172.30.$number.1"
  in_node "$node" sysctl -qw net.ipv4.ip_forward=1
  for other in $(nodes); do
    [ "$other" = "$node" ] ||
      in_node "$node" ip route add "$(pod_range_of "$other")" via "$(address_of "$other")"
  done
  # Pods keep their addresses between nodes, because a gateway identifies a caller by its address.
  in_node "$node" nft -f - <<NFT
table ip kubebox {
  chain postrouting {
    type nat hook postrouting priority srcnat
    ip saddr $(pod_range) ip daddr != $(pod_range) masquerade
  }
}
NFT
}

# Also removes what an interrupted `up` has left.
remove_network() {
  local node
  for node in $(nodes); do
    ip link delete "kb$number-$node" 2>/dev/null || true
    ip netns delete "$(namespace_of "$node")" 2>/dev/null || true
  done
  ip link delete "kb$number" 2>/dev/null || true
}
