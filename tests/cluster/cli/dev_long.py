#!/usr/bin/env python3
"""`keelson dev` on the machine of dev_host.py, as an unprivileged user and as root: its network, its data, its
messages, and what is left after SIGKILL. Arguments select steps by a part of their names. Needs root."""

import hashlib
import json
import os
import random
import re
import signal
import socket
import sys
from pathlib import Path
from typing import Any

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import dev_host  # noqa: E402
import host_files  # noqa: E402
import incidents  # noqa: E402
import name_servers  # noqa: E402
import pods  # noqa: E402
import steps  # noqa: E402
from dev_host import OUTSIDE, ROUTER, Account, Host, fetch, sh  # noqa: E402
from pods import same  # noqa: E402
from waiting import DEADLINE, retry, until  # noqa: E402

LARGE = random.Random(1).randbytes(24 << 20)
SERVE = "echo served >/tmp/index.html; httpd -f -p 80 -h /tmp"
PORT_80 = {"ports": [{"containerPort": 80, "hostPort": 80}]}
OTHERS = """apiVersion: v1
kind: Config
clusters: [{name: work, cluster: {server: "https://work.test"}}]
users: [{name: work, user: {token: secret}}]
contexts: [{name: work, context: {cluster: work, user: work}}]
current-context: work
"""


def has(text: str, *parts: str) -> None:
    assert all(part in text for part in parts), f"expected {parts} in: {text}"


def up(account: Account, *flags: object) -> Any:
    account.keelson("dev", "up", *flags)
    account.keelson("image", "load", "-", stdin=dev_host.archive("busybox"))
    return account.api()


def run_pod(api: Any, name: str, script: str = "sleep 10000", node: str = "node1", **more: Any) -> None:
    api.apply(pods.pod(name, script, nodeName=node, **more))
    pods.wait_ready(api, name)


def down(host: Host, account: Account) -> None:
    account.keelson("dev", "down")
    host.wait_no_traces()
    same(list(account.clusters.iterdir()), [])
    assert "keelson" not in account.kubeconfig.read_text()


def wait_served() -> None:
    until(lambda: fetch("http://127.0.0.1:8080/"), lambda said: said == "served\n")


def find(host: Host, name: str) -> int:
    return next(pid for pid, title in host.processes().items() if title.removeprefix("keelson-") == name)


def a_cluster_starts_offline_and_follows_the_host_online(host: Host) -> None:
    same(sh("ip route"), "")
    api = up(host.user)
    run_pod(api, "client")
    host.connect()
    with host.outside():
        dev_host.serve_text(OUTSIDE, 80, b"outside\n")
        dev_host.serve_text(OUTSIDE, 81, LARGE)
        dev_host.serve_names(OUTSIDE, {"other.test": OUTSIDE})
    dev_host.serve_names(dev_host.STUB, {"www.test": OUTSIDE, "tcp.test": OUTSIDE})
    for name in (OUTSIDE, "www.test", "www", "tcp.test"):
        same(pods.inside(api, "client", f"wget -qO- {name}"), "outside\n")
    has(pods.inside(api, "client", f"wget -qO- {OUTSIDE}:81 | sha256sum"), hashlib.sha256(LARGE).hexdigest())
    has(pods.inside(api, "client", f"nslookup -type=a other.test. {OUTSIDE}"), f"Address: {OUTSIDE}\n")
    dev_host.replace("/etc/resolv.conf", f"nameserver 127.0.0.9\nnameserver {OUTSIDE}\n")
    try:
        until(lambda: pods.inside(api, "client", "wget -qO- other.test."), lambda said: said == "outside\n")
    finally:
        dev_host.replace("/etc/resolv.conf", f"nameserver {dev_host.STUB}\nsearch test\n")
    log = (host.user.clusters / "default/node1.log").read_text()
    same(re.findall("(?m)^error .*", log), [])
    same(log.count("packet rewriting"), int("packet rewriting" in host.user.keelson("health")))
    down(host, host.user)


def check_ports_and_files(host: Host, account: Account) -> None:
    before, shared = host.network(), account.home / "a dir, $shared"
    account.run("mkdir", shared, account.home / "first")
    (account.home / "first/file").write_text("of the first mount")
    (shared / "large").write_bytes(LARGE)
    account.env["SECRET"] = "of the shell"
    api = up(account, "--nodes", 2, "-p8080:80", "-p", "8053:7000/udp", "--host-port", "5000,5001:6000,5353:6053/udp",
             "--mount", f"{account.home}/first:/first", "--mount", f"{shared}:/src")
    same(host.network(), before)
    listening = {line.split()[4] for line in sh("ss -Hlntup").splitlines() if "inward-relay" in line}
    same(listening, {"127.0.0.1:8080", "127.0.0.1:8053", api.server})

    run_pod(api, "first", "sleep 1000", "node1", volume={"hostPath": {"path": "/first"}})
    has(pods.inside(api, "first", "cat /v/file"), "of the first mount")
    run_pod(api, "files", "httpd -f -p 8000 -h /v", "node2", volume={"hostPath": {"path": "/src"}})
    pods.inside(api, "files", "echo written >/v/new")
    same(((shared / "new").read_text(), (shared / "new").stat().st_uid), ("written\n", account.uid))
    api.apply(pods.thing("Service", "files", spec={"type": "LoadBalancer", "selector": {"app": "files"}, "ports": [{"port": 80, "targetPort": 8000}]}),
              pods.thing("Service", "udp", spec={"type": "LoadBalancer", "ports": [{"port": 7000, "protocol": "UDP"}]}),
              pods.thing("EndpointSlice", "udp", "discovery.k8s.io/v1", addressType="IPv4", endpoints=[{"addresses": [ROUTER]}],
                         ports=[{"port": 6053, "protocol": "UDP"}]) | {"metadata": {"name": "udp", "labels": {"kubernetes.io/service-name": "udp"}}})
    until(lambda: fetch("http://127.0.0.1:8080/new"), lambda said: said == "written\n")
    with socket.create_connection(("127.0.0.1", 8080), DEADLINE) as client:
        client.sendall(b"GET /large HTTP/1.0\r\n\r\n")
        client.shutdown(socket.SHUT_WR)
        assert client.makefile("rb").read().endswith(b"\r\n\r\n" + LARGE), "the download differs"

    def echo() -> None:  # in at the published port, and out at the host's
        with socket.socket(type=socket.SOCK_DGRAM) as client:
            client.settimeout(1)
            client.sendto(b"ping", ("127.0.0.1", 8053))
            same(client.recv(100), b"echo ping")
    retry(echo)

    same(pods.inside(api, "files", f"wget -qO- {ROUTER}:6000"), "named\n")
    for address in (f"{ROUTER}:5002", "10.243.1.1:5002", "10.243.0.12:5002"):
        assert "unnamed" not in pods.inside(api, "files", f"timeout 1 wget -qO- {address} 2>&1; true"), address
    for node in ("node1", "node2"):
        api.apply(pods.pod(f"pulled-{node}", nodeName=node, container={"image": "localhost:5000/web:1", "imagePullPolicy": "Always"}))
    pods.wait_ready(api, "pulled-node1", "pulled-node2")

    run_pod(api, "node", volume={"hostPath": {"path": "/"}}, hostPID=True, container={"securityContext": {"privileged": True}})
    said = pods.inside(api, "node", f"mkdir /v/dev-test; touch /v/usr/dev-test 2>&1; ls /v{host.dir} 2>&1; cat /proc/1/environ")
    has(said, "Read-only file system", "No such file")
    assert "SECRET" not in said and not os.path.exists("/dev-test") and (account.clusters / "default/node1/dev-test").is_dir(), said
    has(account.keelson("health", "--wait"), "ealthy")
    down(host, account)
    same(sorted(path.name for path in shared.iterdir()), ["large", "new"])
    same(host.network(), before)


def a_user_gets_ports_and_files(host: Host) -> None:
    check_ports_and_files(host, host.user)


def root_gets_ports_and_files(host: Host) -> None:
    check_ports_and_files(host, host.root)


def root_reaches_the_outside(host: Host) -> None:
    api = up(host.root)
    run_pod(api, "client")
    same(pods.inside(api, "client", "wget -qO- www.test"), "outside\n")
    assert "packet rewriting" not in host.root.keelson("health")
    down(host, host.root)


def clusters_run_side_by_side_in_a_kubeconfig_with_other_entries(host: Host) -> None:
    user, names = host.user, ["one", "three", "two"]
    user.run("sh", "-c", "mkdir -p .kube; cat >.kube/config", stdin=OTHERS.encode())
    view = ("kubectl", "config", "view", "--raw", "-o", "json")
    before = json.loads(user.run(*view))
    for process in [user.start(user.binary, "dev", "up", name) for name in [*names, "one"]]:
        said = process.communicate(timeout=DEADLINE)[0]
        assert process.returncode == 0, said
    same({name: row[:3] for name, row in user.rows().items()}, {name: ["running", "1", f"keelson-dev-{name}"] for name in names})
    user.run("kubectl", "--context", "keelson-dev-two", "create", "configmap", "only-here")
    same([name for name in names if user.api(name).find("configmap", "only-here")], ["two"])
    link = re.search(r"https://\S+/ui/#code=\S+", user.keelson("dev", "up", "two", "--kubeconfig", "second"))
    assert link and link[0].startswith(f"https://{user.api('two').server}/"), link
    has(user.run("kubectl", "--kubeconfig", "second", "get", "configmap"), "only-here")
    user.run("kubectl", "config", "set-context", "keelson-dev-two", "--namespace", "kept")
    user.keelson("dev", "up", "two")
    has(user.run("kubectl", "config", "get-contexts", "keelson-dev-two"), "kept")
    has(user.run("env", "KUBECONFIG=second:.kube/config", "keelson", "dev", "down", "two"), "current-context")
    assert "keelson" not in (user.home / "second").read_text()
    has(user.run("kubectl", "--context", "keelson-dev-one", "get", "nodes"), " Ready ")
    for name in names:
        user.keelson("dev", "down", name)
    same(json.loads(user.run(*view)), before | {"current-context": ""})
    host.wait_no_traces()


def a_stopped_cluster_keeps_its_data_and_flags(host: Host) -> None:
    user = host.user
    api = up(user, "--nodes", 2, "--publish", "8080:80")
    api.apply(pods.thing("PersistentVolumeClaim", "data", spec={"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}}),
              pods.pod("keeper", nodeName=None, nodeSelector={"kubernetes.io/hostname": "node2"}, securityContext={"runAsUser": 1000},
                       volume={"persistentVolumeClaim": {"claimName": "data"}}))
    run_pod(api, "web", SERVE, container=PORT_80)
    pods.wait_ready(api, "keeper")
    pods.inside(api, "keeper", "mkdir -m 700 /v/own; echo kept >/v/own/file")
    has(user.keelson("dev", "up", "--publish", "8081:80", status=1), "keelson dev stop default")
    user.keelson("dev", "stop")
    host.wait_no_traces()
    same(user.rows()["default"][0], "stopped")
    has(user.keelson("dev", "up", "--nodes", 3, status=1), "keelson dev down default")
    with socket.create_server(("127.0.0.1", int(api.server.split(":")[1]))):  # the API has to move
        user.keelson("dev", "up")
    has(user.run("kubectl", "get", "pods"), "keeper")
    wait_served()
    until(lambda: pods.inside(user.api(), "keeper", "cat /v/own/file"), lambda said: said == "kept\n")
    user.keelson("dev", "stop")
    user.keelson("dev", "up", "--publish", "")
    assert ":8080" not in sh("ss -Hlnt")
    down(host, user)


def killed_processes_are_restarted(host: Host) -> None:
    api = up(host.user, "--publish", "8080:80", "--host-port", 5001)
    run_pod(api, "web", SERVE, container=PORT_80)
    node = next(pid for pid in host.processes() if Path(f"/proc/{pid}/cmdline").read_text().startswith("keelson\0run\0"))
    for name in ("pasta", "inward-relay", "outward-relay", "node1"):
        incidents.expect_kill(name)
        pid = node if name == "node1" else find(host, name)
        os.kill(pid, signal.SIGKILL)
        until(lambda: pid not in host.processes())
        wait_served()
        until(lambda: pods.inside(api, "web", f"timeout 2 wget -qO- {OUTSIDE} {ROUTER}:5001"), lambda said: said == "outside\nnamed\n")
    down(host, host.user)


def nothing_outlives_the_launcher(host: Host) -> None:
    user = host.user
    run_pod(up(user, "--publish", "8080:80"), "web", SERVE, container=PORT_80)
    os.kill(find(host, "launcher"), signal.SIGKILL)
    host.wait_no_traces()
    for repair in ("list", "up", "down"):  # without the watcher, the next command removes the empty cgroup
        user.keelson("dev", "up")
        wait_served()
        old, = dev_host.CGROUPS.glob("*/keelson-dev-*")
        os.kill(find(host, "watcher"), signal.SIGKILL)
        wait_served()
        os.kill(find(host, "launcher"), signal.SIGKILL)
        until(host.traces, lambda left: left == [str(old)])
        user.keelson("dev", repair)
        assert not old.exists(), repair
    down(host, user)


def a_copy_of_the_directory_is_another_cluster_and_deleting_it_stops_one(host: Host) -> None:
    root = host.root
    root.keelson("dev", "up")
    launcher = find(host, "launcher")
    root.run("sh", "-ec", f"cd {root.clusters}; mkdir copy; cp default/cgroup default/cluster.json copy")
    same({name: row[0] for name, row in root.rows().items()}, {"default": "running", "copy": "stopped"})
    root.keelson("dev", "down", "copy")
    same(find(host, "launcher"), launcher)
    root.run("mv", root.clusters / "default", "gone")  # nodes keep writing to it
    root.run("sh", "-c", "rm gone/launcher.lock")
    host.wait_no_traces()
    root.run("rm", "-r", "gone", root.kubeconfig)


def a_reboot_leaves_a_stopped_cluster(host: Host) -> None:
    user = host.user
    run_pod(up(user, "--publish", "8080:80"), "web", SERVE, container=PORT_80)
    launcher = find(host, "launcher")
    host_files.kill_all(str(user.cgroup.parent))
    for cgroup in dev_host.CGROUPS.glob("*/keelson-dev-*"):
        host_files.remove(str(cgroup))
    until(lambda: not host.processes())
    host_files.write("/proc/sys/kernel/ns_last_pid", str(launcher - 1))  # of the test's PID namespace
    stranger = user.start("cat")
    same(stranger.pid, launcher)
    same(user.rows()["default"][0], "stopped")
    user.keelson("dev", "stop")
    user.keelson("dev", "up")
    wait_served()
    stranger.communicate()
    same(stranger.returncode, 0)
    down(host, user)


def killed_commands_leave_nothing_that_runs(host: Host) -> None:
    user, directory = host.user, host.user.clusters / "default"

    def kill_when(command: str, path: Path) -> None:
        process = user.start(user.binary, "dev", command, *(["--nodes", 3] if command == "up" else []))
        while not path.exists():
            assert process.poll() is None, process.communicate()
        if command == "down":  # with its child, which would finish the work
            host_files.kill_all(str(user.cgroup))
        process.kill()
        process.communicate()
        host.wait_no_traces()
    for name in ("cluster.json", "cgroup", "node1", "node2"):
        kill_when("up", directory / name)
        same(user.rows()["default"][0], "stopped")
    for repair in ("list", "up", "down"):
        user.keelson("dev", "up")
        user.api().apply(pods.thing("ConfigMap", "old"))
        sh(f"mkdir {directory}/node1/many; cd {directory}/node1/many; seq 5000 | xargs touch; chown -R {dev_host.SUBORDINATE}:{dev_host.SUBORDINATE} .")
        kill_when("down", directory / "cluster.json.deleted")
        user.keelson("dev", repair)
        assert not user.api().find("configmap", "old") if repair == "up" else not directory.exists(), repair
        down(host, user)


def each_missing_prerequisite_gets_one_message_with_its_command(host: Host) -> None:
    user = host.user

    def refusal(damage: str, repair: str, *expected: str) -> str:
        sh(damage)
        try:
            said = user.keelson("dev", "up", status=1)
        finally:
            sh(repair)
        same(len(said.splitlines()), len(expected))
        has(said, *expected)
        same((list(user.clusters.iterdir()), host.traces()), ([], []))
        return said.partition("run: sudo ")[2].strip()
    hide = "mount --bind /dev/null $(realpath {0})", "umount $(realpath {0})"
    refusal(*(line.format("/usr/bin/newgidmap") for line in hide), "run: sudo apt install uidmap")
    refusal("chmod 600 /run/net/tun", "chmod 666 /run/net/tun", "run: sudo chmod 666 /dev/net/tun")
    path, user.env["PATH"] = user.env["PATH"], f"{host.dir}/few"
    sh(f"mkdir {host.dir}/few; ln -s /usr/bin/sh /usr/bin/setpriv {host.dir}/few; mv {host.dir}/bin/keelson-pasta {host.dir}")
    try:
        refusal("mv /run/net/tun /run/net/away", "mv /run/net/away /run/net/tun", "keelson-pasta is not in the directory", "run: sudo modprobe tun")
    finally:
        user.env["PATH"] = path
        sh(f"mv {host.dir}/keelson-pasta {host.dir}/bin")
    for name, off, on in (("user/max_user_namespaces", 0, 16384), ("kernel/unprivileged_userns_clone", 0, 1)):
        folder = f"/proc/sys/{os.path.dirname(name)}"
        refusal(f"mount -t tmpfs fake {folder}; echo {off} >/proc/sys/{name}", f"umount {folder}", f"run: sudo sysctl {name.replace('/', '.')}={on}")

    # These two commands are run, in the test's own /etc and cgroup. `up` then has to work.
    sh("/usr/sbin/" + refusal(f"printf 'other:100000:65536\\n{dev_host.USER}:165536:1000\\n' | tee /etc/subgid >/etc/subuid", "true",
                              "run: sudo usermod --add-subuids 166536-232071"))
    delegated, user.cgroup = user.cgroup, host.root.cgroup
    try:
        refusal("mkdir -p /run/systemd/system", "rm -r /run/systemd", f"sudo loginctl enable-linger {dev_host.USER}")
        command = refusal("true", "true", "no cgroup is delegated to you")
        has(host.root.run("sh", "-ec", f'{command}; HOME={user.home} setpriv --reuid={user.uid} --regid={user.uid} --clear-groups keelson dev up'), "is ready")
    finally:
        user.cgroup = delegated
    down(host, user)


def mistakes_are_named(host: Host) -> None:
    user = host.user
    for flags, text in [(["../x"], "name"), (["--nodes", "0"], "1 to 16"), (["--nodes", "17"], "1 to 16"), (["-p", "0.0.0.0:80:80"], "always 127.0.0.1"),
                        (["-p", "70000"], "--publish"), (["-p", "80/sctp"], "/udp"), (["-p", "81,"], "expected"), (["-p", "81:1,81:2"], "twice"),
                        (["-p", ",".join(map(str, range(2000, 2033)))], "at most 32"), (["--host-port", "6443"], "6443:15000"),
                        (["--mount", "missing"], "No such file"), (["--mount", "/etc/hosts"], "not a directory"), (["--mount", "/"], "DIR:/host"),
                        (["--mount", ".:/var/lib/"], "nodes use"), (["--mount", "/etc"], "nodes use"), (["--mount", ".:/src:ro"], "readOnly"),
                        (["--mount", ".:/usr/src/app"], "read-only"), (["--mount", ".:src"], "absolute")]:
        has(user.keelson("dev", "up", *flags, status=2), text)
    has(user.keelson("dev", "up", "-p", 5000, status=1), "port 5000 of 127.0.0.1 is in use")
    has(user.keelson("dev", "up", "-p", 80, status=1), "ip_unprivileged_port_start=80")
    has(user.keelson("dev", "stop", status=1), "there is no cluster default")
    has(user.keelson("dev", "down"), "There is no cluster default")
    has(host.root.run("env", f"HOME={user.home}", "keelson", "dev", "up", "--kubeconfig", host.root.kubeconfig, status=1), "belongs to another user")
    user.run("touch", "own")
    has(host.root.keelson("dev", "up", "--kubeconfig", user.home / "own", status=2), "belongs to another user")
    has(user.keelson("dev", "up", "--kubeconfig", user.clusters / "default/config", status=1), "outside")
    same(list(user.clusters.iterdir()), [])

    user.run("sh", "-ec", f"mkdir -p {user.clusters}/notes/kept precious/kept; ln -s ~/precious {user.clusters}/link")
    for words in (["list"], ["up", "notes"], ["down", "notes"]):
        has(user.keelson("dev", *words, status=1), "is not a cluster's directory")
    user.keelson("dev", "down", "link")
    user.run("sh", "-ec", f"rmdir precious/kept; cd {user.clusters}; rmdir notes/kept notes; rm link")

    own, fake = (host.dir / "bin/keelson-pasta").rename(host.dir / "keelson-pasta"), host.dir / "bin/pasta"
    fake.write_text("#!/bin/sh\necho refusing to start >&2; exit 3\n")
    fake.chmod(0o755)
    try:
        has(user.keelson("dev", "up", status=1), "the host's pasta is used", "pasta exited with status 3", "launcher.log", "refusing to start")
    finally:
        fake.unlink()
        own.rename(host.dir / "bin/keelson-pasta")
    user.run("sh", "-c", "echo 'clusters: 7' >broken")
    has(user.keelson("dev", "up", "--kubeconfig", "broken", status=1), "broken", "expected a list")
    has(user.keelson("dev", "up", "--timeout", "1ms", status=1), "timed out", "the logs are in")
    host.wait_no_traces()
    has(user.keelson("dev", "down", status=1), "Deleted the cluster", "remove the cluster, user and context keelson-dev-default")
    same((user.home / "broken").read_text(), "clusters: 7\n")

    user.keelson("dev", "up")
    (user.clusters / "default/cluster.json").write_text("{")
    has(user.keelson("dev", "list", status=1), "is damaged; run: keelson dev down default")
    has(user.keelson("dev", "down", status=1), "Deleted the cluster")
    host.wait_no_traces()
    user.kubeconfig.write_text("")


def a_data_directory_on_overlayfs_is_explained(host: Host) -> None:
    sh(f"install -d -o {host.user.uid} /etc/data")
    environment = ("env", "XDG_DATA_HOME=/etc/data", "keelson", "dev")
    has(host.user.run(*environment, "up", "--timeout", "10s", status=1), "node1 is not Ready", "overlay")
    host.user.run(*environment, "down")


def main() -> int:
    dev_host.enter_namespaces()
    host = Host()
    dev_host.serve_registry("127.0.0.1", 5000)
    dev_host.serve_text("127.0.0.1", 5001, b"named\n")
    dev_host.serve_text("127.0.0.1", 5002, b"unnamed\n")
    name_servers.Scripted("127.0.0.1", 5353).script = lambda message, sender: [b"echo " + message]
    failed = False
    for step in (a_cluster_starts_offline_and_follows_the_host_online, a_user_gets_ports_and_files, root_gets_ports_and_files,
                 root_reaches_the_outside, clusters_run_side_by_side_in_a_kubeconfig_with_other_entries,
                 a_stopped_cluster_keeps_its_data_and_flags, killed_processes_are_restarted, nothing_outlives_the_launcher,
                 a_copy_of_the_directory_is_another_cluster_and_deleting_it_stops_one,
                 a_reboot_leaves_a_stopped_cluster, killed_commands_leave_nothing_that_runs, mistakes_are_named,
                 a_data_directory_on_overlayfs_is_explained, each_missing_prerequisite_gets_one_message_with_its_command):
        chosen = step is a_cluster_starts_offline_and_follows_the_host_online or any(word in step.__name__ for word in sys.argv[1:] or [""])
        if chosen and steps.run([step], host):
            failed = True
            for account in (host.user, host.root):
                account.print_logs()
                for path in account.clusters.glob("*"):
                    account.start(account.binary, "dev", "down", path.name).communicate()
    return int(failed)


if __name__ == "__main__":
    sys.exit(main())
