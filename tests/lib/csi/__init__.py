"""A CSI driver for tests. It runs in the test's process, which needs grpcio and root.

    driver = csi.Driver(h.dir + "/csi")                   # options: csi.Features
    pods.apply(h, driver.csi_driver(), driver.storage_class("fast"))
    sidecars = csi.Sidecars(driver, h.kubeconfig("node1"), h.host("node1").api)
    plugin = csi.NodePlugin.on(driver, h, "node2")        # serves and registers
    plugin.wait_registered()
    pods.apply(h, csi.claim("data", "fast"), pods.pod("a", volume={"persistentVolumeClaim": {"claimName": "data"}}))

    fault = driver.hang("NodeStageVolume", node="node2")  # or fail, finish_late, crash
    fault.wait(); ...; fault.release()
    plugin.crash(); plugin.lose_socket(); plugin.stop(); plugin.start()   # start() also after a reboot

    driver.calls("NodePublishVolume")[-1].request["volume_context"]
    driver.check()                                        # fails if a caller violated the specification
    sidecars.stop(); driver.close()

A volume is a directory (driver.volumes[ID].path) that every node can bind-mount, or a loop device."""
import os

os.environ.setdefault("GRPC_ENABLE_FORK_SUPPORT", "0")  # tests fork only to execute another program

from .driver import Driver, claim  # noqa: E402
from .faults import Fault  # noqa: E402
from .plugin import NodePlugin  # noqa: E402
from .sidecars import Sidecars  # noqa: E402
from .state import Call, Features, Volume  # noqa: E402

__all__ = ["Call", "Driver", "Fault", "Features", "NodePlugin", "Sidecars", "Volume", "claim"]
