"""Counts delivered calls against the rate limits of the model."""

import time
from collections import Counter
from collections.abc import Iterator

from model import judge
from model.features import INDIRECT, Disagreement, Probe
from model.judge import Bucket
from model.world import Step, World

# The manual allows "about a second" until gateways know what the others have used.
SHARING_SECONDS = 5
# The gateway and the edge each let one call through, however small their share is.
SPARE_CALLS = 2
REFILLING = ("restart", "restore", "edge-routes", "listeners", "listener-set", "allowed-listeners")


class Limits:
    def __init__(self) -> None:
        # Calls that may have used a bucket, and the times of those that certainly have.
        self.at_most: Counter[Bucket] = Counter()
        self.at_least: dict[Bucket, list[float]] = {}

    def change(self, before: World, step: Step, after: World) -> None:
        """Forgets the calls of buckets that may be full again."""
        for bucket in list(self.at_least):
            old, new = (
                (
                    judge.limits(it, bucket.service),
                    judge.guardrails(it, bucket.service),
                    it.is_exported(bucket.service),
                )
                for it in (before, after)
            )
            if old != new or step.verb in REFILLING:
                del self.at_least[bucket]

    def has_room(self, world: World, probe: Probe) -> bool:
        """A gateway may have only its half of a limit, and a front has limits of its own."""
        return all(
            it.callers
            and probe.way not in INDIRECT
            and self.at_most[it] < it.per_hour / 2 - SPARE_CALLS
            for it in judge.buckets(world, probe)
        )

    def count(self, world: World, probe: Probe, *, arrived: bool) -> Iterator[Disagreement]:
        for bucket in set(judge.buckets(world, probe)):
            self.at_most[bucket] += 1
            if not arrived or not bucket.callers:
                continue
            times = self.at_least.setdefault(bucket, [])
            times.append(time.monotonic())
            beyond = times[bucket.per_hour :]
            late = [it for it in beyond if it > times[bucket.per_hour - 1] + SHARING_SECONDS]
            if len(late) > SPARE_CALLS + (times[-1] - times[0]) * bucket.per_hour / 3600:
                yield Disagreement("calls exceed a rate limit", probe, f"{len(times)} of {bucket}")
