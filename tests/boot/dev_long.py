#!/usr/bin/env python3
"""`keelson dev` on what people run (debian_guest.py): with systemd, cgroup controllers and pasta's AppArmor profile. The
shell's own cgroup belongs to root, as that of an SSH session does."""

import os
import re
import shlex
import shutil
import sys
import tempfile

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
import dev_host  # noqa: E402
import incidents  # noqa: E402
import pods  # noqa: E402
import steps  # noqa: E402
from control import KEELSON  # noqa: E402
from debian_guest import DebianGuest, command  # noqa: E402
from pods import same  # noqa: E402
from waiting import until  # noqa: E402

UID = 1234
UP = "keelson dev up --timeout 200s --publish 6443,8080:80"
LIMITS = {"resources": {"limits": {"memory": "32Mi", "cpu": "500m"}, "requests": {"cpu": "10m"}}}
FILES = {  # a user manager and its bus, without PAM and logind
    "etc/systemd/system/user@.service.d/test.conf": "[Service]\nPAMName=\nEnvironment=XDG_RUNTIME_DIR=/run/user/%i\n",
    "etc/systemd/system/user-runtime-dir@.service": "[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=install -d -m 700 -o %i /run/user/%i\n",
    "etc/systemd/user/default.target": "[Unit]\nRequires=dbus.socket\n",
    "etc/systemd/user/dbus.socket": "[Socket]\nListenStream=%t/bus\n",
    "etc/systemd/user/dbus.service": "[Unit]\nRequires=dbus.socket\n[Service]\n"
                                     "ExecStart=dbus-daemon --session --address=systemd: --nofork --nopidfile --systemd-activation\n",
    "etc/subuid": "tester:100000:65536\n",
    "etc/subgid": "tester:100000:65536\n",
    "srv/index.html": "outside\n",
}


def user(g: DebianGuest, script: str) -> str:
    return g.sh(f"HOME=/home/tester setpriv --reuid={UID} --regid={UID} --clear-groups sh -ec {shlex.quote(script)}")


def connect(g: DebianGuest, home: str) -> None:
    config = g.sh(f"cat {home}/.kube/config")
    (g.dir / "kubeconfig").write_text(re.sub(r"https://[^\s\"]+", f"https://127.0.0.1:{g.api_port}", config))
    g.sh(f"HOME={home} keelson image load /srv/busybox.tar")
    g.api.apply(pods.pod("web", "echo served >/tmp/index.html; httpd -f -h /tmp", nodeName=None,
                         container={**LIMITS, "ports": [{"containerPort": 80, "hostPort": 80}]}))
    pods.wait_ready(g.api, "web")
    until(lambda: g.sh("busybox wget -qO- 127.0.0.1:8080"), lambda said: said == "served\n")
    same(pods.inside(g.api, "web", "cat /sys/fs/cgroup/memory.max /sys/fs/cgroup/cpu.max; wget -qO- 10.0.2.15:81"),
         "33554432\n50000 100000\noutside\n")


def wait_gone(g: DebianGuest) -> None:
    look = ("find /sys/fs/cgroup -name 'keelson-dev-*'; systemctl list-units -a --no-legend 'keelson-dev-*'; "
            f"XDG_RUNTIME_DIR=/run/user/{UID} setpriv --reuid={UID} systemctl --user list-units -a --no-legend 'keelson-dev-*'")
    until(lambda: g.sh(look), lambda left: not left)


def debian_boots(g: DebianGuest) -> None:
    shutil.copy(KEELSON, g.root / "usr/bin/keelson")
    for path, text in FILES.items():
        g.write(path, text)
    (g.root / "srv/busybox.tar").write_bytes(dev_host.archive("busybox"))
    command("chroot", g.root, "systemd-sysusers", "--inline", f"u tester {UID}")
    command("install", "-d", "-o", UID, "-g", UID, g.root / "home/tester")
    g.boot()
    g.sh("apparmor_parser -K -r /etc/apparmor.d/usr.bin.pas*; busybox httpd -p 10.0.2.15:81 -h /srv")


def missing_prerequisites_are_named(g: DebianGuest) -> None:
    said = user(g, "! keelson dev up")
    assert len(said.splitlines()) == 2 and "/dev/net/tun" in said and "enable-linger tester" in said, said
    g.sh(f"modprobe tun; chmod 666 /dev/net/tun; systemctl start user@{UID}")


def a_user_gets_a_scope_with_limits(g: DebianGuest) -> None:
    user(g, UP)
    connect(g, "/home/tester")
    pasta = g.sh("cd $(dirname $(grep -l '^pas[st][ta]' /proc/[0-9]*/comm)); cat attr/current cgroup")
    assert "(enforce)" in pasta and f"user@{UID}.service/" in pasta and "/keelson-dev-default-" in pasta, pasta
    g.api.apply(pods.pod("greedy", "dd if=/dev/zero of=/dev/null bs=64M count=1", container=LIMITS, nodeName=None, restartPolicy="Never"))
    pods.wait_status(g.api, "greedy", "OOMKilled")


def systemd_removes_the_scope_of_a_killed_cluster(g: DebianGuest) -> None:
    g.sh("echo 1 >$(find /sys/fs/cgroup -path '*/keelson-dev-*/launcher/cgroup.kill')")
    wait_gone(g)
    assert " stopped " in user(g, "keelson dev list")
    user(g, "keelson dev up --timeout 200s")
    until(lambda: g.sh("busybox wget -qO- 127.0.0.1:8080"), lambda said: said == "served\n")
    incidents.scan(g.sh("cat /home/tester/.local/share/keelson-dev/*/*.log"), "the cluster's logs")
    same(user(g, "keelson dev down 2>/dev/null; ls ~/.local/share/keelson-dev"), "")
    wait_gone(g)


def root_gets_a_scope_with_limits(g: DebianGuest) -> None:
    g.sh(UP)
    connect(g, "/root")
    g.sh("keelson dev down; test ! -e /var/lib/kubelet; ! grep keelson /sys/kernel/security/apparmor/profiles")
    wait_gone(g)


def main() -> int:
    command(f"{dev_host.cluster.TOP}/tests/lib/images/make", dev_host.IMAGES)
    with tempfile.TemporaryDirectory() as directory:
        g = DebianGuest(directory, "passt", "uidmap")
        try:
            for step in (debian_boots, missing_prerequisites_are_named, a_user_gets_a_scope_with_limits,
                         systemd_removes_the_scope_of_a_killed_cluster, root_gets_a_scope_with_limits):
                if steps.run([step], g):
                    logs = g.sh("tail -n 30 /home/tester/.local/share/keelson-dev/*/*.log /root/.local/share/keelson-dev/*/*.log "
                                "|| true; journalctl -n 40")
                    print("".join(f"# {line}\n" for line in logs.splitlines()))
                    return 1
        finally:
            g.stop()
    return 0


if __name__ == "__main__":
    sys.exit(main())
