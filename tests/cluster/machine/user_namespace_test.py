#!/usr/bin/env python3
# binary: shipped
"""`keelson run` as a user 0 that is not the machine's root."""
import os
import socket
import subprocess
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import cluster  # noqa: E402
import control  # noqa: E402
import first_app  # noqa: E402
import host_files  # noqa: E402
import hosts  # noqa: E402
import rootless_hosts  # noqa: E402
from control import expect  # noqa: E402
from pods import apply, boot, inside, pod, same, thing, until, wait_event, wait_ready  # noqa: E402

SERVE = "echo served >/v/index.html; exec httpd -f -p 8080 -h /v"
REGISTRY = f"{hosts.NETWORK}.1:5000"
WEAK_ROOTS = {
    "too few IDs": ["setpriv", "--reuid=65534", "--regid=65534", "--clear-groups", "unshare", "--map-root-user"],
    "lacks CAP_SETUID": ["setpriv", "--bounding-set=-all", "--inh-caps=-all"]}


def status(pid: int, key: str) -> str:
    return host_files.read(f"/proc/{pid}/status").split(f"\n{key}:")[1].split()[0]


def weak_root(_: hosts.Hosts) -> None:
    for cause, wrapper in WEAK_ROOTS.items():
        c = control.Control()
        c.become = wrapper
        if "unshare" not in wrapper:
            os.chown(c.data, 0, 0)
        try:
            c.start()
            for role in ("keys", "control", "front"):
                same([status(c.roles()[role], key) for key in ("CapPrm", "NoNewPrivs", "Seccomp")], ["0" * 16, "1", "2"])
            same(c.console().count(cause), 1)
            node = subprocess.run([*wrapper, c.binary, "run", "--data", c.data], capture_output=True, text=True, timeout=60)
            expect(node.returncode == 2 and cause in node.stderr, node.stderr)
        finally:
            c.stop()
            subprocess.run(["rm", "-rf", c.data], check=True)


def separate_users(h: hosts.Hosts) -> None:
    boot(h)
    roles = h.roles("node1")
    same({role: rootless_hosts.inner_id(roles[role]) for role in ("keys", "control", "front", "node", "dns", "runtime")},
         {"keys": 65301, "control": 65302, "front": 65303, "node": 65304, "dns": 65305, "runtime": 0})


def pods_run(h: hosts.Hosts) -> None:
    limits = {"cpu": "100m", "memory": "64Mi"}
    apply(h, thing("PersistentVolumeClaim", "web", spec={"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}}),
          pod("web", SERVE, {"persistentVolumeClaim": {"claimName": "web"}}, {"resources": {"limits": limits}}, nodeName="",
              nodeSelector={"kubernetes.io/hostname": "node2"}, securityContext={"runAsUser": 65532, "runAsGroup": 65534, "fsGroup": 2000}),
          thing("Service", "web", spec={"selector": {"app": "web"}, "ports": [{"port": 80, "targetPort": 8080}]}),
          pod("client", volume={"emptyDir": {"medium": "Memory"}}, nodeName="node1"),
          pod("privileged", container={"securityContext": {"privileged": True}}, hostNetwork=True, hostPID=True))
    wait_ready(h, "web", "client", "privileged")
    same(inside(h, "web", "id -u; id -G").split(), ["65532", "65534", "2000"])
    until(lambda: inside(h, "client", "timeout 3 wget -qO- http://web"), lambda page: page == "served\n")
    same(inside(h, "privileged", "hostname"), "node2\n")


def pull_and_ingress(h: hosts.Hosts) -> None:
    address, port = REGISTRY.split(":")
    with subprocess.Popen([f"{cluster.IMAGES}/registry", f"{h.dir}/registry", port, address], stderr=subprocess.DEVNULL,
                          stdout=subprocess.DEVNULL) as server:
        try:
            cluster.retry(lambda: socket.create_connection((address, int(port)), 2).close())
            subprocess.run(["skopeo", "copy", "-q", "--dest-tls-verify=false", f"oci:{cluster.BUILD}/test-images/web-v2",
                            f"docker://{REGISTRY}/web:2"], check=True)
            apply(h, pod("pulled", container={"image": f"{REGISTRY}/web:2", "imagePullPolicy": "Always"}, nodeName="node1"))
            wait_ready(h, "pulled")
            h.api().delete("pod", "pulled")
        finally:
            server.terminate()
    first_app.check("docs/install/linux-host.md", h.kubeconfig("node1"), h.host("node1").address, node="node2")


def root_cgroup_is_vacated(h: hosts.Hosts) -> None:
    root = f"{h.cgroups.base}/node1/node"
    same(host_files.read(f"{root}/cgroup.procs"), "")
    expect(str(h.first_process("node1")) in host_files.read(f"{root}/init/cgroup.procs").split(), "it is not in init")
    offered = set(host_files.read(f"{root}/cgroup.controllers").split()) - {"misc", "dmem"}
    same(set(host_files.read(f"{root}/kubepods/besteffort/cgroup.controllers").split()), offered)


def losses_are_named(h: hosts.Hosts) -> None:
    health = subprocess.run([h.binary, "health", "--kubeconfig", h.kubeconfig("node1")], capture_output=True, text=True, timeout=60)
    expect(health.returncode == 0 and health.stdout.count("node1 lacks the machine's root privileges") == 1, health.stdout + health.stderr)
    apply(h, pod("own-users", hostUsers=False))
    wait_event(h, "own-users", "needs IDs that this node's user namespace does not have")


def restart(h: hosts.Hosts) -> None:
    inside(h, "web", "echo kept >/v/kept")
    for name in h.hosts:
        h.kill(name)
        h.start(name)
    until(lambda: inside(h, "client", "timeout 3 wget -qO- http://web/kept"), lambda page: page == "kept\n")


if __name__ == "__main__":
    hosts.enter_namespace()
    sys.exit(hosts.run(rootless_hosts.Hosts(2, control=1, config=f'registries: [{{host: "{REGISTRY}", plain_http: true}}]\n'), [
        ("in a user namespace with 65,536 IDs, each process has its own user", separate_users),
        ("with one ID or without capabilities, a control plane runs confined, and a node is refused", weak_root),
        ("pods with users, limits and volumes run, and reach each other by name across nodes", pods_run),
        ("an image is pulled, and an Ingress serves a pod of the other node", pull_and_ingress),
        ("processes leave the root of the cgroup namespace, so pods get all controllers", root_cgroup_is_vacated),
        ("health and events name what is lost", losses_are_named),
        ("the nodes start again with their data", restart),
    ]))
