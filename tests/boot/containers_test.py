#!/usr/bin/env python3
# timeout: 1500
"""What only a real kernel shows of pods, in one boot: containers_test.py [MODULE...]

Each file of containers/ has STEPS, pairs of a name and a function of the Guest, and deletes its pods. It may
have configure(guest), called before the boot, and ORDER: those with a higher one run later."""
import glob
import importlib
import os
import sys

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "..", "lib"))
import beds  # noqa: E402
import isolation  # noqa: E402
from guest import Guest  # noqa: E402


def main() -> int:
    isolation.leave_network()  # before the modules open their servers
    names = sys.argv[1:] or sorted(os.path.basename(path)[:-3] for path in glob.glob(f"{HERE}/containers/*.py"))
    modules = sorted((importlib.import_module(f"containers.{name}") for name in names), key=lambda m: getattr(m, "ORDER", 0))
    guest = Guest()
    for module in modules:
        if hasattr(module, "configure"):
            module.configure(guest)
    return beds.run(guest, [("the node boots", Guest.up), *(step for module in modules for step in module.STEPS)])


if __name__ == "__main__":
    sys.exit(main())
