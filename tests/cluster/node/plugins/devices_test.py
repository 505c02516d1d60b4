#!/usr/bin/env python3
"""Devices reach containers from a device plug-in and from a DRA driver, over the kubelet's sockets."""
import json
import os
import stat
import sys
from typing import Any

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "..", "lib"))
import grpc  # noqa: E402
import hosts  # noqa: E402
import incidents  # noqa: E402
import peers  # noqa: E402
import pods  # noqa: E402
from pods import Object, apply, get, inside, until, wait_event, wait_ready  # noqa: E402
from waiting import DEADLINE  # noqa: E402

GPU = "example.com/gpu"
REQUESTS = {"devices": {"requests": [{"name": side, "exactly": {"deviceClassName": "nic"}} for side in ("left", "right")]}}


class Node(hosts.Hosts):
    def __init__(self) -> None:
        super().__init__(1)
        self.kubelet, self.cdi = self.host("node1").data + "/kubelet", self.dir + "/cdi"
        self.config = f"pods: {{cdi_directories: [{self.cdi}]}}\n"
        self.plugin = peers.DevicePlugin(self.kubelet, self.cdi)
        self.driver: peers.Driver

    def tools(self, **edits: Any) -> None:
        os.makedirs(self.cdi, exist_ok=True)
        with open(self.cdi + "/tools.json", "w") as f:
            json.dump({"cdiVersion": "0.6.0", "kind": "example.com/tools", "devices": [{"name": "all", "containerEdits": {
                "env": ["TOOLS=yes"], "mounts": [{"hostPath": f.name, "containerPath": "/etc/tools", "options": ["ro", "nosuid", "bind"]}],
                **edits}}]}, f)

    def offers(self, capacity: str, allocatable: str, resource: str = GPU) -> None:
        until(lambda: [get(self, "node", "node1")["status"][part].get(resource) for part in ("capacity", "allocatable")],
              lambda seen: seen == [capacity, allocatable])

    def lister(self, method: str, request: peers.Message) -> bytes:
        return peers.call(self.kubelet + "/pod-resources/kubelet.sock", "/v1.PodResourcesLister/" + method, request)

    def says(self, name: str, text: str) -> None:
        until(lambda: json.dumps(get(self, "pod", name)["status"]), lambda status: text in status)

    def health(self, name: str, resource: str, *wanted: str) -> None:
        until(lambda: [(r["name"], d["health"] + d.get("message", "")) for r in get(self, "pod", name)["status"]["containerStatuses"][0].get(
            "allocatedResourcesStatus", []) for d in r["resources"]], lambda seen: sorted(seen) == [(resource, one) for one in wanted])

    def delete(self, *names: str) -> None:
        self.api().delete("pod", *names, gracePeriodSeconds=1)


def same(seen: Any, wanted: Any) -> None:
    assert seen == wanted, f"{seen!r}, not {wanted!r}"


def with_gpus(name: str, count: int, node: str = "", resource: str = GPU) -> Object:
    return pods.pod(name, "trap exit TERM; sleep 10000 & wait", nodeName=node, container={
        "resources": {"limits": {resource: count}}, "env": [{"name": "MODE", "value": "own"}]})


def with_claim(name: str, source: Object, **use: str) -> Object:
    return pods.pod(name, "trap exit TERM; sleep 10000 & wait", nodeName="", resourceClaims=[{"name": "nic", **source}],
                    container={"resources": {"claims": [{"name": "nic", **use}]}})


def dra(kind: str, name: str, spec: Object) -> Object:
    return {"apiVersion": "resource.k8s.io/v1", "kind": kind, "metadata": {"name": name}, "spec": spec}


def a_plugin_gives_the_node_a_resource(h: Node) -> None:
    h.tools()
    pods.boot(h)
    h.plugin.start()
    h.offers("4", "4")
    until(lambda: h.api().find("csinode", "node1"))
    for wrong, text in (({"version": "v1"}, "not supported"), ({"name": "cpu"}, "is invalid"), ({"endpoint": "../gpu.sock"}, "endpoint")):
        try:
            h.plugin.register(**wrong)
            raise AssertionError(f"{wrong} was taken")
        except grpc.RpcError as e:
            assert text in e.details(), e


def a_container_gets_preferred_devices_with_mounts_and_variables(h: Node) -> None:
    pod = with_gpus("two", 2)
    pod["spec"]["initContainers"] = [{**with_gpus("", 1)["spec"]["containers"][0], "name": "first", "command": ["ls", "/dev/gpu-d"]}]
    apply(h, pod)
    wait_ready(h, "two")
    same(inside(h, "two", "echo $GPUS $MODE $TOOLS /dev/gpu* /opt/gpu/* /etc/too*; head -c3 /dev/gpu-c | wc -c; touch /opt/gpu/x || echo ro"),
         "cd own yes /dev/gpu-c /dev/gpu-d /opt/gpu/tools.json /etc/tools\n3\nro\n")
    same(inside(h, "two", "stat -c %F /opt/cache"), "directory\n")
    same(h.plugin.started, [["d"], ["c", "d"]])
    same(sorted(peers.texts(h.lister("List", {}), 1, 3, 2, 2)), ["c", "d"])


def sick_devices_and_failures_reject_a_pod(h: Node) -> None:
    h.plugin.sick.put("cb")
    h.health("two", GPU, "Healthy", "Unhealthy")
    h.plugin.sick.put("b")
    h.health("two", GPU, "Healthy", "Healthy")
    h.offers("4", "3")
    same(peers.texts(h.lister("GetAllocatableResources", {}), 1, 2), ["a", "c", "d"])
    h.plugin.failure = "on fire"
    for name, count, text in (("greedy", 2, "Requested: 2, Available: 1"), ("unlucky", 1, "on fire")):
        apply(h, with_gpus(name, count, "node1"))
        h.says(name, text)
        h.says(name, "UnexpectedAdmissionError")
    h.plugin.failure = ""


def hooks_run_and_permissions_hold(h: Node) -> None:
    """No driver has that major number: the read gets as far as looking for one."""
    h.tools(deviceNodes=[{"path": "/dev/meter", "type": "c", "major": 4000, "permissions": "r"}],
            hooks=[{"hookName": "startContainer", "path": "/bin/sh", "args": ["sh", "-c", "echo hooked >/said"]}])
    apply(h, with_gpus("meter", 1))
    wait_ready(h, "meter")
    said = inside(h, "meter", "exec 2>&1; cat /said /dev/meter; (: >/dev/meter); true")
    same([line.split(": ")[-1] for line in said.splitlines()], ["hooked", "No such device or address", "Operation not permitted"])
    h.delete("meter")


def a_directory_stands_for_the_devices_below_it(h: Node) -> None:
    sound = h.dir + "/snd"
    for directory in ("by-path", "card/sub", "pts", "../empty"):
        os.makedirs(f"{sound}/{directory}")
    for name in ("timer", "card/sub/pcm", "pts/0", "console"):
        os.mknod(f"{sound}/{name}", stat.S_IFCHR, os.makedev(1, 5))
        os.chmod(f"{sound}/{name}", 0o660)
        os.chown(f"{sound}/{name}", 0, 29)
    os.symlink("../timer", sound + "/by-path/link")
    os.mkfifo(sound + "/fifo")
    h.tools()
    h.plugin.more_devices = [{1: "/dev/snd/", 2: sound, 3: "rw"}, {1: "/dev/nothing", 2: h.dir + "/empty", 3: "rw"}]
    apply(h, with_gpus("audio", 1))
    wait_ready(h, "audio")
    h.plugin.more_devices = []
    same(inside(h, "audio", "find /dev/snd ! -type d | sort | xargs stat -c '%n %a %g %t,%T'; head -c3 /dev/snd/card/sub/pcm | wc -c"),
         "/dev/snd/card/sub/pcm 660 29 1,5\n/dev/snd/timer 660 29 1,5\n3\n")
    h.delete("audio")


def an_edit_that_cannot_be_made_is_named(h: Node) -> None:
    h.tools(intelRdt={"closID": "x"})
    apply(h, with_gpus("cache", 1, "node1"))
    h.says("cache", "containerEdits.intelRdt is not supported")
    h.delete("cache")
    h.tools()


def a_claim_waits_for_its_driver_and_is_prepared_once(h: Node) -> None:
    # Shows PodSpec: resourceClaims
    apply(h, dra("DeviceClass", "nic", {}), dra("ResourceClaim", "shared", REQUESTS), dra("ResourceClaimTemplate", "own", {"spec": REQUESTS}),
          dra("ResourceSlice", "nics", {"driver": "nic.example.com", "nodeName": "node1", "devices": [{"name": n} for n in "wxyz"],
                                        "pool": {"name": "pool", "generation": 1, "resourceSliceCount": 1}}),
          with_claim("both", {"resourceClaimName": "shared"}), with_claim("left", {"resourceClaimName": "shared"}, request="left"))
    wait_event(h, "both", "DRA driver nic.example.com is not registered")
    for version, kind, text in (("v1alpha4", "DRAPlugin", b"neither"), ("v2", "CSIPlugin", b"CSIPlugin")):
        other = peers.Driver(h.kubelet, h.cdi, version, kind)
        assert text in other.status.get(timeout=DEADLINE)[2][0]
        other.stop()
    h.driver = peers.Driver(h.kubelet, h.cdi, "v1")
    same(h.driver.status.get(timeout=DEADLINE), {1: [1]})
    wait_ready(h, "both", "left")
    same([inside(h, name, "ls /dev/nic; id -G | grep -ow 44").split() for name in ("both", "left")], [["left", "right", "44"], ["left", "44"]])
    same(h.driver.calls, ["prepare shared"])
    same(peers.texts(h.lister("Get", {1: "left", 2: "default"}), 1, 3, 5, 4, 4), ["left"])
    same(peers.texts(h.lister("Get", {1: "left", 2: "default"}), 1, 3, 5, 4, 5), ["share-left"])


def the_health_that_a_driver_reports_is_in_the_pod_status(h: Node) -> None:
    h.health("left", "claim:nic/left", "Unknown")
    h.driver.reports.put({1: {1: "pool", 2: "left"}, 2: 2, 4: 600, 5: ": no link"})
    h.driver.reports.put({1: {1: "pool", 2: "right"}, 2: 1, 4: 600})
    h.health("left", "claim:nic/left", "Unhealthy: no link")
    h.health("both", "claim:nic", "Healthy", "Unhealthy: no link")
    h.driver.reports.put({1: {1: "pool", 2: "right"}, 2: 1, 4: 1})
    h.health("both", "claim:nic", "Unhealthy: no link", "Unknown")
    h.driver.reports.put(None)
    h.health("left", "claim:nic/left", "Unknown")


def a_new_kubelet_knows_who_has_what(h: Node) -> None:
    incidents.kill(h.roles("node1")["node"])
    until(lambda: os.path.exists(h.plugin.socket), lambda there: not there)
    h.plugin.stop()
    h.offers("0", "0")
    apply(h, with_gpus("late", 2, "node1"))
    wait_event(h, "late", "Waiting for the device plugin")
    h.plugin.start()
    wait_ready(h, "late")
    same(inside(h, "late", "echo $GPUS"), "ab\n")
    same(get(h, "pod", "two")["status"]["containerStatuses"][0]["restartCount"], 0)
    h.delete("two", "left")
    same(h.driver.calls, ["prepare shared"])


def after_a_boot_pods_get_the_same_devices_again(h: Node) -> None:
    h.kill("node1")
    h.start("node1")
    until(lambda: os.path.exists(h.plugin.socket), lambda there: not there)
    h.plugin.stop()
    h.plugin.start()
    until(lambda: inside(h, "late", "echo $GPUS") + inside(h, "both", "ls /dev/nic"), lambda said: said == "ab\nleft\nright\n")
    same(h.driver.calls, ["prepare shared"] * 2)
    h.plugin.stop()
    h.offers("4", "0")


def the_last_pod_ends_when_its_claim_is_unprepared(h: Node) -> None:
    h.driver.failure = "still busy"
    h.api().delete("pod", "both", wait=False, gracePeriodSeconds=1)
    wait_event(h, "both", "still busy")
    assert get(h, "resourceclaim", "shared")["status"]["reservedFor"]
    h.driver.failure = ""
    until(lambda: not h.api().find("pod", "both"))
    same(h.driver.calls[2:], ["unprepare shared"])


def a_driver_provides_the_resource_of_a_plugin_that_has_gone(h: Node) -> None:
    apply(h, dra("DeviceClass", "gpu", {"extendedResourceName": GPU}), with_gpus("extended", 1))
    wait_ready(h, "extended")
    same(inside(h, "extended", "ls /dev/nic"), "left\n")
    h.delete("extended")
    claim = h.driver.calls[-1].split()[1]
    same(h.driver.calls[3:], ["prepare " + claim, "unprepare " + claim])
    until(lambda: not h.api().find("resourceclaim", claim))


def a_recreated_claim_waits_until_the_old_one_is_unprepared(h: Node) -> None:
    objects = dra("ResourceClaim", "again", REQUESTS), with_claim("again", {"resourceClaimName": "again"})
    apply(h, *objects)
    wait_ready(h, "again")
    uid = get(h, "resourceclaim", "again")["metadata"]["uid"]
    h.driver.failure = "still busy"
    h.api().delete("pod", "again", gracePeriodSeconds=0)
    h.api().delete("resourceclaim", "again")
    apply(h, *objects)
    wait_event(h, "again", f"different UID {uid} still exists")
    h.driver.failure = ""
    wait_ready(h, "again")
    same(h.driver.calls[-3:], ["prepare again", "unprepare again", "prepare again"])
    h.delete("again")


def a_pod_that_has_ended_keeps_the_health_of_its_devices(h: Node) -> None:
    h.api().patch("pod", "late", {"spec": {"activeDeadlineSeconds": 1}})
    until(lambda: get(h, "pod", "late")["status"]["containerStatuses"][0]["state"], lambda state: "terminated" in state)
    h.health("late", GPU, "Unhealthy", "Unhealthy")


def the_newest_instance_of_a_driver_is_asked_until_it_succeeds(h: Node) -> None:
    newer = peers.Driver(h.kubelet, h.cdi, "v1beta1")
    newer.failure = "warming up"
    newer.status.get(timeout=DEADLINE)
    apply(h, with_claim("own", {"resourceClaimTemplateName": "own"}))
    wait_event(h, "own", "warming up")
    newer.failure = ""
    wait_ready(h, "own")
    newer.stop()
    h.driver.stop()
    incidents.kill(h.roles("node1")["node"])  # the next one has never seen the driver


def a_resource_written_into_the_capacity_is_counted(h: Node) -> None:
    dongle = "example.com/dongle"
    h.api().patch("node", "node1/status", {"status": {"capacity": {dongle: "2"}}}, type="strategic")
    h.offers("2", "2", dongle)
    apply(h, with_gpus("dongles", 2, resource=dongle))
    wait_ready(h, "dongles")
    apply(h, with_gpus("third", 1, "node1", dongle))
    h.says("third", "OutOf" + dongle)


def a_device_plugin_registers_by_a_socket_in_plugins_registry(h: Node) -> None:
    plugin, fpga = peers.DevicePlugin(h.kubelet, h.cdi), "example.com/fpga"
    plugin.socket = h.kubelet + "/plugins/fpga.sock"
    plugin.start(register=False)
    registrar = peers.serve(h.kubelet + "/plugins_registry/fpga.sock", "pluginregistration.Registration", NotifyRegistrationStatus=lambda *_: {},
                            GetInfo=lambda *_: {1: "DevicePlugin", 2: fpga, 3: "/var/lib/kubelet/plugins/fpga.sock", 4: ["v1beta1", "v9"]})
    h.offers("4", "4", fpga)
    apply(h, with_gpus("fpga", 1, resource=fpga))
    wait_ready(h, "fpga")
    same(inside(h, "fpga", "echo $GPUS"), "d\n")
    registrar.stop(0).wait()
    plugin.stop()
    h.offers("4", "0", fpga)


def a_plugin_pod_is_told_that_its_directory_was_unmounted(h: Node) -> None:
    registry = "/var/lib/kubelet/plugins_registry"
    os.rmdir(registry)  # on this test's tmpfs; it detaches the node's mount
    apply(h, pods.pod("registrar", "true", nodeName="node1", container={"volumeMounts": [{"name": "v", "mountPath": "/v"}]},
                      volumes=[{"name": "v", "hostPath": {"path": registry, "type": "DirectoryOrCreate"}}]))
    wait_event(h, "registrar", registry + " was unmounted")


def the_slices_of_a_driver_that_stays_away_are_deleted(h: Node) -> None:
    until(lambda: get(h, "resourceslices")["items"], lambda slices: not slices)


if __name__ == "__main__":
    hosts.enter_namespace()
    status = hosts.run(Node(), [(step.__name__.replace("_", " "), step) for step in (
        a_plugin_gives_the_node_a_resource, a_container_gets_preferred_devices_with_mounts_and_variables,
        sick_devices_and_failures_reject_a_pod, hooks_run_and_permissions_hold,
        a_directory_stands_for_the_devices_below_it, an_edit_that_cannot_be_made_is_named,
        a_claim_waits_for_its_driver_and_is_prepared_once, the_health_that_a_driver_reports_is_in_the_pod_status,
        a_new_kubelet_knows_who_has_what,
        after_a_boot_pods_get_the_same_devices_again, the_last_pod_ends_when_its_claim_is_unprepared,
        a_driver_provides_the_resource_of_a_plugin_that_has_gone, a_pod_that_has_ended_keeps_the_health_of_its_devices,
        a_recreated_claim_waits_until_the_old_one_is_unprepared,
        the_newest_instance_of_a_driver_is_asked_until_it_succeeds, a_resource_written_into_the_capacity_is_counted,
        a_device_plugin_registers_by_a_socket_in_plugins_registry, a_plugin_pod_is_told_that_its_directory_was_unmounted,
        the_slices_of_a_driver_that_stays_away_are_deleted)])
    sys.stdout.flush()
    os._exit(status)  # a server that a failed step left would be waited for
