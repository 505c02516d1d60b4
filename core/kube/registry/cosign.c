/* See cosign.h. */
#include "kube/registry/cosign.h"

#include "lib/port/signature.h"

enum { MEMORY_BYTES = 16 * 1024 * 1024 };

#define IN_TOTO "application/vnd.in-toto+json"

static bool is_bundle(const struct json *descriptor)
{
    return str_starts(json_path_str(descriptor, "mediaType"),
                      STR("application/vnd.dev.sigstore.bundle"));
}

bool cosign_layer_known(const struct json *descriptor)
{
    return is_bundle(descriptor) || str_is(json_path_str(descriptor, "mediaType"),
                                           "application/vnd.dev.cosign.simplesigning.v1+json");
}

/* Empty when malformed. */
static struct str decoded(struct arena *a, const struct json *base64)
{
    char *p = arena_alloc(a, json_str(base64).n / 4 * 3 + 4);
    size_t n;
    return p && base64_decode(p, &n, json_str(base64)) == 0 ? str_make(p, n) : STR("");
}

static const struct json *parsed(struct arena *a, struct str text)
{
    struct json *tree;
    return json_parse(a, text, NULL, &tree, NULL) == 0 ? tree : NULL;
}

static bool by_a_key(const struct json *keys, struct str message, struct str signature)
{
    for (const struct json *key = json_first(keys); key && message.n; key = key->next)
        if (signature_verify(json_str(key), message, signature))
            return true;
    return false;
}

static bool has_subject(const struct json *statement, struct str digest)
{
    struct str algorithm;
    if (!str_split(&digest, ':', &algorithm) || !digest.n)
        return false;
    for (const struct json *s = json_first(json_get(statement, "subject")); s; s = s->next)
        if (str_eq(json_str(json_get_str(json_get(s, "digest"), algorithm)), digest))
            return true;
    return false;
}

/* An attestation by the same key, a report of vulnerabilities say, has another predicate. */
static bool bundle_signs(struct arena *a, const struct json *keys, const struct json *envelope,
                         const char *digest)
{
    const struct str payload = decoded(a, json_get(envelope, "payload"));
    const struct json *statement = parsed(a, payload);
    const char *head = arena_printf(a, "DSSEv1 %zu " IN_TOTO " %zu ", strlen(IN_TOTO), payload.n);
    return head &&
           str_is(json_path_str(statement, "predicateType"),
                  "https://sigstore.dev/cosign/sign/v1") &&
           has_subject(statement, str_of(digest)) &&
           by_a_key(keys, arena_join(a, (struct str[]){str_of(head), payload}, 2),
                    decoded(a, json_get(json_first(json_get(envelope, "signatures")), "sig")));
}

bool cosign_signs(const struct json *keys, const struct json *descriptor, struct str layer,
                  const char *digest)
{
    struct arena a CLEANUP_ARENA = {0};
    arena_init(&a, MEMORY_BYTES);
    const struct json *tree = parsed(&a, layer);
    if (is_bundle(descriptor))
        return bundle_signs(&a, keys, json_get(tree, "dsseEnvelope"), digest);
    return str_is(json_path_str(tree, "critical.type"), "cosign container image signature") &&
           str_is(json_path_str(tree, "critical.image.docker-manifest-digest"), digest) &&
           by_a_key(keys, layer,
                    decoded(&a, json_get(json_get(descriptor, "annotations"),
                                         "dev.cosignproject.cosign/signature")));
}
