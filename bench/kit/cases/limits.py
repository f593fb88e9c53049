"""limits: what the machine itself achieves with TCP, UDP, the disk and cryptography."""

import json
import os
import re
import socket
import time
from contextlib import suppress
from pathlib import Path

from kit.options import Options
from kit.processes import LOAD_CORE, PEER_CORE, Group, capture
from kit.results import Row, Rows, quantile, record
from kit.schedule import Quiet

SECONDS = 2
IPERF_PORT = 15201
DATAGRAM_BYTES, DATAGRAMS_PER_BATCH = 1200, 50
# Linux socket options that Python does not name.
SO_SNDBUFFORCE, SO_RCVBUFFORCE, UDP_SEGMENT, UDP_GRO = 32, 33, 103, 104


def run(options: Options, work: Path, quiet: Quiet) -> Rows:
    rows: Rows = {}
    for _ in range(options.effort.reps):
        quiet.wait()
        row = {
            "tcp_2cpu_gbit_s": _tcp_gbit_s(work, LOAD_CORE),
            "tcp_1cpu_gbit_s": _tcp_gbit_s(work, PEER_CORE),
            "udp_1200_gbit_s": _udp_gbit_s(offload=False),
            "udp_gso_gbit_s": _udp_gbit_s(offload=True),
            **_synced_overwrites(work / "fsync.bin"),
            **_synced_appends(work / "fsync.bin"),
        }
        record(rows, "limits", "machine", row)
    record(rows, "limits", "crypto", _cryptography())
    return rows


def _tcp_gbit_s(work: Path, receiver_core: int) -> float | None:
    with Group(work) as group:
        server = ["iperf3", "-s", "-1", "-B", "127.0.0.1", "-p", IPERF_PORT]
        group.start("iperf", server, receiver_core)
        time.sleep(0.3)
        client = capture(["iperf3", "-c", "127.0.0.1", "-p", IPERF_PORT, "-t", 3, "-J"], PEER_CORE)
    with suppress(ValueError, KeyError):
        received = json.loads(client.stdout)["end"]["sum_received"]
        return round(float(received["bits_per_second"]) / 1e9, 2)
    return None


def _udp_gbit_s(offload: bool) -> float | None:
    """From one core to the other over loopback, with or without GSO and GRO."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as receiver:
        receiver.setsockopt(socket.SOL_SOCKET, SO_RCVBUFFORCE, 16 << 20)
        receiver.setsockopt(socket.IPPROTO_UDP, UDP_GRO, offload)
        receiver.bind(("127.0.0.1", 0))
        receiver.settimeout(0.7)
        sender = os.fork()
        if sender == 0:
            try:
                _send_datagrams(receiver.getsockname(), offload)
            finally:
                os._exit(0)
        cores = os.sched_getaffinity(0)
        try:
            os.sched_setaffinity(0, {PEER_CORE})
            return _receive_datagrams(receiver)
        finally:
            os.waitpid(sender, 0)
            os.sched_setaffinity(0, cores)


def _send_datagrams(address: tuple[str, int], offload: bool) -> None:
    os.sched_setaffinity(0, {LOAD_CORE})
    sender = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    sender.setsockopt(socket.SOL_SOCKET, SO_SNDBUFFORCE, 16 << 20)
    sender.connect(address)
    payload = b"x" * DATAGRAM_BYTES
    if offload:
        sender.setsockopt(socket.IPPROTO_UDP, UDP_SEGMENT, DATAGRAM_BYTES)
        payload *= DATAGRAMS_PER_BATCH
    end = time.monotonic() + SECONDS
    while time.monotonic() < end:
        with suppress(OSError):
            for _ in range(200):
                sender.send(payload)


def _receive_datagrams(receiver: socket.socket) -> float | None:
    buffer = bytearray(65536)
    received, first, last = 0, 0.0, 0.0
    with suppress(TimeoutError):
        while True:
            received += receiver.recv_into(buffer)
            last = time.monotonic()
            first = first or last
    return round(received * 8 / max(last - first, 1e-3) / 1e9, 2) if received else None


def _synced_overwrites(path: Path) -> Row:
    block = b"z" * 4096
    latencies: list[float] = []
    with path.open("wb", buffering=0) as file:
        os.posix_fallocate(file.fileno(), 0, 64 << 20)
        os.fsync(file)
        end = time.monotonic() + SECONDS
        while time.monotonic() < end:
            begin = time.perf_counter()
            os.pwrite(file.fileno(), block, len(latencies) % 16000 * len(block))
            os.fdatasync(file)
            latencies.append(time.perf_counter() - begin)
    path.unlink()
    latencies.sort()
    return {
        "fdatasync_4k_prealloc_per_s": round(len(latencies) / SECONDS),
        "fdatasync_4k_p50_us": round(quantile(latencies, 0.5) * 1e6),
        "fdatasync_4k_p99_us": round(quantile(latencies, 0.99) * 1e6),
    }


def _synced_appends(path: Path) -> Row:
    count = 0
    with path.open("ab", buffering=0) as file:
        end = time.monotonic() + SECONDS
        while time.monotonic() < end:
            file.write(b"z" * 300)
            os.fdatasync(file)
            count += 1
    path.unlink()
    return {"fdatasync_append_300B_per_s": round(count / SECONDS)}


def _openssl_speed(*arguments: object) -> str:
    return capture(["openssl", "speed", "-seconds", 1, *arguments], PEER_CORE).stdout


def _cipher_gbyte_s(cipher: str, block_bytes: int) -> float | None:
    output = _openssl_speed("-bytes", block_bytes, "-evp", cipher)
    rates = re.findall(r"([\d.]+)k\s*$", output, re.MULTILINE)
    return round(float(rates[-1]) / 1e6, 2) if rates else None


def _cryptography() -> Row:
    ciphers = ("aes-128-gcm", "aes-256-gcm", "chacha20-poly1305")
    row = {f"{cipher}_16k_gbyte_s": _cipher_gbyte_s(cipher, 16384) for cipher in ciphers}
    row["aes-128-gcm_1200_gbyte_s"] = _cipher_gbyte_s("aes-128-gcm", DATAGRAM_BYTES)
    output = _openssl_speed("ecdsap256", "ecdhx25519")
    ecdsa = re.search(r"256 bits ecdsa \(nistp256\)\s+\S+\s+\S+\s+([\d.]+)\s+([\d.]+)", output)
    ecdh = re.search(r"253 bits ecdh \(X25519\)\s+\S+\s+([\d.]+)", output)
    return row | {
        "p256_sign_s": float(ecdsa[1]) if ecdsa else None,
        "p256_verify_s": float(ecdsa[2]) if ecdsa else None,
        "x25519_s": float(ecdh[1]) if ecdh else None,
    }
