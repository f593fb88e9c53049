# Three control plane nodes form their group. With many imports, upgrades, restarts, the loss of a
# node, rotations and a restore at a new address fail no call and lose no write.
# shellcheck shell=bash

if [ -z "$KUBEBOX" ]; then
  step "skipped: the upgrades under load need kubebox's clusters"
else
  . tests/kubernetes/production.sh
  begin_production
  export_services
  openssl rand -hex 32 >"$token"
  b create secret generic admin --from-file "token=$token" >/dev/null
  install_control_plane() {
    h "$WEST" install rialto-bridge deploy/helm/rialto-bridge --namespace rialto-bridge --wait \
      --set "advertise=$1:7600,service.loadBalancerIP=$1,adminTokenSecret=admin,$(image_of "$IMAGE")" "${@:2}"
  }
  install_control_plane "$network.250"
  until_has "3 of 3 nodes reachable" checked
  step "three control plane nodes have formed their group"

  install_east() { r join kubernetes east --kubeconfig "$EAST" --install --set "$(image_of "$IMAGE")" 2>"$work/install.log" ||
    { cat "$work/install.log" >&2; false; }; }
  west_token() { r join kubernetes west --secret 2>/dev/null | k "$WEST" apply -f - >/dev/null; }
  render_west() {
    helm template rialto deploy/helm/rialto --namespace rialto --kube-version 1.36 --include-crds \
      --set "cluster=west,joinTokenSecret=rialto-join,$(image_of "$IMAGE")" "$@"
  }
  west_token
  render_west | k "$WEST" apply -f - >/dev/null
  install_east
  all_are_ready "$EAST"
  all_are_ready "$WEST"
  install_dns "$EAST"
  step "east has joined by --install, west by rendered manifests and one Secret"
  expect "does not run in namespace" r uninstall kubernetes east --kubeconfig "$WEST" --namespace default
  expect "Helm did not install it" r uninstall kubernetes west --kubeconfig "$WEST"
  await_imports west
  begin_load

  h "$WEST" upgrade rialto-bridge deploy/helm/rialto-bridge --namespace rialto-bridge --reuse-values \
    --set bootstrap=false
  control_plane_is_ready
  marks=agent.podLabels.round=two,gateway.podLabels.round=two,dns.podLabels.round=two
  h "$EAST" upgrade rialto deploy/helm/rialto --namespace rialto --reuse-values --set "$marks"
  render_west --set "$marks,gateway.service.tcp=true" | k "$WEST" apply -f - >/dev/null
  all_are_ready "$EAST"
  all_are_ready "$WEST"
  until_has TCP k "$WEST" --namespace rialto get service rialto-gateway-0
  step "both charts were upgraded"

  restart_pods() {
    for pod in $(k "$1" --namespace rialto get pods --output name); do
      k "$1" --namespace rialto delete "$pod" --ignore-not-found >/dev/null
      sleep 2
      all_are_ready "$1"
    done
  }
  restart_pods "$EAST" & other=$!
  restart_pods "$WEST"
  wait "$other"
  for ordinal in 0 1 2; do
    b delete pod "rialto-bridge-$ordinal" >/dev/null
    sleep 2
    control_plane_is_ready
  done
  step "every pod was restarted in turn"

  b delete persistentvolumeclaim data-rialto-bridge-1 --wait=false >/dev/null
  b delete pod rialto-bridge-1 --grace-period 0 --force >/dev/null 2>&1
  until_has "removed the lost node" b logs rialto-bridge-1
  control_plane_is_ready
  until_has "3 of 3 nodes reachable" checked
  step "a control plane node lost its volume, and joined again by itself"

  for what in "cluster-ca west" control-plane-ca sealing-key; do
    r rotate $what >"$work/rotate.log" 2>&1 || { cat "$work/rotate.log" >&2; false; }
  done
  step "a cluster's CA, the control plane's CA and the sealing key were replaced"
  end_writes

  b create job last --from cronjob/rialto-bridge-backup >/dev/null
  b wait --for condition=Complete job/last --timeout 120s >/dev/null
  file=$(b logs job/last | grep -o 'rialto-[0-9a-zT.-]*Z.backup')
  b delete job last >/dev/null
  h "$WEST" uninstall rialto-bridge --namespace rialto-bridge --wait
  b delete persistentvolumeclaims data-rialto-bridge-{0,1,2} >/dev/null
  install_control_plane "$network.251" --set "replicas=1,backup.restore=$file"
  until_has bridge-1 r members
  west_token
  install_east
  h "$WEST" upgrade rialto-bridge deploy/helm/rialto-bridge --namespace rialto-bridge --reuse-values \
    --set replicas=3,backup.restore=,bootstrap=false
  control_plane_is_ready
  until_has "10 of 10 serve" checked
  step "a backup was restored at a new address, and every component followed"

  end_load
  [ "$lost" = 0 ]
  render_west --no-hooks | k "$WEST" delete -f - --selector app.kubernetes.io/name=rialto >/dev/null
  k "$WEST" --namespace rialto delete secret rialto-join >/dev/null
fi
