"""What takes another keelson.yaml: node2 boots again with CNI plug-ins of Debian's, and as an appliance with
network.encrypt."""

import json
import os
import subprocess

import hosts
import links
from control import expect
from pods import events
from testbed import Object, Testbed, becomes, merge, pod, says, service
from waiting import retry

PLUGINS = ("ptp", "host-local", "bandwidth")
PROGRAMS = [f"/usr/lib/cni/{name}" for name in PLUGINS]
# Debian's are linked with its libc, which the appliance lacks.
INSTALL = """mkdir -p /cni/bin/lib /cni/net.d; cd /cni/bin; cp /bin/busybox sh
cp /usr/lib/cni/* /lib/x86_64-linux-gnu/libc.so.6 /lib64/ld-linux-x86-64.so.2 lib
for p in $(ls /usr/lib/cni); do
    printf '#!/opt/cni/bin/sh\\nl=/opt/cni/bin/lib; exec $l/ld-* --library-path $l $l/%s' $p >$p
done
echo "$WITNESS" >witness; chmod +x *; exec sleep 100000"""
# Debian's plug-ins are of CNI 1.0. This one speaks 1.1, and writes down what it is told and what it can do.
WITNESS = """#!/opt/cni/bin/sh
cd /var/lib/cni; input=$(cat); echo "$CNI_COMMAND $CNI_ARGS $input" >>calls
for try in "touch /opt/cni/bin/x" "mount -t tmpfs x /tmp" "ls $DATA/node" "dd if=/proc/1/mem count=0" "touch /tmp/x"; do
    $try >/dev/null 2>&1 && echo "$try"
done >allowed
echo $(cat $AGENT/name $AGENT/out/name; ls $SOCKETS
    for d in $AGENT $AGENT/out; do touch $d/new && echo $d; done) >seen 2>/dev/null
case $CNI_COMMAND in
STATUS) [ -e ready ] || { echo '{"code":50,"msg":"the witness sleeps"}'; exit 1; } ;;
ADD) while [ -e hold ]; do sleep 0.2; done; input=${input#*'"prevResult":'}; echo "${input%?}" ;;
esac"""
CHAIN = {"cniVersion": "1.0.0", "name": "own", "plugins": [
    {"type": "ptp", "mtu": 1300, "capabilities": {"ipRanges": True},
     "ipam": {"type": "host-local", "routes": [{"dst": "0.0.0.0/0"}, {"dst": "::/0"}]}},
    {"type": "witness"}, {"type": "bandwidth", "capabilities": {"bandwidth": True}}]}


def configure(h: Testbed, chain: Object) -> None:
    h.shell("installer", f"cd /cni/net.d; echo '{json.dumps(chain)}' >new; mv new 10-own.conflist")


def calls(h: Testbed, verb: str) -> str:
    return h.shell("installer", f"grep ^{verb} /cni/state/calls")


def not_ready(h: Testbed, why: str) -> None:
    says(lambda: h.conditions("node", "node2"), why)


def reboot(h: Testbed) -> None:
    h.api().delete("pod", "b")
    h.kill("node2")
    data = "/state" if h.appliance else h.host("node2").data
    agent, sockets = f"{data}/cni/agent", f"{data}/kubelet/pod-resources"
    paths = [{"path": agent + "/out", "writable": True}, {"path": agent}, {"path": sockets}, {"path": agent + "/absent"}]
    merge(h.settings["node2"], {"network": {"cni": True, "encrypt": h.appliance, "cni_host_paths": paths}})
    witness = WITNESS.replace("$DATA", data).replace("$AGENT", agent).replace("$SOCKETS", sockets)
    h.write_config("node2", h.join_text("node2"))
    h.start("node2", wait=False)
    h.run(pod("installer", "node2", INSTALL, {"env": [{"name": "WITNESS", "value": witness}], "ports": [],
                                              "volumeMounts": [{"name": "cni", "mountPath": "/cni"}]},
              hostNetwork=True, volumes=[{"name": "cni", "hostPath": {"path": f"{data}/cni", "type": "DirectoryOrCreate"}}]))
    not_ready(h, "no CNI configuration in")
    retry(lambda: h.shell("installer", "test -x /cni/bin/witness"))


def status_and_gc(h: Testbed) -> None:
    configure(h, {"cniVersion": "1.0.0", "cniVersions": ["1.1.0", "9.0.0"], "name": "own", "type": "witness"})
    not_ready(h, "STATUS of the plugin witness: the witness sleeps (code 50)")
    becomes(lambda: h.shell("installer", "cat /cni/state/allowed"), "touch /tmp/x")
    lost = {"cniVersion": "1.1.0", "name": "lost", "type": "witness"}
    h.shell("installer", f"cd /cni/state; mkdir -p attachments; echo '{json.dumps(lost)}' >attachments/gone; touch ready")
    uid = h.get("pod", "installer")["metadata"]["uid"]
    says(lambda: calls(h, "GC"), f'{{"containerID":"{uid}","ifname":"eth0"}}')
    expect('"name":"lost"' in calls(h, "DEL"), "an attachment without a pod is left")


def host_paths(h: Testbed) -> None:
    h.shell("installer", "mkdir -p /cni/agent/out; echo outer >/cni/agent/name; echo inner >/cni/agent/out/name")
    h.kill_role("node2", "runtime")  # for a STATUS at once
    becomes(lambda: [word.split("/cni/")[-1] for word in h.shell("installer", "cat /cni/state/seen").split()],
            ["outer", "inner", "kubelet.sock", "agent/out"])
    expect(h.shell("installer", "cd /cni/agent; find . -name new") == "./out/new", "the plugin's file is not on the host")


def bridge_netfilter(h: Testbed) -> None:
    """The sysctls are hidden, as without the module, and a script plays modprobe."""
    sysctls, script = "/proc/sys/net/bridge", h.dir + "/modprobe"
    if h.appliance:
        becomes(lambda: h.on("node2", f"cat {sysctls}/bridge-nf-call-iptables"), "1")
        return
    if not os.path.exists("/sbin/modprobe") or not os.path.exists(sysctls):
        raise hosts.Unsupported("this host has no modprobe, or has not loaded br_netfilter")

    def on_host(command: str) -> None:
        subprocess.run(["nsenter", "-m", "-p", "-n", "-t", str(h.first_process("node2")), "sh", "-ec", command], check=True)
    on_host(f"echo 0 >{sysctls}/bridge-nf-call-iptables; mount -t tmpfs none {sysctls}; printf '#!/bin/sh\\nexit 1' >{script};"
            f"chmod +x {script}; mount --bind {script} /sbin/modprobe")
    h.kill_role("node2", "runtime")
    says(lambda: events(h, "node2", type="Warning"), "run `modprobe br_netfilter`")
    on_host(f"""printf '#!/bin/sh\\n[ "$*" = "-b br_netfilter" ] && /bin/umount {sysctls}' >{script}""")
    h.kill_role("node2", "runtime")
    becomes(lambda: h.on("node2", f"cat {sysctls}/bridge-nf-call-iptables"), "1")
    on_host("umount -l /sbin/modprobe")


def add(h: Testbed) -> None:
    configure(h, CHAIN)
    h.run(pod("b", "node2", annotations={"kubernetes.io/ingress-bandwidth": "100M"}))
    expect("K8S_POD_NAME=b;" in calls(h, "ADD") and h.ips["b6"] in calls(h, "ADD"), calls(h, "ADD"))
    expect("mtu 1300 qdisc tbf" in h.shell("installer", "ip link"), "no link of ptp with a bucket of bandwidth")


def encrypt(h: Testbed) -> None:
    if not h.appliance:
        raise hosts.Unsupported("a host's kernel need not have WireGuard")
    not_ready(h, "node node1: it offers no WireGuard")
    h.shell("a", f"ping -c 1 -W 1 {h.ips['b']} || true")
    expect(h.shell("b", "grep ^Icmp: /proc/net/snmp | cut -d' ' -f10") == "InEchos\n0", "it came in the clear")
    expect("not permitted" in h.shell("installer", f"ping -c 1 -W 1 {h.ips['a']} 2>&1 || true"), "it left in the clear")
    links.choose(h, "wireguard", "node1", "node3")
    links.meet(h, "a", "b")
    # projectcalico/calico#5125 and #8039: a node that has lost its key, or the tunnel's address, stays cut off.
    before = links.keys(h)
    becomes(lambda: h.on("node2", "ip link del keelson-wg"), "")
    becomes(lambda: len(links.keys(h) - before), 1)
    links.meet(h, "a", "b")
    h.on("node2", "ip -4 addr flush dev keelson-wg")
    says(lambda: h.on("node2", "ip addr show keelson-wg"), " inet ")


def served(h: Testbed) -> None:
    links.meet(h, "b", "a", "c")
    h.apply(service("own", "b"), {"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": {"name": "own"},
                                  "spec": {"podSelector": {"matchLabels": {"app": "b"}}, "ingress": [{"ports": [{"port": 8080}]}]}})
    address = h.get("service", "own")["spec"]["clusterIP"]
    becomes(lambda: h.ask("a", "b", 8081), "")
    becomes(lambda: h.ask("a", address), f"b {h.ips['a']}")
    says(lambda: h.shell("b", "nslookup -type=a own.default.svc.cluster.local. || true"), address)


def deaths(h: Testbed) -> None:
    h.shell("installer", "touch /cni/state/hold")
    h.apply(pod("brief", "node2"))
    for adds, role in ((1, "runtime"), (2, "node")):
        becomes(lambda: calls(h, "ADD").count("K8S_POD_NAME=brief;"), adds)
        h.kill_role("node2", role)
    becomes(lambda: h.shell("installer", "rm -f /cni/state/hold"), "")
    h.run(pod("brief", "node2"))
    becomes(lambda: h.ask("a", "brief"), f"brief {h.ips['a']}")
    becomes(lambda: set(h.shell("installer", "cd /cni/state/networks/own; ls 10.*").split()), {h.ips["b"], h.ips["brief"]})


def check_and_delete(h: Testbed) -> None:
    configure(h, {**CHAIN, "name": "another", "plugins": [{"type": "host-local"}]})
    h.shell("installer", f"rm /cni/state/networks/own/{h.ips['b']} /cni/state/networks/own/{h.ips['b6']}")
    h.kill_role("node2", "runtime")
    says(lambda: h.log("node2", 200), "pod default/b: CHECK of the plugin ptp")
    says(lambda: calls(h, "CHECK"), "K8S_POD_NAME=brief;")
    h.api().delete("pod", "brief")
    own = [a["address"] for a in h.get("node", "node2")["status"]["addresses"] if a["type"] == "InternalIP"]
    expect(len(own) == 2, f"a gateway of pods counts as the machine's address: {own}")
    becomes(lambda: h.ips["brief"] in h.shell("installer", "ls /cni/state/networks/own").split(), False)
    h.apply(pod("failing", "node2"))
    says(lambda: events(h, "failing"), "ADD of the plugin host-local: ")
    says(lambda: events(h, "failing"), "/absent of network.cni_host_paths does not exist")
    configure(h, CHAIN)
    says(lambda: events(h, "b", reason="FailedNetworkCheck"), "CHECK of the plugin ptp")


STEPS = [
    ("a node with network.cni waits for its plug-ins, which a pod installs", reboot),
    ("they are confined, their STATUS decides, and GC follows", status_and_gc),
    ("they see the paths of network.cni_host_paths, read-only unless it says otherwise", host_paths),
    ("br_netfilter is loaded, or its absence is reported", bridge_netfilter),
    ("a chain of Debian's plug-ins gives a pod both families", add),
    ("network.encrypt lets nothing pass in the clear, and outlasts a lost key", encrypt),
    ("routes, Services, DNS and policies work for that pod", served),
    ("a pod becomes whole, with no address lost, when runtime and node die during its ADD", deaths),
    ("CHECK and DEL have the chain of the ADD, and a failure is told", check_and_delete),
]
