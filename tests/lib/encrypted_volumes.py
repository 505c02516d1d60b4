"""What the tests of docs/storage/encrypted-volumes.md on hosts and on the appliance share."""

from pathlib import Path

import data_disks
import pods
import stolen_disk
from pods import Object, same

PAGE = "docs/storage/encrypted-volumes.md"
ENCRYPTED = "machine.keelson.dev/encrypted"


def storage_class(name: str, **parameters: str) -> Object:
    item = pods.thing("StorageClass", name, "storage.k8s.io/v1", provisioner="machine.keelson.dev/local", parameters=parameters,
                      volumeBindingMode="WaitForFirstConsumer")
    item["metadata"]["annotations"] = {"machine.keelson.dev/keep-deleted": "true"}
    return item


def readable(image: Path, *words: str) -> set[str]:
    """Of what Node.fill has written with these words, anywhere in a disk image."""
    values = [f"{kind}-of-{word}" for word in words for kind in ("name", "content", "link")]
    return stolen_disk.search_image(image, [value.encode() for value in values]) & set(values)


class Node(data_disks.Node):
    def claim(self, name: str, storage_class: str, source: str = "") -> None:
        self.apply(pods.thing("PersistentVolumeClaim", name, spec={
            "storageClassName": storage_class, "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "8Mi"}},
            **({"dataSource": {"kind": "PersistentVolumeClaim", "name": source}} if source else {})}))

    def use(self, claim: str) -> None:
        """In a pod of the same name."""
        self.start(claim, claim)
        self.wait_running(claim)

    def fill(self, claim: str, word: str) -> None:
        """No command line has what `readable` looks for."""
        self.run(claim, f"w={word}; cd /v && mkdir d && echo content-of-$w >d/name-of-$w && ln d/name-of-$w hard && ln -s link-of-$w soft && sync")

    def check(self, claim: str, word: str) -> None:
        same(self.run(claim, "cd /v && ls d && cat d/* hard && readlink soft").split(),
             [f"{kind}-of-{word}" for kind in ("name", "content", "content", "link")])

    def is_marked(self, claim: str) -> bool:
        return bool(self.volume(claim)["metadata"]["annotations"].get(ENCRYPTED) == "true")

    def adopt(self, volume: Object, claim: str) -> None:
        """A PersistentVolume of another cluster, as a restore would bring it."""
        metadata = {key: volume["metadata"][key] for key in ("name", "labels", "annotations", "finalizers")}
        spec = {**volume["spec"], "claimRef": {"namespace": "default", "name": claim}}
        self.apply({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": metadata, "spec": spec})
        self.claim(claim, volume["spec"]["storageClassName"])

    def stored_keys(self, directory: str) -> int:
        return sum(e.get("count", 1) for e in self.api.list("events", "default", fieldSelector="reason=VolumeKeyStored") if directory in e["message"])
