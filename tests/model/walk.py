"""Runs one transcript on a new federation."""

import time
from collections.abc import Callable, Generator, Iterable, Iterator
from contextlib import ExitStack
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

from harness.processes import PATIENCE_SECONDS
from model import judge, plans, reports
from model.coverage import Coverage
from model.deployment import API_TOKEN, Deployment
from model.features import Disagreement, Probe
from model.health import Health
from model.judge import Verdict
from model.machines import can_call
from model.servers import servers
from model.traffic import Traffic
from model.transcript import Transcript
from model.world import Step, World

WRITES = ("apply", "delete", "revert")
POLL_SECONDS = 0.7
# However slow the machine is; some reports need several calls.
ATTEMPTS_MIN = 8


@dataclass(frozen=True)
class Failure:
    disagreement: Disagreement
    # Up to the step that showed it.
    transcript: Transcript

    def __str__(self) -> str:
        return f"# {self.disagreement}\n{self.transcript}"


@dataclass(frozen=True)
class Options:
    binary: str
    # How long a disagreement may last that waiting can end.
    patience: float = PATIENCE_SECONDS


def walk(
    transcript: Transcript, directory: Path, options: Options, coverage: Coverage
) -> Generator[Failure, None, None]:
    """Yields each disagreement once, and goes on for as long as the caller asks for more."""
    servers()
    with ExitStack() as stack:
        probes = [it for it in transcript.probes if can_call(it)]
        deployment = Deployment(stack, directory, options.binary, probes)
        walker = Walker(deployment, options, coverage)
        stack.callback(walker.traffic.release, walker.traffic.open)
        log = stack.enter_context((directory / "steps.log").open("w", buffering=1))
        for number, step in enumerate([None, *transcript.steps]):
            print(time.strftime("%T", time.gmtime()), step or "start", file=log)
            done = replace(transcript, steps=transcript.steps[:number])
            try:
                for found in walker.take(step) if step else walker.begin(transcript.given):
                    yield Failure(found, done)
            except (OSError, RuntimeError) as error:
                yield Failure(Disagreement("a step cannot be done", str(step), str(error)), done)
                return


class Walker:
    def __init__(self, deployment: Deployment, options: Options, coverage: Coverage) -> None:
        self.deployment, self.options, self.coverage = deployment, options, coverage
        self.world = World()
        self.traffic = Traffic(deployment)
        # The calls that have always done what the judge says. Reports are compared with these.
        self.probes = list(deployment.probes)
        self.kinds: set[str] = set()

    def begin(self, given: Iterable[Step]) -> Iterator[Disagreement]:
        for step in given:
            if after := self.world.after(step):
                yield from self.new(self.change(step, after))
        self.deployment.converge(self.world)
        yield from self.compare(set(self.probes))

    def take(self, step: Step) -> Iterator[Disagreement]:
        before, after = self.world, self.world.after(step)
        if not after:
            return
        announced = []
        if step.verb in ("apply", "delete") and not before.rejects(step):
            plan = partial(plans.check_plan, self.deployment, before, step, after, self.probes)
            announced = self.lasting(plan)
        self.traffic.hold(before, self.probes)
        yield from self.about_calls(self.traffic.violations())
        self.traffic.change(before, step, after)
        announced += self.change(step, after)
        after = self.world

        # What is denied before and after must not pass while the change spreads either.
        closed = [it for it in self.probes if judge.denial(before, it) and judge.denial(after, it)]
        self.deployment.converge(after, lambda: self.traffic.call(after, closed, set(closed)))
        if step.verb == "restore":
            self.deployment.back_up()
        # Components acknowledge policies, but not what the files of their agent say.
        yield from self.compare({it for it in self.probes if judge.denial(after, it)})
        yield from self.new(
            it for it in announced if isinstance(it.subject, str) or it.subject in self.probes
        )
        self.coverage.add(before, step, after, self.probes)

    def change(self, step: Step, after: World) -> list[Disagreement]:
        before, self.world = self.world, after
        if step.verb in WRITES:
            ended = self.deployment.write(step, before)
            if ended.returncode != 0:
                self.world = before
            return list(plans.check_write(ended, before, step, after, self.probes))
        if step.verb == "restore":
            printed = self.deployment.restore(step)
            if after.has_api_token and not before.has_api_token and API_TOKEN not in printed:
                return [Disagreement("restore revives an API token silently", API_TOKEN, printed)]
        else:
            self.deployment.operate(step, after)
        return []

    def compare(self, settled: set[Probe]) -> Iterator[Disagreement]:
        world, traffic = self.world, self.traffic
        wrong = self.eventually(lambda: traffic.call(world, self.probes, settled))
        yield from self.about_calls([*traffic.violations(), *wrong])
        yield from self.new(self.eventually(lambda: traffic.send_on_open_calls(world)))
        traffic.release(it for it in traffic.open if judge.verdict(world, it) is not Verdict.SERVED)
        traffic.release(traffic.ending & set(traffic.open))
        for check in (
            partial(reports.explanations, self.deployment, world, self.probes),
            partial(reports.check, traffic, world, self.probes),
            lambda: Health(traffic, world).check(self.probes),
        ):
            yield from self.new(self.lasting(check))
        yield from self.about_calls(traffic.violations())
        yield from self.new(self.deployment.sessions.check(world))
        status, _ = self.deployment.request("tenants", token=self.deployment.api_token)
        if (status == 200) != world.has_api_token:
            rule = "a valid API token fails" if world.has_api_token else "an ended API token works"
            yield from self.new([Disagreement(rule, API_TOKEN, str(status))])

    def lasting(self, check: Callable[[], Iterable[Disagreement]]) -> list[Disagreement]:
        """Like `eventually`, for reports, which need traffic."""

        def attempt() -> list[Disagreement]:
            if found := [it for it in check() if it.kind not in self.kinds]:
                self.traffic.call(self.world, self.probes, set())
            return found

        return self.eventually(attempt)

    def eventually(self, check: Callable[[], Iterable[Disagreement]]) -> list[Disagreement]:
        """The disagreements that every attempt finds until patience ends."""
        deadline = time.monotonic() + self.options.patience
        found = list(check())
        attempts = 1
        while found and (time.monotonic() < deadline or attempts < ATTEMPTS_MIN):
            attempts += 1
            time.sleep(POLL_SECONDS)
            earlier = {(it.rule, it.subject) for it in found}
            found = [it for it in check() if (it.rule, it.subject) in earlier]
        return found

    def about_calls(self, found: Iterable[Disagreement]) -> Iterator[Disagreement]:
        found = list(found)
        wrong = {it.subject for it in found}
        self.probes = [it for it in self.probes if it not in wrong]
        self.traffic.release(it for it in self.traffic.open if it in wrong)
        return self.new(found)

    def new(self, found: Iterable[Disagreement]) -> Iterator[Disagreement]:
        for it in found:
            if isinstance(it.subject, Probe) and it.subject in self.traffic.open:
                self.traffic.release([it.subject])
            if it.kind not in self.kinds:
                self.kinds.add(it.kind)
                yield it
