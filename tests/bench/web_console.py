#!/usr/bin/env python3
"""The web console's size, first view, long list and idle memory, as tab-separated rows. A row beyond its limit fails
the run. BASELINE names a binary without the console to compare the memory with; by default this one is compared with
itself, with the console and the history turned off. The first view is compared with that of the last release, which is
built unless LAST_RELEASE_BUILD names it. With words, only those parts run: size, overview, list, memory. Needs root."""

import contextlib
import gzip
import http.client
import json
import os
import shutil
import ssl
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from typing import Iterator

import host

sys.path[:0] = [os.path.join(host.TOP, "tests", name) for name in ("lib", "cluster/ui")]
import hosts  # noqa: E402
from control import certificates, expect  # noqa: E402
from page import Page  # noqa: E402
from released_build import LAST_RELEASE, last_release_build  # noqa: E402
from waiting import retry  # noqa: E402

RUNS, PAIRS, PODS, IDLE_SECONDS = 15, 40, 10_000, 130
Row = tuple[str, float, str, float | None]  # what, value, unit, limit

# Resolves with the time since the navigation began, when the page has all its data and is painted.
COMPLETE = """window.complete = new Promise(done => new MutationObserver((_, observer) => {
    if (!document.querySelector('.shell h1') || document.querySelector('[aria-busy=true]')) return;
    observer.disconnect();
    requestAnimationFrame(() => setTimeout(() => done(performance.now())));
}).observe(document, {subtree: true, childList: true, attributes: true}))"""
UNTIL_PAINTED = """const began = performance.now(); %s;
    return new Promise(done => requestAnimationFrame(() => setTimeout(() => done(performance.now() - began))))"""
CLICK = "[...document.querySelectorAll('button')].find(b => b.textContent === '%s').click()"
TYPE = "const e = document.querySelector('[type=search]'); e.value = 'web-' + arguments[0]; e.dispatchEvent(new Event('input'))"
# Changes 50 pods a second for five seconds.
CHURN = """return (async () => {
    let longest = 0, last = performance.now();
    const timer = setInterval(() => { longest = Math.max(longest, performance.now() - last); last = performance.now() }, 4);
    const headers = {Authorization: 'Bearer ' + sessionStorage['keelson.token'], 'Content-Type': 'application/merge-patch+json'};
    for (let n = 0; n < 250; n++) {
        const [response] = await Promise.all([
            fetch(`/api/v1/namespaces/default/pods/web-${n}`, {method: 'PATCH', headers, body: '{"metadata":{"labels":{"a":"b"}}}'}),
            new Promise(done => setTimeout(done, 20))]);
        if (!response.ok) throw new Error(await response.text());
    }
    clearInterval(timer);
    return longest })()"""


def size_rows() -> Iterator[Row]:
    with tempfile.TemporaryDirectory() as directory:
        subprocess.run([os.path.join(host.TOP, "image/toolchain/ui"), "bundle", directory], check=True)
        yield "all files, compressed", sum(len(gzip.compress(p.read_bytes(), 9)) for p in Path(directory).iterdir()) / 1000, "KB", 350


def load_ms(page: Page, url: str) -> float:
    page.driver.get("about:blank")
    page.driver.execute_cdp_cmd("Network.clearBrowserCache", {})
    time.sleep(0.5)
    page.driver.get(url)
    return float(page.run("return complete"))


def start(stack: contextlib.ExitStack, name: str, program: str = host.KEELSON) -> host.ControlPlane:
    server = host.ControlPlane(name, program=program)
    stack.callback(server.stop)
    return server


def new_page(stack: contextlib.ExitStack) -> Page:
    page = Page()
    stack.callback(page.close)
    page.driver.execute_cdp_cmd("Page.addScriptToEvaluateOnNewDocument", {"source": COMPLETE})
    time.sleep(3)  # for Chromium's own start
    return page


def log_in(page: Page, server: host.ControlPlane) -> tuple[str, float]:
    """The console's address, and the time until its overview was complete."""
    link = subprocess.check_output([server.program, "ui", "--kubeconfig", server.kubeconfig], text=True).strip()
    page.driver.get(link)
    return link.partition("#")[0], page.run("return complete")


def overview_rows(released: str) -> Iterator[Row]:
    """The two take turns, and each goes first in half of the pairs, so that both meet the same load of the machine."""
    with contextlib.ExitStack() as stack:
        servers = start(stack, "console"), start(stack, "console-released", released)
        page = new_page(stack)
        (new, first_ms), (old, _) = (log_in(page, server) for server in servers)
        yield "login link to complete overview, in a new browser, once", first_ms, "ms", None
        pairs = [{url: load_ms(page, url) for url in ((new, old) if n % 2 else (old, new))} for n in range(PAIRS)]
        yield "complete overview, empty cache", statistics.median(pair[new] for pair in pairs), "ms", 300
        yield f"the same in {LAST_RELEASE}", statistics.median(pair[old] for pair in pairs), "ms", None
        yield f"slower than {LAST_RELEASE}, median of {PAIRS} pairs", statistics.median(pair[new] - pair[old] for pair in pairs), "ms", 0


def create_pods(server: host.ControlPlane) -> None:
    """No scheduler takes them, so they cause no events."""
    crt, key, ca = certificates(server.kubeconfig, server.dir)
    context = ssl.create_default_context(cafile=ca)
    context.load_cert_chain(crt, key)
    api = http.client.HTTPSConnection("127.0.0.1", server.port, context=context)
    container = {"name": "web", "image": "demo/web:1", "env": [{"name": f"SETTING_{n}", "value": "x" * 20} for n in range(10)]}
    for n in range(PODS):
        pod = {"metadata": {"name": f"web-{n}"}, "spec": {"schedulerName": "none", "containers": [container]}}
        api.request("POST", "/api/v1/namespaces/default/pods", json.dumps(pod), {"Content-Type": "application/json"})
        response = api.getresponse()
        expect(response.status == 201, response.read())


def list_rows() -> Iterator[Row]:
    with contextlib.ExitStack() as stack:
        server, page = start(stack, "console"), new_page(stack)
        root, _ = log_in(page, server)
        page.driver.get("about:blank")
        create_pods(server)
        yield f"{PODS:,} pods: load all", statistics.median(load_ms(page, root + "#/pods") for _ in range(3)), "ms", None
        page.shows(f"of {PODS}")
        for what, action in (("sort", CLICK % "Name"), ("next page", CLICK % "Next"), ("filter", TYPE)):
            yield f"{PODS:,} pods: {what}", statistics.median(page.run(UNTIL_PAINTED % action, n + 1) for n in range(RUNS)), "ms", 100
        page.run(TYPE, "")
        yield f"{PODS:,} pods, sorted and filtered, 50 changes a second: longest pause", page.run(CHURN), "ms", 200


def memory_rows() -> Iterator[Row]:
    """Three single-node clusters of each kind, side by side. Each has its own copy of the binary, so none shares pages."""
    h = hosts.Hosts(6)
    baseline, names = os.environ.get("BASELINE"), list(h.hosts)
    try:
        h.lay_network()
        for name in names:
            without = name in names[3:]
            h.binary = shutil.copy(baseline if without and baseline else host.KEELSON, os.path.join(h.dir, "keelson-" + name))
            h.write_config(name, "api: {web_console: false}\nmonitoring: {history: false}\n" if without and not baseline else "")
            h.start(name)
            retry(lambda: h.kubectl(name, "wait", "--for=condition=Ready", "node", name, "--timeout=10s"))
        time.sleep(IDLE_SECONDS)
        pss_kb: list[list[int]] = [[], []]
        for _ in range(12):  # over one period of usage samples
            time.sleep(5)
            for name in names:
                pids = [pid for pid, title in h.processes(name).items() if "--kill-child" not in title and "setup" not in title]
                pss_kb[name in names[3:]].append(sum(map(host.pss_kb, pids)))
        after, before = (statistics.median(samples) for samples in pss_kb)
        yield f"more idle memory of a node (PSS) than {before:,.0f} KB without it", after - before, "KB", 1000
    finally:
        h.down()


def main() -> int:
    chosen = sys.argv[1:] or ["size", "overview", "list", "memory"]
    released = str(last_release_build() / "keelson") if "overview" in chosen else ""  # its build needs the network
    parts = {"size": size_rows(), "overview": overview_rows(released), "list": list_rows(), "memory": memory_rows()}
    hosts.enter_namespace()
    hosts.ip("link", "set", "lo", "up")
    beyond = False
    for name in chosen:
        for what, value, unit, limit in parts[name]:
            missed = limit is not None and value > limit
            beyond |= missed
            print(f"{what}\t{value:,.0f} {unit}" + (f" ({'BEYOND the ' * missed}limit {limit})" if limit is not None else ""), flush=True)
    return int(beyond)


if __name__ == "__main__":
    sys.exit(main())
