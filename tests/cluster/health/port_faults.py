"""Two want one port of node1. The first keeps it, and health names the second."""

import contextlib
import dataclasses
import subprocess
import sys
from typing import Any, Callable, ContextManager, Iterator

import hosts
import pods
from control import expect
from observed import Case, Observed
from released_build import last_release_build
from waiting import until

PORT = 30080  # which can also be a node port
SERVER = "mkdir /tmp/w; echo {} >/tmp/w/index.html; exec httpd -f -p 8080 -h /tmp/w"
PROGRAM = f"""import socket
server = socket.create_server(("", {PORT}))
print(flush=True)
while True:
    with server.accept()[0] as client:
        client.recv(4096)
        client.sendall(b"HTTP/1.0 200 OK\\r\\n\\r\\nprogram")"""


def answer(h: Observed) -> str:
    return subprocess.run(
        ["curl", "-s", "--noproxy", "*", "-m", "5", f"http://{h.host('node1').address}:{PORT}/"],
        capture_output=True, text=True, check=False).stdout.strip()


def backend(name: str, **container: Any) -> pods.Object:
    return pods.pod(name, SERVER.format(name), container=container, nodeName="node1")


def service(name: str, kind: str, **port: int) -> pods.Object:
    return pods.thing("Service", name, spec={"type": kind, "selector": {"app": name}, "ports": [{"port": 80, "targetPort": 8080, **port}]})


@contextlib.contextmanager
def objects(h: Observed, *things: pods.Object) -> Iterator[None]:
    """The last one is what claims the port."""
    pods.apply(h, *things)
    yield
    h.api().delete(things[-1]["kind"].lower(), things[-1]["metadata"]["name"])


@contextlib.contextmanager
def program(h: Observed) -> Iterator[None]:
    with subprocess.Popen(["nsenter", f"--net=/proc/{h.host('node1').anchor.pid}/ns/net", sys.executable, "-c", PROGRAM],
                          stdout=subprocess.PIPE) as process:
        try:
            expect(process.stdout and process.stdout.readline(), "the program does not listen")
            yield
        finally:
            process.kill()


def ingress(h: Observed) -> ContextManager[None]:
    metadata = {"name": "own", "annotations": {"ingress.keelson.dev/http-port": str(PORT)}}
    return objects(h, backend("ingress"), service("ingress", "ClusterIP"),
                   pods.thing("IngressClass", "", "networking.k8s.io/v1", metadata=metadata, spec={"controller": "keelson.dev/ingress"}),
                   pods.thing("Ingress", "web", "networking.k8s.io/v1",
                              spec={"ingressClassName": "own", "defaultBackend": {"service": {"name": "ingress", "port": {"number": 80}}}}))


@dataclasses.dataclass
class User:
    answer: str
    claim: Callable[[Observed], ContextManager[None]]
    named: str  # as a loser


BALANCER = User("balancer", lambda h: objects(h, backend("balancer"), service("balancer", "LoadBalancer", port=PORT, nodePort=30081)),
                f"the Service default/balancer does not get all its ports: Port TCP/{PORT} is")
BOTH = User("both", lambda h: objects(h, backend("both"), service("both", "LoadBalancer", port=PORT, nodePort=PORT)),
            f"the Service default/both does not get all its ports: Port TCP/{PORT} is")
LOST = f"does not get port TCP/{PORT}"
NODE_PORT = User("nodeport", lambda h: objects(h, backend("nodeport"), service("nodeport", "NodePort", nodePort=PORT)),
                 f"node1: Service default/nodeport {LOST}")
HOST_PORT = User("hostport", lambda h: objects(h, backend("hostport", ports=[{"containerPort": 8080, "hostPort": PORT}])),
                 f"node1: pod default/hostport {LOST}")
INGRESS = User("ingress", ingress, f"node1: .*Ingress/default/web. {LOST}")
HOST = User("program", program, f"node1: a program in the host's network {LOST}")


def wait_answer(h: Observed, user: User) -> None:
    until(lambda: answer(h), user.answer.__eq__, what=user.answer, pause=0.5)


def wait_listed(h: Observed, listed: bool) -> None:
    until(lambda: h.api().get("ingress", "web")["status"]["loadBalancer"],
          lambda status: status == ({"ingress": [{"ip": h.host("node1").address}]} if listed else {}), pause=0.5)


def restart(h: Observed) -> None:
    h.stop("node1")
    h.start("node1")
    h.wait_working()


def check_holder(h: Observed, first: User, second: User) -> None:
    h.wait_finding(f"Note: {second.named}")
    if INGRESS in (first, second):
        wait_listed(h, first is INGRESS)
    h.observe(3)
    wait_answer(h, first)


def conflict(first: User, second: User, **options: Any) -> Case:
    def run(h: Observed) -> None:
        with contextlib.ExitStack() as later:
            with first.claim(h):
                wait_answer(h, first)
                later.enter_context(second.claim(h))
                check_holder(h, first, second)
                restart(h)
                check_holder(h, first, second)
            wait_answer(h, second)
            until(h.health, lambda result: "does not get" not in result[1], pause=1)
            if second is INGRESS:
                wait_listed(h, True)
    return Case(f"a port that {first.answer} holds is not taken by {second.answer}, which is named", run, nodes=1, **options)


def shared(pod_first: bool) -> Case:
    """The pod's probe uses the port too."""
    def check(h: Observed) -> None:
        pods.wait_ready(h, "own")
        until(lambda: answer(h), "own".__eq__, pause=0.5)
        h.observe(3)
        until(lambda: h.api().get("service", "own")["status"]["loadBalancer"], bool, pause=0.5)
        expect("does not get" not in h.health()[1], h.health()[1])

    def run(h: Observed) -> None:
        script = SERVER.format("own").replace("8080", str(PORT))
        pod = pods.pod("own", script, nodeName="node1", hostNetwork=True,
                       container={"readinessProbe": {"httpGet": {"port": PORT}, "periodSeconds": 1}})
        if pod_first:
            pods.apply(h, pod)
            pods.wait_ready(h, "own")
        pods.apply(h, service("own", "LoadBalancer", port=PORT, targetPort=PORT, nodePort=30081))
        if not pod_first:
            with objects(h, pods.pod("own", script, nodeName="node1")):  # shows that the node has given the Service the port
                until(lambda: answer(h), "own".__eq__, pause=0.5)
            pods.apply(h, pod)
        check(h)
        restart(h)
        check(h)
        h.api().patch("service", "own", {"spec": {"loadBalancerSourceRanges": ["192.0.2.0/24"]}})
        h.wait_finding("Note: the Service default/own does not get" if pod_first else f"Note: {HOST.named}")
        until(lambda: answer(h), ("own" if pod_first else "").__eq__, pause=0.5)
    return Case(f"a balancer shares a port with its {'older' if pod_first else 'newer'} hostNetwork pod", run, nodes=1)


def upgraded(older: User, serving: User) -> Case:
    """The last release gives the port to the newcomer."""
    def run(h: Observed) -> None:
        with older.claim(h):
            wait_answer(h, older)
            with serving.claim(h):
                wait_answer(h, serving)
                if older is BALANCER:
                    pods.wait_event(h, "balancer", "is in use on node")
                h.install(hosts.KEELSON)
                restart(h)
                check_holder(h, serving, older)
    return Case(f"a port that {serving.answer} took from {older.answer} stays there after an upgrade", run, nodes=1,
                prepare=lambda h: h.install(last_release_build() / "keelson"))


PORT_FAULTS = [
    conflict(BALANCER, INGRESS, in_sample=True),
    conflict(INGRESS, BALANCER),
    conflict(BALANCER, NODE_PORT),
    conflict(BALANCER, HOST),
    conflict(HOST, INGRESS),
    conflict(HOST, NODE_PORT),
    conflict(HOST, BOTH),
    conflict(INGRESS, HOST_PORT),
    conflict(HOST_PORT, INGRESS),
    shared(pod_first=True),
    shared(pod_first=False),
    upgraded(BALANCER, INGRESS),
    upgraded(INGRESS, HOST_PORT),
]
