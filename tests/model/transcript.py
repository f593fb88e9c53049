"""A walk as text, and making a failing one shorter."""

from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from pathlib import Path
from typing import TypeVar

from model.features import Probe
from model.world import Step

T = TypeVar("T")


@dataclass(frozen=True)
class Transcript:
    # Steps before the first call.
    given: tuple[Step, ...]
    probes: tuple[Probe, ...]
    steps: tuple[Step, ...]

    def __str__(self) -> str:
        lines = [f"given {it}" for it in self.given] + [f"call {it}" for it in self.probes]
        return "".join(f"{line}\n" for line in [*lines, *self.steps])

    @staticmethod
    def parse(text: str) -> "Transcript":
        given, probes, steps = [], [], []
        for number, line in enumerate(text.splitlines(), 1):
            word, _, rest = line.partition(" ")
            try:
                if word == "given":
                    given.append(Step.parse(rest))
                elif word == "call":
                    probes.append(Probe.parse(rest))
                elif line.strip() and not line.startswith("#"):
                    steps.append(Step.parse(line))
            except ValueError as error:
                raise ValueError(f"line {number}, `{line}`: {error}") from None
        return Transcript(tuple(given), tuple(probes), tuple(steps))


def gate_walk() -> Transcript:
    return Transcript.parse(Path(__file__).with_name("gate.txt").read_text())


def shrink(failing: Transcript, fails: Callable[[Transcript], bool]) -> Transcript:
    """Removes steps and calls for as long as the transcript still fails."""
    steps = minimal(failing.steps, lambda it: fails(replace(failing, steps=it)))
    given = minimal(failing.given, lambda it: fails(Transcript(it, failing.probes, steps)))
    probes = minimal(failing.probes, lambda it: fails(Transcript(given, it, steps)))
    return Transcript(given, probes, steps)


def minimal(items: tuple[T, ...], fails: Callable[[tuple[T, ...]], bool]) -> tuple[T, ...]:
    for size in halves(len(items)):
        start = 0
        while start < len(items):
            if fails(fewer := items[:start] + items[start + size :]):
                items = fewer
            else:
                start += size
    return items


def halves(size: int) -> Iterator[int]:
    while (size := (size + 1) // 2) > 1:
        yield size
    yield 1
