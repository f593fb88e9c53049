"""Compares what Rialto says about access with the calls."""

import json
from collections.abc import Iterator, Sequence
from dataclasses import replace

from harness.federation import Json
from model import documents, judge
from model.deployment import Deployment, service_path
from model.features import (
    AUTHORIZER,
    GATEWAYS,
    HOME,
    INDIRECT,
    NAMESPACES,
    OUTSIDE,
    PORTS,
    Disagreement,
    Probe,
    Way,
)
from model.judge import Verdict
from model.traffic import Traffic, host_of
from model.world import World

# `explain` names what these calls lack, but verifies no token and runs no authorizer or filter.
CONDITIONAL = (Verdict.UNAPPROVED, Verdict.EDGE_UNAPPROVED, Verdict.NO_TOKEN, Verdict.FILTERED)


def is_caller(line: Json, probe: Probe) -> bool:
    return (line["cluster"], line.get("identity")) == (probe.origin, probe.identity)


def contradicts(access: str, verdict: Verdict) -> bool:
    return (
        verdict.is_denial
        if access == "allowed"
        else (access, verdict) == ("denied", Verdict.SERVED)
    )


def check(traffic: Traffic, world: World, probes: Sequence[Probe]) -> Iterator[Disagreement]:
    deployment = traffic.deployment
    verdicts = {it: judge.verdict(world, it) for it in probes}
    decided = {it: v for it, v in verdicts.items() if v is Verdict.SERVED or v.is_denial}
    # These reports concern one service's own rules.
    direct = {it: verdict for it, verdict in decided.items() if it.way not in INDIRECT}
    yield from access_matrix(deployment, world, direct)
    for target in sorted({it.target for it in probes}):
        own = {it: verdict for it, verdict in direct.items() if it.target == target}
        yield from description(deployment, world, target, own)
        yield from direct_calls(deployment, world, target)
        if own:
            yield from who_can_call(deployment, target, own)
            yield from suggestion(traffic, world, target, own)


def explanations(
    deployment: Deployment, world: World, probes: Sequence[Probe]
) -> Iterator[Disagreement]:
    # `explain` traces a call without a certificate.
    for probe in (replace(it, has_certificate=False, is_on_host=False) for it in probes):
        verdict = judge.verdict(world, probe)
        if verdict.is_refusal or verdict in (Verdict.SERVED, Verdict.NO_ENTRY, *CONDITIONAL):
            yield from explain(deployment, world, probe, verdict)


def explain(
    deployment: Deployment, world: World, probe: Probe, verdict: Verdict
) -> Iterator[Disagreement]:
    # `explain` verifies no token, and does not follow a mirror.
    if probe.way is Way.MIRROR or judge.needs_jwt(world, probe):
        return
    request = probe.request
    body: Json = {"fromCluster": probe.origin, "udp": probe.protocol == "udp"}
    if request.has_requests:
        body |= {"method": request.method, "path": request.path}
    if probe.caller == OUTSIDE:
        body |= {"gateway": GATEWAYS[probe.origin], "port": documents.edge_port_of(probe)}
        _, said = deployment.request("explain/edge", body | {"host": host_of(probe)})
    else:
        body |= {"service": probe.dialled, "port": PORTS[request.port], "caller": probe.identity}
        if probe.way is Way.ENDPOINT_IP:
            body["endpoint"] = f"first.{HOME}"
        _, said = deployment.request("explain", body)
    for words in conditions(world, probe, verdict):
        if words not in json.dumps(said):
            yield Disagreement(f"explain omits `{words}`", probe, json.dumps(said))
    is_certain = verdict not in CONDITIONAL or not request.has_requests
    if is_certain and said.get("allowed") != (verdict is Verdict.SERVED):
        rule = f"explain is wrong about a call {verdict.value}"
        yield Disagreement(rule, probe, said.get("outcome") or json.dumps(said))


def conditions(world: World, probe: Probe, verdict: Verdict) -> Iterator[str]:
    """What the task pages say that `explain` adds."""
    # A certificate changes nothing if the service behind a route denies the call anyway.
    with_certificate = judge.verdict(world, replace(probe, has_certificate=True))
    if verdict is Verdict.NO_CERTIFICATE and not with_certificate.is_denial:
        yield "certificate"
    if verdict in (Verdict.SERVED, Verdict.UNAPPROVED) and judge.authorizers(world, probe):
        yield "depends on the authorizer"
    if verdict is Verdict.SERVED:
        yield from sorted(judge.filters(world, probe))
    if verdict is Verdict.SERVED and probe.origin == HOME and judge.is_encrypted(world, probe):
        yield "BackendTLSPolicy"
    # `explain --gateway` does not mention direct calls.
    is_served_workload = verdict is Verdict.SERVED and probe.caller != OUTSIDE
    if is_served_workload and world.denies_direct_calls(probe.dialled):
        yield f"direct calls in {HOME} are open"
    if verdict is Verdict.SERVED and judge.has_listener_set(world, probe):
        yield f"listener {probe.target}/"
    if verdict is not Verdict.NO_ENTRY and probe.request.has_requests:
        if judge.client_rules(world, probe, "edge-jwt"):
            yield f"needs a token of {judge.CLAIMS['iss']}"
        if judge.has_edge_authorizer(world, probe):
            yield AUTHORIZER


def direct_calls(deployment: Deployment, world: World, target: str) -> Iterator[Disagreement]:
    """docs/tasks/direct-calls.md: nothing closes them on machines."""
    if not world.denies_direct_calls(target):
        return
    rows = {it["service"]: it for it in deployment.get("access-matrix")["rows"]}
    for report, said in {
        "who-can-call": deployment.get(f"{service_path(target)}/callers"),
        "the web UI": deployment.get(f"views/{service_path(target)}"),
        "the access matrix": rows.get(target, {}),
    }.items():
        states = {cluster: it["state"] for cluster, it in said.get("directAccess", {}).items()}
        if states != {HOME: "Open"}:
            yield Disagreement(f"{report} is wrong about direct calls", target, str(states))
    printed = deployment.rialto(world, "describe", "service", target).stdout
    if f"direct calls in {HOME} are open" not in printed:
        yield Disagreement("describe is wrong about direct calls", target, printed)


def who_can_call(
    deployment: Deployment, target: str, verdicts: dict[Probe, Verdict]
) -> Iterator[Disagreement]:
    said = deployment.get(f"{service_path(target)}/callers")
    summary = said.get("summary", "")
    for probe, verdict in verdicts.items():
        if verdict is Verdict.SERVED and "nobody may call" in summary and "bypass" not in summary:
            yield Disagreement("who-can-call says that nobody may call", probe, summary)
        if not probe.is_counted:
            continue
        lines = [it for it in said.get("observed", []) if is_caller(it, probe)]
        if verdict is Verdict.SERVED and not lines:
            yield Disagreement("who-can-call omits a served caller", probe, summary)
        if verdict is Verdict.NO_CERTIFICATE and "demands a certificate" in summary:
            continue
        if any(contradicts(it["access"], verdict) for it in lines):
            rule = f"who-can-call is wrong about a call {verdict.value}"
            yield Disagreement(rule, probe, json.dumps(lines))


def access_matrix(
    deployment: Deployment, world: World, verdicts: dict[Probe, Verdict]
) -> Iterator[Disagreement]:
    matrix = deployment.get("access-matrix")
    columns = [it["name"] for it in matrix["callers"]]
    rows = {it["service"]: it["cells"] for it in matrix["rows"]}
    for probe, verdict in verdicts.items():
        workspace = judge.workspace_of(world, probe.caller) if probe.caller in NAMESPACES else None
        if probe.target in rows:
            # The last column has all other callers.
            cell = rows[probe.target][columns.index(workspace) if workspace else -1]
            if contradicts(cell["access"], verdict):
                rule = f"the access matrix is wrong about a call {verdict.value}"
                yield Disagreement(rule, probe, json.dumps(cell))


def description(
    deployment: Deployment, world: World, target: str, verdicts: dict[Probe, Verdict]
) -> Iterator[Disagreement]:
    if status := deployment.get(service_path(target)).get("status"):
        listed = status.get("guardrails", [])
        if set(listed) != set(judge.guardrails(world, target)):
            yield Disagreement("describe lists the wrong Guardrails", target, str(listed))
        access = deployment.get(f"views/{service_path(target)}")["access"]
        for probe, verdict in verdicts.items():
            if verdict.is_denial and access["open"] and not access["policies"]:
                yield Disagreement("the web UI shows a closed service as open", probe, str(access))


def suggestion(
    traffic: Traffic, world: World, target: str, verdicts: dict[Probe, Verdict]
) -> Iterator[Disagreement]:
    _, said = traffic.deployment.request(f"{service_path(target)}/suggested-policy")
    policy = json.dumps(said.get("policy", said))
    for probe, verdict in verdicts.items():
        if not probe.identity or not probe.is_counted:
            continue
        is_listed = f'"{probe.identity}"' in policy
        if verdict is Verdict.SERVED and not is_listed and not judge.is_limited(world, probe):
            yield Disagreement("suggest omits a served caller", probe, policy)
        same = [it for it in traffic.probes if (it.identity, it.target) == (probe.identity, target)]
        if is_listed and all(past.is_denial for it in same for past in traffic.verdicts[it]):
            yield Disagreement("suggest admits a caller that was always denied", probe)
