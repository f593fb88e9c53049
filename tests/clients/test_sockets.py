"""Plain TCP, UDP, WebSockets and HTTP/1.1 written by hand; programs/echo.py has the servers."""

import hashlib
import random
import re
import socket
import struct
import time
import uuid
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, suppress
from functools import partial
from http.client import HTTPConnection
from typing import Any
from urllib.parse import quote

import pytest
from websockets.exceptions import ConnectionClosed
from websockets.sync.client import connect as connect_websocket
from websockets.typing import Subprotocol

from clients.testbed import Scenario, Testbed, case
from harness.processes import SEED, Address, wait_for

TIMEOUT = 30
Steps = Callable[[Address], Any]


def payload(size: int) -> bytes:
    return random.Random(SEED).randbytes(size)


def read_all(connection: socket.socket) -> bytes:
    return b"".join(iter(partial(connection.recv, 65536), b""))


def connect(address: Address, command: str) -> socket.socket:
    """The server speaks first, as those of SMTP and MySQL do."""
    connection = socket.create_connection(address, TIMEOUT)
    assert connection.recv(6) == b"hello\n"
    connection.sendall(f"{command}\n".encode())
    return connection


def echo(address: Address, size: int, pause: float = 0) -> bool:
    sent = payload(size)
    with connect(address, "echo") as connection, ThreadPoolExecutor(1) as pool:
        connection.settimeout(TIMEOUT + pause)
        sending = pool.submit(connection.sendall, sent)
        sending.add_done_callback(lambda _: connection.shutdown(socket.SHUT_WR))
        time.sleep(pause)
        return read_all(connection) == sent


def half_close(address: Address, delay: float = 0.2) -> bool:
    sent = payload(100_000)
    with connect(address, f"digest {delay}") as connection:
        connection.settimeout(TIMEOUT + delay)
        connection.sendall(sent)
        connection.shutdown(socket.SHUT_WR)
        return read_all(connection).decode() == hashlib.sha256(sent).hexdigest()


def server_half_closes(address: Address) -> bool:
    name = uuid.uuid4()
    with connect(address, f"upload {name} half-close") as connection:
        assert read_all(connection) == b"ready\n"
        connection.sendall(payload(100_000))
    with connect(address, f"ending {name}") as connection:
        return read_all(connection) == b"100000 bytes"


def client_resets(address: Address) -> bool:
    name = uuid.uuid4()
    with connect(address, f"upload {name} nothing") as connection:
        assert connection.recv(6) == b"ready\n"
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    with connect(address, f"ending {name}") as connection:
        return read_all(connection) == b"reset"


def server_resets(address: Address) -> bool:
    with connect(address, "reset") as connection:
        try:
            read_all(connection)
        except ConnectionResetError:
            return True
    return False


def server_replies_and_resets(address: Address, upload: int) -> bool:
    """As a server does that rejects a client and closes with its input unread."""
    for _ in range(10):
        with connect(address, "reset too many clients") as connection:
            with suppress(ConnectionError):
                connection.sendall(bytes(upload))
            assert connection.recv(100) == b"too many clients"
    return True


def urgent_byte(address: Address) -> bool:
    with connect(address, "echo") as connection:
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_CORK, 1)
        connection.send(b"before !", socket.MSG_OOB)
        connection.sendall(b"after")
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_CORK, 0)
        return connection.makefile("rb").read(12) == b"before after"


def many_connections(address: Address, count: int) -> bool:
    with ExitStack() as stack:
        connections = [stack.enter_context(connect(address, "echo")) for _ in range(count)]
        for connection in connections:
            connection.sendall(b"x")
        return all(connection.recv(1) == b"x" for connection in connections)


def udp_socket(address: Address) -> socket.socket:
    client = socket.socket(type=socket.SOCK_DGRAM)
    client.settimeout(3)
    client.connect(address)
    return client


def ask(client: socket.socket, question: bytes) -> bool:
    """Asks up to three times, as a resolver does: UDP may lose a datagram."""
    for _ in range(3):
        client.send(question)
        try:
            while client.recv(65536) != question:
                pass
            return True
        except TimeoutError:
            continue
    return False


def datagram_sizes(address: Address) -> bool:
    with udp_socket(address) as client:
        return all(ask(client, payload(size)) for size in (1, 0, 512, 1400, 1473, 9000, 65_000))


def several_replies(address: Address) -> bool:
    """Tries up to three ports: an outage may lose a datagram, and a late reply must not count."""
    for _ in range(3):
        with udp_socket(address) as client, suppress(TimeoutError):
            client.send(b"thrice")
            return [client.recv(100) for _ in range(3)] == [b"thrice"] * 3
    return False


def many_source_ports(address: Address, count: int) -> bool:
    """Each port asks twice, so that its flow is not taken for a finished lookup."""
    with ExitStack() as stack:
        clients = (stack.enter_context(udp_socket(address)) for _ in range(count))
        return all(ask(client, b"first") and ask(client, b"second") for client in clients)


def websocket(address: Address, pause: float = 0) -> bool:
    chat = [Subprotocol("chat")]
    url = f"ws://{address}/"
    with connect_websocket(
        url, subprotocols=chat, proxy=None, ping_interval=None, open_timeout=TIMEOUT
    ) as connection:
        messages: list[str | bytes] = ["", "café", payload(500_000)]
        for message in messages:
            connection.send(message)
            assert connection.recv(TIMEOUT) == message
        time.sleep(pause)
        connection.send(["frag", "ments"])
        assert connection.recv(TIMEOUT) == "fragments"
        assert connection.ping().wait(TIMEOUT)
        connection.send("close")
        with pytest.raises(ConnectionClosed):
            connection.recv(TIMEOUT)
        return (connection.close_code, connection.subprotocol) == (4001, "chat")


def raw_http(address: Address, request: bytes, drip: bool = False) -> list[str]:
    """The statuses, and the targets that the server saw."""
    with socket.create_connection(address, TIMEOUT) as connection:
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        for part in [bytes([byte]) for byte in request] if drip else [request]:
            connection.sendall(part)
            time.sleep(0.005)
        response = read_all(connection).decode()
    return re.findall(r'(?<=HTTP/1\.[01] )\d+|(?<="url":")[^"]*', response)


TCP: dict[str, Steps] = {
    "both-ways-at-once": partial(echo, size=1_000_000),
    "client-half-closes": half_close,
    "server-half-closes": server_half_closes,
    "client-resets": client_resets,
    "urgent-byte": urgent_byte,
    "server-resets": server_resets,
    "server-replies-and-resets": partial(server_replies_and_resets, upload=0),
    "server-replies-and-resets-an-upload": partial(server_replies_and_resets, upload=2_000_000),
    "hundreds-of-connections": partial(many_connections, count=200),
    "thousands-of-connections": partial(many_connections, count=2000),
    "paused-reader": partial(echo, size=30_000_000, pause=2),
}
UDP: dict[str, Steps] = {
    "sizes": datagram_sizes,
    "several-replies": several_replies,
    "thousands-of-source-ports": partial(many_source_ports, count=3000),
}
LAST = b"GET /last HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n"
CHUNKED = b"POST /a HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n"
RAW_HTTP: dict[str, Steps] = {
    "version-1.0": partial(raw_http, request=b"GET /last HTTP/1.0\r\nHost: a\r\n\r\n"),
    "pipelining": partial(raw_http, request=b"GET /a HTTP/1.1\r\nHost: a\r\n\r\n" * 5 + LAST),
    "chunk-extensions": partial(raw_http, request=CHUNKED + b"1;a=b\r\nx\r\n0\r\n\r\n" + LAST),
    "byte-by-byte": partial(raw_http, request=LAST, drip=True),
}


def is_slow(name: str) -> bool:
    return name.startswith(("hundreds", "thousands", "paused"))


@pytest.mark.parametrize(
    ("name", "port"),
    [case(it, port, slow=is_slow(it) or port != "tcp") for port in ("tcp", "detect") for it in TCP],
)
def test_tcp(testbed: Testbed, name: str, port: str) -> None:
    testbed.compare(Scenario(testbed.echo("tcp", port), TCP[name], bool))


def udp_scenario(testbed: Testbed, steps: Steps) -> Scenario:
    paths = testbed.echo("udp", "udp")
    with udp_socket(paths["direct"]) as client:
        wait_for("the UDP server", lambda: ask(client, b"ready?"))
    return Scenario(paths, steps, bool)


@pytest.mark.parametrize("name", [case(name, slow=is_slow(name)) for name in UDP])
def test_udp(testbed: Testbed, name: str) -> None:
    testbed.compare(udp_scenario(testbed, UDP[name]))


@pytest.mark.parametrize("port", [case("http"), case("auto", slow=True)])
def test_websocket(testbed: Testbed, port: str) -> None:
    testbed.compare(Scenario(testbed.echo("websocket", port), websocket, bool))


@pytest.mark.parametrize("name", RAW_HTTP)
def test_raw_http(testbed: Testbed, name: str) -> None:
    paths = testbed.web("1", "http")
    testbed.compare(Scenario(paths, RAW_HTTP[name], lambda seen: seen[-2:] == ["200", "/last"]))


def test_early_response_to_a_client_that_sends_its_whole_upload_first(testbed: Testbed) -> None:
    def upload(address: Address) -> int:
        with closing(HTTPConnection(*address, timeout=TIMEOUT)) as connection:
            reply = quote('{"status":413}')
            connection.request("POST", f"/respond?reply={reply}", bytes(20_000_000))
            return connection.getresponse().status

    testbed.compare(Scenario(testbed.web("1", "http"), upload, lambda status: status == 413))


def test_an_upload_continues_after_its_response(testbed: Testbed) -> None:
    def upload(address: Address) -> list[int]:
        name = uuid.uuid4()
        with closing(HTTPConnection(*address, timeout=TIMEOUT)) as connection:
            connection.request("POST", f"/accept?id={name}", b"x", {"Content-Length": "200001"})
            accepted = connection.getresponse()
            accepted.read()
            connection.send(bytes(200_000))
            connection.request("GET", f"/until?id={name}-200001&count=1")
            return [accepted.status, connection.getresponse().status]

    testbed.compare(Scenario(testbed.web("1", "http"), upload, lambda seen: seen == [202, 200]))
