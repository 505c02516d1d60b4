#!/usr/bin/env python3
"""Completion, as bash, zsh and fish do it on a terminal, against a mock of the API."""

import json
import os
import pty
import re
import select
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from mock_api import DROP, MACHINE, MockAPI, failure, items

import cluster
import command_help
import steps
from control import KEELSON
from waiting import DEADLINE

# What is typed before the tab key, and what the line is afterwards.
CASES = {
    "keelson hea": "keelson health",
    "keelson volume exp": "keelson volume export",
    "keelson help volume exp": "keelson help volume export",
    "keelson logs --fol": "keelson logs --follow",
    "keelson reboot al": "keelson reboot alpha",
    "keelson reboot node/al": "keelson reboot node/alpha",
    "keelson image load a --node alpha,b": "keelson image load a --node alpha,beta",
    "keelson image load a --node=alpha,b": "keelson image load a --node=alpha,beta",
    "keelson logs alpha kern": "keelson logs alpha kernel",
    "keelson volume export d": "keelson volume export data",
    "keelson -n shop volume export o": "keelson -n shop volume export orders",
    "keelson volume export --namespace=shop o": "keelson volume export --namespace=shop orders",
    "keelson volume export --namespace=sh": "keelson volume export --namespace=shop",
    "keelson volume undelete g": "keelson volume undelete gone",
    "keelson files ls pvc/d": "keelson files ls pvc/data",
    "keelson volume restore data --from n": "keelson volume restore data --from nightly",
    "keelson token create --role c": "keelson token create --role control-plane",
    "keelson --context arn:a": "keelson --context arn:aws",
    "keelson --kubeconfig ~/kubeconfig reboot al": "keelson --kubeconfig ~/kubeconfig reboot alpha",
    "keelson volume export data unique": "keelson volume export data unique.tar",
    "keelson restore --image=unique": "keelson restore --image=unique.tar",
    "keelson backup unique": "keelson backup unique.tar",
    "keelson reboot unique": "keelson reboot unique",
    "keelson upgrade status ": "keelson upgrade status to-2",
}
# Each sets up completion, and a key that prints the line and clears it.
SHELLS = {
    "bash": (["--norc"], r"""source <(keelson completion bash); bind -x '"\C-t": printf "<%s|%s>" line "$READLINE_LINE"; READLINE_LINE='"""),
    "zsh": (["-f"], "autoload compinit; compinit -uD; source <(keelson completion zsh); "
                    "show() { printf '<%s|%s>' line $BUFFER >/dev/tty; BUFFER= }; zle -N show; bindkey '^T' show"),
    "fish": (["--no-config"], "set fish_autosuggestion_enabled 0; keelson completion fish | source; "
                              r"""bind \ct 'printf "<%s|%s>" line (commandline); commandline ""'"""),
}


def named(*names: str) -> object:
    return items(*({"metadata": {"name": name}} for name in names))


def script(api: MockAPI) -> None:
    deleted = {"/var/lib/keelson/volumes/pvc-1": {"claim": "gone", "namespace": "default"}}
    nodes = items({"metadata": {"name": "alpha", "annotations": {"machine.keelson.dev/deleted-volumes": json.dumps(deleted)}}},
                  *({"metadata": {"name": name}} for name in ("beta", "al$(touch forged)", "al\x1b[2J", "al b")))
    api.script({"GET /api/v1/nodes*": nodes, "GET /api/v1/namespaces?*": named("default", "shop"),
                "GET /api/v1/namespaces/default/persistentvolumeclaims*": named("data"),
                "GET /api/v1/namespaces/shop/persistentvolumeclaims*": named("orders"),
                f"GET {MACHINE}/backups*": named("nightly"), f"GET {MACHINE}/upgrades*": named("to-2")})


def candidates(api: MockAPI, *words: str) -> list[str]:
    return [line.split("\t")[0] for line in api.run("__complete", *words).splitlines()]


def each_command_and_flag_is_offered(api: MockAPI) -> None:
    for c in command_help.read():
        assert c.words[-1] in candidates(api, *c.words[:-1], c.words[-1][:1]), c.name
        assert {f.name for f in c.flags} <= set(candidates(api, *c.words, "--")), c.name


def only_harmless_names_are_offered(api: MockAPI) -> None:
    script(api)
    assert candidates(api, "reboot", "") == ["alpha", "beta"]
    assert candidates(api, "files", "list", "") == ["alpha", "beta", "pvc/data"]
    assert not api.changes()


def a_failure_offers_nothing(api: MockAPI) -> None:
    for response in DROP, failure(403, "forbidden"), b"<html>":
        api.script({"GET *": response})
        assert candidates(api, "reboot", "") == []
    assert candidates(api, "--kubeconfig", "missing", "files", "list", "") == []
    assert candidates(api, "reboot", "--timeout", "soon", "--nonsense", "a", "b", "") == []


def read_until(fd: int, pattern: bytes) -> re.Match[bytes]:
    output = b""
    while not (match := re.search(pattern, output)):
        assert select.select([fd], [], [], DEADLINE)[0], output
        output += os.read(fd, 65536)
    return match


def complete_in(api: MockAPI, name: str) -> None:
    program = shutil.which(name, path=f"{cluster.TOP}/build/tools/shells/bin") or shutil.which(name)
    if not program:
        raise steps.Skip(f"no {name}: image/prerequisites fetches it if micromamba is installed")
    script(api)
    flags, setup = SHELLS[name]
    ours, theirs = pty.openpty()
    shell = subprocess.Popen(["setsid", "--ctty", program, *flags, "-i"], stdin=theirs, stdout=theirs, stderr=theirs, cwd=api.dir,
                             env=api.environment(PATH=f"{api.dir}/bin:{os.environ['PATH']}", TERM="dumb"))
    try:
        (api.dir / "setup").write_text(setup + "\n")
        os.write(ours, b"source ./setup; printf '<%s>' ready\n")
        read_until(ours, b"<ready>")
        for typed, expected in CASES.items():
            os.write(ours, f"{typed}\t\x14".encode())
            line = read_until(ours, rb"<line\|(.*?)>")[1].decode()
            assert line.strip() == expected, f"{typed}: {line}"
    finally:
        shell.kill()
        shell.wait()
        os.close(ours)
        os.close(theirs)


def bash_completes(api: MockAPI) -> None:
    complete_in(api, "bash")


def zsh_completes(api: MockAPI) -> None:
    complete_in(api, "zsh")


def fish_completes(api: MockAPI) -> None:
    complete_in(api, "fish")


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(prefix="keelson-completion-") as scratch:
        mock = MockAPI(Path(scratch))
        (mock.dir / "bin").mkdir()
        (mock.dir / "bin/keelson").symlink_to(KEELSON)
        (mock.dir / "unique.tar").touch()
        config = json.loads(mock.kubeconfig.read_text())
        config["contexts"].append({**config["contexts"][0], "name": "arn:aws"})
        mock.kubeconfig.write_text(json.dumps(config))
        sys.exit(steps.run([each_command_and_flag_is_offered, only_harmless_names_are_offered, a_failure_offers_nothing,
                            bash_completes, zsh_completes, fish_completes], mock))
