#!/usr/bin/env python3
"""Pods under external OCI runtimes: Debian's runsc (gVisor), and runc for one whose containers are host processes."""
import json
import os
import pathlib
import re
import shutil
import signal
import subprocess
import sys
import urllib.request
from functools import partial

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import hosts  # noqa: E402
import incidents  # noqa: E402
from control import expect  # noqa: E402
from pods import (Object, apply, boot, get, helper, inside, kubectl, pod, same, thing, until, wait_event, wait_ready,  # noqa: E402
                  wait_status)

NODE = "node1"
TOP = pathlib.Path(__file__).resolve().parents[3]
GUIDE = TOP / "docs/workloads/runtimes.md"
SERVE = "echo page >/v/index.html; httpd -p 8080 -h /v"


def boxed(name: str, script: str = "sleep 10000", runtime: str = "gvisor", container: Object | None = None, **spec: object) -> Object:
    return pod(name, script, {"emptyDir": {}}, container, nodeName=NODE, runtimeClassName=runtime, **spec)


def statuses(h: hosts.Hosts, name: str) -> dict[str, Object]:
    return {s["name"]: s for s in get(h, "pod", name)["status"]["containerStatuses"]}


def start(h: hosts.Hosts) -> None:
    setting, runtime_class = re.findall(r"```yaml\n(.*?)```", GUIDE.read_text(), re.S)[:2]
    os.chmod(shutil.copy("/bin/true", f"{h.dir}/open"), 0o777)
    more = {"runc": shutil.which("runc", path=f"{os.defpath}:/usr/sbin"), "crun": f"{h.dir}/absent", "open": f"{h.dir}/open",
            "broken": "/bin/false"}
    runsc = shutil.copy(TOP / "build/tools/runsc", h.dir)  # into a directory that belongs to root
    h.config = setting.replace("/usr/bin/runsc", str(runsc)) + "".join(f"    {name}: {{path: {path}}}\n" for name, path in more.items())
    boot(h)
    kubectl(h, "apply", "-f", "-", input=runtime_class)
    apply(h, *(thing("RuntimeClass", name, "node.k8s.io/v1", handler=name) for name in (*more, "keelson")),
          thing("ConfigMap", "words", data={"word": "one"}))
    handlers = [(one["name"], one["features"]["userNamespaces"]) for one in get(h, "node", NODE)["status"]["runtimeHandlers"]]
    same(sorted(handlers), sorted([("", True), ("keelson", True), *((name, False) for name in ("runsc", *more))]))


def runs(runtime: str, h: hosts.Hosts) -> None:
    one = boxed(runtime, f"trap 'echo bye >/host/{runtime}; exit' TERM; {SERVE}; cat /v/init; echo error >&2; sleep 10000 & wait",
                runtime, {"readinessProbe": {"httpGet": {"port": 8080}, "periodSeconds": 1}}, terminationGracePeriodSeconds=1000)
    spec = one["spec"]
    spec["volumes"] += [{"name": "words", "configMap": {"name": "words"}}, {"name": "host", "hostPath": {"path": h.dir}}]
    spec["containers"][0]["volumeMounts"] += [{"name": name, "mountPath": f"/{name}"} for name in ("words", "host")]
    spec["initContainers"] = [helper("init", "echo first >/v/init")]
    spec["containers"].append(helper("side", "trap exit TERM; until [ -e /v/end ]; do sleep 1; done; rm /v/end; echo why >/dev/termination-log; exit 7",
                                     securityContext={"runAsUser": 1000, "runAsGroup": 2000, "readOnlyRootFilesystem": True}))
    apply(h, one, thing("Service", runtime, spec={"selector": {"app": runtime}, "ports": [{"port": 80, "targetPort": 8080}]}))
    wait_ready(h, runtime)
    until(lambda: sorted(h.api().logs(runtime, container="c").split()), lambda lines: lines == ["error", "first"])
    same(inside(h, runtime, "uname -r", "c").strip() == os.uname().release, runtime == "runc")
    same(inside(h, runtime, "hostname; id -u; id -g; wget -qO- 127.0.0.1:8080; ls /words || touch /v/x /x || ls /v/x", "side").split(),
         [runtime, "1000", "2000", "page", "/v/x"])
    same(inside(h, runtime, "cat /words/word; touch /words/new || echo ' read-only'", "c"), "one read-only\n")
    same(statuses(h, runtime)["side"]["user"]["linux"]["uid"], 1000)


def services(h: hosts.Hosts) -> None:
    for client, server in ("gvisor", "runc"), ("runc", "gvisor"):
        same(until(lambda: inside(h, client, f"timeout 5 wget -qO- {server}.default.svc.cluster.local", "c")), "page\n")
    command = ["kubectl", "--kubeconfig", h.kubeconfig(NODE), "port-forward", "gvisor", ":8080"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as forward:
        try:
            assert forward.stdout
            address = forward.stdout.readline().split()[2]
            same(urllib.request.build_opener(urllib.request.ProxyHandler({})).open(f"http://{address}").read(), b"page\n")
        finally:
            forward.kill()


def execs(runtime: str, h: hosts.Hosts) -> None:
    def run(*words: str) -> tuple[int, str]:
        done = subprocess.run(["kubectl", "--kubeconfig", h.kubeconfig(NODE), "exec", runtime, "-c", "c", *words], input="in\n",
                              text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        return done.returncode, done.stdout

    same(run("-i", "--", "sh", "-c", "cat; exit 3"), (3, "in\ncommand terminated with exit code 3\n"))
    code, output = run("--", "absent")
    expect(code and "absent" in output, output)
    master, terminal = os.openpty()
    done = subprocess.run(["kubectl", "--kubeconfig", h.kubeconfig(NODE), "exec", "-it", runtime, "-c", "c", "--", "sh", "-c",
                           "test -t 0 && echo $TERM"], stdin=terminal, capture_output=True, text=True)
    os.close(master)
    os.close(terminal)
    same(done.stdout.strip(), "xterm")


def terminal_and_probes(runtime: str, h: hosts.Hosts) -> None:
    name = f"probed-{runtime}"
    probe = {"exec": {"command": ["sh", "-c", "test -e /v/ready || { echo $$ >>/v/probes; exec sleep 9999; }"]}, "timeoutSeconds": 2,
             "periodSeconds": 1}
    apply(h, boxed(name, "test -t 1 && echo terminal; sleep 10000", runtime, {"tty": True, "stdin": True, "readinessProbe": probe},
                   shareProcessNamespace=True))
    wait_event(h, name, "timed out")
    until(lambda: inside(h, name, "test -s /v/probes && touch /v/ready && ! ps | grep 'sleep 999[9]' && echo none"))
    wait_ready(h, name)
    same(h.api().logs(name).strip(), "terminal")
    h.api().delete("pod", name)


def restart(h: hosts.Hosts) -> None:
    before = {name: statuses(h, name)["c"]["containerID"] for name in ("gvisor", "runc")}
    for role in "runtime", "node":
        pid = h.roles(NODE)[role]
        incidents.kill(pid)
        until(lambda: h.roles(NODE).get(role, pid) != pid)
    for name, container in before.items():
        until(lambda: inside(h, name, "echo up", "c"))
        inside(h, name, "echo later >/proc/1/fd/1; touch /v/end", "c")
        side = until(lambda: statuses(h, name)["side"], lambda status: status["restartCount"] and status["ready"])
        same([side["lastState"]["terminated"][key] for key in ("exitCode", "message")], [7, "why\n"])
        same(statuses(h, name)["c"]["containerID"], container)
        expect("first" in h.api().logs(name, container="c"), "the log is lost")
    services(h)


def sandboxes(h: hosts.Hosts) -> list[int]:
    uid = get(h, "pod", "gvisor")["metadata"]["uid"]
    return [pid for pid, title in h.processes(NODE).items() if title.startswith("runsc-sandbox") and uid in title]


def sandbox_dies(h: hosts.Hosts) -> None:
    incidents.expect("the shim of pod default/gvisor exited")
    os.kill(sandboxes(h)[0], signal.SIGKILL)
    until(lambda: statuses(h, "gvisor")["c"], lambda status: status["restartCount"] and status["ready"])
    same(until(lambda: inside(h, "runc", "timeout 5 wget -qO- gvisor.default.svc.cluster.local", "c")), "page\n")


def stops(h: hosts.Hosts) -> None:
    apply(h, boxed("deaf", "trap '' TERM; echo up; sleep 10000", activeDeadlineSeconds=100000, terminationGracePeriodSeconds=1))
    until(lambda: h.api().logs("deaf"))
    h.api().patch("pod", "deaf", {"spec": {"activeDeadlineSeconds": 1}})
    wait_status(h, "deaf", '"exitCode": 137')
    h.api().delete("pod", "gvisor", "runc", "deaf")
    same([pathlib.Path(h.dir, name).read_text() for name in ("gvisor", "runc")], ["bye\n"] * 2)


def refusals(h: hosts.Hosts) -> None:
    script = "echo ran"
    rows = [(boxed("missing", script, "crun"), f'runtime "crun" cannot be run: install it, or correct pods.external_runtimes: {h.dir}/absent'),
            (boxed("open", script, "open"), "/open must belong to root and be writable only by root"),
            (boxed("broken", script, "broken"), "false exited with status 1"),
            (boxed("network", script, hostNetwork=True), "hostNetwork cannot be used with an external runtime"),
            (boxed("privileged", script, container={"securityContext": {"privileged": True}}), "privileged cannot be used"),
            (boxed("program", container={"command": ["absent"]}, restartPolicy="Never"), "error finding executable")]
    apply(h, *(one for one, _ in rows), boxed("alias", "uname -r", "keelson", restartPolicy="Never"))
    for one, message in rows:
        wait_event(h, one["metadata"]["name"], message)
        expect("containerID" not in json.dumps(get(h, "pod", one["metadata"]["name"])["status"]) or "Never" == one["spec"]["restartPolicy"],
               f"{one['metadata']['name']} has run")
    same(until(lambda: h.api().logs("alias")).strip(), os.uname().release)
    h.api().delete("pod", *(one["metadata"]["name"] for one, _ in rows))


if __name__ == "__main__":
    hosts.enter_namespace()
    sys.exit(hosts.run(hosts.Hosts(1), [
        ("a node lists the handlers of its external runtimes", start),
        *((f"{runtime}: {name}", partial(step, runtime)) for runtime in ("gvisor", "runc") for name, step in (
            ("init containers, two containers, users, volumes and logs", runs),
            ("exec has input, an exit code and a terminal", execs),
            ("a container has a terminal, and an exec probe that times out is killed", terminal_and_probes))),
        ("their pods reach and serve Services, and ports are forwarded", services),
        ("they outlive Keelson's processes, which then report an exit and restart that container", restart),
        ("a pod whose sandbox dies gets a new one", sandbox_dies),
        ("containers get SIGTERM, and SIGKILL after the grace period", stops),
        ("a missing runtime or an unsupported field is an event, and nothing runs instead", refusals),
    ]))
