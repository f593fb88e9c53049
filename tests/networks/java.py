"""Eureka, ZooKeeper, Spring Cloud and Dubbo, running in a site's network namespace."""

import json
import os
import sys
from contextlib import ExitStack
from pathlib import Path

from harness.federation import Json
from harness.processes import Command, output_of, running, wait_for
from networks.sites import Site

ROOT = Path(__file__).parents[2]
# Written by tests/registries/install-java.sh.
LIBRARIES = ROOT / os.environ.get("CARGO_TARGET_DIR", "target") / "tests/java-registries"
ZOOKEEPER_JAR = Path("/usr/share/java/zookeeper.jar")
# Each site has this address, so a client that dials another site's instance reaches its own site.
HOST = "10.0.0.2"
ZOOKEEPER = f"{HOST}:2181"
EUREKA = f"http://{HOST}:8761/eureka"
# Eureka behind nginx, which asks for the credentials.
PROTECTED_EUREKA = f"http://{HOST}:8762/eureka"
CREDENTIALS = "fleet:p-1"
# These programs start often and do little.
JAVA = ["java", "-XX:TieredStopAtLevel=1", "-Xshare:auto", "-XX:+UseSerialGC", "-Xmx512m"]
EUREKA_OPTIONS = [
    "--server.port=8761",
    "--eureka.instance.hostname=localhost",
    "--eureka.client.register-with-eureka=false",
    "--eureka.client.fetch-registry=false",
    "--eureka.server.response-cache-update-interval-ms=1000",
    "--spring.cloud.zookeeper.enabled=false",
]


def is_installed() -> bool:
    return LIBRARIES.exists() and ZOOKEEPER_JAR.exists()


class Program:
    """A program that runs until the federation ends, and can be restarted."""

    def __init__(self, site: Site, name: str, command: Command) -> None:
        self.site, self.command = site, command
        self.log = site.home / f"{name}.log"
        self.stack = site.federation.stack.enter_context(ExitStack())
        self.start()

    def start(self) -> None:
        self.stack.enter_context(running(self.site.network.command(*self.command), self.log))

    def stop(self) -> None:
        self.stack.close()


def java(site: Site, project: str, *arguments: str) -> Command:
    options = [f"-Duser.home={site.home}", f"-DDUBBO_IP_TO_REGISTRY={HOST}"]
    return [*JAVA, *options, "-cp", f"{LIBRARIES / project}/*:{LIBRARIES / project}", *arguments]


class Eureka(Program):
    def __init__(self, site: Site) -> None:
        super().__init__(site, "eureka", java(site, "spring", "rialto.Registry", *EUREKA_OPTIONS))
        home = site.home
        self.access_log = home / "eureka-access.log"
        (home / "users").write_text(CREDENTIALS.replace(":", ":{PLAIN}") + "\n")
        (home / "eureka.conf").write_text(f"""
            daemon off; master_process off; user root; pid {home}/eureka.pid; events {{}}
            http {{
              access_log {self.access_log}; client_body_temp_path {home}; proxy_temp_path {home};
              server {{
                listen {HOST}:8762; auth_basic eureka; auth_basic_user_file {home}/users;
                location / {{ proxy_pass http://{HOST}:8761; }}
              }}
            }}""")
        Program(site, "eureka-nginx", ["nginx", "-e", "stderr", "-c", home / "eureka.conf"])

    def instances(self) -> dict[str, Json]:
        """By their IDs."""
        listed = self.site.curl("--fail", "-H", "Accept: application/json", f"{EUREKA}/apps")
        applications = json.loads(listed)["applications"]["application"]
        return {it["instanceId"]: it for each in applications for it in each["instance"]}

    def register(self, name: str, instance_id: str, host: str, metadata: Json) -> None:
        """Registers an instance on port 8080 that never renews its lease or registers again."""
        instance = {
            "app": name,
            "instanceId": instance_id,
            "hostName": "unresolvable",
            "ipAddr": host,
            "status": "UP",
            "port": {"$": 8080, "@enabled": "true"},
            "dataCenterInfo": {"@class": "com.netflix.appinfo.MyDataCenterInfo", "name": "MyOwn"},
            "leaseInfo": {"durationInSecs": 3600},
            "metadata": metadata,
        }
        self.site.curl(
            "--fail", "--json", json.dumps({"instance": instance}), f"{EUREKA}/apps/{name}"
        )

    def wait_until_read(self) -> None:
        """Waits until the agent has read the registry a few times more."""

        def reads() -> int:
            return self.access_log.read_text().count('GET /eureka/apps HTTP/1.1" 200')

        before = reads()
        wait_for("the agent to read Eureka", lambda: reads() >= before + 5)


class ZooKeeper(Program):
    def __init__(self, site: Site) -> None:
        self.data = site.home / "zookeeper"
        config = site.home / "zoo.cfg"
        config.write_text(f"dataDir={self.data}\nclientPort=2181\nadmin.enableServer=false\n")
        server = "org.apache.zookeeper.server.ZooKeeperServerMain"
        options = ["-Dzookeeper.4lw.commands.whitelist=dump", "-cp", str(ZOOKEEPER_JAR)]
        super().__init__(site, "zookeeper", [*JAVA, *options, server, config])

    def run(self, *arguments: str) -> str:
        program = ROOT / "tests/programs/zookeeper_node.py"
        return output_of(self.site.network.command(sys.executable, program, ZOOKEEPER, *arguments))

    def published(self) -> dict[str, int]:
        """The nodes that agents wrote, each with the transaction that last changed it."""
        nodes: dict[str, int] = json.loads(self.run("tree"))
        marks = ("/rialto:", "rialto-owner")
        return {path: it for path, it in nodes.items() if any(mark in path for mark in marks)}

    def session_count(self) -> int:
        dump = output_of(self.site.network.command("curl", "-sS", f"telnet://{ZOOKEEPER}"), "dump")
        assert "SessionTracker dump" in dump
        return dump.split("ephemeral nodes dump")[0].count("\t0x")


class Spring(Program):
    """An application that registers in `eureka` or `zookeeper`, and asks to be exported."""

    def __init__(self, site: Site, name: str, port: int, registry: str) -> None:
        self.port = port
        options = {
            "eureka": [
                "--spring.cloud.zookeeper.enabled=false",
                f"--eureka.client.service-url.defaultZone={EUREKA}",
                # The server's libraries are on the class path too.
                "--eureka.client.jersey.enabled=false",
                "--eureka.client.registry-fetch-interval-seconds=1",
                "--eureka.instance.lease-renewal-interval-in-seconds=5",
                "--eureka.instance.metadata-map.rialto-export=true",
            ],
            "zookeeper": [
                "--eureka.client.enabled=false",
                f"--spring.cloud.zookeeper.connect-string={ZOOKEEPER}",
                f"--spring.cloud.zookeeper.discovery.instance-host={HOST}",
                "--spring.cloud.zookeeper.discovery.metadata.rialto-export=true",
            ],
        }[registry]
        options += [f"--spring.application.name={name}", f"--server.port={port}"]
        options += ["--spring.cloud.loadbalancer.cache.enabled=false"]
        super().__init__(site, name, java(site, "spring", "rialto.Application", *options))

    def call(self, service: str) -> str:
        """The response of a service, which the application finds in its registry."""
        return self.site.curl("--fail", f"http://{HOST}:{self.port}/call/{service}").strip()
