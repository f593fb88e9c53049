#!/usr/bin/env bash
# Writes the image's root file system to a directory: the binary, its shared libraries, a user, and
# this machine's CA certificates.
# Fails if the binary lacks the web UI, unless WITHOUT_PAGE is set (for tests).
#
#   image-root.sh BINARY FOLDER
set -euo pipefail
binary=$1 folder=$2
rm -rf "$folder"
mkdir -p "$folder"/{usr/bin,etc/ssl/certs,tmp,var/lib/rialto}
"$(dirname "$0")/install-binary.sh" "$binary" "$folder/usr/bin/rialto"
# Lines such as `libm.so.6 => /lib/x86_64-linux-gnu/libm.so.6 (0x…)`, and the loader by its path.
ldd "$binary" | grep -o '/[^ ]*' | while read -r library; do
  install -D -m 0755 "$(readlink -f "$library")" "$folder$library"
done
echo 'rialto:x:65532:65532::/var/lib/rialto:/sbin/nologin' >"$folder/etc/passwd"
echo 'rialto:x:65532:' >"$folder/etc/group"
cp /etc/ssl/certs/ca-certificates.crt "$folder/etc/ssl/certs/" 2>/dev/null || true
chmod 1777 "$folder/tmp"
[ -n "${WITHOUT_PAGE:-}" ] || "$(dirname "$0")/check-page.sh" "$folder/usr/bin/rialto"
