#!/usr/bin/env bash
# Tests the Debian package in a minimal container with systemd and without a network. The container
# runs a control plane node and joins a cluster, fetches a page from itself by its federated name,
# upgrades, recovers, restores a backup, leaves the cluster, joins a fleet as a host, and purges
# the package. Needs root, debootstrap and systemd-nspawn.
#
#   tests/deb.sh FILE.deb [DIRECTORY]     DIRECTORY caches the container's base system
set -euo pipefail
package="$(realpath "$1")" folder="$(realpath -m "${2:-$(mktemp -d)}")"

# An interrupted debootstrap leaves its own directory behind, and cannot go on from there.
if ! [ -x "$folder/system/usr/bin/python3" ] || [ -e "$folder/system/debootstrap" ]; then
  rm -rf --one-file-system "$folder/system"
  debootstrap --variant=minbase \
    --include=systemd,systemd-sysv,systemd-resolved,dbus,iproute2,curl,python3 \
    "$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)" "$folder/system" >&2
fi
machine="$folder/machine"
rm -rf "$machine"
cp -a --reflink=auto "$folder/system" "$machine"
cp "$package" "$machine/srv/rialto.deb"

systemd-nspawn --directory "$machine" --boot --private-network --register=no --keep-unit \
  --machine=rialto-test --console=pipe >"$folder/machine.log" 2>&1 &
container=$!
trap 'kill "$container" 2>/dev/null || true; wait "$container" 2>/dev/null || true; rm -rf "$machine"' EXIT

inside() {
  nsenter --target "$(pgrep -P "$container" | head -1)" --all \
    env -i PATH=/usr/sbin:/usr/bin HOME=/srv RIALTO_TOKEN_FILE=/var/lib/rialto/admin.token "$@"
}
until inside systemctl is-system-running --wait 2>/dev/null | grep -qE 'running|degraded'; do
  kill -0 "$container"
done

inside bash -euxo pipefail <<'INSIDE'
# systemd-resolved answers no query without a network link.
ip link add outside type veth peer name other
ip address add 192.0.2.2/24 dev outside
ip link set other up
ip link set outside up
ip route add default via 192.0.2.1
apt-get install -qy /srv/rialto.deb

printf 'data: /var/lib/rialto/bridge\nadminTokenFile: /var/lib/rialto/admin.token\n' >/etc/rialto/bridge.yaml
echo 'listen: 192.0.2.2:7600' >>/etc/rialto/bridge.yaml
systemctl enable --now rialto-bridge
ready() { curl -s --retry 50 --retry-delay 1 --retry-all-errors --fail http://127.0.0.1:7602/readyz; }
ready
rialto apply -f /usr/share/doc/rialto/examples/cluster.yaml
rialto join token --cluster east >/srv/join.token
rialto join machine --token-file /srv/join.token --yes

mkdir /srv/page && echo "a page by its name" >/srv/page/index.html
systemd-run --quiet --unit=page python3 -m http.server 8000 -d /srv/page
cat >/etc/rialto/fleet.yaml <<'FLEET'
allowLoopback: true
services:
- {namespace: pages, name: hello, export: true, ports: [{port: 80, targetPort: 8000, protocol: http}],
   endpoints: [{address: 127.0.0.1}]}
FLEET
page() {
  curl -s --retry 50 --retry-delay 1 --retry-all-errors --fail http://hello.pages.svc.clusterset.local/
}
[ "$(page)" = "a page by its name" ]
# `check` may fail, because the container has no upstream resolvers.
# A call can succeed before the control plane knows the endpoint's health.
for _ in $(seq 120); do
  rialto check >/srv/check || true
  if grep 'healthy in every cluster' /srv/check; then break; fi
  sleep 1
done
cat /srv/check
grep -q 'healthy in every cluster' /srv/check

# Ten reloads and a package upgrade fail no call or lookup, and an open download continues.
head -c 50000000 /dev/urandom >/srv/page/large
mkfifo /srv/begun /srv/resume
curl -sS --fail http://hello.pages.svc.clusterset.local/large |
  { head -c 1 && echo >/srv/begun && read -r </srv/resume && cat; } >/srv/downloaded &
download=$!
read -r </srv/begun
(
  set +x
  until [ -e /srv/done ]; do curl -sS --fail -o /dev/null http://hello.pages.svc.clusterset.local/; done
) &
calls=$!
main() { systemctl show -P MainPID rialto-node; }
for _ in $(seq 10); do systemctl reload rialto-node; done
before="$(main)"
cp -p /etc/rialto/node.yaml /srv
echo 'misspelled: true' >>/etc/rialto/node.yaml
if systemctl reload rialto-node; then exit 1; fi
cp -p /srv/node.yaml /etc/rialto
[ "$(main)" = "$before" ]
dpkg -i /srv/rialto.deb
[ "$(readlink "/proc/$(main)/exe")" = /usr/bin/rialto ]
touch /srv/done
echo >/srv/resume
wait $calls
wait $download
cmp /srv/downloaded /srv/page/large
[ "$(systemctl show -P NRestarts rialto-node)" = 0 ]
# systemd supervises the new process.
kill -KILL "$(main)"
[ "$(page)" = "a page by its name" ]

# After root has run `recover` or `restore`, the unit still starts as its own user.
ready
rialto backup /srv/backup
systemctl stop rialto-bridge
rialto recover --config /etc/rialto/bridge.yaml
systemctl start rialto-bridge
ready
systemctl stop rialto-bridge
rm -r /var/lib/rialto/bridge
rialto restore /srv/backup --config /etc/rialto/bridge.yaml --new-token
systemctl start rialto-bridge
ready
rialto get cluster east

refused() { # ERROR_PATTERN COMMAND...
  if rialto "${@:2}" 2>/srv/refused; then exit 1; fi
  grep "$1" /srv/refused
}
rialto leave --yes
refused 'does not start: .*token' join machine --token-file /srv/join.token --yes
systemctl start rialto-dns
refused 'separate units' leave --yes
systemctl stop rialto-dns

rialto leave --yes
if resolvectl query hello.pages.svc.clusterset.local; then exit 1; fi
[ -z "$(ip route show table local 246.0.0.0/16)" ]
[ "$(ls /etc/rialto)" = "$(printf 'bridge.yaml\nfleet.yaml')" ]

# The same unit runs a host proxy. The fleet's gateway machine is the other end of the link.
ip netns add gateway
ip link set other netns gateway
ip -n gateway -batch - <<'LINK'
link set lo up
link set other up
address add 192.0.2.3/24 dev other
LINK
sed 's/east/west/' /usr/share/doc/rialto/examples/cluster.yaml | rialto apply -f -
rialto join token --cluster west >/srv/join.token
systemd-run --quiet --unit=gateway --working-directory=/srv \
  nsenter --net=/run/netns/gateway rialto node --token-file join.token
nsenter --net=/run/netns/gateway \
  curl -s --retry 50 --retry-delay 1 --retry-all-errors --fail http://127.0.0.1:9903/readyz
systemd-run --quiet --unit=hosted python3 -m http.server 8001 --bind 127.0.0.1 -d /srv/page
rialto join token --cluster west --hosts --identity pages/client --service pages/hosted |
  rialto join machine --token-file - --yes --caller root=pages/client --export pages/hosted:8001/http
hosted=http://hosted.pages.svc.clusterset.local:8001/
[ "$(curl -s --retry 50 --retry-delay 1 --retry-all-errors --fail $hosted)" = "a page by its name" ]
rialto apply --wait -f - <<'POLICY'
apiVersion: rialto.dev/v1alpha1
kind: AccessPolicy
metadata: {namespace: pages, name: hosted}
spec:
  targetRefs: [{group: multicluster.x-k8s.io, kind: ServiceImport, name: hosted}]
  action: ALLOW
  rules: [{from: [{identities: ["spiffe://west.rialto/ns/pages/sa/client"]}]}]
POLICY
systemctl reload rialto-node
status_for() { setpriv --reuid "$1" curl -sS -o /dev/null -w '%{http_code}' $hosted; }
[ "$(status_for root) $(status_for nobody)" = "200 403" ]
rialto leave --yes
if [ -e /var/lib/rialto/host ]; then exit 1; fi

apt-get purge -qy rialto
if [ -e /etc/rialto ] || [ -e /var/lib/rialto ]; then exit 1; fi
INSIDE
echo "passed: install, join, call, upgrade, recover, restore, leave, host and purge"
