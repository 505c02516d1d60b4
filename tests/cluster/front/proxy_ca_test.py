#!/usr/bin/env python3
"""The front proxy's own CA, in a new cluster and in those restored from backups of 0.3.0 and 0.4.0.
tests/cluster/access/ca_rotation_test.py has several control plane nodes."""

import http.client
import json
import shutil
import ssl
import subprocess
import sys
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parents[1] / "lib"))
import host_node  # noqa: E402
from aggregated import Aggregated, authentication  # noqa: E402
from control import Control, expect, run  # noqa: E402
from pods import thing  # noqa: E402
from waiting import DEADLINE, until  # noqa: E402

PROXY_CA, CLIENT_CA = "requestheader-client-ca-file", "client-ca-file"
# Members of different releases must derive the same key from that backup's CA. This is the end of its public half.
RESTORED_KEY = "j0JC9COr0EpcZfHfdYGl261OcU5PwoBAVSd+LhT6WlQDKGRvc3aglxuz3w=="


def believes_cluster_ca(c: Control) -> bool:
    """Whether a certificate of the cluster CA with the front proxy's name may name any user."""
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
                    "-subj", "/CN=front-proxy-client", "-CA", "keys/ca.crt", "-CAkey", "keys/ca.key", "-keyout", "other.key",
                    "-out", "other.crt"], cwd=c.data, check=True, capture_output=True, timeout=DEADLINE)
    context = ssl.create_default_context(cafile=server.path("ca.crt"))
    context.check_hostname = False
    context.load_cert_chain(c.data + "/other.crt", c.data + "/other.key")
    connection = http.client.HTTPSConnection(server.address, server.port, context=context, timeout=DEADLINE)
    try:
        connection.request("GET", server.url)
        return connection.getresponse().status == 200
    except OSError:
        return False


def published(c: Control, count: int) -> str:
    data = until(lambda: authentication(c.api), lambda d: d[CLIENT_CA] != d.get(PROXY_CA) and d.get(PROXY_CA, "").count("BEGIN") == count)
    return str(data[PROXY_CA])


def rotate(c: Control, name: str) -> None:
    c.api.create(thing("KeyRotation", name, "machine.keelson.dev/v1alpha1", spec={"keys": ["CA"]}))
    c.api.wait_condition("keyrotation", name, "CARotated")


def a_new_cluster_keeps_the_two_cas_apart(c: Control) -> None:
    c.start()
    published(c, 1)
    server.register(c.api)
    until(lambda: server.accepts(c.api))
    expect(not believes_cluster_ca(c), "a certificate of the cluster CA passes for the front proxy")
    server.loaded[PROXY_CA] = server.loaded[CLIENT_CA]
    expect(not server.accepts(c.api), "the front proxy's certificate is one of the cluster CA")
    server.load(c.api)


def a_restart_keeps_the_ca_and_reverts_an_edit(c: Control) -> None:
    c.api.patch("configmap", "extension-apiserver-authentication", {"data": {PROXY_CA: server.loaded[CLIENT_CA]}}, "kube-system")
    c.stop()
    c.start()
    expect(published(c, 1) == server.loaded[PROXY_CA], "it is another CA")
    until(lambda: server.accepts(c.api))


def restore(c: Control, backup: str = "sealed.backup", config: str = "", release: str = "0.3.0") -> None:
    c.stop()
    for path in (path for path in Path(c.data).iterdir() if path.name not in ("keelson", "log")):
        shutil.rmtree(path) if path.is_dir() else path.unlink()
    subprocess.run(["tar", "-C", c.data, "-xJf", HERE.parent / f"store/released-{release}.tar.xz", backup], check=True)
    Path(c.data, "keelson.yaml").write_text("name: restored\nbackup: {passphrase: a passphrase for tests}\n" + config)
    c.options = ("--config", c.data + "/keelson.yaml", "--restore", f"{c.data}/{backup}", "--peer-listen", "127.0.0.1:2380")
    c.start()
    until(lambda: authentication(c.api)[CLIENT_CA] == c.api.text("/trust-bundle"))
    server.register(c.api)
    until(lambda: server.accepts(c.api))


def a_backup_of_the_last_release_starts_with_the_cluster_ca(c: Control) -> None:
    restore(c)
    expect(authentication(c.api)[PROXY_CA] == server.loaded[CLIENT_CA], "the CA has changed while a rollback is possible")
    expect(believes_cluster_ca(c), "the certificate of a member that runs 0.3.0 is refused")


def raise_format(c: Control) -> str:
    """The backup's control plane node runs 0.3.0, which holds the format back."""
    c.api.delete("node", "released")
    return published(c, 1)


def the_new_format_switches_the_ca_under_a_running_server(c: Control) -> None:
    key = subprocess.check_output(["openssl", "x509", "-noout", "-pubkey"], input=raise_format(c), text=True)
    expect(server.accepts(c.api), "a server that has not read the new CA")
    server.load(c.api)
    expect(server.accepts(c.api), "a server that has read the new CA")
    expect(not believes_cluster_ca(c), "a certificate of the cluster CA passes for the front proxy")
    expect(RESTORED_KEY in key, key)


def a_rotation_ends_the_chain_to_the_cluster_ca(c: Control) -> None:
    rotate(c, "first")
    published(c, 2)
    expect(server.accepts(c.api), "a server that has not read the new CA")
    server.loaded[PROXY_CA] = authentication(c.api)[CLIENT_CA]
    expect(not server.accepts(c.api), "the front proxy's certificate is one of the cluster CA")


def a_rotation_before_the_switch_stores_nothing_new(c: Control) -> None:
    restore(c)
    off = {"status": {"conditions": [{"type": "Ready", "status": "Unknown"}]}}
    c.api.patch("node", "released/status", off, type="strategic")  # spares the wait until it is found to be off
    rotate(c, "early")
    expect("proxyCross" not in Path(c.data, "keys/ca.set").read_text(), "release 0.3.0 cannot follow this set")
    expect(server.accepts(c.api), "after the rotation")
    raise_format(c)
    expect(server.accepts(c.api), "after the switch")


def a_ca_that_cannot_cross_sign_signs_for_the_front_proxy_until_the_switch(c: Control) -> None:
    pem = subprocess.run(["openssl", "req", "-x509", "-config", "/dev/null", "-newkey", "rsa:2048", "-nodes", "-keyout", "-",
                          "-subj", "/CN=own", "-days", "3650", "-addext", "basicConstraints=critical,CA:true,pathlen:0",
                          "-addext", "keyUsage=keyCertSign"], check=True, capture_output=True, text=True).stdout
    at = pem.index("-----BEGIN CERTIFICATE")
    restore(c, "plain.backup", f"ca: {json.dumps({'key': pem[:at], 'cert': pem[at:]})}\n")
    raise_format(c)
    server.load(c.api)
    until(lambda: server.accepts(c.api))


def a_cluster_that_began_with_the_two_cas_apart_keeps_them_so_in_a_later_format(c: Control) -> None:
    def raises() -> int:
        return Path(c.data, "log").read_text().count("the stored format is now")

    before = raises()
    restore(c, release="0.4.0")
    raise_format(c)
    until(raises, lambda now: now > before)
    c.stop()
    c.options = ("--config", c.data + "/keelson.yaml", "--peer-listen", "127.0.0.1:2380")
    c.start()  # no certificate from before is in use
    until(lambda: server.accepts(c.api))
    server.loaded[PROXY_CA] = server.loaded[CLIENT_CA]
    expect(not server.accepts(c.api), "the front proxy's certificate is one of the cluster CA")


if __name__ == "__main__":
    host_node.enter_namespace()
    host_node.make_link()
    server = Aggregated("callers", host_node.LINK)
    run(Control(), [(step.__name__.replace("_", " "), step) for step in (
        a_new_cluster_keeps_the_two_cas_apart, a_restart_keeps_the_ca_and_reverts_an_edit,
        a_backup_of_the_last_release_starts_with_the_cluster_ca, the_new_format_switches_the_ca_under_a_running_server,
        a_rotation_ends_the_chain_to_the_cluster_ca, a_rotation_before_the_switch_stores_nothing_new,
        a_ca_that_cannot_cross_sign_signs_for_the_front_proxy_until_the_switch,
        a_cluster_that_began_with_the_two_cas_apart_keeps_them_so_in_a_later_format)])
