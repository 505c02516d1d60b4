/*
 * A release is an OCI image whose only layer holds four files:
 *
 *   release.json   the manifest; members that are not known here are ignored
 *   release.sig    its detached signature (lib/port/signature.h)
 *   kernel.efi     the unified kernel image
 *   system.img     the system image
 *
 *   {"kind": "KeelsonRelease", "version": "0.2.0", "architecture": "amd64",
 *    "upgradesFrom": "0.1.0", "formats": {"readsMin": 1, "readsMax": 1, "writes": 1},
 *    "modules": the names of its kernel modules, separated by spaces; optional,
 *    "kernel": {"size": BYTES, "sha256": HEX},
 *    "system": {"size": BYTES, "sha256": HEX, "name": the first 16 digits of its root hash}}
 */
#ifndef RELEASE_MANIFEST_H
#define RELEASE_MANIFEST_H

#include "lib/base/arch.h"
#include "lib/codec/json.h"
#include "lib/port/crypto.h"
#include "lib/release/version.h"

#define RELEASE_MANIFEST_FILE  "release.json"
#define RELEASE_SIGNATURE_FILE "release.sig"
#define RELEASE_KERNEL_FILE    "kernel.efi"
#define RELEASE_SYSTEM_FILE    "system.img"
/* Followed by the version: the name of an uploaded release in the image store. */
#define RELEASE_IMAGE_PREFIX "localhost/keelson-release:"

/* Parts of messages. */
#define RELEASE_NOT_SIGNED \
    "it is not signed: build it with make archive RELEASE_KEY=release-key.pem"
#define RELEASE_TRUST_REMEDY                                                                 \
    "add the signer's public key to releases.keys with a NodeConfiguration, which needs no " \
    "reboot (docs/operate/releases.md, \"Trust a key\")"

enum {
    RELEASE_MAX_BYTES = 512 << 20,             /* of the archive or the layer */
    RELEASE_KERNEL_AMD64_MAX_BYTES = 46 << 20, /* two fit the smallest ESP and KEELSON-BOOT */
    RELEASE_KERNEL_ARM64_MAX_BYTES = 60 << 20, /* its kernel is not compressed */
    RELEASE_KERNEL_MAX_BYTES =
        ARCH_IS_ARM64 ? RELEASE_KERNEL_ARM64_MAX_BYTES : RELEASE_KERNEL_AMD64_MAX_BYTES,
    RELEASE_SYSTEM_MAX_BYTES = 480 << 20,
    RELEASE_MANIFEST_MAX_BYTES = 64 << 10,
    RELEASE_SYSTEM_NAME_BYTES = 17,
};
enum { RELEASE_TRIAL_MIN_S = 30, RELEASE_TRIAL_DEFAULT_S = 600, RELEASE_TRIAL_MAX_S = 3600 };

struct release_file {
    uint64_t size_bytes;
    uint8_t sha256[SHA256_BYTES];
};

struct release_manifest {
    char version[VERSION_TEXT_BYTES], upgrades_from[VERSION_TEXT_BYTES];
    char architecture[16];
    int64_t reads_min, reads_max, writes;
    struct release_file kernel, system;
    char system_name[RELEASE_SYSTEM_NAME_BYTES];
};

/* keys: public keys in PEM, one after another. -E_FORBIDDEN. */
int release_manifest_verify(struct str text, struct str signature, struct str keys,
                            struct err *err) MUST_CHECK;
/* -E_INVALID; -E_TOO_LARGE: the system image exceeds its limit. */
int release_manifest_parse(struct str text, struct release_manifest *ret_manifest,
                           struct err *err) MUST_CHECK;
void release_manifest_write(const struct release_manifest *m, struct buf *out);
/* Whether a node that runs version `running`, with data in stored_format, may change to this
 * release. -E_INVALID, -E_TOO_LARGE. */
int release_manifest_check(const struct release_manifest *m, const char *running,
                           int64_t stored_format, struct err *err) MUST_CHECK;
/* -E_INVALID if the manifest lists modules, but not all that are needed. Both lists are separated
 * by spaces. */
int release_manifest_check_modules(struct str text, struct str needed, struct err *err) MUST_CHECK;
/* Two parts of that check, for another node than this one. */
int release_manifest_check_skew(const struct release_manifest *m, const char *running,
                                struct err *err) MUST_CHECK;
int release_manifest_check_size(const struct release_manifest *m, uint64_t kernel_max_bytes,
                                struct err *err) MUST_CHECK;

#endif
