#!/usr/bin/env python3
"""One image of 200 MB from a registry on loopback until it is unpacked on the disk: by a node, by skopeo with
umoci, and by containerd. Run as a program, it prints the medians of seconds and of the machine's CPU seconds."""
import json
import os
import shutil
import statistics
import subprocess
import sys
import time
from typing import Any, Callable

TESTS = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
sys.path[:0] = [TESTS + "/lib", TESTS + "/cluster/node/plugins"]
import cluster  # noqa: E402
import host_node  # noqa: E402
import layers  # noqa: E402
import registries  # noqa: E402

FILES = (1750, 900, 500, 250, 20)  # by layer; each has 100 KB and shrinks to 58
REPEATS = int(os.environ.get("REPEATS", "3"))


def run(*words: str) -> None:
    subprocess.run(words, check=True, stdout=subprocess.DEVNULL, stdin=subprocess.DEVNULL, timeout=200)


def busy_s() -> float:
    with open("/proc/stat") as f:
        user, nice, system, _, _, irq, softirq = map(int, f.readline().split()[1:8])
    return (user + nice + system + irq + softirq) / os.sysconf("SC_CLK_TCK")


def measure(pull: Callable[[], Any], remove: Callable[[], Any]) -> list[float]:
    rounds = []
    for _ in range(REPEATS):
        os.sync()
        began, busy = time.monotonic(), busy_s()
        pull()
        os.sync()  # the node does so itself
        rounds.append((time.monotonic() - began, busy_s() - busy))
        remove()
    return [statistics.median(column) for column in zip(*rounds)]


def by_node(data: str, image: str) -> list[float]:
    import peers

    def ask(method: str) -> None:
        peers.call(data + "/run/cri.sock", "/runtime.v1.ImageService/" + method, {1: {1: image}})

    def remove() -> None:
        ask("RemoveImage")
        while os.listdir(data + "/images/layers"):
            time.sleep(0.1)
    remove()
    return measure(lambda: ask("PullImage"), remove)


def by_skopeo(folder: str, image: str) -> list[float]:
    def pull() -> None:
        os.mkdir(folder)
        run("skopeo", "copy", "--src-tls-verify=false", "docker://" + image, f"oci:{folder}/layout:x")
        run("umoci", "--log=error", "raw", "unpack", "--image", f"{folder}/layout:x", folder + "/root")
    return measure(pull, lambda: shutil.rmtree(folder))


def by_containerd(folder: str, image: str) -> list[float]:
    with open(folder + ".toml", "w") as f:
        f.write(f'version = 2\nroot = "{folder}/root"\nstate = "{folder}/state"\n'
                f'disabled_plugins = ["io.containerd.grpc.v1.cri", "io.containerd.internal.v1.opt"]\n[grpc]\naddress = "{folder}/sock"\n')
    daemon = subprocess.Popen(["containerd", "--config", folder + ".toml"], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    images = ("ctr", "--address", folder + "/sock", "images")
    try:
        cluster.retry(lambda: run(*images, "ls"), 30)
        return measure(lambda: run(*images, "pull", "--plain-http", image), lambda: run(*images, "rm", "--sync", image))
    finally:
        daemon.terminate()
        daemon.wait()


def serve_image(folder: str) -> tuple[Any, str]:
    """The registry's process, and the image in it."""
    registry, port = registries.start_registry(folder, "registry", folder + "/registry")
    try:
        image = f"127.0.0.1:{port}/large:latest"
        made = layers.Registry().add("large", [layers.tar({f"{count}/{i // 50}/{i}": os.urandom(50000).hex().encode() for i in range(count)})
                                               for count in FILES], level=1)
        run("skopeo", "copy", "--src-tls-verify=false", "--dest-tls-verify=false", "docker://" + made, "docker://" + image)
    except BaseException:
        registry.kill()
        raise
    return registry, image


def main() -> None:
    os.environ["PATH"] += f":{cluster.TOP}/build/tools"
    host_node.enter_namespace()
    host_node.make_link()
    node = host_node.HostNode()
    registry, image = serve_image(node.data)
    try:
        node.start()
        print(json.dumps({"keelson": by_node(node.data + "/node", image), "skopeo and umoci": by_skopeo(node.data + "/skopeo", image),
                          "containerd": by_containerd(node.data + "/containerd", image)}))
    finally:
        registry.kill()
        node.stop()
        shutil.rmtree(node.data, ignore_errors=True)


def rows(table: Any) -> None:
    found = json.loads(subprocess.run([os.path.abspath(__file__)], check=True, stdout=subprocess.PIPE).stdout)
    ours = found.pop("keelson")
    table.title(f"**A pull** of 200 MB in {len(FILES)} layers, {sum(FILES) // 10} MB unpacked; medians of {REPEATS}")
    for name, theirs in found.items():
        table.beside(f"beside {name}", *("{:.2f} s, CPU {:.2f} s".format(*r) for r in (ours, theirs)), theirs[0] / ours[0])


if __name__ == "__main__":
    main()
