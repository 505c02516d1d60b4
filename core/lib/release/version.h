/*
 * Release versions and the skew policy (docs/operate/releases.md). A version is
 * MAJOR.MINOR.PATCH[-PRERELEASE] as in Semantic Versioning 2.0.0, in lower case, without a leading
 * "v" or build metadata. It is therefore valid as a file name, an OCI tag and a label value.
 */
#ifndef RELEASE_VERSION_H
#define RELEASE_VERSION_H

#include "lib/base/str.h"
#include "lib/base/version.h"

/* The stored formats that this release can read, and the newest that it writes.
 * image/release/mkrelease copies these lines into the manifest. */
#define RELEASE_FORMAT_READS_MIN 1
#define RELEASE_FORMAT_READS_MAX 5
#define RELEASE_FORMAT_WRITES    5

struct release_version {
    uint32_t major, minor, patch;
    char prerelease[VERSION_TEXT_BYTES]; /* "": none */
};

/* -E_INVALID; err says what a version looks like, and does not repeat the text. */
int release_version_parse(struct str text, struct release_version *ret_version,
                          struct err *err) MUST_CHECK;
/* Negative, zero or positive, as a is older than, equal to or newer than b. */
int release_version_compare(const struct release_version *a, const struct release_version *b);
/*
 * Whether two versions may run in one cluster, and so whether a node may go from one to the other,
 * in either direction: they are at most one minor version apart. X.0 follows every minor version
 * of the major version before it; its manifest names the oldest that it accepts. -E_INVALID.
 */
int release_version_check_skew(const struct release_version *a, const struct release_version *b,
                               struct err *err) MUST_CHECK;

#endif
