"""What the nodes of hosts.py need outside their namespaces: directories and cgroups whose names have
the pid of the test, so that the next test removes what a killed one left."""

import errno
import glob
import os
import re
import shutil
import signal
import tempfile

from waiting import until

PREFIX = "keelson-hosts-"
CGROUP2 = ("/sys/fs/cgroup", "/sys/fs/cgroup/unified")
BLKIO = "/sys/fs/cgroup/blkio"


def cgroup2():
    """Where this machine has its cgroup2 hierarchy."""
    for place in CGROUP2:
        if os.path.exists(os.path.join(place, "cgroup.procs")) and os.path.exists(os.path.join(place, "cgroup.controllers")):
            return place
    raise RuntimeError(f"no cgroup2 is mounted at {' or '.join(CGROUP2)}")


def write(path, text):
    with open(path, "w") as f:
        f.write(text)


def read(path):
    with open(path) as f:
        return f.read()


def below(place):
    """A cgroup and those in it, the innermost first."""
    return [d for d, _, _ in os.walk(place, topdown=False)]


def pids_below(place):
    """The processes of a cgroup and of those in it. A node may remove a pod's cgroup meanwhile."""
    pids = []
    for cgroup in below(place):
        try:
            pids += map(int, read(os.path.join(cgroup, "cgroup.procs")).split())
        except OSError as e:
            if e.errno not in (errno.ENOENT, errno.ENODEV):
                raise
    return pids


def populated(place):
    """An exiting process leaves cgroup.procs before it releases its cgroup, which is busy until then."""
    events = os.path.join(place, "cgroup.events")
    return os.path.exists(events) and "populated 1" in read(events)


def kill_all(place):
    """Ends every process of a cgroup and of those in it."""
    def kill():
        left = pids_below(place)
        if os.path.exists(os.path.join(place, "cgroup.kill")):
            write(os.path.join(place, "cgroup.kill"), "1")
        else:
            for pid in left:
                try:
                    os.kill(pid, signal.SIGKILL)
                except ProcessLookupError:
                    pass
        return not left and not populated(place)
    until(kill, what=f"the processes of {place} to exit")


def remove(place):
    if os.path.isdir(place):
        kill_all(place)
        for d in below(place):
            os.rmdir(d)


def remove_leftovers():
    """Of tests that are no more."""
    places = glob.glob(os.path.join(tempfile.gettempdir(), PREFIX + "*"))
    for base in [*CGROUP2, BLKIO]:
        places += glob.glob(os.path.join(base, PREFIX + "*"))
    for place in places:
        m = re.match(PREFIX + r"(\d+)\b", os.path.basename(place))
        if not m or os.path.exists(f"/proc/{m.group(1)}"):
            continue
        try:
            if os.path.exists(os.path.join(place, "cgroup.procs")):
                remove(place)
            else:
                shutil.rmtree(place, ignore_errors=True)
        except OSError:
            pass  # another test removes it just now


class Cgroups:
    """For each node a cgroup of cgroup2, which freezes and ends all of it at once, and one that slows its
    disk: the same one where cgroup2 has `io`, else one of the first version's blkio."""

    def __init__(self):
        self.base = os.path.join(cgroup2(), f"{PREFIX}{os.getpid()}")
        self.blkio = None
        os.mkdir(self.base)
        if "io" in read(os.path.join(self.base, "cgroup.controllers")).split():
            write(os.path.join(self.base, "cgroup.subtree_control"), "+io")
        elif os.path.exists(os.path.join(BLKIO, "blkio.throttle.write_bps_device")):
            self.blkio = os.path.join(BLKIO, f"{PREFIX}{os.getpid()}")
            os.mkdir(self.blkio)

    def make(self, name):
        """Paths for a node: its cgroup, and its blkio cgroup or ""."""
        places = [os.path.join(self.base, name), os.path.join(self.blkio, name) if self.blkio else ""]
        for p in places:
            if p:
                os.makedirs(p, exist_ok=True)
        return places

    def freeze(self, name, on):
        place = os.path.join(self.base, name)
        write(os.path.join(place, "cgroup.freeze"), "1" if on else "0")
        until(lambda: read(os.path.join(place, "cgroup.events")), lambda events: f"frozen {int(on)}" in events)

    def kill(self, name):
        kill_all(os.path.join(self.base, name))

    def throttle(self, name, path, bytes_per_second):
        """Writes and reads of the disk under path; None lifts it. False when this machine cannot."""
        device = disk_of(path)
        if not device:
            return False
        if self.blkio:
            for what in ("write", "read"):
                write(os.path.join(self.blkio, name, f"blkio.throttle.{what}_bps_device"), f"{device} {bytes_per_second or 0}")
            return True
        file = os.path.join(self.base, name, "io.max")
        if not os.path.exists(file):
            return False
        limit = bytes_per_second or "max"
        write(file, f"{device} rbps={limit} wbps={limit}")
        return True

    def remove(self):
        for place in (self.base, self.blkio):
            if place:
                remove(place)


def disk_of(path):
    """MAJOR:MINOR of the whole disk that a path lies on, "" when it lies on none."""
    device = os.stat(path).st_dev
    place = os.path.realpath(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}")
    if os.path.exists(os.path.join(place, "partition")):
        place = os.path.dirname(place)
    file = os.path.join(place, "dev")
    return read(file).strip() if os.path.exists(file) else ""
