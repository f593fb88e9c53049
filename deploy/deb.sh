#!/usr/bin/env bash
# Builds the Debian package: the binary with its web UI, the systemd units and their user, charts,
# examples and docs. No service starts automatically: `rialto join machine` makes the machine a
# node, and a control plane node must be configured first.
#
#   deb.sh BINARY FILE.deb
set -euo pipefail
binary="$(realpath "$1")" package="$(realpath -m "$2")"
cd "$(dirname "$0")/.."
[ -n "${WITHOUT_PAGE:-}" ] || deploy/check-page.sh "$binary"

root="$(mktemp -d)"
trap 'rm -rf "$root"' EXIT
chmod 0755 "$root"
deploy/install-binary.sh "$binary" "$root/usr/bin/rialto"
install -D -m 0644 -t "$root/usr/lib/systemd/system" deploy/systemd/*.service
install -D -m 0644 -t "$root/usr/lib/sysusers.d" deploy/systemd/rialto.conf
install -D -m 0644 -t "$root/usr/share/doc/rialto" docs/*.md docs/*.png
install -D -m 0644 LICENSE "$root/usr/share/doc/rialto/copyright"
cp -r --no-preserve=mode docs/reference docs/tasks deploy/argocd deploy/examples deploy/logs \
  deploy/prometheus "$root/usr/share/doc/rialto"
install -d -m 0755 "$root/etc/rialto" "$root/usr/share/rialto"
cp -r --no-preserve=mode deploy/helm "$root/usr/share/rialto"

# The version sorts by commit date.
version="$("$binary" --version | cut -d ' ' -f 2)~$(git log -1 --date=format:%Y%m%d%H%M --format=%cd.%h)"
libc="$(dpkg-query -W -f '${Version}' libc6)"
install -d "$root/DEBIAN"
cat >"$root/DEBIAN/control" <<CONTROL
Package: rialto
Version: $version
Architecture: $(dpkg --print-architecture)
Maintainer: The Rialto authors <rialto@localhost>
Section: net
Priority: optional
Installed-Size: $(du -sk --exclude DEBIAN "$root" | cut -f 1)
Depends: libc6 (>= ${libc%%-*}), libgcc-s1, iproute2, systemd | systemd-standalone-sysusers
Description: Call any service in any cluster by its name
 Connects the services of Kubernetes clusters and virtual machines: the control
 plane, agents, gateways, DNS proxies and the command line in one program.
CONTROL
cat >"$root/DEBIAN/postinst" <<'POSTINST'
#!/bin/sh
set -e
systemd-sysusers rialto.conf
if [ -d /run/systemd/system ]; then
  systemctl daemon-reload
  # After an upgrade, each component drains its calls and restarts as the new release.
  [ -z "$2" ] || systemctl try-restart 'rialto-*.service'
fi
POSTINST
cat >"$root/DEBIAN/prerm" <<'PRERM'
#!/bin/sh
set -e
if [ "$1" = remove ] && [ -d /run/systemd/system ]; then systemctl stop 'rialto-*.service'; fi
PRERM
cat >"$root/DEBIAN/postrm" <<'POSTRM'
#!/bin/sh
set -e
if [ "$1" = purge ]; then rm -rf /var/lib/rialto /var/log/rialto /etc/rialto; fi
if [ -d /run/systemd/system ]; then systemctl daemon-reload; fi
POSTRM
chmod 0755 "$root"/DEBIAN/{postinst,prerm,postrm}
mkdir -p "$(dirname "$package")"
dpkg-deb --root-owner-group --build "$root" "$package"
