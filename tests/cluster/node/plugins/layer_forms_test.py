#!/usr/bin/env python3
"""Every form of layer that containerd unpacks is pulled, and a pod sees its files."""
import gzip
import hashlib
import io
import json
import os
import struct
import subprocess
import sys
import tarfile
from typing import Any, Callable, Literal

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "..", "lib"))
import beds  # noqa: E402
import hosts  # noqa: E402
import layers  # noqa: E402
import pods  # noqa: E402
import registries  # noqa: E402

OCI, DOCKER = "application/vnd.oci.image.layer.", "application/vnd.docker.image.rootfs."
Layer = tuple[bytes | None, bytes, str]  # the tar (None: not a layer), the blob, its media type


class Node(hosts.Hosts):
    def lay_network(self) -> None:
        super().lay_network()
        self.registry = layers.Registry(hosts.NETWORK + ".1")

    def publish(self, name: str, parts: list[Layer], algorithm: str = "sha256") -> str:
        parts = [plain(layers.busybox()), *parts]
        config = {"os": "linux", "architecture": "amd64", "config": {"Env": ["PATH=/bin"]},
                  "rootfs": {"type": "layers", "diff_ids": [registries.digest_of(t) for t, _, _ in parts if t is not None]}}
        descriptors = []
        for _, blob, kind in parts:
            digest = f"{algorithm}:{hashlib.new(algorithm, blob).hexdigest()}"
            self.registry.files[f"/v2/{name}/blobs/{digest}"] = blob
            descriptors.append({"mediaType": kind, "digest": digest, "size": len(blob)})
        self.registry.files[f"/v2/{name}/manifests/latest"] = json.dumps({
            "schemaVersion": 2, "mediaType": layers.MANIFEST, "layers": descriptors,
            "config": self.registry.blob(name, "config.v1+json", json.dumps(config).encode())}).encode()
        return f"{self.registry.host}/{name}"

    def start_pod(self, name: str, image: str, script: str, user: int = 0) -> None:
        pods.apply(self, pods.pod(name, script, nodeName="node1", restartPolicy="Never", securityContext={"runAsUser": user},
                                  container={"image": image, "imagePullPolicy": "IfNotPresent"}))

    def output(self, name: str, image: str, script: str, user: int = 0) -> list[str]:
        self.start_pod(name, image, script, user)
        pods.until(lambda: pods.get(self, "pod", name)["status"], lambda status: status["phase"] in ("Succeeded", "Failed"), 200)
        return self.api().logs(name).split()


def plain(tar: bytes) -> Layer:
    return tar, tar, OCI + "v1.tar"


def named(name: str) -> bytes:
    """The file /f/NAME, which holds its name."""
    return layers.tar({"f/" + name: name.encode() + b"\n"})


def entry(name: str, data: bytes = b"", form: Literal[0, 1, 2] = tarfile.PAX_FORMAT, **attributes: Any) -> bytes:
    info = tarfile.TarInfo(name)
    for key, value in {"size": len(data), **attributes}.items():
        setattr(info, key, value)
    return info.tobuf(form) + data + bytes(-len(data) % 512)


def patched(tar: bytes, offset: int, field: bytes) -> bytes:
    head = bytearray(tar[:512])
    head[offset:offset + len(field)] = field
    head[148:156] = b" " * 8
    head[148:156] = b"%06o\0 " % sum(head)
    return bytes(head) + tar[512:]


def zstd(data: bytes, *options: str) -> bytes:
    return subprocess.run(["zstd", "-1", *options], input=data, check=True, stdout=subprocess.PIPE).stdout


def skippable(data: bytes) -> bytes:
    return struct.pack("<II", 0x184D2A50, len(data)) + data


def estargz(tar: bytes) -> bytes:
    """A member for each part, and the footer: an empty member whose extra field has the index's offset."""
    extra = b"SG\x16\0" + b"%016xSTARGZ" % 0
    footer = b"\x1f\x8b\x08\x04\0\0\0\0\0\xff" + struct.pack("<H", len(extra)) + extra + b"\x01\0\0\xff\xff" + bytes(8)
    return b"".join(gzip.compress(part) for part in (tar[:512], tar[512:1024], tar[1024:])) + footer


def compression_and_media_types(h: Node) -> None:
    h.up()
    beds.wait_kubelets(h.api())
    forms: dict[str, tuple[Callable[[bytes], bytes], str]] = {
        "chunked": (lambda t: zstd(t[:512]) + zstd(t[512:]) + skippable(b"index") + skippable(bytes(64)), OCI + "v1.tar+zstd"),
        "docker-zstd": (zstd, DOCKER + "diff.tar.zstd"),
        "estargz": (estargz, OCI + "v1.tar+gzip"),
        "foreign": (gzip.compress, DOCKER + "foreign.diff.tar.gzip"),
        "mislabelled": (gzip.compress, DOCKER + "diff.tar"),
        "nondistributable": (gzip.compress, OCI + "nondistributable.v1.tar+gzip"),
        "padded": (lambda t: gzip.compress(t) + bytes(100), OCI + "v1.tar+gzip"),
        "skippable": (lambda t: skippable(b"first") + zstd(t), OCI + "v1.tar+zstd"),
        "uncompressed": (bytes, DOCKER + "diff.tar.gzip"),
        "window": (lambda t: zstd(t, "--long=29"), OCI + "v1.tar+zstd"),
    }
    parts: list[Layer] = [(named(name), pack(named(name)), kind) for name, (pack, kind) in forms.items()]
    parts += [plain(b""), plain(bytes(1024)), (None, b"{}", "application/vnd.in-toto+json")]
    pods.same(h.output("compression", h.publish("compression", parts, "sha512"), "busybox cat /f/*"), list(forms))


def a_window_beyond_the_limit_is_explained(h: Node) -> None:
    tar = named("wide")
    h.start_pod("wide", h.publish("wide", [(tar, zstd(tar, "--long=30"), OCI + "v1.tar+zstd")]), "true")
    pods.wait_event(h, "wide", "the zstd window exceeds 512 MiB")


def tar_variants(h: Node) -> None:
    def file(name: str, form: Literal[0, 1, 2] = tarfile.PAX_FORMAT, **attributes: Any) -> bytes:
        return entry("f/" + name, name.encode() + b"\n", form, **attributes)
    with_global = io.BytesIO()
    tarfile.open(fileobj=with_global, mode="w", pax_headers={"comment": "commit"})
    forms = {
        "empty-records": file("empty-records", pax_headers={"path": "", "uid": "", "mtime": ""}),
        "global": with_global.getvalue() + file("global"),
        "half-padded": file("half-padded")[:600],
        "long" * 40: file("long" * 40, tarfile.GNU_FORMAT),
        "nameless": entry("") + entry(".") + file("nameless"),
        "nul-first": patched(file("nul-first"), 100, b"\0\0 644\0x"),
        "old-go": patched(entry("old-go", b"old-go\n", tarfile.GNU_FORMAT), 345, b"f"),
        "one-end-block": file("one-end-block") + bytes(512),
        "trailer": file("trailer") + bytes(1024) + b"anything",
        "unpadded": file("unpadded")[:512 + len("unpadded\n")],
        "v7": patched(file("v7", type=tarfile.AREGTYPE), 257, bytes(8)),
    }
    owners = entry("o/a", form=tarfile.GNU_FORMAT, uid=1 << 30, mtime=-5) + entry("o/b", uid=-2) + entry("o/c", uid=(1 << 32) - 1)
    image = h.publish("variants", [plain(tar) for tar in (*forms.values(), owners)])
    pods.same(h.output("variants", image, "busybox cat /f/*; busybox stat -c %u /o/*"), [*forms, str(1 << 30), str((1 << 32) - 2), "0"])


def sparse_files(h: Node) -> None:
    with open(h.dir + "/sparse", "w+b") as f:
        for i in range(30):
            f.seek(i << 16)
            f.write(b"piece %d" % i)
        f.truncate(1 << 22)
        f.seek(0)
        digest = hashlib.sha256(f.read()).hexdigest()
    forms = [["--format=gnu"], *(["--format=pax", "--sparse-version=" + version] for version in ("0.0", "0.1", "1.0"))]
    tars = [subprocess.run(["tar", "-cS", *form, f"--transform=s,.*,s/{i}{'x' * 120},", "-C", h.dir, "sparse"], check=True,
                           stdout=subprocess.PIPE).stdout for i, form in enumerate(forms)]
    pods.same(h.output("sparse", h.publish("sparse", [plain(tar) for tar in tars]), "busybox sha256sum /s/*")[::2], [digest] * 4)


def acls_and_links_across_layers(h: Node) -> None:
    """Only an ACL lets user 100 in, also where an upper layer implies the directory."""
    def for_user(bits: int) -> dict[str, str]:
        rules = ((1, 7, 0), (2, bits, 100), (4, 0, 0), (16, bits, 0), (32, 0, 0))
        return {"SCHILY.xattr.system.posix_acl_access": (struct.pack("<I", 2) + b"".join(struct.pack("<HHI", *r) for r in rules)).decode()}
    lower = (entry("d", type=tarfile.DIRTYPE, mode=0o750, gid=7, pax_headers=for_user(5)) +
             entry("d/allowed", b"allowed\n", mode=0o740, gid=7, pax_headers=for_user(4)) + entry("d/denied", b"denied\n", mode=0o740, gid=7) +
             entry("usr/lib/lower", b"lower\n"))
    upper = entry("d/implied", b"implied\n") + entry("lib", type=tarfile.SYMTYPE, linkname="usr/lib") + entry("lib/upper", b"upper\n")
    pods.same(h.output("acls", h.publish("acls", [plain(lower), plain(upper)]), "busybox cat /d/* /usr/lib/* 2>/dev/null", user=100),
              ["allowed", "implied", "lower", "upper"])


def more_layers_than_docker_allows(h: Node) -> None:
    """DEPTH=499 is the limit, which needs Linux 6.8."""
    names = [f"{i:03}" for i in range(int(os.environ.get("DEPTH", "130")) - 1)]
    pods.same(h.output("deep", h.publish("deep", [plain(named(name)) for name in names], "sha512"), "busybox cat /f/*"), names)


if __name__ == "__main__":
    hosts.enter_namespace()
    sys.exit(hosts.run(Node(1, config='registries: [{host: "*", plain_http: true}]\n'), [(step.__name__.replace("_", " "), step) for step in (
        compression_and_media_types, a_window_beyond_the_limit_is_explained, tar_variants, sparse_files, acls_and_links_across_layers,
        more_layers_than_docker_allows)]))
