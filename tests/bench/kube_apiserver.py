"""Upstream's kube-apiserver with an etcd of its own, both on loopback, to be measured as ours is."""

import base64
import json
import os
import shutil
import subprocess

import host


def program(name: str) -> str:
    """Its path, or an empty text."""
    return shutil.which(name, path=os.pathsep.join([os.environ["PATH"], os.path.join(host.BUILD, "tools")])) or ""


def version() -> str:
    """Empty when kube-apiserver or etcd is missing."""
    if not program("kube-apiserver") or not program("etcd"):
        return ""
    return subprocess.check_output([program("kube-apiserver"), "--version"], text=True).strip()


def has_control_plane() -> bool:
    return bool(version() and program("kube-scheduler") and program("kube-controller-manager"))


class Upstream(host.ControlPlane):
    """With its defaults, RBAC and fsync. No controllers run beside it, which is to its advantage."""

    def at(self, name: str) -> str:
        return os.path.join(self.dir, name)

    def certify(self, name: str, subject: str, *more: str) -> None:
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
                        "-subj", subject, "-keyout", self.at(f"{name}.key"), "-out", self.at(f"{name}.crt"), *more],
                       check=True, capture_output=True, stdin=subprocess.DEVNULL)

    def write_kubeconfig(self, port: int) -> None:
        def data(name: str) -> str:
            with open(self.at(name), "rb") as f:
                return base64.b64encode(f.read()).decode()
        cluster = {"server": f"https://127.0.0.1:{port}", "certificate-authority-data": data("ca.crt")}
        user = {"client-certificate-data": data("admin.crt"), "client-key-data": data("admin.key")}
        with open(self.kubeconfig, "w") as f:
            json.dump({"apiVersion": "v1", "kind": "Config", "current-context": "bench",
                       "clusters": [{"name": "bench", "cluster": cluster}], "users": [{"name": "bench", "user": user}],
                       "contexts": [{"name": "bench", "context": {"cluster": "bench", "user": "bench"}}]}, f)

    def commands(self, port: int) -> list[list[str]]:
        self.certify("ca", "/CN=bench", "-addext", "keyUsage=keyCertSign")
        self.certify("admin", "/O=system:masters/CN=admin", "-CA", self.at("ca.crt"), "-CAkey", self.at("ca.key"),
                     "-addext", "subjectAltName=IP:127.0.0.1", "-addext", "extendedKeyUsage=serverAuth,clientAuth",
                     "-addext", "basicConstraints=critical,CA:FALSE")
        self.write_kubeconfig(port)
        store, peer = (f"http://127.0.0.1:{host.free_port()}" for _ in range(2))
        return [[program("etcd"), "--data-dir", self.at("etcd"), "--listen-client-urls", store,
                 "--advertise-client-urls", store, "--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer,
                 "--initial-cluster", f"default={peer}", f"--quota-backend-bytes={4 << 30}"],
                [program("kube-apiserver"), "--etcd-servers", store, "--bind-address=127.0.0.1", f"--secure-port={port}",
                 "--advertise-address=127.0.0.1", "--endpoint-reconciler-type=none", "--allow-privileged",
                 "--service-cluster-ip-range=10.96.0.0/16", "--authorization-mode=Node,RBAC",
                 "--client-ca-file", self.at("ca.crt"), "--tls-cert-file", self.at("admin.crt"),
                 "--tls-private-key-file", self.at("admin.key"), "--service-account-issuer=https://kubernetes.default.svc",
                 "--service-account-key-file", self.at("ca.crt"), "--service-account-signing-key-file", self.at("ca.key")]]

    def settle(self) -> None:
        self.kubectl("wait", "--for=create", "namespace/default", "--timeout=20s")
        self.kubectl("-n", "default", "create", "serviceaccount", "default")
        super().settle()


class WholeUpstream(Upstream):
    """With the scheduler and the controllers, whose clients have no rate limit. Nodes need not report."""

    def commands(self, port: int) -> list[list[str]]:
        store, api = super().commands(port)
        common = ["--kubeconfig", self.kubeconfig, "--leader-elect=false", "--secure-port=0",
                  "--kube-api-qps=1000000", "--kube-api-burst=1000000"]
        self.clients = [[program("kube-scheduler"), *common],
                        [program("kube-controller-manager"), *common, "--root-ca-file", self.at("ca.crt"),
                         "--service-account-private-key-file", self.at("ca.key"), "--node-monitor-grace-period=1h"]]
        return [store, api]

    def settle(self) -> None:
        super().settle()
        self.processes += [subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=self.log, stderr=self.log,
                                            preexec_fn=host.dies_with_us) for words in self.clients]
