"""An end user's token and the edges' certificates, made with OpenSSL."""

import base64
import json
import ssl
import subprocess
import time
from pathlib import Path

from model.judge import CLAIMS

DAY_SECONDS = 86_400


def encoded(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


class Credentials:
    def __init__(self, directory: Path) -> None:
        self.directory = directory
        directory.mkdir()
        self.openssl("genpkey -algorithm ed25519 -out jwt.key")
        public = self.openssl("pkey -in jwt.key -pubout -outform DER")[-32:]
        keys = json.dumps({"keys": [{"kty": "OKP", "crv": "Ed25519", "x": encoded(public)}]})
        self.provider = {"issuer": CLAIMS["iss"], "audiences": [CLAIMS["aud"]], "jwks": keys}
        parts = [{"alg": "EdDSA"}, CLAIMS | {"exp": int(time.time()) + DAY_SECONDS}]
        signed = ".".join(encoded(json.dumps(it).encode()) for it in parts)
        (directory / "signed").write_text(signed)
        signature = self.openssl("pkeyutl -sign -rawin -inkey jwt.key -in signed")
        self.jwt = f"{signed}.{encoded(signature)}"

        self.openssl(
            "req -new -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout tls.key"
            " -subj /CN=site -addext subjectAltName=DNS:*.example.com -out request"
        )
        self.key = (directory / "tls.key").read_text()
        self.certificates = {"valid": self.certificate(2120), "expired": self.certificate(2021)}
        self.client = ssl.create_default_context(cadata=self.certificates["valid"])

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
