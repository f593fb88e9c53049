"""The root Cargo.toml has the version. Helm and Kustomize need copies, which must be equal."""

import re
from pathlib import Path

import pytest
import yaml

ROOT = Path(__file__).resolve().parents[2]
(VERSION,) = re.findall(r'^version = "(.+)"', (ROOT / "Cargo.toml").read_text(), re.MULTILINE)


@pytest.mark.parametrize("name", ["rialto", "rialto-bridge"])
def test_a_chart_has_the_version(name: str) -> None:
    chart = yaml.safe_load((ROOT / "deploy/helm" / name / "Chart.yaml").read_text())
    assert (chart["version"], chart["appVersion"]) == (VERSION, VERSION)


def test_the_bookstore_runs_the_image_of_the_version() -> None:
    example = yaml.safe_load((ROOT / "deploy/examples/bookstore/kustomization.yaml").read_text())
    assert [image["newTag"] for image in example["images"]] == [VERSION]


@pytest.mark.parametrize("path", ["deploy/Dockerfile", ".github/workflows/release.yml"])
def test_a_build_container_has_the_rust_version(path: str) -> None:
    required = re.findall(r'^rust-version = "(.+)"', (ROOT / "Cargo.toml").read_text(), re.M)
    assert re.findall(r"\brust:([\d.]+)", (ROOT / path).read_text()) == required
