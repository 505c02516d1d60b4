#!/usr/bin/env python3
# timeout: 1500
"""A node boots from its disk image in QEMU and does what a user of Kubernetes does first, with the
real kubectl and images from a real registry. Then the plug is pulled, and everything returns by
itself. Each step prints a TAP line; a step that needs an earlier one is not run when that failed."""

import base64
import os
import re
import subprocess
import sys
import tempfile
import threading
import time
import urllib.request

TOP = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
BUILD = os.environ.get("BUILD", os.path.join(TOP, "build"))
sys.path[:0] = [os.path.join(TOP, "tests", name) for name in ("lib", "docs")]
import cluster  # noqa: E402
import pages  # noqa: E402
import stolen_disk  # noqa: E402
from waiting import DEADLINE, until  # noqa: E402

WEB = """
apiVersion: v1
kind: ConfigMap
metadata: {name: web-config}
data: {greeting: "hello from the config map"}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: 2
  selector: {matchLabels: {app: web}}
  strategy: {rollingUpdate: {maxSurge: 1, maxUnavailable: 0}}
  template:
    metadata: {labels: {app: web}}
    spec:
      terminationGracePeriodSeconds: 10
      containers:
      - name: web
        image: REGISTRY/web:v1
        command: [sh, -c, "trap 'kill $!; exit 0' TERM; echo serving; httpd -f -p 8080 -h /www & wait $!", "$(PASSWORD)"]
        env:
        - name: GREETING
          valueFrom: {configMapKeyRef: {name: web-config, key: greeting}}
        - name: PASSWORD
          valueFrom: {secretKeyRef: {name: canary, key: v}}
        - name: POD_NAME
          valueFrom: {fieldRef: {fieldPath: metadata.name}}
        ports: [{containerPort: 8080, name: http}]
        resources:
          requests: {cpu: 10m, memory: 8Mi}
          limits: {cpu: 500m, memory: 64Mi}
        readinessProbe: {httpGet: {path: /, port: http}, periodSeconds: 1}
        livenessProbe: {tcpSocket: {port: http}, periodSeconds: 5}
        startupProbe: {exec: {command: [test, -e, /www/index.html]}, periodSeconds: 1, failureThreshold: 60}
        lifecycle: {preStop: {sleep: {seconds: 3}}}
        volumeMounts: [{name: config, mountPath: /config}]
      volumes:
      - name: config
        configMap: {name: web-config}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  serviceName: db
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      terminationGracePeriodSeconds: 0
      containers:
      - name: db
        image: REGISTRY/web:v1
        command: [sh, -c, "echo started >> /data/log; sync; trap exit TERM; sleep 100000 & wait"]
        volumeMounts: [{name: data, mountPath: /data}]
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 10Mi}}}
---
apiVersion: v1
kind: Service
metadata: {name: web}
spec:
  type: NodePort
  selector: {app: web}
  ports: [{port: 80, targetPort: http, nodePort: 30080}]
"""

CLIENT = """
apiVersion: v1
kind: Pod
metadata: {name: client}
spec:
  terminationGracePeriodSeconds: 1
  containers:
  - name: client
    image: REGISTRY/web:v1
    command: [sh, -c, "trap exit TERM; sleep 100000 & wait"]
"""


CANARY = "canary-8b1f03e2d7"


class Steps:
    def __init__(self):
        self.failed = False

    def run(self, name, fn):
        if self.failed:
            print(f"not ok {name}: not run, an earlier step failed", flush=True)
            return
        start = time.time()
        try:
            fn()
            print(f"ok {name}", flush=True)
            print(f"# {time.time() - start:.1f} s", flush=True)
        except Exception as e:  # a failed step is a result, not a crash
            self.failed = True
            print(f"not ok {name}: {e}", flush=True)


class FirstLight:
    def __init__(self):
        self.node = cluster.Cluster(os.path.join(BUILD, "test-first-light"), options=("--tpm", "--hardware", "proxmox"))
        self.k, self.api = self.node.k, self.node.api()

    # ---- helpers ----
    def get(self, port, path="/", timeout=10):
        # one connection a request
        with urllib.request.urlopen(f"http://127.0.0.1:{port}{path}", timeout=timeout) as r:
            return r.read().decode()

    def pods(self, selector="app=web"):
        items = self.api.list("pods", labelSelector=selector)
        return [p for p in items if "deletionTimestamp" not in p["metadata"]]

    def node_port(self):
        return self.node.node_port(30080)

    # ---- steps ----
    def boot(self):
        self.node.up()

    def web_console(self):
        url = f"https://127.0.0.1:{self.node.api_port('node1')}/ui/"
        said = self.node.tool("up")
        assert url in said, said
        command = re.findall(r"login link with: +(.*)", said)[0]
        link = subprocess.run(command, shell=True, capture_output=True, text=True, timeout=DEADLINE)
        assert link.stdout.startswith(url + "#code="), link
        assert "main.js" in self.k("get", "--raw", "/ui/")
        cluster.retry(lambda: self.expect(url in self.node.console(), "the screen names the web console"))

    def nothing_is_wrong_with_the_node(self):
        out = self.k("get", "nodes")
        assert re.search(r"\bReady\b", out), out
        assert "ok" in self.k("get", "--raw", "/readyz")
        for ns in ("default", "kube-system", "kube-public", "kube-node-lease"):
            self.api.get("namespace", ns)
            cluster.retry(lambda: self.api.get("serviceaccount", "default", ns))
            cluster.retry(lambda: self.api.get("configmap", "kube-root-ca.crt", ns))

    def a_secret(self):
        self.k("create", "secret", "generic", "canary", f"--from-literal=v={CANARY}")

    def on_the_disk(self):
        with open(os.path.join(self.node.dir, "node1", "keelson.yaml"), "rb") as f:
            keys = stolen_disk.scalars_of(f.read())
        assert keys, "keelson.yaml has the CA's key"
        with open(os.path.join(self.node.dir, "config", "recovery-passphrase.txt"), "rb") as f:
            keys.append(f.read().strip())
        return stolen_disk.search_image(os.path.join(self.node.dir, "node1", "disk.img"), [CANARY.encode(), *keys])

    def boot_secrets_are_removed(self):
        found = self.on_the_disk()
        assert "a PEM key" in found and CANARY not in found, found
        until(lambda: self.api.get("nodemachine", "node1")["status"]["encryption"]["clear"], lambda clear: {"boot/keelson.yaml", "store"} <= set(clear))
        with tempfile.TemporaryDirectory() as directory:
            shell = pages.Shell(directory)
            shell.env["KUBECONFIG"] = os.path.abspath(os.path.join(self.node.dir, "kubeconfig"))
            shell.run("docs/security/encryption-at-rest.md", "Remove secrets from the boot partition")
            shell.check_all_run("tests/boot/first_light_test.py")
        stolen_disk.wait_protected(self.k, "node1")

    def the_disk_holds_no_secret(self):
        value = self.api.get("secret", "canary")["data"]["v"]
        assert base64.b64decode(value).decode() == CANARY, "it is read after the power cut"
        stolen_disk.wait_protected(self.k, "node1")
        assert not self.on_the_disk(), self.on_the_disk()
        assert cluster.retry(lambda: self.k("exec", "deployment/web", "--", "sh", "-c", "echo $PASSWORD")).strip() == CANARY

    def apply(self):
        self.k("apply", "-f", "-", input=WEB.replace("REGISTRY", self.node.registry))
        self.k("rollout", "status", "deployment/web", "--timeout=180s", timeout=200)
        assert len(self.pods()) == 2

    def curl_from_outside(self):
        body = cluster.retry(lambda: self.get(self.node_port()))
        assert "v1" in body, body

    def by_name_from_another_pod(self):
        self.k("apply", "-f", "-", input=CLIENT.replace("REGISTRY", self.node.registry))
        self.k("wait", "--for=condition=Ready", "pod/client", "--timeout=120s", timeout=130)
        # A static busybox has a resolver of its own in nslookup only; what wget would do is two steps.
        fetch = ("ip=$(nslookup NAME | awk '/^Address: / { print $2 }' | tail -n 1); "
                 r"printf 'GET / HTTP/1.0\r\n\r\n' | nc -w 5 $ip 80")
        for name in ("web.default.svc.cluster.local", "web"):
            out = cluster.retry(lambda: self.k("exec", "client", "--", "sh", "-c", fetch.replace("NAME", name)))
            assert "v1" in out, out
        out = self.k("exec", "client", "--", "nslookup", "kubernetes.default.svc.cluster.local")
        assert "10.96.0.1" in out, out

    def logs(self):
        name = self.pods()[0]["metadata"]["name"]
        out = self.k("logs", name)
        assert "serving" in out, out
        assert len(self.k("logs", "--tail=1", name).strip().splitlines()) == 1
        self.k("logs", "deployment/web", "--timestamps")

    def exec_(self):
        name = self.pods()[0]["metadata"]["name"]
        assert self.k("exec", name, "--", "cat", "/config/greeting") == "hello from the config map"
        assert self.k("exec", name, "--", "sh", "-c", "echo $GREETING $POD_NAME").split()[-1] == name
        assert self.k("exec", "-i", name, "--", "cat", input="through stdin") == "through stdin"
        code = subprocess.run(self.node.kubectl_argv("node1", "exec", name, "--", "sh", "-c", "exit 7"),
                              capture_output=True, timeout=DEADLINE).returncode
        assert code == 7, f"exit code {code}"

    def terminal(self):
        name = self.pods()[0]["metadata"]["name"]
        out = subprocess.run(["script", "-qec", " ".join(self.node.kubectl_argv("node1", "exec", "-it", name, "--", "tty")), "/dev/null"],
                             capture_output=True, timeout=DEADLINE, text=True, stdin=subprocess.DEVNULL).stdout
        assert "/dev/pts/" in out, out

    def port_forward(self):
        port = cluster.free_port()
        p = subprocess.Popen(self.node.kubectl_argv("node1", "port-forward", "service/web", f"{port}:80"),
                             stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        try:
            line = p.stdout.readline()
            assert "Forwarding from" in line, line
            for _ in range(3):
                assert "v1" in self.get(port)
        finally:
            p.terminate()
            p.wait(DEADLINE)

    def scale(self):
        self.k("scale", "deployment/web", "--replicas=4")
        self.k("rollout", "status", "deployment/web", "--timeout=120s", timeout=130)
        assert len(self.pods()) == 4
        self.k("scale", "deployment/web", "--replicas=2")
        cluster.retry(lambda: self.expect(len(self.pods()) == 2, "two pods"))

    @staticmethod
    def expect(truth, what):
        if not truth:
            raise AssertionError(what)

    def rolling_update_loses_no_request(self):
        stop, failures, answers = threading.Event(), [], []

        def ask():
            while not stop.is_set():
                try:
                    answers.append(self.get(self.node_port(), timeout=20))
                except Exception as e:
                    failures.append(str(e))
                time.sleep(0.1)

        t = threading.Thread(target=ask)
        t.start()
        try:
            self.k("set", "image", "deployment/web", f"web={self.node.registry}/web:v2")
            self.k("rollout", "status", "deployment/web", "--timeout=180s", timeout=200)
            cluster.retry(lambda: self.expect("v2" in self.get(self.node_port()), "v2 answers"))
            until(lambda: failures or any("v2" in a for a in answers), what="the client to reach v2")
        finally:
            stop.set()
            t.join()
        assert not failures, f"{len(failures)} of {len(answers) + len(failures)} requests failed: {failures[:3]}"
        assert any("v1" in a for a in answers) and any("v2" in a for a in answers)

    def rollback(self):
        self.k("rollout", "undo", "deployment/web")
        self.k("rollout", "status", "deployment/web", "--timeout=180s", timeout=200)
        cluster.retry(lambda: self.expect("v1" in self.get(self.node_port()), "v1 answers"))
        out = self.k("rollout", "history", "deployment/web")
        assert "3" in out, out

    def a_killed_container_restarts(self):
        name = self.pods()[0]["metadata"]["name"]
        self.k("exec", name, "--", "sh", "-c", "kill -9 $(pidof httpd)", check=False)

        def restarted():
            p = self.api.get("pod", name)
            s = p["status"]["containerStatuses"][0]
            assert s["restartCount"] >= 1 and s["ready"], s

        cluster.retry(restarted)
        assert "serving" in self.k("logs", "--previous", name)

    def a_bad_image_says_why(self):
        self.k("run", "bad", f"--image={self.node.registry}/nothing:here", "--restart=Never")

        def waiting():
            p = self.api.get("pod", "bad")
            w = p["status"]["containerStatuses"][0]["state"]["waiting"]
            assert w["reason"] in ("ErrImagePull", "ImagePullBackOff") and w.get("message"), w

        cluster.retry(waiting)
        self.k("delete", "pod", "bad", "--timeout=120s", timeout=130)

    def bad_input_is_refused(self):
        for body, words in (
            ("apiVersion: v1\nkind: Pod\nmetadata: {name: x}\nspec: {containers: [{name: a, image: b, nonsense: 1}]}", "nonsense"),
            ("apiVersion: v1\nkind: Pod\nmetadata: {name: BAD_NAME}\nspec: {containers: [{name: a, image: b}]}", "RFC 1123"),
            ("apiVersion: v1\nkind: Pod\nmetadata: {name: x}\nspec: {containers: []}", "spec.containers"),
        ):
            r = subprocess.run(self.node.kubectl_argv("node1", "create", "-f", "-"), input=body, text=True,
                               capture_output=True, timeout=DEADLINE)
            assert r.returncode != 0 and words in r.stderr, r.stderr
        assert "NotFound" in self.k("get", "pod", "x", check=False)

    def power_cut_and_return(self):
        before = {p["metadata"]["uid"] for p in self.pods()}
        self.k("rollout", "status", "statefulset/db", "--timeout=120s", timeout=130)
        until(lambda: self.node.shell("cat /data/log; sync", "db-0"), lambda log: log == "started\n")
        more = "head -c 15000000 /dev/zero > /data/more 2>/dev/null; stat -c %s /data/more; rm /data/more"
        assert int(self.k("exec", "db-0", "--", "sh", "-c", more)) < 10 << 20, "a volume is larger than its claim"
        ids = ("get", "node", "node1", "-o", "jsonpath={.status.nodeInfo.machineID} {.status.nodeInfo.bootID}")
        machine, boot = self.k(*ids).split()
        self.node.kill()
        self.node.start()
        cluster.retry(lambda: self.expect(self.api.get("node", "node1")["status"]["nodeInfo"]["bootID"] != boot, "another boot"))
        assert self.k(*ids).split()[0] == machine, "the same machine"
        self.k("rollout", "status", "deployment/web", "--timeout=240s", timeout=250)
        assert {p["metadata"]["uid"] for p in self.pods()} == before, "the same pods"
        cluster.retry(lambda: self.expect(self.node.shell("cat /data/log", "db-0") == "started\nstarted\n", "its volume remembers"))
        cluster.retry(lambda: self.expect("v1" in self.get(self.node_port()), "v1 answers"))

    def nothing_is_left_after_deletion(self):
        everything = self.api.list("pods")
        uids = [p["metadata"]["uid"] for p in everything]
        assert len(uids) >= 3
        self.node.inspect(f"{self.node.registry}/web:v1")
        assert self.node.leftovers(uids), "the inspector sees pods while they are there"
        journal = self.k("exec", "inspector", "--", "sh", "-c", "grep -h ' runtime: ' /host/state/journal/*")
        assert "CONFIG_" not in journal, f"the image's kernel lacks something: {journal}"
        self.k("delete", "statefulset/db", "pvc/data-db-0", "deployment/web", "service/web", "configmap/web-config", "pod/client",
               "--timeout=120s", timeout=130)
        cluster.retry(lambda: self.expect(not self.pods(), "no pods"))
        until(lambda: self.node.leftovers(uids), lambda left: not left, pause=2)
        try:
            self.get(self.node_port(), timeout=3)
        except Exception:
            return
        raise AssertionError("the node port still answers")

    def shutdown(self):
        self.node.down()


def main():
    t, s = FirstLight(), Steps()
    try:
        for name, fn in (
            ("the node boots and becomes Ready", t.boot),
            ("the cluster has what clients take for granted", t.nothing_is_wrong_with_the_node),
            ("the screen and qemu/cluster name the web console, and the login command works", t.web_console),
            ("a Secret is created", t.a_secret),
            ("a Deployment with probes, limits and a ConfigMap rolls out", t.apply),
            ("a NodePort is reached from outside", t.curl_from_outside),
            ("a Service is reached by name from another pod", t.by_name_from_another_pod),
            ("kubectl logs", t.logs),
            ("kubectl exec: output, input, exit code, environment, volumes", t.exec_),
            ("kubectl exec -it has a terminal", t.terminal),
            ("kubectl port-forward", t.port_forward),
            ("scale up and down", t.scale),
            ("a rolling update loses no request", t.rolling_update_loses_no_request),
            ("rollout undo", t.rollback),
            ("a killed container restarts", t.a_killed_container_restarts),
            ("a bad image says why", t.a_bad_image_says_why),
            ("bad input is refused with the field", t.bad_input_is_refused),
            ("the secrets are removed from the boot partition", t.boot_secrets_are_removed),
            ("the plug is pulled and everything returns", t.power_cut_and_return),
            ("the whole disk holds no Secret and no key", t.the_disk_holds_no_secret),
            ("nothing is left after deletion", t.nothing_is_left_after_deletion),
        ):
            s.run(name, fn)
        if s.failed:
            t.node.print_logs()
    finally:
        t.shutdown()
    sys.exit(1 if s.failed else 0)


main()
