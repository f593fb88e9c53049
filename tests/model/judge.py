"""What the manual says that a call does. Change it from the manual, never from `core`."""

from collections.abc import Iterator
from dataclasses import dataclass
from enum import Enum
from fnmatch import fnmatchcase

from harness.federation import Json
from model.features import GATEWAYS, OUTSIDE, UNKNOWN, Probe, Way, name_of, namespace_of
from model.world import Objects, World


class Verdict(Enum):
    SERVED = "served"
    ISOLATED = "denied by a Guardrail"
    DENIED = "denied by the access rules"
    UNEXPORTED = "to a service that is not exported"
    NO_WAY = "by a name or route that is gone"
    NO_ENTRY = "by a listener or edge route that cannot serve"
    NO_ENDPOINT = "to a service without a working endpoint"
    UNSPECIFIED = "either served or not"

    @property
    def is_denial(self) -> bool:
        return self in (Verdict.ISOLATED, Verdict.DENIED)


def verdict(world: World, probe: Probe) -> Verdict:
    if probe.caller == OUTSIDE and not edge_accepts(world, probe):
        return Verdict.NO_ENTRY
    if not way_exists(world, probe):
        return Verdict.NO_WAY
    if probe.way is not Way.EDGE_SERVICE and not world.is_exported(probe.target):
        return Verdict.UNEXPORTED
    if denied := denial(world, probe):
        return denied
    if world.is_changed("endpoints", probe.target):
        return Verdict.NO_ENDPOINT
    if probe.protocol == "https" and world.is_changed("certificate", probe.origin):
        # A running edge may keep the previous certificate.
        return Verdict.UNSPECIFIED
    return Verdict.SERVED


def edge_accepts(world: World, probe: Probe) -> bool:
    has_listener = not world.is_changed("listeners", probe.origin)
    return has_listener and not world.is_changed("edge-routes", probe.target)


def way_exists(world: World, probe: Probe) -> bool:
    match probe.way:
        case Way.NAME | Way.ENDPOINT_IP | Way.EXTERNAL | Way.EDGE_SERVICE | Way.EDGE_IMPORT:
            return True
        case Way.ALIAS | Way.CLUSTER_LOCAL:
            alias = world.objects.get(f"ServiceAlias/{name_of(probe.target)}", {})
            return (
                alias.get("service") == probe.target
                and probe.origin in alias.get("clusters", [probe.origin])
                and bool(alias.get("hostnames" if probe.way is Way.ALIAS else "clusterLocal"))
            )
        case Way.ROUTE | Way.MIRROR:
            kind = "HTTP" if probe.request.has_requests else probe.protocol.upper()
            return f"{kind}Route/{probe.dialled}" in world.objects
        case Way.FALLBACK:
            return f"TrafficPolicy/{probe.dialled}" in world.objects


def denial(world: World, probe: Probe) -> Verdict | None:
    """Both the dialled service and the one that serves must allow a call."""
    if probe.bypasses_gateways:
        return None
    return denial_by(world, probe.dialled, probe) or denial_by(world, probe.target, probe)


def denial_by(world: World, service: str, probe: Probe) -> Verdict | None:
    """docs/reference/access-policy.md, "Evaluation"."""
    above = guardrails(world, service).values()
    if any(keeps_out(world, it, service, probe) for it in above):
        return Verdict.ISOLATED
    enforced = [it for it in policies(world, "AccessPolicy", service) if it.get("mode") != "Audit"]
    needs_from = any(it.get("requireCallers") for it in above)
    matching = {
        policy["action"]
        for policy in enforced
        for rule in policy.get("rules", [])
        if "from" in rule or policy["action"] == "DENY" or not needs_from
        if rule_matches(world, policy, rule, probe)
    }
    is_closed = any(it["action"] == "ALLOW" for it in enforced)
    is_closed |= any(it.get("denyByDefault") for it in above)
    return Verdict.DENIED if "DENY" in matching or (is_closed and not matching) else None


def keeps_out(world: World, guardrail: Json, service: str, probe: Probe) -> bool:
    """docs/reference/guardrail.md."""
    is_outsider = probe.caller == OUTSIDE and GATEWAYS[probe.origin] not in guardrail.get(
        "gateways", []
    )
    if is_outsider and "gateways" in guardrail:
        return True
    tenant = tenant_of(world, namespace_of(service))
    if "isolation" not in guardrail or tenant is None:
        return False
    if workspace_of(world, probe.namespace) in guardrail["isolation"].get("exceptWorkspaces", []):
        return False
    return is_outsider or tenant_of(world, probe.namespace) != tenant


def rule_matches(world: World, policy: Json, rule: Json, probe: Probe) -> bool:
    """What a gateway cannot see matches DENY rules, and never ALLOW rules."""
    denies = policy["action"] == "DENY"
    if not any(caller_matches(world, it, probe, denies) for it in rule.get("from", [{}])):
        return False
    request = probe.request
    if not request.has_requests:
        return bool(denies or ("to" not in rule and "jwt" not in policy))
    if not any(
        request.method in it.get("methods", [request.method])
        and any(fnmatchcase(request.path, path) for path in it.get("paths", ["*"]))
        for it in rule.get("to", [{}])
    ):
        return False
    if "jwt" in policy and not probe.has_jwt:
        return bool(denies)
    return all(CLAIMS[it["name"]] in it["values"] for it in rule.get("claims", []))


CLAIMS = {"iss": "https://id.example", "aud": "model", "sub": "ann"}


def caller_matches(world: World, entry: Json, probe: Probe, denies: bool) -> bool:
    if not entry or entry.get("everybody"):
        return True
    if probe.origin not in entry.get("clusters", [probe.origin]):
        return False
    if probe.caller == UNKNOWN:
        return denies or set(entry) == {"clusters"}
    patterns = entry.get("identities", ["*"])
    if probe.caller == OUTSIDE and not denies:
        patterns = [it for it in patterns if "/gateway/" in it]
    workspace = workspace_of(world, probe.namespace)
    is_named = any(fnmatchcase(probe.identity or "", it) for it in patterns)
    return is_named and workspace in entry.get("workspaces", [workspace])


def workspace_of(world: World, namespace: str | None) -> str | None:
    workspaces = world.of_kind("Workspace").items()
    return next((name for name, it in workspaces if namespace in it["namespaces"]), None)


def tenant_of(world: World, namespace: str | None) -> str | None:
    return world.objects.get(f"Workspace/{workspace_of(world, namespace)}", {}).get("tenant")


def guardrails(world: World, service: str) -> Objects:
    namespace = namespace_of(service)
    workspace, tenant = workspace_of(world, namespace), tenant_of(world, namespace)
    scopes = ("federation", f"tenant:{tenant}", f"workspace:{workspace}")
    return {name: it for name, it in world.of_kind("Guardrail").items() if it["scope"] in scopes}


def policies(world: World, kind: str, service: str) -> list[Json]:
    return [
        spec
        for name, spec in world.of_kind(kind).items()
        if namespace_of(name) == namespace_of(service) and name_of(service) in spec["targetRefs"]
    ]


@dataclass(frozen=True)
class Bucket:
    service: str
    unit: str
    # Empty where the manual does not say who shares it.
    callers: str
    per_hour: int


def limits(world: World, service: str) -> list[Json]:
    sources = [*guardrails(world, service).values(), *policies(world, "TrafficPolicy", service)]
    return [limit for it in sources for limit in it.get("limits", [])]


def buckets(world: World, probe: Probe) -> Iterator[Bucket]:
    """docs/reference/traffic-policy.md, "Rate limits"."""
    if probe.bypasses_gateways or probe.protocol == "udp":
        return
    unit = "requests" if probe.request.has_requests else "connections"
    workspace = workspace_of(world, probe.namespace) or ""
    identity = probe.identity or f"unknown callers in {probe.origin}"
    callers = {
        None: "all callers",
        "Identity": identity,
        "Workspace": GATEWAYS[probe.origin] if probe.caller == OUTSIDE else workspace,
    }
    for limit in limits(world, probe.target):
        if unit in limit:
            yield Bucket(probe.target, unit, callers[limit.get("each")], limit[unit])


def is_limited(world: World, probe: Probe) -> bool:
    return any(buckets(world, probe))


def needs_jwt(world: World, probe: Probe) -> bool:
    services = (probe.dialled, probe.target)
    return any("jwt" in it for name in services for it in policies(world, "AccessPolicy", name))
