"""Today's image with the state partition of release 0.1.0, as its image/mkdisk made it: an ext4 without project quotas.
What that release wrote into it is the business of tests/cluster/store/released_test.py."""

import lzma
import os
from pathlib import Path

import cluster

LABEL_AT = 1024 + 120  # within an ext4
MIB = 1 << 20


def use() -> None:
    """Nodes that are made from now on get it. They have no system image."""
    image = bytearray(Path(cluster.BUILD, "keelson.img").read_bytes())
    state = lzma.decompress(Path(__file__).with_name("state-0.1.0.ext4.xz").read_bytes())
    start = next(at for at in range(0, len(image), MIB) if image.startswith(b"KEELSON-STATE", at + LABEL_AT))
    image[start:start + len(state)] = state
    path = Path(cluster.BUILD, "released-state.img").absolute()
    path.write_bytes(image)
    os.environ["DISK_IMAGE"] = str(path)


def check(c: cluster.Cluster) -> None:
    """Of node1, which has an inspector."""
    mount = c.kubectl("node1", "exec", "inspector", "--", "grep", " /state ", "/proc/1/mounts")
    assert " ext4 rw" in mount and "prjquota" not in mount, mount
    blocks = c.kubectl("node1", "exec", "inspector", "--", "stat", "-f", "-c", "%b", "/proc/1/root/state")
    assert int(blocks) * 4096 > 100 * MIB, f"it was not grown: {blocks} blocks"
