/*
 * From a pod to its class. See class.h.
 *
 * The key is what matters of the pod as text; the class is compiled from that text, so that nothing
 * can matter that is not in the key.
 */
#include "controlplane/scheduler/class.h"

#include "lib/base/assert.h"
#include "lib/base/limits.h"
#include "lib/codec/json_format.h"
#include "lib/codec/json_index.h"
#include "controlplane/scheduler/counts/topology_counts.h"

enum { HARD_WEIGHT = 1 }; /* of affinity that pods there require of a new one: hardPodAffinityWeight */

/* ---- the key ---- */

static void member(struct buf *b, const char *key, const struct json *value, bool *first)
{
    if (json_absent(value))
        return;
    buf_puts(b, *first ? "\"" : ",\"");
    buf_puts(b, key);
    buf_puts(b, "\":");
    json_write(b, value);
    *first = false;
}

static void members(struct buf *b, const struct json *from, const char *const *keys, bool *first)
{
    for (; *keys; keys++)
        member(b, *keys, json_get(from, *keys), first);
}

/* Volumes that every node has are left out: their names are drawn for each pod. */
static bool about_nodes(const struct json *volume)
{
    static const char *const everywhere[] = {"projected", "configMap",   "secret", "emptyDir",
                                             "hostPath",  "downwardAPI", "image",  NULL};
    for (const char *const *k = everywhere; *k; k++)
        if (json_get(volume, *k))
            return false;
    return true;
}

static void write_containers(struct buf *b, const char *key, const struct json *list, bool *first)
{
    static const char *const keys[] = {"image", "ports", "resources", "restartPolicy", "restartPolicyRules", NULL};
    if (json_count(list) == 0)
        return;
    json_format(b, "%s\"%s\":[", *first ? "" : ",", key);
    for (struct json *c = json_first(list); c; c = c->next) {
        bool none = true;
        buf_puts(b, c == json_first(list) ? "{" : ",{");
        members(b, c, keys, &none);
        buf_putc(b, '}');
    }
    buf_putc(b, ']');
    *first = false;
}

/* Begins the array `key` before its first element. */
static void element(struct buf *b, const char *key, const struct json *value, bool *none, bool *first)
{
    if (*none)
        json_format(b, "%s\"%s\":[", *first ? "" : ",", key);
    else
        buf_putc(b, ',');
    json_write(b, value);
    *none = *first = false;
}

static void write_volumes(struct buf *b, const struct json *list, bool *first)
{
    bool no_volume = true, no_image = true;
    for (struct json *v = json_first(list); v; v = v->next)
        if (about_nodes(v))
            element(b, "volumes", v, &no_volume, first);
    if (!no_volume)
        buf_putc(b, ']');
    for (struct json *v = json_first(list); v; v = v->next) {
        const struct json *image = json_get(json_get(v, "image"), "reference");
        if (image)
            element(b, "volumeImages", image, &no_image, first);
    }
    if (!no_image)
        buf_putc(b, ']');
}

static void write_key(struct buf *b, const struct json *pod)
{
    static const char *const meta_keys[] = {"namespace", "labels", NULL};
    static const char *const owner_keys[] = {"apiVersion", "kind", "name", NULL};
    static const char *const spec_keys[] = {
        "priority",  "preemptionPolicy", "hostNetwork", "nodeSelector",   "affinity",
        "overhead",  "resources",        "tolerations", "resourceClaims", "topologySpreadConstraints",
        "schedulerName", NULL};
    const struct json *meta = json_get(pod, "metadata"), *spec = json_get(pod, "spec");
    bool first = true;

    buf_puts(b, "{\"metadata\":{");
    members(b, meta, meta_keys, &first);
    for (struct json *o = json_first(json_get(meta, "ownerReferences")); o; o = o->next) {
        if (!json_bool(json_get(o, "controller"), false))
            continue;
        buf_puts(b, first ? "\"ownerReferences\":[{" : ",\"ownerReferences\":[{");
        first = true;
        members(b, o, owner_keys, &first);
        buf_puts(b, "}]");
        break;
    }
    buf_puts(b, "},\"spec\":{");
    first = true;
    members(b, spec, spec_keys, &first);
    write_containers(b, "containers", json_get(spec, "containers"), &first);
    write_containers(b, "initContainers", json_get(spec, "initContainers"), &first);
    write_volumes(b, json_get(spec, "volumes"), &first);
    const struct json *claims = json_path(pod, "status.resourceClaimStatuses");
    if (claims) {
        buf_puts(b, "},\"status\":{\"resourceClaimStatuses\":");
        json_write(b, claims);
    }
    buf_puts(b, "}}");
}

/* ---- selectors ---- */

static void require(struct arena *a, struct json *selector, struct str key, const char *operator,
                    struct str value)
{
    struct json *r = json_new(a, JSON_OBJECT), *values = json_new(a, JSON_ARRAY);
    json_set_str(a, r, "key", key);
    json_set_cstr(a, r, "operator", operator);
    json_append(a, values, json_new_str(a, value));
    json_set(a, r, "values", values);
    json_append(a, json_array_at(a, selector, "matchExpressions"), r);
}

/* The API server adds the pod's own value of each key to the selector, where it stays when the label changes.
 * That of 0.1.0 did not. Source: KEP-3243, KEP-3633. */
static void add_keys(struct sched_class *c, struct json_index *labels, struct json *selector, const struct json *keys,
                     const char *operator)
{
    struct map required = {0};
    for (struct json *r = json_first(json_get(selector, "matchExpressions")); r; r = r->next)
        if (cstr_eq(json_path_cstr(r, "operator"), operator) && json_count(json_get(r, "values")) == 1)
            c->arena.failed |= map_set(&required, json_path_str(r, "key"), r, NULL) < 0;
    for (struct json *k = json_first(keys); k; k = k->next) {
        const struct json *value = json_index_get(labels, json_str(k));
        if (!value || map_has(&required, json_str(k)))
            continue;
        require(&c->arena, selector, json_str(k), operator, json_str(value));
        c->arena.failed |= map_set(&required, json_str(k), k, NULL) < 0;
    }
    map_done(&required, NULL);
}

/* A selector that cannot be read selects nothing: it was validated when it was written. */
static void compile_selector(struct sched_class *c, struct json_index *labels, const struct json *of, struct selector *ret)
{
    struct err err = {0};
    const struct json *keys = json_get(of, "matchLabelKeys"), *not_keys = json_get(of, "mismatchLabelKeys");
    const struct json *written = json_get(of, "labelSelector");
    if (written && (json_count(keys) || json_count(not_keys))) {
        struct json *s = json_clone(&c->arena, written);
        add_keys(c, labels, s, keys, "In");
        add_keys(c, labels, s, not_keys, "NotIn");
        written = s;
    }
    if (selector_from_object(&c->arena, written, ret, &err) < 0)
        *ret = (struct selector){.nothing = true};
}

/* ---- terms ---- */

static int compile_term(struct sched_state *s, struct sched_class *c, struct json_index *labels,
                        const struct json *term, int64_t weight, struct sched_terms *to)
{
    struct sched_term *t = &to->at[to->count];
    struct err err = {0};
    const struct json *names = json_get(term, "namespaces"), *which = json_get(term, "namespaceSelector");

    *t = (struct sched_term){.weight = weight, .namespaces = json_count(names) ? names : NULL};
    compile_selector(c, labels, term, &t->selector);
    t->selects_namespaces = !json_absent(which);
    if (t->selects_namespaces && selector_from_object(&c->arena, which, &t->namespace_selector, &err) < 0)
        t->namespace_selector = (struct selector){.nothing = true};
    int rc = sched_topology_ref(s, json_path_str(term, "topologyKey"), &t->topology);
    if (rc == 0)
        to->count++; /* what is counted holds a reference */
    return rc;
}

static int room(struct sched_class *c, struct sched_terms *t, uint32_t count)
{
    t->at = count ? arena_alloc(&c->arena, count * sizeof *t->at) : NULL;
    return count && !t->at ? -E_NOMEM : 0;
}

static int compile_terms(struct sched_state *s, struct sched_class *c, struct json_index *labels)
{
    static const char required[] = "requiredDuringSchedulingIgnoredDuringExecution";
    static const char preferred[] = "preferredDuringSchedulingIgnoredDuringExecution";
    const struct json *with = json_path(c->tree, "spec.affinity.podAffinity");
    const struct json *apart = json_path(c->tree, "spec.affinity.podAntiAffinity");
    const struct {
        const struct json *list;
        struct sched_terms *to;
        int sign; /* 0: required */
    } lists[] = {{json_get(with, required), &c->affinity, 0},
                 {json_get(apart, required), &c->anti_affinity, 0},
                 {json_get(with, preferred), &c->preferred, 1},
                 {json_get(apart, preferred), &c->preferred, -1}};
    int rc = room(c, &c->affinity, json_count(lists[0].list));
    if (rc == 0)
        rc = room(c, &c->anti_affinity, json_count(lists[1].list));
    if (rc == 0)
        rc = room(c, &c->preferred, json_count(lists[2].list) + json_count(lists[3].list));
    for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++)
        for (struct json *t = json_first(lists[i].list); rc == 0 && t; t = t->next)
            rc = compile_term(s, c, labels, lists[i].sign ? json_get(t, "podAffinityTerm") : t,
                              lists[i].sign * json_path_i64(t, "weight", 0), lists[i].to);
    return rc;
}

int sched_spread_read(struct sched_state *s, const struct json *t, struct sched_spread *p)
{
    p->max_skew = json_path_i64(t, "maxSkew", 1);
    p->min_domains = json_path_i64(t, "minDomains", 1);
    p->hard = cstr_eq(json_path_cstr(t, "whenUnsatisfiable"), "DoNotSchedule");
    p->any_affinity = cstr_eq(json_path_cstr(t, "nodeAffinityPolicy"), "Ignore");
    p->honours_taints = cstr_eq(json_path_cstr(t, "nodeTaintsPolicy"), "Honor");
    return sched_topology_ref(s, json_path_str(t, "topologyKey"), &p->topology);
}

static int compile_spread(struct sched_state *s, struct sched_class *c, struct json_index *labels)
{
    const struct json *list = json_path(c->tree, "spec.topologySpreadConstraints");
    if (json_count(list) == 0)
        return 0;
    c->spread = arena_zalloc(&c->arena, json_count(list) * sizeof *c->spread);
    if (!c->spread)
        return -E_NOMEM;
    for (struct json *t = json_first(list); t; t = t->next) {
        struct sched_spread *p = &c->spread[c->spread_count];
        compile_selector(c, labels, t, &p->selector);
        p->selector.nothing |= !p->selector.term_count; /* an empty selector counts no pods */
        int rc = sched_spread_read(s, t, p);
        if (rc < 0)
            return rc;
        c->spread_count++;
    }
    return 0;
}

/* ---- being found and counted ---- */

void sched_classes_of_claim(const struct sched_state *s, const char *ns, struct str claim, selector_index_fn *fn, void *ctx)
{
    char name[LABELS_VALUE];
    selector_index_each(&s->class_index, labels_value(name, ns, STR(""), claim), fn, ctx);
}

static int shelve(struct sched_state *s, struct sched_class *c)
{
    char name[LABELS_VALUE];
    const char *ns = c->namespace->name;
    int rc = selector_index_add(&s->class_index, "", c, &c->places);
    if (rc == 0)
        rc = selector_index_add(&s->class_index, ns, c, &c->places);
    for (const struct json *l = json_first(c->labels); rc == 0 && l; l = l->next)
        rc = selector_index_add(&s->class_index, labels_value(name, "", l->key, json_str(l)), c, &c->places);
    for (const struct json *v = json_first(json_path(c->tree, "spec.volumes")); rc == 0 && v; v = v->next) {
        struct str claim = json_path_str(v, "persistentVolumeClaim.claimName");
        rc = selector_index_add(&s->class_index, labels_value(name, ns, STR(""), claim), c, &c->places);
    }
    return rc < 0 ? rc : sched_topology_counts_add_class(s, c);
}

static bool ask_terms(struct sched_state *s, struct sched_class *c, const struct sched_terms *terms)
{
    const bool near = terms == &c->affinity, joint = near && terms->count > 1;
    struct sched_query all = {.terms =
                                  joint ? sched_term_set_get(s, c, terms->at, terms->count) : NULL};
    bool ok = all.terms || !joint;
    for (size_t i = 0; i < terms->count && ok; i++) {
        struct sched_term *t = &terms->at[i];
        struct sched_query one = {sched_term_set_get(s, c, t, 1), t->topology,
                                  .repels = terms == &c->anti_affinity,
                                  .weight = near ? HARD_WEIGHT : t->weight};
        t->topology_counts = one.terms ? sched_topology_counts_get(s, c, t, &one) : NULL;
        sched_term_set_unref(s, one.terms);
        all.topology = t->topology;
        if (t->topology_counts && joint)
            t->topology_counts = sched_topology_counts_get(s, c, &t->topology_counts, &all);
        ok = t->topology_counts;
    }
    sched_term_set_unref(s, all.terms);
    return ok;
}

/* ---- life ---- */

static struct sched_namespace *namespace_of(struct sched_state *s, struct str name)
{
    struct sched_namespace *n = map_get(&s->namespaces, name);
    if (n)
        return n;
    n = mem_zalloc(sizeof *n);
    if (!n)
        return NULL;
    list_init(&n->classes);
    arena_init(&n->arena, LIMIT_OBJECT_BYTES);
    n->name = mem_strndup(name.p, name.n);
    if (!n->name || map_set(&s->namespaces, name, n, NULL) < 0) {
        mem_free(n->name);
        mem_free(n);
        return NULL;
    }
    return n;
}

void sched_namespace_settle(struct sched_state *s, struct sched_namespace *n)
{
    if (n->known || !list_empty(&n->classes))
        return;
    map_remove(&s->namespaces, str_of(n->name));
    arena_done(&n->arena);
    mem_free(n->name);
    mem_free(n);
}

void sched_state_namespace(struct sched_state *s, const struct json *namespace, bool deleted)
{
    struct sched_namespace *n = namespace_of(s, json_path_str(namespace, "metadata.name"));
    if (!n)
        return;
    const struct json *labels = deleted ? NULL : json_path(namespace, "metadata.labels");
    bool same = labels && n->labels && json_equal(labels, n->labels);
    struct sched_class *c;
    if (same)
        return;
    s->generation++;
    s->regrouped += !list_empty(&n->classes);
    arena_clear(&n->arena);
    n->labels = labels ? json_clone(&n->arena, labels) : NULL;
    n->known = !deleted;
    LIST_EACH(c, &n->classes, link)
        (void)!sched_topology_counts_add_class(s, c); /* a census that misses it knows so */
    sched_namespace_settle(s, n);
}

static void release_terms(struct sched_state *s, const struct sched_terms *t)
{
    for (size_t i = 0; i < t->count; i++)
        sched_topology_unref(s, t->at[i].topology);
}

static void class_free(struct sched_state *s, struct sched_class *c)
{
    struct sched_namespace *n = c->namespace;
    ASSERT(list_empty(&c->shares));
    sched_topology_counts_remove_class(s, c);
    selector_index_remove(&s->class_index, &c->places);
    release_terms(s, &c->affinity);
    release_terms(s, &c->anti_affinity);
    release_terms(s, &c->preferred);
    for (size_t i = 0; i < c->spread_count; i++)
        sched_topology_unref(s, c->spread[i].topology);
    list_remove(&c->link);
    if (c->label_index)
        json_index_done(c->label_index);
    if (c->tolerations)
        tolerations_done(c->tolerations);
    arena_done(&c->arena);
    mem_free(c);
    if (n)
        sched_namespace_settle(s, n);
}

static int compile(struct sched_state *s, struct sched_class *c, struct str key)
{
    struct json *tree = NULL;
    c->key = arena_str(&c->arena, key);
    int rc = json_parse(&c->arena, key, NULL, &tree, NULL);
    if (rc < 0)
        return rc;
    c->tree = tree;
    c->labels = json_path(tree, "metadata.labels");
    struct pod_requests requests;
    resources_of_pod(&c->arena, tree, &requests);
    c->requests = requests.resources;
    c->scored_cpu_milli = requests.scored_cpu_milli;
    c->scored_memory_bytes = requests.scored_memory_bytes;
    host_ports_read(&c->arena, json_get(tree, "spec"), &c->ports);
    c->priority = json_path_i64(tree, "spec.priority", 0);
    c->preempts = !cstr_eq(json_path_cstr(tree, "spec.preemptionPolicy"), "Never");
    c->namespace = namespace_of(s, json_path_str(tree, "metadata.namespace"));
    if (!c->namespace)
        return -E_NOMEM;
    list_push_back(&c->namespace->classes, &c->link);
    c->label_index = arena_zalloc(&c->arena, sizeof *c->label_index);
    c->tolerations = arena_zalloc(&c->arena, sizeof *c->tolerations);
    if (!c->label_index || !c->tolerations)
        return -E_NOMEM;
    *c->label_index = json_index_of(c->labels);
    c->tolerations->list = json_path(tree, "spec.tolerations");
    rc = compile_terms(s, c, c->label_index);
    if (rc == 0)
        rc = compile_spread(s, c, c->label_index);
    if (rc == 0)
        rc = c->arena.failed ? -E_NOMEM : shelve(s, c);
    if (rc < 0)
        return rc;
    return ask_terms(s, c, &c->affinity) && ask_terms(s, c, &c->anti_affinity) && ask_terms(s, c, &c->preferred) ? 0 : -E_NOMEM;
}

struct sched_class *sched_class_get(struct sched_state *s, const struct json *pod)
{
    struct buf key CLEANUP_BUF;
    buf_init(&key, LIMIT_OBJECT_BYTES * 2);
    write_key(&key, pod);
    if (key.failed)
        return NULL;
    struct sched_class *c = map_get(&s->classes, buf_str(&key));
    if (c)
        return sched_class_ref(c);
    c = mem_zalloc(sizeof *c);
    if (!c)
        return NULL;
    c->refs = 1;
    c->id = ++s->last_id;
    arena_init(&c->arena, LIMIT_REQUEST_ARENA);
    list_init(&c->link);
    list_init(&c->selected_by);
    list_init(&c->asks);
    list_init(&c->shares);
    if (compile(s, c, buf_str(&key)) < 0 || map_set(&s->classes, c->key, c, NULL) < 0) {
        class_free(s, c);
        return NULL;
    }
    return c;
}

struct sched_class *sched_class_ref(struct sched_class *c)
{
    c->refs++;
    return c;
}

void sched_class_unref(struct sched_state *s, struct sched_class *c)
{
    if (!c || --c->refs)
        return;
    map_remove(&s->classes, c->key);
    class_free(s, c);
}

/* ---- matching ---- */

static bool names(const struct json *list, const char *name)
{
    for (struct json *n = json_first(list); n; n = n->next)
        if (str_is(json_str(n), name))
            return true;
    return false;
}

static bool get_label(const void *class, struct str key, struct str *ret_value)
{
    const struct json *value =
        json_index_get(((const struct sched_class *)class)->label_index, key);
    *ret_value = json_str(value);
    return value;
}

bool sched_class_matches(const struct sched_class *c, const struct selector *selector)
{
    return selector_matches_by(selector, get_label, c);
}

bool sched_term_matches(const struct sched_term *t, const struct sched_namespace *own,
                        const struct sched_class *other)
{
    const struct sched_namespace *there = other->namespace;
    bool here = !t->namespaces && !t->selects_namespaces ? there == own
                : names(t->namespaces, there->name) ||
                      (t->selects_namespaces && selector_matches(&t->namespace_selector, there->labels));
    return here && sched_class_matches(other, &t->selector);
}
