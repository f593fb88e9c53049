"""Two gateway machines of one fleet publish into the same Consul agent."""

import os
import time
from pathlib import Path

from harness.federation import NAMESPACE, Federation, Json
from harness.processes import running, wait_for
from networks import test_consul, test_machines
from networks.machines import SUBNET, Machine, switch
from networks.test_consul import CONSUL, request

pytestmark = [*test_consul.pytestmark, test_machines.pytestmark]
URL = f"http://{SUBNET}.1:8500"
TTL_SECONDS = 6


def join(federation: Federation, cluster: str, number: int, *options: str) -> Machine:
    machine = Machine(federation, f"{cluster}{number}", number)
    machine.install(federation.rialto("join", "token", "--cluster", cluster, *options))
    if cluster == "west":
        consul = {"urls": [URL], "checkTtl": f"{TTL_SECONDS}s"}
        source = {"name": "consul", "namespace": NAMESPACE, "publish": {}, "consul": consul}
        machine.configure("agent", discovery={"sources": [source]})
    machine.start()
    return machine


def passing(name: str) -> list[Json]:
    return list(request(URL, "GET", f"health/service/{name}?passing"))


def assert_stays(*names: str) -> None:
    """For two TTLs, exactly these are published, and none is deleted or fails its check."""

    def state() -> tuple[set[str], list[int]]:
        listed = set(request(URL, "GET", "catalog/services")) - {"consul"}
        return listed, [it["Service"]["CreateIndex"] for name in names for it in passing(name)]

    wait_for(f"{names}", lambda: state()[0] == set(names) and all(map(passing, names)))
    before, end = state(), time.monotonic() + 2 * TTL_SECONDS
    wait_for("two TTLs", lambda: state() != before or time.monotonic() > end)
    assert state() == before and time.monotonic() > end


def test_entries_stay_while_either_machine_serves(tmp_path: Path) -> None:
    with switch(tmp_path, os.environ["RIALTO"], "east", "west") as federation:
        consul = [str(CONSUL), "agent", "-dev", "-bind=127.0.0.1", f"-client={SUBNET}.1"]
        consul += ["-node=one", "-hcl=disable_update_check=true", "-hcl=connect { enabled=false }"]
        federation.stack.enter_context(running(consul, tmp_path / "consul.log"))
        east, first = join(federation, "east", 2), join(federation, "west", 3)
        second = join(federation, "west", 4, "--standby")
        east.list_services(kept="127.0.0.1:8080", old="127.0.0.1:8081")
        assert_stays("kept", "old")

        first.power_off()
        assert_stays("kept", "old")
        first.start()

        second.shell("ip rule add ipproto tcp dport 7600 blackhole")
        second.power_off()
        second.start()
        assert_stays("kept", "old")
        east.list_services(kept="127.0.0.1:8080", new="127.0.0.1:8082")
        assert_stays("kept", "new")

        second.power_off()
        assert_stays("kept", "new")
        first.power_off()
        wait_for("the expiry", lambda: not passing("kept"))
