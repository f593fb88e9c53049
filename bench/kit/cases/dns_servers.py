"""Configures six DNS servers with one thread and the same 1,000 names."""

from pathlib import Path

PORT = 15300
ADDRESSES = {
    f"svc-{n}.ns-{n % 20}.mesh.test": f"240.0.{n // 250}.{n % 250 + 1}" for n in range(1000)
}

ZONE = """\
$TTL 30
@ IN SOA ns.mesh.test. h.mesh.test. 1 3600 600 86400 30
@ IN NS ns.mesh.test.
ns IN A 127.0.0.1
{records}"""

UNBOUND = """\
server:
 username: ""
 chroot: ""
 directory: "{directory}"
 pidfile: ""
 use-syslog: no
 interface: 127.0.0.1@{port}
 num-threads: 1
 do-daemonize: no
 local-zone: mesh.test. static
{local_data}remote-control:
 control-enable: no
"""

BIND = """\
options {{
  directory "{directory}"; pid-file none; listen-on port {port} {{ 127.0.0.1; }};
  listen-on-v6 {{ none; }}; recursion no; session-keyfile none;
}};
controls {{ }};
zone "mesh.test" {{ type primary; file "mesh.zone"; }};
"""

KNOT = """\
server:
    rundir: {directory}/knot-run
    listen: 127.0.0.1@{port}
    udp-workers: 1
    tcp-workers: 1
    background-workers: 1
database:
    storage: {directory}/knot-data
log:
  - target: stderr
    any: error
zone:
  - domain: mesh.test
    storage: {directory}
    file: mesh.zone
    zonefile-sync: -1
    journal-content: none
"""

NSD = """\
server:
  ip-address: 127.0.0.1@{port}
  server-count: 1
  username: ""
  zonesdir: "{directory}"
  pidfile: ""
  xfrdfile: "{directory}/nsd-transfers"
  zonelistfile: "{directory}/nsd-zones"
  database: ""
  cookie-secret-file: ""
remote-control:
  control-enable: no
zone:
  name: mesh.test
  zonefile: mesh.zone
"""


def configure(directory: Path) -> dict[str, list[object]]:
    """Writes the servers' files and returns their commands."""
    for name in ("knot-run", "knot-data", "pdns"):
        (directory / name).mkdir(parents=True, exist_ok=True)

    def each_name(line: str) -> str:
        return "".join(line.format(name=name, ip=ip) for name, ip in ADDRESSES.items())

    def write(name: str, template: str, **values: str) -> Path:
        (directory / name).write_text(template.format(directory=directory, port=PORT, **values))
        return directory / name

    hosts = write("hosts", each_name("{ip} {name}\n"))
    write("mesh.zone", ZONE, records=each_name("{name}. IN A {ip}\n"))
    local_data = each_name(' local-data: "{name}. 30 IN A {ip}"\n')
    return {
        "unbound": ["unbound", "-d", "-c", write("unbound.conf", UNBOUND, local_data=local_data)],
        "dnsmasq": [
            *("dnsmasq", "-k", "-C", "/dev/null", "-p", PORT, "-a", "127.0.0.1", "-z", "-h"),
            *("-H", hosts, "-R", "-u", "root", "--pid-file=", "--local=/mesh.test/"),
        ],
        "bind9": ["named", "-f", "-4", "-n", 1, "-u", "root", "-c", write("named.conf", BIND)],
        "pdns-recursor": [
            *("pdns_recursor", f"--config-dir={directory}/pdns", f"--socket-dir={directory}/pdns"),
            *("--daemon=no", "--local-address=127.0.0.1", f"--local-port={PORT}", "--threads=1"),
            *("--export-etc-hosts=yes", f"--etc-hosts-file={hosts}", "--quiet=yes"),
            *("--loglevel=0", "--disable-syslog=yes", "--write-pid=no"),
        ],
        "knot": ["knotd", "-c", write("knot.conf", KNOT)],
        "nsd": ["nsd", "-d", "-c", write("nsd.conf", NSD)],
    }
