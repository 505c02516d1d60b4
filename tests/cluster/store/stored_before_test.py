#!/usr/bin/env python3
"""A store of an earlier version opens unchanged. stored-1.35.tar.xz is the data directory of a control plane that
served 1.35, with an object of each kind (those of kinds.json), a CustomResourceDefinition, one of its objects and a
policy; answers.json in it is what that version answered to GET for each. Its keys open nothing else."""

import json
import os
import subprocess
import sys

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "..", "..", "lib"))
from control import Control, expect, run

# Counted, signed or written by controllers while it runs.
OURS = {"resourceVersion", "managedFields", "status", "generation"}
ANSWERS = {}


def unpack_and_start(c):
    subprocess.run(["tar", "-C", c.data, "-xJf", os.path.join(HERE, "stored-1.35.tar.xz")], check=True, timeout=30)
    if os.geteuid() == 0:
        subprocess.run(["chown", "-R", "65534:65534", c.data + "/keys", c.data + "/store"], check=True, timeout=30)
    with open(os.path.join(c.data, "answers.json")) as f:
        ANSWERS.update(json.load(f))
    # Its controller removes a request that nobody has answered for a day.
    del ANSWERS["/apis/certificates.k8s.io/v1/certificatesigningrequests/it"]
    c.start()


def missing(was, now, path=""):
    """Paths of what was there and is not, or is something else."""
    if isinstance(was, dict) and isinstance(now, dict):
        return [p for k, v in was.items() if k not in OURS for p in missing(v, now.get(k), f"{path}.{k}")]
    if isinstance(was, list) and isinstance(now, list) and len(was) == len(now):
        return [p for i, v in enumerate(was) for p in missing(v, now[i], f"{path}[{i}]")]
    return [] if was == now else [f"{path}: {was!r} is {now!r}"]


def every_object_is_as_it_was(c):
    expect(len(ANSWERS) > 55, f"only {len(ANSWERS)} objects")
    for path, was in ANSWERS.items():
        status, _, body = c.request("GET", path)
        expect(status == 200, f"{path}: {status} {body[:300]}")
        expect(not missing(was, json.loads(body)), f"{path}{missing(was, json.loads(body))}")


def every_object_can_be_written(c):
    for path in ANSWERS:
        body = json.dumps({"metadata": {"annotations": {"written": "again"}}})
        status, _, body = c.request("PATCH", path, body, content_type="application/merge-patch+json")
        expect(status == 200, f"{path}: {status} {body[:500]}")


def definitions_and_policies_act(c):
    expect("argo" in c.k("get", "boats"), "the custom resource")
    expect("too many" in c.k("patch", "boat", "argo", "--type=merge", "-p", '{"spec":{"masts":9}}', check=False), "its rule")
    expect("refused by what was stored" in c.k("create", "configmap", "refused", check=False), "the policy")


if __name__ == "__main__":
    run(Control(), [("the store of 1.35 opens", unpack_and_start), ("every object is as it was", every_object_is_as_it_was),
                    ("every object can be written", every_object_can_be_written),
                    ("definitions and policies act", definitions_and_policies_act)])
