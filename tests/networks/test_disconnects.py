"""The control plane's log says why it lost a component."""

import json
import os
import signal

import pytest

from harness.processes import wait_for
from networks.sites import Namespace, Site, internet


@pytest.mark.slow
def test_the_log_gives_the_reason_when_components_stop_responding(
    tmp_path_factory: pytest.TempPathFactory,
) -> None:
    with internet(tmp_path_factory.mktemp("frozen"), os.environ["RIALTO"]) as federation:
        site = Site(federation, "shop", Namespace())
        federation.apply([site.cluster.resource()])
        site.start(1, {"listen": f"{site.cluster.host}:7443"})

        def reasons(message: str) -> set[str]:
            lines = (federation.directory / "bridge.log").read_text().splitlines()
            return {json.loads(line)["reason"] for line in lines if message in line}

        site.process.send_signal(signal.SIGSTOP)
        try:
            for_agent = wait_for("the agent's end", lambda: reasons("agent disconnected"))
            for_others = wait_for("the gateway's end", lambda: reasons("subscriber disconnected"))
        finally:
            site.process.send_signal(signal.SIGCONT)
        assert for_agent == for_others == {"no heartbeat arrived in time"}
