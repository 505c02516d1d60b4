#!/usr/bin/env python3
"""On what people run (debian_guest.py): limits through podman, containerd and the command line, and a node
in host mode beside engines that do not notice it."""

import json
import os
import re
import sys
import tempfile
import time

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [os.path.join(HERE, "..", "lib"), os.path.join(HERE, "..", "oci")]
import beds  # noqa: E402
import bundles  # noqa: E402
import cluster  # noqa: E402
import first_app  # noqa: E402
import pods  # noqa: E402
import steps  # noqa: E402
from bundles import KEELSON, has, same  # noqa: E402
from debian_guest import DebianGuest, command  # noqa: E402
from nfs_server import NfsServer  # noqa: E402

OURS = "/opt/runc"
PROFILE = "profile no-tmp flags=(attach_disconnected) {\n file,\n capability,\n network,\n signal,\n deny /tmp/** w,\n}\n"
ENGINE = ("cd /sys/fs/cgroup/default/theirs; cat cgroup.procs cgroup.controllers memory.max; systemctl show -P MainPID containerd;"
          "ls -lR /etc/containerd /run/containerd/runc; grep containerd /proc/mounts || true")


def words(g: DebianGuest, script: str) -> str:
    return " ".join(g.sh(script).split())


def group_of(pid: str) -> str:
    return f"cd /sys/fs/cgroup$(cut -d: -f3 /proc/{pid}/cgroup);"


def kubectl(g: DebianGuest, *arguments: str) -> str:
    return command("kubectl", "--kubeconfig", g.dir / "kubeconfig", "--cache-dir", g.dir / "cache", *arguments)


def debian_boots_with_systemd_and_cgroup_v2(g: DebianGuest) -> None:
    command(f"{cluster.TOP}/image/package/install", KEELSON, os.environ.get("KEELSON_DEPS", f"{cluster.TOP}/build/deps"), g.root, "/usr", "/etc")
    g.write("etc/containerd/config.toml", 'version = 2\ndisabled_plugins = ["io.containerd.grpc.v1.cri"]\n')
    g.write("opt/no-tmp", PROFILE)
    g.write("var/lib/keelson/apparmor/from-file", PROFILE.replace("no-tmp", "from-file"))
    os.symlink("/usr/bin/keelson", f"{g.root}{OURS}")
    bundles.make_root(g.root / "opt/rootfs")
    command(KEELSON, "oci", "spec", "-b", g.root / "opt")
    config = json.loads((g.root / "opt/config.json").read_text())
    bundles.merge(config, {"process": {"terminal": False, "args": ("sleep", "1000")}, "linux": {"resources": {
        "memory": {"limit": 32 << 20, "swap": 48 << 20, "reservation": 8 << 20}, "cpu": {"shares": 512, "quota": 90000, "period": 100000, "cpus": "0"},
        "pids": {"limit": 1}, "blockIO": {"weight": 1000, "throttleReadIOPSDevice": [{"major": 259, "minor": 0, "rate": 9000}]},
        "hugepageLimits": [{"pageSize": "2MB", "limit": 2 << 20}], "unified": {"memory.high": str(1 << 30)}}}})
    g.write("opt/config.json", json.dumps(config))
    g.boot()
    print("#", words(g, "uname -r; apparmor_parser -K -r /opt/no-tmp"))
    same(words(g, "cat /proc/1/comm; stat -fc %T /sys/fs/cgroup"), "systemd cgroup2fs")


def limits_are_set_changed_and_felt(g: DebianGuest) -> None:
    show = "cd /sys/fs/cgroup/keelson-oci/c; cat memory.max memory.swap.max cpu.weight cpu.max pids.max"
    same(words(g, f"{OURS} run -d -b /opt c; {show} memory.low memory.high cpuset.cpus io.weight io.max hugetlb.2MB.max"),
         "33554432 16777216 20 90000 100000 1 8388608 1073741824 0 default 10000 259:0 rbps=max wbps=max riops=9000 wiops=max 2097152")
    has(g.sh(f"! {OURS} exec c true"), "Resource temporarily unavailable")
    same(words(g, f"{OURS} update --memory 16m --memory-swap 16m --cpu-share 2048 --cpu-period 90000 --pids-limit -1 c; {show}"),
         "16777216 0 79 90000 90000 max")
    has(g.sh("""echo '{"memory": {"limit": 4096, "checkBeforeUpdate": true}}' |""" f"{OURS} update -r - c || true"), "rejecting memory limit")
    same(words(g, f"{OURS} events --interval 500ms c >/run/events & until [ -s /run/events ]; do sleep 0.1; done;"
                  f"{OURS} exec c dd if=/dev/zero of=/dev/null bs=64M count=1 || echo $?; {OURS} kill c 9; wait; {OURS} delete c"), "137")
    events = [json.loads(line) for line in g.sh("head -n 1 /run/events; grep -v stats /run/events").splitlines()]
    same((events[0]["data"]["memory"]["usage"]["limit"], events[0]["data"]["pids"], events[1]), (16 << 20, {"current": 1}, {"type": "oom", "id": "c"}))


def podman_limits_containers_in_scopes_of_systemd(g: DebianGuest) -> None:
    podman = f"podman --runtime {OURS}"
    g.sh(f"{podman} run -d --name c --pidfile /run/c.pid --network none --security-opt apparmor=no-tmp --memory 64m --cpus 0.9 --pids-limit 50 "
         "--rootfs /opt/rootfs sleep 1000")
    show = group_of("$(cat /run/c.pid)") + "cat memory.max cpu.max pids.max"
    has(words(g, f"{show}; pwd"), "67108864 90000 100000 50 /sys/fs/cgroup/machine.slice/libpod-")
    same(words(g, f"{podman} update --memory 32m c >/dev/null; systemctl daemon-reload; {show}").split()[:2], ["33554432", "90000"])
    has(g.sh(f"{podman} exec c sh -c 'cat /proc/1/attr/current; ! touch /tmp/x'"), "no-tmp (enforce)", "Permission denied")
    g.sh(f"{podman} rm -f -t 0 c")
    g.sh(f"for i in 1 2; do {OURS} --systemd-cgroup run -d -b /opt again; {OURS} delete -f again; done")
    pods.until(lambda: g.sh(f"{OURS} list -q; systemctl list-units -a --no-legend 'libpod-*' 'keelson-*'"), lambda left: not left)


def containerd_limits_containers(g: DebianGuest) -> None:
    same(words(g, f"systemctl start containerd; ctr run -d --null-io --env PATH=/bin --runc-binary {OURS} --memory-limit 33554432 --cpus 0.9 --rootfs /opt/rootfs c sleep 1000;"
                  f"{OURS} --root /run/containerd/runc/default list -q; cd /sys/fs/cgroup/default/c; cat memory.max cpu.max"), "c 33554432 90000 100000")
    has(words(g, "ctr task metrics c"), "memory.usage_limit 33554432")
    g.sh("ctr task rm -f c; test ! -e /sys/fs/cgroup/default/c")


def a_node_runs_beside_containerd_and_its_runc(g: DebianGuest) -> None:
    g.sh(f"ctr run -d --null-io --env PATH=/bin --memory-limit 33554432 --rootfs /opt/rootfs theirs sleep 1000; ({ENGINE}) >/run/engine; systemctl start keelson")
    config = cluster.retry(lambda: g.sh("cat /var/lib/keelson/admin.kubeconfig"), pause=1)
    (g.dir / "kubeconfig").write_text(re.sub(r"https://[^\s\"]+", f"https://127.0.0.1:{g.api_port}", config))
    g.api.wait_condition("node", "debian")
    beds.load_images(KEELSON, str(g.dir / "kubeconfig"))
    limits = {"resources": {"limits": {"memory": "32Mi", "cpu": "500m"}, "requests": {"cpu": "10m"}}}
    g.api.apply(
        pods.pod("web", "echo served >/tmp/index.html; httpd -f -h /tmp", container=limits, nodeName=None,
                 securityContext={"appArmorProfile": {"type": "RuntimeDefault"}}),
        pods.pod("greedy", "dd if=/dev/zero of=/dev/null bs=64M count=1", container=limits, nodeName=None, restartPolicy="Never"),
        pods.pod("armored", nodeName=None, securityContext={"appArmorProfile": {"type": "Localhost", "localhostProfile": "from-file"}}),
        pods.pod("own", "grep 65536 /proc/1/uid_map", nodeName=None, hostUsers=False, restartPolicy="Never"),
        {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "web"}, "spec": {"selector": {"app": "web"}, "ports": [{"port": 80}]}})
    pods.wait_ready(g.api, "web", "armored")
    pods.until(lambda: pods.inside(g.api, "armored", "timeout 20 wget -qO- web"), lambda said: said == "served\n")
    pods.wait_status(g.api, "greedy", "OOMKilled")


def pods_get_apparmor_profiles_and_users_where_the_kernel_can(g: DebianGuest) -> None:
    # Shows PodSecurityContext: appArmorProfile
    has(kubectl(g, "exec", "armored", "--", "sh", "-c", "cat /proc/1/attr/current; ! touch /tmp/x 2>&1"), "from-file (enforce)", "Permission denied")
    has(kubectl(g, "exec", "web", "--", "cat", "/proc/1/attr/current"), "keelson-default (enforce)")
    outcome = "tmpfs has them from Linux 6.3" if g.sh("uname -r").startswith("6.1.") else "Succeeded"
    pods.wait_status(g.api, "own", outcome)


def the_default_profile_names_its_abi_only_if_the_parser_has_it(g: DebianGuest) -> None:
    def load_again(name: str, script: str) -> None:
        g.sh(f"{script}; printf keelson-default >/sys/kernel/security/apparmor/.remove")
        g.api.apply(pods.pod(name, "grep keelson-default /proc/1/attr/current", nodeName=None, restartPolicy="Never",
                             securityContext={"appArmorProfile": {"type": "RuntimeDefault"}}))
        pods.wait_status(g.api, name, "Succeeded")
    abi = "/etc/apparmor.d/abi/3.0"
    load_again("abi", f"busybox touch -t 200001010000 {abi}")
    accessed, modified = map(int, g.sh(f"stat -c '%X %Y' {abi}").split())
    assert accessed > modified, f"the parser has not read {abi}"
    load_again("no-abi", f"rm {abi}")


def pods_keep_their_limits_when_systemd_reloads_and_restarts_the_node(g: DebianGuest) -> None:
    look = "cd /sys/fs/cgroup; cat memory.max cpu.max; cut -d' ' -f22 /proc/1/stat"
    before = pods.inside(g.api, "web", look)
    has(before, "33554432\n50000 100000\n")
    g.sh("systemctl daemon-reload; systemctl restart keelson")
    same(cluster.retry(lambda: pods.inside(g.api, "web", look), pause=1), before)


def nfs_needs_nothing_installed_and_locks_on_the_server_with_statd(g: DebianGuest) -> None:
    def options(name: str, *paths: str) -> str:
        (g.dir / "objects").write_text(json.dumps(pods.pod(
            name, "grep nas.test /proc/mounts", nodeName=None, restartPolicy="Never",
            volumes=[{"name": path, "nfs": {"server": "nas.test", "path": f"/{path}"}} for path in paths],
            container={"volumeMounts": [{"name": path, "mountPath": f"/{path}"} for path in paths]})))
        kubectl(g, "create", "--validate=false", "-f", str(g.dir / "objects"))
        kubectl(g, "wait", "--for=jsonpath={.status.phase}=Succeeded", "--timeout=120s", f"pod/{name}")
        pods.until(lambda: g.sh("grep nas.test /proc/mounts || true"), lambda left: not left)
        return kubectl(g, "logs", name)
    server = NfsServer(os.path.join(cluster.BUILD, "test-debian-nfs"))
    try:
        server.start()
        g.sh(f"echo {cluster.HOST} nas.test >>/etc/hosts")
        has(options("nfs", "data", "old"), "/data nfs4 rw,relatime,vers=4.1,", "/old nfs rw,relatime,vers=3,", ",nolock,")
        g.sh("mkdir -p /run/rpcbind /var/lib/nfs/sm /var/lib/nfs/sm.bak; /opt/rpcbind; /opt/rpc.statd --no-notify")
        has(options("statd", "old"), "vers=3,", "local_lock=none")
    finally:
        server.stop()


def with_ipvs_pods_reach_the_api_and_other_machines_do_not(g: DebianGuest) -> None:
    g.sh("echo 'services: {mode: ipvs}' >>/etc/keelson/keelson.yaml; systemctl restart keelson")
    cluster.retry(lambda: g.sh("grep 0A600001:01BB /proc/net/ip_vs"), pause=1)  # 10.96.0.1:443
    first_app.load_image(g.api.kubeconfig)
    for name in "ordinary", "on-host":
        g.api.create(pods.thing("Pod", name, spec=first_app.pod_spec(hostNetwork=name == "on-host")))
        first_app.call_api(g.api, name, "10.96.0.1")
    g.sh("""unshare -n busybox sh -ec 'ip link add wire type veth; ip link set wire netns 1
        nsenter -t 1 -n busybox ifconfig wire 192.0.2.1 up; ifconfig veth0 192.0.2.2 up; ip route add default via 192.0.2.1
        nc -w 60 10.0.2.15 10250 -e true
        if nc -w 3 10.96.0.1 443 -e true || nc -w 3 10.0.2.15 6443 -e true; then echo another machine reaches the API; exit 1; fi'""")


def the_nodes_log_comes_from_the_systemd_journal(g: DebianGuest) -> None:
    logs = "/api/v1/nodes/debian/proxy/logs/"
    g.sh("echo 'info node: not of the service' | systemd-cat -t keelson")
    text = kubectl(g, "get", "--raw", f"{logs}?query=all&sinceTime=2000-01-01T00:00:00Z")
    has(text, "Z kernel: Linux version", "Z info control: ")
    assert "not of the service" not in text, text


def the_engine_has_not_noticed(g: DebianGuest) -> None:
    kubectl(g, "delete", "pods", "--all", "--grace-period=1", "--timeout=120s")
    same(g.sh(f"systemctl stop keelson; ({ENGINE}) | diff - /run/engine; ctr task exec --exec-id e theirs echo here"), "here\n")


def main() -> int:
    if os.geteuid() != 0:
        print("ok not run: making a root directory needs root # SKIP")
        return 0
    os.environ["PATH"] += ":/usr/sbin"
    failed = 0
    with tempfile.TemporaryDirectory() as directory:
        g = DebianGuest(directory)
        try:
            for step in (debian_boots_with_systemd_and_cgroup_v2, limits_are_set_changed_and_felt, podman_limits_containers_in_scopes_of_systemd,
                         containerd_limits_containers, a_node_runs_beside_containerd_and_its_runc,
                         pods_get_apparmor_profiles_and_users_where_the_kernel_can,
                         the_default_profile_names_its_abi_only_if_the_parser_has_it,
                         pods_keep_their_limits_when_systemd_reloads_and_restarts_the_node,
                         nfs_needs_nothing_installed_and_locks_on_the_server_with_statd,
                         with_ipvs_pods_reach_the_api_and_other_machines_do_not,
                         the_nodes_log_comes_from_the_systemd_journal, the_engine_has_not_noticed):
                began = time.time()
                failed |= steps.run([step], g)
                print(f"# {time.time() - began:.1f} s")
                if failed and step in (debian_boots_with_systemd_and_cgroup_v2, a_node_runs_beside_containerd_and_its_runc):
                    break
            if failed:
                print(re.sub("(?m)^", "# ", (g.dir / "console").read_text()[-2000:]), flush=True)
                print(re.sub("(?m)^", "# ", g.sh("journalctl -n 40 -o cat")))
        finally:
            g.stop()
    return failed


if __name__ == "__main__":
    sys.exit(main())
