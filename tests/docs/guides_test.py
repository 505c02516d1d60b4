#!/usr/bin/env python3
# timeout: 600
"""The guides, as written, on three nodes in network namespaces: the high availability guide builds the cluster, and the
others use it. To flash an image here means to start a node with the files of the image's boot partition. Needs root."""

import pathlib
import re
import sys

import pages

sys.path.insert(0, str(pages.TOP / "tests" / "lib"))
import first_app  # noqa: E402
import hosts  # noqa: E402
from waiting import until  # noqa: E402

HA, HTTPS = "docs/install/high-availability.md", "docs/networking/https.md"
DATABASE, BACKUP = "docs/storage/database.md", "docs/recover/backups.md"
LOST = "docs/recover/lost-cluster.md"


class Site(hosts.Hosts):
    def __init__(self) -> None:
        super().__init__(3, control=3)
        self.shell = pages.Shell(self.dir)

    def kubeconfig(self, name: str = "node1") -> str:
        return self.shell.env["KUBECONFIG"]

    def flash(self, name: str, image: str) -> None:
        node = self.host(name)
        self.shell.script(f"mkdir -p {node.dir} && mcopy -n -i {image}@@1M ::keelson.yaml {node.config}")
        config = pathlib.Path(node.config)
        if restore := re.search(r"^restore: (.*)", config.read_text(), re.M):
            self.shell.script(f"mcopy -n -i {image}@@1M ::{restore[1]} {node.dir}")
            config.write_text(config.read_text().replace(restore[0], f"restore: {node.dir}/{restore[1]}"))
        self.start(name, wait=False)

    def run_page(self, page: str) -> str:
        return "".join(self.shell.run(page, b.heading, b.index) for b in pages.commands(page) if b.test == pages.GUIDES)


def members(output: str, role: str) -> list[str]:
    return re.findall(rf"^(?:member\S*/)?(node\d) .*\b{role}\b", output, re.M)


def three_nodes_form_a_cluster(site: Site) -> None:
    site.lay_network()
    site.shell.run(HA, "1. Choose the settings")
    site.shell.run(HA, "2. Install the first node", 0)
    site.flash("node1", "cluster/node1.img")
    site.shell.run(HA, "2. Install the first node", 1)
    site.shell.run(HA, "3. Add the other two", 0)
    for name in ("node3", "node2"):
        site.flash(name, f"cluster/{name}.img")
    output = site.shell.run(HA, "3. Add the other two", 1).rpartition("NAME")[2]
    assert len(members(output, "Leader")) == 1 and len(members(output, "Voter")) == 2, output


def the_api_fails_over(site: Site) -> None:
    leader = members(site.shell.script("kubectl get members"), "Leader")[0]
    site.kill(leader)
    site.shell.run(HA, "4. Test failover")
    site.shell.script("kubectl create configmap written-without-the-old-leader")
    site.start(leader)
    site.kubectl(leader, "get", "configmap", "written-without-the-old-leader")
    site.shell.script("kubectl wait nodes --all --for=condition=Ready --timeout=120s\n"
                      f"until kubectl get --raw /api/v1/nodes/{leader}/proxy/healthz; do sleep 0.2; done")


def the_cluster_runs_a_first_app(site: Site) -> None:
    first_app.check("docs/install/high-availability.md", site.kubeconfig("node1"), site.host("node1").address, "node3")


def an_image_is_loaded_from_an_archive(site: Site) -> None:
    site.shell.script("image/demo web web.tar")
    site.run_page("docs/install/air-gap.md")
    assert "condition met" in site.shell.script("kubectl run offline --image=demo/web:1\n"
                                                "kubectl wait pod/offline --for=condition=Ready --timeout=2m\n"
                                                "kubectl delete pod offline")


def an_app_is_served_over_https(site: Site) -> None:
    site.shell.run(HTTPS, "1. Deploy the app")
    site.shell.run(HTTPS, "2. Create a certificate and an Ingress")
    output = site.shell.run(HTTPS, "3. Send a request", 0) + site.shell.run(HTTPS, "3. Send a request", 2)
    assert "Hello from hello-" in output, output


def a_database_keeps_its_data(site: Site) -> None:
    site.shell.script("image/demo redis redis.tar\nkeelson image load redis.tar\nREDIS_IMAGE=demo/redis:1")
    output = site.run_page(DATABASE)
    before, _, after = output.partition("Imported data-db-0")
    assert " Bound " in before and "\nhello\n" in before and "\nhello\n" in after, output


def the_reference_pages_commands_work(site: Site) -> None:
    site.shell.script("kubectl create deployment web --image=demo/web:1 --replicas=0\n"
                      "kubectl run web --image=demo/web:1 --overrides='" '{"spec":{"containers":[{"name":"web","image":"demo/web:1",'
                      '"resources":{"requests":{"cpu":"10m"},"limits":{"cpu":"100m"}}}]}}' "'\n"
                      "kubectl wait pod/web --for=condition=Ready --timeout=120s")
    for page, expected in (("workloads/pods", "pod/web patched"), ("workloads/autoscaling", "Deployment/web"),
                           ("operate/monitoring", "__idle__"), ("reference/metrics", "node_cpu_usage_seconds_total"),
                           ("networking/pod-network", "node3 annotated")):
        output = site.run_page(f"docs/{page}.md")
        assert expected in output, output


def every_example_is_valid(site: Site) -> None:
    """Objects go to the API as a dry run, and examples of keelson.yaml to `config put`. The configuration reference has
    its own test. A fragment of something else begins with a comment that says of what. An elided certificate is filled in."""
    site.shell.script("cp build/keelson.img example.img")
    site.shell.script("openssl req -x509 -newkey ed25519 -nodes -subj /CN=example -keyout example.key -out example.crt")
    certificate = "".join((site.shell.dir / "example.crt").read_text().splitlines()[1:-1])
    for block in (b for page in pages.all_pages() if page != "docs/reference/configuration.md" for b in pages.blocks(page)):
        if block.language == "yaml" and not block.text.startswith("#"):
            (site.shell.dir / "example.yaml").write_text(re.sub(r"(BEGIN CERTIFICATE-+\s+)…", rf"\g<1>{certificate}", block.text))
            is_object = re.search(r"^\W?apiVersion:", block.text, re.MULTILINE)
            check = "kubectl create --dry-run=server -f" if is_object else "build/keelson config put --image example.img"
            site.shell.script(f"{check} example.yaml", str(block))


def a_backup_is_restored(site: Site) -> None:
    assert "nightly" in site.shell.run(BACKUP, "Schedule backups")
    assert (site.shell.dir / "before-upgrade.backup").read_bytes().startswith(b"KEELBAK1")
    token = site.shell.script("kubectl create token default").strip()
    site.shell.run(BACKUP, "Take a backup", 0)
    site.shell.run(HTTPS, "Clean up")
    for name in site.hosts:
        site.kill(name)
    site.wipe("node1")
    site.shell.run(LOST, "On the appliance")
    site.flash("node1", "cluster/restore.img")
    output = site.shell.run(LOST, "After a restore")
    assert "deployment.apps/hello" in output, output
    until(lambda: site.shell.script("kubectl get members -o name").split(), lambda names: names == ["member.machine.keelson.dev/node1"])
    site.shell.script(f"cp \"$KUBECONFIG\" old.kubeconfig && kubectl --kubeconfig old.kubeconfig config set-credentials old --token={token}")
    assert "system:serviceaccount:default:default" in site.shell.script("kubectl --kubeconfig old.kubeconfig --user=old auth whoami")


def every_block_was_run(site: Site) -> None:
    site.shell.check_all_run(pages.GUIDES)


STEPS = (three_nodes_form_a_cluster, the_api_fails_over, the_cluster_runs_a_first_app, an_image_is_loaded_from_an_archive,
         an_app_is_served_over_https, a_database_keeps_its_data, the_reference_pages_commands_work, every_example_is_valid,
         a_backup_is_restored, every_block_was_run)

if __name__ == "__main__":
    hosts.enter_namespace()
    sys.exit(hosts.run(Site(), [(step.__name__.replace("_", " "), step) for step in STEPS]))
