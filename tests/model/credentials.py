"""All tokens and certificates, made with OpenSSL."""

import base64
import json
import ssl
import subprocess
import time
from pathlib import Path
from tempfile import NamedTemporaryFile

from harness.federation import Json
from model.features import NAMESPACES
from model.judge import CLAIMS

DAY_SECONDS = 86_400
TRUST_DOMAIN, SERVER_NAME = "cluster.local", "server.test"
NEW_CERTIFICATE = "req -x509 -newkey ed25519 -nodes -subj /CN={0} -keyout {0}.key -out {0}.crt"


def encoded(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


class Credentials:
    def __init__(self, directory: Path) -> None:
        self.directory = directory
        directory.mkdir()
        self.openssl("genpkey -algorithm ed25519 -out jwt.key")
        public = self.openssl("pkey -in jwt.key -pubout -outform DER")[-32:]
        self.keys = json.dumps({"keys": [{"kty": "OKP", "crv": "Ed25519", "x": encoded(public)}]})
        self.provider = {"issuer": CLAIMS["iss"], "audiences": [CLAIMS["aud"]], "jwks": self.keys}
        self.jwt = self.sign(CLAIMS)

        self.openssl(
            "req -new -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout tls.key"
            " -subj /CN=site -addext subjectAltName=DNS:*.example.com -out request"
        )
        self.key = (directory / "tls.key").read_text()
        self.certificates = {"valid": self.certificate(2120), "expired": self.certificate(2021)}
        self.client = ssl.create_default_context(cadata=self.certificates["valid"])

        self.openssl(NEW_CERTIFICATE.format("ca") + " -addext keyUsage=keyCertSign")
        self.ca = directory / "ca.crt"
        # For endpoints, and for the gateways' `callerTls` ports.
        self.server = self.issue("server", f"DNS:{SERVER_NAME}")
        self.endpoints = {it: ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER) for it in ("h2", "http/1.1")}
        for protocol, context in self.endpoints.items():
            context.load_cert_chain(*self.server)
            context.set_alpn_protocols([protocol])
        self.callers = {it: ssl.create_default_context(cafile=self.ca) for it in NAMESPACES}
        for namespace, context in self.callers.items():
            identity = f"spiffe://{TRUST_DOMAIN}/ns/{namespace}/sa/client"
            context.load_cert_chain(*self.issue(namespace, f"URI:{identity}"))
            context.check_hostname = False

    def sign(self, claims: Json) -> str:
        now = int(time.time())
        parts = [{"alg": "EdDSA"}, claims | {"iat": now, "exp": now + DAY_SECONDS}]
        signed = ".".join(encoded(json.dumps(it).encode()) for it in parts)
        with NamedTemporaryFile(dir=self.directory, buffering=0) as file:
            file.write(signed.encode())
            command = f"pkeyutl -sign -rawin -inkey jwt.key -in {Path(file.name).name}"
            return f"{signed}.{encoded(self.openssl(command))}"

    def issue(self, name: str, alternative_name: str) -> tuple[str, str]:
        self.openssl(
            f"{NEW_CERTIFICATE.format(name)} -CA ca.crt -CAkey ca.key"
            f" -addext basicConstraints=CA:FALSE -addext subjectAltName={alternative_name}"
        )
        return f"{self.directory / name}.crt", f"{self.directory / name}.key"

    def certificate(self, last_year: int) -> str:
        """Only `openssl ca` sets dates in the past in every version."""
        (self.directory / "index").write_text("")
        settings = "[site]\ndatabase=index\nserial=serial\ncopy_extensions=copy\npolicy=names\n"
        (self.directory / "ca.conf").write_text(f"{settings}[names]\ncommonName=supplied\n")
        return self.openssl(
            "ca -batch -notext -config ca.conf -name site -selfsign -keyfile tls.key -in request"
            " -md sha256 -rand_serial -outdir ."
            f" -startdate 20200101000000Z -enddate {last_year}0101000000Z"
        ).decode()

    def openssl(self, arguments: str) -> bytes:
        command = ["openssl", *arguments.split()]
        return subprocess.run(command, cwd=self.directory, capture_output=True, check=True).stdout
