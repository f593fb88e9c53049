"""The suites, read from the Makefile and the fuzz targets so that a new one cannot be left out."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

# The gate's parts have no help text.
TARGET = re.compile(r"^(test-[a-z0-9-]+|simulate|conformance[a-z-]*):.*## ", re.MULTILINE)
FUZZ_TARGET = re.compile(r'\(\s*"([\w-]+)",')
FUZZ_SECONDS = "15"
# The variable that sets a suite's length. It is part of the command, and so of the result.
LENGTHS = {"test-model": "DURATION", "test-soak": "DURATION", "simulate": "SEEDS"}
# For `make test-long`; the Makefile has the short lengths.
LONG = {"DURATION": "1h", "SEEDS": "5000", "FUZZ_SECONDS": "600"}
# The suites of one group run one after the other, because of what they share.
GROUPS = {
    "kubebox": r"test-kubernetes|test-gitops|test-manual-kubernetes|test-deb|conformance.*",
    "Java's and Envoy's installation": r"test-clients|test-registries|test-stateful|test-manual",
    "the compilers' cores": r"test-upgrade|test-telemetry|simulate|fuzz-.*",
}
# These measure rates, so nothing runs beside them.
ALONE = {"test-throughput", "test-overload"}


@dataclass(frozen=True)
class Suite:
    name: str
    command: tuple[str, ...]

    @property
    def group(self) -> str:
        groups = (group for group, names in GROUPS.items() if re.fullmatch(names, self.name))
        return next(groups, self.name)

    def may_start(self, running: Sequence["Suite"], jobs: int) -> bool:
        if running and ALONE & {it.name for it in (self, *running)}:
            return False
        return len(running) < jobs and all(it.group != self.group for it in running)


def discover(root: Path, binary: Path, environment: Mapping[str, str]) -> list[Suite]:
    suites = []
    for target in TARGET.findall((root / "Makefile").read_text()):
        command = ["make", "--no-print-directory", target, f"RIALTO={binary}"]
        if (length := LENGTHS.get(target)) and environment.get(length):
            command.append(f"{length}={environment[length]}")
        if target not in ("test-all", "test-long"):
            suites.append(Suite(target, tuple(command)))
    seconds = environment.get("FUZZ_SECONDS") or FUZZ_SECONDS
    for target in fuzz_targets(root / "tests/fuzz/targets.rs"):
        # A rewritten corpus would change the tree.
        fuzz = ("env", "KEEP_CORPUS=1", "tests/fuzz/run.sh", target, seconds)
        suites.append(Suite(f"fuzz-{target}", fuzz))
    return suites


def discover_long(root: Path, binary: Path, environment: Mapping[str, str]) -> list[Suite]:
    """The suites whose length can be set."""
    lengths = {name: environment.get(name) or length for name, length in LONG.items()}
    suites = discover(root, binary, lengths)
    return [it for it in suites if it.name in LENGTHS or it.name.startswith("fuzz-")]


def fuzz_targets(source: Path) -> list[str]:
    table = source.read_text().partition("const TARGETS")[2].partition("\n];")[0]
    targets = FUZZ_TARGET.findall(table)
    if not targets:
        raise SystemExit(f"{source}: no (name, function) pair in `TARGETS`; update {__file__}")
    return targets
