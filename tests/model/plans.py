"""Compares what `plan` and a write announce with what the change does to the calls."""

import json
import re
from collections.abc import Iterator, Sequence

from model import judge
from model.deployment import Deployment, Ended
from model.features import Disagreement, Probe, Way
from model.judge import Verdict
from model.reports import is_caller
from model.world import Step, World

# The exit code of `--fail-on`.
STOPPED = 8


def check_plan(
    deployment: Deployment, before: World, step: Step, after: World, probes: Sequence[Probe]
) -> Iterator[Disagreement]:
    option = "-f" if step.verb == "apply" else "--delete-file"
    file = deployment.file_of(step, before)
    ended = deployment.rialto(before, "plan", option, file, "--fail-on", "disruption", "-o", "json")
    if ended.returncode not in (0, STOPPED):
        if deployment.rialto(before, step.verb, "--dry-run", "-f", file).returncode == 0:
            yield Disagreement("plan rejects a valid change", step.subject, ended.stderr)
        return
    impact = json.loads(ended.stdout)["impact"]
    said = json.dumps({it: impact[it] for it in ("denials", "failures", "caveats")})
    for service in after.of_kind("ServiceExport"):
        is_new = after.denies_direct_calls(service) and not before.denies_direct_calls(service)
        if is_new and "stay open" not in said:
            yield Disagreement("plan omits that direct calls stay open", service, said)
    yield from check_gains(
        "plan", {it["service"] for it in impact.get("gains", [])}, before, after, probes
    )
    for probe in probes:
        if not probe.is_counted or judge.verdict(before, probe) is not Verdict.SERVED:
            continue
        if judge.is_limited(before, probe):
            continue
        verdict = judge.verdict(after, probe)
        denials = [
            it
            for it in impact["denials"]
            if it["service"] in (probe.dialled, probe.target) and is_caller(it["caller"], probe)
        ]
        # Statistics do not say who has a certificate, so a plan can only warn.
        if verdict is Verdict.NO_CERTIFICATE and "without a certificate" in said:
            continue
        # The manual says that a plan knows nothing of the callers' tokens.
        if verdict.is_denial and not denials and not has_jwt(before, probe):
            yield Disagreement(f"plan omits a caller {verdict.value}", probe, said)
        is_denied = any((it["extent"], it["service"]) == ("all", probe.dialled) for it in denials)
        if verdict is Verdict.SERVED and is_denied and not has_jwt(after, probe):
            yield Disagreement("plan denies a caller that stays allowed", probe, said)
        if ended.returncode == STOPPED:
            continue
        # Without its route, a front serves the calls itself.
        if verdict in (Verdict.NO_WAY, Verdict.UNEXPORTED) and probe.way is not Way.ROUTE:
            yield Disagreement(f"plan passes a call {verdict.value}", probe, said)
        if verdict is Verdict.SERVED and judge.is_limited(after, probe):
            yield Disagreement("plan passes a limit far below today's rate", probe, said)


def has_jwt(world: World, probe: Probe) -> bool:
    return probe.has_jwt and judge.needs_jwt(world, probe)


def check_gains(
    command: str, named: set[str], before: World, after: World, probes: Sequence[Probe]
) -> Iterator[Disagreement]:
    for probe in probes:
        if judge.verdict(before, probe).is_denial and judge.verdict(after, probe) is Verdict.SERVED:
            opened = {
                it for it in (probe.dialled, probe.target) if judge.denial_by(before, it, probe)
            }
            if opened - named:
                rule = f"{command} omits a gain for a call {judge.verdict(before, probe).value}"
                yield Disagreement(rule, probe, str(named))


def check_write(
    ended: Ended, before: World, step: Step, after: World, probes: Sequence[Probe]
) -> Iterator[Disagreement]:
    if before.rejects(step):
        if ended.returncode == 0:
            yield Disagreement("an invalid object is accepted", step.subject)
    elif ended.returncode != 0:
        yield Disagreement("a valid change is rejected", step.subject, ended.stderr)
    else:
        # A long list is cut short.
        if "more gains of access" not in ended.stderr:
            named = set(re.findall(r"(\S+) opens to", ended.stderr))
            yield from check_gains("a write", named, before, after, probes)
        spec = step.value or {}
        is_open = any("from" not in it for it in spec.get("rules", []))
        if is_open and spec.get("action") == "ALLOW" and "everybody" not in ended.stderr:
            rule = "apply does not warn of a rule without callers"
            yield Disagreement(rule, step.subject, ended.stderr)
