# A limit for busy pods holds once metrics-server says that they are; without one, `check` tells so.
# METRICS_SERVER names the program, linked statically, for a cluster of kubebox.
# shellcheck shell=bash

# The API server of such a cluster checks who asks, and passes the question on without saying who.
metrics_server() {
  cat <<'X'
{apiVersion: v1, kind: ServiceAccount, metadata: {name: metrics-server, namespace: kube-system}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: metrics-server}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: cluster-admin}
subjects: [{kind: ServiceAccount, name: metrics-server, namespace: kube-system}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: metrics-reader}
rules:
- {apiGroups: [metrics.k8s.io], resources: [pods], verbs: [list]}
- {nonResourceURLs: [/apis, /apis/*], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: metrics-reader}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: metrics-reader}
subjects: [{kind: User, name: "system:anonymous"}]
---
apiVersion: v1
kind: Pod
metadata: {name: metrics-server, namespace: kube-system, labels: {app: metrics-server}}
spec:
  serviceAccountName: metrics-server
  containers:
  - name: metrics-server
    image: metrics-server:test
    args: [--cert-dir=/tmp, --metric-resolution=10s, --kubelet-request-timeout=5s,
      --kubelet-insecure-tls, --kubelet-preferred-address-types=InternalIP, --authentication-skip-lookup]
    readinessProbe: {httpGet: {path: /readyz, port: 443, scheme: HTTPS}, periodSeconds: 1}
---
apiVersion: v1
kind: Service
metadata: {name: metrics-server, namespace: kube-system}
spec: {selector: {app: metrics-server}, ports: [{name: https, port: 443}]}
---
apiVersion: apiregistration.k8s.io/v1
kind: APIService
metadata: {name: v1beta1.metrics.k8s.io}
spec: {group: metrics.k8s.io, version: v1beta1, groupPriorityMinimum: 100, versionPriority: 100,
  insecureSkipTLSVerify: true, service: {name: metrics-server, namespace: kube-system}}
X
}

busy_service() {
  cat <<'X'
apiVersion: v1
kind: Pod
metadata: {name: busy, namespace: shop, labels: {app.kubernetes.io/name: busy}}
spec:
  terminationGracePeriodSeconds: 0
  containers:
  - name: busy
    image: busybox:1
    command: [sh, -c, 'echo served > /tmp/index.html && exec httpd -f -p 8080 -h /tmp']
    resources: {limits: {cpu: 100m}}
---
apiVersion: v1
kind: Service
metadata: {name: busy, namespace: shop}
spec: {selector: {app.kubernetes.io/name: busy}, ports: [{name: http, port: 80, targetPort: 8080}]}
---
{apiVersion: multicluster.x-k8s.io/v1beta1, kind: ServiceExport, metadata: {name: busy, namespace: shop}}
X
}

busy() { call "$EAST" client busy.shop.svc.clusterset.local; }
is_unlimited() { for _ in 1 2 3 4; do expect served busy; done; }
usage_known() { [[ $(checked) == *"load is not reported"* ]] || echo known; }

busy_service | k "$WEST" apply -f - >/dev/null
until_has served busy
cat >"$work/busy.yaml" <<'X'
apiVersion: rialto.dev/v1alpha1
kind: TrafficPolicy
metadata: {namespace: shop, name: busy}
spec:
  targetRefs: [{group: multicluster.x-k8s.io, kind: ServiceImport, name: busy}]
  limits: [{requests: 1, per: 1m, each: Endpoint, above: {cpuPercent: 50}}]
X
r apply --wait -f "$work/busy.yaml" >/dev/null

has_metrics() { k "$WEST" get apiservice v1beta1.metrics.k8s.io >/dev/null 2>&1; }
if ! has_metrics; then
  until_has "load is not reported" checked
  is_unlimited
  step "without metrics-server a limit for busy pods does not hold, and check says so"
fi

if [ -n "${METRICS_SERVER:-}" ]; then
  install -D "$METRICS_SERVER" "$work/metrics-server/metrics-server"
  "$KUBEBOX" image "${KUBEBOX_WEST% *}" docker.io/library/metrics-server:test \
    "$work/metrics-server" /metrics-server
  metrics_server | k "$WEST" apply -f - >/dev/null
fi

if has_metrics; then
  until_has known usage_known
  is_unlimited
  step "a pod that metrics-server finds idle gets every request"
  in_pod "$WEST" busy 'yes >/dev/null 2>&1 &'
  until_has " 429 " busy
  step "one that uses up its CPU is spared"
fi

[ -z "${METRICS_SERVER:-}" ] || metrics_server | k "$WEST" delete -f - >/dev/null
r delete trafficpolicy shop/busy >/dev/null
busy_service | k "$WEST" delete -f - >/dev/null
