/* See digest.h. */
#include "kube/registry/digest.h"

_Static_assert(PULL_DIGEST_BYTES == sizeof "sha512:" + 2 * SHA512_BYTES, "the longest fits");

static const char narrow_name[] = "sha256:", wide_name[] = "sha512:";

void pull_hash_init(struct pull_hash *h, const char *digest)
{
    h->wide = str_starts(str_of(digest), str_of(wide_name));
    if (h->wide)
        sha512_init(&h->state.wide);
    else
        sha256_init(&h->state.narrow);
}

void pull_hash_update(struct pull_hash *h, struct str s)
{
    if (h->wide)
        sha512_update(&h->state.wide, s.p, s.n);
    else
        sha256_update(&h->state.narrow, s.p, s.n);
}

void pull_hash_final(struct pull_hash *h, char ret_digest[PULL_DIGEST_BYTES])
{
    uint8_t digest[SHA512_BYTES];
    size_t n = h->wide ? SHA512_BYTES : SHA256_BYTES;
    if (h->wide)
        sha512_final(&h->state.wide, digest);
    else
        sha256_final(&h->state.narrow, digest);
    memcpy(ret_digest, h->wide ? wide_name : narrow_name, sizeof wide_name);
    hex_encode(ret_digest + sizeof wide_name - 1, digest, n);
}

void pull_hash_of(struct str s, const char *digest, char ret_digest[PULL_DIGEST_BYTES])
{
    struct pull_hash h;
    pull_hash_init(&h, digest);
    pull_hash_update(&h, s);
    pull_hash_final(&h, ret_digest);
}
