#!/usr/bin/env python3
"""The web console's size, first view, long list and idle memory, as tab-separated rows. A row beyond its limit fails
the run. BASELINE names a binary without the console to compare the memory with; by default this one is compared with
itself, with the console and the history turned off. Needs root."""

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
from waiting import retry  # noqa: E402

RUNS, PODS, IDLE_SECONDS = 15, 10_000, 130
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


def load_ms(page: Page, url: str, runs: int) -> float:
    def once() -> float:
        page.driver.get("about:blank")
        page.driver.execute_cdp_cmd("Network.clearBrowserCache", {})
        time.sleep(0.5)
        page.driver.get(url)
        return float(page.run("return complete"))
    return statistics.median(once() for _ in range(runs))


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


def browser_rows() -> Iterator[Row]:
    server, page = host.ControlPlane("console"), Page()
    try:
        link = subprocess.run([host.KEELSON, "ui", "--kubeconfig", server.kubeconfig], capture_output=True, text=True, check=True).stdout.strip()
        root = link.partition("#")[0]
        page.driver.execute_cdp_cmd("Page.addScriptToEvaluateOnNewDocument", {"source": COMPLETE})
        time.sleep(3)  # for Chromium's own start
        page.driver.get(link)
        yield "login link to complete overview, in a new browser, once", page.run("return complete"), "ms", None
        yield "complete overview, empty cache", load_ms(page, root, RUNS), "ms", 300
        page.driver.get("about:blank")
        create_pods(server)
        yield f"{PODS:,} pods: load all", load_ms(page, root + "#/pods", 3), "ms", None
        page.shows(f"of {PODS}")
        for what, action in (("sort", CLICK % "Name"), ("next page", CLICK % "Next"), ("filter", TYPE)):
            yield f"{PODS:,} pods: {what}", statistics.median(page.run(UNTIL_PAINTED % action, n + 1) for n in range(RUNS)), "ms", 100
        page.run(TYPE, "")
        yield f"{PODS:,} pods, sorted and filtered, 50 changes a second: longest pause", page.run(CHURN), "ms", 200
    finally:
        page.close()
        server.stop()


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
    hosts.enter_namespace()
    hosts.ip("link", "set", "lo", "up")
    beyond = False
    for rows in (size_rows, browser_rows, memory_rows):
        for what, value, unit, limit in rows():
            missed = limit is not None and value > limit
            beyond |= missed
            print(f"{what}\t{value:,.0f} {unit}" + (f" ({'BEYOND the ' * missed}limit {limit})" if limit else ""), flush=True)
    return int(beyond)


if __name__ == "__main__":
    sys.exit(main())
