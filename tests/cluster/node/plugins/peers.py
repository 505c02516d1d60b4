"""A device plug-in and a DRA driver on grpcio."""
import os
import queue
from concurrent.futures import ThreadPoolExecutor
from typing import Any, Callable, Iterator

import grpc
from waiting import DEADLINE
from wire_format import Message, decode, encode, texts


def call(socket: str, method: str, request: Message) -> bytes:
    """With the path as authority, as clients in Go have it."""
    with grpc.insecure_channel("unix:" + socket, [("grpc.default_authority", socket)]) as channel:
        return bytes(channel.unary_unary(method)(encode(request), timeout=DEADLINE, wait_for_ready=True))


def serve(socket: str, service: str, **methods: Callable[[bytes, Any], Any]) -> Any:
    services = {"NodeWatchResources": "v1alpha1.DRAResourceHealth"}
    server = grpc.server(ThreadPoolExecutor(8), [grpc.method_handlers_generic_handler(services.get(name, service), {
        name: (grpc.unary_stream_rpc_method_handler if "Watch" in name else grpc.unary_unary_rpc_method_handler)(
            method, response_serializer=encode)}) for name, method in methods.items()])
    server.add_insecure_port("unix:" + socket)
    server.start()
    return server


class DevicePlugin:
    """Has the devices a to d and prefers the last ones. Each is /dev/zero under its own name."""

    def __init__(self, kubelet: str, libraries: str) -> None:
        self.dir, self.libraries = kubelet + "/device-plugins", libraries
        self.socket = self.dir + "/gpu.sock"
        self.started: list[list[str]] = []
        self.failure = ""
        self.more_devices: list[Message] = []

    def start(self, register: bool = True) -> None:
        self.sick: queue.Queue[str | None] = queue.Queue()
        self.sick.put("")
        self.server = serve(self.socket, "v1beta1.DevicePlugin", GetDevicePluginOptions=lambda *_: {1: 1, 2: 1},
                            ListAndWatch=self.watch, GetPreferredAllocation=self.prefer, Allocate=self.allocate,
                            PreStartContainer=self.pre_start)
        if register:
            self.register()

    def register(self, version: str = "v1beta1", endpoint: str = "gpu.sock", name: str = "example.com/gpu") -> None:
        call(self.dir + "/kubelet.sock", "/v1beta1.Registration/Register", {1: version, 2: endpoint, 3: name})

    def stop(self) -> None:
        self.server.stop(0).wait()

    def watch(self, _: bytes, context: Any) -> Iterator[Message]:
        changes = self.sick
        context.add_callback(lambda: changes.put(None))
        while (sick := changes.get()) is not None:
            yield {1: [{1: name, 2: "Unhealthy" if name in sick else "Healthy", 3: {1: {}}} for name in "abcd"]}

    def prefer(self, request: bytes, _: Any) -> Message:
        size = decode(decode(request)[1][0])[3][0]
        return {1: {1: sorted(texts(request, 1, 1))[-size:]}}

    def allocate(self, request: bytes, context: Any) -> Message:
        names = sorted(texts(request, 1, 1))
        if self.failure:
            context.abort(grpc.StatusCode.INTERNAL, self.failure)
        return {1: {1: [{1: "GPUS", 2: "".join(names)}, {1: "MODE", 2: "plug-in"}],
                    2: [{1: "/opt/gpu", 2: self.libraries, 3: 1}, {1: "/opt/cache", 2: self.libraries + "-missing"}],
                    3: [{1: "/dev/gpu-" + name, 2: "/dev/zero", 3: "rw"} for name in names] + self.more_devices,
                    5: {1: "example.com/tools=all"}}}

    def pre_start(self, request: bytes, _: Any) -> Message:
        self.started.append(sorted(texts(request, 1)))
        return {}


class Driver:
    """Gives each claim two devices, for its requests `left` and `right` or for two containers, in a CDI file of its own."""

    def __init__(self, kubelet: str, cdi: str, version: str, kind: str = "DRAPlugin") -> None:
        self.cdi = cdi
        self.calls: list[str] = []
        self.failure = ""
        self.status: queue.Queue[Message] = queue.Queue()
        self.reports: queue.Queue[Message | None] = queue.Queue()
        self.servers = [
            serve(f"{kubelet}/plugins/{version}.sock", f"k8s.io.kubelet.pkg.apis.dra.{version}.DRAPlugin",
                  NodePrepareResources=self.prepare, NodeUnprepareResources=self.unprepare, NodeWatchResources=self.watch),
            serve(f"{kubelet}/plugins_registry/{version}.sock", "pluginregistration.Registration", NotifyRegistrationStatus=self.notify,
                  GetInfo=lambda *_: {1: kind, 2: "nic.example.com", 3: f"/var/lib/kubelet/plugins/{version}.sock",
                                      4: version + ".DRAPlugin"})]

    def stop(self) -> None:
        for server in self.servers:
            server.stop(0).wait()

    def watch(self, _: bytes, context: Any) -> Iterator[Message]:
        context.add_callback(lambda: self.reports.put(None))
        while (report := self.reports.get()) is not None:
            yield {1: report}

    def notify(self, request: bytes, _: Any) -> Message:
        self.status.put(decode(request))
        return {}

    def prepare(self, request: bytes, _: Any) -> Message:
        uid, sides = texts(request, 1, 2)[0], ("left", "right")
        if self.failure:
            return {1: {1: uid, 2: {2: self.failure}}}
        self.calls.append("prepare " + texts(request, 1, 3)[0])
        with open(f"{self.cdi}/{uid}.yaml", "w") as f:
            f.write("cdiVersion: 0.7.0\nkind: example.com/nic\ncontainerEdits: {additionalGids: [44]}\ndevices:\n" + "".join(
                f"- name: {uid}-{side}\n  containerEdits:\n    deviceNodes: [{{path: /dev/nic/{side}, hostPath: /dev/null}}]\n"
                for side in sides))
        return {1: {1: uid, 2: {1: [{1: [side, f"container-{i}-request-0"], 2: "pool", 3: side, 4: f"example.com/nic={uid}-{side}",
                                     5: "share-" + side} for i, side in enumerate(sides)]}}}

    def unprepare(self, request: bytes, _: Any) -> Message:
        uid = texts(request, 1, 2)[0]
        if not self.failure:
            self.calls.append("unprepare " + texts(request, 1, 3)[0])
            os.unlink(f"{self.cdi}/{uid}.yaml")
        return {1: {1: uid, 2: {1: self.failure}}}
