"""Uploading a release and starting an upgrade. Linux hosts take no releases, so the test plays an appliance's kubelet."""

import hashlib
import http.server
import socketserver
import ssl
import threading
import uuid
from pathlib import Path

import hosts
from page import Page
from pods import same
from releases import Releases, newer
from shop import MACHINE, Shop

ADDRESS = f"{hosts.NETWORK}.1"
OLDER, RUNNING, VERSION, LATER = map(newer, range(1, 5))  # the skew policy counts the hosts too
SOURCES = {"Pull from a registry": {"Image": f"keelson.example/release:{LATER}", "Version": LATER},
           "Already on the nodes (roll back)": {"Version": OLDER}}


class Kubelet(http.server.BaseHTTPRequestHandler):
    full = True
    uploads: list[tuple[str, str]] = []

    def do_POST(self) -> None:
        self.uploads.append((self.path, hashlib.sha256(self.rfile.read(int(self.headers["content-length"]))).hexdigest()))
        body = b"the disk is full" if self.full else b"loaded"
        self.send_response(507 if self.full else 200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_: object) -> None:
        pass


def add_appliance(shop: Shop) -> None:
    keys = shop.host("node1").data + "/keys"
    shop.shell.script(f"openssl req -x509 -newkey rsa:2048 -nodes -keyout edge.key -out edge.crt -subj /O=system:nodes/CN=system:node:edge "
                      f"-CA {keys}/ca.crt -CAkey {keys}/ca.key -addext subjectAltName=DNS:edge,IP:{ADDRESS}")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(shop.shell.dir / "edge.crt", shop.shell.dir / "edge.key")
    server = socketserver.ThreadingTCPServer((ADDRESS, 0), Kubelet)
    server.socket, server.daemon_threads = context.wrap_socket(server.socket, server_side=True), True
    threading.Thread(target=server.serve_forever, daemon=True).start()
    boot = str(uuid.uuid4())
    shop.create("v1", "Node", "edge", status={
        "nodeInfo": {"bootID": boot, "architecture": "amd64"}, "conditions": [{"type": "Ready", "status": "True"}],
        "addresses": [{"type": "InternalIP", "address": ADDRESS}], "daemonEndpoints": {"kubeletEndpoint": {"Port": server.server_address[1]}}})
    shop.create(MACHINE, "NodeMachine", "edge")
    shop.patch("nodemachine/edge", "--subresource=status", "--as=system:node:edge", "--as-group=system:nodes",
               status={"appliance": True, "bootID": boot, "version": RUNNING})


def release(shop: Shop, architecture: str = "amd64") -> Path:
    path = Path(shop.dir, architecture, f"keelson-{VERSION}.tar")
    return path if path.exists() else Releases(path.parent, architecture).make_small(VERSION, kernel_bytes=20 << 20)


def check(page: Page, *files: Path) -> None:
    page.go("costs")
    page.click("Upgrade")
    page.upload(*files)
    page.click("Check")


def check_source(page: Page, source: str) -> None:
    page.go("costs")  # empties the form
    page.go("upgrade")
    page.choose("Release", source)
    for label, text in SOURCES[source].items():
        page.fill(label, text)
    page.click("Check")


def what_does_not_fit_is_refused_before_an_upload(shop: Shop, page: Page) -> None:
    add_appliance(shop)
    page.go("upgrade")
    page.shows("Current version", f"{RUNNING} on edge", at=".facts")
    cut = Path(shop.dir, "cut.tar")
    cut.write_bytes(release(shop).read_bytes()[:1 << 20])
    for file, error in ((cut, "not a complete"), (shop.shell.dir / "web.tar", "not a complete"), (Path(__file__).resolve(), "not a complete"),
                        (release(shop, "arm64"), "edge needs exactly one file for the architecture amd64")):
        check(page, file)
        page.shows(error, at="[role=alert]")
    page.picture("upgrade")


def an_upgrade_and_an_upload_each_need_their_right(shop: Shop, page: Page) -> None:
    rights = {"list watch": "nodes nodemachines.machine.keelson.dev upgrades.machine.keelson.dev"}
    shop.log_in_with("observer", rights)
    page.go("upgrade")
    page.shows("You may not start an upgrade")
    same(page.offers("Check"), [])
    shop.log_in_with("planner", {**rights, "create": "upgrades.machine.keelson.dev"})
    check(page, release(shop))
    page.click("Start the upgrade")
    page.shows("was not started", "nodes/proxy", at="[role=alert]")
    same((Kubelet.uploads, shop.get("upgrades")["items"]), ([], []))
    shop.log_in()


def an_upgrade_starts_once_each_node_has_its_file(shop: Shop, page: Page) -> None:
    check(page, release(shop, "arm64"), release(shop))
    page.shows(f"1 node will reboot into {VERSION}: edge", "the API and this console are down")
    page.click("Start the upgrade")
    page.shows("Cannot upload to edge: the disk is full", at="[role=alert]")
    page.picture("upgrade-confirm")
    same(shop.get("upgrades")["items"], [])
    Kubelet.full = False
    page.click("Start the upgrade")
    page.shows("edge", at=f"[aria-label='Upgrade to {VERSION}']")
    same(Kubelet.uploads, [("/releases", hashlib.sha256(release(shop).read_bytes()).hexdigest())] * 2)
    check(page, release(shop))
    page.shows("has not ended", at="[role=alert]")
    shop.k("delete", "upgrades", "--all")


def a_release_comes_from_a_registry_or_the_other_slot(shop: Shop, page: Page) -> None:
    for source, fields in SOURCES.items():
        check_source(page, source)
        page.click("Start the upgrade")
        page.shows("Nodes", at="h1")
        same([(u["spec"]["version"], u["spec"].get("image")) for u in shop.get("upgrades")["items"]], [(fields["Version"], fields.get("Image"))])
        shop.k("delete", "upgrades", "--all")


STEPS = [what_does_not_fit_is_refused_before_an_upload, an_upgrade_and_an_upload_each_need_their_right,
         an_upgrade_starts_once_each_node_has_its_file, a_release_comes_from_a_registry_or_the_other_slot]
