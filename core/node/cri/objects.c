/* Sandboxes and containers: finding, listing and describing them, with the kubelet's labels. */
#include "node/cri/cri_int.h"

enum { STATE_CREATED, STATE_RUNNING, STATE_EXITED };
enum { MODE_POD, MODE_CONTAINER, MODE_NODE }; /* of a namespace */

static unsigned state_of(const struct pod *p, const struct cri_container *k)
{
    if (!k)
        return !p->sandbox; /* 0 is ready */
    return k->run->exited || k->run == &k->of->last ? STATE_EXITED
           : k->run->started_ns                     ? STATE_RUNNING
                                                    : STATE_CREATED;
}

bool cri_running(const struct cri_container *k)
{
    return state_of(k->of->pod, k) == STATE_RUNNING;
}

static int64_t created_ns(const struct cri_container *k)
{
    return k->run->started_ns ? k->run->started_ns : k->of->pod->seen_ns;
}

/* With labels and annotations. */
static struct json *metadata_of(struct arena *a, const struct pod *p, const struct cri_container *k)
{
    struct json *meta =
        k || !p->object ? json_new(a, JSON_OBJECT) : json_get(pod_tree(p, a), "metadata");
    struct json *labels = json_object_at(a, meta, "labels");
    json_set_cstr(a, labels, "io.kubernetes.pod.name", p->name);
    json_set_cstr(a, labels, "io.kubernetes.pod.namespace", p->namespace);
    json_set_cstr(a, labels, "io.kubernetes.pod.uid", p->uid);
    if (k) {
        json_set_cstr(a, labels, "io.kubernetes.container.name", k->of->name);
        json_set_cstr(a, json_object_at(a, meta, "annotations"),
                      "io.kubernetes.container.restartCount",
                      arena_printf(a, "%u", k->run->attempt));
    }
    return meta;
}

void cri_put_identity(struct buf *out, const struct pod *p, const struct cri_container *k,
                      uint32_t metadata, uint32_t labels)
{
    struct arena a CLEANUP_ARENA = {0};
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    const struct json *meta = metadata_of(&a, p, k);
    proto_put_text(out, 1, k ? k->run->id : p->uid);
    size_t from = buf_len(out);
    proto_put_text(out, 1, k ? k->of->name : p->name);
    if (k) {
        protowire_put_u64(out, 2, k->run->attempt);
    } else {
        proto_put_text(out, 2, p->uid);
        proto_put_text(out, 3, p->namespace);
    }
    proto_wrap(out, metadata, from);
    proto_put_map(out, labels, json_get(meta, "labels"));
    proto_put_map(out, labels + 1, json_get(meta, "annotations"));
    out->failed |= a.failed;
}

/* ---- finding ---- */

static bool passes(const struct cri_filter *f, const struct pod *p, const struct cri_container *k)
{
    struct arena a CLEANUP_ARENA = {0};
    if (!str_starts(str_of(p->uid), f->pod) || (k && !str_starts(str_of(k->run->id), f->container)))
        return false;
    if (proto_has(f->message, f->state) &&
        proto_u64(proto_bytes(f->message, f->state), 1) != state_of(p, k))
        return false;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    const struct json *labels =
        proto_has(f->message, f->labels) ? json_get(metadata_of(&a, p, k), "labels") : NULL;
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
        if ((p->sandbox || p->sandbox_once) && !p->discarded && passes(f, p, NULL))
            fn(c, p, NULL);
    }
}

void cri_each_container(struct cri_call *c, const struct cri_filter *f, cri_each_fn *fn)
{
    struct map_iter it;
    void *value;
    for (map_iter_init(&c->node->pods, &it); map_iter_next(&c->node->pods, &it, NULL, &value);) {
        struct pod *p = value;
        for (size_t i = 0; !p->discarded && i < 2 * p->container_count; i++) {
            struct container *of = p->containers[i / 2];
            const struct cri_container k = {of, i % 2 ? &of->last : &of->now};
            if (k.run->id[0] && passes(f, p, &k))
                fn(c, p, &k);
        }
    }
}

struct found {
    unsigned count;
    struct pod *pod;
    struct cri_container container;
};

static void count_found(struct cri_call *c, struct pod *p, const struct cri_container *k)
{
    struct found *f = c->state;
    f->count++;
    f->pod = p;
    if (k)
        f->container = *k;
}

static bool find(struct cri_call *c, bool container, struct found *f)
{
    struct str id = proto_bytes(c->request, 1);
    c->state = f;
    if (id.n && container)
        cri_each_container(c, &(struct cri_filter){.container = id}, count_found);
    else if (id.n)
        cri_each_pod(c, &(struct cri_filter){.pod = id}, count_found);
    c->state = NULL;
    if (f->count > 1)
        cri_fail(c, GRPC_INVALID_ARGUMENT, "%u ids begin with \"" STR_FMT "\"", f->count,
                 STR_ARG(id));
    else if (!f->count)
        cri_fail(c, GRPC_NOT_FOUND, "%s \"" STR_FMT "\" not found",
                 container ? "container" : "sandbox", STR_ARG(id));
    return f->count == 1;
}

struct pod *cri_find_pod(struct cri_call *c)
{
    struct found f = {0};
    return find(c, false, &f) ? f.pod : NULL;
}

bool cri_find_container(struct cri_call *c, struct cri_container *ret_container)
{
    struct found f = {0};
    if (!find(c, true, &f))
        return false;
    *ret_container = f.container;
    return true;
}

/* ---- sandboxes ---- */

static void put_pod(struct cri_call *c, struct pod *p, const struct cri_container *none)
{
    size_t from = buf_len(&c->out);
    cri_put_identity(&c->out, p, none, 2, 5);
    protowire_put_u64(&c->out, 3, state_of(p, none));
    protowire_put_i64(&c->out, 4, p->seen_ns);
    proto_wrap(&c->out, 1, from);
}

void cri_list_pods(struct cri_call *c)
{
    struct str f = proto_bytes(c->request, 1);
    cri_each_pod(
        c, &(struct cri_filter){.pod = proto_bytes(f, 1), .message = f, .state = 2, .labels = 3},
        put_pod);
    cri_answer(c);
}

static void put_network(struct buf *out, const struct pod *p)
{
    char text[NET_ADDR_TEXT];
    size_t from = buf_len(out);
    for (size_t i = 0; i < p->addr_count; i++) {
        size_t one = buf_len(out);
        proto_put_text(out, 1, net_addr_format(&p->addrs[i], false, text));
        if (i > 0)
            proto_wrap(out, 2, one);
    }
    proto_wrap(out, 5, from);
}

static void put_namespaces(struct buf *out, const struct json *spec)
{
    size_t from = buf_len(out);
    unsigned processes =
        json_path_bool(spec, "shareProcessNamespace", false) ? MODE_POD : MODE_CONTAINER;
    protowire_put_u64(out, 1, json_path_bool(spec, "hostNetwork", false) ? MODE_NODE : MODE_POD);
    protowire_put_u64(out, 2, json_path_bool(spec, "hostPID", false) ? MODE_NODE : processes);
    protowire_put_u64(out, 3, json_path_bool(spec, "hostIPC", false) ? MODE_NODE : MODE_POD);
    proto_wrap(out, 2, from); /* options */
    proto_wrap(out, 1, from); /* namespaces */
    proto_wrap(out, 6, from); /* linux */
}

void cri_pod_status(struct cri_call *c)
{
    const struct pod *p = cri_find_pod(c);
    if (!p)
        return;
    size_t from = buf_len(&c->out);
    cri_put_identity(&c->out, p, NULL, 2, 7);
    protowire_put_u64(&c->out, 3, state_of(p, NULL));
    protowire_put_i64(&c->out, 4, p->seen_ns);
    put_network(&c->out, p);
    put_namespaces(&c->out, json_get(pod_tree(p, &c->memory), "spec"));
    proto_wrap(&c->out, 1, from);
    cri_answer(c);
}

/* ---- containers ---- */

static void put_image_spec(struct buf *out, uint32_t number, const char *image)
{
    size_t from = buf_len(out);
    proto_put_text(out, 1, image);
    proto_wrap(out, number, from);
}

static void put_container(struct cri_call *c, struct pod *p, const struct cri_container *k)
{
    size_t from = buf_len(&c->out);
    cri_put_identity(&c->out, p, k, 3, 8);
    proto_put_text(&c->out, 2, p->uid);
    put_image_spec(&c->out, 4, k->of->image_id);
    proto_put_text(&c->out, 5, k->of->image_id);
    protowire_put_u64(&c->out, 6, state_of(p, k));
    protowire_put_i64(&c->out, 7, created_ns(k));
    proto_put_text(&c->out, 10, k->of->image_id);
    proto_wrap(&c->out, 1, from);
}

void cri_list_containers(struct cri_call *c)
{
    struct str f = proto_bytes(c->request, 1);
    cri_each_container(
        c, &(struct cri_filter){proto_bytes(f, 3), proto_bytes(f, 1), f, .state = 2, .labels = 4},
        put_container);
    cri_answer(c);
}

void cri_container_status(struct cri_call *c)
{
    struct cri_container k;
    if (!cri_find_container(c, &k))
        return;
    struct buf *out = &c->out;
    const struct json *spec =
        container_spec(json_get(pod_tree(k.of->pod, &c->memory), "spec"), k.of);
    const char *log = container_log_path(&c->memory, k.of, k.run->attempt);
    size_t from = buf_len(out);
    cri_put_identity(out, k.of->pod, &k, 2, 12);
    protowire_put_u64(out, 3, state_of(k.of->pod, &k));
    protowire_put_i64(out, 4, created_ns(&k));
    protowire_put_i64(out, 5, k.run->started_ns);
    protowire_put_i64(out, 6, k.run->finished_ns);
    protowire_put_i64(out, 7, k.run->exit_code);
    put_image_spec(out, 8, k.of->image_name ? k.of->image_name : json_path_cstr(spec, "image"));
    proto_put_text(out, 9, k.of->repo_digest ? k.of->repo_digest : k.of->image_id);
    proto_put_text(out, 10, k.run->reason);
    if (log)
        proto_put_text(out, 15,
                       arena_printf(&c->memory, "%s/logs/pods/%s", c->node->o.data_dir, log));
    proto_put_text(out, 17, k.of->image_id);
    proto_wrap(out, 1, from);
    cri_answer(c);
}
