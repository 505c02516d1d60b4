#!/usr/bin/env python3
"""A store of an earlier version opens unchanged. Each stored-*.tar.xz is the data directory of a control plane (one that
served Kubernetes 1.35, and each release from 0.2.0 on), with an object of each kind (those of kinds.json), a CustomResourceDefinition,
one of its objects and a policy; answers.json in it is what that version answered to GET for each. Its keys open nothing
else. To pack another release:  KEELSON=ITS_PROGRAM stored_before_test.py --write VERSION"""

import functools
import json
import os
import shutil
import subprocess
import sys

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [os.path.join(HERE, "..", "..", "lib"), os.path.join(HERE, "..", "api")]
import every_kind_test
import isolation
from control import Control, expect, run
from waiting import DEADLINE, retry
from pods import thing

# Counted, signed or written by controllers while it runs.
OURS = {"resourceVersion", "managedFields", "status", "generation"}
ANSWERS = {}
VERSIONS = ("1.35", "0.2.0", "0.3.0", "0.4.0")
# Their controllers remove them after a time.
EXPIRING = ("/certificatesigningrequests/", "/podcertificaterequests/")


def archive(version):
    return os.path.join(HERE, f"stored-{version}.tar.xz")


def write(c):
    first = json.loads(subprocess.check_output(["tar", "-xOf", archive(VERSIONS[0]), "answers.json"]))
    paths = [path for path in first if path.endswith(("/boats.example.org", "/argo", "/rich"))]
    c.start()
    for o in map(first.get, paths):
        c.api.create(thing(o["kind"], o["metadata"]["name"], o["apiVersion"], spec=o["spec"]))
    rule = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["configmaps"]}
    validation = {"expression": "object.metadata.name != 'refused'", "message": "refused by what was stored"}
    for kind, spec in (("Policy", {"matchConstraints": {"resourceRules": [rule]}, "validations": [validation]}),
                       ("PolicyBinding", {"policyName": "stored", "validationActions": ["Deny"]})):
        c.api.create(thing("ValidatingAdmission" + kind, "stored", "admissionregistration.k8s.io/v1", spec=spec))
    for kind in (every_kind_test.find(name)(c) for name in every_kind_test.SAMPLES):
        if c.request("GET", kind.one())[0] == 404:  # some resources share their objects
            retry(lambda: c.api.create(kind.object))
        paths.append(kind.one())
    c.stop()
    c.start()
    with open(os.path.join(c.data, "answers.json"), "w") as f:
        json.dump({path: c.api.call("GET", path) for path in paths}, f)
    c.stop()
    subprocess.run(["tar", "-C", c.data, "--exclude=*spare*", "-cJf", archive(sys.argv[2]), "answers.json", "keys", "store"], check=True)


def unpack_and_start(version, c):
    c.stop()
    ANSWERS.clear()
    for name in ("keys", "store"):
        shutil.rmtree(os.path.join(c.data, name), ignore_errors=True)
    subprocess.run(["tar", "-C", c.data, "-xJf", archive(version)], check=True, timeout=DEADLINE)
    if os.geteuid() == 0:
        subprocess.run(["chown", "-R", "65534:65534", c.data + "/keys", c.data + "/store"], check=True, timeout=DEADLINE)
    with open(os.path.join(c.data, "answers.json")) as f:
        ANSWERS.update({path: o for path, o in json.load(f).items() if not any(part in path for part in EXPIRING)})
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
        if was.get("apiVersion") == "events.k8s.io/v1":  # unlike the core group, it omits these when they are empty
            was = {**was, **{k: was.get(k) or None for k in ("reportingController", "reportingInstance")}}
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
    isolation.leave_network()  # the objects name addresses
    run(Control(), [("write", write)] if sys.argv[1:2] == ["--write"] else [
        (f"{version}: {name}", step) for version in VERSIONS for name, step in (
            ("the store opens", functools.partial(unpack_and_start, version)), ("every object is as it was", every_object_is_as_it_was),
            ("every object can be written", every_object_can_be_written), ("definitions and policies act", definitions_and_policies_act))])
