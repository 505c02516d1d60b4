"""The test driver on one node: its CSI socket, and a stand-in for node-driver-registrar."""
import os
import queue
from typing import Any, Callable

import grpc

from waiting import DEADLINE

from . import messages, mounts
from .driver import Driver
from .messages import Fields
from .node_service import NodeService
from .sockets import Endpoint
from .state import Call, Status


class NodePlugin:
    def __init__(self, driver: Driver, node: str, kubelet: str, find_pid: Callable[[], int]) -> None:
        """kubelet: where the test sees the node's plugins and plugins_registry directories.
        find_pid: returns a process that is in the node's mount namespace and ends with the node."""
        self.driver, self.node, self.find_pid, self.pid = driver, node, find_pid, 0
        self.endpoint = f"/var/lib/kubelet/plugins/{driver.name}/csi.sock"  # what the registrar announces
        self.statuses: queue.Queue[Fields] = queue.Queue()
        self.handlers = {**NodeService(driver, node).handlers, "GetInfo": self.info, "NotifyRegistrationStatus": self.notify}
        self.csi = Endpoint(f"{kubelet}/plugins/{driver.name}/csi.sock", [self.service("csi.v1.Identity"), self.service("csi.v1.Node")])
        self.registrar = Endpoint(f"{kubelet}/plugins_registry/{driver.name}-reg.sock", [self.service("pluginregistration.Registration")])
        driver.plugins[node] = self

    @classmethod
    def on(cls, driver: Driver, h: Any, node: str) -> "NodePlugin":
        """A started plugin on a running node of hosts.py."""
        plugin = cls(driver, node, h.host(node).data + "/kubelet", lambda: int(h.first_process(node)))
        plugin.start()
        return plugin

    def start(self, register: bool = True) -> None:
        """Creates new sockets. With register=False, the registrar's stays as it is."""
        pid = self.find_pid()
        if pid != self.pid:
            self.driver.forget_node(self.node)
            self.pid = pid
        self.csi.listen()
        if register:
            self.statuses = queue.Queue()
            self.registrar.listen()

    def registration(self, seconds: float = DEADLINE) -> Fields:
        """The kubelet's next verdict since start(): plugin_registered and error."""
        try:
            return self.statuses.get(timeout=seconds)
        except queue.Empty:
            raise AssertionError(f"{self.node} sent no registration status to {self.driver.name}") from None

    def wait_registered(self, seconds: float = DEADLINE) -> None:
        status = self.registration(seconds)
        assert status["plugin_registered"], f"{self.node} rejected {self.driver.name}: {status['error']}"

    def crash(self) -> None:
        """Connections break, calls in progress are lost, and the socket refuses connections. The registrar stays."""
        self.csi.disconnect()
        self.driver.abandon_calls(self.node)

    def lose_socket(self) -> None:
        """Like crash(), and the socket's file is gone."""
        self.csi.unlink()
        self.crash()

    def stop(self) -> None:
        """As if the driver's pod were deleted: both sockets are gone. Mounts stay."""
        self.registrar.unlink()
        self.registrar.disconnect()
        self.lose_socket()

    def close(self) -> None:
        self.registrar.close()
        self.csi.close()

    def node_is_running(self) -> bool:
        return os.path.exists(f"/proc/{self.pid}/ns/mnt")

    def is_mounted(self, path: str) -> bool:
        """In the node's mount namespace."""
        return mounts.in_namespace(self.pid, lambda: mounts.is_mounted(path))

    def info(self, _: Call) -> Fields:
        return {"type": "CSIPlugin", "name": self.driver.name, "endpoint": self.endpoint,
                "supported_versions": list(self.driver.features.versions)}

    def notify(self, call: Call) -> Fields:
        self.statuses.put(call.request)
        return {}

    def service(self, name: str) -> Any:
        return grpc.method_handlers_generic_handler(name, {
            method: self.method(method, *layouts) for method, layouts in messages.SERVICES[name].items()})

    def method(self, name: str, request: messages.Layout, response: messages.Layout) -> Any:
        def handle(call: Call) -> Fields:
            if "volume_id" not in request:
                return self.handlers[name](call)
            # The thread in the namespace works under the driver's lock, which this one holds.
            return mounts.in_namespace(self.pid, lambda: self.handlers[name](call))

        def serve(data: bytes, context: Any) -> bytes:
            call = Call(name, self.node, messages.parse(data, request), context.is_active)
            try:
                return messages.serialize(self.driver.dispatch(call, handle), response)
            except Status as status:
                context.abort(grpc.StatusCode[status.code], str(status))
                raise
        return grpc.unary_unary_rpc_method_handler(serve)
