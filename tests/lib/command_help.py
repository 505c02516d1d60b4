"""The table of commands, as `keelson help --all` prints it."""

import functools
import re
import subprocess
from typing import NamedTuple

from control import KEELSON


class Flag(NamedTuple):
    letter: str  # "-n", or ""
    name: str
    value: str
    text: str


class Command(NamedTuple):
    name: str
    summary: str
    paragraphs: list[str]
    usage: list[str]
    subcommands: dict[str, str]
    examples: list[str]
    flags: list[Flag]
    cluster: bool
    dash: str  # what - stands for, which cli.md says once for all commands; or ""
    manual: list[str]
    help: str

    @property
    def words(self) -> list[str]:
        return self.name.split()


def parse(text: str) -> Command:
    head, *blocks = text.split("\n\n")
    name, summary = " ".join(head.split()).removeprefix("keelson ").split(" - ", 1)
    parts = {m[1]: m[2] for b in blocks if (m := re.fullmatch(r"(\w+):\n(.*)", b, re.S))}
    prose = [" ".join(b.split()) for b in blocks if not re.match(r"\w+:\n", b)]
    flags = re.findall(r"^  (?:(-\w), |    )(--\S+)(?: (\S+))?(.*(?:\n {7}.*)*)", parts.get("Flags", ""), re.M)

    def lines(part: str) -> list[str]:
        return [line.strip() for line in parts.get(part, "").splitlines()]

    cluster = [p for p in prose if p.endswith("see keelson options.")]
    dash = [p for p in prose if " may be - for standard " in p]
    return Command(name, summary, [p for p in prose if p not in cluster + dash], lines("Usage"),
                   {word: rest.strip() for word, _, rest in (line.partition(" ") for line in lines("Commands"))}, lines("Examples"),
                   [Flag(letter, flag, value, " ".join(about.split())) for letter, flag, value, about in flags], bool(cluster),
                   "".join(dash), lines("Manual"), text)


@functools.cache
def read() -> list[Command]:
    text = subprocess.check_output([KEELSON, "help", "--all"], text=True)
    return [parse(part.strip()) for part in re.split(r"^(?=keelson [a-z -]+ - )", text, flags=re.M)[1:]]
