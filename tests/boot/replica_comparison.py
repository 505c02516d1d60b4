"""Seeded sequences of actions and faults, on the real DRBD and on the model of tests/sim/drbd. After each, both must have
the same result, and settle in the same state with the same data. SEED is the first sequence, and SEEDS their number."""

import os
import random
import subprocess
from typing import NamedTuple

from emulation import BUILD
from replica_guest import DEVICES, NAME, Guest
from waiting import until

COMMANDS = 25
MIB = 8  # always: the model does not compare the sizes of the copies
BLOCKS = 0, 1024  # in two extents of the activity log


class Copy(NamedTuple):
    exists: int
    state: int
    generation: int
    first: int
    second: int


class Pair:
    def __init__(self, guest: Guest, seed: int) -> None:
        self.g, self.random = guest, random.Random(seed)
        self.model = subprocess.Popen([BUILD / "replica_step", "model"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        self.online, self.count = True, 0
        self.status, self.copies = ["", ""], [Copy(0, 0, 0, 0, 0)] * 2
        self.history: list[str] = []

    def on_model(self, side: str, command: str) -> tuple[str, bool]:
        """The result, and whether a handshake was refused."""
        assert self.model.stdin and self.model.stdout
        print(f"{side} {command} online={int(self.online)}", file=self.model.stdin, flush=True)
        result, refused, *lines = (self.model.stdout.readline().strip() for _ in range(6))
        self.status, self.copies = lines[:2], [Copy(*map(int, line.split())) for line in lines[2:]]
        return result, bool(refused)

    def on_guest(self, side: str, command: str) -> str:
        action, *words = command.split()
        metadata = f"/{side}/volumes/{NAME}/metadata"
        if action in ("cut", "heal"):
            self.g.set_online(self.online)
        elif action == "fail":
            self.g.sh(f"drbdsetup-84 detach {DEVICES[side]} --force")
        elif action == "restart":  # the metadata is as a power cut would leave it
            self.g.sh(f"dd if={metadata} of=/tmp/metadata bs=1M iflag=direct")
            self.g.act(side, "abandon,demote,down")
            self.g.sh(f"dd if=/tmp/metadata of={metadata} bs=1M conv=notrunc,fsync")
        elif action == "write":
            block, value = (int(word.partition("=")[2]) for word in words)
            return self.g.sh(f"printf %04d {value} | dd of={DEVICES[side]} bs=4k seek={BLOCKS[block]} oflag=direct conv=sync,fsync 2>/dev/null "
                             "&& echo ok || echo input/output error")
        else:
            return self.g.attempt(side, command).partition(":")[0]
        return "ok"

    def read_data(self, side: str) -> list[int]:
        script = "; ".join(f"dd if=/{side}/volumes/{NAME}/data bs=4k skip={block} count=1 iflag=direct 2>/dev/null | tr -d '\\0'; echo :"
                           for block in BLOCKS)
        return [int(word.rstrip(":") or 0) for word in self.g.sh(script).split()]

    def compare(self) -> None:
        in_sync = any(copy.generation for copy in self.copies)
        until(self.g.status, lambda real: real == self.status, what=str(self.status))
        for side, copy in zip("ab", self.copies):
            if copy.exists:
                assert (data := self.read_data(side)) == [copy.first, copy.second], f"{side} has {data}, not {copy}"
        if in_sync:
            real = [self.g.inspect(side) for side in "ab"]
            assert [(r["state"], r["generation"] != "0") for r in real] == [(str(c.state), c.generation != 0) for c in self.copies], real
            assert (real[0]["generation"] == real[1]["generation"]) == (self.copies[0].generation == self.copies[1].generation), real

    def perform(self, side: str, command: str) -> None:
        self.history.append(f"{side} {command}")
        expected, refused = self.on_model(side, command)
        assert (result := self.on_guest(side, command)) == expected, f"{result}, not {expected}"
        if refused:  # which side gives up first is a race
            until(self.g.status, lambda real: any(line.startswith("StandAlone") for line in real), what="a refusal")
            for each in "ab":
                self.on_model(each, "disconnect")
                self.g.act(each, "disconnect")
        self.compare()

    def choose(self, side: str) -> str:
        """Seldom what leads to a split brain, and never a write that would hang."""
        own, peer = self.status[::1 if side == "a" else -1]
        is_primary, has_disk = " Primary/" in own, " Diskless/" not in own
        self.count += 1
        join = f"mib={MIB} state={self.count}"
        weights = {
            f"promote verify=1 {join}": 8 if "suspended" in own else 0.1 if " Primary/" in peer else 3,
            f"promote force={self.random.randrange(2)} {join}": 0.1 if " Primary/" in peer else 0.5,
            f"join create={self.random.choice((0, 0, 0, 0, 2, 3))} {join}": 0.3 if is_primary else 1,
            f"connect secret={int(self.random.random() < 0.05)} {join}": 3 if own.startswith("StandAlone") and has_disk else 0.5,
            f"write block={self.random.randrange(2)} value={self.count}": 5 * (is_primary and "suspended" not in own),
            "disconnect": 1, "down": 0.5, "demote": 0.2 if not is_primary else 2 if has_disk else 8, "abandon": 1.5 * is_primary,
            "fail": 0.7 * has_disk, "restart": 1.5 * has_disk, "cut" if self.online else "heal": 0.4 if self.online else 8}
        return self.random.choices(list(weights), list(weights.values()))[0]

    def prevent_crash(self) -> None:
        """DRBD crashes if a copy that was attached again connects to a suspended primary without a disk."""
        for side, own, peer in zip("ab", self.status, self.status[::-1]):
            if own.startswith("Connecting Primary/") and " Diskless/" in own and " UpToDate/" not in peer:
                self.perform(side, "disconnect")

    def reconnect(self) -> None:
        for i, side in enumerate("ab"):
            if " Diskless/" in self.status[i] and " Primary/" not in self.status[i] and not self.status[i].startswith("Connected"):
                self.perform(side, f"join mib={MIB} state={self.count}")
            if self.status[i].startswith("StandAlone") and " Diskless/" not in self.status[i]:
                self.perform(side, f"connect state={self.count}")

    def run(self) -> None:
        self.perform("a", f"promote create=1 mib={MIB}")
        self.perform("b", f"join create=1 mib={MIB}")
        for _ in range(COMMANDS):
            side = self.random.choice("ab")
            command = self.choose(side)
            self.online = command == "heal" or (self.online and command != "cut")
            self.perform(side, command)
            self.prevent_crash()
            if self.online and self.random.random() < 0.5:
                self.reconnect()


def the_model_agrees(g: Guest) -> None:
    first, failures = int(os.environ.get("SEED", 1)), []
    for seed in range(first, first + int(os.environ.get("SEEDS", 20))):
        pair = Pair(g, seed)
        try:
            pair.run()
        except AssertionError as e:
            print(f"# SEED={seed} SEEDS=1: {e}\n#   after: {'; '.join(pair.history)}", flush=True)
            (g.dir / f"seed-{seed}.log").write_text(g.sh("cat /proc/drbd; dmesg"))
            failures.append(seed)
        pair.model.communicate()
        g.remove_copies()
        g.sh("dmesg -c >/dev/null")
    assert not failures, f"it differs for the seeds {failures}"
