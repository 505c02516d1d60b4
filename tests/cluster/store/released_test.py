#!/usr/bin/env python3
"""What a released version wrote is opened by this one. released-*.tar.xz is the data directory of a whole node
(on the appliance, the content of its state partition) as a power cut leaves it: keys, a store with snapshot and log, an
image, a running pod with its volume and log, a stored backup. Beside it lie a sealed and a plain backup. From 0.2.0
on, the node has a NodeConfiguration, usage history, and secret files that its TPM (swtpm, also packed) seals. From 0.3.0
on, it has a recovery passphrase, backups are compressed, and two more are stored under the node's keys. From 0.4.0
on, it has a front proxy CA, a local volume and a deleted one, and a restic repository with the volume's earlier files.
Its keys open nothing else. To pack another release:  KEELSON=ITS_PROGRAM released_test.py --write FILE.tar.xz"""

import atexit
import base64
import contextlib
import glob
import hashlib
import io
import json
import os
import shutil
import subprocess
import sys
import tarfile
import time
import uuid
from pathlib import Path
from typing import Any, Callable

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "..", "..", "lib"))
import host_node
import stolen_disk
from backup import Backup
from control import Control, expect, run
from host_node import HostNode
from released_volumes import Volumes
from waiting import DEADLINE, retry, until

BACKUPS = "/apis/machine.keelson.dev/v1alpha1/backups"
CONFIG = "name: released\nbackup: {passphrase: a passphrase for tests}\n"
RECOVERY = "encryption: {recovery_passphrase: another passphrase for tests}\n"
ENCRYPTED_BACKUPS = {"under-disk-key": {"plain": True}, "at-rest": {"plain": True, "encryptAtRest": True}}
MARKS = ("in-snapshot", "in-log")
MAX_PODS = 77
# PersistentVolumes and Backups name absolute paths, so the test's directory is mounted here.
PLACE = "/var/local"
REPOSITORIES = PLACE + "/repositories"
# The image holds one text; the program is the host's.
POD = """
apiVersion: v1
kind: Pod
metadata: {name: kept}
spec:
  terminationGracePeriodSeconds: 1
  containers:
  - name: main
    image: example.test/word:1
    imagePullPolicy: Never
    command: [/busybox, sh, -c, "/busybox cat /word >>/data/starts; /busybox cat /data/starts; exec /busybox sleep 600"]
    volumeMounts: [{name: program, mountPath: /busybox, readOnly: true}, {name: data, mountPath: /data}]
  volumes: [{name: program, hostPath: {path: /bin/busybox}}, {name: data, emptyDir: {}}]
"""
cleanup = contextlib.ExitStack()


class Node(HostNode):
    release = ""

    def __init__(self) -> None:
        super().__init__()
        subprocess.run(["mount", "--bind", self.data, PLACE], check=True)  # in the test's own namespace
        atexit.register(subprocess.check_call, ["umount", "-l", PLACE])
        self.data = PLACE


def tar_of(files: dict[str, bytes]) -> bytes:
    out = io.BytesIO()
    with tarfile.open(fileobj=out, mode="w") as tar:
        for name, data in files.items():
            info = tarfile.TarInfo(name)
            info.size = len(data)
            tar.addfile(info, io.BytesIO(data))
    return out.getvalue()


def load_image(c: HostNode) -> None:
    layer = tar_of({"word": b"word\n"})
    config = {"architecture": "amd64", "os": "linux", "config": {},
              "rootfs": {"type": "layers", "diff_ids": ["sha256:" + hashlib.sha256(layer).hexdigest()]}}
    manifest = [{"Config": "config.json", "RepoTags": ["example.test/word:1"], "Layers": ["layer.tar"]}]
    archive = Path(c.data, "image.tar")
    archive.write_bytes(tar_of({"layer.tar": layer, "config.json": json.dumps(config).encode(),
                                "manifest.json": json.dumps(manifest).encode()}))
    subprocess.run([c.binary, "image", "load", "--kubeconfig", c.data + "/admin.kubeconfig", archive], check=True)


def create(c: Control, kind: str, name: str, **fields: Any) -> None:
    c.api.create({"apiVersion": "machine.keelson.dev/v1alpha1", "kind": kind, "metadata": {"name": name}, **fields})


def fetch(c: Control, path: str) -> bytes:
    status, _, body = c.request("GET", f"{BACKUPS}/{path}")
    expect(status == 200, f"{path}: {status} {body[:300]}")
    return body


def says(c: Control, text: str, **query: str) -> None:
    until(lambda: c.api.logs("kept", **query), lambda said: said == text)


def configure(c: HostNode, tpm: bool) -> None:
    """The TPM is the packed one, if there is one."""
    c.options = ("--config", c.data + "/keelson.yaml")
    if tpm:
        chip = stolen_disk.Tpm(c.data + "/tpm")
        cleanup.callback(chip.stop)
        if os.path.exists(c.data + "/tpm-state"):
            chip.stop()
            shutil.copytree(c.data + "/tpm-state", chip.state, dirs_exist_ok=True)
            chip.start()
        c.options += ("--tpm", chip.socket)


def memory_history(c: Control, window: str) -> list[int]:
    return [value for value in c.api.get("nodeusage", "released", window=window)["history"]["memoryBytes"] if value > 0]


def volumes(c: Control) -> Volumes:
    return Volumes(c.binary, c.data + "/admin.kubeconfig")


def back_up_volume(c: Control, name: str) -> None:
    create(c, "Backup", name, spec={"volumes": {"path": REPOSITORIES}})
    until(lambda: c.api.get("backups.machine.keelson.dev", name)["status"]["volumes"]["claims"],
          lambda claims: {claim["name"]: claim["phase"] for claim in claims} == {"data": "Succeeded"})


def proxy_ca(c: Control) -> str:
    return str(c.api.get("configmap", "extension-apiserver-authentication", "kube-system")["data"]["requestheader-client-ca-file"])


def write_volumes(c: HostNode) -> None:
    os.mkdir(REPOSITORIES)
    volumes(c).create("deleted", "cherry", "released")
    volumes(c).delete("deleted")
    volumes(c).create("data", "apple", "released")
    back_up_volume(c, "volumes")
    volumes(c).fill("data", "banana")


def write(c: HostNode) -> None:
    configure(c, tpm=True)
    c.start()
    c.k("create", "secret", "generic", MARKS[0], "--from-literal=word=" + MARKS[0])
    # A restored store has its objects in a snapshot; otherwise that takes 16 MiB of log.
    Path(c.data, "first.backup").write_bytes(fetch(c, "now/content"))
    c.stop()
    host_node.remove_data(c.data + "/node")
    Path(c.data, "keelson.yaml").write_text(f"{CONFIG}{RECOVERY}restore: {c.data}/first.backup\n")
    c.start()
    retry(lambda: c.api.call("DELETE", f"{BACKUPS}/default"))  # whether it is due would depend on the date
    create(c, "KeyRotation", "once")
    load_image(c)
    create(c, "NodeConfiguration", "stored", spec={"config": {"pods": {"max_pods": MAX_PODS}}})
    until(lambda: c.api.get("nodeconfiguration", "stored")["status"], lambda status: status["phase"] == "Applied")
    c.k("create", "-f", "-", input=POD)
    says(c, "word\n")
    write_volumes(c)
    Path(c.data, "proxy-ca.crt").write_text(proxy_ca(c))
    c.k("create", "secret", "generic", MARKS[1], "--from-literal=word=" + MARKS[1])
    for name in "stored", *ENCRYPTED_BACKUPS:
        create(c, "Backup", name, spec=ENCRYPTED_BACKUPS.get(name, {}))
        c.k("wait", f"backups/{name}", "--for=jsonpath={.status.phase}=Ready", f"--timeout={DEADLINE}s")
    Path(c.data, "plain.backup").write_bytes(fetch(c, "now/content?plain=true"))
    Path(c.data, "sealed.backup").write_bytes(fetch(c, "stored/content"))
    until(lambda: memory_history(c, "1h"))
    window = f"{int(time.time()) - 3600}/{int(time.time())}"
    Path(c.data, "usage.json").write_text(json.dumps([window, memory_history(c, window)]))
    Control.stop(c)  # the pod runs on
    shutil.copytree(c.data + "/tpm", c.data + "/tpm-state", ignore=shutil.ignore_patterns("socket", ".lock"))
    subprocess.run(["tar", "-C", c.data, "--numeric-owner", "--one-file-system", "--exclude=node/run", "--exclude=*spare*", "-cJf",
                    os.path.abspath(sys.argv[2]), "node", "plain.backup", "sealed.backup", "usage.json", "tpm-state",
                    "proxy-ca.crt", "repositories"], check=True)
    c.start()
    the_pod_is_removed(c)


def has_the_marks(c: Control) -> None:
    for name in MARKS:
        expect(base64.b64decode(c.api.get("secret", name)["data"]["word"]).decode() == name, f"{name} is another")


def unpack(c: Node) -> None:
    c.stop()
    cleanup.close()
    for name in ("node", "tpm", "repositories"):
        host_node.remove_data(f"{c.data}/{name}")
    subprocess.run(["tar", "-C", c.data, "--numeric-owner", "-xpJf", os.path.join(HERE, f"released-{c.release}.tar.xz")], check=True)
    expect(glob.glob(c.data + "/node/store/snap*"), "the data set has no snapshot")
    # After a power cut the boot is another, also on the machine that packed it: its process ids mean nothing.
    for record in Path(c.data).glob("node/pods/*/pod.json"):
        record.write_text(json.dumps({**json.loads(record.read_text()), "boot": str(uuid.uuid4())}))


def keys_snapshot_and_log_open(c: Node) -> None:
    unpack(c)
    Path(c.data, "keelson.yaml").write_text(CONFIG)
    ca = Path(c.data, "node/keys/ca.crt").read_text()
    configure(c, tpm=c.release != "0.1.0")
    c.start()
    has_the_marks(c)
    expect(Path(c.certificates()[2]).read_text() == ca, "the CA is another")


def exposes_nothing_new(c: Control) -> None:
    c.k("create", "service", "loadbalancer", "door", "--tcp=8080")
    c.k("create", "ingress", "door", "--rule=door.test/*=door:8080")
    for switch in ("node-load-balancers", "classless-ingress"):
        retry(lambda: expect(f"keelson.dev/{switch}=auto" in c.api.table("events"), f"no event names {switch}"))
    expect([c.json(f"{kind}/door")["status"] for kind in ("service", "ingress")] == [{"loadBalancer": {}}] * 2, "they have a status")
    expect("keelson-ingress" not in c.api.table("namespaces"), "the Ingress has routes")
    expect("keelson.dev/early-eviction" not in str(c.json("namespace/kube-system")), "early evictions were turned on")


def load_balancers_and_classless_ingresses_wait_for_their_switches(c: HostNode) -> None:
    exposes_nothing_new(c)
    c.k("annotate", "namespace", "kube-system", "keelson.dev/node-load-balancers=auto", "keelson.dev/classless-ingress=auto")
    c.k("wait", "service/door", "ingress/door", "--for=jsonpath={.status.loadBalancer.ingress[0].ip}=" + host_node.LINK, f"--timeout={DEADLINE}s")
    c.k("delete", "service/door", "ingress/door")


def metallb_annotations_move_no_address_of_that_release(c: HostNode) -> None:
    def seen() -> str:
        return str(c.k("get", "service/pinned", "-o=jsonpath={.status.loadBalancer.ingress[*].ip} {.status.conditions[*].message}"))
    c.api.create({"apiVersion": "machine.keelson.dev/v1alpha1", "kind": "AddressPool",
                  "metadata": {"name": "lan"}, "spec": {"addresses": ["10.91.0.200/30"]}})
    c.k("create", "service", "loadbalancer", "pinned", "--tcp=8080")
    retry(lambda: expect(seen().startswith("10.91.0.200 "), seen()))
    # In one write, the Service as 0.1.0 left it.
    c.api.patch("service", "pinned/status", {
        "metadata": {"annotations": {"metallb.io/loadBalancerIPs": "10.91.0.203"}},
        "status": {"conditions": [{"type": "machine.keelson.dev/AddressAssigned", "reason": "AddressAssigned"}]}}, type="strategic")
    retry(lambda: expect(seen().startswith("10.91.0.200 ") and "metallb-annotations=true" in seen(), seen()))
    c.k("annotate", "service/pinned", "machine.keelson.dev/metallb-annotations=true")
    retry(lambda: expect(seen().startswith("10.91.0.203 "), seen()))
    c.k("delete", "service/pinned", "addresspool/lan")


def the_pod_starts_again_with_its_image_volume_and_log(c: HostNode) -> None:
    says(c, "word\nword\n")
    says(c, "word\n", previous="true")


def the_stored_backup_is_given_out(c: HostNode) -> None:
    expect(fetch(c, "stored/content") == Path(c.data, "sealed.backup").read_bytes(), "it has other bytes")


def refuses_what_the_last_release_mishandles(c):
    def post(path, spec, name="new"):
        status, _, body = c.request("POST", f"/apis/{path}", json.dumps({"metadata": {"name": name}, "spec": spec}), Content_Type="application/json")
        return status, body.decode()

    expect(post("machine.keelson.dev/v1alpha1/nodemachines", {})[0] == 201, "no NodeMachine")
    for refused, field in ((True, {"pattern": r"^\pL+$"}), (False, {"pattern": r"^\\pL+$"}),
                           (True, {"pattern": r"\pl"}), (False, {"example": {"pattern": r"\pL"}}),
                           (True, {"x-kubernetes-validations": [{"rule": r"self.matches('\\p{Greek}')"}]})):
        schema = {"type": "object", "properties": {"word": {"type": "string", "maxLength": 9, **field}}}
        status, body = post("apiextensions.k8s.io/v1/customresourcedefinitions?dryRun=All", {
            "group": "skew.example", "scope": "Cluster", "names": {"plural": "words", "kind": "Word"},
            "versions": [{"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": schema}}]}, "words.skew.example")
        expect(status == 403 and "finish the upgrade" in body if refused else status == 201, body)


def backups_are_compressed_only_once_no_member_can_roll_back(c: Node) -> None:
    """A control plane without a node reports no version, so its format does not rise by itself."""
    restored = Control(*c.options[:2], "--restore", os.path.join(c.data, "plain.backup"))
    try:
        restored.start()
        expect(Backup(fetch(restored, "now/content?plain=true")).least == 1, "that release cannot read it")
        status, _, body = restored.request("POST", BACKUPS, json.dumps({"metadata": {"name": "new"}, "spec": {"encryptAtRest": True}}),
                                           Content_Type="application/json")
        expect(status == 422 and b"confirmed on this release" in body, body)
        status, _, body = restored.request("PATCH", "/apis/storage.k8s.io/v1/storageclasses/local",
                                           json.dumps({"metadata": {"annotations": {"machine.keelson.dev/keep-deleted": "true"}}}),
                                           Content_Type="application/merge-patch+json")
        expect(status == 422 and b"confirmed on this release" in body, body)
        refuses_what_the_last_release_mishandles(restored)
    finally:
        restored.down()
    until(lambda: Backup(fetch(c, "now/content?plain=true")).compressed)
    expect(c.request("GET", f"{BACKUPS}/default")[0] == 404, "an older cluster gets the default Backup")
    expect("keep-deleted" not in str(c.api.get("storageclass", "local")), "an older cluster keeps deleted volumes")


def no_process_keeps_the_disk_key_once_the_format_has_risen(c: Node) -> None:
    def holders() -> list[str]:
        return [role for role, pid in c.roles().items() if role in ("keys", "control", "node") and
                any("disk-key" in os.path.realpath(fd) for fd in glob.glob(f"/proc/{pid}/fd/*"))]
    until(lambda: "this node now writes stored format 5" in Path(c.data, "log").read_text(errors="replace"))
    expect(not holders(), holders())


def both_backups_are_restored(c: Node) -> None:
    for name in ("plain.backup", "sealed.backup"):
        restored = Control(*c.options[:2], "--restore", os.path.join(c.data, name))
        try:
            restored.start()
            has_the_marks(restored)
            if c.release == "0.1.0":
                exposes_nothing_new(restored)
            same_ca = Path(restored.certificates()[2]).read_text() == Path(c.certificates()[2]).read_text()
            expect(same_ca == (name == "sealed.backup"), f"{name}: only a sealed one brings the CA")
        finally:
            restored.down()


def objects_come_back_from_both_backups(c: Node) -> None:
    for name, mark in zip(("plain.backup", "sealed.backup"), MARKS):
        c.api.delete("secret", mark)
        subprocess.run([c.binary, "objects", "restore", "--kubeconfig", c.data + "/admin.kubeconfig", *c.options[:2],
                        "--file", os.path.join(c.data, name), "--namespace", "default"], check=True, stdout=subprocess.DEVNULL)
        has_the_marks(c)


def default_permissions(c: Control) -> set[tuple[str, ...]]:
    roles = c.api.list("clusterroles", labelSelector="kubernetes.io/bootstrapping=rbac-defaults")
    return {(role["metadata"]["name"], verb, resource) for role in roles for rule in role.get("rules") or []
            for verb in rule["verbs"] for resource in rule.get("resources", [])}


def both_backups_are_restored_in_place(c: Node) -> None:
    """Their roles lack what later releases have added."""
    permissions = default_permissions(c)
    expect(("system:controller:upgrade-controller", "update", "nodemachines/trial") in permissions, "the roles are those of the release")
    for name, mark in zip(("plain.backup", "sealed.backup"), MARKS):
        c.api.delete("secret", mark)
        subprocess.run([c.binary, "restore", os.path.join(c.data, name), "--in-place", "--yes", *c.options[:2],
                        "--kubeconfig", c.data + "/admin.kubeconfig"], check=True, stdout=subprocess.DEVNULL)
        retry(lambda: has_the_marks(c))
        until(lambda: permissions - default_permissions(c), lambda missing: not missing, what="this release's roles")


def a_tpm_protects_the_data_once_the_format_has_risen(c: HostNode) -> None:
    def found() -> list[str]:
        marks = [mark.encode() for mark in MARKS]
        return sorted(set(stolen_disk.search_files(c.data + "/node", marks)) - {"admin.kubeconfig"})
    retry(lambda: expect(not glob.glob(c.data + "/node/pods/*/containers/*/config.json"), "config.json is on the disk"))
    expect(c.k("exec", "kept", "--", "/busybox", "cat", "/word") == "word\n", "a running container has lost its config.json")
    expect({"keys/ca.key", "keys/sa.key"} <= set(found()), found())
    Control.stop(c)  # the pod runs on
    configure(c, tpm=True)
    c.start()
    retry(lambda: c.api.logs("kept"))  # until the kubelet has the pod
    has_the_marks(c)
    expect(not found(), found())
    output = c.k("exec", "kept", "--", "/busybox", "cat", "/word", check=False)
    expect("word" in output.splitlines(), f"after a restart of all processes: {output!r}")


def the_secret_files_stay_sealed(c: HostNode) -> None:
    found = stolen_disk.search_files(c.data + "/node", [mark.encode() for mark in MARKS])
    expect(set(found) <= {"admin.kubeconfig"}, found)


def the_stored_configuration_applies_without_a_trial(c: HostNode) -> None:
    config = c.api.call("GET", "/api/v1/nodes/released/proxy/configz")["kubeletconfig"]
    expect(config["maxPods"] == MAX_PODS and "on trial" not in c.console(), config)


def the_usage_history_is_read(c: HostNode) -> None:
    """A window that starts more than a day ago has the mean of the minutes."""
    window, packed = json.loads(Path(c.data, "usage.json").read_text())
    end = int(window.split("/")[1])
    served = until(lambda: memory_history(c, window)) + until(lambda: memory_history(c, f"{end - 2 * 86400}/{end}"))
    expect(min(packed) <= min(served) and max(served) <= max(packed), f"{packed} became {served}")


def its_backup_passphrase_now_outlasts_the_tpm(c: HostNode) -> None:
    Control.stop(c)  # the pod runs on
    cleanup.close()
    for name in ("tpm", "tpm-state"):
        shutil.rmtree(f"{c.data}/{name}")
    configure(c, tpm=True)
    c.start()
    has_the_marks(c)
    the_secret_files_stay_sealed(c)


def its_backups_are_compressed_and_those_under_the_nodes_keys_open(c: HostNode) -> None:
    expect(all(Backup(Path(c.data, name).read_bytes()).compressed for name in ("plain.backup", "sealed.backup")), "not compressed")
    for name, magic in zip(ENCRYPTED_BACKUPS, (b"KEELSEA1", b"KEELSEA2")):
        [file] = Path(c.data, "node/store/backups").glob(f"{name}-*")
        expect(file.read_bytes().startswith(magic), f"{file.name} has another format")
        backup = Backup(fetch(c, f"{name}/content?plain=true"))
        expect(backup.compressed and all(mark in str(list(backup.values)) for mark in MARKS), f"{name} lacks a Secret")


def its_recovery_passphrase_opens_it_with_another_tpm(c: Node) -> None:
    """Unpacked again, because this build may have rewritten the keys."""
    the_pod_is_removed(c)
    unpack(c)
    shutil.rmtree(c.data + "/tpm-state")
    Path(c.data, "keelson.yaml").write_text(CONFIG + RECOVERY)
    configure(c, tpm=True)
    c.start()
    has_the_marks(c)
    the_pod_starts_again_with_its_image_volume_and_log(c)
    the_secret_files_stay_sealed(c)


def its_front_proxy_ca_stays(c: HostNode) -> None:
    """The ConfigMap is written again from the CA that is in use."""
    c.api.delete("configmap", "extension-apiserver-authentication", namespace="kube-system", wait=False)
    packed = Path(c.data, "proxy-ca.crt").read_text()
    expect(packed != Path(c.data, "node/keys/ca.crt").read_text(), "the data set has no such CA")
    until(lambda: proxy_ca(c), lambda now: now == packed)


def its_backups_have_their_digests_and_holders(c: HostNode) -> None:
    for name in "stored", "volumes":
        [file] = c.api.get("backups.machine.keelson.dev", name)["status"]["files"]
        expect((file["sha256"], file["holders"]) == (hashlib.sha256(fetch(c, f"{name}/content")).hexdigest(), ["released"]), file)


def its_volume_has_its_files(c: HostNode) -> None:
    volumes(c).check("data", "banana")


def its_repository_takes_another_backup_and_restores_both(c: HostNode) -> None:
    back_up_volume(c, "later")
    expect(len(glob.glob(REPOSITORIES + "/*/config")) == 1, "there is another repository")
    for backup, word in ("volumes", "apple"), ("later", "banana"):
        volumes(c).command("restore", "data", "--from", backup, "--yes")
        volumes(c).check("data", word)


def its_deleted_volume_returns(c: HostNode) -> None:
    volumes(c).check_deleted("deleted", "cherry")


def after_a_lost_disk_its_backup_and_repository_bring_the_volume_back(c: Node) -> None:
    unpack(c)
    host_node.remove_data(c.data + "/node")
    Path(c.data, "keelson.yaml").write_text(f"{CONFIG}restore: {c.data}/sealed.backup\n")
    configure(c, tpm=False)
    c.start()
    has_the_marks(c)
    until(lambda: c.api.get("volumerestore", "data")["status"], lambda status: status["phase"] == "Succeeded")
    volumes(c).check("data", "apple")
    the_pod_is_removed(c)


def the_pod_is_removed(c: HostNode) -> None:
    c.api.delete("pod", "kept")
    retry(lambda: expect(not os.listdir(c.data + "/node/pods"), "its directory is left"))


Step = Callable[[Node], None]
COMMON: list[Step] = [keys_snapshot_and_log_open, the_pod_starts_again_with_its_image_volume_and_log, the_stored_backup_is_given_out,
                      both_backups_are_restored, objects_come_back_from_both_backups]
RELEASES: dict[str, list[Step]] = {
    "0.1.0": [load_balancers_and_classless_ingresses_wait_for_their_switches, metallb_annotations_move_no_address_of_that_release,
              a_tpm_protects_the_data_once_the_format_has_risen],
    "0.2.0": [the_secret_files_stay_sealed, the_stored_configuration_applies_without_a_trial, the_usage_history_is_read,
              backups_are_compressed_only_once_no_member_can_roll_back, no_process_keeps_the_disk_key_once_the_format_has_risen,
              its_backup_passphrase_now_outlasts_the_tpm],
    "0.3.0": [the_secret_files_stay_sealed, the_stored_configuration_applies_without_a_trial, the_usage_history_is_read,
              its_backups_are_compressed_and_those_under_the_nodes_keys_open, its_recovery_passphrase_opens_it_with_another_tpm],
    "0.4.0": [the_secret_files_stay_sealed, the_stored_configuration_applies_without_a_trial, the_usage_history_is_read,
              its_backups_are_compressed_and_those_under_the_nodes_keys_open, its_backups_have_their_digests_and_holders,
              its_front_proxy_ca_stays, its_volume_has_its_files, its_repository_takes_another_backup_and_restores_both,
              its_deleted_volume_returns, its_recovery_passphrase_opens_it_with_another_tpm]}
LAST: dict[str, list[Step]] = {"0.4.0": [after_a_lost_disk_its_backup_and_repository_bring_the_volume_back]}


def is_in_sample(release: str, step: Step) -> bool:
    """Without EXHAUSTIVE, the backups of the releases between the first and the last are restored in only one way."""
    return (bool(os.environ.get("EXHAUSTIVE")) or release not in list(RELEASES)[1:-1] or
            step not in (both_backups_are_restored, both_backups_are_restored_in_place))


def named(release: str, step: Step) -> tuple[str, Step]:
    def on_release(c: Node) -> None:
        c.release = release
        step(c)
    return f"{release}: {step.__name__.replace('_', ' ')}", on_release


if __name__ == "__main__":
    host_node.enter_namespace()
    node = Node()
    Path(node.data, "keelson.yaml").write_text(CONFIG)
    with cleanup:
        run(node, [("write", write)] if sys.argv[1:2] == ["--write"] else [
            named(release, step) for release, own in RELEASES.items()
            for step in (*COMMON, *own, both_backups_are_restored_in_place, the_pod_is_removed, *LAST.get(release, []))
            if is_in_sample(release, step)])
