"""A control plane and a worker with two CSI drivers, for csi_test.py and csi_long.py."""
import hashlib
import json
import os
import pathlib
import sys
import time
import traceback
from typing import Any, Callable

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "..", "lib"))
import csi  # noqa: E402
import hosts  # noqa: E402
import incidents  # noqa: E402
import pods  # noqa: E402
from control import expect  # noqa: E402
from api_client import ApiError  # noqa: E402
from pods import Object  # noqa: E402
from waiting import until  # noqa: E402

STAGE, PUBLISH, UNPUBLISH, UNSTAGE = "NodeStageVolume", "NodePublishVolume", "NodeUnpublishVolume", "NodeUnstageVolume"
ATTACH, DETACH = "ControllerPublishVolume", "ControllerUnpublishVolume"
KUBELET = "/var/lib/kubelet"
ZONE = "topology.example.com/zone"
SECRETS = {use: f"{use[::-1]}-s3cr3t-v4lue" for use in ("stage", "publish", "expand")}


def digest(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()


class Cluster(hosts.Hosts):
    """`disk` attaches and stages. `share` does neither, and applies fsGroup itself."""

    def __init__(self) -> None:
        super().__init__(2, control=1, config="pods: {offline_restart: true}\n")
        self.disk = csi.Driver(self.dir + "/disk", "disk.example.com", max_volumes=30, topology={"node2": {ZONE: "a"}})
        self.share = csi.Driver(self.dir + "/share", "share.example.com", attach=False, stage=False, mount_group=True,
                                single_node_multi_writer=False)
        self.plugins: list[csi.NodePlugin] = []

    def boot(self) -> None:
        pods.boot(self)
        csi.Sidecars(self.disk, self.kubeconfig("node1"), self.host("node1").api)
        self.create(self.disk.csi_driver(), self.share.csi_driver(),
                    *(pods.thing("Secret", use, stringData={"key": value}) for use, value in SECRETS.items()))
        self.plugins = [csi.NodePlugin.on(driver, self, "node2") for driver in (self.disk, self.share)]
        for plugin in self.plugins:
            plugin.wait_registered()

    def create(self, *objects: Object) -> None:
        for item in objects:
            self.api().create(item)

    def get(self, kind: str, name: str) -> Object:
        return self.api().get(kind, name)

    def patch(self, kind: str, name: str, **fields: Any) -> None:
        self.api().patch(kind, name, fields, type="strategic")

    def items(self, kind: str) -> list[Object]:
        return self.api().list(kind)

    def claim(self, driver: csi.Driver, name: str, mode: str = "ReadWriteOnce", **options: Any) -> csi.Volume:
        """A bound claim, and a PersistentVolume of the same name."""
        volume = driver.persistent_volume(name, mode=mode, storageClassName="", **options)
        self.create(volume, csi.claim(name, "", mode=mode, volumeName=name, volumeMode=volume["spec"]["volumeMode"]))
        until(lambda: self.get("PersistentVolumeClaim", name)["status"]["phase"] == "Bound")
        return driver.volumes["vol-" + name]

    def add_pod(self, name: str, volume: str | Object, script: str = "true", **options: Any) -> str:
        """Its container runs the script and stays. volume: a claim's name, or a source. Returns its UID."""
        source = {"persistentVolumeClaim": {"claimName": volume}} if isinstance(volume, str) else volume
        self.create(pods.pod(name, f"trap exit TERM; {script} && sleep 10000 & wait", source, terminationGracePeriodSeconds=1, **options))
        return str(self.get("Pod", name)["metadata"]["uid"])

    def pod_is_running(self, name: str) -> bool:
        status = self.get("Pod", name)["status"].get("containerStatuses", [{}])[0]
        return "running" in status.get("state", {}) and status["restartCount"] == 0

    def wait_running(self, *names: str) -> None:
        for name in names:
            try:
                until(lambda: self.pod_is_running(name))
            except AssertionError:
                raise AssertionError(f"{name} does not run: {self.events(name)}") from None

    def run_pod(self, name: str, volume: str | Object, script: str = "true", **options: Any) -> str:
        uid = self.add_pod(name, volume, script, **options)
        self.wait_running(name)
        return uid

    def delete_pod(self, name: str, force: bool = False) -> None:
        self.api().delete("pod", name, wait=False, gracePeriodSeconds=0 if force else None)

    def pod_names(self) -> list[str]:
        return [item["metadata"]["name"] for item in self.items("Pod")]

    def wait_gone(self, name: str) -> None:
        until(lambda: name not in self.pod_names())

    def annotate(self, name: str) -> None:
        self.patch("Pod", name, metadata={"annotations": {"changed": os.urandom(4).hex()}})

    def events(self, name: str) -> str:
        return pods.events(self, name)

    def wait_event(self, name: str, *texts: str) -> None:
        until(lambda: self.events(name), lambda said: any(all(t in line for t in texts) for line in said.splitlines()))

    def in_use(self) -> list[str]:
        return list(self.get("Node", "node2")["status"].get("volumesInUse") or [])

    def kubelet_file(self, path: str) -> str:
        """Where the test sees what the worker has at that absolute path."""
        return f"/proc/{self.first_process('node2')}/root{path}"

    def offline_copies(self) -> str:
        return "".join(path.read_text() for path in pathlib.Path(self.host("node2").data).glob("node/offline/*") if path.suffix != ".new")

    def restart_role(self, role: str) -> None:
        pid = self.roles("node2")[role]
        incidents.kill(pid)
        until(lambda: self.roles("node2").get(role, pid) != pid)

    def power_off(self) -> None:
        """The drivers go with the worker, and leave their sockets behind."""
        self.kill("node2")
        for plugin in self.plugins:
            plugin.crash()
            plugin.registrar.disconnect()

    def start_drivers(self) -> None:
        for plugin in self.plugins:
            plugin.start()

    def clean_up(self) -> None:
        """Deletes all pods. Nothing of their volumes may remain on the node, and no rule may have been broken."""
        for fault in self.disk.faults + self.share.faults:
            fault.release()
        for name in self.pod_names():
            try:
                self.delete_pod(name)
            except ApiError as error:
                expect(error.status == 404, error)
        until(self.pod_names, lambda names: not names)
        until(lambda: [v.id for d in (self.disk, self.share) for v in list(d.volumes.values())
                            if v.attached or v.staged or v.published] + self.in_use(), lambda left: not left)
        top = self.kubelet_file(KUBELET)
        until(lambda: [f"{path}/{name}" for path, directories, files in os.walk(top) for name in directories + files
                            if "kubernetes.io~csi" in path or "kubernetes.io/csi/" in path], lambda left: not left)
        self.disk.check()
        self.share.check()


def content(volume: csi.Volume, name: str = "file") -> str:
    path = pathlib.Path(volume.path, name)
    return path.read_text() if path.exists() else ""


def record(h: Cluster, directory: str) -> Object:
    with open(h.kubelet_file(directory + "/vol_data.json")) as file:
        return dict(json.load(file))


def succeeded(driver: csi.Driver, volume: csi.Volume) -> list[str]:
    """The calls that have changed the volume's state, in order."""
    calls = driver.calls(ATTACH, STAGE, PUBLISH, UNPUBLISH, UNSTAGE, DETACH, volume=volume.id)
    return [call.method for call in calls if call.code == "OK"]


def run(*steps: Callable[[Cluster], None]) -> None:
    """Arguments select steps by a part of their name."""
    def cleaned(step: Callable[[Cluster], None]) -> Callable[[Cluster], None]:
        def both(h: Cluster) -> None:
            started = time.monotonic()
            try:
                step(h)
            except Exception:
                print("".join(f"# {line}\n" for line in traceback.format_exc().splitlines()), end="")
                raise
            finally:
                h.clean_up()
                print(f"# {time.monotonic() - started:.1f} s")
        return both

    hosts.enter_namespace()
    h = Cluster()
    chosen = [step for step in steps if any(word in step.__name__ for word in sys.argv[1:] or [""])]
    status = hosts.run(h, [("two drivers register", Cluster.boot), *((s.__name__.replace("_", " "), cleaned(s)) for s in chosen)])
    sys.stdout.flush()
    os._exit(status)  # the drivers' servers would be waited for
