"""Debian's etcd on loopback: one or more members with TLS, each to be killed and started again."""

import os
import re
import shutil
import signal
import ssl
import subprocess
import tempfile
import urllib.request

import cluster
import steps
from waiting import DEADLINE

TOP = cluster.TOP


def find_tool(name, package):
    """The machine's, or trixie's in build/tools, fetched when it is missing."""
    tools = os.path.join(cluster.BUILD, "tools")
    found = shutil.which(name, path=os.pathsep.join([os.environ["PATH"], tools, os.path.join(TOP, "build", "tools")]))
    if found:
        return found
    os.makedirs(tools, exist_ok=True)
    with tempfile.TemporaryDirectory() as tmp:
        subprocess.run([os.path.join(TOP, "image", "apt"), "deb", package, tmp], check=True, capture_output=True, timeout=120)
        shutil.copy(os.path.join(tmp, "usr", "bin", name), tools)
    return os.path.join(tools, name)


def recent():
    """The path of the etcd of tests/tools.lock. Raises steps.Skip if this machine lacks it."""
    path = os.path.join(TOP, "build", "tools", "etcd-pinned")
    if not os.path.exists(path):
        raise steps.Skip("no etcd of tests/tools.lock: set KEELSON_SNAPSHOT, and run image/prerequisites test-system")
    return path


class Certificates:
    """A CA with one certificate for everybody, on loopback."""

    def __init__(self, directory, name="etcd"):
        self.dir = directory
        at = lambda file: os.path.join(directory, f"{name}-{file}")
        self.ca, self.crt, self.key = at("ca.crt"), at("a.crt"), at("a.key")
        new = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days", "30"]
        self.run(*new, "-subj", f"/CN={name} CA", "-keyout", at("ca.key"), "-out", self.ca, "-addext", "keyUsage=keyCertSign")
        self.run(*new, "-subj", f"/CN={name}", "-CA", self.ca, "-CAkey", at("ca.key"), "-keyout", self.key, "-out", self.crt,
                 "-addext", "subjectAltName=IP:127.0.0.1", "-addext", "extendedKeyUsage=serverAuth,clientAuth",
                 "-addext", "basicConstraints=critical,CA:FALSE")

    @staticmethod
    def run(*words):
        r = subprocess.run(words, capture_output=True, text=True, stdin=subprocess.DEVNULL)
        if r.returncode:
            raise RuntimeError(f"{' '.join(words)}: {r.stderr}")

    def text(self, which):
        with open(getattr(self, which)) as f:
            return f.read()


class Etcd:
    def __init__(self, members=3, binary=None, options=(), scheme="https"):
        self.dir = tempfile.mkdtemp(prefix="keelson-etcd-")
        self.binary = binary or find_tool("etcd", "etcd-server")
        self.options = options
        self.etcdctl = find_tool("etcdctl", "etcd-client")
        self.certs = Certificates(self.dir)
        self.ports = [(cluster.free_port(), cluster.free_port()) for _ in range(members)]
        self.processes = [None] * members
        self.urls = [f"{scheme}://127.0.0.1:{client}" for client, _ in self.ports]

    def start(self, *which, probe=("endpoint", "health")):
        """Those, or all; returns when they answer."""
        c = self.certs
        peers = ",".join(f"m{i}=http://127.0.0.1:{peer}" for i, (_, peer) in enumerate(self.ports))
        for i in which or range(len(self.ports)):
            peer = f"http://127.0.0.1:{self.ports[i][1]}"
            with open(os.path.join(self.dir, f"m{i}.log"), "a") as log:
                self.processes[i] = subprocess.Popen(
                    [self.binary, "--name", f"m{i}", "--data-dir", os.path.join(self.dir, f"m{i}"), "--logger", "zap",
                     "--listen-client-urls", self.urls[i], "--advertise-client-urls", self.urls[i],
                     "--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer, "--initial-cluster", peers,
                     "--initial-cluster-state", "new", "--unsafe-no-fsync", "--client-cert-auth",
                     "--trusted-ca-file", c.ca, "--cert-file", c.crt, "--key-file", c.key, *self.options],
                    stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        cluster.retry(lambda: self.ctl(*probe))

    def kill(self, *which):
        for i in which or range(len(self.ports)):
            if self.processes[i]:
                self.processes[i].send_signal(signal.SIGKILL)
                self.processes[i].wait(DEADLINE)
                self.processes[i] = None

    def ctl(self, *words):
        c = self.certs
        living = ",".join(u for u, p in zip(self.urls, self.processes) if p)
        r = subprocess.run([self.etcdctl, "--endpoints", living, "--cacert", c.ca, "--cert", c.crt, "--key", c.key,
                            f"--dial-timeout={DEADLINE / 2}s", f"--command-timeout={DEADLINE / 2}s", *words],
                           capture_output=True, text=True, timeout=DEADLINE, stdin=subprocess.DEVNULL,
                           env=dict(os.environ, ETCDCTL_API="3"))
        if r.returncode:
            raise RuntimeError(f"etcdctl {' '.join(words)}: {r.stdout}{r.stderr}")
        return r.stdout

    def leader(self):
        """Number of the member that leads."""
        for line in self.ctl("endpoint", "status").splitlines():
            url, _, _, _, leads, *_ = line.split(", ")
            if leads == "true":
                return self.urls.index(url)
        raise RuntimeError("etcd has no leader")

    def expired_leases(self):
        context = ssl.create_default_context(cafile=self.certs.ca)
        context.load_cert_chain(self.certs.crt, self.certs.key)
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=context))
        metrics = (opener.open(f"{url}/metrics", timeout=DEADLINE).read() for url in self.urls)
        return sum(int(re.search(rb"^etcd_debugging_server_lease_expired_total (\d+)", text, re.M)[1]) for text in metrics)

    def remove(self):
        self.kill()
        shutil.rmtree(self.dir, ignore_errors=True)
