"""Brings a pod's Secrets, ConfigMaps and host paths into the states that untidy.py describes."""

import shutil
from pathlib import Path

import pods
from api_client import Api, Object
from cases import Case
from untidy import encode


def manifest(name: str, source: Case, text_only: bool) -> Object:
    data = source.get("data", {})
    if text_only:
        data = {key: value.encode(errors="surrogateescape").decode(errors="backslashreplace") for key, value in data.items()}
    if source.get("kind") != "ConfigMap":
        return pods.thing("Secret", name, type=source.get("type", "Opaque"), data={key: encode(value) for key, value in data.items()})
    binary = {key: encode(value) for key, value in data.items() if any("\udc80" <= c <= "\udcff" for c in value[:10])}
    return pods.thing("ConfigMap", name, binaryData=binary, data={key: value for key, value in data.items() if key not in binary})


class Surroundings:
    def __init__(self, api: Api, prefix: str, directory: Path, is_peer: bool) -> None:
        self.api, self.prefix, self.directory, self.is_peer = api, prefix, directory, is_peer
        self.kinds: dict[str, str] = {}  # of the objects that exist

    def set_object(self, name: str, source: Case | None) -> None:
        """The peer cannot pass bytes that are not text in a variable. It gets the escapes with which inside.py shows them."""
        if source is not None:
            item = manifest(f"{self.prefix}-{name}", source, self.is_peer and name.startswith("env"))
            if name in self.kinds:
                self.api.update(item)
            else:
                self.api.create(item)
            self.kinds[name] = item["kind"]
        elif name in self.kinds:
            self.api.delete(self.kinds.pop(name), f"{self.prefix}-{name}", wait=False)

    def set_file(self, path: Path, content: str | None) -> None:
        """Replaces the file, so a mount of it keeps the old one."""
        if path.is_dir() and not path.is_symlink():
            shutil.rmtree(path)
        path.unlink(missing_ok=True)
        if content is not None:
            path.parent.mkdir(parents=True, exist_ok=True)
            if content.startswith("->"):
                path.symlink_to(content[2:])
            else:
                path.write_text(content)

    def enter(self, state: Case) -> None:
        for name, source in state.get("objects", {}).items():
            self.set_object(name, source)
        for name, content in state.get("host", {}).items():
            self.set_file(self.directory / name, content)

    def remove_objects(self) -> None:
        self.enter({"objects": dict.fromkeys(self.kinds)})
