"""The code blocks of the manual, and a shell that runs them as a reader would.

Every ```sh block is either run by the test that RUN_BY names for its page or section, or has the line
`<!-- not run: REASON -->` above it. blocks_test.py checks that each has one of the two, and each of those tests ends
with Shell.check_all_run. An ```output block shows what the ```sh block before it prints, which that checks too."""

import dataclasses
import os
import pathlib
import re
import signal
import subprocess
import tempfile
import textwrap

TOP = pathlib.Path(__file__).resolve().parents[2]
BUILD = pathlib.Path(os.environ.get("BUILD", TOP / "build")).absolute()
KEELSON = os.path.abspath(os.environ.get("KEELSON", BUILD / "keelson"))  # a test may change its directory

TOUR, GUIDES, OPERATIONS = "tests/docs/tour_test.py", "tests/docs/guides_test.py", "tests/cluster/machine/operations_test.py"
LOGS, RESCUE = "tests/cluster/machine/node_logs_test.py", "tests/cluster/machine/rescue_test.py"
RESCUE_BOOT = "tests/boot/rescue_steps.py"
IN_PLACE, VOLUME_BACKUPS = "tests/cluster/store/in_place_test.py", "tests/cluster/store/volume_backup_long.py"
DEV_CLUSTER = "tests/docs/dev_cluster_test.py"
# A block's test is that of "PAGE#HEADING#INDEX", else of "PAGE#HEADING", else of "PAGE".
RUN_BY = {
    "README.md": TOUR,
    "docs/develop/envtest.md": "tests/cluster/api/envtest_test.py",
    "docs/develop/dev-cluster.md": DEV_CLUSTER,
    "docs/develop/container.md": "tests/oci/container_image_long.py",
    "docs/install/air-gap.md": GUIDES,
    "docs/install/arm64.md": "tests/boot/mixed_architectures_long.py",
    "docs/install/download.md": "tests/boot/release_long.py",
    "docs/install/guest-agent.md": "tests/boot/guest_agent_long.py",
    "docs/install/high-availability.md": GUIDES,
    "docs/install/installer.md": "tests/boot/usb_installer_long.py",
    "docs/install/iso.md": "tests/boot/iso_long.py",
    "docs/install/network-boot.md": "tests/boot/netboot_long.py",
    "docs/install/nocloud.md": "tests/boot/nocloud_test.py",
    "docs/install/nodes.md": OPERATIONS,
    "docs/reference/setup-page.md": "tests/boot/installer_test.py",
    "docs/install/qemu.md": TOUR,
    "docs/networking/https.md": GUIDES,
    "docs/networking/https.md#3. Send a request#1": TOUR,
    "docs/networking/pod-network.md": GUIDES,
    "docs/networking/remote-access.md": "tests/boot/remote_access_long.py",
    "docs/operate/access.md": "tests/cluster/access/credentials_test.py",
    "docs/operate/address-changes.md": "tests/cluster/node/addresses_test.py",
    "docs/operate/certificates.md": "tests/cluster/access/ca_rotation_test.py",
    "docs/operate/findings.md": "tests/cluster/health/disk_faults.py",
    "docs/operate/kernel.md": "tests/boot/kernel_arguments.py",
    "docs/operate/trials.md": "tests/cluster/machine/configuration_test.py",
    "docs/operate/configuration.md": "tests/cluster/machine/configuration_test.py",
    "docs/operate/commands.md": "tests/cluster/cli/guide_test.py",
    **{f"docs/operate/commands.md#{h}": "tests/boot/commands_long.py" for h in ("Reboot a node", "Shut down a node")},
    "docs/operate/machines.md": "tests/boot/one_machine_long.py",
    "docs/reference/node-requests.md#Follow a request": "tests/cluster/machine/machine_api_test.py",
    "docs/operate/machines.md#Grant access": "tests/cluster/machine/machine_api_test.py",
    "docs/operate/machines.md#The maintenance lock": "tests/cluster/machine/machine_api_test.py",
    "docs/operate/machines.md#Reset a node": "tests/cluster/machine/machine_api_test.py",
    "docs/operate/shutdown.md": "tests/boot/cluster_shutdown_long.py",
    "docs/operate/logs.md": LOGS,
    "docs/reference/node-requests.md": LOGS,
    "docs/reference/node-requests.md#Reboot, shutdown and reset": "tests/boot/one_machine_long.py",
    "docs/operate/logs.md#Read the previous boot": RESCUE_BOOT,
    "docs/operate/migrate.md": "tests/boot/migrate_disk_long.py",
    "docs/operate/migrate.md#Migrate a running node": "tests/boot/migrate_long.py",
    "docs/operate/monitoring.md": GUIDES,
    "docs/reference/metrics.md": GUIDES,
    "docs/operate/notifications.md": "tests/cluster/machine/notify_test.py",
    "docs/operate/upgrade.md": "tests/boot/commands_long.py",
    "docs/reference/upgrades.md": "tests/boot/upgrade_guide.py",
    "docs/reference/upgrades.md#Upload a release": "tests/boot/slots.py",
    "docs/operate/web-console.md": "tests/cluster/ui/console_test.py",
    "docs/operate/web-console.md#With kubectl alone": "tests/cluster/ui/setup_long.py",
    "docs/operate/releases.md": "tests/boot/slots.py",
    "docs/operate/releases.md#Trust a key": "tests/boot/large_release_long.py",
    "docs/operate/releases.md#Reproduce a release": "tests/boot/release_long.py",
    "docs/operate/node-tools.md": "tests/cluster/machine/repair_test.py",
    "docs/start/k3s.md": "tests/cluster/machine/repair_test.py",
    "docs/security/firewall.md": "tests/cluster/machine/firewall_test.py",
    "docs/reference/rescue-port.md": RESCUE,
    "docs/reference/rescue-port.md#Unlock the disk": "tests/cluster/machine/encryption_test.py",
    "docs/operate/service-account-tokens.md": "tests/cluster/access/signing_keys_test.py",
    "docs/recover/backups.md": GUIDES,
    "docs/recover/backups.md#Take a backup#1": TOUR,
    **{f"docs/recover/backups.md#{h}": "tests/cluster/store/backup_s3_test.py"
       for h in ("Before you begin", "Upload backups to S3", "Download a backup from S3")},
    "docs/recover/deleted.md": "tests/cluster/cli/objects_test.py",
    "docs/recover/deleted.md#Undelete a volume": "tests/cluster/node/volumes_test.py",
    **{f"docs/recover/deleted.md#{h}": VOLUME_BACKUPS for h in ("With its data", "Restore a volume")},
    "docs/recover/deleted.md#Restore in place": IN_PLACE,
    "docs/recover/disks.md#Free a full disk": "tests/boot/repair_long.py",
    "docs/recover/disks.md#Delete completed pods": OPERATIONS,
    "docs/recover/disks.md#Restore after losing a disk": VOLUME_BACKUPS,
    "docs/recover/locked-out.md": "tests/cluster/access/credentials_test.py",
    "docs/recover/lost-cluster.md": "tests/boot/lost_machine_long.py",
    **{f"docs/recover/lost-cluster.md#{h}": GUIDES for h in ("On the appliance", "After a restore")},
    "docs/recover/lost-cluster.md#In QEMU": TOUR,
    "docs/recover/lost-nodes.md": OPERATIONS,
    "docs/recover/no-boot.md": "tests/boot/iso_rescue_long.py",
    "docs/recover/no-start.md": RESCUE,
    "docs/recover/no-start.md#Restore a corrupt store": IN_PLACE,
    "docs/recover/troubleshooting.md": OPERATIONS,
    "docs/recover/troubleshooting.md#Read a node's log": TOUR,
    "docs/recover/volume-backups.md": VOLUME_BACKUPS,
    "docs/reference/volume-backups.md": VOLUME_BACKUPS,
    "docs/security/audit.md": "tests/cluster/access/audit_delivery_test.py",
    "docs/security/encryption-at-rest.md": "tests/cluster/machine/stolen_disk_long.py",
    **{f"docs/security/encryption-at-rest.md#{h}": "tests/cluster/machine/encryption_test.py"
       for h in ("Check a node", "Set or change the passphrase", "If the TPM is missing or cleared")},
    "docs/security/encryption-at-rest.md#Remove secrets from the boot partition": "tests/boot/containers/disk_secrets.py",
    "docs/security/encryption-at-rest.md#Rotate the store key": OPERATIONS,
    "docs/security/secure-boot.md": "tests/boot/secure_boot_long.py",
    "docs/security/shared-cluster.md": "tests/cluster/access/shared_cluster_test.py",
    "docs/storage/copies.md": "tests/cluster/node/volume_copy_test.py",
    "docs/storage/csi.md": "tests/cluster/node/plugins/csi_test.py",
    "docs/storage/mirrors.md": "tests/boot/mirrors_long.py",
    "docs/storage/data-disks.md": "tests/boot/data_disks_long.py",
    **{f"docs/storage/data-disks.md#{h}": "tests/cluster/node/data_disks_test.py" for h in ("On a Linux host", "2. Use it", "Check the disks")},
    "docs/storage/database.md": GUIDES,
    "docs/storage/deleted-volumes.md": "tests/cluster/node/volumes_test.py",
    "docs/storage/encrypted-volumes.md": "tests/cluster/node/encrypted_volumes_long.py",
    "docs/storage/existing-disks.md": "tests/boot/existing_disks_long.py",
    "docs/storage/export.md": "tests/cluster/machine/repair_test.py",
    "docs/storage/nfs.md": "tests/boot/containers/nfs.py",
    "docs/storage/replicated-volumes.md": "tests/boot/replicated_faults_long.py",
    "docs/storage/replicated-volumes.md#1. Create the class": "tests/boot/replicated_volumes_test.py",
    "docs/storage/replicated-volumes.md#Convert a local volume": "tests/boot/replicated_features_long.py",
    "docs/workloads/autoscaling.md": GUIDES,
    "docs/workloads/pods.md": GUIDES,
}

# What pictures.py makes: docs/pictures/NAME.png
PICTURES = ("screen-installer", "setup-form", "setup-review", "screen-node", "rescue-page", "console-overview", "console-deploy",
            "console-terminal", "console-add-node", "console-backups", "console-settings")


@dataclasses.dataclass(frozen=True)
class Block:
    page: str  # relative to the checkout
    line: int
    heading: str
    index: int  # among the blocks of its language under that heading
    language: str
    text: str
    not_run: str  # the reason, or ""

    @property
    def test(self) -> str | None:
        keys = (f"{self.page}#{self.heading}#{self.index}", f"{self.page}#{self.heading}", self.page)
        return next((RUN_BY[key] for key in keys if key in RUN_BY), None)

    def __str__(self) -> str:
        return f"{self.page}:{self.line}"


def all_pages() -> list[str]:
    return ["README.md", *sorted(str(path.relative_to(TOP)) for path in (TOP / "docs").rglob("*.md"))]


PART = re.compile(r"^#+ (?P<heading>[^\n]*)$|(?:^ *<!-- not run: (?P<reason>[^\n]+) -->\n)?"
                  r"^ *```(?P<language>\w*)\n(?P<text>.*?)^ *```$", re.M | re.S)


def blocks(page: str) -> list[Block]:
    text, heading = (TOP / page).read_text(), ""
    found: list[Block] = []
    for part in PART.finditer(text):
        if part["heading"]:
            heading = part["heading"]
            continue
        index = sum(b.heading == heading and b.language == part["language"] for b in found)
        found.append(Block(page, text.count("\n", 0, part.start("text")), heading, index, part["language"],
                           textwrap.dedent(part["text"]), part["reason"] or ""))
    return found


def commands(page: str) -> list[Block]:
    """The shell blocks that a test has to run."""
    return [b for b in blocks(page) if b.language == "sh" and not b.not_run]


def shown_output(block: Block) -> Block | None:
    following = [b for b in blocks(block.page) if b.line > block.line][:1]
    return next((b for b in following if b.language == "output" and b.heading == block.heading), None)


def lines_missing(shown: str, printed: str) -> list[str]:
    """Those of `shown` that have no line of their own in `printed`, in any order. An ellipsis matches anything, and a word
    with a digit matches any word, because ages, addresses and generated names vary. A count such as 1/1 is exact."""
    def pattern(token: str) -> str:
        if token.isspace():
            return r"\s+"
        if token in ("…", "..."):
            return ".*"
        return "[A-Za-z0-9]+" if token.isalnum() and re.search(r"\d", token) else re.escape(token)

    left, missing = [line.strip() for line in printed.splitlines()], []
    for line in filter(None, map(str.strip, shown.splitlines())):
        expression = "".join(map(pattern, re.findall(r"\s+|\.\.\.|(?<!\S)\d+/\d+(?!\S)|[A-Za-z0-9]+|.", line)))
        if expression == ".*":  # any number of lines
            continue
        match = next((other for other in left if re.fullmatch(expression, other)), None)
        if match is not None:
            left.remove(match)
        else:
            missing.append(line)
    return missing


class Shell:
    """One reader's terminal. Variables and functions carry over from block to block, and a command that fails fails
    its block. The working directory looks like a built checkout, but what the commands write stays in it."""

    def __init__(self, directory: str, seconds: int = 400) -> None:
        self.seconds = seconds  # the time limit of a block
        self.dir = pathlib.Path(directory, "checkout")
        (self.dir / "build").mkdir(parents=True)
        for name in ("image", "qemu", ".python-version"):
            (self.dir / name).symlink_to(TOP / name)
        for path in [*(p for p in BUILD.iterdir() if p.is_file() and p.suffix != ".tar"), TOP / "build/tools", TOP / "build/deps"]:
            source = KEELSON if path.name == "keelson" else str(path)  # sanitized in host tests
            (self.dir / "build" / path.name).symlink_to(os.path.abspath(source))
        self.env = {k: v for k, v in os.environ.items() if k not in ("BUILD", "KUBECONFIG") and not k.lower().endswith("_proxy")}
        self.env["KUBECACHEDIR"] = os.path.join(directory, "kubectl-cache")
        self.env["PATH"] = f"{self.dir}/build:{self.env['PATH']}"  # for keelson, as docs/README.md says
        self.env.update(KEELSON_IMG="build/keelson.img", KEELSON_ISO="build/keelson.iso", KEELSON_NETBOOT="build/keelson-netboot.efi")
        self.printed: dict[Block, list[str]] = {}  # by each run

    def run(self, page: str, heading: str, index: int | None = None) -> str:
        """Runs the blocks under a heading, or one of them. Returns their output."""
        chosen = [b for b in commands(page) if b.heading == heading and index in (None, b.index)]
        assert chosen, f"{page} has no commands under '{heading}'"
        return "".join(self.run_block(block) for block in chosen)

    def run_block(self, block: Block, text: str = "", seconds: int = 0) -> str:
        """text: the block's commands, adapted to the test's machines."""
        output = self.script(text or block.text, str(block), seconds)
        self.printed.setdefault(block, []).append(output)
        if record := os.environ.get("MANUAL_OUTPUTS"):
            with open(record, "a") as f:
                f.write(f"## {block.page}#{block.heading}#{block.index}\n{output[-3000:]}\n")
        return output

    def script(self, text: str, name: str = "test", seconds: int = 0) -> str:
        # Output goes to a file: a daemon that a command starts would hold a pipe open.
        with tempfile.NamedTemporaryFile("r") as state, tempfile.TemporaryFile("w+", errors="replace") as log:
            shell = subprocess.Popen(["bash", "-aeuo", "pipefail", "-c", f'{text}\nenv -0 >"$0"', state.name], cwd=self.dir,
                                     env=self.env, stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True)
            try:
                shell.wait(seconds or self.seconds)
            except subprocess.TimeoutExpired:
                os.killpg(shell.pid, signal.SIGKILL)
                shell.wait()
            log.seek(0)
            output = log.read()
            assert shell.returncode == 0, f"{name}: exit status {shell.returncode}: {output[-1200:]}"
            self.env = dict(entry.split("=", 1) for entry in state.read().split("\0") if entry)
        return output

    def check_all_run(self, test: str) -> None:
        own = [b for page in all_pages() for b in commands(page) if b.test == test]
        left = [str(b) for b in own if b not in self.printed]
        assert not left, f"these blocks were not run: {left}"
        for block, shown in ((b, shown_output(b)) for b in own):
            runs = self.printed[block]  # a test may repeat a block until the cluster has settled
            if shown and all(lines_missing(shown.text, run) for run in runs):
                raise AssertionError(f"{shown}: {lines_missing(shown.text, runs[-1])} is not in the output:\n{runs[-1][-2000:]}")
