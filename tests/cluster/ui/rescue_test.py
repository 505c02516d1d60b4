#!/usr/bin/env python3
# binary: shipped
"""The rescue page of a node on a Linux host, in a Chromium that verifies certificates. With SCREENSHOTS=DIR, it leaves pictures there."""

import hashlib
import http.client
import json
import os
import re
import ssl
import subprocess
import sys
import tarfile
from pathlib import Path

from selenium.common.exceptions import WebDriverException

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "lib"))
import hosts  # noqa: E402
import incidents  # noqa: E402
import pods  # noqa: E402
import stolen_disk  # noqa: E402
from backup import Backup  # noqa: E402
from pods import same, thing  # noqa: E402
from setup_page import SetupPage  # noqa: E402
from waiting import DEADLINE, retry, until  # noqa: E402

PORT, PASSPHRASE = 10270, "the recovery passphrase of node1"
PHOTO = b"photo" * 8000
DISK = "keelson-00000000-0000-0000-0000-000000000001"
# The node closes a connection after an error, and Chromium keeps at most six. So each download needs a new one.
CLOSE_IDLE_CONNECTIONS = """const send = fetch;
    window.fetch = async (path, options) => {
        const response = await send(path, options);
        if (options.method === "POST" && path.startsWith("/downloads?")) {
            await response.clone().text();
            for (let i = 0; i < 6; i++) await (await send("/none")).text();
        }
        return response;
    }"""


class Node(hosts.Hosts):
    page: SetupPage
    tpm: stolen_disk.Tpm
    volume: str

    def __init__(self) -> None:
        super().__init__(1, options=("--rescue-listen", f"0.0.0.0:{PORT}"))
        self.address, self.data = self.host("node1").address, Path(self.host("node1").data)
        self.downloads, self.disk = Path(self.dir, "downloads"), Path(self.dir, "photos")

    def call(self, method: str, path: str, token: str = "", body: str = "") -> tuple[int, str]:
        connection = http.client.HTTPSConnection(self.address, PORT, context=ssl._create_unverified_context(), timeout=DEADLINE)
        connection.request(method, path, body.encode(), {"Authorization": f"Bearer {token}"} if token else {})
        response = connection.getresponse()
        return response.status, response.read().decode(errors="replace")

    def screen(self) -> tuple[str, str]:
        """The code and the fingerprint."""
        def shown() -> list[tuple[str, str]]:
            served = hashlib.sha256(ssl.PEM_cert_to_DER_cert(ssl.get_server_certificate((self.address, PORT)))).hexdigest()
            return re.findall(rf"login-code=(\S+) fingerprint ({served})", self.log("node1", 100_000))
        code, fingerprint = until(shown, what="the fingerprint of the page's certificate")[-1]
        return code, fingerprint

    def log_in(self, passphrase: str = "") -> str:
        status, token = self.call("POST", "/session", self.screen()[0], passphrase)
        assert status == 200, token
        return token

    def refuses(self, status: int, message: str, *request: str) -> None:
        response = self.call(*request)
        assert response[0] == status and message in response[1], response

    def restart(self, config: str = "", wait: bool = True) -> None:
        if self.host("node1").running:
            self.kill("node1")
        if config:
            self.write_config("node1", config)
        self.start("node1", wait=wait)
        retry(lambda: self.call("GET", "/"), errors=(OSError,))

    def open_page(self, passphrase: str) -> None:
        code = self.screen()[0]
        try:
            self.page.driver.get(f"https://{self.address}:{PORT}")
        except WebDriverException as error:
            assert "ERR_CERT_AUTHORITY_INVALID" in str(error), error
        self.page.until("const link = document.querySelector('#proceed-link'); link?.click(); return link")
        self.page.fill("Code", code)
        self.page.fill("Recovery passphrase", passphrase)
        self.page.picture("rescue-login")
        self.page.click("Continue")
        self.page.shows("Rescue node1", at="h1")

    def download(self, name: str, saved_as: str = "") -> Path:
        self.page.until("const b = [...document.querySelectorAll('button')].find(b => b.ariaLabel === arguments[0]); b?.click(); return b",
                        f"Download {name}")
        saved_as = saved_as or name
        until(lambda: (os.listdir(self.downloads), self.page.run("return document.body.innerText")),
              lambda seen: saved_as in seen[0], what=f"the download of {name}")
        return self.downloads / saved_as


def a_node_has_a_volume_and_a_backup(n: Node) -> None:
    pods.boot(n)
    pods.apply(n, thing("ConfigMap", "precious"),
               thing("PersistentVolumeClaim", "album", spec={"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "64Mi"}}}),
               pods.pod("writer", "sleep 10000", {"persistentVolumeClaim": {"claimName": "album"}}, nodeName=""))
    n.api().wait_condition("pod", "writer")
    n.volume = n.api().get("persistentvolume", n.api().get("persistentvolumeclaim", "album")["spec"]["volumeName"])["spec"]["local"]["path"]
    Path(n.volume, "2026").mkdir()
    Path(n.volume, "2026/<b>beach & sea.jpg").write_bytes(PHOTO * 500)
    Path(n.volume, '2026/ü "2"; 100%.jpg').write_bytes(PHOTO)
    n.api().delete("pod", "writer")
    pods.apply(n, thing("Backup", "local", "machine.keelson.dev/v1alpha1", spec={"encryptAtRest": True}))
    until(lambda: n.api().get("backups.machine.keelson.dev", "local").get("status", {}).get("phase") == "Ready")


def without_a_passphrase_the_code_gives_files_and_no_secrets(n: Node) -> None:
    code = n.screen()[0]
    n.refuses(401, "certificate", "GET", "/volumes", code)
    token = n.log_in()
    n.refuses(401, "wrong code", "POST", "/session", code)
    assert "default/album" in n.call("GET", "/volumes", token)[1]
    for request in ("POST", "/kubeconfig"), ("GET", "/backups/content?from=local"), ("POST", "/downloads?from=local"):
        n.refuses(403, "no recovery passphrase", *request, token)
    n.refuses(403, "client certificate", "PUT", "/configuration", token, "{}")
    n.refuses(403, "own backups", "POST", "/restore?name=x&step=values", token)
    n.refuses(403, "not in a local volume", "GET", f"/files/content?path={n.data}/keys/ca.key", token)
    code = n.screen()[0]
    for log in n.call("GET", "/logs/all.log", token)[1], n.api().text("/api/v1/nodes/node1/proxy/logs/all.log"):
        assert "login-code=[redacted]" in log and code not in log, log
    tickets = [n.call("POST", f"/downloads?path={n.volume}", token)[1] for _ in range(2)]
    same([n.call("GET", f"/download?ticket={tickets[0]}")[0] for _ in range(2)], [200, 401])
    n.refuses(401, "works once", "GET", "/download?ticket=")
    other = n.log_in()
    same([n.call("GET", "/status", token)[0], n.call("GET", f"/download?ticket={tickets[1]}")[0]], [401, 401])
    steps = [n.call("POST", f"/restore?name=x&revision=5&from=local&step={step}", other)[0] for step in ("begin", "commit", "load", "commit")]
    same(steps, [200, 400, 200, 200])
    until(lambda: n.call("POST", "/restore?name=x&step=status", other)[1], lambda order: "the store is not corrupt" in order)


def the_tpm_alone_opens_no_keys(n: Node) -> None:
    n.tpm = stolen_disk.Tpm(os.path.join(n.dir, "tpm"))
    n.host("node1").options += ["--tpm", n.tpm.socket]
    n.restart()
    token = n.log_in()
    for request in ("GET", "/backups"), ("POST", "/restore?name=x&step=begin"):
        n.refuses(403, "sealed by its TPM", *request, token)


def a_restart_of_the_process_gives_no_more_attempts(n: Node) -> None:
    n.restart(f"encryption: {{recovery_passphrase: {PASSPHRASE}}}\n")
    screen = n.screen()
    n.refuses(403, "enter it too", "POST", "/session", screen[0])
    for _ in range(5):
        n.refuses(403, "wrong passphrase", "POST", "/session", screen[0], "a guess")
    for _ in range(4):
        n.refuses(401, "wrong code", "POST", "/session", "guess", PASSPHRASE)
    before = n.roles("node1")["rescue"]
    incidents.kill(before)
    until(lambda: n.roles("node1").get("rescue") != before)
    same(n.screen(), screen)
    n.refuses(429, "too many wrong passphrases", "POST", "/session", screen[0], PASSPHRASE)
    n.refuses(401, "wrong code", "POST", "/session", "guess", PASSPHRASE)
    n.refuses(429, "too many wrong codes", "POST", "/session", screen[0], PASSPHRASE)


def mount_a_failing_data_disk(n: Node) -> None:
    """It is read-only, and one block of a file is beyond its end."""
    image, tree = Path(n.dir, "photos.img"), Path(n.dir, "photos.tree")
    (tree / DISK / "old").mkdir(parents=True)
    (tree / DISK / ".data-disk").touch()
    for name in "good.jpg", "bad.jpg":
        (tree / DISK / "old" / name).write_bytes(PHOTO)
    subprocess.run(["mkfs.ext4", "-q", "-b", "4096", "-O", "^has_journal,^extent,^64bit", "-d", tree, image, "4M"], check=True, capture_output=True)
    subprocess.run(["debugfs", "-w", "-R", f"sif {DISK}/old/bad.jpg block[2] 1023", image], check=True, capture_output=True)
    subprocess.run(["nsenter", "--mount", "--target", str(n.first_process("node1")), "mount", "-o", "loop,ro", image, n.disk], check=True)
    os.truncate(image, 1023 * 4096)
    subprocess.run(["losetup", "-c", subprocess.check_output(["losetup", "-nO", "NAME", "-j", image], text=True).strip()], check=True)


def a_locked_node_gives_its_files_and_backups(n: Node) -> None:
    n.kill("node1")
    n.tpm.clear()
    for path in *n.data.glob("store/snap-*"), *n.data.glob("store/log-*"):
        with path.open("r+b") as f:
            f.seek(20000)
            f.write(b"damage")
    n.disk.mkdir()
    n.restart(f"storage: {{data_disks: {{photos: {{mount_point: {n.disk}}}}}}}\n", wait=False)
    mount_a_failing_data_disk(n)
    n.page = SetupPage(verify=True)
    n.downloads.mkdir()
    n.page.driver.execute_cdp_cmd("Browser.setDownloadBehavior", {"behavior": "allow", "downloadPath": str(n.downloads)})
    n.open_page(PASSPHRASE)
    n.page.shows("The disk is locked")
    n.page.row("old", "photos", "read-only")
    n.page.run(CLOSE_IDLE_CONNECTIONS)
    with tarfile.open(n.download("old.tar")) as archive:
        same([file.read() for name in ("./good.jpg", "./bad.jpg") if (file := archive.extractfile(name))],
             [PHOTO, PHOTO[:8192] + bytes(4096) + PHOTO[12288:]])
    n.page.shows("Incomplete", "./bad.jpg: 4096 bytes are replaced by zeros", at=".notice")
    with tarfile.open(n.download("default-album.tar")) as archive:
        assert "./2026/<b>beach & sea.jpg" in archive.getnames()
    n.page.shows("Copied", n.volume, at=".notice")
    backup = n.download(next(n.data.glob("store/backups/local-*")).name.removesuffix(".sealed"))
    assert b"precious" in Backup(backup.read_bytes()).text
    n.page.picture("rescue-locked")
    n.page.click("default/album")
    n.page.click("2026/")
    n.page.row("<b>beach & sea.jpg", "19")
    n.page.picture("rescue-folder")
    same(n.download('ü "2"; 100%.jpg', 'ü _2_; 100%.jpg').read_bytes(), PHOTO)
    n.page.click("Download admin.kubeconfig")
    until((n.downloads / "admin.kubeconfig").exists, what="the kubeconfig")


def it_is_unlocked_and_its_corrupt_store_is_restored(n: Node) -> None:
    fingerprint = n.screen()[1]
    with incidents.allowed("control ended with status 1"):
        n.page.click("Unlock")
        until(lambda: "control ended with status 1" in n.log("node1") and n.screen()[1] != fingerprint, what="the cluster's certificate")
        same(n.page.problems(), [])
        n.page.close()  # its open connections still have the previous certificate
        n.page = SetupPage(verify=True)
        n.open_page(PASSPHRASE)
        n.page.shows("control is", "exit status 1", at=".notice")
        n.page.shows("control ended with status 1", at="pre")
        n.page.picture("rescue-corrupt")
        n.page.until("""const b = [...document.querySelectorAll('tr')].find(r => r.innerText.startsWith('local'))?.querySelector('[aria-haspopup]');
                        b?.click(); return b""")
        n.page.until("return document.querySelector('[type=checkbox]')").click()
        n.page.click("Restore this backup")
        n.page.shows("Restored.", at="dialog")
    n.page.picture("rescue-restored")
    n.page.confirm("Close")
    n.wait_ready("node1")
    kubectl = ["kubectl", "--kubeconfig", str(n.downloads / "admin.kubeconfig"), "get", "configmap", "precious", "-o", "json"]
    same(json.loads(n.inside("node1", *kubectl).stdout)["metadata"]["name"], "precious")
    token = n.page.run("return sessionStorage.getItem('keelson.rescue')")
    n.page.click("Log out")
    n.page.shows("Rescue this node")
    same([n.call("GET", "/status", token)[0], n.page.problems()], [401, []])


if __name__ == "__main__":
    hosts.enter_namespace()
    node = Node()
    try:
        sys.exit(hosts.run(node, [(step.__name__.replace("_", " "), step) for step in (
            a_node_has_a_volume_and_a_backup, without_a_passphrase_the_code_gives_files_and_no_secrets, the_tpm_alone_opens_no_keys,
            a_restart_of_the_process_gives_no_more_attempts, a_locked_node_gives_its_files_and_backups,
            it_is_unlocked_and_its_corrupt_store_is_restored)]))
    finally:
        if hasattr(node, "page"):
            node.page.close()
        if hasattr(node, "tpm"):
            node.tpm.stop()
