#!/usr/bin/env bash
# Packages a binary: an archive, an SBOM and licence notices, for Linux also a Debian package and an
# image, then both charts and the checksums. The same binary and commit give the same bytes.
# Files of other platforms stay in DIRECTORY, and those of other versions are deleted.
#
#   dist.sh BINARY DIRECTORY
set -euo pipefail
binary="$(realpath "$1")" output="$(realpath -m "$2")"
cd "$(dirname "$0")/../.."
. deploy/release/platform.sh "$binary"
umask 022
# Without Git, as in a source archive, the time of the version's file will do.
: "${SOURCE_DATE_EPOCH:=$(git log -1 --format=%ct 2>/dev/null || stat --format=%Y Cargo.toml)}"
export SOURCE_DATE_EPOCH LC_ALL=C

version="$(sed -n '/^\[workspace.package\]/,/^\[/s/^version = "\(.*\)"/\1/p' Cargo.toml)"
name=rialto-$version-$system-$architecture
work="$(mktemp -d)"
trap 'rm -rf "$work"' EXIT
documents=$work/documents files=$work/files
mkdir "$files"

inventory=(--target "$target")
if [ "$system" = linux ]; then
  reported="$("${emulator[@]}" "$binary" --version | cut -d ' ' -f 2)"
  if [ "$reported" != "$version" ]; then
    echo "$binary is version $reported, but Cargo.toml says $version: build it again" >&2
    exit 1
  fi
  if [ -z "${WITHOUT_PAGE:-}" ]; then
    deploy/check-page.sh "$binary"
    inventory+=(--web-ui ui/dist)
  fi
fi

# What goes with the binary. Git ignores the keys that users put beside the examples.
python3 -B deploy/release/inventory.py "${inventory[@]}" "$documents"
cp "$documents/sbom.cdx.json" "$files/$name.cdx.json"
cp "$documents/THIRD-PARTY-NOTICES.txt" "$files/$name.notices.txt"
tar --create --exclude-vcs --exclude-vcs-ignores --mode=u=rwX,go=rX --directory deploy \
  argocd examples logs prometheus | tar --extract --no-same-owner --directory "$documents"

cp -r "$documents" "$work/$name"
install_binary "$binary" "$work/$name/rialto"
if [ "$system" = linux ]; then
  cp -r --no-preserve=mode deploy/systemd "$work/$name"
  deploy/deb.sh "$binary" "$version" "$documents" "$files/rialto_${version}_$architecture.deb" >/dev/null
  deploy/release/image.sh "$binary" "$version" "$documents" "$files/$name.oci.tar"
fi
pack "$work" "$name" | gzip --no-name >"$files/$name.tar.gz"

# `helm package` writes the same files, but would make Helm a prerequisite.
for chart in rialto rialto-bridge; do
  cp -r --no-preserve=mode "deploy/helm/$chart" "$work"
  install -m 0644 LICENSE "$work/$chart"
  pack "$work" "$chart" | gzip --no-name >"$files/$chart-$version.tgz"
done

mkdir -p "$output"
cd "$output"
find . -maxdepth 1 -type f -name 'rialto[-_]*' ! -name "*[-_]${version}[-_.]*" -delete
mv "$files"/* .
find rialto[-_]* -maxdepth 0 -type f -exec sha256sum {} + | tee SHA256SUMS
