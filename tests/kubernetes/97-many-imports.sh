# With 2,000 imports (MANY_IMPORTS), a restart of the callers' gateways fails no new connection.
# A fleet exports the services and west is uninstalled, so that only one API server is kept busy.
# shellcheck shell=bash

if [ -z "$KUBEBOX" ]; then
  step "skipped: the restart with many imports needs kubebox's clusters"
else
  . tests/kubernetes/production.sh
  IMPORTS=${MANY_IMPORTS:-2000} host=${BRIDGE%:*} fleet_dir=$work/many app_port=$((port + 20))
  h "$WEST" uninstall rialto --namespace rialto --wait --ignore-not-found
  k "$EAST" delete namespace many --ignore-not-found >/dev/null
  k "$EAST" create namespace many >/dev/null

  mkdir "$fleet_dir"
  { cat <<X
namespaces: [many]
services:
- namespace: many
  name: details
  export: true
  ports:
  - {name: http, port: 9080, targetPort: $app_port, protocol: http}
  - {name: tcp, port: 9081, targetPort: $app_port, protocol: tcp}
  - {name: grpc, port: 9082, targetPort: $app_port, protocol: grpc}
  - {name: udp, port: 9083, targetPort: $app_port, protocol: udp}
  endpoints: [{address: $host}]
X
    seq -f '- {namespace: many, name: s%g, export: true, ports: [{name: http, port: 80}], endpoints: []}' "$IMPORTS"
  } >"$fleet_dir/registry.yaml"
  cat >"$fleet_dir/node.yaml" <<X
agent:
  dataFolder: $fleet_dir/agent
  registry: {static: $fleet_dir/registry.yaml}
  socket: $fleet_dir/agent.sock
  tokenFile: $fleet_dir/join.token
  listen: 127.0.0.1:$((app_port + 1))
  admin: 127.0.0.1:$((app_port + 2))
gateway:
  id: vm-1
  dataFolder: $fleet_dir/gateway
  agentSocket: $fleet_dir/agent.sock
  tunnel: {listen: "$host:$((app_port + 3))"}
  capture: "off"
  admin: 127.0.0.1:$((app_port + 4))
dns:
  id: vm-1
  dataFolder: $fleet_dir/dns
  agentSocket: $fleet_dir/agent.sock
  listen: ["127.0.0.1:$((app_port + 5))"]
  admin: 127.0.0.1:$((app_port + 6))
X
  echo '{apiVersion: rialto.dev/v1alpha1, kind: Cluster, metadata: {name: many}, spec: {}}' |
    r apply -f - >/dev/null
  r join token --cluster many >"$fleet_dir/join.token" 2>/dev/null
  "$RIALTO" node --config "$fleet_dir/node.yaml" >"$fleet_dir/node.log" 2>&1 &
  started+=($!)
  "$RIALTO" demo app details --listen "$host:$app_port" --cluster many --instance vm-1 >/dev/null 2>&1 &
  started+=($!)
  await_imports many
  begin_load

  k "$EAST" --namespace rialto rollout restart statefulset/rialto-gateway >/dev/null
  k "$EAST" --namespace rialto rollout status statefulset/rialto-gateway --timeout 1200s >/dev/null
  step "both gateways of east were restarted"
  end_writes
  end_load
  [ "$lost" = 0 ]
fi
