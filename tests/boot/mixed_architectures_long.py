#!/usr/bin/env python3
# guests: 2
"""An amd64 and an arm64 control plane node boot by UEFI and form one cluster, so each write needs both. They run a
multi-platform image, and are upgraded with their own releases by the commands of docs/install/arm64.md.

    tests/boot/mixed_architectures_long.py [machine] [seccomp] [files] [registry] [app] [power]      all steps if none is named
"""

import json
import os
import shutil
import subprocess
import sys
from pathlib import Path
from typing import Any

sys.path[:0] = [str(Path(__file__).resolve().parents[1] / folder) for folder in ("lib", "docs")]
import arm64  # noqa: E402
import cluster  # noqa: E402
import first_app  # noqa: E402
import minimal_host  # noqa: E402
import pages  # noqa: E402
import releases  # noqa: E402
import steps  # noqa: E402
from pc import run  # noqa: E402

PAGE = "docs/install/arm64.md"
TOP = arm64.TOP
WORK = arm64.BUILD.parent / "test-mixed"
NODES = {"node1": "amd64", "node2": "arm64"}
NODE_S = 900
EPERM, EDOM = 1, 33
# Like a Raspberry Pi 4, the amd64 node has no AES instructions and so chooses ChaCha20.
os.environ["TCG_CPU"] += ",aes=off"
os.environ["APPEND"] = ""


def make_image() -> None:
    """web.tar and app.tar have each architecture's own programs."""
    shutil.rmtree(WORK, ignore_errors=True)
    for arch in NODES.values():
        env, root = {**os.environ, **(arm64.ENV if arch == "arm64" else {})}, WORK / arch
        run(TOP / "image/inputs/apt", "deb", "busybox-static", root, env=env)
        (root / "www").mkdir()
        (root / "www/index.html").write_text(arch)
        run("clang-19", "--target=armv7-linux-gnueabi", "-c", TOP / "tests/boot/arm32_calls.s", "-o", WORK / "arm32.o")
        run("aarch64-linux-gnu-ld", "-m", "armelf_linux_eabi", WORK / "arm32.o", "-o", root / "arm32")
        run(TOP / "image/oci/mkoci", root, "web:1", WORK / f"{arch}.tar", env=env)
    run(TOP / "image/oci/mkindex", "web:1", WORK / "web.tar", WORK / "amd64.tar", WORK / "arm64.tar")
    run(TOP / "image/oci/mkindex", first_app.IMAGE, WORK / "app.tar", first_app.make_image(WORK / "app-amd64.tar"),
        minimal_host.make_first_app(WORK / "app-arm64", "arm64", arm64.DEPS))


class Mixed:
    def __init__(self) -> None:
        self.cluster = cluster.Cluster(str(WORK / "cluster"), nodes=2, control=2, options=("--arch", ",".join(NODES.values())))
        self.releases = {arch: releases.Releases(WORK / "releases", arch) for arch in NODES.values()}
        self.cluster.config = self.releases["amd64"].config()
        self.shell = pages.Shell(str(WORK))
        self.shell.env["KUBECONFIG"] = f"{self.cluster.dir}/node1/kubeconfig"

    def kubectl(self, *words: str, text: str | None = None) -> str:
        """At the arm64 node's API server."""
        return str(self.cluster.kubectl("node2", *words, input=text, timeout=NODE_S))

    def items(self, *words: str) -> dict[str, Any]:
        return {o["metadata"]["name"]: o for o in json.loads(self.kubectl("get", *words, "-ojson"))["items"]}

    def create(self, version: str, kind: str, name: str, spec: Any) -> None:
        self.kubectl("create", "--validate=false", "-f-", text=json.dumps({"apiVersion": version, "kind": kind, "metadata": {"name": name}, "spec": spec}))

    def push(self, archive: Path, name: str) -> None:
        run("skopeo", "--insecure-policy", "copy", "--all", "--preserve-digests", "--dest-tls-verify=false", f"oci-archive:{archive}",
            f"docker://127.0.0.1:{self.cluster.registry_port}/{name}")

    def container(self, *command: str, **more: Any) -> Any:
        return {"name": "c", "image": f"{self.cluster.registry}/web:1", "command": ["/usr/bin/busybox", *command], **more}

    def output_on_arm64(self, name: str, script: str, **security: Any) -> str:
        self.create("v1", "Pod", name, {
            "nodeName": "node2", "restartPolicy": "Never",
            "volumes": [{"name": "v", "hostPath": {"path": "/var/lib/kubelet/seccomp", "type": "DirectoryOrCreate"}}],
            "containers": [self.container("sh", "-c", script, securityContext=security, volumeMounts=[{"name": "v", "mountPath": "/profiles"}])]})
        self.kubectl("wait", f"pod/{name}", "--for=jsonpath={.status.containerStatuses[0].state.terminated.reason}", "--timeout=300s")
        return self.kubectl("logs", name)

    def check_serving(self) -> None:
        pods = {p["spec"]["nodeName"]: p for p in self.items("pods", "-lapp=web", "--field-selector=status.phase=Running").values()}
        for client, server in ("node1", "node2"), ("node2", "node1"):
            page = self.kubectl("exec", pods[client]["metadata"]["name"], "--", "/usr/bin/busybox", "timeout", "20", "/usr/bin/busybox",
                                "wget", "-qO-", f"http://{pods[server]['status']['podIP']}:8080/")
            assert page == NODES[server], f"{server} serves {page}"

    def make_releases(self, version: str) -> list[Path]:
        self.shell.env["VERSION"] = version
        return [r.make(version).rename(self.shell.dir / f"keelson-{version}-{arch}.tar") for arch, r in self.releases.items()]

    def upgrade(self, index: int) -> None:
        """By that block of the guide. Two control plane nodes need a flag that the guide's cluster does not."""
        block, = (b for b in pages.commands(PAGE) if b.heading == "Upgrade a mixed cluster" and b.index == index)
        self.shell.run_block(block, f"{block.text.strip()} --allow-quorum-loss", 2 * NODE_S)
        versions = {name: m["status"]["version"] for name, m in self.items("nodemachines").items()}
        assert versions == dict.fromkeys(NODES, self.shell.env["VERSION"]), versions
        cluster.retry(self.check_serving, NODE_S // 2, pause=5)

    # ---- the steps ----
    def boot(self) -> None:
        self.cluster.start_registry()
        self.cluster.tool("up", "--timeout", str(NODE_S), *self.cluster.options, timeout=3 * NODE_S)

        def both_vote() -> None:
            roles = sorted(m["status"]["role"] for m in self.items("members").values())
            assert roles == ["Leader", "Voter"], roles
        cluster.retry(both_vote, NODE_S // 2, pause=5)

    def deploy(self) -> None:
        self.push(WORK / "web.tar", "web:1")
        selector = {"matchLabels": {"app": "web"}}
        self.create("apps/v1", "Deployment", "web", {"replicas": 2, "selector": selector, "template": {"metadata": {"labels": {"app": "web"}}, "spec": {
            "terminationGracePeriodSeconds": 1, "securityContext": {"seccompProfile": {"type": "RuntimeDefault"}},
            "affinity": {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [
                {"topologyKey": "kubernetes.io/arch", "labelSelector": selector}]}},
            "containers": [self.container("httpd", "-f", "-p", "8080", "-h", "/www")]}}})
        cluster.retry(self.check_serving, NODE_S // 2, pause=5)

    def machine(self) -> None:
        rows = [line.split() for line in self.shell.run(PAGE, "Mix architectures").splitlines()[1:]]
        assert {row[0]: row[-1] for row in rows} == NODES, rows
        assert {name: n["status"]["nodeInfo"]["architecture"] for name, n in self.items("nodes").items()} == NODES
        assert json.loads(self.kubectl("get", "--raw", "/version"))["platform"] == "linux/arm64"
        hardware = self.items("nodemachines")["node2"]["status"]["hardware"]
        assert (hardware["cpu"]["model"], hardware["firmware"]["type"]) == ("Cortex-A72", "UEFI"), hardware

    def seccomp(self) -> None:
        profile = json.dumps({"defaultAction": "SCMP_ACT_ALLOW", "architectures": ["SCMP_ARCH_X86_64", "SCMP_ARCH_ARM"],
                              "syscalls": [{"names": ["open", "unshare"], "action": "SCMP_ACT_ERRNO", "errnoRet": EDOM}]})
        script = "/arm32; echo $?; unshare true 2>&1 && echo allowed"
        output = self.output_on_arm64("unconfined", f"echo '{profile}' >/profiles/p.json; {script}", seccompProfile={"type": "Unconfined"})
        assert output == "0\nallowed\n", output
        for chosen, errno in ({"type": "RuntimeDefault"}, EPERM), ({"type": "Localhost", "localhostProfile": "p.json"}, EDOM):
            output = self.output_on_arm64(chosen["type"].lower(), script, seccompProfile=chosen)
            assert output.startswith(f"{errno}\n") and os.strerror(errno) in output, output

    def files(self) -> None:
        for_amd64, _ = self.make_releases(releases.newer(1))
        result = subprocess.run(["keelson", "upgrade", "start", for_amd64, "--yes"], env=self.shell.env, capture_output=True, text=True, timeout=300)
        assert result.returncode == 1 and "node2 needs the release for the architecture 'arm64'" in result.stderr, result.stderr
        self.upgrade(0)

    def registry(self) -> None:
        version = releases.newer(2)
        run(TOP / "image/oci/mkindex", f"localhost/keelson-release:{version}", WORK / "multiarch.tar", *self.make_releases(version))
        self.push(WORK / "multiarch.tar", f"keelson:{version}")
        self.shell.env["REGISTRY"] = self.cluster.registry
        self.upgrade(1)

    def app(self) -> None:
        kubeconfig = self.shell.env["KUBECONFIG"]
        first_app.load_image(kubeconfig, WORK / "app.tar")
        first_app.check("docs/install/arm64.md", kubeconfig, self.cluster.reach(80), "node2", load=False)

    def power(self) -> None:
        self.cluster.stop("node2")


def main() -> int:
    if not steps.attempt("the arm64 image builds", arm64.make, "image") or not steps.attempt("a multi-platform image is made", make_image):
        return 1
    m = Mixed()
    optional = {"machine": ("each node reports its architecture", m.machine),
                "seccomp": ("seccomp profiles apply to 64-bit and 32-bit Arm programs", m.seccomp),
                "files": ("each node is upgraded with its own file", m.files),
                "registry": ("each node is upgraded with its own image from a registry", m.registry),
                "app": ("the arm64 node runs a first app", m.app),
                "power": ("the power button turns the arm64 node off", m.power)}
    plan = [optional[word] for word in sys.argv[1:] or optional]
    try:
        ok = steps.attempt("both nodes boot and vote", m.boot) and steps.attempt("a Deployment runs each node's platform", m.deploy)
        ok = ok and all([steps.attempt(*step) for step in plan])
        if ok and not sys.argv[1:]:
            ok = steps.attempt("all commands of the guide were run", m.shell.check_all_run, "tests/boot/mixed_architectures_long.py")
        if not ok:
            m.cluster.print_logs()
    finally:
        m.cluster.down()
        shutil.rmtree(WORK)
    return int(not ok)


if __name__ == "__main__":
    sys.exit(main())
