"""Reads the commands in a `console` block, and compares their output with what the page shows."""

import re
from dataclasses import dataclass

from manual.pages import Block

TIMESTAMP = r"\d{4}-\d\d-\d\dT[\d:.]+Z"
DURATION = r"(?:\d+(?:\.\d+)?(?:us|µs|ms|s|m|h))+"
# Revisions and rates, but not the parts of an IP address or of `HTTP/1.1`.
DECIMAL = r"\d+\.\d+"
VOLATILE = re.compile(rf"(?<![\w./])(?:({TIMESTAMP})|({DURATION})|({DECIMAL}))(?!\w|\.\d)")
READ_ONLY = re.compile(
    r"(curl|grep|tail) |rialto rollout$|rialto (audit|plan|rehearse|suggest|tap) |"
    r"rialto (auth|check|demo exec|describe|explain|get|history|members|status|top|who-can-call)"
    r"\b(?! remove)"
)


@dataclass
class Example:
    line: int
    command: str
    shown: str = ""

    @property
    def is_repeatable(self) -> bool:
        return READ_ONLY.match(self.command) is not None


def examples(block: Block) -> list[Example]:
    found: list[Example] = []
    for number, line in enumerate(block.text.splitlines(), block.first_line):
        if line.startswith("$ "):
            found.append(Example(number, line[2:]))
        else:
            found[-1].shown += line + "\n"
    return found


def match(shown: str, printed: str) -> dict[str, str] | None:
    """None if the outputs differ; otherwise the real value of each decimal number shown."""
    decimals: list[str] = []

    def pattern_of(text: str) -> str:
        pattern, end = "", 0
        for found in VOLATILE.finditer(text):
            pattern += re.escape(text[end : found.start()])
            pattern += TIMESTAMP if found[1] else DURATION if found[2] else rf"\b({DECIMAL})"
            decimals.extend(filter(None, [found[3]]))
            end = found.end()
        return pattern + re.escape(text[end:])

    pieces = re.split(r"(?: ?\.\.\. ?)+", " ".join(shown.split()))
    matched = re.fullmatch(".*?".join(map(pattern_of, pieces)), " ".join(printed.split()))
    return dict(zip(decimals, matched.groups(), strict=True)) if matched else None
