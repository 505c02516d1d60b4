#!/usr/bin/env python3
# timeout: 600
"""docs/security/encryption-at-rest.md on a control plane node and a worker, which get their TPMs later."""

import base64
import json
import os
import re
import subprocess
import sys
from pathlib import Path
from typing import Any

sys.path[:0] = [str(Path(__file__).resolve().parents[2] / name) for name in ("lib", "docs")]
import hosts  # noqa: E402
import incidents  # noqa: E402
import pages  # noqa: E402
import pods  # noqa: E402
import stolen_disk  # noqa: E402
from backup import Backup  # noqa: E402
from control import expect  # noqa: E402
from pods import same, thing, until  # noqa: E402

PAGE, RESCUE_PAGE = "docs/security/encryption-at-rest.md", "docs/reference/rescue-port.md"
MACHINE = "machine.keelson.dev/v1alpha1"
SECRET, PASSPHRASE = "plum-jam-4711-2f9d61", "a passphrase of the canary"
FIRST, SECOND = "the first recovery passphrase", "the second recovery passphrase"
PIN = re.compile(r"pin (sha256//\S+)")
VALUES = [text.encode() for text in (SECRET, PASSPHRASE, FIRST, SECOND)]


class Nodes(hosts.Hosts):
    def __init__(self) -> None:
        super().__init__(2, control=1, options=("--rescue-listen", "0.0.0.0:10270"))
        self.shell = pages.Shell(self.dir)
        self.tpms: dict[str, stolen_disk.Tpm] = {}
        self.backups: dict[str, bytes] = {}
        self.values = list(VALUES)

    def found(self, name: str) -> dict[str, set[str]]:
        found = stolen_disk.search_files(self.host(name).data, self.values)
        found.pop("admin.kubeconfig", None)  # a host's, which the status lists
        return found

    def encryption(self, name: str) -> dict[str, Any]:
        return dict(pods.get(self, "nodemachine", name)["status"].get("encryption", {}))

    def keelson(self, *words: str) -> str:
        return str(self.inside("node1", self.binary, *words, "--kubeconfig", self.kubeconfig("node1")).stdout)

    def download(self, backup: str) -> bytes:
        path = Path(self.dir, f"{backup}.backup")
        path.unlink(missing_ok=True)
        self.keelson("backup", "--from", backup, str(path))
        return path.read_bytes()

    def backup_files(self) -> list[bytes]:
        return [data for _, data in stolen_disk.files(self.host("node1").data + "/store/backups")]

    def take_backup(self, name: str, plain: bool) -> None:
        pods.apply(self, thing("Backup", name, MACHINE, spec={"plain": plain}))
        until(lambda: self.api().get("backups.machine.keelson.dev", name)["status"], lambda status: status["phase"] == "Ready")
        self.backups[name] = self.download(name)

    def has_its_secret(self) -> None:
        until(lambda: pods.inside(self, "db", "echo $pw"), lambda said: said == SECRET + "\n")


def secret_values_stay_off_a_disk_without_a_tpm(h: Nodes) -> None:
    pods.boot(h)
    pods.apply(h, thing("Secret", "pw", stringData={"pw": SECRET}),
               *(thing("ConfigMap", f"filler-{n}", data={"text": os.urandom(50_000).hex()}) for n in range(3)),  # for several chunks
               thing("NodeConfiguration", "passphrase", MACHINE,
                     spec={"nodeName": "node1", "config": {"backup": {"passphrase": PASSPHRASE}}}),
               pods.pod("db", "sleep 10000; : $(pw)", {"secret": {"secretName": "pw"}}, {"envFrom": [{"secretRef": {"name": "pw"}}]}))
    h.has_its_secret()
    same([name for name, found in h.found("node2").items() if SECRET in found], [])
    incidents.kill(h.roles("node2")["runtime"])
    h.has_its_secret()


def without_a_tpm_the_search_finds_what_the_status_lists(h: Nodes) -> None:
    until(lambda: h.encryption("node1"), lambda status: "configuration/applied.json" in status.get("clear", []))
    until(lambda: h.encryption("node2"), lambda status: "node/dns.pem" in status.get("clear", []))
    h.take_backup("plain", True)
    h.take_backup("encrypted", False)
    for name in h.hosts:
        h.values += [key for _, data in stolen_disk.files(h.host(name).data) for key in stolen_disk.scalars_of(data)]
    expect(len(h.values) >= len(VALUES) + 5, "the CA, peer CA, signing and kubelet keys are read")
    for name in h.hosts:
        status, found = until(lambda: h.encryption(name), bool), h.found(name)
        expect(not status["tpm"] and "protected" not in status, status)
        same({path for path in found if not path.startswith("store/backups/")}, set(status["clear"]) & set(found))
    expect({"keys/ca.key", "keys/sa.key", "configuration/applied.json"} <= set(h.found("node1")), h.found("node1"))
    expect(h.backups["plain"] in h.backup_files(), "the plain backup")
    expect("node/serving.pem" in h.found("node2"), h.found("node2"))


def a_tpm_that_is_added_encrypts_everything_and_overwrites_the_old_bytes(h: Nodes) -> None:
    old = [open(Path(h.host(name).data, path), "rb") for name in h.hosts for path in h.found(name)]
    old += [open(path, "rb") for path in Path(h.host("node1").data, "store/backups").glob("plain-*")]
    for name in h.hosts:
        h.kill(name)
        h.tpms[name] = stolen_disk.Tpm(os.path.join(h.dir, f"tpm-{name}"))
        h.host(name).options += ["--tpm", h.tpms[name].socket]
        h.start(name, wait=False)
    for name in h.hosts:
        h.wait_ready(name)
        until(lambda: h.found(name), lambda found: not found)
    until(lambda: [f.name for f in old if os.pread(f.fileno(), 1 << 24, 0).strip(b"\0")], lambda left: not left)
    h.has_its_secret()
    until(lambda: h.encryption("node1"), lambda status: status.get("clear") == ["admin.kubeconfig"])
    expect({"store", "keys/ca.key", "configuration/applied.json"} <= set(h.encryption("node1")["protected"]), "node1")
    until(lambda: h.encryption("node2"), lambda s: s.get("clear") == ["keelson.yaml"] and "node/serving.pem" in s["protected"])
    h.shell.env["KUBECONFIG"] = h.kubeconfig("node1")
    expect("admin.kubeconfig" in h.shell.run(PAGE, "Check a node"), "the manual's command")


def backups_are_downloaded_as_they_were_and_new_ones_are_encrypted(h: Nodes) -> None:
    for name, content in h.backups.items():
        expect(h.download(name) == content, f"{name} has other bytes")
    h.take_backup("later", True)
    expect(stolen_disk.search(Backup(h.backups["later"]).text, VALUES) >= {SECRET}, "a plain backup has the Secrets")
    same(h.found("node1"), {})
    same([data for data in h.backup_files() if not data.startswith(b"KEELSEA1")], [h.backups["encrypted"]])
    h.take_backup("encrypted-later", False)


def waits(h: Nodes, name: str, *words: str) -> str:
    """Returns the pin of its rescue port."""
    def state() -> dict[str, bytes]:
        return {path: data for path, data in stolen_disk.files(h.host(name).data) if path.split("/")[0] != "images"}
    before, lines = state(), len(h.log(name, 100_000))
    h.start(name, wait=False)
    until(lambda: h.log(name, 100_000)[lines:], lambda said: all(word in said for word in ("waits and changes nothing", *words)))
    expect(state() == before and not {"keys", "control", "node"} & set(h.roles(name)), "it has started")
    return str(until(lambda: PIN.findall(h.log(name, 100_000)[lines:]))[0])


def a_node_waits_for_a_tpm_that_is_missing(h: Nodes) -> None:
    h.kill("node2")
    h.tpms["node2"].stop()
    Path(h.host("node2").data, "disk-key/sealed").write_bytes(b"damaged")
    waits(h, "node2", "there is no TPM", "put the disk back")
    h.tpms["node2"].start()
    h.has_its_secret()
    same(*(Path(h.host("node2").data, "disk-key", copy).read_bytes() for copy in ("sealed", "copy")))


def health_warns_until_a_node_has_a_passphrase(h: Nodes) -> None:
    def warned() -> list[str]:
        return re.findall(r'"message": "(\w+) loses its keys', h.shell.script("keelson health --wait -o json"))
    expect(h.encryption("node1")["recoveryPassphrase"], "backup.passphrase serves on a control plane node")
    same(warned(), ["node2"])
    h.shell.env["NODE"] = "node2"
    h.shell.run(PAGE, "Set or change the passphrase")
    until(warned, lambda names: not names)
    expect("node/serving.pem" in h.encryption("node2")["protected"], h.encryption("node2"))
    h.values.append((h.shell.dir / "node2-passphrase.txt").read_text().strip().encode())
    same(h.found("node2"), {})


def unlock(h: Nodes, name: str, passphrase: str, *flags: str) -> str:
    return subprocess.run([h.binary, "rescue", "unlock", h.host(name).address, "-", "--kubeconfig", h.kubeconfig("node1"), *flags],
                          input=passphrase, text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT).stdout


def next_pin(h: Nodes, name: str, old: str) -> str:
    """The rescue port takes the node's own certificate once it can read it, while it has clients."""
    def logged() -> str:
        h.shell.script(f"curl -sk https://{h.host(name).address}:10270/")
        return str(PIN.findall(h.log(name, 100_000))[-1])
    return until(logged, lambda pin: pin != old)


def restart_after_clearing(h: Nodes, name: str) -> str:
    h.kill(name)
    h.tpms[name].clear()
    return waits(h, name, "the TPM was cleared", "keelson rescue unlock")


def starts_by_itself(h: Nodes, name: str) -> None:
    h.kill(name)
    h.start(name)
    h.has_its_secret()


def a_worker_is_unlocked_through_its_rescue_port(h: Nodes) -> None:
    (h.shell.dir / "node2-passphrase.txt").rename(h.shell.dir / "recovery-passphrase.txt")
    right = (h.shell.dir / "recovery-passphrase.txt").read_text()
    pin = restart_after_clearing(h, "node2")
    h.shell.env.update(ADDRESS=h.host("node2").address, PIN=pin)
    expect("requires --pin" in unlock(h, "node2", right, "--insecure-skip-tls-verify"), "an unverified node gets it")
    for name in h.hosts:  # node1 has a certificate of the cluster's CA
        said = unlock(h, name, right, "--pin", "sha256//" + base64.b64encode(bytes(32)).decode())
        expect("keelson: " in said and "POST /unlock" not in h.log(name, 100_000), said)
    said = h.shell.script('curl -sk --data-binary @recovery-passphrase.txt "https://$ADDRESS:10270/unlock"')
    expect("client certificate" in said, said)
    expect("up to 255 bytes" in unlock(h, "node2", "x" * 256, "--pin", pin), "a long one")
    expect("wrong passphrase" in unlock(h, "node2", PASSPHRASE, "--pin", pin), "a wrong one")
    expect("unlocked" in h.shell.run(PAGE, "If the TPM is missing or cleared"), "the manual's command")
    h.has_its_secret()
    said = unlock(h, "node2", right, "--pin", next_pin(h, "node2", pin))
    expect("not locked" in said, f"a second time: {said}")
    starts_by_itself(h, "node2")


def configure(h: Nodes, text: str) -> None:
    h.write_config("node1", f"endpoint: {h.host('node1').api}\n{text}\n")


def a_passphrase_in_the_file_unlocks_and_the_status_says_so(h: Nodes) -> None:
    configure(h, f"encryption: {{recovery_passphrase: {FIRST}}}")
    starts_by_itself(h, "node1")
    status = until(lambda: h.encryption("node1"), lambda status: "protected" not in status)
    expect({"store", "keys/ca.key"} <= set(status["clear"]) and "holds the passphrase" in status["message"], status)
    h.tpms["node1"].stop()
    starts_by_itself(h, "node1")
    until(lambda: h.encryption("node1"), lambda status: not status["tpm"] and "there is no TPM" in status["message"])
    same(h.found("node1"), {})
    h.tpms["node1"].clear()
    starts_by_itself(h, "node1")
    configure(h, "")
    starts_by_itself(h, "node1")
    until(lambda: h.encryption("node1"), lambda s: s["tpm"] and s["recoveryPassphrase"] and s["clear"] == ["admin.kubeconfig"])


def a_changed_passphrase_ends_the_old_one_and_guesses_are_limited(h: Nodes) -> None:
    configure(h, f"encryption: {{recovery_passphrase: {SECOND}}}")
    starts_by_itself(h, "node1")
    configure(h, f"encryption: {{recovery_passphrase: {FIRST}}}")
    pin = restart_after_clearing(h, "node1")
    expect("The one that it has is wrong" in h.log("node1"), h.log("node1"))
    for wrong in FIRST, PASSPHRASE, "3", "4", "5":
        expect("wrong passphrase" in unlock(h, "node1", wrong, "--pin", pin), wrong)
    expect("too many attempts" in unlock(h, "node1", SECOND, "--pin", pin), "a sixth attempt")
    configure(h, "")
    h.shell.env.update(ADDRESS=h.host("node1").address, PIN=restart_after_clearing(h, "node1"))
    (h.shell.dir / "recovery-passphrase.txt").write_text(SECOND + "\n")
    h.shell.run(RESCUE_PAGE, "1. Extract your credentials")
    h.shell.run(RESCUE_PAGE, "A node that has never joined")
    expect("unlocked" in h.shell.run(RESCUE_PAGE, "Unlock the disk"), "curl")
    h.wait_ready("node1")
    h.has_its_secret()
    h.shell.check_all_run("tests/cluster/machine/encryption_test.py")


def sealing_is_turned_off_and_on(h: Nodes) -> None:
    configure(h, "encryption: {tpm: false}")
    starts_by_itself(h, "node1")
    until(lambda: h.encryption("node1"), lambda status: not status["tpm"] and "protected" not in status)
    h.tpms["node1"].clear()
    starts_by_itself(h, "node1")
    configure(h, "")
    starts_by_itself(h, "node1")
    until(lambda: h.encryption("node1"), lambda status: status["tpm"] and status["clear"] == ["admin.kubeconfig"])


def without_the_passphrase_a_backup_is_restored(h: Nodes) -> None:
    ca = Path(h.host("node1").data, "keys/ca.crt").read_text()
    h.kill("node1")
    h.tpms["node1"].clear()
    waits(h, "node1", "the TPM was cleared")
    h.stop("node1")
    h.write_config("node1", f"endpoint: {h.host('node1').api}\nbackup: {{passphrase: {PASSPHRASE}}}\n")
    h.inside("node1", h.binary, "restore", f"{h.dir}/encrypted-later.backup", "--data", h.host("node1").data,
             "--config", h.host("node1").config, "--yes")
    h.start("node1", wait=False)
    h.wait_ready("node1")
    same(Path(h.host("node1").data, "keys/ca.crt").read_text(), ca)
    same(base64.b64decode(json.loads(pods.kubectl(h, "get", "secret", "pw", "-o", "json"))["data"]["pw"]).decode(), SECRET)
    same(h.found("node1"), {})


if __name__ == "__main__":
    hosts.enter_namespace()
    sys.exit(hosts.run(Nodes(), [(step.__name__.replace("_", " "), step) for step in (
        secret_values_stay_off_a_disk_without_a_tpm, without_a_tpm_the_search_finds_what_the_status_lists,
        a_tpm_that_is_added_encrypts_everything_and_overwrites_the_old_bytes,
        backups_are_downloaded_as_they_were_and_new_ones_are_encrypted, a_node_waits_for_a_tpm_that_is_missing,
        health_warns_until_a_node_has_a_passphrase, a_worker_is_unlocked_through_its_rescue_port,
        a_passphrase_in_the_file_unlocks_and_the_status_says_so, a_changed_passphrase_ends_the_old_one_and_guesses_are_limited,
        sealing_is_turned_off_and_on, without_the_passphrase_a_backup_is_restored)]))
