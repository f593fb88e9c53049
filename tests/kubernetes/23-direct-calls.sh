# An export closes direct calls to its pods, and counts as closed only while a probe proves it.
# kubebox enforces no NetworkPolicies, so this check turns them into nftables rules itself.
# shellcheck shell=bash

if [ -z "$KUBEBOX" ]; then step "direct calls are checked only on kubebox"; return; fi

bank() { k "$EAST" --namespace bank "$@"; }
bank_call() { # POD HOST PORT
  bank exec "$1" -- sh -c "printf 'GET / HTTP/1.0\r\n\r\n' | nc -w 3 $2 $3"
}
bank_policy() { # NAME INGRESS
  bank apply -f - >/dev/null <<X
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: $1}
spec: {podSelector: {}, policyTypes: [Ingress], ingress: $2}
X
}
bank_policies() { echo "[$(bank get networkpolicies -o 'jsonpath={.items[*].metadata.name}')]"; }
allow_policies() {
  helm upgrade rialto deploy/helm/rialto --kubeconfig "$EAST" --namespace rialto --reuse-values \
    --set "rbac.networkPolicies=$1" >/dev/null
}
ledger() { r describe service bank/ledger; }
annotate_ledger() { bank annotate --overwrite serviceexport ledger "$@" >/dev/null; }
from_task_page() { # N: its Nth YAML block
  awk -v wanted="$1" '/^```/ { inside = /yaml/ && ++seen == wanted; next } inside' docs/tasks/direct-calls.md
}

k "$EAST" create namespace bank >/dev/null
for pod in ledger teller visitor prometheus; do
  bank apply -f - >/dev/null <<X
apiVersion: v1
kind: ServiceAccount
metadata: {name: $pod}
---
apiVersion: v1
kind: Pod
metadata: {name: $pod, labels: {app: $pod}}
spec:
  serviceAccountName: $pod
  terminationGracePeriodSeconds: 0
  containers:
  - name: main
    image: busybox:1
    imagePullPolicy: IfNotPresent
    command: [sh, -c, 'cd /tmp && echo balance >index.html && httpd -p 9090 && httpd -p 7070 && exec httpd -f -p 8080']
    ports: [{name: web, containerPort: 8080}]
X
done
bank apply -f - >/dev/null <<'X'
apiVersion: v1
kind: Service
metadata: {name: ledger}
spec:
  selector: {app: ledger}
  ports: [{name: http, port: 80, targetPort: web}]
---
apiVersion: multicluster.x-k8s.io/v1beta1
kind: ServiceExport
metadata: {name: ledger}
X
bank wait --for condition=Ready pod --all --timeout 120s >/dev/null
ledger_name=ledger.bank.svc.clusterset.local
ledger_pod=$(bank get pod ledger -o 'jsonpath={.status.podIP}')
ledger_ip=$(bank get service ledger -o 'jsonpath={.spec.clusterIP}')
sed 's/shop/bank/; s/hello/ledger/; s/buyer/teller/' deploy/examples/kubernetes/access-policy.yaml >"$work/tellers.yaml"
r apply --wait -f "$work/tellers.yaml" >/dev/null 2>&1
until_has balance bank_call teller "$ledger_name" 80
expect balance bank_call visitor "$ledger_ip" 80
expect balance bank_call visitor "$ledger_pod" 7070
expect "direct calls in east are open" r who-can-call bank/ledger
expect "skip the ALLOW policies of bank/ledger" checked
step "a denied pod gets through directly, and who-can-call and check say so"

from_task_page 1 | bank apply -f - >/dev/null
until_has rbac.networkPolicies checked
allow_policies true
until_has "are open: the agent reached $ledger_pod:8080" ledger
step "without permission or an enforcer, the service does not count as closed"

enforce
until_has "closed: bank/ledger in east" checked
expect "direct calls in east are closed" r who-can-call bank/ledger
expect "direct calls in east are closed" r explain --from bank/teller@east --to bank/ledger
expect balance bank_call teller "$ledger_name" 80
expect " 403 " bank_call visitor "$ledger_name" 80
expect "timed out" bank_call visitor "$ledger_ip" 80
expect "timed out" bank_call visitor "$ledger_pod" 8080
expect balance bank_call prometheus "$ledger_pod" 9090
expect "timed out" bank_call prometheus "$ledger_pod" 8080
step "a denied pod fails by federated name, cluster IP and pod address; an allowed one passes"

bank_policy everybody '[{}]'
enforce
expect balance bank_call visitor "$ledger_pod" 8080
until_has "are open: NetworkPolicy bank/everybody" ledger
bank_policy neighbours '[{from: [{podSelector: {}}]}]'
bank delete networkpolicy everybody >/dev/null
enforce
until_has "are open: NetworkPolicy bank/neighbours" ledger
bank delete networkpolicy neighbours >/dev/null
step "beside a policy that admits others the service is open, even if the agent is kept out"

on_east_nodes "insert rule ip policies forward ip daddr $ledger_pod drop"
until_has "may be open: no gateway confirmed" ledger
bank_policy default-deny '[]'
enforce
until_has "are closed" ledger
expect balance bank_call teller "$ledger_name" 80
expect "timed out" bank_call visitor "$ledger_pod" 9090
expect "timed out" bank_call prometheus "$ledger_pod" 7070
[ "$(bank get networkpolicy rialto-direct-ledger -o 'jsonpath={.spec.ingress[*].ports[*].port}')" = "web 9090" ]
bank delete networkpolicy default-deny >/dev/null
step "an unreachable pod proves nothing, and a default-deny namespace gains no other open port"

ledger_policy=$(bank get networkpolicy rialto-direct-ledger -o 'jsonpath={.metadata.uid}')
annotate_ledger rialto.dev/direct-access=Denied
until_has '"Allow" or "Deny"' bank get serviceexport ledger -o 'jsonpath={.status.conditions[*].message}'
until_has "not exported" ledger
annotate_ledger rialto.dev/direct-access=Deny
until_has "are closed" ledger
k "$EAST" --namespace rialto scale deployment/rialto-agent --replicas 0 >/dev/null
until_has "no recent probe" ledger
k "$EAST" --namespace rialto scale deployment/rialto-agent --replicas 2 >/dev/null
until_has "are closed" ledger
expect "$ledger_policy" bank get networkpolicy rialto-direct-ledger -o yaml
annotate_ledger rialto.dev/direct-access=Allow
until_has "[]" bank_policies
step "the policy outlasts a typo and a restart, a lost agent's probe does not count, and Allow undoes it"

bank delete serviceexport ledger >/dev/null
until_has "not exported" ledger
from_task_page 2 >"$work/ledger.yaml"
expect "would close on 80/TCP" r plan -f "$work/ledger.yaml"
r apply -f "$work/ledger.yaml" >/dev/null
until_has "[rialto-direct-ledger]" bank_policies
bank patch networkpolicy rialto-direct-ledger --type merge --patch '{"spec": {"ingress": [{}]}}' >/dev/null
until_has 9090 bank get networkpolicy rialto-direct-ledger -o 'jsonpath={.spec}'
enforce
until_has "are closed" ledger
r delete serviceexport bank/ledger >/dev/null
until_has "[]" bank_policies
step "Rialto's own ServiceExport does the same, plan lists the ports, and an edit is reverted"

on_east_nodes "delete table ip policies"
r delete accesspolicy bank/ledger-tellers >/dev/null 2>&1
k "$EAST" delete namespace bank >/dev/null
allow_policies false
are_ready "$EAST"
