"""Packages a small C program in place of the binary, and opens the files as their users do."""

import json
import os
import re
import subprocess
import tarfile
from pathlib import Path

import pytest

from manual.pages import anchors, links
from release.test_version import ROOT, VERSION

ARCHITECTURE = {"x86_64": "amd64", "aarch64": "arm64"}[os.uname().machine]
NAME = f"rialto-{VERSION}-linux-{ARCHITECTURE}"
PACKAGE = f"rialto_{VERSION}_{ARCHITECTURE}.deb"


def run(*command: str | Path, cwd: Path = ROOT) -> str:
    return subprocess.check_output(command, cwd=cwd, text=True)


def stand_in(directory: Path, version: str) -> Path:
    source = directory / "main.c"
    source.write_text(f'#include <stdio.h>\nint main(void) {{ puts("rialto {version}"); }}\n')
    run("cc", "-o", directory / "rialto", source)
    return directory / "rialto"


def package(binary: Path, output: Path, umask: int = 0o022) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        [ROOT / "deploy/release/dist.sh", binary, output],
        env=os.environ | {"WITHOUT_PAGE": "1"},
        umask=umask,
        stderr=subprocess.PIPE,
        text=True,
    )


@pytest.fixture(scope="module")
def dist(tmp_path_factory: pytest.TempPathFactory) -> Path:
    directory = tmp_path_factory.mktemp("release")
    result = package(stand_in(directory, VERSION), directory / "dist")
    assert result.returncode == 0, result.stderr
    return directory / "dist"


def test_the_checksums_cover_every_file(dist: Path) -> None:
    endings = (".cdx.json", ".notices.txt", ".oci.tar", ".tar.gz")
    charts = {f"rialto-{VERSION}.tgz", f"rialto-bridge-{VERSION}.tgz"}
    expected = {NAME + ending for ending in endings} | charts | {PACKAGE}
    checked = run("sha256sum", "--check", "SHA256SUMS", cwd=dist)
    assert {line.partition(":")[0] for line in checked.splitlines()} == expected
    assert {file.name for file in dist.iterdir()} == expected | {"SHA256SUMS"}


def test_a_second_run_gives_the_same_bytes_and_drops_other_versions(
    dist: Path, tmp_path: Path
) -> None:
    (tmp_path / "rialto_0.0.1_amd64.deb").touch()
    assert package(dist.parent / "rialto", tmp_path, umask=0o077).returncode == 0
    assert (tmp_path / "SHA256SUMS").read_text() == (dist / "SHA256SUMS").read_text()


def test_a_binary_of_another_version_is_refused(tmp_path: Path) -> None:
    result = package(stand_in(tmp_path, "0.0.1"), tmp_path / "dist")
    assert f"is version 0.0.1, but Cargo.toml says {VERSION}" in result.stderr
    assert result.returncode != 0 and not (tmp_path / "dist").exists()


def test_the_archive_has_the_binary_and_the_notices(dist: Path, tmp_path: Path) -> None:
    run("tar", "-xf", dist / f"{NAME}.tar.gz", "-C", tmp_path)
    assert run(tmp_path / NAME / "rialto") == f"rialto {VERSION}\n"
    notices = (tmp_path / NAME / "THIRD-PARTY-NOTICES.txt").read_text()
    assert notices == (dist / f"{NAME}.notices.txt").read_text()


def test_the_package_upgrades_earlier_ones_and_has_the_notices(dist: Path, tmp_path: Path) -> None:
    version = run("dpkg-deb", "--field", dist / PACKAGE, "Version").strip()
    run("dpkg", "--compare-versions", version, "gt", "0.0.0~202701010940.99185837")
    assert re.match(r"libc6 \(>= 2\.\d+\)", run("dpkg-deb", "--field", dist / PACKAGE, "Depends"))
    run("dpkg-deb", "--extract", dist / PACKAGE, tmp_path)
    licences = (tmp_path / "usr/share/doc/rialto/copyright").read_text()
    assert licences.endswith((dist / f"{NAME}.notices.txt").read_text())


def test_the_links_of_the_packaged_manual_stay_in_the_package(dist: Path, tmp_path: Path) -> None:
    run("dpkg-deb", "--extract", dist / PACKAGE, tmp_path)
    manual = tmp_path / "usr/share/doc/rialto"
    found = {(page, *link) for page in manual.rglob("*.md") for link in links(page)}
    dead = [
        f"{page.relative_to(manual)}: {target}#{anchor}"
        for page, target, anchor in sorted(found)
        if not target.exists() or (anchor and anchor not in anchors(target))
    ]
    assert not dead, f"{len(dead)} dead links:\n" + "\n".join(dead)
    unit = tmp_path / "usr/lib/systemd/system/rialto-edge.service"
    assert {unit, manual / "examples/bookstore"} <= {target for _, target, _ in found}
    assert "(`CONTRIBUTING.md` in the source code)" in (manual / "testing.md").read_text()


@pytest.mark.parametrize("transport", ["oci-archive", "docker-archive"])
def test_the_image_runs_on_its_own_libraries(dist: Path, tmp_path: Path, transport: str) -> None:
    image = f"{transport}:{dist / NAME}.oci.tar"
    config = json.loads(run("skopeo", "inspect", "--config", image))
    assert (config["architecture"], config["config"]["User"]) == (ARCHITECTURE, "65532:65532")
    run("skopeo", "copy", image, f"dir:{tmp_path}/blobs")
    (layer,) = json.loads((tmp_path / "blobs/manifest.json").read_text())["layers"]
    root = tmp_path / "root"
    root.mkdir()
    run("tar", "-xf", tmp_path / "blobs" / layer["digest"].partition(":")[2], "-C", root)
    printed = run("unshare", "--map-root-user", "--root", root, *config["config"]["Entrypoint"])
    assert printed == f"rialto {VERSION}\n"
    for file in ("rialto/THIRD-PARTY-NOTICES.txt", "libc6/copyright"):
        assert (root / "usr/share/doc" / file).stat().st_size > 0


@pytest.mark.parametrize("chart", ["rialto", "rialto-bridge"])
def test_a_chart_has_all_its_files(dist: Path, chart: str) -> None:
    charts = ROOT / "deploy/helm"
    sources = {str(it.relative_to(charts)) for it in (charts / chart).rglob("*") if it.is_file()}
    with tarfile.open(dist / f"{chart}-{VERSION}.tgz") as archive:
        assert {it.name for it in archive if it.isfile()} == sources | {f"{chart}/LICENSE"}


def test_the_sbom_and_the_notices_list_what_is_linked(dist: Path) -> None:
    components = json.loads((dist / f"{NAME}.cdx.json").read_text())["components"]
    names = {it["name"] for it in components}
    assert {"rialto-gateway", "tokio", "aws-lc-sys", "rust-std"} <= names
    assert not {"proptest", "serde_derive", "cc", "windows-sys", "ring"} & names
    notices = (dist / f"{NAME}.notices.txt").read_text()
    for it in components:
        if not it["name"].startswith("rialto-"):
            assert f"\n{it['name']} {it['version']} (" in notices
            assert "hashes" in it or it["name"] == "rust-std"


@pytest.mark.skipif(not (ROOT / "ui/dist/index.html").exists(), reason="needs the built web UI")
def test_the_web_ui_adds_the_packages_that_it_bundles(tmp_path: Path) -> None:
    target = run("rustc", "--print", "host-tuple").strip()
    run("deploy/release/inventory.py", "--target", target, "--web-ui", "ui/dist", tmp_path)
    components = json.loads((tmp_path / "sbom.cdx.json").read_text())["components"]
    names = {it["name"] for it in components if it["bom-ref"].startswith("pkg:npm/")}
    assert {"react", "@mantine/core"} <= names and "vitest" not in names
    assert "\n@mantine/core " in (tmp_path / "THIRD-PARTY-NOTICES.txt").read_text()
