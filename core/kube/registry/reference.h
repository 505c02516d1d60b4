/*
 * Image references as docker and containerd spell them: [registry[:port]/]repository[:tag][@digest].
 * "nginx" is docker.io/library/nginx:latest.
 */
#ifndef PULL_REFERENCE_H
#define PULL_REFERENCE_H

#include "lib/base/str.h"

enum { PULL_NAME_BYTES = 256, PULL_TAG_BYTES = 129, PULL_DIGEST_BYTES = 136, PULL_REFERENCE_BYTES = 768 };

struct pull_reference {
    char registry[PULL_NAME_BYTES];   /* "docker.io", "10.0.2.2:5000" */
    char repository[PULL_NAME_BYTES]; /* "library/nginx" */
    char tag[PULL_TAG_BYTES];         /* "" when only a digest is given */
    char digest[PULL_DIGEST_BYTES];   /* "sha256:...", "sha512:..." or "" */
};

/* -E_BAD_REQUEST with what is wrong. */
int pull_reference_parse(const char *text, struct pull_reference *ret_reference, struct err *err) MUST_CHECK;
/* "docker.io/library/nginx:latest"; with a digest "docker.io/library/nginx@sha256:...", whatever tag stands
 * beside it: what a digest names is not what the tag means. */
void pull_reference_name(const struct pull_reference *r, char ret_name[PULL_REFERENCE_BYTES]);
/* "docker.io/library/nginx@<digest>" */
void pull_reference_by_digest(const struct pull_reference *r, const char *digest,
                              char ret_name[PULL_REFERENCE_BYTES]);

/* "*", a registry, or a registry and a path, as canonical names begin. */
bool pull_prefix_ok(struct str prefix);

/* "sha256:" or "sha512:" and as many lower-case hex digits as it has. */
bool pull_digest_ok(struct str digest);
bool pull_digest_is_sha256(struct str digest); /* images and unpacked layers are known by nothing else */

#endif
