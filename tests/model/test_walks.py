"""The gate's part of `make test-model`."""

import os
from contextlib import closing
from pathlib import Path

import pytest

from model.coverage import Coverage
from model.transcript import Transcript, gate_walk
from model.walk import Options, walk


def follow(transcript: Transcript, directory: Path) -> None:
    coverage = Coverage()
    with closing(walk(transcript, directory, Options(os.environ["RIALTO"]), coverage)) as failures:
        if failure := next(failures, None):
            shrink = "`make test-model ARGS='--replay FILE'` shrinks a file with these lines"
            pytest.fail(f"{failure}\n{shrink}; logs: {directory}", pytrace=False)
    assert coverage.steps == len(transcript.steps)


def test_calls_and_reports_agree_with_the_model(tmp_path: Path) -> None:
    follow(gate_walk(), tmp_path)


def test_a_subset_reaches_its_endpoints_on_a_host(tmp_path: Path) -> None:
    lines = [
        "call bank/ledger mirror grpc shop@away /public/a",
        "call bank/ledger route http1 bank@home /public/a",
        "call bank/ledger route tcp bank@away /public/a",
        "call bank/ledger route websocket shop@by-relay /public/a",
        "endpoints bank/ledger hosted",
    ]
    follow(Transcript.parse("\n".join(lines)), tmp_path)
