#!/usr/bin/env python3
# binary: shipped
"""`keelson volume points` and `volume restore`, first against a node of the last release, and then against two nodes of this one.
The commands reach the API through a relay, at which a step can act between two requests. Needs root."""

import json
import os
import pty
import re
import shutil
import subprocess
import sys
import time
from pathlib import Path
from typing import Any, Callable

sys.path[:0] = [str(Path(__file__).resolve().parents[2] / "lib")]
import hosts  # noqa: E402
import pods  # noqa: E402
from control import KEELSON  # noqa: E402
from mock_api import MACHINE, MockAPI, Reply, Request, failure  # noqa: E402
from pods import Object, same, thing  # noqa: E402
from released_build import last_release_build  # noqa: E402
from volume_backups import BACKUPS, NAMESPACE, NEVER, VERSION, shop_of  # noqa: E402
from waiting import DEADLINE, until  # noqa: E402

JOBS = f"{MACHINE}/volumejobs"
RESTORES = f"{MACHINE}/namespaces/{NAMESPACE}/volumerestores"
DAILY = f"{MACHINE}/backups/daily"
SELECTED = {"backup": "yes"}
NO_POINT = "cannot show the point"


class Cluster(hosts.Hosts):
    relay: MockAPI

    def begin(self) -> None:
        pods.boot(self)
        for name in "relay", "target":
            os.mkdir(f"{self.dir}/{name}")
        self.relay = MockAPI(Path(self.dir, "relay"))
        self.intercept({})
        self.add_backup("daily", selector={"matchLabels": SELECTED})

    def add_backup(self, name: str, **volumes: Any) -> None:
        self.api().apply(thing("Backup", name, VERSION, spec={"schedule": NEVER, "plain": True, "keep": 20, "volumes": {"path": f"{self.dir}/target", **volumes}}))

    def forward(self, request: Request) -> Reply:
        headers = {name: request.headers[name] for name in ("content-type", "impersonate-user") if name in request.headers}
        status, _, body = self.api().request(request.method, request.target, request.body or None, **headers)
        return Reply(json.loads(body), status)

    def intercept(self, routes: dict[str, Any]) -> None:
        """Also forgets the requests so far."""
        self.relay.script({**routes, "*": self.forward})

    def sent(self, method: str, path: str) -> list[Request]:
        return [r for r in self.relay.requests if r.method == method and r.target.startswith(path)]

    def volume(self, words: str, status: int = 0) -> str:
        return self.relay.run("volume", *words.split(), "--namespace", NAMESPACE, "--request-timeout=0", status=status)

    def spawn(self, words: str, stdin: int = subprocess.DEVNULL) -> "subprocess.Popen[str]":
        return subprocess.Popen([KEELSON, "volume", *words.split(), "--namespace", NAMESPACE], env=self.relay.environment(), stdin=stdin,
                                stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)

    def points(self, words: str) -> list[dict[str, str]]:
        head, *rows = [line.split() for line in self.volume(f"points {words}").splitlines() if not line.startswith(("[", "Warning: in the Backup daily, the repository"))]
        return [dict(zip(head, row, strict=True)) for row in rows]

    def use(self, pod: str, *claims: str, node: str = "node1") -> None:
        """Has a pod use new claims that `daily` selects."""
        for claim in claims:
            shop_of(self).claim(claim)
            self.api().patch("pvc", claim, {"metadata": {"labels": SELECTED}}, NAMESPACE)
        shop_of(self).start(pod, *claims, node=node)
        for claim in claims:
            shop_of(self).reaches("daily", claim, "Waiting")

    def directory(self, claim: str) -> Path:
        volume = self.api().get("pv", self.api().get("pvc", claim, NAMESPACE)["spec"]["volumeName"])
        return Path(volume["spec"]["local"]["path"])

    def write(self, version: str, *claims: str) -> None:
        for claim in claims:
            for name in "ab":
                (self.directory(claim) / name).write_text(version)

    def read(self, *claims: str) -> str:
        """Of each claim, its files a and b."""
        return " ".join((self.directory(claim) / name).read_text() for claim in claims for name in "ab")

    def back_up(self, version: str, *claims: str) -> str:
        self.write(version, *claims)
        at = shop_of(self).back_up("daily", *claims)
        until(lambda: shop_of(self).status("daily")["volumes"],
              lambda volumes: not any(one.get("phase") == "Pending" for one in (*volumes["claims"], *volumes.get("repositories", []))))
        return at

    def restore_of(self, claim: str) -> Object:
        return self.api().find("volumerestore", claim, NAMESPACE) or {}


def has(text: str, *parts: str) -> None:
    same([part for part in parts if part not in text] and text, [])


def read_until(process: "subprocess.Popen[str]", end: str) -> str:
    assert process.stdout
    text = ""
    while not text.endswith(end):
        piece = process.stdout.read(1)
        assert piece, f"it has ended without {end!r}: {text}"
        text += piece
    return text


def run_undo(h: Cluster, said: str) -> str:
    """The command that was printed, as a shell reads it."""
    [command] = re.findall(r"^To undo this within a day: keelson (.*)$", said, re.M)
    done = subprocess.run(["sh", "-c", f'"$0" {command} --yes', KEELSON], env=h.relay.environment(), stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                          text=True, timeout=DEADLINE)
    assert done.returncode == 0, done.stdout
    return done.stdout


def the_last_release_restores_as_before(h: Cluster) -> None:
    h.install(last_release_build() / "keelson")
    h.begin()
    h.use("app", "data")
    h.back_up("1", "data")
    h.write("2", "data")
    shop_of(h).stop("app")
    has(h.volume("points data", 1), "has no VolumeJobs")
    has(h.volume("restore data --from daily --dry-run", 1), NO_POINT)
    has(h.volume("restore data --undo --yes", 1), "--undo is not possible")
    has(h.volume("restore data --from daily --snapshot 0123abcd --yes", 1), "--snapshot is not possible")
    h.intercept({f"POST {JOBS}": failure(403, "forbidden")})  # then only the server can tell that it knows no snapshots
    has(h.volume("restore data --from daily --snapshot 0123abcd --yes", 1), "spec.snapshot")
    h.intercept({})
    same((h.read("data"), h.restore_of("data")), ("2 2", {}))
    for words in "data", "--all":
        h.write("2", "data")
        said = h.volume(f"restore {words} --from daily --yes")
        has(said, NO_POINT, "Restored shop/data as of 2")
        same(("To undo" in said, h.read("data")), (False, "1 1"))


def points_are_listed_for_one_backup_or_all(h: Cluster) -> None:
    h.begin()
    h.use("app", "data", "log")
    has(h.volume("points data"), "shop/data has no backups")
    has(h.volume("points data -o json"), '"items": []')
    runs = [h.back_up(version, "data", "log") for version in "12"]
    h.add_backup("weekly", namespaces=[NAMESPACE])
    runs.append(shop_of(h).back_up("weekly", "data", "log"))
    same([(p["BACKUP"], p["RUN"], p["NODE"], p["CLUSTER"], p["FILES"]) for p in h.points("data")],
         [(backup, run, "node1", "this", "complete") for backup, run in zip(("weekly", "daily", "daily"), reversed(runs))])
    same([p["RUN"] for p in h.points("data --from daily")], runs[1::-1])
    same([job for job in h.api().list("volumejobs") if job["spec"]["type"] == "List"], [])
    h.api().delete(BACKUPS, "weekly")


def bad_flags_and_refusals_change_nothing(h: Cluster) -> None:
    shop_of(h).stop("app")
    h.write("3", "data", "log")
    h.intercept({})
    for words in ("data --from daily --path=", "data --undo --from daily", "data --undo --path a", "--undo", "data", "data --from daily --snapshot=",
                  "--all --from daily --snapshot 0123abcd", "data --from daily --snapshot 0123abcd --time 2027-01-01T00:00:00Z"):
        h.volume(f"restore {words} --yes", 2)
    for words, error in (("data --from daily --snapshot 0123abcd", "no snapshot 0123abcd"), ("data --from daily --path ../a", "relative path"),
                         ("data --from daily --path /a", '--path: Invalid value: "/a"'), ("data --from daily --path ./a", "--path: "),
                         ("new --from daily --source data --size 1Mi --node node9", "there is no node node9"),
                         ("new --from daily --source data --size 1Mi --node node1 --storage-class lcoal --dry-run", "StorageClass lcoal does not exist"),
                         *((f"new --from daily --source data --size {size} --node node1 --dry-run", f"--size: {size} is not") for size in ("20MB", "20m", "0")),
                         ("data --from daily --size 1Ki --dry-run", "the claim data exists and requests"),
                         ("data --from daily --time 2001-01-01T00:00:00Z", "oldest backup"), ("data --undo", "keeps nothing"),
                         ("--all --undo", "no VolumeRestore of an earlier --all"), ("new --from daily --size 1Mi --node node1", "no backup of that claim"),
                         ("new --from daily --source data --size 1Mi", "choose its node with --node")):
        said = h.volume(f"restore {words} --yes", 1)
        has(said, error)
        assert NO_POINT not in said, said
    has(h.relay.run("volume", *"restore new -n shpo --from daily --source shop/data --size 1Mi --node node1 --dry-run".split(), status=1), "namespace shpo does not exist")
    size = h.api().get("pvc", "data", NAMESPACE)["spec"]["resources"]["requests"]["storage"]
    has(h.volume(f"restore data --from daily --node node2 --size {size} --storage-class other --dry-run"),
        *(f"Note: {flag} is ignored" for flag in ("--node", "--size", "--storage-class")))
    has(h.volume("points dta"), "shop/dta has no backups, and there is no such claim")
    has(h.volume("points data --node node9", 1), "there is no node node9")
    has(h.relay.run("volume", "restore", "--all", "--from", "daily", "-n", "shpo", status=1), "no claim in the namespace shpo", "spec.volumes.selector")
    has(h.relay.run("objects", "restore", "--from", "daily", "-n", NAMESPACE, "--volumes-from", "dialy", status=1), "there is no Backup dialy")
    newest = h.points("data")[0]
    shown = f"snapshot {newest['SNAPSHOT']} replaces all files", newest["RUN"], newest["READ"], "can be undone", "This replaces all files of shop/data."
    has(h.volume("restore data --from daily", 1), *shown, "add --yes")
    has(h.volume("restore data --from daily --dry-run"), *shown, "Nothing was changed")
    has(h.volume("restore --all --from daily --dry-run"), *shown[:4], "shop/log: snapshot", "of 2 claims")
    same(([r.target for r in h.relay.changes() if not r.target.startswith(JOBS)], h.read("data", "log")), ([], "3 3 3 3"))


def empty_values_are_refused_unless_a_release_took_them(h: Cluster) -> None:
    h.intercept({})
    flags = "--time", "--path", "--snapshot", "--size"
    for words in (*(f"restore data --from daily --dry-run {flag}=" for flag in flags), "restore data --from=", "points data --from=",
                  "points data --source-node="):
        has(h.volume(words, 2), "is empty")
    for argv in ("restore", "--all", "--from", "daily", "-n", ""), ("restore", "", "--undo"):
        has(h.relay.run("volume", *argv, status=2), "is empty")
    same(h.relay.requests, [])
    newest = h.points("data")[0]["SNAPSHOT"]
    for words in "data --source= --source-node= --node= --storage-class=", "--all --source-node=", "data --source /", "data --source shop/", "data --source /data":
        has(h.volume(f"restore {words} --from daily --dry-run"), f"shop/data: snapshot {newest}")
    for command in "undelete", "purge":
        has(h.relay.run("volume", command, "pv/none", "-n", "", status=1), "no node keeps a deleted volume")


def what_was_shown_is_restored_although_a_backup_follows(h: Cluster) -> None:
    newest = h.points("data")[0]
    ours, theirs = pty.openpty()
    with h.spawn("restore data --from daily", theirs) as process:
        try:
            has(read_until(process, "[y/N] "), f"snapshot {newest['SNAPSHOT']} replaces")
            h.back_up("3", "data", "log")
            os.write(ours, b"y\n")
            said = process.communicate(timeout=DEADLINE)[0]
        finally:
            process.kill()
    has(said, f"Restored shop/data as of {newest['READ']}.")
    spec = h.restore_of("data")["spec"]
    same((h.read("data"), spec["snapshot"][:8], spec["source"]), ("2 2", newest["SNAPSHOT"], {"node": "node1"}))
    said = run_undo(h, said)
    has(said, "replaces all files", "Undid the last restore of shop/data.")
    same(h.read("data"), "3 3")
    run_undo(h, said)
    same(h.read("data"), "2 2")


def a_path_of_a_snapshot_is_restored_and_undone(h: Cluster) -> None:
    oldest, kubeconfig = h.points("data")[-1]["SNAPSHOT"], shutil.copy(h.relay.kubeconfig, f"{h.dir}/the owner's")
    said = h.relay.run("volume", "restore", "data", "-n", NAMESPACE, "--from", "daily", "--snapshot", oldest, "--path", "a", "--yes", "--kubeconfig", kubeconfig)
    has(said, f"snapshot {oldest} replaces a.", "can no longer be undone", "This replaces a of shop/data.", "Restored a of shop/data as of", "--kubeconfig '")
    same(h.read("data"), "1 2")
    has(run_undo(h, said), "replaces a.")
    same(h.read("data"), "2 2")


def interrupt(h: Cluster, words: str) -> None:
    with h.spawn(words) as process:
        try:
            read_until(process, "is using the volume")
        finally:
            process.kill()


def only_the_same_command_resumes_a_restore(h: Cluster) -> None:
    shop, oldest = shop_of(h), h.points("data")[-1]["SNAPSHOT"]
    shop.start("app", "data", "log")
    interrupt(h, f"restore data --from daily --snapshot {oldest} --yes")
    has(h.volume("restore data --from daily --yes", 1), "another restore of data has not finished")
    h.api().delete("volumerestore", "data", namespace=NAMESPACE)
    interrupt(h, "restore data --from daily --yes")
    uid = h.restore_of("data")["metadata"]["uid"]
    with h.spawn("restore data --from daily --yes") as process:
        try:
            read_until(process, "this resumes the restore")
            shop.stop("app")
            has(process.communicate(timeout=DEADLINE)[0], "Restored shop/data", "To undo")
        finally:
            process.kill()
    same((process.returncode, h.restore_of("data")["metadata"]["uid"], h.read("data")), (0, uid, "3 3"))


def a_user_without_the_right_to_list_restores_as_before(h: Cluster) -> None:
    rules = [{"apiGroups": ["*"], "resources": ["backups", "backups/content", "volumerestores", "persistentvolumeclaims"], "verbs": ["*"]}]
    h.api().apply(thing("ClusterRole", "restorer", "rbac.authorization.k8s.io/v1", rules=rules))
    pods.kubectl(h, "create", "clusterrolebinding", "restorer", "--clusterrole=restorer", "--user=restorer")
    for words in "data", "--all":
        h.write("4", "data")
        has(h.volume(f"restore {words} --from daily --yes --as restorer"), NO_POINT, "forbidden", "Restored shop/data")
        same((h.read("data"), h.restore_of("data")["spec"]), ("3 3", {"backupName": "daily"}))


def all_takes_the_selected_claims_and_is_undone(h: Cluster) -> None:
    shop = shop_of(h)
    h.use("other", "media", "cache", node="node2")
    h.back_up("5", "data", "log", "media", "cache")
    shop.stop("other")
    h.api().patch("pvc", "media", {"metadata": {"labels": None}}, NAMESPACE)
    shop.claim("unused")
    h.api().patch("pvc", "unused", {"metadata": {"labels": SELECTED}}, NAMESPACE)
    h.write("6", "data", "log", "media", "cache")

    def without_claims(request: Request) -> Reply:
        reply = h.forward(request)
        reply.body["status"]["volumes"].update(claims=[], truncated=True)
        return reply

    h.intercept({f"GET {DAILY}": without_claims})
    said = h.volume("restore --all --from daily --yes")
    has(said, "shop/unused is left as it is", "of 3 claims")
    same((h.read("data", "log", "cache", "media"), "media" in said), ("5 5 5 5 5 5 6 6", False))
    assert len(h.sent("POST", JOBS)) <= 2 * 4
    run_undo(h, said)
    same(h.read("data", "log", "cache", "media"), "6 6 6 6 6 6 6 6")
    said = h.volume("restore --all --undo --yes", 1)
    has(said, "nothing was changed", "keelson volume restore CLAIM --undo")
    same((h.read("data", "log", "cache"), "Undid" in said), ("6 6 6 6 6 6", False))
    h.api().delete("pvc", "unused", namespace=NAMESPACE)


def the_undo_of_all_names_a_claim_that_has_lost_its_restore(h: Cluster) -> None:
    h.volume("restore --all --from daily --yes")
    has(h.volume("restore data --from daily --path nope --yes", 1), "does not have the path nope")
    same(h.restore_of("data"), {})
    remedy = "restore data --undo"
    has(h.volume("restore --all --undo --yes", 1), "shop/data is left as it is", f"keelson volume {remedy} --namespace shop --dry-run", "1 of 3 claims were not undone")
    same(h.read("data", "log", "cache"), "5 5 6 6 6 6")
    h.volume(f"{remedy} --yes")
    same(h.read("data"), "6 6")
    h.volume("restore --all --from daily --yes")
    h.volume(f"{remedy} --yes")
    said = h.volume("restore --all --undo --yes", 1)
    has(said, "shop/data is left as it is: it has had another restore or an undo since")
    assert remedy not in said, said


def the_hint_of_all_cancels_what_is_unfinished(h: Cluster) -> None:
    shop = shop_of(h)
    shop.start("app", "data", "log")
    wait_until_after(time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime()))
    with h.spawn("restore --all --from daily --yes") as process:
        try:
            said = read_until(process, "is using the volume")
        finally:
            process.kill()
    has(said, "stay replaced until you run: keelson volume restore --all --undo --namespace shop")
    [command] = re.findall(r"To cancel .*: kubectl (.*)$", said, re.M)
    shop.restore_reaches("cache", "Succeeded")
    pods.kubectl(h, *command.split())
    same([claim for claim in ("data", "log", "cache") if h.restore_of(claim)], ["cache"])
    shop.stop("app")
    said = h.volume("restore --all --undo --yes", 1)
    has(said, *(f"shop/{claim} is left as it is: its node keeps nothing that this --all has replaced" for claim in ("data", "log")), "of 1 claim.")
    same((h.read("data", "log", "cache"), "--undo" in said), ("6 6 6 6 6 6", False))


def a_backup_between_two_lists_does_not_part_a_pods_volumes(h: Cluster) -> None:
    shop_of(h).start("app", "data", "log")
    done: list[str] = []

    def back_up_before_log(request: Request) -> Reply:
        if request.json["spec"]["claim"]["name"] == "log" and not done:
            until(lambda: [job.get("status", {}).get("phase") for job in h.api().list("volumejobs") if job["spec"]["type"] == "List"],
                  lambda phases: set(phases) == {"Succeeded"})
            done.append(h.back_up("7", "data", "log", "cache"))
            shop_of(h).stop("app")
            h.write("8", "data", "log")
        return h.forward(request)

    h.intercept({f"POST {JOBS}": back_up_before_log})
    h.volume("restore --all --from daily --yes")
    same((len(done), h.read("data", "log")), (1, "7 7 7 7"))


def a_resumed_all_keeps_its_points_and_what_can_be_undone(h: Cluster) -> None:
    shop = shop_of(h)
    h.write("9", "data", "log", "cache")
    shop.start("app", "data")
    h.intercept({f"POST {RESTORES}*": lambda r: failure(500, "lost") if r.json["metadata"]["name"] == "log" else h.forward(r)})
    has(h.volume("restore --all --from daily --yes", 1), "lost")
    shop.restore_reaches("cache", "Succeeded")
    run = h.back_up("10", "log")
    h.intercept({})
    with h.spawn("restore --all --from daily --yes") as process:
        try:
            read_until(process, "is using the volume")
            shop.stop("app")
            said = process.communicate(timeout=DEADLINE)[0]
        finally:
            process.kill()
    same(([r.json["metadata"]["name"] for r in h.sent("POST", RESTORES)], h.read("data", "log", "cache")), (["log"], "7 7 7 7 7 7"))
    assert "Restored shop/cache" not in said, said
    run_undo(h, said)
    same(h.read("data", "log", "cache"), "9 9 10 10 9 9")
    [older] = re.findall(f"may share a pod with it has the later run {run}.* --time (.*)", h.volume("restore --all --from daily --dry-run"))
    same(h.volume(f"restore --all --from daily --time {older} --dry-run").count(f"from the run {older}"), 3)


def change_lists(h: Cluster, change: Callable[[Object, Object], None], **routes: Any) -> None:
    """change(spec, status) of each List job that has succeeded."""
    def relay(request: Request) -> Reply:
        reply = h.forward(request)
        if reply.body.get("status", {}).get("phase") == "Succeeded":
            change(reply.body["spec"], reply.body["status"])
        return reply
    h.intercept({f"GET {JOBS}/*": relay, **routes})


def all_does_not_give_a_pod_the_data_of_two_clusters(h: Cluster) -> None:
    def of_a_copy(*claims: str) -> None:
        def change(spec: Object, status: Object) -> None:
            if spec["claim"]["name"] in claims:
                status["reason"], status["point"]["cluster"] = "OtherCluster", "copy"
        change_lists(h, change)

    of_a_copy("log")
    has(h.volume("restore --all --from daily --dry-run", 1), "shop/data is left as it is: only another cluster has such a backup of log",
        "2 of 3 claims would not be restored")
    of_a_copy("data", "log")
    has(h.volume("restore --all --from daily --dry-run"), "another cluster, with the ID copy", "This replaces all files of 3 claims")
    h.intercept({})


def a_failed_list_leaves_out_only_what_may_share_a_pod(h: Cluster) -> None:
    h.write("11", "data", "log", "cache")
    change_lists(h, lambda spec, status: status.update(phase="Failed", message="unreadable") if spec["claim"]["name"] == "log" else None)
    has(h.volume("restore --all --from daily --yes", 1), "shop/log is left as it is: unreadable", "shop/data is left as it is", "2 of 3 claims were not restored")
    same(h.read("data", "log", "cache"), "11 11 11 11 7 7")
    h.intercept({})
    has(h.volume("restore --all --from daily --yes"), "shop/cache: an earlier run of this command has finished it", "of 2 claims")


def repeating_all_restores_only_what_was_left_out(h: Cluster) -> None:
    h.back_up("12", "data", "log", "cache")
    h.write("13", "data", "log", "cache")
    change_lists(h, lambda spec, status: status.update(phase="Failed", message="down") if spec["claim"]["name"] == "cache" else None)
    has(h.volume("restore --all --from daily --yes", 1), "1 of 3 claims were not restored", "the same command restores only the claims that are left")
    h.back_up("14", "cache")
    h.intercept({})
    said = h.volume("restore --all --from daily --yes")
    same(([r.json["metadata"]["name"] for r in h.sent("POST", RESTORES)], h.read("data", "log", "cache")), (["cache"], "12 12 12 12 12 12"))
    has(h.volume("restore --all --from daily --dry-run"), "This replaces all files of 3 claims")
    run_undo(h, said)
    same(h.read("data", "log", "cache"), "13 13 13 13 14 14")


def wait_until_after(moment: str) -> None:
    until(lambda: time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime()), lambda now: now > moment)


def a_partial_all_binds_only_its_own_command_and_spares_later_restores(h: Cluster) -> None:
    def annotate(name: str, value: str | None) -> None:
        h.api().patch("volumerestore", "log", {"metadata": {"annotations": {f"machine.keelson.dev/{name}": value}}}, NAMESPACE)

    def everywhere() -> str:
        return h.relay.run("volume", "restore", "--all", "--from", "daily", "--dry-run", "--request-timeout=0")

    change_lists(h, lambda spec, status: status.update(phase="Failed", message="down") if spec["claim"]["name"] == "cache" else None)
    h.volume("restore --all --from daily --yes", 1)
    h.intercept({})
    began = h.restore_of("log")["metadata"]["annotations"]["machine.keelson.dev/restore-set"]
    wait_until_after(began)
    h.volume("restore data --undo --yes")
    h.write("mine", "data")
    run = h.back_up("newer", "cache")
    fresh, passed_over = (f"from the run {run}", "of 3 claims"), f"Warning: its newer run {run} is passed over"
    said = everywhere()
    has(said, *fresh)
    assert "resumes" not in said, said
    annotate("restore-set-namespace", None)
    has(everywhere(), f"resumes the --all of {began}, which the VolumeRestore shop/log", passed_over, "Warning: shop/data is left as it is")
    annotate("restore-set", "2100-01-01T00:00:00Z")
    has(everywhere(), *fresh)
    annotate("restore-set", began)
    annotate("restore-set-namespace", NAMESPACE)
    has(h.volume("restore --all --from daily --yes"), passed_over, "Warning: shop/data is left as it is", "of 1 claim.")
    same(h.read("data"), "mine mine")


def so_does_an_unfinished_all(h: Cluster) -> None:
    shop = shop_of(h)
    shop.start("app", "data", "log")
    wait_until_after(time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime()))
    with h.spawn("restore --all --from daily --yes") as process:
        try:
            read_until(process, "is using the volume")
        finally:
            process.kill()
    shop.restore_reaches("cache", "Succeeded")
    wait_until_after(h.restore_of("cache")["metadata"]["annotations"]["machine.keelson.dev/restore-set"])
    h.volume("restore cache --undo --yes")
    has(h.relay.run("volume", "restore", "--all", "--from", "daily", "--dry-run", "--request-timeout=0", status=1),
        "an --all with --namespace shop is still restoring shop/")
    has(h.volume("restore --all --from daily --dry-run"), "Warning: shop/cache is left as it is")
    shop.stop("app")
    for claim in "data", "log":
        shop.restore_reaches(claim, "Succeeded")


def a_lost_backup_is_a_problem_unless_the_owner_chose_the_snapshot(h: Cluster) -> None:
    shop, target = shop_of(h), Path(h.dir, "target")
    h.back_up("15", "data", "log", "cache")
    lost_run = h.back_up("16", "data", "log", "cache")
    lost, older = h.points("data")[:2]
    shop.restic(target, "forget", lost["SNAPSHOT"])
    warning = f"the run {older['RUN']} is older than expected (OlderBackup)"
    has(h.volume("points data"), warning)
    for words in "data", "data --time 2100-01-01T00:00:00Z", "--all":
        has(h.volume(f"restore {words} --from daily --yes"), warning)
        same((h.read("data"), h.restore_of("data")["status"].get("reason")), ("15 15", "OlderBackup"))
        has(shop.keelson("health", status=1), "Problem: in the restore of the claim shop/data")
    same((h.restore_of("log")["status"]["point"]["time"], h.restore_of("log")["status"].get("reason")), (lost_run, None))
    assert "OlderBackup" not in h.volume(f"restore data --from daily --snapshot {older['SNAPSHOT']} --yes")
    assert "acknowledge" not in shop.keelson("health", status=None)
    change_lists(h, lambda _, status: status.update(message="a snapshot is unreadable"))
    for words in "points log", "restore log --from daily --dry-run":
        has(h.volume(words), "Warning: in the Backup daily, a snapshot is unreadable.")
    h.intercept({})


def a_pod_that_starts_during_a_run_gets_one_moment(h: Cluster) -> None:
    shop = shop_of(h)
    h.write("17", "data", "log")
    log, away = h.directory("log"), Path(h.dir, "away")
    log.rename(away)  # so that its job stays due
    run = shop.back_up("daily", "data")
    shop.reaches("daily", "log", "Failed")
    shop.start("app", "data", "log", wait=False)
    until(lambda: h.api().get("pod", "app", NAMESPACE)["status"], lambda status: "startTime" in status)
    h.write("18", "data")
    for name in "ab":
        (away / name).write_text("18")
    away.rename(log)
    same(shop.reaches("daily", "log", "Succeeded")["time"], run)
    shop.stop("app")
    h.write("19", "data", "log")
    h.volume("restore --all --from daily --yes")
    same(h.read("data", "log"), "18 18 18 18")


def a_partners_retry_does_not_copy_a_restored_claim_again(h: Cluster) -> None:
    shop = shop_of(h)
    log, away = h.directory("log"), Path(h.dir, "away")
    log.rename(away)
    run = shop.back_up("daily", "data")
    shop.reaches("daily", "log", "Failed")
    jobs = {job["spec"]["claim"]["name"]: job for job in h.api().list("volumejobs") if job["spec"]["type"] == "Backup" and job["spec"]["backupName"] == "daily"}
    path = f"{MACHINE}/nodemachines/node1/volumejob?job={jobs['log']['metadata']['name']}&volumes={jobs['data']['spec']['volumeName']}"

    def members() -> list[str]:
        body = h.api().request("GET", path, Impersonate_User="system:node:node1", Impersonate_Group="system:nodes")[2]
        return [job["spec"]["claim"]["name"] for job in json.loads(body)["job"]["members"]]

    same(members(), ["log", "data"])
    wait_until_after(run)
    h.volume("restore data --from daily --yes")
    until(lambda: h.api().get("pvc", "data", NAMESPACE)["metadata"]["annotations"], lambda found: "machine.keelson.dev/awaits-restore" not in found)
    same(members(), ["log"])
    away.rename(log)
    shop.reaches("daily", "log", "Succeeded")


def other_clusters_unreadable_files_and_lack_of_space_are_pointed_out(h: Cluster) -> None:
    def change(spec: Object, status: Object) -> None:
        status.update(undoable=False, reason="OtherCluster")
        for point in status["point"], status["points"][0]:
            point.update(cluster="copy", incomplete=True)
        status["points"][1]["cluster"] = "former"

    def with_predecessor(request: Request) -> Reply:
        reply = h.forward(request)
        reply.body["status"]["volumes"]["predecessors"] = [{"cluster": "former"}]
        reply.body["status"]["volumes"]["repositories"] = [{"node": "node1", "damaged": True}, {"node": "node2", "damaged": True}]
        return reply

    change_lists(h, change, **{f"GET {DAILY}": with_predecessor})
    same([(p["CLUSTER"], p["FILES"]) for p in h.points("data --from daily")[:3]], [("other", "incomplete"), ("predecessor", "complete"), ("this", "complete")])
    listed = h.volume("points data --from daily")
    assert listed.count("is damaged") == 1 and "in the Backup daily, the repository of node1 is damaged" in listed, listed
    said = h.volume("restore data --from daily --yes")
    has(said, "another cluster, with the ID copy", "it is incomplete", "cannot be undone", "repository of node1 is damaged", "another with --snapshot")
    assert "To undo" not in said and "node2" not in said, said
    same(h.restore_of("data")["status"].get("reason"), "OtherCluster")
    h.intercept({})


def a_recreated_backup_says_how_to_find_a_deleted_claim(h: Cluster) -> None:
    shop = shop_of(h)
    h.use("brief", "gone", node="node2")
    h.add_backup("former", namespaces=[NAMESPACE])
    shop.back_up("former", "gone")
    shop.stop("brief")
    h.api().delete(BACKUPS, "former")
    h.api().delete("pvc", "gone", namespace=NAMESPACE)
    h.add_backup("former", namespaces=[NAMESPACE])
    hint, create = ("only the repository of node1 was read", "--source-node"), "restore gone --from former --size 20Mi --node node1 --dry-run"
    has(h.volume("points gone --from former"), *hint)
    has(h.volume(create, 1), *hint)
    has(h.volume(f"{create} --source-node node2"), "on node2", "does not tell whether the volume was encrypted")
    h.api().delete(BACKUPS, "former")


def a_deleted_claim_of_a_node_that_is_down_comes_back_elsewhere(h: Cluster) -> None:
    before = h.points("cache")
    h.api().delete("pvc", "media", namespace=NAMESPACE)
    same([p["NODE"] for p in h.points("media")], ["node2"])
    until(lambda: h.volume("restore media --from daily", 1), lambda said: "keelson volume undelete media --namespace shop" in said)
    h.kill("node2")
    h.api().wait_condition("node", "node2", status="Unknown")
    has(h.volume("restore --all --from daily --dry-run", 1), "shop/cache is left as it is: node node2 is not ready", "1 of 3 claims would not be restored")
    with h.spawn("restore cache --from daily --dry-run") as process:
        try:
            read_until(process, "waiting for node node2, which is not ready")
        finally:
            process.kill()
    same(h.points("cache --node node1"), before)
    said = h.volume("restore media --from daily --size 20Mi --node node1")
    has(said, "a new volume gets all files", "on node2", "daily will not back up the new claim", "kubectl label pvc media")
    assert "describe pvc media)" not in said, said
    same((h.read("media"), "To undo" in said), ("5 5", False))


def run_steps(cluster: Cluster, *steps: Callable[[Cluster], None]) -> int:
    return int(hosts.run(cluster, [(step.__name__.replace("_", " "), step) for step in steps]))


hosts.enter_namespace()
sys.exit(run_steps(Cluster(1), the_last_release_restores_as_before) | run_steps(
    Cluster(2, control=1), points_are_listed_for_one_backup_or_all, bad_flags_and_refusals_change_nothing,
    empty_values_are_refused_unless_a_release_took_them,
    what_was_shown_is_restored_although_a_backup_follows, a_path_of_a_snapshot_is_restored_and_undone, only_the_same_command_resumes_a_restore,
    a_user_without_the_right_to_list_restores_as_before, all_takes_the_selected_claims_and_is_undone,
    the_undo_of_all_names_a_claim_that_has_lost_its_restore, the_hint_of_all_cancels_what_is_unfinished,
    a_backup_between_two_lists_does_not_part_a_pods_volumes, a_resumed_all_keeps_its_points_and_what_can_be_undone,
    all_does_not_give_a_pod_the_data_of_two_clusters,
    a_failed_list_leaves_out_only_what_may_share_a_pod, repeating_all_restores_only_what_was_left_out,
    a_partial_all_binds_only_its_own_command_and_spares_later_restores, so_does_an_unfinished_all,
    a_lost_backup_is_a_problem_unless_the_owner_chose_the_snapshot, a_pod_that_starts_during_a_run_gets_one_moment,
    a_partners_retry_does_not_copy_a_restored_claim_again,
    other_clusters_unreadable_files_and_lack_of_space_are_pointed_out, a_recreated_backup_says_how_to_find_a_deleted_claim,
    a_deleted_claim_of_a_node_that_is_down_comes_back_elsewhere))
