# ServiceAliases and ExternalServices come from Kubernetes objects, and a Service that fails over does
# so for its load balancer too.
# shellcheck shell=bash

a() { k "$EAST" --namespace aliases "$@"; }
verdict() { a get "$1" -o wide; }
alias_object() { echo "{apiVersion: rialto.dev/v1alpha1, kind: ServiceAlias, metadata: {name: $1}, spec: {service: aliases/web, $2}}"; }
state_alias() { { echo ---; alias_object "$@"; } | a apply -f - >/dev/null; }
bind_names() {
  echo "{apiVersion: rialto.dev/v1alpha1, kind: RoleBinding, metadata: {name: names},
    spec: {role: names, scope: '$1', subjects: ['agent:east']}}" | r apply -f - >/dev/null
}
ask_for() { a exec caller -- sh -c "printf 'GET / HTTP/1.0\r\n\r\n' | nc -w 5 $1 $2"; }
create_services() {
  helm upgrade rialto deploy/helm/rialto --kubeconfig "$EAST" --namespace rialto --reuse-values \
    --set "rbac.createServices=$1" >/dev/null
}

create_services true
for config in "$EAST" "$WEST"; do k "$config" create namespace aliases >/dev/null; done
until_has default k "$WEST" --namespace aliases get serviceaccounts
k "$WEST" --namespace aliases run web --image busybox:1 --expose --port 8080 --command -- \
  sh -c 'echo served by west >/tmp/index.html; exec httpd -f -p 8080 -h /tmp' >/dev/null
printf -- '---\n{apiVersion: multicluster.x-k8s.io/v1beta1, kind: ServiceExport, metadata: {name: web}}' |
  k "$WEST" --namespace aliases apply -f - >/dev/null
a run caller --image busybox:1 --command -- sleep infinity >/dev/null
k "$WEST" --namespace aliases wait --for condition=Ready pod/web --timeout 90s >/dev/null
cat >"$work/aliases.yaml" <<X
{apiVersion: rialto.dev/v1alpha1, kind: Workspace, metadata: {name: aliases}, spec: {namespaces: [aliases]}}
---
{apiVersion: rialto.dev/v1alpha1, kind: Role, metadata: {name: names}, spec: {rules: [{kinds: [ServiceAlias, ExternalService], verbs: [write]}]}}
X
r apply -f "$work/aliases.yaml" >/dev/null

bind_names workspace:aliases
state_alias web "clusterLocal: true"
until_has "in the whole federation" verdict servicealias/web
a create rolebinding team --clusterrole admin --user team >/dev/null
for kind in servicealiases externalservices; do [ "$(a auth can-i create "$kind" --as team 2>/dev/null)" = no ]; done
step "neither a namespace's admin nor a workspace's grant gives a name"

bind_names federation
until_has Served verdict servicealias/web
until_has "served by west" ask_for web 8080
until_has servicealias/web k "$EAST" --namespace default get events
expect RIA6005 r delete servicealias web
a apply -f - >/dev/null <<X
apiVersion: rialto.dev/v1alpha1
kind: ExternalService
metadata: {name: partner}
spec:
  service: aliases/partner
  host: api.partner.example
  ports: [{port: 8080}]
  clusters: [west]
  addresses: [$(k "$WEST" --namespace aliases get pod web -o 'jsonpath={.status.podIP}')]
X
until_has Served verdict externalservice/partner
until_has "served by west" ask_for partner.aliases.svc.clusterset.local 8080
step "a stated alias and a stated external service are served"

expect "gives no name" state_alias second "clusters: [east]"
state_alias second "hostnames: [api.partner.example], cluster: [east]"
until_has Invalid verdict servicealias/second
state_alias second "hostnames: [api.partner.example]"
until_has "belongs to ExternalService partner" verdict servicealias/second
a delete externalservice partner >/dev/null
until_has Served verdict servicealias/second
step "a taken name stays with its owner, and passes on when that is deleted"

a apply --server-side -f - >/dev/null <<X
apiVersion: v1
kind: Service
metadata: {name: web}
spec:
  type: LoadBalancer
  externalTrafficPolicy: Local
  selector: {app: web}
  ports: [{name: http, port: 8080, targetPort: 9090}]
X
if [ -n "$KUBEBOX" ]; then
  balancer() { a get service web -o 'jsonpath={.status.loadBalancer.ingress[0].ip}'; }
  until_has . balancer
  until_has "served by west" curl --noproxy '*' --silent --max-time 2 "http://$(balancer):8080"
fi
step "a server-side apply takes over the placeholder, and its load balancer fails over"

a delete servicealiases web second >/dev/null
stored_aliases() { echo "$(r get servicealiases --output name 2>/dev/null | wc -l) aliases"; }
until_has "0 aliases" stored_aliases
r delete rolebinding names >/dev/null
r delete -f "$work/aliases.yaml" >/dev/null
create_services false
for config in "$EAST" "$WEST"; do
  k "$config" --namespace aliases delete pods --all --grace-period 1 >/dev/null
  k "$config" delete namespace aliases >/dev/null
done
step "deleting the objects removes the names"
