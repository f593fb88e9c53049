"""Reads and writes nodes of the ZooKeeper at SERVER as the user `fleet:p-1`.

SERVER tree                  prints each node's path and the transaction that last changed it
SERVER protect PATH          creates a node to which only that user has access
SERVER create PATH DATA      with its ancestors, and with the ACL of /services
SERVER delete PATH
"""

import json
import sys

from kazoo.client import KazooClient  # type: ignore[import-untyped]
from kazoo.security import make_digest_acl  # type: ignore[import-untyped]


def tree(client: KazooClient, path: str) -> dict[str, int]:
    children, stat = client.get_children(path, include_data=True)
    nodes = {path: stat.mzxid}
    for child in children:
        nodes |= tree(client, f"{path}/{child}")
    return nodes


def main(server: str, command: str, path: str = "", data: str = "") -> None:
    client = KazooClient(server, auth_data=[("digest", "fleet:p-1")])
    client.start(30)
    if command == "tree":
        print(json.dumps(tree(client, "/services") | tree(client, "/dubbo")))
    elif command == "protect":
        client.create(path, acl=[make_digest_acl("fleet", "p-1", all=True)])
    elif command == "create":
        client.create(path, data.encode(), client.get_acls("/services")[0], makepath=True)
    else:
        client.delete(path)
    client.stop()


if __name__ == "__main__":
    main(*sys.argv[1:])
