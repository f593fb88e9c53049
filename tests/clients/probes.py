"""Callers that send tokens, and a server that records every token that reaches it.

What the caller is told does not matter here: a call has passed if its token arrived.
"""

import base64
import contextlib
import hashlib
import re
import socket
import struct
import threading
import uuid
from dataclasses import dataclass
from typing import Literal

from h2.config import H2Configuration
from h2.connection import H2Connection
from h2.events import DataReceived, RequestReceived, StreamEnded
from h2.exceptions import H2Error

from harness.processes import Address

TOKEN = re.compile(rb"token-[0-9a-f]{32}")
METHOD = "DELETE"
PATH = "/admin/users"
WEBSOCKET_GUID = b"258EAFA5-E914-47DA-95CA-C5AB0DC85B11"
TIMEOUT = 20


def new_token() -> bytes:
    return f"token-{uuid.uuid4().hex}".encode()


@dataclass(frozen=True)
class Protocol:
    name: str
    # What the service's port states.
    port: str
    wire: Literal["http1", "http2", "websocket", "tcp", "udp"]
    method: str = METHOD
    path: str = PATH
    headers: tuple[tuple[str, str], ...] = ()

    @property
    def has_requests(self) -> bool:
        return self.wire not in ("tcp", "udp")


class Call:
    """Sends a first token at once. Unless it is `complete`, the call stays open for more."""

    def __init__(
        self, protocol: Protocol, address: Address, *, complete: bool, host: str = "service"
    ) -> None:
        self.protocol = protocol
        self.host = host
        self.token = new_token()
        self.h2 = H2Connection()
        kind = socket.SOCK_DGRAM if protocol.wire == "udp" else socket.SOCK_STREAM
        self.socket = socket.socket(type=kind)
        self.socket.settimeout(TIMEOUT)
        # A refusal may come as a reset at any moment.
        with contextlib.suppress(ConnectionError):
            self.connect(address)
            self.socket.sendall(self.opening(complete))

    def connect(self, address: Address) -> None:
        self.socket.connect(address)

    def opening(self, complete: bool) -> bytes:
        protocol = self.protocol
        if not protocol.has_requests:
            return self.token
        headers = [*protocol.headers, ("x-token", self.token.decode())]
        if protocol.wire == "http2":
            target = [(":method", protocol.method), (":path", protocol.path)]
            origin = [(":scheme", "http"), (":authority", self.host)]
            self.h2.initiate_connection()
            self.h2.send_headers(1, [*target, *origin, *headers], end_stream=complete)
            return self.h2.data_to_send()
        if protocol.wire == "http1" and not complete:
            headers.append(("transfer-encoding", "chunked"))
        lines = [f"{protocol.method} {protocol.path} HTTP/1.1", f"host: {self.host}"]
        lines += [f"{name}: {value}" for name, value in headers]
        return "\r\n".join([*lines, "", ""]).encode()

    def send_more(self) -> bytes:
        """Sends another token on the open call, and returns it."""
        data = token = new_token()
        if self.protocol.wire == "http2":
            # The prefix makes it a gRPC message.
            self.h2.send_data(1, struct.pack(">BI", 0, len(token)) + token)
            data = self.h2.data_to_send()
        elif self.protocol.wire == "http1":
            data = b"%x\r\n%s\r\n" % (len(token), token)
        elif self.protocol.wire == "websocket":
            # A text frame whose mask is zero.
            data = bytes([0x81, 0x80 | len(token), 0, 0, 0, 0]) + token
        with contextlib.suppress(ConnectionError):
            self.socket.sendall(data)
        return token

    def wait_for_response(self) -> None:
        """Returns when the call has a response or was reset. A datagram gets neither."""
        with contextlib.suppress(ConnectionError, TimeoutError, H2Error):
            while self.protocol.wire != "udp" and (data := self.socket.recv(65536)):
                if self.protocol.wire != "http2":
                    return
                if any(getattr(it, "stream_id", 0) == 1 for it in self.h2.receive_data(data)):
                    return

    def close(self) -> None:
        self.socket.close()


class Recorder:
    """Serves every protocol on one port. A request gets its response once it is complete."""

    def __init__(self, address: Address) -> None:
        self.tokens: set[bytes] = set()
        self.listener = socket.create_server(address, backlog=1024)
        self.datagrams = socket.socket(type=socket.SOCK_DGRAM)
        self.datagrams.bind(address)
        for serve in (self.accept, self.receive):
            threading.Thread(target=serve, daemon=True).start()

    def record(self, data: bytes) -> None:
        self.tokens.update(TOKEN.findall(data))

    def receive(self) -> None:
        while True:
            self.record(self.datagrams.recv(65536))

    def accept(self) -> None:
        while True:
            connection, _ = self.listener.accept()
            threading.Thread(target=self.serve, args=[connection], daemon=True).start()

    def serve(self, connection: socket.socket) -> None:
        with connection, contextlib.suppress(ConnectionError, H2Error):
            if connection.recv(3, socket.MSG_PEEK | socket.MSG_WAITALL) == b"PRI":
                self.serve_http2(connection)
            else:
                self.serve_bytes(connection)

    def serve_bytes(self, connection: socket.socket) -> None:
        received = b""
        has_responded = False
        while data := connection.recv(65536):
            received += data
            self.record(received)
            if not has_responded and (response := response_to(received)):
                connection.sendall(response)
                has_responded = True

    def serve_http2(self, connection: socket.socket) -> None:
        server = H2Connection(H2Configuration(client_side=False))
        server.initiate_connection()
        response = [(":status", "200"), ("content-type", "application/grpc"), ("grpc-status", "0")]
        while data := connection.recv(65536):
            for event in server.receive_data(data):
                if isinstance(event, RequestReceived):
                    self.record(repr(event.headers).encode())
                elif isinstance(event, DataReceived):
                    self.record(event.data)
                    server.acknowledge_received_data(event.flow_controlled_length, event.stream_id)
                elif isinstance(event, StreamEnded):
                    with contextlib.suppress(H2Error):
                        server.send_headers(event.stream_id, response, end_stream=True)
            connection.sendall(server.data_to_send())


def response_to(received: bytes) -> bytes | None:
    if TOKEN.match(received):
        return b"recorded"
    if b"\r\n\r\n" not in received or b"chunked" in received:
        return None
    if key := re.search(rb"(?i)sec-websocket-key: (\S+)", received):
        accept = base64.b64encode(hashlib.sha1(key[1] + WEBSOCKET_GUID).digest())
        upgrade = b"HTTP/1.1 101 Switching Protocols\r\nconnection: upgrade\r\nupgrade: websocket"
        return b"%s\r\nsec-websocket-accept: %s\r\n\r\n" % (upgrade, accept)
    return b"HTTP/1.1 204 No Content\r\nconnection: close\r\n\r\n"
