"""What a suite's exit status and output say about it."""

import re
from dataclasses import dataclass

# EX_TEMPFAIL: the suite lacks a prerequisite. `make` exits with 2, but prints its recipe's status.
CANNOT_RUN = 75
MAKE_CANNOT_RUN = re.compile(rf"^make.*: \*\*\* \[.*\] Error {CANNOT_RUN}$", re.MULTILINE)
# The closing lines of pytest, cargo test and Node.js's runner, and schemathesis's count of cases.
SUMMARY = re.compile(
    r"^(?:=+ .* in [\d.]+s.* =+|test result: .*|ℹ (?:pass|skipped) \d+)$"
    r"|\d+ generated, \d+ passed",
    re.MULTILINE,
)
SKIPPED_CHECK = re.compile(r"^(?: *[\d.]+ s +)?skipped: ", re.MULTILINE | re.IGNORECASE)


@dataclass(frozen=True)
class Outcome:
    result: str
    skipped: int = 0

    @property
    def has_passed(self) -> bool:
        return self.result == "passed"

    def __str__(self) -> str:
        return f"{self.result}, {self.skipped} skipped" if self.skipped else self.result


FAILED = Outcome("failed")
COULD_NOT_RUN = Outcome("could not run")
TIMED_OUT = Outcome("timed out")
TREE_CHANGED = Outcome("tree changed")


def judge(status: int, output: str) -> Outcome:
    if status != 0:
        return COULD_NOT_RUN if status == CANNOT_RUN or MAKE_CANNOT_RUN.search(output) else FAILED
    summaries = "\n".join(SUMMARY.findall(output))
    # Test runners also succeed if every test was skipped, or if a filter matched none.
    if summaries and total(r"(\d+) passed|ℹ pass (\d+)", summaries) == 0:
        return COULD_NOT_RUN
    skipped = total(r"(\d+) skipped|ℹ skipped (\d+)", summaries)
    return Outcome("passed", skipped + len(SKIPPED_CHECK.findall(output)))


def total(pattern: str, text: str) -> int:
    return sum(int(first or second) for first, second in re.findall(pattern, text))
