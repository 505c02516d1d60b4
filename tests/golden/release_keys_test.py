#!/usr/bin/env python3
"""The build puts only keys into an image that a node can verify a release with."""

import subprocess
import sys
import tempfile
from pathlib import Path

TOP = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(TOP / "tests" / "lib"))
import steps  # noqa: E402
from control import KEELSON, expect  # noqa: E402


def key_pair(directory: Path, algorithm: str, *options: str) -> tuple[Path, Path]:
    private, public = directory / f"{algorithm}.pem", directory / f"{algorithm}.pub"
    subprocess.run(["openssl", "genpkey", "-quiet", "-algorithm", algorithm, *options, "-out", private], check=True)
    subprocess.run(["openssl", "pkey", "-in", private, "-pubout", "-out", public], check=True)
    return private, public


def release_keys(*files: "Path | str") -> "subprocess.CompletedProcess[str]":
    return subprocess.run([TOP / "image/release/release-keys", KEELSON, *files], capture_output=True, text=True)


def usable_keys_are_printed(directory: Path) -> None:
    private, public = key_pair(directory, "ed25519")
    other = key_pair(directory, "EC", "-pkeyopt", "ec_paramgen_curve:P-384")[1]
    for result, expected in (release_keys(private, other), public.read_text() + other.read_text()), (release_keys(""), ""):
        expect((result.returncode, result.stdout) == (0, expected), str(result))


def other_keys_are_refused_by_name(directory: Path) -> None:
    for private, public in key_pair(directory, "ed448"), key_pair(directory, "RSA", "-pkeyopt", "rsa_keygen_bits:1024"):
        for result, message in ((release_keys(private), f"cannot use the key in {private}"),
                                (release_keys("", public), f"cannot use the key in {public}"),
                                (release_keys(public), f"cannot read a private key in PEM from {public}")):
            expect(result.returncode == 1 and message in result.stderr, str(result))


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(prefix="keelson-release-keys-") as scratch:
        sys.exit(steps.run([usable_keys_are_printed, other_keys_are_refused_by_name], Path(scratch)))
