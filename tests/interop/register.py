"""Adds services with one endpoint to a registry file.

    register.py FILE ADDRESS NAME:PORT:PROTOCOL...
"""
import os
import sys

import yaml


def main() -> None:
    path, address, *services = sys.argv[1:]
    with open(path, encoding="utf-8") as file:
        registry = yaml.safe_load(file)
    for service in services:
        name, port, protocol = service.split(":")
        registry["services"].append({
            "namespace": "books",
            "name": name,
            "export": True,
            "ports": [{"name": protocol, "port": int(port), "protocol": protocol}],
            "endpoints": [{"address": address}],
        })
    with open(f"{path}.new", "w", encoding="utf-8") as file:
        yaml.safe_dump(registry, file)
    os.rename(f"{path}.new", path)


main()
