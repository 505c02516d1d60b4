#!/usr/bin/env python3
# timeout: 1800
"""The appliance with a full state partition: it reboots, refuses what needs room, and recovers by deletes."""

import json
import os
import sys
from pathlib import Path
from typing import Any

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
import cluster  # noqa: E402
import incidents  # noqa: E402
import releases  # noqa: E402
from control import expect  # noqa: E402
from full_disk import FULL, claim, with_claim  # noqa: E402
from pc import Pc  # noqa: E402
from pods import Object, pod, thing, until  # noqa: E402
from steps import attempt  # noqa: E402

VERSION = "machine.keelson.dev/v1alpha1"
# Into a host path, which has no quota. ext4 returns what it had set aside for a write once that is on the disk.
FILL = "for i in 1 2 3; do cat /dev/zero >>/v/blocks; sync; done 2>/dev/null"

pc = Pc(Path(cluster.BUILD, "full-disk-long"))
signed = releases.Releases(pc.dir / "releases")
disk = pc.flash("pc", size_mib=512, config=signed.config())


def send(verb: str, *objects: Object) -> str:
    try:
        return pc.kubectl(verb, "--validate=false", "-f", "-", text="\n".join(map(json.dumps, objects)))
    except RuntimeError as e:
        return str(e)


def get(*words: str) -> Any:
    return json.loads(cluster.retry(lambda: pc.kubectl("get", *words, "-o", "json"), 200))


def create() -> str:
    return send("create", thing("ConfigMap", f"c{os.urandom(4).hex()}"))


def configure(max_pods: int) -> None:
    said = send("apply", thing("NodeConfiguration", "pc", VERSION, spec={"trialSeconds": 100, "config": {"pods": {"max_pods": max_pods}}}))
    expect("configured" in said or "created" in said, said)
    status = until(lambda: get("nodeconfiguration", "pc"), lambda o: o.get("status", {}).get("phase") in ("Applied", "Failed")
                   and o["status"]["observedGeneration"] == o["metadata"]["generation"], 200)["status"]
    expect(status["phase"] == "Applied" and get("node", "pc")["status"]["capacity"]["pods"] == str(max_pods), status)


def fills() -> None:
    """pods fill the state partition, and the console says so"""
    pc.start(disk.drive("virtio-blk-pci"))
    pc.wait_ready()
    pc.load_busybox()
    configure(50)
    send("create", claim("data", "60Mi"), with_claim("data", "cat /dev/zero >>/v/blocks; touch /tmp/done; sleep 10000"),
         pod("host", volume={"hostPath": {"path": "/data/fill", "type": "DirectoryOrCreate"}}, nodeName="pc",
             priorityClassName="system-node-critical"))
    pc.kubectl("wait", "--for=condition=Ready", "pod/data", "pod/host", "--timeout=200s")
    pc.kubectl("exec", "data", "--", "sh", "-c", "until [ -e /tmp/done ]; do sleep 1; done")
    pc.kubectl("exec", "host", "--", "sh", "-c", FILL)
    pc.wait(FULL)
    expect(FULL in create(), "a new object is accepted")


def reboots() -> None:
    """after a power cut the node is Ready again, and still rejects new objects"""
    boot_id = get("node", "pc")["status"]["nodeInfo"]["bootID"]
    pc.start(disk.drive("virtio-blk-pci"))
    pc.wait_ready()
    until(lambda: get("node", "pc")["status"]["nodeInfo"]["bootID"], lambda now: now != boot_id, 200)
    expect(FULL in create(), "a new object is accepted")


def configuration() -> None:
    """a NodeConfiguration can be changed"""
    configure(60)


def upgrade() -> None:
    """a release and an Upgrade are refused, with the reason"""
    uploaded = releases.upload(pc.kubeconfig, "pc", signed.make_small(releases.newer(1)))
    expect(uploaded.returncode and "space" in uploaded.stderr.lower(), uploaded)
    said = send("create", thing("Upgrade", "next", VERSION, spec={"version": releases.newer(1)}))
    expect(FULL in said, said)


def recovers() -> None:
    """pods and claims are deleted, and the room comes back"""
    pc.kubectl("delete", "pod/host", "--timeout=200s")
    pc.kubectl("delete", "pod/data", "pvc/data", "--timeout=200s")
    until(lambda: get("pv")["items"], lambda items: not items, 200)
    until(create, lambda said: "created" in said, 200)
    pc.kubectl("get", "--raw", "/readyz")


try:
    with incidents.allowed("node exited and is restarted"):
        passed = all([attempt(str(step.__doc__), step) for step in (fills, reboots, configuration, upgrade, recovers)])
    if not passed:
        print("".join(f"# {line}\n" for line in pc.console().splitlines()[-40:]))
finally:
    pc.close()
sys.exit(not passed)
