"""Volumes against containers that try to get out through them, and those that need a registry or a real kernel."""
import json

import mischief
from control import expect
from guest import Guest
from pods import Object, same, shell, thing, until

EMPTY: Object = {"emptyDir": {}}
CANARY = "/state/canary"


def container(g: Guest, name: str, script: str, **mount: str) -> Object:
    return {**shell(name, script), "image": g.image, "imagePullPolicy": "IfNotPresent",
            "volumeMounts": [{"name": "v", "mountPath": "/v", **mount}, {"name": "tools", "mountPath": "/tools"}]}


def links(g: Guest) -> None:
    """CVE-2017-1002101, CVE-2021-25741, CVE-2017-1002102."""
    g.host(f"mkdir /host{CANARY}; echo of-the-node >/host{CANARY}/file")
    plant = f"cd /v; ln -s {CANARY} absolute; ln -s ../../../../../../..{CANARY} relative; ln -s {CANARY} other; mkdir racing"
    paths = ["absolute", "relative", "absolute/file", *["racing"] * 5]
    g.apply(g.pod("links", restartPolicy="Never", volumes=[{"name": "v", **EMPTY}, {"name": "tools", **mischief.VOLUME}],
                  initContainers=[container(g, "plant", plant),
                                  {**container(g, "race", "/tools/mischief exchange /v/racing /v/other"), "restartPolicy": "Always"}],
                  containers=[container(g, f"c{i}", "grep -r of-the-node /v && exit 9; touch /v/mine", subPath=path) for i, path in enumerate(paths)]))

    def outcomes() -> list[object]:
        states = [c["state"] for c in g.get("pod", "links")["status"].get("containerStatuses", [])]
        return [s["terminated"]["exitCode"] if "terminated" in s else s.get("waiting", {}).get("reason") for s in states]
    refused = "CreateContainerConfigError"
    seen = until(outcomes, lambda seen: 0 in seen and all(isinstance(x, int) or x == refused for x in seen))
    expect(seen[:3] == [refused] * 3 and 9 not in seen, str(seen))
    same(g.get("pod", "links")["status"]["initContainerStatuses"][1]["restartCount"], 0)
    g.delete("links")
    same(g.host(f"ls /host{CANARY}; cat /host{CANARY}/file"), "file\nof-the-node\n")


def strings(g: Guest) -> None:
    """CVE-2024-10220, CVE-2025-1767."""
    # Refuses Volume: gitRepo (The API rejects the pod, because it would run git on the node)
    said = g.k("create", "--validate=false", "-f", "-", check=False,
                     input=json.dumps(g.pod("git", volume={"gitRepo": {"repository": "git.example/x"}})))
    expect("gitRepo" in said and "created" not in said, said)
    odd = "-a b;`touch x`,rw=\"'\\|&%s\n*"
    mounts = [{"name": "map", "mountPath": f"/map/{odd}"}, {"name": "host", "mountPath": "/host", "subPath": odd}]
    g.apply(thing("ConfigMap", "odd", data={"k": "text"}),
            g.pod("odd", "cp /map/*/* /host/copy", container={"volumeMounts": mounts}, restartPolicy="Never", volumes=[
                {"name": "map", "configMap": {"name": "odd", "items": [{"key": "k", "path": odd}]}},
                {"name": "host", "hostPath": {"path": f"/state/odd/{odd}", "type": "DirectoryOrCreate"}}]))
    g.wait_status("odd", "Succeeded")
    same(g.host("cd /host/state/odd; find . -type f -print -exec cat {} +"), f"./{odd}/{odd}/copy\ntext")
    g.delete("odd")


def counted(g: Guest) -> None:
    """CVE-2020-8557, and the other files that the node mounts."""
    files = {"hosts": "/etc/hosts", "resolver": "/etc/resolv.conf", "message": "/dev/termination-log"}
    g.apply(*(g.pod(name, f"fallocate -l 2M {path}; sleep 10000", container={"resources": {"limits": {"ephemeral-storage": "1Mi"}}})
              for name, path in files.items()))
    for name in files:
        g.wait_status(name, "exceeds the total limit of containers 1Mi")
    g.delete(*files)


def limited(g: Guest) -> None:
    g.apply(thing("PersistentVolumeClaim", "small", spec={"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}}),
            g.pod("small", volume={"persistentVolumeClaim": {"claimName": "small"}}, nodeName=""))
    g.wait_ready("small")
    said = g.inside("small", "cd /v; fallocate -l 2M big 2>&1; rm big; seq 300 | xargs touch 2>/dev/null; ls | wc -l")
    expect("quota exceeded" in said and said.split()[-1] == "255", said)
    g.delete("small")


def propagation(g: Guest) -> None:
    # Shows SecurityContext: privileged
    shared = {"hostPath": {"path": "/state/shared", "type": "DirectoryOrCreate"}}
    modes = {"both": "Bidirectional", "follows": "HostToContainer", "apart": "None"}
    g.apply(*(g.pod(name, volume=shared, container={"securityContext": {"privileged": name == "both"},
                                                    "volumeMounts": [{"name": "v", "mountPath": "/v", "mountPropagation": mode}]})
              for name, mode in modes.items()))
    g.wait_ready(*modes)
    g.inside("both", "mkdir /v/m; mount -t tmpfs tmpfs /v/m; touch /v/m/new")
    same((g.inside("follows", "ls /v/m"), g.inside("apart", "ls /v/m")), ("new\n", ""))
    g.inside("both", "umount /v/m")
    g.delete(*modes)


def block_device(g: Guest) -> None:
    # Shows Container: volumeDevices
    kind = {"accessModes": ["ReadWriteOnce"], "volumeMode": "Block", "storageClassName": ""}
    here = {"required": {"nodeSelectorTerms": [{"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "Exists"}]}]}}
    claim = {"persistentVolumeClaim": {"claimName": "raw", "readOnly": True}}
    g.apply(thing("PersistentVolume", "raw", spec={**kind, "capacity": {"storage": "1Mi"}, "local": {"path": "/dev/vda"}, "nodeAffinity": here}),
            thing("PersistentVolumeClaim", "raw", spec={**kind, "volumeName": "raw", "resources": {"requests": {"storage": "1Mi"}}}),
            g.pod("raw", volume=claim, container={"volumeMounts": [], "volumeDevices": [{"name": "v", "devicePath": "/dev/data"}]}),
            g.pod("mounts", volume=claim))
    g.wait_ready("raw")
    same(g.inside("raw", "head -c 520 /dev/data | tail -c 8; true >>/dev/data || echo ', to read'"), "EFI PART, to read\n")
    g.wait_status("mounts", "has volumeMode Block")
    g.delete("raw", "mounts")


STEPS = [("a subPath stays in its volume through links and races, and so does the clearing away", links),
         ("gitRepo is refused, and a shell's signs in paths are just names", strings),
         ("what is written into /etc/hosts counts as the pod's storage", counted),
         ("a claim's size limits its bytes and its files", limited),
         ("a claim of mode Block is a device", block_device),
         ("mounts propagate as each container asks", propagation)]
