"""A fresh Debian in a second, without a mirror: the files of the essential packages (and of those named), copied
from this machine as their packages brought them, and nothing else that lies here."""

import os
import re
import shutil
import subprocess

LEFT_OUT = re.compile("/usr/share/(doc|man|locale|info)/")


def installed():
    """Package -> what it needs, each a list of alternatives; names that packages provide; the essential ones."""
    form = "${db:Status-Abbrev}\t${Package}\t${Essential}\t${Pre-Depends}, ${Depends}\t${Provides}\n"
    needs, provided, essential = {}, {}, []
    for line in subprocess.run(["dpkg-query", "-W", "-f", form], check=True, capture_output=True, text=True).stdout.splitlines():
        status, name, is_essential, depends, provides = line.split("\t")
        if status[1] not in "itW":  # also while it is held, or a trigger is pending
            continue
        needs[name] = [re.findall(r"(?:^|\|)\s*([a-z0-9][a-z0-9+.-]*)", one) for one in depends.split(",")]
        for other in re.findall(r"(?:^|,)\s*([a-z0-9][a-z0-9+.-]*)", provides):
            provided.setdefault(other, name)
        if is_essential == "yes":
            essential.append(name)
    return needs, provided, essential


def closure(packages):
    needs, provided, essential = installed()
    found, to_do = set(), [*essential, *packages]
    while to_do:
        name = to_do.pop()
        if name in found:
            continue
        found.add(name)
        for alternatives in needs[name]:
            here = [n if n in needs else provided[n] for n in alternatives if n in needs or n in provided]
            to_do += here[:1]
    return sorted(found)


def make(root, *packages):
    """Fills the empty directory root; dpkg works in it and knows what is there."""
    names = closure(packages)
    listed = subprocess.run(["dpkg-query", "-L", *names], check=True, capture_output=True, text=True).stdout.splitlines()
    for link in ("bin", "lib", "lib64", "sbin"):  # /usr holds them all
        os.makedirs(os.path.join(root, "usr", link), exist_ok=True)
        os.symlink("usr/" + link, os.path.join(root, link))
    files = {os.path.join(os.path.realpath(os.path.dirname(f)), os.path.basename(f))
             for f in listed if f.startswith("/") and f != "/." and not LEFT_OUT.match(f)} - {"/bin", "/lib", "/lib64", "/sbin"}
    subprocess.run(["cpio", "-pdm", "--quiet", root], cwd="/", check=True, text=True,
                   input="".join(f".{f}\n" for f in sorted(files) if os.path.lexists(f)))
    for name in ("passwd", "group"):
        with open(os.path.join("/usr/share/base-passwd", name + ".master")) as f, open(os.path.join(root, "etc", name), "w") as to:
            to.write(f.read())
    with open(os.path.join(root, "etc/machine-id"), "w") as f:  # without it systemd enables whatever there is
        f.write("0123456789abcdef" * 2 + "\n")
    info = "var/lib/dpkg/info"
    for name in os.listdir("/" + info):
        if name.endswith(".list") and name[:-5].split(":")[0] in names:
            shutil.copy(os.path.join("/", info, name), os.path.join(root, info, name))
    status = subprocess.run(["dpkg-query", "-s", *names], check=True, capture_output=True, text=True).stdout
    with open(os.path.join(root, "var/lib/dpkg/status"), "w") as f:
        f.write(status)
