import os
from collections.abc import Iterator
from contextlib import ExitStack

import pytest

from clients.rough import RoughTestbed
from clients.testbed import Testbed, case
from harness.federation import Federation
from harness.processes import SEED


def pytest_report_header() -> str:
    return f"RIALTO={os.environ['RIALTO']} SEED={SEED}"


@pytest.fixture(scope="package", params=[case("calm"), case("rough", slow=True)])
def testbed(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Testbed]:
    with ExitStack() as stack:
        federation = Federation(stack, tmp_path_factory.mktemp("rialto"), os.environ["RIALTO"], 10)
        if request.param == "rough":
            yield RoughTestbed(federation)
            return
        home = federation.join("home", "auto")
        callers = [federation.join(f"by-{it}", it) for it in ("quic", "tcp")]
        yield Testbed(federation, home, callers)
