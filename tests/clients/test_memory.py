"""2,000 stalled or slow readers stay within the default memory budget and hold up nobody."""

import os
import re
import socket
import struct
import time
from collections.abc import Iterator
from contextlib import ExitStack, suppress
from dataclasses import dataclass, field
from pathlib import Path

import pytest

from clients.testbed import SERVER_HOST, Testbed
from harness.federation import Cluster, Federation
from harness.processes import Address, output_of

pytestmark = pytest.mark.slow

READERS = 2000
STREAMS_PER_CONNECTION = 250
MEMORY_MIB_MAX = 320
RETAINED_MIB_MAX = 20
RETURN_SECONDS = 60
ROUNDS = 20
ROUND_SECONDS = 0.5
SLOW_BYTES_PER_ROUND = 8192
BLOCK = bytes(65536)
LENGTH = b"Content-Length: 1099511627776\r\n\r\n"
HEADERS, SETTINGS, WINDOW_UPDATE = 1, 4, 8


@pytest.fixture(scope="module")
def own_testbed(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Testbed]:
    """Gateways that no other test has used, so that their idle memory is known."""
    with ExitStack() as stack:
        directory = tmp_path_factory.mktemp("memory")
        federation = Federation(stack, directory, os.environ["RIALTO"], 70)
        home = federation.join("home", "auto")
        callers = [federation.join(f"by-{it}", it) for it in ("quic", "tcp")]
        yield Testbed(federation, home, callers)


def frame(kind: int, flags: int, stream: int, payload: bytes = b"") -> bytes:
    return struct.pack("!IBBI", len(payload), kind, flags, stream)[1:] + payload


def memory_mib(cluster: Cluster) -> float:
    status = Path(f"/proc/{cluster.pid}/status").read_text()
    return int(re.findall(r"VmRSS:\s+(\d+)", status)[0]) / 1024


@dataclass
class Flows:
    """Both ends of many endless transfers."""

    is_http2: bool
    senders: list[socket.socket] = field(default_factory=list)
    readers: list[socket.socket] = field(default_factory=list)
    received: int = 0

    def send(self) -> None:
        """Fills every flow, and fails if a gateway has ended one."""
        for sender in self.senders:
            with suppress(BlockingIOError):
                while sender.send(BLOCK, socket.MSG_DONTWAIT):
                    pass

    def read(self, size: int) -> None:
        for reader in self.readers:
            if self.is_http2:
                more = struct.pack("!I", size)
                streams = range(1, 2 * STREAMS_PER_CONNECTION, 2)
                reader.sendall(b"".join(frame(WINDOW_UPDATE, 0, it, more) for it in streams))
            with suppress(BlockingIOError):
                while data := reader.recv(1 << 20 if self.is_http2 else size, socket.MSG_DONTWAIT):
                    self.received += len(data)
                    if not self.is_http2:
                        break
                assert data, "a flow was closed"


def accept(listener: socket.socket) -> socket.socket:
    """The next connection that sends something; health checks do not."""
    while True:
        connection, _ = listener.accept()
        if connection.recv(4096):
            return connection
        connection.close()


def open_flows(stack: ExitStack, listener: socket.socket, address: Address, kind: str) -> Flows:
    flows = Flows(kind == "http2")
    for number in range(READERS):
        stream = number % STREAMS_PER_CONNECTION
        if not flows.is_http2 or stream == 0:
            client = stack.enter_context(socket.socket())
            client.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, len(BLOCK))
            client.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, len(BLOCK))
            client.connect(address)
            (flows.senders if kind == "upload" else flows.readers).append(client)
        if flows.is_http2 and stream == 0:
            preface = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frame(SETTINGS, 0, 0)
            window = frame(WINDOW_UPDATE, 0, 0, struct.pack("!I", 1 << 30))
            client.sendall(preface + frame(SETTINGS, 1, 0) + window)
        if flows.is_http2:
            client.sendall(frame(HEADERS, 5, 2 * stream + 1, b"\x82\x86\x84\x01\x01a"))
        elif kind == "upload":
            client.sendall(b"POST / HTTP/1.1\r\nHost: a\r\n" + LENGTH)
        else:
            client.sendall(b"GET / HTTP/1.1\r\nHost: a\r\n\r\n")
        server = stack.enter_context(accept(listener))
        if kind != "upload":
            server.sendall(b"HTTP/1.1 200 OK\r\n" + LENGTH)
        (flows.readers if kind == "upload" else flows.senders).append(server)
    return flows


@pytest.mark.parametrize("transport", ["quic", "tcp"])
@pytest.mark.parametrize("kind", ["http", "http2", "upload", "tcp"])
def test_readers(own_testbed: Testbed, kind: str, transport: str) -> None:
    home = own_testbed.home
    caller = next(it for it in own_testbed.callers if it.transport == transport)
    other = f"http://{own_testbed.web('1', 'http')[transport]}/"
    listener = socket.create_server((SERVER_HOST, 0), backlog=READERS)
    listener.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, len(BLOCK))
    listener.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, len(BLOCK))
    port, protocol = listener.getsockname()[1], "tcp" if kind == "tcp" else "http"
    home.add_service(f"{kind}-{transport}", port, [protocol], SERVER_HOST)
    home.publish()
    address = own_testbed.federation.address(caller, f"{kind}-{transport}", port, protocol)
    idle = [memory_mib(caller), memory_mib(home)]

    with listener, ExitStack() as stack:
        flows = open_flows(stack, listener, address, kind)
        for behaviour, size in (("stalled", 0), ("slow", SLOW_BYTES_PER_ROUND)):
            peak = 0.0
            for _ in range(ROUNDS):
                flows.send()
                if size:
                    flows.read(size)
                output_of(["curl", "-sSf", "--noproxy", "*", "-m", "5", "-o", "/dev/null", other])
                time.sleep(ROUND_SECONDS)
                peak = max(peak, memory_mib(caller), memory_mib(home))
            print(f"{kind} over {transport}, {behaviour}: at most {peak:.0f} MiB")
            assert peak < MEMORY_MIB_MAX, behaviour
    assert flows.received > READERS * SLOW_BYTES_PER_ROUND
    caller.assert_transport(home)

    def retained() -> float:
        return max(memory_mib(caller) - idle[0], memory_mib(home) - idle[1])

    left = time.monotonic()
    while retained() > RETAINED_MIB_MAX and time.monotonic() - left < RETURN_SECONDS:
        time.sleep(1)
    print(f"{retained():.0f} MiB above idle after {time.monotonic() - left:.0f} s")
    assert retained() <= RETAINED_MIB_MAX
