"""`nfs:` volumes against Debian's nfs-ganesha, and the guide docs/storage/nfs.md."""
import atexit
import os
import sys
import tempfile

import cluster
import name_servers
import pods
from control import expect
from guest import Guest
from nfs_server import NfsServer
from pods import Object, same, thing, until

sys.path.insert(0, os.path.join(cluster.TOP, "tests", "docs"))
import pages  # noqa: E402

ORDER = 5
SERVER = NfsServer(os.path.join(cluster.BUILD, "test-nfs"))
HOST6 = "fec0::2"  # the host on QEMU's user network
atexit.register(SERVER.stop)


def configure(g: Guest) -> None:
    g.settings["network"] = {"dns": [cluster.HOST]}
    names = name_servers.Scripted("127.0.0.1", 53)
    names.script = lambda asked, _: [name_servers.answer(asked, cluster.HOST if b"\3nas\4test\0" in asked else None)]


def inline(path: str, server: str = cluster.HOST, **more: object) -> Object:
    return {"nfs": {"server": server, "path": path, **more}}


def claimed(g: Guest, name: str, *options: str, path: str = "/data") -> list[Object]:
    """A PersistentVolume with these mount options, its claim and its pod, all of one name."""
    both = {"accessModes": ["ReadWriteMany"], "storageClassName": ""}
    return [thing("PersistentVolume", name, spec={**both, **inline(path), "capacity": {"storage": "1Mi"}, "mountOptions": options}),
            thing("PersistentVolumeClaim", name, spec={**both, "volumeName": name, "resources": {"requests": {"storage": "1Mi"}}}),
            g.pod(name, volume={"persistentVolumeClaim": {"claimName": name}})]


def events(g: Guest, reason: str) -> dict[str, str]:
    return {e["involvedObject"]["name"]: e["message"] for e in g.api().list("events", fieldSelector=f"reason={reason}")}


def on_the_node(g: Guest) -> str:
    return g.host("grep io~nfs /proc/1/mounts; ls -d /host/var/lib/kubelet/pods/*/volumes/*~nfs/* 2>/dev/null; true")


def guide(g: Guest) -> None:
    # Shows Volume: nfs
    SERVER.start()
    with tempfile.TemporaryDirectory() as directory:
        shell = pages.Shell(directory)
        shell.env.update(KUBECONFIG=g.kubeconfig(), NFS_SERVER="nas.test", NFS_PATH="/data", IMAGE=g.image,
                         PATH=f"{shell.env['PATH']}:{shell.dir}/build/tools")
        shell.run("docs/storage/nfs.md", "1. Create a PersistentVolume")
        said = shell.run("docs/storage/nfs.md", "2. Use it in a pod")
        expect("nas.test:/data /data nfs4 rw,noatime,vers=4.1," in said, said)
        shell.run("docs/storage/nfs.md", "3. Clean up")
        same((SERVER.dir / "data/hello").read_text(), "hello\n")
        shell.check_all_run("tests/boot/containers/nfs.py")


def versions(g: Guest) -> None:
    g.host("ip address add fec0::15/64 dev eth0")
    volumes = {"six": inline("/data", HOST6), "old": inline("/old"), "ro": inline("/data", readOnly=True),
               "three": {"persistentVolumeClaim": {"claimName": "three"}}}
    mounts = [*({"name": name, "mountPath": f"/{name}"} for name in volumes), {"name": "six", "mountPath": "/sub", "subPath": "a/b"}]
    g.apply(*claimed(g, "three", "nfsvers=3,nolock", "soft", "bg", "nosuid")[:2],
            g.pod("versions", volumes=[{"name": name, **source} for name, source in volumes.items()],
                  container={"volumeMounts": mounts}, securityContext={"fsGroup": 1234}))
    g.wait_ready("versions")
    said = g.inside("versions", "echo 6 >/six/file; echo 3 >/old/file; echo sub >/sub/file; flock /old/file true; flock /six/file true; "
                                "touch /ro/file 2>&1; cat /three/file; grep nfs /proc/mounts")
    expect("Read-only file system\n6\n" in said, said)
    options = {line.split()[1]: set(line.split()[3].split(",")) for line in said.splitlines()[2:]}
    for where, wanted in {"/six": {"vers=4.1", "proto=tcp6", "hard"}, "/old": {"vers=3", "nolock"}, "/three": {"vers=3", "soft", "nosuid"}}.items():
        expect(wanted <= options[where], said)
    (SERVER.dir / "data/a/b/theirs").write_text("from the server")
    until(lambda: g.inside("versions", "cat /sub/theirs; true"), lambda read: read == "from the server")
    same([(SERVER.dir / name).read_text() for name in ("old/file", "data/a/b/file")], ["3\n", "sub\n"])
    same((SERVER.dir / "data").stat().st_gid, 0)
    warned = until(lambda: pods.events(g.api(), reason="NFSLocalLocks"), bool)
    expect('"old"' in warned and '"three"' not in warned, warned)
    uid = g.get("pod", "versions")["metadata"]["uid"]
    same(sorted(line.split()[1] for line in on_the_node(g).splitlines() if " nfs" in line),
         [f"/var/lib/kubelet/pods/{uid}/volumes/kubernetes.io~nfs/{name}" for name in sorted(volumes)])
    g.delete("versions")
    same((on_the_node(g), (SERVER.dir / "data/file").read_text()), ("", "6\n"))


def failures(g: Guest) -> None:
    wanted = {"name": "cannot resolve none.test: no such host", "closed": f"cannot connect to {cluster.HOST}:2050",
              "missing": "NFS 4: the server has no such export", "private": "access denied", "older": "does not support this version",
              "option": "rejects the mount options", "lock": "needs rpcbind and rpc.statd", "ancient": "vers=2 is not supported"}
    options = {"closed": ["port=2050"], "older": ["vers=4.0"], "option": ["vers=4.1", "hrad"], "lock": ["vers=3", "lock"], "ancient": ["vers=2"]}
    volumes = {"name": inline("/data", "none.test"), "missing": inline("/missing"), "private": inline("/private"),
               **{name: {"persistentVolumeClaim": {"claimName": name}} for name in options}}
    g.apply(*(one for name, these in options.items() for one in claimed(g, name, *these)[:2]),
            g.pod("failures", volumes=[{"name": name, **source} for name, source in volumes.items()],
                  container={"volumeMounts": [{"name": name, "mountPath": f"/{name}"} for name in volumes]}))
    try:
        until(lambda: pods.events(g.api(), "failures", reason="FailedMount"),
              lambda said: all(any(f'"{name}"' in line and text in line for line in said.splitlines()) for name, text in wanted.items()))
        same(g.get("pod", "failures")["status"]["phase"], "Pending")
    finally:
        g.delete("failures")
    same(on_the_node(g), "")


STEPS = [("the NFS guide works, with a server given by name", guide),
         ("NFS versions are negotiated, over IPv4 and IPv6, and mount options apply", versions),
         ("each kind of NFS failure has its event, and leaves nothing behind", failures)]
