# The checks of run.sh. Each `check_` function applies the directory first, so it can run alone.
# shellcheck shell=bash disable=SC2154  # run.sh and federation.sh set the variables

example=deploy/examples/bookstore site=books.example.com
import='group: multicluster.x-k8s.io, kind: ServiceImport'

in_store() { k "$1" --namespace bookstore "${@:2}"; }
name_of() { if [ "$1" = "$EAST" ]; then echo east; else echo west; fi; }
state_file() { echo "$work/$(name_of "$1").empty"; }

# In $work: `plain` is the example with a certificate and the image under test, and `v1` and `v2`
# are two versions of it with other policies.
write_directories() {
  cp -r "$example" "$work/plain"
  sed -i "s|newName: .*}|newName: ${IMAGE%:*}, newTag: ${IMAGE##*:}}|" "$work/plain/kustomization.yaml"
  openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 1 -subj "/CN=$site" \
    -addext "subjectAltName=DNS:$site" -keyout "$work/plain/tls.key" -out "$work/plain/tls.crt" 2>/dev/null
  cp -r "$work/plain" "$work/v1"
  cp -r "$work/plain" "$work/v2"
  sed -i 's|^\(.*\)/sa/reviews$|&\n\1/sa/old|' "$work/v1/policies.yaml"
  # Version 2 replaces a caller, renames a policy, and allows all paths except those of a DENY.
  cat - "$work/plain/policies.yaml" >"$work/v2/policies.yaml" <<Y
apiVersion: rialto.dev/v1alpha1
kind: AccessPolicy
metadata: {name: no-admin}
spec:
  targetRefs: [{$import, name: productpage}]
  action: DENY
  rules: [{to: [{paths: [/admin]}]}]
---
Y
  sed -i -e 's|^\(.*\)/sa/reviews$|&\n\1/sa/new|' -e 's|{name: backends}|{name: internal}|' \
    -e 's|, paths: \[/, /about\]||' "$work/v2/policies.yaml"
}

# apply KUBECONFIG DIRECTORY: as a GitOps controller does, which then deletes what is left over.
apply() {
  in_store "$1" apply -k "$work/$2" --prune --all \
    --prune-allowlist rialto.dev/v1alpha1/AccessPolicy >/dev/null 2>"$work/apply.log" ||
    { cat "$work/apply.log" >&2; return 1; }
}

# conditions KUBECONFIG KINDS: a line for each object, such as `HTTPRoute/a Accepted !ResolvedRefs`.
# A condition about an earlier generation is left out.
conditions() {
  in_store "$1" get "$2" -o json | python3 -c '
import json, sys
found = json.load(sys.stdin)
for it in found.get("items", [found]):
    status, generation = it.get("status", {}), it["metadata"]["generation"]
    every = [c for holder in [status, *status.get("parents", [])] for c in holder.get("conditions", [])]
    words = [("" if c["status"] == "True" else "!") + c["type"] for c in every
             if c.get("observedGeneration") == generation]
    print(it["kind"] + "/" + it["metadata"]["name"], *sorted(words, key=lambda word: word.lstrip("!")))'
}

# Prints `settled` if every object but the Gateway is in force, and otherwise those that are not.
settled() {
  local all
  all=$(conditions "$1" accesspolicies,failoverpolicies,trafficpolicies,httproutes,grpcroutes,tcproutes,serviceexports)
  grep -vE '/(storefront|to-https) Accepted ResolvedRefs$| Accepted (Overridden )?Ready ResolvedRefs$|^ServiceExport/.* !Conflict Ready Valid$' <<<"$all" ||
    echo settled
}
both_settle() { for config in "$EAST" "$WEST"; do until_has settled settled "$config"; done; }

address() { in_store "$1" get gateway/public -o 'jsonpath={.status.addresses[0].value}'; }
# from_outside ADDRESS PATH [OPTION…]: an HTTPS request from this machine, which verifies the certificate.
from_outside() {
  curl --silent --show-error --noproxy '*' --max-time 5 --cacert "$work/plain/tls.crt" \
    --resolve "$site:443:$1" "${@:3}" "https://$site$2"
}
# The bookstore's responses name nodes; this lists each with its cluster.
list_nodes() {
  for config in "$EAST" "$WEST"; do
    k "$config" get nodes -o name | sed "s|^node/||; s|\$| $(name_of "$config")|"
  done >"$work/nodes"
}
# page ADDRESS: where each part of the product page came from.
page() {
  from_outside "$1" / | python3 -c '
import json, sys
page = json.load(sys.stdin)
clusters = dict(line.split() for line in open(sys.argv[1]))
parts = [page, page["details"], page["reviews"]]
print(*("%s:%s@%s" % (it["service"], it["version"], clusters[it["cluster"]]) for it in parts))' "$work/nodes"
}

wait_for_pods() {
  for config in "$EAST" "$WEST"; do
    until_has public-rialto in_store "$config" get deployments
    in_store "$config" wait deployments --all --for condition=Available --timeout 180s >/dev/null
  done
}

# open_store DIRECTORY: sets `east` and `west` to the addresses of the edges.
open_store() {
  for config in "$EAST" "$WEST"; do apply "$config" "$1"; done
  wait_for_pods
  both_settle
  for config in "$EAST" "$WEST"; do until_has " Accepted Programmed" conditions "$config" gateway/public; done
  east=$(address "$EAST") west=$(address "$WEST")
  until_has "productpage:v1@east details:v1@east" page "$east"
  until_has "productpage:v1@west details:v1@west" page "$west"
}

# caller KUBECONFIG POD ACCOUNT SERVICE [OPTION…]: a pod that calls 20 times a second until `stop_caller`.
caller() {
  local config=$1 pod=$2 account=$3 url=http://$4.bookstore.svc.clusterset.local:9080/about
  in_store "$config" apply -f - >/dev/null <<Y
{apiVersion: v1, kind: ServiceAccount, metadata: {name: $account}}
Y
  in_store "$config" run "$pod" --image "$IMAGE" --restart Never \
    --overrides "{\"spec\": {\"serviceAccountName\": \"$account\"}}" \
    -- demo load "$url" --rate 20 --parallel 2 "${@:5}" >/dev/null
  in_store "$config" wait "pod/$pod" --for condition=Ready --timeout 120s >/dev/null
  # The command prints its report when the pod is deleted.
  kubectl --kubeconfig "$config" --namespace bookstore logs --follow "$pod" >"$work/$pod.json" &
  started+=($!)
}
stop_caller() {
  in_store "$1" delete "pod/$2" --wait=false >/dev/null
  until_has '"good"' cat "$work/$2.json"
}
# counted POD EXPRESSION: prints a caller's counts, and fails unless the Python expression holds.
counted() {
  python3 -c '
import json, sys
report = json.loads(open(sys.argv[1]).read().splitlines()[-1])
good, failed, versions = report["good"], report["failed"], report["versions"]
denied, lost = failed.get("status-403", 0), sum(failed.values())
print(f"           {sys.argv[2]}: {good} got through {versions}, {lost} did not {failed}")
sys.exit(0 if eval(sys.argv[3]) else f"expected {sys.argv[3]}: {report}")' "$work/$1.json" "$1" "$2"
}

# outside_caller NAME ADDRESS PATH: 10 requests a second; the file NAME gets a line with each status.
outside_caller() {
  curl --silent --noproxy '*' --max-time 5 --cacert "$work/plain/tls.crt" --resolve "$site:443:$2" \
    --rate 10/s --write-out '%{stderr}%{http_code}\n' "https://$site$3?[1-100000]" \
    >/dev/null 2>"$work/$1.statuses" &
  started+=($!)
  outside_callers+=($!)
  until_has 0 cat "$work/$1.statuses"
}
stop_outside_callers() { kill "${outside_callers[@]}"; outside_callers=(); }
statuses() { sort "$work/$1.statuses" | uniq -c | awk '{printf "%s%s times %s", (NR > 1 ? ", " : ""), $1, $2}'; }

# Sets the port of the storefront's backend, and waits for its conditions.
storefront_says() {
  in_store "$EAST" patch httproute/storefront --type json \
    -p "[{\"op\": \"replace\", \"path\": \"/spec/rules/0/backendRefs/0/port\", \"value\": $1}]" >/dev/null
  until_has "$2" conditions "$EAST" httproute/storefront
}

# argo_health OBJECT: what Argo CD's health script makes of an object in east.
argo_health() {
  in_store "$EAST" get "$1" -o json | python3 -c '
import json, sys
def lua(it):
    if isinstance(it, dict): return "{%s}" % ",".join("[%s]=%s" % (lua(k), lua(v)) for k, v in it.items())
    if isinstance(it, list): return "{%s}" % ",".join(map(lua, it))
    return "nil" if it is None else json.dumps(it, ensure_ascii=False)
print("obj =", lua(json.load(sys.stdin)))' |
    lua -e "dofile(); print(dofile('deploy/argocd/health.lua').status)"
}

check_outside() {
  for config in "$EAST" "$WEST"; do
    k "$config" apply -k "$work/plain" >/dev/null
    in_5_s "$(name_of "$config"): every export, route and policy is in force" until_has settled settled "$config"
    expect "Gateway/public Accepted" conditions "$config" gateway/public
  done
  wait_for_pods
  for config in "$EAST" "$WEST"; do
    in_5_s "$(name_of "$config"): with its pod ready, the Gateway is Programmed" \
      until_has " Accepted Programmed" conditions "$config" gateway/public
  done
  open_store plain
  step "HTTPS from outside: $(page "$east"); $(page "$west")"
  expect "2 200" from_outside "$east" /about --output /dev/null --write-out '%{http_version} %{http_code}'
  expect "403" from_outside "$east" /admin --output /dev/null --write-out '%{http_code}'
  expect "301 https://$site/about" curl --silent --noproxy '*' --max-time 5 --resolve "$site:80:$east" \
    --output /dev/null --write-out '%{http_code} %{redirect_url}' "http://$site/about"
  step "the edge speaks HTTP/2, redirects plain HTTP, and applies the AccessPolicy"

  in_5_s "a route to a missing port says so" storefront_says 9 "Accepted !ResolvedRefs"
  expect Degraded argo_health httproute/storefront
  expect "status 500" from_outside "$east" /about --output /dev/null --write-out 'status %{http_code}'
  in_5_s "the corrected route says so" storefront_says 9080 "Accepted ResolvedRefs"
  expect "productpage:v1@east" page "$east"
  for object in httproute/storefront httproute/reviews accesspolicy/backends; do
    expect Healthy argo_health "$object"
  done

  outside_caller failover "$east" /about
  in_store "$EAST" scale deployment/productpage --replicas 0 >/dev/null
  until_has "productpage:v1@west" page "$east"
  in_store "$EAST" wait pods --selector app=productpage --for delete --timeout 60s >/dev/null
  expect "productpage:v1@west" page "$east"
  in_store "$EAST" scale deployment/productpage --replicas 1 >/dev/null
  until_has "productpage:v1@east" page "$east"
  stop_outside_callers
  step "east's edge fails over to west and back: $(statuses failover)"
  if grep -qv 200 "$work/failover.statuses"; then return 1; fi
}

# versions PORT [OPTION…]: the versions that respond to ten calls of `stock` from a pod in east.
versions() {
  in_store "$EAST" exec deployment/productpage -- /usr/bin/rialto demo load --count 10 --connections fresh \
    "http://stock.bookstore.svc.clusterset.local:$1" "${@:2}" | grep -o '"versions":{[^}]*}'
}

check_protocols() {
  local version
  open_store plain
  for version in '' -v2; do
    cat <<Y
---
apiVersion: v1
kind: Service
metadata: {name: stock$version}
spec:
  selector: {app: reviews$version}
  ports:
  - {name: grpc, port: 9081, targetPort: 8080, appProtocol: kubernetes.io/h2c}
  - {name: tcp, port: 9082, targetPort: 8080, appProtocol: tcp}
---
{apiVersion: multicluster.x-k8s.io/v1beta1, kind: ServiceExport, metadata: {name: stock$version}}
Y
  done >"$work/stock.yaml"
  cat >"$work/stock-routes.yaml" <<Y
apiVersion: gateway.networking.k8s.io/v1
kind: GRPCRoute
metadata: {name: stock}
spec:
  parentRefs: [{$import, name: stock, port: 9081}]
  rules:
  - matches: [{method: {service: books.Stock, method: Count}}]
    backendRefs: [{$import, name: stock-v2, port: 9081}]
  - backendRefs: [{$import, name: stock, port: 9081}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: TCPRoute
metadata: {name: stock}
spec:
  parentRefs: [{$import, name: stock, port: 9082}]
  rules:
  - backendRefs: [{$import, name: stock-v2, port: 9082}]
Y
  # Only west has the backends and only east the routes.
  in_store "$WEST" apply -f "$work/stock.yaml" >/dev/null
  until_has '{"v1":10}' versions 9081/books.Stock/Count --grpc
  until_has '{"v1":10}' versions 9082/about
  in_store "$EAST" apply -f "$work/stock-routes.yaml" >/dev/null
  in_5_s "a GRPCRoute and a TCPRoute are in force" until_has settled settled "$EAST"
  expect '{"v2":10}' versions 9081/books.Stock/Count --grpc
  expect '{"v1":10}' versions 9081/books.Stock/List --grpc
  expect '{"v2":10}' versions 9082/about
  in_store "$EAST" delete -f "$work/stock-routes.yaml" >/dev/null
  until_has '{"v1":10}' versions 9081/books.Stock/Count --grpc
  until_has '{"v1":10}' versions 9082/about
  in_store "$WEST" delete -f "$work/stock.yaml" >/dev/null
  step "they route one gRPC method and all connections across clusters, until they are deleted"
}

# Applies every object of the directory each second, on the server side as Flux does, and logs a
# line for each round. kubectl itself takes longer than that to start on a small machine.
keep_applying() {
  local socket proxy
  socket=$work/$(name_of "$1").sock
  in_store "$1" apply -k "$work/plain" -o json >"$socket.json"
  kubectl --kubeconfig "$1" proxy --unix-socket "$socket" >"$socket.log" &
  proxy=$!
  until_has serve cat "$socket.log"
  python3 -c '
import http.client, json, os, socket, sys, time
path, flag = sys.argv[1:]
api = http.client.HTTPConnection("localhost")
api.sock = socket.socket(socket.AF_UNIX)
api.sock.connect(path)
objects = [json.loads(it["metadata"]["annotations"]["kubectl.kubernetes.io/last-applied-configuration"])
           for it in json.load(open(path + ".json"))["items"] if it["kind"] != "Namespace"]
while os.path.exists(flag):
    began = time.monotonic()
    for it in objects:
        version, plural = it["apiVersion"], it["kind"].lower().replace("policy", "policie") + "s"
        url = "/%s/%s/namespaces/bookstore/%s/%s?fieldManager=sync&force=true" % (
            "api" if version == "v1" else "apis", version, plural, it["metadata"]["name"])
        api.request("PATCH", url, json.dumps(it), {"Content-Type": "application/apply-patch+yaml"})
        response = api.getresponse()
        body = response.read()
        assert response.status == 200, body
    print(path, flush=True)
    time.sleep(max(0, began + 1 - time.monotonic()))' "$socket" "$work/applying" >>"$work/applies" ||
    { kill "$proxy"; return 1; }
  kill "$proxy"
}

check_rollout() {
  local appliers=() applier name since
  open_store plain
  caller "$EAST" shopper productpage reviews
  touch "$work/applying"
  for config in "$EAST" "$WEST"; do keep_applying "$config" & appliers+=($!); done
  started+=("${appliers[@]}")
  for name in east west; do until_has "$name.sock" cat "$work/applies"; done
  since=$SECONDS
  r shift bookstore/reviews reviews-v2 --steps 20,50,100 --every 10s --requests 20 --guard 'errors<5%' >/dev/null
  until_has "Overridden" conditions "$WEST" httproute/reviews
  until_has " Done " r rollout
  rm "$work/applying"
  for applier in "${appliers[@]}"; do wait "$applier"; done
  step "a rollout finished in $((SECONDS - since)) s, under $(wc -l <"$work/applies") applies to the two clusters"
  stop_caller "$EAST" shopper
  counted shopper 'versions["v1"] > 0 and versions["v2"] > 0 and lost < good / 20'
  for config in "$EAST" "$WEST"; do apply "$config" plain; done
  expect "reviews:v2" page "$east"
  expect "reviews:v2" page "$west"
  r unshift bookstore/reviews --wait >/dev/null
  expect "reviews:v1" page "$east"
  step "its weights outlast a further apply, until \`rialto unshift\`"
}

# stage_limit REQUESTS: both clusters state a limit for details, which goes to east first.
stage_limit() {
  for config in "$EAST" "$WEST"; do
    in_store "$config" apply -f - >/dev/null <<Y
apiVersion: rialto.dev/v1alpha1
kind: TrafficPolicy
metadata:
  name: details
  labels: {team: books}
  annotations: {rialto.dev/stages: 'east,west', rialto.dev/stage-every: 10s, rialto.dev/stage-requests: '20'}
spec:
  targetRefs: [{$import, name: details}]
  limits: [{requests: $1}]
Y
  done
}

check_staged() {
  open_store plain
  caller "$EAST" first productpage details
  caller "$WEST" second productpage details
  stage_limit 1000
  until_has Reconciling conditions "$EAST" trafficpolicy/details
  expect Progressing argo_health trafficpolicy/details
  both_settle
  expect "is done" r rollout wait bookstore/details
  step "a staged policy is Reconciling until it has passed both clusters"

  stage_limit 1
  for config in "$EAST" "$WEST"; do until_has " Stalled" conditions "$config" trafficpolicy/details; done
  expect Degraded argo_health trafficpolicy/details
  stage_limit 1
  expect "was reverted at stage 1 of 2 (east)" r rollout wait bookstore/details
  expect "requests: 1000" r get trafficpolicy bookstore/details --output yaml
  step "a harmful edit is reverted and Stalled, and a further sync does not start it again"

  stage_limit 2000
  both_settle
  expect "requests: 2000" r get trafficpolicy bookstore/details --output yaml
  stop_caller "$EAST" first
  stop_caller "$WEST" second
  counted first 'lost > 0'
  counted second 'lost == 0 and good > 0'
  step "the corrected edit passes, and no call in west has failed"

  echo '{apiVersion: rialto.dev/v1alpha1, kind: Tenant, metadata: {name: old, labels: {team: books}}, spec: {}}' \
    >"$work/pruned.yaml"
  r apply -f "$work/pruned.yaml" --prune -l team=books >/dev/null
  r apply -f "$example/grant.yaml" --prune --all >/dev/null
  if r get tenant old 2>/dev/null; then return 1; fi
  expect "requests: 2000" r get trafficpolicy bookstore/details --output yaml
  both_settle
  for config in "$EAST" "$WEST"; do in_store "$config" delete trafficpolicy/details >/dev/null; done
  step "\`rialto apply --prune\` keeps the clusters and what they state"
}

# kube-proxy empties the chain of a deleted Service at once, and removes it much later.
is_as_before() {
  state "$1" | grep -vE 'kube-proxy . chain (service|endpoint|external|local)-[^ ]+ .$' |
    diff "$(state_file "$1")" - | cut -c -300 && echo "as before"
}
left_in_federation() {
  local kind
  r status >/dev/null || return
  { for kind in services serviceexports httproutes accesspolicies failoverpolicies trafficpolicies; do
      r get "$kind" --namespace bookstore --output name 2>/dev/null
    done
    r status
    checked
  } | grep -v "it recently served" | grep -E 'bookstore|productpage|reviews|backends|public' ||
    echo "nothing is left"
}

check_delete() {
  open_store plain
  expect "still serves these Gateways: bookstore/public" r uninstall kubernetes east --kubeconfig "$EAST" --dry-run
  k "$EAST" delete -k "$work/plain" --wait=false >/dev/null
  k "$EAST" wait namespace/bookstore --for delete --timeout 180s >/dev/null
  expect "productpage:v1@west" page "$west"
  expect "403" from_outside "$west" /admin --output /dev/null --write-out '%{http_code}'
  step "deleted from east, the bookstore and its policies stay in force in west"
  k "$WEST" delete -k "$work/plain" --wait=false >/dev/null
  k "$WEST" wait namespace/bookstore --for delete --timeout 180s >/dev/null
  for config in "$EAST" "$WEST"; do until_has "as before" is_as_before "$config"; done
  until_has "nothing is left" left_in_federation
  step "deleted from both, it leaves no trace in a cluster or the control plane"
}

# may_call ACCOUNT: whether east's gateway lets the pod of that name call details.
may_call() {
  in_store "$EAST" exec "$1" -- /usr/bin/rialto demo load --count 1 \
    http://details.bookstore.svc.clusterset.local:9080/about |
    sed -e 's/.*"good":1,.*/allowed/' -e 's/.*"status-403".*/denied/'
}

# Neither version lets `guest` call a backend, or outside clients get /admin.
check_change() {
  local pod edge
  open_store v1
  # East's calls to ratings cross to west.
  in_store "$EAST" scale deployment/ratings --replicas 0 >/dev/null
  caller "$EAST" guest-local guest details
  caller "$EAST" guest-across guest ratings --connections fresh
  caller "$WEST" guest-west guest details
  for pod in old new; do caller "$EAST" "$pod" "$pod" details; done
  outside_caller admin-east "$east" /admin
  outside_caller admin-west "$west" /admin
  outside_caller shop-east "$east" /about
  until_has allowed may_call old
  expect denied may_call new

  apply "$EAST" v2
  until_has "AccessPolicy/productpage !Accepted" conditions "$EAST" accesspolicy/productpage
  until_has allowed may_call new
  step "east has version 2, and its changed policy waits for west"
  apply "$WEST" v2
  both_settle
  until_has denied may_call old
  expect 200 from_outside "$east" /health --output /dev/null --write-out '%{http_code}'
  step "both have version 2"

  apply "$EAST" v1
  until_has "AccessPolicy/productpage !Accepted" conditions "$EAST" accesspolicy/productpage
  stop_caller "$WEST" guest-west
  # shellcheck disable=SC2086  # a name and a number
  "$KUBEBOX" down $KUBEBOX_WEST
  WEST=''
  step "east is back at version 1, and west is destroyed with version 2"
  until_has settled settled "$EAST"
  expect allowed may_call old
  expect 403 from_outside "$east" /health --output /dev/null --write-out '%{http_code}'
  step "west is unreachable, and holds back no change"
  r drain west >/dev/null
  r delete cluster west --wait >/dev/null
  apply "$EAST" v2
  until_has settled settled "$EAST"
  until_has denied may_call old
  expect "productpage:v1@east details:v1@east" page "$east"
  step "west is removed from the federation, and east has version 2"

  stop_outside_callers
  for pod in guest-local guest-across old new; do stop_caller "$EAST" "$pod"; done
  for pod in guest-local guest-across guest-west; do counted "$pod" 'good == 0 and denied >= 100'; done
  for pod in old new; do counted "$pod" 'good > 0 and denied > 0'; done
  for edge in admin-east admin-west shop-east; do echo "           $edge: $(statuses "$edge")"; done
  for edge in admin-east admin-west; do
    [ "$(grep -c 403 "$work/$edge.statuses")" -ge 50 ]
    if grep -q '^[123]' "$work/$edge.statuses"; then return 1; fi
  done
  if grep -q 403 "$work/shop-east.statuses"; then return 1; fi
  step "no call that both versions deny got through, and none that both allow was denied"
}
