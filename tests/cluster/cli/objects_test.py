#!/usr/bin/env python3
"""docs/recover/deleted.md on a node with local volumes: deleted objects and namespaces come back. Needs root."""

import json
import os
import pty
import subprocess
import sys
from pathlib import Path
from typing import Any

sys.path[:0] = [str(Path(__file__).resolve().parents[2] / name) for name in ("lib", "docs")]
import host_node  # noqa: E402
import pages  # noqa: E402
import pod_exec  # noqa: E402
from control import Control, expect, run  # noqa: E402
from pods import Object, pod, same  # noqa: E402
from waiting import DEADLINE, retry, until  # noqa: E402

PAGE = "docs/recover/deleted.md"
PASSPHRASE = "a passphrase for tests"
MACHINE, RBAC = "machine.keelson.dev/v1alpha1", "rbac.authorization.k8s.io/v1"
SLEEP = "trap exit TERM; sleep 10000 & wait"


class Node(host_node.HostNode):
    def __init__(self) -> None:
        super().__init__()
        self.config = Path(self.data, "keelson.yaml")
        self.config.write_text(f"backup: {{passphrase: {PASSPHRASE}}}\n")
        self.options = ("--config", str(self.config))
        self.shell = pages.Shell(self.data)
        self.shell.env["KUBECONFIG"] = self.data + "/admin.kubeconfig"

    def keelson(self, arguments: str, status: int = 0) -> str:
        output = self.shell.script(f"keelson {arguments} && echo 0 || echo $?")
        expect(int(output.split()[-1]) == status, f"{arguments}: {output}")
        return output

    def restore(self, arguments: str, status: int = 0) -> str:
        return self.keelson("objects restore --file cluster.backup " + arguments, status)

    def shop(self, resource: str, name: str) -> Object:
        return self.api.get(resource, name, "shop")


def has(output: str, *texts: str) -> None:
    for text in texts:
        expect(text in " ".join(output.split()), f"no {text!r} in {output}")


def item(kind: str, name: str, version: str = "v1", namespace: str = "shop", meta: Object | None = None, **fields: Any) -> Object:
    return {"apiVersion": version, "kind": kind, "metadata": {"name": name, "namespace": namespace, **(meta or {})}, **fields}


def template(name: str, script: str = SLEEP, container: Object | None = None, **spec: Any) -> Object:
    return {"metadata": {"labels": {"app": name}}, "spec": pod(name, script, container=container, nodeName="", **spec)["spec"]}


def web(revision: str, replicas: int = 1) -> Object:
    env = {"env": [{"name": "REVISION", "value": revision}], "envFrom": [{"secretRef": {"name": "web"}}]}
    return item("Deployment", "web", "apps/v1", spec={"replicas": replicas, "selector": {"matchLabels": {"app": "web"}},
                                                      "template": template("web", container=env)})


def database(namespace: str, storage_class: str) -> Object:
    claim = {"metadata": {"name": "data"},
             "spec": {"storageClassName": storage_class, "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "8Mi"}}}}
    return item("StatefulSet", "db", "apps/v1", namespace, spec={
        "selector": {"matchLabels": {"app": "db"}}, "volumeClaimTemplates": [claim],
        "template": template("db", container={"volumeMounts": [{"name": "data", "mountPath": "/v"}]})})


def widgets(*versions: str) -> Object:
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    return item("CustomResourceDefinition", "widgets.example.test", "apiextensions.k8s.io/v1", "", spec={
        "group": "example.test", "scope": "Namespaced", "names": {"plural": "widgets", "kind": "Widget"},
        "versions": [{"name": v, "served": True, "storage": v == versions[0], "schema": schema} for v in versions]})


def inside(c: Node, name: str, script: str, namespace: str = "shop") -> str:
    c.api.wait_condition("pod", name, namespace=namespace)
    return pod_exec.run(c.api, name, "sh", "-c", script, namespace=namespace)


def web_runs(c: Node) -> None:
    def check() -> None:
        pods = c.api.list("pods", "shop", labelSelector="app=web")
        same(len(pods), 1)
        same(pod_exec.run(c.api, pods[0]["metadata"]["name"], "sh", "-c", "echo $WORD $REVISION", namespace="shop"), "sesame 2\n")
        same({(s["metadata"]["ownerReferences"][0]["uid"], s["metadata"]["annotations"]["deployment.kubernetes.io/revision"])
              for s in c.api.list("replicasets", "shop")}, {(c.shop("deployment", "web")["metadata"]["uid"], r) for r in "12"})
    retry(check)


def password_belongs_to_the_widget(c: Node) -> None:
    meta = c.shop("secret", "password")["metadata"]
    same([owner["uid"] for owner in meta["ownerReferences"]], [c.shop("widget", "w")["metadata"]["uid"]])
    expect("keelson-restore" not in str(meta), meta)


def a_backup_is_listed(c: Node) -> None:
    c.start()
    c.load_images()
    c.api.apply(widgets("v1"), *(item("Namespace", name, namespace="") for name in ("shop", "scratch")),
                item("StorageClass", "retained", "storage.k8s.io/v1", "", provisioner="machine.keelson.dev/local",
                     reclaimPolicy="Retain", volumeBindingMode="WaitForFirstConsumer"))
    c.api.wait_condition("crd", "widgets.example.test", "Established")
    widget = c.api.create(item("Widget", "w", "example.test/v1", spec={"size": 3}))
    owner = {"apiVersion": "example.test/v1", "kind": "Widget", "name": "w", "uid": widget["metadata"]["uid"], "controller": True}
    c.api.apply(
        item("ServiceAccount", "default", imagePullSecrets=[{"name": "registry"}]), item("Secret", "web", stringData={"WORD": "sesame"}),
        item("Secret", "password", meta={"ownerReferences": [owner]}, stringData={"password": "generated"}),
        item("Secret", "token", meta={"annotations": {"kubernetes.io/service-account.name": "default"}}, type="kubernetes.io/service-account-token"),
        item("Service", "web", spec={"type": "NodePort", "selector": {"app": "web"}, "ports": [{"port": 80}]}),
        item("Service", "taken", spec={"type": "NodePort", "clusterIP": "10.96.0.99", "ports": [{"port": 80, "nodePort": 30072}]}),
        item("HTTPRoute", "web", "gateway.networking.k8s.io/v1", spec={}), item("Lease", "leader", "coordination.k8s.io/v1"),
        item("HorizontalPodAutoscaler", "idle", "autoscaling/v1", spec={"maxReplicas": 2, "targetCPUUtilizationPercentage": 40,
                                                                        "scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": "idle"}}),
        *(item("Job", name, "batch/v1", spec={"template": template(name, script, restartPolicy="Never")})
          for name, script in (("finished", "true"), ("running", SLEEP))),
        {**pod("bare", SLEEP, nodeName=""), "metadata": {"name": "bare", "namespace": "shop"}},
        web("1"), database("shop", "retained"), database("scratch", "local"))
    until(lambda: c.api.list("replicasets", "shop"))
    c.api.apply(web("2"))
    web_runs(c)
    for namespace in ("shop", "scratch"):
        inside(c, "db-0", "echo rows >/v/table", namespace)
    c.api.wait_condition("job", "finished", "Complete", namespace="shop")
    c.api.apply(item("ResourceQuota", "quota", spec={"hard": {"secrets": "20", "count/widgets.example.test": "5"}}))
    c.api.create(item("Backup", "nightly", MACHINE, "", spec={"plain": True}))
    until(lambda: c.api.get("backups", "nightly")["status"]["phase"] == "Ready")
    c.keelson("backup --plain cluster.backup")
    output = c.shell.run(PAGE, "See what a backup holds")
    has(output, "shop deployments.apps/web", "shop widgets.example.test/w", "is intact")
    expect("scratch" not in output and "events" not in output, output)
    has(c.keelson("objects list --from nightly"), "- namespaces/scratch", "scratch statefulsets.apps/db")


def a_bad_backup_changes_nothing(c: Node) -> None:
    c.api.delete("secret", "web", namespace="shop")
    c.shell.script("head -c -30 cluster.backup >cut.backup; echo another passphrase >wrong")
    c.keelson("backup encrypted.backup")
    other = Control()
    try:
        other.start()
        other.api.apply(item("Namespace", "shop", namespace=""), item("Secret", "web"), item("ConfigMap", "foreign"))
        c.keelson(f"backup --plain other.backup --kubeconfig {other.data}/admin.kubeconfig")
    finally:
        other.down()
    for arguments, message in (("--file cut.backup", "corrupt or incomplete"), (f"--file {c.config}", "not a backup"),
                               ("--file encrypted.backup", "give --config or --passphrase-file"),
                               ("--file encrypted.backup --passphrase-file wrong", "different passphrase"),
                               ("--file other.backup", "another cluster"), ("--file other.backup --as nobody", "another cluster"),
                               ("--from missing", "not found"), ("--file cluster.backup secret/web secret/typo", "has no secret/typo")):
        has(c.keelson("objects restore -n shop " + arguments, 1), message)
    same(c.api.find("secret", "web", "shop"), None)
    has(c.keelson("objects restore -n shop --file other.backup --other-cluster cm/foreign"), "created configmaps/foreign")


def the_passphrase_comes_from_a_file_or_the_terminal(c: Node) -> None:
    has(c.keelson(f"objects list --file encrypted.backup --config {c.config}"), "secrets/password")
    listed = json.loads(c.shell.script(f"keelson objects ls --file encrypted.backup --config {c.config} -nshop -o json 2>/dev/null"))["items"]
    assert {"group": "", "resource": "secrets", "namespace": "shop", "name": "password"} in listed, listed
    has(c.keelson(f"objects list --file encrypted.backup --passphrase-file - <<<'{PASSPHRASE}'"), "secrets/password")
    has(c.keelson(f"objects list --file encrypted.backup --passphrase-file - <<<'\ufeff{PASSPHRASE} '"), "secrets/password")
    for typed, status in ((PASSPHRASE + "\n", 0), ("half\x03", 1)):
        terminal, device = pty.openpty()
        with subprocess.Popen([c.binary, "objects", "list", "--file", "encrypted.backup", "-n", "shop"], cwd=c.shell.dir,
                              stdin=device, stderr=device, stdout=subprocess.DEVNULL) as process:
            while not os.read(terminal, 100).endswith(b": "):
                pass
            os.write(terminal, typed.encode())
            same(process.wait(DEADLINE), status)
        os.write(terminal, b"echoed\n")
        shown = b""
        while b"echoed" not in shown:
            shown += os.read(terminal, 1000)
        expect(typed[:4].encode() not in shown, shown)
        os.close(terminal)
        os.close(device)


def a_deployment_and_its_secret_come_back(c: Node) -> None:
    c.api.delete("deployment", "web", namespace="shop", propagationPolicy="Foreground")
    has(c.shell.run(PAGE, "Restore single objects"), "created secrets/web", "created deployments.apps/web")
    web_runs(c)
    for replicas in (2, 1):  # without force, so another manager of the field would be a conflict
        c.api.call("PATCH", "/apis/apps/v1/namespaces/shop/deployments/web", web("2", replicas), "apply-patch+yaml")


def existing_objects_are_replaced_only_on_request(c: Node) -> None:
    c.api.patch("secret", "web", {"stringData": {"WORD": "changed"}}, "shop")
    changed = c.shop("secret", "web")
    output = c.restore("-n shop")
    has(output, "exists secrets/web: it differs", "0 created, 0 replaced")
    same(output.count("differs"), 1)
    has(c.restore("-n shop secret/web --overwrite --dry-run"), "replaced secrets/web (dry run)")
    same(c.shop("secret", "web"), changed)
    has(c.restore("-n shop --overwrite"), "replaced secrets/web", "1 replaced")
    same((c.shop("secret", "web")["data"], c.shop("secret", "web")["metadata"]["uid"]), ({"WORD": "c2VzYW1l"}, changed["metadata"]["uid"]))


def the_callers_rights_apply_and_a_second_run_finishes(c: Node) -> None:
    c.api.apply(item("RoleBinding", "dev", RBAC, subjects=[{"kind": "User", "name": "dev"}], roleRef={"kind": "ClusterRole", "name": "edit"}),
                item("Role", "widgets", RBAC, rules=[{"apiGroups": ["example.test"], "resources": ["widgets"], "verbs": ["get"]}]),
                item("RoleBinding", "widgets", RBAC, subjects=[{"kind": "User", "name": "dev"}], roleRef={"kind": "Role", "name": "widgets"}))
    c.api.delete("widget", "w", namespace="shop", propagationPolicy="Foreground")
    until(lambda: not c.api.find("secret", "password", "shop"))
    has(c.restore("-n shop widget/w --as dev --dry-run", 1), 'User "dev" cannot create resource "widgets"')
    has(c.restore("-n shop widget/w --as dev", 1), "created secrets/password", "failed widgets.example.test/w")
    has(c.restore("-n shop widget/w"), "exists secrets/password", "created widgets.example.test/w")
    password_belongs_to_the_widget(c)
    has(c.restore("backups/nightly", 1), "would act on the machines")
    has(c.restore("-n shop job/finished", 1), "would run again")


def a_namespace_comes_back_with_its_retained_volume(c: Node) -> None:
    addresses = c.shop("service", "web")["spec"]
    old_token = c.shop("secret", "token")["data"]["token"]
    volume = c.shop("pvc", "data-db-0")["spec"]["volumeName"]
    c.api.delete("namespace", "shop", "scratch")
    c.api.delete("crd", "widgets.example.test")
    c.api.apply(item("Service", "thief", namespace="default",
                     spec={"type": "NodePort", "clusterIP": "10.96.0.99", "ports": [{"port": 80, "nodePort": 30072}]}))
    released = until(lambda: c.api.get("pv", volume), lambda v: v["status"]["phase"] == "Released")
    has(c.restore("-n shop --dry-run"), "created namespaces/shop (dry run)", "created statefulsets.apps/db (dry run): not validated")
    same((c.api.find("namespace", "shop"), c.api.find("crd", "widgets.example.test"), c.api.get("pv", volume)), (None, None, released))
    output = c.shell.run(PAGE, "Restore a namespace")
    has(output, f"reserved persistentvolumes/{volume} created", "skipped jobs.batch/finished", "skipped leases", "skipped pods/db-0",
        "services/taken: its cluster IP was not available, so it has a new one; a node port was not available")
    same(inside(c, "db-0", "cat /v/table"), "rows\n")
    same(c.api.get("pv", volume)["spec"]["claimRef"]["uid"], c.shop("pvc", "data-db-0")["metadata"]["uid"])
    web_runs(c)
    password_belongs_to_the_widget(c)
    c.api.wait_condition("pod", "bare", namespace="shop")
    same(c.shop("service", "web")["spec"], addresses)
    same(c.shop("serviceaccount", "default")["imagePullSecrets"], [{"name": "registry"}])
    same(c.shop("hpa", "idle")["spec"]["metrics"][0]["resource"]["target"]["averageUtilization"], 40)
    same([(j["metadata"]["name"], j["spec"]["suspend"]) for j in c.api.list("jobs", "shop")], [("running", True)])
    until(lambda: c.shop("secret", "token")["data"]["token"] != old_token)
    c.shop("httproute", "web")
    c.shell.check_all_run("tests/cluster/cli/objects_test.py")


def a_killed_restore_is_finished_with_a_deleted_volume_and_a_newer_crd(c: Node) -> None:
    volume = c.shop("pvc", "data-db-0")["spec"]["volumeName"]
    c.api.delete("namespace", "shop")
    c.api.delete("pv", volume)
    c.api.delete("crd", "widgets.example.test")
    c.api.apply(widgets("v2"))
    c.api.close()
    for last in ("secrets/password", "persistentvolumes/", "replicasets"):
        with subprocess.Popen([c.binary, "objects", "restore", "--file", "cluster.backup", "-n", "shop"], cwd=c.shell.dir,
                              env=c.shell.env, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True) as process:
            any(last in line for line in process.stdout or ())
            process.kill()
    c.restore("-n shop")
    same(inside(c, "db-0", "cat /v/table"), "rows\n")
    web_runs(c)
    password_belongs_to_the_widget(c)
    same((c.shop("widget", "w")["apiVersion"], c.shop("widget", "w")["spec"]), ("example.test/v2", {"size": 3}))


def a_claim_that_was_replaced_is_reported(c: Node) -> None:
    def scale(replicas: int) -> None:
        c.api.patch("statefulset", "db", {"spec": {"replicas": replicas}}, "shop")
    scale(0)
    c.api.delete("pvc", "data-db-0", namespace="shop")
    scale(1)
    same(inside(c, "db-0", "ls /v"), "")
    has(c.restore("-n shop sts/db", 1), "failed persistentvolumeclaims/data-db-0: it exists, but not with its volume")
    scale(0)
    c.api.delete("pvc", "data-db-0", namespace="shop")
    c.restore("-n shop sts/db")
    scale(1)
    same(inside(c, "db-0", "cat /v/table"), "rows\n")


def a_volume_that_is_gone_is_not_replaced_unasked(c: Node) -> None:
    has(c.restore("-n scratch --dry-run"), "its node has kept the data")
    c.keelson("volume purge data-db-0 -n scratch -y")
    has(c.restore("-n scratch", 1), "is gone", "failed statefulsets.apps/db: it needs persistentvolumeclaims/data-db-0")
    same(c.api.list("pvc", "scratch") + c.api.list("statefulsets", "scratch"), [])
    has(c.restore("-n scratch --empty-volumes"), "created persistentvolumeclaims/data-db-0: WITHOUT ITS DATA")
    same(inside(c, "db-0", "ls /v", "scratch"), "")


def overwriting_erases_no_volume(c: Node) -> None:
    for policy in ("Retain", "Delete"):
        c.api.patch("statefulset", "db", {"spec": {"persistentVolumeClaimRetentionPolicy": {"whenScaled": policy}}}, "scratch")
        c.keelson(f"backup --plain {policy}.backup")
    c.api.patch("statefulset", "db", {"spec": {"replicas": 2}}, "scratch")
    until(lambda: c.api.find("pod", "db-1", "scratch"))
    command = "objects restore -n scratch statefulset/db --overwrite --file "
    has(c.keelson(command + "Retain.backup --dry-run"), "it has fewer replicas, so pods stop")
    has(c.keelson(command + "Delete.backup", 1), "erase the volumes of pod db-1")
    same(c.api.get("statefulset", "db", "scratch")["spec"]["replicas"], 2)


def the_ca_is_not_overwritten(c: Node) -> None:
    has(c.restore("-n kube-public configmap/cluster-info --overwrite", 1), "the cluster generates it")


def memory_does_not_grow_with_the_backup(c: Node) -> None:
    """The backup has 23 MiB, and the shipped program maps 16 MiB for the smallest one. The sanitizers reserve far more."""
    c.api.apply(item("Namespace", "large", namespace=""),
                *(item("ConfigMap", f"c{i}", namespace="large", data={"a": os.urandom(100_000).hex()}) for i in range(120)))
    c.api.create(item("Backup", "large", MACHINE, "", spec={"plain": True}))
    until(lambda: c.api.get("backups", "large")["status"]["phase"] == "Ready")
    wanted = c.api.get("configmap", "c99", "large")["data"]
    c.api.delete("configmap", "c99", namespace="large")
    output = c.shell.script(f"prlimit --data={24 << 20} {pages.BUILD}/keelson objects restore --from large -n large")
    has(output, "1 created")
    expect("differs" not in output and c.api.get("configmap", "c99", "large")["data"] == wanted, output)


if __name__ == "__main__":
    host_node.enter_namespace()
    run(Node(), [(step.__name__.replace("_", " "), step) for step in (
        a_backup_is_listed, a_bad_backup_changes_nothing, the_passphrase_comes_from_a_file_or_the_terminal,
        a_deployment_and_its_secret_come_back, existing_objects_are_replaced_only_on_request,
        the_callers_rights_apply_and_a_second_run_finishes, a_namespace_comes_back_with_its_retained_volume,
        a_killed_restore_is_finished_with_a_deleted_volume_and_a_newer_crd, a_claim_that_was_replaced_is_reported,
        a_volume_that_is_gone_is_not_replaced_unasked, overwriting_erases_no_volume, the_ca_is_not_overwritten,
        memory_does_not_grow_with_the_backup)])
