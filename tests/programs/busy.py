"""An overloaded service: busy.py HOST PORT

It serves four requests at a time, each in 40 ms, and reports the last second's utilization to
health checks, of which several can arrive within milliseconds.
"""

import http.server
import sys
import threading
import time

room = threading.Semaphore(4)
# When each request ended, and how long it took.
worked: list[tuple[float, float]] = []


class Busy(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_GET(self) -> None:
        self.send_response(200)
        if self.path == "/health":
            since = time.monotonic() - 1
            load = sum(took for ended, took in worked[-200:] if ended > since) / 4
            self.send_header("endpoint-load-metrics", f"TEXT cpu_utilization={load:.2f}")
        else:
            with room:
                began = time.monotonic()
                time.sleep(0.04)
                ended = time.monotonic()
                worked.append((ended, ended - began))
        self.send_header("content-length", "2")
        self.end_headers()
        self.wfile.write(b"{}")

    def log_message(self, *_: object) -> None:
        pass


class Server(http.server.ThreadingHTTPServer):
    request_queue_size = 1024


Server((sys.argv[1], int(sys.argv[2])), Busy).serve_forever()
