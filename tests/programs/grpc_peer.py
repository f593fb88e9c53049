"""The gRPC client and server of grpcio. tests/clients/test_grpc.py describes their protocol.

grpc_peer.py grpc-server ADDRESS
grpc_peer.py grpc-client ADDRESS PLAN
"""

import asyncio
import contextlib
import json
import sys
import zlib
from collections.abc import AsyncIterator
from typing import Any

import grpc

OPTIONS = [("grpc.max_metadata_size", 65536), ("grpc.enable_http_proxy", 0)]
# The server's defaults cancel calls that wait for Python: those past a thousand, and after 30 s.
SERVER_OPTIONS = [
    ("grpc.server.max_pending_requests", 10000),
    ("grpc.server.max_pending_requests_hard_limit", 10000),
    ("grpc.server_max_unrequested_time_in_server", 600),
]
CODES = {code.value[0]: code for code in grpc.StatusCode}


async def talk(messages: AsyncIterator[bytes], context: Any) -> AsyncIterator[bytes]:
    request = list(context.invocation_metadata())

    def number(key: str) -> int:
        return int(dict(request).get(key, 0))

    def with_prefix(prefix: str) -> list[tuple[str, Any]]:
        return [(key[len(prefix) :], value) for key, value in request if key.startswith(prefix)]

    context.set_trailing_metadata(with_prefix("trailer-"))
    if not number("refuse"):
        await context.send_initial_metadata(with_prefix("header-"))
        async for message in messages:
            await asyncio.sleep(number("delay-ms") / 1000)
            for _ in range(max(1, number("copies"))):
                yield message
        yield b"bye"
    if number("status"):
        context.set_code(CODES[number("status")])
        context.set_details("100% naïve ☺")


async def serve(address: str) -> None:
    server = grpc.aio.server(options=OPTIONS + SERVER_OPTIONS)
    methods: dict[str, Any] = {"Talk": grpc.stream_stream_rpc_method_handler(talk)}
    service = grpc.method_handlers_generic_handler("rialto.test.Peer", methods)
    server.add_generic_rpc_handlers([service])
    server.add_insecure_port(address)
    await server.start()
    await server.wait_for_termination()


class Call:
    def __init__(self, channel: grpc.aio.Channel, plan: dict[str, Any]) -> None:
        metadata = tuple(
            (key, value.encode() if key.endswith("-bin") else value)
            for key, value in plan.get("metadata", [])
        )
        timeout = plan.get("deadlineMs", 0) / 1000 or None
        method: Any = channel.stream_stream("/rialto.test.Peer/Talk")
        self.stream = method(metadata=metadata, timeout=timeout)
        self.plan = plan
        self.messages = 0
        self.checksum = 0

    async def send(self) -> "Call":
        seed = self.plan.get("seed", 0)
        # If the server ends a call during a write, grpc.aio replaces its status with INTERNAL.
        if "refuse" in dict(self.plan.get("metadata", [])):
            return self
        # A failure shows in the status.
        with contextlib.suppress(grpc.RpcError, asyncio.InvalidStateError):
            await self.stream.write(bytes((i + seed) % 251 for i in range(self.plan["size"])))
        return self

    async def read(self, count: int, delay_ms: int = 0) -> None:
        with contextlib.suppress(grpc.RpcError):
            for _ in range(count):
                message = await self.stream.read()
                if not isinstance(message, bytes):
                    return
                self.messages += 1
                self.checksum = zlib.crc32(message, self.checksum)
                await asyncio.sleep(delay_ms / 1000)

    async def finish(self) -> dict[str, Any]:
        await self.stream.done_writing()
        await self.read(sys.maxsize)
        return {
            "code": (await self.stream.code()).value[0],
            "message": await self.stream.details(),
            "messages": self.messages,
            "checksum": self.checksum,
            "headers": grouped(await self.stream.initial_metadata()),
            "trailers": grouped(await self.stream.trailing_metadata()),
        }


def grouped(metadata: Any) -> dict[str, list[str]]:
    values: dict[str, list[str]] = {}
    for key, value in metadata or ():
        values.setdefault(key, []).append(value.decode() if isinstance(value, bytes) else value)
    return values


async def run_plan(address: str, plan: dict[str, Any]) -> None:
    async with grpc.aio.insecure_channel(address, OPTIONS) as channel:
        bystander = await Call(channel, {"size": 1}).send()
        await bystander.read(1)
        calls = [await Call(channel, plan).send() for _ in range(plan["calls"])]
        await asyncio.sleep(plan["pauseMs"] / 1000)
        for call in calls:
            await call.read(plan["read"], plan["readDelayMs"])
        for call in calls:
            if plan["cancel"]:
                call.stream.cancel()
            else:
                await call.stream.done_writing()
        outcomes = [await call.finish() for call in calls if not plan["cancel"]]
        later = await (await Call(channel, {"size": 1}).send()).finish()
        print(json.dumps({"calls": outcomes, "others": [await bystander.finish(), later]}))


if __name__ == "__main__":
    if sys.argv[1] == "grpc-server":
        asyncio.run(serve(sys.argv[2]))
    else:
        asyncio.run(run_plan(sys.argv[2], json.loads(sys.argv[3])))
