"""Three control plane appliances with replicated volumes, their faults, and a view of DRBD that does not depend on Keelson."""

import contextlib
import json
import os
import random
import re
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import cluster
import hosts
import incidents
import layers
import pods
from api_client import Api
from appliances import BOOT_SECONDS, Appliances
from ledger import Ledger, Stream
from pc import MIB, Disk, run
from pods import Object, thing
from waiting import DEADLINE, until

sys.path.append(str(Path(__file__).resolve().parents[1] / "docs"))
import pages  # noqa: E402

PAGE = "docs/storage/replicated-volumes.md"
RECORDS = "/apis/machine.keelson.dev/v1alpha1/replicatedvolumes"
SHELL_PORT, ROWS_PORT = 9, 7000
DATA_DISK = "storage: {data_disks: {bulk: {disk: {serial: BULK}}}}\n"
NODE_NAME = [{"name": "NODE", "valueFrom": {"fieldRef": {"fieldPath": "spec.nodeName"}}}]
# A row's number is that of its line. One that a power cut has torn was not acknowledged, and is removed.
ROW_SERVER = f"""[ ! -e /v/rows ] || sed -i '/^[0-9]* node[0-9] end$/!d' /v/rows; touch /v/rows; sync /v/rows /v
exec nc -ll -p {ROWS_PORT} -e sh -c 'while read token; do
    echo $token $NODE end >>/v/rows && sync /v/rows && echo $(wc -l </v/rows) $NODE || exit; done'"""


def storage_class(name: str, **parameters: str) -> Object:
    item = thing("StorageClass", name, "storage.k8s.io/v1", provisioner="machine.keelson.dev/local", allowVolumeExpansion=True,
                 parameters={"replicas": "2", **parameters}, volumeBindingMode="WaitForFirstConsumer")
    item["metadata"]["annotations"] = {"machine.keelson.dev/keep-deleted": "true"}
    return item


def claim(name: str, size: str, storage_class: str = "replicated", **spec: Any) -> Object:
    return thing("PersistentVolumeClaim", name, spec={
        "storageClassName": storage_class, "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": size}}, **spec})


def workload(kind: str, pod: Object) -> Object:
    labels = pod["metadata"]["labels"]
    return thing(kind, pod["metadata"]["name"], "apps/v1",
                 spec={"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": pod["spec"]}})


def server(name: str, script: str, port: int, container: Object | None = None, **spec: Any) -> Object:
    """A pod with the claim of its name at /v, which listens at that port of its node."""
    return pods.pod(name, script, {"persistentVolumeClaim": {"claimName": name}}, nodeName=None, **spec, container={
        "imagePullPolicy": "IfNotPresent", "env": NODE_NAME, "ports": [{"containerPort": port, "hostPort": port}], **(container or {})})


def row_protocol(stream: Stream) -> Callable[[int], tuple[int, str]]:
    def store(token: int) -> tuple[int, str]:
        stream.write(b"%d\n" % token)
        stream.flush()
        number, node = stream.readline().decode().split()
        return int(number), node
    return store


class Cluster(Appliances):
    power_loss = True
    registry: layers.Registry

    def __init__(self, data_disk_mib: int = 0, seed: int = 1, config: str = "", count: int = 3, control: int = 3) -> None:
        """With a size, each node has the data disk `bulk`."""
        super().__init__(count, control=control, config=config + (DATA_DISK if data_disk_mib else ""))
        self.data_disk_mib = data_disk_mib
        self.random = random.Random(seed)
        self.started: dict[str, float] = {}
        self.terminal = pages.Shell(self.dir)

    def lay_network(self) -> None:
        super().lay_network()
        self.registry = layers.Registry(f"{hosts.NETWORK}.1")
        self.config += f'registries: [{{host: "{self.registry.host}", plain_http: true}}]\n'

    def inspector_files(self) -> dict[str, str]:
        """Files of this machine, by their names in the image of the privileged pods."""
        return {}

    def boot(self) -> None:
        self.up()
        api = self.api()
        until(lambda: api.table("members").count("Voter"), lambda followers: followers == len(self.controls) - 1)
        for node in self.nodes:
            api.wait_condition("node", node)
        files = layers.tar({name: Path(path).read_bytes() for name, path in self.inspector_files().items()})
        inspector = pods.pod("inspector", f"exec nc -ll -p {SHELL_PORT} -e sh", nodeName=None, **pods.INSPECTOR)
        inspector["spec"]["containers"][0].update(image=self.registry.add("inspector", [layers.busybox(), files]), imagePullPolicy="IfNotPresent")
        api.apply(workload("DaemonSet", inspector))
        self.load_images("busybox")
        self.wait_whole()

    def wait_whole(self) -> None:
        """Until each node runs pods, and has its data disk."""
        for node in self.nodes:
            until(lambda: self.on(node, "echo up"), seconds=BOOT_SECONDS, what=f"the pod on {node}")
            self.api().wait_condition("node", node)
            if self.data_disk_mib:
                until(lambda: self.api().get("nodemachine", node)["status"]["dataDisks"][0], lambda disk: disk["phase"] == "Ready")

    # ---- looking ----
    def steady_node(self) -> str:
        """The one that is least cut off, and has run for longest."""
        return min(filter(self.is_running, self.controls), key=lambda node: (sum(node in pair for pair in self.lost), self.started[node]))

    def api(self, node: str = "") -> Api:
        return super().api(node or self.steady_node())

    def steady_kubeconfig(self) -> str:
        path = Path(self.dir, "steady.kubeconfig")
        path.write_text(re.sub(r"https://[0-9.:]+", f"https://{self.host(self.steady_node()).api}", Path(self.kubeconfig()).read_text()))
        return str(path)

    def command(self, text: str) -> str:
        """In the owner's terminal."""
        self.terminal.env["KUBECONFIG"] = self.steady_kubeconfig()
        return str(self.terminal.script(text))

    def follow(self, heading: str, index: int | None = None, **variables: str) -> str:
        """Runs commands of the manual."""
        self.terminal.env.update(variables, KUBECONFIG=self.steady_kubeconfig())
        return str(self.terminal.run(PAGE, heading, index))

    def on(self, node: str, script: str, seconds: float = DEADLINE) -> str:
        """The output of a script in the node's privileged pod. It needs neither the API nor Keelson's processes."""
        with socket.create_connection((self.host(node).address, SHELL_PORT), 2) as s, s.makefile(errors="replace") as stream:
            s.settimeout(seconds)
            s.sendall(f"({script}\n) </dev/null 2>&1; echo \" $?\"; exit\n".encode())
            output, _, status = stream.read().rpartition(" ")
        if status != "0\n":
            raise RuntimeError(f"{node}: {script:.300}: {output[-500:]} exit status {status}")
        return output

    def ledger(self, port: int = ROWS_PORT, protocol: Any = row_protocol) -> Ledger:
        return Ledger([h.address for h in self.hosts.values()], port, protocol)

    def print_logs(self) -> None:
        """The consoles are kept in the build, since the cause of a failure may be several boots back."""
        kept = Path(cluster.BUILD, "test-output", f"{Path(sys.argv[0]).stem}-{os.getpid()}")
        kept.mkdir(parents=True, exist_ok=True)
        for node in self.nodes:
            (kept / f"{node}.log").write_text(self.log(node, 1000000))
        with contextlib.suppress(Exception):
            (kept / "events").write_text(pods.events(self))
            (kept / "objects.json").write_text(json.dumps([self.api().list(kind) for kind in ("replicatedvolumes", "pv", "pvc", "pods")], indent=1))
        print(f"# the logs, events and objects are in {kept}", flush=True)

    # ---- faults ----
    def start(self, name: str = "node1", wait: bool = True) -> None:
        os.environ["POWER_LOSS_SEED"] = str(self.random.randrange(1 << 32))
        self.started[name] = time.monotonic()
        super().start(name, wait)

    def power_off(self, *nodes: str) -> None:
        """At the same moment."""
        for node in nodes:
            self.host(node).process.kill()
        for node in nodes:
            self.kill(node)

    def power_on(self, *nodes: str) -> None:
        for node in nodes:
            self.start(node, wait=False)

    def kill_role(self, node: str, role: str) -> None:
        incidents.expect_kill(role)
        self.on(node, f"kill -9 $(ps -o pid,ppid,args | awk '$2 == 1 && $NF == \"{role}\" {{print $1}}')")

    def data_disk(self, node: str) -> Disk:
        return Disk(Path(self.host(node).dir, "bulk.img"))

    def _bulk_options(self, node: str) -> tuple[str, str]:
        return f"id=bulk,file={self.serve_disk(self.host(node), 'bulk')},format=raw,if=none", "scsi-hd,id=bulk-device,serial=BULK,drive=bulk"

    def more_devices(self, h: hosts.Host) -> list[str]:
        if not self.data_disk_mib:
            return []
        self.data_disk(h.name).path.touch()
        os.truncate(self.data_disk(h.name).path, self.data_disk_mib * MIB)
        drive, device = self._bulk_options(h.name)
        return ["-device", "virtio-scsi-pci", "-drive", drive, "-device", device]

    def monitor(self, node: str, line: str) -> None:
        said = run(Path(cluster.TOP, "qemu/monitor"), f"{self.host(node).dir}/qmp", "human-monitor-command", f"command-line={line}")
        assert json.loads(said).strip() in ("", "OK"), f"{line}: {said}"

    def pull_disk(self, node: str) -> None:
        """It loses what was not flushed."""
        self.disk_servers[node, "bulk"].send_signal(signal.SIGUSR1)
        self.settle_disk(node, "bulk")
        self.monitor(node, "device_del bulk-device")

    def insert_disk(self, node: str) -> None:
        drive, device = self._bulk_options(node)
        self.monitor(node, f"drive_add 0 {drive}")
        self.monitor(node, f"device_add {device}")


class Volume:
    """That of a claim, once it is bound."""

    def __init__(self, c: Cluster, claim: str, namespace: str = "default") -> None:
        self.c = c
        self.name = str(until(lambda: c.api().get("pvc", claim, namespace)["spec"]["volumeName"], what=f"the volume of {claim}"))
        self.port = int(until(self.record)["spec"]["port"])

    def record(self) -> Object:
        return dict(json.loads(self.c.api().text(f"{RECORDS}/{self.name}", timeout=10)))

    def roles(self) -> tuple[str, str, str]:
        """The primary, the secondary and the third node."""
        record = self.record()
        holders = [copy["node"] for copy in record["spec"]["copies"]]
        primary, secondary, *others = sorted(self.c.nodes, key=lambda node: (node != record["status"]["primary"], node not in holders))
        return primary, secondary, others[0] if others else ""

    def wait_phase(self, phase: str, message: str = "", seconds: float = DEADLINE) -> Object:
        return dict(until(lambda: self.record()["status"], lambda status: status["phase"] == phase and message in status.get("message", ""),
                          seconds, what=f"the phase {phase}"))

    def device(self, node: str) -> dict[str, str]:
        """Its fields in /proc/drbd, such as cs, ro, ds and oos."""
        lines = self.c.on(node, f"grep -A1 '^ *{self.port}: ' /proc/drbd")
        return {**dict(re.findall(r"(\w+):(\S+)", lines)), "io": "suspended" if re.search(r" C s", lines) else "running"}

    def wait_healthy(self, seconds: float = DEADLINE) -> None:
        """The record can be out of date, so both kernels must agree."""
        def state() -> Object:
            return {"status": self.record()["status"], "devices": [self.device(node) for node in self.roles()[:2]]}

        def is_healthy(seen: Object) -> bool:
            return bool(seen["status"]["phase"] == "Healthy" and [(d["cs"], d["ro"], d["ds"], d["oos"]) for d in seen["devices"]] == [
                ("Connected", roles, "UpToDate/UpToDate", "0") for roles in ("Primary/Secondary", "Secondary/Primary")])
        self.wait_phase("Healthy", seconds=seconds)
        until(state, is_healthy, seconds, what="a healthy volume")

    @property
    def mount_point(self) -> str:
        """In the privileged pod of the primary."""
        return f"/host/state/replicated/{self.name}"

    @property
    def directory(self) -> str:
        return f"{self.mount_point}/keelson-{self.name.removeprefix('pvc-')}/{self.name}"

    def rows(self) -> dict[int, tuple[str, int]]:
        """Of ROW_SERVER."""
        lines = self.c.on(self.roles()[0], f"cat {self.directory}/rows").splitlines()
        return {number: (words[1], int(words[0])) for number, words in enumerate(map(str.split, lines), 1) if words[2:] == ["end"]}

    def check_copies(self) -> None:
        """From the images of the data disks: both copies are sound, and equal. Writes pause meanwhile."""
        holders = self.roles()[:2]
        self.c.on(holders[0], f"fsfreeze --freeze {self.mount_point}")
        try:
            for node in holders:
                self.c.on(node, "sync -f /host/state/disks/bulk")
            disks = [self.c.data_disk(node).copy("snapshot") for node in holders]
        finally:
            self.c.on(holders[0], f"fsfreeze --unfreeze {self.mount_point}")
        first, second = map(self._extract, disks)
        pods.same([image.stat().st_size for image in (first, second)], [self.record()["status"]["deviceBytes"]] * 2)
        with first.open("rb") as a, second.open("rb") as b:
            blocks = [number for number, block in enumerate(iter(lambda: a.read(4096), b"")) if block != b.read(4096)]
        assert not blocks, f"the copies differ in {len(blocks)} blocks: {blocks[:20]}"

    def _extract(self, disk: Disk) -> Path:
        partition, image = disk.path.with_name("partition.img"), disk.path.with_name("copy.img")
        run("dd", f"if={disk.path}", f"of={partition}", "bs=1M", "iflag=skip_bytes", f"skip={disk.offset('KEELSON-DATA')}", "conv=sparse")
        subprocess.run(["e2fsck", "-y", "-E", "journal_only", partition], capture_output=True, check=False)
        directory = re.findall(r"keelson-[-0-9a-f]+", run("debugfs", "-R", "ls", partition))[0]
        image.unlink(missing_ok=True)
        run("debugfs", "-R", f"dump /{directory}/{self.name}/data {image}", partition)
        run("e2fsck", "-fn", image)
        return image
