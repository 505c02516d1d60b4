"""What the tests of docs/recover/volume-backups.md share. Claims are in the namespace `shop`."""

import base64
import calendar
import json
import os
import subprocess
import time
from pathlib import Path
from typing import Any

import hosts
import pod_exec
import pods
from api_client import Api
from pods import Object, thing
from waiting import until

PAGE = "docs/recover/volume-backups.md"
VERSION, BACKUPS, NAMESPACE = "machine.keelson.dev/v1alpha1", "backups.machine.keelson.dev", "shop"
NEVER = "0 0 29 2 *"  # or at least not soon
# Owners, modes, links, a hole, and a name that is a pattern.
FILL = ("cd /v && mkdir -p 'a/b[1]' a/b1 && echo one >'a/b[1]/f' && echo other >a/b1/f && echo one >top && ln top hard && ln -s /etc link"
        " && mkfifo pipe && chown 12:34 top a && chmod 4750 top && chmod 2775 . && dd if=/dev/zero of=hole bs=1 count=1 seek=1000000")
LIST = "cd /v && find . | sort | while read -r f; do stat -c '%n %F %a %u:%g %h' \"$f\"; [ ! -f \"$f\" ] || md5sum \"$f\"; done"


def in_shop(item: Object) -> Object:
    return {**item, "metadata": {**item["metadata"], "namespace": NAMESPACE}}


class Shop:
    def __init__(self, api: Api, binary: str, kubeconfig: str) -> None:
        self.api, self.binary, self.kubeconfig = api, binary, kubeconfig

    def claim(self, name: str, size: str = "20Mi", **spec: Any) -> None:
        self.api.apply(thing("Namespace", NAMESPACE))
        self.api.apply(in_shop(thing("PersistentVolumeClaim", name, spec={"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": size}}, **spec})))

    def start(self, name: str, *claims: str, node: str = "node1", wait: bool = True, script: str = "sleep 10000") -> None:
        """The first claim is at /v, and the second at /w."""
        pod = in_shop(pods.pod(name, script, nodeSelector={"kubernetes.io/hostname": node}))
        del pod["spec"]["nodeName"]
        pod["spec"]["volumes"] = [{"name": at, "persistentVolumeClaim": {"claimName": claim}} for at, claim in zip("vw", claims)]
        pod["spec"]["containers"][0]["volumeMounts"] = [{"name": at, "mountPath": f"/{at}"} for at, _ in zip("vw", claims)]
        until(lambda: self.api.find("serviceaccount", "default", NAMESPACE), bool)
        self.api.apply(pod)
        if wait:
            self.wait_ready(name)

    def wait_ready(self, pod: str) -> None:
        self.api.wait_condition("pod", pod, namespace=NAMESPACE)

    def stop(self, pod: str) -> None:
        self.api.delete("pod", pod, namespace=NAMESPACE)

    def run(self, pod: str, script: str) -> str:
        return pod_exec.run(self.api, pod, "sh", "-c", script, namespace=NAMESPACE)

    def status(self, backup: str) -> Object:
        return dict(self.api.get(BACKUPS, backup).get("status", {}))

    def entry(self, backup: str, claim: str) -> Object:
        return next((c for c in self.status(backup).get("volumes", {}).get("claims", []) if c["name"] == claim), {})

    def reaches(self, backup: str, claim: str, phase: str, message: str = "", **options: Any) -> Object:
        return dict(until(lambda: self.entry(backup, claim), lambda c: c.get("phase") == phase and message in c.get("message", ""), **options))

    def trigger(self, backup: str) -> str:
        """Has a scheduled Backup write one file now, by a schedule whose first time is next. Returns the file's time."""
        before = self.api.get(BACKUPS, backup)
        created = calendar.timegm(time.strptime(before["metadata"]["creationTimestamp"], "%Y-%m-%dT%H:%M:%SZ"))
        self.api.patch(BACKUPS, backup, {"spec": {"schedule": f"@every {max(int(time.time()) + 1 - created, 5)}s"}})
        until(lambda: self.status(backup).get("time"), lambda now: now not in (None, before.get("status", {}).get("time")))
        self.api.patch(BACKUPS, backup, {"spec": {"schedule": NEVER}})
        return str(until(lambda: self.status(backup), lambda s: s["phase"] == "Ready" and s["time"] == s.get("volumes", {}).get("time"))["time"])

    def back_up(self, backup: str, *claims: str, **options: Any) -> str:
        at = self.trigger(backup)
        for claim in claims:
            until(lambda: self.entry(backup, claim), lambda c: c.get("time") == at, **options)
        return at

    def verified(self, backup: str) -> None:
        """Waits until expired snapshots are deleted and the repositories verified, after the last run."""
        until(lambda: self.status(backup)["volumes"], lambda v: v.get("repositories") and all(r.get("time") == v["time"] for r in v["repositories"]))

    def restore_reaches(self, claim: str, phase: str, message: str = "") -> None:
        until(lambda: self.api.get("volumerestore", claim, NAMESPACE).get("status", {}),
              lambda s: s.get("phase") == phase and message in s.get("message", ""))

    def keelson(self, *words: str, status: int | None = 0) -> str:
        done = subprocess.run([self.binary, *words, "--kubeconfig", self.kubeconfig], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                              stdin=subprocess.DEVNULL)
        assert status in (None, done.returncode), f"{words}: {done.returncode}: {done.stdout}"
        return done.stdout

    def restore(self, claim: str, backup: str, *flags: str, status: int = 0) -> str:
        return self.keelson("volume", "restore", claim, "--from", backup, "--namespace", NAMESPACE, "--yes", *flags, status=status)

    def secret(self, node: str = "node1") -> dict[str, str]:
        data = self.api.get("secret", f"volume-repository-{node}", "kube-system")["data"]
        return {key: base64.b64decode(value).decode() for key, value in data.items()}

    def restic(self, target: Path, *words: str, node: str = "node1") -> str:
        """On a repository in that directory."""
        secret = self.secret(node)
        return subprocess.run(["restic", "--no-cache", "--repo", target / secret["directory"], *words], check=True, stdout=subprocess.PIPE, text=True,
                              env={"PATH": os.environ["PATH"], "RESTIC_PASSWORD": secret["password"]}).stdout

    def snapshots(self, target: Path, claim: str, node: str = "node1") -> list[str]:
        """The tags of each but `attempt`, `backup`, `commits`, `volume` and `retry`, sorted."""
        found = json.loads(self.restic(target, "snapshots", "--json", "--no-lock", "--path", f"/volumes/{NAMESPACE}/{claim}", node=node))
        return sorted(" ".join(tag for tag in sorted(s["tags"]) if not tag.startswith(("attempt=", "backup=", "commits=", "volume=", "retry"))) for s in found)


def shop_of(h: hosts.Hosts) -> Shop:
    return Shop(h.api(), h.binary, h.kubeconfig("node1"))
