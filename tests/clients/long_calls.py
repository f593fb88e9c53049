"""Calls that stay open and busy until they are told to finish. Each raises if it breaks.

A call yields once it is open, and again after each step. It finishes when `done` is set.
"""

import hashlib
import queue
import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from http.client import HTTPConnection
from typing import Any

import grpc
from websockets.sync.client import connect

from harness.processes import PATIENCE_SECONDS, Address, output_of

Steps = Iterator[None]
LongCall = Callable[[Address, threading.Event], Steps]
PAUSE_SECONDS = 0.2
BLOCK = bytes(index % 251 for index in range(65536))
# More than the buffers on the way hold, so the download is still crossing the tunnel at its end.
BLOCKS = 400
POSTS_PER_SECOND = 30


def transaction(address: Address, done: threading.Event) -> Steps:
    psql = ["psql", "-XAtq", "-h", address.host, "-p", str(address.port), "postgres", "tester"]
    with subprocess.Popen(psql, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as client:

        def ask(sql: str) -> str:
            assert client.stdin and client.stdout
            print(sql, file=client.stdin, flush=True)
            return str(client.stdout.readline().strip())

        assert ask("begin; create temporary table steps (n int); select 1;") == "1"
        steps = 0
        while not done.wait(PAUSE_SECONDS):
            assert ask("insert into steps values (1) returning n;") == "1"
            steps += 1
            yield
        assert ask("commit; select count(*) from steps;") == str(steps)


def grpc_stream(address: Address, done: threading.Event) -> Steps:
    messages: queue.Queue[bytes | None] = queue.Queue()
    with grpc.insecure_channel(str(address), [("grpc.enable_http_proxy", 0)]) as channel:
        talk: Any = channel.stream_stream("/rialto.test.Peer/Talk")
        replies = talk(iter(messages.get, None))
        while not done.wait(PAUSE_SECONDS):
            messages.put(BLOCK)
            assert next(replies) == BLOCK
            yield
        messages.put(None)
        assert list(replies) == [b"bye"]


def websocket(address: Address, done: threading.Event) -> Steps:
    chat: Any = ["chat"]
    with connect(f"ws://{address}/", subprotocols=chat, proxy=None, ping_interval=None) as client:
        while True:
            is_last = done.wait(PAUSE_SECONDS)
            client.send("step")
            assert client.recv(PATIENCE_SECONDS) == "step"
            if is_last:
                return
            yield


def download(address: Address, done: threading.Event) -> Steps:
    with closing(HTTPConnection(*address, timeout=PATIENCE_SECONDS)) as client:
        client.request("GET", f"/blocks?count={BLOCKS}")
        response = client.getresponse()
        checksum = hashlib.sha256()
        while not done.wait(PAUSE_SECONDS):
            checksum.update(response.read(16_384))
            yield
        checksum.update(response.read())
    assert checksum.digest() == hashlib.sha256(BLOCK * BLOCKS).digest()


def posts(address: Address, done: threading.Event) -> Steps:
    """Every other request opens a connection. None is retried."""
    with closing(HTTPConnection(*address, timeout=PATIENCE_SECONDS)) as client:
        began, count = time.monotonic(), 0
        while not done.wait(began + count / POSTS_PER_SECOND - time.monotonic()):
            client.request("POST", "/duplex", b"order")
            response = client.getresponse()
            result = (response.status, response.read())
            assert result == (200, b"order"), result
            count += 1
            if count % 2:
                client.close()
            yield
    print(f"{address}: {count / (time.monotonic() - began):.0f} POSTs a second")


def lookups(address: Address, done: threading.Event) -> Steps:
    name = "node-1-http.tests.svc.clusterset.local"
    dig = ["dig", "+short", "+tries=1", f"@{address.host}", "-p", str(address.port)]
    while not done.wait(PAUSE_SECONDS):
        assert len(output_of([*dig, *[name] * 9, name, "+tcp"]).split()) == 10
        yield


@contextmanager
def kept_open(calls: dict[str, tuple[LongCall, Address]]) -> Iterator[None]:
    """Opens the calls before the block, and fails unless all of them finish after it."""
    done = threading.Event()
    with ThreadPoolExecutor(len(calls)) as pool:
        try:
            steps = {name: call(address, done) for name, (call, address) in calls.items()}
            list(pool.map(next, steps.values()))
            running = {name: pool.submit(list, it) for name, it in steps.items()}
            yield
        finally:
            done.set()
        failures = [f"{name}: {it.exception()!r}" for name, it in running.items() if it.exception()]
    assert not failures, "\n".join(failures)
