#!/usr/bin/env python3
# timeout: 1500
"""The README's installation on a mini PC with a TPM, which then does what a user does first (tests/lib/everyday.py). After a
power cut everything returns by itself, and the disk holds no secret. hardware_long.py tries every profile without a TPM."""

import base64
import re
import subprocess
import sys
import tempfile
from pathlib import Path

sys.path[:0] = [str(Path(__file__).resolve().parents[1] / name) for name in ("lib", "docs")]
import beds  # noqa: E402
import everyday  # noqa: E402
import pages  # noqa: E402
import stolen_disk  # noqa: E402
from everyday import CANARY, NODE_PORT  # noqa: E402
from flashed_machine import BOOT, POWER_CUT, RUNNING, FlashedMachine  # noqa: E402
from pods import inside, same  # noqa: E402
from waiting import DEADLINE, retry, until  # noqa: E402


def web_console(m: FlashedMachine) -> None:
    url = f"https://127.0.0.1:{m.api_port('node1')}/ui/"
    said = m.tool("up")
    assert url in said, said
    command = re.findall(r"login link with: +(.*)", said)[0]
    link = subprocess.run(command, shell=True, capture_output=True, text=True, timeout=DEADLINE)
    assert link.stdout.startswith(url + "#code="), link
    assert "main.js" in m.k("get", "--raw", "/ui/")
    until(m.console, lambda screen: url in screen, what="the screen to name the web console")


def secrets_on_the_disk(m: FlashedMachine) -> set[str]:
    keys = stolen_disk.scalars_of(subprocess.check_output(["mtype", "-i", f"{m.home}/keelson.img@@1M", "::keelson.yaml"]))
    assert keys, "keelson.yaml has no key of a CA"
    passphrase = (m.home / "recovery-passphrase.txt").read_bytes().strip()
    return stolen_disk.search_image(m.disk_image, [CANARY.encode(), passphrase, *keys])


def boot_secrets_are_removed(m: FlashedMachine) -> None:
    found = secrets_on_the_disk(m)
    assert "a PEM key" in found and CANARY not in found, found
    until(lambda: m.api().get("nodemachine", m.name)["status"]["encryption"]["clear"],
          lambda clear: {"boot/keelson.yaml", "store"} <= set(clear))
    with tempfile.TemporaryDirectory() as directory:
        shell = pages.Shell(directory)
        shell.env["KUBECONFIG"] = str(Path(m.dir, "kubeconfig").absolute())
        shell.run("docs/security/encryption-at-rest.md", "Remove secrets from the boot partition")
        shell.check_all_run("tests/boot/first_light_test.py")
    stolen_disk.wait_protected(m.k, m.name)


def power_cut(m: FlashedMachine) -> None:
    def uids() -> set[str]:
        return {p["metadata"]["uid"] for p in everyday.web_pods(m)}

    def boot_id() -> str:
        return str(m.node()["status"]["nodeInfo"]["bootID"])
    everyday.wait_rollout(m, "statefulset/db", 120)
    until(lambda: inside(m, "db-0", "cat /data/log; sync"), lambda log: log == "started\n")
    written = inside(m, "db-0", "head -c 15000000 /dev/zero >/data/more 2>/dev/null; stat -c %s /data/more; rm /data/more")
    assert int(written) < 10 << 20, "a volume is larger than its claim"
    pods_before, boot_before = uids(), boot_id()
    m.power_cut()
    until(boot_id, lambda now: now != boot_before, what="another boot")
    everyday.wait_rollout(m, seconds=240)
    same(uids(), pods_before)
    until(lambda: inside(m, "db-0", "cat /data/log"), lambda log: log == "started\nstarted\n")
    everyday.wait_version(m, "v1")


def the_disk_holds_no_secret(m: FlashedMachine) -> None:
    same(base64.b64decode(m.api().get("secret", "canary")["data"]["v"]).decode(), CANARY)
    stolen_disk.wait_protected(m.k, m.name)
    same(secrets_on_the_disk(m), set())
    same(retry(lambda: inside(m, everyday.web_pod(m), "echo $PASSWORD")).strip(), CANARY)


def nothing_is_left_after_deletion(m: FlashedMachine) -> None:
    uids = [p["metadata"]["uid"] for p in m.api().list("pods") if re.match("web-|db-|client", p["metadata"]["name"])]
    same(len(uids), 4)
    assert m.leftovers(uids), "the inspector does not see the pods while they are there"
    journal = m.shell("grep -h ' runtime: ' /host/state/journal/*")
    assert "CONFIG_" not in journal, f"the image's kernel lacks something: {journal}"
    m.k("delete", "statefulset/db", "pvc/data-db-0", "deployment/web", "service/web", "configmap/web-config", "pod/client",
        "--timeout=120s", timeout=130)
    until(lambda: not everyday.web_pods(m), what="the pods to be deleted")
    until(lambda: m.leftovers(uids), lambda left: not left, pause=2)
    address = m.reach(NODE_PORT)
    try:
        everyday.get(address, timeout=3)
    except OSError:
        return
    raise AssertionError("the node port still responds")


if __name__ == "__main__":
    sys.exit(beds.run(FlashedMachine("mini-pc", dhcp_name="attic", tpm=True), [
        BOOT, *RUNNING, ("the screen and qemu/cluster name the web console, and the login command works", web_console),
        *everyday.deploying(), *everyday.USING, ("the secrets are removed from the boot partition", boot_secrets_are_removed),
        (f"the plug is pulled and everything returns: {POWER_CUT[0]}", power_cut),
        ("the whole disk holds no Secret and no key", the_disk_holds_no_secret),
        ("nothing is left after deletion", nothing_is_left_after_deletion)], keep_going=False))
