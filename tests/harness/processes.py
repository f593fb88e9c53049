"""Starting programs, and waiting for what they do."""

import os
import socket
import subprocess
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple, TypeVar

T = TypeVar("T")
Command = Sequence[str | Path]

# Nothing that a test waits for takes this long on a machine that works at all.
PATIENCE_SECONDS = 90
SEED = int(os.environ.get("SEED") or 1)


class Address(NamedTuple):
    host: str
    port: int

    def __str__(self) -> str:
        return f"{self.host}:{self.port}"


@contextmanager
def running(command: Command, log: Path) -> Iterator["subprocess.Popen[bytes]"]:
    """Runs a program in the background until the block ends."""
    with log.open("ab") as output:
        process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=output, stderr=output)
    try:
        yield process
    finally:
        process.terminate()
        try:
            process.wait(30)
        except subprocess.TimeoutExpired:
            process.kill()
            process.wait()


def output_of(command: Command, stdin: str = "", timeout: float = PATIENCE_SECONDS) -> str:
    """What a program prints; raises RuntimeError with its error output if it fails."""
    name = Path(command[0]).name
    try:
        ended = subprocess.run(
            command, input=stdin, capture_output=True, encoding="utf-8", timeout=timeout
        )
    except subprocess.TimeoutExpired:
        raise RuntimeError(f"{name} did not end within {timeout} s") from None
    if ended.returncode != 0:
        printed = (ended.stdout + ended.stderr)[-1500:]
        raise RuntimeError(f"{name} exited with {ended.returncode}: {printed}")
    return ended.stdout


def wait_for(what: str, attempt: Callable[[], T | None], seconds: float = PATIENCE_SECONDS) -> T:
    """Repeats `attempt` until it returns something true instead of failing."""
    deadline = time.monotonic() + seconds
    error: Exception | None = None
    while time.monotonic() < deadline:
        try:
            if result := attempt():
                return result
        except (OSError, RuntimeError) as raised:
            error = raised
        time.sleep(0.25)
    raise TimeoutError(f"waited in vain for {what}: {error}")


def accepts(address: Address) -> bool:
    socket.create_connection(address, timeout=5).close()
    return True
