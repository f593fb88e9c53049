# Datagrams of a pod reach a service that only the other cluster has, by its name.
# shellcheck shell=bash

udp='{"name": "udp", "port": 9080, "targetPort": 8080, "protocol": "UDP"}'
k "$WEST" --namespace books patch service details --type json \
  --patch "[{\"op\": \"add\", \"path\": \"/spec/ports/-\", \"value\": $udp}]" >/dev/null
datagrams() {
  k "$EAST" --namespace books exec deployment/productpage -- /usr/bin/rialto demo load --udp \
    --count 20 http://details.books.svc.clusterset.local:9080/ | tr -d '[:space:]'
}
until_has '"clusters":{"west":20}' datagrams
step "twenty datagrams of a pod of east were answered by west"
