#!/usr/bin/env python3
"""The program's commands for keelson.yaml in a disk image, as mtools and fsck.fat see it."""

import fcntl
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

TOP = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
sys.path.insert(0, os.path.join(TOP, "tests", "lib"))
import cluster  # noqa: E402
import empty_image  # noqa: E402
import steps  # noqa: E402
from control import KEELSON, expect  # noqa: E402

os.environ["PATH"] += ":/usr/sbin:/sbin"
OFFSET, ESP = 1024 * 1024, 50 * 1024 * 1024


def keelson(*words, status=0, cwd=None):
    p = subprocess.run([KEELSON, *words], capture_output=True, text=True, cwd=cwd, stdin=subprocess.DEVNULL)
    expect(p.returncode == status, f"{words}: status {p.returncode}: {p.stdout}{p.stderr}")
    return p.stdout if status == 0 else p.stderr


def in_image(c, name="keelson.yaml"):
    """What the image has, after a look of fsck at all of the volume."""
    with open(c.image, "rb") as f, open(c.esp, "wb") as esp:
        f.seek(OFFSET)
        esp.write(f.read(ESP))
    subprocess.run(["fsck.fat", "-n", c.esp], check=True, stdout=subprocess.DEVNULL)
    return subprocess.run(["mtype", "-i", f"{c.image}@@{OFFSET}", "::/" + name], check=True, capture_output=True, text=True).stdout


def new_goes_into_an_image(c):
    out = os.path.join(c.dir, "out")
    said = keelson("config", "new", "--image", c.image, "--endpoint", "192.0.2.10", "--out", out, status=1, cwd=c.dir)
    expect("--endpoint 192.0.2.10" in said, said)
    said = keelson("config", "new", "--name", "a", "--endpoint", "192.0.2.300:6443", "--out", out, status=1)
    expect("--endpoint" in said and "'192.0.2.300' is neither" in said, said)
    with open(mistyped := os.path.join(c.dir, "mistyped.yaml"), "w") as f:
        f.write("join: {endpoints: ['1.node2:6443', '[2001:db8::1]:6443', '192.0.2:6443']}")
    said = keelson("config", "validate", mistyped, status=1)
    expect("join.endpoints: '192.0.2' is neither" in said, said)
    os.chmod(c.image, 0o644)
    said = keelson("config", "new", "--image", c.image, "--name", "node1", "--endpoint", "192.0.2.10:6443", "--out", out)
    expect("other users can read" in said, said)
    expect(re.match(r"#.*\nname: node1\nendpoint: 192.0.2.10:6443\nca:\n", in_image(c)), in_image(c))
    expect(sorted(os.listdir(out)) == ["admin.kubeconfig", "recovery-passphrase.txt", "release-key.pem"], f"{os.listdir(out)}")
    kept = Path(out, "recovery-passphrase.txt")
    passphrase = kept.read_text().strip()
    expect(re.fullmatch(r"\w{5}(-\w{5}){5}", passphrase) and kept.stat().st_mode & 0o777 == 0o600, passphrase)
    expect(f'recovery_passphrase: "{passphrase}"' in in_image(c) and re.search(f"{kept} .*back it up", said), said)
    keelson("config", "new", "--name", "again", "--out", out)
    expect(kept.read_text().strip() == passphrase and passphrase in Path(out, "keelson.yaml").read_text(), "it was replaced")
    kept.write_text(f"\ufeff{passphrase} \r\n")
    keelson("config", "new", "--name", "again", "--out", out)
    expect(f'recovery_passphrase: "{passphrase}"' in Path(out, "keelson.yaml").read_text(), "what an editor added was kept")
    kept.write_text(passphrase, encoding="utf-16")
    expect("save it as UTF-8" in keelson("config", "new", "--name", "again", "--out", out, status=1), "UTF-16 was not named")
    expect(in_image(c, "EFI/BOOT/BOOTX64.EFI") == "a kernel\n", "the image has lost its kernel")


def a_first_configuration_renews_the_guids(c):
    def guids():
        return set(re.findall(r"[0-9A-F-]{36}(?=, name|\n)", subprocess.check_output(["sfdisk", "--dump", c.image], text=True)))
    empty_image.make(c.image)
    shipped = guids()
    keelson("config", "new", "--image", c.image, "--name", "no", "--endpoint", "[2001:db8::1]:6443",
            "--out", os.path.join(c.dir, "renewed"))
    own = guids()
    expect(own and not own & shipped, f"{shipped} became {own}")
    with open(os.path.join(c.dir, "more.yaml"), "w") as f:
        f.write("pods: {max_pods: 20}\n")
    keelson("config", "put", "--image", c.image, f.name)
    expect(guids() == own, "a later configuration changed them")


def defaults_lose_nothing(c):
    keelson("config", "new", "--image", c.image, cwd=c.dir)
    first = in_image(c)
    expect("\nname:" not in first and "\nca:" in first, first)
    expect("--out" in keelson("config", "new", "--image", c.image, status=2, cwd=c.dir), "a kubeconfig is replaced")
    expect(in_image(c) == first, "refused, and the image has changed")


def put(c, text):
    path = os.path.join(c.dir, "own.yaml")
    with open(path, "w") as f:
        f.write(text)
    return keelson("config", "put", "--image", c.image, path)


def ca_of(text):
    """Its PEM without line breaks, however they are written."""
    return [re.sub(r"\\n|\s", "", pem) for pem in re.findall(r"-----BEGIN.*?-----END", text, re.S)]


def put_keeps_the_identity(c):
    keelson("config", "new", "--image", c.image, "--name", "attic", "--endpoint", "192.0.2.10:6443", "--out", c.dir + "/attic")
    ca = ca_of(in_image(c))
    said = put(c, "{network: {addresses: [192.0.2.10/24]}}\n...\n")
    expect(re.findall("Kept from the image: (.*)", said) == ["ca", "name: attic", "endpoint: 192.0.2.10:6443", "releases", "encryption"], said)
    expect(len(ca) == 3 and ca_of(in_image(c)) == ca and "192.0.2.10/24" in in_image(c), in_image(c))
    put(c, "name: cellar\n")
    now = in_image(c)
    expect(ca_of(now) == ca and "cellar" in now and "192.0.2.10:6443" in now and "name: attic" not in now and "192.0.2.10/24" not in now, now)


def a_ca_that_leaves_the_image_is_saved(c):
    keelson("config", "new", "--name", "other", "--out", c.dir + "/other")
    with open(c.dir + "/other/keelson.yaml") as f:
        other = f.read()
    for text in other, "join: {token: abcdef.0123456789abcdef}\n":
        former = in_image(c)
        saved = re.search(r"saved as (\S+):", put(c, text))[1]
        with open(saved) as f:
            expect(f.read() == former and os.stat(saved).st_mode & 0o777 == 0o600, saved)
        expect(ca_of(in_image(c)) == ca_of(text), in_image(c))
    expect(in_image(c) == text, f"a joining image has inherited something: {in_image(c)}")


def put_checks_first(c):
    good, bad = os.path.join(c.dir, "good.yaml"), os.path.join(c.dir, "bad.yaml")
    for path, text in (good, "join: {token: abcdef.0123456789abcdef}\n"), (bad, "nmae: node2\n"):
        with open(path, "w") as f:
            f.write(text)
    keelson("config", "put", "--image", c.image, good)
    expect(in_image(c).startswith("join:"), in_image(c))
    expect("bad.yaml: line 1, column 1: 'nmae'" in keelson("config", "put", "--image", c.image, bad, status=1), "no place is named")
    expect(in_image(c).startswith("join:"), "refused, and the image has changed")
    # As mtools and every system's own driver write it: the same file, not a second one.
    subprocess.run(["mcopy", "-o", "-i", f"{c.image}@@{OFFSET}", bad, "::/KEELSON.YAML"], check=True)
    keelson("config", "put", "--image", c.image, good)
    names = subprocess.run(["mdir", "-b", "-i", f"{c.image}@@{OFFSET}", "::/"], check=True, capture_output=True, text=True).stdout.split()
    expect(len(names) == 3 and in_image(c).startswith("join:"), f"{names}")


def what_is_no_image_is_refused(c):
    good, cut = os.path.join(c.dir, "good.yaml"), os.path.join(c.dir, "cut.img")
    with open(c.image, "rb") as f, open(cut, "wb") as short:
        short.write(f.read(ESP // 2))
    for image, why in ((good, "is not a disk image"), (cut, "cut off"), ("/dev/null", "is not a regular file"), (c.dir + "/none", "not found")):
        expect(why in keelson("config", "put", "--image", image, good, status=1), f"{image}: expected {why}")


def new_saves_what_it_replaces(c):
    out = Path(c.dir, "again")
    keelson("config", "new", "--name", "a", "--out", out)
    keelson("config", "put", "--image", c.image, out / "keelson.yaml")
    for flags in ["--name", "b"], ["--image", c.image]:
        former = [in_image(c) if "--image" in flags else (out / "keelson.yaml").read_text(), (out / "admin.kubeconfig").read_text()]
        saved = [Path(p) for p in re.findall(r"saved as (\S+):", keelson("config", "new", "--out", out, *flags))]
        expect([p.read_text() for p in saved] == former and all(p.stat().st_mode & 0o777 == 0o600 for p in saved), f"{saved}")


def new_sets_up_one_release_key(c):
    top = Path(c.dir, "owner")
    top.mkdir()

    def trusts(key, out, *flags, cwd=top):
        keelson("config", "new", "--name", "a", "--out", top / out, *flags, cwd=cwd)
        text = (top / out / "keelson.yaml").read_text()
        public = subprocess.check_output(["openssl", "pkey", "-in", key, "-pubout"], text=True)
        expect(ca_of(text)[2:] == ca_of(public) and ca_of(key.read_text())[0] not in ca_of(text), text)

    key, other = top / "first/release-key.pem", top / "other.pem"
    trusts(key, "first")
    created = key.read_text()
    trusts(key, "first")
    trusts(key, "second", cwd=key.parent)
    subprocess.run(["openssl", "genpkey", "-algorithm", "ed25519", "-out", other], check=True)
    subprocess.run(["openssl", "pkey", "-in", other, "-pubout", "-out", top / "other.pub"], check=True)
    for file in other, top / "other.pub":
        trusts(other, "first", "--release-key", file)
    expect(key.read_text() == created and key.stat().st_mode & 0o777 == 0o600, "the key was replaced, or others can read it")
    key.write_text("damaged")
    expect("not a release key" in keelson("config", "new", "--name", "a", "--out", key.parent, "--release-key", key, status=1),
           "a damaged key is used")
    expect(key.read_text() == "damaged" and list(top.rglob("release-key.pem")) == [key], "there is another key")
    subprocess.run(["openssl", "pkey", "-in", other, "-aes128", "-passout", "pass:secret", "-out", key], check=True)
    p = subprocess.run([KEELSON, "config", "new", "--name", "a", "--out", "."], capture_output=True, text=True, cwd=key.parent)
    expect(p.returncode == 0 and "--release-key" in p.stderr and key.name not in p.stdout, f"beside an encrypted key: {p}")


def an_appended_section_replaces_the_release_key(c):
    generated, own = (Path(c.dir, "owner", name).read_text() for name in ("second/keelson.yaml", "other.pub"))
    for appended, trusted in ("", ca_of(generated)[2:]), (f"releases:\n  keys: [{json.dumps(own)}]\n", ca_of(own)):
        put(c, generated + appended)
        put(c, "name: b\n")  # rewrites what it keeps, as it was parsed
        expect(ca_of(in_image(c))[2:] == trusted, in_image(c))


def a_locked_image_is_refused(c):
    former = in_image(c)
    with open(c.image, "rb") as f:
        fcntl.lockf(f, fcntl.LOCK_SH, 1, 100)  # as QEMU does
        said = keelson("config", "put", "--image", c.image, c.dir + "/good.yaml", status=1)
    expect("is in use" in said and in_image(c) == former, said)


def restore_refuses_a_state_partition_that_was_mounted(c):
    empty_image.make(c.image)
    restore = "restore", c.dir + "/good.yaml", "--image", c.image
    expect("has booted" not in keelson(*restore, status=1), "a new image counts as used")
    start = re.findall(r"start= *(\d+)", subprocess.check_output(["sfdisk", "--dump", c.image], text=True))[1]
    subprocess.run(["debugfs", "-w", "-R", "ssv mtime now", f"{c.image}?offset={int(start) * 512}"], check=True, capture_output=True)
    expect("has booted" in keelson(*restore, status=1), "a disk of release 0.1.0 counts as new")


def validate_explains_an_installer(c):
    path = Path(c.dir, "install.yaml")
    for text, status, said in (("disk: /dev/sda", 0, "installs itself"), ("disk: /dev/sda\n  wipe: true", 0, "erases install.disk"),
                               ("disk:\n    size: >= 2G", 1, "needs quotes"), ("disk:\n    model: *SSD*", 1, "needs quotes")):
        path.write_text(f"install:\n  {text}\n")
        expect(said in keelson("config", "validate", path, status=status), f"{text}: expected {said}")


def validate_reports_all_mistakes(c):
    path = Path(c.dir, "many.yaml")
    path.write_text("nmae: a\nendpoint: 192.0.2.300:6443\npods:\n  max_pods: many\n  system_reserved: {memory: 512m}\n  typo: 1\n"
                    "network: {addresses: [wrong, 192.0.2.1/24, worse]}\nrestore: a.backup\njoin: {token: abcdef.0123456789abcdef}\n")
    said = keelson("config", "validate", path, status=1).splitlines()
    expected = ["line 1,", "line 4,", "line 5,", "line 6,", "line 7, column 23", "line 7, column 44", "either restore or join", "192.0.2.300"]
    expect(len(said) == len(expected) and all(part in line for part, line in zip(expected, said)), said)
    expect("and 7 more" in keelson("config", "put", "--image", c.image, path, status=1), "config put does not count them")
    # Only a cluster's first node has these addresses for its pods.
    for join in "", "join: {tokn: a}":
        path.write_text(f"nmae: a\nnetwork: {{addresses: [10.244.0.5/24]}}\n{join}")
        said = [line for line in keelson("config", "validate", path, status=1).splitlines() if "the key 'token'" not in line]
        expect(len(said) == 2 and ("outside the CIDR" in said[1]) != bool(join), said)


def mistakes_in(c, *texts):
    paths = [Path(c.dir, f"mistakes-{i}.yaml") for i in range(len(texts))]
    for path, text in zip(paths, texts):
        path.write_text(text)
    items = json.loads(subprocess.run([KEELSON, "config", "validate", "-o", "json", *paths], stdout=subprocess.PIPE).stdout)["items"]
    return [[mistake.removeprefix(item["file"]) for mistake in item["mistakes"]] for item in items]


def no_mistake_hides_a_wrong_value_beside_it(c):
    def nest(key, beside):
        value = "@ @"
        for part in reversed(key.split(".")):
            value, beside = {part.removesuffix("[]"): [value] if part.endswith("[]") else value, **beside}, {}
        return json.dumps(value)

    between_keys = {"api.auth_webhooks.token.kubeconfig"}
    keys = [item["key"] for item in json.loads(keelson("config", "keys", "-o", "json"))["items"] if item["key"] not in between_keys]
    alone, together = (mistakes_in(c, *(nest(key, beside) for key in keys)) for beside in ({}, {"zzzz": 1}))
    hidden = [key for key, a, b in zip(keys, alone, together) if not set(a) <= set(b)]
    expect(not hidden, hidden)
    said, = mistakes_in(c, "name: a\nendpoint: a:1\nname: b\nendpoint: b:1\ncluster: {pod_cidr: a, service_cidr: b}\n")
    expected = ['line 3, column 1: key "name" already set', 'key "endpoint" already set', "'pod_cidr'", "'service_cidr'"]
    expect(len(said) == len(expected) and all(part in line for part, line in zip(expected, said)), said)


def validate_says_what_was_meant(c):
    cases = {"endpont: a:1": "did you mean 'endpoint'?", "cluster: {podCIDR: a}": "did you mean 'pod_cidr'?", "join: {server: a}": "one of endpoints",
             "{kind: Cluster, apiVersion: kind.x-k8s.io/v1alpha4}": "docs/start/kind.md"}
    for expected, said in zip(cases.values(), mistakes_in(c, *cases)):
        expect(expected in said[0], said)


def a_host_refuses_to_install(c):
    config = Path(c.dir, "host.yaml")
    config.write_text("install: {disk: {serial: no-such-disk}}\n")
    said = keelson("run", "--data", f"{c.dir}/data", "--config", config, "--role=control", f"--listen=127.0.0.1:{cluster.free_port()}", status=2)
    expect("install: only the appliance installs itself" in said, said)
    expect(not Path(c.dir, "data/admin.kubeconfig").exists(), "it has started a cluster")


def each_process_has_its_own_hash_key(c):
    symbols = subprocess.check_output(["nm", os.path.join(cluster.BUILD, "keelson.debug")], text=True)
    offset = int(re.search(r"^(\w+) b process_key$", symbols, re.M)[1], 16)

    def key():
        with subprocess.Popen([os.path.join(cluster.BUILD, "keelson"), "help", "--all"], stdout=subprocess.PIPE, bufsize=0, pipesize=4096) as p:
            p.stdout.read(1)  # it has started, and waits for the full pipe
            base = int(re.search(r"^(\w+)-.*/keelson$", Path(f"/proc/{p.pid}/maps").read_text(), re.M)[1], 16)
            with open(f"/proc/{p.pid}/mem", "rb") as memory:
                return os.pread(memory.fileno(), 16, base + offset)
    expect(key() != key(), "two processes have the same key")


class World:
    def __init__(self):
        self.dir = tempfile.mkdtemp(prefix="keelson-program-")
        self.image, self.esp = os.path.join(self.dir, "keelson.img"), os.path.join(self.dir, "esp")
        empty_image.make(self.image)


if __name__ == "__main__":
    world = World()
    try:
        sys.exit(steps.run([new_goes_into_an_image, defaults_lose_nothing, put_keeps_the_identity,
                            a_ca_that_leaves_the_image_is_saved, put_checks_first, what_is_no_image_is_refused,
                            a_first_configuration_renews_the_guids, new_saves_what_it_replaces, a_locked_image_is_refused,
                            restore_refuses_a_state_partition_that_was_mounted, validate_explains_an_installer,
                            validate_reports_all_mistakes, no_mistake_hides_a_wrong_value_beside_it, validate_says_what_was_meant,
                            a_host_refuses_to_install, new_sets_up_one_release_key, each_process_has_its_own_hash_key,
                            an_appended_section_replaces_the_release_key], world))
    finally:
        shutil.rmtree(world.dir)
