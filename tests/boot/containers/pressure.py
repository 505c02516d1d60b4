"""A machine that runs short of memory, process ids and disk; then its runtime is killed."""
import mischief
from containers import floods
from control import expect
from guest import Guest
from pods import same, until

ORDER = 100
GREEDY = {"resources": {"requests": {"memory": "1Mi"}, "limits": {"memory": "2Gi"}}}  # beyond memory.high's reach
ROLES = "for p in $(cat /host/sys/fs/cgroup/keelson/*/cgroup.procs); do grep -q '^PPid:.1$' /proc/$p/status && echo $p $(cat /proc/$p/oom_score_adj); done; true"


def configure(g: Guest) -> None:
    g.settings["pods"].update(eviction={"hard": {"pid.available": 300}, "period_seconds": 1, "transition_seconds": 0})
    floods.configure(g)


def evicted(g: Guest, name: str, resource: str) -> None:
    g.wait_status(name, f"The node was low on resource: {resource}")
    g.delete(name)
    until(lambda: g.get("node", "node1")["status"]["conditions"],
          lambda conditions: all(c["status"] == "False" for c in conditions if c["type"].endswith("Pressure")))
    same(g.get("pod", "modest")["status"]["phase"], "Running")


def image_volume(g: Guest) -> None:
    def of(tag: str) -> dict[str, object]:
        return {"image": {"reference": f"{g.registry}/web:{tag}", "pullPolicy": "Always"}}
    g.apply(g.pod("modest", volume=of("v2"), container={"resources": {"requests": {"memory": "32Mi"}}}), g.pod("brief", volume=of("v1")))
    g.wait_ready("modest", "brief")
    same(g.inside("brief", "cat /v/www/index.html"), "v1\n")
    g.delete("brief")


def memory(g: Guest) -> None:
    roles = g.host(ROLES)
    expect(all(int(score) <= -900 for score in roles.split()[1::2]), roles)
    same(g.host("cat /host/sys/fs/cgroup/keelson/control/memory.min"), f"{64 << 20}\n")
    room = int(g.host("cat /host/sys/fs/cgroup/kubepods/memory.max"))
    g.apply(g.pod("hog", f"fallocate -l 30M /dev/shm/more; fallocate -l {room - (110 << 20)} /v/most; sleep 10000",
                  {"emptyDir": {"medium": "Memory"}}, GREEDY))
    evicted(g, "hog", "memory")
    # One that is never evicted: the kernel chooses.
    g.apply(g.pod("glutton", f"fallocate -l {room - (110 << 20)} /v/most; dd if=/dev/zero of=/dev/null bs=200M",
                  {"emptyDir": {"medium": "Memory"}}, restartPolicy="Never",
                  container=GREEDY, priorityClassName="system-cluster-critical"))
    g.wait_status("glutton", "OOMKilled")
    g.delete("glutton")
    same(g.host(ROLES), roles)


def process_ids(g: Guest) -> None:
    most = g.host("cat /proc/sys/kernel/threads-max; echo $(($(cut -d/ -f2 /proc/loadavg | cut -d' ' -f1) + 400)) >/proc/sys/kernel/threads-max")
    g.apply(g.pod("forks", "exec /v/mischief bomb", mischief.VOLUME))
    evicted(g, "forks", "pids")
    g.host(f"echo {int(most)} >/proc/sys/kernel/threads-max")


def disk(g: Guest) -> None:
    g.apply(g.pod("filler", "fallocate -l $(df -m /v | awk 'END {print $4 - 200}')M /v/all; sleep 10000", {"emptyDir": {}}))
    evicted(g, "filler", "ephemeral-storage")
    until(lambda: str(g.get("node", "node1")["status"]["images"]), lambda images: "web:v1" not in images and "web:v2" in images)
    same(g.inside("modest", "cat /v/www/index.html"), "v2\n")


def crashes(g: Guest) -> None:
    g.delete(*(p["metadata"]["name"] for p in g.get("pods")["items"] if p["metadata"]["name"] != "inspector"))
    victim = g.pod("victim", "trap exit TERM; sleep 10000 & wait", {"emptyDir": {"medium": "Memory"}}, priorityClassName="system-cluster-critical")
    mischief.Crashes(g.api(), victim, "/state/tools/mischief", "/state").sweep(3)


def bombs(g: Guest) -> None:
    """The disk has 12 MiB above the reserve. The pods are critical, so that the node takes them under pressure."""
    def spare() -> int:
        size, free = map(int, g.host("df -k /host/state | awk 'END {print $2, $4}'").split())
        return free - size * 3 // 100
    g.host(f"fallocate -l {spare() - (12 << 10)}k /host/state/ballast")
    try:
        for name in floods.FILLERS if mischief.EXHAUSTIVE else ["zeros"]:
            g.apply(g.pod(name, container={"image": f"{floods.LIAR}/{name}:1"}, priorityClassName="system-cluster-critical"))
            g.wait_status(name, "would leave less than 3 % of the disk's space")
            g.delete(name)
            until(lambda: g.host("find /host/state/images -name filler0 2>/dev/null; true"), lambda left: not left)
    finally:
        g.host("rm /host/state/ballast")
    until(lambda: g.get("node", "node1")["spec"].get("taints"), lambda taints: not taints)


CRASHES = "killed at a mount, netlink or cgroup step, the runtime goes on and leaves nothing", crashes
STEPS = [("an image is pulled and mounted as a volume", image_volume),
         ("short of process ids, the pod with the most is evicted", process_ids),
         ("short of disk, unused images go, then the pod that filled it", disk),
         ("short of memory, the pod beyond its request is evicted or killed, and never a role", memory),
         *([CRASHES] if mischief.EXHAUSTIVE else []),  # tests/cluster/pods/hardship_test.py has a sample on a host
         ("layers that fill the disk stop at the store's reserve, and are removed", bombs)]
