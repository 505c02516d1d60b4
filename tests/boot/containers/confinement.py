"""The runtime's guards, against containers and images of this guest that try the ways known from other runtimes."""
import base64
import hashlib
import io
import json
import subprocess
import tarfile
import tempfile
from typing import Any

import cluster
import mischief
from control import expect
from guest import Guest
from pods import Object, same, until

CANARY = "/state/runtime-canary"
TOOLS = {"name": "tools", "mountPath": "/tools"}
ACCOUNTS: dict[str, bytes | str] = {"etc/passwd": b"1000:x:0:0::/:\nweb:x:1000:50::/:\n", "etc/group": b"staff:x:60:web\n"}


def tar(files: dict[str, bytes | str]) -> bytes:
    """A text is the target of a link."""
    out = io.BytesIO()
    with tarfile.open(fileobj=out, mode="w") as archive:
        for name, content in files.items():
            entry = tarfile.TarInfo(name)
            entry.mode = 0o755
            if isinstance(content, str):
                entry.type, entry.linkname, content = tarfile.SYMTYPE, content, b""
            entry.size = len(content)
            archive.addfile(entry, io.BytesIO(content))
    return out.getvalue()


def image(g: Guest, name: str, files: dict[str, bytes | str], user: str = "") -> str:
    layer = tar(files)
    config = {"architecture": "amd64", "os": "linux", "config": {"User": user},
              "rootfs": {"type": "layers", "diff_ids": ["sha256:" + hashlib.sha256(layer).hexdigest()]}}
    with tempfile.NamedTemporaryFile() as archive:
        archive.write(tar({"layer.tar": layer, "config.json": json.dumps(config).encode(), "manifest.json": json.dumps(
            [{"Config": "config.json", "RepoTags": [f"{name}:1"], "Layers": ["layer.tar"]}]).encode()}))
        archive.flush()
        subprocess.run([f"{cluster.BUILD}/keelson", "image", "load", "--kubeconfig", g.kubeconfig(), archive.name],
                       check=True, stdout=subprocess.DEVNULL, timeout=120)
    return f"{name}:1"


def container(g: Guest, name: str, script: str = "", *mounts: Object, **more: Any) -> Object:
    """Whatever its image, it has the shell of /tools; what it says is its termination message."""
    return {"name": name, "image": g.image, "imagePullPolicy": "IfNotPresent", "volumeMounts": [TOOLS, *mounts],
            "command": ["/tools/busybox", "sh", "-c", f"exec >/said 2>&1; {script}"], "terminationMessagePath": "/said", **more}


def begin(g: Guest, *containers: Object, **spec: Any) -> None:
    volumes: list[Object] = [{"name": "tools", **mischief.VOLUME}, {"name": "v", "emptyDir": {}}, {"name": "canary", "hostPath": {"path": f"{CANARY}/file"}}]
    if g.api().find("pod", "confined"):  # of a step that failed
        g.delete("confined")
    spec.setdefault("restartPolicy", "Never")
    g.apply(g.pod("confined", containers=containers, volumes=volumes, automountServiceAccountToken=False, **spec))


def outcomes(g: Guest, *containers: Object, **spec: Any) -> dict[str, str]:
    """What each has said, or why it did not run."""
    begin(g, *containers, **spec)
    status = until(lambda: g.get("pod", "confined")["status"], lambda s: s["phase"] in ("Succeeded", "Failed"))
    g.delete("confined")
    return {c["name"]: " ".join(c["state"]["terminated"].get("message", "").split()) for c in status["containerStatuses"]}


def check(said: dict[str, str], **wanted: str) -> None:
    expect(all(text in said[name] for name, text in wanted.items()), f"{said}, not {wanted}")


def prepare(g: Guest) -> None:
    g.host(f"cp /bin/busybox /host/state/tools/; mkdir /host{CANARY}; echo whole >/host{CANARY}/file")


def program_and_descriptors(g: Guest) -> None:
    """CVE-2019-5736, CVE-2016-9962, CVE-2024-21626."""
    digest = "for p in 1 $(pidof keelson-shim); do head -c 200000 /proc/$p/exe | md5sum; done | grep -v ^d41d8cd9 | sort -u"  # of nothing: it has ended
    before = g.host(digest)
    begin(g, container(g, "c", "sleep 10000", image=image(g, "again", {"again": b"#!/proc/self/exe\n"})), shareProcessNamespace=True)
    g.wait_ready("confined")
    g.k("exec", "confined", "--", "/again", check=False)  # runs the shim's program with the container's rights, and ends
    said = g.k("exec", "confined", "--", "/tools/busybox", "sh", "-c", "exec 2>&1; ls /proc/$$/fd; ls /proc/1/root/ /proc/1/fd/3/; true")
    expect(said.startswith("0\n1\n2\nls:") and said.count("Permission denied") == 2, said)
    # Even who reaches the program, as the inspector does, finds sealed memory.
    same(g.host("for p in $(pidof keelson-shim); do readlink /proc/$p/exe; (echo x 1<>/proc/$p/exe) 2>/dev/null && echo written; done | sort -u"),
         "/memfd:keelson-shim (deleted)\n")
    g.delete("confined")
    same(g.host(digest), before)
    said_in = outcomes(g, *(container(g, f"fd{n}", "ls ../..", workingDir=f"/proc/self/fd/{n}") for n in (3, 8, 9)))
    check(said_in, **{name: "working directory" for name in said_in})


def proc_and_dev(g: Guest) -> None:
    """CVE-2019-16884, CVE-2019-19921, CVE-2023-28642, CVE-2025-31133, CVE-2025-52565, CVE-2025-52881."""
    def at(path: str, volume: str = "v") -> Object:
        return {"name": volume, "mountPath": path}
    links = image(g, "links", {"into": "/proc/sys", "dev/null": "/proc/sys/kernel/hostname"})
    check(outcomes(g, container(g, "over", "", at("/proc")), container(g, "within", "", at("/into"), image=links),
                   container(g, "linked", image=image(g, "proc", {"proc": "/elsewhere", "elsewhere/self": b""})),
                   container(g, "planted", "stat -c %t:%T /dev/null /proc/keys; echo x >/proc/sys/kernel/hostname", image=links),
                   container(g, "null", "echo broken >/proc/keys", at("/dev/null", "canary")),
                   container(g, "pts", "", at("/dev/pts"), at("/dev/pts/ptmx", "canary"), tty=True)),
          over="/proc", within="inside /proc", linked="mount proc at /proc", planted="1:3 1:3 sh: can't create", null="not the null device",
          pts="not a terminal multiplexer")
    same(g.host(f"cat /host{CANARY}/file"), "whole\n")


def racing_targets(g: Guest) -> None:
    """CVE-2021-30465, CVE-2024-45310."""
    shared = {"name": "v", "mountPath": "/v"}
    race = container(g, "race", "/tools/mischief exchange /v/a /v/b", shared, restartPolicy="Always")
    said = outcomes(g, *(container(g, f"c{i}", "echo ran", shared, {"name": "tools", "mountPath": f"/v/a/made{i}"}) for i in range(6)),
                    initContainers=[container(g, "plant", f"mkdir /v/a; ln -s ../../../..{CANARY} /v/b", shared), race])
    expect(all(text == "ran" or "/v/a/made" in text for text in said.values()), str(said))
    same(g.host(f"ls /host{CANARY}"), "file\n")


def users(g: Guest) -> None:
    """CVE-2024-40635, CVE-2026-46680, CVE-2026-30892, CVE-2023-25173, CVE-2022-29162, CVE-2019-11245."""
    check(outcomes(g, *(container(g, f"u{uid}", "echo is $(id -u)", image=image(g, f"u{uid}", ACCOUNTS, str(uid)))
                        for uid in (2 ** 31 - 1, 2 ** 32, 2 ** 64))),
          **{f"u{2 ** 31 - 1}": "is 2147483647", f"u{2 ** 32}": "must be between", f"u{2 ** 64}": "must be between"})
    begin(g, container(g, "c", "[ -e /v/again ] && exec sleep 10000; touch /v/again", {"name": "v", "mountPath": "/v"},
                       image=image(g, "named", ACCOUNTS, "1000"), securityContext={"capabilities": {"add": ["NET_ADMIN"]}}), restartPolicy="Always")
    until(lambda: g.get("pod", "confined")["status"]["containerStatuses"][0], lambda c: c["restartCount"] and c["ready"])
    same(g.k("exec", "confined", "--", "/tools/busybox", "grep", "-hE", "^(Uid|Groups|CapInh|CapEff)", "/proc/1/status", "/proc/self/status").split(),
         f"Uid: 1000 1000 1000 1000 Groups: 50 60 CapInh: {0:016} CapEff: {0:016}".split() * 2)
    g.delete("confined")


def kernel(g: Guest) -> None:
    """CVE-2022-0185, CVE-2022-0492, CVE-2020-15257, CVE-2023-2431, and the node's disk by mknod."""
    disk = g.host("cat /sys/class/block/vda/dev").strip().replace(":", " ")
    denied = "Operation not permitted"
    check(outcomes(g, container(g, "unshare", "unshare -Urm true"), container(g, "disk", f"mknod /dev/disk b {disk} && head -c 1 /dev/disk"),
                   container(g, "cgroup", "mount -t cgroup -o none,name=x x /tmp; mkdir /sys/fs/cgroup/x"),
                   container(g, "sockets", "echo abstract $(grep -c @ /proc/net/unix), paths $(grep -c -m1 shim.sock /proc/net/unix)"), hostNetwork=True),
          unshare=denied, disk=f"head: /dev/disk: {denied}", cgroup="permission denied (are you root?) mkdir: can't", sockets="abstract 0, paths 1")
    said = g.k("create", "--validate=false", "-f", "-", check=False, input=json.dumps(
        g.pod("nameless", securityContext={"seccompProfile": {"type": "Localhost", "localhostProfile": ""}})))
    if "localhostProfile" not in said:  # upstream's API takes it, and leaves it to the node
        g.wait_status("nameless", "cannot load seccomp profile")
        g.delete("nameless")


def own_users(g: Guest) -> None:
    check(outcomes(g, container(g, "c", "cat /proc/1/uid_map; touch /new /v/new; stat -c %u /bin /v/new", {"name": "v", "mountPath": "/v"}),
                   hostUsers=False), c=" 65536 0 0")


def apparmor(g: Guest) -> None:
    compiled = subprocess.run(["apparmor_parser", "-qQKS", "--config-file=/dev/null"], check=True, capture_output=True,
                              input=b"profile no-tmp flags=(attach_disconnected) { file, deny /tmp/** w, }").stdout
    g.host(f"cd /host/state; mkdir apparmor; echo {base64.b64encode(compiled).decode()} | base64 -d >apparmor/no-tmp")
    check(outcomes(g, container(g, "c", "cat /proc/1/attr/current; touch /tmp/x"),
                   securityContext={"appArmorProfile": {"type": "Localhost", "localhostProfile": "no-tmp"}}),
          c="no-tmp (enforce) touch: /tmp/x: Permission denied")


STEPS = [("a shell for images without one", prepare), ("nothing of the runtime can be reached from a container", program_and_descriptors),
         ("/proc and /dev are what they seem", proc_and_dev), ("a mount point stays inside under a race", racing_targets),
         ("users are who they should be", users), ("the kernel's dangerous doors are shut", kernel), ("a pod has users of its own", own_users),
         ("a compiled AppArmor profile is loaded from its file", apparmor)]
