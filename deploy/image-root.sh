#!/usr/bin/env bash
# Writes the image's root file system to a directory: the binary, its shared libraries, a user, and
# on Debian the public CA certificates.
# Fails if the binary lacks the web UI, unless WITHOUT_PAGE is set (for tests).
#
#   image-root.sh BINARY FOLDER
set -euo pipefail
binary=$1 folder=$2
# shellcheck source=deploy/release/platform.sh
. "$(dirname "$0")/release/platform.sh" "$binary"
rm -rf "$folder"
mkdir -p "$folder"/{usr/bin,etc/ssl/certs,tmp,var/lib/rialto}
install_binary "$binary" "$folder/usr/bin/rialto"
shared_libraries "$binary" | while read -r library; do
  install -D -m 0755 "$(readlink -f "$sysroot$library")" "$folder$library"
done
echo 'rialto:x:65532:65532::/var/lib/rialto:/sbin/nologin' >"$folder/etc/passwd"
echo 'rialto:x:65532:' >"$folder/etc/group"
if [ -e /etc/debian_version ]; then
  # Not this machine's bundle, which may have private CAs.
  cat /usr/share/ca-certificates/mozilla/*.crt >"$folder/etc/ssl/certs/ca-certificates.crt"
  # The licences of Debian's files, and their versions where vulnerability scanners look.
  mkdir -p "$folder/var/lib/dpkg/status.d"
  suffix=${sysroot:+-$architecture-cross}
  for package in {libc6,libgcc-s1}"${suffix:-:$architecture}" ca-certificates; do
    name=${package%:*}
    install -D -m 0644 -t "$folder/usr/share/doc/$name" "/usr/share/doc/$name/copyright"
    dpkg-query --status "$package" >"$folder/var/lib/dpkg/status.d/$name"
  done
  install -D -m 0644 -t "$folder/usr/share/common-licenses" \
    /usr/share/common-licenses/{GPL-2,GPL-3,LGPL-2.1}
  install -m 0644 /etc/os-release "$folder/etc"
fi
chmod 1777 "$folder/tmp"
[ -n "${WITHOUT_PAGE:-}" ] || "$(dirname "$0")/check-page.sh" "$folder/usr/bin/rialto"
