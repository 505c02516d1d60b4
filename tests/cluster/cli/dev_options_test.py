#!/usr/bin/env python3
"""What `keelson dev` offers beyond starting and stopping, for an unprivileged user on the machine of dev_host.py.
Arguments select steps by a part of their names. Needs root."""
# binary: shipped

import hashlib
import json
import os
import socket
import sys
import threading
import time
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "lib"))
import dev_host  # noqa: E402
import layers  # noqa: E402
import pods  # noqa: E402
import steps  # noqa: E402
from dev_host import OUTSIDE, SUBORDINATE, UID, USER, Host, replace  # noqa: E402
from pods import inside, same  # noqa: E402
from waiting import until  # noqa: E402

CONTEXT = "keelson-dev-default"
CA_BUNDLE = "/etc/ssl/certs/ca-certificates.crt"
CONFIG = "cluster: {service_cidr: 172.21.0.0/16, domain: k8s.test}\nnode: {labels: {disk: %s}}\n"
FOREIGN = f"""apiVersion: v1
kind: Config
clusters: [{{name: {CONTEXT}, cluster: {{server: "https://colleague.test:6443"}}}}]
users: [{{name: {CONTEXT}, user: {{token: secret}}}}]
contexts:
- {{name: {CONTEXT}, context: {{cluster: {CONTEXT}, user: {CONTEXT}}}}}
- {{name: other, context: {{cluster: {CONTEXT}, user: {CONTEXT}, namespace: shop}}}}
"""
# Has the images that are files of ~/ENGINE.
ENGINE = """#!/bin/sh
case "$1 $2" in
"image inspect") echo '[]'; test -e "$HOME/${0##*/}/$3" ;;
save\\ *) cat "$HOME/${0##*/}/$2" ;;
*) exit 125 ;;
esac
"""


def has(text: str, *parts: str) -> None:
    assert all(part in text for part in parts), f"expected {parts} in: {text}"


def write(host: Host, name: str, content: str | bytes) -> None:
    host.user.run("sh", "-c", 'mkdir -p "$(dirname "$0")"; cat >"$0"', name, stdin=content.encode() if isinstance(content, str) else content)


def up(host: Host, *flags: object) -> Any:
    host.user.keelson("dev", "up", *flags)
    host.user.keelson("image", "load", "-", stdin=dev_host.archive("busybox"))
    return host.user.api()


def down(host: Host) -> None:
    host.user.keelson("dev", "down")
    host.wait_no_traces()
    same(list(host.user.clusters.iterdir()), [])


def run_pod(api: Any, name: str, script: str = "sleep 10000", node: str = "node1", **more: Any) -> None:
    api.apply(pods.pod(name, script, nodeName=node, **more))
    pods.wait_ready(api, name)


def image(api: Any, name: str, owner: int = 0) -> bytes:
    layer = layers.tar({name: {"uid": owner}})
    config = {"architecture": api.get("node", "node1")["status"]["nodeInfo"]["architecture"], "os": "linux",
              "rootfs": {"type": "layers", "diff_ids": ["sha256:" + hashlib.sha256(layer).hexdigest()]}}
    manifest = [{"Config": "c.json", "RepoTags": [name], "Layers": ["l.tar"]}]
    return layers.tar({"l.tar": layer, "c.json": json.dumps(config).encode(), "manifest.json": json.dumps(manifest).encode()})


def mistakes_name_the_way_on(host: Host) -> None:
    user = host.user
    has(user.keelson("dev", "up", "--kubeconfig", "-", status=2), "keelson dev kubeconfig")
    for text, expected in [("nonsense: 1", "nonsense"), ("name: mine", "remove name"), ("cluster: {pod_cidr: 10.242.0.0/15}", "10.243.0.0/23"),
                           ("{kind: Cluster, apiVersion: kind.x-k8s.io/v1alpha4}", "docs/start/kind.md")]:
        write(host, "wrong.yaml", text + "\n")
        has(user.keelson("dev", "up", "--config", "wrong.yaml", status=2), "--config", expected)
    for command in ("start", "kubeconfig"):
        has(user.keelson("dev", command, status=1), "there is no cluster default")
    has(user.keelson("dev", "stop", "node2", status=1), "--node")


def the_nodes_get_the_keys_of_the_file(host: Host) -> None:
    write(host, "keelson.yaml", CONFIG % "ssd")
    api = up(host, "--nodes", 2, "--config", "keelson.yaml", "--host-port", 5001)
    same(api.get("service", "kubernetes")["spec"]["clusterIP"], "172.21.0.1")
    same([node["metadata"]["labels"]["disk"] for node in api.list("nodes")], ["ssd", "ssd"])
    run_pod(api, "client")
    has(inside(api, "client", "cat /etc/resolv.conf"), "svc.k8s.test")
    write(host, "keelson.yaml", CONFIG % "hdd")
    has(host.user.keelson("dev", "up", "--config", "keelson.yaml", status=1), "keelson dev stop default")


def pods_reach_the_host_by_name_while_it_has_no_name_server(host: Host) -> None:
    dev_host.serve_text("127.0.0.1", 5001, b"host\n")
    same(inside(host.user.api(), "client", "wget -qO- host.keelson.internal:5001"), "host\n")


def a_pull_from_the_hosts_registry_names_the_flag(host: Host) -> None:
    api = host.user.api()
    for name, reference in ("pulled", "localhost:5000/web:1"), ("built", "localhost/web:1"):
        api.apply(pods.pod(name, container={"image": reference, "imagePullPolicy": "Always"}))
    pods.wait_event(api, "built", "keelson image load")
    pods.wait_event(api, "pulled", "keelson image load, or --host-port 5000")


def one_node_stops_and_starts(host: Host) -> None:
    user, api = host.user, host.user.api()
    run_pod(api, "web", "echo start >>/v/starts; httpd -f -p 80 -h /v", "node2", volume={"hostPath": {"path": "/tmp/web"}},
            container={"ports": [{"containerPort": 80, "hostPort": 80}]})
    get = "timeout 2 wget -qO- 10.243.0.12/starts 2>&1; true"
    until(lambda: inside(api, "client", get), lambda said: said == "start\n")
    has(user.keelson("dev", "stop", "--node", "node3", status=1), "no node 'node3'")
    for _ in range(2):
        has(user.keelson("dev", "stop", "--node", "node/node2"), "keelson dev start default")
    assert "httpd" not in host.processes().values()
    said = inside(api, "client", "timeout 2 wget -qO- 10.243.0.12:1 2>&1; true")
    assert "refused" not in said, f"the stopped node responds: {said}"
    has(user.keelson("dev", "list"), "node2 of the cluster default is stopped")
    user.keelson("dev", "start", "--node", "node2")
    until(lambda: inside(api, "client", get), lambda said: said == "start\n" * 2)
    user.keelson("dev", "stop", "--node", "node1")
    has(user.keelson("health", status=3), "keelson dev up default")
    user.keelson("dev", "up")
    until(lambda: inside(user.api(), "client", get), lambda said: said == "start\n" * 2)


def images_load_from_archives_and_engines(host: Host) -> None:
    user, api = host.user, host.user.api()
    for path in ("a.tar", "b.tar", "docker/both:1", "podman/only:latest"):
        write(host, path, image(api, os.path.basename(path).replace(".tar", ":1")))
    write(host, "podman/both:1", "not an archive")
    user.run("mkdir", "only")
    said = user.keelson("image", "load", "a.tar", "b.tar", "both:1", "only")
    has(said, *(f"node{n}: docker.io/library/{name} " for n in (1, 2) for name in ("a:1", "b:1", "both:1", "only:latest")))
    has(user.keelson("image", "load", "missing:1", status=1), "no such file", "neither Docker nor Podman")
    has(user.keelson("image", "load", "a.tar", "c.tar", status=1), "stopped at c.tar", "No such file")
    user.run("mkdir", "docker/broken:1")
    has(user.keelson("image", "load", "broken:1", status=1), "Is a directory", "docker")


def copies_follow_the_host(host: Host) -> None:
    api = host.user.api()
    files = {"/etc/hosts": "127.0.0.1 localhost\n192.0.2.9 new.test\n", CA_BUNDLE: "", "/etc/localtime": "TZif of the host\n"}
    files[CA_BUNDLE] = Path(CA_BUNDLE).read_text() + "# added\n"
    run_pod(api, "etc", node="node2", volume={"hostPath": {"path": "/etc"}})
    run_pod(api, "zone", node="node2", volume={"hostPath": {"path": "/etc/localtime"}})
    same(inside(api, "zone", "head -c 4 /v; stat -c ' %F %s' /v"), "TZif regular file 54\n")
    for path, text in {**files, "/etc/resolv.conf": f"nameserver {dev_host.STUB}\nsearch moved.test\n"}.items():
        replace(path, text)
    for path, text in files.items():
        until(lambda: inside(api, "etc", f"tail -c 17 /v{path.removeprefix('/etc')}"), lambda said: said == text[-17:])
    same(inside(api, "zone", "cat /v"), files["/etc/localtime"])
    until(lambda: inside(api, "etc", "cat /v/resolv.conf"), lambda said: said.endswith("search moved.test\n"))


def a_stopped_cluster_keeps_its_keys_and_tmp_and_prints_its_kubeconfig(host: Host) -> None:
    user = host.user
    user.keelson("dev", "stop", "--node", "node2")
    user.keelson("dev", "stop")
    has(user.keelson("health", status=3), "keelson dev up default")
    has(user.keelson("dev", "start", status=1), "keelson dev up default")
    write(host, "printed", user.keelson("dev", "kubeconfig"))
    user.keelson("dev", "up")
    has(user.run("kubectl", "--kubeconfig", "printed", "get", "nodes", "-l", "disk=ssd"), "node1", "node2")
    until(lambda: inside(user.api(), "web", "cat /v/starts"), lambda said: said == "start\n" * 3)
    has((user.clusters / "default/node2/etc/keelson/keelson.yaml").read_text(), "--config", "ssd")


def the_keys_change_except_for_those_of_the_cluster(host: Host) -> None:
    user = host.user
    write(host, "other.yaml", "cluster: {service_cidr: 172.22.0.0/16}\n")
    for text, label in ("node: {labels: {disk: hdd}}\n", "disk=hdd"), (CONFIG % "nvme", "disk=nvme"):
        user.keelson("dev", "stop")
        has(user.keelson("dev", "up", "--config", "other.yaml", status=1), "created with 172.21.0.0/16", "keelson dev down default")
        write(host, "keelson.yaml", text)
        for _ in range(2):
            user.keelson("dev", "up", "--config", "keelson.yaml")
        until(lambda: user.run("kubectl", "get", "nodes", "-o", "name", "-l", label), lambda said: len(said.split()) == 2)
    down(host)


def a_cluster_starts_before_it_has_its_cni_plugin(host: Host) -> None:
    user = host.user
    write(host, "cni.yaml", "network: {cni: true}\n")
    has(user.keelson("dev", "up", "--nodes", 2, "--config", "cni.yaml"), "your CNI plugin")
    user.keelson("image", "load", "-", stdin=dev_host.archive("busybox"))
    run_pod(user.api(), "installer", node="node2", hostNetwork=True)
    same(user.run("kubectl", "get", "nodes").count("NotReady"), 2)
    down(host)


def all_subordinate_ids_are_used_and_others_are_explained(host: Host) -> None:
    user = host.user
    for name in ("subuid", "subgid"):
        replace(f"/etc/{name}", f"{USER}:2000000:1000\n{USER}:{SUBORDINATE}:1000000\n{UID}:{SUBORDINATE}:65536\n")
    api = up(host)
    run_pod(api, "within", securityContext={"runAsUser": 1000500})
    same(inside(api, "within", "cat /proc/self/uid_map").split(), f"0 {UID} 1 1 {SUBORDINATE} 1000000 1000001 2000000 1000".split())
    api.apply(pods.pod("user", nodeName="node1", securityContext={"runAsUser": 1000680000}),
              pods.pod("group", nodeName="node1", securityContext={"fsGroup": 1000680000}, volume={"emptyDir": {}}),
              pods.pod("terminal", nodeName="node1", securityContext={"runAsUser": 1000680000}, container={"stdin": True, "tty": True}))
    for name in ("user", "group", "terminal"):
        pods.wait_event(api, name, "/etc/subuid")
    user.keelson("image", "load", "-", stdin=image(api, "within:1", 100000))
    has(user.keelson("image", "load", "-", stdin=image(api, "beyond:1", 1000680000), status=1), "1000680000", "/etc/subuid")
    has(user.keelson("dev", "up", "--keep-id", status=1), "keelson dev down default")
    down(host)


def with_keep_id_the_users_own_id_owns_the_mount(host: Host) -> None:
    user = host.user
    user.run("mkdir", "-m", "700", "source")
    api = up(host, "--keep-id", "--nodes", 2, "--mount", "source:/src")
    run_pod(api, "own", node="node2", volume={"hostPath": {"path": "/src"}}, securityContext={"runAsUser": UID, "runAsGroup": UID})
    inside(api, "own", "echo written >/v/file")
    made = (user.home / "source/file").stat()
    same((made.st_uid, made.st_gid), (UID, UID))
    for pid, name in host.processes().items():
        if name.endswith("-relay"):
            has(Path(f"/proc/{pid}/status").read_text(), "CapPrm:\t0000000000000000")
    has(user.keelson("dev", "kubeconfig"), "client-key-data")
    user.keelson("dev", "stop", "--node", "node2")
    user.keelson("dev", "start")
    user.keelson("dev", "stop")
    host.wait_no_traces()
    user.keelson("dev", "up")
    until(lambda: inside(user.api(), "own", "cat /v/file"), lambda said: said == "written\n")
    os.kill(next(pid for pid, name in host.processes().items() if name == "watcher"), 9)  # then the command removes the cgroups
    down(host)


def no_kubeconfig_loses_an_entry(host: Host) -> None:
    user = host.user

    def view(context: str) -> Any:
        config = json.loads(user.run("kubectl", "config", "view", "--raw", "--minify", "-o", "json", "--context", context))
        return config["clusters"][0]["cluster"], config["users"][0]["user"], config["contexts"][0]["context"].get("namespace")
    write(host, ".kube/config", FOREIGN)
    before = view(CONTEXT), view("other")
    has(user.keelson("dev", "up"), f"now {CONTEXT}.1")
    user.run("kubectl", "config", "set-cluster", CONTEXT, "--tls-server-name", "kubernetes")
    assert "Warning" not in user.keelson("dev", "up")
    same(view(CONTEXT)[0]["tls-server-name"], "kubernetes")
    user.keelson("dev", "up", "--kubeconfig", "second")
    same_port = FOREIGN.replace(":6443", ":" + user.api().server.split(":")[1])
    write(host, "second", same_port)
    has(user.keelson("dev", "down"), "keeps its entries")
    same((view(f"{CONTEXT}.1"), view("other")), before)
    same((user.home / "second").read_text(), same_port)
    same(user.run("kubectl", "config", "get-contexts", "-o", "name").split(), [f"{CONTEXT}.1", "other"])


def connections_to_the_outside_end_as_on_the_host(host: Host) -> None:
    """Debian 12's pasta repeats a late reply to a client that has closed its side, and leaves a refused one waiting."""
    def respond(listener: socket.socket) -> None:
        def reply(client: socket.socket) -> None:
            with client:
                client.sendall(b"reply\n")
        while True:
            client = listener.accept()[0]
            while client.recv(4096):
                pass
            threading.Timer(1, reply, [client]).start()
    host.connect()
    with host.outside():
        threading.Thread(target=respond, args=[socket.create_server((OUTSIDE, 7001))], daemon=True).start()
        dev_host.serve_names(OUTSIDE, {"other.test": OUTSIDE})
    api = up(host)
    run_pod(api, "client")
    has(inside(api, "client", f"timeout 60 nc {OUTSIDE} 7009 </dev/null 2>&1; true"), "refused")
    said = inside(api, "client", f"for i in $(seq 20); do (echo request | timeout 60 nc {OUTSIDE} 7001 && echo ended) & done; wait")
    same(sorted(said.split()), ["ended"] * 20 + ["reply"] * 20)
    has(inside(api, "client", f"nslookup -type=a other.test. {OUTSIDE}"), f"Address: {OUTSIDE}\n")
    same([name for name in host.processes().values() if "pas" in name], ["keelson-pasta"])


def uploads_do_not_stall(host: Host) -> None:
    """The receiver pauses, so that pasta's socket fills up."""
    def receive(listener: socket.socket) -> None:
        while True:
            with listener.accept()[0] as client:
                size = 0
                while part := client.recv(1 << 16):
                    size += len(part)
                    time.sleep(0.001)
                client.sendall(b"%d\n" % size)
    with host.outside():
        threading.Thread(target=receive, args=[socket.create_server((OUTSIDE, 7002))], daemon=True).start()
    upload = f"head -c 1000000 /dev/zero | nc {OUTSIDE} 7002"
    said = inside(host.user.api(), "client", f"for i in $(seq 40); do {upload}; done")
    same(said.split(), ["1000000"] * 40)
    down(host)


def main() -> int:
    dev_host.enter_namespaces()
    host = Host()
    Path("/etc/localtime").unlink(missing_ok=True)
    for name in ("docker", "podman"):
        (host.dir / "bin" / name).write_text(ENGINE)
        (host.dir / "bin" / name).chmod(0o755)
    groups = [[mistakes_name_the_way_on],
              [the_nodes_get_the_keys_of_the_file, pods_reach_the_host_by_name_while_it_has_no_name_server,
               a_pull_from_the_hosts_registry_names_the_flag, one_node_stops_and_starts, images_load_from_archives_and_engines,
               copies_follow_the_host, a_stopped_cluster_keeps_its_keys_and_tmp_and_prints_its_kubeconfig,
               the_keys_change_except_for_those_of_the_cluster], [a_cluster_starts_before_it_has_its_cni_plugin],
              [all_subordinate_ids_are_used_and_others_are_explained], [with_keep_id_the_users_own_id_owns_the_mount],
              [no_kubeconfig_loses_an_entry], [connections_to_the_outside_end_as_on_the_host, uploads_do_not_stall]]
    failed = False
    for group in groups:  # the steps of one share a cluster
        if any(word in step.__name__ for word in sys.argv[1:] or [""] for step in group) and steps.run(group, host):
            failed = True
            host.user.print_logs()
            host.user.start(host.user.binary, "dev", "down").communicate()
    return int(failed)


if __name__ == "__main__":
    sys.exit(main())
