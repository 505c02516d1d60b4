"""The last step of each install guide's test: a pod looks the API up in cluster DNS, calls it with its token and CA,
stores the response on a PersistentVolumeClaim, and serves it through an Ingress.

tests/docs/blocks_test.py fails for a guide that no call of check() names."""

import contextlib
import http.client
import os
import shutil
import subprocess
import tempfile
from pathlib import Path
from typing import Any

import emulation
import layers
import pod_exec
from api_client import Api, Object
from control import KEELSON
from waiting import retry, until

IMAGE = "images.test/first-app:latest"
BUSYBOX = "/usr/bin/busybox"
SECONDS = 600  # for an emulated arm64 guest
# Prints who the API at $1:$2 takes the pod for. BusyBox's own TLS client verifies nothing.
WHO_AM_I = r"""cd /var/run/secrets/kubernetes.io/serviceaccount
case $1 in *:*) host=[$1] verify=ip ;; [0-9]*) host=$1 verify=ip ;; *) host=$1 verify=hostname ;; esac
printf '%s\r\n' 'POST /apis/authentication.k8s.io/v1/selfsubjectreviews HTTP/1.1' "Host: $host" 'Connection: close' \
    "Authorization: Bearer $(busybox cat token)" 'Content-Type: application/json' 'Content-Length: 4' '' '{}' |
    busybox timeout 30 openssl s_client -quiet -ignore_unexpected_eof -connect "$host:$2" \
        -CAfile ca.crt -verify_return_error -verify_$verify "$1"
"""


def make_image(archive: Path, root: Path | None = None, arch: str = "amd64") -> Path:
    """With this machine's BusyBox and OpenSSL, or from a root directory that has them for `arch`."""
    with tempfile.TemporaryDirectory() as own:
        if not root:
            libraries = layers.libraries_of("/usr/bin/openssl")
            for path in BUSYBOX, "/usr/bin/openssl", *libraries:
                os.makedirs(own + os.path.dirname(path), exist_ok=True)
                shutil.copy(path, own + path)
        subprocess.run([emulation.TOP / "image/oci/mkoci", root or own, IMAGE, archive], check=True, env={**os.environ, "ARCH": arch})
    return archive


def load_image(kubeconfig: Path | str, archive: Path | None = None, binary: Path | str = KEELSON) -> None:
    api = Api(kubeconfig)
    for node in until(lambda: api.list("nodes"), seconds=SECONDS):
        retry(lambda: api.text(f"/api/v1/nodes/{node['metadata']['name']}/proxy/healthz"), SECONDS)
    with tempfile.TemporaryDirectory() as tmp:
        subprocess.run([binary, "image", "load", "--kubeconfig", kubeconfig, archive or make_image(Path(tmp, "image.tar"))],
                       check=True, capture_output=True, timeout=SECONDS)


def pod_spec(mounts: tuple[Object, ...] = (), **spec: Any) -> Object:
    command = ["httpd", "-f", "-p", "8088", "-h", "/data"] if mounts else ["sleep", "100000"]
    return {"terminationGracePeriodSeconds": 0, "securityContext": {"runAsUser": 1000, "runAsGroup": 1000, "fsGroup": 1000},
            "containers": [{"name": "app", "image": IMAGE, "imagePullPolicy": "Never", "command": [BUSYBOX, *command],
                            "env": [{"name": "PATH", "value": "/usr/bin"}], "volumeMounts": mounts,
                            "lifecycle": {"stopSignal": "SIGKILL"}}], **spec}


def call_api(api: Api, pod: str, host: str = "kubernetes.default", port: int = 443, namespace: str = "default",
             output: str = "/dev/null") -> str:
    """Waits until the API at this address recognizes the pod. Returns the pod's UID, which the response contains."""
    api.wait_condition("pod", pod, namespace=namespace, seconds=SECONDS)
    uid = str(api.get("pod", pod, namespace)["metadata"]["uid"])
    script = f"({WHO_AM_I}) 2>&1 | busybox tee {output}"
    until(lambda: pod_exec.run(api, pod, BUSYBOX, "sh", "-c", script, "sh", host, str(port), namespace=namespace),
          lambda response: uid in response, what=f"pod {pod} to reach the API at {host}:{port}")
    return uid


def _fetch(address: str, host: str) -> str:
    with contextlib.closing(http.client.HTTPConnection(address, timeout=20)) as connection:
        connection.request("GET", "/", headers={"Host": host})
        return connection.getresponse().read().decode()


def check(guide: str, kubeconfig: Path | str, ingress: str, node: str = "", load: bool = True, **claim: Any) -> None:
    """ingress: HOST[:PORT] at which the test reaches a node's port 80. node: where the pod must run.
    load: false if the node has IMAGE already. claim: more of its spec."""
    api = Api(kubeconfig)
    if load:
        load_image(kubeconfig)
    namespace = api.create({"apiVersion": "v1", "kind": "Namespace",
                            "metadata": {"generateName": f"{Path(guide).stem}-"}})["metadata"]["name"]
    until(lambda: api.get("serviceaccount", "default", namespace))
    labels, host = {"app": "first"}, f"{namespace}.test"
    path = {"path": "/", "pathType": "Prefix", "backend": {"service": {"name": "app", "port": {"number": 80}}}}
    for version, kind, spec in (
            ("v1", "PersistentVolumeClaim", {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "8Mi"}}, **claim}),
            ("v1", "Pod", pod_spec(({"name": "data", "mountPath": "/data"},), nodeSelector={"kubernetes.io/hostname": node} if node else {},
                                   volumes=[{"name": "data", "persistentVolumeClaim": {"claimName": "app"}}])),
            ("v1", "Service", {"selector": labels, "ports": [{"port": 80, "targetPort": 8088}]}),
            ("networking.k8s.io/v1", "Ingress", {"rules": [{"host": host, "http": {"paths": [path]}}]})):
        api.create({"apiVersion": version, "kind": kind, "metadata": {"name": "app", "namespace": namespace, "labels": labels}, "spec": spec})
    uid = call_api(api, "app", namespace=namespace, output="/data/index.html")
    until(lambda: _fetch(ingress, host), lambda page: uid in page, what="the Ingress to serve the volume's file")
    arguments = pod_exec.run(api, "app", BUSYBOX, "cat", "/proc/cmdline", namespace=namespace)
    assert emulation.KERNEL_ARGUMENTS.partition(" modprobe")[0] not in arguments, f"users do not have this kernel command line: {arguments}"
    api.delete("namespace", namespace)
