#!/usr/bin/env python3
# timeout: 900
"""What a booted node survives and what it refuses: killed roles and shims, containers beyond their limits, a
fork bomb, a log flood, a full disk, power cuts while a client writes, a wrong keelson.yaml, a damaged log."""

import json
import os
import random
import re
import ssl
import subprocess
import sys
import tempfile
import threading
import time
import base64
import http.client

TOP = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
BUILD = os.environ.get("BUILD", os.path.join(TOP, "build"))
sys.path.insert(0, os.path.join(TOP, "tests", "lib"))
import cluster  # noqa: E402
import incidents  # noqa: E402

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
    while [ -z "$new" -o "$new" = "$old" ] && [ $tries -lt 200 ]; do new=$(find_role $role); tries=$((tries + 1)); done
    echo "$role $old $new $(($(now) - began))" >>/tmp/killed; sleep 3
done
echo done >>/tmp/killed
"""


def expect(truth, what):
    if not truth:
        raise AssertionError(what)


class Faults:
    def __init__(self):
        self.node = cluster.Cluster(os.path.join(BUILD, "test-faults"), disk="640M", options=["--power-loss"])
        self.node.config = "pods: {eviction: {hard: {nodefs.available: 0}}}\n"  # the store is to meet a full disk
        self.k = self.node.kubectl

    def pod(self, name, command, restart="Never", limits="{}", grace=2, more=""):
        text = POD.format(name=name, command=json.dumps(command), restart=restart, limits=limits, grace=grace, more=more)
        self.k("apply", "-f", "-", input=text.replace("IMAGE", self.image))

    def get(self, name):
        return json.loads(self.k("get", "pod", name, "-o", "json"))

    def container(self, name):
        return self.get(name)["status"].get("containerStatuses", [{}])[0]

    def inside(self, script, pod="inspector", timeout=60):
        return self.k("exec", pod, "--", "sh", "-c", script, timeout=timeout)

    def until(self, fn, seconds, what):
        def check():
            found = fn()
            expect(found, what)
            return found
        return cluster.retry(check, seconds)

    # ---- steps ----
    def boot(self):
        self.node.up()
        self.image = f"{self.node.registry}/web:v1"
        self.node.inspect(self.image)

    def roles_return(self):
        self.pod("sink", "sleep 100000 | nc -l -p 9000 >/tmp/got; sleep 1000")
        self.until(lambda: self.get("sink")["status"].get("podIP"), 40, "sink has an address")
        self.until(lambda: ":2328 " in self.inside("cat /proc/net/tcp*", "sink"), 40, "sink listens on port 9000")
        ip = self.get("sink")["status"]["podIP"]
        self.pod("talker", f"sleep 1; (while true; do echo tick; usleep 200000; done) | nc {ip} 9000; sleep 1000")
        self.until(lambda: int(self.inside("wc -l </tmp/got", "sink")) > 3, 30, "the talker is heard")
        self.k("wait", "--for=condition=Ready", "pod/sink", "pod/talker", "--timeout=60s", timeout=130)
        before = {n: self.container(n) for n in ("sink", "talker", "inspector")}
        roles = "front dns lease journal keys node runtime control"
        incidents.expect_kill(*roles.split())
        self.inside(f"ROLES='{roles}'; rm -f /tmp/killed; ({KILL_ROLES}) >/dev/null 2>&1 </dev/null &")
        self.k("exec", "inspector", "--", "touch", "/tmp/go", check=False)  # front may be killed before it has responded
        out = self.until(lambda: "done" in (o := self.k("exec", "inspector", "--", "cat", "/tmp/killed", check=False)) and o, 90, "all were killed")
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
        self.until(lambda: int(self.inside("wc -l </tmp/got", "sink")) > heard + 3, 20, "the same connection goes on")
        for name, was in before.items():
            now = self.container(name)
            expect((now["containerID"], now["restartCount"]) == (was["containerID"], was["restartCount"]), f"{name}: {was} {now}")
        self.k("delete", "pod", "sink", "talker", "--force", "--grace-period=0")

    def shims_end_their_pods(self):
        self.pod("always", "sleep 1000", restart="Always")
        self.pod("never", "sleep 1000", restart="Never")
        for name in ("always", "never"):
            self.k("wait", "--for=condition=Ready", f"pod/{name}", "--timeout=60s", timeout=70)
            uid = self.get(name)["metadata"]["uid"]
            incidents.expect(f"the shim of pod default/{name} exited")
            self.inside(f"for p in /proc/[0-9]*; do case $(tr '\\0' ' ' <$p/cmdline 2>/dev/null) in keelson-shim\\ {uid}*) kill -9 ${{p#/proc/}};; esac; done")
        self.until(lambda: self.get("never")["status"]["phase"] == "Failed", 40, "never restarts")
        self.until(lambda: self.container("always").get("restartCount", 0) >= 1 and self.container("always")["ready"], 60, "always restarts")
        self.k("delete", "pod", "always", "never", "--force", "--grace-period=0")

    def out_of_memory(self):
        self.pod("hog", "tail /dev/zero", restart="Always", limits="{memory: 32Mi}")
        def killed():
            c = self.container("hog")
            last = c.get("lastState", {}).get("terminated") or c.get("state", {}).get("terminated") or {}
            return last.get("reason") == "OOMKilled" and last.get("exitCode") == 137
        self.until(killed, 60, "OOMKilled")
        self.until(lambda: self.container("hog")["restartCount"] >= 1, 60, "and started again")
        self.k("delete", "pod", "hog", "--force", "--grace-period=0")

    def limits(self):
        self.pod("limited", "sleep 1000", limits="{cpu: 200m, memory: 64Mi}")
        self.k("wait", "--for=condition=Ready", "pod/limited", "--timeout=60s", timeout=70)
        got = self.inside("cat /sys/fs/cgroup/cpu.max /sys/fs/cgroup/memory.max", "limited").split()
        expect(got == ["20000", "100000", str(64 << 20)], got)
        def resize(memory):
            amounts = {"cpu": "300m", "memory": memory}
            container = {"name": "c", "resources": {"limits": amounts, "requests": amounts}}
            self.k("patch", "pod", "limited", "--subresource=resize", "-p", json.dumps({"spec": {"containers": [container]}}))
        resize("96Mi")
        whole = f"cat /host/sys/fs/cgroup/kubepods/pod{self.get('limited')['metadata']['uid']}/memory.max"
        self.until(lambda: int(self.inside(whole)) == 96 << 20, 60, "the pod's cgroup is resized")
        self.inside("dd if=/dev/zero of=/dev/shm/held bs=1M count=20", "limited")
        resize("16Mi")
        self.until(lambda: "more is in use" in str(self.get("limited")["status"]["conditions"]), 60, "too low a limit is told")
        got = self.inside("cat /sys/fs/cgroup/cpu.max /sys/fs/cgroup/memory.max", "limited").split()
        expect(got == ["30000", "100000", str(96 << 20)] and self.container("limited")["restartCount"] == 0, got)
        self.k("delete", "pod", "limited", "--force", "--grace-period=0")

    def fork_bomb(self):
        self.pod("bomb", "f() { while true; do sleep 1000 & done; }; f", limits="{memory: 256Mi, cpu: 500m}")
        time.sleep(10)
        for _ in range(5):
            began = time.time()
            expect(self.k("get", "--raw", "/readyz", timeout=20).strip() == "ok", "the API answers")
            expect(time.time() - began < 15, "in time")
        self.inside("true")
        self.k("delete", "pod", "bomb", "--force", "--grace-period=0")
        self.until(lambda: "bomb" not in self.k("get", "pods", "-o", "name"), 60, "the bomb is gone")

    def log_flood(self):
        self.pod("flood", "yes 0123456789012345678901234567890123456789012345678901234567890123456789012345678901234567890123456789",
                 limits="{cpu: 800m}")
        self.k("wait", "--for=condition=Ready", "pod/flood", "--timeout=60s", timeout=70)
        uid = self.get("flood")["metadata"]["uid"]
        size = f"du -ck /host/state/logs/pods/*{uid}* | tail -n 1 | cut -f 1"
        # Longer than the bound would take to fill, unless this machine is too slow for that.
        sizes = []
        for _ in range(12):
            time.sleep(2)
            sizes.append(int(self.inside(size).split()[0]))
        print(f"# log size in KiB: {sizes}")
        expect(max(sizes) < 62 * 1024, f"at most five files of 10 MiB and one in change: {sizes}")
        # The file may just have been rotated.
        self.until(lambda: self.k("logs", "flood", "--tail=1").startswith("0123"), 120, "and its end can be read")
        self.k("delete", "pod", "flood", "--force", "--grace-period=0")

    def last_words(self):
        self.pod("words", "echo bye >/dev/termination-log; exit 3")
        self.until(lambda: self.container("words").get("state", {}).get("terminated"), 40, "it ends")
        ended = self.container("words")["state"]["terminated"]
        expect((ended["exitCode"], ended["message"].strip()) == (3, "bye"), ended)
        shown = self.k("exec", "words", "--", "true", check=False)
        expect("container not found" in shown or "cannot exec" in shown, f"exec into what ended: {shown!r}")
        self.pod("deaf", "trap '' TERM; while true; do sleep 1; done", grace=2)
        self.k("wait", "--for=condition=Ready", "pod/deaf", "--timeout=60s", timeout=70)
        began = time.time()
        self.k("delete", "pod", "deaf", "--timeout=30s", timeout=40)
        expect(1.5 < time.time() - began < 15, f"killed after its grace: {time.time() - began:.1f} s")
        self.k("delete", "pod", "words", "--force", "--grace-period=0")

    def archives(self):
        layout = os.path.join(BUILD, "test-images", "busybox")
        with tempfile.NamedTemporaryFile(suffix=".tar") as archive:
            subprocess.run(["tar", "-C", layout, "-cf", archive.name, "."], check=True)
            said = self.node.tool("load", archive.name)
        name = re.search(r"node1: (\S+) sha256:", said).group(1)
        text = POD.format(name="loaded", command='"sleep 1000"', restart="Never", grace=0, limits="{}", more="    imagePullPolicy: Never")
        self.k("apply", "-f", "-", input=text.replace("IMAGE", name))
        self.k("wait", "--for=condition=Ready", "pod/loaded", "--timeout=30s", timeout=40)
        self.k("delete", "pod", "loaded", "--force", "--grace-period=0")

    def full_disk(self):
        volume = "    volumeMounts: [{name: v, mountPath: /v}]\n  volumes: [{name: v, emptyDir: {}}]"
        self.pod("filler", "dd if=/dev/zero of=/v/x bs=1M; while dd if=/dev/zero of=/v/y bs=4k count=64 conv=fsync; do :; done; sleep 1000", more=volume)
        def full():
            # Nor is there room for what dd says about it.
            return int(self.k("exec", "filler", "--", "df", "-k", "/v").splitlines()[-1].split()[3]) < 100
        self.until(full, 120, "the disk is full")
        big = json.dumps({"kind": "ConfigMap", "apiVersion": "v1", "metadata": {"generateName": "big-"}, "data": {"x": "x" * 900000}})
        refused = None
        for _ in range(60):
            r = self.k("create", "-f", "-", input=big, check=False, timeout=60)
            if "created" not in r:
                refused = r
                break
        expect(refused, "writes are refused at last")
        print("# " + refused.strip()[:200])
        expect(re.search("no space|disk.*full|space left", refused, re.I), refused)
        expect("default" in self.k("get", "namespaces"), "reads go on")
        self.k("get", "configmaps", "-o", "name")
        # The way out must work: what filled the disk is ended from inside and its file removed.
        self.k("exec", "filler", "--", "sh", "-c", "rm -f /v/x /v/y", check=False)
        self.until(lambda: "created" in self.k("create", "configmap", f"after-{time.time():.0f}", check=False), 60, "writes work again")
        self.k("delete", "pod", "filler", "--force", "--grace-period=0")
        for name in self.k("get", "configmaps", "-o", "name").split():
            if name.startswith("configmap/big-"):
                self.k("delete", name)

    # ---- power cuts ----
    def api(self):
        with open(os.path.join(self.node.dir, "kubeconfig")) as f:
            text = f.read()
        with tempfile.TemporaryDirectory() as d:
            for name, key in (("ca", "certificate-authority-data"), ("crt", "client-certificate-data"), ("key", "client-key-data")):
                with open(os.path.join(d, name), "wb") as f:
                    f.write(base64.b64decode(re.search(key + r": *\"?([A-Za-z0-9+/=]+)", text).group(1)))
            context = ssl.create_default_context(cafile=os.path.join(d, "ca"))
            context.load_cert_chain(os.path.join(d, "crt"), os.path.join(d, "key"))
        port = int(re.search(r"server: https://127\.0\.0\.1:(\d+)", text).group(1))
        return http.client.HTTPSConnection("127.0.0.1", port, context=context, timeout=10)

    def power_cuts(self):
        acknowledged, stop = [], threading.Event()

        def write(round_):
            try:
                api, i = self.api(), 0
                while not stop.is_set():
                    name = f"cut-{round_}-{i}"
                    body = json.dumps({"metadata": {"name": name}, "data": {"i": str(i)}})
                    api.request("POST", "/api/v1/namespaces/default/configmaps", body, {"Content-Type": "application/json"})
                    r = api.getresponse()
                    r.read()
                    if r.status == 201:
                        acknowledged.append(name)
                    i += 1
            except OSError:
                pass
            except http.client.HTTPException:
                pass

        for round_ in range(2):
            stop.clear()
            writer = threading.Thread(target=write, args=(round_,))
            earlier = len(acknowledged)
            writer.start()
            try:
                self.until(lambda: len(acknowledged) > earlier + 5, 60, "the client writes")
            except AssertionError:
                stop.set()
                raise
            time.sleep(1 + random.random() * 2)
            self.node.kill()
            stop.set()
            writer.join()
            self.node.start()
            there = set(n.split("/")[1] for n in self.k("get", "configmaps", "-o", "name").split())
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
            self.node.kill()
        with tempfile.NamedTemporaryFile("w", suffix=".yaml") as f:
            f.write(text)
            f.flush()
            start, _ = self.node.partition(1)
            subprocess.run(["mcopy", "-o", "-i", f"{self.node.image}@@{start}", f.name, "::/keelson.yaml"], check=True)

    def fixed_address(self):
        # A prefix that DHCP does not give here.
        self.configure("name: node1\nnetwork:\n  addresses: [10.0.2.15/26]\n  gateway: 10.0.2.2\n  dns: [10.0.2.3]\n")
        self.node.start()
        self.k("wait", "--for=condition=Ready", "pod/inspector", "--timeout=60s", timeout=70)
        shown = self.until(lambda: self.inside("ip -4 addr; ip route"), 60, "the pod runs again")  # Ready may be of the last boot
        expect("10.0.2.15/26" in shown and "10.0.2.15/24" not in shown and "default via 10.0.2.2" in shown, shown)

    def wrong_configuration(self):
        self.configure("name: node1\nnetwork:\n  mtu: nine\n  nosuch: 1\n")
        before = len(self.node.console())
        self.node.start(wait=False)
        wrong = self.until(lambda: re.search(r"keelson\.yaml: line 3, column \d+: [^\r\n]*expected[^\r\n]*",
                                             self.node.console()[before:]), 90, "file, line, column on the console")
        print("# " + wrong.group(0))
        expect(not re.search(r"(control|node|keys) +running", self.node.console()[before:]), "the cluster does not start with it")
        self.configure("name: node1\n", running=True)
        self.until(lambda: "Ready" in self.k("get", "nodes", check=False), 90, "the corrected file is read, and the node is back")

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
        with open(self.node.image, "r+b") as disk:
            for block in first[3:40]:
                disk.seek(start + block * size)
                data = disk.read(size)
                if data.strip(b"\0"):
                    disk.seek(start + block * size + 100)
                    disk.write(bytes(b ^ 0xff for b in data[100:140]))
                    break
        before = len(self.node.console())
        incidents.expect(f"control ended with status 1: .*{log}", times=100)  # until the guest is shut down
        try:
            self.node.start(seconds=25)
        except RuntimeError:
            pass
        else:
            raise AssertionError("it became Ready with a damaged log")
        # An emulated boot may take long, or begin anew after a panic (see docs/internals/hacking.md).
        line = self.until(lambda: re.search(rf"[^\r\n]*{log}[^\r\n]*(?=[\r\n])", self.node.console()[before:]), 90,
                          "the console names the file")
        print("# " + line.group(0)[:300])
        expect(re.search(r"offset|at byte", line.group(0)), "and where in it")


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
        ("the plug is pulled while a client writes: nothing acknowledged is lost", t.power_cuts),
        ("a fixed address by keelson.yaml", t.fixed_address),
        ("a wrong keelson.yaml is shown with its line, and the node does not start before it is corrected", t.wrong_configuration),
        ("a damaged log is refused by name and place", t.damaged_log),
    )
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
            t.node.show_console()
    finally:
        t.node.down()
    sys.exit(1 if failed else 0)


main()
