# Each pod of a StatefulSet has a virtual IP in the other cluster, and keeps it across a restart.
# Needs the check `reach` before it.
# shellcheck shell=bash

k "$WEST" apply -f - <<'X' >/dev/null
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: store, namespace: shop}
spec:
  serviceName: store
  replicas: 2
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: store}}
  template:
    metadata: {labels: {app: store}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: store
        image: busybox:1
        imagePullPolicy: IfNotPresent
        command: [sh, -c, 'mkdir /tmp/www && hostname >/tmp/www/index.html && touch /tmp/ready && exec httpd -f -p 8080 -h /tmp/www']
        readinessProbe: {exec: {command: [test, -e, /tmp/ready]}, periodSeconds: 1, timeoutSeconds: 10}
---
apiVersion: v1
kind: Service
metadata: {name: store, namespace: shop}
spec:
  clusterIP: None
  selector: {app: store}
  ports: [{name: tcp, port: 80, targetPort: 8080}]
---
apiVersion: multicluster.x-k8s.io/v1beta1
kind: ServiceExport
metadata:
  name: store
  namespace: shop
  annotations: {rialto.dev/endpoint-ips: "true", rialto.dev/disable-failover: "true"}
X
store() { call "$EAST" client "store-$1.west.store.shop.svc.clusterset.local"; }
store_services() { # KUBECONFIG: the endpoint and the address of each derived Service
  k "$1" --namespace rialto get services --selector rialto.dev/import --output \
    'jsonpath={range .items[*]}{.metadata.annotations.rialto\.dev/service} {.spec.clusterIP}{"\n"}{end}' |
    grep '^shop/store' || echo none
}
store_slices() {
  k "$EAST" --namespace shop get endpointslices --selector multicluster.kubernetes.io/service-name=store \
    --output 'jsonpath={range .items[*].endpoints[*]}shop/store/{.hostname}.west {.addresses[0]}{"\n"}{end}'
}
store_export() { k "$WEST" --namespace shop get serviceexport store --output 'jsonpath={.status.conditions[*].message}'; }

for pod in 0 1; do
  until_has "store-$pod" store "$pod"
  for _ in $(seq 5); do expect "store-$pod" store "$pod"; done
done
store_before=$(store_services "$EAST")
[ "$(wc -l <<<"$store_before")" = 2 ]
while read -r line; do until_has "$line" store_slices; done <<<"$store_before"
expect none store_services "$WEST"
until_has "shop/store: virtual IPs for 2 endpoints, 2 ready" checked
expect "shop/store: failover is disabled; all callers use west" checked
step "a pod of east reaches each pod of the StatefulSet by its name, through a derived Service"

k "$WEST" --namespace shop scale statefulset/store --replicas 1 >/dev/null
until_has "2 endpoints, 1 ready" checked
k "$WEST" --namespace shop wait --for delete pod/store-1 --timeout 60s >/dev/null
[ "$(store_services "$EAST")" = "$store_before" ]
k "$WEST" --namespace shop scale statefulset/store --replicas 2 >/dev/null
until_has "store-1" store 1
[ "$(store_services "$EAST")" = "$store_before" ]
step "a pod that was replaced has the same virtual IP"

in_pod "$WEST" store-0 'rm /tmp/ready'
until_has "2 endpoints, 1 ready" checked
k "$WEST" --namespace shop patch service store --type merge \
  --patch '{"spec": {"publishNotReadyAddresses": true}}' >/dev/null
until_has "2 endpoints, 2 ready" checked
until_has "store-0" store 0
step "with publishNotReadyAddresses, a pod that is not ready is reached"

k "$WEST" --namespace shop annotate --overwrite serviceexport store rialto.dev/endpoint-ips=yes >/dev/null
until_has 'rialto.dev/endpoint-ips' store_export
until_has none store_services "$EAST"
k "$WEST" --namespace shop delete serviceexport/store service/store statefulset/store >/dev/null
step "an invalid annotation is named in the export's status, and the derived Services go"
