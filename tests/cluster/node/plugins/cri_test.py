#!/usr/bin/env python3
"""The CRI, asked by grpcio with the api.proto of Debian's k8s.io/cri-api, in the calls that crictl makes."""
import importlib
import json
import os
import shutil
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "..", "lib"))
import cluster  # noqa: E402
import grpc  # noqa: E402
import hosts  # noqa: E402
import incidents  # noqa: E402
import layers  # noqa: E402
import pods  # noqa: E402
import steps  # noqa: E402
import websocket  # noqa: E402
from host_node import HostNode  # noqa: E402
from waiting import DEADLINE, retry, until  # noqa: E402

SANDBOX = {"metadata": {"name": "manual", "namespace": "default", "uid": "u", "attempt": 1}, "log_directory": "/tmp", "linux": {}}
SLEEPER = {"metadata": {"name": "k"}, "image": {"image": "busybox"}, "command": ["sleep", "1000"], "log_path": "k.0.log"}


class Node(HostNode):
    def connect(self) -> None:
        with open(f"{cluster.TOP}/build/tools/cri-api.proto") as source, open(self.data + "/cri.proto", "w") as plain:
            plain.writelines(line for line in source if "gogoproto" not in line)
        subprocess.run(["protoc", "--python_out=.", "cri.proto"], cwd=self.data, check=True)
        sys.path.append(self.data)
        self.proto = importlib.import_module("cri_pb2")
        self.socket = self.data + "/node/run/cri.sock"
        self.channel = grpc.insecure_channel("unix:" + self.socket, [("grpc.max_receive_message_length", 16 << 20)])

    def cri(self, method: str, **fields: Any) -> Any:
        call = self.channel.unary_unary(f"/runtime.v1.{'Image' if 'Image' in method else 'Runtime'}Service/{method}")
        request = getattr(self.proto, method + "Request")(**fields).SerializeToString()
        return getattr(self.proto, method + "Response").FromString(call(request, timeout=DEADLINE, wait_for_ready=True))

    def refuses(self, text: str, method: str, **fields: Any) -> None:
        try:
            raise AssertionError(f"{method} answers {self.cri(method, **fields)}")
        except grpc.RpcError as e:
            assert text in f"{e.code()} {e.details()}", e

    def containers(self, pod: str, state: str = "RUNNING") -> Any:
        return self.cri("ListContainers", filter={
            "state": {"state": "CONTAINER_" + state}, "label_selector": {"io.kubernetes.pod.name": pod}}).containers

    def kill_role(self, role: str) -> None:
        incidents.kill(int(subprocess.check_output(["pgrep", "-P", str(self.process.pid), "-f", f"^keelson: {role}"])))

    @property
    def web(self) -> str:
        return str(self.containers("web")[0].id[:13])


def version_and_info(n: Node) -> None:
    n.start()
    n.load_images()
    n.connect()
    assert n.cri("Version").runtime_name == "keelson"
    assert os.stat(n.socket).st_mode & 0o777 == 0o600
    assert {c.type for c in n.cri("Status").status.conditions if c.status} == {"RuntimeReady", "NetworkReady"}
    assert n.cri("RuntimeConfig").linux.cgroup_driver == n.proto.CGROUPFS


def pods_ps_inspect_and_logs(n: Node) -> None:
    for pod in (pods.pod("web", "httpd -p 8080; exec cat", {"emptyDir": {}}, container={"stdin": True}, nodeName=""),
                pods.pod("done", "echo bye; exit 3", nodeName="", restartPolicy="Never")):
        retry(lambda: n.api.apply(pod))
    n.api.wait_condition("pod", "web")
    ended, = pods.until(lambda: n.containers("done", "EXITED"), len)
    status = n.cri("ContainerStatus", container_id=ended.id[:13]).status
    assert (status.exit_code, status.reason, status.metadata.name, status.image.image) == (3, "Error", "c", "busybox:latest"), status
    assert status.image_ref and 0 < status.created_at <= status.finished_at, status
    with open(status.log_path) as log:
        assert log.read().endswith(" stdout F bye\n")
    sandbox, = n.cri("ListPodSandbox", filter={"label_selector": {"app": "web"}, "state": {}}).items
    status = n.cri("PodSandboxStatus", pod_sandbox_id=sandbox.id[:13]).status
    assert f"{status.metadata.uid} {status.network.ip}" == "{metadata[uid]} {status[podIP]}".format(**n.api.get("pod", "web")), status
    assert [c.id[:13] for c in n.cri("ListContainers", filter={"pod_sandbox_id": sandbox.id}).containers] == [n.web]
    n.refuses("NOT_FOUND", "ContainerStatus", container_id="none")
    n.refuses("not running", "ExecSync", container_id=ended.id, cmd=["true"])


def exec_in_one_call(n: Node) -> None:
    r = n.cri("ExecSync", container_id=n.web, cmd=["sh", "-c", "hostname; echo no >&2; exit 7"])
    assert (r.stdout, r.stderr, r.exit_code) == (b"web\n", b"no\n", 7), r
    assert len(n.cri("ExecSync", container_id=n.web, cmd=["head", "-c", "6000000", "/dev/zero"]).stdout) == 4 << 20
    n.refuses("DEADLINE_EXCEEDED", "ExecSync", container_id=n.web, cmd=["sleep", "1000"], timeout=1)
    n.refuses("nowhere", "ExecSync", container_id=n.web, cmd=["nowhere"])


def exec_does_not_wait_for_a_child_that_keeps_its_output(n: Node) -> None:
    """containerd/containerd#9568"""
    assert n.cri("ExecSync", container_id=n.web, cmd=["sh", "-c", "echo up; sleep 1000 &"]).stdout == b"up\n"


def talk(url: str, said: bytes, wanted: bytes) -> None:
    stream, heard = websocket.create_connection("ws" + url[4:], DEADLINE, subprotocols=["v4.channel.k8s.io"]), b""
    stream.send_binary(b"\0" + said)
    while wanted not in heard:
        heard += stream.recv_data()[1][1:]
    stream.close()


def exec_attach_and_port_forward_by_urls_that_work_once(n: Node) -> None:
    url = n.cri("Exec", container_id=n.web, cmd=["sh", "-c", "read a && echo $a+$a"], stdin=True, stdout=True).url
    talk(url, b"one\n", b"one+one")
    talk(n.cri("Attach", container_id=n.web, stdin=True, stdout=True).url, b"echoed\n", b"echoed")
    talk(n.cri("PortForward", pod_sandbox_id=n.containers("web")[0].pod_sandbox_id, port=[8080]).url, b"GET /etc/hostname HTTP/1.0\r\n\r\n", b"web")
    try:
        talk(url, b"", b"")
        raise AssertionError("the URL works twice")
    except websocket.WebSocketBadStatusException as e:
        assert e.status_code == 404, e


def stats(n: Node) -> None:
    one, = n.cri("ListContainerStats").stats
    assert one.attributes.id[:13] == n.web and one.cpu.usage_core_nano_seconds.value and one.writable_layer.inodes_used.value, one
    pod, = n.cri("ListPodSandboxStats", filter={"label_selector": {"app": "web"}}).stats
    assert pod.linux.cpu.usage_core_nano_seconds.value and [c.attributes for c in pod.linux.containers] == [one.attributes], pod
    assert n.cri("ContainerStats", container_id=n.web).stats.attributes == one.attributes
    assert n.cri("PodSandboxStats", pod_sandbox_id=pod.attributes.id).stats.attributes == pod.attributes


def inspect_tells_pids_mounts_and_the_specification(n: Node) -> None:
    answer = n.cri("ContainerStatus", container_id=n.web, verbose=True)
    info = json.loads(answer.info["info"])
    process = Path(f"/proc/{info['pid']}")
    assert f"NSpid:\t{info['pid']}\t" in (process / "status").read_text() and (process / "cmdline").read_text() == "cat\0", info
    assert f"-node{info['runtimeSpec']['linux']['cgroupsPath']}\n" in (process / "cgroup").read_text(), info  # below own_cgroup_root()
    assert info["runtimeSpec"]["process"]["args"][:2] == ["sh", "-c"], info
    mounts = {m.container_path: m for m in answer.status.mounts}
    for path in ("/v", "/etc/hosts", "/dev/termination-log"):
        assert os.path.samefile(mounts[path].host_path, f"{process}/root{path}") and not mounts[path].readonly, mounts
    assert mounts["/var/run/secrets/kubernetes.io/serviceaccount"].readonly
    sandbox = json.loads(n.cri("PodSandboxStatus", pod_sandbox_id=info["sandboxID"], verbose=True).info["info"])
    assert os.path.samefile(f"/proc/{sandbox['pid']}/ns/net", process / "ns/net")


def stop_and_rm(n: Node) -> None:
    old = n.web
    n.cri("StopContainer", container_id=old)
    assert n.cri("ContainerStatus", container_id=old).status.exit_code == 137
    assert pods.until(lambda: n.containers("web"), len)[0].metadata.attempt == 1
    for name in (old, old, n.containers("done", "EXITED")[0].id):
        n.cri("RemoveContainer", container_id=name)
    assert not n.containers("web", "EXITED") and not n.containers("done", "EXITED")
    until(lambda: n.api.get("pod", "done")["status"]["containerStatuses"][0]["state"]["terminated"]["exitCode"], lambda seen: seen == 3)


def after_stopp_and_rmp_the_kubelet_makes_another_sandbox(n: Node) -> None:
    def sandboxes(app: str) -> list[tuple[int, int]]:
        return [(s.metadata.attempt, s.state) for s in n.cri("ListPodSandbox", filter={"label_selector": {"app": app}}).items]
    n.api.apply(pods.pod("again", volume={"emptyDir": {}}, nodeName=""))
    old, = pods.until(lambda: n.containers("again"), len)
    n.cri("ExecSync", container_id=old.id, cmd=["touch", "/v/kept"])
    n.refuses("kubectl debug", "CreateContainer", pod_sandbox_id=old.pod_sandbox_id, config=SLEEPER)
    n.cri("StopPodSandbox", pod_sandbox_id=old.pod_sandbox_id[:13])
    assert n.cri("ContainerStatus", container_id=old.id).status.exit_code == 137
    new, = pods.until(lambda: n.containers("again"), len)
    pods.same(sandboxes("again"), [(1, n.proto.SANDBOX_READY), (0, n.proto.SANDBOX_NOTREADY)])
    for name in (old.pod_sandbox_id, n.api.get("pod", "done")["metadata"]["uid"]):
        n.cri("RemovePodSandbox", pod_sandbox_id=name)
    pods.same((sandboxes("again"), sandboxes("done")), ([(1, n.proto.SANDBOX_READY)], []))
    assert n.cri("ExecSync", container_id=new.id, cmd=["ls", "/v"]).stdout == b"kept\n"


def runp_create_start_and_their_events(n: Node) -> None:
    events = n.channel.unary_stream("/runtime.v1.RuntimeService/GetContainerEvents")(b"", timeout=200)
    n.cri("Version")  # on the same connection, so the subscription has arrived
    sandbox = n.cri("RunPodSandbox", config={**SANDBOX, "hostname": "own", "dns_config": {"options": ["ndots:7"]}}).pod_sandbox_id
    script = "echo $(hostname) $A $(id -u) $PWD $(cat /etc/resolv.conf) $(ls /v/sh); touch /v/no /no 2>&1 | grep -c Read-only; exec sleep 1000"
    config = {**SLEEPER, "command": ["sh", "-c"], "args": [script], "working_dir": "/bin", "labels": {"a": "b"},
              "envs": [{"key": "hostname", "value": "wrong"}, {"key": "A", "value": "$$"}],
              "mounts": [{"container_path": "/v", "host_path": n.data + "/v", "readonly": True}],
              "linux": {"security_context": {"run_as_user": {"value": 7}, "readonly_rootfs": True}}}
    os.makedirs(n.data + "/v/sh/mounted")
    one = n.cri("CreateContainer", pod_sandbox_id=sandbox, config=config).container_id
    status = n.cri("ContainerStatus", container_id=one).status
    assert (status.state, dict(status.labels)) == (n.proto.CONTAINER_CREATED, {"a": "b"}), status
    n.refuses("is in use", "CreateContainer", pod_sandbox_id=sandbox, config=config)
    n.cri("StartContainer", container_id=one)
    n.refuses("already been started", "StartContainer", container_id=one)
    log = pods.until(Path(status.log_path).read_text, lambda text: text.count("\n") == 2)
    pods.same([line.split(" F ")[1] for line in log.splitlines()], ["own $$ 7 /bin options ndots:7 mounted", "2"])
    status = n.cri("PodSandboxStatus", pod_sandbox_id=sandbox).status
    assert (status.metadata.uid, status.metadata.attempt) == ("u", 1), status
    assert f" {status.network.ip}/".encode() in n.cri("ExecSync", container_id=one, cmd=["ip", "addr"]).stdout
    assert "manual" not in n.k("get", "pods,events", "-A")
    n.cri("RemovePodSandbox", pod_sandbox_id=sandbox)
    assert not os.path.exists(f"{n.data}/node/pods/{sandbox}")
    heard = ((e.container_id, e.container_event_type) for e in map(n.proto.ContainerEventResponse.FromString, events)
             if e.pod_sandbox_status.id == sandbox)
    pods.same([next(heard) for _ in range(8)], [(sandbox, 0), (sandbox, 1), (one, 0), (one, 1), (one, 2), (sandbox, 2), (one, 3), (sandbox, 3)])
    events.cancel()


def what_cannot_be_made_is_refused_and_leaves_its_name_free(n: Node) -> None:
    n.refuses("metadata: name: must be", "RunPodSandbox", config={"metadata": {"name": "../a", "namespace": "b"}})
    n.refuses("linux: cgroup_parent: not supported", "RunPodSandbox", config={**SANDBOX, "linux": {"cgroup_parent": "/a"}})
    n.refuses("vm.swappiness", "RunPodSandbox", config={**SANDBOX, "linux": {"sysctls": {"vm.swappiness": "x"}}})
    n.refuses("tcp_syncookies", "RunPodSandbox", config={**SANDBOX, "linux": {"sysctls": {"net.ipv4.tcp_syncookies": "x"}}})
    n.refuses('no runtime for "runsc"', "RunPodSandbox", config=SANDBOX, runtime_handler="runsc")
    sandbox = n.cri("RunPodSandbox", config=SANDBOX).pod_sandbox_id
    n.refuses("pull it first", "CreateContainer", pod_sandbox_id=sandbox, config={**SLEEPER, "image": {"image": "absent"}})
    n.refuses("privileged sandbox", "CreateContainer", pod_sandbox_id=sandbox, config={**SLEEPER, "linux": {"security_context": {"privileged": True}}})
    one = n.cri("CreateContainer", pod_sandbox_id=sandbox, config={**SLEEPER, "command": ["nowhere"]}).container_id
    n.refuses("nowhere", "StartContainer", container_id=one)
    n.cri("RemoveContainer", container_id=one)
    one = n.cri("CreateContainer", pod_sandbox_id=sandbox, config=SLEEPER).container_id
    n.cri("StopPodSandbox", pod_sandbox_id=sandbox)
    n.refuses("not running", "StartContainer", container_id=one)
    n.cri("RemovePodSandbox", pod_sandbox_id=sandbox)
    pods.until(lambda: os.listdir(n.data + "/node/pods"), lambda left: len(left) == 2)


def images_pull_and_rmi(n: Node) -> None:
    registry = layers.Registry(login="user:secret")
    name = {"image": registry.add("private", [layers.tar({"file": b"text"})], User="7:7")}
    n.refuses("unauthorized", "PullImage", image=name)
    pulled = n.cri("PullImage", image=name, auth={"username": "user", "password": "secret"}).image_ref
    status = n.cri("ImageStatus", image={"image": pulled[7:20]}, verbose=True)
    assert (status.image.repo_tags, status.image.uid.value) == ([name["image"]], 7) and json.loads(status.info["info"])["imageSpec"], status
    assert n.cri("ImageFsInfo").image_filesystems[0].used_bytes.value == sum(i.size for i in n.cri("ListImages").images)
    n.cri("RemoveImage", image=name)
    assert not n.cri("ImageStatus", image=name).HasField("image")
    n.refuses("is used by container", "RemoveImage", image={"image": "busybox"})


def a_clients_sandbox_outlives_the_runtime_but_not_the_kubelet(n: Node) -> None:
    sandbox = n.cri("RunPodSandbox", config=SANDBOX).pod_sandbox_id
    one = n.cri("CreateContainer", pod_sandbox_id=sandbox, config=SLEEPER).container_id
    n.cri("StartContainer", container_id=one)
    with ThreadPoolExecutor() as pool:
        cut_off = pool.submit(n.refuses, "failed to exec", "ExecSync", container_id=one, cmd=["sh", "-c", "touch /here; while [ -e /here ]; do sleep 0.1; done"])
        pods.until(lambda: n.cri("ExecSync", container_id=one, cmd=["ls", "/here"]).stdout, len)
        n.kill_role("runtime")
        pods.until(lambda: n.cri("ExecSync", container_id=one, cmd=["rm", "-f", "/here"]).exit_code, lambda code: code == 0,
                   also=(grpc.RpcError,))
        cut_off.result()
    web = n.web
    n.kill_role("node")
    pods.until(lambda: (os.path.exists(f"{n.data}/node/pods/{sandbox}"), n.web), lambda seen: seen == (False, web),
               also=(grpc.RpcError,))


if __name__ == "__main__":
    hosts.enter_namespace()
    node = Node()
    try:
        sys.exit(steps.run([version_and_info, pods_ps_inspect_and_logs, exec_in_one_call, exec_attach_and_port_forward_by_urls_that_work_once,
                            exec_does_not_wait_for_a_child_that_keeps_its_output, stats, inspect_tells_pids_mounts_and_the_specification,
                            stop_and_rm, after_stopp_and_rmp_the_kubelet_makes_another_sandbox, runp_create_start_and_their_events,
                            what_cannot_be_made_is_refused_and_leaves_its_name_free, images_pull_and_rmi,
                            a_clients_sandbox_outlives_the_runtime_but_not_the_kubelet], node))
    finally:
        node.stop()
        shutil.rmtree(node.data, ignore_errors=True)
