#!/usr/bin/env python3
"""The manual against the program. docs/reference/configuration.md names every key that keelson.yaml may have, and no
other, and what it shows as an example is taken. Its tables of keys are made of `keelson config keys`, and the commands in
cli.md of `keelson help --all`: --write renews them. A key stands in the first section whose example has its first word."""

import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import yaml

TOP = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
sys.path.insert(0, os.path.join(TOP, "tests", "lib"))
import command_help  # noqa: E402
import empty_image  # noqa: E402
import steps  # noqa: E402
from control import KEELSON, expect  # noqa: E402

os.environ["PATH"] += ":/usr/sbin:/sbin"
CLI = Path(TOP, "docs/reference/cli.md")


class World:
    def __init__(self):
        self.dir = tempfile.mkdtemp(prefix="keelson-manual-")
        self.image, self.file = os.path.join(self.dir, "keelson.img"), os.path.join(self.dir, "keelson.yaml")
        empty_image.make(self.image)
        subprocess.run([KEELSON, "config", "new", "--name", "any", "--out", self.dir], check=True, stdout=subprocess.DEVNULL)
        with open(self.file) as f:
            self.pem = {m[1]: re.split(r"\s*\n\s*", m[0]) for m in re.finditer(r"-----BEGIN ([A-Z ]+)-----.*?-----END \1-----", f.read(), re.S)}
        with open(os.path.join(TOP, "docs", "reference", "configuration.md"), encoding="utf-8") as f:
            self.page = f.read()

    def complaint(self, text):
        """What the program says of this keelson.yaml; "" when it is right."""
        with open(self.file, "w") as f:
            f.write(text)
        p = subprocess.run([KEELSON, "config", "put", "--image", self.image, self.file], capture_output=True, text=True)
        return p.stderr if p.returncode else ""

    def examples(self):
        """With a real certificate or key where the page shows only its first and last line."""
        blocks = re.findall(r"^```yaml\n(.*?)^```", self.page, re.M | re.S)
        return [re.sub(r"^( +)-----BEGIN ([A-Z ]+)-----\s+…\s+-----END \2-----$", self.real_pem, b, flags=re.M) for b in blocks]

    def real_pem(self, m):
        return "\n".join(m[1] + line for line in self.pem[m[2]])


def paths(value, path=""):
    if isinstance(value, dict):
        return set().union({path}, *(paths(v, f"{path}.{k}" if path else k) for k, v in value.items()))
    if isinstance(value, list):
        return set().union({path}, *(paths(v, path + "[]") for v in value))
    return {path}


def keys():
    """Path, description, default and former name of each."""
    text = subprocess.run([KEELSON, "config", "keys"], capture_output=True, text=True, check=True).stdout
    return re.findall(r"^(\S+)\n    (.*)\n(?:    default: (.*)\n)?(?:    formerly: (.*)\n)?", text, re.M)


def with_tables(page):
    left, sections = keys(), re.split(r"^(?=## )", page, flags=re.M)
    head = "| Key | Default | Description |\n| --- | --- | --- |\n"
    for i, section in enumerate(sections):
        words = re.findall(r"^(\w+):", "".join(re.findall(r"^```yaml\n(.*?)^```", section, re.M | re.S)), re.M)
        here = [k for k in left if re.match(r"\w+", k[0])[0] in words]
        left = [k for k in left if k not in here]
        rows = "".join(f"| `{path}` | {default} | {meaning} |\n".replace("|  |", "| |") for path, meaning, default, _ in here)
        if here and head not in section:
            section += head + "\n"
        sections[i] = re.sub(re.escape(head) + r"(\|.*\n)*", lambda _: head + rows, section)
    renamed = "".join(f"| `{former}` | `{path}` |\n" for path, _, _, former in keys() if former)
    return re.sub(r"(\| Former name .*\n.*\n)(\|.*\n)*", lambda m: m[1] + renamed, "".join(sections))


def every_key_is_described(w):
    known = [k[0] for k in keys()]
    expect(len(known) > 30, f"the program names only {known}")
    shown = set().union(*(paths(yaml.safe_load(e)) for e in w.examples()))
    missing = [k for k in known if not any(re.fullmatch(re.escape(k).replace(r"\*", ".+"), s) for s in shown)]
    expect(not missing, f"without an example in docs/reference/configuration.md: {missing}")
    expect(w.page == with_tables(w.page), "the tables are not the program's: run tests/golden/manual_test.py --write")


def every_example_is_taken(w):
    expect(w.examples(), "no examples")
    for example in w.examples():
        expect(not w.complaint(example), f"{w.complaint(example)} in\n{example}")


def a_mistake_causes_no_others(w):
    """config validate reads the rest of a file again, without the sections that have mistakes."""
    for example in w.examples():
        keys = yaml.safe_load(example)
        for section in ["nonsense", *keys]:
            Path(w.file).write_text(yaml.safe_dump({**keys, section: [[False]]}))
            p = subprocess.run([KEELSON, "config", "validate", w.file], capture_output=True, text=True)
            expect(p.returncode == 1 and len(p.stderr.splitlines()) == 1, f"{p.stderr} with a wrong {section} in\n{example}")


def markdown(text):
    """Sets flags, placeholders, keys, paths and addresses as code."""
    code = r"--[a-z][a-z-]+|\[HOST-PORT:\S+\]|HOST\[:PORT\]|(?:\$|~?/|\w[\w-]*[./_:](?=\w))[\w./:-]*\w|\b(?:FILE|DIR|DISK|NODE|CLAIM|NAME|PATH|PLACE|RELEASE|RESOURCE|ADDRESS)\b"
    return re.sub(rf"(?<![\w.-])(?!\d\.\d\.\d\b(?!\.))({code})", r"`\1`", text).replace("|", "\\|")


def link(page):
    """Named by the heading that it leads to."""
    path, _, anchor = page.partition("#")
    titles = re.findall(r"^#+ (.*)", Path(TOP, path).read_text(), re.M)
    found = [t for t in titles if not anchor or re.sub(r"[^\w -]", "", t).lower().replace(" ", "-") == anchor]
    expect(found, f"there is no {page}")
    return f"[{found[0]}]({os.path.relpath(page, 'docs/reference')})"


def command_section(c):
    flags = [f"| `{' '.join(filter(None, (f.letter and f.letter + ',', f.name, f.value)))}` | {markdown(f.text)} |" for f in c.flags]
    flags = [re.sub(r"`[^`]*\|[^`]*`", lambda m: m[0].replace("|", "` or `"), row, count=1) if "|" in f.value else row for f, row in zip(c.flags, flags)]
    parts = ["#" * (1 + len(c.words)) + f" keelson {c.name}", markdown(" ".join([c.summary + ".", *c.paragraphs[:1]])), *map(markdown, c.paragraphs[1:]),
             c.examples and "\n".join(["```text", *c.usage, *(["", *c.examples] if c.examples != c.usage else []), "```"]),
             flags and "\n".join(["| Flag | Description |", "| --- | --- |", *flags]),
             c.manual and f"See {', '.join(map(link, c.manual))}."]
    return "\n\n".join(filter(None, parts)) + "\n"


def with_commands(page):
    return "\n".join([page[:page.index("\n## keelson ")], *map(command_section, command_help.read())])


def every_command_is_described(w):
    expect(CLI.read_text() == with_commands(CLI.read_text()), "cli.md is not the program's: run tests/golden/manual_test.py --write")


def the_man_page_has_every_command(w):
    source = subprocess.check_output([f"{TOP}/image/package/manpage", KEELSON, "/usr", "/etc"], text=True)
    p = subprocess.run(["groff", "-man", "-ww", "-Tascii", "-P-cbou", "-rLL=1000n"], input=source, capture_output=True, text=True, check=True)
    expect(not p.stderr, p.stderr)
    sections = {s.split("\n")[0]: " ".join(s.split()) for s in re.split(r"^   keelson ", p.stdout, flags=re.M)}
    for c in command_help.read():
        for text in (c.summary, *c.paragraphs, *c.usage, *c.examples, *(f"{f.name} {f.value} {f.text}" for f in c.flags)):
            expect(" ".join(text.split()) in sections[c.name], f"{c.name} lacks: {text}")


def every_role_is_described(w):
    """In the table of docs/internals/architecture.md; fronts after the first are one row's business."""
    with open(os.path.join(TOP, "core/lib/ipc/role.c")) as f, open(os.path.join(TOP, "docs", "internals", "architecture.md")) as page:
        known, text = set(re.findall(r'(?:\.name = |FRONT\()"([a-z]+)"', f.read())), page.read()
    described = set(re.findall(r"^\| `([a-z]+)`.* \| .* \| .* \| .* \|$", text, re.M))
    expect(len(known) > 10 and described == known, f"not in the page: {sorted(known - described)}; not in the program: {sorted(described - known)}")


if __name__ == "__main__":
    world = World()
    try:
        if sys.argv[1:] == ["--write"]:
            world.page = with_tables(world.page)
            with open(os.path.join(TOP, "docs", "reference", "configuration.md"), "w", encoding="utf-8") as out:
                out.write(world.page)
            CLI.write_text(with_commands(CLI.read_text()))
        sys.exit(steps.run([every_key_is_described, every_example_is_taken, a_mistake_causes_no_others, every_command_is_described,
                            the_man_page_has_every_command, every_role_is_described], world))
    finally:
        shutil.rmtree(world.dir)
