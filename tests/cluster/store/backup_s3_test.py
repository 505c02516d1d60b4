#!/usr/bin/env python3
# binary: shipped
# timeout: 600
"""Backups in a bucket: with a mock, then with SeaweedFS, and docs/recover/backups.md."""

import base64
import http.server
import json
import os
import pathlib
import re
import subprocess
import sys
from typing import Any

TESTS = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..")
sys.path[:0] = [os.path.join(TESTS, "lib"), os.path.join(TESTS, "docs")]
import hosts  # noqa: E402
import pages  # noqa: E402
import s3  # noqa: E402
from backup import Backup  # noqa: E402
from control import expect  # noqa: E402
from pods import Object, apply, get, kubectl, same, thing, until, wait_event  # noqa: E402
from s3 import Mock  # noqa: E402
from steps import Skip  # noqa: E402

PAGE = "docs/recover/backups.md"
VERSION, BACKUPS = "machine.keelson.dev/v1alpha1", "backups.machine.keelson.dev"
PROXY_PORT = 3128
CONFIG = f"backup: {{passphrase: twelve letters or more}}\noutbound: {{https_proxy: 'http://{s3.OUTSIDE}:{PROXY_PORT}'}}\n"
world: dict[str, Any] = {}


def backup(name: str, target: Object, **spec: Any) -> Object:
    return thing("Backup", name, VERSION, spec={"s3": {"bucket": "backups", "secretName": "backup-s3", **target}, **spec})


def mock(**more: Any) -> Object:
    return {"endpoint": f"http://{s3.OUTSIDE}:{world['mock']}/api/", "region": Mock.REGION, "secretName": "mock", **more}


def put_secret(h: hosts.Hosts, name: str, **data: str) -> None:
    apply(h, {**thing("Secret", name, stringData={"AWS_ACCESS_KEY_ID": s3.KEY_ID, "AWS_SECRET_ACCESS_KEY": f"\ufeff{s3.SECRET_KEY}\r\n", **data}),
              "metadata": {"name": name, "namespace": "kube-system"}})


def reaches(h: hosts.Hosts, name: str, phase: str, message: str = "") -> Object:
    def status() -> Object:
        o = get(h, BACKUPS, name)
        found = o.get("status", {}).get("s3", {})
        return dict(found) if found.get("observedGeneration") == o["metadata"]["generation"] else {}
    return dict(until(status, lambda s: s.get("phase") == phase and message in s.get("message", "")))


def key_of(status: Object) -> str:
    return str(status["url"].removeprefix("s3://backups/"))


def health(h: hosts.Hosts) -> str:
    return subprocess.run([h.binary, "health", "--kubeconfig", h.kubeconfig("node1")], capture_output=True, text=True).stdout


def seaweed() -> s3.Seaweed:
    if "seaweed" not in world:
        raise Skip("no SeaweedFS")
    found: s3.Seaweed = world["seaweed"]
    return found


def invalid_settings_are_rejected(h: hosts.Hosts) -> None:
    h.up()
    world["mock"] = s3.serve(http.server.ThreadingHTTPServer((s3.OUTSIDE, 0), Mock))
    cases: list[tuple[str, Object, Object]] = [
        ("endpoint", {"endpoint": "http://user:hidden@example.test"}, {}), ("prefix", {"prefix": "a/../b"}, {}), ("bucket", {"bucket": "a/b"}, {}),
        ("addressing", {"addressing": "VirtualHost"}, {}), ("ca", {"ca": "text"}, {}), ("keep", {"keep": -1}, {}), ("allowPlain", {}, {"plain": True})]
    said = kubectl(h, "create", "--validate=false", "-f", "-", check=False,
                   input="\n".join(json.dumps(backup("bad", mock(**target), **spec)) for _, target, spec in cases))
    same(re.findall(r"spec\.s3\.(\w+):", said), [field for field, _, _ in cases])
    expect("hidden" not in said, said)
    kubectl(h, "create", "clusterrole", "backups", "--verb=create", f"--resource={BACKUPS}")
    kubectl(h, "create", "clusterrolebinding", "backups", "--clusterrole=backups", "--user=limited")
    said = kubectl(h, "create", "--validate=false", "--as=limited", "-f", "-", check=False, input=json.dumps(backup("bad", mock())))
    expect("requires the rights to get backups/content" in said, said)


def failures_are_reported_and_retried(h: hosts.Hosts) -> None:
    apply(h, backup("one", mock()))
    reaches(h, "one", "Failed", "the Secret kube-system/mock does not exist")
    put_secret(h, "mock", AWS_SESSION_TOKEN="expired-token")
    reaches(h, "one", "Failed", "403 Forbidden: AccessDenied")
    wait_event(h, "one", "AccessDenied")
    expect("Problem: the upload of the Backup one has failed" in health(h), health(h))
    expect('keelson_backup_failed{backup="one",location="s3"} 1' in h.api().text("/metrics"), "the metric")
    shown = kubectl(h, "get", f"{BACKUPS},events", "-A", "-o", "json") + h.log("node1", 10000)
    expect(not any(secret in shown for secret in (s3.KEY_ID, s3.SECRET_KEY, "expired-token")), "credentials are shown")
    put_secret(h, "mock", AWS_SESSION_TOKEN=Mock.TOKEN)
    world["key"] = key_of(reaches(h, "one", "Uploaded"))
    same(list(Mock.objects), [world["key"]])
    expect("Backup" not in health(h), health(h))


def retention_deletes_only_its_own(h: hosts.Hosts) -> None:
    here = world["key"].split("/")[0]
    old = [f"{here}/one-2001010{day}T000000Z.backup" for day in range(1, 6)]
    foreign = ["0123456789abcdef/one-20010101T000000Z.backup", f"{here}/one-more-20010101T000000Z.backup", f"{here}/one-notes.txt",
               f"{here}/one-20010101T000000Z.backup.copy", f"{here}/one/one-20010101T000000Z.backup"]
    Mock.objects.update(dict.fromkeys(old + foreign, b""))
    Mock.refused.add("DELETE")
    Mock.requests.clear()
    apply(h, backup("one", mock(keep=3)))
    reaches(h, "one", "Failed", "the backup is in the bucket, but deleting an old one failed")
    Mock.refused.clear()
    reaches(h, "one", "Uploaded")
    same((sorted(Mock.objects), Mock.requests.count("PUT")), (sorted([world["key"], *old[-2:], *foreign]), 1))
    Mock.requests.clear()
    apply(h, backup("one", mock(keep=0)))
    reaches(h, "one", "Uploaded")
    same(Mock.requests, ["PUT"])


def a_locked_object_waits_for_a_later_upload(h: hosts.Hosts) -> None:
    old = sorted(key for key in Mock.objects if re.fullmatch(world["key"].split("/")[0] + r"/one-2001\w+\.backup", key))
    Mock.locked.add(old[0])
    apply(h, backup("one", mock(keep=1)))
    reaches(h, "one", "Uploaded", "1 old backups are locked")
    same([key for key in old if key in Mock.objects], old[:1])
    Mock.locked.clear()
    apply(h, backup("one", mock(keep=1), keep=2))
    expect("message" not in reaches(h, "one", "Uploaded") and old[0] not in Mock.objects, list(Mock.objects))


def a_schedule_is_checked_before_it_is_due(h: hosts.Hosts) -> None:
    later = json.dumps(backup("later", mock(secretName="later"), schedule="@every 24h"))
    said = subprocess.run(["kubectl", "--kubeconfig", h.kubeconfig("node1"), "create", "-f", "-"], input=later, capture_output=True, text=True, check=True)
    expect("until the Secret kube-system/later exists" in said.stderr, said)
    reaches(h, "later", "Failed", "does not exist")
    put_secret(h, "later", AWS_SESSION_TOKEN="expired-token")
    reaches(h, "later", "Failed", "cannot list the bucket")
    put_secret(h, "later", AWS_SESSION_TOKEN=Mock.TOKEN)
    reaches(h, "later", "Waiting")


def a_plain_backup_stays_on_the_node(h: hosts.Hosts) -> None:
    apply(h, thing("Backup", "plain", VERSION, spec={"plain": True}))
    until(lambda: get(h, BACKUPS, "plain").get("status", {}).get("phase"), lambda phase: phase == "Ready")
    apply(h, backup("plain", mock()))  # the file is still the plain one
    reaches(h, "plain", "Failed", "is not encrypted")
    expect(not any("plain" in key for key in Mock.objects), list(Mock.objects))
    apply(h, backup("plain", mock(allowPlain=True)))
    key = key_of(reaches(h, "plain", "Uploaded"))
    expect(b"kube-system" in Backup(Mock.objects[key]).text, "its content")
    kubectl(h, "delete", BACKUPS, "--all")


def the_guide_uploads_and_downloads(h: hosts.Hosts) -> None:
    os.mkdir(f"{h.dir}/s3")
    world["seaweed"] = s3.Seaweed(f"{h.dir}/s3")
    world["relay"] = s3.Relay(s3.Seaweed.PORT)
    world["endpoint"] = f"http://{s3.OUTSIDE}:{world['relay'].port}"
    kubectl(h, "create", "configmap", "kept", "--from-literal=a=b")
    shell = world["shell"] = pages.Shell(h.dir)
    shell.env.update(KUBECONFIG=h.kubeconfig("node1"), S3_ENDPOINT=world["endpoint"], S3_BUCKET="backups",
                     AWS_ACCESS_KEY_ID=s3.KEY_ID, AWS_SECRET_ACCESS_KEY=s3.SECRET_KEY)
    (shell.dir / "backup-passphrase.txt").write_text("twelve letters or more\n")
    shell.run(PAGE, "Before you begin")
    shell.run(PAGE, "Upload backups to S3")
    shell.run(PAGE, "Download a backup from S3")
    shell.check_all_run("tests/cluster/store/backup_s3_test.py")
    expect((shell.dir / "cluster.backup").read_bytes() == next(pathlib.Path(h.host("node1").data, "store/backups").glob("first-*")).read_bytes(),
           "the content")


def a_bucket_with_object_lock_keeps_what_retention_hides(h: hosts.Hosts) -> None:
    server = seaweed()
    server.request("/locked", "-X", "PUT", "-H", "x-amz-bucket-object-lock-enabled: true")
    server.request("/locked?object-lock=", "-X", "PUT", "-H", "Content-Type: application/xml", "--data-binary",
                   "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule><DefaultRetention>"
                   "<Mode>COMPLIANCE</Mode><Days>1</Days></DefaultRetention></Rule></ObjectLockConfiguration>")
    apply(h, backup("locked", {"endpoint": world["endpoint"], "bucket": "locked", "keep": 1}, schedule="@every 2s"))
    first = until(lambda: reaches(h, "locked", "Uploaded").get("url", ""), bool).removeprefix("s3://locked/")
    until(lambda: server.request("/locked?list-type=2").decode(), lambda listing: first not in listing)
    versions = server.request("/locked?versions=").decode()
    expect(any(first in version for version in re.findall(r"<Version>.*?</Version>", versions, re.S)), versions)
    kubectl(h, "delete", BACKUPS, "locked")


def virtual_host_private_ca_and_proxy(h: hosts.Hosts) -> None:
    server, proxy = seaweed(), s3.Relay(s3.Seaweed.TLS_PORT, PROXY_PORT, proxy=True)
    target = {"endpoint": f"https://{s3.DOMAIN}", "addressing": "VirtualHost", "prefix": "a/b/", "keep": 2}
    apply(h, backup("often", target, schedule="@every 2s"))
    reaches(h, "often", "Failed", "certificate")
    target["ca"] = pathlib.Path(server.ca).read_text()
    put_secret(h, "wrong", AWS_SECRET_ACCESS_KEY="another")
    apply(h, backup("often", {**target, "secretName": "wrong"}, schedule="@every 2s"))
    reaches(h, "often", "Failed", "SignatureDoesNotMatch")
    apply(h, backup("often", target, schedule="@every 2s"))
    first = key_of(reaches(h, "often", "Uploaded"))
    until(lambda: [key for key in server.keys() if key.startswith("a/b/")], lambda keys: len(keys) == 2 and first not in keys)
    same(set(proxy.connects), {f"backups.{s3.DOMAIN}:443"})
    kubectl(h, "delete", BACKUPS, "often")


def a_large_upload_is_streamed_and_survives_a_cut(h: hosts.Hosts) -> None:
    def memory_kib(name: str) -> int:
        return int(next(line for line in (process / "status").read_text().splitlines() if line.startswith(name)).split()[1])
    server, process = seaweed(), pathlib.Path(f"/proc/{h.roles('node1')['control']}")
    for i in range(24):
        h.api().create(thing("ConfigMap", f"large{i}", data={"a": base64.b64encode(os.urandom(750_000)).decode()}))
    apply(h, thing("Backup", "large", VERSION, spec={}))
    until(lambda: get(h, BACKUPS, "large").get("status", {}).get("phase"), lambda phase: phase == "Ready")
    (process / "clear_refs").write_text("5")
    before = memory_kib("VmRSS")
    world["relay"].cut_after = 5 << 20
    apply(h, backup("large", {"endpoint": world["endpoint"]}))
    reaches(h, "large", "Failed", "cannot upload")
    world["relay"].cut_after = None
    key = key_of(reaches(h, "large", "Uploaded"))
    expect(memory_kib("VmHWM") - before < 10 << 10, f"{before} KiB grew to {memory_kib('VmHWM')}")
    expect(server.request(f"/backups/{key}") == pathlib.Path(h.host("node1").data, "store/backups", key.split("/")[1]).read_bytes(), "the content")


def a_restored_cluster_has_its_own_directory(h: hosts.Hosts) -> None:
    server = seaweed()
    original = key_of(reaches(h, "first", "Uploaded"))
    h.kill("node1")
    h.wipe("node1")
    h.host("node1").options += ["--restore", str(world["shell"].dir / "cluster.backup")]
    h.start("node1")
    same(get(h, "configmap", "kept")["data"], {"a": "b"})
    kubectl(h, "delete", BACKUPS, "first")  # it had not finished in its own snapshot, so it has failed
    apply(h, backup("first", {"endpoint": world["endpoint"], "prefix": "keelson", "keep": 1}))
    restored = key_of(reaches(h, "first", "Uploaded"))
    expect(restored.split("/")[1] != original.split("/")[1] and {original, restored} <= set(server.keys()), server.keys())


hosts.enter_namespace()
sys.exit(hosts.run(hosts.Hosts(1, options=["--role", "control"], config=CONFIG), [(step.__name__.replace("_", " "), step) for step in (
    invalid_settings_are_rejected, failures_are_reported_and_retried, retention_deletes_only_its_own, a_locked_object_waits_for_a_later_upload,
    a_schedule_is_checked_before_it_is_due, a_plain_backup_stays_on_the_node, the_guide_uploads_and_downloads,
    a_bucket_with_object_lock_keeps_what_retention_hides, virtual_host_private_ca_and_proxy, a_large_upload_is_streamed_and_survives_a_cut,
    a_restored_cluster_has_its_own_directory)]))
