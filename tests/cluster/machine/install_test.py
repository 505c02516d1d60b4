#!/usr/bin/env python3
# timeout: 600
# binary: shipped
"""Installed on an ordinary Linux, without the checkout: from the package, and from a clone by `make install`. Its
systemd starts the service, the node becomes Ready, and runs a first app. Needs root."""

import os
import shutil
import subprocess
import sys
import tempfile

TOP = os.path.abspath(os.path.join(os.path.dirname(__file__), "..", "..", ".."))
sys.path.insert(0, os.path.join(TOP, "tests", "lib"))
import beds  # noqa: E402
import cluster  # noqa: E402
import first_app  # noqa: E402
import fresh_root  # noqa: E402
import host_node  # noqa: E402
import incidents  # noqa: E402
import steps  # noqa: E402
from api_client import Api  # noqa: E402
from booted_root import BootedRoot  # noqa: E402
from control import expect  # noqa: E402
from waiting import DEADLINE, retry  # noqa: E402

BUILD = os.path.abspath(cluster.BUILD)
DEPS = os.path.abspath(os.environ.get("DEPS", os.environ.get("KEELSON_DEPS", os.path.join(TOP, "build", "deps"))))


def command(*words, **options):
    p = subprocess.run(words, capture_output=True, text=True, stdin=subprocess.DEVNULL, timeout=300, **options)
    expect(p.returncode == 0, f"{words}: {p.stdout[-700:]}{p.stderr[-700:]}")
    return p.stdout


def kubectl(root, *words):
    return command("kubectl", "--kubeconfig", root.kubeconfig, *words)


def shutdown_ends_the_pod(root):
    """The API stops right after the pod's last status, so only a watch sees that."""
    status = r'-o=jsonpath={.status.phase} {.status.message}{"\n"}'
    with subprocess.Popen(["timeout", str(DEADLINE), "kubectl", "--kubeconfig", root.kubeconfig, "get", "pod/stays", "--watch", status],
                          stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True) as watch:
        seen = watch.stdout.readline()
        root.run("systemctl", "poweroff", "--no-block", check=False)
        seen += watch.stdout.read()
    expect("Failed Pod was terminated in response to imminent node shutdown" in seen, f"the shutdown does not end the pod: {seen}")


def runs_its_main_job(root, *restart):
    """Enabled before the machine starts, as an administrator does, it comes up with it; pods stay when it is restarted
    by these words."""
    root.kubeconfig = os.path.join(root.root, "var/lib/keelson/admin.kubeconfig")
    command("chroot", root.root, "systemctl", "enable", "keelson")
    try:
        root.boot()
        beds.wait_kubelets(Api(root.kubeconfig))
        kubectl(root, "wait", "--for=condition=Ready", "node", "--all", "--timeout=120s")
        first_app.check("docs/install/linux-host.md", root.kubeconfig, host_node.LINK)
        beds.load_images(os.path.join(BUILD, "keelson"), root.kubeconfig)
        kubectl(root, "run", "stays", "--image=busybox", "--image-pull-policy=Never", "--", "sleep", "1000")
        kubectl(root, "wait", "--for=condition=Ready", "pod/stays", "--timeout=120s")
        container = "-o=jsonpath={.status.containerStatuses[0].containerID} {.status.containerStatuses[0].restartCount}"
        before = kubectl(root, "get", "pod/stays", container)
        process = root.run("systemctl", "show", "-P", "MainPID", "keelson")
        with open(os.path.join(root.root, "etc/keelson/keelson.yaml"), "a") as config:
            config.write("pods: {shutdown: [{priority: 0, seconds: 60}]}\n")
        root.run(*restart)
        expect(root.run("systemctl", "show", "-P", "MainPID", "keelson") != process, f"{restart} restarted nothing")
        expect(retry(lambda: kubectl(root, "exec", "stays", "--", "echo", "here")) == "here\n", "no answer")
        expect(before.endswith(" 0") and kubectl(root, "get", "pod/stays", container) == before, "the pod was started again")
        journal = root.run("journalctl", "-u", "keelson", "-o", "cat")
        expect("the runtime is up" in journal, f"the journal lacks the node's log: {journal}")
        incidents.scan(journal, "the journal")
        shutdown_ends_the_pod(root)
    finally:
        root.stop()


def the_package_installs_and_runs(tmp):
    deb, root = os.path.join(tmp, "keelson.deb"), os.path.join(tmp, "debian")
    version = command(os.path.join(BUILD, "keelson"), "version").split()[1]
    command(os.path.join(TOP, "image", "mkdeb"), os.path.join(BUILD, "keelson"), DEPS, version, deb,
            env={**os.environ, "DEBEMAIL": "keelson@example.net", "DPKG_DEB_COMPRESSOR_LEVEL": "0"})
    complaints = subprocess.run(["lintian", "--allow-root", "--fail-on", "error,warning", deb], capture_output=True, text=True)
    expect(complaints.returncode == 0, complaints.stdout + complaints.stderr)
    os.mkdir(root)
    fresh_root.make(root, "systemd", *command("dpkg-deb", "-f", deb, "Depends").replace(",", " ").split())
    shutil.copy(deb, root)
    command("chroot", root, "dpkg", "-i", "/keelson.deb")
    runs_its_main_job(BootedRoot(root), "dpkg", "-i", "/keelson.deb")  # an upgrade
    expect(command("chroot", root, "kubectl-keelson", "version").split()[1] == version, "no kubectl plugin")
    command("chroot", root, "dpkg", "--purge", "keelson")
    expect(os.path.exists(os.path.join(root, "var/lib/keelson/admin.kubeconfig")), "the cluster's data went with the package")
    expect(not os.path.exists(os.path.join(root, "usr/bin/keelson")), "the program is still there")


def a_clone_installs_and_runs(tmp):
    clone, build, root = (os.path.join(tmp, name) for name in ("clone", "build", "local"))
    command("git", "clone", "-q", "--depth=1", "file://" + TOP, clone)
    # What this build has compiled is taken over, older sources than objects: a whole build is what made them.
    os.mkdir(build)
    command("sh", "-c", f'cd "$1" && cp -a --parents obj/core obj/drivers obj/kernel-glue obj/*.[od] gen shim shim.elf schema_gen *.a keelson keelson.debug "$2"', "sh", BUILD, build)
    command("find", clone, "-exec", "touch", "-hd", "@0", "{}", "+")
    os.mkdir(root)
    fresh_root.make(root, "systemd")
    command("make", "-C", clone, "install", f"BUILD={build}", f"DEPS={DEPS}", f"DESTDIR={root}")
    shutil.rmtree(clone)
    runs_its_main_job(BootedRoot(root), "systemctl", "restart", "keelson")


if __name__ == "__main__":
    host_node.enter_namespace()
    host_node.make_link()
    directory = tempfile.mkdtemp(prefix="keelson-install-")
    try:
        sys.exit(steps.run([the_package_installs_and_runs, a_clone_installs_and_runs], directory))
    finally:
        shutil.rmtree(directory)
