"""The gate's part of `make test-model`."""

import os
from contextlib import closing
from pathlib import Path

import pytest

from model.coverage import Coverage
from model.generate import GATE_SEED, GATE_STEPS, generate
from model.walk import Options, walk


def test_calls_and_reports_agree_with_the_model(tmp_path: Path) -> None:
    transcript, coverage = generate(GATE_SEED, GATE_STEPS), Coverage()
    with closing(walk(transcript, tmp_path, Options(os.environ["RIALTO"]), coverage)) as failures:
        if failure := next(failures, None):
            shrink = f"`make test-model SEED={GATE_SEED}` shrinks this; logs: {tmp_path}"
            pytest.fail(f"{failure}\n{shrink}", pytrace=False)
    assert coverage.steps == GATE_STEPS
