"""What a user of Kubernetes does first, with kubectl, on any bed that runs pods. tests/cluster/pods/everyday_test.py runs
all of it on a host, and tests/boot/everyday_long.py on a guest. tests/docs/tour_test.py has the steps that
depend on the appliance's kernel."""

import re
import subprocess
import threading
import time
import urllib.request
from typing import Callable

import cluster
import pods
from api_client import Object
from beds import FIRST, Bed
from control import expect
from waiting import DEADLINE, retry, until

NODE_PORT = 30000
CANARY = "canary-8b1f03e2d7"  # the value of the Secret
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
        image: REGISTRYweb:v1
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
        image: REGISTRYweb:v1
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
  ports: [{port: 80, targetPort: http, nodePort: 30000}]
"""

CLIENT = """
apiVersion: v1
kind: Pod
metadata: {name: client}
spec:
  terminationGracePeriodSeconds: 1
  containers:
  - name: client
    image: REGISTRYweb:v1
    command: [sh, -c, "trap exit TERM; sleep 100000 & wait"]
"""

Steps = list[tuple[str, Callable[[Bed], None]]]


def get(address: str, timeout: int = 10) -> str:
    """Over a new connection."""
    with urllib.request.urlopen(f"http://{address}/", timeout=timeout) as response:
        return str(response.read().decode())


def web_pods(bed: Bed) -> list[Object]:
    return [p for p in bed.api().list("pods", labelSelector="app=web") if "deletionTimestamp" not in p["metadata"]]


def web_pod(bed: Bed) -> str:
    return str(web_pods(bed)[0]["metadata"]["name"])


def wait_rollout(bed: Bed, what: str = "deployment/web", seconds: int = 180) -> None:
    bed.k("rollout", "status", what, f"--timeout={seconds}s", timeout=seconds + 20)


def wait_version(bed: Bed, version: str) -> None:
    until(lambda: get(bed.reach(NODE_PORT)), lambda page: version in page, what=f"{version} at the node port")


def basics(bed: Bed) -> None:
    nodes = bed.k("get", "nodes")
    assert re.search(r"\bReady\b", nodes), nodes
    assert "ok" in bed.k("get", "--raw", "/readyz")
    for namespace in "default", "kube-system", "kube-public", "kube-node-lease":
        bed.api().get("namespace", namespace)
        retry(lambda: bed.api().get("serviceaccount", "default", namespace))
        retry(lambda: bed.api().get("configmap", "kube-root-ca.crt", namespace))


def secret(bed: Bed) -> None:
    bed.k("create", "secret", "generic", "canary", f"--from-literal=v={CANARY}")


def by_name(bed: Bed) -> None:
    bed.api().wait_condition("pod", "client")
    # A static BusyBox has a resolver only in nslookup.
    fetch = ("ip=$(nslookup NAME | awk '/^Address: / { print $2 }' | tail -n 1); "
             r"printf 'GET / HTTP/1.0\r\n\r\n' | nc -w 5 $ip 80")
    for name in "web.default.svc.cluster.local", "web":
        page = retry(lambda: pods.inside(bed, "client", fetch.replace("NAME", name)))
        assert "v1" in page, page
    found = pods.inside(bed, "client", "nslookup kubernetes.default.svc.cluster.local")
    assert "10.96.0.1" in found, found


def logs(bed: Bed) -> None:
    name = web_pod(bed)
    log = bed.k("logs", name)
    assert "serving" in log, log
    assert len(bed.k("logs", "--tail=1", name).strip().splitlines()) == 1
    bed.k("logs", "deployment/web", "--timestamps")


def execute(bed: Bed) -> None:
    name = web_pod(bed)
    assert bed.k("exec", name, "--", "cat", "/config/greeting") == "hello from the config map"
    assert bed.k("exec", name, "--", "sh", "-c", "echo $GREETING $POD_NAME").split()[-1] == name
    assert bed.k("exec", "-i", name, "--", "cat", input="through stdin") == "through stdin"
    result = subprocess.run(bed.kubectl_argv(FIRST, "exec", name, "--", "sh", "-c", "exit 7"), capture_output=True, timeout=DEADLINE)
    assert result.returncode == 7, result


def terminal(bed: Bed) -> None:
    command = " ".join(bed.kubectl_argv(FIRST, "exec", "-it", web_pod(bed), "--", "tty"))
    result = subprocess.run(["script", "-qec", command, "/dev/null"], capture_output=True, timeout=DEADLINE, text=True,
                            stdin=subprocess.DEVNULL)
    assert "/dev/pts/" in result.stdout, result


def port_forward(bed: Bed) -> None:
    port = cluster.free_port()
    with subprocess.Popen(bed.kubectl_argv(FIRST, "port-forward", "service/web", f"{port}:80"), stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, text=True) as forwarder:
        try:
            assert forwarder.stdout
            line = forwarder.stdout.readline()
            assert "Forwarding from" in line, line
            for _ in range(3):
                assert "v1" in get(f"127.0.0.1:{port}")
        finally:
            forwarder.terminate()


def killed_container(bed: Bed) -> None:
    name = web_pod(bed)
    bed.k("exec", name, "--", "sh", "-c", "kill -9 $(pidof httpd)", check=False)
    until(lambda: bed.api().get("pod", name)["status"]["containerStatuses"][0], lambda c: c["restartCount"] >= 1 and c["ready"])
    assert "serving" in bed.k("logs", "--previous", name)


def scale(bed: Bed) -> None:
    bed.k("scale", "deployment/web", "--replicas=4")
    wait_rollout(bed, seconds=120)
    assert len(web_pods(bed)) == 4
    bed.k("scale", "deployment/web", "--replicas=2")
    until(lambda: len(web_pods(bed)), lambda count: count == 2)


def rolling_update(bed: Bed, registry: str) -> None:
    stop, address = threading.Event(), bed.reach(NODE_PORT)
    failures: list[str] = []
    pages: list[str] = []

    def client() -> None:
        while not stop.is_set():
            try:
                pages.append(get(address, timeout=20))
            except Exception as e:
                failures.append(str(e))
            time.sleep(0.1)

    thread = threading.Thread(target=client)
    thread.start()
    try:
        bed.k("set", "image", "deployment/web", f"web={registry}/web:v2")
        wait_rollout(bed)
        wait_version(bed, "v2")
        until(lambda: failures or any("v2" in page for page in pages), what="the client to reach v2")
    finally:
        stop.set()
        thread.join()
    assert not failures, f"{len(failures)} of {len(pages) + len(failures)} requests failed: {failures[:3]}"
    assert any("v1" in page for page in pages) and any("v2" in page for page in pages)


def undo(bed: Bed) -> None:
    bed.k("rollout", "undo", "deployment/web")
    wait_rollout(bed)
    wait_version(bed, "v1")
    history = bed.k("rollout", "history", "deployment/web")
    assert "3" in history, history


def bad_image(bed: Bed, registry: str) -> None:
    bed.k("run", "bad", f"--image={registry}/nothing:here", "--restart=Never")
    until(lambda: bed.api().get("pod", "bad")["status"]["containerStatuses"][0]["state"]["waiting"],
          lambda waiting: waiting["reason"] in ("ErrImagePull", "ImagePullBackOff") and waiting.get("message"))
    bed.k("delete", "pod", "bad", "--timeout=120s", timeout=130)


def bad_input(bed: Bed) -> None:
    for name, containers, words in (("x", "{name: a, image: b, nonsense: 1}", "nonsense"), ("BAD_NAME", "{name: a, image: b}", "RFC 1123"),
                                    ("x", "", "spec.containers")):
        body = f"apiVersion: v1\nkind: Pod\nmetadata: {{name: {name}}}\nspec: {{containers: [{containers}]}}"
        result = subprocess.run(bed.kubectl_argv(FIRST, "create", "-f", "-"), input=body, text=True, capture_output=True, timeout=DEADLINE)
        assert result.returncode != 0 and words in result.stderr, result.stderr
    assert "NotFound" in bed.k("get", "pod", "x", check=False)


def deploying(registry: str = "") -> Steps:
    """These come first. registry: HOST:PORT with the images of tests/lib/images/make, unless the nodes have web-v1."""
    def deploy(bed: Bed) -> None:
        bed.k("apply", "-f", "-", input=f"{WEB}---{CLIENT}".replace("REGISTRY", registry and f"{registry}/"))
        wait_rollout(bed)
        expect(len(web_pods(bed)) == 2, "not two pods")
    return [("the cluster has what clients take for granted", basics), ("a Secret is created", secret),
            ("a Deployment with probes, limits and a ConfigMap rolls out", deploy),
            ("a NodePort is reached from outside", lambda bed: wait_version(bed, "v1"))]


USING: Steps = [("a Service is reached by name from another pod", by_name), ("kubectl logs", logs),
                ("kubectl exec: output, input, exit code, environment, volumes", execute), ("kubectl exec -it has a terminal", terminal),
                ("kubectl port-forward", port_forward), ("a killed container restarts", killed_container)]


def all_steps(registry: str) -> Steps:
    return [*deploying(registry), *USING, ("scale up and down", scale),
            ("a rolling update loses no request", lambda bed: rolling_update(bed, registry)), ("rollout undo", undo),
            ("a bad image says why", lambda bed: bad_image(bed, registry)), ("bad input is refused with the field", bad_input)]
