/* See config_manifests.h. No message quotes a content, which may be a secret. */
#include "machine/config/config_manifests.h"

#include "lib/base/limits.h"
#include "lib/codec/names.h"
#include "lib/codec/yaml/yaml.h"
#include "lib/port/crypto.h"
#include "machine/config/config_check.h"

enum { JSON_MAX_BYTES = 1000 * 1024 }; /* below the limit of an operation's result */
enum { NAME_MAX_BYTES = 1024 };

static bool api_version_ok(struct str text)
{
    const ptrdiff_t slash = str_find_byte(text, '/');
    return (slash < 0 || !names_dns1123_subdomain(str_make(text.p, (size_t)slash))) &&
           !names_dns1123_label(str_make(text.p + slash + 1, text.n - (size_t)(slash + 1)));
}

/* Moves a document, or the items of a List, to `objects`. Returns what it lacks, or NULL. */
static const char *take_objects(struct arena *a, struct json *document, struct json *objects)
{
    struct json *items = json_get(document, "items");
    const struct str kind = json_path_str(document, "kind");
    const struct str name = json_path_str(document, "metadata.name");
    const struct str ns = json_path_str(document, "metadata.namespace");
    const char *lack = NULL;
    if (str_ends(kind, STR("List")) && json_is(items, JSON_ARRAY)) {
        for (struct json *item = json_first(items), *next; item && !lack; item = next) {
            next = item->next;
            lack = take_objects(a, item, objects);
        }
        return lack;
    }
    if (!api_version_ok(json_path_str(document, "apiVersion")))
        return "apiVersion";
    if (!kind.n)
        return "kind";
    if (!name.n || name.n > NAME_MAX_BYTES || names_path_segment(name))
        return "metadata.name";
    if (ns.n && names_dns1123_label(ns))
        return "metadata.namespace";
    document->next = NULL;
    json_append(a, objects, document);
    return NULL;
}

static const char *parse_content(struct config_value *v, struct arena *a, struct str content,
                                 struct json *objects)
{
    struct json *documents;
    struct err err = {0};
    unsigned number = 1;
    if (yaml_parse_manifests(a, content, &documents, &err) < 0) {
        err_set(&v->scratch, E_INVALID,
                "valid YAML without duplicate keys, but this text fails at its %.*s",
                (int)strcspn(err.text, ":"), err.text);
        return v->scratch.text;
    }
    for (struct json *d = json_first(documents), *next; d; d = next, number++) {
        next = d->next;
        const char *lack = take_objects(a, d, objects);
        if (lack) {
            err_set(&v->scratch, E_INVALID, "Kubernetes objects, but document %u has no valid %s",
                    number, lack);
            return v->scratch.text;
        }
    }
    return json_count(objects) ? NULL : "at least one Kubernetes object";
}

const char *config_manifests_parse(struct config_value *v, struct arena *a,
                                   struct json **ret_manifests)
{
    struct json *manifests = json_new(a, JSON_ARRAY);
    for (const struct json *e = json_first(v->json); e; e = e->next) {
        const struct json *content = json_get(e, "content");
        struct json *manifest = json_append(a, manifests, json_new(a, JSON_OBJECT));
        uint8_t digest[SHA256_BYTES];
        char hash[2 * SHA256_BYTES + 1] = "";
        sha256_of(json_str(content), digest);
        hex_encode(hash, digest, sizeof digest);
        json_set_str(a, manifest, "name", json_path_str(e, "name"));
        json_set_cstr(a, manifest, "hash", hash);
        const char *expected =
            parse_content(v, a, json_str(content), json_array_at(a, manifest, "objects"));
        if (a->failed)
            return "smaller manifests";
        if (expected) {
            v->json = content;
            return expected;
        }
    }
    *ret_manifests = manifests;
    return NULL;
}

const char *config_check_manifest_contents(struct config_value *v)
{
    CLEANUP_ARENA struct arena a;
    CLEANUP_BUF struct buf text;
    struct json *manifests = NULL;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    buf_init(&text, JSON_MAX_BYTES);
    v->json = json_get(v->json, "manifests");
    const char *expected = v->json ? config_manifests_parse(v, &a, &manifests) : NULL;
    if (expected || !manifests)
        return expected;
    json_write(&text, manifests);
    return text.failed || json_check_limits(manifests, NULL) < 0
               ? "at most 1000 KiB of objects as JSON, nested at most 80 levels deep"
               : NULL;
}

const char *config_check_manifest_names(struct config_value *v)
{
    return config_repeats(v, "name") ? "each name only once" : NULL;
}
