#!/usr/bin/env python3
"""No common operation takes more instructions than instructions/budgets.tsv allows for this compiler.

callgrind counts what all processes of a simulated node execute, with the shipped objects and libraries.
The kernel, the client and the container runtime are not counted.

    instructions_test.py [--write] [OPERATION...]     --write records the budgets of this compiler

The profiles stay in $BUILD/instructions/OPERATION.out, for callgrind_annotate."""

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
from steps import Skip, attempt  # noqa: E402

BUILD = Path(os.environ.get("BUILD", "build")).absolute()
OUTPUT = BUILD / "instructions"
PROGRAM = OUTPUT / "keelson"
BUDGETS = Path(__file__).parent / "instructions" / "budgets.tsv"
MARGIN = 1.06  # a change of the code also changes how the simulated requests fall into batches
UNUSED_MARGIN = 1.2
PROCESSES_MAX = 128


def prepare_program():
    """A copy without `syscall` instructions and with links, as cpu.c and memory.c in tests/sim/world describe."""
    subprocess.run(["objcopy", "--strip-debug", BUILD / "sim" / "keelson", PROGRAM], check=True)
    code = bytearray(PROGRAM.read_bytes())
    listing = subprocess.run(f"objdump -d --no-show-raw-insn '{PROGRAM}' | grep -P '\\tsyscall *$'", shell=True,
                             check=True, capture_output=True, text=True).stdout
    for line in listing.splitlines():
        at = int(line.split(":")[0], 16)  # the code's addresses are its offsets in the file
        assert code[at:at + 2] == b"\x0f\x05", line
        code[at + 1] = 4
    PROGRAM.write_bytes(code)
    for space in range(PROCESSES_MAX):
        os.link(PROGRAM, f"{PROGRAM}.{space}")


def own_instructions(profile):
    """Of the program's functions. The line after a call has the callee's inclusive cost."""
    total, counts, after_call = 0, False, False
    for line in profile.splitlines():
        if line.startswith("ob="):
            counts = line.startswith(f"ob={PROGRAM}.")
        elif counts and not after_call and line[:1].isdigit():
            total += int(line.split()[1]) if " " in line else 0
        after_call = line.startswith("calls=")
    return total


def measure(operations):
    shutil.rmtree(OUTPUT, ignore_errors=True)
    OUTPUT.mkdir()
    prepare_program()
    subprocess.run(["valgrind", "-q", "--tool=callgrind", "--instr-atstart=no", "--sigill-diagnostics=no",
                    "--px-file-backed=allregs-at-mem-access", "--compress-strings=no", "--compress-pos=no",
                    f"--callgrind-out-file={OUTPUT}/profile", BUILD / "sim" / "instructions_sim", PROGRAM, *operations],
                   check=True)
    samples, counts = {}, {}
    for path in sorted(OUTPUT.glob("profile.*"), key=lambda path: int(path.suffix[1:])):
        profile = path.read_text()
        name, times = re.search(r"Client Request: (\S+) (\d+)", profile).groups()
        samples.setdefault(name, []).append((own_instructions(profile) // int(times), path))
    for name, found in samples.items():
        counts[name], path = sorted(found)[len(found) // 2]
        print(f"# {name}: {counts[name]:,}, the median of", ", ".join(f"{count:,}" for count, _ in found))
        path.rename(OUTPUT / f"{name}.out")
    return counts


def check(count, budget, compiler):
    if budget is None:
        raise Skip(f"{compiler} has no budget; record it with --write")
    assert count <= budget, f"{count:,} instructions, but the budget is {budget:,}; see the profile in {OUTPUT}"
    assert count * UNUSED_MARGIN > budget, f"{count:,} instructions; lower the budget of {budget:,} with --write"


def main():
    operations = [word for word in sys.argv[1:] if word != "--write"]
    compiler = "gcc " + subprocess.check_output(["gcc", "-dumpfullversion"], text=True).split(".")[0]
    heading, *lines = BUDGETS.read_text().splitlines()
    budgets = {(c, name): int(budget) for c, name, budget in (line.split("\t") for line in lines)}
    if "--write" in sys.argv:
        os.environ["EXHAUSTIVE"] = "1"
    counts = measure(operations)
    expected = set(operations or (name for _, name in budgets))
    assert counts and expected <= set(counts), f"not measured: {expected - set(counts)}"
    if "--write" in sys.argv:
        budgets |= {(compiler, name): round(int(count * MARGIN), -2) for name, count in counts.items()}
        BUDGETS.write_text(heading + "\n" + "".join(f"{c}\t{name}\t{n}\n" for (c, name), n in sorted(budgets.items())))
    results = [attempt(f"{name} keeps its budget", check, count, budgets.get((compiler, name)), compiler)
               for name, count in counts.items()]
    return int(not all(results))


if __name__ == "__main__":
    sys.exit(main())
