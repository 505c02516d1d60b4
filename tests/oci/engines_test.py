#!/usr/bin/env python3
"""Podman and containerd with our runtime under the name runc. Their limits are in tests/boot/debian_long.py."""

import os
import pathlib
import shlex
import subprocess

import bundles
from bundles import Runtime, has, same, shell, soon
from waiting import DEADLINE


def engine(command: str, status: int = 0) -> str:
    p = subprocess.run(shlex.split(command), input="", capture_output=True, text=True, timeout=DEADLINE)
    if p.returncode != status:
        raise AssertionError(f"{command}: status {p.returncode}: {p.stdout}{p.stderr}")
    return " ".join((p.stderr if status else p.stdout).split())


def hide_the_machines_state() -> None:
    """Both keep things in fixed places, whatever their roots."""
    shell("for d in /run /var/lib /dev/shm /etc/cni /opt; do [ ! -d $d ] || mount -t tmpfs test $d; done")


def podman_runs_execs_pauses_and_removes(r: Runtime) -> None:
    hide_the_machines_state()
    podman = f"podman --runtime {r.dir}/runc --cgroup-manager cgroupfs --storage-driver vfs --events-backend none --network-config-dir {r.dir}/nets"
    run = f"{podman} run --cgroup-parent /{r.dir.name} --pids-limit 0"
    shell(f"tar -C rootfs -c . | {podman} import -q - box")
    try:
        name = engine(f"{run} --network none -d --name c --read-only -v {r.dir}/config.json:/file:ro box sleep 1000")
        same(shell("./runc list -q").strip(), name)
        same(engine(f"{podman} exec -u web c sh -c 'id -u; grep Seccomp: /proc/self/status; touch /dev/shm/x; test -s /file'"), "1883 Seccomp: 2")
        same(engine(f"{podman} exec -t c tty"), "/dev/pts/0")
        engine(f"{podman} exec c nothing", 127)
        engine(f"{podman} exec c /etc", 126)  # crun's issue 511
        engine(f"{podman} pause c")
        has(shell(f"./runc state {name}"), "paused")
        engine(f"{podman} unpause c")
        has(engine(f"{run} --rm -t --network container:c --pid container:c box ps"), "sleep 1000")
        same(engine(f"{run} --rm --network none --uidmap 0:200000:65536 box cat /proc/1/uid_map"), "0 200000 65536")
        engine(f"{run} --rm --network none box sh -c 'exit 5'", 5)
        engine(f"{run} --rm --network none box nothing", 127)
        engine(f"{podman} stop -t 0 c")
        same(engine(podman + " inspect -f {{.State.ExitCode}} c"), "137")
    finally:
        engine(f"{podman} rm -af -t 0")
    same(shell("./runc list -q"), "")


def containerd_runs_execs_pauses_and_removes(r: Runtime) -> None:
    hide_the_machines_state()
    pathlib.Path("containerd.toml").write_text('version = 2\ndisabled_plugins = ["io.containerd.grpc.v1.cri"]\n')
    ctr, ours = f"ctr -a {r.dir}/socket", "./runc --root /run/containerd/runc/default"
    run = f"{ctr} run --cgroup /{r.dir.name}/c --seccomp --env PATH=/bin --rootfs"
    daemon = subprocess.Popen(["containerd", "-c", "containerd.toml", "-a", f"{r.dir}/socket", "-l", "fatal"], stderr=subprocess.DEVNULL,
                              env={"PATH": f"{r.dir}:{os.environ['PATH']}"})
    try:
        soon(lambda: os.path.exists("socket"), True)
        same(engine(f"{run} --rm {r.root} once echo hello"), "hello")
        has(engine(f"{run} --rm {r.root} once nothing", 1), "executable file not found")
        engine(f"{run} -d {r.root} c sleep 1000")
        same(engine(f"{ctr} task exec --exec-id e c cat /proc/1/comm"), "sleep")
        engine(f"{ctr} task exec --exec-id e c sh -c 'exit 5'", 5)
        has(engine(f"{ctr} task ps c"), (r.group / "c/cgroup.procs").read_text().strip())
        engine(f"{ctr} task pause c")
        has(shell(f"{ours} state c"), "paused")
        engine(f"{ctr} task resume c")
        engine(f"{ctr} task kill -s KILL c")
        soon(lambda: engine(f"{ctr} task list").split()[-1], "STOPPED")
    finally:
        subprocess.run(f"{ctr} task rm -f c; {ctr} container rm c", shell=True, capture_output=True)
        daemon.terminate()
        daemon.wait(DEADLINE)
    same((shell(f"{ours} list -q"), (r.group / "c").exists()), ("", False))


if __name__ == "__main__":
    bundles.main(podman_runs_execs_pauses_and_removes, containerd_runs_execs_pauses_and_removes)
