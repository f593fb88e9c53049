"""etcd: puts and watch fan-out with one and three members."""

import json
import re
import struct
import tempfile
import time
from contextlib import suppress
from pathlib import Path

from kit import tools
from kit.options import Options
from kit.peers import Target
from kit.processes import LOAD_CORE, PEER_CORE, Command, Group, capture
from kit.results import Row, Rows, per, quantile, record
from kit.schedule import Quiet, alternating
from kit.usage import CpuMeter, memory_mb

FIRST_CLIENT_PORT, FIRST_PEER_PORT = 12300, 12400
ELECTION_SECONDS = 4
WATCH_CONNECTIONS = 100
# A PutRequest in protobuf: a key of 12 bytes and a value of 256.
PUT = b"\x0a\x0c" + b"bench/writes" + b"\x12\x80\x02" + b"a" * 256


def run(options: Options, work: Path, quiet: Quiet) -> Rows:
    rows: Rows = {}
    for _, members in alternating((1, 3), options.effort.reps):
        quiet.wait()
        with tempfile.TemporaryDirectory(dir=work) as data, Group(work) as group:
            leader = start_cluster(group, Path(data), members)
            row: Row = {"rss_idle_mb": memory_mb(leader.pids, members)}
            for clients in (1, 64):
                row |= _puts(leader, work, clients, options.effort.etcd)
                time.sleep(0.3)
            row |= _watches(leader, "watch100", WATCH_CONNECTIONS, 1)
            row |= _watches(leader, "watch1000", WATCH_CONNECTIONS, 10)
            row |= _watches(leader, "connections1000", 1000, 1)
            row["rss_loaded_mb"] = memory_mb(leader.pids, members)
        record(rows, "etcd", f"etcd-{members}", row)
    for name, server in options.running_watch.items():
        address, *calls = server.split(",")
        for _ in range(options.effort.reps):
            row = tools.grpc_watch(address, WATCH_CONNECTIONS, 1, *calls)
            record(rows, "etcd", f"watch-{name}", row)
    return rows


def start_cluster(group: Group, data: Path, members: int) -> Target:
    """Returns the leader's address and the processes of all members."""
    addresses = [f"127.0.0.1:{FIRST_CLIENT_PORT + n}" for n in range(members)]
    peer_urls = {f"n{n}": f"http://127.0.0.1:{FIRST_PEER_PORT + n}" for n in range(members)}
    pids = []
    for address, (name, peer_url) in zip(addresses, peer_urls.items(), strict=True):
        command = [
            "etcd",
            f"--name={name}",
            f"--data-dir={data / name}",
            f"--listen-client-urls=http://{address}",
            f"--advertise-client-urls=http://{address}",
            f"--listen-peer-urls={peer_url}",
            f"--initial-advertise-peer-urls={peer_url}",
            f"--initial-cluster={','.join(map('='.join, peer_urls.items()))}",
            "--initial-cluster-state=new",
            "--log-level=error",
        ]
        pids.append(group.start("etcd", command, PEER_CORE, environment={"GOMAXPROCS": "1"}).pid)
    time.sleep(ELECTION_SECONDS)
    return Target(next(filter(_is_leader, addresses), addresses[0]), pids)


def _is_leader(address: str) -> bool:
    etcdctl = ["env", "ETCDCTL_API=3", "etcdctl", "--endpoints", address]
    output = capture([*etcdctl, "endpoint", "status", "-w", "json"]).stdout
    with suppress(ValueError, LookupError, TypeError):
        status = json.loads(output)[0]["Status"]
        return bool(status["leader"] == status["header"]["member_id"])
    return False


def put_command(leader: Target, work: Path, clients: int, seconds: int) -> Command:
    body = work / "put.bin"
    body.write_bytes(struct.pack(">BI", 0, len(PUT)) + PUT)
    return [
        *("h2load", "-c", clients, "-m", 1, "-t", 1, "-p", "h2c", "-D", seconds, "-d", body),
        *("-H", "content-type: application/grpc", "-H", "te: trailers"),
        f"http://{leader.address}/etcdserverpb.KV/Put",
    ]


def _puts(leader: Target, work: Path, clients: int, seconds: int) -> Row:
    requests = work / "h2load.log"
    requests.write_text("")
    command = [*put_command(leader, work, clients, seconds), f"--log-file={requests}"]
    with CpuMeter(leader.pids) as cpu:
        output = capture(command, LOAD_CORE).stdout
    rate = re.search(r"finished in .*?, ([\d.]+) req/s", output)
    lines = (line.split("\t") for line in requests.read_text().splitlines())
    latencies = sorted(int(fields[2]) for fields in lines if len(fields) > 2)
    return {
        f"put{clients}_rps": float(rate[1]) if rate else None,
        f"put{clients}_p50_us": quantile(latencies, 0.5) if latencies else None,
        f"put{clients}_p99_us": quantile(latencies, 0.99) if latencies else None,
        f"put{clients}_cpu_s_per_1M": per(cpu.seconds, len(latencies), 1e6),
    }


def _watches(leader: Target, prefix: str, connections: int, streams_each: int) -> Row:
    watch = tools.grpc_watch(leader.address, connections, streams_each)
    if "error" in watch:
        return {"watch_error": watch["error"]}
    return {
        f"{prefix}_p50_us": watch["deliver_p50_us"],
        f"{prefix}_p99_us": watch["deliver_p99_us"],
        **{f"{prefix}_{key}": watch[key] for key in ("last_p50_us", "put_p50_us", "missed")},
    }
