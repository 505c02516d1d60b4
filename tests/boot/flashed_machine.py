"""A machine that is installed with the commands of the README, on one hardware profile of qemu/cluster.
It serves a Deployment through a Service, offers the host paths of docs/workloads/host-paths.md, and loses
nothing in a power cut."""

import os
import re
import shutil
import subprocess
import urllib.request
from pathlib import Path

import cluster
import everyday
import stolen_disk
from control import expect
from pods import INSPECTOR, Object, pod, same, until
from waiting import DEADLINE

SCREEN_ONLY = ("mini-pc", "thin-client")
WRITABLE = ("/var/lib/app", "/var/log/app", "/mnt/media", "/opt/app", "/srv/app", "/data/app", "/home/app",
            "/media/app", "/etc/app", "/usr/local/app", "/usr/libexec/app")
READ_ONLY = ("/new", "/usr/new", "/lib/new", "/etc/machine-id", "/etc/os-release")
IMAGE = "web:v1"
SERVE = "[ -e /v/index.html ] || { cat /proc/sys/kernel/random/uuid >/v/index.html; sync; }; exec httpd -f -p 8080 -h /v"


def readme_commands() -> list[str]:
    """Those that copy the image, give it an identity and write it to /dev/sdX."""
    text = Path(cluster.TOP, "README.md").read_text()
    found = [re.search(pattern, text) for pattern in (
        r"cp build/keelson\.img \S+", r"build/keelson config new [^\n`#]+", r"dd if=\S+ of=/dev/sdX[^\n`#]*")]
    expect(all(found), f"the README's flashing steps have changed: {found}")
    return [match[0] for match in found if match]


def workload(node: str) -> list[Object]:
    labels = {"app": "page"}
    template = pod("page", SERVE, {"persistentVolumeClaim": {"claimName": "page"}}, {"image": IMAGE}, nodeName=None)
    paths = pod("paths", nodeName=node, container={"image": IMAGE, "volumeMounts": [
        {"name": f"v{i}", "mountPath": f"/v{path}"} for i, path in enumerate(WRITABLE)]})
    paths["spec"]["volumes"] = [{"name": f"v{i}", "hostPath": {"path": path, "type": "DirectoryOrCreate"}}
                                for i, path in enumerate(WRITABLE)]
    inspector = pod("inspector", nodeName=node, **INSPECTOR)
    inspector["spec"]["containers"][0]["image"] = IMAGE
    return [paths, inspector, *(
        {"apiVersion": version, "kind": kind, "metadata": {"name": "page"}, "spec": spec} for version, kind, spec in (
            ("v1", "PersistentVolumeClaim", {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "10Mi"}}}),
            ("apps/v1", "Deployment", {"selector": {"matchLabels": labels},
                                       "template": {"metadata": {"labels": labels}, "spec": template["spec"]}}),
            ("v1", "Service", {"type": "NodePort", "selector": labels,
                               "ports": [{"port": 80, "targetPort": 8080, "nodePort": 30080}]})))]


class FlashedMachine(cluster.Cluster):
    def __init__(self, profile: str, dhcp_name: str = "", tpm: bool = False) -> None:
        super().__init__(os.path.join(cluster.BUILD, f"test-flashed-{profile}"))
        self.options = ["--hardware", profile, "--power-loss", *["--tpm"] * tpm]
        self.profile, self.dhcp_name = profile, dhcp_name
        self.port = 6443  # as in the README; the test has a network namespace of its own
        self.home = Path(self.dir + "-home").absolute()
        self.name = self.machine_id = self.page = ""

    def node(self) -> Object:
        nodes = self.api().list("nodes")
        expect(len(nodes) == 1, f"{len(nodes)} nodes")
        return dict(nodes[0])

    def sh(self, name: str, script: str) -> str:
        return str(cluster.retry(lambda: self.shell(script, name)))

    def fetch(self) -> str:
        def once() -> str:
            with urllib.request.urlopen(f"http://{self.reach(30080)}/", timeout=5) as response:
                return str(response.read().decode())
        return str(cluster.retry(once, 300, pause=1))

    def up(self) -> None:
        self.down()  # what an interrupted run has left
        self.home.mkdir()
        (self.home / "build").symlink_to(os.path.abspath(cluster.BUILD))
        for command in readme_commands():
            subprocess.run(re.sub(r"\S+:6443", "127.0.0.1:6443", command).replace("/dev/sdX", "disk"), shell=True, check=True,
                           cwd=self.home, capture_output=True)
        os.truncate(self.home / "disk", 2 << 30)
        if "--tpm" in self.options:
            tpm = stolen_disk.Tpm(os.path.join(self.dir, "node1", "tpm"))  # where qemu/cluster has its state
            try:
                tpm.keep_only_sha256()
            finally:
                tpm.stop()
        self.tool("up", *self.options, "--timeout", "600", "--disk", str(self.home / "disk"),
                  "--kubeconfig", str(self.home / "admin.kubeconfig"), timeout=700,
                  env={"APPEND": "", "USER_NET": f"hostname={self.dhcp_name}" if self.dhcp_name else ""})
        node = self.node()
        self.name, self.machine_id = node["metadata"]["name"], node["status"]["nodeInfo"]["machineID"]
        expect(re.fullmatch(self.dhcp_name or "keelson-[0-9a-f]{8}", self.name), f"its name is {self.name}")
        if self.profile == "mini-pc":  # the only one with a UUID
            expect(node["status"]["nodeInfo"]["systemUUID"].startswith("6b65656c-736f-4e00-8000-"), node["status"]["nodeInfo"])

    @classmethod
    def running_in(cls, directory: Path) -> "FlashedMachine":
        """The node that somebody else has started there with a plain `qemu/cluster up`."""
        machine = cls("virtio")
        machine.dir = str(directory)
        node = machine.node()
        machine.name, machine.machine_id = node["metadata"]["name"], node["status"]["nodeInfo"]["machineID"]
        return machine

    def serve(self) -> None:
        self.load_images("web-v1")
        for item in workload(self.name):
            self.api().create(item)
        self.page = self.fetch()
        expect(len(self.page) == 37, self.page)

    def text_rows(self) -> int:
        """Rows of 16 pixels that have something in the first columns of the monitor."""
        self.tool("screendump", "node1", str(self.home / "screen.ppm"))
        _, size, _, pixels = (self.home / "screen.ppm").read_bytes().split(b"\n", 3)
        width, height = map(int, size.split())
        return len({y // 16 for y in range(height) if any(pixels[y * width * 3:y * width * 3 + 240])})

    def screen(self) -> None:
        until(self.console, lambda log: re.search(rf"Keelson \S+  {self.name}\s+addresses +10\.0\.2\.15", log))
        if self.profile == "virtio":
            return
        until(self.text_rows, lambda rows: rows >= 12)
        self.sh("inspector", r"printf '\033[H\033[Jgone' >/host/dev/tty1")
        shown = until(lambda: self.sh("inspector", "cat /host/dev/vcs1"), lambda text: "gone" not in text)
        expect(re.search(rf"{self.name} +addresses +10\.0\.2\.15.* node +running", shown), shown)
        serial = self.sh("inspector", "cat /sys/class/tty/ttyS0/type").strip() != "0"
        expect(serial == (self.profile not in SCREEN_ONLY), f"a serial port: {serial}")

    def host_files(self, search: str = "") -> None:
        def read(name: str) -> str:
            return self.sh("inspector", f"cat /host/etc/{name}")
        expect(read("machine-id") == self.machine_id + "\n" and len(self.machine_id) == 32, read("machine-id"))
        expect(read("hostname") == self.name + "\n", read("hostname"))
        expect(read("os-release").startswith("ID=keelson\n"), read("os-release"))
        expect(read("resolv.conf") == "nameserver 10.0.2.3\n" + (search and f"search {search}\n"),
               f"resolv.conf: {read('resolv.conf')!r}")
        self.sh("inspector", "cmp /host/etc/localtime /host/usr/share/zoneinfo/UTC && [ -d /host/var/run/keelson ] && "
                             "grep -q CERTIFICATE /host/etc/ssl/certs/ca-certificates.crt && ls /host/var/log/pods/*inspector*")

    def host_paths(self) -> None:
        self.host_files()
        self.sh("paths", f"for d in {' '.join(WRITABLE)}; do echo $d >/v$d/kept || exit; done; sync")
        written = self.sh("inspector", f"for f in {' '.join(READ_ONLY)}; do (echo >>/host$f) 2>/dev/null && echo $f; done; true")
        expect(not written, f"writes into memory succeed: {written}")
        mounts = self.sh("inspector", "cat /proc/1/mounts")
        expect(" /state/host" not in mounts, f"mounts propagate back into the state partition: {mounts}")

    def power_cut(self) -> None:
        self.kill()
        self.tool("start", "node1", "--timeout", "600", timeout=700, env={"USER_NET": "hostname=renamed,dnssearch=lan.test"})
        expect(self.fetch() == self.page, "the volume has lost its data")
        kept = self.sh("paths", f"for d in {' '.join(WRITABLE)}; do cat /v$d/kept; done; true")
        expect(tuple(kept.split()) == WRITABLE, f"the host paths hold {kept!r}")
        node = self.node()
        expect((node["metadata"]["name"], node["status"]["nodeInfo"]["machineID"]) == (self.name, self.machine_id), node)
        self.host_files("lan.test")

    def down(self) -> None:
        super().down()
        shutil.rmtree(self.home, ignore_errors=True)


def web_console(m: FlashedMachine) -> None:
    url = f"https://127.0.0.1:{m.api_port('node1')}/ui/"
    said = m.tool("up")
    assert url in said, said
    command = re.findall(r"login link with: +(.*)", said)[0]
    link = subprocess.run(command, shell=True, capture_output=True, text=True, timeout=DEADLINE)
    assert link.stdout.startswith(url + "#code="), link
    assert "main.js" in m.k("get", "--raw", "/ui/")
    until(m.console, lambda screen: url in screen, what="the screen to name the web console")


def nothing_is_left_after_deletion(m: FlashedMachine) -> None:
    uids = [p["metadata"]["uid"] for p in m.api().list("pods") if re.match("web-|db-|client", p["metadata"]["name"])]
    same(len(uids), 4)
    assert m.leftovers(uids), "the inspector does not see the pods while they are there"
    journal = m.shell("grep -h ' runtime: ' /host/state/journal/*")
    assert "CONFIG_" not in journal, f"the image's kernel lacks something: {journal}"
    m.k("delete", "statefulset/db", "pvc/data-db-0", "deployment/web", "service/web", "configmap/web-config", "pod/client",
        "--timeout=120s", timeout=130)
    until(lambda: not everyday.web_pods(m), what="the pods to be deleted")
    until(lambda: m.leftovers(uids), lambda left: not left, pause=2)
    address = m.reach(everyday.NODE_PORT)
    try:
        everyday.get(address, timeout=3)
    except OSError:
        return
    raise AssertionError("the node port still responds")


BOOT = "the README's steps give a Ready node with a name of its own", FlashedMachine.up
RUNNING = [("a Deployment is served through a Service", FlashedMachine.serve),
           ("the status is on the console and the monitor, and returns when it is wiped", FlashedMachine.screen),
           ("host files exist, host paths take writes, and nothing else does", FlashedMachine.host_paths)]
WEB_CONSOLE = "the screen and qemu/cluster name the web console, and the login command works", web_console
DELETION = "nothing is left after deletion", nothing_is_left_after_deletion  # of everyday.deploying()
POWER_CUT = "volume, host paths, name and machine ID survive a power cut", FlashedMachine.power_cut
