#!/usr/bin/env python3
"""CPU per datagram of a pair of gateways and of two nginx relays without encryption, in one run.

    RIALTO_BIN=target/release/rialto bench/udp.py [--seconds N] [--rounds N] [--rate N]

Needs Debian's `nginx-light` and `libnginx-mod-stream`. Each pair has a core, sender and receiver the
other ones. Prints datagrams that arrived per second of the pair's CPU, medians of the rounds, and
the ratio to nginx; adds the medians to the file FIGURES, if it is set.
"""
import argparse
import contextlib
import multiprocessing
import os
import shutil
import signal
import socket
import statistics
import subprocess
import sys
import tempfile
import time

HERE = os.path.dirname(os.path.abspath(__file__))
LOAD_CORE, PAIR_CORE = "0", "1"
CLIENTS = 8
SO_RCVBUFFORCE = 33
SINK, NEAR, FAR = ("127.0.0.1", 19090), ("127.0.0.3", 19080), ("127.0.0.2", 19100)
MODULE = "/usr/lib/nginx/modules/ngx_stream_module.so"


def text(address):
    return f"{address[0]}:{address[1]}"


def receive(count):
    """Counts what arrives; a datagram begins with its round."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as sink:
        sink.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 8 << 20)
        with contextlib.suppress(PermissionError):  # Root may exceed net.core.rmem_max.
            sink.setsockopt(socket.SOL_SOCKET, SO_RCVBUFFORCE, 8 << 20)
        sink.bind(SINK)
        while True:
            sink.recv(65536)
            count.value += 1


def send(bytes_each, rate, seconds):
    """Sends evenly from several clients, and says how many datagrams that were."""
    clients = [socket.socket(socket.AF_INET, socket.SOCK_DGRAM) for _ in range(CLIENTS)]
    for client in clients:
        client.connect(NEAR)
    payload, sent, begun = bytes(bytes_each), 0, time.monotonic()
    while (passed := time.monotonic() - begun) < seconds:
        for _ in range(int(passed * rate) - sent):
            with contextlib.suppress(ConnectionRefusedError):  # It says so of an earlier one.
                clients[sent % CLIENTS].send(payload)
            sent += 1
        time.sleep(0.0005)
    return sent


def rialto(work, variant="udp"):
    """The two gateways; the far one first."""
    certificates = f"{work}/certs"
    os.makedirs(certificates)
    for role, listen, upstream in (("gwb", FAR, SINK), ("gwa", NEAR, FAR)):
        environment = dict(os.environ, FB_ROLE=role, FB_LISTEN=text(listen), FB_VARIANT=variant,
                           FB_UPSTREAM=text(upstream), FB_CERTS=certificates,
                           FB_WORK=f"{work}/{role}", RIALTO_BENCH_PORT=str(NEAR[1]))
        yield ["bash", f"{HERE}/launch.sh"], environment


def nginx(work):
    for name, listen, upstream in (("far", FAR, SINK), ("near", NEAR, FAR)):
        config = f"{work}/{name}.conf"
        with open(config, "w", encoding="ascii") as file:
            file.write(f"load_module {MODULE}; daemon off; master_process off; pid {work}/{name}.pid;\n"
                       f"error_log stderr error; events {{ worker_connections 1024; }}\n"
                       f"stream {{ server {{ listen {text(listen)} udp; proxy_pass {text(upstream)}; }} }}\n")
        yield ["nginx", "-c", config], None


def cpu_s(process):
    with open(f"/proc/{process.pid}/stat", encoding="ascii") as file:
        fields = file.read().rsplit(")", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


@contextlib.contextmanager
def running(commands, core=PAIR_CORE):
    """The processes, and their end."""
    started = []
    try:
        for command, environment in commands:
            command = ["taskset", "-c", core, *command]
            started.append(subprocess.Popen(command, env=environment, start_new_session=True))
        yield started
    finally:
        for process in started:
            os.killpg(process.pid, signal.SIGTERM)
            process.wait()


def measure(commands, count, sizes, arguments):
    """By size: datagrams that arrived per second of CPU, and the share that was lost."""
    with running(commands) as pair:
        for _ in range(50):
            before = count.value
            send(64, 100, 0.2)
            if count.value > before:
                break
        else:
            sys.exit("nothing arrives")
        for size in sizes:
            send(size, arguments.rate, 0.3)
            time.sleep(0.2)
            cpu, before = sum(map(cpu_s, pair)), count.value
            sent = send(size, arguments.rate, arguments.seconds)
            time.sleep(0.3)
            arrived = count.value - before
            spent = max(sum(map(cpu_s, pair)) - cpu, 0.01)
            yield size, arrived / spent, 1 - arrived / sent


def note(case, key, rounds):
    """For the table of all benchmarks."""
    with open(os.environ.get("FIGURES", os.devnull), "a", encoding="ascii") as file:
        file.writelines(f"{case}\t{name}\t{key}\t{value}\n" for name, values in rounds.items() for value in values)


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--seconds", type=float, default=3)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--rate", type=int, default=20_000)
    arguments = parser.parse_args()
    if not shutil.which("nginx") or not os.path.exists(MODULE):
        sys.exit("missing: nginx with streams; run: apt-get install nginx-light libnginx-mod-stream")
    os.environ.setdefault("RIALTO_BIN", os.path.abspath("target/release/rialto"))
    os.sched_setaffinity(0, {int(LOAD_CORE)})

    count = multiprocessing.Value("Q", 0, lock=False)
    sink = multiprocessing.Process(target=receive, args=(count,), daemon=True)
    sink.start()
    found = {}
    for _ in range(arguments.rounds):
        for name, commands in (("rialto", rialto), ("nginx", nginx)):
            with tempfile.TemporaryDirectory(prefix="rialto-udp-") as work:
                for size, rate, lost in measure(commands(work), count, (100, 1200), arguments):
                    found.setdefault((size, name), []).append(rate)
                    print(f"{name:7} {size:5} bytes: {rate:9.0f} a CPU second, {lost:.1%} lost")
    sink.kill()
    for size in (100, 1200):
        ours, peer = (statistics.median(found[size, name]) for name in ("rialto", "nginx"))
        print(f"UDP, {size} bytes: {ours:.0f} a CPU second, {ours / peer:.2f} of nginx")
        note("udp", f"{size} bytes", {name: found[size, name] for name in ("rialto", "nginx")})


if __name__ == "__main__":
    main()
