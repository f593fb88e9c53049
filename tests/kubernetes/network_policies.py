"""Turns the ingress rules of NetworkPolicies into nftables rules, as a network plugin would.

Reads `kubectl get namespaces,pods,networkpolicies --all-namespaces -o json`, and prints a table
for a node. It knows IPv4 and `matchLabels` only.
"""

import json
import sys
from collections.abc import Iterator
from typing import Any

Object = dict[str, Any]


def selects(selector: Object, item: Object) -> bool:
    assert "matchExpressions" not in selector
    labels = item["metadata"].get("labels", {})
    return all(labels.get(key) == it for key, it in selector.get("matchLabels", {}).items())


def sources(peer: Object, own: str, namespaces: list[Object], pods: list[Object]) -> list[str]:
    if "ipBlock" in peer:
        return [peer["ipBlock"]["cidr"]]
    names = [own]
    if (selector := peer.get("namespaceSelector")) is not None:
        names = [it["metadata"]["name"] for it in namespaces if selects(selector, it)]
    return [
        pod["status"]["podIP"]
        for pod in pods
        if pod["metadata"]["namespace"] in names and selects(peer.get("podSelector", {}), pod)
    ]


def port_matches(rule: Object, pod: Object) -> list[str]:
    declared = [port for it in pod["spec"]["containers"] for port in it.get("ports", [])]
    numbers = {port.get("name"): port["containerPort"] for port in declared}
    return [
        f"{it['protocol'].lower()} dport {numbers.get(it['port'], it['port'])}"
        + (f"-{it['endPort']}" if "endPort" in it else "")
        for it in rule.get("ports", [])
    ] or [""]


def rules(namespaces: list[Object], pods: list[Object], policies: list[Object]) -> Iterator[str]:
    pods = [it for it in pods if "podIP" in it["status"] and not it["spec"].get("hostNetwork")]
    for pod in pods:
        own, to = pod["metadata"]["namespace"], f"ip daddr {pod['status']['podIP']}"
        specs = [
            it["spec"]
            for it in policies
            if it["metadata"]["namespace"] == own
            and "Ingress" in it["spec"]["policyTypes"]
            and selects(it["spec"]["podSelector"], pod)
        ]
        for rule in (rule for spec in specs for rule in spec.get("ingress", [])):
            for peer in rule.get("from") or [{"ipBlock": {"cidr": "0.0.0.0/0"}}]:
                for source in sources(peer, own, namespaces, pods):
                    yield from (
                        f"{to} ip saddr {source} {it} accept" for it in port_matches(rule, pod)
                    )
        if specs:
            yield f"{to} drop"


def main() -> None:
    items = json.load(sys.stdin)["items"]
    kinds = ("Namespace", "Pod", "NetworkPolicy")
    print("add table ip policies; delete table ip policies")
    print("table ip policies { chain forward { type filter hook forward priority 0;")
    print("ct state established,related accept")
    print(*rules(*([it for it in items if it["kind"] == kind] for kind in kinds)), sep="\n")
    print("}\n}")


if __name__ == "__main__":
    main()
