"""The interface of all test beds, and the loop over a test's steps. docs/internals/test-beds.md lists the beds.

    with hosts.Hosts(2, control=1) as bed:      # up(), and down() at the end
        bed.load_images("busybox")
        bed.api().list("nodes")
        bed.kill("node2"); bed.start("node2")

A check that uses only the methods of Bed runs on each bed whose nodes have the roles that it needs."""

import abc
import contextlib
import functools
import os
import subprocess
import tempfile
import threading
import time
from pathlib import Path
from typing import Any, Iterable, TypeVar

import pod_exec
from api_client import Api
from emulation import BUILD, TOP
from steps import attempt
from waiting import DEADLINE, retry, until

B = TypeVar("B", bound="Bed")
FIRST = "node1"
DEFAULT_IMAGES = "busybox", "web-v1"


class Bed(abc.ABC):
    """Machines that run Keelson. The bed calls them node1, node2 and so on, whatever their Nodes are named.
    The first has a control plane."""

    binary = str(BUILD / "keelson")  # for commands on this machine
    kubectl_seconds = DEADLINE
    kubectl_cache: str | Path = ""  # a directory in place of the user's

    @functools.cached_property
    def nodes(self) -> list[str]:
        return [FIRST]

    # ---- each bed implements these ----
    @abc.abstractmethod
    def up(self) -> None:
        """Creates and starts all nodes. Returns when they are ready."""

    @abc.abstractmethod
    def down(self) -> None:
        """Ends all processes and removes all files, also after a failure of up()."""

    @abc.abstractmethod
    def start(self, node: str = FIRST, wait: bool = True) -> None:
        """Starts a node that is off, with its data. wait: until it is ready."""

    @abc.abstractmethod
    def stop(self, node: str = FIRST) -> None:
        """Shuts a node down, by SIGTERM or the power button. Returns when it is off."""

    @abc.abstractmethod
    def kill(self, node: str = FIRST) -> None:
        """Ends a node at once, as a power cut does."""

    @abc.abstractmethod
    def is_running(self, node: str = FIRST) -> bool:
        """Also if it is paused, or not ready."""

    @abc.abstractmethod
    def kubeconfig(self, node: str = FIRST) -> str | Path:
        """The administrator's. The file may appear only when the node has started."""

    @abc.abstractmethod
    def log_path(self, node: str = FIRST) -> str | Path:
        """The file with a node's standard error, or with a guest's serial console."""

    def reach(self, port: int, node: str = FIRST) -> str:
        """HOST:PORT at which the test reaches a TCP port of a node. Raises LookupError if the bed has no way there."""
        raise LookupError(f"the test cannot reach port {port} of {node}")

    def api_address(self, node: str = FIRST) -> str:
        """HOST:PORT of a node's API, if its kubeconfig has another."""
        return ""

    # ---- the same on all beds ----
    def __enter__(self: B) -> B:
        try:
            self.up()
        except BaseException:
            self.down()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        self.down()

    def require_node(self, node: str) -> None:
        if node not in self.nodes:
            raise KeyError(f"no node {node}; there are: {' '.join(self.nodes)}")

    @functools.cached_property
    def _clients(self) -> dict[tuple[str | Path, str], Api]:
        return {}

    def api(self, node: str = FIRST) -> Api:
        """The administrator's client, for the address and the kubeconfig that the node has now."""
        key = self.kubeconfig(node), self.api_address(node)
        return self._clients.setdefault(key, Api(*key))

    def kubectl_argv(self, node: str, *words: str) -> list[str]:
        self.require_node(node)
        tool = BUILD / "tools/kubectl"
        server = ["--server", f"https://{self.api_address(node)}"] if self.api_address(node) else []
        return [str(tool) if tool.exists() else "kubectl", "--kubeconfig", str(self.kubeconfig(node)), *server, *words]

    def kubectl_environment(self) -> dict[str, str]:
        """The user's language and preferences would change its output. It caches discovery by address, which another
        test's server may have had."""
        inherited = {name: value for name, value in os.environ.items()
                     if not name.startswith("KUBECTL_") or name == "KUBECTL_REMOTE_COMMAND_WEBSOCKETS"}  # the runner's
        cache = {"KUBECACHEDIR": str(self.kubectl_cache)} if self.kubectl_cache else {}
        return dict(inherited, LC_ALL="C", KUBERC="off", **cache)

    def kubectl(self, node: str, *words: str, input: str | None = None, timeout: float = 0, check: bool = True) -> str:
        """At the API of a node. Returns its standard output, or raises RuntimeError. With check=False, it returns
        standard output and standard error, whatever the exit status."""
        stdin: dict[str, Any] = {"stdin": subprocess.DEVNULL} if input is None else {"input": input}
        r = subprocess.run(self.kubectl_argv(node, *words), capture_output=True, text=True, errors="replace",
                           timeout=timeout or self.kubectl_seconds, env=self.kubectl_environment(), **stdin)
        if check and r.returncode:
            raise RuntimeError(f"{node}: {' '.join(map(str, words))}: {r.stdout[-1000:]}{r.stderr}")
        return str(r.stdout if check else r.stdout + r.stderr)

    def k(self, *words: str, **options: Any) -> str:
        """kubectl at the first node."""
        return self.kubectl(FIRST, *words, **options)

    @functools.cached_property
    def _shells(self) -> dict[tuple[Api, str, int], pod_exec.Shell]:
        return {}

    def in_pod(self, pod: str, script: str, node: str = FIRST) -> str:
        """The output of a shell script, through the API at a node. Much cheaper than pods.inside for a pod that gets
        many, but a shell stays in its container. Raises RuntimeError if the script fails."""
        api = self.api(node)
        return self._shells.setdefault((api, pod, threading.get_ident()), pod_exec.Shell(api, pod)).run(script)

    def close_shells(self) -> None:
        """Call it when a node or a role that carries the streams of in_pod() is killed."""
        while self._shells:
            self._shells.popitem()[1].close()

    def console(self, node: str = FIRST) -> str:
        """All of the node's log."""
        with contextlib.suppress(FileNotFoundError):
            return Path(self.log_path(node)).read_text(errors="replace")
        return ""

    def log(self, node: str = FIRST, lines: int = 40) -> str:
        """Its last lines."""
        return "".join(self.console(node).splitlines(keepends=True)[-lines:])

    def print_logs(self) -> None:
        """As TAP comments."""
        for node in self.nodes:
            print(f"# {node}\n" + "".join(f"# {line}\n" for line in self.log(node, 100).splitlines() if line.strip()), flush=True)

    def load_images(self, *names: str) -> None:
        """As load_images below."""
        load_images(self.binary, self.kubeconfig(FIRST), *names)


def wait_kubelets(api: Api) -> None:
    """Until pods can be created, and the API reaches the kubelet of each Node."""
    until(lambda: api.get("serviceaccount", "default"))
    for node in until(lambda: api.list("nodes")):
        retry(lambda: api.text(f"/api/v1/nodes/{node['metadata']['name']}/proxy/healthz"))


def pack_image(name: str, archive: str | Path) -> None:
    """Writes an image of tests/lib/images/make as an archive."""
    images = BUILD / "test-images"
    subprocess.run([TOP / "tests/lib/images/make", images], check=True, stdout=subprocess.DEVNULL, stdin=subprocess.DEVNULL, timeout=DEADLINE)
    subprocess.run(["tar", "-C", images / name, "-cf", archive, "."], check=True)


def load_images(binary: str | Path, kubeconfig: str | Path, *names: str) -> None:
    """Gives each node images of tests/lib/images/make, or DEFAULT_IMAGES."""
    wait_kubelets(Api(kubeconfig))
    for name in names or DEFAULT_IMAGES:
        with tempfile.NamedTemporaryFile(suffix=".tar") as archive:
            pack_image(name, archive.name)
            subprocess.run([binary, "image", "load", "--kubeconfig", kubeconfig, archive.name], check=True, stdout=subprocess.DEVNULL,
                           timeout=300)


def run(bed: Bed, steps: Iterable[tuple[Any, Any]], keep_going: bool = True) -> int:
    """steps: pairs of a name and a function of the bed. Attempts each, takes the bed down, and returns the exit status.
    After a failure, it goes on if keep_going is set and a node is running."""
    failed = False
    try:
        for name, step in steps:
            began = time.monotonic()
            passed = attempt(name, step, bed)
            print(f"# {time.monotonic() - began:.1f} s", flush=True)
            failed |= not passed
            if not passed and not (keep_going and any(map(bed.is_running, bed.nodes))):
                break
        if failed:
            bed.print_logs()
    finally:
        bed.down()
    return int(failed)
