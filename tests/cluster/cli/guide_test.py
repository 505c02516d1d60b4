#!/usr/bin/env python3
"""docs/operate/commands.md on nodes in network namespaces, which join with the files that the commands write. Needs root."""

import re
import sys
import tarfile
from pathlib import Path

sys.path[:0] = [str(Path(__file__).resolve().parents[2] / name) for name in ("lib", "docs")]
import empty_image  # noqa: E402
import hosts  # noqa: E402
import pages  # noqa: E402
from control import expect  # noqa: E402
from waiting import retry, until  # noqa: E402

PAGE = "docs/operate/commands.md"


class Site(hosts.Hosts):
    def __init__(self) -> None:
        super().__init__(3, control=1)
        self.host("node3").options = self.host("node1").options
        self.host("node2").options = ["--rescue-listen", "0.0.0.0:10270"]
        self.shell = pages.Shell(self.dir)
        self.shell.env["PATH"] += ":/usr/sbin:/sbin"

    def keelson(self, arguments: str, status: int = 0) -> str:
        output = self.shell.script(f"keelson {arguments} && echo 0 || echo $?")
        expect(int(output.split()[-1]) == status, f"{arguments}: {output}")
        return output

    def tokens(self) -> list[list[str]]:
        return [line.split() for line in self.shell.script("keelson token list").splitlines()[1:]]

    def boot(self, name: str, command: str) -> None:
        """With the keelson.yaml that the command prints."""
        self.shell.script(f"mkdir -p {self.host(name).dir}; {command} >{self.host(name).config}")
        self.start(name, wait=False)


def a_new_cluster_becomes_healthy(s: Site) -> None:
    s.lay_network()
    s.keelson(f"config new --name node1 --endpoint {s.host('node1').api} --out first")
    s.shell.env["KUBECONFIG"] = str(s.shell.dir / "first/admin.kubeconfig")
    (s.shell.dir / "build/keelson.img").unlink(missing_ok=True)
    empty_image.make(str(s.shell.dir / "build/keelson.img"))
    s.keelson("health", 3)
    s.boot("node1", "cat first/keelson.yaml")
    output = s.shell.run(PAGE, "Check the cluster's health")
    expect(re.search(r"^node1 +Ready +Leader ", output, re.M) and "The cluster is healthy" in output, output)


def files_join_in_their_roles(s: Site) -> None:
    output = s.shell.run(PAGE, "Add a node") + s.shell.run(PAGE, "Validate a configuration")
    text = (s.shell.dir / "node2.yaml").read_text()
    expect("joins a cluster as a worker" in output and s.ca_hash() in text, output + text)
    expect(re.findall(r"\w{6}\.(\w{16})", text)[0] not in output, "the secret is shown")
    expect((s.shell.dir / "node2.yaml").stat().st_mode & 0o777 == 0o600, "others can read the token")
    expect(sorted(t[1] for t in s.tokens()) == ["control-plane", "worker"], f"{s.tokens()}")
    s.boot("node3", "mtype -i node3.img@@1M ::keelson.yaml")
    retry(lambda: [s.api().get(kind, "node3") for kind in ("node", "member")])
    expect("2 of 2 voting members" in s.keelson("health --wait"), "node3 does not vote")
    retry(lambda: expect(s.host("node3").api in s.keelson("token create"), "node3 is not an endpoint"))
    expect("Warning" not in output, output)
    release_key = (s.shell.dir / "first/keelson.yaml").read_text().partition("BEGIN PUBLIC KEY-----")[2].split()[0]
    retry(lambda: expect(release_key in s.keelson("token create"), "a joining node lacks the release key"))


def a_node_with_a_wrong_token_is_rescued(s: Site) -> None:
    node, address = s.host("node2"), s.host("node2").address
    s.boot("node2", "sed 's/token: .*/token: wrong0.0123456789abcdef/' node2.yaml")
    retry(lambda: expect("--pin" in s.keelson(f"logs --rescue {address}", 1), "a self-signed certificate is accepted"))
    pin = retry(lambda: re.findall(r"sha256//[\w+/=]+", Path(node.log).read_text())[-1], errors=(IndexError,))
    s.keelson(f"logs --rescue {address} --pin sha256//{'A' * 43}=", 1)
    retry(lambda: expect("wrong0" in s.keelson(f"logs --rescue {address} --pin {pin}"), "the log lacks the reason"))
    s.shell.script("echo 'nmae: x' >bad.yaml")
    expect("line 1" in s.keelson(f"rescue config {address} bad.yaml --pin {pin} --yes", 1), "an invalid file")
    expect("add --yes" in s.keelson(f"rescue config {address} node2.yaml --pin {pin}", 1), "no confirmation")
    s.keelson(f"rescue config {address} node2.yaml --pin {pin} --yes")
    s.wait_ready("node2")


def logs_and_bundles_are_fetched(s: Site) -> None:
    s.shell.run(PAGE, "Read logs", 0)
    expect("info control: " in s.keelson("logs node1 control"), "no log")
    s.keelson("support-bundle")
    for name in s.hosts:
        with tarfile.open(s.shell.dir / f"{name}-support.tar.gz") as bundle:
            expect(any(n.endswith("summary.txt") for n in bundle.getnames()), f"{bundle.getnames()}")
    s.shell.run(PAGE, "Read logs", 1)


def a_token_is_left_only_with_its_file(s: Site) -> None:
    before = s.tokens()
    for arguments in "--image node2.yaml", "--out /dev/full", "--out first/keelson.yaml", "--out first/admin.kubeconfig", \
            "--config first/keelson.yaml", "--config bad.yaml":
        s.keelson(f"token create {arguments}", 1)
    expect(s.tokens() == before and "PRIVATE KEY" in (s.shell.dir / "first/keelson.yaml").read_text(), f"{s.tokens()}")
    s.shell.script("echo 'pods: {max_pods: 7}' >more.yaml")
    output = s.keelson("token create 123456.0000000000000001 --ttl 0 --config more.yaml --name no --endpoint a.test:1 --out kept.yaml")
    expect("never expires" in output and ["123456", "worker", "never", "-"] in s.tokens(), output)
    s.keelson("config validate kept.yaml")
    expect(all(text in (s.shell.dir / "kept.yaml").read_text() for text in ("max_pods: 7", "a.test:1", '"no"')), "kept.yaml")
    s.keelson("token delete 123456.0000000000000001")
    expect("no token 123456" in s.keelson("token delete 123456", 1) and s.tokens() == before, "it is still there")


def a_backup_is_verified_before_it_is_restored(s: Site) -> None:
    expect("use --plain" in s.keelson("backup encrypted", 1) and not (s.shell.dir / "encrypted").exists(), "no passphrase")
    expect("is intact" in s.shell.run(PAGE, "Back up and restore"), "not verified")
    s.shell.script("head -c -1 cluster.backup >cut.backup; cp node3.img before.img")
    s.keelson("restore cut.backup --image node3.img", 1)
    s.shell.script("cmp node3.img before.img")
    output = s.keelson("restore cluster.backup --image node3.img")
    expect("Left out join" in output and "no kubeconfig will work" in output, output)
    s.shell.script("mtype -i node3.img@@1M ::cluster.backup | cmp - cluster.backup")


def a_host_refuses_by_name(s: Site) -> None:
    for command in "reboot node1", "shutdown node1", "reset node1", "upgrade start registry.test/keelson:1.0.0", "upgrade rollback":
        output = s.keelson(f"{command} --yes", 1)
        expect(command.split()[0] in output and "Linux host" in output, output)


def health_follows_failures(s: Site) -> None:
    s.kill("node3")
    retry(lambda: expect("has lost quorum" in s.keelson("health", 3), "no explanation"))
    expect("restored from a backup, wipe node1 and" in s.keelson("health", 3), "no warning against a second cluster")
    s.start("node3", wait=False)
    s.keelson("health --wait")


def a_member_without_the_virtual_ip_is_named(s: Site) -> None:
    def add_it(name: str) -> None:
        s.kill(name)
        with open(s.host(name).config, "a") as config:
            config.write(f"network: {{virtual_ip: {hosts.NETWORK}.100}}\nbackup: {{passphrase: that of all members}}\n")
        s.start(name, wait=False)

    def health() -> str:
        return s.shell.script("keelson health || true")

    add_it("node1")
    until(health, lambda said: "Problem: member node3 lacks network.virtual_ip" in said and "Note: member node3 lacks backup.passphrase" in said)
    retry(lambda: expect("node1 has network.virtual_ip" in s.keelson("token create --role control-plane"), "no warning"))
    add_it("node3")
    until(health, lambda said: "2 of 2 voting members" in said and "virtual_ip" not in said and "passphrase" not in said and "join is ignored" not in said)


def a_host_with_its_own_cluster_says_what_a_join_file_does(s: Site) -> None:
    def restart(command: str) -> None:
        s.kill("node2")
        retry(lambda: s.boot("node2", command))

    own = f"echo 'endpoint: {s.host('node2').api}'"
    s.kill("node2")
    s.wipe("node2")
    s.boot("node2", own)
    retry(lambda: s.api("node2").get("node", "node2"))
    cluster_uid = s.api("node2").get("namespace", "kube-system")["metadata"]["uid"]
    restart("keelson token create --role control-plane")
    until(lambda: s.log("node2", 1000), lambda log: "join is ignored" in log)
    restart("keelson token create --name reused")
    retry(lambda: s.api().get("node", "reused"))
    expect("stops its old cluster's pods" in s.log("node2", 1000), s.log("node2"))
    restart(f"(echo 'name: back'; {own})")
    retry(lambda: s.api("node2").get("node", "back"))
    expect(s.api("node2").get("namespace", "kube-system")["metadata"]["uid"] == cluster_uid, "it has lost its own cluster")


def every_block_was_run(s: Site) -> None:
    s.shell.check_all_run("tests/cluster/cli/guide_test.py")


STEPS = (a_new_cluster_becomes_healthy, files_join_in_their_roles, a_node_with_a_wrong_token_is_rescued, logs_and_bundles_are_fetched,
         a_token_is_left_only_with_its_file, a_backup_is_verified_before_it_is_restored, a_host_refuses_by_name,
         health_follows_failures, a_member_without_the_virtual_ip_is_named, a_host_with_its_own_cluster_says_what_a_join_file_does,
         every_block_was_run)

if __name__ == "__main__":
    hosts.enter_namespace()
    sys.exit(hosts.run(Site(), [(step.__name__.replace("_", " "), step) for step in STEPS]))
