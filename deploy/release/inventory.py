#!/usr/bin/env python3
"""Writes what the binary contains: a CycloneDX SBOM, our licence, and the notices of others.

It lists the crates that are linked for one target, Rust's standard library, and the npm packages
that Vite put into the web UI. Macros, build scripts and test libraries do not ship.
"""

import argparse
import hashlib
import json
import os
import re
import subprocess
import time
import uuid
from dataclasses import dataclass, field
from pathlib import Path
from urllib.parse import quote

ROOT = Path(__file__).resolve().parents[2]
LICENCE_FILE = re.compile(r"(licen[cs]e|copying|copyright|notice)(?!.*\.rs$)", re.IGNORECASE)


@dataclass
class Package:
    ecosystem: str
    name: str
    version: str
    licence: str
    # The package's own licence files. None for a package of this repository.
    texts: list[str] | None
    authors: list[str] = field(default_factory=list)
    sha256: str | None = None
    dependencies: set[str] = field(default_factory=set)

    @property
    def url(self) -> str:
        return f"pkg:{self.ecosystem}/{quote(self.name)}@{quote(self.version)}"


def output_of(*command: str) -> str:
    return subprocess.check_output(command, cwd=ROOT, encoding="utf-8")


def licence_texts(directory: Path) -> list[str]:
    """Includes those of vendored code, such as AWS-LC's."""
    files = (it for it in directory.rglob("*") if LICENCE_FILE.match(it.name) and it.is_file())
    return [file.read_text("utf-8", "replace") for file in sorted(files)]


def crates(target: str) -> list[Package]:
    """The binary comes first. `cargo metadata` alone would add the crates of unused features."""
    cargo = os.environ.get("CARGO", "cargo")
    metadata = output_of(
        cargo, "metadata", "--locked", "--format-version=1", f"--filter-platform={target}"
    )
    manifests = {(it["name"], it["version"]): it for it in json.loads(metadata)["packages"]}
    locked = r'name = "(.+)"\nversion = "(.+)"\nsource = .+\nchecksum = "(.+)"'
    checksums = {it[:2]: it[2] for it in re.findall(locked, (ROOT / "Cargo.lock").read_text())}
    options = ["--package=rialto", "--edges=normal,no-proc-macro", "--prefix=depth"]
    tree = output_of(cargo, "tree", "--locked", "--color=never", f"--target={target}", *options)
    found: dict[tuple[str, str], Package] = {}
    ancestors: list[Package] = []
    for depth, name, version in re.findall(r"^(\d+)(\S+) v(\S+)", tree, re.MULTILINE):
        key = name, version
        if key not in found:
            manifest = manifests[key]
            if not manifest["license"]:
                raise SystemExit(f"the crate {name} {version} declares no licence: replace it")
            # Old manifests write `MIT/Apache-2.0`.
            licence = re.sub(r" */ *", " OR ", manifest["license"])
            directory = Path(manifest["manifest_path"]).parent
            texts = licence_texts(directory) if manifest["source"] else None
            found[key] = Package(
                "cargo", name, version, licence, texts, manifest["authors"], checksums.get(key)
            )
        ancestors[int(depth) :] = [found[key]]
        if len(ancestors) > 1:
            ancestors[-2].dependencies.add(found[key].url)
    return list(found.values())


def standard_library() -> Package:
    version = output_of("rustc", "--version").split()[1]
    authors = ["The Rust Project Developers"]
    return Package("generic", "rust-std", version, "MIT OR Apache-2.0", [], authors)


def web_ui_packages(directory: Path) -> list[Package]:
    """From the list that `build.license` in ui/vite.config.ts asks for."""
    path = directory / "licenses.md"
    parts = re.split(r"^## (\S+) - (\S+)(?: \((.+)\))?$", path.read_text("utf-8"), flags=re.M)[1:]
    if not parts:
        raise SystemExit(f"{path} lists no package: adapt {__file__} to Vite's format")
    packages = []
    for start in range(0, len(parts), 4):
        name, version, licence, text = parts[start : start + 4]
        if not licence:
            raise SystemExit(f"the npm package {name} {version} declares no licence: replace it")
        packages.append(Package("npm", name, version, licence, [text] if text.strip() else []))
    return packages


def component(package: Package, kind: str) -> dict[str, object]:
    hashes = {"hashes": [{"alg": "SHA-256", "content": package.sha256}]} if package.sha256 else {}
    # A package URL would send scanners to a stranger's crate of the same name as one of ours.
    url = {} if package.texts is None else {"purl": package.url}
    return {
        "type": kind,
        "bom-ref": package.url,
        "name": package.name,
        "version": package.version,
        "licenses": [{"expression": package.licence}],
        **url,
        **hashes,
    }


def sbom(binary: Package, libraries: list[Package], target: str) -> str:
    created = time.gmtime(int(os.environ.get("SOURCE_DATE_EPOCH", time.time())))
    content = {
        "metadata": {
            "timestamp": time.strftime("%Y-%m-%dT%H:%M:%SZ", created),
            "component": component(binary, "application"),
            "properties": [{"name": "rialto:target", "value": target}],
        },
        "components": [component(it, "library") for it in libraries],
        "dependencies": [
            {"ref": it.url, "dependsOn": sorted(it.dependencies)}
            for it in (binary, *libraries)
            if it.ecosystem == "cargo"
        ],
    }
    digest = hashlib.sha256(json.dumps(content).encode()).hexdigest()
    serial = uuid.uuid5(uuid.NAMESPACE_OID, digest).urn
    header = {"bomFormat": "CycloneDX", "specVersion": "1.5", "serialNumber": serial, "version": 1}
    return json.dumps(header | content, indent=1) + "\n"


def standard_text(package: Package) -> str:
    """For a package that was published without a licence file."""
    choices = package.licence.split(" OR ")
    if "Apache-2.0" in choices:
        return (ROOT / "LICENSE").read_text("utf-8")
    if "MIT" in choices:
        holders = ", ".join(package.authors) or f"the authors of {package.name}"
        return f"Copyright (c) {holders}\n\n{Path(__file__).with_name('MIT.txt').read_text()}"
    raise SystemExit(
        f"{package.name} {package.version} has no licence file: "
        f"add the text of {package.licence} to `standard_text` in {__file__}"
    )


def notices(libraries: list[Package]) -> str:
    """Each text appears once, below the packages that have it."""
    users: dict[str, list[str]] = {}
    for package in libraries:
        if package.texts is not None:
            texts = package.texts or [standard_text(package)]
            for text in dict.fromkeys(it.strip() for it in texts):
                line = f"{package.name} {package.version} ({package.licence})"
                users.setdefault(text, []).append(line)
    sections = ("\n".join(["=" * 80, *lines, "-" * 80, text]) for text, lines in users.items())
    title = "Rialto contains the following software, under these licences."
    return "\n\n".join([title, *sections]) + "\n"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--target", required=True, help="such as x86_64-unknown-linux-gnu")
    parser.add_argument("--web-ui", type=Path, help="the built web UI, if the binary has it")
    parser.add_argument("directory", type=Path, help="gets the three files")
    options = parser.parse_args()
    binary, *libraries = crates(options.target)
    others = [standard_library(), *(web_ui_packages(options.web_ui) if options.web_ui else [])]
    binary.dependencies.update(it.url for it in others)
    libraries = sorted(libraries + others, key=lambda it: it.url)
    options.directory.mkdir(parents=True, exist_ok=True)
    for name, text in {
        "LICENSE": (ROOT / "LICENSE").read_text("utf-8"),
        "THIRD-PARTY-NOTICES.txt": notices(libraries),
        "sbom.cdx.json": sbom(binary, libraries, options.target),
    }.items():
        (options.directory / name).write_text(text, "utf-8")


if __name__ == "__main__":
    main()
