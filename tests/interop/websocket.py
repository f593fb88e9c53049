"""A service that says back what it hears by WebSocket, and answers `/about`; and its client.

    websocket.py serve ADDRESS PORT
    websocket.py call URL
"""
import asyncio
import sys

import niquests
from websockets.asyncio.server import ServerConnection, serve
from websockets.http11 import Request, Response


async def echo(connection: ServerConnection) -> None:
    async for message in connection:
        await connection.send(message)


def about(connection: ServerConnection, request: Request) -> Response | None:
    return connection.respond(200, "a chat\n") if request.path == "/about" else None


async def run(address: str, port: int) -> None:
    async with serve(echo, address, port, process_request=about) as server:
        await server.serve_forever()


def call(url: str) -> None:
    """Small and large messages, of text and of bytes."""
    with niquests.Session(disable_http1="rfc8441" in url, disable_http3=True) as session:
        answer = session.get(url)
        assert answer.ok, f"{answer.status_code}: {answer.text}"
        print(answer.status_code, answer.http_version)
        for message in ["hello", "x" * 100_000, b"\x00\xff"]:
            answer.extension.send_payload(message)
            heard = answer.extension.next_payload()
            assert heard == message, f"{len(message)} sent, {len(heard)} heard"
        answer.extension.close()


if sys.argv[1] == "serve":
    asyncio.run(run(sys.argv[2], int(sys.argv[3])))
else:
    call(sys.argv[2])
