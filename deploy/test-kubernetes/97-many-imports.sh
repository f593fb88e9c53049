# With 2,000 imports (MANY_IMPORTS), a restart of the callers' gateways fails no new connection.
# shellcheck shell=bash

if [ -n "${KUBEBOX:-}" ]; then
  . deploy/test-kubernetes/production.sh
  IMPORTS=${MANY_IMPORTS:-2000}
  begin_production
  export_services
  openssl rand -hex 32 >"$token"
  b create secret generic admin --from-file "token=$token" >/dev/null
  h "$WEST" install rialto-bridge deploy/helm/rialto-bridge --namespace rialto-bridge --wait \
    --set "advertise=$network.253:7600,service.loadBalancerIP=$network.253" \
    --set "replicas=1,adminTokenSecret=admin,$(image_of "$IMAGE")"
  until_has bridge-1 r members
  join east "$EAST"
  join west "$WEST"
  install_dns "$EAST"
  await_imports
  begin_load

  k "$EAST" --namespace rialto rollout restart statefulset/rialto-gateway >/dev/null
  k "$EAST" --namespace rialto rollout status statefulset/rialto-gateway --timeout 1200s >/dev/null
  step "both gateways of east were restarted"
  end_writes
  end_load
  [ "$lost" = 0 ]
fi
