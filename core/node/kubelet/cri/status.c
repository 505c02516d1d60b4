/* Lists and statuses of sandboxes and containers. */
#include "lib/codec/utf8.h"
#include "node/kubelet/containers/container.h"
#include "node/kubelet/context.h"
#include "node/kubelet/cri/cri_int.h"
#include "node/kubelet/network/network.h"
#include "node/kubelet/plugins/plugins.h"
#include "node/kubelet/pod.h"

enum { MODE_POD, MODE_CONTAINER, MODE_NODE }; /* of a namespace */

static int64_t created_ns(const struct cri_object *o)
{
    return o->run && o->run->started_ns ? o->run->started_ns : o->sandbox->created_ns;
}

/* ---- sandboxes ---- */

static void put_pod(struct cri_call *c, const struct cri_object *o)
{
    size_t from = buf_len(&c->out);
    cri_put_identity(&c->out, o, 2, 5);
    protowire_put_u64(&c->out, 3, cri_state_of(o));
    protowire_put_i64(&c->out, 4, created_ns(o));
    proto_wrap(&c->out, 1, from);
}

void cri_list_pods(struct cri_call *c)
{
    struct str f = proto_bytes(c->request, 1);
    cri_each_pod(
        c, &(struct cri_filter){.pod = proto_bytes(f, 1), .message = f, .state = 2, .labels = 3},
        put_pod);
    cri_respond(c);
}

static void put_network(struct buf *out, const struct pod *p)
{
    char text[NET_ADDR_TEXT];
    size_t from = buf_len(out);
    for (size_t i = 0; i < network_addrs(p).count; i++) {
        size_t one = buf_len(out);
        proto_put_text(out, 1, net_addr_format(&network_addrs(p).at[i], false, text));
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

/* ---- containers ---- */

static void put_image_spec(struct buf *out, uint32_t number, const char *image)
{
    size_t from = buf_len(out);
    proto_put_text(out, 1, image);
    proto_wrap(out, number, from);
}

static void put_container(struct cri_call *c, const struct cri_object *k)
{
    char id[CRI_ID_TEXT];
    size_t from = buf_len(&c->out);
    cri_put_identity(&c->out, k, 3, 8);
    proto_put_text(&c->out, 2,
                   cri_id(&(struct cri_object){.pod = k->pod, .sandbox = k->sandbox}, id));
    put_image_spec(&c->out, 4, k->of->image_id);
    proto_put_text(&c->out, 5, k->of->image_id);
    protowire_put_u64(&c->out, 6, cri_state_of(k));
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
    cri_respond(c);
}

static void put_run(struct buf *out, struct arena *a, const struct cri_object *k,
                    const struct json *spec)
{
    const char *log = container_log_path(a, k->of, k->run->attempt);
    protowire_put_i64(out, 5, k->run->started_ns);
    protowire_put_i64(out, 6, k->run->finished_ns);
    protowire_put_i64(out, 7, k->run->exit_code);
    put_image_spec(out, 8, k->of->image_name ? k->of->image_name : json_path_cstr(spec, "image"));
    proto_put_text(out, 9, k->of->repo_digest ? k->of->repo_digest : k->of->image_id);
    proto_put_text(out, 10, k->run->reason);
    if (utf8_valid(str_of(k->run->message)))
        proto_put_text(out, 11, k->run->message);
    if (log && k->pod->node->o.data_dir)
        proto_put_text(out, 15, arena_printf(a, "%s/logs/pods/%s", k->pod->node->o.data_dir, log));
    proto_put_text(out, 17, k->of->image_id);
}

/* ---- both ---- */

void cri_put_status(struct buf *out, const struct cri_object *o)
{
    struct arena a CLEANUP_ARENA = {0};
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    const struct json *spec = json_get(pod_tree(o->pod, &a), "spec");
    cri_put_identity(out, o, 2, o->run ? 12 : 7);
    protowire_put_u64(out, 3, cri_state_of(o));
    protowire_put_i64(out, 4, created_ns(o));
    if (o->run)
        put_run(out, &a, o, container_spec(spec, o->of));
    else
        put_namespaces(out, spec);
    if (!o->run && cri_running(o))
        put_network(out, o->pod);
    out->failed |= a.failed;
}

static void put_mounts(struct buf *out, const struct json *mounts)
{
    for (const struct json *m = json_first(mounts); m; m = m->next) {
        size_t from = buf_len(out);
        if (!str_is(json_path_str(m, "type"), "bind"))
            continue;
        proto_put_text(out, 1, json_path_cstr(m, "destination"));
        proto_put_text(out, 2, json_path_cstr(m, "source"));
        for (const struct json *j = json_first(json_get(m, "options")); j; j = j->next) {
            protowire_put_bool(out, 3, str_is(json_str(j), "ro"));
            protowire_put_u64(out, 5,
                              str_is(json_str(j), "rshared") ? 2 : str_is(json_str(j), "rslave"));
        }
        proto_wrap(out, 14, from);
    }
}

struct inspection {
    size_t from;
    const char *sandbox_id;
};

/* What the runtime no longer knows has its status all the same. */
static void inspected(void *ctx, const struct runtime_result *r, const struct runtime_streams *s)
{
    struct cri_call *c = ctx;
    const struct inspection *i = c->state;
    struct arena *a = &c->memory;
    struct json *info = json_new(a, JSON_OBJECT), *map = json_new(a, JSON_OBJECT);
    struct err err = {0};
    struct str text;
    if (r->rc != -E_NOT_FOUND && (plugins_read_file(a, r, s, &text, &err) < 0 ||
                                  json_parse(a, text, NULL, &info, &err) < 0)) {
        cri_fail(c, GRPC_UNKNOWN, "%s", err.text);
        return;
    }
    put_mounts(&c->out, json_path(info, "runtimeSpec.mounts"));
    proto_wrap(&c->out, 1, i->from);
    json_set_cstr(a, info, "sandboxID", i->sandbox_id);
    if (proto_u64(c->request, 2))
        json_set_cstr(a, map, "info", node_json_text(a, info));
    proto_put_map(&c->out, 2, map);
    cri_respond(c);
}

static void inspect(struct cri_call *c, unsigned what)
{
    struct runtime *rt = c->node->runtime;
    struct cri_object o;
    char id[CRI_ID_TEXT];
    struct inspection *i = cri_find(c, what, &o) ? cri_state(c, sizeof *i) : NULL;
    if (!i)
        return;
    i->from = buf_len(&c->out);
    i->sandbox_id = arena_strdup(
        &c->memory, cri_id(&(struct cri_object){.pod = o.pod, .sandbox = o.sandbox}, id));
    cri_put_status(&c->out, &o);
    if (rt->ops->plugin_open && (o.run || cri_running(&o)))
        rt->ops->plugin_open(rt->self, RUNTIME_INSPECT, o.run ? o.run->id : o.pod->uid, STR(""),
                             inspected, c);
    else
        inspected(c, &(struct runtime_result){-E_NOT_FOUND, ""}, NULL);
}

void cri_pod_status(struct cri_call *c)
{
    inspect(c, CRI_SANDBOX);
}

void cri_container_status(struct cri_call *c)
{
    inspect(c, CRI_CONTAINER);
}
