"""Debian's nfs-ganesha and rpcbind on the standard ports of the test's network namespace. Needs root.

    /data      NFS 3, 4.0 and 4.1, so that a client has to negotiate
    /old       only NFS 3
    /private   for no client

The files are below NfsServer.dir, which must be on a file system with file handles, such as ext4."""

import os
import pathlib
import shutil
import socket
import subprocess

import cluster
import steps
from waiting import retry

TOOLS = pathlib.Path(cluster.BUILD, "tools").absolute()
PLUGINS = TOOLS / "unpacked/nfs-ganesha-vfs/usr/lib/x86_64-linux-gnu/ganesha"
EXPORTS = {"data": "Protocols = 3, 4; Access_Type = RW;", "old": "Protocols = 3; Access_Type = RW;",
           "private": "Protocols = 3, 4; Access_Type = None;"}
# rpcbind's socket and user exist only in its mount namespace.
RPCBIND = """mount -t tmpfs run /run; mkdir /run/rpcbind
{ cat /etc/passwd; echo _rpc:x:65000:65000::/run/rpcbind:/bin/false; } >/run/passwd; mount --bind /run/passwd /etc/passwd
exec "$0" -f"""


class NfsServer:
    def __init__(self, directory: str | pathlib.Path) -> None:
        self.dir = pathlib.Path(directory).absolute()
        self.rpcbind: subprocess.Popen[bytes] | None = None
        self.ganesha: subprocess.Popen[bytes] | None = None

    def configure(self) -> None:
        shutil.rmtree(self.dir, ignore_errors=True)
        for name in (*EXPORTS, "recovery"):
            (self.dir / name).mkdir(parents=True)
        (self.dir / "ganesha.conf").write_text(
            f'NFS_CORE_PARAM {{ Plugins_Dir = "{PLUGINS}"; mount_path_pseudo = true; Enable_NLM = false; Enable_RQUOTA = false; }}\n'
            f'NFSV4 {{ Minor_Versions = 1, 2; Graceless = true; Only_Numeric_Owners = true; RecoveryRoot = "{self.dir}/recovery"; }}\n'
            "NFS_KRB5 { Active_krb5 = false; }\n" + "".join(
                f'EXPORT {{ Export_Id = {i}; Path = "{self.dir / name}"; Pseudo = /{name}; {rules} Squash = No_Root_Squash;'
                " SecType = sys; Attr_Expiration_Time = 0; FSAL { Name = VFS; } }\n" for i, (name, rules) in enumerate(EXPORTS.items(), 1)))

    def start(self) -> None:
        """After kill(), with the same files."""
        if os.geteuid():
            raise steps.Skip("an NFS server needs root")
        assert os.environ.get("GUEST_NAMESPACE") or os.environ.get("HOST_NODE_NAMESPACE"), "enter a network namespace first"
        if not self.rpcbind:
            self.configure()
            self.rpcbind = subprocess.Popen(["unshare", "-m", "sh", "-ec", RPCBIND, TOOLS / "rpcbind"], stdin=subprocess.DEVNULL)
            retry(lambda: socket.create_connection(("127.0.0.1", 111), 5).close())
        log = self.dir / "ganesha.log"
        log.write_text("")
        self.ganesha = subprocess.Popen(["nsenter", "-m", "-t", str(self.rpcbind.pid), TOOLS / "ganesha.nfsd", "-F", "-f", self.dir / "ganesha.conf",
                                         "-L", log, "-p", "/run/ganesha.pid"], stdin=subprocess.DEVNULL)

        def is_serving() -> None:
            assert "NFS SERVER INITIALIZED" in log.read_text(), log.read_text()[-1000:]
        retry(is_serving)

    def kill(self) -> None:
        """Its clients are left hanging."""
        if self.ganesha:
            self.ganesha.kill()
            self.ganesha.wait()
        self.ganesha = None

    def stop(self) -> None:
        self.kill()
        if self.rpcbind:
            self.rpcbind.kill()
            self.rpcbind.wait()
        self.rpcbind = None
