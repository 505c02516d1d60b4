#!/usr/bin/env python3
# timeout: 1800
"""The appliance whose hostPaths reach their quota, and then with a state partition that a privileged pod has filled:
it reboots, refuses what needs room, and recovers by deletes."""

import json
import os
import re
import subprocess
import sys
from pathlib import Path
from typing import Any

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
import cluster  # noqa: E402
import incidents  # noqa: E402
import releases  # noqa: E402
from control import expect  # noqa: E402
from full_disk import FULL, claim, with_claim  # noqa: E402
from pc import Pc, run  # noqa: E402
from pods import Object, pod, same, thing, until  # noqa: E402
from steps import attempt  # noqa: E402

VERSION = "machine.keelson.dev/v1alpha1"
# ext4 returns what it had set aside for a write once that is on the disk.
FILL = "for i in 1 2 3; do cat /dev/zero >>/v/blocks; sync; done 2>/dev/null"
MEDIA = {"hostPath": {"path": "/mnt/media"}}
RECORD = "cat /dev/zero >>/v/old/film; cat /dev/zero >>/v/old/new; echo ended; sleep 10000"

pc = Pc(Path(cluster.BUILD, "full-disk-long"))
signed = releases.Releases(pc.dir / "releases")
disk = pc.flash("pc", size_mib=512, config=signed.config())


def send(verb: str, *objects: Object) -> str:
    try:
        return pc.k(verb, "--validate=false", "-f", "-", input="\n".join(map(json.dumps, objects)))
    except RuntimeError as e:
        return str(e)


def get(*words: str) -> Any:
    return json.loads(cluster.retry(lambda: pc.k("get", *words, "-o", "json"), 200))


def create() -> str:
    return send("create", thing("ConfigMap", f"c{os.urandom(4).hex()}"))


def configure(max_pods: int) -> None:
    said = send("apply", thing("NodeConfiguration", "pc", VERSION, spec={"trialSeconds": 100, "config": {"pods": {"max_pods": max_pods}}}))
    expect("configured" in said or "created" in said, said)
    status = until(lambda: get("nodeconfiguration", "pc"), lambda o: o.get("status", {}).get("phase") in ("Applied", "Failed")
                   and o["status"]["observedGeneration"] == o["metadata"]["generation"], 200)["status"]
    expect(status["phase"] == "Applied" and get("node", "pc")["status"]["capacity"]["pods"] == str(max_pods), status)


def inside(name: str, script: str) -> str:
    return pc.k("exec", name, "--", "sh", "-c", script)


def condition(kind: str) -> str:
    return next((str(c["status"]) for c in pc.api().get("node", "pc")["status"]["conditions"] if c["type"] == kind), "")


def wait_recorded() -> None:
    until(lambda: pc.api().logs("recorder"), lambda log: "ended" in log, 200)
    same(pc.api().logs("recorder").count("quota exceeded"), 2)
    until(lambda: condition("HostPathsFull"), lambda status: status == "True", 200)


def node_works(max_pods: int) -> None:
    expect("created" in create(), "a new object is refused")
    configure(max_pods)
    inside("data", "fallocate -l 59M /v/rows")
    pc.api().create(pod(f"critical{max_pods}", "echo x >/written", nodeName="pc", restartPolicy="Never", priorityClassName="system-node-critical"))
    until(lambda: pc.api().get("pod", f"critical{max_pods}")["status"]["phase"], lambda phase: phase == "Succeeded", 200)
    free, size = map(int, inside("data", "stat -f -c '%a %b' /").split())
    expect(free > size // 10 and condition("DiskPressure") == "False", f"{free} of {size} blocks are free")
    inside("data", "rm /v/rows")


def earlier_files() -> None:
    """files that are in no project, as earlier releases wrote them, keep working"""
    (pc.dir / "film").write_bytes(b"film" * (1 << 20))
    run("debugfs", "-w", "-f", "-", disk.state, input="".join(f"mkdir host{path}\n" for path in ("", "/mnt", "/mnt/media", "/mnt/media/old")) +
        f"cd host/mnt/media/old\nwrite {pc.dir}/film film\nsymlink link film\nsif link uid 7\nmknod pipe p\nsif pipe mode 010640\n")
    expect(subprocess.run(["e2fsck", "-fy", disk.state], capture_output=True).returncode in (0, 1), "debugfs does not count quota")
    pc.launch(disk.drive("virtio-blk-pci"))
    pc.wait_ready()
    pc.load_images("busybox")
    send("create", claim("data", "60Mi"), with_claim("data", "sleep 10000"),
         pod("recorder", f"until [ -e /v/go ]; do sleep 1; done; {RECORD}", MEDIA, nodeName="pc", terminationGracePeriodSeconds=1))
    pc.k("wait", "--for=condition=Ready", "pod/data", "pod/recorder", "--timeout=200s")
    same(inside("recorder", "cd /v; mkdir new; for f in film link pipe; do ln old/$f new/$f; done; head -c 4 new/link; stat -c ' %u' new/link; "
                            "stat -c '%F %a' new/pipe; rm -r new"), "film 7\nfifo 640\n")


def host_paths_stop() -> None:
    """a hostPath stops at its quota: the store, the configuration, a granted volume and new pods go on"""
    said = inside("recorder", "mkdir /v/many; cd /v/many; seq 100000 | xargs touch 2>&1 | head -n 1; stat -f -c '%d %c' /")
    free, inodes = map(int, said.split()[-2:])
    expect("quota exceeded" in said and free > inodes // 20, said)
    inside("recorder", "rm -r /v/many; touch /v/go")
    wait_recorded()
    health = subprocess.run([pc.build / "keelson", "health", "--kubeconfig", pc.kubeconfig()], capture_output=True, text=True)
    expect(health.returncode == 1 and "have reached their quota" in health.stdout, health)
    expect("HostPathsFull" in pc.k("get", "events"), "there is no event")
    node_works(40)


def limit_is_lifted() -> None:
    """a shutdown leaves no limit that an earlier release would keep, and the next boot sets it before pods write"""
    pc.stop()
    project = re.search(r"Project: +(\d+)", run("debugfs", "-R", "stat host", disk.state))
    assert project
    _, used, _, limit, *_ = run("debugfs", "-R", f"get_quota project {project[1]}", disk.state).splitlines()[-1].split()
    expect(int(used) > 4 << 20 and int(limit) == 0, (used, limit))
    pc.launch(disk.drive("virtio-blk-pci"))
    pc.wait_ready()
    until(lambda: inside("recorder", "echo up") + inside("data", "echo up"), bool, 200)
    wait_recorded()
    node_works(50)
    inside("recorder", "rm /v/go /v/old/*")
    until(lambda: condition("HostPathsFull"), lambda status: status == "False", 200)


def fills() -> None:
    """a privileged pod fills the state partition; the console and the Node say so, and no pod is evicted"""
    send("create", pod("host", volume={"hostPath": {"path": "/data/fill", "type": "DirectoryOrCreate"}}, nodeName="pc",
                       container={"securityContext": {"privileged": True}}, priorityClassName="system-node-critical"))
    pc.k("wait", "--for=condition=Ready", "pod/host", "--timeout=200s")
    inside("data", "fallocate -l 59M /v/rows")
    inside("host", FILL)
    pc.wait(FULL)
    expect(FULL in create(), "a new object is accepted")
    until(lambda: str(pc.api().get("node", "pc")["status"]["conditions"]), lambda said: re.search(r"volumes hold 59Mi, pods 0Mi, hostPaths \d\d+Mi", said), 200)
    same(pc.api().get("pod", "recorder")["status"]["phase"], "Running")


def reboots() -> None:
    """after a power cut the node is Ready again, and still rejects new objects"""
    boot_id = get("node", "pc")["status"]["nodeInfo"]["bootID"]
    pc.launch(disk.drive("virtio-blk-pci"))
    pc.wait_ready()
    until(lambda: get("node", "pc")["status"]["nodeInfo"]["bootID"], lambda now: now != boot_id, 200)
    expect(FULL in create(), "a new object is accepted")


def configuration() -> None:
    """a NodeConfiguration can be changed"""
    configure(60)


def upgrade() -> None:
    """a release and an Upgrade are refused, with the reason"""
    uploaded = releases.upload(pc.kubeconfig(), "pc", signed.make_small(releases.newer(1), kernel_bytes=20 << 20))
    expect(uploaded.returncode and "space" in uploaded.stderr.lower(), uploaded)
    said = send("create", thing("Upgrade", "next", VERSION, spec={"version": releases.newer(1)}))
    expect(FULL in said, said)


def recovers() -> None:
    """pods and claims are deleted, and the room comes back"""
    pc.k("delete", "pod/host", "--timeout=200s")
    pc.k("delete", "pod/data", "pvc/data", "--timeout=200s")
    until(lambda: get("pv")["items"], lambda items: not items, 200)
    until(create, lambda said: "created" in said, 200)
    pc.k("get", "--raw", "/readyz")


try:
    with incidents.allowed("node exited and is restarted"):
        passed = all([attempt(str(step.__doc__), step) for step in (
            earlier_files, host_paths_stop, limit_is_lifted, fills, reboots, configuration, upgrade, recovers)])
    if not passed:
        print("".join(f"# {line}\n" for line in pc.console().splitlines()[-40:]))
finally:
    pc.down()
sys.exit(not passed)
