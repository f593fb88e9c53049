#!/usr/bin/env bash
# certificates.sh DIRECTORY: a test CA and the identities of the gateways a and b (ECDSA P-256).
set -euo pipefail
mkdir -p "${1:?names a directory}"
cd "$1"

new_key() { openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out "$1"; }

new_key ca.key
openssl req -x509 -new -key ca.key -sha256 -days 30 -subj "/O=fed bench/CN=fed bench CA" \
  -addext basicConstraints=critical,CA:TRUE -addext keyUsage=critical,keyCertSign,cRLSign \
  -out ca.pem
for name in a b; do
  new_key "$name.key"
  cat > "$name.ext" <<EXTENSIONS
basicConstraints=critical,CA:FALSE
keyUsage=critical,digitalSignature
extendedKeyUsage=serverAuth,clientAuth
subjectAltName=URI:spiffe://cluster-$name.test/ns/fed/sa/gateway,DNS:gw-$name.test,DNS:*.bench.svc.clusterset.local
EXTENSIONS
  openssl req -new -key "$name.key" -subj "/O=fed bench/CN=gw-$name.test" |
    openssl x509 -req -CA ca.pem -CAkey ca.key -CAcreateserial -sha256 -days 30 \
      -extfile "$name.ext" -out "$name.crt"
  cat "$name.crt" "$name.key" > "$name.both.pem"
done
