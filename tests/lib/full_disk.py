"""A node whose disk a pod fills, and keeps full by taking every block and inode that is freed."""

import contextlib
import json
import os
import pathlib
import subprocess
from typing import Any

import hosts
from api_client import ApiError
from control import expect
from pods import Object, apply, get, kubectl, pod, thing, until, wait_event, wait_ready
from waiting import DEADLINE, GiveUp

# Critical, so that it is not evicted. It waits for /v/go, so that the test decides when.
GREEDY = """until [ -e /v/go ]; do sleep 0.2; done
while :; do cat /dev/zero >>/v/blocks; while echo -n >/v/i$((i += 1)) && [ $((i % 500)) != 0 ] && [ "$1" ]; do :; done; usleep 20000; done 2>/dev/null"""
FULL = "disk is full"
SEGMENT_BYTES = 8 << 20


def claim(name: str, size: str = "10Mi") -> Object:
    return thing("PersistentVolumeClaim", name, spec={"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": size}}})


def with_claim(name: str, script: str) -> Object:
    return pod(name, script, {"persistentVolumeClaim": {"claimName": name}}, nodeName=None, priorityClassName="system-node-critical",
               terminationGracePeriodSeconds=1)


def create(h: hosts.Hosts) -> str:
    try:
        h.api().create(thing("ConfigMap", f"c{os.urandom(4).hex()}"))
    except ApiError as e:
        return e.message
    return "created"


def store_files(h: hosts.Hosts, prefix: str) -> set[str]:
    return {name for name in os.listdir(f"{h.host('node1').data}/store") if name.startswith(prefix)}


def fill(h: hosts.Hosts, inodes: bool = True) -> None:
    large = thing("ConfigMap", "large", data={"a": "0" * 900_000})
    h.api().create(large)
    apply(h, claim("greedy"), with_claim("greedy", GREEDY.replace('"$1"', "1" if inodes else '""')), claim("idle"), with_claim("idle", "sleep 10000"),
          pod("ends", "until [ -e /v/end ]; do sleep 0.2; done", {"hostPath": {"path": h.dir}}, nodeName="node1", restartPolicy="Never",
              priorityClassName="system-node-critical"))
    wait_ready(h, "greedy", "idle", "ends")
    kubectl(h, "exec", "greedy", "--", "touch", "/v/go")
    until(lambda: create(h), lambda said: FULL in said)


def is_reported(h: hosts.Hosts) -> None:
    ready = subprocess.run([h.binary, "health", "--kubeconfig", h.kubeconfig("node1")], capture_output=True, text=True)
    expect(ready.returncode and "[-]store-space failed" in ready.stdout and FULL in ready.stdout, ready)
    h.api().text("/livez")
    h.api().text("/readyz?exclude=store-space")
    expect(FULL in h.api().table("componentstatuses"), "the ComponentStatus")
    expect(FULL in h.log("node1", 1000), "the log")
    wait_event(h, "node1", "StoreDiskFull")
    h.api().wait_condition("node", "node1", "DiskPressure")


def churn(h: hosts.Hosts, segments: int = 4) -> None:
    """More log than the reserve holds at once."""
    before = store_files(h, "snap-")
    for i in range(segments * SEGMENT_BYTES // 900_000):
        h.api().update(thing("ConfigMap", "large", data={"a": str(i % 10) * 900_000}))
    until(lambda: store_files(h, "snap-") - before, what="a snapshot")
    expect(FULL in create(h), "the disk did not stay full")


def ends(h: hosts.Hosts) -> None:
    """A pod that completes is stopped, which releases its address."""
    record = f"{h.host('node1').data}/pods/{get(h, 'pod', 'ends')['metadata']['uid']}/pod.json"

    def addresses() -> Any:
        with contextlib.suppress(FileNotFoundError), open(record) as f:  # disk pressure may have removed its files
            return json.load(f)["addrs"]
    with open(f"{h.dir}/end", "w"):
        pass
    until(lambda: get(h, "pod", "ends")["status"]["phase"], lambda phase: phase == "Succeeded")
    until(addresses, lambda found: not found)


def delete(h: hosts.Hosts, name: str) -> None:
    kubectl(h, "delete", f"pod/{name}", f"pvc/{name}", f"--timeout={DEADLINE}s", timeout=DEADLINE)
    until(lambda: h.api().table("pv"), lambda volumes: f"default/{name}" not in volumes)


def reboot(h: hosts.Hosts) -> None:
    """Whatever the stop frees is taken too."""
    h.kill("node1")
    volume = next(pathlib.Path(h.host("node1").data).glob("volumes/*/go")).parent
    subprocess.run(["dd", "if=/dev/zero", f"of={volume}/more", "bs=4k"], capture_output=True)
    h.start("node1", wait=False)

    def read() -> str:
        if not h.host("node1").running:
            raise GiveUp("the node has ended")
        return str(get(h, "lease", "node1", "kube-node-lease")["spec"]["renewTime"])
    before = until(read, bool)
    until(read, lambda now: now != before)
    expect(FULL in create(h), "the disk did not stay full")


def recovers(h: hosts.Hosts) -> None:
    delete(h, "greedy")
    until(lambda: create(h), lambda said: "created" in said)
    until(lambda: h.api().text("/readyz"))
    until(lambda: store_files(h, "spare-"), lambda names: len(names) == 6)
