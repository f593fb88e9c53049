# One directory of exports, policies and a route, applied to both clusters with kubectl, configures
# the federation, and the objects' conditions say so. Needs Go, to download Gateway API's CRDs.
# shellcheck shell=bash

example=deploy/examples/gitops
route_crd=$(gateway_api_crds)/gateway.networking.k8s.io_httproutes.yaml
cat >"$work/grant.yaml" <<X
apiVersion: rialto.dev/v1alpha1
kind: Workspace
metadata: {name: store}
spec: {namespaces: [store]}
---
apiVersion: rialto.dev/v1alpha1
kind: Role
metadata: {name: gitops}
spec:
  rules:
  - kinds: [AccessPolicy, FailoverPolicy, TrafficPolicy, HTTPRoute]
    verbs: [write]
---
apiVersion: rialto.dev/v1alpha1
kind: RoleBinding
metadata: {name: store-gitops}
spec: {role: gitops, scope: "workspace:store", subjects: ["agent:east", "agent:west"]}
X

in_store() { k "$1" --namespace store "${@:2}"; }
# fetch KUBECONFIG POD [HEADER]: the response of store/web.
fetch() {
  local request="GET / HTTP/1.0\\r\\n${3:+$3\\r\\n}\\r\\n"
  in_store "$1" exec "$2" -- sh -c "printf '$request' | nc -w 5 web.store.svc.clusterset.local 80"
}
# reasons KUBECONFIG: the reason of `Ready` of the three policies and the route.
reasons() {
  local ready='conditions[?(@.type=="Ready")].reason'
  in_store "$1" get accesspolicy/web-buyers failoverpolicy/web trafficpolicy/web httproute/web \
    -o "jsonpath={range .items[*]}{.status.$ready}{.status.parents[*].$ready} {end}"
}
route_status() { in_store "$1" get httproute/web -o 'jsonpath={.status}'; }
all_served() { for config in "$EAST" "$WEST"; do until_has "Served Served Served Served" reasons "$config"; done; }
stated() {
  for kind in accesspolicies failoverpolicies trafficpolicies httproutes; do
    r get "$kind" --namespace store --output name 2>/dev/null
  done
}
none_stated() { [ -z "$(stated)" ] && echo "none"; }
edit_policy() { in_store "$1" patch "$2" --type merge -p "{\"spec\": $3}"; }

# The agents have run without Gateway API, and find it by themselves.
for config in "$EAST" "$WEST"; do
  k "$config" apply --server-side -f "$route_crd" >/dev/null
  await_crds "$config"
  k "$config" apply -k "$example" >/dev/null
done
for config in "$EAST" "$WEST"; do
  until_has "Forbidden Forbidden Forbidden Forbidden" reasons "$config"
  in_store "$config" wait pod --all --for condition=Ready --timeout 60s >/dev/null
done
expect "none" none_stated
until_has "version 1" fetch "$EAST" guest "x-canary: yes"
until_has "no RoleBinding lets agent:east" in_store "$EAST" get events --field-selector reason=Forbidden
step "without a grant nothing changes, and conditions and events say why"

r apply -f "$work/grant.yaml" >/dev/null
in_5_s "with the grant, every object is Ready in both clusters" all_served
for config in "$EAST" "$WEST"; do
  expect "403" fetch "$config" guest
  until_has "version 1" fetch "$config" buyer
  until_has "version 2" fetch "$config" buyer "x-canary: yes"
done
expect "Served" in_store "$EAST" get rialto
step "the AccessPolicy denies the guest, and the HTTPRoute routes by header"

expect "denies nobody" edit_policy "$EAST" rap/web-buyers '{"action": "DENY", "rules": []}'
expect "at least 1 items" edit_policy "$EAST" rap/web-buyers '{"rules": [{"from": []}]}'
expect "at least 1 properties" edit_policy "$EAST" rap/web-buyers '{"rules": [{"from": [{}]}]}'
expect "exactly one of" edit_policy "$EAST" rtp/web '{"limits": [{"requests": 1, "bytes": 1}]}'
edit_policy "$EAST" rap/web-buyers '{"rules": [{"from": [{"everybody": true}], "to": [{"paths": ["/a//b"]}]}]}' >/dev/null
until_has "Invalid Served Served Served" reasons "$EAST"
expect "403" fetch "$EAST" guest
expect "version 1" fetch "$EAST" buyer
k "$EAST" apply -k "$example" >/dev/null
all_served
step "the API server rejects common mistakes; another one leaves the last valid spec in force"

# Like Helm 3, `kubectl patch` does not ask for strict validation. Both clusters get the mistake,
# because one valid version would keep denying the guest.
for config in "$EAST" "$WEST"; do
  expect "lost its last caller" edit_policy "$config" rap/web-buyers '{"rules": [{"form": [{"clusters": ["east"]}]}]}'
  edit_policy "$config" rap/web-buyers '{"rules": [{"from": [{"clusters": ["east"]}], "too": [{"methods": ["PUT"]}]}]}' >/dev/null
  until_has "Invalid Served Served Served" reasons "$config"
done
expect "too" in_store "$EAST" get rap -o wide
expect "403" fetch "$EAST" guest
expect "version 1" fetch "$EAST" buyer
for config in "$EAST" "$WEST"; do k "$config" apply -k "$example" >/dev/null; done
all_served
in_store "$EAST" apply --validate=false -f - >/dev/null <<X
apiVersion: rialto.dev/v1alpha1
kind: AccessPolicy
metadata: {name: misspelled}
spec:
  targetRefs: [{group: multicluster.x-k8s.io, kind: ServiceImport, name: web}]
  action: ALLOW
  rules: [{form: [{clusters: [east]}]}]
X
until_has "403" fetch "$EAST" buyer
expect "403" fetch "$EAST" guest
in_store "$EAST" delete rap/misspelled >/dev/null
until_has "version 1" fetch "$EAST" buyer
step "a misspelled field opens no service, whichever client applies it"

# A template that renders no callers leaves a bare `from:`, which client-side apply sends as absent.
in_store "$EAST" apply -f - >/dev/null <<X
apiVersion: rialto.dev/v1alpha1
kind: AccessPolicy
metadata: {name: no-callers}
spec:
  targetRefs: [{group: multicluster.x-k8s.io, kind: ServiceImport, name: web}]
  action: ALLOW
  rules:
  - from:
    to: [{methods: [GET]}]
X
until_has "Invalid" in_store "$EAST" get rap/no-callers
expect "403" fetch "$EAST" guest
edit_policy "$EAST" rap/no-callers '{"rules": [{"from": [{"clusters": ["west"]}]}]}' >/dev/null
expect "lost its last caller" edit_policy "$EAST" rap/no-callers '{"rules": [{}]}'
edit_policy "$EAST" rap/no-callers '{"rules": [{"from": [{"everybody": true}]}]}' >/dev/null
until_has "version 1" fetch "$EAST" guest
in_store "$EAST" delete rap/no-callers >/dev/null
until_has "version 1" fetch "$EAST" buyer
step "a list without a value opens no service"

edit_policy "$EAST" rfp/web '{"overprovisioningPercent": 300}' >/dev/null
until_has "Served Conflicted Served Served" reasons "$EAST"
expect "cluster west states a different \`spec.overprovisioningPercent\`" in_store "$EAST" get rfp -o wide
expect "overprovisioningPercent: 200" r get failoverpolicy store/web --output yaml
edit_policy "$WEST" rfp/web '{"overprovisioningPercent": 300}' >/dev/null
until_has "overprovisioningPercent: 300" r get failoverpolicy store/web --output yaml
all_served
step "a change in one cluster waits for the other"

other='{"controllerName": "example.com/other", "parentRef": {"name": "edge"}, "conditions": [{"type": "Accepted",
  "status": "True", "reason": "Accepted", "message": "", "lastTransitionTime": "2026-01-01T00:00:00Z"}]}'
in_store "$EAST" patch httproute/web --subresource status --type json \
  -p "[{\"op\": \"add\", \"path\": \"/status/parents/-\", \"value\": $other}]" >/dev/null
r shift store/web web-v2=100 --wait >/dev/null
for config in "$EAST" "$WEST"; do k "$config" apply -k "$example" >/dev/null; done
until_has "overprovisioningPercent: 200" r get failoverpolicy store/web --output yaml
until_has "Overridden" route_status "$EAST"
expect "example.com/other" route_status "$EAST"
expect "version 2" fetch "$EAST" buyer
r unshift store/web --wait >/dev/null
expect "version 1" fetch "$EAST" buyer
step "a shift survives applying the directory again, and another controller's status is kept"

for role in view edit admin; do
  in_store "$EAST" create rolebinding "$role" --clusterrole "$role" --user "$role" >/dev/null
done
until_has "yes" in_store "$EAST" auth can-i create accesspolicies --as admin
expect "yes" in_store "$EAST" auth can-i list accesspolicies --as view
expect "yes" in_store "$EAST" auth can-i create trafficpolicies --as edit
expect "no" in_store "$EAST" auth can-i create accesspolicies --as edit
step "of Kubernetes' roles, only admin writes AccessPolicies"

# West withdraws the policy, so that only east holds it when east loses the CRD.
policy_crd=crd/accesspolicies.rialto.dev
in_store "$WEST" delete rap/web-buyers >/dev/null
k "$EAST" get "$policy_crd" -o json | python3 -c '
import json, sys
crd = json.load(sys.stdin)
crd["metadata"] = {name: crd["metadata"][name] for name in ("name", "labels", "annotations")}
json.dump(crd, sys.stdout)' >"$work/policy-crd.json"
k "$EAST" delete "$policy_crd" >/dev/null
# The agents report in order, so this change arrives after any withdrawal.
for config in "$EAST" "$WEST"; do edit_policy "$config" rfp/web '{"overprovisioningPercent": 400}' >/dev/null; done
until_has "overprovisioningPercent: 400" r get failoverpolicy store/web --output yaml
expect "web-buyers" stated
expect "403" fetch "$WEST" guest
k "$EAST" apply --server-side --field-manager helm -f "$work/policy-crd.json" >/dev/null
await_crds "$EAST"
until_has "store/web-buyers: orphan in effect" checked
expect "403" fetch "$WEST" guest
for config in "$EAST" "$WEST"; do k "$config" apply -k "$example" >/dev/null; done
all_served
step "deleting the CRD of AccessPolicy and creating it again opens no service"

for config in "$EAST" "$WEST"; do k "$config" delete -k "$example" --wait=false >/dev/null; done
until_has "none" none_stated
for config in "$EAST" "$WEST"; do
  k "$config" wait namespace/store --for delete --timeout 120s >/dev/null
  k "$config" delete -f "$route_crd" >/dev/null
done
r delete rolebinding store-gitops >/dev/null
r delete role gitops >/dev/null
r delete workspace store >/dev/null
# Only the warning about its recent callers stays for a while.
no_trace() {
  ! { r get services; checked; k "$EAST" get services -A -o yaml; } 2>&1 |
    grep -v "it recently served" | grep -w store && echo "no trace"
}
until_has "no trace" no_trace
are_ready "$EAST"
step "deleting the directory from both clusters leaves no trace"
