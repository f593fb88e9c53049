# The charts of 508d764 are upgraded as docs/tasks/upgrade.md says, with unchanged values, and the
# control plane then grows to three nodes. RIALTO_RELEASED is that release's binary.
# shellcheck shell=bash

if [ -z "${KUBEBOX:-}" ] || [ -z "${RIALTO_RELEASED:-}" ]; then
  step "skipped: the upgrade from 508d764 needs kubebox's clusters and RIALTO_RELEASED"
else
  . tests/kubernetes/production.sh
  begin_production
  export_services
  mkdir "$work/released"
  git archive 508d764 deploy/helm | tar -x -C "$work/released"
  WITHOUT_PAGE=1 deploy/image-root.sh "$RIALTO_RELEASED" "$work/released/image"
  for cluster in "$KUBEBOX_EAST" "$KUBEBOX_WEST"; do
    "$KUBEBOX" image "${cluster% *}" docker.io/library/rialto:released "$work/released/image" /usr/bin/rialto
  done
  h "$WEST" install rialto-bridge "$work/released/deploy/helm/rialto-bridge" --namespace rialto-bridge --wait \
    --set "advertise=$network.252:7600,service.loadBalancerIP=$network.252,image.tag=released"
  b logs statefulset/rialto-bridge | sed -n 's/^admin-token //p' >"$token"
  until_has bridge-1 r members
  ( cd "$work/released" && IMAGE=rialto:released && join east "$EAST" && join west "$WEST" )
  install_dns "$EAST"
  await_imports west
  begin_load

  h "$WEST" upgrade rialto-bridge deploy/helm/rialto-bridge --namespace rialto-bridge --reuse-values \
    --set "$(image_of "$IMAGE")"
  control_plane_is_ready
  expect 1/1 b get statefulset rialto-bridge
  for config in "$EAST" "$WEST"; do
    h "$config" upgrade rialto deploy/helm/rialto --namespace rialto --reuse-values --set "$(image_of "$IMAGE")"
    all_are_ready "$config"
  done
  until_has "is finished" r upgrade finish
  step "both charts were upgraded from 508d764, and the control plane has one node still"
  # That release's pods stop after 5 s; with many imports, lookups and calls reach them for longer.
  end_writes
  end_load
  step "$lost calls failed while the pods of 508d764 stopped"

  begin_load
  b create secret generic admin --from-file "token=$token" >/dev/null
  h "$WEST" upgrade rialto-bridge deploy/helm/rialto-bridge --namespace rialto-bridge --reuse-values \
    --set adminTokenSecret=admin,bootstrap=false
  control_plane_is_ready
  until_has "3 of 3 nodes reachable" checked
  step "the control plane has grown to three nodes"
  end_writes
  end_load
  [ "$lost" = 0 ]
fi
