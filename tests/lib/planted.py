"""A configuration with a marker in each key that can hold a secret, and the search for markers in a response."""

import base64
import re
from pathlib import Path
from typing import Any

TOP = Path(__file__).resolve().parents[2]
FILE_ONLY = {"ca", "join.token", "store.etcd"}
NOWHERE = "127.0.0.1:9"  # nothing listens there in a node's namespace, so each use of a secret fails and is reported


def secret_keys() -> set[str]:
    """Those that the key table marks as secret or sensitive."""
    keys = set()
    for source in (TOP / "core/machine/config").glob("*.[ch]"):
        text = source.read_text()
        for mark in re.finditer(r"\.secret = |\.sensitive = true", text):
            keys.add(re.findall(r'\{"([^"]*)",', text[:mark.start()])[-1].split("[")[0])
    return keys


def marker(place: str, key: str) -> str:
    return re.sub(r"\W|_", "-", f"marker-{place}-{key}-end")


def configuration(place: str, *keys: str) -> dict[str, Any]:
    """With those keys, or with all but FILE_ONLY. Fails if the key table has one more."""
    def m(key: str) -> str:
        return marker(place, key)

    values: dict[str, Any] = {
        "api.audit_webhook": {"url": f"https://{NOWHERE}/events?key={m('api.audit_webhook')}", "token": m("api.audit_webhook")},
        "api.auth_webhooks": {"token": {"kubeconfig": "planted"}, "kubeconfigs": {"planted": {
            "clusters": [{"cluster": {"server": f"https://{NOWHERE}/{m('api.auth_webhooks')}"}}],
            "users": [{"user": {"token": m("api.auth_webhooks")}}]}}},
        "backup.passphrase": m("backup.passphrase"),
        "bgp.peers": [{"address": "10.92.0.1", "as": 64513, "passive": True, "password": m("bgp.peers")}],
        "encryption.previous_passphrase": m("encryption.previous_passphrase"),
        "encryption.recovery_passphrase": m("encryption.recovery_passphrase"),
        "images.credential_providers": {"helper": {
            "path": "/bin/false", "match_images": ["helped.example"], "args": [m("images.credential_providers")],
            "env": {"KEY": m("images.credential_providers")}}},
        "manifests": [{"name": "planted", "content": f"# {m('manifests')}\n{{apiVersion: v1, kind: Namespace, metadata: {{name: applied}}}}\n"}],
        "outbound": {name: f"http://user:{m('outbound')}@{NOWHERE}" for name in ("http_proxy", "https_proxy")},
        "pods.static_pods": [{"metadata": {"name": "static", "namespace": "kube-system"}, "spec": {"containers": [
            {"name": "c", "image": "absent", "imagePullPolicy": "Never", "env": [{"name": "KEY", "value": m("pods.static_pods")}]}]}}],
        "registries": [{"host": "registry.example", "username": "user", "password": m("registries")}],
        "scheduler.extenders": [{"urlPrefix": f"http://{NOWHERE}/{m('scheduler.extenders')}", "filterVerb": "filter"}],
    }
    assert set(values) == secret_keys() - FILE_ONLY, f"plant a marker in {set(values) ^ (secret_keys() - FILE_ONLY)}"
    config: dict[str, Any] = {}
    for key in keys or values:
        parent, _, name = key.rpartition(".")
        (config.setdefault(parent, {}) if parent else config)[name] = values[key]
    if "bgp" in config:
        config["bgp"]["as"] = 64512
    return config


def spellings(secret: bytes) -> list[bytes]:
    """As it is, and in base64 at each of the three offsets."""
    return [secret, *(base64.b64encode(secret[skip:][:(len(secret) - skip) // 3 * 3]) for skip in range(3))]
