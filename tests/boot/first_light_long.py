#!/usr/bin/env python3
"""The README's installation on a mini PC with a TPM, which then does what a user does first (tests/lib/everyday.py). After a
power cut everything returns by itself, and the disk holds no secret. hardware_long.py tries every profile without a TPM.
tests/docs/tour_test.py and containers/disk_secrets.py have most of these checks on guests that CI boots anyway."""

import base64
import subprocess
import sys
import tempfile
from pathlib import Path

sys.path[:0] = [str(Path(__file__).resolve().parents[1] / name) for name in ("lib", "docs")]
import beds  # noqa: E402
import everyday  # noqa: E402
import pages  # noqa: E402
import stolen_disk  # noqa: E402
from everyday import CANARY  # noqa: E402
from flashed_machine import BOOT, DELETION, POWER_CUT, RUNNING, WEB_CONSOLE, FlashedMachine  # noqa: E402
from pods import inside, same  # noqa: E402
from waiting import retry, until  # noqa: E402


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


if __name__ == "__main__":
    sys.exit(beds.run(FlashedMachine("mini-pc", dhcp_name="attic", tpm=True), [
        BOOT, *RUNNING, WEB_CONSOLE,
        *everyday.deploying(), *everyday.USING, ("the secrets are removed from the boot partition", boot_secrets_are_removed),
        (f"the plug is pulled and everything returns: {POWER_CUT[0]}", power_cut),
        ("the whole disk holds no Secret and no key", the_disk_holds_no_secret),
        DELETION], keep_going=False))
