"""Makes the calls of a walk, and compares what arrives with the verdicts."""

import functools
import socket
import struct
import time
from collections import defaultdict
from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import replace

from clients.probes import Call, Recorder
from harness.processes import Address, output_of
from model import documents, judge
from model.deployment import Deployment
from model.features import (
    HOME,
    ORDINARY,
    OUTSIDE,
    PORTS,
    TARGETS,
    Disagreement,
    Probe,
    Way,
    endpoint_of,
    hostname_of,
    name_of,
    namespace_of,
)
from model.judge import Verdict
from model.limits import Limits
from model.world import Step, World

# A call that takes longer is made again.
RESPONSE_SECONDS = 3
# For datagrams and mirrored requests, which nobody confirms.
ARRIVAL_SECONDS = 0.5


@functools.cache
def servers() -> dict[Address, Recorder]:
    """The endpoints of all walks. An ExternalService cannot have a loopback address."""
    hosts = [*map(endpoint_of, TARGETS), *map(documents.decoy_of, ORDINARY)]
    for host in [*hosts, *map(documents.refusing_address_of, TARGETS)]:
        output_of(["ip", "address", "replace", f"{host}/32", "dev", "lo"])
    addresses = [Address(host, port) for host in hosts for port in PORTS.values()]
    return {it: Recorder(it) for it in addresses}


def has_arrived(probe: Probe, token: bytes) -> bool:
    return token in servers()[Address(endpoint_of(probe.target), PORTS[probe.request.port])].tokens


def await_arrival(tokens: dict[Probe, bytes]) -> None:
    deadline = time.monotonic() + ARRIVAL_SECONDS
    while time.monotonic() < deadline and not all(has_arrived(*it) for it in tokens.items()):
        time.sleep(0.01)


def host_of(probe: Probe) -> str:
    service = f"{name_of(probe.dialled)}.{namespace_of(probe.dialled)}.svc"
    match Way.EDGE_IMPORT if probe.caller == OUTSIDE else probe.way:
        case Way.EDGE_SERVICE | Way.EDGE_IMPORT:
            return f"{documents.site_of(probe)}.example.com"
        case Way.NAME | Way.ROUTE | Way.MIRROR | Way.FALLBACK:
            return f"{service}.clusterset.local"
        case Way.ALIAS | Way.EXTERNAL:
            return hostname_of(probe.target)
        case Way.CLUSTER_LOCAL:
            return f"{service}.cluster.local"
        case Way.ENDPOINT_IP:
            return f"first.{HOME}.{service}.clusterset.local"


def resolve(server: str, name: str) -> str:
    """The name's one IPv4 address; starting `dig` for each call would take most of the time."""
    labels = b"".join(bytes([len(it)]) + it.encode() for it in [*name.split("."), ""])
    with socket.socket(type=socket.SOCK_DGRAM) as client:
        client.settimeout(RESPONSE_SECONDS)
        client.connect((server, 5353))
        client.send(struct.pack(">6H", 1, 0x100, 1, 0, 0, 0) + labels + struct.pack(">2H", 1, 1))
        response = client.recv(512)
    if struct.unpack(">3H", response[6:12]) != (1, 0, 0):
        raise OSError(f"{name} does not resolve")
    return socket.inet_ntoa(response[-4:])


class ProbeCall(Call):
    def __init__(self, deployment: Deployment, probe: Probe, *, complete: bool) -> None:
        self.probe, self.credentials = probe, deployment.credentials
        # What the caller saw, for the report only.
        self.response = ""
        request = probe.request
        if probe.has_jwt:
            bearer = ("authorization", f"Bearer {self.credentials.jwt}")
            request = replace(request, headers=(*request.headers, bearer))
        port = documents.edge_port_of(probe) if probe.caller == OUTSIDE else PORTS[request.port]
        address = Address(deployment.clusters[probe.origin].host, port)
        super().__init__(request, address, complete=complete, host=host_of(probe))

    def connect(self, address: Address) -> None:
        self.socket.settimeout(RESPONSE_SECONDS)
        self.socket.bind((documents.source_of(self.probe.caller), 0))
        try:
            host = (
                address.host if self.probe.caller == OUTSIDE else resolve(address.host, self.host)
            )
            self.socket.connect((host, address.port))
            if self.probe.protocol == "https":
                client = self.credentials.client
                self.socket = client.wrap_socket(self.socket, server_hostname=self.host)
        except OSError as error:
            self.response = str(error)
            raise ConnectionError from error

    def wait_for_response(self) -> None:
        if self.response:
            return
        try:
            if self.protocol.wire in ("http2", "udp"):
                super().wait_for_response()
            else:
                self.response = self.socket.recv(65536).decode(errors="replace")
        except OSError as error:
            self.response = str(error)


class Traffic:
    def __init__(self, deployment: Deployment) -> None:
        self.deployment = deployment
        self.probes = deployment.probes
        self.limits = Limits()
        self.open: dict[Probe, ProbeCall] = {}
        # Tokens that must not arrive, however late.
        self.forbidden: list[tuple[Probe, bytes, Verdict]] = []
        # Tokens since the last change, on new and on open calls. A late arrival counts too.
        self.sent: defaultdict[tuple[Probe, str], list[bytes]] = defaultdict(list)
        self.excesses: list[Disagreement] = []
        # The verdicts under which each call has been made.
        self.verdicts: dict[Probe, set[Verdict]] = {it: set() for it in self.probes}
        # Calls that were delivered since the last restart, which may lose statistics.
        self.delivered: set[Probe] = set()
        for recorder in servers().values():
            recorder.tokens.clear()

    def call(
        self, world: World, probes: Iterable[Probe], settled: set[Probe]
    ) -> list[Disagreement]:
        """Returns the disagreements that waiting may end; `violations` has the others.

        The verdicts of the `settled` calls must hold already.
        """
        verdicts = {it: judge.verdict(world, it) for it in probes}
        calls = {it: ProbeCall(self.deployment, it, complete=True) for it in verdicts}
        for call in calls.values():
            call.wait_for_response()
        served = [it for it in calls if verdicts[it] is Verdict.SERVED]
        await_arrival({it: calls[it].token for it in served if self.limits.has_room(world, it)})
        found = []
        for probe, call in calls.items():
            call.close()
            verdict, arrived = verdicts[probe], has_arrived(probe, call.token)
            self.verdicts[probe].add(verdict)
            if arrived:
                self.delivered.add(probe)
            if not verdict.is_denial and " 429 " not in call.response:
                self.excesses += self.limits.count(world, probe, arrived=arrived)
            if verdict is Verdict.SERVED:
                if not self.has_passed(probe, "new", call.token) and self.limits.has_room(
                    world, probe
                ):
                    found.append(Disagreement("an allowed call fails", probe, call.response))
            elif verdict is not Verdict.UNSPECIFIED:
                if probe in settled:
                    self.forbidden.append((probe, call.token, verdict))
                elif arrived:
                    found.append(Disagreement(f"a call {verdict.value} arrives", probe))
        return found

    def has_passed(self, probe: Probe, kind: str, latest: bytes) -> bool:
        self.sent[probe, kind].append(latest)
        return any(has_arrived(probe, it) for it in self.sent[probe, kind])

    def violations(self) -> Iterator[Disagreement]:
        yield from self.excesses
        for probe, token, verdict in self.forbidden:
            if has_arrived(probe, token):
                yield Disagreement(f"a call {verdict.value} arrives", probe)

    def hold(self, world: World, probes: Iterable[Probe]) -> None:
        """Leaves a call open for each probe that is served. Only a complete one is mirrored."""
        calls = {
            it: ProbeCall(self.deployment, it, complete=False)
            for it in probes
            if it not in self.open and it.way is not Way.MIRROR and not it.bypasses_gateways
            if judge.verdict(world, it) is Verdict.SERVED and not judge.is_limited(world, it)
        }
        for probe, call in calls.items():
            if probe.protocol == "websocket":
                call.wait_for_response()
        await_arrival({probe: call.token for probe, call in calls.items()})
        self.open |= calls
        self.release(probe for probe, it in calls.items() if not has_arrived(probe, it.token))

    def change(self, before: World, step: Step, after: World) -> None:
        self.sent.clear()
        self.forbidden.clear()
        self.excesses.clear()
        self.limits.change(before, step, after)
        if step.verb in ("restart", "restore"):
            self.delivered.clear()
        if step.verb == "restart" and step.subject in ("gateway", "edge"):
            self.release(self.open)

    def send_on_open_calls(self, world: World) -> Iterator[Disagreement]:
        """docs/security.md: each change also applies to open calls."""
        verdicts = {it: judge.verdict(world, it) for it in self.open}
        tokens = dict.fromkeys(self.open, b"")
        for probe, call in self.open.items():
            with suppress(OSError):
                tokens[probe] = call.send_more()
        await_arrival(tokens)
        for probe, verdict in verdicts.items():
            arrived = has_arrived(probe, tokens[probe])
            if verdict is Verdict.SERVED and not self.has_passed(probe, "open", tokens[probe]):
                yield Disagreement("an allowed open call ends", probe)
            elif arrived and (
                verdict.is_denial or verdict in (Verdict.UNEXPORTED, Verdict.NO_ENTRY)
            ):
                yield Disagreement(f"a call {verdict.value} stays open", probe)

    def release(self, probes: Iterable[Probe]) -> None:
        for probe in list(probes):
            self.open.pop(probe).close()
