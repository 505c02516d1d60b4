"""The cluster that the suite runs on. Its only setting is a registry with plain HTTP, and it has no route out."""

import contextlib
import json
import os
import shutil
import socket
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

import hosts
import name_servers
from appliances import Appliances
from cluster import IMAGES
from waiting import retry

ROUTER = f"{hosts.NETWORK}.1"
REGISTRY_PORT = 5000
REGISTRY = f"{ROUTER}:{REGISTRY_PORT}"
# The keys of KUBE_TEST_REPO_LIST, except for the registries from which a pull must fail.
REPOSITORIES = "promoterE2e buildImage gcEtcd gc sigStorage dockerLibrary cloudProviderGcp".split()


class LargeAppliances(Appliances):
    memory_mb = 4096
    disk_bytes = 16 << 30


def push(layout: Path) -> None:
    retry(lambda: socket.create_connection((ROUTER, REGISTRY_PORT), 2).close())
    for manifest in json.loads((layout / "index.json").read_text())["manifests"]:
        name = manifest["annotations"]["org.opencontainers.image.ref.name"]
        subprocess.run(["skopeo", "copy", "-q", "--all", "--insecure-policy", "--dest-tls-verify=false",
                        f"oci:{layout}:{name}", f"docker://{REGISTRY}/{name}"], check=True)


def keep_logs(cluster: hosts.Hosts, logs: Path) -> None:
    for host in cluster.hosts.values():
        if os.path.exists(host.log):
            shutil.copy(host.log, logs / f"{time.time():.0f}-{host.name}.log")


@contextlib.contextmanager
def running(count: int, appliance: bool, images: Path, logs: Path) -> Iterator[None]:
    """Sets the variables that lead the suite to the cluster and its images. Call hosts.enter_namespace() first."""
    kind = LargeAppliances if appliance else hosts.Hosts
    cluster = kind(count, control=1, config=f'registries: [{{host: "{REGISTRY}", plain_http: true}}]\n')
    resolver, repositories = Path(cluster.dir, "resolv.conf"), Path(cluster.dir, "repositories.yaml")
    with contextlib.ExitStack() as stack:
        stack.callback(cluster.down)
        stack.callback(keep_logs, cluster, logs)
        resolver.write_text(f"nameserver {ROUTER}\n")
        subprocess.run(["mount", "--bind", resolver, "/etc/resolv.conf"], check=True)
        cluster.up()
        name_servers.Scripted(ROUTER, 53).script = lambda query, _: [name_servers.answer(query, None)]
        log = stack.enter_context(open(logs / "registry.log", "a"))
        registry = stack.enter_context(subprocess.Popen(
            [f"{IMAGES}/registry", f"{cluster.dir}/registry", str(REGISTRY_PORT), ROUTER], stdout=log, stderr=log))
        stack.callback(registry.terminate)
        push(images)
        repositories.write_text(json.dumps({f"{name}Registry": REGISTRY for name in REPOSITORIES}))
        os.environ.update(KUBECONFIG=cluster.kubeconfig("node1"), KUBE_TEST_REPO_LIST=str(repositories))
        yield
