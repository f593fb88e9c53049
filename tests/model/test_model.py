"""The generator, the judge and the shrinker, without processes."""

import json
from pathlib import Path

import pytest

from model import judge, reports
from model.coverage import SECURITY, Coverage
from model.features import PROTOCOLS, Probe, Way, name_of
from model.generate import generate
from model.transcript import Transcript, gate_walk, shrink
from model.world import Objects, World

# What no walk writes to the control plane. A new kind that leads to a service or restricts calls
# needs a `Way` or a step instead.
OTHER_KINDS = {
    "Cluster",
    "FailoverPolicy",
    "FaultRequest",
    "RolloutRequest",
    "GRPCRoute",
    "Role",
    "RoleBinding",
    "TLSRoute",
}


def simulate(transcript: Transcript, coverage: Coverage | None = None) -> World:
    world = World()
    for step in transcript.given:
        world = world.after(step) or world
    for step in transcript.steps:
        before, world = world, world.after(step) or world
        if coverage:
            coverage.add(before, step, world, transcript.probes)
    return world


def test_a_transcript_survives_being_written_and_read() -> None:
    assert Transcript.parse(str(generate(1))) == generate(1)


@pytest.mark.parametrize(
    "line", ["call shop/web alias tcp outside@home /", "export shop/web maybe", "apply Tenant/a {"]
)
def test_an_invalid_line_is_named(line: str) -> None:
    with pytest.raises(ValueError, match="line 2"):
        Transcript.parse(f"# a comment\n{line}\n")


def test_the_gate_takes_every_way_and_the_main_changes() -> None:
    coverage = Coverage()
    simulate(gate_walk(), coverage)
    wanted = {f"way={it.value}" for it in Way} | {f"protocol={it}" for it in PROTOCOLS}
    wanted |= {f"change={it}" for it in ("create", "empty", "delete", "unexport", "move", "revert")}
    wanted |= {f"policy={it}" for it in SECURITY} | {"port=callerTls"}
    wanted |= {"from=host", "policy=hosted-endpoint", "change=revoke-host"}
    assert not wanted - {it for pair in coverage.seen for it in pair}, "add them to gate.txt"


def test_every_writable_kind_is_generated_or_listed() -> None:
    paths = json.loads((Path(__file__).parents[2] / "api/openapi.json").read_text())["paths"]
    bodies = [
        it["put"]["requestBody"]
        for path, it in paths.items()
        if "put" in it and path.endswith("s/{name}")
    ]
    kinds = {it["content"]["application/json"]["schema"]["$ref"].split("/")[-1] for it in bodies}
    keys = [*World().objects, *(it.subject for it in generate(1, 60).steps)]
    assert kinds - {it.split("/")[0] for it in keys} == OTHER_KINDS


@pytest.mark.parametrize(
    ("entry", "allows"),
    [
        ({"everybody": True}, True),
        ({"identities": ["spiffe://*/ns/shop/gateway/public"]}, True),
        ({"identities": ["spiffe://*/ns/shop/gateway/*"]}, True),
        ({"identities": ["spiffe://*/ns/shop/*"]}, False),
        ({"workspaces": ["shop"]}, False),
        ({"clusters": ["home"]}, False),
    ],
    ids=str,
)
def test_the_judge_follows_the_manual_on_edges(entry: dict[str, object], allows: bool) -> None:
    probe = Probe.parse("shop/web edge-import http1 outside@home /")
    assert judge.caller_matches(World(), entry, probe, denies=False) == allows
    assert judge.caller_matches(World(), entry, probe, denies=True)


@pytest.mark.parametrize(
    ("steps", "is_member"),
    [
        ("revoke-host away", True),
        ("revoke-host home", False),
        ("revoke-host home, rejoin home", True),
        ("revoke-host home, rejoin home, restore same-token", False),
    ],
)
def test_only_a_listed_host_calls_and_serves(steps: str, is_member: bool) -> None:
    world = simulate(Transcript.parse("endpoints shop/web hosted\n" + steps.replace(", ", "\n")))
    for call in ("bank/ledger name tcp cart@home / host", "shop/web name tcp cart@away /"):
        assert (judge.verdict(world, Probe.parse(call)) is judge.Verdict.SERVED) == is_member


@pytest.mark.parametrize(
    ("call", "action", "is_served"),
    [
        ("bank/ledger name thrift cart@home /public/a", "ALLOW", True),
        ("bank/ledger name thrift cart@home /admin/a", "DENY", True),
        ("shop/web name http1 cart@home /public/a", "ALLOW", False),
        ("shop/web name thrift cart@home /admin/a", "DENY", False),
    ],
)
def test_paths_fail_closed_only_beside_a_dubbo_port(
    call: str, action: str, is_served: bool
) -> None:
    probe, rules = Probe.parse(call), [{"to": [{"paths": ["/public/*"]}]}]
    spec = {"targetRefs": [name_of(probe.target)], "action": action, "rules": rules}
    world = World(World().objects | {f"AccessPolicy/{probe.target}": spec})
    assert (judge.verdict(world, probe) is judge.Verdict.SERVED) == is_served


@pytest.mark.parametrize(("action", "is_mentioned"), [("ALLOW", True), ("DENY", False)])
def test_explain_must_mention_a_certificate_only_if_one_helps(
    action: str, is_mentioned: bool
) -> None:
    demanding = {"targetRefs": ["route-to-web"], "action": "ALLOW", "requireCertificate": True}
    policies: Objects = {
        "AccessPolicy/shop/dialled": demanding | {"rules": [{}]},
        "AccessPolicy/shop/behind": {"targetRefs": ["web"], "action": action, "rules": [{}]},
    }
    world, probe = World(World().objects | policies), Probe.parse("shop/web route tcp cart@home /")
    verdict = judge.verdict(world, probe)
    assert verdict is judge.Verdict.NO_CERTIFICATE
    assert ("certificate" in reports.conditions(world, probe, verdict)) == is_mentioned


def test_shrinking_keeps_only_what_a_failure_needs() -> None:
    needed = Transcript.parse(
        "call shop/db edge-service tcp outside@home /needed\n"
        'apply Guardrail/needed {"scope": "federation", "denyByDefault": true}\n'
        "export shop/db off\n"
    )

    def fails(transcript: Transcript) -> bool:
        world = simulate(transcript)
        is_exposed = "Guardrail/needed" in world.objects and not world.is_exported("shop/db")
        return is_exposed and needed.probes[0] in transcript.probes

    noise = generate(1)
    others = [it for it in noise.steps if it.verb in ("apply", "delete", "restart")]
    steps = (*others[:5], needed.steps[0], *others[5:], needed.steps[1])
    assert shrink(Transcript(noise.given, noise.probes + needed.probes, steps), fails) == needed
