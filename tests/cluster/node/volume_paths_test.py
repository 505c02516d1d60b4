#!/usr/bin/env python3
# timeout: 600
"""Where volumes are on a node, how their paths resolve, and what a hung or foreign mount does.

Arguments select steps by function name."""

import json
import os
import signal
import stat
import subprocess
import sys
from pathlib import Path
from typing import Any

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import hosts  # noqa: E402
import incidents  # noqa: E402
import pods  # noqa: E402
from control import expect  # noqa: E402
from fuse_share import LOOKUP, FuseShare  # noqa: E402
from pods import Object, apply, get, inside, same, thing, until, wait_event, wait_ready, wait_status  # noqa: E402
from waiting import DEADLINE  # noqa: E402

Mount = tuple[Object, Object]  # a volume source, and fields of its volumeMount
KUBELET = "/var/lib/kubelet"
PRIVILEGED = {"securityContext": {"privileged": True}}
RESTARTABLE = "until [ -e /tmp/end ]; do sleep 0.2; done"
# Only after its shell has exited, which the end of the container would kill.
END = "(while kill -0 $$; do sleep 0.1; done; touch /tmp/end) >/dev/null 2>&1 &"


def pod(name: str, script: str = "sleep 10000", *mounts: Mount, container: Object | None = None, **spec: Any) -> Object:
    """By default the Nth mount is at /N."""
    one = {"volumeMounts": [{"name": f"v{i}", "mountPath": f"/{i}", **fields} for i, (_, fields) in enumerate(mounts)], **(container or {})}
    return pods.pod(name, script, container=one, nodeName="node1", volumes=[{"name": f"v{i}", **m[0]} for i, m in enumerate(mounts)], **spec)


def host(path: object, kind: str = "", **fields: str) -> Mount:
    return {"hostPath": {"path": str(path), "type": kind}}, fields


def local(h: hosts.Hosts, name: str, path: object, mode: str = "Filesystem", **more: object) -> Object:
    kind = {"accessModes": ["ReadWriteOnce"], "volumeMode": mode, "storageClassName": ""}
    here = {"required": {"nodeSelectorTerms": [{"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "Exists"}]}]}}
    apply(h, thing("PersistentVolume", f"pv-{name}", spec={**kind, "capacity": {"storage": "1Mi"}, "local": {"path": str(path)}, "nodeAffinity": here, **more}),
          thing("PersistentVolumeClaim", name, spec={**kind, "volumeName": f"pv-{name}", "resources": {"requests": {"storage": "1Mi"}}}))
    return {"persistentVolumeClaim": {"claimName": name}}


def directory(h: hosts.Hosts, name: str) -> Path:
    """A new one, with a file that has its name."""
    path = Path(h.dir, "files", name)
    path.mkdir(parents=True)
    (path / "file").write_text(name)
    return path


def on_node(h: hosts.Hosts, script: str) -> str:
    return subprocess.run(["nsenter", "-t", str(h.first_process("node1")), "-m", "-p", "sh", "-ec", script],
                          check=True, stdout=subprocess.PIPE, text=True, timeout=DEADLINE).stdout


def mount_points(h: hosts.Hosts) -> list[str]:
    return sorted(line.split()[4] for line in Path(f"/proc/{h.first_process('node1')}/mountinfo").read_text().splitlines())


def uid(h: hosts.Hosts, name: str) -> str:
    return str(get(h, "pod", name)["metadata"]["uid"])


def delete(h: hosts.Hosts, *names: str) -> None:
    """With a grace period, so that the pods stay until the node has removed them."""
    h.api().delete("pod", *names, gracePeriodSeconds=1)


def runtime_processes(h: hosts.Hosts) -> list[int]:
    """The runtime, then its workers."""
    found = {pid for pid, title in h.processes("node1").items() if title.startswith("keelson: runtime")}
    first = h.first_process("node1")
    return sorted(found, key=lambda pid: str(pid) not in Path(f"/proc/{first}/task/{first}/children").read_text().split())


def starts(h: hosts.Hosts) -> None:
    pods.boot(h)
    subprocess.run(["umount", "--lazy", "--no-canonicalize", share.path], check=True)  # the node keeps its copy
    apply(h, pod("agent", "sleep 10000", host(f"{KUBELET}/pods", "Directory", mountPropagation="HostToContainer")))
    wait_ready(h, "agent")


def mount_options(h: hosts.Hosts) -> None:
    fraction = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "0.1Gi"}}}
    apply(h, thing("PersistentVolumeClaim", "fraction", spec=fraction))
    app = pod("options", "sleep 10000", (local(h, "options", directory(h, "options"), mountOptions=["ro,noexec", "nosuid"]), {}),
              ({"persistentVolumeClaim": {"claimName": "fraction"}}, {}))
    del app["spec"]["nodeName"]
    apply(h, app)
    wait_ready(h, "options")
    seen = inside(h, "options", "echo >/1/file && grep ' /0 ' /proc/mounts").split()[3].split(",")
    expect({"ro", "noexec", "nosuid"} <= set(seen), seen)
    delete(h, "options")
    h.api().delete("pvc", "fraction")


def upstream_paths(h: hosts.Hosts) -> None:
    """The node's own mounts are still private here."""
    data, device = directory(h, "data"), Path(h.dir, "device")
    os.mknod(device, stat.S_IFBLK | 0o600, os.makedev(240, 7))  # a major number for local use: nothing is behind it
    name = {"items": [{"path": "file", "fieldRef": {"fieldPath": "metadata.name"}}]}
    sources: list[Object] = [{"emptyDir": {}}, {"emptyDir": {"medium": "Memory"}}, {"configMap": {"name": "a"}}, {"secret": {"secretName": "a"}},
                             {"downwardAPI": name}, {"projected": {"sources": [{"downwardAPI": name}]}}, local(h, "data", data)]
    mounts: list[Mount] = [(source, {}) for source in sources]
    app = pod("app", "sleep 10000", *mounts, container={"volumeDevices": [{"name": "raw", "devicePath": "/dev/raw"}]})
    app["spec"]["volumes"].append({"name": "raw", **local(h, "raw", device, "Block")})
    apply(h, thing("ConfigMap", "a", data={"file": "map"}), thing("Secret", "a", stringData={"file": "secret"}), app)
    wait_ready(h, "app")
    own = uid(h, "app")
    same(inside(h, "app", "echo disk >/0/file; echo memory >/1/file; stat -c '%F %t:%T' /dev/raw"), "block special file f0:7\n")
    same(inside(h, "agent", f"cd /0/{own}/volumes; grep . */*/file").split(), [f"kubernetes.io~{line}" for line in (
        "configmap/v2/file:map", "downward-api/v4/file:app", "empty-dir/v0/file:disk", "empty-dir/v1/file:memory",
        "local-volume/pv-data/file:data", "projected/v5/file:app", "secret/v3/file:secret")])
    same(inside(h, "agent", f"readlink /0/{own}/volumeDevices/kubernetes.io~local-volume/pv-raw"), f"{device}\n")
    same(set(inside(h, "agent", "ls /0").split()), {own, uid(h, "agent")})
    delete(h, "app")
    same((inside(h, "agent", "ls /0").split(), [m for m in mount_points(h) if own in m]), ([uid(h, "agent")], []))
    same((data / "file").read_text(), "data")


def repeated_device(h: hosts.Hosts) -> None:
    device, names = Path(h.dir, "repeated"), [f"raw{n}" for n in range(20)]
    os.mknod(device, stat.S_IFBLK | 0o600, os.makedev(240, 8))
    claim = local(h, "repeated", device, "Block")
    app = pod("repeated", "sleep 10000", container={"volumeDevices": [{"name": name, "devicePath": f"/dev/{name}"} for name in names]})
    app["spec"]["volumes"] = [{"name": name, **claim} for name in names]
    apply(h, app)
    wait_ready(h, "repeated")
    same(inside(h, "repeated", "stat -c %t:%T /dev/raw*").split(), ["f0:8"] * len(names))
    delete(h, "repeated")


def resolution(h: hosts.Hosts) -> None:
    volume, outside = directory(h, "volume"), directory(h, "outside")
    directory(h, "volume/inner")
    links = {"absolute": volume / "inner", "around": "../volume/inner", "out": outside, "up": "../outside", "dangling": "absent"}
    for name, target in links.items():
        (volume / name).symlink_to(str(target))
    (outside / "to-volume").symlink_to(volume)
    inner = [host(f"{outside}//to-volume/./inner/"), host(f"/{volume}/inner", "Directory"), host(str(volume / "inner")[1:], "Directory"),
             host(f"{volume}/", subPath="./inner//"), host(outside / "to-volume", subPath="absolute"), host(volume, subPath="around")]
    refused = {"out": "out", "up": "up", "below": "out/new", "dangling": "dangling", "in-file": "file/new"}
    copied = pod("copied", "cat /0", ({"emptyDir": {}}, {"subPath": "file"}), restartPolicy="Never")
    copied["spec"]["initContainers"] = [{**pods.helper("copy", "mkdir /v/..data; echo old >/v/..data/file; echo edited >/v/file"),
                                         "volumeMounts": [{"name": "v0", "mountPath": "/v"}]}]
    apply(h, pod("found", "sleep 10000", *inner, host(volume, subPath="absolute/new/dir"), host(outside / "untyped/dir")), copied,
          pod("through-link", "true", host(volume / "dangling/dir", "DirectoryOrCreate")),
          *(pod(name, "true", host(volume, subPath=sub), restartPolicy="Never") for name, sub in refused.items()))
    wait_ready(h, "found")
    same(inside(h, "found", "for f in /[0-5]/file; do cat $f; echo; done").split(), ["volume/inner"] * len(inner))
    for name in refused:
        waiting = wait_status(h, name, "failed to prepare subPath")["containerStatuses"][0]["state"]["waiting"]
        same(waiting["reason"], "CreateContainerConfigError")
    wait_event(h, "through-link", "does not exist")
    wait_status(h, "copied", "Succeeded")
    same(h.api().logs("copied", container="c"), "edited\n")
    same([p.exists() for p in (volume / "inner/new/dir", outside / "untyped/dir", outside / "new", volume / "absent")], [True, True, False, False])
    delete(h, "found", "copied", "through-link", *refused)


def many_mounts(h: hosts.Hosts) -> None:
    """More than twice the descriptors that the kernel passes in one message."""
    keys = [f"k{i}" for i in range(600)]
    many = pod("many", "sleep 10000", ({"configMap": {"name": "many"}}, {}))
    many["spec"]["containers"][0]["volumeMounts"] = [{"name": "v0", "mountPath": f"/m/{key}", "subPath": key} for key in keys]
    apply(h, thing("ConfigMap", "many", data={key: f"{key}\n" for key in keys}), many)
    wait_ready(h, "many")
    same(inside(h, "many", "cat /m/*").split(), sorted(keys))
    delete(h, "many")


def missing_sources(h: hosts.Hosts) -> None:
    paths = {name: directory(h, f"missing-{name}") for name in ("directory", "file", "local")}
    mounts: dict[str, Mount] = {"directory": host(paths["directory"], "Directory"), "file": host(paths["file"] / "file", "FileOrCreate"),
              "local": (local(h, "missing", paths["local"]), {})}
    apply(h, *(pod(name, RESTARTABLE, mount) for name, mount in mounts.items()))
    wait_ready(h, *mounts)
    for name, path in paths.items():
        path.rename(f"{path}.away")
        inside(h, name, END)
    for name, path in paths.items():
        waiting = wait_status(h, name, f"mount source: {path}")["containerStatuses"][0]["state"]["waiting"]
        same((waiting["reason"], path.exists()), ("CreateContainerError", False))
    delete(h, *mounts)


def bidirectional(h: hosts.Hosts) -> None:
    """kubernetes/kubernetes 106962. The token's mount and the second volume both lie in the first."""
    run = directory(h, "run")
    on_node(h, f"mkdir {run}/sub; mount --bind {run} {run}; mount -t tmpfs sub {run}/sub; mount --make-rshared /")
    both = {"mountPropagation": "Bidirectional"}
    apply(h, pod("driver", RESTARTABLE, host(run, mountPath="/var/run", **both), host(run / "sub", mountPath="/var/run/sub", **both), container=PRIVILEGED))
    wait_ready(h, "driver")
    inside(h, "driver", "cd /var/run; mkdir a sub/b; mount -t tmpfs a a; mount -t tmpfs b sub/b; " + END)
    until(lambda: get(h, "pod", "driver")["status"]["containerStatuses"][0], lambda c: c["restartCount"] == 1 and c["ready"])
    same([m for m in mount_points(h) if m.startswith(str(run))], [f"{run}{below}" for below in ("", "/a", "/sub", "/sub/b")])
    on_node(h, f"mkdir {run}/c; mount -t tmpfs c {run}/c; echo later >{run}/c/file")
    same(inside(h, "driver", "cd /var/run; cat c/file secrets/kubernetes.io/serviceaccount/namespace"), "later\ndefault")
    delete(h, "driver")


def cleanup(h: hosts.Hosts) -> None:
    """And kubernetes/kubernetes 60987. The mounts are of the file system that the pods are on."""
    data = directory(h, "precious")
    on_node(h, f"mount --make-rshared /; mkdir {data}/sub; mount -t tmpfs sub {data}/sub; echo kept >{data}/sub/file")
    apply(h, pod("binder", "sleep 10000", ({"emptyDir": {}}, {"mountPropagation": "Bidirectional"}),
                 host(data, mountPropagation="Bidirectional"),
                 *((host(data)[0], {"readOnly": True, "recursiveReadOnly": mode}) for mode in ("Enabled", "Disabled", None)),
                 container=PRIVILEGED))
    wait_ready(h, "binder")
    same(inside(h, "binder", "cd /2/sub; cat file; touch file 2>&1 || true"), "kept\ntouch: file: Read-only file system\n")
    same(inside(h, "binder", "for d in /3 /3/sub /4 /4/sub; do touch $d/file; echo $?; done").split(), ["1", "0", "1", "1"])
    own = uid(h, "binder")
    inside(h, "binder", "mkdir -p '/0/deep/a b'; mount --rbind /1 '/0/deep/a b'")
    expect(any(m.endswith("/deep/a\\040b/sub") for m in mount_points(h)), "the pod's mount has not reached the node")
    delete(h, "binder")
    orphans = [f"{KUBELET}/pods/orphan-1/volumes/kubernetes.io~local-volume/pv", f"{h.host('node1').data}/pods/orphan-2/volumes/v/deep"]
    on_node(h, f"mkdir -p {KUBELET}/pods/orphan-3/volumes; " + "".join(f"mkdir -p {path}; mount --rbind {data} {path}; " for path in orphans))
    incidents.expect_kill("runtime")
    os.kill(runtime_processes(h)[0], signal.SIGKILL)
    until(lambda: on_node(h, f"ls {KUBELET}/pods {h.host('node1').data}/pods"), lambda left: "orphan" not in left and own not in left)
    same([m for m in mount_points(h) if own in m or "orphan" in m], [])
    same(on_node(h, f"cat {data}/file {data}/sub/file"), "preciouskept\n")


def hung_mount(h: hosts.Hosts) -> None:
    """And kubernetes/kubernetes 90593."""
    held: dict[str, Mount] = {"typed": host(share.path, "Directory"), "untyped": host(share.path), "sub-path": host(h.dir, subPath="share/dir"),
            "claimed": (local(h, "share", share.path), {})}
    scratch: Mount = ({"emptyDir": {}}, {"mountPropagation": "Bidirectional"})
    on_node(h, "mount --make-rshared /")
    apply(h, pod("reader", "until [ -e /tmp/read ]; do sleep 0.2; done; stat /0; sleep 10000", host(share.path, "Directory")),
          pod("mounter", "sleep 10000", scratch, host(share.path), container=PRIVILEGED))
    wait_ready(h, "reader", "mounter")
    inside(h, "mounter", "mkdir /0/share; mount --bind /1 /0/share")
    share.responding.clear()
    try:
        inside(h, "reader", "touch /tmp/read")
        until(lambda: share.waiting, bool)
        apply(h, *(pod(name, "sleep 10000", mount) for name, mount in held.items()))
        h.api().delete("pod", "reader", wait=False, gracePeriodSeconds=1)
        for name in held:
            wait_event(h, name, "does not respond")
        wait_event(h, "reader", "does not exit after SIGKILL")
        h.api().delete("pod", "reader", gracePeriodSeconds=0)
        apply(h, *(pod(f"later-{name}", "sleep 10000", mount) for name, mount in held.items()), pod("neighbor", "sleep 10000", host(h.dir, "Directory")))
        wait_ready(h, "neighbor")
        for name in held:
            wait_event(h, f"later-{name}", "does not respond")
        summary = json.loads(h.api().text("/api/v1/nodes/node1/proxy/stats/summary"))
        expect(any(p["podRef"]["name"] == "mounter" and "ephemeral-storage" in p for p in summary["pods"]), str(summary))
        delete(h, "neighbor", "mounter", *(f"later-{name}" for name in held))
        until(lambda: len(runtime_processes(h)) - 1, lambda workers: 1 <= workers <= len(held))
    finally:
        share.responding.set()
    wait_ready(h, "typed", "untyped")
    until(lambda: len(runtime_processes(h)), lambda count: count == 1)


def hung_start(h: hosts.Hosts) -> None:
    share.ignored.add(LOOKUP)
    try:
        apply(h, pod("starting", "true", host(share.path), container={"workingDir": "/0/dir"}, restartPolicy="Never"))
        until(lambda: json.dumps(get(h, "pod", "starting")["status"]), lambda status: "did not start in time" in status, 300)
    finally:
        share.ignored.clear()
    delete(h, "starting")


def second_node(h: hosts.Hosts) -> None:
    delete(h, "agent")
    h.kill("node1")
    subprocess.run(["mount", "-t", "tmpfs", "other", KUBELET], check=True)
    for path in ("device-plugins/kubelet.sock", "pods/other/volumes/file"):
        Path(KUBELET, path).parent.mkdir(parents=True)
        Path(KUBELET, path).touch()
    before = subprocess.check_output(["find", KUBELET], text=True)
    h.start("node1")
    apply(h, pod("second", "echo own >/0/file; sleep 10000", ({"emptyDir": {}}, {})))
    wait_ready(h, "second")
    own = f"{h.host('node1').data}/kubelet/pods"
    until(lambda: on_node(h, f"cat {own}/*/volumes/kubernetes.io~empty-dir/v0/file || true"), lambda text: text == "own\n")
    delete(h, "second")
    same((on_node(h, f"ls {own}"), on_node(h, f"find {KUBELET}")), ("", before))


LONG_STEPS = [("a start that hangs in the container's own process fails at its deadline", hung_start),
              ("beside another kubelet, volumes are in the data directory and its files stay", second_node)]
STEPS = [("a pod's volumes are at upstream's paths while it exists", upstream_paths),
         ("hostPaths and subPaths resolve as on the node, and a subPath stays in its volume", resolution),
         ("a container has one block device at many paths", repeated_device),
         ("a container has 600 mounts", many_mounts),
         ("a local volume's mount options restrict it, and a claim's size may be a fraction", mount_options),
         ("a source that has disappeared holds its container, and is not created", missing_sources),
         ("a restarting container with Bidirectional volumes adds no mounts to the node", bidirectional),
         ("removing a pod or an orphan detaches mounts and deletes nothing in them", cleanup),
         ("a hung mount holds only its pods, with an event and a bounded number of workers", hung_mount)]

hosts.enter_namespace()
node = hosts.Hosts(1, control=1)
share = FuseShare(f"{node.dir}/share")
selected = [step for step in STEPS + LONG_STEPS if step[1].__name__ in sys.argv] or STEPS
sys.exit(hosts.run(node, [("a node starts", starts), *selected]))
