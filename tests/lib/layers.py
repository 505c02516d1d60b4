"""Images made in memory, entry by entry, and a registry that serves them."""
import base64
import gzip
import io
import json
import subprocess
import tarfile
from pathlib import Path
from typing import Any, Callable

import registries

MANIFEST = "application/vnd.oci.image.manifest.v1+json"


def tar(entries: dict[str, bytes | dict[str, Any]]) -> bytes:
    """By name, a file's content or the attributes of a TarInfo."""
    out = io.BytesIO()
    with tarfile.open(fileobj=out, mode="w") as archive:
        for name, entry in entries.items():
            info = tarfile.TarInfo(name)
            for key, value in {"mode": 0o755, **({"size": len(entry)} if isinstance(entry, bytes) else entry)}.items():
                setattr(info, key, value)
            archive.addfile(info, io.BytesIO(entry) if isinstance(entry, bytes) else None)
    return out.getvalue()


def link(target: str, kind: bytes = tarfile.SYMTYPE) -> dict[str, Any]:
    return {"type": kind, "linkname": target}


def libraries_of(*programs: str | Path) -> list[str]:
    return subprocess.check_output([Path(__file__).resolve().parents[2] / "image/oci/libraries-of", *programs], text=True).split()


def busybox() -> bytes:
    with open("/bin/busybox", "rb") as f:
        return tar({"bin/busybox": f.read(), "bin/sh": link("busybox")})


class Registry:
    def __init__(self, address: str = "127.0.0.1", known_as: str = "", login: str = "", tls: str = "") -> None:
        self.files: dict[str, bytes] = {"/v2/": b"{}"}  # by path
        self.rule: Callable[[Any], bool] = lambda handler: False  # may answer first
        self.login = login and "Basic " + base64.b64encode(login.encode()).decode()
        self.server = registries.Server(self.answer, tls=tls, address=address)
        self.host = f"{known_as or address}:{self.server.port}"

    def answer(self, handler: Any) -> Any:
        body, start = self.files.get(handler.path), int(handler.headers.get("Range", "bytes=0-")[6:-1])
        if self.login and handler.headers.get("Authorization") != self.login:
            return handler.give(401, {"WWW-Authenticate": 'Basic realm="test"'}, b"")
        if self.rule(handler):
            return True
        if body is None:
            return handler.give(404, {}, b"")
        if start:
            return handler.give(206, {"Content-Range": f"bytes {start}-{len(body) - 1}/{len(body)}"}, body[start:])
        return handler.give(200, {"Content-Type": MANIFEST} if "/manifests/" in handler.path else {}, body)

    def blob(self, repository: str, kind: str, data: bytes) -> dict[str, Any]:
        self.files[f"/v2/{repository}/blobs/{registries.digest_of(data)}"] = data
        return {"mediaType": "application/vnd.oci.image." + kind, "digest": registries.digest_of(data), "size": len(data)}

    def add(self, repository: str, tars: list[bytes], tag: str = "latest", level: int = 0, **config: Any) -> str:
        """Returns the image's name."""
        text = json.dumps({"os": "linux", "architecture": "amd64", "config": config,
                           "rootfs": {"type": "layers", "diff_ids": [registries.digest_of(t) for t in tars]}})
        manifest = json.dumps({"schemaVersion": 2, "mediaType": MANIFEST, "config": self.blob(repository, "config.v1+json", text.encode()),
                               "layers": [self.blob(repository, "layer.v1.tar+gzip", gzip.compress(t, level, mtime=0)) for t in tars]})
        for reference in tag, registries.digest_of(manifest.encode()):
            self.files[f"/v2/{repository}/manifests/{reference}"] = manifest.encode()
        return f"{self.host}/{repository}:{tag}"

    def layer_paths(self, repository: str, tag: str = "latest") -> list[str]:
        return [f"/v2/{repository}/blobs/{layer['digest']}" for layer in json.loads(self.files[f"/v2/{repository}/manifests/{tag}"])["layers"]]

    def asked(self, path: str) -> int:
        return sum(seen == path for seen, _ in self.server.seen)
