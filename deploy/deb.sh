#!/usr/bin/env bash
# Builds the Debian package: the binary with its web UI, the systemd units and their user, charts,
# examples and docs. No service starts automatically: `rialto join machine` makes the machine a
# node, and a control plane node must be configured first.
#
#   deb.sh BINARY VERSION DOCUMENTS FILE.deb    DOCUMENTS is a directory; see release/dist.sh
set -euo pipefail
binary="$(realpath "$1")" version=$2 documents="$(realpath "$3")" package="$(realpath -m "$4")"
cd "$(dirname "$0")/.."
. deploy/release/platform.sh "$binary"
[ -n "${WITHOUT_PAGE:-}" ] || deploy/check-page.sh "$binary"

root="$(mktemp -d)"
trap 'rm -rf "$root"' EXIT
chmod 0755 "$root"
install_binary "$binary" "$root/usr/bin/rialto"
install -D -m 0644 -t "$root/usr/lib/systemd/system" deploy/systemd/*.service
install -D -m 0644 -t "$root/usr/lib/sysusers.d" deploy/systemd/rialto.conf
install -d -m 0755 "$root/usr/share/doc/rialto"
cp -r --no-preserve=mode "$documents"/* "$root/usr/share/doc/rialto"
# Minimal systems leave out all documentation but this file, so it has the notices too.
cat "$root"/usr/share/doc/rialto/{LICENSE,THIRD-PARTY-NOTICES.txt} >"$root/usr/share/doc/rialto/copyright"
rm "$root"/usr/share/doc/rialto/{LICENSE,THIRD-PARTY-NOTICES.txt}
install -d -m 0755 "$root/etc/rialto" "$root/usr/share/rialto"
cp -r --no-preserve=mode deploy/helm "$root/usr/share/rialto"
python3 -B deploy/release/copy_manual.py "$root"

# The newest glibc that the binary names. Packed relocations came with 2.36.
libc="$(readelf --version-info "$binary" | sed 's/GLIBC_ABI_DT_RELR/GLIBC_2.36/' |
  grep -oP 'GLIBC_\K[0-9.]+' | sort -V | tail -n 1)"
kibibytes="$(find "$root" -type f -printf '%s\n' | awk '{ sum += int($1 / 1024) + 1 } END { print sum }')"
install -d "$root/DEBIAN"
(cd "$root" && find usr -type f -exec md5sum {} + | LC_ALL=C sort -k 2 >DEBIAN/md5sums)
cat >"$root/DEBIAN/control" <<CONTROL
Package: rialto
Version: ${version/-/\~}
Architecture: $architecture
Maintainer: The Rialto authors <rialto@localhost>
Section: net
Priority: optional
Installed-Size: $kibibytes
Depends: libc6 (>= $libc), libgcc-s1, iproute2, systemd | systemd-standalone-sysusers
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
  [ -n "$2" ] || exit 0
  for component in bridge agent node gateway edge dns; do
    unit=rialto-$component.service
    # A process that can be reloaded keeps its connections. The others drain and restart.
    if grep -q "@rialto/reload/$(systemctl show -p MainPID --value $unit)\$" /proc/net/unix; then
      systemctl reload $unit || echo "$unit keeps running the previous release" >&2
    else
      systemctl try-restart $unit
    fi
  done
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
dpkg-deb -Zxz --root-owner-group --build "$root" "$package"
