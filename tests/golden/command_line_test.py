#!/usr/bin/env python3
"""The command line without a cluster, for each command of its table: help, mistakes, suggestions and habits.
released_syntax/ has what each command of a release accepts, found by trying. To add one:
KEELSON=ITS_PROGRAM command_line_test.py --write VERSION"""

import os
import re
import shlex
import subprocess
import sys
import tempfile
from pathlib import Path

TOP = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(TOP / "tests" / "lib"))
import command_help  # noqa: E402
import steps  # noqa: E402
from control import KEELSON, expect  # noqa: E402
from waiting import DEADLINE  # noqa: E402

RELEASES = TOP / "tests/golden/released_syntax"
# The parser reads from left to right and stops at this flag, so that the command itself never runs.
STOP = "--stop-here"
MANY = 8


def keelson(*words):
    return subprocess.run([KEELSON, *words], capture_output=True, text=True, stdin=subprocess.DEVNULL, timeout=DEADLINE)


def rejected(*words):
    """The first word that the parser does not accept."""
    p = keelson(*words, STOP)
    match = re.match(r"keelson: (?:unknown option|unexpected argument) '(.*?)'", p.stderr)
    expect(p.returncode == 2 and match, f"{words}: {p}")
    return match[1]


def flag_syntax(command, flag):
    return {"--value": flag, STOP: flag + "="}.get(rejected(*command, flag, "--value"))


def max_arguments(command):
    word = rejected(*command, *map(str, range(MANY)))
    return MANY if word == STOP else int(word)


def write_release(version):
    lines = (TOP / f"tests/golden/released_flags/{version}.txt").read_text().splitlines()
    flags = sorted({line.split()[-1] for line in lines if " -" in line})
    # Up to 0.4.0, `container start` prepares its machine before it parses, and `restore` has two parsers.
    names = [line.split()[1:] for line in lines if line.startswith("keelson ") and " -" not in line] + [["restore", "--in-place"]]
    with open(RELEASES / f"{version}.txt", "w") as f:
        for name in names:
            if name not in (["container", "start"], ["oci"], ["help"], ["version"]):
                print(*name, ":", max_arguments(name), *filter(None, (flag_syntax(name, flag) for flag in flags)), file=f)


def released_commands_parse_as_before(_):
    lines = [line for path in RELEASES.iterdir() for line in path.read_text().splitlines()]
    expect(len(lines) > 50, "the lists are incomplete")
    for line in lines + [line.replace("run :", "container start :") for line in lines if line.startswith("run :")]:
        command, (count, *flags) = (part.split() for part in line.split(" : "))
        expect(max_arguments(command) >= int(count), f"{command} takes fewer than {count} arguments")
        for flag in flags:
            name = flag.rstrip("=")
            expect(flag_syntax(command, name) == flag, f"{command} {flag}")
            expect(rejected(*command, f"{name}=true") == STOP, f"{command} {name}=true")


def the_overview_is_one_screen(_):
    text = keelson("--help").stdout
    expect(text == keelson("help").stdout == keelson("-h").stdout, "it differs between its three names")
    expect(len(text.splitlines()) <= 40 and max(map(len, text.splitlines())) <= 80, text)
    listed = re.findall(r"^  ([a-z-]+)  ", text, re.M) + ", ".join(re.findall(r"^[\w ]+:  +(.*)", text, re.M)).split(", ")
    expect(sorted(listed) == sorted({c.words[0] for c in command_help.read()}), listed)
    alone = keelson()
    expect((alone.returncode, alone.stdout) == (2, "") and text in alone.stderr, alone)


def each_command_has_its_help(_):
    for c in command_help.read():
        for words in (["help", *c.words], [*c.words, "--help"], [*c.words, "-h"], ["--context", "a", *c.words, "-h"]):
            p = keelson(*words)
            expect((p.returncode, p.stdout.strip(), p.stderr) == (0, c.help, ""), f"{words}: {p}")
        if len(c.words) == 2 and c.words[0] != "backup":  # `backup help` names a file.
            expect(keelson(c.words[0], "help", c.words[1]).stdout.strip() == c.help, c.name)
        expect(c.subcommands or any(f"keelson {c.name}" in e for e in c.examples), f"{c.name} has no example")
        long = [line for line in c.help.splitlines() if len(line) > 80 and line.strip() not in [*c.examples, *c.usage, *c.manual]]
        expect(not long, long)


def the_help_says_what_a_dash_stands_for(_):
    said = {c.name: c.dash for c in command_help.read()}
    for stream, names in (("input", "config validate,config put,image load,volume import,rescue config,rescue unlock"),
                          ("output", "backup,volume export,files copy,pcap,support-bundle,access issue")):
        for name in names.split(","):
            expect(said[name].endswith(f"standard {stream}."), name)


def each_example_parses(_):
    for c in command_help.read():
        for example in c.examples if c.name != "oci" else []:
            words = shlex.split(re.search(r"keelson ([^|>)]*)", example)[1])
            expect(rejected(*words) == STOP, example)


def expect_mistake(words, name, *parts):
    p = keelson(*words)
    expect((p.returncode, p.stdout) == (2, "") and f"see keelson help {name}".strip() + ")" in p.stderr, f"{words}: {p}")
    expect(p.stderr.startswith("keelson: ") and all(part in p.stderr for part in parts), f"{words}: {p.stderr}")


def each_mistake_points_to_the_commands_help(_):
    for c in command_help.read():
        if c.name == "oci":  # It has the messages and exit statuses of runc.
            p = keelson("oci", STOP)
            expect(p.returncode and not p.stdout and "--help" in p.stderr, p)
            continue
        expect_mistake([*c.words, STOP], c.name, *[STOP][:bool(c.examples)])
        if not c.examples:
            expect_mistake(c.words, c.name, *c.subcommands)
            expect_mistake([*c.words, "nonsense"], c.name, "'nonsense'", *c.subcommands)
            continue
        if "..." not in c.usage[0].replace("[FLAG...]", ""):
            expect_mistake([*c.words, *"abcd"], c.name, "unexpected argument")
        if required := re.match(r"[A-Z-]+", c.usage[0].removeprefix(f"keelson {c.name} ").lstrip("-").split()[0]):
            expect_mistake(c.words, c.name, "requires", required[0])
        for flag in c.flags:
            expect_mistake([*c.words, flag.name if flag.value else f"{flag.name}=maybe"], c.name, flag.name)
            if flag.value in ("DURATION", "json|yaml"):
                expect_mistake([*c.words, flag.name, "soon"], c.name, flag.name, "'soon'")


def each_failure_goes_to_standard_error(_):
    """With an example of each command that needs a cluster."""
    for c in command_help.read():
        if c.cluster and c.name not in ("container wait", "options"):  # The former first waits for its node.
            words = shlex.split(re.search(r"keelson ([^|>)]*)", c.examples[0])[1])
            p = keelson(*words, "--kubeconfig", "missing")
            expect((p.returncode, p.stdout) == (3 if c.name == "health" else 1, "") and p.stderr.startswith("keelson: "), p)
            expect("keelson help" not in p.stderr, f"help is of no use here: {p.stderr}")


def a_wrong_file_is_no_usage_error(_):
    Path("wrong.yaml").write_text("nmae: a\n")
    for words in "dev up --config wrong.yaml", "dev up --config missing", "dev up --mount missing":
        p = keelson(*words.split())
        expect(p.returncode == 2 and words.split()[-1] in p.stderr and "keelson help" not in p.stderr, p)
    expect_mistake(["dev", "up", "--publish", "http"], "dev up", "--publish")


def a_missing_privilege_is_no_usage_error(directory):
    os.chmod(directory, 0o755)
    with open(KEELSON, "rb") as program:  # Its directory may be closed to that user.
        p = subprocess.run([f"/proc/self/fd/{program.fileno()}", "run", "--data", "data"], pass_fds=[program.fileno()], capture_output=True,
                           text=True, timeout=DEADLINE, user=65534 if os.geteuid() == 0 else None)
    expect(p.returncode == 2 and "requires root" in p.stderr and "keelson help" not in p.stderr, p)


def typos_get_suggestions(_):
    for c in command_help.read():
        *first, last = c.words
        if len(last) > 3 and c.words[0] != "backup":  # `backup lsit` names a file.
            expect_mistake([*first, last[0] + last[2] + last[1] + last[3:] + "x" * (last[1] == last[2])], " ".join(first), f"'{last}'")
        for flag in c.flags:
            expect_mistake([*c.words, flag.name + "x"], c.name, f"'{flag.name}'")
    expect("The only subcommand is list" in keelson("backup", "lsit").stderr, "a mistyped list has no note")
    expect_mistake(["volumes", "list"], "", "'volume'")
    expect_mistake(["support"], "", "'support-bundle'")
    expect_mistake(["status"], "", "'upgrade status'")
    expect_mistake(["get", "pods"], "", "kubectl get")
    expect_mistake(["help", "helth"], "", "'health'")
    expect_mistake(["help", "volume", "exprot"], "volume", "'export'")
    expect_mistake(["health", "-kubeconfig", "a"], "health", "'--kubeconfig'")
    expect("did you mean" not in keelson("nonsense").stderr, "a far word has a suggestion")
    expect("\x1b" not in keelson("\x1b[2J").stderr, "an argument is not escaped")


def habits_of_other_programs_lead_to_the_command(_):
    for words, name, advice in (("create cluster --name a", "", "'dev up'"), ("delete cluster", "", "'dev down'"), ("get clusters", "", "'dev list'"),
                                ("export kubeconfig", "", "'dev kubeconfig'"), ("export logs", "", "'support-bundle'"),
                                ("delete pod cluster", "", "kubectl delete"), ("restart a", "", "'reboot'"), ("status", "", "'health'"),
                                ("dashboard", "", "'ui'"), ("ls", "", "'volume list'"), ("-v", "", "'version'"), ("--hlep", "", "'help'"),
                                ("config use-context a", "config", "kubectl config"), ("dev create", "dev", "'up'"), ("dev rm a", "dev", "'down'"),
                                ("dev load a", "dev", "image load"), ("dev up --name a", "dev up", "CLUSTER as an argument"),
                                ("logs --node=a", "logs", "NODE as an argument"), ("health --json", "health", "'-o json'")):
        expect_mistake(words.split(), name, advice)


def aliases_name_their_commands(_):
    for c in command_help.read():
        for alias in {"list": ["ls"], "remove": ["rm", "delete"], "delete": ["rm", "remove"], "copy": ["cp"]}.get(c.words[-1], []):
            expect(keelson(c.words[0], alias, "--help").stdout.strip() == c.help, f"{c.words[0]} {alias}")


def flags_may_stand_anywhere(_):
    for words in ("-n shop volume export a b", "-nshop volume export a b", "volume --namespace=shop export a b",
                  "--consistent volume export a b", "volume export a -n=shop b", "files remove -ry a b", "logs -fp a",
                  "--insecure-skip-tls-verify health", "files remove -rnshop a b"):
        expect(rejected(*words.split()) == STOP, words)


def what_could_apply_twice_is_not_dropped(_):
    for words in ("run --data a --data b", "pcap n f --port 80 --port 443", "logs n --grep a --grep b", "config put --image a --image b f",
                  "access issue u --group a --group b"):
        expect_mistake(words.split(), re.match(r"config put|access issue|\w+", words)[0], "given twice")


def restore_refuses_the_flags_of_another_mode(_):
    for flags in ("--image i --dry-run", "--data d --from b", "--check --context c", "--image i --rescue a", "--check --old-ca",
                  "--in-place --image i", "--in-place --check", "--in-place --data d"):
        expect_mistake(["restore", "f", *flags.split()], "restore")


def each_flag_of_the_table_is_read(_):
    sources = [p for p in TOP.glob("core/cmd/*/*.[ch]") if "commands" not in p.name and p.parent.name != "envtest"]
    read = {name for p in sources for name in re.findall(r"\bFLAG_(\w+)", p.read_text())}
    listed = {f.name[2:].upper().replace("-", "_") for c in command_help.read() for f in c.flags}
    expect(listed <= read, listed - read)


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as directory:
        os.chdir(directory)
        os.environ.update(HOME=directory, KUBECONFIG=f"{directory}/missing")
        if sys.argv[1:2] == ["--write"]:
            sys.exit(write_release(sys.argv[2]))
        sys.exit(steps.run([released_commands_parse_as_before, the_overview_is_one_screen, each_command_has_its_help,
                            the_help_says_what_a_dash_stands_for, each_example_parses,
                            each_mistake_points_to_the_commands_help, each_failure_goes_to_standard_error, a_wrong_file_is_no_usage_error,
                            a_missing_privilege_is_no_usage_error, typos_get_suggestions, habits_of_other_programs_lead_to_the_command,
                            aliases_name_their_commands, flags_may_stand_anywhere, what_could_apply_twice_is_not_dropped,
                            restore_refuses_the_flags_of_another_mode, each_flag_of_the_table_is_read], directory))
