#!/usr/bin/env python3
"""Pulls on two nodes: layers side by side, resumed and from a neighbor, cosign's signatures, credential providers."""
import http.client
import json
import os
import ssl
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from typing import Any

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "..", "lib"))
import grpc  # noqa: E402
import hosts  # noqa: E402
import incidents  # noqa: E402
import layers  # noqa: E402
import peers  # noqa: E402
import pods  # noqa: E402
import registries  # noqa: E402
from waiting import DEADLINE  # noqa: E402

HERE = hosts.NETWORK + ".1"
KEY_TYPES = {"p384": ("EC", "-pkeyopt", "ec_paramgen_curve:P-384"), "p521": ("EC", "-pkeyopt", "ec_paramgen_curve:P-521"),
             "rsa": ("RSA",), "ed25519": ("ED25519",)}
PROVIDER = """read -r request; echo "$(id -u) $request" >>"$0/asked"
case $request in *broken*) echo "no such account" >&2; exit 3;; esac
echo "$ANSWER" """


class Nodes(hosts.Hosts):
    def lay_network(self) -> None:
        super().lay_network()
        registries.make_certificates(self.dir)
        self.open, self.private = layers.Registry(HERE), layers.Registry(HERE, login="user:secret", tls=self.dir)
        self.process, self.port = registries.start_registry(self.dir, "signed", self.dir + "/registry")
        self.signed = f"{HERE}:{registries.Server(self.referrers, self.port, address=HERE).port}"
        self.keys = {}
        for name in ("ours", "theirs"):
            self.cosign("generate-key-pair", "--output-key-prefix", name)
            with open(f"{self.dir}/{name}.pub") as f:
                self.keys[name] = f.read()
        for name, (algorithm, *options) in KEY_TYPES.items():
            self.run("openssl", "genpkey", "-algorithm", algorithm, *options, "-out", name + ".pem")
            self.run("openssl", "pkey", "-in", name + ".pem", "-pubout", "-out", name + ".pub")
            with open(f"{self.dir}/{name}.pub") as f:
                self.keys[name] = f.read()
        os.chmod(self.dir, 0o1777)
        self.configure("ours")

    def configure(self, key: str) -> None:
        answer = {"kind": "CredentialProviderResponse", "apiVersion": "credentialprovider.kubelet.k8s.io/v1", "cacheKeyType": "Image",
                  "auth": {self.private.host: {"username": "user", "password": "secret"}}}
        trust = [{"host": self.private.host, "skip_verify": True}, {"host": "*", "plain_http": True}]
        # Nodes that leave the routes to a CNI plugin must find their neighbors too.
        self.config = "network: {tunnel: none}\n"
        self.config += "pods: {image_gc: {high_threshold_percent: 100, low_threshold_percent: 80}}\n"  # however full the disk is
        self.config += f"registries: {json.dumps(trust)}\nimages: " + json.dumps({
            "signatures": {self.signed: [self.keys[key]], self.signed + "/free": [], self.signed + "/types": [self.keys[name] for name in KEY_TYPES]},
            "credential_providers": {"test": {"path": "/bin/sh", "args": ["-c", PROVIDER, self.dir], "env": {"ANSWER": json.dumps(answer)},
                                              "match_images": [self.private.host + "/team"], "cache_seconds": 600},
                                     **{name: {"path": "/bin/sh", "args": ["-c", f"read -r _ <{self.dir}/{name}"], "timeout_seconds": seconds,
                                               "match_images": [f"{self.open.host}/{name}"]} for name, seconds in (("slow", 600), ("late", 1))}}}) + "\n"

    def referrers(self, handler: Any) -> Any:
        """Debian's registry lacks that API. The repository `api` gets it here, in two pages, in place of the tag that stands in for it."""
        path, _, query = handler.path.partition("?")
        if path.startswith("/v2/api/referrers/") and query == "last=a,b":
            return handler.give(*registries.forward(self.port, path.replace("referrers/sha256:", "manifests/sha256-"), handler.headers))
        if path.startswith(("/v2/api/referrers/", "/v2/endless/referrers/")):
            return handler.give(200, {"Link": f'<{path}?first>; rel="prev", <{path}?last=a,b>; rel="next"'}, b'{"manifests": []}')
        return handler.path.startswith("/v2/api/manifests/sha256-") and handler.give(404, {}, b"")

    def run(self, *words: str) -> None:
        r = subprocess.run(words, cwd=self.dir, capture_output=True, text=True, timeout=DEADLINE, stdin=subprocess.DEVNULL,
                           env={"PATH": os.environ["PATH"], "HOME": self.dir, "COSIGN_PASSWORD": "", "COSIGN_EXPERIMENTAL": "1"})
        assert r.returncode == 0, r.stderr

    def cosign(self, *words: str) -> None:
        self.run("cosign", *words)

    def copy(self, source: str, name: str) -> None:
        self.run("skopeo", "copy", "--src-tls-verify=false", "--dest-tls-verify=false", "docker://" + source, f"docker://127.0.0.1:{self.port}/{name}")

    def publish(self, name: str, *signing: str, key: str = "ours") -> str:
        self.copy(self.open.add(name, [layers.tar({name: b""})]), name)
        if signing:
            self.cosign(*signing, "--key", key + ".key", "--tlog-upload=false", f"127.0.0.1:{self.port}/{name}")
        return f"{self.signed}/{name}"

    def images(self, method: str, image: str, node: str = "node1", login: peers.Message | None = None) -> bytes:
        return peers.call(self.host(node).data + "/run/cri.sock", "/runtime.v1.ImageService/" + method, {1: {1: image}, 2: login or []})

    def pull(self, image: str, node: str = "node1", login: peers.Message | None = None) -> None:
        self.images("PullImage", image, node, login)

    def refuses(self, image: str, text: str, node: str = "node1") -> None:
        try:
            self.pull(image, node)
            raise AssertionError(f"{image} was pulled")
        except grpc.RpcError as e:
            assert text in e.details(), e.details()

    def blob(self, layer: bytes) -> str:
        return f"{self.host('node1').data}/images/blobs/{registries.digest_of(layer)[7:]}"

    def await_listed(self, image: str) -> None:
        """Until node1 lists it, and node2 has had the time of a pod's refusal to learn that."""
        pods.until(lambda: json.dumps(pods.get(self, "node", "node1")["status"]), lambda status: image in status)
        name = "wait-" + os.urandom(4).hex()
        pods.apply(self, pods.pod(name))
        pods.wait_event(self, name, "ErrImageNeverPull")


def noise() -> bytes:
    return layers.tar({"noise": os.urandom(1 << 20)})


def three_layers_are_fetched_at_once(h: Nodes) -> None:
    h.up()
    image, together = h.open.add("wide", [noise() for _ in range(6)]), threading.Barrier(3, timeout=DEADLINE)
    h.open.rule = lambda handler: handler.path in h.open.layer_paths("wide") and together.wait() < 0
    h.pull(image)
    assert [h.open.asked(path) for path in h.open.layer_paths("wide")] == [1] * 6


def a_stalled_pull_holds_up_only_those_that_need_its_layers(h: Nodes) -> None:
    """The second has them in the other order. The first succeeds once, and fails once."""
    for fails in (False, True):
        both, own, go = [noise(), noise()], noise(), threading.Event()
        first, second = h.open.add("first", both), h.open.add("second", both[::-1])
        stalled, config = h.open.layer_paths("first")[0], json.loads(h.open.files["/v2/second/manifests/latest"])["config"]["digest"]
        h.open.rule = lambda handler: handler.path == stalled and go.wait(DEADLINE) and fails and handler.give(404, {}, b"")
        with ThreadPoolExecutor() as pool:
            pulls = [pool.submit(h.pull, first)]
            pods.until(lambda: h.open.asked(stalled), bool)
            pulls.append(pool.submit(h.pull, second))
            pods.until(lambda: h.open.asked("/v2/second/blobs/" + config), bool)
            other = h.open.add("third", [own])
            h.pull(other)
            h.images("RemoveImage", other)
            pods.until(lambda: os.listdir(h.host("node1").data + "/images/layers"), lambda left: registries.digest_of(own)[7:] not in str(left))
            assert not any(p.done() for p in pulls)
            go.set()
        assert [bool(p.exception()) for p in pulls] == [fails, False], pulls
        assert h.open.asked(h.open.layer_paths("second")[1]) == fails


def a_download_goes_on_after_the_runtime_was_killed(h: Nodes) -> None:
    """containerd/containerd#1526. What was left is not believed: the second time it is damaged."""
    for damaged in (False, True):
        layer, ranges = noise(), []
        image, begun = h.open.add("long", [layer]), h.blob(layer) + ".begun"

        def rule(handler: Any) -> bool:
            if handler.path not in h.open.layer_paths("long"):
                return False
            ranges.append(handler.headers.get("Range"))
            if len(ranges) > 1:
                return False
            body = h.open.files[handler.path]
            handler.give(200, {"Content-Length": str(len(body))}, bytes(500000) if damaged else body[:500000])
            pods.until(lambda: os.path.getsize(begun), lambda size: size == 500000)
            incidents.kill(h.roles("node1")["runtime"])
            return True
        h.open.rule = rule
        h.refuses(image, "")
        pods.until(lambda: h.roles("node1"), lambda roles: "pull" not in roles)
        pods.until(lambda: h.images("PullImage", image), len, also=(grpc.RpcError,))
        assert ranges == [None, "bytes=500000-", *[None] * damaged] and not os.path.exists(begun), ranges


def a_neighbor_gives_the_layers_that_it_has_intact(h: Nodes) -> None:
    base, rotten = layers.busybox(), noise()
    old = h.open.add("app", [base, rotten], "v1")
    h.pull(old)
    with open(h.blob(rotten), "r+b") as f:
        f.write(b"rot")
    h.await_listed(old)
    pods.apply(h, pods.pod("app", container={"image": h.open.add("app", [base, rotten, noise()], "v2"), "imagePullPolicy": "Always"}))
    pods.wait_ready(h, "app")
    assert [h.open.asked(path) for path in h.open.layer_paths("app", "v2")] == [1, 2, 1], h.open.server.seen[-9:]
    h.images("RemoveImage", old)
    assert not os.path.exists(h.blob(base))


def a_neighbor_gives_nothing_that_the_registry_would_refuse(h: Nodes) -> None:
    secret, login = noise(), {1: "user", 2: "secret"}
    image, bait = h.private.add("secret", [secret]), h.open.add("other", [noise()])
    h.pull(image, login=login)
    h.pull(bait)
    h.await_listed(bait)
    h.refuses(image, "unauthorized", "node2")
    naming_it = h.open.add("other", [secret], "v2")
    del h.open.files[h.open.layer_paths("other", "v2")[0]]
    h.refuses(naming_it, "not found", "node2")
    for path in (f"pass/{h.private.host}/secret", f"{'0' * 64}/{1 << 60}/{h.private.host}/secret/{registries.digest_of(secret)}"):
        kubelet = http.client.HTTPSConnection(h.host("node1").address, 10250, timeout=DEADLINE, context=ssl._create_unverified_context())
        kubelet.request("GET", "/layers/" + path)
        assert kubelet.getresponse().status == 403
    # Shows PodSpec: imagePullSecrets
    pods.kubectl(h, "create", "secret", "docker-registry", "login", "--docker-server", h.private.host, "--docker-username=user", "--docker-password=secret")
    pods.apply(h, pods.pod("entitled", container={"image": image, "imagePullPolicy": "Always"}, imagePullSecrets=[{"name": "login"}]))
    pods.wait_event(h, "entitled", "Successfully pulled")
    assert h.private.asked(h.private.layer_paths("secret")[0]) == 1


def a_credential_provider_is_asked_once_for_its_images(h: Nodes) -> None:
    for tag in ("v1", "v2"):
        h.pull(h.private.add("team/app", [noise()], tag), login={1: "user", 2: "wrong"})
    with open(h.dir + "/asked") as f:
        user, request = f.read().split(" ", 1)
    assert (user, json.loads(request)["image"]) == ("65534", h.private.host + "/team/app")
    h.refuses(h.private.add("elsewhere", [noise()]), "unauthorized")
    h.refuses(h.private.add("team/broken", [noise()]), "credential provider test failed")
    assert "exit status 3: no such account" in h.log("node1")


def a_provider_that_hangs_holds_up_only_its_images_until_its_time_is_over(h: Nodes) -> None:
    for name in ("slow", "late"):
        os.mkfifo(f"{h.dir}/{name}")
        os.chmod(f"{h.dir}/{name}", 0o644)
    with ThreadPoolExecutor() as pool:
        slow = pool.submit(h.pull, h.open.add("slow", [noise()]))
        with open(h.dir + "/slow", "w"):
            h.pull(h.open.add("late", [noise()]))
            assert not slow.done()
        slow.result()
    pods.until(lambda: h.log("node1"), lambda log: "credential provider late: no response within 1 s" in log)


def an_index_is_taken_when_the_child_for_this_machine_is_signed(h: Nodes) -> None:
    image = h.publish("child", "sign")
    h.copy(h.open.add("bare", [layers.tar({"bare": b""})]), "child:bare")
    children = [registries.forward(h.port, f"/v2/child/manifests/{tag}", {"Accept": layers.MANIFEST})[2] for tag in ("latest", "bare")]
    kind = "application/vnd.oci.image.index.v1+json"
    for tag, machines in (("ours", ("amd64", "arm64")), ("others", ("arm64", "amd64"))):
        registry = http.client.HTTPConnection("127.0.0.1", h.port, timeout=DEADLINE)
        registry.request("PUT", "/v2/child/manifests/" + tag, json.dumps({"schemaVersion": 2, "mediaType": kind, "manifests": [
            {"mediaType": layers.MANIFEST, "digest": registries.digest_of(child), "size": len(child), "platform": {"os": "linux", "architecture": machine}}
            for child, machine in zip(children, machines)]}), {"Content-Type": kind})
        assert registry.getresponse().status == 201
    h.pull(image + ":ours")
    h.refuses(image + ":others", "has 0 signatures")


def signatures_are_found_by_tag_and_among_referrers(h: Nodes) -> None:
    h.pull(h.publish("tag", "sign"))
    for name in ("api", "fallback"):
        h.pull(h.publish(name, "sign", "--registry-referrers-mode=oci-1-1"))
    h.refuses(h.publish("endless"), "more than 256 documents")
    with open(h.dir + "/empty", "w") as f:
        f.write("{}")
    bundle = ("attest", "--new-bundle-format", "--predicate=empty", "--type")
    h.pull(h.publish("bundle", *bundle, "https://sigstore.dev/cosign/sign/v1"))  # what `sign` is in cosign 3
    h.refuses(h.publish("report", *bundle, "https://example.com/report"), "has 1 signatures, but none")
    h.refuses(h.publish("foreign", *bundle, "https://sigstore.dev/cosign/sign/v1", key="theirs"), "has 1 signatures, but none")


def every_type_of_key_verifies(h: Nodes) -> None:
    """Debian's cosign imports no keys, so openssl signs, with the hashes of cosign 2 and 3."""
    for key, digest in (("p384", "sha256"), ("p384", "sha384"), ("p521", "sha512"), ("rsa", "sha256"), ("ed25519", "")):
        image, local = h.publish(f"types/{key}{digest}"), f"127.0.0.1:{h.port}/types/{key}{digest}"
        h.run("sh", "-ec", f"cosign generate {local} >payload; "
              f"openssl pkeyutl -sign -rawin -in payload -inkey {key}.pem {digest and '-digest ' + digest} | base64 -w0 >signature")
        h.cosign("attach", "signature", "--payload=payload", "--signature=signature", local)
        h.pull(image)
    h.refuses(h.publish("types/other", "sign"), "has 1 signatures, but none")


def what_our_key_has_not_signed_does_not_run(h: Nodes) -> None:
    def signature(name: str) -> str:
        manifest = registries.forward(h.port, f"/v2/{name}/manifests/latest", {"Accept": layers.MANIFEST})[2]
        return f"{name}:{registries.digest_of(manifest).replace(':', '-')}.sig"
    h.pull(h.publish("free"))
    h.refuses(h.publish("theirs", "sign", key="theirs"), "has 1 signatures, but none")
    image = h.publish("freedom")
    pods.apply(h, pods.pod("unsigned", container={"image": image, "imagePullPolicy": "IfNotPresent"}))
    pods.wait_event(h, "unsigned", "Error: SignatureValidationFailed")
    h.copy(f"127.0.0.1:{h.port}/{signature('tag')}", signature("freedom"))
    h.refuses(image, "has 1 signatures, but none")


def an_image_that_is_there_is_checked_again_only_under_other_keys(h: Nodes) -> None:
    image = h.signed + "/tag"
    names = [image, *peers.texts(h.images("ImageStatus", image), 1, 1)]
    for key in ("ours", "theirs"):
        h.kill("node1")
        h.configure(key)
        h.write_config("node1", f"endpoint: {h.host('node1').api}\n")
        h.start("node1")
        assert [bool(h.images("ImageStatus", name)) for name in names] == [key == "ours"] * 2, key
    h.refuses(image, "SignatureValidationFailed")


if __name__ == "__main__":
    hosts.enter_namespace()
    nodes = Nodes(2, control=1)
    try:
        sys.exit(hosts.run(nodes, [(step.__name__.replace("_", " "), step) for step in (
            three_layers_are_fetched_at_once, a_stalled_pull_holds_up_only_those_that_need_its_layers,
            a_download_goes_on_after_the_runtime_was_killed,
            a_neighbor_gives_the_layers_that_it_has_intact, a_neighbor_gives_nothing_that_the_registry_would_refuse,
            a_credential_provider_is_asked_once_for_its_images, signatures_are_found_by_tag_and_among_referrers,
            a_provider_that_hangs_holds_up_only_its_images_until_its_time_is_over, an_index_is_taken_when_the_child_for_this_machine_is_signed,
            every_type_of_key_verifies, what_our_key_has_not_signed_does_not_run, an_image_that_is_there_is_checked_again_only_under_other_keys)]))
    finally:
        nodes.process.kill()
        nodes.process.wait()
