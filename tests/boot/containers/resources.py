"""Requests and limits as the kernel has them. The guest has two NUMA nodes with one CPU each."""
import incidents
import mischief
from control import expect
from guest import Guest
from pods import Object, same, until

ORDER = -1  # the sums of the classes are those of its own pods
MIB = 1 << 20
TOP = "/host/sys/fs/cgroup/kubepods"


def configure(g: Guest) -> None:
    g.settings["pods"].update(cpu_manager="static", memory_manager="static", topology={"policy": "single-numa-node"},
                            huge_pages={"2Mi": 8}, memory_throttling_percent=90, swap="LimitedSwap", reserved={"memory": "256Mi"})


def amounts(requests: str = "", limits: str = "") -> Object:
    """Each is "CPU MEMORY"."""
    return {kind: dict(zip(("cpu", "memory"), text.split())) for kind, text in (("requests", requests), ("limits", limits)) if text}


def own(g: Guest, pod: str, files: str, container: str = "c") -> list[str]:
    return g.inside(pod, f"cd /sys/fs/cgroup; cat {files}", container).splitlines()


def above(g: Guest, files: str) -> list[str]:
    return g.host(f"cd {TOP}; cat {files}").splitlines()


def kibibytes(quantity: str) -> int:
    return int(quantity[:-2]) * {"Ki": 1, "Mi": 1024}[quantity[-2:]]


def restart_kubelet(g: Guest) -> None:
    incidents.expect_kill("node")
    g.k("exec", "inspector", "--", "sh", "-c", mischief.FIND_ROLE + "kill -9 $(role node)", check=False)


def classes(g: Guest) -> None:
    # Shows Container: resources
    g.apply(g.pod("burstable", container={"resources": amounts("500m 20Mi", "1 120Mi")}),
            g.pod("pinned", volume=mischief.VOLUME, container={"resources": {"limits": {"cpu": "1", "memory": "64Mi", "hugepages-2Mi": "4Mi"}},
                  "volumeMounts": [{"name": "v", "mountPath": "/v"}, {"name": "huge", "mountPath": "/huge"}]},
                  volumes=[{"name": "v", **mischief.VOLUME}, {"name": "huge", "emptyDir": {"medium": "HugePages"}}]))
    g.wait_ready("burstable", "pinned")
    files = "cpu.weight cpu.max memory.min memory.low memory.high memory.max"
    same(own(g, "burstable", files), ["20", "100000 100000", "0", str(20 * MIB), str(110 * MIB), str(120 * MIB)])
    same(own(g, "pinned", files), ["39", "max 100000", str(64 * MIB), "0", "max", str(64 * MIB)])
    node = g.get("node", "node1")["status"]
    for_pods = kibibytes(node["capacity"]["memory"]) * 1024 - (256 + 16) * MIB
    same((kibibytes(node["allocatable"]["memory"]) * 1024, node["allocatable"]["hugepages-2Mi"]), (for_pods - 100 * MIB, "16Mi"))
    same(above(g, "cpu.weight burstable/cpu.weight besteffort/cpu.weight memory.max"), ["75", "20", "1", str(for_pods)])
    same(above(g, "memory.min pod*/memory.min memory.low burstable/memory.low burstable/pod*/memory.low"), [str(64 * MIB)] * 2 + [str(20 * MIB)] * 3)
    most, threads = above(g, "pids.max /proc/sys/kernel/threads-max")
    same(int(threads) - int(most), 500)


def huge_pages(g: Guest) -> None:
    same(g.inside("pinned", "/v/mischief huge 2; echo $?; /v/mischief huge 3; echo $?; grep -c '/huge hugetlbfs.*pagesize=2M' /proc/mounts").split(),
         ["0", "1", "1"])
    same(own(g, "burstable", "hugetlb.2MB.max"), ["0"])


def allowed(g: Guest, pod: str) -> list[str]:
    return g.inside(pod, "grep allowed_list /proc/1/status | cut -f 2").split()


def managers(g: Guest) -> None:
    same(allowed(g, "pinned"), ["1", "1"])
    g.host("cd /host/state; fallocate -l 64M swap; chmod 600 swap; mkswap swap; swapon swap")
    restart_kubelet(g)
    g.apply(g.pod("wide", container={"resources": amounts(limits="100m 460Mi")}))
    g.wait_status("wide", "TopologyAffinityError")
    same((allowed(g, "pinned"), allowed(g, "burstable")), (["1", "1"], ["0", "0-1"]))
    same(own(g, "pinned", "memory.swap.max"), ["0"])
    g.delete("pinned", "wide")
    until(lambda: allowed(g, "burstable"), lambda sets: sets == ["0-1", "0-1"])


def swap(g: Guest) -> None:
    node = until(lambda: g.get("node", "node1")["status"], lambda status: "swap" in status["nodeInfo"])
    share = 20 * 1024 * node["nodeInfo"]["swap"]["capacity"] // kibibytes(node["capacity"]["memory"])
    same(own(g, "burstable", "memory.swap.max"), [str(share - share % 4096)])
    g.inside("burstable", "head -c 8000000 /dev/urandom >/dev/shm/cold")
    used = g.host(f"cd {TOP}/burstable/pod*/????????????????????????????????*; echo 16M >memory.reclaim; cat memory.swap.current;"
                  "swapoff /host/state/swap; rm /host/state/swap")
    g.delete("burstable")
    expect(0 < int(used) <= share, f"{used} of {share}")


def resized(g: Guest, name: str) -> Object:
    def done(p: Object) -> bool:
        status, spec = p["status"], p["spec"]
        return bool(status["observedGeneration"] == p["metadata"]["generation"] and "PodResize" not in str(status["conditions"])
                    and status.get("resources") == spec.get("resources")
                    and [(c["resources"], c["ready"]) for c in status["containerStatuses"]] == [(c["resources"], True) for c in spec["containers"]])
    return dict(until(lambda: g.get("pod", name), done))


def resize(g: Guest) -> None:
    # Shows Container: resizePolicy
    rows = [(amounts("20m 20Mi", "300m 30Mi"), amounts("100m 24Mi", "400m 40Mi"), f"4|40000 100000|{40 * MIB}"),
            (amounts("100m 24Mi", "400m 40Mi"), amounts("20m 20Mi", "300m 30Mi"), f"1|30000 100000|{30 * MIB}"),
            (amounts(), amounts("50m 10Mi"), "2|max 100000|max"),
            (amounts("50m 10Mi"), amounts("50m 10Mi", "500m 20Mi"), f"2|50000 100000|{20 * MIB}"),
            (amounts("2m"), amounts("1m"), "1|max 100000|max"),
            (amounts("10m 10Mi", "1 20Mi"), amounts("10m 10Mi", "1 30Mi"), f"1|100000 100000|{30 * MIB}")]
    containers: list[Object] = [{**g.pod("", "sleep 10000; exit")["spec"]["containers"][0], "name": f"c{i}", "resources": row[0]} for i, row in enumerate(rows)]
    containers[5]["resizePolicy"] = [{"resourceName": "memory", "restartPolicy": "RestartContainer"}]
    g.apply(g.pod("six", containers=containers))
    g.wait_ready("six")
    whole = g.get("pod", "six/resize")
    del whole["metadata"]["resourceVersion"]
    for container, row in zip(whole["spec"]["containers"], rows):
        container["resources"] = row[1]
    g.api().update(whole, "resize")
    same([c["restartCount"] for c in resized(g, "six")["status"]["containerStatuses"]], [0, 0, 0, 0, 0, 1])
    g.k("exec", "six", "-c", "c0", "--", "killall", "sleep", check=False)
    until(lambda: g.get("pod", "six")["status"]["containerStatuses"][0], lambda c: c["restartCount"] == 1 and c["ready"])
    same(["|".join(own(g, "six", "cpu.weight cpu.max memory.max", c["name"])) for c in containers], [row[2] for row in rows])
    g.delete("six")


def pod_level(g: Guest) -> None:
    # Shows PodSpec: resources
    # kubernetes#104034: with hostNetwork a container could not read its own limit.
    g.apply(g.pod("whole", resources=amounts(limits="500m 50Mi")),
            g.pod("elastic", resources=amounts("100m 20Mi", "400m 40Mi"), hostNetwork=True,
                  initContainers=[{**g.pod("")["spec"]["containers"][0], "name": "side", "restartPolicy": "Always"}]))
    g.wait_ready("whole", "elastic")
    same(g.get("pod", "whole")["status"]["qosClass"], "Guaranteed")
    larger = {"resources": amounts("200m 30Mi", "600m 60Mi"), "initContainers": [{"name": "side", "resources": amounts("10m", "300m")}]}
    g.api().patch("pod", "elastic/resize", {"spec": larger}, type="strategic")
    same(resized(g, "elastic")["status"]["allocatedResources"], {"cpu": "200m", "memory": "30Mi"})
    for name, cgroup, limits in (("whole", "pod*", ["50000 100000", str(50 * MIB)]), ("elastic", "burstable/pod*", ["60000 100000", str(60 * MIB)])):
        same((own(g, name, "cpu.max memory.max"), above(g, f"{cgroup}/cpu.max {cgroup}/memory.max")), (limits, limits))
    same(own(g, "elastic", "cpu.max", "side"), ["30000 100000"])
    g.delete("whole", "elastic")


STEPS = [("QoS classes: weights, memory.min, low and high; what is allocatable bounds them all", classes),
         ("huge pages up to the limit, and as a volume", huge_pages),
         ("a CPU and a NUMA node of its own, kept over a restart and given back", managers),
         ("a Burstable container swaps within its share", swap),
         ("six containers are resized at once, and stay so over exec and restart", resize),
         ("a pod's own resources decide its class, bound its containers, and are resized", pod_level)]
