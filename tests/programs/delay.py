"""Forwards UDP to another port of its host, with a delay in each direction.

delay.py HOST PORT TARGET_PORT SECONDS
"""

import asyncio
import socket
import sys
from collections.abc import Callable
from functools import cache
from typing import Any

HOST, PORT, TARGET_PORT, SECONDS = sys.argv[1:]
loop = asyncio.new_event_loop()


def listen(port: int, forward: Callable[[bytes, Any], object]) -> socket.socket:
    bound = socket.socket(type=socket.SOCK_DGRAM)
    bound.bind((HOST, port))
    loop.add_reader(bound, lambda: loop.call_later(float(SECONDS), forward, *bound.recvfrom(65535)))
    return bound


@cache
def upstream(client: tuple[str, int]) -> socket.socket:
    return listen(0, lambda data, _: front.sendto(data, client))


front = listen(int(PORT), lambda data, by: upstream(by).sendto(data, (HOST, int(TARGET_PORT))))
loop.run_forever()
