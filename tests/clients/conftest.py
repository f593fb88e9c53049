import os
from collections.abc import Iterator
from contextlib import ExitStack

import pytest

from clients.testbed import Testbed
from harness.federation import Federation
from harness.processes import SEED


def pytest_report_header() -> str:
    return f"RIALTO={os.environ['RIALTO']} SEED={SEED}"


@pytest.fixture(scope="session")
def testbed(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Testbed]:
    with ExitStack() as stack:
        federation = Federation(stack, tmp_path_factory.mktemp("rialto"), os.environ["RIALTO"], 10)
        home = federation.join("home", "auto")
        callers = [federation.join(f"by-{it}", it) for it in ("quic", "tcp")]
        yield Testbed(federation, home, callers)
