"""What the gateways talk to: an HTTP server, a UDP echo server and a link that loses packets."""

import random
import selectors
import socket
import subprocess
import threading

from kit.federation import Servers

HOST = "127.77.0.1"
PORTS = {"tcp": 18001, "http": 18002, "http2": 18003, "grpc": 18004, "udp": 18005}
DOWNLOAD_BYTES = 8 << 20
DATAGRAM_BYTES_MAX = 65535
LOSS = 0.003

Address = tuple[str, int]


def start(servers: Servers) -> None:
    directory = servers.directory
    (directory / "download").write_bytes(bytes(DOWNLOAD_BYTES))
    buffers = ("client_body", "proxy", "fastcgi", "uwsgi", "scgi")
    config = directory / "nginx.conf"
    config.write_text(f"""
        daemon off; master_process off; pid nginx.pid;
        events {{}}
        http {{
          access_log off; keepalive_requests 100000000;
          {" ".join(f"{name}_temp_path {name};" for name in buffers)}
          server {{
            listen {HOST}:{PORTS["tcp"]}; listen {HOST}:{PORTS["http"]};
            listen {HOST}:{PORTS["http2"]} http2; listen {HOST}:{PORTS["grpc"]} http2;
            location / {{ return 200 {"x" * 700}; }}
            location /trailers {{ add_trailer grpc-status 0; return 200 {"x" * 300}; }}
            location /download {{ root .; }}
          }}
        }}""")
    nginx = subprocess.Popen(["nginx", "-e", "stderr", "-p", directory, "-c", config])
    servers.enter_context(nginx)
    servers.callback(nginx.terminate)
    threading.Thread(target=_echo, args=[_bind((HOST, PORTS["udp"]))], daemon=True).start()


def start_lossy_link(listen: Address, destination: Address) -> None:
    threading.Thread(target=_forward, args=[_bind(listen), destination], daemon=True).start()


def _bind(address: Address) -> socket.socket:
    bound = socket.socket(type=socket.SOCK_DGRAM)
    bound.bind(address)
    return bound


def _echo(server: socket.socket) -> None:
    while True:
        server.sendto(*server.recvfrom(DATAGRAM_BYTES_MAX))


def _forward(listener: socket.socket, destination: Address) -> None:
    """Works like a NAT: each client gets its own socket towards the destination."""
    outbound: dict[Address, socket.socket] = {}
    selector = selectors.DefaultSelector()
    selector.register(listener, selectors.EVENT_READ)
    while True:
        for ready, _ in selector.select():
            client = ready.data
            packet, source = outbound.get(client, listener).recvfrom(DATAGRAM_BYTES_MAX)
            if random.random() < LOSS:
                continue
            if client:
                listener.sendto(packet, client)
                continue
            if source not in outbound:
                outbound[source] = _bind((HOST, 0))
                selector.register(outbound[source], selectors.EVENT_READ, source)
            outbound[source].sendto(packet, destination)
