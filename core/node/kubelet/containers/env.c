/* See env.h; upstream's makeEnvironmentVariables and third_party/forked/golang/expansion. */
#include "node/kubelet/containers/env.h"

#include "lib/base/limits.h"
#include "lib/base/str_buffer.h"
#include "node/kubelet/containers/downward.h"
#include "node/kubelet/containers/env_file.h"
#include "node/kubelet/containers/references.h"
#include "node/kubelet/context.h"
#include "node/kubelet/pod.h"
#include "node/kubelet/volumes/sources.h"

enum { NAME_BYTES = 300 };
enum { ENV_BYTES = 2 * LIMIT_OBJECT_BYTES }; /* with room for values that are replaced later */

/* The slot that has this name, or the free one where it belongs. */
static uint32_t *slot_of(const struct env *e, struct str name)
{
    size_t mask = 2 * e->room - 1, at = str_hash(name) & mask;
    while (e->by_name[at] && !str_eq(e->pairs[e->by_name[at] - 1].name, name))
        at = (at + 1) & mask;
    return &e->by_name[at];
}

static bool grow(struct arena *a, struct env *e)
{
    struct env more = {.room = e->room ? e->room * 2 : 32, .bytes = e->bytes};
    more.pairs = arena_alloc(a, more.room * sizeof *more.pairs);
    more.by_name = arena_zalloc(a, 2 * more.room * sizeof *more.by_name);
    if (!more.pairs || !more.by_name)
        return false;
    for (; more.count < e->count; more.count++) {
        more.pairs[more.count] = e->pairs[more.count];
        *slot_of(&more, e->pairs[more.count].name) = (uint32_t)more.count + 1;
    }
    *e = more;
    return true;
}

void env_set(struct arena *a, struct env *e, struct str name, struct str value)
{
    if (e->count == e->room && !grow(a, e))
        return; /* the arena remembers it */
    uint32_t *slot = slot_of(e, name);
    if (!*slot) {
        e->pairs[e->count++] = (struct env_pair){.name = arena_str(a, name)};
        e->bytes += name.n;
        *slot = (uint32_t)e->count;
    }
    e->bytes = e->bytes - e->pairs[*slot - 1].value.n + value.n;
    a->failed |= e->bytes > ENV_BYTES;
    e->pairs[*slot - 1].value = value;
}

bool env_get(const struct env *e, struct str name, struct str *ret_value)
{
    uint32_t at = e->count ? *slot_of(e, name) : 0;
    if (at)
        *ret_value = e->pairs[at - 1].value;
    return at != 0;
}

/* At text.p[0] == '$': how many bytes of text were read; what they stand for goes to b.
 * *unclosed: the rest of the text is known to have no ')'. */
static size_t expand_one(struct buf *b, const struct env *e, struct str text, bool *unclosed)
{
    struct str value;
    if (text.n > 1 && text.p[1] == '$') {
        buf_putc(b, '$');
        return 2;
    }
    if (text.n > 1 && text.p[1] == '(' && !*unclosed) {
        ptrdiff_t end = str_find_byte(text, ')');
        *unclosed = end < 0;
        if (end > 0) {
            size_t whole = (size_t)end + 1;
            if (env_get(e, str_make(text.p + 2, whole - 3), &value))
                buf_append_str(b, value);
            else
                buf_append(b, text.p, whole);
            return whole;
        }
    }
    buf_putc(b, '$');
    return 1;
}

struct str env_expand(struct arena *a, const struct env *e, struct str text)
{
    struct buf b CLEANUP_BUF = {0};
    bool unclosed = false;
    buf_init(&b, LIMIT_OBJECT_BYTES);
    if (a->failed || str_find_byte(text, '$') < 0)
        return arena_str(a, text);
    for (size_t i = 0; i < text.n;) {
        if (text.p[i] != '$') {
            buf_putc(&b, text.p[i++]);
            continue;
        }
        i += expand_one(&b, e, str_make(text.p + i, text.n - i), &unclosed);
    }
    if (b.failed)
        a->failed = true;
    return arena_str(a, buf_str(&b));
}

struct str env_missing(const struct env *e, struct str text)
{
    struct str value;
    for (size_t i = 0; i + 1 < text.n; i++) {
        if (text.p[i] != '$')
            continue;
        i++; /* also passes "$$" by */
        struct str rest = str_make(text.p + i, text.n - i);
        if (rest.p[0] != '(')
            continue;
        ptrdiff_t end = str_find_byte(rest, ')');
        if (end < 0)
            break;
        struct str name = str_make(rest.p + 1, (size_t)end - 1);
        if (!env_get(e, name, &value) || !value.n)
            return name;
        i += (size_t)end;
    }
    return str_make(NULL, 0);
}

/* ---- services ---- */

static void upper_name(char *dst, const char *service)
{
    size_t i = 0;
    for (; service[i] && i < NAME_BYTES - 40; i++) {
        char ch = service[i];
        dst[i] = ch == '-' ? '_' : ch >= 'a' && ch <= 'z' ? (char)(ch - 'a' + 'A') : ch;
    }
    dst[i] = 0;
}

static void put(struct arena *a, struct env *e, const char *name, const char *value)
{
    if (value)
        env_set(a, e, str_of(name), str_of(value));
}

static void put_port(struct arena *a, struct env *e, const char *prefix, const char *ip,
                     const struct json *port, bool first)
{
    char name[NAME_BYTES + 80], protocol[8] = "TCP", lower[8] = "tcp";
    char *number = arena_printf(a, "%lld", (long long)json_path_i64(port, "port", 0));
    const char *port_name = json_path_cstr(port, "name"), *given = json_path_cstr(port, "protocol");
    bool v6 = strchr(ip, ':') != NULL;
    if (given[0])
        STR_MUST_FORMAT(protocol, sizeof protocol, "%s", given);
    for (size_t i = 0; protocol[i]; i++)
        lower[i] = (char)(protocol[i] | 0x20), lower[i + 1] = 0;
    char *url = arena_printf(a, v6 ? "%s://[%s]:%s" : "%s://%s:%s", lower, ip, number ? number : "");
    if (first) {
        STR_MUST_FORMAT(name, sizeof name, "%s_SERVICE_PORT", prefix);
        put(a, e, name, number);
    }
    if (port_name[0]) {
        char upper[NAME_BYTES];
        upper_name(upper, port_name);
        STR_MUST_FORMAT(name, sizeof name, "%s_SERVICE_PORT_%.60s", prefix, upper);
        put(a, e, name, number);
    }
    if (first) {
        STR_MUST_FORMAT(name, sizeof name, "%s_PORT", prefix);
        put(a, e, name, url);
    }
    static const char *const parts[] = {"", "_PROTO", "_PORT", "_ADDR"};
    const char *const values[] = {url, arena_strdup(a, lower), number, ip};
    for (int i = 0; i < 4; i++) {
        STR_MUST_FORMAT(name, sizeof name, "%s_PORT_%s_%s%s", prefix, number ? number : "", protocol, parts[i]);
        put(a, e, name, values[i]);
    }
}

struct services {
    struct step *step;
    struct env *env;
};

static bool put_service(void *ctx, struct object *o)
{
    struct services *s = ctx;
    struct arena *a = s->step->a;
    const struct json *spec = json_get(object_json(o, a), "spec");
    const char *ip = json_path_cstr(spec, "clusterIP");
    char prefix[NAME_BYTES], name[NAME_BYTES + 20];
    if (!ip[0] || cstr_eq(ip, "None"))
        return true;
    upper_name(prefix, o->name);
    STR_MUST_FORMAT(name, sizeof name, "%s_SERVICE_HOST", prefix);
    put(a, s->env, name, ip);
    bool first = true;
    for (struct json *port = json_first(json_get(spec, "ports")); port; port = port->next) {
        put_port(a, s->env, prefix, ip, port, first);
        first = false;
    }
    return !a->failed;
}

/* ---- sources ---- */

static bool optional(const struct json *ref)
{
    return json_path_bool(ref, "optional", false);
}

static int decoded(struct arena *a, enum source_kind kind, const struct json *value, struct str *ret)
{
    if (kind == SOURCE_CONFIG_MAP) {
        *ret = json_str(value);
        return 0;
    }
    struct str text = json_str(value);
    char *raw = arena_alloc(a, text.n / 4 * 3 + 4);
    size_t n = 0;
    if (!raw)
        return -E_NOMEM;
    int rc = base64_decode(raw, &n, text);
    *ret = str_make(raw, n);
    return rc;
}

static const char *kind_name(enum source_kind kind)
{
    return kind == SOURCE_CONFIG_MAP ? "ConfigMap" : "Secret";
}

static int put_all(struct references *r, struct env *e, const struct json *from,
                   enum source_kind kind, struct err *err)
{
    const struct json *ref = json_get(from, kind == SOURCE_CONFIG_MAP ? "configMapRef" : "secretRef");
    struct step *s = r->step;
    struct source_data *source = NULL;
    int rc = references_read(r, kind, json_path_cstr(ref, "name"), &source, err);
    if (rc == -E_NOT_FOUND && optional(ref))
        return 0;
    if (rc < 0)
        return rc;
    const char *prefix = json_path_cstr(from, "prefix");
    for (struct json *m = json_first(source->data.object); m && !s->a->failed; m = m->next) {
        struct str value = {"", 0};
        rc = decoded(s->a, kind, m, &value);
        if (rc < 0)
            return err_set(err, -rc, "%s %s: key %s", kind_name(kind), json_path_cstr(ref, "name"), m->key.p);
        char *name = arena_printf(s->a, "%s%s", prefix, m->key.p);
        if (name)
            env_set(s->a, e, str_of(name), value);
    }
    return 0;
}

/* The same for entries of envFrom that set the same variables. */
static struct str entry_key(struct arena *a, const struct json *entry)
{
    return str_of(node_json_text(a, entry));
}

/* Of equal entries, the first decides the order of the variables, and the last their values. */
static int put_env_from(struct references *r, struct env *e, const struct json *list,
                        struct err *err)
{
    struct arena *a = r->step->a;
    struct map last = {0}, seen = {0};
    int rc = 0;
    for (struct json *f = json_first(list); f; f = f->next)
        if (map_set(&last, entry_key(a, f), f, NULL) < 0)
            a->failed = true;
    for (struct json *f = json_first(list); f && rc == 0 && !a->failed; f = f->next) {
        const struct str key = entry_key(a, f);
        if (map_has(&seen, key) && map_get(&last, key) != f)
            continue;
        a->failed |= map_set(&seen, key, f, NULL) < 0;
        if (json_get(f, "configMapRef"))
            rc = put_all(r, e, f, SOURCE_CONFIG_MAP, err);
        else if (json_get(f, "secretRef"))
            rc = put_all(r, e, f, SOURCE_SECRET, err);
    }
    map_done(&last, NULL);
    map_done(&seen, NULL);
    return rc;
}

static int key_ref(struct references *r, const struct json *ref, enum source_kind kind, bool *ret_set,
                   struct str *ret, struct err *err)
{
    struct step *s = r->step;
    struct source_data *source = NULL;
    const char *name = json_path_cstr(ref, "name");
    int rc = references_read(r, kind, name, &source, err);
    if (rc == -E_NOT_FOUND && optional(ref))
        return 0;
    if (rc < 0)
        return rc;
    const struct json *value = json_index_get(&source->data, json_path_str(ref, "key"));
    if (!value && optional(ref))
        return 0;
    if (!value)
        return err_set(err, E_NOT_FOUND, "couldn't find key %s in %s %s/%s", json_path_cstr(ref, "key"),
                       kind_name(kind), s->pod->namespace, name);
    *ret_set = true;
    return decoded(s->a, kind, value, ret);
}

static int put_one(struct references *r, struct env *e, const struct container *c,
                   const struct json *container, const struct json *entry, struct err *err)
{
    struct step *s = r->step;
    const struct json *from = json_get(entry, "valueFrom"), *ref;
    struct str value = {"", 0};
    bool set = true;
    int rc = 0;
    if (json_absent(from)) {
        value = env_expand(s->a, e, json_path_str(entry, "value"));
    } else if ((ref = json_get(from, "fieldRef"))) {
        rc = downward_field(&r->pod, json_path_cstr(ref, "fieldPath"), &value, err);
    } else if ((ref = json_get(from, "resourceFieldRef"))) {
        rc = downward_resource(&r->pod, ref, container, &value, err);
    } else if ((ref = json_get(from, "configMapKeyRef"))) {
        set = false;
        rc = key_ref(r, ref, SOURCE_CONFIG_MAP, &set, &value, err);
    } else if ((ref = json_get(from, "secretKeyRef"))) {
        set = false;
        rc = key_ref(r, ref, SOURCE_SECRET, &set, &value, err);
    } else if ((ref = json_get(from, "fileKeyRef"))) {
        rc = env_files_value(c, ref, &value, err);
        if (rc == -E_NOT_FOUND && optional(ref))
            return 0;
    } else {
        rc = err_set(err, E_UNSUPPORTED, "env %s: this valueFrom is not supported", json_path_cstr(entry, "name"));
    }
    if (rc == 0 && set)
        env_set(s->a, e, json_path_str(entry, "name"), value);
    return rc;
}

int env_too_large(struct err *err)
{
    return err_set(err, E_NOMEM,
                   "the container's variables, arguments and mounts exceed %d KiB, or the node is "
                   "out of memory; use fewer or shorter ones, or set enableServiceLinks to false",
                   LIMIT_OBJECT_BYTES / 1024);
}

int env_build(struct step *s, const struct json *container, struct env *ret_env, struct err *err)
{
    struct env e = {0};
    const struct container *c = pod_container(s->pod, json_path_cstr(container, "name"));
    struct services services = {s, &e};
    struct object *api = cache_get(s->pod->node->services, "default", "kubernetes");
    int rc = 0;
    if (api)
        put_service(&services, api);
    if (json_path_bool(s->spec, "enableServiceLinks", true))
        cache_index_each(s->pod->node->services, "namespace", s->pod->namespace, put_service, &services);
    struct references references = references_of(s);
    rc = put_env_from(&references, &e, json_get(container, "envFrom"), err);
    for (struct json *v = json_first(json_get(container, "env")); v && rc == 0 && !s->a->failed; v = v->next)
        rc = put_one(&references, &e, c, container, v, err);
    references_done(&references);
    if (rc == 0 && s->a->failed)
        rc = env_too_large(err);
    if (rc == 0)
        *ret_env = e;
    return rc;
}
