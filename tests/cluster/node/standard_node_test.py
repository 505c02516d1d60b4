#!/usr/bin/env python3
"""What other software expects of a node: endpoints of kube-dns, /run/netns and the API on loopback; and a Node
of another kubelet, played by a mock. upstream_worker_long.py has the real one."""
import base64
import http.server
import json
import os
import socket
import ssl
import struct
import subprocess
import sys
import threading

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import hosts  # noqa: E402
import incidents  # noqa: E402
from control import expect  # noqa: E402
from pods import Object, apply, boot, get, inside, pod, same, thing, until, wait_event, wait_ready  # noqa: E402
from waiting import DEADLINE  # noqa: E402

HERE = f"{hosts.NETWORK}.1"
WORKER = "node3"
METRICS = "/apis/metrics.k8s.io/v1beta1"
QUERY = struct.pack("!6H", 7, 0x100, 1, 0, 0, 0) + b"\x0akubernetes\x07default\x03svc\x07cluster\x05local\0\0\1\0\1"
API_IP = socket.inet_aton("10.96.0.1")


def endpoints(h: hosts.Hosts) -> dict[str, tuple[str, bool]]:
    slices = h.api().list("endpointslices", "kube-system", labelSelector="kubernetes.io/service-name=kube-dns")
    for s in slices:
        same([(p["name"], p["protocol"], p["port"]) for p in s["ports"]], [("dns", "UDP", 10253), ("dns-tcp", "TCP", 10253)])
    return {e["nodeName"]: (e["addresses"][0], e["conditions"]["ready"]) for s in slices for e in s["endpoints"]}


def by_tcp(address: str) -> bytes:
    with socket.create_connection((address, 10253), DEADLINE) as s:
        s.sendall(struct.pack("!H", len(QUERY)) + QUERY)
        try:
            return s.recv(512)
        except ConnectionResetError:
            return b""


def dns_endpoints(h: hosts.Hosts) -> None:
    boot(h)
    until(lambda: endpoints(h), lambda found: found == {n.name: (n.address, True) for n in h.hosts.values()})
    apply(h, pod("client", nodeName=WORKER))
    wait_ready(h, "client")
    escaped = "".join(f"\\{byte:03o}" for byte in struct.pack("!H", len(QUERY)) + QUERY)
    for node in h.hosts.values():
        until(lambda: inside(h, "client", f"(printf '{escaped}'; sleep 0.3) | nc {node.address} 10253 | tail -c 4 | od -An -tu1"),
              lambda said: said.split() == ["10", "96", "0", "1"])


def strangers(h: hosts.Hosts) -> None:
    address = h.host("node1").address
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as udp:
        udp.connect((address, 10253))
        udp.send(b"\0\x09" + QUERY[2:])
        until(lambda: h.log("node1", 1000), lambda log: f"ignoring queries from {HERE}" in log)
        same(by_tcp(address), b"")
        h.api().create({**thing("Node", "other"), "metadata": {"name": "other", "labels": {"kubernetes.io/hostname": "other"}}})
        resources = {"cpu": "4", "memory": "4Gi", "pods": "10", "ephemeral-storage": "10Gi"}
        h.api().patch("node", "other/status", {"status": {
            "addresses": [{"type": "InternalIP", "address": HERE}], "capacity": resources, "allocatable": resources,
            "nodeInfo": {"containerRuntimeVersion": "containerd://2.0.0"}, "daemonEndpoints": {"kubeletEndpoint": {"Port": 10250}}}})
        until(lambda: by_tcp(address), lambda response: response.endswith(API_IP))
        same(endpoints(h)["other"], (HERE, False))
        udp.settimeout(DEADLINE)
        udp.send(QUERY)
        response = udp.recv(512)  # not one to the first query
        same((response[:2], response[-4:]), (QUERY[:2], API_IP))


def usage(cpu: int, mebibytes: int) -> Object:
    return {"cpu": {"time": "2026-01-01T00:00:00Z", "usageNanoCores": cpu}, "memory": {"workingSetBytes": mebibytes << 20}}


class Kubelet(http.server.BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        pods: dict[str, list[Object]] = {"web": [usage(5, 1), usage(6, 2)], "db": [usage(7, 3)], "starting": [usage(8, 4), {}]}
        body = {
            "/pods": {"items": [{"metadata": {"name": n, "namespace": "default", "uid": n, "labels": {"app": n}},
                                 "spec": {"nodeName": "other"}} for n in pods]},
            "/stats/summary": {"node": usage(9, 5), "pods": [
                {"podRef": {"uid": n}, "containers": [{"name": f"c{i}", **c} for i, c in enumerate(pods[n])]} for n in pods]},
        }.get(self.path.split("?")[0])
        text = json.dumps(body).encode()
        self.send_response(200 if body else 404)
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text)

    def log_message(self, format: str, *args: object) -> None:
        pass


def start_kubelet(h: hosts.Hosts) -> None:
    key, group = f"{h.dir}/other.pem", "certificates.k8s.io/v1"
    request = subprocess.run(["openssl", "req", "-new", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", key,
                              "-subj", "/O=system:nodes/CN=system:node:other", "-addext", "subjectAltName=DNS:other"],
                             capture_output=True, check=True).stdout
    h.api().create(thing("CertificateSigningRequest", "other", group, spec={
        "request": base64.b64encode(request).decode(), "signerName": "kubernetes.io/kubelet-serving",
        "usages": ["digital signature", "server auth"]}))
    h.api().patch("certificatesigningrequest", "other/approval", {"status": {"conditions": [{"type": "Approved", "status": "True"}]}})
    with open(key, "ab") as f:
        f.write(base64.b64decode(until(lambda: get(h, "certificatesigningrequest", "other")["status"].get("certificate"))))
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(key)
    server = http.server.ThreadingHTTPServer((HERE, 10250), Kubelet)
    server.socket = context.wrap_socket(server.socket, server_side=True)
    threading.Thread(target=server.serve_forever, daemon=True).start()


def read_as_ready(h: hosts.Hosts, path: str) -> Object:
    """Nothing renews the lease of that Node."""
    h.api().patch("node", "other/status", {"status": {"conditions": [{"type": "Ready", "status": "True"}]}})
    return h.api().call("GET", METRICS + path)


def foreign_metrics(h: hosts.Hosts) -> None:
    start_kubelet(h)
    apply(h, *(pod(name, nodeName="other") for name in ("web", "db", "starting")))
    wanted = {"cpu": "9n", "memory": "5120Ki"}
    until(lambda: {n["metadata"]["name"]: n["usage"] for n in read_as_ready(h, "/nodes")["items"]},
          lambda nodes: nodes.get("other") == wanted and WORKER in nodes)
    until(lambda: read_as_ready(h, "/nodes/other"), lambda node: (node["kind"], node["usage"]) == ("NodeMetrics", wanted))
    for query, names in (("?labelSelector=app%3Ddb", ["db"]), ("?fieldSelector=spec.nodeName%3Dother", ["db", "web"])):
        until(lambda: [p["metadata"]["name"] for p in read_as_ready(h, "/namespaces/default/pods" + query)["items"]], names.__eq__)
    until(lambda: read_as_ready(h, "/namespaces/default/pods/web")["containers"], lambda containers: containers == [
        {"name": "c0", "usage": {"cpu": "5n", "memory": "1024Ki"}}, {"name": "c1", "usage": {"cpu": "6n", "memory": "2048Ki"}}])
    until(lambda: read_as_ready(h, "/nodes") and str(h.api().request("GET", METRICS + "/namespaces/default/pods/starting")),
          lambda response: "no metrics available yet" in response)


def foreign_holds_nothing_up(h: hosts.Hosts) -> None:
    apply(h, thing("PersistentVolumeClaim", "data", spec={"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}}),
          pod("data", volume={"persistentVolumeClaim": {"claimName": "data"}}, nodeName="", tolerations=[{"operator": "Exists"}],
              nodeSelector={"kubernetes.io/hostname": "other"}))
    wait_event(h, "data", "run another kubelet, which has no local volumes")
    apply(h, thing("NodeConfiguration", "other", "machine.keelson.dev/v1alpha1", spec={
        "nodeSelector": {"matchLabels": {"kubernetes.io/hostname": "other"}}, "config": {"network": {"loopback_api_port": 0}}}))
    until(lambda: get(h, "nodeconfiguration", "other")["status"]["phase"], "Applied".__eq__)
    for name, text in (("kubeadm-config", "podSubnet: 10.244.0.0/16\n"), ("kubelet-config", "clusterDNS:\n- 10.96.0.10\n")):
        expect(text in "".join(get(h, "configmap", name, "kube-system")["data"].values()), name)
    h.api().delete("node", "other")
    until(lambda: "other" not in endpoints(h) and by_tcp(h.host("node1").address) == b"")


def names(h: hosts.Hosts) -> dict[str, int]:
    directory = f"/proc/{h.first_process(WORKER)}/root/run/netns"
    return {name: os.stat(f"{directory}/{name}").st_ino for name in os.listdir(directory)}


def namespaces(h: hosts.Hosts) -> None:
    apply(h, pod("agent", volume={"hostPath": {"path": "/run/netns"}}, nodeName=WORKER, hostNetwork=True, container={
        "volumeMounts": [{"name": "v", "mountPath": "/v", "mountPropagation": "HostToContainer"}]}))
    wait_ready(h, "agent")
    apply(h, pod("later", nodeName=WORKER))
    wait_ready(h, "later")
    wanted = {"keelson-" + get(h, "pod", name)["metadata"]["uid"]: int(inside(h, name, "stat -Lc %i /proc/self/ns/net"))
              for name in ("client", "later")}
    client, later = wanted
    same(names(h), wanted)
    same(int(inside(h, "agent", f"stat -c %i /v/{later}")), wanted[later])
    # As an earlier release leaves it: one pod without a name, and a name without a pod.
    subprocess.run(["nsenter", "-t", str(h.first_process(WORKER)), "-m", "-p", "sh", "-ec",
                    f"cd /run/netns; umount {client}; rm {client}; touch keelson-gone foreign"], check=True)
    incidents.kill(h.roles(WORKER)["runtime"])
    until(lambda: {name: inode for name, inode in names(h).items() if name != "foreign"}, wanted.__eq__)
    h.api().delete("pod", "later")
    until(lambda: sorted(names(h)), ["foreign", client].__eq__)
    expect(later not in inside(h, "agent", "cat /proc/mounts"), "the agent keeps the namespace alive")


def through_loopback(h: hosts.Hosts, name: str, path: str) -> str:
    return str(h.inside(name, "kubectl", "--kubeconfig", h.kubeconfig("node1"), "--server", "https://127.0.0.1:7445",
                        "--request-timeout=20s", "get", "--raw", path, check=False).stdout)


def loopback(h: hosts.Hosts) -> None:
    apply(h, thing("ConfigMap", "large", data={"x": "x" * 1000000}))
    for name in "node1", WORKER:
        same(len(json.loads(through_loopback(h, name, "/api/v1/namespaces/default/configmaps/large"))["data"]["x"]), 1000000)
    for lost in h.controls:
        h.cut(WORKER, lost)
        until(lambda: through_loopback(h, WORKER, "/livez"), "ok".__eq__)
        h.heal()


def port_taken(h: hosts.Hosts) -> None:
    h.kill(WORKER)
    holder = "import socket, sys; s = socket.create_server(('127.0.0.1', 7445)); print(flush=True); sys.stdin.read()"
    with subprocess.Popen(["nsenter", f"--net=/proc/{h.host(WORKER).anchor.pid}/ns/net", sys.executable, "-c", holder],
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE) as other:
        assert other.stdout and other.stdout.readline()
        h.start(WORKER)
        until(lambda: h.log(WORKER, 1000), lambda log: "change network.loopback_api_port" in log)
        apply(h, pod("meanwhile", nodeName=WORKER))
        wait_ready(h, "meanwhile")
    until(lambda: through_loopback(h, WORKER, "/livez"), "ok".__eq__)


def rolled_back_or_replaced(h: hosts.Hosts) -> None:
    h.kill(WORKER)
    h.api().patch("node", f"{WORKER}/status", {"status": {"nodeInfo": {"osImage": "Keelson 0.1.0"}}})
    until(lambda: endpoints(h), lambda found: not found[WORKER][1] and found["node1"][1])
    h.api().patch("service", "kube-dns", {"spec": {"selector": {"k8s-app": "kube-dns"}}}, "kube-system")
    until(lambda: not h.api().list("endpointslices", "kube-system",
                                   labelSelector="endpointslice.kubernetes.io/managed-by=cluster-dns.keelson.dev"))


if __name__ == "__main__":
    hosts.enter_namespace()
    sys.exit(hosts.run(hosts.Hosts(3, control=2), [
        ("every node is an endpoint of kube-dns, and responds there to pods", dns_endpoints),
        ("the endpoints ignore a machine on the LAN until it is a Node", strangers),
        ("the metrics API has the usage that another kubelet reports", foreign_metrics),
        ("such a node gets no local volume and no NodeConfiguration", foreign_holds_nothing_up),
        ("pods' network namespaces are in /run/netns while they run", namespaces),
        ("the loopback port leads to an API server that is reachable", loopback),
        ("a node works while that port is taken, and opens it later", port_taken),
        ("a node that has rolled back is no ready endpoint, and a Service with a selector gets none", rolled_back_or_replaced),
    ]))
