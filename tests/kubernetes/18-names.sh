# Unchanged pods reach another cluster by a Service's ordinary name, by an alias, and an external
# server by its real name.
# shellcheck shell=bash

# reviews KUBECONFIG CLUSTER: a Deployment and a Service that answer with the cluster's name.
reviews() {
  k "$1" apply -f - >/dev/null <<X
apiVersion: apps/v1
kind: Deployment
metadata: {name: reviews, namespace: names}
spec:
  selector: {matchLabels: {app: reviews}}
  template:
    metadata: {labels: {app: reviews}}
    spec:
      terminationGracePeriodSeconds: 0
      containers:
      - name: web
        image: busybox:1
        imagePullPolicy: IfNotPresent
        command: [sh, -c, "echo served by $2 >/tmp/index.html; exec httpd -f -p 8080 -h /tmp"]
        readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 1}
---
apiVersion: v1
kind: Service
metadata: {name: reviews, namespace: names}
spec:
  selector: {app: reviews}
  ports: [{name: http, port: 9080, targetPort: 8080}]
---
apiVersion: multicluster.x-k8s.io/v1beta1
kind: ServiceExport
metadata: {name: reviews, namespace: names}
X
  k "$1" --namespace names rollout status deployment/reviews --timeout 60s >/dev/null
}
in_caller() { k "$EAST" --namespace names exec caller -- sh -c "$1"; }
request() { echo "printf 'GET / HTTP/1.0\r\nHost: $1:$2\r\n\r\n' | nc -w 1 $1 $2"; }
ask() { in_caller "$(request "$1" "${2:-9080}")"; }
own_objects() { echo "$(k "$EAST" get services,endpointslices --all-namespaces --selector rialto.dev/cluster-local -o name | wc -l) objects"; }
service_version() { k "$EAST" --namespace names get service reviews -o 'jsonpath={.metadata.resourceVersion}'; }
scale_reviews() { k "$EAST" --namespace names scale deployment/reviews --replicas "$1" >/dev/null; }
allow_services() {
  helm upgrade rialto deploy/helm/rialto --kubeconfig "$EAST" --namespace rialto --reuse-values \
    --set "rbac.createServices=$1" >/dev/null
}

for config in "$EAST" "$WEST"; do k "$config" create namespace names >/dev/null; done
reviews "$WEST" west
k "$EAST" --namespace names run caller --image busybox:1 --image-pull-policy IfNotPresent \
  --overrides '{"spec": {"terminationGracePeriodSeconds": 0}}' --command -- sleep 3600 >/dev/null
k "$EAST" --namespace names wait --for condition=Ready pod/caller --timeout 60s >/dev/null
server=$(k "$WEST" --namespace names get pods --selector app=reviews -o 'jsonpath={.items[0].status.podIP}')
cat >"$work/names.yaml" <<X
apiVersion: rialto.dev/v1alpha1
kind: ServiceAlias
metadata: {name: reviews}
spec: {service: names/reviews, hostnames: [reviews.internal.example.com], clusterLocal: true}
---
apiVersion: rialto.dev/v1alpha1
kind: ExternalService
metadata: {name: partner}
spec: {service: names/partner, host: api.partner.example, ports: [{port: 8080}], clusters: [west], addresses: [$server]}
X
r apply -f "$work/names.yaml" >/dev/null

until_has "rbac.createServices" checked
allow_services true
until_has "served by west" ask reviews
step "without a Service in east, \`reviews\` leads to west"

names=api.partner.example,reviews.internal.example.com
until_has "rialto install dns --hostname $names" checked
for config in "$EAST" "$WEST"; do "$RIALTO" install dns --kubeconfig "$config" --hostname "$names" >/dev/null 2>&1; done
until_has "served by west" ask reviews.internal.example.com
until_has "served by west" ask api.partner.example 8080
step "an alias and an external server resolve, once the cluster's DNS forwards their names"

k "$WEST" --namespace rialto delete pods --selector app.kubernetes.io/component=agent >/dev/null
are_ready "$WEST"
expect "served by west" ask api.partner.example 8080
expect external-services.json k "$WEST" --namespace rialto get secret rialto-agent -o yaml

reviews "$EAST" east
until_has "0 objects" own_objects
until_has "served by east" ask reviews
step "east's own Service took over the placeholder"

# The caller logs the uptime of each answer; the gap is from the last local one to the first remote.
version=$(service_version)
in_caller "until $(request reviews 9080) | grep -q 'served by east'; do sleep 0.1; done
  while :; do
    answer=\$($(request reviews 9080) 2>/dev/null | tail -n 1)
    echo \$(cut -d ' ' -f 1 /proc/uptime) \$answer
    [ \"\$answer\" != 'served by west' ] || exit 0
    sleep 0.05
  done" >"$work/answers" &
polling=$!
until_has "served by east" cat "$work/answers"
scale_reviews 0
until_has "served by west" cat "$work/answers"
wait "$polling"
gap=$(awk '/east/ {last = $1} /west/ {printf "%d", ($1 - last) * 1000}' "$work/answers")
[ "$gap" -le 2000 ] || { echo "west served only $gap ms after the last local answer" >&2; exit 1; }
step "west served \`reviews\` $gap ms after the last local answer"

scale_reviews 1
until_has "0 objects" own_objects
until_has "served by east" ask reviews
[ "$(service_version)" = "$version" ]
step "east serves it again, and its Service was never changed"

scale_reviews 0
until_has "1 objects" own_objects
r delete -f "$work/names.yaml" >/dev/null
until_has "0 objects" own_objects
allow_services false
for config in "$EAST" "$WEST"; do
  "$RIALTO" install dns --kubeconfig "$config" --remove-hostname "$names" >/dev/null 2>&1
  k "$config" delete namespace names >/dev/null
done
step "without the alias, nothing of it is left"
