/* IDs, metadata and labels of CRI sandboxes and containers, and lookup by ID. */
#include "lib/base/str_buffer.h"
#include "node/kubelet/containers/container.h"
#include "node/kubelet/context.h"
#include "node/kubelet/cri/cri_int.h"
#include "node/kubelet/pod.h"

static enum cri_stage stage_of(const struct cri_object *o)
{
    return o->run ? o->run->stage : o->sandbox->stage;
}

bool cri_exists(const struct cri_object *o)
{
    return stage_of(o) != CRI_NONE && stage_of(o) != CRI_DELETED;
}

bool cri_running(const struct cri_object *o)
{
    return stage_of(o) == CRI_STARTED;
}

unsigned cri_state_of(const struct cri_object *o)
{
    return o->run ? stage_of(o) - CRI_CREATED : !cri_running(o);
}

/* The attempt comes first, since clients cut ids short. */
const char *cri_id(const struct cri_object *o, char text[CRI_ID_TEXT])
{
    if (o->run || !o->sandbox->attempt)
        return o->run ? o->run->id : o->pod->uid;
    STR_MUST_FORMAT(text, CRI_ID_TEXT, "%u-%s", o->sandbox->attempt, o->pod->uid);
    return text;
}

struct cri_object cri_run_at(struct pod *p, size_t i)
{
    struct container *of = p->containers[i / 2];
    return (struct cri_object){p, p->cri_sandboxes, of, i % 2 ? &of->now : &of->last};
}

/* With uid, attempt, labels and annotations. */
static struct json *metadata_of(struct arena *a, const struct cri_object *o)
{
    const struct pod *p = o->pod;
    struct json *tree = p->source == POD_SOURCE_CRI || !o->run ? pod_tree(p, a) : NULL;
    if (p->source == POD_SOURCE_CRI)
        return json_get(o->run ? container_spec(json_get(tree, "spec"), o->of) : tree, "cri");
    struct json *meta = tree ? json_get(tree, "metadata") : json_new(a, JSON_OBJECT);
    struct json *labels = json_object_at(a, meta, "labels");
    json_set_cstr(a, meta, "uid", p->uid);
    json_set_i64(a, meta, "attempt", o->run ? o->run->attempt : o->sandbox->attempt);
    json_set_cstr(a, labels, "io.kubernetes.pod.name", p->name);
    json_set_cstr(a, labels, "io.kubernetes.pod.namespace", p->namespace);
    json_set_cstr(a, labels, "io.kubernetes.pod.uid", p->uid);
    if (o->run) {
        json_set_cstr(a, labels, "io.kubernetes.container.name", o->of->name);
        json_set_cstr(a, json_object_at(a, meta, "annotations"),
                      "io.kubernetes.container.restartCount",
                      arena_printf(a, "%u", o->run->attempt));
    }
    return meta;
}

void cri_put_identity(struct buf *out, const struct cri_object *o, uint32_t metadata,
                      uint32_t labels)
{
    struct arena a CLEANUP_ARENA = {0};
    char id[CRI_ID_TEXT];
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    const struct json *meta = metadata_of(&a, o);
    proto_put_text(out, 1, cri_id(o, id));
    size_t from = buf_len(out);
    proto_put_text(out, 1, o->run ? o->of->name : o->pod->name);
    protowire_put_i64(out, o->run ? 2 : 4, json_path_i64(meta, "attempt", 0));
    if (!o->run) {
        proto_put_text(out, 2, json_path_cstr(meta, "uid"));
        proto_put_text(out, 3, o->pod->namespace);
    }
    proto_wrap(out, metadata, from);
    proto_put_map(out, labels, json_get(meta, "labels"));
    proto_put_map(out, labels + 1, json_get(meta, "annotations"));
    out->failed |= a.failed;
}

/* ---- finding ---- */

static bool passes(const struct cri_filter *f, const struct cri_object *o)
{
    struct arena a CLEANUP_ARENA = {0};
    const struct cri_object sandbox = {.pod = o->pod, .sandbox = o->sandbox};
    char id[CRI_ID_TEXT];
    if (!cri_exists(o) || !str_starts(str_of(cri_id(&sandbox, id)), f->pod) ||
        (o->run && !str_starts(str_of(o->run->id), f->container)))
        return false;
    if (proto_has(f->message, f->state) &&
        proto_u64(proto_bytes(f->message, f->state), 1) != cri_state_of(o))
        return false;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    const struct json *labels =
        proto_has(f->message, f->labels) ? json_get(metadata_of(&a, o), "labels") : NULL;
    for (struct str rest = f->message, pair; proto_next(&rest, f->labels, &pair);) {
        const struct json *label = json_get_str(labels, proto_bytes(pair, 1));
        if (!label || !str_eq(json_str(label), proto_bytes(pair, 2)))
            return false;
    }
    return true;
}

void cri_each_pod(struct cri_call *c, const struct cri_filter *f, cri_each_fn *fn)
{
    struct map_iter it;
    void *value;
    for (map_iter_init(&c->node->pods, &it); map_iter_next(&c->node->pods, &it, NULL, &value);) {
        struct pod *p = value;
        for (size_t i = 0; i < 2; i++) {
            const struct cri_object o = {.pod = p, .sandbox = &p->cri_sandboxes[i]};
            if (passes(f, &o))
                fn(c, &o);
        }
    }
}

void cri_each_container(struct cri_call *c, const struct cri_filter *f, cri_each_fn *fn)
{
    struct map_iter it;
    void *value;
    for (map_iter_init(&c->node->pods, &it); map_iter_next(&c->node->pods, &it, NULL, &value);) {
        struct pod *p = value;
        for (size_t i = 0; i < 2 * p->container_count; i++) {
            const struct cri_object o = cri_run_at(p, i);
            if (passes(f, &o))
                fn(c, &o);
        }
    }
}

struct found {
    unsigned count;
    struct cri_object object;
};

static void count_found(struct cri_call *c, const struct cri_object *o)
{
    struct found *f = c->state;
    f->count++;
    f->object = *o;
}

bool cri_find(struct cri_call *c, unsigned what, struct cri_object *ret_object)
{
    struct str id = proto_bytes(c->request, 1);
    struct found f = {0};
    c->state = &f;
    if (id.n && (what & CRI_CONTAINER))
        cri_each_container(c, &(struct cri_filter){.container = id}, count_found);
    else if (id.n)
        cri_each_pod(c, &(struct cri_filter){.pod = id}, count_found);
    c->state = NULL;
    if (f.count == 1)
        *ret_object = f.object;
    else if (f.count)
        cri_fail(c, GRPC_INVALID_ARGUMENT, "%u ids begin with \"" STR_FMT "\"", f.count,
                 STR_ARG(id));
    else if (what & CRI_OR_DONE)
        cri_respond(c);
    else
        cri_fail(c, GRPC_NOT_FOUND, "%s \"" STR_FMT "\" not found",
                 what & CRI_CONTAINER ? "container" : "sandbox", STR_ARG(id));
    return f.count == 1;
}
