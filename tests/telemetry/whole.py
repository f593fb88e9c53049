"""Whether a trace, as Jaeger's API gives it, goes from gateway to gateway; prints it as a tree."""

import json
import sys

trace = json.load(sys.stdin)["data"][0]
clusters = {
    name: next(tag["value"] for tag in process["tags"] if tag["key"] == "rialto.cluster")
    for name, process in trace["processes"].items()
}
spans = {span["spanID"]: span for span in trace["spans"]}
children, roots = {}, []
for span in sorted(trace["spans"], key=lambda span: span["startTime"]):
    span["tags"] = {tag["key"]: tag["value"] for tag in span["tags"]}
    parent = next((it["spanID"] for it in span["references"] if it["refType"] == "CHILD_OF"), None)
    (children.setdefault(parent, []) if parent in spans else roots).append(span)


def show(span, depth):
    tags, cluster = span["tags"], clusters[span["processID"]]
    to = tags.get("rialto.destination.cluster", "-")
    kind = tags["span.kind"] + " " + tags.get("rialto.side", "attempt")
    what = tags.get("rialto.service", "")
    print(f"{'  ' * depth}{cluster}: {kind} {span['operationName']} {what} -> {to}"
          f" {span['duration'] / 1000:.1f} ms")
    if "rialto.decision" in tags:
        print(f"{'  ' * depth}  because: {tags['rialto.decision']}")
    for child in children.get(span["spanID"], []):
        show(child, depth + 1)


for root in roots:
    show(root, 0)


def is_whole(near):
    """A request, an attempt at it in another cluster, and the request as it arrived there."""
    return any(
        clusters[far["processID"]] != clusters[near["processID"]]
        for attempt in children.get(near["spanID"], [])
        for far in children.get(attempt["spanID"], [])
        if far["tags"].get("rialto.side") == "far"
    )


sys.exit(0 if any(is_whole(span) for span in trace["spans"]) else 1)
