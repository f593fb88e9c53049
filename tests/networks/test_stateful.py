"""Stateful services in a site behind NAT, called from a cluster that has no route to the site."""

import json
import os
import re
import socket
import subprocess
import sys
from collections import Counter
from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import dataclass
from functools import partial
from pathlib import Path

import pytest

from harness.federation import NAMESPACE, Federation, Json, reference, resource
from harness.processes import Command, output_of, running, wait_for
from harness.programs import installed, python
from networks.sites import HUB, PORT, Namespace, Site, behind_nat, internet

pytestmark = pytest.mark.slow

DOMAIN = f"{NAMESPACE}.svc.clusterset.local"
ADDRESSES = ["10.0.0.10", "10.0.0.11", "10.0.0.12"]
# Where an endpoint returns after its restart.
NEW_ADDRESS = "10.0.0.20"
UDP_SERVER = """
import socket, sys
server = socket.socket(type=socket.SOCK_DGRAM)
server.bind((sys.argv[1], 8053))
while True:
    server.sendto(sys.argv[1].encode(), server.recvfrom(64)[1])
"""


@dataclass
class Sites:
    federation: Federation
    # The callers' cluster, in this process's network namespace.
    apps: Site
    data: Site

    def export(self, name: str, ports: list[Json], addresses: dict[int, str], check: Json) -> None:
        """Exports a headless service from `data`, with the endpoints `NAME-NUMBER`."""
        self.data.cluster.services[name] = {
            "namespace": NAMESPACE,
            "name": name,
            "export": True,
            "headless": True,
            "endpointIps": True,
            "ports": ports,
            "check": check,
            "endpoints": [
                {"hostname": f"{name}-{number}", "address": address}
                for number, address in addresses.items()
            ],
        }
        self.data.cluster.publish()

    def resolve(self, name: str, kind: str = "A") -> list[str]:
        dig = ["dig", f"@{self.apps.cluster.host}", "+short", f"{name}.{DOMAIN}", kind]
        return sorted(output_of(dig).splitlines())

    def virtual_ips(self, service: str) -> list[str]:
        """Those of the three endpoints, once the gateway has a path to them."""
        self.explain_when_served(service, "--endpoint", f"{service}-2.data")
        names = [f"{service}-{number}.data.{service}" for number in range(3)]
        return [wait_for(name, partial(self.resolve, name))[0] for name in names]

    def explain_when_served(self, service: str, *options: str) -> str:
        call = ["--from", f"{NAMESPACE}/client@apps", "--to", f"{NAMESPACE}/{service}", *options]
        return wait_for(f"a path to {service}", lambda: self.federation.rialto("explain", *call))

    def check(self) -> str:
        try:
            return self.federation.rialto("check")
        except RuntimeError as failed:
            return str(failed)

    def workload(self, *words: str) -> Command:
        """A command in `apps` that resolves names through its DNS proxy."""
        resolver = self.apps.home / "resolv.conf"
        resolver.write_text(f"nameserver {self.apps.cluster.host}\n")
        script = 'mount --bind "$0" /etc/resolv.conf && exec "$@"'
        return ["unshare", "--mount", "sh", "-c", script, resolver, *words]

    def get(self, url: str) -> list[str]:
        return output_of(self.workload("curl", "-sS", "--noproxy", "*", url)).splitlines()


@pytest.fixture(scope="module")
def sites(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Sites]:
    with internet(tmp_path_factory.mktemp("stateful"), os.environ["RIALTO"]) as federation:
        apps, data = Site(federation, "apps", Namespace()), behind_nat(federation, "data")
        for address in [*ADDRESSES, NEW_ADDRESS]:
            data.network.shell(f"ip address add {address}/24 dev eth0")
        apps.config["dns"]["listen"].append(f"{apps.cluster.host}:53")
        apps.start(1, {"listen": f"{HUB}:{PORT}"})
        data.start(1, {"listen": "0.0.0.0:9443", "outboundOnly": True})
        apps.wait_until_served_by(data)
        with pytest.raises(OSError, match="unreachable"):
            socket.create_connection((ADDRESSES[0], 8081), timeout=5)
        yield Sites(federation, apps, data)


WEB_PORTS: list[Json] = [
    {"name": "http", "port": 80, "targetPort": 8081, "protocol": "http"},
    {"name": "tcp", "port": 81, "targetPort": 8081},
    {"name": "udp", "port": 53, "targetPort": 8053, "protocol": "udp"},
]


@pytest.fixture(scope="module")
def web(sites: Sites) -> list[str]:
    """The virtual IPs of three endpoints that respond with their own address."""
    home, stack = sites.data.home, sites.federation.stack
    (home / "web.conf").write_text(f"""
        daemon off; master_process off; user root; pid {home}/web.pid; events {{}}
        http {{
          access_log off; client_body_temp_path {home}; proxy_temp_path {home};
          server {{ listen 8081; return 200 "$server_addr\\n"; }}
        }}""")
    commands: list[Command] = [["nginx", "-e", "stderr", "-c", home / "web.conf"]]
    commands += [[sys.executable, "-c", UDP_SERVER, address] for address in ADDRESSES]
    for command in commands:
        stack.enter_context(running(sites.data.network.command(*command), home / "web.log"))
    sites.export("web", WEB_PORTS, dict(enumerate(ADDRESSES)), {"type": "none"})
    virtual_ips = sites.virtual_ips("web")
    wait_for("web-2", lambda: sites.get(f"http://web-2.data.web.{DOMAIN}") == [ADDRESSES[2]])
    return virtual_ips


def ask_over_udp(host: str) -> str:
    with socket.socket(type=socket.SOCK_DGRAM) as client:
        client.settimeout(1)
        client.sendto(b"?", (host, 53))
        return client.recv(64).decode()


def test_each_name_leads_to_its_own_endpoint(sites: Sites, web: list[str]) -> None:
    assert sites.resolve("web") == sorted(web)
    targets = [f"0 100 80 web-{number}.data.web.{DOMAIN}." for number in range(3)]
    assert sites.resolve("_http._tcp.web", "SRV") == targets
    for number, address in enumerate(ADDRESSES):
        for port in (80, 81):
            url = f"http://web-{number}.data.web.{DOMAIN}:{port}/[1-10]"
            assert sites.get(url) == [address] * 10
        assert wait_for("a datagram", partial(ask_over_udp, web[number])) == address
    wait_for("the metrics", lambda: 'service="tests/web"' in sites.apps.admin("/metrics"))
    assert f"{web[1]}," in sites.federation.rialto("describe", "service", f"{NAMESPACE}/web")
    assert "tests/web: virtual IPs for 3 endpoints, 3 ready" in sites.check()
    explained = sites.explain_when_served("web", "--endpoint", "web-1.data")
    assert "to endpoint `web-1.data` of `tests/web` port 80: cluster data" in explained


def test_policies_apply_and_routes_do_not(sites: Sites, web: list[str]) -> None:
    deny = {"action": "DENY", "rules": [{"to": [{"paths": ["/admin"]}]}]}
    rules = [{"backendRefs": [reference("apps") | {"port": 8080}]}]
    resources = [
        resource("AccessPolicy", "web", deny | {"targetRefs": [reference("web")]}),
        resource("HTTPRoute", "web", {"parentRefs": [reference("web")], "rules": rules}),
    ]
    sites.federation.apply(resources)
    assert sites.get(f"http://{web[0]}/") == [ADDRESSES[0]]
    assert "RIA" in "".join(sites.get(f"http://{web[0]}/admin"))
    sites.federation.delete(resources)
    assert sites.get(f"http://{web[0]}/admin") == [ADDRESSES[0]]


def test_a_restarting_endpoint_keeps_its_address_and_is_not_replaced(
    sites: Sites, web: list[str]
) -> None:
    others = {1: ADDRESSES[1], 2: ADDRESSES[2]}
    sites.export("web", WEB_PORTS, others, {"type": "none"})
    wait_for("the name to go", lambda: not sites.resolve("web-0.data.web"))
    assert "`web-0.data` of `tests/web` is not ready" in "".join(sites.get(f"http://{web[0]}"))
    sites.export("web", WEB_PORTS, others | {0: NEW_ADDRESS}, {"type": "none"})
    assert sites.virtual_ips("web") == web
    assert sites.get(f"http://{web[0]}") == [NEW_ADDRESS]
    sites.export("web", WEB_PORTS, dict(enumerate(ADDRESSES)), {"type": "none"})
    wait_for("the first address", lambda: sites.get(f"http://{web[0]}") == [ADDRESSES[0]])


def test_a_service_without_failover_fails_instead(sites: Sites) -> None:
    sites.apps.cluster.add_service("ledger", 8080, ["http"], None)
    sites.data.cluster.add_service("ledger", 8080, ["http"], sites.data.cluster.host)
    sites.apps.cluster.publish()
    sites.data.cluster.publish()
    url = f"http://ledger.{DOMAIN}:8080"
    wait_for("failover", lambda: sites.get(url) == ["data"])
    sites.data.cluster.services["ledger"]["disableFailover"] = True
    sites.data.cluster.publish()
    wait_for("an error", lambda: "failover is disabled" in "".join(sites.get(url)))
    assert "tests/ledger: no healthy endpoint in apps (0 of 0); failover is" in sites.check()
    order = {"targetRefs": [reference("ledger")], "order": ["data", "apps"]}
    sites.federation.apply([resource("FailoverPolicy", "ledger", order)])
    assert sites.get(url) == ["data"]
    assert "callers in apps always use data" in sites.explain_when_served("ledger")


def test_a_redis_cluster_client_follows_moved(sites: Sites, tmp_path: Path) -> None:
    server, cli = installed("redis-server", "redis-server"), installed("redis-cli", "redis-tools")
    in_data = sites.data.network.command
    names = [f"redis-{number}.data.redis.{DOMAIN}" for number in range(3)]
    with ExitStack() as stack:
        for address, name in zip(ADDRESSES, names, strict=True):
            settings = f"""--bind {address} --bind-source-addr {address} --protected-mode no
                --dir {tmp_path} --cluster-enabled yes --cluster-config-file {address}.conf
                --cluster-announce-hostname {name} --cluster-preferred-endpoint-type hostname"""
            node = in_data(server, "--save", "", *settings.split())
            stack.enter_context(running(node, tmp_path / f"{address}.log"))
            wait_for(name, partial(output_of, in_data(cli, "-h", address, "ping")))
        nodes = [f"{address}:6379" for address in ADDRESSES]
        output_of(in_data(cli, "--cluster", "create", *nodes, "--cluster-yes"))
        sites.export("redis", [{"port": 6379}], dict(enumerate(ADDRESSES)), {"type": "tcp"})
        sites.virtual_ips("redis")

        def redis(*words: str, stdin: str = "") -> str:
            return output_of(sites.workload(cli, *words), stdin)

        def is_formed(name: str) -> bool:
            slots, info = (redis("-h", name, "cluster", it) for it in ("slots", "info"))
            return "cluster_state:ok" in info and all(it in slots for it in names)

        for name in names:
            wait_for(f"the cluster at {name}", partial(is_formed, name))
        assert redis("-h", names[0], "get", "foo").strip() == f"MOVED 12182 {names[2]}:6379"
        writes = "".join(f"set key-{number} {number}\n" for number in range(300))
        written = redis("-c", "-h", f"redis.{DOMAIN}", stdin=writes)
        assert written.count("OK") == 300
        assert set(re.findall(r"located at (\S+):6379", written)) == set(names)
        read = f"""if True:
            from redis.cluster import RedisCluster
            client = RedisCluster("redis.{DOMAIN}")
            print(*(int(client.get(f"key-{{number}}")) for number in range(300)))"""
        values = output_of(sites.workload(sys.executable, "-c", read)).split()
        assert values == [str(number) for number in range(300)]
        sizes = [int(output_of(in_data(cli, "-h", it, "dbsize"))) for it in ADDRESSES]
        assert sum(sizes) == 300 and all(sizes)
        print(output_of([server, "--version"]), "keys on each node:", sizes)


class Broker:
    """A Kafka broker and controller in `data`, with one more listener for other clusters."""

    def __init__(self, sites: Sites, stack: ExitStack, directory: Path, number: int) -> None:
        self.sites, self.stack, self.number = sites, stack, number
        self.home = directory / f"kafka-{number}"
        self.home.mkdir()
        self.name = f"kafka-{number}.data.kafka.{DOMAIN}"
        storage = ["format", "-t", "cmlhbHRvLWthZmthLXRlcw", "-c", self.configure("0.0.0.0")]
        output_of(self.java("kafka.tools.StorageTool", *storage))

    def java(self, *words: str) -> Command:
        options = ["-Xmx384m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"]
        libraries = os.environ["KAFKA_LIBRARIES"]
        return self.sites.data.network.command("java", *options, "-cp", f"{libraries}/*", *words)

    def configure(self, address: str) -> str:
        own = ADDRESSES[self.number]
        voters = ",".join(f"{number}@{it}:9093" for number, it in enumerate(ADDRESSES))
        path = self.home / "server.properties"
        path.write_text(f"""
            process.roles=broker,controller
            node.id={self.number}
            log.dirs={self.home}/data
            controller.quorum.voters={voters}
            controller.listener.names=CONTROLLER
            inter.broker.listener.name=INTERNAL
            listener.security.protocol.map=CONTROLLER:PLAINTEXT,INTERNAL:PLAINTEXT,CLUSTERSET:PLAINTEXT
            listeners=CONTROLLER://{own}:9093,INTERNAL://{own}:9094,CLUSTERSET://{address}:9092
            advertised.listeners=INTERNAL://{own}:9094,CLUSTERSET://{self.name}:9092
            min.insync.replicas=2
            offsets.topic.num.partitions=3
            initial.broker.registration.timeout.ms=180000
            """)
        return str(path)

    def start(self, address: str) -> None:
        command = self.java("kafka.Kafka", self.configure(address))
        self.process = self.stack.enter_context(running(command, self.home / "kafka.log"))
        self.stack.callback(self.process.kill)


def test_kafka_loses_no_acknowledged_message_when_a_broker_restarts(
    sites: Sites, tmp_path: Path
) -> None:
    if "KAFKA_LIBRARIES" not in os.environ:
        pytest.skip("needs Kafka, which `make test-stateful` downloads")
    client, bootstrap = python("kafka_client.py"), f"kafka.{DOMAIN}:9092"
    addresses = dict(enumerate(ADDRESSES))
    log, stop = tmp_path / "producer.log", tmp_path / "stop"

    def acknowledged() -> list[tuple[str, str]]:
        return re.findall(r"^(\d) (\d+)\n", log.read_text(), re.M)

    def wait_for_writes(when: str) -> None:
        def counts() -> Counter[str]:
            return Counter(partition for partition, _ in acknowledged())

        before = counts()
        wait_for(f"writes {when}", lambda: all(counts()[it] >= before[it] + 50 for it in "012"))

    def wait_for_brokers(count: int) -> None:
        wait_for(f"{count} brokers", lambda: len(sites.resolve("kafka")) == count)

    with ExitStack() as stack:
        brokers = [Broker(sites, stack, tmp_path, number) for number in addresses]
        for broker, address in zip(brokers, ADDRESSES, strict=True):
            broker.start(address)
        for address in ADDRESSES:
            listening = sites.data.network.command("ss", "-Hltn", f"src {address}:9092")
            wait_for(f"the broker at {address}", partial(output_of, listening))
        sites.export("kafka", [{"port": 9092}], addresses, {"type": "tcp"})
        wait_for_brokers(3)
        virtual_ips = sites.virtual_ips("kafka")
        produce = sites.workload(*client, "produce", bootstrap, str(stop))
        producer: subprocess.Popen[bytes] = stack.enter_context(running(produce, log))
        wait_for_writes("to three brokers")

        brokers[1].process.kill()
        wait_for_brokers(2)
        wait_for_writes("without one broker")
        brokers[1].start(NEW_ADDRESS)
        listening = sites.data.network.command("ss", "-Hltn", f"src {NEW_ADDRESS}:9092")
        wait_for("the restarted broker", partial(output_of, listening))
        sites.export("kafka", [{"port": 9092}], addresses | {1: NEW_ADDRESS}, {"type": "tcp"})
        wait_for_brokers(3)
        assert sites.virtual_ips("kafka") == virtual_ips
        wait_for_writes("after the restart")
        stop.touch()
        assert producer.wait(90) == 0

        # The group knows only the restarted broker at first.
        consume = sites.workload(*client, "consume", f"{brokers[1].name}:9092")
        group = json.loads(output_of(consume, timeout=180))
    assert group["brokers"] == [broker.name for broker in brokers]
    written = {int(value) for _, value in acknowledged()}
    assert {value for values in group["received"] for value in values} >= written
    print(f"{len(written)} messages acknowledged; read:", [len(it) for it in group["received"]])
