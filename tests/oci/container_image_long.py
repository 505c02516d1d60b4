#!/usr/bin/env python3
# binary: shipped
"""The container image and its guide, with Podman. Docker and limits are in tests/boot/container_image_long.py.
  container_image_long.py [podman|rootless]..."""

import atexit
import os
import re
import ssl
import subprocess
import sys
import tempfile
import urllib.request
from pathlib import Path

TOP = Path(__file__).resolve().parents[2]
sys.path[:0] = [str(TOP / "tests/lib"), str(TOP / "tests/docs")]
import engines  # noqa: E402
import host_node  # noqa: E402
import pages  # noqa: E402
import pods  # noqa: E402
import steps  # noqa: E402
from api_client import Api  # noqa: E402
from control import expect  # noqa: E402
from pods import same, until  # noqa: E402

PAGE = "docs/develop/container.md"
ARCHIVE = pages.BUILD / "keelson-container.tar"
ENGINES = {"podman": engines.Engine, "rootless": engines.RootlessPodman}
OWNER = 1234


class Reader:
    def __init__(self, engine: engines.Engine, directory: Path) -> None:
        self.engine = engine
        self.shell = pages.Shell(str(directory), seconds=150)
        self.sh = self.shell.script
        self.kubeconfig = self.shell.dir / "keelson.kubeconfig"
        self.sh("ARCH=amd64 VERSION=$(keelson version | cut -d' ' -f2)")
        self.sh(f'cp {ARCHIVE} "keelson-$VERSION-$ARCH-container.tar"; chown {OWNER}:{OWNER} .')

    def run(self, heading: str) -> str:
        return self.shell.run(PAGE, heading)

    @property
    def api(self) -> Api:
        return Api(self.kubeconfig)


def pod(name: str, script: str, **more: object) -> pods.Object:
    return pods.pod(name, script, {"hostPath": {"path": "/work"}}, {"image": "localhost/web:1"}, nodeName="keelson", **more)


def one_run_starts_a_cluster_and_writes_a_kubeconfig_for_the_directorys_owner(r: Reader) -> None:
    r.run("Load the image")
    expect(re.search(r"keelson +Ready", r.run("Start a cluster")), "no Ready node")
    same((r.kubeconfig.stat().st_uid, r.kubeconfig.stat().st_mode & 0o777), (OWNER, 0o600))
    r.sh("docker cp keelson:/var/lib/keelson/admin.kubeconfig copied; cmp copied keelson.kubeconfig")


def a_piped_image_answers_at_a_published_port(r: Reader) -> None:
    r.sh(f"docker load -i {r.engine.dir}/web.tar; docker tag demo/web:1 localhost/web:1")
    expect("Hello from web-" in r.run("Run an application"), "no response")


def health_finds_nothing_that_the_image_should_have(r: Reader) -> None:
    health = r.sh("docker exec keelson keelson health")
    expect(not re.search("CA bundle|time zones|modprobe|mount propagation|on the data directory|a usable|refused in", health), health)
    same(health.count("the machine's root privileges"), int(r.engine.owner != 0))
    r.api.create(pods.thing("CronJob", "zoned", "batch/v1", spec={
        "schedule": "0 0 1 1 *", "timeZone": "Europe/Berlin", "jobTemplate": {"spec": {"template": {"spec": {
            "restartPolicy": "Never", "containers": [pods.shell("c")]}}}}}))


def the_consoles_link_and_client_commands_work_from_the_host(r: Reader) -> None:
    link, = re.findall(r"https://127.0.0.1:6443/ui/#code=\S+", r.run("Run other commands"))
    r.sh("docker exec keelson keelson ui --export-ca ca.crt")
    with urllib.request.urlopen(link, context=ssl.create_default_context(cafile=r.shell.dir / "ca.crt")) as page:
        expect(b"<html" in page.read(), "no console")
    expect("web" in r.sh('docker run --rm -v "$PWD:/work" "$IMAGE" objects list --file objects.backup -n default'), "not in the backup")
    if not r.engine.owner:
        r.sh(f'docker run --rm --user {OWNER}:{OWNER} --network container:keelson -v "$PWD:/work" "$IMAGE" backup --plain own.backup')
        same((r.shell.dir / "own.backup").stat().st_uid, OWNER)


def a_client_command_ends_at_a_signal_although_it_is_pid_1(r: Reader) -> None:
    r.sh('docker run -d --name client --network none -v "$PWD:/work" "$IMAGE" health --wait')
    until(lambda: "waiting" in r.sh("docker logs client"))
    same(r.sh("docker kill -s INT client >/dev/null; docker wait client; docker rm -v client >/dev/null").strip(), "130")


def pods_get_sigterm_at_a_stop_and_start_again(r: Reader) -> None:
    r.api.apply(pod("polite", "trap 'sleep 1; echo stopped >>/v/events; exit' TERM; echo started >>/v/events; sleep 1000 & wait"))
    r.api.delete("deployment", "web")
    events = r.shell.dir / "events"
    until(lambda: events.read_text() and len(r.api.list("pods")) == 1)
    same(r.sh("docker stop keelson >/dev/null; docker inspect -f '{{.State.ExitCode}}' keelson; docker start keelson >/dev/null").strip(), "0")
    until(lambda: events.read_text().split(), lambda said: said == ["started", "stopped", "started"])
    r.run("Stop and start")


def a_new_container_with_another_address_takes_the_volume_over(r: Reader) -> None:
    def address() -> str:
        return str(r.api.get("node", "keelson")["status"]["addresses"][0]["address"])
    before = address()
    network = "slirp4netns:cidr=172.31.0.0/24" if r.engine.owner else "other"
    r.sh("docker rm -f keelson" + ("" if r.engine.owner else "; docker network create --subnet 172.31.0.0/24 other"))
    r.sh(f'docker run -d --name keelson --privileged --network {network} --cgroupns host -p 127.0.0.1:6443:6443 -v keelson:/var/lib/keelson '
         '-v "$PWD:/work" "$IMAGE"; docker exec keelson keelson container wait')
    until(address, lambda now: now.startswith("172.31.") and now != before)
    same(len(r.api.list("nodes")), 1)
    until(lambda: pods.inside(r.api, "polite", "nc -w 3 kubernetes.default 443 -e true && echo reached"), lambda said: said == "reached\n")
    expect(not os.path.exists("/sys/fs/cgroup/kubepods"), "pods have left the container's cgroup")


def a_second_cluster_has_its_own_port_and_configuration(r: Reader) -> None:
    r.sh(f'mkdir() {{ command mkdir "$@"; chown {OWNER}:{OWNER} "$@"; }}')  # as if the reader were that user
    r.run("Use another port or a configuration")


def mistakes_get_one_message_with_the_remedy(r: Reader) -> None:
    for command, remedy in (('docker run --rm "$IMAGE"', "--privileged"), ('docker run --rm --privileged --user 1 "$IMAGE"', "remove --user"),
                            ('docker run --rm --privileged -v "$PWD:/work:ro" "$IMAGE" 2>&1 | grep ^keelson:', "cannot write /work/keelson.kubeconfig"),
                            ('docker run --rm "$IMAGE" container start --data /d', "mount the volume"),
                            ('docker run --rm --privileged -v keelson:/var/lib/keelson "$IMAGE"', "another Keelson uses"),
                            ("docker exec keelson keelson uninstall --data /var/lib/keelson --delete-data --yes 2>&1 | grep ^keelson: && false",
                             "a running Keelson uses"),
                            ("keelson container start", "only for Keelson's container image")):
        said = r.sh(f"if {command}; then exit 1; fi")
        expect(remedy in said and said.count("\n") == 1, said)


def the_cluster_is_deleted_and_the_whole_guide_has_run(r: Reader) -> None:
    r.run("Delete the cluster")
    same(r.sh("docker ps -aq; docker volume ls -q; find /sys/fs/cgroup -name kubepods"), "")
    r.shell.check_all_run("tests/oci/container_image_long.py")


STEPS = (one_run_starts_a_cluster_and_writes_a_kubeconfig_for_the_directorys_owner, a_piped_image_answers_at_a_published_port,
         health_finds_nothing_that_the_image_should_have, the_consoles_link_and_client_commands_work_from_the_host,
         a_client_command_ends_at_a_signal_although_it_is_pid_1,
         pods_get_sigterm_at_a_stop_and_start_again, a_new_container_with_another_address_takes_the_volume_over,
         a_second_cluster_has_its_own_port_and_configuration, mistakes_get_one_message_with_the_remedy,
         the_cluster_is_deleted_and_the_whole_guide_has_run)


def try_engine(name: str, directory: Path) -> bool:
    engine = ENGINES[name](directory)
    try:
        r = Reader(engine, directory / f"reader-{name}")
        for step in STEPS:
            if not steps.attempt(f"{name}: {step.__name__.replace('_', ' ')}", step, r):
                print(re.sub("(?m)^", "# ", r.sh("docker logs --tail 40 keelson || true; kubectl --kubeconfig keelson.kubeconfig get events --request-timeout 5s || true")))
                return False
        return True
    finally:
        engine.stop()


def main() -> int:
    if not os.environ.get("HOST_NODE_NAMESPACE") and os.geteuid() == 0:
        subprocess.run([TOP / "image/prerequisites", "engines"], check=True)
        subprocess.run(["make", "-s", "-C", TOP, "container", f"BUILD={os.environ.get('BUILD', 'build')}"], check=True, stdout=sys.stderr)
    host_node.enter_namespace()
    directory = Path(tempfile.mkdtemp(prefix="keelson-engines-"))
    atexit.register(subprocess.call, ["sh", "-c", 'findmnt -rno TARGET | grep "^$0" | sort -r | xargs -r umount -l; rm -rf "$0"', directory])
    subprocess.run([TOP / "image/demo", "web", directory / "web.tar"], check=True, stdout=sys.stderr)
    engines.enter_namespaces(directory)
    return int(not all([try_engine(name, directory) for name in sys.argv[1:] or ENGINES]))


if __name__ == "__main__":
    sys.exit(main())
