#!/usr/bin/env python3
# timeout: 14400
# guests: 2
"""Makes a release, checks it, rebuilds it offline from its source bundle, and uses its files (release_use.py).
  release_long.py [ARCH...] [STEP...]      without the step `build`, it takes the release of the previous run"""

import hashlib
import json
import os
import shutil
import socket
import subprocess
import sys
import tarfile
import tempfile
from pathlib import Path
from typing import Callable

TOP = Path(__file__).resolve().parents[2]
sys.path[:0] = [str(TOP / "tests/lib"), str(TOP / "tests/docs")]
import arm64  # noqa: E402
import cluster  # noqa: E402
import isolation  # noqa: E402
import pages  # noqa: E402
import release_use  # noqa: E402
import releases  # noqa: E402
import steps  # noqa: E402
from pc import run  # noqa: E402

ARCHS = [arch for arch in ("amd64", "arm64") if arch in sys.argv] or ["amd64", "arm64"]
CHOSEN = set(sys.argv[1:]) - set(ARCHS)
BUILD = releases.BUILD / "-".join(["release-test", *ARCHS])
FILES, KEY = BUILD / "release", BUILD / "key.pem"
VERSION = releases.newer(900)
NAME = f"keelson-{VERSION}"
RPI4 = f"{NAME}-arm64-rpi4.img.xz"
SUFFIXES = ("", "-pasta", ".img.xz", ".qcow2", ".iso", "-netboot.efi", "-container.tar", ".tar", ".deb", ".spdx.json", "-licenses.txt")
ENV = {k: v for k, v in os.environ.items() if k not in ("BUILD", "DEPS", "ARCH", "MAKEFLAGS", "SOURCE_DATE_EPOCH")}
BLOCKS_RUN = BUILD / "blocks-run.jsonl"  # with this release, also by earlier runs of single steps


def record_blocks(printed: dict[pages.Block, list[str]]) -> None:
    with BLOCKS_RUN.open("a") as f:
        f.writelines(json.dumps([block.text, outputs]) + "\n" for block, outputs in printed.items())


def sums(path: Path) -> dict[str, str]:
    return {line[66:]: line[:64] for line in path.read_text().splitlines()}


def build(tmp: Path) -> None:
    """make release writes and lists every file, and the amd64 image is under 110 MB"""
    BUILD.mkdir(exist_ok=True)
    BLOCKS_RUN.write_text("")
    run("openssl", "genpkey", "-algorithm", "ed25519", "-out", KEY)
    subprocess.run(["make", "release", f"BUILD={BUILD}", f"VERSION={VERSION}", f"RELEASE_KEY={KEY}",
                    *([f"ARCHS={ARCHS[0]}"] if len(ARCHS) == 1 else [])], cwd=TOP, env=ENV, check=True)
    wanted = {f"{NAME}-{arch}{suffix}" for arch in ARCHS for suffix in SUFFIXES}
    wanted |= {RPI4} if "arm64" in ARCHS else set()
    wanted |= {f"{NAME}-source.tar", f"{NAME}-multiarch.tar", f"{NAME}-multiarch-container.tar", f"{NAME}.lock", "release-key.pub", "SHA256SUMS.unsigned"}
    assert set(sums(FILES / "SHA256SUMS")) == wanted == set(os.listdir(FILES)) - {"SHA256SUMS", "SHA256SUMS.sig"}, os.listdir(FILES)
    run("sha256sum", "-c", "SHA256SUMS", cwd=FILES)
    run("cmp", BUILD / f"{NAME}.tar", FILES / f"{NAME}-{ARCHS[0]}.tar")
    for name in sorted(wanted):
        print(f"# {(FILES / name).stat().st_size:10} {name}")
    assert "amd64" not in ARCHS or (FILES / f"{NAME}-amd64.img.xz").stat().st_size < 110_000_000
    assert subprocess.run(["grep", "-rqF", KEY.read_text().splitlines()[1], FILES]).returncode == 1, "the private key is in the release"


def signature(tmp: Path) -> None:
    """the guide's commands refuse an altered file, also with a matching checksum"""
    block, = (b for b in pages.commands(release_use.PAGE) if b.heading == "Verify the files")
    lock, listed = tmp / f"{NAME}.lock", tmp / "SHA256SUMS"
    for name in lock.name, listed.name, "SHA256SUMS.sig", "release-key.pub":
        shutil.copy(FILES / name, tmp)

    def verifies() -> bool:
        return subprocess.run(["sh", "-c", block.text], cwd=tmp, capture_output=True).returncode == 0
    assert verifies()
    lock.write_text("altered")
    assert not verifies()
    listed.write_text(run("sha256sum", lock.name, cwd=tmp))
    assert not verifies()


def sbom(tmp: Path) -> None:
    """the SBOM and the licences cover every input in the source bundle"""
    with tarfile.open(FILES / f"{NAME}-source.tar") as bundle:
        bundled = {m.name: hashlib.sha256(f.read()).hexdigest() for m in bundle if "/inputs/downloads/" in m.name and (f := bundle.extractfile(m))}
    texts = {arch: (FILES / f"{NAME}-{arch}.spdx.json").read_text() for arch in ARCHS}
    missing = [name for name, digest in bundled.items() if not any(digest in text for text in texts.values())]
    assert bundled and not missing, missing
    for arch, text in texts.items():
        packages = {p["name"]: p for p in json.loads(text)["packages"]}
        assert {"musl", "openssl", "llhttp", "libgcc", "e2fsprogs", "kmod", "drbd-utils", "restic", "libc6", f"linux-image-{arch}", "firmware-realtek", "systemd-boot-efi",
                "tzdata", "ca-certificates", "preact", "@xterm/xterm", "@esbuild/linux-arm64"} < set(packages), list(packages)
        rpi4 = [RPI4] if arch == "arm64" else []
        for part, files in ("raspi-firmware", rpi4), ("u-boot-rpi", rpi4), ("passt", [f"{NAME}-{arch}-pasta", f"{NAME}-{arch}.deb"]):
            holders = [r["spdxElementId"] for r in json.loads(text)["relationships"] if r["relatedSpdxElement"] == f"SPDXRef-{part}"]
            assert holders == [f"SPDXRef-{file}" for file in files], holders
        licenses = (FILES / f"{NAME}-{arch}-licenses.txt").read_text()
        assert "GNU GENERAL PUBLIC LICENSE" in licenses
        for name, p in packages.items():
            if not name.startswith(NAME):
                assert f"== {name} {p['versionInfo']} ==" in licenses, name
            elif name != f"{NAME}-{arch}.tar":
                assert p["checksums"][0]["checksumValue"] == sums(FILES / "SHA256SUMS")[name], name


def spdx(tmp: Path) -> None:
    """the SPDX project's validator accepts the SBOM"""
    run(TOP / "image/prerequisites", "spdx")
    validator = TOP / "build/tools/spdx/bin/pyspdxtools"
    if not validator.exists():
        raise steps.Skip("spdx-tools needs micromamba")
    for arch in ARCHS:
        run(validator, "-i", FILES / f"{NAME}-{arch}.spdx.json")


def rebuild(tmp: Path) -> None:
    """the source bundle rebuilds the same bytes offline and without a compiler cache, with another directory, user, umask and time zone"""
    block, = (b for b in pages.commands("docs/operate/releases.md") if b.heading == "Reproduce a release")
    for name in f"{NAME}-source.tar", "SHA256SUMS.unsigned":
        (tmp / name).symlink_to(FILES / name)
    status = subprocess.run(["unshare", "--net", "--map-user=1234", "--map-group=1234", "sh", "-ec", block.text], cwd=tmp, umask=0o077,
                            env={**ENV, "VERSION": VERSION, "TZ": "Asia/Tokyo", "LC_ALL": "C.UTF-8", "CCACHE_DISABLE": "1"}).returncode
    if status:
        shutil.rmtree(BUILD / "rebuilt", ignore_errors=True)
        raise AssertionError(f"see {shutil.move(tmp / NAME / 'build', BUILD / 'rebuilt')}")
    run(tmp / NAME / "image/sign-release", KEY, tmp / NAME / "build/release")
    run("diff", "-r", FILES, tmp / NAME / "build/release")  # Ed25519 signatures are deterministic
    record_blocks({block: [""]})


def registry(tmp: Path) -> None:
    """one reference in a registry has each architecture's upgrade archive, and one its container image"""
    isolation.leave_network()
    port = cluster.free_port()
    image = f"docker://127.0.0.1:{port}/keelson:{VERSION}"
    with subprocess.Popen([Path(cluster.IMAGES, "registry"), tmp, str(port)], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as server:
        try:
            cluster.retry(lambda: socket.create_connection(("127.0.0.1", port), 2).close())
            for suffix in ".tar", "-container.tar":
                run("skopeo", "copy", "--all", "--dest-tls-verify=false", f"oci-archive:{FILES}/{NAME}-multiarch{suffix}", image)
                for arch in ARCHS:
                    pulled = run("skopeo", "--override-arch", arch, "inspect", "--config", "--tls-verify=false", image)
                    assert pulled == run("skopeo", "inspect", "--config", f"oci-archive:{FILES}/{NAME}-{arch}{suffix}"), pulled
        finally:
            server.terminate()


def guides(tmp: Path) -> None:
    """every command of the guides has run, and printed what they show"""
    shell = pages.Shell(str(tmp))
    printed = dict(map(json.loads, BLOCKS_RUN.read_text().splitlines()))
    shell.printed = {block: printed[block.text] for page in pages.all_pages() for block in pages.commands(page) if block.text in printed}
    shell.check_all_run("tests/boot/release_long.py")


def use(step: Callable[[release_use.Machine], None], download: release_use.Download) -> None:
    machine = release_use.Machine(download)
    try:
        step(machine)
        record_blocks(machine.shell.printed)
    finally:
        (BUILD / f"{download.arch}-{step.__name__}.log").write_text(machine.console())
        machine.down()


def is_chosen(step: Callable[..., None]) -> bool:
    return not CHOSEN or step.__name__ in CHOSEN


def attempt(step: Callable[[Path], None]) -> bool:
    with tempfile.TemporaryDirectory() as tmp:
        return not is_chosen(step) or bool(steps.attempt(step.__doc__, step, Path(tmp)))


def main() -> bool:
    first, last = (signature, sbom, spdx, rebuild), (registry, guides)
    if unknown := CHOSEN - {step.__name__ for step in (build, *first, *release_use.STEPS, *last)}:
        sys.exit(f"unknown steps: {unknown}")
    if not attempt(build):
        return False
    results = list(map(attempt, first))
    if uses := [step for step in release_use.STEPS if is_chosen(step)]:
        if "arm64" in ARCHS:
            arm64.make("image" if release_use.upgrade in uses else "kernel")
        with tempfile.TemporaryDirectory() as tmp:
            downloads = [release_use.Download(FILES, VERSION, arch, Path(tmp, arch)) for arch in ARCHS]
            results += [steps.attempt(f"{d.arch}: {step.__doc__}", use, step, d) for d in downloads for step in uses]
    return all(results + list(map(attempt, last)))


if __name__ == "__main__":
    sys.exit(not main())
