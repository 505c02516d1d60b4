#!/usr/bin/env python3
"""image/inputs/fetch, image/inputs/update-lock and `make refresh-release`, with a signed Debian mirror, a snapshot archive and an npm registry on loopback."""

import base64
import email.utils
import functools
import hashlib
import http.server
import io
import json
import os
import re
import shutil
import subprocess
import sys
import tarfile
import tempfile
import threading
from pathlib import Path
from typing import Any, Literal

TOP = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(TOP / "tests/lib"))
import isolation  # noqa: E402
import steps  # noqa: E402

POOL = "pool/main/d/demo"


class QuietHandler(http.server.SimpleHTTPRequestHandler):
    def log_message(self, format: str, *args: object) -> None:
        pass


def write(path: Path, data: bytes) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(data)


def tarball(files: dict[str, str], mode: Literal["w:xz", "w:gz"] = "w:xz") -> bytes:
    out = io.BytesIO()
    with tarfile.open(fileobj=out, mode=mode) as archive:
        for name, text in files.items():
            member = tarfile.TarInfo(name)
            member.size = len(text)
            archive.addfile(member, io.BytesIO(text.encode()))
    return out.getvalue()


def checksums(files: dict[str, bytes]) -> str:
    return "".join(f" {hashlib.sha256(data).hexdigest()} {len(data)} {name}\n" for name, data in files.items())


class World:
    def __init__(self, directory: Path) -> None:
        self.dir, self.mirror, self.lock = directory, directory / "www/debian", directory / "image/deps.lock"
        shutil.copytree(TOP / "image", directory / "image")
        self.lock.write_text("# a comment\n")
        (directory / "image/tools.lock").write_text("")
        (directory / "image/pasta.lock").write_text("")
        (directory / "image/fixes.lock").write_text("")
        (directory / "apt.conf").write_text('Dir::Etc::parts "/dev/null";\nDir::Etc::main "/dev/null";\n')
        server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), functools.partial(QuietHandler, directory=str(directory / "www")))
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.url = f"http://127.0.0.1:{server.server_port}"
        self.gpg("--passphrase=", "--quick-generate-key", "mirror", "ed25519")
        (directory / "keyring.gpg").write_bytes(self.gpg("--export"))
        for suite in "trixie-security", "trixie-updates", "bookworm", "sid":
            self.write_suite(suite, "", "")

    def gpg(self, *words: str, data: bytes = b"") -> bytes:
        return subprocess.run(["gpg", "--homedir", self.dir, "--batch", *words], input=data, check=True, capture_output=True).stdout

    def write_suite(self, suite: str, sources: str, packages: str) -> None:
        files = {"main/source/Sources": sources.encode(), "main/binary-amd64/Packages": packages.encode(),
                 "non-free-firmware/binary-amd64/Packages": b""}
        release = f"Suite: {suite}\nDate: {email.utils.formatdate(usegmt=True)}\nArchitectures: amd64\nSHA256:\n{checksums(files)}"
        for name, data in {**files, "InRelease": self.gpg("--clearsign", data=release.encode())}.items():
            write(self.mirror / "dists" / suite / name, data)

    def publish(self, version: str, suite: str = "trixie", changelog: str = "", news: str = "") -> None:
        """The pool drops the suite's previous version; the snapshot archive and the directory `kept` do not.
        changelog is Debian's, and news upstream's."""
        pool = f"{POOL}/{suite}"
        upstream, deb = version.partition("-")[0], f"demo_{version}_all.deb"
        patch = f"--- a/version\n+++ b/version\n@@ -1 +1 @@\n-{upstream}\n+{version}\n"
        files = {f"demo_{upstream}.orig.tar.xz": tarball({"demo/version": upstream + "\n", "demo/NEWS.md": news}),
                 f"demo_{version}.debian.tar.xz": tarball({"debian/patches/series": "# fixes\nfix\n", "debian/patches/fix": patch,
                                                           "debian/changelog": changelog})}
        control = f"Package: demo\nVersion: {version}\nArchitecture: all\nMaintainer: a <a@example.net>\nDescription: demo\n"
        write(self.dir / "package/DEBIAN/control", control.encode())
        subprocess.run(["dpkg-deb", "-Znone", "-b", self.dir / "package", self.dir / deb], check=True, capture_output=True)
        built = (self.dir / deb).read_bytes()
        self.write_suite(suite, f"{control}Binary: demo\nDirectory: {pool}\nChecksums-Sha256:\n{checksums(files)}",
                         f"{control}Filename: {pool}/{deb}\nSize: {len(built)}\nSHA256: {hashlib.sha256(built).hexdigest()}\n")
        for stale in self.mirror / pool, self.dir / "build":
            shutil.rmtree(stale, ignore_errors=True)
        for name, data in {**files, deb: built}.items():
            for path in self.mirror / pool / name, self.dir / "kept" / name, self.dir / "www/file" / hashlib.sha1(data).hexdigest():
                write(path, data)

    def publish_npm(self, version: str, text: str) -> None:
        manifest: dict[str, Any] = {"name": "widget", "version": version, "scripts": dict.fromkeys(("install", "prepare", "prepack"), "false")}
        data = tarball({"package/package.json": json.dumps(manifest), "package/LICENSE": text}, "w:gz")
        dist = {"tarball": f"{self.url}/widget-{version}.tgz", "integrity": "sha512-" + base64.b64encode(hashlib.sha512(data).digest()).decode()}
        listing = {"name": "widget", "dist-tags": {"latest": version}, "versions": {version: {**manifest, "dist": dist}}}
        write(self.dir / f"www/widget-{version}.tgz", data)
        write(self.dir / "www/widget", json.dumps(listing).encode())
        shutil.rmtree(self.dir / "npm-cache", ignore_errors=True)

    def environment(self, **variables: str) -> dict[str, str]:
        variables.update(MIRROR=f"{self.url}/debian", SECURITY_MIRROR=f"{self.url}/debian", KEYRING=f"{self.dir}/keyring.gpg")
        env = {"PATH": os.environ["PATH"], "APT_CONFIG": f"{self.dir}/apt.conf", **{f"KEELSON_{k}": v for k, v in variables.items()}}
        env.update(HOME=str(self.dir), npm_config_registry=self.url, npm_config_cache=f"{self.dir}/npm-cache", npm_config_noproxy="127.0.0.1")
        return env

    def run(self, command: str, fails: bool = False, **variables: str) -> str:
        """With nothing downloaded, as in a fresh clone."""
        shutil.rmtree(self.dir / "build/deps/downloads", ignore_errors=True)
        env = self.environment(**variables)
        result = subprocess.run(f"image/{'toolchain' if command.startswith('ui ') else 'inputs'}/{command}".split(), cwd=self.dir, env=env, capture_output=True, text=True)
        assert bool(result.returncode) == fails and "Traceback" not in result.stderr, f"{command}: {result.stderr}"
        return result.stdout + result.stderr

    def fetches(self, version: str, **variables: str) -> str:
        said = self.run("fetch demo", False, **variables)
        assert (self.dir / "build/deps/src/demo/version").read_text() == version + "\n", said
        return said


def a_source_is_pinned_patched_and_recorded(w: World) -> None:
    w.publish("1+dfsg-1")
    w.run("update-lock demo")
    assert not w.fetches("1+dfsg-1", RECORD="release.lock")
    assert "# a comment\n" + (w.dir / "release.lock").read_text() == w.lock.read_text()
    assert w.run("apt version demo", RECORD="release.lock") == "1+dfsg-1\n"


def later_patches_replace_dropped_ones_except_in_a_rebuild(w: World) -> None:
    w.publish("1+dfsg-2")
    assert "using demo_1+dfsg-2.debian.tar.xz instead" in w.fetches("1+dfsg-2")
    assert "cannot get demo_1+dfsg-1.debian" in w.run("fetch demo", fails=True, LOCK="release.lock")


def a_dropped_version_comes_from_a_directory_or_the_snapshot_archive(w: World) -> None:
    w.publish("2-1")
    assert "KEELSON_SNAPSHOT" in w.run("fetch demo", fails=True)
    w.fetches("1+dfsg-1", SOURCES="kept")
    assert w.run("apt version demo", LOCK="release.lock", SNAPSHOT=w.url) == "1+dfsg-1\n"


def an_altered_file_is_never_used(w: World) -> None:
    write(w.dir / "kept/demo_1+dfsg-1.debian.tar.xz", tarball({"debian/patches/series": ""}))
    assert "warning: ignoring kept/" in w.fetches("1+dfsg-1", SOURCES="kept", SNAPSHOT=w.url)
    for path in (w.dir / "www/file").iterdir():
        path.write_bytes(tarball({"demo/version": "altered"}))
    assert "wrong checksum" in w.run("fetch demo", fails=True, SNAPSHOT=w.url)


def one_command_updates_the_lock(w: World) -> None:
    write(w.dir / "core/ui/package.json", b'{"name": "ui", "dependencies": {"widget": "^1.0.0"}}')
    w.publish_npm("1.1.0", "original")
    assert "demo: 1+dfsg-1 -> 2-1\nwidget: none -> 1.1.0" in w.run("update-lock")
    assert w.url not in (w.dir / "core/ui/package-lock.json").read_text()
    assert not w.fetches("2-1")


def an_altered_npm_package_is_never_used(w: World) -> None:
    shutil.copy(w.dir / "www/widget-1.1.0.tgz", w.dir / "kept")
    w.publish_npm("1.1.0", "altered")
    assert "wrong checksum" in w.run("ui licenses", fails=True, SOURCES="www")
    assert "has changed the content" in w.run("update-lock npm", fails=True)
    assert "original" in w.run("ui licenses", SOURCES="kept")


OLD, NEW, NEWER = "CVE-2026-1000", "CVE-2026-2000", "CVE-2026-3000"


def sid_is_pinned_only_for_fixes_that_stable_lacks(w: World) -> None:
    w.publish("3.6.6-1", changelog=OLD)
    w.publish("3.6.7-1", "sid", news=OLD)
    assert "2-1 -> 3.6.6-1\n" in w.run("update-lock demo")
    w.publish("4.0.0-1", "sid", changelog=f"{OLD} {NEW}")
    said = w.run("update-lock demo")
    assert "deps.lock is unchanged" in said and "another series" in said and NEW in said, said
    w.publish("3.6.7-2", "sid", changelog=OLD, news=NEW)
    said = w.run("update-lock demo")
    assert "3.6.6-1 -> 3.6.7-2" in said and f"from sid, because stable lacks {NEW}\n" in said, said
    assert "deps.lock is unchanged" in w.run("update-lock demo")
    assert not w.fetches("3.6.7-2", RECORD="sid.lock")


def a_clone_builds_when_sid_has_moved_on(w: World) -> None:
    w.publish("3.6.8-1", "sid", changelog=f"{OLD} {NEW} {NEWER}")
    said = w.fetches("3.6.8-1")
    assert "warning: using demo 3.6.8-1" in said and "lacks" not in said, said
    assert "cannot get demo_3.6.7.orig" in w.run("fetch demo", fails=True, LOCK="sid.lock")
    w.fetches("3.6.7-2", SOURCES="kept")


def missing_fixes_are_named_and_stop_a_release(w: World) -> None:
    w.publish("4.0.0-1", "sid", changelog=f"{OLD} {NEW} {NEWER}")
    assert f"warning: using demo 3.6.6-1, which lacks the security fixes {NEW}" in w.fetches("3.6.6-1")
    assert NEW in w.run("fetch demo", fails=True, RECORD="new.lock")
    pinned = w.lock.read_text()
    assert NEW in w.run("update-lock demo", fails=True)
    w.run("update-lock demo", SOURCES="kept")
    assert w.lock.read_text() == pinned


def a_clone_builds_without_the_lists_of_sid(w: World) -> None:
    """Many mirrors lack sid, and its keys change before an old system's keyring does."""
    signed = w.mirror / "dists/sid/InRelease"
    w.gpg("--passphrase=", "--quick-generate-key", "later", "ed25519")
    signed.write_bytes(w.gpg("--local-user=later", "--clearsign", data=w.gpg("--decrypt", data=signed.read_bytes())))
    shutil.rmtree(w.dir / "build")  # apt would keep the earlier lists
    assert "going on without sid" in w.fetches("3.6.6-1")
    shutil.rmtree(signed.parent)
    said = w.fetches("3.6.6-1")
    assert "going on without sid" in said and f"lacks the security fixes {NEW}" in said, said
    assert NEW in w.run("fetch demo", fails=True, RECORD="new.lock")
    w.write_suite("sid", "", "")


def the_lock_returns_to_stable_when_that_has_caught_up(w: World) -> None:
    w.publish("3.6.6-1+deb13u1", changelog=f"{OLD} {NEW}")
    assert "lacks" not in w.fetches("3.6.6-1+deb13u1", RECORD="new.lock")
    said = w.run("update-lock demo")
    assert "3.6.7-2 -> 3.6.6-1+deb13u1" in said and "caught up" in said, said
    assert "demo" not in (w.dir / "image/fixes.lock").read_text()
    assert not w.fetches("3.6.6-1+deb13u1")


MAKEFILE = """ARCH := amd64
BUILD := build
VERSION := $(shell image/version)
export SOURCE_DATE_EPOCH := 315532800
include image/release/release.mk
release-architecture:
\timage/inputs/fetch demo
\timage/inputs/apt version demo | cat - build/deps/src/demo/version >$(ARTIFACT).tar
"""


def backports_are_used_only_on_request_and_are_locked(w: World) -> None:
    w.publish("9-1~bpo13+1", "trixie-backports")
    assert "bpo" not in w.run("apt version demo", RECORD="both.lock")
    assert not list((w.dir / "build/deps/apt").rglob("*backports*"))
    assert w.run("apt version demo/backports", RECORD="both.lock") == "9-1~bpo13+1\n"
    w.publish("9-2~bpo13+1", "trixie-backports")
    assert w.run("apt version demo/backports", LOCK="both.lock", SOURCES="kept") == "9-1~bpo13+1\n"


def one_target_builds_a_release_again_with_current_packages(w: World) -> None:
    """The archive of this release holds only the versions of a binary package and of a library."""
    def output(*argv: str) -> str:
        return subprocess.run(argv, cwd=w.dir, env=w.environment(), check=True, capture_output=True, text=True).stdout.strip()

    def git(*words: str) -> str:
        return output("git", "-c", "user.name=a", "-c", "user.email=a@example.net", *words)
    write(w.dir / "Makefile", MAKEFILE.encode())
    for script in "prerequisites", "sign-release":
        write(w.dir / "image" / script, b"#!/bin/sh\n")
    output("openssl", "genpkey", "-algorithm", "ed25519", "-out", "key.pem")
    for words in ("init",), ("add", "Makefile", "image", ":!*.pyc"), ("commit", "-mrelease"):
        git(*words)
    assert re.fullmatch(re.escape(output("image/version")) + r"\.\d{14}", output("image/version", "--refresh"))
    git("tag", "v0.5.0")
    w.publish("3.6.9-1", changelog=f"{OLD} {NEW} {NEWER}")
    output("make", "refresh-release", "RELEASE_KEY=key.pem")
    archive, = (w.dir / "build").glob("keelson-*.tar")
    assert re.fullmatch(r"keelson-0\.5\.1-0\.\d{14}\.tar", archive.name), archive
    assert archive.read_text() == "3.6.9-1\n3.6.9-1\n"
    assert "demo 3.6.9-1 " in output("tar", "-xOf", f"build/release/{archive.stem}-source.tar", f"{archive.stem}/image/deps.lock")
    assert output("image/version", "--distinct") == "0.5.0"  # the checkout has not changed


if __name__ == "__main__":
    isolation.leave_network()
    with tempfile.TemporaryDirectory() as tmp:  # gpg's agent exits when this is removed
        sys.exit(steps.run([a_source_is_pinned_patched_and_recorded, later_patches_replace_dropped_ones_except_in_a_rebuild,
                            a_dropped_version_comes_from_a_directory_or_the_snapshot_archive, an_altered_file_is_never_used,
                            one_command_updates_the_lock, an_altered_npm_package_is_never_used,
                            sid_is_pinned_only_for_fixes_that_stable_lacks, a_clone_builds_when_sid_has_moved_on,
                            missing_fixes_are_named_and_stop_a_release, a_clone_builds_without_the_lists_of_sid,
                            the_lock_returns_to_stable_when_that_has_caught_up, backports_are_used_only_on_request_and_are_locked,
                            one_target_builds_a_release_again_with_current_packages], World(Path(tmp))))
