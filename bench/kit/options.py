"""The command line of measure.py."""

import argparse
from collections.abc import Collection
from dataclasses import dataclass, replace
from pathlib import Path

from kit import peers
from kit.peers import Peer, Target


@dataclass(frozen=True)
class Effort:
    """Seconds of each load, and numbers of rounds. The result file has them as `q`."""

    sat: float = 2.5
    rate: float = 2.5
    bulk: float = 2.5
    conn: float = 2
    rounds: int = 6
    wanbulk: float = 4
    dns: int = 3
    etcd: int = 3
    # Long enough to include a snapshot of the control plane's state.
    writes: int = 15
    edge: float = 4
    reps: int = 3
    failreps: int = 1


QUICK = Effort(sat=1, rate=2, bulk=1, conn=1, rounds=4, wanbulk=2, dns=1, etcd=1, writes=2, edge=1)


@dataclass(frozen=True)
class Options:
    out: Path
    cases: list[str]
    effort: Effort
    one_hop: list[Peer]
    two_hops: list[Peer]
    # By the kernel's congestion control.
    wan: dict[str, list[Peer]]
    failover: list[Peer]
    # Servers that are running already, by name.
    running_proxies: dict[str, Target]
    running_dns: dict[str, str]
    running_watch: dict[str, str]


def _names(text: str) -> list[str]:
    return [name for name in text.split(",") if name]


def _named(text: str) -> tuple[str, str]:
    name, _, value = text.partition("=")
    if not name or not value:
        raise argparse.ArgumentTypeError(f"expected NAME=VALUE, not {text!r}")
    return name, value


def _extra(text: str) -> Peer:
    name, value = _named(text)
    launcher, _, variant = value.partition(":")
    if not Path(launcher).is_file():
        raise argparse.ArgumentTypeError(f"no launcher at {launcher}")
    return Peer(name, Path(launcher).absolute(), variant or "default")


def _running_proxy(text: str) -> tuple[str, Target]:
    name, value = _named(text)
    address, *pids = value.split(",")
    return name, Target(address, [int(pid) for pid in pids])


def _parser(cases: Collection[str]) -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(description="Measures proxies, DNS servers and etcd in turn.")
    add = parser.add_argument
    add("--out", type=Path, required=True, help="the result file, JSON")
    add("--cases", type=_names, default=",".join(cases), help="default: %(default)s")
    add("--peers", type=_names, default="", help="built-in proxies to measure; default: all")
    add("--reps", type=int, default=3, help="repetitions; default: %(default)s")
    add("--quick", action="store_true", help="shorter loads")
    both = "nginx-stream,haproxy-h2,envoy-connect"
    for option, case, default in (
        ("--wan", "wan-cubic", f"{both},envoy-h3,caddy-h3"),
        ("--wan-bbr", "wan-bbr", both),
    ):
        add(option, type=_names, default=default, help=f"peers of {case}; default: %(default)s")
    for option, kind, form, meaning in (
        ("--extra", _extra, "NAME=LAUNCHER[:VARIANT]", "a further proxy"),
        ("--transparent", str, "NAME", "this further proxy captures connections to the origin"),
        ("--onehop-at", _running_proxy, "NAME=IP:PORT[,PID...]", "a running proxy"),
        ("--dns-extra", _named, "NAME=IP:PORT", "a running DNS server"),
        ("--watch-extra", _named, "NAME=IP:PORT,WATCH,HEX,PUT,HEX", "a running gRPC server"),
    ):
        add(option, type=kind, action="append", default=[], metavar=form, help=meaning)
    return parser


def parse(cases: Collection[str]) -> Options:
    parser = _parser(cases)
    given = parser.parse_args()
    extras = [peer._replace(transparent=peer.name in given.transparent) for peer in given.extra]
    further = [peer.name for peer in extras]
    proxies = [peer.name for peer in (*peers.ONE_HOP, *peers.TWO_HOPS)] + further
    for option, names, known in (
        ("--cases", given.cases, cases),
        ("--peers", given.peers, proxies),
        ("--transparent", given.transparent, further),
    ):
        if unknown := set(names) - set(known):
            parser.error(f"{option}: unknown {', '.join(unknown)}; known: {', '.join(known)}")

    def chosen(built_in: list[Peer], among: Collection[str] = proxies) -> list[Peer]:
        names = set(given.peers or proxies) & set(among) - set(further)
        return [peer for peer in built_in if peer.name in names] + extras

    return Options(
        out=given.out,
        cases=given.cases,
        effort=replace(QUICK if given.quick else Effort(), reps=given.reps),
        one_hop=[peer for peer in chosen(peers.ONE_HOP) if not peer.transparent],
        two_hops=chosen(peers.TWO_HOPS),
        wan={
            "cubic": chosen(peers.TWO_HOPS, given.wan),
            "bbr": chosen(peers.TWO_HOPS, given.wan_bbr),
        },
        failover=[peer for peer in chosen(peers.FAILOVER) if not peer.transparent],
        running_proxies=dict(given.onehop_at),
        running_dns=dict(given.dns_extra),
        running_watch=dict(given.watch_extra),
    )
