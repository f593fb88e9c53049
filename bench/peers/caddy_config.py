"""Prints Caddy's configuration for the launcher's environment."""

import json
import os
from typing import Any

Json = dict[str, Any]


def apps(role: str, is_http3: bool, certs: str) -> Json:
    transport: Json = {"protocol": "http", "keep_alive": {"max_idle_conns_per_host": 256}}
    upstreams = [{"dial": os.environ["FB_UPSTREAM"]}]
    proxy = {"handler": "reverse_proxy", "upstreams": upstreams, "transport": transport}
    server: Json = {
        "listen": [os.environ["FB_LISTEN"]],
        "protocols": ["h1"],
        "automatic_https": {"disable": True},
        # With client certificates, Caddy would respond 421 because Host differs from the SNI.
        "strict_sni_host": False,
        "routes": [{"handle": [proxy]}],
    }
    result: Json = {"http": {"servers": {"s": server}}}
    if role == "gwa":
        transport["versions"] = ["3" if is_http3 else "2"]
        transport["tls"] = {
            "server_name": "gw-b.test",
            "root_ca_pem_files": [f"{certs}/ca.pem"],
            "client_certificate_file": f"{certs}/a.crt",
            "client_certificate_key_file": f"{certs}/a.key",
        }
    elif role == "gwb":
        authority = {"provider": "file", "pem_files": [f"{certs}/ca.pem"]}
        clients = {"mode": "require_and_verify", "ca": authority}
        policy = {"client_authentication": clients, "protocol_min": "tls1.3"}
        server["protocols"] = ["h3", "h2", "h1"] if is_http3 else ["h2", "h1"]
        server["tls_connection_policies"] = [policy]
        identity = {"certificate": f"{certs}/b.crt", "key": f"{certs}/b.key"}
        result["tls"] = {"certificates": {"load_files": [identity]}}
    return result


def main() -> None:
    is_http3 = os.environ.get("FB_VARIANT") == "h3"
    config = {
        "admin": {"disabled": True},
        "logging": {"logs": {"default": {"level": "ERROR"}}},
        "apps": apps(os.environ["FB_ROLE"], is_http3, os.environ["FB_CERTS"]),
    }
    print(json.dumps(config, indent=1))


if __name__ == "__main__":
    main()
