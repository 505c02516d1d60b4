"""Containers, clients and registries that take all they can get. tests/boot/faults_test.py has the container beyond
its memory and the flood of logs."""
import contextlib
import functools
import gzip
import json
import subprocess
import tarfile
import threading
from pathlib import Path
from typing import Any, Iterator

import mischief
import registries
from control import expect
from guest import Guest
from pods import same, until

ORDER = 10
PROCESSES = 200
LIES = {"digest": "digest mismatch", "size": "bytes", "loop": "redirects", "cut": "closed", "bomb": "allowed", "sparse": "allowed"}
FILLERS = {"zeros": (96, 1 << 18), "directories": (6000, 0), "download": (1, 24 << 20)}  # entries, bytes of each: 24 MiB
stalled = threading.Event()


@functools.cache
def layer_of(name: str) -> tuple[bytes, bytes]:
    """The archive, and what is sent."""
    if name in FILLERS:
        count, size = FILLERS[name]
        entries = [tarfile.TarInfo(f"filler{i}") for i in range(count)]
        for entry in entries:
            entry.size, entry.type = size, tarfile.REGTYPE if size else tarfile.DIRTYPE
        plain = b"".join(entry.tobuf() + bytes(size) for entry in entries) + bytes(1024)
        return plain, gzip.compress(plain, compresslevel=0 if name == "download" else 1, mtime=0)
    entry = tarfile.TarInfo(name)
    if name == "sparse":
        entry.pax_headers = {"GNU.sparse.major": "1", "GNU.sparse.minor": "0", "GNU.sparse.realsize": str(1 << 50)}
    content = f"1\n{1 << 50}\n0\n".encode().ljust(512, b"\0") if name == "sparse" else b""
    entry.size = 1 << 40 if name == "bomb" else len(content)
    plain = entry.tobuf() + content + bytes(1024)
    zeros = gzip.compress(bytes(1 << 20), mtime=0) * 64 if name == "bomb" else b""
    return plain, gzip.compress(plain, mtime=0) + zeros


def lie(request: Any) -> Any:
    name = request.path.split("/")[2]
    plain, layer = layer_of(name)
    config = json.dumps({"os": "linux", "architecture": "amd64", "rootfs": {"type": "layers", "diff_ids": [registries.digest_of(plain)]}}).encode()
    kind = "application/vnd.oci.image."
    if "/manifests/" in request.path:
        blobs = [{"mediaType": kind + what, "digest": registries.digest_of(data), "size": len(data)}
                 for what, data in (("config.v1+json", config), ("layer.v1.tar+gzip", layer))]
        return request.give(200, {"Content-Type": kind + "manifest.v1+json"},
                            json.dumps({"schemaVersion": 2, "config": blobs[0], "layers": blobs[1:]}).encode())
    if not request.path.endswith(registries.digest_of(layer)):
        return request.give(200, {}, config)
    if name == "loop":
        return request.give(307, {"Location": request.path}, b"")
    if name == "cut" or (name == "stall" and not stalled.is_set()):
        request.give(200, {"Content-Length": str(len(layer))}, layer[:20])
        if name == "stall":
            stalled.set()
            request.rfile.read(1)  # until the node gives up
        request.close_connection = True
        return True
    return request.give(200, {}, {"digest": gzip.compress(plain, mtime=1), "size": layer + b"more"}.get(name, layer))


LIAR = f"10.0.2.2:{registries.Server(lie).port}"


def configure(g: Guest) -> None:
    g.settings["pods"]["processes"] = PROCESSES
    if all(entry["host"] != LIAR for entry in g.registries):
        g.registries.append({"host": LIAR, "plain_http": True})


def bad_layers(g: Guest) -> None:
    names = list(LIES) if mischief.EXHAUSTIVE else ["bomb", "sparse"]  # tests/oci/pull_test has the others
    g.apply(*(g.pod(name, container={"image": f"{LIAR}/{name}:1"}) for name in names))
    for name in names:
        said = g.wait_status(name, "ErrImagePull")["containerStatuses"][0]["state"]["waiting"]["message"]
        expect(LIES[name] in said, said)
    g.delete(*names)
    until(lambda: g.host(f"find /host/state/images -type f | grep -E '/({'|'.join(LIES)})$'; true"), lambda left: not left)
    if mischief.EXHAUSTIVE:
        g.apply(g.pod("stall", volume={"image": {"reference": f"{LIAR}/stall:1"}}))  # for the last step: it takes 30 s


def forks(g: Guest) -> None:
    count = 10 * PROCESSES
    g.apply(g.pod("bomb", "exec /v/mischief bomb", mischief.VOLUME),
            g.pod("storm", f"/v/mischief zombies {count}", mischief.VOLUME, shareProcessNamespace=True, restartPolicy="Never"))
    cgroup = f"/host/sys/fs/cgroup/kubepods/besteffort/pod{g.get('pod', 'bomb')['metadata']['uid']}"
    until(lambda: int(g.host(f"cat {cgroup}/pids.current")), lambda processes: processes == PROCESSES)
    # With more orphans than it may have processes, it ends only if they are reaped.
    until(lambda: g.get("pod", "storm")["status"]["phase"], lambda phase: phase == "Succeeded", 600 + count // 50)
    until(lambda: int(g.host(f"cat {cgroup}/pids.current")), lambda processes: processes == PROCESSES)  # a failing fork counts briefly
    g.delete("bomb", "storm")
    g.host(f"test ! -e {cgroup}")
    if mischief.EXHAUSTIVE:  # alone and with a watch: the bomb's failing forks and polling use up an emulated CPU
        g.apply(g.pod("orphans", "/v/mischief zombies 100000", mischief.VOLUME, shareProcessNamespace=True, restartPolicy="Never"))
        g.k("wait", "--for=jsonpath={.status.phase}=Succeeded", "pod/orphans", "--timeout=2600s", timeout=2700)
        g.delete("orphans")


def descriptors(g: Guest) -> None:
    for role, port in (("front", 6443), ("node", 10250)):
        # A loop that spins is always runnable; one that rests is seen asleep.
        said = g.host(mischief.FIND_ROLE + f"""
            p=$(role {role}); most=$(($(ls /proc/$p/fd | wc -l) + 3)); /host{mischief.VOLUME['hostPath']['path']}/mischief files $p $most
            for i in $(seq 16); do nc 127.0.0.1 {port} -e sleep 1000 >/dev/null 2>&1 & clients="$clients $!"; done
            until grep -q ':{port:04X} .* 0A 0*:0*[1-9A-F]' /proc/net/tcp /proc/net/tcp6 && [ $(ls /proc/$p/fd | wc -l) -ge $most ]; do usleep 50000; done
            for i in $(seq 20); do cut -d')' -f2 /proc/$p/stat | cut -c2; done
            kill $clients; /host{mischief.VOLUME['hostPath']['path']}/mischief files $p 65536; [ $(role {role}) = $p ] && echo lives""").split()
        expect("S" in said and said[-1] == "lives", f"{role}: {said}")


@contextlib.contextmanager
def small_tcp_buffers() -> Iterator[None]:
    """In the test's network namespace. With the defaults, the guest sends 10 MB before a client stops it."""
    before = {path: path.read_text() for path in Path("/proc/sys/net/ipv4").glob("tcp_[rw]mem")}
    try:
        for path in before:
            path.write_text("4096 131072 131072")
        yield
    finally:
        for path, text in before.items():
            path.write_text(text)


@small_tcp_buffers()
def deaf_clients(g: Guest) -> None:
    """CVE-2022-31030, CVE-2025-64329."""
    g.apply(g.pod("talker", "read go; yes $(seq 200)", container={"stdin": True}))
    g.wait_ready("talker")
    resident = "awk '/^RssAnon/ {sum += $2} END {print sum}' $(grep -l ^keelson /proc/[0-9]*/cmdline | sed s/cmdline/status/)"
    before = int(until(lambda: g.host(resident), bool))
    for words, written in ((("exec", "talker", "--", "cat", "/dev/zero"), "cat"), (("attach", "-iq", "talker"), "yes")):
        with subprocess.Popen(g.kubectl_argv("node1", *words), stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, bufsize=0) as client:
            try:
                assert client.stdin and client.stdout
                client.stdin.write(b"go\n")
                expect(client.stdout.read(1), "it talks")
                counts = [0]

                def held_or_far() -> bool:
                    counts.append(int(g.inside("talker", f"grep wchar /proc/$(pidof {written})/io").split()[1]))
                    return counts[-1] == counts[-2] or counts[-1] > 24 << 20
                until(held_or_far, bool)
                grown = int(until(lambda: g.host(resident), bool)) - before
                expect(grown < 8 << 10, f"{words[0]}: the node holds {grown} KiB more")
            finally:
                client.kill()
    g.delete("talker")


def stall(g: Guest) -> None:
    g.wait_ready("stall")
    same((stalled.is_set(), g.inside("stall", "ls /v")), (True, "stall\n"))
    g.delete("stall")


STEPS = [("layers that are not what their manifest says are refused", bad_layers),
         ("a fork bomb stops at the pod's limit, and a storm of orphans is reaped", forks),
         ("out of descriptors, API and kubelet neither spin nor die", descriptors)]
if mischief.EXHAUSTIVE:  # tests/cluster/node/streams_test.py and tests/oci/pull_test have these on a host
    STEPS += [("endless output to clients that do not read is not piled up", deaf_clients),
              ("a layer that stalls is fetched again", stall)]
