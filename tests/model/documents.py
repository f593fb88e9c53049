"""A world as the files that Rialto reads."""

from collections.abc import Iterable, Iterator

from clients.secured import annotated
from clients.ways import route_kind
from harness.federation import Json, reference, resource
from model.credentials import SERVER_NAME
from model.features import (
    AUTHORIZER,
    AWAY,
    CALLERS,
    EDGE_TLS,
    GATEWAYS,
    HEADLESS,
    HOME,
    NAMESPACES,
    ORDINARY,
    OUTSIDE,
    PORTS,
    PROBES,
    TARGETS,
    VACANT,
    Probe,
    Way,
    endpoint_of,
    front_of,
    name_of,
    namespace_of,
)
from model.world import World

HTTP_PORT, HTTPS_PORT, FIRST_OTHER_PORT = 8080, 8443, 8100
CALLER_TLS_PORT = 9444
AUTHORIZER_HOST = "127.0.8.1"


def source_of(caller: str) -> str:
    return f"127.0.9.{CALLERS.index(caller) + 1}"


def refusing_address_of(target: str) -> str:
    """An address of this network namespace at which nothing listens."""
    return f"{endpoint_of(target)}0"


def foreign_address_of(target: str) -> str:
    return endpoint_of(next(it for it in ORDINARY if it != target))


def document(key: str, spec: Json, provider: Json) -> Json:
    kind, *namespace, name = key.split("/")
    if "targetRefs" in spec:
        spec = spec | {"targetRefs": [reference(it) for it in spec["targetRefs"]]}
    if "jwt" in spec:
        spec = spec | {"jwt": provider}
    found = resource(kind, name, spec, *namespace)
    return found if namespace else found | {"metadata": {"name": name}}


def service(name: str, addresses: list[str]) -> Json:
    entry = {
        "namespace": namespace_of(name),
        "name": name_of(name),
        "export": True,
        "ports": [{"name": it, "port": port, "protocol": it} for it, port in PORTS.items()],
        # Only calls can show that an endpoint refuses them.
        "check": {"type": "none"},
        "endpoints": [{"address": it} for it in addresses],
    }
    if name == HEADLESS:
        endpoints = [{"address": it, "hostname": "first"} for it in addresses]
        entry |= {"headless": True, "endpointIps": True, "endpoints": endpoints}
    return entry


def registry(world: World, cluster: str) -> Json:
    services = [service(AUTHORIZER, [AUTHORIZER_HOST])] if cluster in (HOME, AWAY) else []
    if cluster == HOME:
        for target in (*ORDINARY, HEADLESS):
            addresses = {
                "serving": [endpoint_of(target)],
                "none": [],
                "refusing": [refusing_address_of(target)],
                "foreign": [foreign_address_of(target)],
            }[world.setting("endpoints", target)]
            services.append(service(target, addresses) | {"export": world.is_exported(target)})
    elif cluster == AWAY:
        services.append(service(VACANT, []))
        for target in ORDINARY:
            services.append(service(front_of(Way.FALLBACK, target), []))
            for way in (Way.ROUTE, Way.MIRROR):
                services.append(service(front_of(way, target), [decoy_of(target)]))
    callers = [
        {"address": source_of(it), "namespace": it, "account": "client"} for it in NAMESPACES
    ]
    return {"allowLoopback": True, "services": services, "callers": callers}


def backend_tls(world: World, ca: str) -> Iterator[Json]:
    for target in TARGETS:
        metadata = {"namespace": namespace_of(target), "name": name_of(target)}
        yield {
            "apiVersion": "v1",
            "kind": "ConfigMap",
            "metadata": metadata,
            "data": {"ca.crt": ca},
        }
        if world.is_changed("backend-tls", target):
            is_valid = world.setting("backend-tls", target) == "valid"
            validation = {
                "hostname": SERVER_NAME if is_valid else "other.test",
                "caCertificateRefs": [{"group": "", "kind": "ConfigMap", "name": name_of(target)}],
            }
            yield {
                "apiVersion": "gateway.networking.k8s.io/v1",
                "kind": "BackendTLSPolicy",
                "metadata": metadata,
                "spec": {"targetRefs": [reference(name_of(target))], "validation": validation},
            }


def address_rule(world: World, subject: str) -> dict[str, str]:
    if not world.is_changed("clients", subject):
        return {}
    action, whom = world.setting("clients", subject).split("-")
    ranges = "192.0.2.0/24" + (f",{source_of(OUTSIDE)}" if whom == "caller" else "")
    return {"allowed-clients" if action == "allow" else "denied-clients": ranges}


def decoy_of(target: str) -> str:
    """The endpoint of a target's fronts."""
    return f"{endpoint_of(target)}1"


def site_of(probe: Probe) -> str:
    """The name of an outside client's route, and the first label of its host."""
    return f"{name_of(probe.target)}-{probe.way.value}-{probe.protocol}"


SITES = sorted({site_of(it) for it in PROBES if it.caller == OUTSIDE})


def edge_port_of(probe: Probe) -> int:
    if probe.request.has_requests:
        return HTTPS_PORT if probe.protocol in EDGE_TLS else HTTP_PORT
    return FIRST_OTHER_PORT + SITES.index(site_of(probe))


def edge_objects(world: World, cluster: str, probes: Iterable[Probe]) -> list[Json]:
    namespace, name = GATEWAYS[cluster].split("/")
    parent = {"namespace": namespace, "name": name}
    ports: dict[int, Json] = {
        HTTP_PORT: {"protocol": "HTTP"},
        HTTPS_PORT: {"protocol": "HTTPS", "tls": {"certificateRefs": [{"name": "site"}]}},
    }
    routes = {}
    for probe in probes:
        if (probe.caller, probe.origin) == (OUTSIDE, cluster):
            ports.setdefault(edge_port_of(probe), {"protocol": probe.protocol.upper()})
            if not world.is_changed("edge-routes", probe.target):
                settings = address_rule(world, probe.target)
                routes[site_of(probe)] = annotated(edge_route(probe, parent), settings)
    if world.is_changed("other-route", cluster):
        backend = reference(name_of(VACANT)) | {"port": PORTS["grpc"]}
        rule = {"matches": [{"headers": [{"name": "x", "value": "y"}]}], "backendRefs": [backend]}
        spec: Json = {"parentRefs": [parent], "rules": [rule]}
        routes["other"] = resource(world.setting("other-route", cluster), "other", spec, namespace)
    listeners = [
        it
        | {"name": f"{copy}{port}", "port": port, "allowedRoutes": {"namespaces": {"from": "All"}}}
        for port, it in ports.items()
        for copy in ("ab" if world.is_changed("listeners", cluster) else "a")
    ]
    spec = {"gatewayClassName": "rialto", "listeners": listeners}
    settings = {"http3": "true"} | address_rule(world, cluster)
    return [annotated(resource("Gateway", name, spec, namespace), settings), *routes.values()]


def edge_route(probe: Probe, parent: Json) -> Json:
    name = name_of(probe.dialled)
    backend: Json = {"name": name} if probe.way is Way.EDGE_SERVICE else reference(name)
    spec: Json = {
        "parentRefs": [parent | {"port": edge_port_of(probe)}],
        "rules": [{"backendRefs": [backend | {"port": PORTS[probe.request.port]}]}],
    }
    if probe.request.has_requests:
        spec["hostnames"] = [f"{site_of(probe)}.example.com"]
    return resource(route_kind(probe.request), site_of(probe), spec, namespace_of(probe.target))
