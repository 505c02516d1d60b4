#!/usr/bin/env python3
# timeout: 900
"""What a booted node survives and what it refuses: killed roles and shims, containers beyond their limits, a
fork bomb, a log flood, a full disk, power cuts while a client writes, a wrong keelson.yaml, a damaged log.
The fork bomb and the log flood need EXHAUSTIVE=1."""

import itertools
import json
import os
import re
import subprocess
import sys
import tempfile
import threading
import time
import http.client

TOP = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
BUILD = os.environ.get("BUILD", os.path.join(TOP, "build"))
sys.path.insert(0, os.path.join(TOP, "tests", "lib"))
import cluster  # noqa: E402
import incidents  # noqa: E402
from api_client import ApiError  # noqa: E402
from waiting import until  # noqa: E402

POD = """
apiVersion: v1
kind: Pod
metadata: {{name: {name}}}
spec:
  restartPolicy: {restart}
  terminationGracePeriodSeconds: {grace}
  containers:
  - name: c
    image: IMAGE
    command: [sh, -c, {command}]
    resources: {{limits: {limits}}}
{more}
"""

# Kills each role in turn and says how many hundredths of a second later it is there again.
KILL_ROLES = r"""
now() { read up rest </proc/uptime; echo "${up%.*}${up#*.}"; }
find_role() { for p in /proc/[0-9]*; do
    line=; read -r line <$p/cmdline 2>/dev/null; case $line in "keelson: $1"*) echo ${p#/proc/}; return;; esac; done 2>/dev/null; }
until [ -e /tmp/go ]; do usleep 100000; done
for role in $ROLES; do
    old=$(find_role $role); began=$(now); kill -9 $old; new=$old; tries=0
    while [ -z "$new" -o "$new" = "$old" ] && [ $tries -lt 1000 ]; do usleep 100000; new=$(find_role $role); tries=$((tries + 1)); done
    echo "$role $old $new $(($(now) - began))" >>/tmp/killed; sleep 3
done
echo done >>/tmp/killed
"""


def expect(truth, what):
    if not truth:
        raise AssertionError(what)


class Faults:
    def __init__(self):
        self.node = cluster.Cluster(os.path.join(BUILD, "test-faults"), disk="640M", options=["--power-loss", "--direct"])
        self.node.config = "pods: {eviction: {hard: {nodefs.available: 0}}}\n"  # the store is to meet a full disk
        self.k, self.api, self.inside = self.node.k, self.node.api(), self.node.shell
        self.acknowledged = []

    def pod(self, name, command, restart="Never", limits="{}", grace=2, more=""):
        if "trap " not in command:  # or it would outlast remove() and disturb the next step
            more = "    lifecycle: {stopSignal: SIGKILL}\n" + more
        text = POD.format(name=name, command=json.dumps(command), restart=restart, limits=limits, grace=grace, more=more)
        self.node.apply_pod(name, text.replace("IMAGE", self.image))

    def get(self, name):
        return self.api.get("pod", name)

    def container(self, name):
        return self.get(name)["status"].get("containerStatuses", [{}])[0]

    def remove(self, *names):
        self.api.delete("pod", *names, gracePeriodSeconds=0)

    # ---- steps ----
    def boot(self):
        self.node.up()
        self.image = f"{self.node.registry}/web:v1"
        self.node.inspect(self.image)

    def roles_return(self):
        self.pod("sink", "sleep 100000 | nc -l -p 9000 >/tmp/got; sleep 1000")
        until(lambda: self.get("sink")["status"].get("podIP"), what="sink has an address")
        until(lambda: ":2328 " in self.inside("cat /proc/net/tcp*", "sink"), what="sink listens on port 9000")
        ip = self.get("sink")["status"]["podIP"]
        self.pod("talker", f"sleep 1; (while true; do echo tick; usleep 200000; done) | nc {ip} 9000; sleep 1000")
        until(lambda: int(self.inside("wc -l </tmp/got", "sink")) > 3, what="the talker is heard")
        self.api.wait_condition("pod", "sink")
        self.api.wait_condition("pod", "talker")
        before = {n: self.container(n) for n in ("sink", "talker", "inspector")}
        roles = "front dns lease journal keys node runtime control"
        incidents.expect_kill(*roles.split())
        self.inside(f"ROLES='{roles}'; rm -f /tmp/killed; ({KILL_ROLES}) >/dev/null 2>&1 </dev/null &")
        self.k("exec", "inspector", "--", "touch", "/tmp/go", check=False)  # front may be killed before it has responded
        out = until(lambda: "done" in (o := self.inside("cat /tmp/killed")) and o, what="all were killed", pause=2)
        times = {}
        for line in out.splitlines():
            if line == "done":
                continue
            role, old, new, hundredths = line.split()
            expect(new and new != old, f"{role} is not back: {line}")
            times[role] = int(hundredths)
        print("# back after hundredths of a second: " + ", ".join(f"{r} {t}" for r, t in times.items()))
        expect(set(times) == set(roles.split()), times)
        heard = int(self.inside("wc -l </tmp/got", "sink"))
        until(lambda: int(self.inside("wc -l </tmp/got", "sink")) > heard + 3, what="the same connection goes on")
        for name, was in before.items():
            now = self.container(name)
            expect((now["containerID"], now["restartCount"]) == (was["containerID"], was["restartCount"]), f"{name}: {was} {now}")
        self.remove("sink", "talker")

    def shims_end_their_pods(self):
        self.pod("always", "sleep 1000", restart="Always")
        self.pod("never", "sleep 1000", restart="Never")
        for name in ("always", "never"):
            self.api.wait_condition("pod", name)
            uid = self.get(name)["metadata"]["uid"]
            incidents.expect(f"the shim of pod default/{name} exited")
            self.inside(f"for p in /proc/[0-9]*; do case $(tr '\\0' ' ' <$p/cmdline 2>/dev/null) in keelson-shim\\ {uid}*) kill -9 ${{p#/proc/}};; esac; done")
        until(lambda: self.get("never")["status"]["phase"] == "Failed", what="never restarts")
        until(lambda: self.container("always").get("restartCount", 0) >= 1 and self.container("always")["ready"], what="always restarts")
        self.remove("always", "never")

    def out_of_memory(self):
        self.pod("hog", "tail /dev/zero", restart="Always", limits="{memory: 32Mi}")
        def killed():
            c = self.container("hog")
            last = c.get("lastState", {}).get("terminated") or c.get("state", {}).get("terminated") or {}
            return last.get("reason") == "OOMKilled" and last.get("exitCode") == 137
        until(killed, what="OOMKilled")
        until(lambda: self.container("hog")["restartCount"] >= 1, what="and started again")
        self.remove("hog")

    def limits(self):
        self.pod("limited", "sleep 1000", limits="{cpu: 200m, memory: 64Mi}")
        self.api.wait_condition("pod", "limited")
        got = self.inside("cat /sys/fs/cgroup/cpu.max /sys/fs/cgroup/memory.max", "limited").split()
        expect(got == ["20000", "100000", str(64 << 20)], got)
        def resize(memory):
            amounts = {"cpu": "300m", "memory": memory}
            container = {"name": "c", "resources": {"limits": amounts, "requests": amounts}}
            self.k("patch", "pod", "limited", "--subresource=resize", "-p", json.dumps({"spec": {"containers": [container]}}))
        resize("96Mi")
        whole = f"cat /host/sys/fs/cgroup/kubepods/pod{self.get('limited')['metadata']['uid']}/memory.max"
        until(lambda: int(self.inside(whole)) == 96 << 20, what="the pod's cgroup is resized")
        until(lambda: self.container("limited")["resources"]["limits"]["memory"] == "96Mi", what="the container is resized")
        self.inside("dd if=/dev/zero of=/dev/shm/held bs=1M count=20", "limited")
        resize("16Mi")
        until(lambda: ") below current usage (" in str(self.get("limited")["status"]["conditions"]), what="too low a limit is told")
        got = self.inside("cat /sys/fs/cgroup/cpu.max /sys/fs/cgroup/memory.max", "limited").split()
        expect(got == ["30000", "100000", str(96 << 20)] and self.container("limited")["restartCount"] == 0, got)
        self.remove("limited")

    def fork_bomb(self):
        self.pod("bomb", "f() { while true; do sleep 1000 & done; }; f", limits="{memory: 256Mi, cpu: 500m}")
        until(lambda: self.get("bomb")["status"]["phase"] != "Pending", what="the bomb starts")
        time.sleep(10)
        for _ in range(5):
            expect(self.api.text("/readyz").strip() == "ok", "the API answers")
        self.inside("true")
        self.remove("bomb")
        until(lambda: not self.api.find("pod", "bomb"), what="the bomb is gone")

    def log_flood(self):
        self.pod("flood", "yes " + "0123456789" * 100, limits="{cpu: 800m}")
        self.api.wait_condition("pod", "flood")
        uid = self.get("flood")["metadata"]["uid"]
        size = f"du -ck /host/state/logs/pods/*{uid}* | tail -n 1 | cut -f 1"
        sizes = []

        def written():
            count, kib = map(int, self.inside("awk '/^wchar/ {print $2}' /proc/$(pidof yes)/io; " + size).split())
            sizes.append(kib)
            return count
        until(written, lambda count: count > 70 << 20, 400, what="more output than the bound", pause=2)
        print(f"# log size in KiB: {sizes}")
        expect(max(sizes) < 62 * 1024, f"at most five files of 10 MiB and one in change: {sizes}")
        # The file may just have been rotated.
        until(lambda: self.api.logs("flood", tailLines=1).startswith("0123"), what="and its end can be read")
        self.remove("flood")

    def last_words(self):
        self.pod("words", "echo bye >/dev/termination-log; exit 3")
        until(lambda: self.container("words").get("state", {}).get("terminated"), what="it ends")
        ended = self.container("words")["state"]["terminated"]
        expect((ended["exitCode"], ended["message"].strip()) == (3, "bye"), ended)
        shown = self.k("exec", "words", "--", "true", check=False)
        expect("container not found" in shown or "cannot exec" in shown, f"exec into what ended: {shown!r}")
        self.pod("deaf", "trap '' TERM; while true; do sleep 1; done", grace=2)
        self.api.wait_condition("pod", "deaf")
        began = time.time()
        self.api.delete("pod", "deaf")
        expect(1.5 < time.time() - began, f"killed after its grace: {time.time() - began:.1f} s")
        self.remove("words")

    def archives(self):
        layout = os.path.join(BUILD, "test-images", "busybox")
        with tempfile.NamedTemporaryFile(suffix=".tar") as archive:
            subprocess.run(["tar", "-C", layout, "-cf", archive.name, "."], check=True)
            said = self.node.tool("load", archive.name)
        name = re.search(r"node1: (\S+) sha256:", said).group(1)
        text = POD.format(name="loaded", command='"sleep 1000"', restart="Never", grace=0, limits="{}", more="    imagePullPolicy: Never")
        self.node.apply_pod("loaded", text.replace("IMAGE", name))
        self.api.wait_condition("pod", "loaded")
        self.remove("loaded")

    def full_disk(self):
        volume = "    volumeMounts: [{name: v, mountPath: /v}]\n  volumes: [{name: v, emptyDir: {}}]"
        # It also takes what the node frees later, such as unused images.
        self.pod("filler", "fallocate -l $(df -m /v | awk 'END {print $4 - 8}')M /v/most; "
                           "dd if=/dev/zero of=/v/x bs=1M; while [ -e /v/most ]; do dd if=/dev/zero bs=4k count=256 conv=fsync >>/v/y || sleep 1; "
                           "done 2>/dev/null; sleep 1000", more=volume)
        def full():
            # Nor is there room for what dd says about it.
            return int(self.inside("df -k /v", "filler").splitlines()[-1].split()[3]) < 100
        until(full, what="the disk is full", pause=2)
        big = {"kind": "ConfigMap", "apiVersion": "v1", "metadata": {"generateName": "big-"}, "data": {"x": "x" * 900000}}
        refused = None
        for _ in range(60):
            try:
                self.api.create(big)
            except ApiError as e:
                refused = e.message
                break
        expect(refused, "writes are refused at last")
        print("# " + refused.strip()[:200])
        expect(re.search("no space|disk.*full|space left", refused, re.I), refused)
        expect("default" in self.k("get", "namespaces"), "reads go on")
        self.configmaps()
        # The way out must work: what filled the disk is ended from inside and its file removed.
        self.k("exec", "filler", "--", "sh", "-c", "rm -f /v/most /v/x /v/y", check=False)
        until(lambda: "created" in self.k("create", "configmap", f"after-{time.time():.0f}", check=False), what="writes work again")
        self.remove("filler")
        self.api.delete("configmap", *(name for name in self.configmaps() if name.startswith("big-")))

    def configmaps(self):
        listed = self.api.text("/api/v1/namespaces/default/configmaps", Accept="application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1")
        return {item["metadata"]["name"] for item in json.loads(listed)["items"]}

    # ---- power cuts: one before each change of keelson.yaml ----
    def cut_while_writing(self):
        earlier = len(self.acknowledged)

        def write():
            try:
                for i in itertools.count():
                    name = f"cut-{earlier}-{i}"
                    body = json.dumps({"metadata": {"name": name}, "data": {"i": str(i)}})
                    if self.api.request("POST", "/api/v1/namespaces/default/configmaps", body, Content_Type="application/json")[0] == 201:
                        self.acknowledged.append(name)
            except (OSError, http.client.HTTPException):
                pass

        writer = threading.Thread(target=write)
        writer.start()
        try:
            until(lambda: len(self.acknowledged) > earlier + 50, what="the client writes")
        finally:
            self.node.kill()
            writer.join()

    def power_cuts(self):
        acknowledged, there = self.acknowledged, self.configmaps()
        lost = [n for n in acknowledged if n not in there]
        expect(not lost, f"lost: {lost[:5]} of {len(acknowledged)}")
        with open(os.path.join(self.node.dir, "node1", "disk.log")) as f:
            lost_power = [line for line in f if line.startswith("power lost")]
        expect(len(lost_power) >= 2, f"the disk kept its power: {lost_power}")
        print(f"# {len(acknowledged)} acknowledged writes\n# " + "# ".join(lost_power[-2:]).strip())
        expect(len(acknowledged) > 10, "something was written")

    # ---- the file on the ESP ----
    def configure(self, text, running=False):
        if not running:
            self.cut_while_writing()
        with tempfile.NamedTemporaryFile("w", suffix=".yaml") as f:
            f.write(text)
            f.flush()
            start, _ = self.node.partition(1)
            subprocess.run(["mcopy", "-o", "-i", f"{self.node.disk_image}@@{start}", f.name, "::/keelson.yaml"], check=True)

    def fixed_address(self):
        # A prefix that DHCP does not give here.
        self.configure("name: node1\nnetwork:\n  addresses: [10.0.2.15/26]\n  gateway: 10.0.2.2\n  dns: [10.0.2.3]\n")
        self.node.tool("start", "node1", env={"POWER_LOSS_SEED": "1"})  # the next cut loses all that is unflushed
        self.api.wait_condition("pod", "inspector")
        shown = until(lambda: self.inside("ip -4 addr; ip route"), what="the pod runs again")  # Ready may be of the last boot
        expect("10.0.2.15/26" in shown and "10.0.2.15/24" not in shown and "default via 10.0.2.2" in shown, shown)

    def wrong_configuration(self):
        self.configure("name: node1\nnetwork:\n  mtu: nine\n  nosuch: 1\n")
        before = len(self.node.console())
        self.node.start(wait=False)
        wrong = until(lambda: re.search(r"keelson\.yaml: line 3, column \d+: [^\r\n]*expected[^\r\n]*",
                                             self.node.console()[before:]), what="file, line, column on the console")
        print("# " + wrong.group(0))
        expect(not re.search(r"(control|node|keys) +running", self.node.console()[before:]), "the cluster does not start with it")
        self.configure("name: node1\n", running=True)
        until(lambda: "boot ms" in self.node.console()[before:], what="the boot goes on")
        until(lambda: "Ready" in self.k("get", "nodes", check=False), what="the corrected file is read, and the node is back")

    # ---- the store's log ----
    def damaged_log(self):
        self.node.kill()
        listing = self.node.debugfs("ls -p /store")[0]
        log = sorted(re.findall(r"/(log-[0-9a-f]+)/", listing))[0]
        blocks = self.node.debugfs(f"blocks /store/{log}", "stats")
        first = [int(b) for b in blocks[0].split()]
        size = int(re.search(r"Block size:\s+(\d+)", blocks[1]).group(1))
        start, _ = self.node.partition(2)
        # Somewhere in the first half of what has been written.
        with open(self.node.disk_image, "r+b") as disk:
            for block in first[3:40]:
                disk.seek(start + block * size)
                data = disk.read(size)
                if data.strip(b"\0"):
                    disk.seek(start + block * size + 100)
                    disk.write(bytes(b ^ 0xff for b in data[100:140]))
                    break
        before = len(self.node.console())
        incidents.expect(f"control ended with status 1: .*{log}", times=100)  # until the guest is shut down
        self.node.start(wait=False)
        # An emulated boot may take long, or begin anew after a panic (see docs/internals/hacking.md).
        line = until(lambda: re.search(rf"[^\r\n]*{log}[^\r\n]*(?=[\r\n])", self.node.console()[before:]),
                          what="the console names the file")
        print("# " + line.group(0)[:300])
        expect(re.search(r"offset|at byte", line.group(0)), "and where in it")
        until(lambda: len(re.findall(f"control ended with status 1: .*{log}", self.node.console()[before:])) >= 3, what="it is refused again")
        expect("boot ms" not in self.node.console()[before:], "it became Ready with a damaged log")


def main():
    t, failed = Faults(), 0
    steps = (
        ("the node boots", t.boot),
        ("each killed role comes back, and pods have not noticed", t.roles_return),
        ("a killed shim ends its containers, and the pod follows its restartPolicy", t.shims_end_their_pods),
        ("a container beyond its memory is OOMKilled and restarts", t.out_of_memory),
        ("limits are in the cgroup, and are resized in place", t.limits),
        ("a fork bomb leaves the node answering", t.fork_bomb),
        ("a flood of logs is bounded", t.log_flood),
        ("last words, exec into what ended, and a container deaf to SIGTERM", t.last_words),
        ("an archive is loaded and run without a registry", t.archives),
        ("a full disk refuses writes, reads go on, and space brings writes back", t.full_disk),
        ("a fixed address by keelson.yaml", t.fixed_address),
        ("a wrong keelson.yaml is shown with its line, and the node does not start before it is corrected", t.wrong_configuration),
        ("the plug is pulled while a client writes: nothing acknowledged is lost", t.power_cuts),
        ("a damaged log is refused by name and place", t.damaged_log),
    )
    if not os.environ.get("EXHAUSTIVE"):
        steps = [s for s in steps if s[1] not in (t.fork_bomb, t.log_flood)]
    try:
        for name, fn in steps:
            began = time.time()
            try:
                fn()
                print(f"ok {name}", flush=True)
            except Exception as e:
                failed += 1
                print(f"not ok {name}: {str(e)[:1500]}", flush=True)
                if fn == t.boot:
                    break
            print(f"# {time.time() - began:.1f} s", flush=True)
        if failed:
            t.node.print_logs()
    finally:
        t.node.down()
    sys.exit(1 if failed else 0)


main()
