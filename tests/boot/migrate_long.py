#!/usr/bin/env python3
"""A running node of release a5e3c93 is migrated by the pod of docs/operate/migrate.md: first to a release that fails
its trial, then to a good one, from which it is upgraded. Arguments select steps by a word of their names."""

import json
import sys
import tarfile
from pathlib import Path

sys.path[:0] = [str(Path(__file__).resolve().parents[1] / name) for name in ("lib", "docs")]
import pages  # noqa: E402
import releases  # noqa: E402
import slots  # noqa: E402
import steps  # noqa: E402
from migrate_disk_long import PAGE, check_fat, slot  # noqa: E402
from pc import run  # noqa: E402
from pods import same, until  # noqa: E402
from released_build import release_build  # noqa: E402

HEADING = "Migrate a running node"


class Machine(slots.Node):
    def boot_old(self) -> None:
        self.build = release_build()
        self.disk = self.flash("old", 1024)
        config = self.dir / "old/keelson.yaml"
        config.write_text(config.read_text().replace("name: old", "name: node1"))
        run(self.build / "keelson", "config", "put", "--image", self.disk.path, config)
        self.shell = pages.Shell(str(self.dir))
        self.shell.env.update(NODE="node1", KUBECONFIG=str(self.kubeconfig()))
        self.power_on()
        self.wait_ready()
        self.uid = self.get("nodes")["metadata"]["uid"]
        self.k("create", "configmap", "kept")

    def migrate(self, fault: str = "") -> str:
        """To a release that trusts the test's key. Returns its version, once it has booted."""
        version, build = next(self.versions), self.dir / "build"
        build.mkdir(exist_ok=True)
        with tarfile.open(self.releases.make(version, fault, microcode=not fault)) as archive:
            layer = archive.extractfile(max(archive.getmembers(), key=lambda member: member.size))
            assert layer
            releases.run("tar", "-C", build, "-x", input=layer.read())
        (build / "kernel.efi").rename(build / "keelson.efi")
        (build / "system.verity").write_text(json.loads((build / "release.json").read_text())["system"]["name"])
        run("ln", "-sf", releases.BUILD / "keelson", releases.BUILD / "keelson.img", build)
        run(releases.TOP / "image/mkmigration", build, self.shell.dir / "build/migration")
        position = len(self.console())
        self.shell.run(PAGE, HEADING, 0)
        try:
            self.wait_ready(after=position + self.wait(f"Keelson {version}", after=position).end())
        except AssertionError as e:
            raise AssertionError(self.k("logs", "-n", "kube-system", "migrate-node1")) from e
        return version

    def pod_has_ended(self) -> None:
        until(lambda: self.k("get", "pod", "-n", "kube-system", "migrate-node1", "-o", "jsonpath={.status.phase}"),
              lambda phase: phase in ("Succeeded", "Failed"))


def after_a_failed_trial_the_old_release_has_all_data_and_the_pod_does_not_try_again(m: Machine) -> None:
    version = m.migrate("pod-network")
    until(m.status, lambda status: status.get("slots"))
    m.k("create", "configmap", "during")
    m.power_on()
    m.wait_ready()
    assert "Keelson 0.1.0" in m.console()
    m.k("get", "configmap", "kept", "during")
    m.pod_has_ended()
    same(slot(m.disk, "KEELSON-BOOT"), [f"keelson-1-{version}+0-1.efi"])
    assert "0.1.0" in m.shell.run(PAGE, HEADING, 1)


def the_pod_migrates_the_node(m: Machine) -> None:
    version = m.migrate()
    until(m.slots, lambda now: now["booted"][1] == "Good", 300)
    m.runs(version, other=("0.1.0", "Good"))
    m.pod_has_ended()
    assert version in m.shell.run(PAGE, HEADING, 1)
    m.shell.check_all_run("tests/boot/migrate_long.py")


def an_upgrade_replaces_the_old_kernel_image(m: Machine) -> None:
    old, new = m.status()["version"], next(m.versions)
    m.send(m.releases.make(new, microcode=True))
    m.request(new, activate=True)
    m.reaches("Confirmed")
    m.runs(new, other=(old, "Good"))
    m.stop()
    check_fat(m.disk)


STEPS = [after_a_failed_trial_the_old_release_has_all_data_and_the_pod_does_not_try_again, the_pod_migrates_the_node,
         an_upgrade_replaces_the_old_kernel_image]

if __name__ == "__main__":
    release_build()  # needs the network, which the machine's namespace lacks
    machine = Machine("test-migrate-long")
    try:
        machine.boot_old()
        sys.exit(steps.run([s for s in STEPS if any(word in s.__name__ for word in sys.argv[1:] or [""])], machine))
    finally:
        machine.down()
