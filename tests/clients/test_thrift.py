"""Apache Thrift's clients and servers, call by call, within a cluster and from another one."""

import os
import re
import socket
import sys
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path

import pytest
from thrift.protocol.TBinaryProtocol import TBinaryProtocol
from thrift.protocol.TCompactProtocol import TCompactProtocol
from thrift.protocol.TMultiplexedProtocol import TMultiplexedProtocol
from thrift.Thrift import TApplicationException, TMessageType, TType
from thrift.transport.TSocket import TSocket
from thrift.transport.TTransport import TFramedTransport, TMemoryBuffer

from clients import thrift_peer
from clients.thrift_peer import read_struct, write_struct
from harness.federation import NAMESPACE, Cluster, Federation, Json, reference, resource
from harness.processes import PATIENCE_SECONDS, Address, accepts, output_of, running, wait_for

BINARY, COMPACT = 9090, 9091
SERVERS = {"a": "127.100.1.11", "b": "127.100.1.12", "c": "127.100.1.13"}
# An open connection would delay the gateways' stop.
CONNECTIONS = ExitStack()


class Client:
    def __init__(self, address: Address, service: str = "Shop") -> None:
        connection = TSocket(*address)
        connection.setTimeout(1000 * PATIENCE_SECONDS)
        self.transport = TFramedTransport(connection)
        self.transport.open()
        CONNECTIONS.callback(self.transport.close)
        self.protocol = (
            TBinaryProtocol(self.transport)
            if address.port == BINARY
            else TMultiplexedProtocol(TCompactProtocol(self.transport), service)
        )

    def send(self, method: str, argument: bytes = b"", kind: int = TMessageType.CALL) -> None:
        self.protocol.writeMessageBegin(method, kind, 0)
        write_struct(self.protocol, 1, argument)
        self.protocol.writeMessageEnd()
        self.transport.flush()

    def receive(self) -> bytes:
        if self.protocol.readMessageBegin()[1] == TMessageType.EXCEPTION:
            exception = TApplicationException()
            exception.read(self.protocol)
            self.protocol.readMessageEnd()
            raise exception
        field, value = read_struct(self.protocol)
        self.protocol.readMessageEnd()
        return b"declared: " + value if field else value

    def call(self, method: str, argument: bytes = b"") -> bytes:
        self.send(method, argument)
        return self.receive()

    def servers(self, calls: int) -> Counter[str]:
        return Counter(self.call("who").decode() for _ in range(calls))


@dataclass
class Site:
    federation: Federation
    home: Cluster
    away: Cluster
    hosts: dict[tuple[str, str], str]

    def address(self, port: int = COMPACT, service: str = "shop", caller: str = "away") -> Address:
        return Address(self.hosts[caller, service], port)

    def notes(self) -> str:
        return "".join((self.federation.directory / f"{it}.log").read_text() for it in SERVERS)

    def count(self, metric: str, label: str) -> int:
        page = self.away.page(9903, "/metrics")
        pattern = rf"^rialto_gateway_{metric}_total{{.*{label}.*}} (\d+)"
        return sum(int(it) for it in re.findall(pattern, page, re.M))

    @contextmanager
    def applied(self, kind: str, spec: Json, service: str = "shop") -> Iterator[None]:
        key = "parentRefs" if kind.endswith("Route") else "targetRefs"
        resources = [resource(kind, service, {key: [reference(service)], **spec})]
        self.federation.apply(resources)
        try:
            yield
        finally:
            self.federation.delete(resources)


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    with ExitStack() as stack:
        directory = tmp_path_factory.mktemp("thrift")
        for name, host in SERVERS.items():
            command = [sys.executable, thrift_peer.__file__, name, host]
            stack.enter_context(running(command, directory / f"{name}.log"))
        federation = Federation(stack, directory, os.environ["RIALTO"], 100)
        home, away = federation.join("home", "auto"), federation.join("away", "auto")
        for host in SERVERS.values():
            for port in (BINARY, COMPACT):
                wait_for(host, partial(accepts, Address(host, port)))
        for service, servers in {"shop": "ab", "next": "c"}.items():
            home.add_service(service, BINARY, ["thrift"], None)
            home.services[service] |= {
                "ports": [
                    {"name": f"p{it}", "port": it, "protocol": "thrift"} for it in (BINARY, COMPACT)
                ],
                "endpoints": [{"address": SERVERS[it]} for it in servers],
            }
        home.add_service("empty", COMPACT, ["thrift"], None)
        home.add_service("web", COMPACT, ["http"], SERVERS["c"])
        home.publish()
        hosts = {
            (caller.name, service): federation.address(caller, service, COMPACT, "thrift").host
            for caller in (home, away)
            for service in home.services
            if service != "empty"
        }
        site = Site(federation, home, away, hosts)
        wait_for("both servers", lambda: len(Client(site.address()).servers(20)) == 2)
        with CONNECTIONS:
            yield site


@pytest.fixture(params=[("home", BINARY), ("away", BINARY), ("away", COMPACT)], ids=str)
def address(site: Site, request: pytest.FixtureRequest) -> Address:
    caller, port = request.param
    return site.address(port, caller=caller)


def frame(*messages: str) -> bytes:
    """One frame of the compact protocol, with a call for each name."""
    buffer = TMemoryBuffer()
    protocol = TCompactProtocol(buffer)
    for name in messages:
        protocol.writeMessageBegin(name, TMessageType.CALL, 7)
        write_struct(protocol, 1, b"")
        protocol.writeMessageEnd()
    return len(buffer.getvalue()).to_bytes(4, "big") + bytes(buffer.getvalue())


def test_the_calls_of_one_connection_spread_over_all_servers(address: Address) -> None:
    assert Client(address).servers(60).keys() == {"a", "b"}


def test_they_follow_a_shift(site: Site) -> None:
    client = Client(site.address())
    site.federation.rialto("shift", f"{NAMESPACE}/shop", "shop=90", "next=10", "--wait")
    try:
        assert 10 < client.servers(400)["c"] < 80
    finally:
        site.federation.rialto("unshift", f"{NAMESPACE}/shop", "--wait")
    assert "c" not in client.servers(40)


def test_a_grpc_route_matches_service_and_method(site: Site) -> None:
    match = {"method": {"service": "Admin", "method": "who"}}
    rules = [
        {"matches": [match], "backendRefs": [reference("next")]},
        {"backendRefs": [reference("shop")]},
    ]
    with site.applied("GRPCRoute", {"rules": rules}):
        assert Client(site.address(), "Admin").servers(10).keys() == {"c"}
        assert "c" not in Client(site.address()).servers(10)
        target = ["--to", f"{NAMESPACE}/shop:{COMPACT}", "--method", "POST", "--path", "/Admin/who"]
        explained = site.federation.rialto("explain", "--from", f"{NAMESPACE}/client@away", *target)
        assert f"{NAMESPACE}/next" in explained


def test_calls_run_concurrently_and_replies_keep_their_order(site: Site) -> None:
    client = Client(site.address(BINARY, "next"))
    # The first `meet` returns only when the second has arrived.
    for method, argument in (("meet", b"1"), ("echo", b"2"), ("meet", b"3")):
        client.send(method, argument)
    assert [client.receive() for _ in range(3)] == [b"1", b"2", b"3"]


def test_a_one_way_call_arrives_after_its_client_has_closed(site: Site, address: Address) -> None:
    client = Client(address)
    client.send("note", f"first {address}".encode(), TMessageType.ONEWAY)
    assert client.call("echo", b"between") == b"between"
    client.send("note", f"last {address}".encode(), TMessageType.ONEWAY)
    client.transport.close()
    notes = [f"noted {it} {address}" for it in ("first", "last")]
    wait_for("both notes", lambda: all(it in site.notes() for it in notes))


def test_exceptions_pass_and_only_the_servers_own_errors_are_failures(site: Site) -> None:
    def failures() -> int:
        return site.count("requests", 'service="tests/next".*result="error"')

    before = failures()
    for port in (BINARY, COMPACT):
        client = Client(site.address(port, "next"))
        assert client.call("decline") == b"declared: out of stock"
        for method in ("dance", "crash"):
            with pytest.raises(TApplicationException, match=f"cannot {method}"):
                client.call(method)
    wait_for("two failures", lambda: failures() == before + 2)


def test_a_body_of_8_mib_passes(address: Address) -> None:
    body = os.urandom(8 << 20)
    assert Client(address).call("echo", body) == body


def test_arguments_of_every_type_pass(address: Address) -> None:
    client = Client(address)
    out = client.protocol
    scalars: dict[int, Callable[[], object]] = {
        TType.BOOL: lambda: out.writeBool(True),
        TType.BYTE: lambda: out.writeByte(-1),
        TType.I16: lambda: out.writeI16(-300),
        TType.I32: lambda: out.writeI32(1 << 30),
        TType.I64: lambda: out.writeI64(-(1 << 63)),
        TType.DOUBLE: lambda: out.writeDouble(0.5),
        TType.STRUCT: lambda: write_struct(out, 500, b"nested"),
    }
    out.writeMessageBegin("echo", TMessageType.CALL, 0)
    out.writeStructBegin("")
    for kind, write in scalars.items():
        for field, count, begin, end in (
            (kind, 1, lambda: None, lambda: None),
            (TType.LIST, 20, partial(out.writeListBegin, kind, 20), out.writeListEnd),
            (TType.SET, 1, partial(out.writeSetBegin, kind, 1), out.writeSetEnd),
            (TType.MAP, 4, partial(out.writeMapBegin, kind, kind, 2), out.writeMapEnd),
            (TType.MAP, 0, partial(out.writeMapBegin, kind, kind, 0), out.writeMapEnd),
        ):
            out.writeFieldBegin("", field, 100 * kind + count)
            begin()
            for _ in range(count):
                write()
            end()
            out.writeFieldEnd()
    out.writeFieldStop()
    out.writeStructEnd()
    out.writeMessageEnd()
    client.transport.flush()
    assert client.receive() == b""


def test_a_refusal_is_an_exception_with_its_code(site: Site) -> None:
    with site.applied("TrafficPolicy", {"limits": [{"requests": 1, "per": "1h"}]}):
        clients = [Client(site.address(port)) for port in (BINARY, COMPACT)]
        assert clients[0].call("echo", b"first") == b"first"
        for client in clients:
            with pytest.raises(TApplicationException, match=r"^RIA\d{4} .*limit"):
                client.call("echo")
    assert clients[1].call("echo", b"again") == b"again"


def test_explain_takes_a_call_for_a_post(site: Site) -> None:
    explained = site.federation.rialto("explain", "--from", "away", "--to", f"{NAMESPACE}/shop")
    assert "reset before a response: not retried" in " ".join(explained.split())


def test_a_fixed_response_does_not_replace_the_error_of_a_call(site: Site) -> None:
    with site.applied("TrafficPolicy", {"fallback": {"answer": {"status": 200}}}, "empty"):
        with pytest.raises(TApplicationException, match="RIA2003"):
            Client(Address(site.away.resolve(["empty"])["empty"], COMPACT)).call("who")
        with pytest.raises(RuntimeError, match="RIA2003"):
            site.federation.rialto("explain", "--from", "away", "--to", f"{NAMESPACE}/empty")


def test_no_client_gets_around_a_policy_on_a_method(site: Site, tmp_path: Path) -> None:
    def post(path: str, body: bytes) -> str:
        (tmp_path / "body").write_bytes(body)
        options = ["--data-binary", f"@{tmp_path}/body", "-o", os.devnull, "-w", "%{http_code}"]
        url = f"http://{site.address(service='web')}{path}"
        return output_of(["curl", "-sS", "--noproxy", "*", *options, url])

    rule = {"from": [{"everybody": True}], "to": [{"paths": ["/Shop/*"]}]}
    with (
        site.applied("AccessPolicy", {"action": "ALLOW", "rules": [rule]}),
        site.applied("HTTPRoute", {"rules": [{"backendRefs": [reference("shop")]}]}, "web"),
    ):
        assert Client(site.address()).call("echo", b"allowed") == b"allowed"
        with pytest.raises(TApplicationException, match="^RIA2002 "):
            Client(site.address(), "Admin").call("who")
        assert post("/Shop/who", frame("Shop:who")) == "200"
        assert post("/Admin/who", frame("Admin:who")) == "403"
        for body in (
            frame("Admin:who"),
            frame("Shop:who", "Admin:who"),
            frame("Shop:who") + frame("Admin:who"),
            b"",
        ):
            assert post("/Shop/who", body) == "400"


@pytest.mark.parametrize(
    ("sent", "reason"),
    [
        (b"GET / HTTP/1.1\r\nhost: shop\r\n\r\n", "rpc_malformed"),
        (frame("Shop:who")[4:], "rpc_malformed"),
        (frame("Shop:who", "Admin:who"), "rpc_malformed"),
        ((9 << 20).to_bytes(4, "big"), "rpc_too_large"),
    ],
    ids=["http", "unframed", "two-calls", "oversized"],
)
def test_a_bad_frame_closes_only_its_connection(site: Site, sent: bytes, reason: str) -> None:
    other = Client(site.address())
    before = site.count("refusals", reason)
    with socket.create_connection(site.address(), PATIENCE_SECONDS) as connection:
        connection.sendall(sent)
        with suppress(ConnectionResetError):
            assert connection.recv(100) == b""
    assert site.count("refusals", reason) == before + 1
    assert other.call("echo", b"still") == b"still"


@pytest.mark.slow
def test_a_rollout_to_a_server_that_throws_is_rolled_back(site: Site) -> None:
    client = Client(site.address())

    def has_rolled_back() -> bool:
        for _ in range(50):
            with suppress(TApplicationException):
                client.call("crashOn", b"c")
        return "WentBack" in site.federation.rialto("rollout")

    steps = ["--steps", "50,100", "--every", "5m", "--guard", "errors<1%", "--wait"]
    site.federation.rialto("shift", f"{NAMESPACE}/shop", "next", *steps)
    wait_for("the rollback", has_rolled_back)
    assert "errors<1%" in site.federation.rialto("rollout")
    wait_for("the old servers", lambda: "c" not in client.servers(40))


@pytest.mark.slow
def test_a_rollout_whose_subset_is_deleted_is_rolled_back(site: Site) -> None:
    client = Client(site.address(service="next"))

    def has_rolled_back() -> bool:
        for _ in range(50):
            with suppress(TApplicationException):
                client.call("who")
        lines = site.federation.rialto("rollout").splitlines()
        return any("WentBack" in it and "next-v2" in it for it in lines)

    subset = [resource("ServiceSubset", "next-v2", {"service": "next", "labels": {"v": "2"}})]
    site.federation.apply(subset)
    steps = ["--steps", "50,100", "--every", "5m", "--guard", "errors<1%", "--wait"]
    site.federation.rialto("shift", f"{NAMESPACE}/next", "next-v2", *steps)
    site.federation.delete(subset)
    wait_for("the rollback", has_rolled_back)
