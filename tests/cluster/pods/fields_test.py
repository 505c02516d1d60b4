#!/usr/bin/env python3
"""Fields of a pod that one Deployment cannot show, those that are refused, and bugs reported of upstream's kubelet."""
import glob
import json
import os
import signal
import subprocess
import sys
import tarfile
from typing import Any

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import beds  # noqa: E402
import hosts  # noqa: E402
import incidents  # noqa: E402
import layers  # noqa: E402
from control import expect  # noqa: E402
from pods import (Object, apply, boot, get, helper, inside, kubectl, pod, same, thing, until, wait_event,  # noqa: E402
                  wait_ready, wait_status)

EMPTY: Object = {"emptyDir": {}}


def rule(action: str, code: int) -> Object:
    return {"restartPolicy": "Never", "restartPolicyRules": [{"action": action, "exitCodes": {"operator": "In", "values": [code]}}]}


def host_namespaces(h: hosts.Hosts) -> None:
    # Shows PodSpec: hostNetwork hostPID hostIPC nodeName hostnameOverride serviceAccount
    kinds = {"net": "hostNetwork", "pid": "hostPID", "ipc": "hostIPC"}
    for kind, field in kinds.items():
        spec: dict[str, Any] = {field: True}
        apply(h, pod(kind, **spec))
    apply(h, thing("ServiceAccount", "old"), pod("named", hostnameOverride="other.example", serviceAccount="old"))
    wait_ready(h, "named", *kinds)
    nodes = {os.readlink(f"/proc/{h.first_process('node2')}/ns/{kind}"): kind for kind in kinds}
    for kind in kinds:
        has = inside(h, kind, "for kind in net pid ipc; do readlink /proc/self/ns/$kind; done").split()
        same([nodes[one] for one in has if one in nodes], [kind])
    same(inside(h, "named", "hostname; echo $HOSTNAME").split(), ["other.example"] * 2)
    same(get(h, "pod", "named")["spec"]["serviceAccountName"], "old")


def restart_rules(h: hosts.Hosts) -> None:
    # Shows PodSpec: restartPolicy
    # Shows Container: restartPolicy restartPolicyRules
    first = "[ -e /v/again ] || { touch /v/again; exit 42; }"
    apply(h, pod("rule", first + "; exit 3", EMPTY, rule("Restart", 42)),
          pod("own", first, EMPTY, {"restartPolicy": "OnFailure"}, restartPolicy="Never"),
          pod("all", first + "; cat /v/story", EMPTY, rule("RestartAllContainers", 42), restartPolicy="Never",
              initContainers=[helper("side", "trap exit TERM; sleep 10000 & wait", restartPolicy="Always"), helper("init", "echo init >>/v/story")]))
    for name, phase in (("rule", "Failed"), ("own", "Succeeded"), ("all", "Succeeded")):
        status = wait_status(h, name, f'"phase": "{phase}"')
        same({c["restartCount"] for c in status["containerStatuses"] + status.get("initContainerStatuses", [])}, {1})
    same(h.api().logs("all", container="c"), "init\ninit\n")


def group_of_volumes(h: hosts.Hosts) -> None:
    # Shows PodSecurityContext: fsGroupChangePolicy
    apply(h, thing("PersistentVolumeClaim", "kept", spec={"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}}))
    for name, policy, group in (("first", "Always", "7"), ("second", "OnRootMismatch", "8"), ("third", "Always", "7")):
        apply(h, pod(name, "touch /v/f; stat -c %g /v/f; chgrp 8 /v/f", {"persistentVolumeClaim": {"claimName": "kept"}},
                     nodeName="", restartPolicy="Never", securityContext={"fsGroup": 7, "fsGroupChangePolicy": policy}))
        wait_status(h, name, "Succeeded")
        same(h.api().logs(name).strip(), group)


def as_with_containerd(h: hosts.Hosts) -> None:
    files = layers.tar({"etc/passwd": b"web:x:7:8::/:\n", "etc/group": b"more:x:9:web\n",
                        "bin/id": layers.link("bin/busybox", tarfile.LNKTYPE)})
    image = layers.Registry(hosts.NETWORK + ".1").add("web", [layers.busybox(), files], User="web")
    identity = "[ ! -L /bin/id ] && echo $(/bin/id -u) $(/bin/id -G)"
    apply(h, pod("covered", identity + "; busybox sleep 10000", EMPTY, {
        "image": image, "imagePullPolicy": "IfNotPresent", "tty": True, "volumeMounts": [{"name": "v", "mountPath": "/etc"}]}),
        pod("vpn", container={"securityContext": {"readOnlyRootFilesystem": True}}, securityContext={"fsGroup": 5},
            volume={"downwardAPI": {"items": [{"path": "d/name", "fieldRef": {"fieldPath": "metadata.name"}}]}}),
        pod("gated", readinessGates=[{"conditionType": "a"}, {"conditionType": "b"}]))
    wait_ready(h, "covered", "vpn")
    same([until(lambda: h.api().logs("covered")), inside(h, "covered", identity)], ["7 8 9\n"] * 2)
    same(inside(h, "vpn", "for f in hosts hostname resolv.conf; do touch /etc/$f; echo $?; done").split(), ["0", "0", "0"])
    same(inside(h, "vpn", "mknod /dev/tun c 10 200 && true </dev/tun || exit; [ ! -L /dev/core ] || ls -L /dev/core >/dev/null"), "")
    same(inside(h, "vpn", "stat -c %a:%g /v/d/"), "2755:5\n")
    wait_status(h, "gated", "does not exist., corresponding")


def mounted_users(h: hosts.Hosts) -> None:
    container = {"image": layers.Registry(hosts.NETWORK + ".1").add("app", [layers.busybox()], User="app"),
                 "imagePullPolicy": "IfNotPresent", "volumeMounts": [{"name": "v", "mountPath": "/etc/passwd", "subPath": "passwd"}]}
    apply(h, thing("ConfigMap", "users", data={"passwd": "app:x:7:8::/:\n"}))
    for name, context in ("by-name", {}), ("by-number", {"runAsUser": 7}):
        apply(h, pod(name, "echo $(busybox id -u) $(busybox id -G)", {"configMap": {"name": "users"}}, container,
                     securityContext=context, restartPolicy="Never"))
        wait_status(h, name, "terminated")
        same(h.api().logs(name), "7 8\n")
    image = layers.Registry(hosts.NETWORK + ".1").add("group", [layers.busybox(), layers.tar({"etc/group": b"more:x:9:\n"})], User="4242:more")
    apply(h, pod("covered-group", "echo $(busybox id -u) $(busybox id -G)", EMPTY, restartPolicy="Never", container={
        "image": image, "imagePullPolicy": "IfNotPresent", "volumeMounts": [{"name": "v", "mountPath": "/etc"}]}))
    wait_status(h, "covered-group", "terminated")
    same(h.api().logs("covered-group"), "4242 9\n")


def other_kubelets(h: hosts.Hosts) -> None:
    h.api().create(thing("Node", "other", status={"nodeInfo": {"containerRuntimeVersion": "containerd://2.1.0"}}))
    beds.pack_image("busybox", f"{h.dir}/busybox.tar")
    done = subprocess.run([h.binary, "image", "load", "--kubeconfig", h.kubeconfig("node1"), f"{h.dir}/busybox.tar"],
                          capture_output=True, text=True, check=False)
    expect(done.returncode == 0 and "node2: " in done.stdout and "skipping node other" in done.stderr, str(done))


def old_containers(h: hosts.Hosts) -> None:
    # kubernetes#44473: /etc/hosts was written again for each container.
    apply(h, pod("renewed", volume=EMPTY, initContainers=[helper("init", "echo 192.0.2.9 mine >>/etc/hosts")]))
    wait_ready(h, "renewed")
    for count, image in enumerate(("web:v1", "busybox:latest"), 1):
        kubectl(h, "set", "image", "pod/renewed", f"c={image}")
        wait_status(h, "renewed", f'"restartCount": {count}')
    until(lambda: sorted(os.path.basename(log) for log in glob.glob(f"{h.host('node2').data}/logs/pods/*_renewed_*/c/*")),
          lambda logs: logs == ["1.log", "2.log"])
    same(until(lambda: inside(h, "renewed", "tail -n 1 /etc/hosts")), "192.0.2.9 mine\n")


def deadlines(h: hosts.Hosts) -> None:
    # Shows PodSpec: activeDeadlineSeconds
    # kubernetes#88613: the pod had failed, and its container still ran.
    apply(h, pod("late", activeDeadlineSeconds=1000), pod("stuck", volume={"secret": {"secretName": "none"}}, activeDeadlineSeconds=1))
    wait_ready(h, "late")
    h.api().patch("pod", "late", {"spec": {"activeDeadlineSeconds": 2}}, type="strategic")
    status = wait_status(h, "late", '"phase": "Failed"')
    same((status["reason"], list(status["containerStatuses"][0]["state"])), ("DeadlineExceeded", ["terminated"]))
    wait_status(h, "stuck", "DeadlineExceeded")


def sources_that_went(h: hosts.Hosts) -> None:
    # kubernetes#79155, #123968: with its Secret deleted and the kubelet restarted, a pod could not be deleted.
    volume = {"secret": {"secretName": "brief"}}
    apply(h, thing("Secret", "brief", stringData={"a": "b"}), pod("leaves", volume=volume), pod("stays", "sleep 10000; exit", volume))
    wait_ready(h, "leaves", "stays")
    kubelet = h.roles("node2")["node"]
    os.kill(kubelet, signal.SIGSTOP)
    h.api().delete("secret", "brief", wait=False, gracePeriodSeconds=1)
    h.api().delete("pod", "leaves", wait=False, gracePeriodSeconds=1)
    incidents.kill(kubelet)
    until(lambda: not h.api().find("pod", "leaves"))
    until(lambda: inside(h, "stays", "cat /v/a"), bool)
    kubectl(h, "exec", "stays", "--", "killall", "sleep", check=False)
    wait_status(h, "stays", '"restartCount": 1')
    same(until(lambda: inside(h, "stays", "cat /v/a")), "b")


def late_source(h: hosts.Hosts) -> None:
    mounts = [{"name": "v", "mountPath": "/one", "subPath": "a"}]
    apply(h, pod("early-mount", "sleep 10000; exit", {"configMap": {"name": "late", "optional": True}}, {"volumeMounts": mounts}))
    wait_ready(h, "early-mount")
    apply(h, thing("ConfigMap", "late", data={"a": "b"}))
    kubectl(h, "exec", "early-mount", "--", "killall", "sleep", check=False)
    wait_status(h, "early-mount", '"restartCount": 1')
    same(until(lambda: inside(h, "early-mount", "cat /one")), "b")


def longest_names(h: hosts.Hosts) -> None:
    namespace, name, container, volume, secret = "n" * 63, "p" * 62 + "." + "q" * 190, "c" * 63, "v" * 63, "s" * 253
    logs = f"{h.host('node2').data}/logs"
    scope = ("-n", namespace, name)
    one = pod(name, "hostname; cat /v/a; echo; sleep 10000; exit", volumes=[{"name": volume, "secret": {"secretName": secret}}],
              container={"name": container, "volumeMounts": [{"name": volume, "mountPath": "/v"}]})
    one["metadata"] = {"name": name, "namespace": namespace}
    apply(h, thing("Namespace", namespace), thing("Secret", secret, stringData={"a": "b"}, metadata={"name": secret, "namespace": namespace}))
    until(lambda: h.api().find("serviceaccount", "default", namespace))
    apply(h, one)
    wait_event(h, name, "Started container")
    said = "p" * 62 + "\nb"
    until(lambda: kubectl(h, "logs", *scope, check=False).strip(), lambda text: text == said)
    for role in "runtime", "node":
        incidents.kill(h.roles("node2")[role])
    until(lambda: kubectl(h, "exec", *scope, "--", "cat", "/v/a", check=False), lambda text: text == "b")
    links = glob.glob(f"{logs}/containers/ppp*")
    same([os.path.exists(os.readlink(link).replace("/var/log", logs, 1)) for link in links], [True])
    summary = json.loads(kubectl(h, "get", "--raw", "/api/v1/nodes/node2/proxy/stats/summary"))
    expect([p for p in summary["pods"] if p["podRef"]["name"] == name][0]["containers"][0]["logs"]["usedBytes"] > 0, "its log has no size")
    kubectl(h, "exec", *scope, "--", "killall", "sleep", check=False)
    until(lambda: kubectl(h, "logs", "--previous", *scope, check=False), lambda text: text.startswith(said))
    kubectl(h, "delete", "pod", *scope)
    until(lambda: not glob.glob(f"{logs}/pods/nnn*") + glob.glob(f"{logs}/containers/ppp*"))


def rejections(h: hosts.Hosts) -> None:
    # Shows PodSpec: os nodeSelector
    # Shows PodSecurityContext: runAsNonRoot
    # Shows Container: imagePullPolicy
    # Refuses PodSecurityContext: windowsOptions (A Windows pod is rejected; other pods ignore it, as upstream)
    # Refuses SecurityContext: windowsOptions (A Windows pod is rejected; other pods ignore it, as upstream)
    def from_file(name: str, script: str) -> Object:
        variable = {"name": "A", "valueFrom": {"fileKeyRef": {"volumeName": "v", "path": "f", "key": "A"}}}
        return pod(name, volume=EMPTY, container={"env": [variable]}, initContainers=[helper("init", script)])
    with open(f"{h.dir}/outside", "w") as f:
        f.write("A='of the node'\n")
    rows = [(pod("windows", os={"name": "windows"}, securityContext={"windowsOptions": {"runAsUserName": "u"}}), "PodOSNotSupported"),
            (pod("elsewhere", nodeSelector={"no": "such"}), "NodeAffinity"),
            (pod("root", securityContext={"runAsNonRoot": True}), "image will run as root"),
            (pod("absent", container={"image": "absent"}), "ErrImageNeverPull"),
            (pod("no-files", volume={"image": {"reference": "absent", "pullPolicy": "Never"}}), "ErrImageNeverPull"),
            (pod("unsafe", securityContext={"sysctls": [{"name": "kernel.msgmax", "value": "1"}]}), "SysctlForbidden"),
            (pod("allowed", securityContext={"sysctls": [{"name": "net/core/somaxconn", "value": "99"}]}), "Running"),
            (pod("unused", volumes=[{"name": "v", "secret": {"secretName": "none"}}]), "Running"),
            (pod("armored", securityContext={"appArmorProfile": {"type": "Localhost", "localhostProfile": "no-such"}}), "no-such"),
            (from_file("no-key", "echo B=1 >/v/f"), "not found"), (from_file("bad-line", "echo -e '\\nA' >/v/f"), "line 2: expected"),
            (from_file("fifo", "mkfifo /v/f"), "not a regular file"), (from_file("link", f"ln -s {h.dir}/outside /v/f"), "no such file"),
            (from_file("giant", "truncate -s 2M /v/f"), "more than 1 MiB")]
    apply(h, *(one for one, _ in rows))
    for one, words in rows:
        wait_status(h, one["metadata"]["name"], words)


def warnings(h: hosts.Hosts) -> None:
    # Shows PodSpec: runtimeClassName
    # Refuses PodSecurityContext: seLinuxOptions seLinuxChangePolicy (No labels are set: a warning event, or an error on a host with SELinux)
    # Refuses SecurityContext: seLinuxOptions (No labels are set: a warning event, or an error on a host with SELinux)
    # Refuses Volume: * (The node has no driver; a `FailedMount` event names the type)
    label = {"seLinuxOptions": {"type": "spc_t"}}
    rows = [(pod("boxed", runtimeClassName="gvisor"), 'no runtime for "runsc" is configured'),
            (pod("labelled", securityContext={**label, "seLinuxChangePolicy": "Recursive"}), "seLinuxOptions"),
            (pod("labelled-one", container={"securityContext": label}), "seLinuxOptions"),
            (pod("long", hostname="h" * 50, subdomain="s", setHostnameAsFQDN=True), "is too long (64 characters"),
            (pod("tape", volume={"emptyDir": {"medium": "Tape"}}), "its medium is neither"),
            (pod("fc", volume={"fc": {"wwids": ["1"]}}), "volumes of kind fc are not supported")]
    apply(h, thing("RuntimeClass", "gvisor", "node.k8s.io/v1", handler="runsc"), *(one for one, _ in rows))
    for one, words in rows:
        wait_event(h, one["metadata"]["name"], words)
    same(get(h, "pod", "boxed")["status"]["phase"], "Pending")


def unknown_fields(h: hosts.Hosts) -> None:
    # Refuses PodSpec: evictionResponders schedulingGroup (The API rejects it as an unknown field)
    early = pod("early", evictionResponders=[{"name": "example.com/a"}], schedulingGroup={"podGroupName": "g"})
    said = kubectl(h, "create", "-f", "-", input=json.dumps(early), check=False)
    expect(all(f'unknown field "spec.{field}"' in said for field in ("evictionResponders", "schedulingGroup")), said)


if __name__ == "__main__":
    hosts.enter_namespace()
    sys.exit(hosts.run(hosts.Hosts(2, control=1, config="pods: {unsafe_sysctls: [net.core.*]}\nregistries: [{host: '*', plain_http: true}]\n"), [
        ("a control plane and a worker", boot),
        ("each host namespace alone", host_namespaces),
        ("a container's own restart policy and rules, and the restart of all", restart_rules),
        ("fsGroup is given again always, or only when the root lacks it", group_of_volumes),
        ("of a container's runs two are kept, and /etc/hosts outlasts them", old_containers),
        ("a deadline ends pods that run and pods that wait", deadlines),
        ("pods whose Secret went while the kubelet was away restart and are deleted", sources_that_went),
        ("a subPath that was missing has its file once the source exists and the container restarts", late_source),
        ("a pod with the longest names runs, has logs and events, and leaves nothing", longest_names),
        ("what cannot run says why in its status", rejections),
        ("or in an event", warnings),
        ("fields of features that are not served are named", unknown_fields),
        ("users, hard links, terminals and tun are as with containerd; the pod's files in /etc stay writable", as_with_containerd),
        ("a user that the image lacks may be in a mounted /etc/passwd", mounted_users),
        ("image load skips nodes with another kubelet", other_kubelets),
    ]))
