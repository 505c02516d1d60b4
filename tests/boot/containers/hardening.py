"""A running appliance is hardened as docs/security/hardening.md says."""
import re
import subprocess

from control import expect
from emulation import BUILD, TOP
from guest import Guest

PAGE = 4096


def kernel_settings(g: Guest) -> None:
    section = (TOP / "docs/security/hardening.md").read_text().split("\n## Kernel\n")[1].split("\n### ")[0]
    sysctls = dict(re.findall(r"`([\w.]+): (\d+)`", section))
    values = g.host("cd /proc/sys; cat " + " ".join(name.replace(".", "/") for name in sysctls)).split()
    expect(len(sysctls) > 10 and dict(zip(sysctls, values)) == sysctls, dict(zip(sysctls, values)))
    expect(g.host("cat /host/sys/module/page_alloc/parameters/shuffle").strip() == "Y", "pages are not shuffled")
    merged = g.host("cat /host/sys/kernel/slab/*/aliases | sort -u").split()
    expect(merged == ["0"], f"slab caches have {merged} aliases")


def relocated_constants(g: Guest) -> None:
    for program, name, at_least in ("keelson", "/(init|keelson)$", 8), ("shim.elf", "shim", 1):
        headers = subprocess.check_output(["readelf", "-lW", BUILD / program], text=True)
        first, size = (int(n, 16) for n in re.findall(r"GNU_RELRO +\S+ (\S+) \S+ \S+ (\S+)", headers)[0])
        maps: dict[str, list[tuple[int, int, str]]] = {}
        for pid, low, high, mode in re.findall(r"(\d+)/maps:(\w+)-(\w+) (\S+)", g.host(f"grep -sE '{name}' /proc/[0-9]*/maps || true")):
            maps.setdefault(pid, []).append((int(low, 16), int(high, 16), mode))
        expect(len(maps) >= at_least, f"{program} runs only as {list(maps)}")
        for pid, ranges in maps.items():
            base = ranges[0][0]
            expect((base + first // PAGE * PAGE, base + first + size, "r--p") in ranges, f"{program} as process {pid}: {ranges}")


STEPS = [("the kernel has the documented hardening", kernel_settings),
         ("relocated constants are read-only in each process and shim", relocated_constants)]
