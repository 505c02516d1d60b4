#!/usr/bin/env python3
"""The rescue port of nodes that cannot join or have lost quorum, with the commands of docs/reference/rescue-port.md. Needs root."""

import json
import re
import subprocess
import sys
import tarfile
from pathlib import Path
from typing import Callable

sys.path[:0] = [str(Path(__file__).resolve().parents[2] / name) for name in ("lib", "docs")]
import hosts  # noqa: E402
import pages  # noqa: E402
from waiting import DEADLINE, until  # noqa: E402

PAGE, GUIDE, WORKER = "docs/reference/rescue-port.md", "docs/recover/no-start.md", "node3"
WRONG_TOKEN = "wrong0.0123456789abcdef"
OPENSSL_CA = "[ca]\ndefault_ca=a\n[a]\ndatabase=index\nserial=serial\nnew_certs_dir=.\ndefault_md=sha256\npolicy=p\n" \
             "unique_subject=no\nx509_extensions=x\n[p]\nCN=supplied\nO=supplied\n[x]\nextendedKeyUsage=clientAuth\n"


class Cluster(hosts.Hosts):
    shell: pages.Shell

    def sh(self, script: str) -> str:
        return self.shell.script(script)

    def curl(self, node: str, path: str, *options: str, certificate: str = "admin.pem") -> str:
        """The body, then the status."""
        return subprocess.run(["curl", "-sk", "--noproxy", "*", "-w", "%{http_code}", *(["--cert", certificate] if certificate else []),
                               *options, f"https://{self.host(node).address}:10270{path}"],
                              cwd=self.shell.dir, capture_output=True, text=True, timeout=DEADLINE).stdout

    def issue(self, subject: str, ca: str = "", start: str = "20200101", end: str = "20990101") -> str:
        """A client certificate with its CA and key; by default of the cluster's CA."""
        ca = ca or f"{self.host('node1').data}/keys/ca"
        (self.shell.dir / "ca.conf").write_text(OPENSSL_CA)
        self.sh(f"""touch index; openssl req -new -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key -subj '{subject}' -out csr
                    openssl ca -batch -notext -rand_serial -config ca.conf -cert {ca}.crt -keyfile {ca}.key -in csr -out crt \\
                        -startdate {start}000000Z -enddate {end}000000Z
                    cat crt {ca}.crt key >issued.pem""")
        return "issued.pem"

    def foreign_certificate(self) -> str:
        self.sh("openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout foreign.key -out foreign.crt -subj /CN=keelson")
        return self.issue("/O=system:masters/CN=intruder", "foreign")

    def connect(self, node: str) -> None:
        self.shell.env["ADDRESS"] = self.host(node).address
        assert f" on {node}\n" in self.shell.run(PAGE, "2. Connect")

    def restart_blank_worker(self, join: str, error: str) -> None:
        self.heal()
        self.kill(WORKER)
        self.wipe(WORKER)
        self.kubectl("node1", "delete", "node", WORKER, "--ignore-not-found")
        self.write_config(WORKER, f"join: {{endpoints: ['{self.host('node1').api}'], {join}}}\n")
        before = self.log(WORKER, 9999).count(error)
        self.start(WORKER, wait=False)
        until(lambda: self.log(WORKER, 9999).count(error) > before, what=error)

    def max_pods(self, node: str) -> str:
        return str(self.api().get("node", node)["status"]["capacity"]["pods"])


def a_healthy_node_runs_no_rescue_process_until_a_client_connects(c: Cluster) -> None:
    c.up()
    c.shell = pages.Shell(c.dir)
    c.shell.env["KUBECONFIG"] = c.kubeconfig("node1")
    c.shell.run(PAGE, "1. Extract your credentials")
    assert not any("rescue" in c.roles(node) for node in c.hosts)
    for node in c.hosts:
        c.connect(node)
        assert "rescue" in c.roles(node)
    status = Path(f"/proc/{c.roles(WORKER)['rescue']}/status").read_text()
    assert re.search(r"Uid:\s+2000000040", status) and re.search(r"Seccomp:\s+2", status) and re.search(r"CapEff:\s+0+\n", status), status


def only_administrators_are_admitted(c: Cluster) -> None:
    def response(certificate: str) -> str:
        return c.curl("node2", "/configuration", "-T", c.host(WORKER).config, certificate=certificate)
    before = Path(c.host("node2").config).read_text()
    assert re.search(r"certificate of the cluster's CA is required.*401$", response(""), re.S)
    assert response(c.foreign_certificate()).endswith("401")
    assert re.search(r"expired.*401$", response(c.issue("/O=system:masters/CN=old", end="20210101")), re.S)
    assert response(f"{c.host(WORKER).data}/node/client.pem").endswith("403")
    assert response(c.issue("/O=system:masters/CN=kube-apiserver-kubelet-client")).endswith("403")
    assert Path(c.host("node2").config).read_text() == before
    assert c.curl("node2", "/", certificate=c.issue("/O=system:masters/CN=early", start="20900101")).endswith("200")


def bad_requests_change_nothing(c: Cluster) -> None:
    before = Path(c.host(WORKER).config).read_text()
    for text, query, options, expected in (
            (b"name: node3\nnmae: x\n", "", (), r"line 2, column 1.*422$"), (b"", "", (), r"body is empty.*400$"),
            (b"install: {disk: {serial: none}}\n", "", (), r"only the appliance installs.*422$"),
            (b"name: \xff\n", "", (), r"UTF-8.*400$"), (b"{}", "?dryrun=All", (), r"only option.*400$"),
            (b"#" * 800000, "", (), "413$"), (b"#" * 800000, "", ("-H", "Transfer-Encoding: chunked"), "413$"),
            (b"{}", "", ("-X", "POST"), r"takes only PUT.*405$"), (b"{}", "?dryRun=All", (), r"nothing was changed.*200$")):
        (c.shell.dir / "body").write_bytes(text)
        response = c.curl(WORKER, f"/configuration{query}", "-T", "body", *options)
        assert re.search(expected, response, re.S), f"{text[:30]!r}: {response}"
    assert c.curl(WORKER, "/configuration").endswith("405") and c.curl(WORKER, "/keys").endswith("404")
    assert Path(c.host(WORKER).config).read_text() == before


def volumes_and_backups_are_copied(c: Cluster) -> None:
    volume = Path(c.host("node1").data, "volumes/v")
    volume.mkdir()
    (volume / "photo").write_text("sunset")
    c.connect("node1")
    assert '"name":"photo"' in c.shell.run(PAGE, "Copy volumes and backups")
    assert c.sh("tar -xOf volume.tar ./photo") == "sunset"
    assert re.search(r'has no backup \\"../keys\\".*422$', c.curl("node1", "/backups/content?from=../keys"), re.S)
    assert re.search(r"never run a control plane.*422$", c.curl(WORKER, "/backups"), re.S)
    assert re.search(r"only for the rescue page.*403$", c.curl("node1", "/kubeconfig", "-X", "POST"), re.S)
    assert re.search(r"other sites.*403$", c.curl("node1", "/volumes", "-H", "Sec-Fetch-Site: cross-site"), re.S)


def discards(c: Cluster, request: Callable[[], str]) -> None:
    c.api().create({
        "apiVersion": "machine.keelson.dev/v1alpha1", "kind": "NodeConfiguration", "metadata": {"name": "few"},
        "spec": {"nodeName": WORKER, "config": {"pods": {"max_pods": 7}}}})
    stored = Path(c.host(WORKER).data, "configuration")
    until(lambda: stored.exists() and any("max_pods" in file.read_text() for file in stored.iterdir()), what="the worker stores it")
    c.api().wait_condition("nodeconfiguration", "few", "Applied")  # until then the node may refuse another change
    c.cut(WORKER)
    c.connect(WORKER)
    assert "Keelson restarts" in request()

    def max_pods() -> object:
        c.sh("rescue /support-bundle -o bundle.tar.gz")
        return json.loads(c.sh("tar -xOzf bundle.tar.gz support-bundle/settings.json"))["pods"]["max_pods"]
    until(lambda: max_pods() == 110, what="the file alone is in effect")
    c.api().delete("nodeconfiguration", "few", wait=False)
    c.heal()
    until(lambda: c.max_pods(WORKER) == "110", what="the node reports it")


def a_configuration_from_the_api_is_discarded(c: Cluster) -> None:
    discards(c, lambda: c.shell.run(PAGE, "Discard the configuration from the API"))


def the_command_discards_it_too_but_only_when_confirmed(c: Cluster) -> None:
    def revert() -> str:
        command = f"{c.binary} rescue revert {c.host(WORKER).address}"
        assert "add --yes" in c.sh(f"{command} 2>&1 </dev/null || true") and any(Path(c.host(WORKER).data, "configuration").iterdir())
        return c.shell.run(GUIDE, "Correct the configuration", 1)
    until(lambda: not c.api().list("nodeconfigurations"), what="the last one is gone")
    discards(c, revert)


def a_node_with_nothing_to_trust_refuses_and_says_so(c: Cluster) -> None:
    c.restart_blank_worker(f"token: {WRONG_TOKEN}", "does not know the token")
    response = c.curl(WORKER, "/logs/")
    assert re.search(r"knows no cluster CA.*401$", response, re.S), response
    until(lambda: c.log(WORKER), lambda log: "rescue port: refusing all certificates" in log)


def a_node_trusts_the_ca_that_its_token_signs(c: Cluster) -> None:
    c.kubectl("node1", "-n", "kube-system", "create", "secret", "generic", "bootstrap-token-signs0", "--type=bootstrap.kubernetes.io/token",
              "--from-literal=token-id=signs0", "--from-literal=token-secret=0123456789abcdef", "--from-literal=usage-bootstrap-signing=true")
    c.restart_blank_worker("token: signs0.0123456789abcdef", "the token signs0 is refused")
    assert "the token signs0 is refused" in c.curl(WORKER, "/logs/?query=node")
    assert c.curl(WORKER, "/", certificate=c.foreign_certificate()).endswith("401")


def a_node_with_a_wrong_token_is_corrected_and_joins(c: Cluster) -> None:
    c.restart_blank_worker(f"token: {WRONG_TOKEN}, ca_hash: '{c.ca_hash()}'", "does not know the token")
    foreign = c.foreign_certificate()
    c.sh(f"cat ca.crt >>{foreign}")
    assert c.curl(WORKER, "/", certificate=foreign).endswith("401")
    until(lambda: "rescue" not in c.roles(WORKER), what="the idle process exits")
    c.shell.env.update(ADDRESS=c.host(WORKER).address, PIN=re.findall(r"self-signed certificate, pin (\S+)", c.log(WORKER, 9999))[-1])
    c.shell.run(PAGE, "A node that has never joined")
    assert "does not know the token wrong0" in c.shell.run(PAGE, "3. Read the log")
    with tarfile.open(c.shell.dir / "bundle.tar.gz") as bundle:
        texts = [file.read() for member in bundle if (file := bundle.extractfile(member))]
    assert texts and not any(WRONG_TOKEN.encode() in text for text in texts)
    (c.shell.dir / "keelson.yaml").write_text(f"name: {WORKER}\n{c.join_text(WORKER)}")
    c.shell.run(PAGE, "4. Replace keelson.yaml")
    until(lambda: c.max_pods(WORKER) == "110", what="it joins")
    assert f"PUT /configuration by kubernetes-admin from {hosts.NETWORK}.1" in c.log(WORKER, 200)


def a_node_without_quorum_serves_its_log_and_takes_a_configuration(c: Cluster) -> None:
    until(lambda: c.api().get("member", "node2")["status"]["role"] in ("Voter", "Leader"), what="node2 votes")
    c.kill("node1")
    until(lambda: c.api("node2").request("GET", "/readyz")[0] != 200, what="quorum is lost")
    c.connect("node2")
    assert " control: " in c.shell.run(GUIDE, "Read the log")
    (c.shell.dir / "keelson.yaml").write_text(Path(c.host("node2").config).read_text() + "pods: {max_pods: 55}\n")
    c.shell.run(GUIDE, "Correct the configuration", 0)
    c.start("node1")
    until(lambda: c.max_pods("node2") == "55", what="it is applied")
    c.shell.check_all_run(pages.RESCUE)


if __name__ == "__main__":
    hosts.enter_namespace()
    sys.exit(hosts.run(Cluster(3, control=2, options=["--rescue-listen", "0.0.0.0:10270"]), [
        (step.__name__.replace("_", " "), step) for step in (
            a_healthy_node_runs_no_rescue_process_until_a_client_connects, only_administrators_are_admitted,
            bad_requests_change_nothing, volumes_and_backups_are_copied,
            a_configuration_from_the_api_is_discarded, the_command_discards_it_too_but_only_when_confirmed,
            a_node_with_nothing_to_trust_refuses_and_says_so, a_node_trusts_the_ca_that_its_token_signs,
            a_node_with_a_wrong_token_is_corrected_and_joins, a_node_without_quorum_serves_its_log_and_takes_a_configuration)]))
