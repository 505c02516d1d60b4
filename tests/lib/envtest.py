"""Starts and stops etcd and kube-apiserver as controller-runtime's envtest does (pkg/internal/testing/controlplane of
v0.15 to v0.24): the same probes of --help, files, flags, health checks and signals. It works with upstream's programs too."""

import base64
import http.client
import json
import os
import re
import signal
import socket
import ssl
import subprocess
import tempfile
from pathlib import Path

from api_client import Api
from waiting import DEADLINE, GiveUp, retry

EC = ("ec", "-pkeyopt", "ec_paramgen_curve:P-256")
Flags = dict[str, str | list[str] | None]  # None removes one of envtest's


def free_port() -> int:
    with socket.socket() as s:
        s.bind(("127.0.0.1", 0))
        return int(s.getsockname()[1])


def certify(path: Path, subject: str, ca: Path | None = None, *extensions: str, key: tuple[str, ...] = EC) -> None:
    """Writes PATH.crt and PATH.key."""
    issuer = ["-CA", f"{ca}.crt", "-CAkey", f"{ca}.key", "-addext", "basicConstraints=critical,CA:FALSE"] if ca else []
    subprocess.run(["openssl", "req", "-x509", "-nodes", "-newkey", *key, "-subj", subject, "-keyout", f"{path}.key",
                    "-out", f"{path}.crt", *issuer, *(word for e in extensions for word in ("-addext", e))],
                   check=True, capture_output=True, stdin=subprocess.DEVNULL)


def write_certificates(directory: Path) -> None:
    """The server, its clients and its tokens have unrelated CAs."""
    directory.mkdir()
    for name in ("serving-ca", "client-cert-auth-ca", "sa-signer"):
        certify(directory / name, "/O=envtest/CN=envtest-environment", None, "keyUsage=keyCertSign")
    certify(directory / "apiserver", "/CN=localhost", directory / "serving-ca", "subjectAltName=DNS:localhost,IP:127.0.0.1",
            "extendedKeyUsage=serverAuth")


def words_of(flags: Flags) -> list[str]:
    return [f"--{name}={value}" for name, values in sorted(flags.items()) if values is not None
            for value in ([values] if isinstance(values, str) else values)]


def get(port: int, path: str, tls: bool = True, **headers: str) -> tuple[int, bytes]:
    """Without a client certificate, and without verifying the server."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    connection = (http.client.HTTPSConnection("127.0.0.1", port, context=context, timeout=DEADLINE) if tls
                  else http.client.HTTPConnection("127.0.0.1", port, timeout=DEADLINE))
    try:
        connection.request("GET", path, headers=headers)
        response = connection.getresponse()
        return response.status, response.read()
    finally:
        connection.close()


class Environment:
    """A context manager. `api` is the client of the user admin."""

    def __init__(self, assets: str | Path, certificates: Path, flags: Flags | None = None, env: dict[str, str] | None = None,
                 user: int | None = None) -> None:
        self.assets, self.certificates, self.flags, self.user = Path(assets), certificates, flags or {}, user
        self.env = {**os.environ, **(env or {})}
        self._temporary = tempfile.TemporaryDirectory(prefix="envtest-")
        self.dir = Path(self._temporary.name)
        self.data = self.dir / "k8s_test_framework_1"
        self.data.mkdir()
        for path in (self.dir, self.data) if user else ():
            os.chown(path, user or 0, -1)
        self.log = self.dir / "log"
        self.port, self.etcd_port = free_port(), free_port()
        self.processes: dict[str, subprocess.Popen[bytes]] = {}
        self.api = self.add_user("admin", "system:masters")

    def add_user(self, name: str, *groups: str, ca: str = "client-cert-auth-ca") -> Api:
        path = self.certificates / re.sub(r"\W", "-", f"user-{name}-{ca}")
        if not path.with_suffix(".crt").exists():
            certify(path, "".join(f"/O={g}" for g in groups) + f"/CN={name}", self.certificates / ca, "extendedKeyUsage=clientAuth")
        ca_data, cert, key = (base64.b64encode(p.read_bytes()).decode()
                              for p in (self.certificates / "serving-ca.crt", path.with_suffix(".crt"), path.with_suffix(".key")))
        kubeconfig = self.dir / path.name
        kubeconfig.write_text(json.dumps({
            "apiVersion": "v1", "kind": "Config", "current-context": "envtest",
            "clusters": [{"name": "envtest", "cluster": {"server": f"https://127.0.0.1:{self.port}", "certificate-authority-data": ca_data}}],
            "users": [{"name": "envtest", "user": {"client-certificate-data": cert, "client-key-data": key}}],
            "contexts": [{"name": "envtest", "context": {"cluster": "envtest", "user": "envtest"}}]}))
        return Api(kubeconfig)

    def has_flag(self, program: str, flag: str) -> bool:
        text = subprocess.run([self.assets / program, "--help"], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=True).stdout
        return bool(re.search(rf"(?m)^\s*--{flag}\b", text))

    def etcd_command(self) -> list[str]:
        url = f"http://127.0.0.1:{self.etcd_port}"
        return [str(self.assets / "etcd"), *words_of({
            "listen-peer-urls": f"http://127.0.0.1:{free_port()}", "data-dir": str(self.data), "advertise-client-urls": url,
            "listen-client-urls": url, "unsafe-no-fsync": "true" if self.has_flag("etcd", "unsafe-no-fsync") else None})]

    def server_command(self) -> list[str]:
        files = self.certificates
        return [str(self.assets / "kube-apiserver"), *words_of({
            "service-cluster-ip-range": "10.0.0.0/24", "allow-privileged": "true", "disable-admission-plugins": "ServiceAccount",
            "cert-dir": str(files), "authorization-mode": "RBAC", "secure-port": str(self.port), "bind-address": "127.0.0.1",
            "service-account-issuer": f"https://127.0.0.1:{self.port}/", "service-account-key-file": f"{files}/sa-signer.crt",
            "service-account-signing-key-file": f"{files}/sa-signer.key", "etcd-servers": f"http://127.0.0.1:{self.etcd_port}",
            "client-ca-file": f"{files}/client-cert-auth-ca.crt",
            "insecure-port": "0" if self.has_flag("kube-apiserver", "insecure-port") else None, **self.flags})]

    def _start(self, command: list[str], port: int, path: str, tls: bool) -> None:
        with self.log.open("a") as log:
            process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=self.env, user=self.user,
                                       process_group=0)
        self.processes[os.path.basename(command[0])] = process

        def is_healthy() -> None:
            if process.poll() is not None:
                raise GiveUp(f"exit status {process.returncode}: {self.log.read_text()[-1000:]}")
            assert get(port, path, tls)[0] == 200
        retry(is_healthy, pause=0.1)

    def start_etcd(self) -> None:
        self._start(self.etcd_command(), self.etcd_port, "/health", False)

    def start_server(self) -> None:
        self._start(self.server_command(), self.port, "/healthz", True)

    def stop(self, *programs: str, how: int = signal.SIGTERM) -> None:
        """Both by default, the API server first."""
        self.api.close()
        for name in programs or list(reversed(self.processes)):
            process = self.processes.pop(name)
            if process.poll() is None:
                os.killpg(process.pid, how)
                process.wait(DEADLINE)
                assert process.returncode in (0, -how), f"{name}: exit status {process.returncode}: {self.log.read_text()[-1000:]}"

    def __enter__(self) -> "Environment":
        try:
            self.start_etcd()
            self.start_server()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        try:
            self.stop()
        finally:
            self.stop(how=signal.SIGKILL)
            self._temporary.cleanup()
