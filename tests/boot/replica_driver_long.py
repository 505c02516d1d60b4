#!/usr/bin/env python3
"""drivers/replica with the real DRBD, both copies in one guest. Arguments select steps by a part of their names."""

import re
import sys
from pathlib import Path
from typing import Callable

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "lib"))
import steps  # noqa: E402
from emulation import BUILD  # noqa: E402
from replica_comparison import the_model_agrees  # noqa: E402
from replica_guest import DEVICES, MINOR, NAME, Guest  # noqa: E402
from waiting import until  # noqa: E402

INITIAL, EMPTY, REBUILD = "create=1", "create=2", "create=3"
IN_SYNC = ["Connected Primary/Secondary UpToDate/UpToDate running clean", "Connected Secondary/Primary UpToDate/UpToDate running clean"]
ABSENT = "Unconfigured Secondary/Secondary Diskless/Diskless running clean"
MIB = 1 << 20


def files(side: str) -> str:
    return f"/{side}/replicated/{NAME}/keelson-{NAME[4:]}"


def copy(side: str) -> str:
    return f"/{side}/volumes/{NAME}"


def connect(g: Guest, options: str = "", primary: str = "a") -> None:
    for side in "ab":
        g.act(side, f"connect {options}")
    until(g.status, lambda s: s == (IN_SYNC if primary == "a" else IN_SYNC[::-1]))


def create(g: Guest, size: str = "mib=40", mount: str = "") -> None:
    g.act("a", f"promote {INITIAL} {size}")
    g.act("a", f"mount format=1 {mount}")
    g.act("b", f"join {INITIAL} {size}")
    connect(g)


def suspend(g: Guest) -> None:
    g.act("b", "disconnect")
    until(g.status, lambda s: "suspended" in s[0])


def wait_for_write_in_flight(g: Guest) -> None:
    until(lambda: g.sh(f"grep -A1 ^{MINOR}: /proc/drbd"), lambda text: " ap:0 " not in text)


def current_id(g: Guest, side: str) -> int:
    return int(g.sh(f"drbdsetup-84 get-gi {DEVICES[side]}").split(":")[0], 16) & ~1


def sent_mib(g: Guest) -> float:
    """That b has received since it was attached."""
    return int(re.findall(r" dw:(\d+)", g.sh(f"grep -A1 ^{MINOR + 1}: /proc/drbd"))[0]) / 1024


def assert_equal_copies(g: Guest) -> None:
    g.act("a", "unmount")
    g.sh(f"cmp {copy('a')}/data {copy('b')}/data; e2fsck -fn {copy('b')}/data")


def assert_no_holes(g: Guest) -> None:
    for line in g.sh(f"stat -c '%s %b %n' {copy('a')}/*data {copy('b')}/*data").splitlines():
        assert int(line.split()[1]) * 512 >= int(line.split()[0]), line


def an_unused_host_loads_nothing_and_says_what_it_lacks(g: Guest) -> None:
    assert g.attempt("a", "status") == "ok: 0 bytes"
    assert g.inspect("a") == {"state": "none", "mounted": "0", "generation": "0"}
    g.act("a", "disconnect,demote,abandon,down name= directory=")
    assert "drbd" not in g.sh("cat /proc/modules")
    for cause, remedy, words in (("mv /system/sbin/drbdmeta /tmp", "mv /tmp/drbdmeta /system/sbin", "install drbd-utils"),
                                 ("mkdir /etc/drbd.d; touch /etc/drbd.d/r0.res", "rm -r /etc/drbd.d", "uses DRBD itself"),
                                 ("mv /lib/modules /lib/away", "mv /lib/away /lib/modules", "lacks the module"),
                                 ("/sbin/modprobe drbd; drbdsetup-84 new-resource r0; drbdsetup-84 new-minor r0 0 0", "drbdsetup-84 down r0; rmmod drbd",
                                  "remove the devices")):
        g.sh(cause)
        results = [g.attempt("a", command) for command in ("inspect", f"join {INITIAL} mib=8", "status")]
        g.sh(remedy)
        assert all(r.startswith("not supported") and words in r for r in results[:2]) and results[2] == "ok: 0 bytes", results
    assert "network or user namespace" in g.sh("unshare -n replica_step a inspect")


def invalid_calls_are_refused(g: Guest) -> None:
    for option in "name=pvc-..", "name=", "port=1000", "mib=0", "state=", "directory=volumes", f"directory={files('a')}":
        assert g.attempt("a", f"join {option} {INITIAL} mib=8").startswith("bad request"), option
    assert g.attempt("a", "connect b=::1").startswith("bad request")
    assert g.attempt("a", f"join {INITIAL} mib=8 directory=/tmp").startswith("invalid object")
    assert g.attempt("a", f"inspect directory=/tmp/keelson-{NAME[4:]}").startswith("unavailable")
    assert g.attempt("a", "join mib=8").startswith("not found")
    assert g.sh("ls /a/volumes") == "" and g.status() == [ABSENT] * 2


def a_new_volume_sends_only_what_was_written_and_moves(g: Guest) -> None:
    create(g, "mib=512")
    assert g.sh("cat /sys/module/drbd/parameters/minor_count /sys/block/loop1[23]00[01]/loop/dio").split() == ["1"] * 5
    assert sent_mib(g) < 8, sent_mib(g)
    generations = {g.inspect(side)["generation"] for side in "ab"}
    assert len(generations) == 1 and generations != {"0"}, generations
    g.sh(f"echo first >{files('a')}/file")
    assert g.inspect("a")["mounted"] == "1" and g.attempt("a", "demote").startswith("busy")
    assert g.attempt("a", "inspect name=pvc-00000000-0000-4000-8000-000000000002").startswith("already exists")
    g.act("a", "unmount")
    g.act("a", "demote")
    before = current_id(g, "b")
    g.act("b", "promote,mount verify=1 mib=512 state=2")
    assert current_id(g, "b") != before and g.sh(f"cat {files('b')}/file") == "first"
    g.act("a", "join mib=512")
    connect(g, primary="b")
    assert {g.inspect(side)["generation"] for side in "ab"}.isdisjoint(generations | {"0"})
    g.remove_copies()
    assert g.sh("ls /sys/block /a/replicated /b/replicated | grep -c 'drbd\\|loop1[23]\\|pvc' || true") == "0"


def calls_run_in_their_order(g: Guest) -> None:
    g.act("a", f"join,promote,demote,down,promote,disconnect,inspect {INITIAL} mib=8 state=7")
    assert g.status()[0].startswith("StandAlone Primary") and g.inspect("a")["state"] == "7"


def a_partition_suspends_writes_until_the_peer_returns(g: Guest) -> None:
    create(g)
    g.set_online(False)
    g.start("writer", f"echo one | dd of={files('a')}/file conv=fsync")
    until(g.status, lambda s: [line.split()[0] for line in s] == ["Connecting"] * 2 and "suspended" in s[0])
    assert g.inspect("a")["mounted"] == "1" and "exit=" not in g.sh("cat /tmp/writer")
    g.set_online(True)
    assert g.result("writer").endswith("exit=0")
    until(g.status, lambda s: s == IN_SYNC)
    assert_equal_copies(g)


def a_resumed_primary_starts_a_generation_and_sends_its_writes_later(g: Guest) -> None:
    create(g)
    before = current_id(g, "a")
    suspend(g)
    g.start("writer", f"dd if=/dev/urandom of={files('a')}/file bs=1M count=2 conv=fsync")
    g.act("a", "promote verify=1 mib=40")
    assert g.result("writer").endswith("exit=0") and current_id(g, "a") != before
    g.act("b", "join mib=40")
    connect(g)
    assert 2 <= sent_mib(g) < 8, sent_mib(g)
    assert_equal_copies(g)


def abandoning_kills_a_writer_before_its_write_is_acknowledged(g: Guest) -> None:
    create(g)
    g.sh(f"dd if=/dev/zero of={files('a')}/file bs=4k count=1 conv=fsync; cp /bin/busybox {files('a')}/sleep; sync")
    g.start("mapper", f"exec {files('a')}/sleep 1000")
    g.start("bystander", "until [ -e /tmp/go ]; do sleep 1; done")
    g.set_online(False)
    g.start("writer", f"exec dd if=/dev/urandom of={files('a')}/file bs=4k count=1 oflag=direct conv=notrunc")
    wait_for_write_in_flight(g)
    g.act("a", "abandon name= directory=")
    assert g.result("writer").endswith("exit=137") and g.result("mapper").endswith("exit=137")
    g.sh(f"! echo two | dd of={files('a')}/other conv=fsync; touch /tmp/go")
    assert g.result("bystander") == "exit=0"
    g.act("a", "unmount name= directory=")
    g.act("b", "promote,mount verify=1 mib=40")
    g.act("a", "demote,join mib=40")
    g.set_online(True)
    connect(g, primary="b")
    g.act("b", "unmount")
    assert_equal_copies(g)  # the write that only a had is gone


def abandoning_ends_an_unmount_that_hangs(g: Guest) -> None:
    create(g)
    g.sh(f"echo unwritten >{files('a')}/file")
    suspend(g)
    g.start("unmount", "replica_step a unmount")
    until(lambda: g.inspect("a")["mounted"] == "0")
    assert g.attempt("a", "demote").startswith("busy") and "exit=" not in g.sh("cat /tmp/unmount")
    g.act("a", "abandon")
    assert g.result("unmount") == "unmount: ok\nexit=0"
    g.act("a", "demote,down")


def abandoning_ends_writes_that_wait_for_the_activity_log(g: Guest) -> None:
    """The log has room for 1,237 extents of 4 MiB, and each stays in use until the peer has responded."""
    extents = 1300
    g.act("a", f"promote {INITIAL} mib={4 * extents}")
    g.act("b", f"join {INITIAL} mib={4 * extents}")
    connect(g)
    g.start("holder", f"exec sleep 1000 <{DEVICES['a']}")  # the last close would write the pages
    g.sh(f"echo 0 >/proc/sys/vm/dirty_writeback_centisecs; for i in $(seq 0 {extents - 1}); do "
         f"dd if=/dev/zero of={DEVICES['a']} bs=4k count=1 seek=$((i * 1024)) conv=notrunc status=none; done")
    g.set_online(False)
    g.start("writer", f"exec sync {DEVICES['a']}")
    until(g.status, lambda s: "suspended" in s[0])
    g.sh("echo 500 >/proc/sys/vm/dirty_writeback_centisecs")
    g.act("a", "abandon")
    assert g.result("writer").endswith("exit=137")
    g.act("b", f"promote verify=1 mib={4 * extents}")
    g.act("a", f"demote,join mib={4 * extents}")
    g.set_online(True)
    for side in "ab":
        g.act(side, "connect")
    until(g.status, lambda s: s[0].startswith(("SyncTarget", "StandAlone")))
    assert g.status()[0].startswith("SyncTarget"), "a split brain"
    assert int(re.findall(r" oos:(\d+)", g.sh("cat /proc/drbd"))[0]) > 4096 * 1000, "the extents of the log are not copied"


def a_shutdown_removes_mounted_suspended_and_secondary_devices(g: Guest) -> None:
    for online in True, False:
        create(g)
        g.sh(f"echo unwritten >{files('a')}/file")
        g.set_online(online)  # it notices only while it unmounts
        g.sh("replica_step remove; sync")
        assert g.status() == [ABSENT] * 2 and "drbd" not in g.sh("cat /proc/mounts")
        g.sh("umount /a /b")
        for side in "ab":
            g.mount(side)
        g.remove_copies()


def unmounting_reaches_other_namespaces(g: Guest) -> None:
    create(g)
    shown = "/a/kubelet/pods/1/volumes/kubernetes.io~local-volume/v"
    g.sh(f"mkdir -p {shown} /tmp/in /sys/fs/cgroup/kubepods/pod; mount --bind {files('a')} {shown}; rm -f /tmp/go /tmp/ready*")
    waits = "touch /tmp/ready$$; until [ -e /tmp/go ]; do sleep 1; done"
    joins = "echo $$ >/sys/fs/cgroup/kubepods/pod/cgroup.procs"
    g.start("hostpath", f"unshare -m --propagation private sh -c '{joins}; {waits}'")
    g.start("container", f"unshare -m --propagation private sh -c '{joins}; mount --bind {files('a')} /tmp/in; {waits}'")
    g.start("directory", f"cd {files('a')}; {waits}")
    until(lambda: len(g.sh("ls /tmp/ready*").split()) == 3)
    g.act("a", "unmount")
    g.act("a", "demote")
    g.sh("touch /tmp/go")
    assert [g.result(name).rpartition("=")[2] for name in ("hostpath", "container", "directory")] == ["0", "137", "137"]


def discards_and_zeroes_leave_no_holes(g: Guest) -> None:
    create(g)
    g.sh(f"! fstrim {files('a')}")
    g.act("a", "unmount")
    g.sh(f"! blkdiscard {DEVICES['a']}")
    g.sh(f"/system/sbin/mke2fs -qF -text4 -Elazy_itable_init=0,lazy_journal_init=0 {DEVICES['a']}")  # by WRITE_ZEROES
    assert g.status() == IN_SYNC
    assert_no_holes(g)
    assert_equal_copies(g)
    g.act("b", "down")
    g.sh(f"truncate -s 32M {copy('b')}/data; truncate -s 40M {copy('b')}/data")
    g.inspect("b")
    assert_no_holes(g)


def fill(g: Guest, mib: int) -> None:
    g.sh(f"rm -f {files('a')}/file; sync; fallocate -l {mib * MIB} {files('a')}/file")


def a_growth_sends_only_what_is_written(g: Guest) -> None:
    create(g, "holds=1")
    g.act("a", "promote verify=1 holds=600")
    g.act("a", "mount")
    fill(g, 600)
    assert int(g.sh(f"stat -f -c %c {files('a')}")) >= 600 * MIB // 16384
    g.act("b", "join holds=600")
    connect(g)
    assert len(set(g.sh("cat /sys/block/drbd*/size").split())) == 1 and sent_mib(g) < 32, sent_mib(g)
    assert_no_holes(g)
    g.act("a", "unmount")
    g.sh(f"e2fsck -fn {copy('b')}/data")


def a_suspended_primary_grows_without_its_peer(g: Guest) -> None:
    create(g, "mib=32")
    g.set_online(False)
    g.start("writer", f"echo one | dd of={files('a')}/first conv=fsync")
    wait_for_write_in_flight(g)
    g.act("a", "promote verify=1 mib=48")
    g.act("a", "mount")
    assert g.result("writer").endswith("exit=0")
    fill(g, 30)
    g.set_online(True)
    g.act("b", "join mib=48")
    connect(g)
    assert_equal_copies(g)


def an_interrupted_growth_or_creation_is_completed(g: Guest) -> None:
    g.sh(f"mkdir {copy('a')}; echo leftover >{copy('a')}/data; echo leftover >{copy('a')}/metadata")
    assert g.inspect("a")["state"] == "none"
    create(g)
    g.act("a", "unmount")
    g.act("a", "demote,down")
    g.sh(f"fallocate -l {44 * MIB} {copy('a')}/data; fallocate -l {2 * MIB} {copy('b')}/metadata")
    g.act("a", "promote mib=44")
    g.act("a", "promote verify=1 mib=48")
    g.act("a", "mount")
    g.act("b", "join mib=48")
    connect(g)
    assert g.sh("cat /sys/block/drbd*/size").split() == [str(48 * 2048)] * 2
    assert_equal_copies(g)


def the_size_of_a_claim_fits(g: Guest) -> None:
    for mib in 1, 30, 32, 93, 94, 96, 217, 500, 780, 1024, 2500:
        g.act("a", f"promote {INITIAL} holds={mib}")
        g.act("a", "mount format=1")
        fill(g, mib)
        g.remove_copies()


def a_full_disk_stops_only_creation_and_growth(g: Guest) -> None:
    assert g.attempt("a", f"promote {INITIAL} mib=8192").startswith("no space left")
    assert g.inspect("a")["state"] == "none" and int(g.sh("du -sm /a/volumes").split()[0]) < 4
    create(g)
    suspend(g)
    g.sh("fallocate -l 8G /a/volumes/filler || true; cat /dev/zero >/a/volumes/rest || true")
    assert g.attempt("a", "promote verify=1 mib=48 state=5").startswith("no space left")
    g.sh(f"dd if=/dev/urandom of={files('a')}/file bs=1M count=10 conv=fsync")
    assert g.inspect("a")["state"] == "5" and g.attempt("a", "connect mib=48").startswith("no space left")
    g.sh("rm /a/volumes/filler; sync")
    g.act("b", "join mib=48")
    connect(g, "mib=48")
    assert_equal_copies(g)


def an_encrypted_volume_needs_its_key(g: Guest) -> None:
    create(g, mount="key=1")
    identifier = g.sh(f"md5sum <{files('a')}/.volume-key-id")
    g.act("a", "unmount")
    g.act("a", "demote")
    g.act("b", "promote,mount verify=1 mib=40 key=1")
    assert g.sh(f"md5sum <{files('b')}/.volume-key-id") == identifier


def only_a_device_without_a_superblock_is_formatted(g: Guest) -> None:
    g.act("a", f"promote {INITIAL} mib=40")
    assert g.attempt("a", "mount").startswith("corrupt data") and g.inspect("a")["mounted"] == "0"
    g.act("a", "mount format=1")
    g.sh(f"echo kept >{files('a')}/file; echo test >/sys/fs/ext4/drbd{MINOR}/trigger_fs_error")
    g.act("a", "unmount,mount format=1")
    assert g.sh(f"cat /sys/fs/ext4/drbd{MINOR}/errors_count") == "0"
    g.sh(f"echo kept >{files('a')}/file")
    g.act("a", "unmount,mount format=1")
    assert g.sh(f"cat {files('a')}/file") == "kept"


def a_copy_is_protected_from_repairs_and_can_be_undeleted(g: Guest) -> None:
    g.act("a", f"promote,demote,down {INITIAL} mib=8 state=4")
    assert "copy of a replicated volume" in g.sh(f"replica_step empty {copy('a')}")
    g.sh(f"cp -a {copy('a')} /a/volumes/similar; mv {copy('a')} {copy('a')}+deleted")
    assert g.sh("replica_step empty /a/volumes/similar") == "ok"
    assert g.inspect("a")["state"] == "none" and g.inspect("a", "undelete=1")["state"] == "4"


def a_wrong_secret_does_not_connect(g: Guest) -> None:
    g.act("a", f"promote,connect {INITIAL} mib=8 secret=1")
    g.act("b", f"join,connect {INITIAL} mib=8 secret=2")
    until(g.status, lambda s: any(line.startswith("StandAlone") for line in s))
    assert "Authentication of peer failed" in g.sh("dmesg") and sent_mib(g) == 0
    g.sh("ip addr add fd00::1/128 dev lo; ip addr add fd00::2/128 dev lo")
    connect(g, "secret=3 a=fd00::1 b=fd00::2")


def an_inconsistent_copy_is_refused_and_rebuilt(g: Guest) -> None:
    create(g)
    g.act("b", f"join {REBUILD} mib=40 state=2")
    assert g.attempt("b", "promote force=1 mib=40 state=3").startswith("corrupt data") and g.inspect("b")["state"] == "2"
    g.act("a", "promote verify=1 mib=40")
    g.act("b", "join mib=40")
    connect(g)
    assert sent_mib(g) >= 40
    assert_equal_copies(g)


def a_failed_disk_is_detached_and_can_be_unmounted(g: Guest) -> None:
    create(g)
    g.sh("echo test >/sys/fs/ext4/vda/trigger_fs_error; mount -o remount,abort /a || true")
    g.sh(f"echo one | dd of={files('a')}/file conv=fsync")
    until(g.status, lambda s: s[0].startswith("Connected Primary/Secondary Diskless/UpToDate running"))
    g.act("a", "unmount")
    g.act("a", "demote")
    until(lambda: g.sh("umount /a; echo done"))
    g.sh("e2fsck -fy /dev/vda || true")
    g.mount("a")
    g.act("b", "promote,mount verify=1 mib=40")
    assert g.sh(f"cat {files('b')}/file") == "one"
    g.act("a", "join mib=40")
    connect(g, primary="b")
    g.act("b", "unmount")
    assert_equal_copies(g)


def cleaned(step: Callable[[Guest], None]) -> Callable[[Guest], None]:
    def run(g: Guest) -> None:
        try:
            step(g)
        finally:
            (g.dir / f"{step.__name__}.log").write_text(g.sh("cat /proc/drbd || true; dmesg -c"))
            g.remove_copies()
    run.__name__ = step.__name__
    return run


STEPS = [an_unused_host_loads_nothing_and_says_what_it_lacks, invalid_calls_are_refused, a_new_volume_sends_only_what_was_written_and_moves,
         calls_run_in_their_order, a_partition_suspends_writes_until_the_peer_returns,
         a_resumed_primary_starts_a_generation_and_sends_its_writes_later, abandoning_kills_a_writer_before_its_write_is_acknowledged,
         abandoning_ends_an_unmount_that_hangs, abandoning_ends_writes_that_wait_for_the_activity_log,
         a_shutdown_removes_mounted_suspended_and_secondary_devices,
         unmounting_reaches_other_namespaces, discards_and_zeroes_leave_no_holes,
         a_growth_sends_only_what_is_written, a_suspended_primary_grows_without_its_peer,
         an_interrupted_growth_or_creation_is_completed, the_size_of_a_claim_fits,
         a_full_disk_stops_only_creation_and_growth, an_encrypted_volume_needs_its_key, only_a_device_without_a_superblock_is_formatted,
         a_wrong_secret_does_not_connect, an_inconsistent_copy_is_refused_and_rebuilt, a_failed_disk_is_detached_and_can_be_unmounted,
         a_copy_is_protected_from_repairs_and_can_be_undeleted, the_model_agrees]

if __name__ == "__main__":
    guest = Guest(BUILD / "test-replica-driver")
    try:
        guest.prepare()
        sys.exit(steps.run([cleaned(s) for s in STEPS if any(word in s.__name__ for word in sys.argv[1:] or [""])], guest))
    finally:
        guest.stop()
