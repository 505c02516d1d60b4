"""PostgreSQL and SQLite in the namespace `shop`, each on a local volume and under constant writes."""

import base64
import os
import shutil
import tarfile
import tempfile
from pathlib import Path
from typing import Callable

import layers
from pc import run
from pods import Object, thing
from postgres import NOBODY, programs
from volume_backups import NAMESPACE, in_shop

NAMES = "postgres", "sqlite"
SECRET = "the value of a Secret of the shop"
LOG_LINE = "a line in the log of the shop"
SCHEMA = "CREATE TABLE IF NOT EXISTS ledger (n int PRIMARY KEY, text text);"
ROWS = "SELECT n, text FROM ledger ORDER BY n"
CLIENTS = {"postgres": "psql -XAtq -v ON_ERROR_STOP=1 --host=127.0.0.1 --username=test postgres",
           "sqlite": "sqlite3 -bail -cmd '.timeout 60000' /v/shop.db"}
# The text of a row names the boot that wrote it, and is nowhere but in the database.
WRITE = """text="row of $(cat /proc/sys/kernel/random/boot_id)"
while echo "INSERT INTO ledger SELECT coalesce(max(n), 0) + 1, '$text' FROM ledger;"; do sleep 0.5; done"""
SCRIPTS = {
    "postgres": f"""[ -d /v/db ] || {{ cp -R /seed /v/new && chmod 700 /v/new && mv /v/new /v/db; }}
(until echo 'SELECT 1' | {CLIENTS['postgres']}; do sleep 3; done; {WRITE} | {CLIENTS['postgres']}) &
exec SERVER -D /v/db --unix_socket_directories= --listen_addresses=127.0.0.1 --jit=off --autovacuum=off --shared_buffers=8MB""",
    "sqlite": f"""echo {LOG_LINE}; (echo 'PRAGMA journal_mode=WAL; {SCHEMA}'; {WRITE}) | {CLIENTS['sqlite']}"""}


def empty_database() -> dict[str, bytes | Object]:
    """As entries below seed/. initdb is much faster here than in a guest."""
    with tempfile.TemporaryDirectory() as directory:
        def as_nobody(*argv: str | Path, text: str = "") -> None:
            run("unshare", "--mount", "sh", "-ec", 'mount --bind "$0" /mnt; cd /mnt; exec "$@"', directory,
                "setpriv", f"--reuid={NOBODY}", f"--regid={NOBODY}", "--clear-groups", *argv, env={**os.environ, "TZ": "UTC"}, input=text)
        shutil.chown(directory, NOBODY, NOBODY)
        as_nobody(programs() / "initdb", "--no-sync", "--no-locale", "--auth=trust", "--username=test", "--wal-segsize=1", "/mnt")
        as_nobody(programs() / "postgres", "--single", "-F", "-D", "/mnt", "--exit_on_error=on", "postgres",
                  text=f"{SCHEMA}\nUPDATE pg_database SET datistemplate = false\nDROP DATABASE template0\nDROP DATABASE template1\n")
        return {f"seed/{path.relative_to(directory)}": {"type": tarfile.DIRTYPE} if path.is_dir() else path.read_bytes()
                for path in sorted(Path(directory).rglob("*"))}


def server() -> str:
    return f"/usr/lib/postgresql/{programs().parent.name}/bin/postgres"


def image_layer() -> bytes:
    """Without the sample keys of its TLS library, which a search of the node's disk would find."""
    zones = f"usr/share/postgresql/{programs().parent.name}/timezonesets/Default"
    binaries = {server()[1:]: programs() / "postgres", "bin/psql": next(Path("/usr/lib/postgresql").glob("*/bin/psql")), "bin/sqlite3": Path("/usr/bin/sqlite3")}
    files = {**binaries, "bin/busybox": Path("/bin/busybox"), zones: programs().parents[4] / zones, "usr/share/zoneinfo/UTC": Path("/usr/share/zoneinfo/UTC"),
             **{path[1:]: Path(path) for path in layers.libraries_of(*binaries.values())}}
    return layers.tar({**{name: path.read_bytes().replace(b"PRIVATE KEY-----", b"EXAMPLE KEY-----") for name, path in files.items()}, **empty_database(),
                       **{f"bin/{name}": layers.link("busybox") for name in "sh cat chmod cp mv sleep sync".split()},
                       f"usr/lib/postgresql/{programs().parent.name}/lib": {"type": tarfile.DIRTYPE},
                       "etc/passwd": f"nobody:x:{NOBODY}:{NOBODY}::/:/bin/false\n".encode()})


def objects(image: str) -> list[Object]:
    found = [thing("Secret", "shop", data={"value": base64.b64encode(SECRET.encode()).decode()})]
    for name in NAMES:
        container = {"name": name, "image": image, "imagePullPolicy": "IfNotPresent", "command": ["/bin/sh", "-c", SCRIPTS[name].replace("SERVER", server())],
                     "env": [{"name": "PGSSLMODE", "value": "disable"}, {"name": "PGGSSENCMODE", "value": "disable"},
                             {"name": "VALUE", "valueFrom": {"secretKeyRef": {"name": "shop", "key": "value"}}}],
                     "volumeMounts": [{"name": "data", "mountPath": "/v"}, {"name": "secret", "mountPath": "/secret"}]}
        pod = {"securityContext": {"runAsUser": NOBODY, "runAsGroup": NOBODY}, "containers": [container],
               "volumes": [{"name": "secret", "secret": {"secretName": "shop"}}]}
        claim = {"metadata": {"name": "data"}, "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "100Mi"}}}}
        found.append(thing("StatefulSet", name, "apps/v1", spec={
            "selector": {"matchLabels": {"app": name}}, "volumeClaimTemplates": [claim], "template": {"metadata": {"labels": {"app": name}}, "spec": pod}}))
    return [thing("Namespace", NAMESPACE), *map(in_shop, found)]


def query(kubectl: Callable[..., str], name: str, sql: str) -> list[str]:
    return kubectl("exec", f"--namespace={NAMESPACE}", f"{name}-0", "--", "sh", "-c", f"echo '{sql};' | {CLIENTS[name]}").splitlines()
