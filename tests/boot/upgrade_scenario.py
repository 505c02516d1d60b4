"""A QEMU cluster that is reconfigured and upgraded with kubectl alone, while clients write to its API and through its
ingress to a StatefulSet. The steps of upgrade_long.py, and of `make bench PARTS=upgrade`."""

import http.client
import json
import os
import shutil
import ssl
import subprocess
import sys
import time
from datetime import datetime, timedelta, timezone
from typing import Any

import cluster
import releases
import writers
from control import certificates, expect

NODE_S = 600  # for one node's part in a step, emulated, on a busy host
DISRUPTIVE = ("Draining", "Rebooting", "Trial")
MAX_PODS = 77
APPLY = ("apply", "--server-side", "--validate=false", "-f-")
ZONE = timezone(timedelta(hours=5, minutes=30), "Asia/Kolkata")  # it has no daylight saving
# A write is appended to a file on the pod's volume and synced. The response names the pod.
APP = """
apiVersion: v1
kind: ConfigMap
metadata: {name: journal}
data:
  append: |
    #!/bin/sh
    echo "$QUERY_STRING" >>/data/log && sync /data/log && printf 'Content-Type: text/plain\\r\\n\\r\\nstored by %s\\n' "$(hostname)"
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: journal}
spec:
  serviceName: journal
  replicas: REPLICAS
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: journal}}
  template:
    metadata: {labels: {app: journal}}
    spec:
      terminationGracePeriodSeconds: 2
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: journal}}}
      containers:
      - name: journal
        image: REGISTRY/busybox:latest
        imagePullPolicy: IfNotPresent
        command: [httpd, -f, -p, "8080", -h, /www]
        readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 2, timeoutSeconds: 10, failureThreshold: 5}
        volumeMounts: [{name: data, mountPath: /data}, {name: script, mountPath: /www/cgi-bin}]
      volumes: [{name: script, configMap: {name: journal, defaultMode: 493}}]
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 16Mi}}}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: journal}
spec: {minAvailable: 1, selector: {matchLabels: {app: journal}}}
---
apiVersion: v1
kind: Service
metadata: {name: journal}
spec: {selector: {app: journal}, ports: [{port: 8080}]}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: journal}
spec:
  ingressClassName: keelson
  defaultBackend: {service: {name: journal, port: {number: 8080}}}
"""


def manifest(kind: str, name: str, spec: dict[str, Any]) -> str:
    return json.dumps({"apiVersion": "machine.keelson.dev/v1alpha1", "kind": kind, "metadata": {"name": name}, "spec": spec})


def window_from(start: datetime) -> dict[str, Any]:
    local = start.astimezone(ZONE)
    return {"days": [f"{local:%a}"], "start": f"{local:%H:%M}", "end": f"{local + timedelta(hours=6):%H:%M}", "timeZone": ZONE.tzname(None)}


class IngressWriter(writers.Writer):
    def attempt(self, connection: http.client.HTTPConnection, number: int) -> str:
        connection.request("POST", f"/cgi-bin/append?{number}", b"")
        response = connection.getresponse()
        body = response.read().decode(errors="replace")
        if response.status != 200 or not body.startswith("stored by ") or not body.endswith("\n"):
            raise RuntimeError(f"{response.status} {body[:200]!r}")
        return body.split()[2]


class Scenario:
    def __init__(self, name: str, nodes: int, control: int, interval_s: float = 0.5) -> None:
        self.cluster = cluster.Cluster(os.path.join(os.path.abspath(cluster.BUILD), name), nodes=nodes, control=control)
        self.releases = releases.Releases(self.cluster.dir + "-releases")
        self.cluster.config = self.releases.config()
        self.nodes, self.controls = self.cluster.nodes, self.cluster.nodes[:control]
        self.replicas, self.interval_s = min(2, nodes), interval_s
        self.old, self.new, self.bad = releases.current(), releases.newer(1), releases.newer(2)
        self.versions = dict.fromkeys(self.nodes, self.old)  # that the nodes must run
        self.upgrade_spec: dict[str, Any] = {}  # for every Upgrade
        self.kept_upgrade = ""  # the name of one Upgrade that takes each release, as from Git
        self.bad_trial_s = 30 + 30 * nodes  # enough to get as far as the check that fails
        self.api_writers: list[writers.ApiWriter] = []
        self.ingress_writer: IngressWriter | None = None
        self.start = time.monotonic()

    def say(self, text: str) -> None:
        print(f"# {time.monotonic() - self.start:5.0f} s  {text}", file=sys.stderr, flush=True)

    def kubectl(self, *words: str, input: str | None = None) -> str:
        """At whichever control plane node responds, so only for commands that can be repeated."""
        def attempt() -> str:
            try:
                return str(self.cluster.kubectl(self.controls[0], "--request-timeout=20s", *words, input=input, timeout=120))
            except cluster.NOT_YET:
                self.controls = self.controls[1:] + self.controls[:1]
                raise
        return str(cluster.retry(attempt, NODE_S, pause=2))

    def get(self, *words: str) -> Any:
        return json.loads(self.kubectl("get", *words, "-o", "json"))

    def apply(self, kind: str, name: str, **spec: Any) -> None:
        self.kubectl(*APPLY, input=manifest(kind, name, spec))

    def follow(self, resource: str, name: str, final: tuple[str, ...]) -> list[Any]:
        """The statuses that were seen until a final phase. Fails if the message stays the same for too long."""
        seen: list[Any] = []
        last, changed = "", time.monotonic()
        while not seen or seen[-1].get("phase") not in final:
            time.sleep(2)
            seen.append(json.loads(self.kubectl("get", "--raw", f"/apis/machine.keelson.dev/v1alpha1/{resource}/{name}")).get("status", {}))
            line = f"{name}: {seen[-1].get('phase')}: {seen[-1].get('message')}"
            if line != last:
                self.say(line)
                last, changed = line, time.monotonic()
            expect(time.monotonic() - changed < NODE_S and len(seen) < NODE_S * len(self.nodes), f"no progress: {seen[-1]}")
        return seen

    def publish(self, version: str, fault: str = "") -> str:
        archive = self.releases.make(version, fault)
        subprocess.run(["skopeo", "--insecure-policy", "copy", "-q", "--dest-tls-verify=false", f"oci-archive:{archive}",
                        f"docker://127.0.0.1:{self.cluster.registry_port}/keelson:{version}"], check=True, timeout=300)
        archive.unlink()
        self.say(f"release {version} is in the registry")
        return f"{self.cluster.registry}/keelson:{version}"

    def boot_ids(self) -> dict[str, str]:
        return {m["metadata"]["name"]: m["status"]["bootID"] for m in self.get("nodemachines")["items"]}

    def wait_healthy(self) -> None:
        def check() -> None:
            nodes = [n for n in self.get("nodes")["items"] if n["metadata"]["name"] in self.nodes]
            ready = [n["metadata"]["name"] for n in nodes if not n["spec"].get("unschedulable")
                     and any(c["type"] == "Ready" and c["status"] == "True" for c in n["status"]["conditions"])]
            expect(ready == self.nodes, f"Ready and schedulable are only {ready}")
            versions = {m["metadata"]["name"]: m["status"]["version"] for m in self.get("nodemachines")["items"]}
            expect(versions == self.versions, f"the nodes run {versions}, not {self.versions}")
            expect(self.get("statefulset/journal")["status"].get("readyReplicas") == self.replicas, self.kubectl("get", "pods", "-owide"))
        cluster.retry(check, NODE_S, pause=3)
        for writer in [*self.api_writers, *filter(None, [self.ingress_writer])]:
            writer.wait_for_progress(NODE_S)

    def forwarded(self, node: str, port: int) -> str:
        with open(os.path.join(self.cluster.dir, node, "ports")) as f:
            pairs = [pair.split(":") for pair in f.read().split("'")[1].split()]
        return "127.0.0.1:" + next(host for host, guest in pairs if guest == str(port))

    # ---- the steps ----
    def boot(self) -> None:
        self.cluster.down()  # of a run that was interrupted
        self.cluster.start_registry()
        self.cluster.tool("up", "--memory", str(self.cluster.memory), "--timeout", str(NODE_S), *self.cluster.options, timeout=3 * NODE_S)

    def deploy(self) -> None:
        self.kubectl("apply", "--validate=false", "-f-",
                     input=APP.replace("REGISTRY", self.cluster.registry).replace("REPLICAS", str(self.replicas)))
        self.wait_healthy()
        certificate, key, ca = certificates(os.path.join(self.cluster.dir, "kubeconfig"), str(self.releases.directory))
        tls = ssl.create_default_context(cafile=ca)
        tls.load_cert_chain(certificate, key)
        self.api_writers = [writers.ApiWriter(n, [f"127.0.0.1:{self.cluster.api_port(n)}"], self.interval_s, tls) for n in self.controls]
        self.ingress_writer = IngressWriter("ingress", [self.forwarded(n, 80) for n in self.nodes], 1)
        for writer in [*self.api_writers, self.ingress_writer]:
            writer.start()
        self.wait_healthy()

    def reconfigure(self) -> None:
        """One key restarts the kubelets, and the other the control planes."""
        def pods() -> list[Any]:
            return [(p["metadata"]["uid"], p["status"]["containerStatuses"][0]["restartCount"]) for p in self.get("pods")["items"]]
        before = pods(), self.boot_ids()
        self.apply("NodeConfiguration", "all", trialSeconds=300,
                   config={"pods": {"max_pods": MAX_PODS}, "api": {"pod_security_minor_version": 35}})
        status = self.follow("nodeconfigurations", "all", ("Applied", "Failed"))[-1]
        expect(status["phase"] == "Applied", status)
        self.wait_healthy()
        self.check_configured()
        expect((pods(), self.boot_ids()) == before, "a pod or a node has restarted")

    def check_configured(self) -> None:
        cluster.retry(lambda: expect({n["status"]["capacity"]["pods"] for n in self.get("nodes")["items"]} == {str(MAX_PODS)},
                                     "a node lacks the configuration"), NODE_S, pause=3)

    def run_upgrade(self, name: str, **spec: Any) -> tuple[Any, set[str]]:
        """Its last status, and the nodes that have rebooted."""
        before, name = self.boot_ids(), self.kept_upgrade or name
        self.apply("Upgrade", name, **{**self.upgrade_spec, **spec})
        seen = self.follow("upgrades", name, ("Succeeded", "Failed"))
        for status in seen:
            phases = {n["name"]: n["phase"] for n in status.get("nodes", [])}
            down = [n for n in phases if phases[n] in DISRUPTIVE]
            expect(len(down) <= 1, f"several nodes are out of service: {phases}")
            expect(set(down) <= set(self.controls) or all(phases.get(n, "Upgraded") == "Upgraded" for n in self.controls),
                   f"a worker is before a control plane: {phases}")
        if self.kept_upgrade:
            self.check_outcome_for_git()
        for node in self.nodes:
            with open(os.path.join(self.cluster.dir, node, "console.log"), errors="replace") as f:
                expect("Failed to rename" not in f.read(), f"systemd-boot could not count a boot of {node}")
        return seen[-1], {n for n, boot in self.boot_ids().items() if boot != before[n]}

    def check_outcome_for_git(self) -> None:
        upgrade = self.get("upgrade", self.kept_upgrade)
        status = upgrade["status"]
        true = {c["type"] for c in status["conditions"] if c["status"] == "True"}
        expect(true == ({"Ready", "Complete"} if status["phase"] == "Succeeded" else {"Stalled", "Failed"})
               and status["observedGeneration"] == upgrade["metadata"]["generation"], upgrade)

    def upgrade_in_window(self) -> None:
        """The image is first wrong. The window is first a day away, and is then moved to the next minute."""
        def cannot_pull() -> None:
            status = self.get("upgrade", self.kept_upgrade)["status"]
            expect("failed to pull" in status.get("message", ""), status)

        def waits() -> None:
            status = self.get("upgrade", self.kept_upgrade)["status"]
            expect("waiting for spec.window" in status["message"] and datetime.fromisoformat(status["nextWindowTime"]) == opens, status)
            expect([n["phase"] for n in status["nodes"]] == ["Staged"] * len(self.nodes) and "backup" not in status, status)

        spec = {"version": self.new, "image": self.publish(self.new)}
        opens = datetime.now(ZONE).replace(second=0, microsecond=0) + timedelta(days=1)
        self.apply("Upgrade", self.kept_upgrade, version=self.new, image="127.0.0.1:1/mistyped:1", window=window_from(opens))
        cluster.retry(cannot_pull, NODE_S, pause=3)
        self.apply("Upgrade", self.kept_upgrade, **spec, window=window_from(opens))
        cluster.retry(waits, NODE_S * len(self.nodes), pause=3)
        opens = datetime.now(ZONE).replace(second=0, microsecond=0) + timedelta(minutes=1)
        self.upgrade_spec["window"] = window_from(opens)
        self.upgrade(spec["image"])
        backup = self.get("backups.machine.keelson.dev", self.get("upgrade", self.kept_upgrade)["status"]["backup"])
        expect(datetime.fromisoformat(backup["metadata"]["creationTimestamp"]) >= opens, f"it began before {opens}: {backup}")

    def upgrade(self, image: str = "") -> None:
        status, rebooted = self.run_upgrade("good", version=self.new, image=image or self.publish(self.new), trialSeconds=NODE_S // 2)
        expect(status["phase"] == "Succeeded" and rebooted == set(self.nodes), f"{status}; rebooted: {rebooted}")
        expect(status["backup"] in self.kubectl("get", "backups.machine.keelson.dev"), f"no backup: {status}")
        self.versions = dict.fromkeys(self.nodes, self.new)
        self.wait_healthy()

    def roll_back_by_hand(self) -> None:
        node = self.nodes[-1]
        status, rebooted = self.run_upgrade("back", version=self.old, trialSeconds=NODE_S // 2,
                                            nodeSelector={"matchLabels": {"kubernetes.io/hostname": node}})
        expect(status["phase"] == "Succeeded" and rebooted == {node}, f"{status}; rebooted: {rebooted}")
        self.versions[node] = self.old
        self.wait_healthy()

    def give_bad_release(self, fault: str = "pod-network", cause: str = "a pod does not get its network") -> None:
        status, rebooted = self.run_upgrade("bad", version=self.bad, image=self.publish(self.bad, fault), trialSeconds=self.bad_trial_s)
        failed = {n["name"] for n in status["nodes"] if n["phase"] == "RolledBack"}
        expect(status["phase"] == "Failed" and len(failed) == 1 and rebooted == failed and failed <= set(self.controls),
               f"{status}; rebooted: {rebooted}")
        expect(cause in status["message"], f"it does not say why: {status['message']}")
        self.wait_healthy()
        expect("NodeRolledBack" in self.kubectl("get", "events", "-A", f"--field-selector=involvedObject.name={self.kept_upgrade or 'bad'}"), "no event")

    def revert_bad_release(self) -> None:
        node = self.nodes[0]
        status, rebooted = self.run_upgrade("reverted", version=self.versions[node], nodeSelector={"matchLabels": {"kubernetes.io/hostname": node}})
        expect(status["phase"] == "Succeeded" and not rebooted, f"{status}; rebooted: {rebooted}")

    def check_shutdowns(self) -> None:
        found = {m["metadata"]["name"]: [f["message"] for f in m["status"].get("findings", []) if f["reason"] in ("UncleanShutdown", "PowerLoss")]
                 for m in self.get("nodemachines")["items"]}
        expect(found == dict.fromkeys(self.nodes, []), found)

    def check_writes(self) -> None:
        assert self.ingress_writer
        self.wait_healthy()
        created = {w.response for writer in self.api_writers for w in list(writer.writes)}
        appended = list(self.ingress_writer.writes)
        for node in self.controls:
            listed = cluster.retry(lambda: self.cluster.kubectl(node, "get", "--raw", writers.CONFIG_MAPS, timeout=120), NODE_S)
            lost = created - {o["metadata"]["name"] for o in json.loads(listed)["items"]}
            expect(not lost, f"{node} has lost {len(lost)} of {len(created)} ConfigMaps, such as {sorted(lost)[:5]}")
        for pod in {w.response for w in appended}:
            lost = {str(w.number) for w in appended if w.response == pod} - set(self.kubectl("exec", pod, "--", "cat", "/data/log").split())
            expect(not lost, f"{pod} has lost {len(lost)} writes, such as {sorted(lost)[:5]}")
        self.say(f"{len(created)} API writes and {len(appended)} writes through the ingress are all there")

    def close(self) -> None:
        for writer in [*self.api_writers, *filter(None, [self.ingress_writer])]:
            writer.stop()
        self.cluster.down()
        for suffix in ("-releases", "-registry"):
            shutil.rmtree(self.cluster.dir + suffix, ignore_errors=True)
