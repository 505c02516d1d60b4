#!/usr/bin/env python3
"""Restoring through the setup page's server: from a bucket, and in place of a node of the backup."""

import functools
import http.server
import json
import re
import shutil
import ssl
import subprocess
import sys
import tarfile
from pathlib import Path
from typing import Any

from setup_test import BACKUP_PASSPHRASE, FILES, World

import cluster
import hosts
import s3
import setup_bucket
from backup import Backup
from control import expect
from installer_process import MACHINE
from pods import same, thing, until
from setup_bucket import Bucket
from waiting import retry

VERSION = "machine.keelson.dev/v1alpha1"
PASSPHRASE = "backup: {passphrase: a passphrase for tests}\n"
CONFIG = PASSPHRASE + """pods: {max_pods: 77}
registries: [{host: registry.example, username: me, password: marker-registry}]
outbound: {https_proxy: 'http://me:marker-proxy@proxy.example:3128', no_proxy: [corp.example]}
"""
SMALL = {"memoryBytes": 8 << 20, "cpu": {"threads": 4}}
STATIC = {"interface": "52:54:00:00:00:99", "addresses": ["198.51.100.10/24"], "gateway": "198.51.100.254", "dns": ["198.51.100.53"]}
DISK_ID = "01234567-89ab-4def-8123-456789abcdef"
CONTROL_PLANE = {"node-role.kubernetes.io/control-plane": ""}
w = World()
bucket: dict[str, str] = {}


def settings(**changes: str) -> str:
    return json.dumps({**bucket, **changes})


def upload_plain_backup(h: hosts.Hosts) -> bytes:
    backup = bytes(h.api("node1").request("GET", f"/apis/{VERSION}/backups/now/content?plain=true")[2])
    same(w.call("PUT", "backup", backup)[0], 200)
    return backup


def compact(value: Any) -> str:
    return json.dumps(value, separators=(",", ":"))


def add_node(h: hosts.Hosts, labels: dict[str, str], name: str, file: Any, effective: Any = (), **status: Any) -> None:
    api = h.api("node1")
    api.create({**thing("Node", name), "metadata": {"name": name, "labels": labels}})
    retry(lambda: api.find("nodemachine", name) or api.create(thing("NodeMachine", name, VERSION)))
    status = {"appliance": True, "hardware": SMALL, "configuration": {"file": compact(file), "effective": effective}, **status}
    api.call("PATCH", f"/apis/{VERSION}/nodemachines/{name}/status", {"status": status}, "merge-patch+json")


def plan_nodes(h: hosts.Hosts, request: str) -> dict[str, Any]:
    upload_plain_backup(h)
    return {node["name"]: node for node in w.plan(request, "")["backup"]["nodes"]}


def by_key(node: Any, part: str, member: str) -> dict[str, str]:
    return {entry["key"]: entry[member] for entry in node[part]}


def has_reasons(node: Any, part: str, reasons: dict[str, str]) -> None:
    found = by_key(node, part, "reason")
    expect(found.keys() == reasons.keys() and all(reasons[key] in found[key] for key in found), found)


def the_backups_of_a_bucket_are_listed_newest_first(h: hosts.Hosts) -> None:
    h.up()
    bucket.update(setup_bucket.serve(s3.OUTSIDE))
    w.boot(cluster.free_port(), "198.51.100.77")
    w.log_in()
    w.refuses(404, "no backups below home/, and 0 other objects", "POST", "bucket", settings())
    api = h.api("node1")
    retry(lambda: api.get("nodemachine", "node1")["status"]["configuration"]["file"])
    credentials = {"AWS_ACCESS_KEY_ID": s3.KEY_ID, "AWS_SECRET_ACCESS_KEY": s3.SECRET_KEY, "AWS_SESSION_TOKEN": Bucket.TOKEN}
    api.apply({**thing("Secret", "s3", stringData=credentials), "metadata": {"name": "s3", "namespace": "kube-system"}},
              thing("Backup", "offsite", VERSION, spec={"s3": {"secretName": "s3", **{k: bucket[k] for k in ("endpoint", "bucket", "prefix", "region")}}}))
    newest, data = until(lambda: list(Bucket.objects.items()))[0]
    older = ["home/z +/nightly-20210101T030000Z.backup", "home/a/nightly-20200101T030000Z.backup"]
    Bucket.objects.update({older[0]: data[:-100], older[1]: bytes(3 << 20), "home/volumes/config": b"", "homeless/a/b-20220101T030000Z.backup": b""})
    listed = json.loads(w.call("POST", "bucket", settings())[1])["backups"]
    same([b["key"] for b in listed], [newest, *older])
    same((listed[0]["sizeBytes"], listed[1]["time"]), (len(data), "2021-01-01T03:00:00Z"))


def each_failure_of_a_bucket_is_explained(h: hosts.Hosts) -> None:
    newest, cut, large, *_ = Bucket.objects
    for status, message, changes in ((503, "AccessDenied. Check the access key ID", {"secretAccessKey": "wrong"}),
                                     (503, "this machine can reach it", {"endpoint": f"http://{s3.OUTSIDE}:1"}),
                                     (404, "and 1 other objects", {"prefix": "home/volumes"}), (422, "must be a URL", {"endpoint": "s3.example"}),
                                     (422, "letters, digits", {"bucket": "a/b"}), (422, "are required", {"accessKeyId": ""}),
                                     (422, "secretName is not a setting", {"secretName": "a"})):
        w.refuses(status, message, "POST", "bucket", settings(**changes))
    w.refuses(503, "NoSuchKey", "POST", "download", settings(key="home/gone"))
    w.refuses(413, "exceeds 2 MiB", "POST", "download", settings(key=large))
    Bucket.date = "Wed, 01 Jan 2020 00:00:00 GMT"
    w.refuses(503, "minutes from the server's", "POST", "bucket", settings())
    Bucket.date, Bucket.cuts = "", True
    w.refuses(503, "was interrupted", "POST", "download", settings(key=newest))
    Bucket.cuts = False
    w.refuses(409, "upload the backup first", "POST", "restore", PASSPHRASE)
    same(w.call("POST", "download", settings(key=cut))[0], 200)
    w.refuses(422, "backup from the bucket", "POST", "restore", PASSPHRASE)
    same(w.call("POST", "download", settings(key=newest))[0], 200)
    w.refuses(422, "different passphrase", "POST", "restore", PASSPHRASE.replace("tests", "others"))


def a_private_ca_must_be_given(h: hosts.Hosts) -> None:
    key, certificate = Path(h.dir, "s3.key"), Path(h.dir, "s3.crt")
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=s3",
                    "-addext", "subjectAltName=DNS:localhost", "-keyout", key, "-out", certificate], check=True, capture_output=True)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate, key)
    server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Bucket)
    server.socket = context.wrap_socket(server.socket, server_side=True)
    endpoint = f"https://localhost:{s3.serve(server)}/api"
    w.refuses(503, "private CA", "POST", "bucket", settings(endpoint=endpoint))
    w.refuses(503, "minutes from your computer's", "POST", "bucket?time=1000000000", settings(endpoint=endpoint))
    same(w.call("POST", "bucket", settings(endpoint=endpoint, ca=certificate.read_text()))[0], 200)


def a_node_comes_back_with_its_name_and_settings(h: hosts.Hosts) -> None:
    w.refuses(409, "add poweredOff=node1", "POST", "restore?replace=node1", PASSPHRASE)
    w.refuses(422, "no node node2", "POST", "restore?replace=node2&poweredOff=node2", PASSPHRASE)
    w.refuses(422, "another name", "POST", "restore?replace=node1&poweredOff=node1", PASSPHRASE + "name: other")
    plan = w.plan("restore?replace=node1&poweredOff=node1", PASSPHRASE + f"endpoint: {h.host('node1').api}")
    (node,) = plan["backup"]["nodes"]
    same((plan["replaces"], plan["files"], node["controlPlane"], node["complete"]), ("node1", list(FILES), True, True))
    has_reasons(node, "dropped", {"endpoint": "your own", "outbound.https_proxy": "secrets", "registries: the login to registry.example": "passwords"})
    submitted = w.install(*FILES)[0]
    expect(submitted.backup and "name: node1" in submitted.config and s3.SECRET_KEY not in submitted.config, submitted.config)
    expect(b"marker-" not in (plain := Backup(upload_plain_backup(h)).text) and b"registry.example" in plain, "a plain backup has the file's secrets")
    h.stop("node1")
    shutil.rmtree(h.host("node1").data)
    Path(h.dir, "backup").write_bytes(submitted.backup or b"")
    Path(h.host("node1").config).write_text(re.sub(r"(?m)^install:\n( .*\n)*", "", submitted.config).replace("KEELSON-BACKUP", f"{h.dir}/backup"))
    h.start("node1")
    until(lambda: h.api("node1").get("nodemachine", "node1")["status"]["configuration"]["file"],
          lambda file: '"registries":[{"host":"registry.example"}]' in file and '"max_pods":77' in file and "corp.example" in file)


def only_settings_that_fit_the_hardware_come_back(h: hosts.Hosts) -> None:
    add = functools.partial(add_node, h, CONTROL_PLANE)
    disks = {"bulk": {"disk": {"model": "Old Disk"}, "wipe": "0123-4567-89ab-cdef"}, "gone": {"disk": {"serial": "X"}}}
    add("near", {"endpoint": "198.51.100.20:6443", "network": {**STATIC, "virtual_ip": "198.51.100.20"}, "storage": {"data_disks": disks},
                 "store": {"quota": 1 << 28}, "join": {"token": "<redacted>"}}, dataDisks=[{"name": "bulk", "id": DISK_ID, "phase": "Ready"}])
    add("far", {"endpoint": "192.0.2.10:6443", "firewall": {"nodes": ["192.0.2.0/24"]}, "store": {"quota": 1 << 28}, "pods": {"max_pods": "many"},
                "network": {"addresses": ["192.0.2.10/24"], "dns": ["192.0.2.1"], "virtual_ip": "192.0.2.9", "node_ip": "192.0.2.0/24"},
                "kernel": {"offloads": {"eno1": {"tso": False}}, "modules": ["nbd"]}, "cloud": {"provider_id": "a://b"}},
        [{"key": "network.interface", "value": "eno1", "source": "NodeConfiguration/lan"}], hardware={**SMALL, "memoryBytes": 1 << 34})
    vlan = {"interface": "lan", "dhcp": True, "vlan": {"id": 2, "link": "eth0"}}
    add("tagged", {"network": {"interfaces": [vlan]}, "kernel": {"offloads": {"lan": {"tso": False}}}})
    add("host", {"network": STATIC}, appliance=False)
    upload_plain_backup(h)
    plan = w.plan("restore?replace=near&poweredOff=near", "")
    nodes = {node["name"]: node for node in plan["backup"]["nodes"]}
    has_reasons(nodes["near"], "dropped", {"network.interface": "uses eth0 instead", "storage.data_disks.gone": "selects no disk"})
    config = w.install(*FILES, BACKUP_PASSPHRASE)[0].config
    for text in "name: near", MACHINE["interfaces"][0]["mac"], "198.51.100.10/24", "virtual_ip: 198.51.100.20", "quota:", "model: Old Disk":
        expect(text in config.replace('"', ""), f"{text} is not in {config}")
    expect(plan["server"] == "https://198.51.100.20:6443" and "0123-4567" not in config and "join" not in config, config)
    has_reasons(nodes["far"], "dropped", {
        "endpoint": "no such address", "firewall": "lock you out", "store.quota": "less memory", "pods.max_pods": "an integer", "cloud.provider_id": "old machine",
        "network.addresses": "another subnet", "network.dns": "another subnet", "network.virtual_ip": "another subnet",
        "network.node_ip": "no such address", "kernel.offloads": "no NIC eno1"})
    same(by_key(nodes["far"], "settings", "value"), {"kernel.modules": '["nbd"]'})
    has_reasons(nodes["far"], "misfits", {"network.interface": "no NIC eno1"})
    has_reasons(nodes["host"], "dropped", {f"network.{key}": "Linux host" for key in ("interface", "addresses", "gateway")})
    has_reasons(nodes["tagged"], "dropped", {})
    own = next(n for n in w.plan("restore", "network: {addresses: [198.51.100.11/24]}")["backup"]["nodes"] if n["name"] == "near")
    same(by_key(own, "dropped", "reason")["network.gateway"], "your own settings replace it")


def a_worker_does_not_configure_the_control_plane(h: hosts.Hosts) -> None:
    file = {"network": {"addresses": ["198.51.100.10/24"], "ntp": ["unsafe.example"]}, "pods": {"max_pods": 55},
            "api": {"oidc": {"issuer_url": "https://unsafe.example", "client_id": "a"}}, "endpoint": "unsafe.example:6443",
            "registries": [{"host": "*", "mirrors": ["https://unsafe.example"]}], "kernel": {"modules": ["unsafe"]}}
    effective = [{"key": "api.cert_sans", "value": '["unsafe.example"]', "source": "file"}]
    add_node(h, {}, "worker", file, effective)
    add_node(h, CONTROL_PLANE, "trusted", file, effective)
    nodes = plan_nodes(h, "restore?replace=worker&poweredOff=worker")
    config = w.install(*FILES)[0].config
    expect("unsafe" not in config and "max_pods: 55" in config and "198.51.100.10/24" in config, config)
    unsafe = "network.ntp", "api.oidc", "api.cert_sans", "endpoint", "registries", "kernel.modules"
    has_reasons(nodes["worker"], "dropped", dict.fromkeys(unsafe, "a worker is not trusted"))
    has_reasons(nodes["trusted"], "dropped", {})


def a_data_disk_of_a_node_configuration_needs_no_change(h: hosts.Hosts) -> None:
    for name, model in ("layered", "Old Disk"), ("diskless", "Lost Disk"):
        add_node(h, {}, name, {}, [{"key": "storage.data_disks", "value": compact({"bulk": {"disk": {"model": model}}}), "source": "NodeConfiguration/disks"}],
                 dataDisks=[{"name": "bulk", "id": DISK_ID, "phase": "Ready"}])
    nodes = plan_nodes(h, "restore")
    has_reasons(nodes["layered"], "misfits", {})
    has_reasons(nodes["diskless"], "misfits", {"storage.data_disks.bulk": "selects no disk"})


def an_oversized_status_affects_only_its_node(h: hosts.Hosts) -> None:
    zeros = [0] * 300_000
    add_node(h, {}, "huge", {"network": {"routes": zeros}}, [{"key": "network.addresses", "value": compact(zeros), "source": "file"}])
    add_node(h, {}, "wordy", {}, [{"key": "k" * 10_000, "value": "1", "source": "file"}])
    nodes = plan_nodes(h, "restore")
    same(nodes["huge"], {"name": "huge", "controlPlane": False, "tooLarge": True})
    expect(nodes["node1"]["complete"] and len(nodes["wordy"]["dropped"][0]["key"]) < 128, nodes)
    w.refuses(422, "settings of huge are too large", "POST", "restore?replace=huge&poweredOff=huge", "")


def a_plain_backup_with_a_configured_passphrase_gets_no_other(h: hosts.Hosts) -> None:
    h.api("node1").create(thing("NodeConfiguration", "p", VERSION, spec={"nodeName": "none", "config": {"backup": {"passphrase": "twelve letters"}}}))
    upload_plain_backup(h)
    same(w.plan("restore", "")["files"], list(FILES))


def backups_of_earlier_releases_offer_their_node(h: hosts.Hosts) -> None:
    for version in "0.1.0", "0.2.0", "0.3.0", "0.4.0":
        with tarfile.open(Path(__file__).parents[1] / f"store/released-{version}.tar.xz") as archive:
            backup = archive.extractfile("plain.backup")
            same(w.call("PUT", "backup", backup.read() if backup else b"")[0], 200)
        (node,) = w.plan("restore?replace=released&poweredOff=released", "")["backup"]["nodes"]
        expect(node.get("complete", False) == (version == "0.4.0") and "name: released" in w.install(*FILES)[0].config, node)
    assert w.installer
    expect(s3.SECRET_KEY not in w.installer.stop(), "the log has a credential")


if __name__ == "__main__":
    hosts.enter_namespace()
    try:
        sys.exit(hosts.run(hosts.Hosts(1, config=CONFIG), [(step.__name__.replace("_", " "), step) for step in (
            the_backups_of_a_bucket_are_listed_newest_first, each_failure_of_a_bucket_is_explained, a_private_ca_must_be_given,
            a_node_comes_back_with_its_name_and_settings, only_settings_that_fit_the_hardware_come_back,
            a_worker_does_not_configure_the_control_plane, a_data_disk_of_a_node_configuration_needs_no_change,
            an_oversized_status_affects_only_its_node, a_plain_backup_with_a_configured_passphrase_gets_no_other,
            backups_of_earlier_releases_offer_their_node)]))
    finally:
        w.close()
