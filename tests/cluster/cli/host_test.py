#!/usr/bin/env python3
# binary: shipped
"""`keelson restore --data` and `keelson uninstall` on a Linux host with systemd, which is a fresh root directory in
namespaces of its own. The host has things of other programs that look like Keelson's, and they must stay. Needs root."""

import json
import os
import re
import socket
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any

TOP = Path(__file__).resolve().parents[3]
sys.path.insert(0, str(TOP / "tests" / "lib"))
import beds  # noqa: E402
import fresh_root  # noqa: E402
import host_node  # noqa: E402
import host_settings  # noqa: E402
import steps  # noqa: E402
from booted_root import BootedRoot  # noqa: E402
from control import KEELSON, expect  # noqa: E402
from waiting import DEADLINE, retry  # noqa: E402

DATA, CONFIG = "/var/lib/keelson", "/etc/keelson/keelson.yaml"
SCRIPT = "trap 'echo terminated >/marks/term; exit' TERM; echo started >/marks/start; while sleep 0.1; do :; done"
POD = {"apiVersion": "v1", "kind": "Pod",
       "metadata": {"name": "app", "labels": {"app": "app"}, "annotations": {"kubernetes.io/egress-bandwidth": "10M"}},
       "spec": {"containers": [{"name": "app", "image": "busybox", "imagePullPolicy": "Never", "command": ["sh", "-c", SCRIPT],
                                "ports": [{"containerPort": 80, "hostPort": 8080}],
                                "volumeMounts": [{"name": "marks", "mountPath": "/marks"}, {"name": "memory", "mountPath": "/memory"}]}],
                "volumes": [{"name": "marks", "hostPath": {"path": "/srv/marks"}}, {"name": "memory", "emptyDir": {"medium": "Memory"}}]}}
POLICY = {"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": {"name": "deny"},
          "spec": {"podSelector": {}, "policyTypes": ["Ingress"]}}


def output_of(*argv: Any, **options: Any) -> str:
    p = subprocess.run([str(a) for a in argv], capture_output=True, text=True, timeout=120, **options)
    expect(p.returncode == 0, f"{argv}: {p.stdout[-700:]}{p.stderr[-700:]}")
    return p.stdout


class Host(BootedRoot):
    def __init__(self, directory: str) -> None:
        super().__init__(f"{directory}/root")
        self.before: dict[str, list[str]] = {}
        self.settings: host_settings.Snapshot = {}

    def path(self, inside: str) -> Path:
        return Path(f"/proc/{self.pid}/root{inside}")

    def keelson(self, *words: str, status: int = 0) -> str:
        output = self.run("sh", "-c", f'KUBECONFIG={DATA}/admin.kubeconfig /usr/local/bin/keelson "$@" 2>&1; echo $?', "sh", *words)
        expect(int(output.split()[-1]) == status, f"{words}: {output}")
        return str(output)

    def kubectl(self, *words: str, document: Any = None) -> str:
        return output_of("kubectl", "--kubeconfig", f"{self.root}{DATA}/admin.kubeconfig", *words,
                         input=json.dumps(document))

    def install(self) -> None:
        output_of(TOP / "image/package/install", KEELSON, os.environ.get("KEELSON_DEPS", TOP / "build/deps"), self.root, "/usr/local", "/etc")

    def start_service(self) -> None:
        self.run("systemctl", "daemon-reload")
        self.run("systemctl", "enable", "--now", "keelson")
        retry(lambda: expect(self.path(f"{DATA}/admin.kubeconfig").exists(), "no kubeconfig"))
        self.keelson("health", "--wait", "--timeout=100s")

    def state(self) -> dict[str, list[str]]:
        def lines(*argv: str) -> list[str]:
            return sorted(output_of(*argv).splitlines())

        return {"links": lines("ip", "-brief", "address"),
                "mounts": sorted(line.split()[4] for line in Path(f"/proc/{self.pid}/mountinfo").read_text().splitlines()
                                 if "/credentials/" not in line),
                "cgroups": sorted(path for path, _, _ in os.walk(f"{self.group}/kubepods")),
                "directories": [d for d in ("/var/log/pods", "/var/log/containers", "/var/lib/kubelet") if self.path(d).exists()]}

    def expect_clean(self) -> None:
        expect(not (changes := host_settings.undocumented(self.settings, uninstalled=True)), changes)
        now = self.state()
        differences = {key: set(now[key]) ^ set(self.before[key]) for key in now if now[key] != self.before[key]}
        expect(not differences, f"{differences}")
        processes = self.run("sh", "-c", "cat /proc/[0-9]*/comm 2>/dev/null; true")
        expect(not re.search("keelson|shim", processes), processes)


def a_node_runs_beside_other_programs(h: Host) -> None:
    os.mkdir(h.root)
    fresh_root.make(h.root, "systemd", "mount")
    h.install()
    with open(h.root + CONFIG, "a") as config:
        config.write("backup: {passphrase: correct horse battery staple}\npods: {cluster_cidr_ipv6: 'fd00:244::/56'}\n")
    h.boot()
    h.run("systemctl", "is-system-running", "--wait", check=False)
    h.run("sh", "-ec", f"mkdir -p /srv/marks {DATA}/volumes; mount -t tmpfs disk {DATA}/volumes; echo mine >{DATA}/notes.txt")
    for words in ("ip link add keelson-mine type bridge", "ip link add kl0123456789ab type bridge", "ip route add 10.244.99.0/24 via 10.91.0.9",
                  "nft add table ip keelson-mine", "nft add table inet keelson", "sysctl net.ipv4.ip_forward=0",
                  "ip rule add priority 91 from 10.91.0.99 lookup 52"):
        output_of(*words.split())
    os.makedirs(f"{h.group}/kubepods/burstable/podforeign")
    retry(lambda: expect(output_of("ip", "-brief", "address").count("fe80::") == 2 and "tentative" not in output_of("ip", "address"),
                                 "the test's links have no addresses yet"))
    h.before, h.settings = h.state(), host_settings.snapshot()
    h.start_service()
    beds.load_images(KEELSON, f"{h.root}{DATA}/admin.kubeconfig")
    for document in POD, POLICY:
        h.kubectl("create", "-f", "-", document=document)
    h.kubectl("wait", "pod/app", "--for=condition=Ready", f"--timeout={DEADLINE}s")


def router_advertisements_and_others_marks_keep_working(h: Host) -> None:
    now = host_settings.sysctls()
    expect([now[f"net.ipv6.conf.{name}"] for name in ("kl0.forwarding", "kl0.accept_ra", "default.accept_ra")] == ["1", "2", "2"], "accept_ra")
    with socket.create_server((host_node.LINK, 0)) as server, socket.socket() as client:
        client.setsockopt(socket.SOL_SOCKET, socket.SO_MARK, 51820)  # wg-quick's, which contains 0x4000
        client.connect(server.getsockname())
        accepted, source = server.accept()
        accepted.close()
        expect(source == client.getsockname(), f"masqueraded as {source}")


def the_plugin_is_installed(h: Host) -> None:
    env = {**os.environ, "PATH": f"{h.root}/usr/local/bin:{os.environ['PATH']}", "KUBECONFIG": f"{h.root}{DATA}/admin.kubeconfig"}
    expect("The cluster is healthy" in output_of("kubectl", "keelson", "health", env=env), "kubectl keelson health")


def backups_are_restored_in_place(h: Host) -> None:
    for plain in "--plain=false", "--plain":
        token = h.kubectl("create", "token", "default").strip()
        h.keelson("backup", "/root/backup", plain)
        h.kubectl("create", "configmap", "later")
        h.run("sh", "-c", "head -c -1 /root/backup >/root/cut")
        h.keelson("restore", "/root/cut", "--data", DATA, "--yes", status=1)
        expect("add --yes" in h.keelson("restore", "/root/backup", "--data", DATA, status=1), "no confirmation")
        h.kubectl("get", "configmap", "later")
        h.path("/srv/marks/start").unlink()  # before the restore, which starts the pod again
        expect("Removed 1 pod" in h.keelson("restore", "/root/backup", "--data", DATA, "--yes"), "the pod was not stopped")
        h.keelson("health", "--wait", "--timeout=100s")
        expect("later" not in h.kubectl("get", "configmaps"), "not the state of the backup")
        expect("serviceaccount" in h.keelson("token", "list", "--user=", "--server=https://127.0.0.1:6443", "--kubeconfig=/dev/null",
                                             "--insecure-skip-tls-verify", f"--token={token}", status=1), "the keys have changed")
        retry(lambda: expect(h.path("/srv/marks/start").exists(), "the pod does not run again from its image"))
        expect(not h.path(f"{DATA}/restore.backup").exists(), "the copy of the backup remains")


def mistakes_remove_nothing(h: Host) -> None:
    expect("add --yes" in h.keelson("uninstall", status=1), "no confirmation")
    expect("not a data directory" in h.keelson("uninstall", "--data", "/var/lib", "--delete-data", "--yes", status=1), "/var/lib")
    h.keelson("uninstall", "--data", "/var/lib/keelsn", "--yes", status=1)
    h.run("systemd-run", "--unit=second", "/usr/local/bin/keelson", "run", "--data", "/srv/second", "--role=control", "--listen=127.0.0.1:7443")
    retry(lambda: expect(h.path("/srv/second/admin.kubeconfig").exists(), "no second control plane"))
    expect("stop it first" in h.keelson("uninstall", "--data", "/srv/second", "--delete-data", "--yes", status=1), "it is running")
    h.run("systemctl", "stop", "second")
    h.path("/srv/second/cluster-network.new").touch()  # as if the stop had interrupted a write
    output = h.keelson("uninstall", "--data", "/srv/second", "--delete-data", "--yes")
    expect(not h.path("/srv/second").exists(), f"its data remains: {output}")
    h.keelson("health")
    h.kubectl("exec", "app", "--", "true")


def uninstall_leaves_the_host_as_it_was(h: Host) -> None:
    for name, address in ("near", "10.91.0.7"), ("far", "192.0.2.7"):  # one is routed directly, one through a tunnel
        h.kubectl("create", "-f", "-", document={"apiVersion": "v1", "kind": "Node", "metadata": {"name": name},
                                                 "status": {"addresses": [{"type": "InternalIP", "address": address}]}})

    def in_use() -> None:
        text = json.dumps([h.state(), host_settings.snapshot()])
        wanted = ("keelson0", "keelson-vxlan", '"kq', "10.96.0.10", "via 10.91.0.7", "keelson-policy", "bridge keelson",
                  "/var/log/pods", f"{DATA}/pods/", "besteffort/pod")
        expect(all(w in text for w in wanted), f"missing: {[w for w in wanted if w not in text]}")

    retry(in_use)
    expect(not (changes := host_settings.undocumented(h.settings)), changes)
    output_of(*"ip rule add priority 91 from 10.244.0.1 lookup 7108".split())  # as after a fallback to VXLAN
    output_of(*"ip route add 10.244.1.1 via 10.91.0.7 table 7108 proto 107 metric 700".split())
    h.path("/srv/marks/term").unlink()
    output = h.keelson("uninstall", "--yes")
    h.expect_clean()
    expect(h.path("/srv/marks/term").exists(), "the pod got no SIGTERM")
    expect(f"Kept the data in {DATA}" in output and h.path(f"{DATA}/store").exists() and h.path(CONFIG).exists(), output)
    left = h.run("find", "/usr/local", "/etc/systemd", "-name", "*keelson*")
    expect(not left, left)


def the_data_serves_again_and_is_deleted_on_request(h: Host) -> None:
    h.install()
    h.path("/srv/marks/start").unlink()
    h.run("systemctl", "daemon-reload")
    h.run("systemctl", "start", "keelson")
    retry(lambda: expect(h.path("/srv/marks/start").exists(), "the pod does not run again"))
    h.run("sh", "-ec", f"mkdir {DATA}/volumes/claim; ln -s /srv/marks {DATA}/volumes/claim/link")
    output = h.keelson("uninstall", "--delete-data", "--yes")
    h.expect_clean()
    left = h.run("find", DATA, "-mindepth", "1").split()
    expect(sorted(left) == [f"{DATA}/notes.txt", f"{DATA}/volumes"] and "notes.txt" in output, f"{left}: {output}")
    expect(h.path("/srv/marks/start").exists(), "a link was followed")


def wait_for_start(h: Host) -> None:
    retry(lambda: h.path("/srv/marks/start").unlink())
    retry(lambda: h.kubectl("exec", "app", "--", "true"))


def expect_own_mounts(h: Host) -> None:
    for own, published in ("kubelet/pods", "/var/lib/kubelet/pods"), ("logs/pods", "/var/log/pods"), ("logs/containers", "/var/log/containers"):
        expect(h.path(f"{DATA}/{own}").samefile(h.path(published)), f"{published} is not the node's")


def the_data_directory_may_be_a_link(h: Host) -> None:
    h.install()
    h.run("sh", "-ec", f"umount {DATA}/volumes; rm -r {DATA} /srv/marks/start; ln -s ../../srv/disk {DATA}")
    for words in ("run", "--data", DATA), ("uninstall", "--yes"):
        expect("link to a missing directory" in h.keelson(*words, status=1), words)
    output = h.run("sh", "-c", f"export KEELSON_FLAGS='--data /x'; /usr/local/bin/keelson run --data {DATA} $KEELSON_FLAGS 2>&1; true")
    expect("symbolic link" in output, output)
    h.path("/srv/disk").mkdir()
    h.start_service()
    beds.load_images(KEELSON, f"{h.root}{DATA}/admin.kubeconfig")
    h.kubectl("create", "-f", "-", document=POD)
    wait_for_start(h)


def a_copy_of_the_data_directory_takes_over(h: Host) -> None:
    h.kubectl("exec", "app", "--", "touch", "/memory/old")
    h.run("sh", "-ec", "systemctl stop keelson; mv /srv/disk /srv/old; cp -a /srv/old /srv/disk; systemctl start keelson")
    wait_for_start(h)
    expect_own_mounts(h)
    expect(h.run("find", "/srv/old/pods", "-name", "old"), "the original has lost a file")
    h.kubectl("exec", "app", "--", "touch", "/dev/same-container")
    h.keelson("uninstall", "--data", "/srv/old", "--delete-data", "--yes")
    expect(not h.path("/srv/old").exists(), "the original remains")
    expect_own_mounts(h)
    h.kubectl("exec", "app", "--", "rm", "/dev/same-container")


def a_drivers_mount_is_kept_and_a_deleted_one_is_replaced(h: Host) -> None:
    staged = "/var/lib/kubelet/plugins/staged"
    h.run("sh", "-ec", f"mkdir {staged}; mount -t tmpfs volume {staged}; touch {staged}/file; systemctl stop keelson; "
          "cd /srv/disk; mv kubelet /srv/kubelet; cp -a /srv/kubelet .; rm -r logs/containers; systemctl start keelson")
    retry(lambda: expect("disable any other kubelet and reboot" in h.keelson("health"), "no note"))
    expect(h.path(f"{staged}/file").exists(), "the volume was unmounted")
    expect(h.path(f"{DATA}/logs/containers").samefile(h.path("/var/log/containers")), "the deleted mount remains")


def a_reboot_waits_only_for_containers(h: Host) -> None:
    h.path("/etc/systemd/system.conf").write_text("[Manager]\nDefaultTimeoutStopSec=1h\n")
    h.run("sh", "-ec", "systemctl daemon-reexec; rm -f /srv/marks/*")
    h.run("systemctl", "reboot", "--no-block", check=False)
    h.process.wait(DEADLINE)
    h.stop()
    expect(Path(h.root, "srv/marks/term").exists(), "the pod got no SIGTERM")
    h.boot()
    wait_for_start(h)
    expect_own_mounts(h)
    h.keelson("uninstall", "--delete-data", "--yes")
    expect(not os.listdir(h.path(DATA)), "the data behind the link remains")


if __name__ == "__main__":
    host_node.enter_namespace()
    host_node.make_link()
    with tempfile.TemporaryDirectory(prefix="keelson-host-") as scratch:
        os.environ["KUBECACHEDIR"] = f"{scratch}/cache"
        host = Host(scratch)
        try:
            status = steps.run([a_node_runs_beside_other_programs, router_advertisements_and_others_marks_keep_working,
                                the_plugin_is_installed, backups_are_restored_in_place,
                                mistakes_remove_nothing, uninstall_leaves_the_host_as_it_was,
                                the_data_serves_again_and_is_deleted_on_request, the_data_directory_may_be_a_link,
                                a_copy_of_the_data_directory_takes_over, a_drivers_mount_is_kept_and_a_deleted_one_is_replaced,
                                a_reboot_waits_only_for_containers], host)
            if status and host.pid:
                print("".join(f"# {line}\n" for line in host.run("journalctl", "-u", "keelson", "-o", "cat", "-n", "40", check=False).splitlines()))
        finally:
            host.stop()
    sys.exit(status)
