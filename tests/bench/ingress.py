#!/usr/bin/env python3
"""The role ingress beside the last release, nginx and HAProxy: one thread each, the same 300 routes, headers, cipher
and backend, no access log. They have one core, client and backend another.
Turns alternate, and the median counts. Needs root; words choose among the loads."""

import os
import pathlib
import re
import shutil
import statistics
import subprocess
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "cluster", "ingress"))
from bed import NODE, Bed, becomes, who  # noqa: E402
from hosts import die_with_parent, enter_namespace  # noqa: E402
from network_namespace import Space  # noqa: E402
from released_build import LAST_RELEASE, last_release_build  # noqa: E402

HOSTS = [f"h{i}.test" for i in range(100)]
PATHS = ("/api", "/static", "/")
HOST, BACKEND, ROUNDS, SECONDS = HOSTS[50], 9000, int(os.environ.get("RUNS", "5")), 2
PORTS = {"Keelson": (80, 443), LAST_RELEASE: (80, 443), "nginx": (8080, 8443), "HAProxy": (9080, 9443)}
CORES = sorted(os.sched_getaffinity(0))
CIPHER = "TLS_AES_128_GCM_SHA256"
LOADS: dict[str, tuple[str, str, list[str]]] = {
         "HTTP/1.1": ("http", "/api/x", []), "HTTP/1.1, 100 KB": ("http", "/static/big", []),
         "a connection each": ("http", "/api/x", ["-H", "Connection: close"]), "TLS": ("https", "/api/x", []),
         "HTTP/2 over TLS": ("https", "/api/x", ["-m8"]), "a full handshake each": ("https", "/api/x", ["-n300", "-c300"])}


def start(c: Bed, name: str, text: str, *words: str) -> int:
    path = pathlib.Path(c.data, name)
    path.write_text(text)
    return subprocess.Popen([*words, str(path)], preexec_fn=die_with_parent, start_new_session=True).pid


def nginx(c: Bed, name: str, text: str) -> int:
    temporary = "".join(f"{kind}_temp_path {c.data}/tmp;" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
    return start(c, name, f"""daemon off; master_process off; pid {c.data}/{name}.pid; events {{ worker_connections 1000; }}
        http {{ {temporary} access_log off; keepalive_requests 100000000; {text} }}""", "nginx", "-e", "stderr", "-c")


def start_nginx(c: Bed, pem: str) -> int:
    locations = "".join(f"location {path} {{ proxy_pass http://web; }}" for path in PATHS)
    return nginx(c, "nginx", f"""upstream web {{ server {NODE}:{BACKEND}; keepalive 320; keepalive_requests 100000000; }}
        ssl_certificate {pem}; ssl_certificate_key {pem}; ssl_protocols TLSv1.3; ssl_conf_command Ciphersuites {CIPHER};
        proxy_http_version 1.1; proxy_buffer_size 16k; proxy_buffers 8 16k; proxy_max_temp_file_size 0;
        proxy_set_header Connection ""; proxy_set_header Host $http_host;
        proxy_set_header X-Forwarded-For $remote_addr; proxy_set_header X-Real-IP $remote_addr; proxy_set_header X-Forwarded-Proto $scheme;
        proxy_set_header X-Forwarded-Host $http_host; proxy_set_header X-Forwarded-Port $server_port;"""
                 + "".join(f"server {{ listen 8080; listen 8443 ssl http2; server_name {host}; {locations} }}\n" for host in HOSTS))


def start_haproxy(c: Bed, pem: str) -> int:
    pathlib.Path(c.data, "map").write_text("".join(f"{host}{path} web\n" for host in HOSTS for path in PATHS))
    return start(c, "haproxy", f"""global
        nbthread 1
        maxconn 1000
        ssl-default-bind-ciphersuites {CIPHER}
    defaults
        mode http
        timeout connect 5s
        timeout client 60s
        timeout server 60s
    frontend in
        bind :9080
        bind :9443 ssl crt {pem} alpn h2,http/1.1
        option forwardfor
        http-request set-header X-Real-IP %[src]
        http-request set-header X-Forwarded-Proto %[ssl_fc,iif(https,http)]
        http-request set-header X-Forwarded-Host %[hdr(host)]
        http-request set-header X-Forwarded-Port %[dst_port]
        use_backend %[base,map_beg({c.data}/map)]
    backend web
        http-reuse always
        server one {NODE}:{BACKEND}\n""", "haproxy", "-db", "-f")


def start_node(c: Bed) -> str:
    """With its backend and routes. Returns the certificate's path."""
    c.start()
    pem = c.certificate("all", "DNS:*.test")
    pathlib.Path(c.data, "big").write_bytes(bytes(100000))
    nginx(c, "backend", f"server {{ listen {BACKEND}; location / {{ return 200 {'x' * 100}; }} location /static/ {{ alias {c.data}/; }} }}")
    c.service("web", BACKEND)
    c.configure(access_log="false")
    for host in HOSTS:
        c.ingress(host, *(f"Prefix {path} web" for path in PATHS), tls=[{"secretName": "all"}], nginx={"ssl-redirect": "false"})
    becomes(lambda: {who(host) for host in HOSTS}, {200})
    return pem


def set_up(c: Bed, released: Bed, spaces: dict[str, Space]) -> dict[str, int]:
    os.sched_setaffinity(0, CORES[:1])
    with spaces[LAST_RELEASE]:
        start_node(released)
    pem = start_node(c)
    pids = {"Keelson": c.roles()["ingress"], LAST_RELEASE: released.roles()["ingress"],
            "nginx": start_nginx(c, pem), "HAProxy": start_haproxy(c, pem)}
    becomes(lambda: {who(host, port=port) for host in HOSTS for port, _ in PORTS.values()}, {200})
    for pid in pids.values():
        os.sched_setaffinity(pid, CORES[-1:])
    return pids


def wrk(url: str, words: list[str]) -> tuple[int, float, float]:
    """Requests, how many a second, and the 99th percentile in ms."""
    out = subprocess.check_output(["wrk", "-t1", "-c64", f"-d{SECONDS}", "--latency", "-H", f"Host: {HOST}", *words, url], text=True)
    m = re.search(r"99% +([\d.]+)(\w+)\s+(\d+) requests in.*\nRequests/sec: +([\d.]+)", out)
    if not m:  # errors would stand between
        raise RuntimeError(out)
    return int(m[3]), float(m[4]), float(m[1]) * {"us": 0.001, "ms": 1, "s": 1000}[m[2]]


def h2load(c: Bed, url: str, words: list[str]) -> tuple[int, float, float]:
    log = pathlib.Path(c.data, "requests")
    log.write_text("")
    lasting = ["-c8", f"-D{SECONDS}"] if "-m8" in words else []
    out = subprocess.check_output(["h2load", *lasting, *words, f"--log-file={log}", "-H", f":authority: {HOST}", url], text=True)
    m = re.search(r"([\d.]+) req/s.* (\d+) succeeded, 0 failed", out, re.S)
    if not m:
        raise RuntimeError(out)
    return int(m[2]), float(m[1]), statistics.quantiles(map(int, log.read_text().split()[2::3]), n=100)[98] / 1000


def turn(c: Bed, space: Space, pid: int, ports: tuple[int, int], load: str) -> tuple[float, float, float]:
    def cpu_s() -> float:
        return int(pathlib.Path(f"/proc/{pid}/schedstat").read_text().split()[0]) / 1e9
    scheme, path, words = LOADS[load]
    url, before = f"{scheme}://{NODE}:{ports[scheme == 'https']}{path}", cpu_s()
    with space:
        count, rate, p99 = h2load(c, url, words) if scheme == "https" and words else wrk(url, words)
    return count / (cpu_s() - before), rate, p99


def row(*cells: str) -> None:
    print("| " + " | ".join(cells) + " |", flush=True)


def memory_row(what: str, field: str, pids: dict[str, int]) -> None:
    row(what, *(f"{int(pathlib.Path(f'/proc/{pid}/status').read_text().split(field)[1].split()[0]) / 1024:.1f} MB" for pid in pids.values()))


def main() -> None:
    release = last_release_build() / "keelson"
    enter_namespace()
    c, released = Bed(), Bed()
    os.unlink(released.binary)
    shutil.copy(release, released.binary)
    # Both nodes listen on the same ports, so the release has a network namespace of its own.
    spaces = dict.fromkeys(PORTS, Space(os.getpid())) | {LAST_RELEASE: Space()}
    try:
        pids = set_up(c, released, spaces)
        row("requests a CPU second (a second; p99)", *pids)
        row(*["---"] * (1 + len(pids)))
        memory_row("resident before the load", "VmRSS:", pids)
        for load in sys.argv[1:] or LOADS:
            rounds = [[turn(c, spaces[name], pid, PORTS[name], load) for name, pid in pids.items()] for _ in range(ROUNDS)]
            row(load, *("{:,.0f} ({:,.0f}; {:.1f} ms)".format(*map(statistics.median, zip(*turns))) for turns in zip(*rounds)))
        memory_row("resident at most", "VmHWM:", pids)
    finally:
        for name, bed in (("Keelson", c), (LAST_RELEASE, released)):
            with spaces[name]:
                bed.stop()
            shutil.rmtree(bed.data, ignore_errors=True)


main()
