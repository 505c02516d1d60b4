/* See template.h. */
#include "controlplane/controllers/workloads/template.h"

#include "lib/base/limits.h"
#include "kube/schema/schema.h"

/* What earlier versions stored although nobody said it. */
static void drop_defaults(struct json *template)
{
    if (json_path_str(template, "spec.serviceAccountName").n)
        json_remove(json_get(template, "spec"), "serviceAccount");
    struct json *c = json_first(json_path(template, "spec.topologySpreadConstraints"));
    for (; c; c = c->next) {
        if (str_is(json_path_str(c, "nodeAffinityPolicy"), "Honor"))
            json_remove(c, "nodeAffinityPolicy");
        if (str_is(json_path_str(c, "nodeTaintsPolicy"), "Ignore"))
            json_remove(c, "nodeTaintsPolicy");
    }
}

struct json *template_plain(struct arena *a, const struct json *template)
{
    const struct schema_type *type = schema_type_find(STR("io.k8s.api.core.v1.PodTemplateSpec"));
    struct json *t = json_clone(a, template);
    json_remove(json_path(t, "metadata.labels"), "pod-template-hash");
    json_remove(json_get(t, "metadata"), "creationTimestamp");
    if (t && schema_check(a, type, t, SCHEMA_IGNORE, NULL, NULL) == 0)
        drop_defaults(t);
    return t;
}

char *template_name(struct arena *a, const char *owner, size_t owner_max, const char *hash)
{
    size_t n = strnlen(owner, owner_max);
    return arena_printf(a, "%.*s-%s", (int)(n - (n && owner[n - 1] == '.')), owner, hash);
}

static uint32_t fnv1a(uint32_t h, struct str s)
{
    for (size_t i = 0; i < s.n; i++)
        h = (h ^ (unsigned char)s.p[i]) * 16777619u;
    return h;
}

/* In the alphabet without vowels. */
char *template_hash(struct arena *a, const struct json *template, int64_t collisions)
{
    static const char alphabet[] = "bcdfghjklmnpqrstvwxz2456789";
    struct buf text CLEANUP_BUF;
    char *out = arena_alloc(a, 16);

    buf_init(&text, LIMIT_REQUEST_ARENA);
    json_write(&text, template);
    if (collisions)
        buf_put_i64(&text, collisions);
    a->failed |= text.failed;
    if (text.failed || !out)
        return NULL;
    uint32_t h = fnv1a(2166136261u, buf_str(&text));
    size_t n = 0;
    for (int i = 0; i < 10 && (h || n == 0); i++, h /= 10)
        out[n++] = alphabet[h % 10 + (i & 1) * 10];
    out[n] = 0;
    return out;
}
