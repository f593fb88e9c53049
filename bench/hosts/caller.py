"""caller.py RATE HOST:PORT: starts RATE calls a second until its input ends, then prints them."""

import json
import select
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from http.client import HTTPConnection, HTTPException
from typing import NamedTuple

TIMEOUT_SECONDS = 5


class Call(NamedTuple):
    began: float
    ended: float
    has_succeeded: bool


def call(server: str) -> Call:
    began, status = time.monotonic(), 0
    connection = HTTPConnection(server, timeout=TIMEOUT_SECONDS)
    with closing(connection), suppress(OSError, HTTPException):
        connection.request("GET", "/")
        response = connection.getresponse()
        response.read()
        status = response.status
    return Call(began, time.monotonic(), status == 200)


if __name__ == "__main__":
    rate = int(sys.argv[1])
    with ThreadPoolExecutor(2 * TIMEOUT_SECONDS * rate) as pool:
        calls = []
        while not select.select([sys.stdin], [], [], 1 / rate)[0]:
            calls.append(pool.submit(call, sys.argv[2]))
    print(json.dumps([it.result() for it in calls]))
