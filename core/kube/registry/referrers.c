/*
 * Finds an image's signatures: under cosign's tag "sha256-HEX.sig", and among its referrers
 * (distribution specification 1.1), which a registry without that API stores under the tag
 * "sha256-HEX".
 */
#include "kube/registry/cosign.h"
#include "kube/registry/pull_int.h"
#include "lib/base/str_buffer.h"

enum { REQUESTS = 256, LAYER_BYTES = 1024 * 1024 };

struct search {
    struct pull *pull;
    struct arena memory;
    const char *digest;
    unsigned requests, signatures;
    struct err trouble; /* what kept something from being read */
};

/* Into pull->document. A name that is a digest is checked. */
static bool read_document(struct search *s, const char *kind, const char *name)
{
    char digest[PULL_DIGEST_BYTES];
    struct err err = {0};
    bool listing = cstr_eq(kind, "referrers");
    if (++s->requests > REQUESTS)
        err_set(&s->trouble, E_LIMIT, "more than %d documents refer to the image", REQUESTS);
    if (s->trouble.code)
        return false;
    int rc =
        pull_document(s->pull, kind, name, !listing && strchr(name, ':') ? name : "", digest, &err);
    /* Registries refuse an API that they do not know in many ways. */
    bool absent =
        rc == -E_NOT_FOUND ||
        (listing && (rc == -E_BAD_REQUEST || rc == -E_UNAUTHORIZED || rc == -E_FORBIDDEN));
    if (rc < 0 && !absent)
        s->trouble = err;
    return rc == 0;
}

static const struct json *read_json(struct search *s, const char *kind, const char *name)
{
    struct json *tree;
    return read_document(s, kind, name) &&
                   json_parse(&s->memory, buf_str(&s->pull->document), NULL, &tree, NULL) == 0
               ? tree
               : NULL;
}

static bool manifest_signs(struct search *s, const char *name)
{
    for (const struct json *l = json_first(json_get(read_json(s, "manifests", name), "layers")); l;
         l = l->next) {
        struct str digest = json_path_str(l, "digest");
        if (!cosign_layer_known(l) || json_path_i64(l, "size", 0) > LAYER_BYTES ||
            !pull_digest_ok(digest) || !read_document(s, "blobs", digest.p))
            continue;
        s->signatures++;
        if (cosign_signs(s->pull->o.keys, l, buf_str(&s->pull->document), s->digest))
            return true;
    }
    return false;
}

/* Some clients list a referrer by the type of its empty configuration. */
static bool may_be_signature(const struct json *referrer)
{
    struct str type = json_path_str(referrer, "artifactType");
    return pull_digest_ok(json_path_str(referrer, "digest")) &&
           (!type.n || str_starts(type, STR("application/vnd.dev.cosign.artifact.sig")) ||
            str_starts(type, STR("application/vnd.dev.sigstore.bundle")) ||
            str_is(type, "application/vnd.oci.empty.v1+json"));
}

static bool index_signs(struct search *s, const struct json *index)
{
    for (const struct json *r = json_first(json_get(index, "manifests")); r; r = r->next)
        if (may_be_signature(r) && manifest_signs(s, json_path_cstr(r, "digest")))
            return true;
    return false;
}

/* Of `Link: <URL>; rel="next"` only the query is taken, so it leads to no other place. Or NULL. */
static const char *next_page(struct search *s)
{
    for (struct str rest = str_of(s->pull->head.link), link, url, path;
         str_split(&rest, '<', &link);)
        if (str_split(&link, '>', &url) && link.n && str_find(link, STR("next")) >= 0 &&
            str_split(&url, '?', &path) && url.n && str_find_byte(url, ' ') < 0)
            return arena_printf(&s->memory, "%s?" STR_FMT, s->digest, STR_ARG(url));
    return NULL;
}

static bool is_signed(struct search *s, const char *digest)
{
    char tag[PULL_DIGEST_BYTES + 8];
    s->digest = digest;
    STR_MUST_FORMAT(tag, sizeof tag, "%.6s-%.64s.sig", digest, digest + strlen("sha256:"));
    size_t n = strlen(tag);
    if (manifest_signs(s, tag))
        return true;
    tag[(size_t)n - strlen(".sig")] = 0;
    bool listed = false;
    for (const char *page = digest; page;) {
        const struct json *index = read_json(s, "referrers", page);
        page = index ? next_page(s) : NULL;
        listed |= json_count(json_get(index, "manifests")) > 0;
        if (index_signs(s, index))
            return true;
    }
    return !listed && index_signs(s, read_json(s, "manifests", tag));
}

int pull_find_signature(struct pull *p, void *unused, struct err *err)
{
    struct search s = {.pull = p};
    (void)unused;
    arena_init(&s.memory, 8 * PULL_MANIFEST_BYTES);
    bool found = is_signed(&s, p->image.digest) || (p->chosen[0] && is_signed(&s, p->chosen));
    arena_done(&s.memory);
    if (found)
        return 0;
    if (s.trouble.code)
        return err_set(err, s.trouble.code, "cannot read the image's signatures: %s",
                       s.trouble.text);
    return err_set(err, E_FORBIDDEN,
                   COSIGN_REFUSAL ": %s has %u signatures, but none is valid for it with a key of "
                                  "images.signatures in keelson.yaml",
                   p->image.digest, s.signatures);
}
