"""Disposable API servers without controllers, and a client for them."""

import contextlib
import json
import os
import secrets
import socket
import ssl
import subprocess
import sys
import tempfile
import threading
import time
from pathlib import Path
from typing import NamedTuple

import cluster
import control
import report
from session import NAMESPACES
from waiting import DEADLINE, GiveUp, until

# Off in 1.34 and on in 1.37.
GATES = """ClusterTrustBundle ClusterTrustBundleProjection ContainerRestartRules DRAConsumableCapacity DRADeviceBindingConditions
DRADeviceTaints DRAExtendedResource DRAPartitionableDevices DeploymentReplicaSetTerminatingReplicas EnvFiles HPAConfigurableTolerance
HPAScaleToZero HostnameOverride ImageVolume MaxUnavailableStatefulSet MutableCSINodeAllocatableCount PodCertificateRequest
MutatingAdmissionPolicy RelaxedServiceNameValidation ResourceHealthStatus StrictIPCIDRValidation""".split()
GATES.append("ContainerStopSignals")  # on only in Keelson
IDLE_SECONDS = 30  # after which a server may have closed a connection


class Response(NamedTuple):
    status: int
    body: bytes
    warnings: list


def read_response(stream):
    """None if the connection was closed instead. Several times cheaper than http.client."""
    if not (first := stream.readline()):
        return None
    headers = []
    while line := stream.readline().rstrip():
        name, _, value = line.decode().partition(": ")
        headers.append((name.lower(), value))
    named = dict(headers)
    chunks = [stream.read(int(named.get("content-length", 0)))]
    if "transfer-encoding" in named:
        while size := int(stream.readline(), 16):
            chunks.append(stream.read(size + 2)[:-2])
        stream.readline()
    if named.get("connection") == "close":
        stream.close()
    return Response(int(first.split()[1]), b"".join(chunks), [value for name, value in headers if name == "warning"])


class Server:
    """The administrator's client, with a connection per thread."""

    def __init__(self, name, port, tls, headers=None):
        self.name, self.port, self.tls, self.headers, self.local = name, port, tls, headers or {}, threading.local()

    def send(self, method, path, body=None, content="json", accept="application/json"):
        local = self.local
        if time.monotonic() > getattr(local, "expiry", 0) or local.stream.closed:
            local.socket = self.tls.wrap_socket(socket.create_connection(("127.0.0.1", self.port), DEADLINE), server_hostname="127.0.0.1")
            local.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            local.stream = local.socket.makefile("rb", 65536)
        local.expiry = 0
        data = body.encode() if isinstance(body, str) else body or b""
        headers = {**self.headers, "Host": "127.0.0.1", "Content-Type": "application/" + content, "Accept": accept, "Content-Length": len(data)}
        local.socket.sendall("\r\n".join([f"{method} {path} HTTP/1.1", *(f"{k}: {v}" for k, v in headers.items()), "", ""]).encode() + data)
        if not (result := read_response(local.stream)):
            if self.name == "keelson":
                raise ConnectionError(f"no response to {method} {path}")
            return Response(500, b"the handler has panicked", [])
        local.expiry = time.monotonic() + IDLE_SECONDS
        return result

    def get(self, path):
        response = self.send("GET", path)
        return json.loads(response.body) if response.status == 200 else None

    def prepare(self, process, log):
        """Waits until it is ready, and creates what scenarios need."""
        def ready():
            if process.poll() is not None:
                raise GiveUp(f"{self.name} has exited: {Path(log).read_text()[-2000:]}")
            return self.send("GET", "/readyz").status == 200
        until(ready, what=self.name)
        for path, name in [("", name) for name in NAMESPACES] + [(f"/{NAMESPACES[0]}/serviceaccounts", "default")]:
            response = self.send("POST", "/api/v1/namespaces" + path, json.dumps({"metadata": {"name": name}}))
            assert response.status == 201, response
        node = {"status": {"capacity": {"cpu": "1T", "memory": "1T"}}}  # a resize is checked against it
        for name in "abc":
            assert self.send("POST", "/api/v1/nodes", json.dumps({**node, "metadata": {"name": name}})).status == 201
        return self


@contextlib.contextmanager
def peer(directory, program, *arguments):
    with open(f"{directory}/{program}.log", "w") as log, subprocess.Popen(
            [report.peer(program, program), *arguments], cwd=directory, stdin=subprocess.DEVNULL, stdout=log, stderr=log,
            env=dict(os.environ, GOGC="600", GOMAXPROCS="1")) as process:
        try:
            yield process
        finally:
            process.kill()


@contextlib.contextmanager
def upstream(*flags):
    port, token = cluster.free_port(), secrets.token_hex()
    store, members = (f"http://127.0.0.1:{cluster.free_port()}" for _ in range(2))
    with tempfile.TemporaryDirectory(prefix="keelson-compare-") as directory:
        for command in ("ecparam -name prime256v1 -genkey -noout -out tls.key",
                        "req -x509 -key tls.key -subj /CN=upstream -addext subjectAltName=IP:127.0.0.1 -out tls.crt"):
            subprocess.run(["openssl", *command.split()], cwd=directory, check=True, capture_output=True)
        Path(directory, "tokens.csv").write_text(f"{token},kubernetes-admin,,system:masters\n")
        etcd = f"""etcd --unsafe-no-fsync --log-level error --listen-client-urls {store} --advertise-client-urls {store}
            --listen-peer-urls {members} --initial-advertise-peer-urls {members} --initial-cluster default={members}"""
        api = f"""kube-apiserver --etcd-servers {store} --etcd-compaction-interval 0 --secure-port {port} --bind-address 127.0.0.1
            --advertise-address 127.0.0.1 --endpoint-reconciler-type none --tls-cert-file tls.crt --tls-private-key-file tls.key
            --token-auth-file tokens.csv --authorization-mode AlwaysAllow --enable-priority-and-fairness=false --allow-privileged --profiling=false
            --service-account-key-file tls.key --service-account-signing-key-file tls.key
            --service-account-issuer https://kubernetes.default.svc --service-cluster-ip-range 10.96.0.0/12
            --runtime-config certificates.k8s.io/v1alpha1=true,certificates.k8s.io/v1beta1=true,admissionregistration.k8s.io/v1beta1=true
            --feature-gates {",".join(gate + "=true" for gate in GATES)}"""
        with peer(directory, *etcd.split()), peer(directory, *api.split(), *flags) as process:
            tls = ssl.create_default_context(cafile=f"{directory}/tls.crt")
            yield Server("kube-apiserver", port, tls, {"Authorization": "Bearer " + token}).prepare(process, f"{directory}/kube-apiserver.log")


@contextlib.contextmanager
def keelson(*flags):
    plane = control.Control("--disable", "controllers,scheduler,dns,ingress,local-storage,metrics-api", *flags)
    try:
        plane.launch()
        yield Server("keelson", plane.port, until(plane.tls)).prepare(plane.process, plane.log_path())
    except OSError:
        print(plane.console()[-4000:], file=sys.stderr)
        raise
    finally:
        plane.down()


@contextlib.contextmanager
def both():
    """kube-apiserver and Keelson, in the order that all modules expect."""
    with upstream() as first, keelson() as second:
        yield first, second
