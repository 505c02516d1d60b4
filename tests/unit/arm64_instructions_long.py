#!/usr/bin/env python3
"""The shipped arm64 objects execute the CPU's cryptography and CRC instructions, and only if the CPU has them.
qemu-user logs each block of code when it is first reached, while unit tests check the results."""

import os
import re
import subprocess
import sys
import tempfile

from arm64_long import QEMU, fetch_qemu

import arm64
import steps

# Mask and value of AESE, the 64-bit PMULL, SHA256H and CRC32CX.
OPCODES = {"AES": (0xFFFFFC00, 0x4E284800), "PMULL": (0xBFE0FC00, 0x0EE0E000), "SHA-256": (0xFFE0FC00, 0x5E004000),
           "CRC32": (0xFFE0FC00, 0x9AC05C00)}
ARCHIVES = {"OpenSSL": arm64.DEPS / "musl/lib/libcrypto.a", "mbedTLS": arm64.DEPS / "musl/lib/libmbedtls.a",
            "store": arm64.BUILD / "core_store.a"}
EXPECTED = {"drivers/tls": {f"{library} {name}" for library in ("OpenSSL", "mbedTLS") for name in ("AES", "PMULL", "SHA-256")},
            "drivers/aead": {"OpenSSL AES", "OpenSSL PMULL"},
            "controlplane/store/crc32c": {"store CRC32"}}
# With musl, OpenSSL tries each instruction instead of reading AT_HWCAP.
ONLY_NEON = {"HWCAP_MASK": "3", "OPENSSL_armcap": "1"}


def executed(test: str, env: dict[str, str]) -> set[str]:
    owners = {symbol: owner for owner, path in ARCHIVES.items() for symbol in
              subprocess.check_output(["aarch64-linux-gnu-nm", "--quiet", "--defined-only", "-j", path], text=True).split()}
    with tempfile.NamedTemporaryFile("r") as log:
        result = subprocess.run([QEMU, "-cpu", "cortex-a72", "-d", "in_asm", "-D", log.name, arm64.BUILD / f"tests/unit/{test}_test"],
                                env={**os.environ, **env}, cwd=arm64.TOP, capture_output=True, text=True, timeout=1200)
        assert result.returncode == 0, result.stderr[-1400:]
        blocks = re.findall(r"^IN: (.*)\n((?:.+\n)+)", log.read(), re.M)
    words = {(function, int(word, 16)) for function, code in blocks for word in re.findall(r"^0x\w+: +(\w{8}) ", code, re.M)}
    assert words, "QEMU's log has no instructions"
    return {f"{owners.get(function, function)} {name}" for function, word in words for name, (mask, value) in OPCODES.items()
            if word & mask == value and not function.endswith("_probe")}


def uses_them(test: str) -> None:
    found = executed(test, {})
    assert EXPECTED[test] <= found, f"only {sorted(found)}"


def works_without_them(test: str) -> None:
    found = executed(test, ONLY_NEON)
    assert not found, sorted(found)


def main() -> bool:
    arm64.make(*(arm64.BUILD / f"tests/unit/{test}_test" for test in EXPECTED))
    fetch_qemu()
    results = []
    for test, expected in EXPECTED.items():
        results.append(steps.attempt(f"{test} executes {', '.join(sorted(expected))}", uses_them, test))
        results.append(steps.attempt(f"{test} passes and executes none if they are hidden", works_without_them, test))
    return all(results)


if __name__ == "__main__":
    sys.exit(not main())
