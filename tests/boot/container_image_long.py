#!/usr/bin/env python3
# guests: 1
"""The container image under Docker and Podman, on Debian with systemd and all cgroup controllers (debian_guest.py).
  container_image_long.py [docker|podman]..."""

import os
import re
import subprocess
import sys
import tempfile

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "..", "lib"))
import cluster  # noqa: E402
import pods  # noqa: E402
import steps  # noqa: E402
from control import KEELSON, expect  # noqa: E402
from debian_guest import UNPACKED, DebianGuest, command  # noqa: E402
from pods import same, until  # noqa: E402

WEB = "localhost/web:1"


def boot(g: DebianGuest) -> None:
    for path in "bin/docker", "sbin/dockerd", "sbin/docker-proxy":
        command("install", f"{UNPACKED}/docker.io/usr/{path}", g.root / "usr/bin")
    for name in "iptables", "ip6tables":
        command("ln", "-sf", "xtables-nft-multi", g.root / "usr/sbin" / name)
    command("cp", os.path.join(cluster.BUILD, "keelson-container.tar"), g.root / "opt")
    command(f"{cluster.TOP}/image/demo", "web", g.root / "opt/web.tar")
    g.write("etc/resolv.conf", "nameserver 192.0.2.53\n")
    g.boot()
    g.sh("mkdir /work; modprobe overlay")


def pod(name: str, script: str, **spec: object) -> pods.Object:
    limits = {"limits": {"memory": "32Mi", "cpu": "500m"}, "requests": {"cpu": "10m"}}
    return pods.pod(name, script, None, {"image": WEB, "resources": limits}, nodeName=None, **spec)


def a_cluster_starts(g: DebianGuest, engine: str) -> None:
    if engine == "docker":
        g.sh("systemd-run -u dockerd -p Type=notify -p Delegate=yes -p TimeoutStartSec=220 dockerd")
    g.sh(f"{engine} load -i /opt/keelson-container.tar; {engine} load -i /opt/web.tar; {engine} tag demo/web:1 {WEB}")
    image = "localhost/keelson:" + command(KEELSON, "version").split()[1]
    g.sh(f"{engine} network create named; {engine} run -d --name keelson --hostname keelson --privileged --network named --memory 700m "
         f"-p 127.0.0.1:6443:6443 -v keelson:/var/lib/keelson -v /work:/work {image}; {engine} exec keelson keelson container wait")
    (g.dir / "kubeconfig").write_text(g.sh("cat /work/keelson.kubeconfig").replace(":6443", f":{g.api_port}"))
    g.api = type(g.api)(g.dir / "kubeconfig")
    g.sh(f"{engine} save {WEB} | {engine} exec -i keelson keelson image load -")
    health = g.sh(f"{engine} exec keelson keelson health")
    expect("lacks" not in health, health)


def limits_are_enforced_within_those_of_the_container(g: DebianGuest, engine: str) -> None:
    g.api.apply(pod("limited", "sleep 10000"), pod("greedy", "dd if=/dev/zero of=/dev/null bs=64M count=1", restartPolicy="Never"))
    pods.wait_status(g.api, "greedy", "OOMKilled")
    pods.wait_ready(g.api, "limited")
    same(pods.inside(g.api, "limited", "cd /sys/fs/cgroup; cat memory.max cpu.max").split(), ["33554432", "50000", "100000"])
    same(g.sh("cat $(find /sys/fs/cgroup -name kubepods)/../memory.max").split(), [str(700 << 20)])


def pods_resolve_containers_with_the_embedded_dns(g: DebianGuest, engine: str) -> None:
    g.sh(f"docker run -d --name neighbor --network named {WEB}; grep 127.0.0.11 $(docker inspect -f '{{{{.ResolvConfPath}}}}' keelson)")
    g.api.apply(pod("node-dns", "sleep 10000", dnsPolicy="Default"))
    for name in "limited", "node-dns":
        until(lambda: pods.inside(g.api, name, "timeout 20 wget -qO- http://neighbor:8080"), lambda page: "Hello" in page)
    g.sh("docker rm -f neighbor")


def it_restarts_and_leaves_no_cgroup(g: DebianGuest, engine: str) -> None:
    g.sh(f"{engine} restart -t 1 keelson; {engine} exec keelson keelson container wait")
    until(lambda: pods.inside(g.api, "limited", "cat /sys/fs/cgroup/memory.max"), lambda limit: limit == "33554432\n")
    g.sh(f"{engine} kill keelson; {engine} rm -f keelson; {engine} network rm named")
    until(lambda: g.sh("find /sys/fs/cgroup -name kubepods"), lambda left: not left)


def try_engine(g: DebianGuest, engine: str) -> bool:
    for step in (a_cluster_starts, limits_are_enforced_within_those_of_the_container,
                 *([pods_resolve_containers_with_the_embedded_dns] if engine == "docker" else []), it_restarts_and_leaves_no_cgroup):
        if not steps.attempt(f"{engine}: {step.__name__.replace('_', ' ')}", step, g, engine):
            print(re.sub("(?m)^", "# ", g.sh(f"journalctl -n 25 -o cat; {engine} logs --tail 30 keelson || true; {engine} rm -f keelson || true")))
            return False
    return True


def main() -> int:
    if os.geteuid() != 0:
        print("ok not run: making a root directory needs root # SKIP")
        return 0
    os.environ["PATH"] += ":/usr/sbin"
    command(f"{cluster.TOP}/image/prerequisites", "engines")
    subprocess.run(["make", "-s", "-C", cluster.TOP, "container", f"BUILD={os.environ.get('BUILD', 'build')}"], check=True, stdout=sys.stderr)
    with tempfile.TemporaryDirectory() as directory:
        g = DebianGuest(directory, "iptables", "containernetworking-plugins", "libdevmapper1.02.1")
        try:
            boot(g)
            return int(not all([try_engine(g, engine) for engine in sys.argv[1:] or ("podman", "docker")]))
        finally:
            g.stop()


if __name__ == "__main__":
    sys.exit(main())
