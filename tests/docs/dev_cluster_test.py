#!/usr/bin/env python3
"""docs/develop/dev-cluster.md as written, by an unprivileged user on the machine of dev_host.py. The image comes from a
registry outside that machine. Needs root, for the machine's namespaces."""

import os
import sys

import pages

sys.path.insert(0, str(pages.TOP / "tests" / "lib"))
import dev_host  # noqa: E402
import steps  # noqa: E402

PAGE = "docs/develop/dev-cluster.md"


class Terminal(pages.Shell):
    def __init__(self, host: dev_host.Host) -> None:
        self.host, self.user, self.printed = host, host.user, {}
        for suffix in "", "-pasta":
            os.rename(self.user.binary + suffix, self.user.home / f"keelson-1.0.0-amd64{suffix}")
        (self.user.home / "app.tar").write_bytes(dev_host.archive("busybox"))
        self.user.env.update(VERSION="1.0.0", ARCH="amd64", WEB_IMAGE="registry.test/web:1")

    def script(self, text: str, name: str = "test", seconds: int = 0) -> str:
        said = self.user.run("bash", "-aeuo", "pipefail", "-c", f"{text}\nenv -0 >~/environment")
        self.user.env = dict(entry.split("=", 1) for entry in (self.user.home / "environment").read_text().split("\0") if entry)
        return said


def a_user_gets_from_the_binary_to_a_deployment_that_responds(t: Terminal) -> None:
    t.run(PAGE, "1. Install")
    said = t.run(PAGE, "2. Start a cluster")
    assert "/ui/#code=" in said and " Ready " in said and "Warning" not in said, said
    said = t.run(PAGE, "3. Deploy an app")
    assert said.endswith("v1\n"), said


def the_cluster_starts_again_with_its_app_and_is_deleted(t: Terminal) -> None:
    said = t.run(PAGE, "4. Stop, start and delete")
    assert " stopped " in said and "v1\n" in said, said


def an_image_is_loaded_into_three_nodes(t: Terminal) -> None:
    said = t.run(PAGE, "Several nodes, your images and your files")
    assert all(f"node{n}: docker.io/library/busybox:latest" in said for n in (1, 2, 3)), said


def a_node_stops_and_starts(t: Terminal) -> None:
    said = t.run(PAGE, "Rehearse a node failure")
    assert "Stopped node2" in said and "Started the nodes" in said, said


def a_file_sets_the_service_cidr(t: Terminal) -> None:
    said = t.run(PAGE, "Configure the nodes")
    assert " 172.21.0.1 " in said, said


def nothing_is_left(t: Terminal) -> None:
    t.host.wait_no_traces()
    assert not list(t.user.clusters.iterdir()) and "keelson" not in t.user.kubeconfig.read_text()
    t.check_all_run(pages.DEV_CLUSTER)


def main() -> int:
    dev_host.enter_namespaces()
    host = dev_host.Host()
    host.connect()
    host.serve_public_registry()
    dev_host.serve_names(dev_host.STUB, {"registry.test": dev_host.OUTSIDE})
    status = steps.run([a_user_gets_from_the_binary_to_a_deployment_that_responds, the_cluster_starts_again_with_its_app_and_is_deleted,
                        an_image_is_loaded_into_three_nodes, a_node_stops_and_starts, a_file_sets_the_service_cidr, nothing_is_left], Terminal(host))
    host.user.print_logs()
    return status


if __name__ == "__main__":
    sys.exit(main())
