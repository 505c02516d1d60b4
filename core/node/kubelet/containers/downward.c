/* See downward.h; upstream's pkg/fieldpath and pkg/api/v1/resource. */
#include "node/kubelet/containers/downward.h"

#include <stdio.h>
#include <stdlib.h>

#include "kube/cel/regex/unicode.h"
#include "lib/base/limits.h"
#include "lib/codec/quantity.h"
#include "lib/codec/utf8.h"
#include "node/kubelet/context.h"
#include "node/kubelet/network/network.h"
#include "node/kubelet/pod.h"
#include "node/kubelet/qos.h"
#include "node/kubelet/resources/limits.h"
#include "node/kubelet/status/cloud.h"

struct downward downward_of(struct step *s)
{
    return (struct downward){.step = s,
                             .labels = json_index_of(json_path(s->tree, "metadata.labels")),
                             .annotations = json_index_of(json_path(s->tree, "metadata.annotations"))};
}

void downward_done(struct downward *d)
{
    json_index_done(&d->labels);
    json_index_done(&d->annotations);
    map_done(&d->containers, NULL);
}

/* As Go's %q for the text that labels and annotations hold, which is UTF-8. */
static void put_quoted(struct buf *b, struct str s)
{
    const uint32_t invisible = unicode_categories_named(STR("C")) | unicode_categories_named(STR("Z"));
    buf_putc(b, '"');
    for (size_t i = 0, n; i < s.n; i += n) {
        const size_t length = utf8_length(s.p + i, s.n - i);
        n = length ? length : 1;
        const uint32_t ch = utf8_decode(s.p + i, n);
        if (ch == '"' || ch == '\\')
            buf_printf(b, "\\%c", (char)ch);
        else if (ch >= '\a' && ch <= '\r')
            buf_printf(b, "\\%c", "abtnvfr"[ch - '\a']);
        else if (ch < 0x20 || ch == 0x7f)
            buf_printf(b, "\\x%02x", ch);
        else if (ch > 0x7f && unicode_category(ch) & invisible)
            buf_printf(b, ch > 0xffff ? "\\U%08x" : "\\u%04x", ch);
        else
            buf_append(b, s.p + i, n);
    }
    buf_putc(b, '"');
}

static int by_key(const void *a, const void *b)
{
    const struct json *const *x = a, *const *y = b;
    return str_cmp((*x)->key, (*y)->key);
}

static int format_map(struct arena *a, const struct json *map, struct str *ret_text)
{
    struct buf text CLEANUP_BUF = {0};
    size_t count = json_count(map), i = 0;
    const struct json **sorted = arena_alloc(a, (count + 1) * sizeof *sorted);
    buf_init(&text, LIMIT_OBJECT_BYTES);
    if (!sorted)
        return -E_NOMEM;
    for (struct json *m = json_first(map); m; m = m->next)
        sorted[i++] = m;
    qsort(sorted, count, sizeof *sorted, by_key);
    for (i = 0; i < count; i++) {
        buf_printf(&text, "%s" STR_FMT "=", i ? "\n" : "", STR_ARG(sorted[i]->key));
        put_quoted(&text, json_str(sorted[i]));
    }
    *ret_text = arena_str(a, buf_str(&text));
    return text.failed || a->failed ? -E_NOMEM : 0;
}

/* "metadata.labels['key']" -> key; {NULL, 0} when the path is not of that form. */
static struct str subscript(const char *path, struct str prefix)
{
    struct str s = str_of(path);
    if (!str_starts(s, prefix) || !str_ends(s, STR("']")) || s.n < prefix.n + 4 ||
        memcmp(s.p + prefix.n, "['", 2) != 0)
        return (struct str){NULL, 0};
    return str_make(s.p + prefix.n + 2, s.n - prefix.n - 4);
}

static struct str addrs_text(struct arena *a, const struct net_addr *addrs, size_t count, bool all)
{
    struct buf b CLEANUP_BUF = {0};
    char text[NET_ADDR_TEXT];
    buf_init(&b, 1024);
    for (size_t i = 0; i < count && (all || i == 0); i++)
        if (network_first_of_family(addrs, i))
            buf_printf(&b, "%s%s", i ? "," : "", net_addr_format(&addrs[i], false, text));
    return arena_str(a, buf_str(&b));
}

static bool address_field(struct step *s, const char *path, struct str *ret)
{
    const struct pod_addrs host = cloud_host_ips(s->pod->node), own = network_pod_ips(s->pod);
    if (cstr_eq(path, "status.podIP") || cstr_eq(path, "status.podIPs"))
        *ret = addrs_text(s->a, own.at, own.count, path[12] == 's');
    else if (cstr_eq(path, "status.hostIP") || cstr_eq(path, "status.hostIPs"))
        *ret = addrs_text(s->a, host.at, host.count, path[13] == 's');
    else
        return false;
    return true;
}

int downward_field(struct downward *d, const char *path, struct str *ret_text, struct err *err)
{
    struct step *s = d->step;
    static const char *const plain[] = {"metadata.name",  "metadata.namespace",     "metadata.uid",
                                        "spec.nodeName", "spec.serviceAccountName", NULL};
    for (int i = 0; plain[i]; i++) {
        if (cstr_eq(path, plain[i])) {
            *ret_text = json_path_str(s->tree, path);
            return 0;
        }
    }
    if (address_field(s, path, ret_text))
        return 0;
    if (cstr_eq(path, "metadata.labels") || cstr_eq(path, "metadata.annotations"))
        return format_map(s->a, json_path(s->tree, path), ret_text);
    struct str key = subscript(path, STR("metadata.labels"));
    if (key.p) {
        *ret_text = json_str(json_index_get(&d->labels, key));
        return 0;
    }
    key = subscript(path, STR("metadata.annotations"));
    if (key.p) {
        *ret_text = json_str(json_index_get(&d->annotations, key));
        return 0;
    }
    return err_set(err, E_INVALID, "unsupported fieldPath: %s", path);
}

static int index_containers(struct downward *d)
{
    static const char *const lists[] = {"containers", "initContainers"};
    int rc = 0;
    for (int i = 0; i < 2; i++)
        for (struct json *c = json_first(json_get(d->step->spec, lists[i])); c && rc == 0; c = c->next)
            rc = map_set(&d->containers, json_path_str(c, "name"), c, NULL);
    if (rc < 0)
        map_done(&d->containers, NULL);
    return rc;
}

/* Without a limit the pod's counts, or what the node could give. */
static int64_t resource_value(struct step *s, const struct json *container, const char *kind,
                              struct str name, bool milli)
{
    const struct json *r = json_get(container, "resources");
    const struct json *q = json_get_str(json_get(r, kind), name);
    if (!q && cstr_eq(kind, "requests"))
        q = json_get_str(json_get(r, "limits"), name);
    if (!q && cstr_eq(kind, "limits"))
        q = json_get_str(json_path(s->spec, "resources.limits"), name);
    if (q)
        return milli ? quantity_text_milli(json_str(q)) : quantity_text_value(json_str(q));
    return cstr_eq(kind, "limits") && !str_starts(name, STR("hugepages-")) ? limits_allocatable(s->pod->node, name) : 0;
}

int downward_resource(struct downward *d, const struct json *ref, const struct json *own,
                      struct str *ret_text, struct err *err)
{
    const char *name = json_path_cstr(ref, "containerName");
    struct step *s = d->step;
    if (name[0] && !d->containers.count && index_containers(d) < 0)
        return err_set(err, E_NOMEM, "out of memory");
    const struct json *container = name[0] ? map_get(&d->containers, str_of(name)) : own;
    struct str resource = json_path_str(ref, "resource");
    if (!container)
        return err_set(err, E_INVALID, "container %s of a resourceFieldRef is not in the pod", name);
    ptrdiff_t dot = str_find_byte(resource, '.');
    struct str kind = str_make(resource.p, dot > 0 ? (size_t)dot : 0);
    struct str what = str_make(resource.p + kind.n + 1, dot > 0 ? resource.n - kind.n - 1 : 0);
    bool limits = str_is(kind, "limits"), cpu = str_is(what, "cpu");
    if ((!limits && !str_is(kind, "requests")) ||
        (!cpu && !str_is(what, "memory") && !str_is(what, "ephemeral-storage") && !str_starts(what, STR("hugepages-"))))
        return err_set(err, E_INVALID, "unsupported container resource : " STR_FMT, STR_ARG(resource));
    struct str divisor = json_path_str(ref, "divisor");
    int64_t by = cpu ? quantity_text_milli(divisor) : quantity_text_value(divisor);
    if (by <= 0)
        by = cpu ? 1000 : 1;
    int64_t value = resource_value(s, container, limits ? "limits" : "requests", what, cpu);
    char *text = arena_printf(s->a, "%lld", (long long)((value + by - 1) / by));
    *ret_text = str_of(text ? text : "");
    return text ? 0 : -E_NOMEM;
}
