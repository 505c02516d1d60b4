"""With a TPM, the disk holds no secret. first_light_long.py shows that after the README's installation and a power cut."""
import sys
import tempfile
from pathlib import Path

import stolen_disk
from guest import Guest
from pods import same, until

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "docs"))
import pages  # noqa: E402

ORDER = 2  # after the steps that count the pods that have started
CANARY = "canary-5c07e1a9b4"


def configure(g: Guest) -> None:
    g.options.append("--tpm")


def secrets_on_the_disk(g: Guest) -> set[str]:
    config = Path(g.dir, "config")
    keys = stolen_disk.scalars_of((config / "keelson.yaml").read_bytes())
    assert keys, "keelson.yaml has no key of a CA"
    passphrase = (config / "recovery-passphrase.txt").read_bytes().strip()
    g.host("sync")
    return stolen_disk.search_image(g.disk_image, [CANARY.encode(), passphrase, *keys])


def only_the_boot_partition_has_secrets(g: Guest) -> None:
    variable = {"name": "PASSWORD", "valueFrom": {"secretKeyRef": {"name": "canary", "key": "v"}}}
    g.apply({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "canary"}, "stringData": {"v": CANARY}},
            g.pod("reader", container={"env": [variable], "args": ["$(PASSWORD)"]}))
    g.wait_ready("reader")
    found = secrets_on_the_disk(g)
    assert "a PEM key" in found and CANARY not in found, found
    until(lambda: g.get("nodemachine", "node1")["status"]["encryption"]["clear"],
          lambda clear: {"boot/keelson.yaml", "store"} <= set(clear))


def they_are_removed(g: Guest) -> None:
    with tempfile.TemporaryDirectory() as directory:
        shell = pages.Shell(directory)
        shell.env["KUBECONFIG"] = g.kubeconfig()
        shell.run("docs/security/encryption-at-rest.md", "Remove secrets from the boot partition")
        shell.check_all_run("tests/boot/containers/disk_secrets.py")
    g.close_shells()
    stolen_disk.wait_protected(g.k, "node1")
    same(secrets_on_the_disk(g), set())
    same(g.inside("reader", "echo $PASSWORD").strip(), CANARY)
    g.delete("reader")


STEPS = [("with a TPM, the boot partition has keys, and no partition has a Secret", only_the_boot_partition_has_secrets),
         ("after the manual's command, the whole disk holds no Secret and no key", they_are_removed)]
