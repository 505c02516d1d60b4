#!/usr/bin/env python3
# timeout: 400
"""The guide to service account tokens, on a node with a running pod. tests/sim/aging covers several members and
their removal. Needs root."""

import base64
import json
import os
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "docs"))
import hosts  # noqa: E402
import pages  # noqa: E402
from control import expect  # noqa: E402
from pods import apply, get, inside, kubectl, pod, thing, until, wait_event, wait_ready  # noqa: E402
from site_lan import Site, run  # noqa: E402

PAGE = "docs/operate/service-account-tokens.md"
before: dict[str, str] = {}


class Node(Site):
    shell: pages.Shell


def key_id(token: str) -> str:
    return str(json.loads(base64.urlsafe_b64decode(token.split(".")[0] + "=="))["kid"])


def accepted(h: Node, token: str) -> bool:
    review = {"apiVersion": "authentication.k8s.io/v1", "kind": "TokenReview", "spec": {"token": token}}
    return bool(h.api().create(review)["status"].get("authenticated"))


def of_pod(h: Node) -> str:
    return inside(h, "app", "cat /var/run/secrets/kubernetes.io/serviceaccount/token")


def of_secret(h: Node, name: str) -> str:
    return base64.b64decode(get(h, "secret", name).get("data", {}).get("token", "")).decode()


def issued(h: Node) -> None:
    """a pod, Secrets and a user get tokens"""
    h.found()
    h.shell = pages.Shell(h.dir)
    h.shell.env["KUBECONFIG"] = h.current_kubeconfig()
    apply(h, pod("app", nodeName="node1"))
    for name in ("ci", "frozen"):
        secret = thing("Secret", name, type="kubernetes.io/service-account-token")
        secret["metadata"]["annotations"] = {"kubernetes.io/service-account.name": "default"}
        apply(h, secret)
        before[name] = until(lambda: of_secret(h, name), bool)
    kubectl(h, "patch", "secret", "frozen", "-p", '{"immutable": true}')
    wait_ready(h, "app")
    before.update(pod=of_pod(h), user=kubectl(h, "create", "token", "default", "--duration=800000h").strip())
    expect(key_id(before["user"]) in h.shell.run(PAGE, "Service account tokens"), "the key is not in the JWKS")


def rotated(h: Node) -> None:
    """after a rotation a new key signs, and all tokens stay valid"""
    h.shell.run(PAGE, "Rotate the keys")
    expect(key_id(kubectl(h, "create", "token", "default")) != key_id(before["user"]), "the previous key signs")
    expect(all(accepted(h, token) for token in before.values()), "a token is refused")
    expect(of_secret(h, "ci") == before["ci"], "the Secret has changed")


def revoked(h: Node) -> None:
    """a revocation replaces the tokens of pods and Secrets, and ends the previous ones"""
    h.shell.run(PAGE, "Revoke all tokens", 0)
    until(lambda: accepted(h, before["user"]), lambda valid: not valid)
    expect(accepted(h, before["pod"]), "the pod's token has no grace period")
    renewed = [until(lambda: of_pod(h), lambda token: token != before["pod"]),
               until(lambda: of_secret(h, "ci"), lambda token: token not in ("", before["ci"]))]
    h.shell.run(PAGE, "Revoke all tokens", 1)
    expect(all(accepted(h, token) for token in renewed), "a new token is refused")
    expect(not any(accepted(h, token) for token in before.values()), "a previous token is accepted")
    expect(key_id(before["user"]) not in h.api().text("/openid/v1/jwks"), "the key is in the JWKS")
    wait_event(h, "frozen", "TokenNotReplaced")
    h.shell.check_all_run("tests/cluster/access/signing_keys_test.py")


hosts.enter_namespace()
sys.exit(run((lambda: Node(1, control=1), [issued, rotated, revoked])))
