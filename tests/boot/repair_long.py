#!/usr/bin/env python3
# timeout: 1800
"""What docs/recover/disks.md promises of an appliance: a full disk, hostPaths, quotas and the kernel's log."""

import json
import re
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any

sys.path[:0] = [str(Path(__file__).resolve().parents[1] / name) for name in ("lib", "docs")]
import incidents  # noqa: E402
import isolation  # noqa: E402
import pages  # noqa: E402
import steps  # noqa: E402
from pods import Object, pod  # noqa: E402
from waiting import until  # noqa: E402

PAGE = "docs/recover/disks.md"
CLAIM = {"persistentVolumeClaim": {"claimName": "data"}}


def create_pod(shell: pages.Shell, name: str, script: str, volume: Object, **spec: Any) -> None:
    (shell.dir / "pod.json").write_text(json.dumps(pod(name, script, volume, restartPolicy="Never", **{"nodeName": None, **spec})))
    shell.script("kubectl create --validate=false -f pod.json")


def run_pod(shell: pages.Shell, name: str, script: str, volume: Object) -> None:
    create_pod(shell, name, script, volume)
    shell.script(f"kubectl wait pod/{name} --for=jsonpath={{.status.phase}}=Succeeded --timeout=5m")


def refused(shell: pages.Shell, command: str, why: str) -> None:
    output = shell.script(f"if keelson {command}; then exit 1; fi")
    assert why in output, f"{command}: {output}"


def a_node_starts(shell: pages.Shell) -> None:
    shell.env["KUBECONFIG"] = str(shell.dir / "build/cluster/kubeconfig")
    shell.script(f"""DISK=1G qemu/cluster up --direct --timeout 300
        {pages.TOP}/tests/lib/images/make images; tar -C images/busybox -cf - . | keelson image load -""")


def an_import_keeps_the_quota(shell: pages.Shell) -> None:
    shell.script("""kubectl create --validate=false -f - <<<'{"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "data"},
        "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "8Mi"}}}}'""")
    run_pod(shell, "writer", "head -c 8100k /dev/zero >/v/rows", CLAIM)
    shell.script("keelson volume export data data.tar; keelson volume import data data.tar --yes")
    refused(shell, "volume import small data.tar --size 1Mi", "must fit into the volume")
    run_pod(shell, "reader", '[ "$(wc -c </v/rows)" = 8294400 ] && ! head -c 1m /dev/zero >/v/more && rm /v/more', CLAIM)


def only_host_paths_and_volumes_are_reached(shell: pages.Shell) -> None:
    run_pod(shell, "links", "ln -s /state/keys /v/keys; ln -s ../../../keys /v/up", {"hostPath": {"path": "/mnt/links"}})
    for path in "/", "/usr", "/state", "/state/keys/ca.key", "/state/store", "/state/host/mnt", "/proc/1", "/run", "/dev":
        refused(shell, f"files copy node1 {path} -", "is neither in a local volume nor")
    for path in "/mnt/links/keys/ca.key", "/mnt/links/up/ca.key", "/var/run/host":
        refused(shell, f"files copy node1 {path} -", "links are not followed")
    refused(shell, "files remove node1 /usr/local -r -y", "itself cannot be removed")
    assert "kube-api-access" not in shell.script("keelson files copy node1 /var - | tar -tf -")
    shell.script("keelson files remove node1 /mnt/links -r -y")


def a_full_disk_is_repaired(shell: pages.Shell) -> None:
    # Through /state, it also takes what a limit on hostPaths has left.
    fill = "for size in 20M 1M 4k; do while fallocate -l $size filler-$((i+=1)); do :; done; done"
    create_pod(shell, "recorder", f"mkdir /v/host/mnt/media; cd /v/host/mnt/media; echo rows >index.txt; {fill}; cd /v; {fill}",
               {"hostPath": {"path": "/state"}}, nodeName="node1", priorityClassName="system-node-critical")
    until(lambda: shell.script("keelson disk usage node1"), lambda output: " 0 B " in output.splitlines()[1], seconds=300)
    output = shell.run(PAGE, "Free a full disk")
    print("".join(f"# {line}\n" for line in output.splitlines()[:24]), end="")
    assert re.search(r"PATH OR ID\nhostPath .* /mnt/media\n", output) and (shell.dir / "index.txt").read_text() == "rows\n", output
    assert "index.txt" not in shell.script("keelson files list node1 /mnt/media")
    until(lambda: shell.script("kubectl create configmap written --dry-run=client -o yaml | kubectl apply --validate=false -f -"))
    shell.script("keelson files copy pvc/data rows - | cmp - <(head -c 8100k /dev/zero)")


def the_log_is_followed_and_packets_are_captured(shell: pages.Shell) -> None:
    with subprocess.Popen(["keelson", "logs", "node1", "control", "-f", "--tail", "1", "--grep", "listimages on"], env=shell.env,
                          stdout=subprocess.PIPE, text=True) as follower:
        try:
            assert follower.stdout and follower.stdout.readline() == "-- No entries --\n"
            shell.script("keelson image list node1")
            assert "listimages on node node1 requested" in follower.stdout.readline()
        finally:
            follower.kill()
    assert ".6443" in shell.script("keelson pcap node1 - --port 6443 --duration 3s | tcpdump -n -r -")
    shell.check_all_run("tests/boot/repair_long.py")


if __name__ == "__main__":
    isolation.leave_network()
    with tempfile.TemporaryDirectory(prefix="keelson-repair-") as directory:
        terminal = pages.Shell(directory)
        incidents.watch(f"{terminal.dir}/build/cluster/*/console.log")
        terminal.env.update(SMP="1", ACCEL="tcg")
        try:
            sys.exit(steps.run([a_node_starts, an_import_keeps_the_quota, only_host_paths_and_volumes_are_reached, a_full_disk_is_repaired,
                                the_log_is_followed_and_packets_are_captured], terminal))
        finally:
            terminal.script("qemu/cluster down")
