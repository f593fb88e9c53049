"""Packs a directory as `docker save` would: image.py ARCHIVE TAG DIRECTORY ENTRYPOINT..."""

import hashlib
import json
import platform
import sys
import tarfile
import tempfile
from pathlib import Path

ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64"}
PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"


def write_layer(directory: str, layer: Path) -> str:
    """Returns the layer's digest."""
    with tarfile.open(layer, mode="w") as archive:
        archive.add(directory, arcname=".")
    digest = hashlib.sha256()
    with layer.open("rb") as file:
        while block := file.read(1 << 20):
            digest.update(block)
    return f"sha256:{digest.hexdigest()}"


def write_image(files: Path, tag: str, directory: str, entrypoint: list[str]) -> None:
    config = {
        "architecture": ARCHITECTURES[platform.machine()],
        "os": "linux",
        "config": {"Entrypoint": entrypoint, "Env": [f"PATH={PATH}"], "WorkingDir": "/"},
        "rootfs": {"type": "layers", "diff_ids": [write_layer(directory, files / "layer.tar")]},
    }
    manifest = [{"Config": "config.json", "RepoTags": [tag], "Layers": ["layer.tar"]}]
    (files / "config.json").write_text(json.dumps(config))
    (files / "manifest.json").write_text(json.dumps(manifest))


def main() -> None:
    path, tag, directory, *entrypoint = sys.argv[1:]
    with tempfile.TemporaryDirectory() as files, tarfile.open(path, mode="w") as archive:
        write_image(Path(files), tag, directory, entrypoint)
        for file in sorted(Path(files).iterdir()):
            archive.add(file, arcname=file.name)


if __name__ == "__main__":
    main()
