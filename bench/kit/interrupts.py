"""Makes a signal end the run through its cleanup code, and keeps signals out of that code."""

import signal
from collections.abc import Iterator
from contextlib import contextmanager

SIGNALS = {signal.SIGINT, signal.SIGTERM, signal.SIGHUP}


def exit_on_signals() -> None:
    """SIGHUP stays ignored under `nohup`."""

    def leave(number: int, _frame: object) -> None:
        for other in SIGNALS:
            signal.signal(other, lambda *_: None)
        raise SystemExit(128 + number)

    for number in SIGNALS:
        if number != signal.SIGHUP or signal.getsignal(number) != signal.SIG_IGN:
            signal.signal(number, leave)


@contextmanager
def deferred() -> Iterator[None]:
    """Holds signals back until the block ends. Programs started in the block inherit this."""
    previous = signal.pthread_sigmask(signal.SIG_BLOCK, SIGNALS)
    try:
        yield
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, previous)


def allow() -> None:
    """Undoes `deferred` in a child process."""
    signal.pthread_sigmask(signal.SIG_UNBLOCK, SIGNALS)
