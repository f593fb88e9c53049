# A fleet on this machine joins, with Eureka and Consul. A Spring Cloud client calls a service that
# lives only in Kubernetes, and a pod calls one that is registered only in Consul.
# Needs the check `reach` before it, and the programs that `make test-registries` installs.
# shellcheck shell=bash

programs=$(realpath -m "${CARGO_TARGET_DIR:-target}")/tests
spring=$programs/java-registries/spring consul=$programs/consul/bin/consul
if [ ! -d "$spring" ] || [ ! -x "$consul" ]; then
  step "skipped: Eureka and Consul are not installed; run 'make test-registries' first"
  return
fi

fleet=$work/fleet host=127.19.0.1 fleet_processes=()
mkdir "$fleet"
# in_fleet NAME COMMAND…: starts a program in the background.
in_fleet() {
  "${@:2}" >"$fleet/$1.log" 2>&1 &
  started+=($!) fleet_processes+=($!)
}
start_spring() {
  in_fleet "$1" java -XX:TieredStopAtLevel=1 -Xshare:auto -XX:+UseSerialGC -cp "$spring/*:$spring" \
    "rialto.$1" --server.address=$host --spring.cloud.zookeeper.enabled=false \
    --eureka.client.service-url.defaultZone=http://$host:8761/eureka "${@:2}"
}
get() { curl --silent --show-error --fail --noproxy '*' "$@"; }

start_spring Registry --server.port=8761 --eureka.server.response-cache-update-interval-ms=1000 \
  --eureka.client.register-with-eureka=false --eureka.client.fetch-registry=false
start_spring Application --server.port=8081 --spring.application.name=orders \
  --eureka.client.register-with-eureka=false --eureka.client.jersey.enabled=false \
  --eureka.client.registry-fetch-interval-seconds=1 --spring.cloud.loadbalancer.cache.enabled=false
in_fleet consul "$consul" agent -dev -bind $host -client $host -node fleet \
  -hcl disable_update_check=true -hcl 'connect{enabled=false}'
until_has applications get http://$host:8761/eureka/apps
until_has orders get http://$host:8081/
until_has $host get http://$host:8500/v1/status/leader
get --request PUT http://$host:8500/v1/agent/service/register --data \
  '{"Name": "orders", "Address": "'$host'", "Port": 8081, "Meta": {"rialto-export": "true"}}'
step "Eureka, Consul and a Spring Cloud application run"

r apply -f - >/dev/null <<X
apiVersion: rialto.dev/v1alpha1
kind: Cluster
metadata: {name: fleet}
spec: {vipRange: 127.20.0.0/16}
X
r join token --cluster fleet >"$fleet/token" 2>/dev/null
echo "{allowLoopback: true, services: []}" >"$fleet/registry.yaml"
cat >"$fleet/node.yaml" <<X
agent:
  dataFolder: $fleet/agent
  registry: {static: $fleet/registry.yaml}
  socket: $fleet/agent.sock
  tokenFile: $fleet/token
  listen: $host:9905
  admin: $host:9902
  discovery:
    sources:
    - {name: consul, namespace: shop, protocol: http, consul: {urls: ["http://$host:8500"]}}
    - name: eureka
      namespace: shop
      eureka: {urls: ["http://$host:8761/eureka"], pollInterval: 1s}
      publish: {}
gateway:
  id: gateway
  dataFolder: $fleet/gateway
  agentSocket: $fleet/agent.sock
  tunnel: {listen: "0.0.0.0:19443", outboundOnly: true}
  admin: $host:9903
dns:
  id: dns
  dataFolder: $fleet/dns
  agentSocket: $fleet/agent.sock
  listen: ["$host:5353"]
  upstreams: []
  admin: $host:9904
X
in_fleet node "$RIALTO" node --config "$fleet/node.yaml"

until_has "hello from west" get http://$host:8081/call/hello
step "a Spring Cloud client on Eureka called a service that lives only in west"
orders() { call "$EAST" client orders.shop.svc.clusterset.local 8081 | sed -n "s/^orders$/served by orders/p"; }
until_has "served by orders" orders
step "a pod of east called a service that is registered only in Consul"

# A cluster cannot be deleted while it exports a service.
get --request PUT http://$host:8500/v1/agent/service/deregister/orders
delete_fleet() { r delete cluster fleet && echo "the fleet is deleted"; }
until_has "the fleet is deleted" delete_fleet
# Consul can hang after SIGTERM.
kill -KILL "${fleet_processes[@]}" 2>/dev/null || true
wait "${fleet_processes[@]}" 2>/dev/null || true
until_has "1 pair of clusters is connected" checked
step "the fleet has left"
