"""Servers of plain TCP, UDP and WebSockets: echo.py tcp|udp|websocket HOST:PORT

A TCP client chooses the server's behaviour with its first line, after the server's greeting.
"""

import asyncio
import contextlib
import hashlib
import socket
import struct
import sys
from collections import defaultdict

from websockets.asyncio.server import ServerConnection, serve
from websockets.typing import Subprotocol

# How the upload of each name ended, for a later connection to ask.
endings: defaultdict[str, asyncio.Queue[bytes]] = defaultdict(asyncio.Queue)


async def serve_tcp(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    with contextlib.suppress(ConnectionError), contextlib.closing(writer):
        writer.write(b"hello\n")
        match (await reader.readline()).decode().split():
            case ["echo"]:
                while data := await reader.read(65536):
                    writer.write(data)
                    await writer.drain()
            case ["digest", delay]:
                data = await reader.read()
                await asyncio.sleep(float(delay))
                writer.write(hashlib.sha256(data).hexdigest().encode())
            case ["upload", name, first]:
                writer.write(b"ready\n")
                if first == "half-close":
                    writer.write_eof()
                try:
                    endings[name].put_nowait(b"%d bytes" % len(await reader.read()))
                except ConnectionResetError:
                    endings[name].put_nowait(b"reset")
            case ["tick"]:
                reading = asyncio.create_task(reader.read())
                while not (await asyncio.wait([reading], timeout=0.2))[0]:
                    writer.write(b".")
                writer.write(b"%d bytes" % len(reading.result()))
            case ["ending", name]:
                writer.write(await endings[name].get())
            case ["reset", *reply]:
                writer.write(" ".join(reply).encode())
                linger = struct.pack("ii", 1, 0)
                writer.get_extra_info("socket").setsockopt(
                    socket.SOL_SOCKET, socket.SO_LINGER, linger
                )
                writer.transport.abort()
            case _:
                pass


async def serve_websocket(connection: ServerConnection) -> None:
    async for message in connection:
        if message == "close":
            await connection.close(4001, "as asked")
        else:
            await connection.send(message)


async def serve_streams(protocol: str, host: str, port: int) -> None:
    if protocol == "tcp":
        await asyncio.start_server(serve_tcp, host, port, backlog=4096)
    else:
        chat = [Subprotocol("chat")]
        await serve(serve_websocket, host, port, subprotocols=chat, ping_interval=None)
    await asyncio.Future()


def serve_udp(host: str, port: int) -> None:
    with socket.socket(type=socket.SOCK_DGRAM) as server:
        server.bind((host, port))
        while True:
            data, sender = server.recvfrom(65536)
            for _ in range(3 if data == b"thrice" else 1):
                server.sendto(data, sender)


if __name__ == "__main__":
    host, port = sys.argv[2].split(":")
    if sys.argv[1] == "udp":
        serve_udp(host, int(port))
    else:
        asyncio.run(serve_streams(sys.argv[1], host, int(port)))
