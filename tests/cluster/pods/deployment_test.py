#!/usr/bin/env python3
"""The Deployment of every_field.yaml: each field by its effect, in the running container where it has one."""
import base64
import json
import os
import pathlib
import subprocess
import sys
import urllib.request

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import etcd  # noqa: E402
import hosts  # noqa: E402
import incidents  # noqa: E402
from control import expect  # noqa: E402
from pods import apply, boot, get, inside, kubectl, label, pod, same, until, wait_ready, wait_status  # noqa: E402

ETCD = os.path.realpath(etcd.find_tool("etcd", "etcd-server"))  # a real server of gRPC's health checks
STOPS = ["pre-stop", "app-ends"]


def name(h: hosts.Hosts) -> str:
    return str(until(lambda: get(h, "pods", labelSelector="app=shop")["items"], bool)[0]["metadata"]["name"])


def answers(h: hosts.Hosts, wanted: dict[str, str], container: str = "app") -> None:
    """Each command is to print its text in the container."""
    script = "".join(f"({command}) 2>&1; printf '\\0';" for command in wanted)
    got = inside(h, name(h), script, container).split("\0")
    same({command: text for (command, right), text in zip(wanted.items(), got[:-1], strict=True) if text.strip() != right}, {})


def story(h: hosts.Hosts) -> list[str]:
    return pathlib.Path(h.dir, "out", "story").read_text().split()


def begin(h: hosts.Hosts) -> None:
    boot(h)
    out = pathlib.Path(h.dir, "out")
    out.mkdir()
    (out / "story").touch()
    (out / "story").chmod(0o666)
    kubectl(h, "taint", "node", "node1", "dedicated=shop:NoSchedule")
    label(h, "node", "node1", {"disk": "fast"})
    apply(h, pod("rival", nodeName="node1"))
    text = pathlib.Path(__file__).with_name("every_field.yaml").read_text()
    kubectl(h, "apply", "-f", "-", input=text.replace("$$OUT", str(out)).replace("$$ETCD", ETCD))


def scheduling(h: hosts.Hosts) -> None:
    # Shows PodSpec: schedulingGates schedulerName affinity topologySpreadConstraints tolerations
    # Shows PodSpec: priority priorityClassName preemptionPolicy
    shop = name(h)
    wait_status(h, shop, "SchedulingGated")
    h.api().patch("pod", shop, {"spec": {"schedulingGates": None}})
    wait_status(h, shop, "node affinity/selector")
    label(h, "node", "node1", {"rack": "a"})
    wait_status(h, shop, "topology spread")
    label(h, "node", "node1", {"zone": "one"})
    expect("preemptionPolicy=Never" in str(wait_status(h, shop, "anti-affinity")), "it does not push the rival out")
    h.api().delete("pod", "rival")
    same(until(lambda: get(h, "pod", shop)["spec"], lambda spec: "nodeName" in spec)["priority"], 1000)


def starting(h: hosts.Hosts) -> None:
    # Shows PodSpec: containers initContainers readinessGates
    # Shows Container: name image command args startupProbe
    shop = name(h)
    wait_status(h, shop, "ReadinessGatesNotReady")
    h.api().patch("pod", shop + "/status", {"status": {"conditions": [{"type": "example.com/warm", "status": "True"}]}}, type="strategic")
    wait_ready(h, shop)
    same(story(h), ["prepare", "proxy", "app-green"])


def environment(h: hosts.Hosts) -> None:
    # Shows PodSpec: enableServiceLinks shareProcessNamespace
    # Shows Container: env envFrom workingDir stdin tty
    answers(h, {"pwd": "/work", "echo $MESSAGE $NODE $TEAM $CPU $MEMORY": "hello green node1 blue 50 400",
                "echo $CONF $KEY $DB_PASSWORD": "port=80 sesame sesame", 'echo "$LEADER"': "a b\nc",
                "echo ${ABSENT-unset} ${OTHER_SERVICE_HOST-unset} $KUBERNETES_SERVICE_PORT": "unset unset 443"})
    # httpd has a child while it serves a probe.
    until(lambda: inside(h, name(h), "pidof httpd etcd", "app").split(), lambda pids: len(pids) == 3)
    answers(h, {"readlink /proc/$(pidof etcd)/fd/0": "/dev/pts/0"}, "store")


def network(h: hosts.Hosts) -> None:
    # Shows PodSpec: hostname subdomain setHostnameAsFQDN hostAliases dnsPolicy dnsConfig
    # Shows Container: ports
    whole = "till.floor.default.svc.cluster.local"
    answers(h, {"hostname": whole, "echo $HOSTNAME": whole, "grep floor /etc/hosts | cut -f 2-": f"{whole}\ttill",
                "grep legacy /etc/hosts": "192.0.2.7\tlegacy.example",
                "grep -v search /etc/resolv.conf": "nameserver 10.96.0.10\noptions ndots:2",
                "awk '/search/ {print $2, $NF}' /etc/resolv.conf": "default.svc.cluster.local corp.example"})
    direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    until(lambda: direct.open(f"http://{h.host('node1').address}:8088/hook", timeout=5).read(), lambda got: got == b"begun\n")


def security(h: hosts.Hosts) -> None:
    # Shows PodSpec: securityContext serviceAccountName automountServiceAccountToken
    # Shows Container: securityContext
    # Shows PodSecurityContext: runAsUser runAsGroup fsGroup supplementalGroups supplementalGroupsPolicy sysctls seccompProfile
    # Shows SecurityContext: runAsUser runAsGroup runAsNonRoot capabilities allowPrivilegeEscalation readOnlyRootFilesystem
    answers(h, {"id -u": "1000", "id -G | xargs -n1 | sort -u | xargs": "3000 4000 5000",
                "stat -Lc %g /work /data /keys/PASSWORD | uniq": "4000", "cat /proc/sys/net/ipv4/tcp_keepalive_time": "123",
                "grep -E 'NoNewPrivs|Seccomp:' /proc/self/status | cut -f 2": "1\n2",
                "touch /tmp/x": "touch: /tmp/x: Read-only file system", "grep -c serviceaccount /proc/mounts": "0"})
    answers(h, {"id -u; id -g": "0\n7", "grep CapEff /proc/self/status | cut -f 2": "0000000000001000"}, "proxy")
    token = kubectl(h, "exec", "deploy/shop", "-c", "app", "--", "cat", "/all/token")
    claims = json.loads(base64.urlsafe_b64decode(token.split(".")[1] + "=="))
    same((claims["sub"], claims["aud"]), ("system:serviceaccount:default:shop", ["bank"]))


def volumes(h: hosts.Hosts) -> None:
    # Shows PodSpec: volumes overhead
    # Shows Container: volumeMounts
    # Shows Volume: name emptyDir hostPath configMap secret downwardAPI projected image persistentVolumeClaim ephemeral
    answers(h, {"cat /etc/app.conf": "port=80", "cat /keys/PASSWORD": "sesame", "stat -Lc %a /keys/PASSWORD": "440",
                "cat /about/app": "shop", "cd /all; cat look/color PASSWORD namespace": "greensesamedefault",
                "echo x >/own/x; cat /work/teams/blue/x": "x", "echo y >/data/y; cat /data/y": "y",
                "stat -fc %T /cache /keys /all /about | uniq": "tmpfs", "df -m /cache | awk 'END {print $2}'": "408",
                "cat /site/index.html": "v1", "touch /site/x /scratch/x /keys/x 2>&1 | grep -c Read-only": "3"})
    # Out here the node's mounts are not seen: this is its disk.
    same(subprocess.run(["find", f"{h.host('node1').data}/pods", "-name", "PASSWORD", "-o", "-name", "token"],
                        capture_output=True, text=True).stdout, "")


def probes(h: hosts.Hosts) -> None:
    # Shows Container: readinessProbe livenessProbe terminationMessagePath
    shop = name(h)
    answers(h, {"rm ready": ""})
    wait_status(h, shop, "unready status: [app]")
    kubectl(h, "exec", shop, "-c", "app", "--", "rm", "alive", check=False)
    wait_status(h, shop, "farewell")
    wait_ready(h, shop)
    same(story(h)[3:], [*STOPS, "app-green"])


def ending(h: hosts.Hosts) -> None:
    # Shows PodSpec: terminationGracePeriodSeconds
    # Shows Container: lifecycle
    incidents.kill(h.roles("node1")["node"])
    kubectl(h, "delete", "deployment", "shop", "--cascade=foreground")
    same(story(h)[6:], [*STOPS, "proxy-ends"])


if __name__ == "__main__":
    hosts.enter_namespace()
    sys.exit(hosts.run(hosts.Hosts(1), [
        ("the Deployment applies", begin),
        ("each of its constraints holds the pod back until it is met", scheduling),
        ("init container, sidecar, containers; probes by TCP, HTTP and gRPC; a readiness gate", starting),
        ("environment of every source, shared processes, a terminal", environment),
        ("host names, aliases, DNS settings, a host port", network),
        ("users, groups, capabilities, sysctls, the account", security),
        ("volumes of every kind; no Secret's file on the disk", volumes),
        ("failing probes make it unready and restart it", probes),
        ("hook, stop signal, then the sidecar, also under a new kubelet", ending),
    ]))
