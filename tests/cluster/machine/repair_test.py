#!/usr/bin/env python3
"""docs/operate/node-tools.md on a control plane node and a worker on Linux hosts. tests/boot/repair_long.py has the appliance's
hostPaths, quotas and full disk. Needs root."""

import gzip
import hashlib
import json
import os
import random
import shutil
import socket
import stat
import struct
import subprocess
import sys
import tarfile
from pathlib import Path

sys.path[:0] = [str(Path(__file__).resolve().parents[2] / name) for name in ("lib", "docs")]
import hosts  # noqa: E402
import pages  # noqa: E402
from pods import boot, inside, pod, thing, wait_event, wait_ready  # noqa: E402
from waiting import DEADLINE, until  # noqa: E402

PAGE, MACHINES = "docs/operate/node-tools.md", "/apis/machine.keelson.dev/v1alpha1/nodemachines"
CONFIG = "api: {audit_policy: {rules: [{level: Metadata, resources: [{group: machine.keelson.dev}]}]}}\n"
READING = ("diskusage", "listfiles", "readfiles", "listimages")
ACTIONS = (*READING, "removefiles", "removeimage", "importvolume", "followlog", "pcap")
CLAIM = {"persistentVolumeClaim": {"claimName": "data"}}
DISK, CONTENT = "keelson-00000000-0000-0000-0000-000000000001", b"photo" * 8000
ON_WORKER = {"nodeName": None, "nodeSelector": {"kubernetes.io/hostname": "node2"}}


class Site(hosts.Hosts):
    shell: pages.Shell
    volume: Path
    exported: dict[str, object]

    def start_command(self, *words: object, stdin: int = subprocess.DEVNULL) -> subprocess.Popen[bytes]:
        return subprocess.Popen([self.binary, *map(str, words)], cwd=self.shell.dir, env=self.shell.env,
                                stdin=stdin, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)

    def keelson(self, *words: object, fails: str = "") -> str:
        command = self.start_command(*words)
        output = command.communicate(timeout=DEADLINE)[0].decode(errors="replace")
        assert (command.returncode != 0) == bool(fails) and fails in output, f"{words}: status {command.returncode}: {output}"
        return output

    def path_of(self, claim: str) -> Path:
        name = self.api().get("persistentvolumeclaim", claim)["spec"]["volumeName"]
        return Path(self.api().get("persistentvolume", name)["spec"]["local"]["path"])


def acl(user: int) -> bytes:
    entries = ((1, 7, -1), (2, 5, user), (4, 5, -1), (16, 5, -1), (32, 0, -1))
    return struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *entry) for entry in entries)


def fill(root: Path) -> None:
    deep = root / "db" / ("d" * 200) / ("e" * 200)
    deep.mkdir(parents=True)
    (root / "db/table").write_bytes(random.Random(1).randbytes(6 << 20))
    for name in ("empty", ".wh.name", "line\nbreak", os.fsdecode(b"\xff\xfe"), "db/plain"):
        (root / name).touch()
    for name, offsets in (("holes", (1 << 20, 5 << 20)), ("only a hole", ())):
        with open(deep / name, "wb") as file:
            for offset in offsets:
                os.pwrite(file.fileno(), b"data" * 2000, offset)
            file.truncate(9 << 20)
    os.link(deep / "holes", root / "link")
    os.link(deep / "holes", root / "db/link")
    os.symlink("/" + "t" * 150, root / "dangling")
    os.mkfifo(root / "fifo")
    os.mknod(root / "whiteout", stat.S_IFCHR | 0o600, 0)
    os.chown(root / "db/table", 3000000000, 70)
    os.chown(root / "db", 70, 70)
    os.lchown(root / "dangling", 5, 6)
    os.chmod(root / "db/table", 0o4750)
    os.chmod(root, 0o2770)
    os.setxattr(root / "db/table", "user.binary", b"\0\n=\xff")
    os.setxattr(root / "db", "user.overlay.opaque", b"y")
    os.setxattr(root / "db", "system.posix_acl_default", acl(99))
    os.setxattr(root / "empty", "system.posix_acl_access", acl(98))
    os.utime(root / "empty", ns=(0, -1500000000))


def describe(root: Path) -> dict[str, object]:
    """All that an archive keeps, with each hard link as the first path of its file."""
    found: dict[str, object] = {}
    first: dict[int, str] = {}
    for path in [root, *sorted(root.rglob("*"))]:
        s, name = path.lstat(), str(path.relative_to(root))
        content = ((hashlib.sha256(path.read_bytes()).hexdigest(), s.st_blocks * 512 < s.st_size / 2) if stat.S_ISREG(s.st_mode)
                   else os.readlink(path) if path.is_symlink() else s.st_rdev)
        xattrs = {x: os.getxattr(path, x) for x in os.listxattr(path, follow_symlinks=False) if x not in ("security.selinux", "trusted.keelson.claim")}
        found[name] = (s.st_mode, s.st_uid, s.st_gid, s.st_mtime_ns, content, xattrs, first.setdefault(s.st_ino, name))
    return found


def is_as_exported(s: Site, root: Path) -> None:
    found = describe(root)
    assert found == s.exported, [(n, found.get(n), s.exported.get(n)) for n in {*found, *s.exported} if found.get(n) != s.exported.get(n)]


def a_pod_has_a_volume(s: Site) -> None:
    boot(s)
    s.shell = pages.Shell(s.dir)
    s.shell.env.update(KUBECONFIG=s.kubeconfig("node1"))
    s.api().create(thing("PersistentVolumeClaim", "data", spec={"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "64Mi"}}}))
    s.api().create(pod("app", "echo started >/v/app.log; echo up; sleep 999", CLAIM, **ON_WORKER))
    wait_ready(s, "app")
    s.volume = s.path_of("data")
    until((s.volume / "app.log").read_text)
    fill(s.volume)


def usage_names_what_uses_the_disk(s: Site) -> None:
    rows = [line.split() for line in s.keelson("disk", "usage", "node2").splitlines()]
    assert rows[1][0] == s.host("node2").data, rows
    by_name = {(row[0], row[4]): row for row in rows[4:]}
    assert by_name["volume", "default/data"][1:3] == ["6.0", "MiB"] and ("log", "default/app") in by_name, rows
    assert any(kind == "image" and "busybox" in name for kind, name in by_name), rows


def files_are_listed_copied_and_removed(s: Site) -> None:
    output = s.shell.run(PAGE, "Which files you can reach")
    assert "6.0 MiB" in next(line for line in output.splitlines() if line.endswith(" db")) and "line\\nbreak" in output, output
    assert (s.shell.dir / "app.log").read_text() == "started\n" and not (s.volume / "app.log").exists()
    (s.volume / (latin_1 := os.fsdecode(b"caf\xe9"))).write_text("not UTF-8")
    assert (copied := s.keelson("files", "copy", "pvc/data", latin_1, "-")).endswith("\nnot UTF-8"), copied
    (s.volume / latin_1).unlink()
    (s.volume / "old/a/b").mkdir(parents=True)
    s.keelson("files", "remove", "pvc/data", "old", fails="--yes")
    s.keelson("files", "remove", "pvc/data", "old", "-y", fails="--recursive")
    s.keelson("files", "remove", "pvc/data", "/", "-r", "-y", fails="--contents empties it")
    s.keelson("files", "remove", "node2", s.volume / "old", "--contents", "-y")
    assert not os.listdir(s.volume / "old")
    (s.volume / "old/c").touch()
    s.keelson("files", "remove", f"pv/{s.volume.name}", "old", "-r", "-y")
    s.keelson("files", "remove", "pvc/data", "old", "-r", "-y", fails="No such file")


def paths_stay_in_their_volume(s: Site) -> None:
    data, outside = Path(s.host("node2").data), Path(s.dir, "outside")
    (outside / "volume").mkdir(parents=True)
    (outside / "volume/file").write_text("private")
    disguise = Path(s.dir, "keelson-00000000-0000-0000-0000-000000000000")
    disguise.symlink_to(outside)
    (s.volume / "trap").mkdir()
    (s.volume / "trap/absolute").symlink_to(outside / "volume")
    (s.volume / "trap/relative").symlink_to("../../../node")
    (s.volume / "trap/mount").mkdir()
    mount = ["nsenter", "--mount", "--target", str(s.first_process("node2"))]
    subprocess.run([*mount, "mount", "--bind", outside / "volume", s.volume / "trap/mount"], check=True)
    try:
        for path, why in ((data / "node", "not in a local volume"), (data / "volumes", "not in a local volume"),
                          (outside / "volume/file", "not in a local volume"), (f"{s.volume}/../../node", "may not contain .."),
                          ("volumes", "not an absolute path"), (disguise / "volume/file", "Not a directory"),
                          (s.volume / "trap/absolute/file", "links are not followed"), (s.volume / "trap/relative/x", "links are not followed"),
                          (s.volume / "trap/mount/file", "No such file")):
            s.keelson("files", "copy", "node2", path, "-", fails=why)
            s.keelson("files", "remove", "node2", path, "-r", "-y", fails=why)
        s.keelson("files", "list", "node1", Path(s.host("node1").data, "keys"), fails="not in a local volume")
        s.keelson("files", "remove", "pvc/data", "trap/absolute", "--contents", "-y", fails="not followed")
        assert "private" not in s.keelson("files", "copy", "pvc/data", "trap", "-")
        s.keelson("files", "remove", "pvc/data", "trap", "-r", "-y", fails="something is mounted")
    finally:
        subprocess.run([*mount, "umount", s.volume / "trap/mount"], check=True)
    s.keelson("files", "remove", "pvc/data", "trap", "-r", "-y")
    assert (outside / "volume/file").read_text() == "private"


def each_action_has_its_own_permission(s: Site) -> None:
    s.shell.run(PAGE, "Grant access")
    rules = {"viewer": {"apiGroups": ["*"], "resources": ["*"], "verbs": ["get", "list", "watch"]},
             "proxy": {"apiGroups": [""], "resources": ["nodes/proxy"], "verbs": ["*"]}}
    for name, rule in rules.items():
        s.api().create(thing("ClusterRole", name, "rbac.authorization.k8s.io/v1", rules=[rule]))
    for name in (*rules, "keelson:file-reader", "keelson:machine-repairer"):
        s.api().create(thing("ClusterRoleBinding", name, "rbac.authorization.k8s.io/v1", roleRef={"kind": "ClusterRole", "name": name},
                             subjects=[{"kind": "User", "name": name}]))

    def status(user: str, method: str, path: str) -> int:
        return s.api().request(method, path, "", Impersonate_User=user)[0]
    for user, allowed in (("viewer", ()), ("proxy", ()), ("keelson:file-reader", READING), ("keelson:machine-repairer", ACTIONS)):
        for action in ACTIONS:
            assert status(user, "POST", f"{MACHINES}/node2/{action}?unknown=1") == (400 if action in allowed else 403), (user, action)
    query = f"readfiles?path={s.volume}/empty"
    assert status("keelson:file-reader", "POST", f"{MACHINES}/node2/{query}") == 200
    assert status("keelson:file-reader", "POST", f"{MACHINES}/node2/{query}&path=/") == 400
    assert status("viewer", "GET", f"{MACHINES}/node2/{query}") == 405
    for path in ("node2/proxy/repair", "node2:10250/proxy//repair", "node2/proxy/x/../%72epair"):
        assert status("proxy", "POST", f"/api/v1/nodes/{path}/{query}") == 403, path
    until(lambda: [e for e in map(json.loads, s.api().text("/logs/audit.log").splitlines())
                   if e["requestURI"].endswith(query) and e["objectRef"]["subresource"] == "readfiles" and e["verb"] == "create"])
    assert f'readfiles on node node2 requested by user "keelson:file-reader": "path={s.volume}/empty"' in Path(s.host("node1").log).read_text()


def each_action_takes_the_timeout_of_client_go(s: Site) -> None:
    for action in ACTIONS:
        query = "volume=none" if action == "importvolume" else "unknown=1"
        status, body = s.api().request("POST", f"{MACHINES}/node2/{action}?timeout=1m0s&{query}", "")[::2]
        assert "timeout" not in str(body) and status == (404 if action == "importvolume" else 400), (action, status, body)
    assert s.api().request("POST", f"{MACHINES}/node2/listfiles?path={s.volume}&timeout=1m0s", "")[0] == 200


def a_running_pod_spoils_an_export_and_prevents_an_import(s: Site) -> None:
    with socket.socket(socket.AF_UNIX) as listener:
        os.chdir(s.volume)
        listener.bind("socket")
        os.chdir("/")
    output = s.keelson("volume", "export", "data", "live.tar")
    assert "Warning: pod default/app is using the volume" in output and "left out: 1" in output, output
    (s.volume / "socket").unlink()
    s.keelson("volume", "import", "data", "live.tar", "-y", fails="pod default/app is using the volume")
    s.keelson("image", "remove", "node2", "busybox:latest", fails="is used by container")
    s.api().delete("pod", "app")
    until(lambda: not os.listdir(Path(s.host("node2").data, "pods")))


def an_archive_keeps_everything(s: Site) -> None:
    s.exported = describe(s.volume)
    assert "Warning" not in s.shell.run("docs/storage/export.md", "Export and import")
    for root in s.volume, s.path_of("copy"):
        is_as_exported(s, root)
    assert s.path_of("copy").is_relative_to(s.host("node1").data) and os.listdir(s.volume.parent) == [s.volume.name]
    assert (s.shell.dir / "data.tar").stat().st_size < 7 << 20
    with tarfile.open(s.shell.dir / "data.tar") as archive:
        assert {os.path.normpath(name) for name in archive.getnames()} == set(s.exported)
    s.shell.script("mkdir by-tar; keelson volume export data - | "
                   "tar -C by-tar --xattrs --xattrs-include='*' --numeric-owner --delay-directory-restore -xpf -")
    by_tar = describe(s.shell.dir / "by-tar")
    for name in ".", "db/table", "link", "db/link", "empty", "dangling":
        assert by_tar[name] == s.exported[name], (name, by_tar[name], s.exported[name])


def a_bad_archive_changes_nothing(s: Site) -> None:
    whole = (s.shell.dir / "data.tar").read_bytes()
    s.shell.script("tar -C by-tar -cf one.tar empty; tar -C by-tar -czf two.tgz db; tar -cf none.tar -T /dev/null; xz -k one.tar")
    one, two, none, xz = ((s.shell.dir / name).read_bytes() for name in ("one.tar", "two.tgz", "none.tar", "one.tar.xz"))
    middle = len(whole) // 2
    for content, why in ((b"", "truncated"), (whole[:middle], "truncated"), (whole[:-512], "truncated"), (whole + whole[:700], "truncated"),
                         (whole[:middle] + bytes([whole[middle] ^ 1]) + whole[middle + 1:], "damaged"),
                         (whole[:520] + b"X" + whole[521:], "damaged"), (one[:512], "truncated"), (one[:1024], "truncated"),
                         (two[:-4], "truncated"), (one + one, "concatenated"), (none, "no entries"), (xz, "gzip or zstd")):
        (s.shell.dir / "bad.tar").write_bytes(content)
        s.keelson("volume", "import", "data", "bad.tar", "-y", fails=why)
        s.keelson("volume", "import", "new", "bad.tar", "--size", "1Mi", "--node", "node2", fails=why)
    s.keelson("volume", "import", "data", "bad.tar", "-y", "--size", "77Gi", fails="the claim data exists and requests")
    is_as_exported(s, s.volume)
    assert os.listdir(s.volume.parent) == [s.volume.name] and not s.api().find("persistentvolumeclaim", "new")


def damage_a_disk(image: Path) -> None:
    """A file system with a data disk's directory, whose volume has a corrupt inode, an unreadable directory and an unreadable block."""
    tree = image.with_suffix(".tree")
    (tree / DISK / "v/folder").mkdir(parents=True)
    (tree / "lost+found").mkdir()
    for name in ("good", "inode", "block", "folder/inside", "../../lost+found/#12"):
        (tree / DISK / "v" / name).write_bytes(CONTENT)
    os.link(tree / DISK / "v/block", tree / DISK / "v/link")
    subprocess.run(["mkfs.ext4", "-q", "-b", "4096", "-O", "^has_journal,^extent,^64bit", "-d", tree, image, "4M"], check=True, capture_output=True)
    edits = f"cd {DISK}/v", "clri inode", "sif block block[2] 1023", "sif folder block[0] 1022"
    subprocess.run(["debugfs", "-w", "-f", "-", image], input="\n".join(edits), text=True, check=True, capture_output=True)


def as_reader(s: Site, request: str) -> tuple[int, object]:
    return s.api().request("POST", f"{MACHINES}/node2/{request}", "", Impersonate_User="keelson:file-reader")[::2]


def only_administrators_read_the_lost_files_of_the_state_disk(s: Site) -> None:
    """A bind mount gives the file system of the data directory a root with a lost+found."""
    root = Path(s.dir, "state")
    (root / DISK).mkdir(parents=True)
    (root / "lost+found").mkdir()
    (root / "lost+found/key").write_text("private")
    on_node = ["nsenter", "--mount", "--target", str(s.first_process("node2"))]
    subprocess.run([*on_node, "mount", "--bind", root, root], check=True)
    try:
        for path in "lost%2Bfound", "lost%2Bfound/", "lost%2Bfound/key", "/.//lost%2Bfound/./key", "%6cost%2bfound%2Fkey":
            status, body = as_reader(s, f"readfiles?path={root}/{path}")
            assert status == 403 and "rights of cluster-admin" in str(body), (path, status, body)
        for parameter in "administrator=true", "%61dministrator=true", "protectKeys=false":
            assert as_reader(s, f"readfiles?path={root}/lost%2Bfound/key&{parameter}")[0] == 400, parameter
        assert as_reader(s, f"listfiles?path={root}/lost%2Bfound")[0] == 200
        assert "private" in s.keelson("files", "copy", "node2", root / "lost+found/key", "-")
    finally:
        subprocess.run([*on_node, "umount", root], check=True)


def a_damaged_disk_is_copied(s: Site) -> None:
    image, disk = Path(s.dir, "damaged.img"), Path(s.dir, "damaged")
    damage_a_disk(image)
    disk.mkdir()
    on_node = ["nsenter", "--mount", "--target", str(s.first_process("node2"))]
    subprocess.run([*on_node, "mount", "-o", "loop,errors=continue", image, disk], check=True)
    try:
        assert "#12" in s.keelson("files", "list", "node2", disk / "lost+found")
        s.keelson("files", "copy", "node2", disk / "lost+found/#12", "found")
        assert as_reader(s, f"readfiles?path={disk}/lost%2Bfound/%2312")[0] == 200
        s.keelson("files", "remove", "node2", disk / "lost+found", "--contents", "-y")
        assert (s.shell.dir / "found").read_bytes() == CONTENT and "#12" not in s.keelson("files", "list", "node2", disk / "lost+found")
        for other in "/lost+found", image.with_suffix(".tree") / "lost+found":
            s.keelson("files", "list", "node2", other, fails="not in a local volume")
        os.truncate(image, 1022 * 4096)
        subprocess.run(["losetup", "-c", subprocess.check_output(["losetup", "-nO", "NAME", "-j", image], text=True).strip()], check=True)
        output = s.keelson("files", "copy", "node2", disk / DISK / "v", "damaged.tar", fails="the archive is incomplete")
    finally:
        subprocess.run([*on_node, "umount", disk], check=True)
    s.keelson("volume", "import", "copy", "damaged.tar", "-y", fails="the archive is incomplete")
    s.keelson("volume", "import", "other", "damaged.tar", "--size", "1Mi", "--node", "node2", fails="the archive is incomplete")
    s.keelson("volume", "import", "copy", "damaged.tar", "-y", "--allow-incomplete")
    root = s.path_of("copy")
    errors = (root / "keelson-read-errors.txt").read_text()
    assert errors in output and sorted(line.split(":")[0] for line in errors.splitlines()) == ["./block", "./folder", "./inode", "./link"], output
    assert (root / "good").read_bytes() == CONTENT and (root / "link").read_bytes() == CONTENT[:8192] + bytes(4096) + CONTENT[12288:], errors


def ordinary_archives_are_imported(s: Site) -> None:
    source = s.shell.dir / "storage/pvc-1_default_uploads"
    (source / "db" / ("d" * 120)).mkdir(parents=True)
    (source / "db" / ("d" * 120) / "file").write_text("long name")
    (source / "db/table").write_text("rows")
    with open(source / "holes", "wb") as file:
        os.pwrite(file.fileno(), b"data", 1 << 20)
    os.link(source / "db/table", source / "link")
    os.symlink("db/" + "t" * 120, source / "symlink")
    for path in [source, *source.rglob("*")]:
        os.lchown(path, 70, 71)
        os.utime(path, (1e9, 1e9), follow_symlinks=False)
    s.shell.env["DIR"] = str(source)
    s.shell.run("docs/start/k3s.md", "Copy a volume")
    target = s.path_of("uploads")
    assert describe(target) == describe(source)

    def imports(command: str, flags: str = "") -> dict[str, object]:
        s.shell.script(f'(cd "$DIR"; {command}) | keelson volume import uploads - -y {flags}')
        return describe(target)

    for command in ("tar -S --format=gnu -c .", "tar -S --format=pax --zstd -c .", "bsdtar --zstd -cf - .", "bsdtar -czf - .",
                    "find . -depth | tar -S --no-recursion -cT -", "tar -Sc . ./db/table"):
        assert imports(command) == describe(source), command
    assert imports('tar -C ../.. -Sc "./storage/${DIR##*/}"', "--strip-components 2") == describe(source)
    assert imports("busybox tar -cz .").keys() == describe(source).keys()
    assert imports("tar --format=ustar -c db/table").keys() == {".", "db", "db/table"} and (target / "db").stat().st_uid == 70
    s.keelson("volume", "import", "uploads", "uploads.tar.gz", "-y", "--strip-components", 1, fails="would be lost")
    s.shell.script("ln -s /tmp out; tar -cf through.tar out; tar -rf through.tar --transform s,^,out/, one.tar")
    s.keelson("volume", "import", "uploads", "through.tar", "-y", fails='cannot open the directory "out"')
    assert (target / "db/table").read_text() == "rows"


def a_pod_waits_for_an_import_into_a_lost_volume(s: Site) -> None:
    shutil.rmtree(s.volume)
    archive, staging = gzip.compress((s.shell.dir / "data.tar").read_bytes(), 1), Path(f"{s.volume}+import")
    for completes in False, True:
        with s.start_command("volume", "import", "data", "-", "-y", stdin=subprocess.PIPE) as command:
            assert command.stdin
            command.stdin.write(archive[:-1000])
            command.stdin.flush()
            until(staging.exists)
            if completes:
                s.keelson("volume", "import", "data", "data.tar", "-y", fails="another import")
                s.api().create(pod("late", "sleep 999", CLAIM))
                wait_event(s, "late", "an archive is being imported")
                assert b"Imported" in command.communicate(archive[-1000:], DEADLINE)[0]
            else:
                command.kill()
        until(lambda: not staging.exists())
        assert s.volume.exists() == completes
    wait_ready(s, "late")
    assert inside(s, "late", "stat -c %s /v/db/table").strip() == str(6 << 20)


def an_image_is_removed(s: Site) -> None:
    assert "busybox:latest" in s.shell.run(PAGE, "Remove an image").partition("Removed")[0]
    assert "busybox:latest" not in s.keelson("image", "list", "node1")
    s.keelson("image", "remove", "node1", "busybox:latest", fails="is not present")
    used = next(line for line in s.keelson("image", "list", "node2").splitlines() if "busybox:latest" in line)
    s.keelson("image", "remove", "node2", used.split()[0], fails="is used by container")


def the_log_is_followed(s: Site) -> None:
    def write(text: str) -> None:
        with open(s.host("node2").log, "a") as log:
            log.write(text)
    write("info bgp: one\ninfo bgp: two\n")
    followers = [s.start_command("logs", "node2", "bgp", "--follow", "--tail", "1") for _ in range(2)]
    try:
        for expected, then in (("two", "info dns: other\ninfo bgp: password=secret\n"), ("password=[redacted]", "")):
            assert [f.stdout and f.stdout.readline() for f in followers] == [f"info bgp: {expected}\n".encode()] * 2
            write(then)
        s.keelson("logs", "node2", "-f", fails="2 clients follow the log")
        s.keelson("files", "list", "pvc/data")
    finally:
        for follower in followers:
            follower.kill()
            follower.communicate()
    until(lambda: s.keelson("logs", "node2", "nothing", "-f", fails="log not found for nothing"))


def packets_are_captured(s: Site) -> None:
    assert "LINUX_SLL2" in s.shell.run(PAGE, "Capture packets")
    with s.start_command("pcap", "node2", "udp.pcap", "--host", f"{hosts.NETWORK}.1", "--port", 9, "--interface", "eth0", "--max-size", "1Ki",
                         "--packet-size", 100, "--duration", "1h") as command, socket.socket(type=socket.SOCK_DGRAM) as sender:
        assert command.stdout and b"Capturing" in command.stdout.readline()
        for port in [10, 9] * 20:
            sender.sendto(b"x" * 300, (s.host("node2").address, port))
        assert b"Wrote" in command.communicate(timeout=DEADLINE)[0]
    lines = s.shell.script("tcpdump -n -r - <udp.pcap 2>/dev/null").splitlines()
    assert len(lines) == 8 and all(line.endswith(f"> {s.host('node2').address}.9: UDP, length 300") for line in lines), lines
    s.keelson("pcap", "node2", "none.pcap", "--interface", "eth9", fails='no interface "eth9"')
    assert s.api().request("POST", f"{MACHINES}/node2/pcap?seconds=3601", "")[0] == 422
    s.shell.check_all_run("tests/cluster/machine/repair_test.py")


if __name__ == "__main__":
    hosts.enter_namespace()
    sys.exit(hosts.run(Site(2, control=1, config=CONFIG), [(step.__name__.replace("_", " "), step) for step in (
        a_pod_has_a_volume, usage_names_what_uses_the_disk, files_are_listed_copied_and_removed, paths_stay_in_their_volume,
        each_action_has_its_own_permission, each_action_takes_the_timeout_of_client_go,
        a_running_pod_spoils_an_export_and_prevents_an_import, an_archive_keeps_everything,
        a_bad_archive_changes_nothing, ordinary_archives_are_imported,
        a_damaged_disk_is_copied, only_administrators_read_the_lost_files_of_the_state_disk,
        a_pod_waits_for_an_import_into_a_lost_volume, an_image_is_removed, the_log_is_followed,
        packets_are_captured)]))
