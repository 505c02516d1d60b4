#!/usr/bin/env python3
# guests: 2
# timeout: 3000
"""Searches whole disks for secrets (docs/security/encryption-at-rest.md): a worker's, and one that release a5e3c93 ran
on. first_light_long.py does it for a control plane node. Unlocks a protected disk whose TPM was cleared.
Arguments select steps by a word of their names."""

import base64
import json
import os
import subprocess
import sys
from pathlib import Path

sys.path[:0] = [str(Path(__file__).resolve().parents[1] / name) for name in ("lib", "docs")]
import cluster  # noqa: E402
import migrate_disk_long  # noqa: E402
import steps  # noqa: E402
import stolen_disk  # noqa: E402
from control import expect  # noqa: E402
from pc import Disk, Pc, run  # noqa: E402
from pods import pod, same, thing, until  # noqa: E402

SECRET = "canary-51c07be93a"


def a_migrated_disk_loses_its_keys() -> None:
    m = migrate_disk_long.Machine(Path(cluster.BUILD, "test-encryption-migrated"))
    tpm = None
    try:
        m.prepare()
        esp = ("-i", f"{m.disk.path}@@1M")
        config = run("mtype", *esp, "::keelson.yaml")
        values = stolen_disk.scalars_of(config.encode())
        (m.dir / "copy").write_text(config)
        for name in "keelson.yaml~", "deleted.yaml":
            run("mcopy", *esp, m.dir / "copy", f"::{name}")
        run("mdel", *esp, "::deleted.yaml")
        expect(values and "a PEM key" in stolen_disk.search_image(m.disk.path, values), "the search finds nothing")
        run(m.files / "keelson", "migrate", m.disk.path)
        (m.dir / "tpm").mkdir()
        devices = (f"{m.disk.drive('virtio-blk-pci')} -chardev socket,id=tpm0,path=tpm/socket "
                   "-tpmdev emulator,id=tpm0,chardev=tpm0 -device tpm-crb,tpmdev=tpm0")
        for starts in 2, 3:
            tpm = subprocess.Popen(["swtpm", "socket", "--tpm2", "--tpmstate", "dir=tpm", "--ctrl", "type=unixio,path=tpm/socket",
                                    "--terminate"], cwd=m.dir)
            until((m.dir / "tpm/socket").exists, bool)
            m.launch(devices, firmware=True)
            m.has_everything(starts)
            if starts == 2:
                (m.dir / "remove.json").write_text(json.dumps(stolen_disk.REMOVE_BOOT_SECRETS))
                m.k("apply", "-f", str(m.dir / "remove.json"))
            stolen_disk.wait_protected(m.k, "keelson")
            m.kill()
            tpm.wait(30)
            (m.dir / "tpm/socket").unlink(missing_ok=True)
            same(stolen_disk.search_image(m.disk.path, [*values, b"precious"]), set())
        migrate_disk_long.check_fat(m.disk)
        m.launch(m.disk.drive("virtio-blk-pci"), firmware=True)
        m.wait("sealed by the TPM of the machine")
    finally:
        m.down()
        if tpm:
            tpm.kill()


def a_worker_gives_away_nothing() -> None:
    c = cluster.Cluster(os.path.join(cluster.BUILD, "test-encryption-worker"), nodes=2, options=("--tpm", "--direct"))
    try:
        c.up()
        disk = Path(c.dir, "node2/disk.img")
        token = stolen_disk.token_of(Path(c.dir, "node2/keelson.yaml").read_text())
        db = pod("db", "sleep 10000; : $(pw)", {"secret": {"secretName": "pw"}},
                 {"image": f"{c.registry}/web:v1", "imagePullPolicy": "IfNotPresent", "envFrom": [{"secretRef": {"name": "pw"}}]})
        for o in thing("Secret", "pw", stringData={"pw": SECRET}), db:
            c.k("apply", "-f", "-", input=json.dumps(o))

        def has_its_secret() -> None:
            until(lambda: c.k("exec", "db", "--", "sh", "-c", "sync; echo $pw"), lambda said: SECRET in said, 300)
        has_its_secret()
        same(stolen_disk.search_image(disk, [SECRET.encode(), token]), {token.decode()})
        c.k("apply", "-f", "-", input=json.dumps(stolen_disk.REMOVE_BOOT_SECRETS))
        stolen_disk.wait_protected(c.k, "node2")
        c.kill("node2")
        same(stolen_disk.search_image(disk, [SECRET.encode(), token]), set())
        c.start("node2")
        has_its_secret()

        uid = c.k("get", "node", "node2", "-o", "jsonpath={.metadata.uid}")
        c.k("create", "--raw", "/apis/machine.keelson.dev/v1alpha1/nodemachines/node2/reset", "-f", "-",
                  input=json.dumps({"nodeUID": uid, "keepConfiguration": True}))
        until(lambda: c.k("get", "node", "node2", "-o", "jsonpath={.metadata.uid}"), lambda now: now != uid, 600)
        stolen_disk.wait_protected(c.k, "node2")
        same(stolen_disk.search_image(disk, [SECRET.encode(), token]), set())
    finally:
        c.down()


def a_protected_disk_is_unlocked_after_its_tpm_was_cleared() -> None:
    """Installed as in the README, so without a name, which delays the network of a locked node."""
    m = Pc(Path(cluster.BUILD, "test-encryption-cleared"))
    keelson, disk, port = m.build / "keelson", Disk(m.dir / "disk.img"), cluster.free_port()
    tpms: list[subprocess.Popen[bytes]] = []

    def boot(chip: str) -> None:
        (m.dir / chip).mkdir()
        tpms.append(subprocess.Popen(["swtpm", "socket", "--tpm2", "--tpmstate", f"dir={chip}", "--ctrl",
                                      f"type=unixio,path={chip}/socket", "--terminate"], cwd=m.dir))
        until((m.dir / chip / "socket").exists, bool)
        m.launch(f"{disk.drive('virtio-blk-pci')} -chardev socket,id=tpm0,path={chip}/socket "
                "-tpmdev emulator,id=tpm0,chardev=tpm0 -device tpm-crb,tpmdev=tpm0", firmware=True)
    try:
        run("cp", "--sparse=always", m.build / "keelson.img", disk.path)
        run(keelson, "config", "new", "--image", disk.path, "--endpoint", f"127.0.0.1:{m.port}", "--out", m.dir)
        (m.dir / "more.yaml").write_text("boot_partition: {remove_secrets: true}\n")
        run(keelson, "config", "put", "--image", disk.path, m.dir / "more.yaml")
        os.truncate(disk.path, 2 << 30)
        m.credentials, passphrase = m.dir / "admin.kubeconfig", m.dir / "recovery-passphrase.txt"
        boot("before")
        m.wait_ready()
        m.api().create(thing("Secret", "pw", stringData={"pw": SECRET}))
        node = m.api().list("nodes")[0]["metadata"]["name"]
        stolen_disk.wait_protected(m.k, node)
        m.kill()
        same(stolen_disk.search_image(disk.path, [SECRET.encode(), passphrase.read_bytes().strip()]), set())

        boot("after")
        m.wait("keelson rescue unlock")
        pin = m.wait(r"port 10270 .* pin (sha256//\S{44})")[1]
        m.wait(r"addresses +10\.")
        m.monitor(f"hostfwd_add net0 tcp:127.0.0.1:{port}-:10270")
        run(keelson, "rescue", "unlock", f"127.0.0.1:{port}", passphrase, "--pin", pin, "--kubeconfig", m.kubeconfig())
        m.wait_ready()
        same(base64.b64decode(m.api().get("secret", "pw")["data"]["pw"]).decode(), SECRET)
        stolen_disk.wait_protected(m.k, node)
    finally:
        m.down()
        for tpm in tpms:
            tpm.kill()
            tpm.wait()


if __name__ == "__main__":
    sys.exit(steps.run([step for step in (a_migrated_disk_loses_its_keys, a_worker_gives_away_nothing,
                                          a_protected_disk_is_unlocked_after_its_tpm_was_cleared)
                        if not sys.argv[1:] or any(word in step.__name__ for word in sys.argv[1:])]))
