#!/usr/bin/env python3
"""The commands and options of `keelson oci`, each as a process of its own. Limits are in tests/boot/debian_long.py."""

import json
import os
import pathlib
import pty
import signal
import socket
import subprocess
import termios

import bundles
import syscalls
from bundles import Config, Runtime, bind, has, same, shell, soon
from waiting import DEADLINE


def a_container_goes_through_its_life(r: Runtime) -> None:
    r.configure(": >/tmp/began; trap 'exit 3' USR1; sleep 1000 & wait", mounts=[bind(".", "/tmp")], annotations={'a"': "b\n"})
    r.ok("create", "--bundle", str(r.dir), "--pid-file", f"{r.dir}/pid", "c", cwd="/")
    os.remove("config.json")
    state = r.state()
    same([state[key] for key in ("status", "pid", "bundle", "annotations")], ["created", int(shell("cat pid")), str(r.dir), {'a"': "b\n"}])
    same(os.path.exists("began"), False)
    r.ok("start", "c")
    soon(lambda: len(json.loads(r.ok("ps", "-f", "json", "c"))), 2)
    same(len(r.ok("ps", "c", "-eo", "comm,pid").splitlines()), 3)
    same(r.ok("list").splitlines()[1].split()[:3], ["c", str(state["pid"]), "running"])
    same(json.loads(shell("./keelson oci --root state list --format=json"))[0]["owner"], "root")
    r.configure()
    r.refuses("already exists", "create", "c")
    r.refuses("already running", "start", "c")
    r.refuses("not stopped: running", "delete", "c")
    r.ok("kill", "c", "usr1")
    r.becomes("stopped")
    r.refuses("has stopped", "start", "c")
    r.refuses("stopped container", "exec", "c", "true")
    r.ok("kill", "--all", "c", "9")
    r.ok("delete", "c")
    r.refuses("does not exist", "state", "c")
    r.ok("delete", "c", "--force")
    same([os.listdir("state"), (r.group / "c").exists(), os.path.exists("began")], [[], False, True])


def run_passes_streams_signals_and_the_exit_code_on(r: Runtime) -> None:
    r.configure("cat; exit 7")
    same(r.call("run", "--keep", "--no-subreaper", "--no-new-keyring", "--no-pivot", "c", input="typed"), (7, "typed"))
    r.ok("delete", "c")
    r.configure("trap 'exit 9' TERM; echo; sleep 1000 & wait")
    for end, code in (("kill {}", 9), ("./runc --root state delete -f c", 137)):
        with subprocess.Popen([*r.argv, "run", "c"], stdout=subprocess.PIPE) as p:
            assert p.stdout
            p.stdout.readline()
            shell(end.format(p.pid))
            same((p.wait(DEADLINE), r.ok("list", "-q")), (code, ""))


def descriptors_are_passed_only_when_asked(r: Runtime) -> None:
    r.configure("ls /proc/1/fd; echo $LISTEN_FDS $LISTEN_PID")
    run, more = "./runc --root state run", "3</ 4</ 5</"
    same(shell(f"{run} c {more}").split(), list("012"))
    same(shell(f"{run} --preserve-fds 2 c {more}").split(), list("01234"))
    same(shell(f"LISTEN_FDS=1 LISTEN_PID=$$ exec {run} c {more}").split(), list("012311"))
    r.begin()
    r.refuses("descriptor 3 is not open", "exec", "--preserve-fds", "1", "c", "true")


def exec_takes_options_or_a_file(r: Runtime) -> None:
    r.begin(process={"env": ["A=old"]})
    same(r.inside("id -u; id -G; pwd; env | grep ^A=; hostname", "-u", "5:6", "-g", "7", "--cwd=/tmp", "-e", "A=new"), "5 6 7 /tmp A=new keelson")
    same(r.inside("grep -E 'CapEff|CapInh|NoNew' /proc/self/status | cut -f2", "-c", "CAP_CHOWN", "--no-new-privs=false"),
         "0000000000000000 0000000020000421 0")
    same(r.call("exec", "c", "sh", "-c", "exit 4")[0], 4)
    same(r.call("exec", "c", "nothing")[0], 255)
    has(r.ok("exec", "c", "ls", "--help"), "BusyBox")
    for user in ("-1", "4294967296", "root", "1:"):
        r.refuses("must be a number", "exec", "-u", user, "c", "id")
    (r.group / "c/below").mkdir()
    has(r.inside("cat /proc/self/cgroup", "--cgroup", "below"), "0::/below")
    cpu = max(os.sched_getaffinity(0))
    pathlib.Path("process").write_text(json.dumps({"args": ["/bin/sleep", "1000"], "cwd": "/", "execCPUAffinity": {"final": str(cpu)}}))
    with r.listen("pidfd") as listener:
        r.ok("exec", "-d", "-p", "process", "--pid-file", "pid", "--pidfd-socket", "pidfd", "c")
        same(os.sched_getaffinity(int(shell("cat pid"))), {cpu})
        syscalls.pidfd_send_signal(socket.recv_fds(listener.accept()[0], 100, 1)[1][0], signal.SIGKILL)
    soon(lambda: len(json.loads(r.ok("ps", "-f", "json", "c"))), 1)


def read_until(fd: int, text: str) -> str:
    seen = ""
    while text not in seen:
        seen += os.read(fd, 1000).decode()
    return seen


def terminals_go_to_a_socket_or_to_ours(r: Runtime) -> None:
    script = "stty size; tty; test -c /dev/console && read a; echo got $a; read a"
    r.configure(script, process={"terminal": True, "consoleSize": {"width": 90, "height": 30}})
    r.refuses("--console-socket", "create", "c")
    with r.listen("console") as listener:
        r.ok("run", "-d", "--console-socket", "console", "c")
        master = socket.recv_fds(listener.accept()[0], 100, 1)[1][0]
    os.write(master, b"it\n")
    has(read_until(master, "got it"), "30 90", "/dev/pts/0")
    ours, theirs = pty.openpty()
    termios.tcsetwinsize(ours, (11, 22))
    before = termios.tcgetattr(theirs)
    with subprocess.Popen([*r.argv, "exec", "-t", "c", "sh", "-c", script], stdin=theirs, stdout=theirs) as p:
        has(read_until(ours, "/dev/pts/1"), "11 22")
        os.write(ours, b"more\r\r")
        read_until(ours, "got more")
    same((p.returncode, termios.tcgetattr(theirs)), (0, before))
    same(r.ok("exec", "-t", "c", "seq", "20000").split()[-1], "20000")


def pause_freezes_and_signals_reach_all(r: Runtime) -> None:
    r.begin("sleep 1000 & sleep 1000 & wait", linux={"namespaces": ({"type": "mount"}, {"type": "uts"})})
    soon(lambda: len(json.loads(r.ok("ps", "-f", "json", "c"))), 3)
    r.refuses("not paused", "resume", "c")
    r.ok("pause", "c")
    same(r.state()["status"], "paused")
    has((r.group / "c/cgroup.events").read_text(), "frozen 1")
    r.refuses("--ignore-paused", "exec", "c", "true")
    with subprocess.Popen([*r.argv, "exec", "--ignore-paused", "c", "true"]) as p:
        soon(lambda: len(json.loads(r.ok("ps", "-f", "json", "c"))), 4)
        r.ok("resume", "c")
    same(p.returncode, 0)
    r.ok("kill", "-a", "c")
    soon(lambda: r.ok("ps", "-f", "json", "c"), "[]\n")
    r.ok("delete", "-f", "c")
    r.ok("create", "c")
    r.ok("pause", "c")  # for the delete that follows each test


def events_tell_usage_until_the_end(r: Runtime) -> None:
    r.begin()
    same(json.loads(r.ok("events", "--stats", "c"))["data"]["cpu"]["usage"].keys(), {"total", "kernel", "user"})
    with subprocess.Popen([*r.argv, "events", "--interval", "20ms", "c"], stdout=subprocess.PIPE) as p:
        assert p.stdout
        same([json.loads(p.stdout.readline())["type"] for _ in range(2)], ["stats"] * 2)
        r.ok("kill", "c", "KILL")
        p.communicate(timeout=DEADLINE)
    same(p.returncode, 0)


def hook(script: str, **more: object) -> list[Config]:
    return [{"path": "/bin/sh", "args": ["sh", "-c", script], **more}]


def hooks_run_in_order_with_the_state(r: Runtime) -> None:
    stages = json.loads(r.ok("features"))["hooks"]
    told = "echo $STAGE $(cat /proc/sys/kernel/hostname) $(cat) >>" + f"{r.dir}/told"
    pid = r.begin(hostname="within", mounts=[{"type": "bind", "source": ".", "destination": str(r.dir)}],
                  hooks={stage: hook(told, env=[f"STAGE={stage}", "PATH=/bin"]) for stage in stages})
    r.ok("delete", "-f", "c")
    lines = [line.split(" ", 2) for line in shell("cat told").splitlines()]
    same([(stage, name == "within", json.loads(state)["status"], json.loads(state)["pid"]) for stage, name, state in lines],
         [("prestart", False, "created", pid), ("createRuntime", False, "created", pid), ("createContainer", True, "created", pid),
          ("startContainer", True, "created", pid), ("poststart", False, "running", pid), ("poststop", False, "stopped", 0)])


def a_hook_that_fails_stops_the_container_or_warns(r: Runtime) -> None:
    r.cannot_create("exited with status 3: why", hooks={"createContainer": hook("echo why; exit 3"), "poststop": hook("touch tidied")})
    same(os.path.exists("tidied"), True)
    r.cannot_create("timed out", hooks={"prestart": hook("exec sleep 1000", timeout=1)})
    has(r.run("echo ran", hooks={"poststart": hook("false"), "poststop": hook("false")}), "ran", "poststart hook #0", "poststop hook #0")
    r.configure(hooks={"startContainer": hook("false")})
    r.ok("create", "c")
    r.refuses("startContainer hook #0", "start", "c")
    same(r.state()["status"], "stopped")


def a_create_that_is_killed_can_be_deleted(r: Runtime) -> None:
    r.configure(hooks={"createRuntime": hook("./runc --root state state c >seen; kill -9 $PPID")})
    same(r.call("create", "c")[0], -9)
    has(shell("cat seen"), '"creating"')
    r.becomes("stopped")
    r.ok("delete", "c")
    same((r.group / "c").exists(), False)


def of_many_starts_one_wins(r: Runtime) -> None:
    r.configure()
    for command in ("create", "start"):
        racers = [subprocess.Popen([*r.argv, command, "c"], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) for _ in range(6)]
        same(sorted(p.wait(DEADLINE) for p in racers), [0] + [1] * 5)
    r.refuses("cgroup is not empty", "create", "other")
    same(r.state()["status"], "running")


def a_cgroup_that_was_there_stays_and_can_be_used_again(r: Runtime) -> None:
    (r.group / "c").mkdir(parents=True)
    for _ in range(2):
        r.begin("sleep 1000 & wait", linux={"namespaces": ({"type": "mount"}, {"type": "uts"})})
        soon(lambda: len(json.loads(r.ok("ps", "-f", "json", "c"))), 2)
        r.ok("delete", "-f", "c")
    (r.group / "c").rmdir()


def a_user_runs_containers_without_root(r: Runtime) -> None:
    shell("mkdir own; cp -a rootfs own; chown -R 4321:4321 own")
    user = {"user": 4321, "group": 4321, "extra_groups": [], "cwd": "own"}
    r.ok("spec", "--rootless", **user)
    r.refuses("exists", "spec", **user)
    shell("""sed -i 's/"terminal": true/"terminal": false/; s/"sh"/"sleep", "1000"/' own/config.json""")
    r.ok("--root", "state", "run", "-d", "c", **user)
    try:
        same(r.ok("--root", "state", "exec", "c", "cat", "/proc/1/uid_map", **user).split(), ["0", "4321", "1"])
    finally:
        r.ok("--root", "state", "delete", "-f", "c", **user)


def what_cannot_be_done_is_refused_by_name(r: Runtime) -> None:
    for why, *words in (("CRIU", "checkpoint", "--image-path", "x", "c"), ("CRIU", "restore", "c"), ("unknown option --x", "run", "--x", "c"),
                        ("invalid container ID", "delete", "-f", ".."), ("ID is required", "state"), ("table|json", "list", "-f", "x")):
        r.refuses(why, *words)
    r.refuses("does not exist", "--log", "log", "--log-format", "json", "--debug", "start", "none")
    same([json.loads(line)["level"] for line in shell("cat log").splitlines()], ["debug", "error"])
    r.cannot_create("process.selinuxLabel", process={"selinuxLabel": "x"})
    r.cannot_create("linux.intelRdt", linux={"intelRdt": {"closID": "x"}})
    r.cannot_create("cgroup v1", linux={"resources": {"network": {"classID": 1}}})
    r.cannot_create("executable file not found in $PATH", process={"args": ("nothing",)})
    r.cannot_create("mount source /nothing", mounts=[bind("/nothing", "/v")])
    r.cannot_create("root.path", root={"path": "nothing"})
    if ":memory:" in shell("cat /proc/self/cgroup"):
        r.cannot_create("memory controller in cgroup v1", linux={"resources": {"memory": {"limit": 1 << 30}}})
    r.configure()
    has(shell("unshare -m sh -c 'mount -t tmpfs v1 /sys/fs/cgroup && mkdir -p /sys/fs/cgroup/memory/tasks &&"
              "! ./runc --root state create c' 2>&1"), "only cgroup v1")


def readiness_is_passed_on_to_the_supervisor(r: Runtime) -> None:
    """systemd-notify speaks, with the machine's libraries."""
    machine = [bind(path, path, "ro") for path in ("/usr", "/lib", "/lib64")]
    say = "/usr/bin/systemd-notify --no-block"
    for name, commands in ((f"{r.dir}/notify", ["create", "start"]), ("@notify", ["run -d"]), ("@attended", ["run"])):
        env = {"NOTIFY_SOCKET": name}
        r.configure(f"{say} STATUS=early; {say} --ready MAINPID=1; exec sleep 1000", mounts=machine, process={"user": {"uid": 7}})
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as supervisor:
            supervisor.settimeout(DEADLINE)
            supervisor.bind(name.replace("@", "\0"))
            for command in commands[:-1]:
                r.ok(command, "c", env=env)
            last = subprocess.Popen([*r.argv, *commands[-1].split(), "c"], env=env, stdin=subprocess.DEVNULL)
            said = supervisor.recv(100).decode()
            same(said, f"MAINPID={last.pid if commands == ['run'] else r.state()['pid']}\nREADY=1\n")
            if commands != ["run"]:
                same((supervisor.recv(100), last.wait(DEADLINE)), (b"BARRIER=1", 0))
        r.ok("delete", "-f", "c")
        last.wait(DEADLINE)
    r.configure("exit 1")
    r.ok("run", "-d", "c", env=env)  # does not wait for one that has ended


def every_option_of_runc_is_known(r: Runtime) -> None:
    for command in ("", *"create start state kill delete run exec list ps events update pause resume spec features".split()):
        theirs = shell(f"/usr/sbin/runc {command} --help | grep -oE '^ +--[a-z0-9-]+' | grep -v help || true")
        has(shell(f"./runc {command} --help"), *theirs.split())


if __name__ == "__main__":
    bundles.main(a_container_goes_through_its_life, run_passes_streams_signals_and_the_exit_code_on, descriptors_are_passed_only_when_asked,
                 exec_takes_options_or_a_file, terminals_go_to_a_socket_or_to_ours, pause_freezes_and_signals_reach_all,
                 events_tell_usage_until_the_end, hooks_run_in_order_with_the_state, a_hook_that_fails_stops_the_container_or_warns,
                 a_create_that_is_killed_can_be_deleted, of_many_starts_one_wins, a_cgroup_that_was_there_stays_and_can_be_used_again,
                 a_user_runs_containers_without_root, readiness_is_passed_on_to_the_supervisor,
                 what_cannot_be_done_is_refused_by_name, every_option_of_runc_is_known)
