"""Generates cases with untidy inputs: whatever validation accepts in the fields that the kubelet reads.

Beside the members that cases.py describes, such a case has `name` (appended to the pod's), `metadata`, `volumes`, and a
state for each of the steps `create`, `change` and `restart`. A state has `objects` (Secrets and ConfigMaps by name) and
`host` (files by path); None removes one. Surrogates stand for bytes that are not text.

A pod has many odd values at once, but at most one that keeps it from starting and so hides the others."""

import base64
import json
import posixpath
from typing import Any

from cases import Case, Generator

POD, HOST, REGISTRY = "pod00000", "/HOST", "registry.invalid"  # each twin puts in its own
ROOT = "/odd"  # all files below it are compared
RESTART_CODE = 42
USER, PASSWORD = "robot$ci", "p:\u00e4 \"<" + "s" * 70
TEXTS = ["", " ", "plain", "two\nlines\n", "\r\n", "a=b", "$(A)", "$$(A)", "'\"\\", "\ufeffmark", "\u00e4\u20ac\U0001f600", "%s%n",
         "\a\b\f\v\x1b\x7f", "\x80\u00a0\u00ad\u200b\u2028\ue000\ufffd\U000e0001", "x" * 5000]
BYTES = ["k\udce4\udcff\udc80y", "\udcc3", "\udced\udca0\udc80", "\udcc0\udc80"]
KEYS = ["a", "b", "A", ".hidden", "a.b", "1", "-", "a..b", "_", "k" * 253]
PATHS = ["a", "b", "c", "d/a", "d/b", "d/e/f", ".a", "a..", "d/..a", "two words", "\u00e4", "a\\b", "a:b,c", "new\nline",
         "*", "-", "n" * 255, "/".join(["deep"] * 8)]
NAMES = ["A", "A", "B", "a", "1", "a.b-c", "two words", "$(A)", "(", "~!", "N" * 300, "HOME", "HOSTNAME", "KUBERNETES_SERVICE_HOST"]
# Upstream garbles a character beyond ASCII that follows a `$`.
REFERENCES = ["$(A)", "$(B)$(a)", "$$(A)", "$$$(A)", "$(A", "$()", "$-", "$(A$(B))", "$($(A))", "$(two words)", "$(a.b-c)", "$(P_a)",
              "$(HOME)", "$(PATH)", "$(HOSTNAME)", "$(KUBERNETES_SERVICE_PORT)", "$(()"]
MODES = [0, 0o1, 0o400, 0o444, 0o640, 0o777]
FIELDS = ["metadata.name", "metadata.namespace", "metadata.uid", "metadata.labels['a']", "metadata.labels['none']",
          "metadata.annotations['a']", "metadata.annotations['Example.com/B']"]
IDS = [0, 1, 1001, 65534, 65536, 2 ** 31 - 1]
FILE_SOURCES = {"files": "ConfigMap", "more." + "m" * 239: "ConfigMap", "keys": "Secret", "keys.2": "Secret"}
VARIABLE_SOURCES = {"env": "ConfigMap", "env-keys": "Secret"}
HOST_PATHS = [("directory", ""), ("directory", "Directory"), ("directory", "DirectoryOrCreate"), ("file", ""), ("file", "File"),
              ("file", "FileOrCreate"), ("to-directory", "Directory"), ("to-file", "File"), ("new/directory", ""),
              ("made/directory", "DirectoryOrCreate"), ("new-file", "FileOrCreate"), ("two words:\u00e4", "DirectoryOrCreate")]
HOST_FILES = {"directory/a": "one", "directory/d/a": "two", "file": "three", "to-directory": "->directory", "to-file": "->file",
              "directory/link": "->d", "directory/outside": "->../file", "dangling": "->nothing"}


def encode(text: str) -> str:
    return base64.b64encode(text.encode(errors="surrogateescape")).decode()


class Inputs(Generator):
    def several(self, choices: list[Any], most: int) -> list[Any]:
        """With duplicates."""
        return self.choices(choices, k=self.randint(0, most))

    def spell(self, path: str) -> str:
        """Another spelling of a relative path."""
        return self.choice([path, path, f"./{path}", f"{path}/", f"{path}/.", path.replace("/", "//"), path.replace("/", "/./")])

    def source(self, kind: str, of_files: bool) -> Case:
        values = TEXTS + (BYTES if of_files or kind == "Secret" else []) + (["nul\0byte", "y" * 70000] if of_files else [])
        return {"kind": kind, "data": {key: self.choice(values) for key in ["a", "b", *self.several(KEYS, 4)]}}

    def metadata(self) -> Case:
        return {"labels": self.some(0.6, a=["", "v", "v" * 63], **{"example.com/" + "l" * 63: ["1"]}),
                "annotations": self.some(0.7, a=TEXTS, z=[*TEXTS, "\0"], **{"example.com/b": TEXTS, "Example.com/B": TEXTS})}

    # ---- volumes ----

    def item(self, spellings: dict[str, str]) -> Case:
        """A volume has one spelling of each path, because upstream chooses among several at random."""
        path = self.choice(list(spellings) if spellings and self.random() < 0.3 else PATHS)
        return {"path": spellings.setdefault(path, self.spell(path)), **self.some(0.3, mode=MODES)}

    def keyed(self, kind: str, spellings: dict[str, str], name_field: str = "name") -> Case:
        name = self.choice([name for name, its_kind in FILE_SOURCES.items() if its_kind == kind])
        optional = self.random() < 0.4
        items = [{"key": self.choice(["a", "b", *["none"] * optional]), **self.item(spellings)} for _ in range(self.choice([0, 1, 2, 4]))]
        return {name_field: f"{POD}-{self.choice([name, name, name, *['absent'] * optional])}", "optional": optional, "items": items}

    def resource(self) -> Case:
        resource, divisors = self.choice([("cpu", ["0", "1m", "1"]), ("memory", ["0", "1", "1k", "1Mi", "1Ei"]), ("ephemeral-storage", ["1", "1G"])])
        return {"resourceFieldRef": {"containerName": "c0", "resource": f"requests.{resource}", **self.some(0.7, divisor=divisors)}}

    def downward(self, spellings: dict[str, str]) -> Case:
        fields = [{"fieldRef": {"fieldPath": path}} for path in [*FIELDS, *["metadata.labels", "metadata.annotations"] * 3]]
        return {"items": [{**self.item(spellings), **field} for field in self.several([*fields, self.resource(), self.resource()], 4)]}

    def projected(self) -> Case:
        spellings = {key: key for key in KEYS}
        sources: list[Case] = [self.choice([{"configMap": self.keyed("ConfigMap", spellings)}, {"secret": self.keyed("Secret", spellings)},
                                {"downwardAPI": self.downward(spellings)}, {}]) for _ in range(self.randrange(5))]
        if self.random() < 0.3:
            path = self.item(spellings)["path"]  # upstream cleans those of the downward API first, which is another spelling
            sources.insert(self.randint(0, len(sources)), {"serviceAccountToken": {
                "path": path if path == posixpath.normpath(path) else self.spell("token"), **self.some(0.5, audience=["", "two words"], expirationSeconds=[600, 2 ** 32])}})
        items = [item for one in sources for source in one.values() for item in source.get("items", [])]
        for i, item in enumerate(items):  # validation rejects two items with the same spelling
            if any(item["path"] == earlier["path"] for earlier in items[:i]):
                item["path"] = f"item{i}"
        return {"sources": sources}

    def volume(self) -> Case:
        kind = self.choice(["configMap", "secret", "downwardAPI", "projected", "projected", "hostPath", "emptyDir"])
        if kind == "emptyDir":
            return {kind: self.some(0.4, medium=["", "Memory"], sizeLimit=["0", "1Mi", "1Ei"])}
        if kind == "hostPath":
            path, type_ = self.choice(HOST_PATHS)
            return {kind: {"path": f"{HOST}/{path if 'file' in path else self.spell(path)}", "type": type_}}
        source = {"configMap": lambda: self.keyed("ConfigMap", {}), "secret": lambda: self.keyed("Secret", {}, "secretName"),
                  "downwardAPI": lambda: self.downward({}), "projected": self.projected}[kind]()
        return {kind: source | self.some(0.3, defaultMode=MODES)}

    def certain_paths(self, volume: Case) -> list[str]:
        source = volume.get("configMap") or volume.get("secret") or volume.get("downwardAPI") or {}
        return [] if source.get("optional") else [item["path"] for item in source.get("items", [])]

    def is_comparable(self, volume: Case, sub_path: str) -> bool:
        """Upstream may replace a new token at once, which empties a mount of `..data`. For a subPath that is missing, it creates a
        directory that hides the file when its source appears (differences.md)."""
        sources = json.dumps(volume)
        if sub_path == "..data":
            return "serviceAccountToken" not in sources
        return f"{POD}-absent" not in sources or sub_path in (".", "new/directory")

    def volume_mounts(self, volumes: list[Case]) -> list[Case]:
        mounts = []
        for i, volume in enumerate(volumes):
            place = self.choice([f"{ROOT}/{i}"] * 3 + [f"{ROOT[1:]}/{i}", f"/{ROOT}/./{i}/", f"{ROOT}/x/../{i}", f"{ROOT}/{i} :,\\\u00e4"])
            mounts.append({"name": volume["name"], "mountPath": place, **self.some(0.2, readOnly=[True, False], mountPropagation=["None"])})
            host = volume.get("hostPath", {}).get("path", "")
            if "file" in host or "/new/" in host:
                continue
            # Upstream rewrites a volume of files in whose directories it has created a subPath, which empties those mounts.
            below = ["d/a", "link", "..."] if host or "emptyDir" in volume else ["..data", *self.certain_paths(volume)]
            for k, path in enumerate(self.several(["a", "d", ".", "new/directory", "two words", *below], 2)):
                sub_path = {"subPath": self.spell(path)} if self.random() < 0.7 else {"subPathExpr": self.choice(["$(NAME)/", "$$(A)", "$(NAME"]) + path[:99]}
                if self.is_comparable(volume, path):
                    mounts.append({"name": volume["name"], "mountPath": f"{ROOT}/{i}-{k}", **sub_path})
            if self.random() < 0.15:
                mounts.append({"name": self.choice(volumes)["name"], "mountPath": posixpath.join(place, self.choice(["inner", "in/ner"]))})
        self.shuffle(mounts)
        return mounts

    # ---- variables ----

    def variable(self) -> Case:
        def key_of(name: str) -> Case:
            optional = self.random() < 0.5
            return {"name": f"{POD}-{self.choice([name, name, *['absent'] * optional])}", "key": self.choice(KEYS if optional else ["a", "b"]), "optional": optional}
        fields = [*FIELDS, "spec.nodeName", "spec.serviceAccountName", "status.hostIP", "status.hostIPs", "status.podIP"]
        return {"name": self.choice(NAMES), **self.choice([
            {}, {"value": self.choice(TEXTS)}, {"value": self.word()}, {"value": self.word()}, {"valueFrom": self.resource()},
            {"valueFrom": {"configMapKeyRef": key_of("env")}}, *[{"valueFrom": {"secretKeyRef": key_of("env-keys")}}] * 2,
            {"valueFrom": {"fieldRef": {"fieldPath": self.choice(fields)}}}])}

    def word(self) -> str:
        return "".join(self.several([*REFERENCES, *REFERENCES, *TEXTS], 3) + self.several(["", "$"], 1))

    def process(self) -> Case:
        sources = [{field: {"name": f"{POD}-{name}", "optional": name == "absent" or self.random() < 0.5}, **self.some(0.5, prefix=["", "P_", "1 .", "$("])}
                   for field, name in self.several([("configMapRef", "env"), ("secretRef", "env-keys"), ("secretRef", "absent")], 3)]
        return {"command": ["/bin/app", self.word()], "args": [self.word() for _ in range(self.randrange(4))], "envFrom": sources,
                "env": [self.variable() for _ in range(self.randrange(12))],
                "securityContext": self.some(0.15, runAsUser=IDS, runAsGroup=IDS, readOnlyRootFilesystem=[True], procMount=["Default"],
                                             capabilities=[{}, {"add": ["CHOWN", "CHOWN", "chown"], "drop": ["CHOWN", "KILL", "KILL"]}]),
                **self.some(0.25, workingDir=["/", "//tmp/", "/tmp/../data/.", "/two words/\u00e4", "/$(A)"],
                            terminationMessagePath=["/tmp//message", "/tmp/./two words", "/new/directory/message"],
                            ports=[[{"containerPort": 65535, "protocol": "SCTP"}] * 2],
                            resources=[{"requests": {"cpu": "0", "memory": "0"}}, {"requests": {"cpu": "1m", "memory": "1500m", "ephemeral-storage": "1"}}])}

    # ---- names and addresses ----

    def network(self) -> Case:
        spec = self.some(0.3, hostname=["h", "0", "h" * 63], subdomain=["s", "s" * 63], enableServiceLinks=[False], hostNetwork=[True],
                         dnsPolicy=["Default", "None", "ClusterFirstWithHostNet"], setHostnameAsFQDN=[False])
        spec["hostAliases"] = [{"ip": ip, "hostnames": self.several(["a", "a.b", "localhost", "n" * 63 + ".example"], 3)}
                               for ip in self.several(["192.0.2.1", "127.0.0.1", "2001:db8::1", "::"], 2)]
        options = [{"name": name, **self.some(0.6, value=["", "0", "2", "a:b"])} for name in self.several(["ndots", "edns0", "timeout", "a b"], 3)]
        searches = ["example.test", "example.test.", ".", "_a.test", "svc.cluster.local", "cluster.local."]
        long_searches = [[f"s{i}.test" for i in range(32)], [f"{i}{'.'.join(['s' * 61] * 4)}" for i in range(8)] + ["t" * 50]]
        spec["dnsConfig"] = {"nameservers": ["192.0.2.2", *self.several(["192.0.2.2", "192.0.2.3", "2001:db8::53"], 2)], "options": options,
                             "searches": self.choice([self.several(searches, 4)] * 6 + long_searches)}
        if spec.get("dnsPolicy") != "None" and self.random() < 0.4:
            del spec["dnsConfig"]
        if spec.get("hostNetwork"):
            return spec
        if self.random() < 0.15:
            spec |= {"setHostnameAsFQDN": True, "hostname": "h", **self.some(0.8, subdomain=["s"])}
        return spec

    def pod_name(self) -> str:
        length = self.choice([63, 64, 65, 200, 253]) - len(POD)
        return self.choice(["", "", ".a.b", "n" * length, ("." + "n" * 53 + "-" * 3 + "n" * 200)[:length - 1] + "n"])

    def request(self) -> Case:
        names = ["Accept", "accept", "User-Agent", "host", "X-A", "x-a", "Connection", "Accept-Encoding"]
        return {"path": self.choice(["/@", "@", "//other/@", "https://other:1/@", "/@/../x//y/", "/@/two words", "/@/\u00e4", "/@/%2F%41", "/@/%zz", "/@?a=b&c=%20", "/@?", "/@#part", "/@/[]{}|^'*"]),
                **self.some(0.3, host=["bed.test"]), "httpHeaders": [{"name": name, "value": self.choice(["", "a", "a,b"] if name == "host" else ["", "a", " a, b ", "\u00e4"])} for name in self.several(names, 4)]}

    # ---- pull secrets ----

    def pull_secret(self, password: str) -> Case:
        """As kubectl, Docker, Podman, cloud tools, Helm templates and `base64` write them."""
        auth = encode(f"{USER}:{password}")
        login = self.choice([
            {"username": USER, "password": password, "email": "", "auth": auth}, {"auth": auth}, {"username": USER, "password": password},
            {"auth": auth.rstrip("=")}, {"auth": auth + "\n"}, {"auth": f"{auth[:76]}\n{auth[76:]}"}, {"auth": f"{auth[:64]}\r\n{auth[64:]}\r\n"},
            {"username": USER, "password": password, "auth": ""}, {"username": "other", "password": "old", "auth": auth},
            {"Username": USER, "Password": password, "Email": None}, {"Auth": auth}, {"auth": auth, "identitytoken": ""},
            {"auth": auth, "identitytoken": "expired"}, {"auth": auth, "serveraddress": "other.test"}])
        key = self.choice(["{}"] * 4 + ["https://{}", "http://{}/", "https://{}/v1/", "{}/v2/", "{}/private", "{}/priv", "{}/v2/private/app", "https://user@{}", "{}/?a"])
        entries = [(key.format(REGISTRY), login), *self.several([("other.test", {}), ("https://index.docker.io/v1/", {"auth": encode("a:b")})], 2)]
        self.shuffle(entries)
        if self.random() < 0.15:
            entries.insert(0, (key.format(REGISTRY), self.choice([{}, {"auth": encode("old:login")}])))
        logins = "{" + ",".join(f"{json.dumps(key)}: {json.dumps(entry, ensure_ascii=self.random() < 0.5)}" for key, entry in entries) + "}"
        if self.random() < 0.2:
            return {"kind": "Secret", "type": "kubernetes.io/dockercfg", "data": {".dockercfg": logins}}
        text = self.choice(['{"auths":%s}'] * 3 + ['{\r\n\t"auths": %s,\r\n\t"credsStore": "desktop"\r\n}\r\n', '{"Auths":%s}',
                                                   '{"HttpHeaders":{"User-Agent":"D\udce4"},"auths":%s}\n'])
        return {"kind": "Secret", "type": "kubernetes.io/dockerconfigjson", "data": {".dockerconfigjson": text % logins}}

    def add_private_image(self, case: Case) -> None:
        secrets = {"login": self.pull_secret(PASSWORD), "wrong": self.pull_secret("wrong")}
        names = ["login", *self.several(["login", "wrong", "absent", "keys"], 2)]
        self.shuffle(names)
        case["create"]["objects"] |= secrets
        case["spec"]["imagePullSecrets"] = [{"name": f"{POD}-{name}"} for name in names] + self.several([{"name": ""}], 1)
        case["containers"][0] |= {"private": True}
        if "restart" in case:
            case["restart"]["objects"] |= self.some(0.4, login=[None, *({**secrets["login"], "data": {
                key: text.replace(REGISTRY, "other.test") for key, text in secrets["login"]["data"].items()}},)])

    # ---- cases ----

    def add_obstacle(self, case: Case) -> None:
        """Something that upstream cannot run."""
        def items(*paths: str, key: str = "a") -> Case:
            return {"configMap": {"name": f"{POD}-files", "items": [{"key": key, "path": path} for path in paths]}}

        def host(path: str, type_: str) -> Case:
            return {"hostPath": {"path": f"{HOST}/{path}", "type": type_}}
        container = case["containers"][0]["spec"]
        volumes: list[Case] = [items("a", key="none"), items("a", "a/b"), items("."), items("n" * 256), items("a\0b"), {"secret": {"secretName": f"{POD}-absent"}},
                   host("file", "Directory"), host("directory", "FileOrCreate"), host("none", "File"), host("file", "Socket"),
                   host("file/below", "DirectoryOrCreate"), host("dangling", "Directory"), host("directory/..\0", "Directory"),
                   {"emptyDir": {"medium": "Tape"}}]
        mounts = [(host("directory", ""), {"subPath": "outside"}), (host("file", ""), {"subPath": "a"}), (items("a"), {"subPath": "a/b"}),
                  (host("none", ""), {"subPath": "a"}), (host("directory", ""), {"subPath": "d/..\0"}),
                  *(({"emptyDir": {}}, {"subPathExpr": path}) for path in ("$(NONE)", "$(MESSAGE_PATH)", "n" * 256))]
        variables: list[Case] = [{"value": "a\0b"}, {"valueFrom": {"secretKeyRef": {"name": f"{POD}-env-nul", "key": "a"}}},
                     {"valueFrom": {"secretKeyRef": {"name": f"{POD}-env-keys", "key": "none"}}},
                     {"valueFrom": {"configMapKeyRef": {"name": f"{POD}-absent", "key": "a"}}}]
        fields: list[Case] = [{"args": ["a\0b"]}, {"command": [""]}, {"workingDir": "relative"}, {"workingDir": "/data/file"}]
        kind = self.choice(["volume", "volume", "mount", "variable", "variable", "container", "pod"])
        if kind in ("volume", "mount"):
            volume, mount = (self.choice(volumes), {}) if kind == "volume" else self.choice(mounts)
            case["volumes"].append({"name": "obstacle", **volume})
            container["volumeMounts"].append({"name": "obstacle", "mountPath": f"{ROOT}/obstacle", **mount})
        elif kind == "variable":
            case["create"]["objects"]["env-nul"] = {"kind": "Secret", "data": {"a": "ab\0cd"}}
            container["env"].append({"name": "OBSTACLE", **self.choice(variables)})
        elif kind == "container":
            container |= self.choice(fields)
        else:
            case["spec"] |= {"hostNetwork": False, "setHostnameAsFQDN": True, "hostname": "h" * 40, "subdomain": "s"}

    def changes(self, sources: dict[str, str], of_files: bool) -> Case:
        return {name: self.choice([None, {"kind": kind, "data": {}}, *[self.source(kind, of_files)] * 6])
                for name, kind in sources.items() if self.random() < 0.6}

    def inputs(self) -> Case:
        volumes: list[Case] = [{"name": self.choice([f"odd{i}", str(i), str(i) * 63]), **self.volume()} for i in range(self.randint(2, 7))]
        objects = {name: self.source(kind, name in FILE_SOURCES) for name, kind in (FILE_SOURCES | VARIABLE_SOURCES).items()}
        container: Case = {"app": {"CODE": RESTART_CODE, **self.some(0.3, MESSAGE=[r"\n", r"\377\344 text"])}, "spec": {
            **self.process(), "volumeMounts": self.volume_mounts(volumes), "restartPolicy": "Never",
            "restartPolicyRules": [{"action": "Restart", "exitCodes": {"operator": "In", "values": [RESTART_CODE]}}]}}
        case: Case = {"name": self.pod_name(), "metadata": self.metadata(), "containers": [container], "volumes": volumes,
                "create": {"objects": objects, "host": HOST_FILES},
                "spec": {**self.network(), "securityContext": self.some(0.2, runAsUser=IDS, fsGroup=IDS, supplementalGroups=[[0, 0], IDS])}}
        if case["spec"].get("hostNetwork"):
            container["spec"].pop("ports", None)
        if self.random() < 0.6:
            files: dict[str, list[Any]] = {"directory/a": [None, "new"], "file": ["new"]}
            case["change"] = {"objects": self.changes(FILE_SOURCES, True) | self.some(0.3, absent=[self.source("ConfigMap", False)]),
                              "metadata": self.metadata(), "host": self.some(0.3, **files)}
        if self.random() < 0.5:
            case["restart"] = {"objects": self.changes(VARIABLE_SOURCES, False),
                               "host": self.some(0.15, directory=[None], file=[None, "newer"], new=[None], made=[None])}
        if self.random() < 0.25:
            container |= {"handlers": {"readinessProbe": "http"}, "request": self.request()}
        if self.random() < 0.3:
            self.add_private_image(case)
        if self.random() < 0.15:
            self.add_obstacle(case)
        return case


def generate(seed: int) -> Case:
    return [Inputs.environment, Inputs.lifecycle, Inputs.inputs, Inputs.inputs][seed % 4](Inputs(seed))
