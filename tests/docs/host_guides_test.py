#!/usr/bin/env python3
"""Install guides on Linux hosts that have only the flags and settings that the guide names. Needs root."""

import pathlib
import subprocess
import sys

import pages

sys.path.insert(0, str(pages.TOP / "tests" / "lib"))
import beds  # noqa: E402
import etcd  # noqa: E402
import first_app  # noqa: E402
import hosts  # noqa: E402
from api_client import Api  # noqa: E402
from default_hosts import DefaultHosts  # noqa: E402
from pods import thing  # noqa: E402
from waiting import DEADLINE, until  # noqa: E402

NODES = "docs/install/nodes.md"
FLAGS = next(b.text for b in pages.blocks("docs/install/linux-host.md") if b.text.startswith("KEELSON_FLAGS=")).partition("=")[2].split()
LISTEN = FLAGS[:2]


class Site(DefaultHosts):
    def __init__(self) -> None:
        super().__init__(4)
        self.host("node2").host_name = "founder"  # the guide's new nodes are node1 and node4
        self.shell = pages.Shell(self.dir)
        self.shell.env["KUBECONFIG"] = self.kubeconfig("node2")

    def wait_log(self, name: str, text: str) -> None:
        until(lambda: self.log(name), lambda log: text in log, what=f"{name} to log {text!r}")


def an_air_gapped_host_needs_no_default_route(site: Site) -> None:
    site.lay_network()
    site.inside("node2", "ip", "route", "del", "default")
    site.run("node2")
    with site.logged_in("node2") as api:
        beds.wait_kubelets(api)
        first_app.make_image(site.shell.dir / "web.tar")
        site.shell.run("docs/install/air-gap.md", "Load images from archives")
        api.create(thing("Pod", "agent", spec=first_app.pod_spec(hostNetwork=True, dnsPolicy="ClusterFirstWithHostNet")))
        first_app.call_api(api, "agent")
        first_app.check("docs/install/air-gap.md", api.kubeconfig, site.host("node2").address, load=False)


def each_loaded_image_wakes_a_pod_that_waits(site: Site) -> None:
    root = site.shell.dir / "tiny"
    root.mkdir()
    (root / "file").touch()
    archive = site.shell.dir / "tiny.tar"
    subprocess.run([pages.TOP / "image/oci/mkoci", root, "images.test/tiny:1", archive], check=True)
    spec = first_app.pod_spec()
    spec["containers"][0]["image"] = "images.test/absent:1"
    with site.logged_in("node2") as api:
        def load_and_count_attempts() -> int:
            first_app.load_image(api.kubeconfig, archive)
            return sum(e.get("count", 1) for e in api.list("events") if e["reason"] == "ErrImageNeverPull")

        api.create(thing("Pod", "waits", spec=spec))
        until(load_and_count_attempts, lambda count: count >= 6)  # the back-off alone takes five minutes
        api.delete("pod", "waits")


def a_worker_names_the_missing_flag_and_joins_once_it_is_set(site: Site) -> None:
    with site.logged_in("node2") as api:
        output = site.shell.run(NODES, "Add a worker")
        assert " ".join(LISTEN) in output, output
        site.run("node4", config=(site.shell.dir / "node4.yaml").read_text())
        site.wait_log("node4", " ".join(LISTEN) + ", and that port open in its firewall")
        site.run("node2", *LISTEN)
        api.wait_condition("node", "node4")
        first_app.check("docs/install/nodes.md", api.kubeconfig, site.host("node2").address, "node4")


def health(site: Site, api: Api) -> str:
    return subprocess.run([site.binary, "health", "--kubeconfig", api.kubeconfig], capture_output=True, text=True, timeout=DEADLINE).stdout


def so_does_a_control_plane_node(site: Site) -> None:
    with site.logged_in("node2") as api:
        output = site.shell.run(NODES, "Add a control plane node", 0)
        assert "--listen" not in output and "add --peer-listen" in output, output
        config = (site.shell.dir / "node1.yaml").read_text()
        site.run("node1", *FLAGS[2:], config=config)
        site.wait_log("node1", "needs --peer-listen")
        site.run("node2", *FLAGS)
        until(lambda: health(site, api), lambda text: "Problem: member node1: the API listens on 127.0.0.1:6443" in text)
        site.run("node1", *FLAGS, config=config)
        until(lambda: health(site, api), lambda text: "The cluster is healthy" in text)
        api.wait_condition("node", "node1")
        site.shell.run(NODES, "Add a control plane node", 1)
        first_app.check("docs/install/nodes.md", api.kubeconfig, site.host("node1").address, "node1")
    for name in "node4", "node1", "node2":
        site.kill(name)


def an_external_etcd_is_the_store(site: Site) -> None:
    [example] = pages.blocks("docs/install/external-etcd.md")
    url = "http://192.0.2.5:2379"
    hosts.ip("address", "add", "192.0.2.5/32", "dev", hosts.BRIDGE)
    with pathlib.Path(site.dir, "etcd.log").open("w") as log, subprocess.Popen(
            [etcd.find_tool("etcd", "etcd-server"), "--data-dir", f"{site.dir}/etcd", "--auto-compaction-retention=1",
             "--listen-client-urls", url, "--advertise-client-urls", url], stderr=log) as server:
        try:
            site.run("node3", config=example.text)
            with site.logged_in("node3") as api:
                first_app.check("docs/install/external-etcd.md", api.kubeconfig, site.host("node3").address)
                assert "the external store responds" in api.text("/readyz?verbose")
            site.kill("node3")
        finally:
            server.kill()


STEPS = (an_air_gapped_host_needs_no_default_route, each_loaded_image_wakes_a_pod_that_waits,
         a_worker_names_the_missing_flag_and_joins_once_it_is_set, so_does_a_control_plane_node, an_external_etcd_is_the_store)

if __name__ == "__main__":
    etcd.find_tool("etcd", "etcd-server")  # while it can be fetched
    hosts.enter_namespace()
    sys.exit(hosts.run(Site(), [(step.__name__.replace("_", " "), step) for step in STEPS]))
