"""Whether each expression of dashboards finds series in a Prometheus; fails with those that do not.

    expressions.py URL DASHBOARD...
"""

import json
import sys
import urllib.parse
import urllib.request
from collections.abc import Iterator


def expressions(part: object) -> Iterator[str]:
    if isinstance(part, dict):
        if isinstance(part.get("expr"), str):
            yield part["expr"]
        for value in part.values():
            yield from expressions(value)
    elif isinstance(part, list):
        for value in part:
            yield from expressions(value)


def finds(server: str, expression: str) -> bool:
    text = expression.replace("$__rate_interval", "10s").replace("$service", "books/productpage")
    query = urllib.parse.urlencode({"query": text})
    with urllib.request.urlopen(f"{server}/api/v1/query?{query}", timeout=10) as answer:
        return bool(json.load(answer)["data"]["result"])


def main() -> None:
    server, *files = sys.argv[1:]
    asked = []
    for name in files:
        with open(name, encoding="utf-8") as file:
            asked += list(expressions(json.load(file)))
    lacking = [expression for expression in asked if not finds(server, expression)]
    print(f"{len(asked)} expressions, {len(lacking)} without series", *lacking, sep="\n  ")
    sys.exit(bool(lacking))


main()
