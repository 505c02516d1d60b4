#!/usr/bin/env python3
"""The setup page's server, without a guest. setup_long.py adds a browser."""

import hashlib
import http.client
import json
import ssl
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

sys.path[:0] = [str(Path(__file__).resolve().parents[2] / name) for name in ("lib", "docs")]
import cluster
import confinement
import host_node
import steps
from control import expect
from installer_process import MACHINE, Installer, Submission
from pods import same, until
from waiting import DEADLINE

FILES = "admin.kubeconfig", "recovery-passphrase.txt"
BACKUP_PASSPHRASE = "backup-passphrase.txt"
JOIN = "join: {token: abcdef.0123456789abcdef}\n"
ROUTES = [("GET", "machine"), ("PUT", "backup"), ("POST", "bucket"), ("POST", "download"), ("POST", "create"), ("POST", "join"), ("POST", "restore"),
          *(("GET", name) for name in (*FILES, BACKUP_PASSPHRASE)), ("POST", "install?disk=/dev/nvme0n1")]


class World:
    def __init__(self) -> None:
        self.token, self.address = "", "127.0.0.1"
        self.installer: Installer | None = None

    def boot(self, port: int, own_ip: str = "127.0.0.1") -> Installer:
        if self.installer:
            self.installer.stop()
        self.port, self.server = port, f"https://127.0.0.1:{port}"
        self.installer = Installer(port, own_ip)
        self.screen = self.installer.screen()
        return self.installer

    def call(self, method: str, path: str, body: str | bytes | None = None, token: str | None = None,
             **headers: str) -> tuple[int, str]:
        connection = http.client.HTTPSConnection("127.0.0.1", self.port, context=ssl._create_unverified_context(), timeout=DEADLINE,
                                                 source_address=(self.address, 0))
        token = self.token if token is None else token
        connection.request(method, "/setup/" + path, body, {**({"Authorization": f"Bearer {token}"} if token else {}),
                                                            **{name.replace("_", "-"): value for name, value in headers.items()}})
        response = connection.getresponse()
        return response.status, response.read().decode()

    def refuses(self, status: int, message: str, *request: Any, **headers: str) -> None:
        response = self.call(*request, **headers)
        expect(response[0] == status and message in response[1], f"{request[:2]}: {response}")

    def log_in(self) -> None:
        assert self.installer
        status, self.token = self.call("POST", "session", token=self.screen["code"].upper().replace("-", " "))
        same(status, 200)
        self.screen = self.installer.screen()

    def install(self, *files: str) -> tuple[Submission, list[str], str]:
        """What PID 1 gets after these downloads, their contents, and the response."""
        assert self.installer
        contents = [self.call("GET", name)[1].strip() for name in files]
        with ThreadPoolExecutor() as pool:
            response = pool.submit(self.call, "POST", "install?disk=/dev/nvme0n1")
            return self.installer.finish(), contents, response.result()[1]

    def plan(self, purpose: str, config: str, **headers: str) -> Any:
        status, text = self.call("POST", purpose, config, None, **headers)
        expect(status == 200, text)
        return json.loads(text)

    def close(self) -> None:
        if self.installer:
            self.installer.process.kill()
            self.installer.process.wait()


def the_screen_names_the_certificate_of_a_confined_process(w: World) -> None:
    installer = w.boot(cluster.free_port())
    pem = ssl.get_server_certificate(("127.0.0.1", w.port))
    same(hashlib.sha256(ssl.PEM_cert_to_DER_cert(pem)).hexdigest(), w.screen["fingerprint"])
    status = Path(f"/proc/{installer.process.pid}/status").read_text()
    for line in f"Uid:\t{confinement.documented()['installer'].uid}\t", "CapEff:\t" + "0" * 16, "Seccomp:\t2":
        expect(line in status, status)


def nothing_is_accepted_without_the_code_which_works_once(w: World) -> None:
    code = w.screen["code"]
    for token in "", code, "0" * 64:
        same({w.call(*route, token=token)[0] for route in ROUTES}, {401})
    w.log_in()
    first = w.token
    w.refuses(401, "wrong code", "POST", "session", None, code)
    w.plan("create", "")
    w.log_in()
    same([w.call("GET", "machine", token=token)[0] for token in (first, w.token)], [401, 200])
    w.refuses(404, "send keelson.yaml", "GET", FILES[0])


def wrong_codes_pause_only_the_logins_of_their_address(w: World) -> None:
    until(lambda: w.call("POST", "session", token="wrong")[0], lambda status: status == 429)
    same(w.call("GET", "machine")[0], 200)
    w.address = "127.0.0.2"
    w.log_in()


def mistakes_are_refused_with_a_remedy(w: World) -> None:
    for purpose, config, message in (("create", "\nnmae: a", "line 2"), ("create", JOIN, "has join"), ("join", "", "no join.token"),
                                     ("create", "install: {disk: /dev/sda}", "remove install"), ("create", "restore: a", "has restore")):
        w.refuses(422, message, "POST", purpose, config)
    bond = "network: {interfaces: [{interface: bond0, bond: {interfaces: [eth0, '%s']}}, {interface: lan, dhcp: true, vlan: {id: 2, link: bond0}}]}"
    w.plan("create", bond % "52:54:00:00:00:02")
    for config in "network: {interface: enp1s0}", bond % "enp1s0":
        w.refuses(422, "no NIC enp1s0. It has: eth0 (52:54:00:00:00:01) eth1", "POST", "create", config)
    w.refuses(422, "line 1", "POST", "create", "join: {token: ''}")
    w.refuses(409, "upload the backup", "POST", "restore")
    w.refuses(413, "768 KiB", "POST", "create", content_length=str(768 << 10))
    w.refuses(413, "exceeds 2 MiB", "PUT", "backup", content_length=str((2 << 20) + 1))
    same(w.call("PUT", "backup", "no backup")[0], 200)
    w.refuses(422, "backup", "POST", "restore")
    w.refuses(409, "send keelson.yaml", "POST", "install?disk=/dev/nvme0n1")


def the_kubeconfig_has_the_address_of_the_installed_node(w: World) -> None:
    static = "network: {addresses: [192.0.2.10/24]}"
    for config, host, server in (("", f"127.0.0.1:{w.port}", f"127.0.0.1:{w.port}"), (static, f"127.0.0.1:{w.port}", f"192.0.2.10:{w.port}"),
                                 (static, "node.example", "node.example:443"), ("endpoint: api.example:1", "a", "api.example:1"),
                                 ("network: {virtual_ip: 192.0.2.9}", "a", f"192.0.2.9:{w.port}")):
        same(w.plan("create", config, host=host)["server"], f"https://{server}")
        expect(f"server: https://{server}\n" in w.call("GET", FILES[0])[1], "another server")


def a_new_cluster_gets_the_backup_passphrase_that_was_downloaded(w: World) -> None:
    same(w.plan("create", "")["files"], [*FILES, BACKUP_PASSPHRASE])
    submitted, _, response = w.install(*FILES)
    expect(" passphrase:" not in submitted.config and "manifests" not in submitted.config and "has no backup passphrase" in response, submitted.config + response)
    submitted, (_, recovery, backup), response = w.install(*FILES, BACKUP_PASSPHRASE)
    expect(f"backup:\n  passphrase: {backup}\n" in submitted.config.replace('"', "") and backup != recovery and "has no" not in response, submitted.config)
    expect(submitted.config.count(backup) == 2 and "NodeConfiguration" in submitted.config, submitted.config)
    same(w.plan("create", "backup: {passphrase: the owner's own}")["files"], list(FILES))
    member = JOIN.replace("}", ", role: control-plane}")
    same([w.plan("join", config).get("lacksBackupPassphrase") for config in (member, member + "backup: {passphrase: the cluster's}", JOIN)],
         [True, None, None])


def with_a_tpm_the_node_is_told_to_remove_the_secrets(w: World) -> None:
    for tpm, purpose, config, removes in ((True, "create", "", True), (True, "join", JOIN, True), (True, "create", "encryption: {tpm: false}", False),
                                          (True, "create", "boot_partition: {remove_secrets: false}", False), (False, "create", "", False)):
        MACHINE["hardware"]["tpm"] = tpm
        w.call("GET", "machine")
        plan = w.plan(purpose, config)
        same((plan.get("protectedByTpm", False), "remove_secrets: true" in w.install(*plan["files"])[0].config), (removes, removes))


def installing_needs_the_downloads_and_erasing_needs_the_disks_name(w: World) -> None:
    assert w.installer
    same(w.plan("join", JOIN), {"files": [FILES[1]]})
    w.refuses(409, f"download {FILES[1]}", "POST", "install?disk=/dev/nvme0n1")
    passphrase = w.call("GET", FILES[1])[1].strip()
    for status, message, query in ((409, "add erase=/dev/sda", "disk=/dev/sda"), (422, "erase must name", "disk=/dev/sda&erase=true"),
                                   (422, "erase must name", "disk=/dev/sda&erase=/dev/nvme0n1"), (422, "read-only", "disk=/dev/sdb"),
                                   (422, "path of a disk", "disk=/dev/sdz"), (400, "only options", "disk=/dev/nvme0n1&dryRun=All")):
        w.refuses(status, message, "POST", f"install?{query}")
    expect(w.installer.submissions.empty(), "one was accepted")
    with ThreadPoolExecutor() as pool:
        response = pool.submit(w.call, "POST", "install?disk=/dev/nvme0n1")
        until(w.installer.submissions.qsize)
        w.refuses(409, "is running", "POST", "create")
        submitted = w.installer.finish()
        same(response.result()[0], 200)
        pool.submit(w.call, "POST", "install?disk=/dev/nvme0n1")
        expect(w.installer.finish().config != submitted.config, "the installer would skip a reinstallation with the same settings")
    same((submitted.backup, submitted.install), (None, {"wipe": False, "disk": {
        "path": "/dev/nvme0n1", "size": ">= 500107862016, <= 500107862016", "model": "Fast SSD", "serial": "0012"}}))
    expect(passphrase in submitted.config and "PRIVATE KEY" not in submitted.config, submitted.config)
    log = w.installer.stop()
    expect("wrong code from 127.0.0.1" in log and w.screen["code"] not in log and w.token not in log, log)


if __name__ == "__main__":
    host_node.enter_namespace()
    host_node.make_link()
    world = World()
    try:
        sys.exit(steps.run([the_screen_names_the_certificate_of_a_confined_process, nothing_is_accepted_without_the_code_which_works_once,
                            wrong_codes_pause_only_the_logins_of_their_address,
                            mistakes_are_refused_with_a_remedy, the_kubeconfig_has_the_address_of_the_installed_node,
                            a_new_cluster_gets_the_backup_passphrase_that_was_downloaded, with_a_tpm_the_node_is_told_to_remove_the_secrets,
                            installing_needs_the_downloads_and_erasing_needs_the_disks_name], world))
    finally:
        world.close()
