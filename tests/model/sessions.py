"""`rialto login`, with stand-ins for the identity provider and the browser."""

import json
import re
import shutil
import subprocess
import urllib.request
from collections.abc import Iterator
from contextlib import ExitStack
from urllib.parse import parse_qsl, urlsplit

from clients.authorizers import Request, Response, http_server
from harness.federation import Federation, Json
from harness.processes import PATIENCE_SECONDS, Address, output_of, running, wait_for
from model.credentials import Credentials
from model.features import Disagreement
from model.world import World

UNAUTHENTICATED = "RIA4003"
USER = {"sub": "ada", "email": "ada@example.com", "groups": ["platform"]}
BINDING = {"role": "administrator", "scope": "federation", "subjects": ["group:platform"]}


class Sessions:
    def __init__(self, stack: ExitStack, federation: Federation, credentials: Credentials) -> None:
        self.directory, self.binary = federation.directory, federation.binary
        self.credentials = credentials
        provider = Address(federation.host, 7610)
        self.issuer, self.server = f"http://{provider}", f"http://{federation.host}:7601"
        self.config = {"issuer": self.issuer, "clientId": "rialto", "externalUrl": self.server}
        # So that a session is refreshed in most steps.
        self.config["refreshInterval"] = "2s"
        stack.enter_context(http_server(provider, self.respond))

    def respond(self, request: Request) -> Response:
        """The provider. It keeps no state, because its authorization code is the nonce."""
        body = {
            "issuer": self.issuer,
            "authorization_endpoint": f"{self.issuer}/authorize",
            "token_endpoint": f"{self.issuer}/token",
            "jwks_uri": f"{self.issuer}/keys",
        }
        if request.path == "/keys":
            body = json.loads(self.credentials.keys)
        elif request.path == "/token":
            claims = USER | {"iss": self.issuer, "aud": self.config["clientId"]}
            if code := dict(parse_qsl(request.body.decode())).get("code"):
                claims["nonce"] = code
            body = {"access_token": "a", "refresh_token": "r", "token_type": "Bearer"}
            body["id_token"] = self.credentials.sign(claims)
        return Response(200, [("content-type", "application/json")], json.dumps(body))

    def command(self, *arguments: str, contexts: str = "contexts") -> list[str]:
        file = f"RIALTO_CONTEXTS_FILE={self.directory / contexts}"
        return ["env", file, self.binary, *arguments, "--server", self.server]

    def log_in(self, number: int) -> None:
        log = self.directory / f"login-{number}.log"
        offer = re.compile(r"\?request=(\S+)\nand confirm the code (\S+)\n")
        with running(self.command("login", "--context", "model"), log) as login:
            self.confirm(*wait_for("a link", lambda: offer.findall(log.read_text()))[0])
            wait_for("`rialto login` to end", lambda: login.poll() is not None)
        if login.returncode != 0:
            raise RuntimeError(log.read_text())
        # `rialto logout` forgets the session, so only a copy shows whether it has ended.
        shutil.copy(self.directory / "contexts", self.directory / f"contexts-{number}")

    def confirm(self, request: str, code: str) -> None:
        """Makes the web UI's calls."""
        browser = urllib.request.build_opener(
            urllib.request.ProxyHandler({}), urllib.request.HTTPCookieProcessor()
        )

        def post(path: str, body: Json) -> Json:
            url, content = f"{self.server}/api/v1/session/{path}", json.dumps(body).encode()
            call = urllib.request.Request(url, content, {"content-type": "application/json"})
            with browser.open(call, timeout=PATIENCE_SECONDS) as response:
                return dict(json.load(response))

        redirect = post("login/confirm", {"request": request, "userCode": code})
        query = dict(parse_qsl(urlsplit(redirect["authorizationUrl"]).query))
        post("oidc/callback", {"code": query["nonce"], "state": query["state"]})

    def log_out(self) -> None:
        output_of(self.command("logout"))

    def check(self, world: World) -> Iterator[Disagreement]:
        for number in range(1, world.logins + 1):
            command = self.command("auth", "whoami", contexts=f"contexts-{number}")
            ended = subprocess.run(command, capture_output=True, timeout=PATIENCE_SECONDS)
            printed = (ended.stdout + ended.stderr).decode()
            if number not in world.sessions:
                if UNAUTHENTICATED not in printed:
                    yield Disagreement("an ended session is not refused", str(number), printed)
            elif ended.returncode != 0 or f"user:{USER['email']}" not in printed:
                yield Disagreement("a valid session fails", str(number), printed)
