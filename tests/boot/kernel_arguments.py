"""Steps for kernel.arguments on a guest of slots.py, in the order in which they build on each other."""

import re

import slots
from slots import Node, Object

import incidents
import pages
import pods
from pc import run
from pods import same, until

PAGE = "docs/operate/kernel.md"
GOOD = ["iommu=pt memmap=64K$0x18690000", "console=ttyS0,115200n8"]
PANIC = "rdinit=/missing"


def command_line(n: Node) -> str:
    log = until(lambda: n.api().text("/api/v1/nodes/node1/proxy/logs/?query=kernel&pattern=Kernel.command.line"), bool)
    assert (n.build / "cmdline").read_text() in log, log
    return str(log)


def runs_with(n: Node, arguments: list[str]) -> None:
    line = command_line(n)
    assert re.search(rf"keelson\.arguments=\w+ {re.escape(' '.join(arguments))}(\s|$)", line), line


def configuration(arguments: list[str]) -> Object:
    return {"apiVersion": "machine.keelson.dev/v1alpha1", "kind": "NodeConfiguration", "metadata": {"name": "arguments"},
            "spec": {"trialSeconds": 400, "config": {"kernel": {"arguments": arguments}}}}


def change(n: Node, arguments: list[str], phase: str) -> str:
    """Returns the message of the node's final phase."""
    before = until(lambda: n.status()["configuration"], bool).get("request")
    n.api().apply(configuration(arguments))
    found = until(lambda: n.status()["configuration"],
                  lambda s: s.get("request") != before and s["phase"] in ("Confirmed", "Reverted", "Refused"), 1200)
    assert found["phase"] == phase, found.get("message")
    return str(found.get("message", ""))


def boot_with_file(n: Node, argument: str) -> None:
    n.stop()
    (n.dir / "changed.yaml").write_text((n.dir / "node1/keelson.yaml").read_text() + f"kernel: {{arguments: [{argument}]}}\n")
    run("mcopy", "-o", "-i", f"{n.disk.path}@@1M", n.dir / "changed.yaml", "::keelson.yaml")
    n.power_on()
    n.wait_ready(after=n.wait("kernel.arguments have changed").end())


def from_the_file(n: Node) -> None:
    """kernel arguments in keelson.yaml are tried and confirmed"""
    boot_with_file(n, "nosmt")
    n.wait("new kernel arguments are on trial")
    runs_with(n, ["nosmt"])
    until(lambda: run("mdir", "-b", "-i", f"{n.disk.path}@@1M", "::loader/entries"), lambda names: ".1.conf" in names, 600)


@incidents.allowed("Kernel panic")
def bad_file(n: Node) -> None:
    """one in keelson.yaml that prevents booting is reverted and reported"""
    boot_with_file(n, PANIC)
    n.wait("kernel.arguments are not in effect: they were reverted")
    assert PANIC not in command_line(n)
    until(lambda: n.api().text("/api/v1/events?fieldSelector=reason=KernelArgumentsNotApplied"),
          lambda events: "an early kernel panic" in events)


def from_the_api(n: Node) -> None:
    """a NodeConfiguration sets kernel arguments, although the reboot ends a pod"""
    n.load_images("busybox")
    n.api().create(pods.pod("bare", "exec sleep 9999", nodeName="node1"))
    pods.wait_ready(n.api(), "bare")
    change(n, GOOD, "Confirmed")
    runs_with(n, GOOD)
    shell = pages.Shell(str(n.dir))
    shell.env.update(KUBECONFIG=str(n.kubeconfig().absolute()))
    shown = shell.run(PAGE, "Kernel arguments")
    assert GOOD[0] in shown and "nosmt" not in shown and not re.search("Unknown.*oops", shown), shown
    shell.check_all_run("tests/boot/kernel_arguments.py")


@incidents.allowed("Kernel panic")
def bad_change(n: Node) -> None:
    """a change that prevents booting is reverted to the previous arguments"""
    message = change(n, [PANIC], "Reverted")
    assert "kernel.arguments: " in message and "an early kernel panic" in message, message
    runs_with(n, GOOD)
    boot_id = n.status()["bootID"]
    change(n, GOOD, "Confirmed")
    same(n.status()["bootID"], boot_id)


def upgraded(n: Node) -> None:
    """they survive an upgrade"""
    slots.upgrade(n)
    runs_with(n, GOOD)


def rolled_back(n: Node) -> None:
    """they survive a release that panics, which boots only once"""
    position = len(n.console())
    slots.early_panic(n)
    same(n.console()[position:].count("Rebooting in "), 1)
    runs_with(n, GOOD)


def downgraded(n: Node) -> None:
    """they survive a manual rollback"""
    slots.rollback(n)
    runs_with(n, GOOD)


def removed(n: Node) -> None:
    """an empty list removes them"""
    change(n, [], "Confirmed")
    n.power_on()
    n.wait_ready()
    assert "keelson.arguments" not in command_line(n)
