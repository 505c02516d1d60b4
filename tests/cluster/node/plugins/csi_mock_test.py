#!/usr/bin/env python3
"""The CSI test driver reports each violation of the specification and misbehaves as requested. Other
tests rely on both."""
import os
import subprocess
import sys
import tempfile
from typing import Any

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "..", "lib"))
import csi  # noqa: E402
import grpc  # noqa: E402
import host_node  # noqa: E402
from csi import messages, state  # noqa: E402
from pods import same  # noqa: E402
from steps import attempt  # noqa: E402
from waiting import DEADLINE, retry  # noqa: E402

STAGE, PUBLISH, UNPUBLISH, UNSTAGE = "NodeStageVolume", "NodePublishVolume", "NodeUnpublishVolume", "NodeUnstageVolume"


class Caller:
    """Plays the kubelet for one attached volume."""

    def __init__(self, directory: str, block: bool = False) -> None:
        self.driver = csi.Driver(directory)
        self.plugin = csi.NodePlugin(self.driver, "node1", directory, os.getpid)
        self.plugin.start()
        self.volume = self.driver.add_volume("v", 1 << 20, block)
        self.target = directory + "/target"
        os.mkdir(directory + "/staging")
        self.fields: messages.Fields = {
            "volume_id": "v", "staging_target_path": directory + "/staging", "target_path": self.target,
            "volume_capability": {"block" if block else "mount": {}, "access_mode": {"mode": "SINGLE_NODE_WRITER"}},
            **self.attach("node1")}

    def attach(self, node: str) -> messages.Fields:
        return self.driver.controller("ControllerPublishVolume", volume_id="v", node_id="id-" + node, mode="SINGLE_NODE_WRITER")

    def detach(self) -> None:
        self.driver.controller("ControllerUnpublishVolume", volume_id="v", node_id="id-node1")

    def begin(self, method: str) -> Any:
        layout = messages.SERVICES["csi.v1.Node"][method][0]
        channel = grpc.insecure_channel("unix:" + self.plugin.csi.path, [("grpc.use_local_subchannel_pool", 1)])
        request = messages.serialize({name: value for name, value in self.fields.items() if name in layout}, layout)
        return channel.unary_unary("/csi.v1.Node/" + method).future(request, timeout=DEADLINE)

    def call(self, *methods: str) -> str:
        return " ".join(self.begin(method).code().name for method in methods)

    def violated(self, text: str) -> None:
        assert len(self.driver.violations) == 1 and text in self.driver.violations.pop(), self.driver.violations


def the_right_order_mounts_and_unmounts(c: Caller) -> None:
    same(c.call(STAGE, STAGE, PUBLISH, PUBLISH), "OK OK OK OK")
    if c.volume.block:
        with open(c.target, "r+b") as device:
            same(device.seek(0, os.SEEK_END), 1 << 20)
    else:
        os.mkdir(c.target + "/data")
        same(os.listdir(c.volume.path), ["data"])
    same(c.call(UNPUBLISH, UNPUBLISH, UNSTAGE, UNSTAGE), "OK OK OK OK")
    assert not os.path.exists(c.target) and not c.plugin.is_mounted(c.fields["staging_target_path"])
    c.detach()


def each_wrong_order_is_a_violation(c: Caller) -> None:
    same(c.call(PUBLISH), "FAILED_PRECONDITION")
    c.violated("not staged")
    same(c.call(STAGE, PUBLISH, UNSTAGE), "OK OK FAILED_PRECONDITION")
    c.violated("still published")
    try:
        c.attach("node2")
    except state.Status:
        pass
    c.violated("still attached to node1")
    c.detach()
    c.violated("still staged")
    same(c.call(STAGE), "FAILED_PRECONDITION")
    c.violated("not attached")


def calls_may_overlap_only_after_the_caller_gave_up(c: Caller) -> None:
    fault = c.driver.hang(STAGE, times=1)
    first = c.begin(STAGE)
    fault.wait()
    same(c.call(UNSTAGE), "ABORTED")
    c.violated("concurrent")
    first.cancel()
    same(c.call(UNSTAGE), "ABORTED")
    fault.release()
    retry(lambda: same(list(c.volume.staged), ["node1"]))


def calls_fail_and_finish_late(c: Caller) -> None:
    c.driver.fail(STAGE, "UNAVAILABLE", times=1, after=True)
    late = c.driver.finish_late(UNSTAGE, times=1)
    same(c.call(STAGE, UNSTAGE, STAGE), "UNAVAILABLE DEADLINE_EXCEEDED ABORTED")
    same(list(c.volume.staged), ["node1"])
    late.release()
    retry(lambda: same(c.volume.staged, {}))


def the_plugin_crashes_and_loses_its_socket(c: Caller) -> None:
    c.driver.crash(STAGE)
    same(c.call(STAGE, STAGE), "UNAVAILABLE UNAVAILABLE")
    same((len(c.driver.calls(STAGE)), os.path.exists(c.plugin.csi.path)), (1, True))
    c.plugin.start()
    same(c.call(STAGE), "OK")
    c.plugin.lose_socket()
    same((c.call(STAGE), os.path.exists(c.plugin.csi.path)), ("UNAVAILABLE", False))


def run(step: Any, top: str, block: bool = False) -> bool:
    def checked(caller: Caller) -> None:
        step(caller)
        caller.driver.check()
    caller = Caller(tempfile.mkdtemp(dir=top), block)
    passed = attempt(step.__name__.replace("_", " ") + " (block)" * block, checked, caller)
    caller.driver.close()
    return bool(passed)


def main() -> int:
    host_node.enter_namespace()
    with tempfile.TemporaryDirectory() as top:
        subprocess.run(["mount", "-t", "tmpfs", "tmpfs", top], check=True)
        results = [run(step, top) for step in (
            the_right_order_mounts_and_unmounts, each_wrong_order_is_a_violation, calls_may_overlap_only_after_the_caller_gave_up,
            calls_fail_and_finish_late, the_plugin_crashes_and_loses_its_socket)]
        results.append(run(the_right_order_mounts_and_unmounts, top, block=True))
        subprocess.run(["umount", "-l", top], check=True)
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
