"""Servers that record their requests, and authorizers of both protocols that decide as told."""

import threading
from collections.abc import Callable, Iterable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any, NamedTuple

import grpc
from envoy.service.auth.v3 import external_auth_pb2 as auth

from harness.federation import Json
from harness.processes import Address


class Request(NamedTuple):
    method: str
    path: str
    headers: dict[str, list[str]]
    body: bytes


@dataclass(frozen=True)
class Response:
    status: int = 200
    headers: Sequence[tuple[str, str]] = ()
    body: str = ""


def by_name(headers: Iterable[Sequence[str]]) -> dict[str, list[str]]:
    grouped: dict[str, list[str]] = {}
    for name, value in headers:
        grouped.setdefault(name.lower(), []).append(value.strip())
    return grouped


@contextmanager
def http_server(
    address: Address, respond: Callable[[Request], Response]
) -> Iterator[list[Request]]:
    """Yields the growing list of its requests. It keeps no connection open, so it ends at once."""
    requests = []

    class Handler(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"

        def read_body(self) -> bytes:
            body = self.rfile.read(int(self.headers.get("content-length", 0)))
            if self.headers["transfer-encoding"]:
                while chunk := self.rfile.read(int(self.rfile.readline(), 16) + 2)[:-2]:
                    body += chunk
            return body

        def serve(self) -> None:
            headers = by_name(self.headers.items())
            requests.append(request := Request(self.command, self.path, headers, self.read_body()))
            response = respond(request)
            self.send_response_only(response.status)
            length = ("content-length", str(len(response.body.encode())))
            for name, value in (*response.headers, length, ("connection", "close")):
                self.send_header(name, value.encode().decode("latin-1"))
            with suppress(ConnectionError):
                self.end_headers()
                self.wfile.write(b"" if self.command == "HEAD" else response.body.encode())

        do_GET = do_HEAD = do_POST = do_PUT = do_DELETE = do_OPTIONS = do_PROPFIND = serve

    with ThreadingHTTPServer(address, Handler) as server:
        threading.Thread(target=server.serve_forever).start()
        try:
            yield requests
        finally:
            server.shutdown()


def header(name: str, value: str, **options: object) -> Json:
    return {"header": {"key": name, "value": value}, **options}


def check_response(response: Response) -> Json:
    """The same decision in the gRPC protocol."""
    if response.status >= 500:
        raise RuntimeError("the authorizer fails")
    headers = [header(*it) for it in response.headers]
    if response.status == 200:
        cookies = [it for it in headers if it["header"]["key"] == "set-cookie"]
        others = [it for it in headers if it not in cookies]
        return {
            "status": {},
            "ok_response": {"headers": others, "response_headers_to_add": cookies},
        }
    denial = {"status": {"code": response.status}, "headers": headers, "body": response.body}
    return {"status": {"code": 7}, "denied_response": denial}


@dataclass
class Authorizer:
    protocol: str
    address: Address
    # A dictionary has the fields of a CheckResponse.
    decision: Response | Json = Response()
    # Requests or CheckRequests.
    asked: list[Any] = field(default_factory=list)
    # Whoever holds it delays every decision.
    paused: threading.Lock = field(default_factory=threading.Lock)

    def decide(self, request: object, _context: object = None) -> Any:
        self.asked.append(request)
        with self.paused:
            decision = self.decision
        if self.protocol == "http":
            return decision
        fields = check_response(decision) if isinstance(decision, Response) else decision
        return auth.CheckResponse(**fields)

    @contextmanager
    def running(self) -> Iterator["Authorizer"]:
        if self.protocol == "http":
            with http_server(self.address, self.decide):
                yield self
            return
        method = grpc.unary_unary_rpc_method_handler(
            self.decide, auth.CheckRequest.FromString, auth.CheckResponse.SerializeToString
        )
        name = auth.DESCRIPTOR.services_by_name["Authorization"].full_name
        handler = grpc.method_handlers_generic_handler(name, {"Check": method})
        server = grpc.server(ThreadPoolExecutor(16), [handler])
        server.add_insecure_port(str(self.address))
        server.start()
        try:
            yield self
        finally:
            server.stop(None).wait()
