#!/usr/bin/env bash
# Writes the image `rialto:VERSION` without a container engine, as an OCI layout in a tar file.
#
#   image.sh BINARY VERSION DOCUMENTS FILE.tar    DOCUMENTS is a directory; see dist.sh
set -euo pipefail
binary=$1 version=$2 documents=$3 file=$4
# shellcheck source=deploy/release/platform.sh
. "$(dirname "$0")/platform.sh" "$binary"
work="$(mktemp -d)"
trap 'rm -rf "$work"' EXIT
root=$work/root layout=$work/layout

"$(dirname "$0")/../image-root.sh" "$binary" "$root"
install -D -m 0644 -t "$root/usr/share/doc/rialto" \
  "$documents"/{LICENSE,THIRD-PARTY-NOTICES.txt,sbom.cdx.json}

digest() { sha256sum "$1" | cut -d ' ' -f 1; }

# add TYPE FILE: stores a blob, and prints the fields of its descriptor.
add() {
  install -D -m 0644 "$2" "$layout/blobs/sha256/$(digest "$2")"
  printf '"mediaType":"application/vnd.oci.image.%s","digest":"sha256:%s","size":%s' \
    "$1" "$(digest "$2")" "$(stat --format=%s "$2")"
}

pack "$root" . >"$work/layer"
gzip --no-name --keep "$work/layer"
platform="\"os\":\"linux\",\"architecture\":\"$architecture\""
created="\"created\":\"$(date --utc --date="@$SOURCE_DATE_EPOCH" +%FT%TZ)\""
cat >"$work/config" <<JSON
{$created,$platform,"history":[{$created}],
 "rootfs":{"type":"layers","diff_ids":["sha256:$(digest "$work/layer")"]},
 "config":{"User":"65532:65532","Entrypoint":["/usr/bin/rialto"],"Env":["PATH=/usr/bin"],
  "Labels":{"org.opencontainers.image.title":"rialto","org.opencontainers.image.version":"$version",
   "org.opencontainers.image.licenses":"Apache-2.0"}}}
JSON
cat >"$work/manifest" <<JSON
{"schemaVersion":2,"mediaType":"application/vnd.oci.image.manifest.v1+json",
 "config":{$(add config.v1+json "$work/config")},
 "layers":[{$(add layer.v1.tar+gzip "$work/layer.gz")}]}
JSON
# containerd takes the image's name from the first annotation; the kubelet asks for it in full.
cat >"$layout/index.json" <<JSON
{"schemaVersion":2,"mediaType":"application/vnd.oci.image.index.v1+json",
 "manifests":[{$(add manifest.v1+json "$work/manifest"),"platform":{$platform},
  "annotations":{"io.containerd.image.name":"docker.io/library/rialto:$version",
   "org.opencontainers.image.ref.name":"$version"}}]}
JSON
echo '{"imageLayoutVersion":"1.0.0"}' >"$layout/oci-layout"
# `docker load` reads this file instead of the index.
cat >"$layout/manifest.json" <<JSON
[{"Config":"blobs/sha256/$(digest "$work/config")","RepoTags":["rialto:$version"],
  "Layers":["blobs/sha256/$(digest "$work/layer.gz")"]}]
JSON
pack "$layout" blobs index.json manifest.json oci-layout >"$file"
