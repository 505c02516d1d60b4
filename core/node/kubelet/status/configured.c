/* See configured.h. */
#include "node/kubelet/status/configured.h"

#include "lib/base/limits.h"
#include "lib/codec/taint.h"
#include "node/kubelet/context.h"
#include "node/kubelet/status/events.h"

#define ANNOTATION "machine.keelson.dev/configured"

static struct json *metadata_at(struct arena *a, struct json *node, const char *key)
{
    return json_object_at(a, json_object_at(a, node, "metadata"), key);
}

static void annotate(struct arena *a, struct json *node, const struct json *section)
{
    CLEANUP_BUF struct buf text;
    buf_init(&text, LIMIT_BODY_BYTES);
    json_write(&text, section);
    a->failed |= text.failed;
    json_set(a, metadata_at(a, node, "annotations"), ANNOTATION,
             section ? json_new_str(a, buf_str(&text)) : json_new(a, JSON_NULL));
}

/* before, now: the labels of the section. */
static void change_labels(struct arena *a, struct json *node, const struct json *before,
                          const struct json *now)
{
    struct json *labels = metadata_at(a, node, "labels");
    for (const struct json *l = json_first(before); l; l = l->next)
        if (!json_get_str(now, l->key))
            json_set_key(a, labels, l->key, json_new(a, JSON_NULL));
    for (const struct json *l = json_first(now); l; l = l->next)
        if (!json_equal(l, json_get_str(before, l->key)))
            json_set_key(a, labels, l->key, json_new_str(a, json_str(l)));
}

/* The Node's taint with that key and effect, or NULL. */
static const struct json *find_taint(const struct json *node, const struct taint_text *t)
{
    const struct json *e = json_first(json_path(node, "spec.taints"));
    while (e && !(str_eq(json_path_str(e, "key"), t->key) &&
                  str_eq(json_path_str(e, "effect"), t->effect)))
        e = e->next;
    return e;
}

void configured_register(const struct node *n, struct arena *a, struct json *node)
{
    const struct json *section = json_get(n->o.settings, "node");
    struct taint_text t;
    if (!section)
        return;
    annotate(a, node, section);
    change_labels(a, node, NULL, json_get(section, "labels"));
    for (const struct json *e = json_first(json_get(section, "taints")); e; e = e->next) {
        if (!taint_parse(json_str(e), &t) || find_taint(node, &t))
            continue;
        struct json *taints = json_array_at(a, json_object_at(a, node, "spec"), "taints");
        struct json *taint = json_append(a, taints, json_new(a, JSON_OBJECT));
        json_set_str(a, taint, "key", t.key);
        if (t.value.n)
            json_set_str(a, taint, "value", t.value);
        json_set_str(a, taint, "effect", t.effect);
    }
}

/* Whether a list of the section has a taint with that key and effect, and if asked that value. */
static bool is_listed(const struct json *list, const struct taint_text *t, bool with_value)
{
    struct taint_text other;
    for (const struct json *e = json_first(list); e; e = e->next)
        if (taint_parse(json_str(e), &other) && str_eq(t->key, other.key) &&
            str_eq(t->effect, other.effect))
            return !with_value || str_eq(t->value, other.value);
    return false;
}

static void report_taints(struct node *n, const struct json *node, const struct json *before,
                          const struct json *now)
{
    CLEANUP_BUF struct buf arguments;
    struct taint_text t;
    buf_init(&arguments, LIMIT_BODY_BYTES);
    for (const struct json *e = json_first(now); e; e = e->next) {
        if (!taint_parse(json_str(e), &t) || is_listed(before, &t, true))
            continue;
        const struct json *present = find_taint(node, &t);
        if (!present || !str_eq(json_path_str(present, "value"), t.value))
            buf_printf(&arguments, " %s", json_cstr(e));
    }
    for (const struct json *e = json_first(before); e; e = e->next)
        if (taint_parse(json_str(e), &t) && !is_listed(now, &t, false) && find_taint(node, &t))
            buf_printf(&arguments, " %s-", json_cstr(e));
    if (buf_len(&arguments))
        events_node(n, "Warning", "TaintsNotApplied",
                    "node.taints has changed, but a registered node may not change its taints. "
                    "Run: kubectl taint --overwrite node %s%s",
                    n->o.node_name, buf_cstr(&arguments));
}

void configured_reconcile(struct node *n, struct arena *a, struct str stored, struct json *patch)
{
    const struct json *now = json_get(n->o.settings, "node");
    struct json *node, *before = NULL;
    if (json_parse(a, stored, NULL, &node, NULL) < 0)
        return;
    const struct json *annotation = json_get(json_path(node, "metadata.annotations"), ANNOTATION);
    if (!now && !annotation)
        return;
    if (json_parse(a, json_str(annotation), NULL, &before, NULL) < 0)
        before = NULL;
    annotate(a, patch, now);
    change_labels(a, patch, json_get(before, "labels"), json_get(now, "labels"));
    report_taints(n, node, json_get(before, "taints"), json_get(now, "taints"));
}
