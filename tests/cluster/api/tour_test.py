#!/usr/bin/env python3
"""A tour of kubectl: every verb that needs no running container, each with what upstream prints for it. Lines
of tour.txt are a command and what its output must match: `=` exactly, `~` a regular expression somewhere, `!`
the same for a command that must fail. Text between <<< and >>> is the command's standard input. {age}
matches any age."""

import os
import re
import shutil
import subprocess
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import cluster  # noqa: E402
from control import Control, expect, run  # noqa: E402
from waiting import DEADLINE  # noqa: E402

HERE = os.path.dirname(os.path.abspath(__file__))


def parse(text):
    """(command, input, [(how, expected)])"""
    steps, lines = [], iter(text.splitlines())
    for line in lines:
        if line.startswith("$ "):
            steps.append([line[2:], None, []])
        elif line == "<<<":
            body = []
            for inner in lines:
                if inner == ">>>":
                    break
                body.append(inner)
            steps[-1][1] = "\n".join(body) + "\n"
        elif line[:1] in ("=", "~", "!"):
            steps[-1][2].append((line[0], line[2:].replace("{age}", r"(\d+[hms])+")))
        elif line.strip() and not line.startswith("#"):
            raise ValueError(line)
    return steps


def start(c):
    """The commands get a PATH without the user's kubectl plugins."""
    os.mkdir(os.path.join(c.data, "path"))
    for program in "sh", "kubectl", "diff", "true":
        os.symlink(os.path.abspath(shutil.which(program)), os.path.join(c.data, "path", program))
    c.start()


def check(c, command, given, expected):
    argv = ["sh", "-c", f'exec kubectl --kubeconfig "$KUBECONFIG" {command}']
    env = dict(c.kubectl_environment(), KUBECONFIG=os.path.join(c.data, "admin.kubeconfig"), KUBE_EDITOR="true", PATH=os.path.join(c.data, "path"))
    stdin = {"input": given} if given is not None else {"stdin": subprocess.DEVNULL}
    r = subprocess.run(argv, capture_output=True, text=True, timeout=DEADLINE, env=env, **stdin)
    out = (r.stdout + r.stderr).rstrip("\n")
    fails = any(how == "!" for how, _ in expected)
    expect((r.returncode != 0) == fails, f"status {r.returncode}: {out}")
    exact = "\n".join(text for how, text in expected if how == "=")
    if exact:
        expect(out == exact, f"printed\n{out}\nand not\n{exact}")
    for how, text in expected:
        if how in "~!":
            expect(re.search(text, out, re.M), f"printed\n{out}\nwhich does not match\n{text}")
    expect(expected, "something is expected")


def step(command, given, expected):
    def fn(c):
        try:
            check(c, command, given, expected)
        except AssertionError:
            # Controllers take a moment: what only reads is asked again.
            if not command.startswith(("get", "describe", "events", "rollout history", "rollout status", "wait")):
                raise
            cluster.retry(lambda: check(c, command, given, expected))
    return ("kubectl " + command.replace("\n", " ")[:110], fn)


with open(os.path.join(HERE, "tour.txt")) as f:
    tour = parse(f.read())
run(Control(), [("the control plane starts", start)] + [step(*s) for s in tour])
