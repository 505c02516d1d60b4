#!/usr/bin/env python3
# timeout: 5400
"""docs/storage/mirrors.md on the appliance. Arguments select parts, each with a machine of its own: members, halves, faults."""

import json
import os
import signal
import sys
from pathlib import Path

from data_disks_long import Machine

import cluster  # noqa: E402
import pages  # noqa: E402
import pods  # noqa: E402
import steps  # noqa: E402
from pc import MIB, run  # noqa: E402
from pods import Object, same  # noqa: E402

PAGE = "docs/storage/mirrors.md"
SERIALS = {"a": "WD-1234", "b": "WD-5678", "c": "WD-9012"}  # of the guide
PLAIN = "storage: {data_disks: {bulk: {disk: {serial: WD-1234}}}}\n"
MIRRORED = "storage: {data_disks: {bulk: {disk: {serial: WD-1234}, mirror: {serial: WD-5678}}}}\n"
DISK_MIB = 96
# The halves of each have the serials NAME-1 and NAME-2.
SOUND = ["ext4", "md", "last", "short", "both", "large"]
UNFIT = {"typo": "selects no second disk", "small": "is too small", "mixed": "sectors of 512 bytes", "photos": 'existing disk "photos"'}
MANY = {"existing_disks": {"photos": {"label": "PHOTOS"}}, "data_disks": {"clash": {"disk": {"serial": "photos-2"}}} | {
    name: {"disk": {"serial": f"{name}-1"}, "mirror": {"serial": f"{name}-2"}} for name in (*SOUND, *UNFIT, "lone", "origin")}}
SMALL_MIB, BAD_MIB = 66, 50


class Mirrored(Machine):
    pod_number = 0

    def drives(self, names: str) -> str:
        for name in names:
            self.disk(name, DISK_MIB)
        return " ".join(self.scsi(name, SERIALS[name]) for name in names)

    def plug(self, name: str) -> None:
        self.attach(name, SERIALS[name])

    def wait_mirror(self, state: str, name: str = "bulk", /, **members: str) -> Object:
        """members: their states, by key."""
        def is_so(disk: Object) -> bool:
            found = {member.get("key"): member["state"] for member in disk.get("mirror", {}).get("members", [])}
            return disk.get("phase") == "Ready" and disk.get("mirror", {}).get("state") == state and members.items() <= found.items()
        return dict(self.node.until(lambda: self.node.disks().get(name, {}), is_so)["mirror"])

    def wait_finding(self, reason: str, text: str = "") -> None:
        self.node.until(lambda: self.node.get("nodemachine", "node1")["status"].get("findings", []),
                        lambda found: any(f["reason"] == reason and text in f["message"] and not f.get("acknowledged") for f in found))
        self.shell.script("keelson acknowledge node1")

    def follow(self, heading: str, index: int | None = None) -> str:
        return self.shell.run(PAGE, heading, index)

    def wait_applied(self) -> None:
        self.node.until(lambda: self.node.get("nodeconfiguration", "node1-disks"), lambda c: (
            c.get("status", {}).get("observedGeneration") == c["metadata"]["generation"] and
            any(condition["type"] == "Applied" and condition["status"] == "True" for condition in c["status"]["conditions"])))

    def new_pod(self, size: str = "") -> None:
        """It runs only after this boot has mounted the disk, whose status is then of this boot too."""
        self.pod_number += 1
        self.node.start(f"user{self.pod_number}", "data", size)
        self.node.wait_running(f"user{self.pod_number}")

    def sh(self, script: str) -> str:
        return self.node.run(f"user{self.pod_number}", script)

    def host(self, script: str) -> str:
        name = f"inspector{self.pod_number}"
        self.node.apply(pods.pod(name, **pods.INSPECTOR, nodeName="node1"))
        self.node.wait_running(name)
        return self.node.run(name, script)

    def note(self, word: str) -> None:
        self.sh(f"echo {word} >>/v/notes; sync /v/notes /v")

    def check_data(self, notes: str) -> None:
        same(self.sh("cd /v && md5sum -c sum >/dev/null && cat notes").split(), notes.split())

    def fill(self) -> None:
        self.load_images("busybox")
        self.shell.run("docs/storage/data-disks.md", "2. Use it")
        self.new_pod("32Mi")
        self.sh("cd /v && dd if=/dev/urandom of=photo bs=1M count=8 && md5sum photo >sum && sync")
        self.note("first")

    def read_half(self, name: str) -> list[str]:
        """Its notes, without Keelson and without md."""
        disk, path = self.disk(name), ""
        same(list(disk.partitions()), ["KEELSON-MIRROR"])
        same(run("blkid", "-p", "-O", str(disk.offset("KEELSON-MIRROR")), "-ovalue", "-sTYPE", "-sVERSION", disk.path).split(),
             ["1.2", "linux_raid_member"])
        data = f"{disk.path}?offset={MIB}"
        run("e2fsck", "-fn", data)
        for start in "keelson-", "pvc-":
            listed = [line.split("/")[5] for line in run("debugfs", "-R", f"ls -p {path or '/'}", data).split()]
            path += "/" + next(entry for entry in listed if entry.startswith(start))
        return run("debugfs", "-R", f"cat {path}/notes", data).split()

    def are_equal(self, one: str, other: str) -> bool:
        data = slice(MIB, (DISK_MIB - 1) * MIB)
        return self.disk(one).path.read_bytes()[data] == self.disk(other).path.read_bytes()[data]

    def check_equal(self, one: str, other: str) -> None:
        """While the node runs, they differ during each write."""
        self.node.until(lambda: self.are_equal(one, other), bool)

    def cut_while_overwriting(self) -> None:
        """At a moment at which a has more of a file than b, which is slow. The limit delays no first request, so the file takes several."""
        word = os.urandom(8).hex()
        self.sh("dd if=/dev/zero of=/v/database bs=64k count=48 conv=notrunc,fsync")
        self.monitor("block_set_io_throttle b 0 0 400000 0 0 0")
        self.sh(f"(for i in $(seq 1000); do yes {word}-$i | head -c 3145728 >/tmp-block; "
                "dd if=/tmp-block of=/v/database bs=64k conv=notrunc,fsync; done) >/dev/null 2>&1 &")

        def stop_if_behind() -> bool:
            assert self.process
            self.process.send_signal(signal.SIGSTOP)
            os.waitpid(self.process.pid, os.WUNTRACED)
            a, b = (self.disk(name).path.read_bytes() for name in "ab")
            behind = any(a[at:at + 4096] != b[at:at + 4096] and word.encode() in a[at:at + 4096] for at in range(MIB, len(a), 4096))
            if not behind:
                self.process.send_signal(signal.SIGCONT)
            return behind
        self.node.until(stop_if_behind, bool)
        self.kill()

    def faulty(self, name: str, drive: str, sector: int, *iotypes: str) -> str:
        (self.dir / f"{name}.faults").write_text("".join(
            f'[inject-error]\nevent = "none"\niotype = "{iotype}"\nerrno = "5"\nsector = "{sector}"\n' for iotype in iotypes))
        return drive.replace("file=", f"werror=report,file=blkdebug:{name}.faults:")

    def start_check(self, name: str = "bulk") -> None:
        self.host(f"""sed -i 's/"checkDue":[0-9]*/"checkDue":1/' /host/state/disks/{name}.json""")

    def set_disks(self, **disks: Object | None) -> None:
        self.k("patch", "nodeconfiguration", "node1-disks", "--type=merge", "-p", json.dumps({"spec": {"config": {"storage": {"data_disks": disks}}}}))
        self.wait_applied()

    def use_only_half(self) -> None:
        members = self.node.wait_disk("bulk", "Refused", "set use_half")["mirror"]["members"]
        self.set_disks(bulk={"use_half": next(member["useCode"] for member in members if "useCode" in member)})

    def slow(self, names: str) -> str:
        """A rebuild of b lasts for longer than the test waits."""
        return self.drives(names).replace("id=b,", "id=b,throttling.bps-write=400000,")


# ---- members ----
def a_disk_in_use_gains_a_mirror_at_the_next_boot(m: Mirrored) -> None:
    m.boot(m.slow("ab"))
    m.fill()
    m.protect("b")
    m.follow("Add a mirror", 0)
    assert "Reboot the node" in m.wait_mirror("Pending")["message"]
    m.check_untouched()
    before, seen = m.node.disks()["bulk"], len(m.console())
    m.follow("Add a mirror", 1)
    m.wait_ready(after=seen)
    m.wait_mirror("Rebuilding", disk="Current", mirror="Rebuilding")
    same([m.node.disks()["bulk"][key] for key in ("id", "path")], [before["id"], before["path"]])
    m.new_pod()
    m.check_data("first")


def the_rebuild_survives_power_cuts(m: Mirrored) -> None:
    m.node.until(lambda: m.wait_mirror("Rebuilding"), lambda mirror: 0 < mirror.get("progressPercent", 0) < 100)
    m.note("second")
    m.boot(m.slow("b"))
    m.node.wait_disk("bulk", "Refused", "only an unfinished half is attached")
    m.boot(m.slow("ba"))
    m.new_pod()
    m.wait_mirror("Rebuilding", disk="Current", mirror="Rebuilding")
    m.note("third")
    m.cut_while_overwriting()
    m.boot(m.drives("ab"))
    m.new_pod()
    m.wait_mirror("Synchronized", disk="Current", mirror="Current")
    m.check_equal("a", "b")
    m.check_data("first second third")
    assert "bulk Ready Synchronized" in m.follow("Check a mirror")
    same([f for f in m.node.get("nodemachine", "node1")["status"].get("findings", []) if f["reason"] == "MirrorDegraded"], [])


def a_power_cut_during_a_write_leaves_equal_halves(m: Mirrored) -> None:
    m.cut_while_overwriting()
    m.boot(m.drives("ab"))
    m.new_pod()
    m.wait_mirror("Synchronized", disk="Current", mirror="Current")
    m.check_equal("a", "b")


def so_it_does_if_one_half_then_boots_alone(m: Mirrored) -> None:
    m.cut_while_overwriting()
    m.boot(m.drives("a"))
    m.new_pod()
    m.wait_mirror("Degraded", disk="Current", mirror="Missing")
    m.wait_finding("MirrorDegraded", "WD-5678")
    m.plug("b")
    m.wait_mirror("Synchronized", disk="Current", mirror="Current")
    m.check_equal("a", "b")


def a_pulled_disk_stops_no_pod_and_catches_up(m: Mirrored) -> None:
    m.detach("a")
    m.note("fourth")
    m.wait_mirror("Degraded", disk="Missing", mirror="Current")
    m.wait_finding("MirrorDegraded", "WD-1234")
    m.note("fifth")
    m.plug("a")
    m.wait_mirror("Synchronized")
    m.check_data("first second third fourth fifth")


def the_monthly_check_finds_a_read_error(m: Mirrored) -> None:
    m.start_check()
    same(m.node.until(lambda: m.wait_mirror("Synchronized"), lambda mirror: "lastCheckTime" in mirror).get("mismatchedSectors", 0), 0)
    m.stop()
    m.check_equal("a", "b")
    m.boot(m.drives("b") + " " + m.faulty("a", m.drives("a"), (DISK_MIB - 10) * MIB // 512, "read"))
    m.new_pod()
    m.start_check()
    m.wait_finding("IOErrors", "WD-1234")
    m.wait_mirror("Synchronized", disk="Current", mirror="Current")
    m.check_data("first second third fourth fifth")


def a_failed_member_is_replaced_by_a_disk_with_data(m: Mirrored) -> None:
    device = next(Path(member["device"]).name for member in m.wait_mirror("Synchronized")["members"] if member["key"] == "disk")
    m.host(f"echo offline >/host/sys/block/{device}/device/state")
    m.note("sixth")
    m.wait_mirror("Degraded", disk="Failed", mirror="Current")
    m.wait_finding("MirrorDegraded", "WD-1234")
    run("mke2fs", "-qF", m.disk("c", 2 * DISK_MIB).path)
    m.protect("c")
    m.plug("c")
    m.follow("Replace a member")
    m.wait_applied()
    m.node.until(lambda: m.wait_mirror("Degraded", disk="Refused"), lambda mirror: "holds data" in mirror["message"])
    m.check_untouched()
    m.follow("Erase a disk for the mirror")
    m.wait_mirror("Synchronized", disk="Current", mirror="Current")
    m.note("seventh")
    same(m.node.get("pod", f"user{m.pod_number}")["status"]["containerStatuses"][0]["restartCount"], 0)


def the_owner_goes_back_to_the_other_half(m: Mirrored) -> None:
    m.k("delete", "pods", "--all", "--grace-period=1")
    m.detach("a")
    m.plug("a")
    m.set_disks(bulk={"disk": {"serial": SERIALS["a"]}, "mirror": None})
    m.node.wait_disk("bulk", "Refused", "has the current data")
    m.use_only_half()
    m.new_pod()
    m.check_data("first second third fourth fifth")
    m.stop()
    m.check_equal("b", "c")
    same(m.read_half("c"), "first second third fourth fifth sixth seventh".split())


# ---- halves ----
def a_new_data_disk_is_mirrored_at_once(m: Mirrored) -> None:
    m.boot(m.drives("ab"))
    m.fill()
    m.follow("Add a mirror", 0)  # the same as in keelson.yaml
    m.wait_mirror("Synchronized", disk="Current", mirror="Current")
    copy = f"/keelson-{m.node.disks()['bulk']['id']}/replica"
    m.host(f"mkdir /host/state/disks/bulk{copy} && touch /host/state/disks/bulk{copy}/state")
    m.stop()
    m.check_equal("a", "b")
    for name in "ab":
        run("debugfs", "-w", "-R", f"ea_set {copy} trusted.keelson.replica 1", f"{m.disk(name).path}?offset={MIB}")
    m.system.copy("synchronized")


def one_half_boots_alone_and_the_other_then_waits(m: Mirrored) -> None:
    m.boot(m.drives("a"))
    m.new_pod()
    assert m.wait_mirror("Degraded", disk="Current", mirror="Missing").get("failures") == 1, m.host("cat /host/state/disks/bulk.json")
    m.wait_finding("MirrorDegraded", "WD-5678")
    m.note("on-a")
    same(m.host("ls /host/state/disks/bulk/*/replica"), "state\n")
    m.stop()
    m.protect("b")
    m.boot(m.drives("b"))
    m.node.wait_disk("bulk", "Refused", "may be out of date")
    m.check_untouched()


def the_owner_chooses_the_old_half_and_the_newer_is_kept(m: Mirrored) -> None:
    m.follow("Choose a half")
    m.new_pod()
    m.check_data("first")
    same(m.host("ls /host/state/disks/bulk/*/replica"), "")
    m.note("on-b")
    m.wait_applied()
    m.protect("a")
    m.boot(m.drives("ab"))
    m.new_pod()
    assert "has run apart" in m.wait_mirror("Degraded", disk="Stale", mirror="Current")["message"]
    m.check_data("first on-b")
    m.stop()
    m.check_untouched()
    m.system.copy("chosen")


def halves_that_were_both_current_and_ran_apart_wait(m: Mirrored) -> None:
    m.protect("a", "b")
    run("cp", "--sparse=always", m.disk("synchronized").path, m.system.path)
    m.boot(m.drives("ab"))
    same(sum("useCode" in member for member in m.node.wait_disk("bulk", "Refused", "have run apart")["mirror"]["members"]), 2)
    m.kill()
    m.check_untouched()
    run("cp", "--sparse=always", m.disk("chosen").path, m.system.path)


def rescued_notes(m: Mirrored, names: str, is_old: bool) -> list[str]:
    """From a node whose system disk refuses writes."""
    def curl(token: str, path: str, *options: str) -> str:
        return run("curl", "-sSk", "--noproxy", "*", "--fail-with-body", "-H", f"Authorization: Bearer {token}", *options,
                   f"https://127.0.0.1:10270{path}", cwd=m.dir)
    (m.dir / "faults").write_text('[inject-error]\nevent = "none"\niotype = "write"\nerrno = "5"\n')
    m.launch(f"{m.system.drive('nvme,serial=SYSTEM').replace('file=', 'file=blkdebug:faults:')} -device virtio-scsi-pci {m.drives(names)}")
    code = m.wait(r"rescue +https://10\.0\.2\.15:10270  code (\S+)\s")[1]
    m.monitor("hostfwd_add net0 tcp:127.0.0.1:10270-10.0.2.15:10270")
    cluster.retry(lambda: curl("", "/ui/", "-o", "page"))
    token = curl(code, "/session", "--data-binary", f"@{m.kubeconfig().parent}/recovery-passphrase.txt")
    path = m.node.until(lambda: [row["path"] for row in map(json.loads, curl(token, "/volumes").splitlines()) if row.get("claim") == "default/data"], bool)[0]
    same("may be out of date" in curl(token, "/volumes"), is_old)
    curl(token, f"/files/content?path={path}", "-o", "volume.tar")
    return run("tar", "-xOf", m.dir / "volume.tar", "./notes").split()


def the_rescue_page_opens_either_half(m: Mirrored) -> None:
    same(rescued_notes(m, "ab", is_old=False), ["first", "on-b"])
    same(rescued_notes(m, "a", is_old=True), ["first", "on-a"])
    m.check_untouched()


def a_choice_that_was_not_needed_does_not_apply_later(m: Mirrored) -> None:
    def offered() -> str:
        return str(m.node.wait_disk("bulk", "Refused", "may be out of date")["mirror"]["members"][0]["useCode"])
    m.boot(m.drives("a"))
    m.k("delete", "pods", "--all", "--grace-period=1")
    m.protect("a")
    code = offered()
    m.plug("b")
    m.wait_mirror("Degraded", disk="Stale", mirror="Current")
    record = m.host("cat /host/state/disks/bulk.json")
    m.set_disks(bulk={"use_half": code})
    m.node.until(lambda: m.host("cat /host/state/disks/bulk.json"), lambda now: now != record)
    m.detach("b")
    assert offered() != code
    m.check_untouched()


def the_half_that_was_given_up_is_imported_after_a_reset(m: Mirrored) -> None:
    volume, seen = m.node.volume("data"), len(m.console())
    m.k("create", "--raw", "/apis/machine.keelson.dev/v1alpha1/nodemachines/node1/reset", "-f", "-", input=json.dumps(
        {"nodeUID": m.node.get("node", "node1")["metadata"]["uid"], "keepConfiguration": True, "force": True}))
    m.wait_ready(after=seen)
    m.node.wait_disk("bulk", "Refused", "or from before a reset")
    m.load_images("busybox")
    m.follow("Add a mirror", 0)
    m.shell.run("docs/storage/data-disks.md", "Move a disk, or use it after a reset")
    m.use_only_half()
    m.shell.run("docs/storage/data-disks.md", "2. Use it")
    m.node.apply(pods.thing("PersistentVolume", "old", spec={
        key: volume["spec"][key] for key in ("accessModes", "capacity", "local", "nodeAffinity", "storageClassName")}))
    m.new_pod("32Mi")
    m.check_data("first on-a")
    m.protect("b")
    m.plug("b")
    assert "To use it instead" in m.wait_mirror("Degraded", disk="Current", mirror="Stale")["message"]
    m.check_untouched()
    m.follow("Erase a disk for the mirror")
    m.wait_mirror("Synchronized")
    m.stop()
    m.check_equal("a", "b")
    same(m.read_half("b"), ["first", "on-a"])


# ---- faults ----
def many_drives(m: Mirrored, **faults: tuple[int, str]) -> str:
    """faults: by disk, with _ for -; a sector, and the operations that fail there."""
    def drive(disk: str) -> str:
        m.disk(disk, SMALL_MIB - (disk == "small-2"))
        text = m.scsi(disk, disk + (",logical_block_size=4096,physical_block_size=4096" if disk in ("large-1", "large-2", "mixed-2") else ""))
        sector, iotypes = faults.get(disk.replace("-", "_"), (0, ""))
        return m.faulty(disk, text, sector, *iotypes.split()) if iotypes else text
    disks = [f"{name}-{half}" for name in (*SOUND, *UNFIT, "lone", "origin") for half in (1, 2)]
    return " ".join(drive(disk) for disk in disks if disk != "typo-2")


def only_a_suitable_second_disk_causes_a_conversion(m: Mirrored) -> None:
    run("mke2fs", "-qF", "-t", "ext4", "-L", "PHOTOS", m.disk("photos-2", SMALL_MIB).path)
    m.protect("photos-2")
    m.boot(many_drives(m))
    m.load_images("busybox")
    m.node.apply(pods.thing("NodeConfiguration", "node1-disks", "machine.keelson.dev/v1alpha1", spec={
        "nodeName": "node1", "config": {"storage": MANY}}))  # the same as in keelson.yaml
    for name in *SOUND, "lone", "origin":
        m.wait_mirror("Synchronized", name)
    for name, why in UNFIT.items():
        assert why in m.wait_mirror("Pending", name)["message"], m.node.disks()[name]
        same(list(m.disk(f"{name}-1").partitions()), ["KEELSON-DATA"])
    assert "wipeCode" not in m.node.wait_disk("clash", "Refused", 'holds the existing disk "photos"')
    m.check_untouched()
    m.host(f"cd /host/state/disks; for name in {' '.join(SOUND)} origin; do echo $name >$name/note; done; sync")


def both_halves_are_imported_without_a_copy(m: Mirrored) -> None:
    """Under a new name, once the last pod has let go of them."""
    before = m.disk("origin-2").partitions()
    m.host("cd /host/state/disks/origin; (until [ -e /done ]; do sleep 1; done) >/dev/null 2>&1 &")
    m.set_disks(origin=None, moved={"disk": {"serial": "origin-1"}, "mirror": {"serial": "origin-2"}, "import": m.node.disks()["origin"]["id"]})
    m.node.until(m.node.disks, lambda disks: "origin" not in disks)
    m.node.wait_disk("moved", "Refused", "is in use")
    m.host("touch /done")
    m.wait_mirror("Synchronized", "moved", disk="Current", mirror="Current")
    same(m.disk("origin-2").partitions(), before)


def a_working_member_is_replaced_and_the_other_removed(m: Mirrored) -> None:
    m.disk("new", SMALL_MIB)
    m.attach("new", "new")
    m.set_disks(moved={"disk": {"serial": "new"}})
    m.node.until(lambda: m.wait_mirror("Synchronized", "moved", disk="Current", mirror="Current"),
                 lambda mirror: "new" in [member["serial"] for member in mirror["members"]])
    m.set_disks(moved={"mirror": None})
    m.node.until(lambda: m.host("cat /proc/mdstat"), lambda arrays: arrays.count("[2/1]") == 1)
    m.stop()
    same(run("debugfs", "-R", "cat note", f"{m.disk('new').path}?offset={MIB}"), "origin\n")


def one_bad_half_keeps_no_mirror_from_mounting(m: Mirrored) -> None:
    last, unused = SMALL_MIB * MIB // 512 - 1, BAD_MIB * MIB // 512
    os.truncate(m.disk("short-1").path, (SMALL_MIB - 2) * MIB)
    m.disk("lone-2").path.unlink()  # a blank disk takes its place
    m.boot(many_drives(m, ext4_1=(2050, "read"), md_1=(136, "read"), last_1=(last, "read write"),
                       both_1=(unused, "read"), both_2=(unused, "read"), lone_1=(unused, "read write")))
    m.pod_number += 1
    for name in SOUND:
        m.node.until(lambda: m.host(f"cat /host/state/disks/{name}/note || true"), lambda text: text == f"{name}\n")
        m.host(f"cd /host/state/disks/{name} && echo more >>note && sync note")
    m.node.wait_disk("moved", "Missing", "matches no disk")  # only its former members are attached
    m.wait_mirror("Synchronized", "last")
    m.wait_mirror("Synchronized", "large")
    m.wait_mirror("Degraded", "md", disk="Refused", mirror="Current")
    m.wait_mirror("Degraded", "short", disk="Refused", mirror="Current")
    m.node.until(lambda: m.wait_mirror("Degraded", "lone"), lambda mirror: "is blank, and not the former member" in mirror["message"])


def a_check_that_stops_early_does_not_count(m: Mirrored) -> None:
    m.start_check("both")
    assert "lastCheckTime" not in m.node.until(lambda: m.wait_mirror("Synchronized", "both"), lambda mirror: "stopped early" in mirror.get("message", ""))


def a_read_error_of_the_only_half_stops_the_rebuild_and_no_write(m: Mirrored) -> None:
    m.set_disks(lone={"mirror_wipe": next(member["wipeCode"] for member in m.wait_mirror("Degraded", "lone")["members"] if "wipeCode" in member)})
    m.node.until(lambda: m.wait_mirror("Degraded", "lone", disk="Current", mirror="Rebuilding"), lambda mirror: "has stopped" in mirror["message"])
    m.host(f"! dd if=/host{m.node.disks()['lone']['device']} of=/dev/null bs=1M skip={BAD_MIB - 1} count=1")
    m.host("cd /host/state/disks/lone && echo 0 >note && sync note")


def a_write_error_of_the_only_half_is_reported(m: Mirrored) -> None:
    m.host(f"! dd if=/dev/zero of=/host{m.node.disks()['lone']['device']} bs=4k seek={(BAD_MIB - 1) * 256} count=1 conv=notrunc,fsync")
    m.node.wait_event("node1", "so the kernel refuses writes")
    m.node.until(lambda: m.host("cd /host/state/disks/lone && echo 1 >note && sync note && echo written || true"), lambda said: said == "written\n")


PARTS = {
    "members": (PLAIN, [a_disk_in_use_gains_a_mirror_at_the_next_boot, the_rebuild_survives_power_cuts,
                        a_power_cut_during_a_write_leaves_equal_halves, so_it_does_if_one_half_then_boots_alone,
                        a_pulled_disk_stops_no_pod_and_catches_up, the_monthly_check_finds_a_read_error,
                        a_failed_member_is_replaced_by_a_disk_with_data, the_owner_goes_back_to_the_other_half]),
    "halves": (MIRRORED, [a_new_data_disk_is_mirrored_at_once, one_half_boots_alone_and_the_other_then_waits,
                          the_owner_chooses_the_old_half_and_the_newer_is_kept, halves_that_were_both_current_and_ran_apart_wait,
                          the_rescue_page_opens_either_half, a_choice_that_was_not_needed_does_not_apply_later,
                          the_half_that_was_given_up_is_imported_after_a_reset]),
    "faults": (f"storage: {json.dumps(MANY)}\n", [only_a_suitable_second_disk_causes_a_conversion, both_halves_are_imported_without_a_copy,
                      a_working_member_is_replaced_and_the_other_removed, one_bad_half_keeps_no_mirror_from_mounting, a_check_that_stops_early_does_not_count,
                      a_read_error_of_the_only_half_stops_the_rebuild_and_no_write, a_write_error_of_the_only_half_is_reported]),
}


def main() -> int:
    failed = False
    printed: dict[pages.Block, list[str]] = {}
    for name in sys.argv[1:] or PARTS:
        config, part = PARTS[name]
        m = Mirrored(f"mirror-{name}", config)
        try:
            if not all(steps.attempt(step.__name__.replace("_", " "), step, m) for step in part):  # each builds on the last
                failed = True
                print("".join(f"# {line}\n" for line in [line for line in m.console().splitlines() if line.startswith("[")][-40:]))
            printed |= m.shell.printed
        finally:
            m.down()
    m.shell.printed = printed
    return int(failed or not (sys.argv[1:] or steps.attempt("all commands of the guide were run", m.shell.check_all_run,
                                                            "tests/boot/mirrors_long.py")))


if __name__ == "__main__":
    sys.exit(main())
