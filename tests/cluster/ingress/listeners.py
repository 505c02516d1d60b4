"""A node whose CA is a company's intermediate, and whose ingress has a certificate of each key type."""

import base64
import json
import pathlib
import ssl
import subprocess

from bed import NODE, Bed, becomes, connect
from waiting import DEADLINE

KEYS = {"p256": "ec -pkeyopt ec_paramgen_curve:P-256", "p384": "ec -pkeyopt ec_paramgen_curve:P-384",
        "rsa": "rsa:2048", "ed25519": "ed25519"}
API, KUBELET, INGRESS = 6443, 10250, 443


def issue(c: Bed, name: str, key: str, *extensions: str, by: str = "") -> None:
    """Writes NAME.crt and NAME.key."""
    words = f"openssl req -x509 -nodes -newkey {KEYS[key]} -keyout {name}.key -out {name}.crt -subj /O=corp/CN={name}".split()
    words += ["-CA", f"{by}.crt", "-CAkey", f"{by}.key"] if by else []
    subprocess.run(words + [f"-addext={e}" for e in extensions], cwd=c.data, check=True, capture_output=True)


def read(c: Bed, *names: str) -> str:
    return "".join(pathlib.Path(c.data, name).read_text() for name in names)


class CompanyBed(Bed):
    def __init__(self) -> None:
        super().__init__()
        issue(self, "root", "rsa", "keyUsage=keyCertSign")
        issue(self, "cluster", "p256", "keyUsage=keyCertSign", "subjectKeyIdentifier=0123456789abcdef", by="root")
        config = pathlib.Path(self.data, "keelson.yaml")
        config.write_text(f"ca:\n  cert: {json.dumps(read(self, 'cluster.crt'))}\n  key: {json.dumps(read(self, 'cluster.key'))}\n")
        self.options = ("--config", str(config))

    def tls(self) -> ssl.SSLContext:
        context: ssl.SSLContext = super().tls()
        context.load_verify_locations(f"{self.data}/root.crt")
        return context


def the_ingress_serves_each_key_type(c: Bed) -> None:
    issue(c, "web", "p384", "keyUsage=keyCertSign", "nameConstraints=critical,permitted;DNS:corp.test", by="root")
    for key in KEYS:
        host = f"{key}.corp.test"
        issue(c, host, key, "basicConstraints=CA:FALSE", f"subjectAltName=DNS:{host}", by="web")
        files = {"tls.crt": read(c, f"{host}.crt", "web.crt"), "tls.key": read(c, f"{host}.key")}
        c.put("Secret", key, type="kubernetes.io/tls", data={k: base64.b64encode(v.encode()).decode() for k, v in files.items()})
        c.ingress(host, tls=[{"hosts": [host], "secretName": key}])
    for key in KEYS:
        becomes(lambda: connect(f"{key}.corp.test", INGRESS, f"{c.data}/root.crt").close(), None)


def s_client(port: int, host: str, *words: str, request: str = "") -> str:
    done = subprocess.run(["openssl", "s_client", "-connect", f"{NODE}:{port}", "-servername", host, *words],
                          input=request, text=True, errors="replace", capture_output=True, timeout=DEADLINE)
    return done.stdout + done.stderr
