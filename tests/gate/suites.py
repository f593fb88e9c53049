"""The gate's suites. The longest start first."""

import sys
from dataclasses import dataclass
from enum import Enum, auto


class Load(Enum):
    # It waits for its processes most of the time.
    LIGHT = auto()
    # It fills two cores by itself.
    HEAVY = auto()
    # It times a failure, so nothing may run beside it.
    ALONE = auto()


@dataclass(frozen=True)
class Suite:
    name: str
    # Runs in `tests/`.
    command: tuple[str, ...]
    load: Load = Load.LIGHT
    needs_binary: bool = True
    needs_node: bool = False


def make(*arguments: str) -> tuple[str, ...]:
    return ("make", "--no-print-directory", "--directory=..", *arguments)


def rust(test_filter: str) -> tuple[str, ...]:
    """These tests bind port 0 or create their own namespaces."""
    return make("test-rust", f"FILTER={test_filter}")


def npm(directory: str, *arguments: str) -> tuple[str, ...]:
    return ("./isolated.sh", "npm", "--no-update-notifier", "--prefix", directory, *arguments)


def pytest(*arguments: str) -> tuple[str, ...]:
    options = ("-m", "not slow", "--durations=0", "--durations-min=0.1")
    return ("./isolated.sh", sys.executable, "-B", "-u", "-m", "pytest", *options, *arguments)


def clients(*names: str) -> list[str]:
    return [f"clients/test_{name}.py" for name in names]


TIMED = "_as_a_last_resort"
# Modules that share a federation must be in the same suite.
MODULES = {
    "policies": clients("policies", "policy_authorizers", "subsets", "local_rules"),
    "networks": ["networks"],
    "model": ["model"],
    "edge": clients("edge_access", "edge_guards", "http3", "backend_tls", "caller_tls"),
    "protocols": clients("http", "grpc", "sockets", "programs", "thrift"),
    "continuity": clients("continuity"),
    "filters": clients("wasm_filters", "xds", "api_catalog"),
}
# A new module of the clients' tests runs here until it is listed above.
OTHERS = ["clients", *(f"--ignore={path}" for paths in MODULES.values() for path in paths)]

SUITES = [
    # Its output has the results of the browser's tests.
    Suite("journey", pytest("--capture=no", "journey")),
    Suite("rust", rust(f"--skip {TIMED}"), Load.HEAVY),
    Suite("scenario", pytest("demo")),
    Suite("federation", pytest("federation")),
    Suite("page-browser", npm("../ui", "run", "e2e:alone"), Load.HEAVY, False, True),
    Suite("page-units", npm("../ui", "test", "--", "--reporter=verbose"), Load.HEAVY, False, True),
    *(Suite(name, pytest(*paths)) for name, paths in MODULES.items()),
    Suite("sso", npm("sso", "test"), needs_node=True),
    Suite("others", pytest(*OTHERS, "manual")),
    # Packaging can download the crates' licences.
    Suite("tools", pytest("release", "gate", "runner")[1:], needs_binary=False),
    Suite("timed", rust(TIMED), Load.ALONE),
]
