"""docs/reference/upgrades.md, followed on a running cluster: the guest of slots.py."""

import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "docs"))
import pages  # noqa: E402

PAGE = "docs/reference/upgrades.md"


class UpgradeGuide:
    def __init__(self, directory: str, kubeconfig: str) -> None:
        assert Path(kubeconfig).is_absolute() and Path(kubeconfig).exists(), kubeconfig
        self.shell = pages.Shell(directory)
        self.shell.env.update(KUBECONFIG=kubeconfig, PATH=f"{pages.BUILD / 'tools'}:{self.shell.env['PATH']}")

    def follow(self, heading: str, **variables: str) -> None:
        self.shell.env.update(variables)
        output = self.shell.run(PAGE, heading)
        assert " Succeeded " in output, output

    def upgrade(self, version: str, image: str = "") -> None:
        self.follow("Start an upgrade", VERSION=version, IMAGE=image)

    def roll_back(self, version: str) -> None:
        self.follow("Roll back", OLD_VERSION=version)

    def check_all_run(self) -> None:
        self.shell.check_all_run("tests/boot/upgrade_guide.py")
