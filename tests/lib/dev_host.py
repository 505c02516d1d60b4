"""A developer's machine for `keelson dev`, made of the test's own namespaces: network, mounts, processes and cgroups.
It has a user with subordinate IDs and a delegated cgroup, its own /etc, /run and /dev/net/tun, and a default route to
one more namespace, the outside. Nothing leads further. Needs root.

    dev_host.enter_namespaces()     # first of all
    host = dev_host.Host()
    host.user.keelson("dev", "up")
    host.user.api("default").list("nodes")
"""

import contextlib
import ctypes
import json
import os
import shutil
import socket
import subprocess
import sys
import tempfile
import threading
import urllib.request
from pathlib import Path
from typing import Any, Iterator

import cluster
import host_files
import incidents
import name_servers
import registries
from api_client import Api
from control import link_binary
from waiting import DEADLINE, until

USER, UID, SUBORDINATE = "tester", 1234, 300000
OWN_ADDRESS, OUTSIDE = "192.0.2.1", "192.0.2.2"
STUB = "127.0.0.53"  # as of systemd-resolved
ROUTER = "10.243.0.1"
CGROUPS = Path("/sys/fs/cgroup")
IMAGES = Path(cluster.BUILD, "test-images").absolute()
CLONE_NEWNET = 0x40000000

# The shell stays as PID 1, to reap orphans.
ENTER = r"""
echo 0 >"$0/cgroup.procs"
exec unshare --cgroup --net --mount --pid --fork --kill-child --mount-proc sh -euc '
mount -t sysfs sysfs /sys
mount -t cgroup2 cgroup2 /sys/fs/cgroup
mount -t tmpfs -o mode=755 run /run
mkdir /run/etc /run/etc-work /run/net
mount -t overlay -o lowerdir=/etc,upperdir=/run/etc,workdir=/run/etc-work etc /etc
mknod -m 666 /run/net/tun c 10 200
mount --bind /run/net /dev/net
"$@" || exit' sh "$@"
"""


def enter_namespaces() -> None:
    """Runs this program again in them; returns there."""
    if "DEV_HOST_DIR" in os.environ:
        return
    if os.geteuid() != 0:
        print("ok not run: the test's namespaces need root # SKIP")
        sys.exit(0)
    host_files.remove_leftovers()
    subprocess.run([f"{cluster.TOP}/tests/lib/images/make", IMAGES], check=True, stdout=subprocess.DEVNULL)
    cgroups = host_files.Cgroups()
    directory = tempfile.mkdtemp(prefix=f"{host_files.PREFIX}{os.getpid()}-")
    try:
        status = subprocess.run(["sh", "-euc", ENTER, cgroups.base, sys.executable, *sys.argv],
                                env={**os.environ, "DEV_HOST_DIR": directory}).returncode
    finally:
        cgroups.remove()
        shutil.rmtree(directory)
    sys.exit(status)


def sh(script: str) -> str:
    return subprocess.run(["sh", "-euc", script], check=True, stdout=subprocess.PIPE, text=True).stdout


def replace(path: str, text: str) -> None:
    Path(path).unlink(missing_ok=True)
    Path(path).write_text(text)


def fetch(url: str) -> str:
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url, timeout=10) as response:
        return str(response.read().decode())


def archive(image: str) -> bytes:
    return subprocess.run(["tar", "-C", IMAGES / image, "-c", "."], check=True, stdout=subprocess.PIPE).stdout


def serve_registry(address: str, port: int, tls: str | None = None) -> registries.Server:
    """Every repository has a web server for port 80, which responds with "v1"."""
    blobs = {f"sha256:{path.name}": path.read_bytes() for path in (IMAGES / "web-v1/blobs/sha256").iterdir()}
    manifest = json.loads(blobs[json.loads((IMAGES / "web-v1/index.json").read_text())["manifests"][0]["digest"]])
    config = blobs[manifest["config"]["digest"]].replace(b'"8080', b'"80')
    manifest["config"].update(digest=registries.digest_of(config), size=len(config))
    blobs[registries.digest_of(config)] = config

    def respond(request: Any) -> Any:
        if "/manifests/" in request.path:
            return request.give(200, {"Content-Type": manifest["mediaType"]}, json.dumps(manifest).encode())
        return request.give(200, {}, blobs.get(request.path.rpartition("/")[2], b"{}"))
    return registries.Server(respond, tls=tls, address=address, port=port)


def serve_text(address: str, port: int, body: bytes) -> None:
    registries.Server(lambda request: request.give(200, {}, body), address=address, port=port)


def serve_names(address: str, names: dict[str, str]) -> None:
    """On UDP and TCP. A name that begins with "tcp" is too large for UDP."""
    def respond(query: bytes) -> bytes:
        labels = query[12:name_servers.behind_name(query, 12)]
        found = next((ip for name, ip in names.items() if name_servers.query(name)[12:-4] == labels.lower()), None)
        if found and query[12 + len(labels):][:2] != b"\0\1":
            return query[:2] + b"\x81\x80\0\1" + bytes(6) + query[12:16 + len(labels)]
        return name_servers.answer(query, found, ttl=1)

    def on_udp(query: bytes, _: object) -> list[bytes]:
        truncated = query[:2] + b"\x83\x80\0\1" + bytes(6) + query[12:name_servers.behind_name(query, 12) + 4]
        return [truncated if query[13:16] == b"tcp" else respond(query)]

    def on_tcp(client: socket.socket) -> None:
        with client, client.makefile("rb") as stream, contextlib.suppress(OSError):
            while size := stream.read(2):
                response = respond(stream.read(int.from_bytes(size, "big")))
                client.sendall(len(response).to_bytes(2, "big") + response)

    def accept(listener: socket.socket) -> None:
        while True:
            threading.Thread(target=on_tcp, args=[listener.accept()[0]], daemon=True).start()
    name_servers.Scripted(address, 53).script = on_udp
    threading.Thread(target=accept, args=[socket.create_server((address, 53))], daemon=True).start()


class Account:
    def __init__(self, host: "Host", name: str, uid: int) -> None:
        self.name, self.uid, self.binary = name, uid, str(host.dir / "bin/keelson")
        self.home = host.dir / name
        self.clusters = self.home / ".local/share/keelson-dev"
        self.kubeconfig = self.home / ".kube/config"
        self.cgroup = CGROUPS / name / "shell"
        self.env = {"HOME": str(self.home), "PATH": f"{host.dir}/bin:{os.environ['PATH']}"}
        sh(f"mkdir -p {self.home} {self.cgroup}; chown -R {uid}:{uid} {self.home} {self.cgroup.parent}")
        incidents.watch(f"{self.clusters}/*/*.log")

    def argv(self, *words: object) -> list[str]:
        """Of a program that this user's shell starts."""
        return ["sh", "-ec", 'echo 0 >"$0/cgroup.procs"; exec "$@"', str(self.cgroup),
                "setpriv", f"--reuid={self.uid}", f"--regid={self.uid}", "--clear-groups", *map(str, words)]

    def start(self, *words: object) -> "subprocess.Popen[bytes]":
        return subprocess.Popen(self.argv(*words), env=self.env, cwd=self.home, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                stderr=subprocess.STDOUT)

    def run(self, *words: object, status: int = 0, stdin: bytes = b"") -> str:
        incidents.poll()
        process = self.start(*words)
        said = process.communicate(stdin, timeout=2 * DEADLINE)[0].decode()
        assert process.returncode == status, f"{words}: exit status {process.returncode}: {said}"
        return said

    def keelson(self, *words: object, **options: Any) -> str:
        return self.run(self.binary, *words, **options)

    def rows(self) -> dict[str, list[str]]:
        """Of `keelson dev list`, by name."""
        return {line.split()[0]: line.split()[1:] for line in self.keelson("dev", "list").splitlines()[1:]}

    def api(self, name: str = "default") -> Api:
        port = json.loads((self.clusters / name / "cluster.json").read_text())["apiPort"]
        return Api(self.clusters / name / "node1/var/lib/keelson/admin.kubeconfig", f"127.0.0.1:{port}")

    def print_logs(self) -> None:
        for path in sorted(self.clusters.glob("*/*.log")):
            print(f"# {path}\n" + "".join(f"#   {line}\n" for line in path.read_text().splitlines()[-30:]), end="")


class Host:
    def __init__(self) -> None:
        self.dir = Path(os.environ["DEV_HOST_DIR"])
        self.dir.chmod(0o755)
        (self.dir / "bin").mkdir()
        link_binary(self.dir / "bin/keelson")
        shutil.copy(f"{cluster.BUILD}/keelson-pasta", self.dir / "bin")
        shutil.copy(f"{cluster.TOP}/build/tools/kubectl", self.dir / "bin")
        replace("/etc/passwd", f"root:x:0:0::/root:/bin/sh\n{USER}:x:{UID}:{UID}::/nonexistent:/bin/sh\n")
        for name in ("subuid", "subgid"):
            replace(f"/etc/{name}", f"other:100000:65536\n{USER}:{SUBORDINATE}:65536\n")
        replace("/etc/hosts", "127.0.0.1 localhost\n")
        replace("/etc/resolv.conf", f"nameserver {STUB}\nsearch test\n")
        self.user, self.root = Account(self, USER, UID), Account(self, "root", 0)
        self.anchor = subprocess.Popen(["unshare", "--net", "sh", "-c", "echo; exec cat"], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        assert self.anchor.stdout and self.anchor.stdout.readline()
        sh("ip link set lo up")

    def connect(self) -> None:
        """Until then, the machine has no interface but lo."""
        sh(f"ip link add eth0 type veth peer name eth0 netns {self.anchor.pid}; echo 1 >/proc/sys/net/ipv6/conf/eth0/disable_ipv6;"
           f"ip addr add {OWN_ADDRESS}/24 dev eth0; ip link set eth0 up; ip route add default via {OUTSIDE}")
        with self.outside():
            sh(f"ip addr add {OUTSIDE}/24 dev eth0; ip link set eth0 up")
        until(lambda: "state UP" in sh("ip link show eth0"))

    @contextlib.contextmanager
    def outside(self) -> Iterator[None]:
        """Sockets that are made meanwhile stay there."""
        setns = ctypes.CDLL(None).setns
        with open("/proc/thread-self/ns/net") as own, open(f"/proc/{self.anchor.pid}/ns/net") as other:
            assert setns(other.fileno(), CLONE_NEWNET) == 0
            try:
                yield
            finally:
                assert setns(own.fileno(), CLONE_NEWNET) == 0

    def serve_public_registry(self) -> None:
        """https://registry.test, with a CA that the machine trusts."""
        registries.make_certificates(str(self.dir))
        replace("/etc/ssl/certs/ca-certificates.crt", (self.dir / "ca.pem").read_text())
        with self.outside():
            serve_registry(OUTSIDE, 443, tls=str(self.dir))

    def processes(self) -> dict[int, str]:
        """The names of all but the test's own."""
        found = {}
        for pid in {int(name) for name in os.listdir("/proc") if name.isdigit()} - {1, os.getpid(), self.anchor.pid}:
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                found[pid] = Path(f"/proc/{pid}/comm").read_text().strip()
        return found

    def network(self) -> str:
        return sh("ip -o addr; ip -o link; ip route show table all; ip rule; nft list ruleset; cat /proc/sys/net/ipv4/ip_forward")

    def traces(self) -> list[str]:
        """What clusters have on the machine, apart from their data."""
        sockets = [line for line in sh("ss -Hlntup").splitlines() if f"pid={os.getpid()}," not in line]
        mounts = [line for line in Path("/proc/mounts").read_text().splitlines() if str(self.dir) in line]
        return [*self.processes().values(), *map(str, CGROUPS.glob("*/keelson-dev-*")), *sockets, *mounts]

    def wait_no_traces(self) -> None:
        until(self.traces, lambda left: not left, what="the cluster's traces to go")
