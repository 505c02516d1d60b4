#!/usr/bin/env python3
# guests: 2
# timeout: 3600
"""docs/recover/lost-cluster.md with the stock ISO, Chromium and kubectl, and no keelson command: an appliance with a TPM runs
PostgreSQL and SQLite, loses its disk, and another machine runs both again from the bucket, which is SeaweedFS.

With the argument `recover`, it starts from what the first machine of the last run has left to its owner.
With SCREENSHOTS=DIR, the steps leave pictures there."""

import base64
import calendar
import json
import os
import re
import shutil
import subprocess
import sys
import time
from contextlib import ExitStack
from pathlib import Path
from typing import Any

from setup_page_long import HOST, KUBECONFIG, RECOVERY, REGISTRY, SETTINGS, Guest, log_in
from uefi_machine import SLOW, make_media

import cluster
import hosts
import layers
import pages
import s3
import shop_databases
import steps
import stolen_disk
from pc import run
from pods import same
from setup_page import SetupPage
from shop_databases import NAMES, ROWS, query
from volume_backups import BACKUPS, NAMESPACE, NEVER
from waiting import retry, until

PAGE, BACKUP_PASSPHRASE = "docs/recover/lost-cluster.md", "backup-passphrase.txt"
S3_PORT = 9000
ENDPOINT = f"http://{HOST}:{S3_PORT}"
KEPT = Path(cluster.BUILD, "test-lost-machine").absolute()  # what outlives the first machine


class World:
    def __init__(self, stack: ExitStack) -> None:
        self.stack = stack
        for words in "link set lo up", f"link add {hosts.BRIDGE} up type bridge", f"addr add {HOST}/24 dev {hosts.BRIDGE}":
            hosts.ip(*words.split())
        self.guests = self.old, self.new = Guest("old", 11), Guest("new", 12)
        for guest in self.guests:
            stack.callback(guest.down)
        self.dir = self.new.dir
        self.iso = make_media(self.dir, "iso")
        self.serve("dnsmasq", "--no-daemon", "--conf-file=/dev/null", "--no-resolv", "--no-hosts", "--leasefile-ro", "--local=/#/",
                   f"--interface={hosts.BRIDGE}", "--dhcp-authoritative", f"--dhcp-range={HOST},static",
                   *(f"--dhcp-host={guest.mac},{guest.address}" for guest in self.guests))
        registry, layer = layers.Registry(), shop_databases.image_layer()
        same(stolen_disk.search(layer, []), set())
        registry.add("databases", [layer])
        s3.Relay(registry.server.port, int(REGISTRY.split(":")[1]))
        (self.dir / "s3").mkdir()
        self.bucket = s3.Seaweed(str(self.dir / "s3"))
        self.end_with_test(self.bucket.process)
        s3.Relay(s3.Seaweed.PORT, S3_PORT)
        self.shell = pages.Shell(str(self.dir))
        self.shell.env.update(PATH=os.environ["PATH"], S3_ENDPOINT=ENDPOINT, S3_BUCKET="backups", AWS_ACCESS_KEY_ID=s3.KEY_ID, AWS_SECRET_ACCESS_KEY=s3.SECRET_KEY,
                              VOLUMES_KEY_ID=s3.SECOND_KEY_ID, VOLUMES_SECRET_KEY=s3.SECOND_SECRET_KEY)
        self.page = SetupPage()
        stack.callback(self.page.close)

    def end_with_test(self, process: subprocess.Popen[bytes]) -> None:
        self.stack.callback(process.wait)
        self.stack.callback(process.kill)

    def serve(self, *argv: str | Path) -> None:
        with (self.dir / "servers.log").open("a") as log:
            self.end_with_test(subprocess.Popen(["setpriv", "--pdeathsig", "KILL", *argv], stdout=log, stderr=log))

    def boot(self, guest: Guest, step: str) -> None:
        """With a TPM of its own, up to the setup page's form."""
        tpm = guest.dir / "tpm"
        tpm.mkdir()
        self.serve("swtpm", "socket", "--tpm2", "--tpmstate", f"dir={tpm}", "--ctrl", f"type=unixio,path={tpm}/socket")
        until((tpm / "socket").exists)
        (guest.dir / "arguments").write_text("io.systemd.stub.kernel-cmdline-extra=" + re.sub(r"modprobe\S+", "", os.environ["APPEND"]))
        guest.boot(self.iso, "-chardev socket,id=tpm,path=tpm/socket -tpmdev emulator,id=tpm,chardev=tpm -device tpm-crb,tpmdev=tpm -smbios type=11,path=arguments")
        self.shell.env["KUBECONFIG"] = str(guest.kubeconfig())
        log_in(self.page, guest, step)

    def install(self, guest: Guest, step: str, *files: str) -> None:
        self.page.shows("its TPM protects", "Encrypted")
        self.page.download(guest.kubeconfig().parent, *files)
        self.page.picture(f"{step}-5-review")
        self.page.click("Install")
        installed = guest.wait("Keelson: installed on /dev/vda", SLOW).end()
        self.page.shows("Keelson is installed")
        guest.wait("boot ms: ", SLOW, installed)
        guest.wait_ready(installed)
        guest.wait_node("shop1")
        same(self.page.problems(), [])


def get(guest: Guest, *words: str) -> Any:
    return json.loads(guest.k("get", *words, "--output=json"))


def wait_rows(guest: Guest, name: str, more_than: int) -> list[str]:
    return until(lambda: query(guest.k, name, ROWS), lambda rows: len(rows) > more_than, SLOW, pause=5)


def kept(name: str) -> Any:
    return json.loads((KEPT / name).read_text())


def unplug(guest: Guest) -> None:
    """Once the disk has all that the machine has written, for the search."""
    guest.k("exec", f"--namespace={NAMESPACE}", "sqlite-0", "--", "sync")
    guest.kill()


def check_disk(guest: Guest) -> None:
    """The search also finds private keys by their form. It must find the line of a log, which is not encrypted."""
    (scalar,) = stolen_disk.scalars_of(base64.b64decode(re.findall(r"client-key-data: *\"?([\w+/=]+)", guest.kubeconfig().read_text())[0]))
    texts = [(guest.kubeconfig().parent / RECOVERY).read_text().strip(), (KEPT / BACKUP_PASSPHRASE).read_text().strip(), s3.SECRET_KEY, s3.SECOND_SECRET_KEY,
             shop_databases.SECRET, kept("repository")["password"], kept("rows")["sqlite"][0].split("|")[1], shop_databases.LOG_LINE]
    same(stolen_disk.search_image(guest.disk.path, [scalar, *map(str.encode, texts)]), {shop_databases.LOG_LINE})


def create(w: World) -> None:
    """the setup page installs a machine with a TPM and encrypted volumes"""
    shutil.rmtree(KEPT, ignore_errors=True)
    w.boot(w.old, "create")
    w.page.fill("Node name (optional)", "shop1")
    w.page.fill("More settings, as in keelson.yaml (optional)", SETTINGS)
    w.page.pick("Encrypt volumes")
    w.page.picture("create-3-form")
    w.page.click("Continue")
    w.install(w.old, "create", KUBECONFIG, RECOVERY, BACKUP_PASSPHRASE)
    shutil.copytree(w.old.kubeconfig().parent, KEPT)
    stolen_disk.wait_protected(w.old.k, "shop1")


def back_up(w: World) -> None:
    """PostgreSQL and SQLite are backed up on a schedule, under writes"""
    w.shell.run(PAGE, "Before the loss", 0)
    w.old.k("create", "-f", "-", input="\n".join(map(json.dumps, shop_databases.objects(f"{REGISTRY}/databases"))))
    rows = {name: wait_rows(w.old, name, 20) for name in NAMES}
    (KEPT / "rows").write_text(json.dumps(rows))

    def schedule(text: str) -> None:
        w.old.k("patch", BACKUPS, "daily", "--type=merge", "--patch", json.dumps({"spec": {"schedule": text}}))
    created = calendar.timegm(time.strptime(get(w.old, BACKUPS, "daily")["metadata"]["creationTimestamp"], "%Y-%m-%dT%H:%M:%SZ"))
    schedule(f"@every {int(time.time()) - created + 5}s")
    at = until(lambda: get(w.old, BACKUPS, "daily")["status"]["time"], seconds=SLOW, pause=3)
    schedule(NEVER)  # so that it is the last one
    expected = ["Uploaded", *(f"shop/data-{name}-0 Succeeded {at}" for name in NAMES)]
    said = until(lambda: w.shell.run(PAGE, "Before the loss", 1), lambda text: text.splitlines() == expected or "Failed" in text, SLOW, pause=5)
    same(said.splitlines(), expected)
    for name in NAMES:
        wait_rows(w.old, name, len(query(w.old.k, name, ROWS)))  # the writer has outlived the pause
    secret = get(w.old, "secret", "volume-repository-shop1", "--namespace=kube-system")["data"]
    (KEPT / "repository").write_text(json.dumps({key: base64.b64decode(value).decode() for key, value in secret.items()}))
    (KEPT / "bucket").write_text(json.dumps({key: base64.b64encode(w.bucket.request(f"/backups/{key}")).decode() for key in w.bucket.keys()}))
    retry(lambda: w.old.k("wait", "--for=condition=Applied", "nodeconfiguration/backup-passphrase"), pause=5)
    unplug(w.old)


def search_disk(w: World) -> None:
    """its disk has no secret and no row in clear text"""
    check_disk(w.old)


def refill_bucket(w: World) -> None:
    """the bucket is as the last run has left it"""
    for key, data in kept("bucket").items():
        (w.dir / "object").write_bytes(base64.b64decode(data))
        w.bucket.request(f"/backups/{key}", "-T", str(w.dir / "object"))


def restore(w: World) -> None:
    """its disk and TPM are destroyed, and the setup page of another machine restores it from the bucket"""
    w.old.disk.path.unlink()
    shutil.rmtree(w.old.dir / "tpm", ignore_errors=True)
    w.boot(w.new, "restore")
    w.page.pick("Restore a backup")
    w.page.pick("From a bucket")
    for label, text in (("Endpoint", ENDPOINT), ("Bucket", "backups"), ("Prefix (optional)", "keelson"), ("Access key ID", s3.KEY_ID),
                        ("Secret key", s3.SECRET_KEY), ("Backup passphrase (optional)", (KEPT / BACKUP_PASSPHRASE).read_text().strip())):
        w.page.fill(label, text)
    w.page.click("List backups")
    w.page.shows("/daily-", at=".backups .choice:has(:checked)")
    w.page.picture("restore-3-form")
    w.page.click("Continue")
    w.page.shows("Replace a node", "storage.encrypt: true", REGISTRY)
    w.page.pick("The old shop1 is off, and will not start again")
    w.page.picture("restore-4-replace")
    w.page.click("Continue")
    for name in NAMES:
        w.page.shows(f"shop/data-{name}-0", "Comes back from the Backup daily", at="li")
    w.install(w.new, "restore", KUBECONFIG, RECOVERY)


def run_again(w: World) -> None:
    """both databases run again, with every row from before the backup, and take new ones"""
    said = until(lambda: w.shell.run(PAGE, "2. Wait for the volumes"), lambda text: text.count("Succeeded") == len(NAMES) or "Failed" in text, SLOW, pause=5)
    print("".join(f"# {line}\n" for line in said.splitlines()), end="")
    assert "Failed" not in said
    for name, before in kept("rows").items():
        old_text = before[0].split("|")[1]
        rows = until(lambda: query(w.new.k, name, ROWS), lambda now: now and old_text not in now[-1], SLOW, pause=5)
        same((rows[:len(before)], [int(row.split("|")[0]) for row in rows]), (before, list(range(1, len(rows) + 1))))
        print(f"# {name}: {len(before)} rows before the backup, {sum(old_text in row for row in rows)} restored")
    same(query(w.new.k, "sqlite", "PRAGMA integrity_check"), ["ok"])
    assert "automatic recovery in progress" in w.new.k("logs", f"--namespace={NAMESPACE}", "postgres-0")
    stolen_disk.wait_protected(w.new.k, "shop1")
    w.page.open_console()
    for section, row in ("Workloads", ("postgres", "1/1")), ("Volumes", ("data-sqlite-0",)):
        w.page.click(section)
        w.page.row(*row)
        w.page.picture(f"restore-7-{section.lower()}")
    w.new.picture("restore-6-screen")
    unplug(w.new)


def search_new_disk(w: World) -> None:
    """the new disk has no secret and no restored row in clear text either"""
    check_disk(w.new)


def read_with_restic(w: World) -> None:
    """plain restic reads the bucket, which still has all that the lost machine wrote"""
    repository, before, volumes = kept("repository"), kept("rows"), w.dir / "read/volumes/shop"
    env = {"PATH": os.environ["PATH"], "AWS_ACCESS_KEY_ID": s3.SECOND_KEY_ID, "AWS_SECRET_ACCESS_KEY": s3.SECOND_SECRET_KEY,
           "RESTIC_REPOSITORY": f"s3:{ENDPOINT}/backups/keelson/volumes/{repository['directory']}", "RESTIC_PASSWORD": repository["password"]}
    same(set(kept("bucket")) - set(w.bucket.keys()), set())
    run("restic", "--no-cache", "--no-lock", "check", "--read-data", env=env)
    for snapshot in (key.rsplit("/", 1)[1] for key in kept("bucket") if "/snapshots/" in key):
        run("restic", "--no-cache", "--no-lock", "restore", snapshot, "--target", w.dir / "read", env=env)
    same(run("sqlite3", volumes / "data-sqlite-0/shop.db", ROWS).splitlines()[:len(before["sqlite"])], before["sqlite"])
    text = before["postgres"][0].split("|")[1]
    assert {text} in stolen_disk.search_files(str(volumes / "data-postgres-0"), [text.encode()]).values()


def explain(w: World) -> None:
    w.page.picture("failure")
    for guest in w.guests:
        print("".join(f"# {guest.name}: {line}\n" for line in guest.console().splitlines()[-40:]), end="")
        if guest.process and guest.kubeconfig().exists():
            said = w.shell.script("{ kubectl get pods,volumerestores,events -A; kubectl get backups.machine.keelson.dev daily -o jsonpath='{.status}'; "
                                  "kubectl logs -n shop -l app --prefix; kubectl get nodemachines -o jsonpath='{..status.encryption}'; } || true")
            print("".join(f"# {line}\n" for line in said.splitlines()), end="")


def main() -> int:
    hosts.enter_namespace()
    first = (refill_bucket,) if sys.argv[1:] == ["recover"] else (create, back_up, search_disk)
    failed = False
    with ExitStack() as stack:
        w = World(stack)
        for step in *first, restore, run_again, search_new_disk, read_with_restic:
            if not steps.attempt(str(step.__doc__), step, w):
                failed = True
                if step not in (search_disk, search_new_disk):  # nothing depends on these
                    explain(w)
                    break
        if not failed and create in first:
            w.shell.check_all_run("tests/boot/lost_machine_long.py")
    return int(failed)


if __name__ == "__main__":
    sys.exit(main())
