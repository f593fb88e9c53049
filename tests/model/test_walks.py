"""The gate's part of `make test-model`."""

import os
from contextlib import closing
from pathlib import Path

import pytest

from model.coverage import Coverage
from model.transcript import gate_walk
from model.walk import Options, walk


def test_calls_and_reports_agree_with_the_model(tmp_path: Path) -> None:
    transcript, coverage = gate_walk(), Coverage()
    with closing(walk(transcript, tmp_path, Options(os.environ["RIALTO"]), coverage)) as failures:
        if failure := next(failures, None):
            shrink = "`make test-model ARGS='--replay tests/model/gate.txt'` shrinks this"
            pytest.fail(f"{failure}\n{shrink}; logs: {tmp_path}", pytrace=False)
    assert coverage.steps == len(transcript.steps)
