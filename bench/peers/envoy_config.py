"""Prints Envoy's bootstrap configuration for the launcher's environment."""

import json
import os
from pathlib import Path
from typing import Any

Json = dict[str, Any]

ROLE, VARIANT = os.environ["FB_ROLE"], os.environ.get("FB_VARIANT", "h2")
BACKUP = os.environ.get("FB_UPSTREAM2")
FAILS_FAST = bool(BACKUP) and os.environ.get("FB_FAIL") == "fast"
TUNNEL_IS_HTTP = VARIANT not in ("tcp", "thrift")
# The endpoint of each host name.
SERVICES: dict[str, str] = {}
if services_file := os.environ.get("FB_SERVICES"):
    SERVICES = dict(map(str.split, Path(services_file).read_text().splitlines()))


def typed(kind: str, **fields: object) -> Json:
    return {"@type": f"type.googleapis.com/envoy.extensions.{kind}", **fields}


def extension(name: str, kind: str, /, **fields: object) -> Json:
    return {"name": name, "typed_config": typed(kind, **fields)}


def address(text: str, **fields: str) -> Json:
    host, port = text.rsplit(":", 1)
    return {"address": {"socket_address": {"address": host, "port_value": int(port), **fields}}}


def tls_context(own: str, other: str) -> Json:
    def file(name: str) -> Json:
        return {"filename": f"{os.environ['FB_CERTS']}/{name}"}

    identity = {"certificate_chain": file(f"{own}.crt"), "private_key": file(f"{own}.key")}
    uri = f"spiffe://cluster-{other}.test/ns/fed/sa/gateway"
    context: Json = {
        "tls_certificates": [identity],
        "validation_context": {
            "trusted_ca": file("ca.pem"),
            "match_typed_subject_alt_names": [{"san_type": "URI", "matcher": {"exact": uri}}],
        },
        "tls_params": {
            "tls_minimum_protocol_version": "TLSv1_3",
            "tls_maximum_protocol_version": "TLSv1_3",
        },
    }
    if TUNNEL_IS_HTTP:
        context["alpn_protocols"] = ["h3" if VARIANT == "h3" else "h2"]
    return context


def transport_socket(side: str, **context: object) -> Json:
    """`side` is Upstream or Downstream."""
    if VARIANT != "h3":
        return extension("tls", f"transport_sockets.tls.v3.{side}TlsContext", **context)
    kind = f"transport_sockets.quic.v3.Quic{side}Transport"
    return extension(
        "envoy.transport_sockets.quic", kind, **{f"{side.lower()}_tls_context": context}
    )


def wasm_filters() -> list[Json]:
    if not (module := os.environ.get("FB_FILTER")):
        return []
    vm = {"runtime": "envoy.wasm.runtime.v8", "code": {"local": {"filename": module}}}
    return [extension("wasm", "filters.http.wasm.v3.Wasm", config={"vm_config": vm})]


def jwt_filters() -> list[Json]:
    """Its cache holds as many verified tokens as Rialto's."""
    if not (keys := os.environ.get("FB_JWKS")):
        return []
    provider = {
        "issuer": "https://id.example",
        "audiences": ["bench"],
        "local_jwks": {"filename": keys},
        "forward": True,
        "jwt_cache_config": {"jwt_cache_size": 4000},
    }
    rules = [{"match": {"prefix": "/"}, "requires": {"provider_name": "id"}}]
    kind = "filters.http.jwt_authn.v3.JwtAuthentication"
    return [extension("jwt", kind, providers={"id": provider}, rules=rules)]


def virtual_host(domain: str, match: Json, cluster: str, action: Json) -> Json:
    routes = [{"match": match, "route": {"cluster": cluster, "timeout": "0s", **action}}]
    return {"name": domain, "domains": [domain], "routes": routes}


def http_filter(match: Json, action: Json, **fields: object) -> Json:
    hosts = [virtual_host("*", match, "u", action)]
    if SERVICES:
        prefix = {"prefix": "/api/"}
        hosts = [virtual_host(it, prefix, "u" if ROLE == "gwa" else it, action) for it in SERVICES]
        fields["access_log"] = [extension("log", "access_loggers.stream.v3.StdoutAccessLog")]
    router = extension("envoy.filters.http.router", "filters.http.router.v3.Router")
    return extension(
        "hcm",
        "filters.network.http_connection_manager.v3.HttpConnectionManager",
        stat_prefix="i",
        codec_type="HTTP3" if (ROLE, VARIANT) == ("gwb", "h3") else "AUTO",
        generate_request_id=bool(SERVICES) and ROLE == "edge",
        route_config={"virtual_hosts": hosts},
        http_filters=[*jwt_filters(), *wasm_filters(), router],
        **fields,
    )


def tcp_filter(**fields: object) -> Json:
    kind = "filters.network.tcp_proxy.v3.TcpProxy"
    return extension("tcp", kind, stat_prefix="i", cluster="u", **fields)


def thrift_filter() -> Json:
    """With `payload_passthrough`, Envoy saves the work of decoding the arguments."""
    wire = {"transport": "FRAMED", "protocol": "BINARY", "payload_passthrough": True}
    routes = {"routes": [{"match": {"method_name": ""}, "route": {"cluster": "u"}}]}
    kind = "filters.network.thrift_proxy.v3.ThriftProxy"
    return extension("thrift", kind, stat_prefix="i", route_config=routes, **wire)


def retries() -> Json:
    conditions = "connect-failure,refused-stream,reset-before-request,reset,5xx"
    policy: Json = {"retry_on": conditions, "num_retries": 2}
    if FAILS_FAST:
        other_host = extension("p", "retry.host.previous_hosts.v3.PreviousHostsPredicate")
        policy["num_retries"] = 3
        policy["host_selection_retry_max_attempts"] = "5"
        policy["retry_host_predicate"] = [other_host]
    return {"timeout": "15s", "retry_policy": policy}


def network_filter() -> Json:
    match ROLE, VARIANT:
        case "gwa" | "gwb", "tcp":
            return tcp_filter()
        case "gwa" | "gwb", "thrift":
            return thrift_filter()
        case "gwa", "connect":
            return tcp_filter(tunneling_config={"hostname": "origin.test:80"})
        case "gwb", "connect":
            return http_filter(
                {"connect_matcher": {}},
                {"upgrade_configs": [{"upgrade_type": "CONNECT", "connect_config": {}}]},
                upgrade_configs=[{"upgrade_type": "CONNECT"}],
                http2_protocol_options={"allow_connect": True},
            )
        case "edge", _:
            return http_filter({"prefix": "/"}, {}, use_remote_address=True)
        case _:
            return http_filter({"prefix": "/"}, retries() if BACKUP else {})


def listener() -> Json:
    chain: Json = {"filters": [network_filter()]}
    result = {"name": "l", **address(os.environ["FB_LISTEN"]), "filter_chains": [chain]}
    if ROLE == "edge":
        context = tls_context("b", "a") | {"alpn_protocols": ["h2", "http/1.1"]}
        del context["validation_context"]
        chain["transport_socket"] = transport_socket("Downstream", common_tls_context=context)
    if ROLE == "gwb":
        chain["transport_socket"] = transport_socket(
            "Downstream", common_tls_context=tls_context("b", "a"), require_client_certificate=True
        )
        if VARIANT == "h3":
            udp = {"quic_options": {}, "downstream_socket_config": {"prefer_gro": True}}
            result |= address(os.environ["FB_LISTEN"], protocol="UDP") | {
                "udp_listener_config": udp
            }
    return result


def fast_failure_detection() -> Json:
    # Without the codec of the upstream, every health check fails.
    request = {"path": "/1k", "codec_client_type": "HTTP3" if VARIANT == "h3" else "HTTP2"}
    health_check = {
        "timeout": "0.2s",
        "interval": "0.2s",
        "unhealthy_threshold": 1,
        "healthy_threshold": 1,
        "http_health_check": request,
    }
    return {
        "connect_timeout": "0.25s",
        "common_lb_config": {"healthy_panic_threshold": {"value": 0}},
        "health_checks": [health_check],
        "outlier_detection": {
            "consecutive_5xx": 2,
            "consecutive_local_origin_failure": 1,
            "split_external_local_origin_errors": True,
            "interval": "0.1s",
            "max_ejection_percent": 100,
        },
    }


def tunnel_protocol() -> Json:
    keepalive = {"connection_keepalive": {"interval": "0.2s", "timeout": "0.2s"}}
    options = keepalive if FAILS_FAST and VARIANT == "h2" else {}
    version = "http3" if VARIANT == "h3" else "http2"
    kind = "upstreams.http.v3.HttpProtocolOptions"
    config = typed(kind, explicit_http_config={f"{version}_protocol_options": options})
    return {f"envoy.extensions.{kind}": config}


def cluster(name: str, upstream: str) -> Json:
    endpoints: list[Json] = [{"lb_endpoints": [{"endpoint": address(upstream)}]}]
    limits = dict.fromkeys(("max_connections", "max_pending_requests", "max_requests"), 20000)
    result: Json = {
        "name": name,
        "type": "STATIC",
        "connect_timeout": "5s",
        "load_assignment": {"cluster_name": name, "endpoints": endpoints},
        "circuit_breakers": {"thresholds": [limits]},
    }
    if BACKUP:
        priority = 0 if FAILS_FAST else 1
        endpoints.append({"priority": priority, "lb_endpoints": [{"endpoint": address(BACKUP)}]})
        result |= fast_failure_detection() if FAILS_FAST else {"outlier_detection": {}}
    if ROLE == "gwa":
        result["transport_socket"] = transport_socket(
            "Upstream", common_tls_context=tls_context("a", "b"), sni="gw-b.test"
        )
        if TUNNEL_IS_HTTP:
            result["typed_extension_protocol_options"] = tunnel_protocol()
    return result


def main() -> None:
    upstreams = SERVICES if SERVICES and ROLE != "gwa" else {"u": os.environ["FB_UPSTREAM"]}
    clusters = [cluster(name, upstream) for name, upstream in upstreams.items()]
    resources = {"listeners": [listener()], "clusters": clusters}
    bootstrap = {"static_resources": resources, "node": {"id": "n", "cluster": "c"}}
    print(json.dumps(bootstrap, indent=1))


if __name__ == "__main__":
    main()
