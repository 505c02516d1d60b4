#!/usr/bin/env python3
"""In Chromium: a pod's page cannot reach the web console's storage, and can once the protecting header is removed."""

import base64
import contextlib
import os
import select
import socket
import socketserver
import ssl
import subprocess
import sys
import threading
from typing import Any, Iterator

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import hosts
import pods
from browser import Browser
from control import certificates, expect
from pods import same

POD = "/api/v1/namespaces/default/pods/site"
PAGE = POD + ":80/proxy/cgi-bin/page"
SITE = r"""mkdir -p /tmp/cgi-bin; cd /tmp; echo 'window.foreign = true' >a.js
cat >cgi-bin/page <<'END'
#!/bin/sh
printf 'Content-Type: text/html\r\nCache-Control: max-age=600\r\nSet-Cookie: a=b\r\n\r\n'
echo '<script>const attempt = f => { try { return f() } catch (e) { return e.name } };
window.seen = {storage: attempt(() => sessionStorage.getItem("secret")), cookie: attempt(() => document.cookie),
               worker: attempt(() => typeof navigator.serviceWorker.register)}</script>'
END
chmod +x cgi-bin/page; exec httpd -f -p 80"""
DENIED = dict.fromkeys(("storage", "cookie", "worker"), "SecurityError")


class Site(hosts.Hosts):
    browser: Browser
    bearer: str


@contextlib.contextmanager
def relay(h: Site, certificate: bool, replace: tuple[bytes, bytes] = (b"", b"")) -> Iterator[str]:
    """An origin that does TLS for the browser: headless, it cannot choose a client certificate, and it caches nothing
    from a server that it does not trust."""
    crt, key, ca = certificates(h.kubeconfig("node1"), h.dir)
    address, context = h.host("node1").address, ssl.create_default_context(cafile=ca)
    if certificate:
        context.load_cert_chain(crt, key)

    def pipe(client: socket.socket, *_: object) -> Any:
        with contextlib.suppress(OSError), socket.create_connection((address, hosts.API_PORT)) as plain, \
                context.wrap_socket(plain, server_hostname=address) as api:
            api.setblocking(False)  # a TLS record may hold no data
            while True:
                for source in select.select([client, api], [], [])[0]:
                    with contextlib.suppress(ssl.SSLWantReadError):
                        if not (data := source.recv(65536)):
                            return
                        (api if source is client else client).sendall(data.replace(*replace))

    class Server(socketserver.ThreadingTCPServer):
        address_family, daemon_threads = socket.AF_INET6, True  # a CSP cannot name such a host

    with Server(("::1", 0), pipe) as server:
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        try:
            yield f"http://[::1]:{server.server_address[1]}"
        finally:
            server.shutdown()


def start(h: Site) -> None:
    pods.boot(h)
    pods.apply(h, pods.pod("site", SITE, nodeName="node1"))
    pods.kubectl(h, "create", "rolebinding", "edit", "--clusterrole=edit", "--serviceaccount=default:default")
    h.browser = cleanup.enter_context(Browser())
    pods.until(lambda: h.api().text(PAGE), bool)
    h.bearer = pods.kubectl(h, "create", "token", "default").strip()


def open_console(h: Site, origin: str) -> None:
    h.browser.problems()
    h.browser.driver.get(origin + "/ui/")
    same(h.browser.problems(), [])
    h.browser.run("sessionStorage.setItem('secret', 'token')")


def visit(h: Site, origin: str) -> Any:
    h.browser.driver.get(origin + PAGE)
    return h.browser.run("return window.seen")


def sandbox(h: Site) -> None:
    with relay(h, True) as origin:
        open_console(h, origin)
        same(visit(h, origin), DENIED)
    with relay(h, True, (b"content-security-policy: sandbox", b"removed:")) as origin:
        open_console(h, origin)
        same(visit(h, origin)["storage"], "token")


def other_tabs(h: Site) -> None:
    request = """return new Promise(done => {
        const tabs = new BroadcastChannel('keelson.login');
        tabs.onmessage = ({data}) => done(data.bearer);
        tabs.postMessage({type: 'request'});
        setTimeout(done, arguments[0]) })"""
    driver, sandboxed = h.browser.driver, b"content-security-policy: sandbox"
    for header, wait_ms, received in ((sandboxed, 2000, None), (b"removed:", 50000, h.bearer)):
        with relay(h, True, (sandboxed, header)) as origin:
            open_console(h, origin)
            h.browser.run("sessionStorage['keelson.token'] = arguments[0]; location.hash = '#/none'", h.bearer)
            driver.refresh()
            h.browser.until("return document.querySelector('nav')")
            first = driver.current_window_handle
            driver.switch_to.new_window("tab")
            expect(visit(h, origin), "the pod's page did not load")
            same(h.browser.run(request, wait_ms), received)
            driver.close()
            driver.switch_to.window(first)
            driver.get("about:blank")


def cache(h: Site) -> None:
    for header, stolen in ((b"cache-control: no-store", None), (b"cache-control: max-age=600", "token")):
        with relay(h, False, (b"cache-control: no-store", header)) as origin:
            open_console(h, origin)
            text = h.browser.run("return fetch(arguments[0], {headers: {Authorization: 'Bearer ' + arguments[1]}}).then(r => r.text())", PAGE, h.bearer)
            expect("window.seen" in text, text)
            same((visit(h, origin) or {}).get("storage"), stolen)


def scripts(h: Site) -> None:
    for policy, runs in ((b"script-src *:*/ui/", False), (b"script-src *:*", True)):
        with relay(h, True, (b"script-src *:*/ui/", policy)) as origin:
            open_console(h, origin)
            same(h.browser.run("return import(arguments[0]).then(() => window.foreign, () => false)", origin + POD + ":80/proxy/a.js"), runs)
            same(any("script-src" in problem for problem in h.browser.problems()), not runs)


def kubectl_proxy(h: Site) -> None:
    ca = certificates(h.kubeconfig("node1"), h.dir)[2]
    for credentials in ([h.kubeconfig("node1")], [os.devnull, "--certificate-authority", ca, "--token", h.bearer]):
        argv = ["kubectl", "proxy", "--port=0", "--server", f"https://{h.host('node1').api}", "--kubeconfig", *credentials]
        with subprocess.Popen(argv, stdout=subprocess.PIPE, text=True) as proxy:
            try:
                assert proxy.stdout
                origin = "http://" + proxy.stdout.readline().split()[-1]
                same(visit(h, origin), {"storage": None, "cookie": "a=b", "worker": "function"})
                same(h.browser.run("return fetch('/ui/').then(r => r.status)"), 403)
                same(h.browser.run("return fetch('/console/code', {method: 'POST'}).then(r => r.status)"), 403)
            finally:
                proxy.terminate()


def terminal(h: Site) -> None:
    api = h.host("node1").api
    open_console(h, f"https://{api}")
    same(h.browser.run("return performance.getEntriesByType('navigation')[0].nextHopProtocol"), "h2")
    token = "base64url.bearer.authorization.k8s.io." + base64.urlsafe_b64encode(h.bearer.encode()).decode().rstrip("=")
    same(h.browser.run("""return new Promise(done => {
        const socket = new WebSocket(arguments[0], [arguments[1], 'v5.channel.k8s.io']);
        let output = '';
        socket.binaryType = 'arraybuffer';
        socket.onmessage = ({data}) => { if (new Uint8Array(data)[0] == 1) output += new TextDecoder().decode(data.slice(1)) };
        socket.onclose = () => done([socket.protocol, output]);
    })""", f"wss://{api}{POD}/exec?stdout=1&command=echo&command=hello", token), ["v5.channel.k8s.io", "hello\n"])


hosts.enter_namespace()
with contextlib.ExitStack() as cleanup:
    sys.exit(hosts.run(Site(1), (
        ("a pod serves a page", start),
        ("with a client certificate, only the sandbox keeps that page from the console's storage", sandbox),
        ("only the sandbox keeps it from asking another tab for its login", other_tabs),
        ("only no-store keeps a navigation from finding what the console fetched", cache),
        ("only the policy's path keeps the console from running a pod's script", scripts),
        ("kubectl proxy serves that page with cookies and storage, and no console or login link", kubectl_proxy),
        ("exec works with the token as a subprotocol, beside an HTTP/2 connection", terminal))))
