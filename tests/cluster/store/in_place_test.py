#!/usr/bin/env python3
"""Restore in place on three control plane nodes with local volumes, and then through the rescue port of the last one.
Needs root."""

import base64
import contextlib
import json
import re
import struct
import sys
from concurrent.futures import ThreadPoolExecutor, wait
from pathlib import Path

sys.path[:0] = [str(Path(__file__).resolve().parents[2] / name) for name in ("lib", "docs")]
import hosts  # noqa: E402
import incidents  # noqa: E402
import pages  # noqa: E402
import pods  # noqa: E402
from control import Control, expect  # noqa: E402
from pods import Object, inside, pod, same, thing  # noqa: E402
from waiting import NOT_YET, retry, until  # noqa: E402

PAGE, NO_START = "docs/recover/deleted.md", "docs/recover/no-start.md"
CONFIG = "backup: {passphrase: a passphrase for tests}\n"
MACHINE = "machine.keelson.dev/v1alpha1"
SLEEP = "trap exit TERM; sleep 10000 & wait"
FILLERS = 6  # several batches


class Site(hosts.Hosts):
    def __init__(self, count: int = 3, config: str = "") -> None:
        super().__init__(count, control=count, options=["--rescue-listen", "0.0.0.0:10270"], config=CONFIG + config)
        self.shell = pages.Shell(self.dir)
        (self.shell.dir / "keelson.yaml").write_text(CONFIG)
        (self.shell.dir / "backup-passphrase.txt").write_text("a passphrase for tests\n")
        self.shell.env["ADDRESS"] = self.host("node1").address
        self.undo = self.later_volume = self.revoked_token = ""

    def log_in(self, name: str = "node1") -> None:
        kubeconfig = Path(self.dir, "kubeconfig")
        kubeconfig.write_text(re.sub(r"server: \S+", f"server: https://{self.host(name).api}", Path(self.kubeconfig(name)).read_text()))
        self.shell.env["KUBECONFIG"] = str(kubeconfig)

    def keelson(self, arguments: str, status: int = 0) -> str:
        output = self.shell.script(f"keelson {arguments} && echo 0 || echo $?")
        expect(int(output.split()[-1]) == status, f"{arguments}: {output}")
        return output

    def restore(self, arguments: str, status: int = 0) -> str:
        return self.keelson(f"restore --in-place --yes --config keelson.yaml {arguments}", status)

    def step(self, name: str, query: str, body: bytes = b"", at: str = "node1") -> tuple[int, str]:
        status, _, text = self.api(at).request("POST", f"/apis/{MACHINE}/backups/{name}/restore?step={query}", body)
        return status, text.decode()


def has(output: str, text: str) -> None:
    expect(text in output, f"no {text!r} in {output}")


def mark(h: Site, at: str = "node1") -> str:
    return str(retry(lambda: h.api(at).get("configmap", "mark"))["data"]["v"])


def set_mark(h: Site, value: str) -> None:
    h.api().apply(thing("ConfigMap", "mark", data={"v": value}))


def revision(h: Site, at: str = "node1") -> int:
    return int(h.api(at).call("GET", "/api/v1/namespaces")["metadata"]["resourceVersion"])


def claim(name: str, **spec: object) -> Object:
    return thing("PersistentVolumeClaim", name, spec={"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "8Mi"}}, **spec})


def user_of(name: str, claim_name: str) -> Object:
    return pod(name, SLEEP, {"persistentVolumeClaim": {"claimName": claim_name}}, nodeName="", nodeSelector={"kubernetes.io/hostname": "node1"})


def read(h: Site, name: str) -> str:
    return retry(lambda: inside(h, name, "cat /v/rows"))


def write(h: Site, name: str, rows: str) -> None:
    pods.wait_ready(h, name)
    inside(h, name, f"echo {rows} >>/v/rows")


def volume_of(h: Site, name: str) -> str:
    return str(h.api().get("pvc", name)["spec"]["volumeName"])


def damage_snapshots(store: Path) -> None:
    for path in store.glob("snap-*"):
        with path.open("r+b") as f:
            f.seek(2000)
            f.write(b"damage")


def web_pods(h: Site) -> list[str]:
    return [p["metadata"]["uid"] for p in h.api().list("pods", labelSelector="app=web")
            if p["status"]["phase"] == "Running" and "deletionTimestamp" not in p["metadata"]]


def create_web(h: Site) -> None:
    h.api().apply(thing("Deployment", "web", "apps/v1", spec={"selector": {"matchLabels": {"app": "web"}}, "template": {
        "metadata": {"labels": {"app": "web"}}, "spec": pod("web", SLEEP, nodeName="node1")["spec"]}}))
    until(lambda: web_pods(h))


def token_of(h: Site, name: str) -> str:
    return base64.b64decode(retry(lambda: h.api().get("secret", name)["data"]["token"])).decode()


def restore_while_pods_start(h: Site) -> str:
    """They are on node3, which is off, so none can finish terminating. It rejects those that the undo brings back."""
    created = set()
    h.api().apply(thing("Namespace", "late"))
    with ThreadPoolExecutor(1) as pool:
        command = pool.submit(h.shell.run, PAGE, "Restore in place")
        until(lambda: command.done() or any(b["metadata"]["name"].startswith("before-restore-") for b in h.api().list("backups.machine.keelson.dev")), pause=0.02)
        for i in range(100):
            with contextlib.suppress(*NOT_YET):
                h.api().call("POST", "/api/v1/namespaces/late/pods", {"metadata": {"name": f"p{i}"}, "spec": pod("p", SLEEP, nodeName="node3", nodeSelector={"no": "match"})["spec"]})
                created.add(f"p{i}")
            if wait([command], timeout=0.03).done:
                break
    same(created - {p["metadata"]["name"] for p in retry(lambda: h.api().list("pods", "late"))}, set())
    for name in created:
        retry(lambda: h.api().request("DELETE", f"/api/v1/namespaces/late/pods/{name}?gracePeriodSeconds=0"))  # noqa: B023
    return str(command.result())


def a_cluster_is_backed_up_and_changed(h: Site) -> None:
    pods.boot(h)
    h.log_in()
    api, template = h.api(), user_of("db", "data")
    api.apply(claim("data"), claim("doomed"), user_of("doomed", "doomed"),
              thing("StatefulSet", "db", "apps/v1", spec={"selector": {"matchLabels": {"app": "db"}}, "template": {
                  "metadata": {"labels": {"app": "db"}}, "spec": template["spec"]}}),
              *(thing("ConfigMap", f"filler-{i}", data={"v": str(i) * 200_000}) for i in range(FILLERS)))
    write(h, "db-0", "before")
    write(h, "doomed", "doomed")
    api.delete("pvc", "doomed", wait=False)  # its pod holds it
    h.admit("oldold.0123456789abcdef")
    create_web(h)
    secret = thing("Secret", "ci", type="kubernetes.io/service-account-token")
    secret["metadata"]["annotations"] = {"kubernetes.io/service-account.name": "default"}
    api.apply(secret)
    h.revoked_token = token_of(h, "ci")
    set_mark(h, "backup")
    h.keelson("backup cluster.backup")

    api.delete("secret", "ci")
    api.delete("deployment", "web")
    until(lambda: not web_pods(h))
    create_web(h)
    set_mark(h, "later")
    write(h, "db-0", "after")
    api.delete("statefulset", "db")
    api.delete("secret", "bootstrap-token-oldold", namespace="kube-system")
    api.delete("configmap", "filler-0")
    api.apply(claim("later"), user_of("later", "later"), thing("ConfigMap", "later"),
              thing("CertificateRevocation", "mallory", MACHINE, spec={"user": "mallory"}))
    write(h, "later", "later")
    h.later_volume = volume_of(h, "later")


def a_bad_backup_changes_nothing(h: Site) -> None:
    (h.shell.dir / "cut.backup").write_bytes((h.shell.dir / "cluster.backup").read_bytes()[:-9])
    has(h.restore("cut.backup", 1), "corrupt or incomplete")
    (h.shell.dir / "wrong").write_text("another passphrase")
    has(h.keelson("restore cluster.backup --in-place --yes --passphrase-file wrong", 1), "different passphrase")
    other = Control()
    try:
        other.start()
        h.keelson(f"backup --plain --kubeconfig {other.data}/admin.kubeconfig foreign.backup")
    finally:
        other.down()
    has(h.restore("foreign.backup", 1), "another cluster")
    has(h.restore('foreign.backup --rescue "$ADDRESS"', 1), "another cluster")
    same(mark(h), "later")
    same([b["metadata"]["name"] for b in h.api().list("backups.machine.keelson.dev")], ["default"])


def it_needs_its_own_permission(h: Site) -> None:
    rbac = "rbac.authorization.k8s.io"
    h.api().apply(thing("ClusterRole", "backups", rbac + "/v1",
                        rules=[{"apiGroups": ["machine.keelson.dev"], "resources": ["backups", "backups/content"], "verbs": ["*"]}]),
                  thing("ClusterRoleBinding", "backups", rbac + "/v1", subjects=[{"kind": "User", "name": "bob"}],
                        roleRef={"apiGroup": rbac, "kind": "ClusterRole", "name": "backups"}))
    has(h.kubectl("node1", "--as=bob", "create", "--raw", f"/apis/{MACHINE}/backups/x/restore?step=begin", "-f", "/dev/null", check=False),
        'cannot create resource "backups/restore"')


def staged_values_are_invisible_and_a_second_restore_ends_the_first(h: Site) -> None:
    cluster = h.api().get("ns", "kube-system")["metadata"]["uid"]
    key, value = b"/core/configmaps/default/staged", b'{"metadata":{"name":"staged","namespace":"default"}}'
    batch = struct.pack("<HI", len(key), len(value)) + key + value
    same(h.step("first", f"begin&cluster={cluster}")[0], 200)
    same(h.step("first", "values", batch, at="node2")[0], 200)
    same(h.step("first", "values", batch[:-1])[0], 400)
    same(h.api().find("configmap", "staged"), None)
    has(h.step("first", "commit&revision=1")[1], "must first have a file")
    same(h.step("second", f"begin&cluster={cluster}", at="node3")[0], 200)
    same(h.step("first", "values", batch)[0], 410)
    same(h.step("second", "values", batch)[0], 200)  # and abandoned


def the_rescue_port_refuses_one_of_several_members(h: Site) -> None:
    has(h.restore('cluster.backup --rescue "$ADDRESS"', 1), "not its cluster's only member")
    same(mark(h), "later")


def the_cluster_goes_back_while_a_member_is_off(h: Site) -> None:
    h.kill("node3")
    before = retry(lambda: revision(h))
    uid = h.api().get("pod", "doomed")["metadata"]["uid"]
    web = web_pods(h)
    output = restore_while_pods_start(h)
    has(output.split("nothing was changed")[0], "Pod default/later: stops")
    expect("default/web" not in output, output)
    has(output, f"volume {h.later_volume} (default/later): not in the backup")
    has(output, "(default/doomed): its claim may be deleted")
    same(output.count("Restored."), 1)
    h.undo = output.split("--from ")[1].split()[0]
    has(output, f"--from {h.undo} --passphrase-file backup-passphrase.txt")
    for name in ("node1", "node2"):
        same(mark(h, name), "backup")
        expect(int(h.api(name).get("configmap", "mark")["metadata"]["resourceVersion"]) > before, "a revision went back")
        same((h.api(name).find("configmap", "later"), h.api(name).find("configmap", "staged")), (None, None))
        event = json.loads(h.api(name).request("GET", f"/api/v1/configmaps?watch=1&resourceVersion={before}&timeoutSeconds=5")[2])
        same(event.get("object", event)["code"], 410)
    for i in range(FILLERS):
        same(h.api().get("configmap", f"filler-{i}")["data"]["v"], str(i) * 200_000)
    same(read(h, "db-0"), "before\nafter\n")
    running = h.api().get("pod", "doomed")
    same((running["metadata"]["uid"], running["status"]["containerStatuses"][0]["restartCount"]), (uid, 0))
    until(lambda: h.api().find("pod", "later") is None)
    same(web_pods(h), web)


def machines_and_credentials_stay(h: Site) -> None:
    same(len(h.api().list("members")), 3)
    h.api().get("certificaterevocation", "mallory")
    expect(token_of(h, "ci") != h.revoked_token, "the token of a deleted Secret is back")
    same(h.api().find("secret", "bootstrap-token-oldold", "kube-system"), None)


def the_member_that_was_off_follows(h: Site) -> None:
    h.start("node3")
    same(mark(h, "node3"), "backup")
    same(mark(h), "backup")
    h.api().apply(thing("Backup", "newer", MACHINE, spec={"plain": True}))
    until(lambda: list(Path(h.host("node3").data, "store/backups").glob("newer-*.backup")))
    path = f"/apis/{MACHINE}/backups/{h.undo}/content?local=true"
    copy = until(lambda: h.api("node3").request("GET", path), lambda response: response[0] == 200)[2]
    until(lambda: h.api().request("GET", path)[2] == copy)


def no_volume_is_deleted(h: Site) -> None:
    until(lambda: h.api().find("ns", "late") is None)
    doomed = volume_of(h, "doomed")
    h.api().delete("pod", "doomed")
    for name in (doomed, h.later_volume):
        until(lambda: h.api().get("pv", name)["status"]["phase"] == "Released")  # noqa: B023
        expect(Path(h.host("node1").data, "volumes", name, "rows").exists(), f"{name} has lost its data")
    h.api().patch("pv", h.later_volume, {"spec": {"claimRef": {"name": "again", "uid": None, "resourceVersion": None}}})
    h.api().apply(claim("again"), user_of("again", "again"))
    same(read(h, "again"), "later\n")


def it_is_undone_by_a_user_who_loses_access(h: Site) -> None:
    rbac = "rbac.authorization.k8s.io"
    h.api().apply(thing("ServiceAccount", "restorer"),
                  thing("ClusterRoleBinding", "restorer", rbac + "/v1",
                        subjects=[{"kind": "ServiceAccount", "name": "restorer", "namespace": "default"}],
                        roleRef={"apiGroup": rbac, "kind": "ClusterRole", "name": "cluster-admin"}))
    token = h.kubectl("node1", "create", "token", "restorer").strip()
    config = re.sub(r" *client-key-data: \S+\n", "", Path(h.shell.env["KUBECONFIG"]).read_text())
    (h.shell.dir / "restorer").write_text(re.sub(r"client-certificate-data: \S+", f"token: {token}", config))
    output = h.restore(f"--from {h.undo} --kubeconfig restorer")
    has(output, "saved as the Backup before-restore-")
    has(output, "Restored.\nThe restored state does not give you the access")
    for name in h.hosts:
        same(mark(h, name), "later")
    same(h.api().find("statefulset", "db"), None)
    same(read(h, "later"), "later\n")


def the_only_member_is_restored_through_its_rescue_port(h: Site) -> None:
    h.kill("node2")
    h.kill("node3")
    lost = ",".join(f"{h.host(name).address}:{hosts.PEER_PORT}" for name in ("node2", "node3"))
    retry(lambda: h.api().text(f"/apis/{MACHINE}/members/node1/recover?lost={lost}", "POST"))
    until(lambda: [m["metadata"]["name"] for m in h.api().list("members")] == ["node1"])
    output = h.shell.run(NO_START, "Restore a corrupt store")
    has(output, f"volume {h.later_volume} (default/later): not in the backup")
    same(mark(h), "backup")
    same([m["metadata"]["name"] for m in h.api().list("members")], ["node1"])
    undo = output.split("--from ")[1].split()[0]
    until(lambda: h.api().get("backups.machine.keelson.dev", undo).get("status", {}).get("phase") == "Ready")
    has(h.keelson(f"objects list --from {undo} --namespace default"), "later")


def a_corrupt_store_is_restored(h: Site) -> None:
    set_mark(h, "lost")
    before = revision(h)
    h.kill("node1")
    store = Path(h.host("node1").data, "store")
    damage_snapshots(store)
    with incidents.allowed("control ended with status 1: .*snap-"):
        h.start("node1", wait=False)
        until(lambda: "control ended with status 1" in h.log("node1"))
        output = h.shell.run(NO_START, "Restore a corrupt store")
    expect("To undo" not in output, "there is no state to go back to")
    has(output, "repeat those revocations")
    same(mark(h), "backup")
    expect(revision(h) > before, "a revision went back")
    same(int(h.api().get("configmap", "mark")["metadata"]["resourceVersion"]) % 1_000_000, 1)  # the time, and nothing added
    until(lambda: h.api().get("backups.machine.keelson.dev", "newer").get("status", {}).get("phase") == "Ready")
    has(h.keelson("objects list --from newer --namespace default"), "mark")
    same(read(h, "db-0"), "before\nafter\n")
    same(h.api().find("secret", "bootstrap-token-oldold", "kube-system"), None)
    until(lambda: [m["metadata"]["name"] for m in h.api().list("members")] == ["node1"])
    expect(list(store.glob("damaged-snap-*")), "the damaged files are gone")
    same([path.name for path in store.glob("restore-*")], ["restore-order"])
    h.shell.check_all_run("tests/cluster/store/in_place_test.py")


def the_node_restores_its_own_backup(h: Site) -> None:
    store, rescue = Path(h.host("node1").data, "store"), f"--rescue {h.host('node1').address}"
    set_mark(h, "own")
    h.api().apply(thing("Backup", "own", MACHINE, spec={}))
    until(lambda: h.api().get("backups.machine.keelson.dev", "own").get("status", {}).get("phase") == "Ready")
    set_mark(h, "lost")
    h.kill("node1")
    damage_snapshots(store)
    file = next(store.glob("backups/own-*"))
    content = file.read_bytes()
    file.write_bytes(content[:-50])
    failures = h.log("node1", 100_000).count("control ended with status 1")
    with incidents.allowed("control ended with status 1: .*snap-"):
        h.start("node1", wait=False)
        until(lambda: h.log("node1", 100_000).count("control ended with status 1") > failures)
        has(h.restore(f"--from nothing {rescue}", 1), "has no backup")
        has(h.keelson(f"restore --in-place --yes --from own {rescue} </dev/null", 1), "give --config or --passphrase-file")
        has(h.restore(f"--from own {rescue}", 1), file.name)
        file.write_bytes(content)
        has(h.restore(f"--from {file.name} {rescue}"), "Restored.")
    same(mark(h), "own")


def a_corrupt_store_of_one_of_several_members_is_refused(h: Site) -> None:
    h.kill("node1")
    store, rescue = Path(h.host("node3").data, "store"), f"cluster.backup --rescue {h.host('node3').address}"
    (store / "keys").write_bytes(b"damage" * 100)
    with incidents.allowed("control ended with status 1"):
        h.start("node3", wait=False)
        until(lambda: "control ended with status 1" in h.log("node3"))
        has(h.restore(f"{rescue} --only-member", 1), "not its cluster's only member")
        (store / "hard").write_bytes(bytes((store / "hard").stat().st_size))
        has(h.restore(rescue, 1), "add --only-member")
        same(list(store.glob("damaged-*")), [])
        has(h.restore(f"{rescue} --only-member"), "Restored.")
        until(lambda: mark(h, "node3") == "backup")


STEPS = (a_cluster_is_backed_up_and_changed, a_bad_backup_changes_nothing, it_needs_its_own_permission,
         staged_values_are_invisible_and_a_second_restore_ends_the_first, the_rescue_port_refuses_one_of_several_members,
         the_cluster_goes_back_while_a_member_is_off, machines_and_credentials_stay, the_member_that_was_off_follows,
         no_volume_is_deleted, it_is_undone_by_a_user_who_loses_access, the_only_member_is_restored_through_its_rescue_port,
         a_corrupt_store_is_restored, the_node_restores_its_own_backup, a_corrupt_store_of_one_of_several_members_is_refused)

if __name__ == "__main__":
    hosts.enter_namespace()
    sys.exit(hosts.run(Site(), [(step.__name__.replace("_", " "), step) for step in STEPS]))
