/* CRI stats of containers and sandboxes, queried from the runtime one at a time. */
#include "node/kubelet/containers/container.h"
#include "node/kubelet/context.h"
#include "node/kubelet/cri/cri_int.h"
#include "node/kubelet/pod.h"

struct subject {
    struct subject *next;
    const char *id;
    struct str attributes;
    bool is_pod;
};

struct round {
    struct subject *first, **end;
    bool within_pod;             /* a PodSandboxStats is being written: containers go into it */
    size_t pod_from, linux_from; /* where it, and its member `linux`, begin */
};

static void add(struct cri_call *c, const struct cri_object *o)
{
    struct pod *p = o->pod;
    struct round *r = c->state;
    struct buf attributes CLEANUP_BUF = {0};
    struct subject *s = cri_running(o) ? arena_alloc(&c->memory, sizeof *s) : NULL;
    if (!s)
        return;
    buf_init(&attributes, GRPC_MESSAGE_MAX);
    cri_put_identity(&attributes, o, 2, 3);
    *s = (struct subject){.id = arena_strdup(&c->memory, o->run ? o->run->id : p->uid),
                          .attributes = arena_str(&c->memory, buf_str(&attributes)),
                          .is_pod = !o->run};
    c->memory.failed |= attributes.failed;
    *r->end = s;
    r->end = &s->next;
    for (size_t i = 0; !o->run && i < p->container_count; i++)
        add(c, &(struct cri_object){p, o->sandbox, p->containers[i], &p->containers[i]->now});
}

/* A message with the time in field 1, `first` in field `at`, and `fourth` in field 4. */
static void put_reading(struct cri_call *c, uint32_t number, uint32_t at, int64_t first,
                        int64_t fourth)
{
    size_t from = buf_len(&c->out);
    protowire_put_i64(&c->out, 1, loop_realtime_ns(c->node->loop));
    cri_put_value(&c->out, at, first);
    cri_put_value(&c->out, 4, fourth);
    proto_wrap(&c->out, number, from);
}

static void query_next(struct cri_call *c);

static void measured(void *ctx, const struct runtime_result *result,
                     const struct runtime_usage *usage)
{
    struct cri_call *c = ctx;
    struct round *r = c->state;
    const struct subject *s = r->first;
    const struct runtime_usage u = result->rc == 0 ? *usage : RUNTIME_USAGE_UNKNOWN;
    size_t from = buf_len(&c->out);
    protowire_put_bytes(&c->out, 1, s->attributes);
    if (s->is_pod) {
        r->within_pod = true;
        r->pod_from = from;
        r->linux_from = buf_len(&c->out);
        put_reading(c, 1, 2, u.cpu_ns, -1);
        put_reading(c, 2, 2, u.working_set_bytes, u.memory_bytes);
        put_reading(c, 4, 2, u.threads, -1);
    } else {
        put_reading(c, 2, 2, u.cpu_ns, -1);
        put_reading(c, 3, 2, u.working_set_bytes, u.memory_bytes);
        put_reading(c, 4, 3, u.inodes < 0 ? -1 : u.fs_bytes, u.inodes);
        proto_wrap(&c->out, r->within_pod ? 5 : 1, from);
    }
    if (r->within_pod && (!s->next || s->next->is_pod)) {
        proto_wrap(&c->out, 2, r->linux_from);
        proto_wrap(&c->out, 1, r->pod_from);
    }
    r->first = s->next;
    query_next(c);
}

static void query_next(struct cri_call *c)
{
    const struct round *r = c->state;
    struct runtime *rt = c->node->runtime;
    if (r->first && c->grpc && !c->memory.failed)
        rt->ops->usage(rt->self, r->first->id, measured, c);
    else
        cri_respond(c);
}

static void begin(struct cri_call *c, bool pods, const struct cri_filter *f)
{
    struct round *r = cri_state(c, sizeof *r);
    if (!r)
        return;
    r->end = &r->first;
    (pods ? cri_each_pod : cri_each_container)(c, f, add);
    query_next(c);
}

void cri_container_stats(struct cri_call *c)
{
    struct cri_object k;
    if (cri_find(c, CRI_CONTAINER, &k))
        begin(c, false, &(struct cri_filter){.container = str_of(k.run->id)});
}

void cri_list_container_stats(struct cri_call *c)
{
    struct str f = proto_bytes(c->request, 1);
    begin(c, false, &(struct cri_filter){proto_bytes(f, 2), proto_bytes(f, 1), f, .labels = 3});
}

void cri_pod_stats(struct cri_call *c)
{
    struct cri_object o;
    if (cri_find(c, CRI_SANDBOX, &o))
        begin(c, true, &(struct cri_filter){.pod = proto_bytes(c->request, 1)});
}

void cri_list_pod_stats(struct cri_call *c)
{
    struct str f = proto_bytes(c->request, 1);
    begin(c, true, &(struct cri_filter){.pod = proto_bytes(f, 1), .message = f, .labels = 2});
}
