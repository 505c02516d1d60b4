#!/usr/bin/env python3
"""The command-line flags of released versions still work, enumerated values are case-insensitive, and
the source reads no configuration key by a former name. For the effect of former keys, see
tests/unit/machine/config/released_keys_test.c. released_flags/ lists the commands, flags and configuration keys of each release
from 0.2.0 on. To add one:  KEELSON=ITS_PROGRAM released_flags_test.py --write VERSION"""

import os
import re
import socket
import subprocess
import sys
import tempfile
from pathlib import Path

TOP = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
sys.path.insert(0, os.path.join(TOP, "tests", "lib"))
import cluster  # noqa: E402
import command_help  # noqa: E402
import steps  # noqa: E402
from control import KEELSON, expect  # noqa: E402
from waiting import DEADLINE, retry  # noqa: E402

RELEASES = Path(TOP, "tests/golden/released_flags")
TOKEN = "abcdef.0123456789abcdef"


def keelson(*args: str) -> str:
    p = subprocess.run([KEELSON, *args], capture_output=True, text=True, timeout=DEADLINE)
    return p.stdout + p.stderr


def expect_output(args: list[str], message: str, log_path: str) -> None:
    """Also for a command that keeps running after it has printed the message."""
    def check() -> None:
        with open(log_path) as f:
            output = f.read()
        expect(message in output and "unknown option" not in output, f"{args}: {output}")

    with open(log_path, "w") as log:
        process = subprocess.Popen([KEELSON, *args], stdout=log, stderr=log)
    try:
        retry(check)
    finally:
        process.terminate()
        process.wait(DEADLINE)


def run_flags_configure_a_control_plane(tmp: str) -> None:
    ports = {flag: cluster.free_port() for flag in ("--listen", "--peer-listen", "--etcd-listen")}
    with open(f"{tmp}/run.yaml", "w") as f:
        f.write("endpoint: from-config.example:6443\n")
    args = [KEELSON, "run", "--data", f"{tmp}/data", "--role", "Control", "--config", f"{tmp}/run.yaml"]
    args += [f"{flag}=127.0.0.1:{port}" for flag, port in ports.items()]
    process = subprocess.Popen(args, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    try:
        kubeconfig = retry(lambda: open(f"{tmp}/data/admin.kubeconfig").read())
        expect("from-config.example:6443" in kubeconfig, "the kubeconfig lacks the endpoint of --config")
        for port in ports.values():
            socket.create_connection(("127.0.0.1", port), DEADLINE).close()
    finally:
        process.terminate()
        process.wait(DEADLINE)


def the_other_flags_reach_their_readers(tmp: str) -> None:
    """Each value is one that only the flag's own reader rejects."""
    run = ["run", "--data", f"{tmp}/other", "--listen", f"127.0.0.1:{cluster.free_port()}"]
    control, join = [*run, "--role", "control"], ["--join", "127.0.0.1:1", "--token", TOKEN]
    for args, message in [
        ([*run, "--role", "both"], "expected all, control or node"),
        ([*control, "--join", "nowhere"], "each HOST:PORT"),
        ([*control, "--token", "short"], "a bootstrap token"),
        ([*control, *join, "--ca-hash", "md5:0"], "sha256:"),
        ([*control, *join, "--join-role", "master"], "worker or control-plane"),
        ([*control, *join, "--join-role", "WORKER"], "joining as a worker"),
        ([*run, "--role", "NODE", *join, "--join-role", "Control-Plane"], "joining as a control plane node"),
        ([*control, "--restore", f"{tmp}/no-backup"], "no-backup"),
        ([*control, "--tpm", f"{tmp}/no-tpm"], "no-tpm"),
        (["config", "new", "--image", f"{tmp}/no-image", "--out", f"{tmp}/new"], "no-image"),
        (["config", "put", "--image", f"{tmp}/no-image", f"{tmp}/run.yaml"], "no-image"),
        (["image", "load", "--kubeconfig", f"{tmp}/no-kubeconfig", "--node", "a", f"{tmp}/run.yaml"], "no-kubeconfig"),
        (["oci", "--root", f"{tmp}/oci", "--log-format", "JSON", "state", "none"], '"level":"error"'),
    ]:
        expect_output(args, message, f"{tmp}/log")


def config_new_flags_shape_its_files(tmp: str) -> None:
    keelson("config", "new", "--name", "first", "--endpoint", "a.example:1", "--out", f"{tmp}/new")
    with open(f"{tmp}/new/keelson.yaml") as f:
        expect("name: first\nendpoint: a.example:1\n" in f.read(), "keelson.yaml lacks the name or the endpoint")


def former_keys_are_listed_and_never_read(_: str) -> None:
    former = re.findall(r"^    formerly: `(.*)`$", keelson("config", "keys"), re.M)
    expect({"pods.most", "pods.reserved.memory", "pods.shutdown[].seconds"} <= set(former), f"{former}")
    # Readers also start from an enclosing object, so distinctive last components count too.
    current = {part for key in re.findall(r"^\S+$", keelson("config", "keys"), re.M) for part in key.split(".")}
    names = {"pods.reserved", "pods.shutdown", "pods.topology", *former}
    names |= {last for key in former if "_" in (last := key.split(".")[-1]) and last not in current}
    found = subprocess.run(["grep", "-rnF", "--include=*.c", "--exclude=config_keys.c", "-f-", "core", "drivers"], cwd=TOP,
                           input="".join(f'"{name}"\n' for name in names), capture_output=True, text=True)
    expect(found.returncode == 1, found.stdout + found.stderr)


def interface() -> set[str]:
    """Each command, each command with each of its flags, and each configuration key by all its names."""
    found = {f"key {name or former}" for name, former in re.findall(r"^(\S+)$|^    formerly: `(.*)`$", keelson("config", "keys"), re.M)}
    for c in command_help.read():
        command = "keelson" if c.name == "options" else f"keelson {c.name}"
        found |= {command, *(f"{command} {name}" for flag in c.flags for name in (flag.name, flag.letter) if name)}
    return found


def no_command_flag_or_key_is_removed(_: str) -> None:
    released = {line for path in RELEASES.iterdir() for line in path.read_text().splitlines()}
    expect({"keelson logs -p", "keelson run --data", "key pods.max_pods"} <= released, "the lists are incomplete")
    expect(not (removed := released - interface()), sorted(removed))


def new_keys_wait_for_the_stored_format(_):
    released = {line for path in RELEASES.iterdir() for line in path.read_text().splitlines()}
    listed = re.findall(r'\{"(\S+)", GATE_\w+(?:, NULL)?\},', Path(TOP, "core/machine/config/config_format.c").read_text())
    missing = [line for line in interface() - released
               if line.startswith("key ") and not any(f"{line}.".startswith(f"key {path}.") for path in listed)]
    expect(not missing, f"add to core/machine/config/config_format.c: {missing}")


if __name__ == "__main__":
    if sys.argv[1:2] == ["--write"]:
        (RELEASES / f"{sys.argv[2]}.txt").write_text("".join(f"{line}\n" for line in sorted(interface())))
        sys.exit(0)
    with tempfile.TemporaryDirectory() as directory:
        os.chmod(directory, 0o755)
        sys.exit(steps.run([run_flags_configure_a_control_plane, the_other_flags_reach_their_readers,
                            config_new_flags_shape_its_files, former_keys_are_listed_and_never_read,
                            no_command_flag_or_key_is_removed, new_keys_wait_for_the_stored_format], directory))
