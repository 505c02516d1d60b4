"""An NFS server dies under load; then the power button is pressed."""
import tempfile

import ext4
from containers import nfs
from control import expect
from guest import Guest
from pods import same, until

ORDER = 200  # the machine is off afterwards
# It ends up unkillable, with unwritten data and with a file of the state partition open for writing.
WRITER = "exec 3>/v/$HOSTNAME 4>/scratch/log; echo one >&3; sync /v/$HOSTNAME; while sleep 0.2; do echo more >&3; done"


def configure(g: Guest) -> None:
    g.settings["pods"].update(shutdown=[{"priority": 0, "seconds": 60}])


def writer(g: Guest, name: str) -> dict[str, object]:
    return g.pod(name, WRITER, volumes=[{"name": "v", **nfs.inline("/data")}, {"name": "scratch", "emptyDir": {}}],
                 container={"volumeMounts": [{"name": "v", "mountPath": "/v"}, {"name": "scratch", "mountPath": "/scratch"}]})


def dead_server(g: Guest) -> None:
    """kubernetes/kubernetes 90593."""
    if not nfs.SERVER.ganesha:
        nfs.SERVER.start()
    g.apply(writer(g, "forced"), writer(g, "stays"), g.pod("idle", volume=nfs.inline("/data")),
            g.pod("last", volumes=[{"name": "last", **nfs.inline("/data")}]))
    g.wait_ready("forced", "stays", "idle", "last")
    until(lambda: [(nfs.SERVER.dir / "data" / name).read_text() for name in ("forced", "stays")], all)
    nfs.SERVER.kill()
    g.k("delete", "pod", "forced", "--force", "--grace-period=0")
    until(lambda: g.host("grep -l '^State:.D' /proc/[0-9]*/status 2>/dev/null | xargs -r grep -h Name; true"), lambda said: "sh" in said.split())
    g.apply(g.pod("other", "true", {"emptyDir": {}}, restartPolicy="Never"), g.pod("waits", volume=nfs.inline("/data")))
    g.wait_status("other", "Succeeded")
    until(lambda: nfs.events(g, "FailedMount"), lambda said: "cannot connect to" in said["waits"])
    g.k("get", "--raw", "/api/v1/nodes/node1/proxy/stats/summary")
    g.delete("other", "waits", "idle")
    same(g.k("get", "node", "node1", '-o=jsonpath={.status.conditions[?(@.type=="Ready")].status}'), "True")


def power_button(g: Guest) -> None:
    """rook/rook 2517. The mount table is large, and a second file system has unwritten data."""
    hook = "echo \"<2>the driver ends, with $(grep -c '~nfs/last' /proc/1/mounts) mounts of the workload\" >/dev/kmsg"
    g.apply(g.pod("driver", "trap exit TERM; sleep 10000 & wait", hostPID=True, terminationGracePeriodSeconds=60,
                  volumes=[{"name": "v", "hostPath": {"path": "/var/lib/driver"}}, {"name": "dev", "hostPath": {"path": "/dev"}}],
                  container={"lifecycle": {"preStop": {"exec": {"command": ["sh", "-c", hook]}}}, "securityContext": {"privileged": True},
                             "volumeMounts": [{"name": "v", "mountPath": "/v", "mountPropagation": "Bidirectional"}, {"name": "dev", "mountPath": "/dev"}]}))
    g.wait_ready("driver")
    g.host("/host/system/sbin/mke2fs -q -t ext4 -O has_journal,extent /host/var/lib/driver/disk 8M")
    said = g.inside("driver", "set -e; cd /v; mkdir m; mount -o loop disk m; p=$(printf %0250d/ $(seq 15)); mkdir -p $p;"
                              "for i in $(seq 20); do mount -t tmpfs none $p; done; echo unsynced >m/file; wc -c </proc/1/mountinfo")
    expect(int(said) > 65536, said)
    g.stop()
    said = g.console()
    expect("the driver ends, with 0 mounts of the workload" in said and "data that was not yet written to it is lost" in said,
           str([line for line in said.splitlines() if line.startswith("[")][-10:]))
    with tempfile.TemporaryDirectory() as directory:
        ext4.tool("debugfs", "-R", f"dump /host/var/lib/driver/disk {directory}/disk", g.state_partition)
        ext4.expect_clean(g.state_partition)
        ext4.expect_clean(f"{directory}/disk")
        same(ext4.tool("debugfs", "-R", "cat /file", f"{directory}/disk"), "unsynced\n")


STEPS = [("with a dead NFS server and a pod that cannot be killed, other pods start and end", dead_server),
         ("the power button ends workloads, then drivers, does not wait for the dead server, and leaves disks clean", power_button)]
