"""A blocking HTTP/3 client on aioquic.

`python -m clients.http3 ADDRESS PORT PATH [NAME:VALUE...]` prints a response's status and body.
"""

import socket
import ssl
import sys
import time
from collections import defaultdict
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path

from aioquic.h3.connection import H3Connection
from aioquic.h3.events import DataReceived, HeadersReceived
from aioquic.quic.configuration import QuicConfiguration
from aioquic.quic.connection import QuicConnection
from aioquic.quic.events import ConnectionTerminated, StreamReset

from harness.processes import Address


@dataclass
class Reply:
    headers: dict[str, str] = field(default_factory=dict)
    body: bytearray = field(default_factory=bytearray)
    is_complete: bool = False
    reset: int | None = None

    @property
    def status(self) -> int:
        """0 unless the response is complete."""
        return int(self.headers[":status"]) if self.is_complete else 0


class Http3Client:
    def __init__(
        self, server: Address, source: str = "", certificate: tuple[str, str] | None = None
    ) -> None:
        config = QuicConfiguration(
            alpn_protocols=["h3"], verify_mode=ssl.CERT_NONE, server_name="server.test"
        )
        if certificate:
            config.load_cert_chain(Path(certificate[0]), Path(certificate[1]))
        self.socket = socket.socket(type=socket.SOCK_DGRAM)
        self.socket.bind((source, 0))
        self.quic = QuicConnection(configuration=config)
        self.quic.connect(server, time.monotonic())
        self.h3 = H3Connection(self.quic)
        self.replies: dict[int, Reply] = defaultdict(Reply)
        self.is_closed = False

    def begin(self, method: str, path: str, headers: dict[str, str] | None = None) -> int:
        fields = {":method": method, ":scheme": "https", ":authority": "server.test", ":path": path}
        stream = self.quic.get_next_available_stream_id()
        pairs = (fields | (headers or {})).items()
        self.h3.send_headers(stream, [(name.encode(), value.encode()) for name, value in pairs])
        return stream

    def finish(self, stream: int, body: bytes = b"") -> Reply:
        self.h3.send_data(stream, body, end_stream=True)
        return self.reply(stream)

    def get(self, path: str, headers: dict[str, str] | None = None) -> Reply:
        return self.finish(self.begin("GET", path, headers))

    def reply(self, stream: int) -> Reply:
        reply = self.replies[stream]
        self.run_until(lambda: reply.is_complete or reply.reset is not None)
        return reply

    def run_until(self, is_done: Callable[[], object]) -> None:
        deadline = time.monotonic() + 90
        while True:
            for datagram, address in self.quic.datagrams_to_send(time.monotonic()):
                self.socket.sendto(datagram, address)
            if self.is_closed or is_done():
                return
            assert time.monotonic() < deadline, "timed out"
            self.socket.settimeout(max((self.quic.get_timer() or 0) - time.monotonic(), 0.001))
            try:
                datagram, address = self.socket.recvfrom(2**16)
                self.quic.receive_datagram(datagram, address, time.monotonic())
            except TimeoutError:
                self.quic.handle_timer(time.monotonic())
            self.handle_events()

    def handle_events(self) -> None:
        while event := self.quic.next_event():
            self.is_closed |= isinstance(event, ConnectionTerminated)
            if isinstance(event, StreamReset):
                self.replies[event.stream_id].reset = event.error_code
            for part in self.h3.handle_event(event):
                if isinstance(part, HeadersReceived):
                    headers = {name.decode(): value.decode() for name, value in part.headers}
                    self.replies[part.stream_id].headers |= headers
                elif isinstance(part, DataReceived):
                    self.replies[part.stream_id].body += part.data
                else:
                    continue
                self.replies[part.stream_id].is_complete |= part.stream_ended


def main() -> None:
    host, port, path, *headers = sys.argv[1:]
    client = Http3Client(Address(host, int(port)))
    reply = client.get(path, dict(it.split(":", 1) for it in headers))
    print(reply.status, reply.body.decode())
    client.quic.close()
    client.run_until(lambda: True)


if __name__ == "__main__":
    main()
