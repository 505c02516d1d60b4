#!/usr/bin/env python3
"""Sends generated requests and responses through nginx, Traefik and Keelson's ingress, in a new network namespace.

What both peers pass, Keelson must pass. Where they deliver the same meaning, so must Keelson."""

import contextlib
import os
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

TESTS = Path(__file__).resolve().parents[2]
sys.path += [str(TESTS / folder) for folder in ("compare", "lib", "cluster/ingress")]
import host_node  # noqa: E402
import peers  # noqa: E402
from bed import NODE, Bed, becomes  # noqa: E402
from cases import HTTP2_HOST, Case, Choices, generate  # noqa: E402
from report import Report, argument_parser, peer  # noqa: E402
from shrink import shrink_list  # noqa: E402
from traffic import Traffic  # noqa: E402

KEELSON_PORTS = (80, 443)
THREADS = 8


def start(stack: contextlib.ExitStack) -> Traffic:
    programs = {peer("nginx", "Debian's nginx"): peers.nginx, peer("traefik", "a release of Traefik 3"): peers.traefik}
    bed = Bed()
    stack.callback(bed.stop)
    bed.start()
    traffic, pem = Traffic(NODE), bed.certificate("peers", "DNS:app.test")
    bed.service("http1", traffic.http1_port)
    bed.service("http2", traffic.http2_port, appProtocol="kubernetes.io/h2c")
    bed.ingress("http1", "Prefix / http1", host="", tls=[{"secretName": "peers"}], nginx={"ssl-redirect": "false"})
    bed.ingress("http2", "Prefix / http2", host=HTTP2_HOST.decode())
    directory = Path(stack.enter_context(tempfile.TemporaryDirectory()))
    for program, configure in programs.items():
        stack.callback(stack.enter_context(subprocess.Popen([program, *configure(directory, pem, traffic)])).terminate)
    for ports in peers.NGINX_PORTS, peers.TRAEFIK_PORTS, KEELSON_PORTS:
        becomes(lambda: traffic.play(Case([]), ports)["result"], "passed")
        becomes(lambda: bool(traffic.play(Case([("client", "h2"), ("backend", "h2"), ("response.trailers", "one")]), ports).get("response trailers")))
    return traffic


def differences(traffic: Traffic, choices: Choices) -> dict[str, str] | None:
    """By aspect. None: a peer does not pass the case."""
    case = Case(choices)
    nginx = traffic.play(case, peers.NGINX_PORTS)
    if nginx["result"] != "passed" or (traefik := traffic.play(case, peers.TRAEFIK_PORTS))["result"] != "passed":
        return None
    if case.interim:  # after a 1xx, nginx 1.22 relays the final response without reading it
        parsed = traffic.play(Case([choice for choice in choices if choice[0] != "interim"]), peers.NGINX_PORTS)
        if parsed["result"] != "passed":
            return None
        nginx |= {aspect: parsed[aspect] for aspect in ("response headers", "response trailers")}
    return {aspect: f"{ours!r:.100}, not {nginx[aspect]!r:.100}"
            for aspect, ours in traffic.play(case, KEELSON_PORTS).items() if ours != nginx[aspect] == traefik[aspect]}


def compare(traffic: Traffic, report: Report, seed: int) -> None:
    choices = generate(seed)
    found = differences(traffic, choices)
    report.count(found is not None)
    for aspect, text in (found or {}).items():
        needed = shrink_list(choices, lambda fewer: (differences(traffic, fewer) or {}).get(aspect) == text)
        report.difference(seed, f"{' '.join(map('='.join, needed))}: {aspect} {text}")


def main() -> None:
    options = argument_parser(__doc__, 5000).parse_args()
    if os.geteuid():
        sys.exit("the comparison starts a node: run it as root")
    host_node.enter_namespace()
    for name in [name for name in os.environ if name.lower().endswith("_proxy")]:
        del os.environ[name]
    report = Report("proxy", f"cases compared from seed {options.seed}")
    with contextlib.ExitStack() as stack:
        traffic = start(stack)
        with ThreadPoolExecutor(THREADS) as pool:
            list(pool.map(lambda seed: compare(traffic, report, seed), range(options.seed, options.seed + options.count)))
    print(f"{options.count - report.compared:8} skipped: nginx or Traefik does not pass them")
    report.finish()


if __name__ == "__main__":
    main()
