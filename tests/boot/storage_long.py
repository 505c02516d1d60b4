#!/usr/bin/env python3
# timeout: 1800
"""Network storage on an appliance without graceful node shutdown: storage_long.py [WORD...] selects steps.

Debian's own programs run in a privileged pod, as a storage driver's would."""
import io
import os
import shutil
import socket
import subprocess
import sys
import tarfile

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
import cluster  # noqa: E402
import ext4  # noqa: E402
import incidents  # noqa: E402
import isolation  # noqa: E402
import layers  # noqa: E402
import mischief  # noqa: E402
import steps  # noqa: E402
from control import expect  # noqa: E402
from guest import Guest  # noqa: E402
from nfs_server import TOOLS, NfsServer  # noqa: E402
from pods import same, until  # noqa: E402

SERVER = NfsServer(os.path.join(cluster.BUILD, "test-storage-nfs"))
NFS = {"nfs": {"server": cluster.HOST, "path": "/data"}}
TARGET = "iqn.2000-01.test:disk"
LINK = f"/dev/disk/by-path/ip-{cluster.HOST}:3260-iscsi-{TARGET}-lun-1"
MODULES = "nfsv3 nfsv4 cifs ceph rbd nbd iscsi_tcp nvme_tcp dm_thin_pool dm_snapshot dm_multipath nls_utf8 cmac ccm gcm ghash_generic".split()
NAMES = "cat /host/etc/iscsi/initiatorname.iscsi /host/etc/nvme/hostnqn"
daemons: list[subprocess.Popen[bytes]] = []


def programs() -> bytes:
    """A tar file of them and their libraries."""
    paths = [*(str(shutil.which(name, path="/usr/sbin:/sbin")) for name in ("cryptsetup", "mkfs.xfs", "modprobe")),
             *(f"{TOOLS}/unpacked/open-iscsi/sbin/{name}" for name in ("iscsid", "iscsiadm"))]
    libraries = set(layers.libraries_of(*paths))
    out = io.BytesIO()
    with tarfile.open(fileobj=out, mode="w", dereference=True) as tar:
        for path in paths:
            tar.add(path, f"opt/{os.path.basename(path)}")
        for path in libraries:
            tar.add(path, path[1:])
    return out.getvalue()


def a_driver_starts(g: Guest) -> None:
    paths = ["/dev", "/lib/modules", "/etc/iscsi", "/var/lib/driver"]
    g.apply(g.pod("driver", hostNetwork=True, volumes=[{"name": f"v{i}", "hostPath": {"path": path}} for i, path in enumerate(paths)],
                  container={"securityContext": {"privileged": True}, "volumeMounts": [
                      {"name": f"v{i}", "mountPath": path, "mountPropagation": "Bidirectional" if "driver" in path else "None"} for i, path in enumerate(paths)]}))
    g.wait_ready("driver")
    subprocess.run(g.kubectl_argv("node1", "exec", "-i", "driver", "--", "tar", "-xC", "/"), input=programs(), check=True, timeout=300)


def modules_load_with_their_signatures(g: Guest) -> None:
    said = g.inside("driver", f"set -e; /opt/modprobe -a {' '.join(MODULES)}; cd /sys/module; for m in {' '.join(MODULES)}; do cat $m/taint; done;"
                              "test -c /dev/nvme-fabrics -a -e /sys/bus/rbd/add_single_major")
    same(said.strip(), "")


def iscsi_with_luks_and_xfs(g: Guest) -> None:
    """Nothing but the kernel loads dm-crypt, xts and xfs."""
    lun = SERVER.dir / "lun"
    with open(lun, "wb") as f:
        f.truncate(400 << 20)
    daemons.append(subprocess.Popen(["unshare", "-m", "sh", "-c", 'mount -t tmpfs run /run; exec "$0" -f', TOOLS / "tgtd"], stderr=subprocess.DEVNULL))
    cluster.retry(lambda: socket.create_connection(("127.0.0.1", 3260), 5).close())
    for words in (f"new -m target -T {TARGET}", f"new -m logicalunit -l 1 -b {lun}", "bind -m target -I ALL"):
        cluster.retry(lambda: subprocess.run(["nsenter", "-m", "-t", str(daemons[0].pid), TOOLS / "tgtadm", "-L", "iscsi", "-t", "1", "-o", *words.split()],
                                             check=True), 10)
    node = f"/opt/iscsiadm -m node -T {TARGET} -p {cluster.HOST}"
    g.inside("driver", f"set -e; /opt/modprobe iscsi_tcp; mkdir -p /run/lock/iscsi; : >/etc/iscsi/iscsid.conf; /opt/iscsid </dev/null >/dev/null 2>&1; {node} -o new")
    cluster.retry(lambda: g.inside("driver", f"{node} --login"))
    cluster.retry(lambda: g.inside("driver", f"test -b '{LINK}'; ls /dev/disk/by-id/scsi-3*"))
    said = g.inside("driver", f"set -e; mkdir -p /run/cryptsetup /var/lib/driver/m; echo key >/key;"
                              f"/opt/cryptsetup -q luksFormat --pbkdf pbkdf2 --pbkdf-force-iterations 1000 --luks2-keyslots-size 1M '{LINK}' /key;"
                              f"/opt/cryptsetup open -d /key '{LINK}' safe; /opt/mkfs.xfs -qK /dev/mapper/safe; mount -t xfs /dev/mapper/safe /var/lib/driver/m;"
                              "echo in-the-clear >/var/lib/driver/m/file; sync /var/lib/driver/m/file; /opt/cryptsetup status safe; ls /dev/disk/by-uuid -l")
    expect("aes-xts" in said and "/sd" not in said.split("by-uuid")[-1].split("mode:")[-1] and b"in-the-clear" not in lun.read_bytes(), said)


def an_outage_of_the_nfs_server_loses_nothing(g: Guest) -> None:
    counted = SERVER.dir / "data/count"
    g.apply(g.pod("counter", "i=0; while sleep 0.2; do echo $((i += 1)) >>/v/count; done", NFS), g.pod("deleted", "while sleep 0.2; do date >&3; done 3>/v/date", NFS))
    g.wait_ready("counter", "deleted")
    until(lambda: counted.read_text() and (SERVER.dir / "data/date").exists(), bool)
    SERVER.kill()
    before = len(counted.read_text().split())
    g.apply(g.pod("new", volume=NFS))
    incidents.expect_kill("node")
    incidents.expect_kill("runtime")
    g.k("exec", "inspector", "--", "sh", "-c", mischief.FIND_ROLE + "kill -9 $(role node) $(role runtime)", check=False)
    until(lambda: g.k("get", "events", "--field-selector=involvedObject.name=new"), lambda said: "cannot connect to" in said)
    g.k("delete", "pod", "deleted", "--grace-period=1", "--wait=false")
    g.apply(g.pod("other", "true", restartPolicy="Never"))
    g.wait_status("other", "Succeeded")
    SERVER.start()
    numbers = until(lambda: counted.read_text().split(), lambda numbers: len(numbers) > before + 5, 240)
    same(numbers, [str(i + 1) for i in range(len(numbers))])
    g.wait_ready("new")
    until(lambda: g.k("get", "pods"), lambda said: "deleted" not in said, 240)
    g.delete("counter", "new", "other")
    same(g.host("grep io~nfs /proc/1/mounts; true"), "")


def the_power_button_with_a_dead_iscsi_target(g: Guest) -> None:
    """A pod's last write reaches its NFS server, and the pod starts again with the machine."""
    names = g.host(NAMES)
    g.apply(g.pod("db", "trap 'echo stopped >>/v/db; exit' TERM; echo started >>/v/db; sleep 10000 & wait", NFS, terminationGracePeriodSeconds=30))
    until(lambda: (SERVER.dir / "data/db").read_text(), bool)
    for daemon in daemons:
        daemon.kill()
        g.inside("driver", "echo lost >/var/lib/driver/m/more")
    g.stop(seconds=100)  # the kernel would wait 120 s for the target
    ext4.expect_clean(g.state_partition)
    same((SERVER.dir / "data/db").read_text(), "started\nstopped\n")
    g.start()
    until(lambda: (SERVER.dir / "data/db").read_text(), lambda text: text == "started\nstopped\nstarted\n", 240)
    same(cluster.retry(lambda: g.host(NAMES), 120), names)


def main() -> int:
    isolation.leave_network()
    chosen = [step for step in (modules_load_with_their_signatures, iscsi_with_luks_and_xfs, an_outage_of_the_nfs_server_loses_nothing,
                                the_power_button_with_a_dead_iscsi_target) if any(word in step.__name__ for word in sys.argv[1:] or [""])]
    guest = Guest("test-storage")
    try:
        SERVER.start()
        guest.up()
        failed = steps.run([a_driver_starts, *chosen], guest)
        if failed:
            guest.print_logs()
        return failed
    finally:
        guest.down()
        SERVER.stop()
        for daemon in daemons:
            daemon.kill()


if __name__ == "__main__":
    sys.exit(main())
