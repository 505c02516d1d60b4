#!/usr/bin/env python3
"""Upstream's kube-scheduler as a second scheduler, with the bindings of upstream's guide "Configure Multiple
Schedulers", in a cluster that the last release has created."""

import json
import os
import shutil
import subprocess
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "lib"))
import released_build  # noqa: E402
import upstream_worker  # noqa: E402
from api_client import Object  # noqa: E402
from control import TOP, Control, expect, link_binary, run  # noqa: E402
from pods import same, thing  # noqa: E402
from steps import Skip  # noqa: E402
from waiting import DEADLINE, until  # noqa: E402

SCHEDULER = Path(TOP, "build/tools/kubernetes/bin/kube-scheduler")
RBAC = "rbac.authorization.k8s.io"
ADMISSION = "admissionregistration.k8s.io/v1"
NAME = "my-scheduler"
CHANGED_ROLES = (("clusterrole", "system:kube-scheduler", "devicetaintrules"), ("clusterrole", "system:node", "clustertrustbundles"),
                 ("clusterrole", "system:aggregate-to-view", "events.k8s.io"), ("clusterrole", "system:aggregate-to-edit", "events.k8s.io"),
                 ("role", "system::leader-locking-kube-scheduler", "leases"),
                 ("role", "system::leader-locking-kube-controller-manager", "leases"),
                 ("rolebinding", "system::leader-locking-kube-controller-manager", "leader-election-controller"))


def in_system(kind: str, name: str, version: str = "v1", **fields: object) -> Object:
    return {**thing(kind, name, version, **fields), "metadata": {"name": name, "namespace": "kube-system"}}


def the_last_release_starts(c: Control) -> None:
    os.remove(c.binary)
    shutil.copy(released_build.last_release_build() / "keelson", c.binary)
    c.start()


def an_upgrade_extends_the_roles_despite_a_policy(c: Control) -> None:
    rule = {"apiGroups": [RBAC], "apiVersions": ["*"], "operations": ["UPDATE"], "resources": ["*"]}
    c.api.create(thing("ValidatingAdmissionPolicy", "frozen", ADMISSION, spec={
        "matchConstraints": {"resourceRules": [rule]}, "validations": [{"expression": "false"}]}))
    c.api.create(thing("ValidatingAdmissionPolicyBinding", "frozen", ADMISSION, spec={"policyName": "frozen", "validationActions": ["Deny"]}))
    c.stop()
    os.remove(c.binary)
    link_binary(c.binary)
    c.start()
    for resource, name, added in CHANGED_ROLES:
        until(lambda: json.dumps(c.api.get(resource, name, "kube-system")), lambda role: added in role)
    c.api.delete("validatingadmissionpolicybinding", "frozen")
    until(lambda: json.dumps(c.api.get("clusterrole", "view")), lambda role: "events.k8s.io" in role)


def configure(c: Control) -> Path:
    """The guide edits system:kube-scheduler for the Lease. The role for leader election does without that."""
    subjects = [{"kind": "ServiceAccount", "name": NAME, "namespace": "kube-system"}]
    c.api.create(in_system("ServiceAccount", NAME))
    for make, kind, role in ((thing, "ClusterRole", "system:kube-scheduler"), (thing, "ClusterRole", "system:volume-scheduler"),
                             (in_system, "Role", "extension-apiserver-authentication-reader"),
                             (in_system, "Role", "system::leader-locking-kube-scheduler")):
        c.api.create(make(kind + "Binding", f"{NAME}:{role}", RBAC + "/v1", subjects=subjects,
                          roleRef={"apiGroup": RBAC, "kind": kind, "name": role}))
    kubeconfig, config = Path(c.data, "scheduler.kubeconfig"), Path(c.data, "scheduler.json")
    kubeconfig.write_text(json.dumps({
        "apiVersion": "v1", "kind": "Config", "current-context": "it",
        "clusters": [{"name": "it", "cluster": {"server": f"https://127.0.0.1:{c.port}", "certificate-authority": c.certificates()[2]}}],
        "users": [{"name": "it", "user": {"token": c.api.token(NAME, "kube-system")}}],
        "contexts": [{"name": "it", "context": {"cluster": "it", "user": "it"}}]}))
    config.write_text(json.dumps({
        "apiVersion": "kubescheduler.config.k8s.io/v1", "kind": "KubeSchedulerConfiguration", "profiles": [{"schedulerName": NAME}],
        "clientConnection": {"kubeconfig": str(kubeconfig)},
        "leaderElection": {"leaderElect": True, "resourceNamespace": "kube-system", "resourceName": NAME}}))
    return config


def add_workload(c: Control) -> None:
    claim = {"storageClassName": "late", "accessModes": ["ReadWriteOnce"]}
    c.api.create(thing("Node", "a", status={"allocatable": {"cpu": "1", "memory": "1Gi", "pods": "10"}}))
    c.api.create(thing("StorageClass", "late", "storage.k8s.io/v1", provisioner="kubernetes.io/no-provisioner",
                       volumeBindingMode="WaitForFirstConsumer"))
    c.api.create(thing("PersistentVolume", "disk", spec={**claim, "capacity": {"storage": "1Gi"}, "hostPath": {"path": "/disk"}}))
    c.api.create(thing("PersistentVolumeClaim", "data", spec={**claim, "resources": {"requests": {"storage": "1Gi"}}}))
    c.api.create(thing("Pod", "p", spec={
        "schedulerName": NAME, "tolerations": [{"operator": "Exists"}], "containers": [{"name": "c", "image": "i"}],
        "volumes": [{"name": "v", "persistentVolumeClaim": {"claimName": "data"}}]}))


def it_leads_and_binds_a_pod_and_its_volume(c: Control) -> None:
    def lease() -> Object:
        return dict((c.api.find("lease", NAME, "kube-system") or {}).get("spec", {}))

    log = Path(c.data, "scheduler.log")
    with log.open("w") as out:
        scheduler = subprocess.Popen([SCHEDULER, "--config", configure(c), "--secure-port=0"], stdout=out, stderr=out)
    try:
        first = until(lease)
        until(lease, lambda now: now["renewTime"] != first["renewTime"])
        add_workload(c)
        until(lambda: c.api.get("pod", "p")["spec"].get("nodeName"))
        same(c.api.get("persistentvolumeclaim", "data")["spec"]["volumeName"], "disk")
        until(lambda: [e for e in c.api.list("events") if (e["reason"], e.get("reportingComponent")) == ("Scheduled", NAME)])
    finally:
        scheduler.terminate()
        scheduler.wait(DEADLINE)
        print(log.read_text()[-3000:])
    expect("forbidden" not in log.read_text(), "a request of the scheduler was forbidden")


if __name__ == "__main__":
    try:
        upstream_worker.find_programs()
    except Skip as why:
        print(f"ok a second scheduler # SKIP {why}")
        sys.exit(0)
    STEPS = the_last_release_starts, an_upgrade_extends_the_roles_despite_a_policy, it_leads_and_binds_a_pod_and_its_volume
    run(Control(), [(step.__name__.replace("_", " "), step) for step in STEPS])
