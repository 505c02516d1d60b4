/*
 * Limits of ephemeral storage: of each emptyDir, each container (its writable layer and logs) and
 * the pod (all of that). Counting walks directories, so the whole pod is counted first, and a part
 * only when the whole is beyond the part's limit. See eviction.h.
 */
#include "lib/base/limits.h"
#include "lib/codec/quantity.h"
#include "node/kubelet/containers/container.h"
#include "node/kubelet/context.h"
#include "node/kubelet/pod.h"
#include "node/kubelet/qos.h"
#include "node/kubelet/resources/allocation_int.h"
#include "node/kubelet/resources/eviction.h"
#include "node/kubelet/status/events.h"

struct part {
    struct pod *pod;
    int64_t limit_bytes;
    char message[];
};

static struct str container_limit(const struct json *container)
{
    return json_path_str(container, "resources.limits.ephemeral-storage");
}

static struct str volume_limit(const struct json *volume)
{
    return json_path_str(volume, "emptyDir.medium").n ? STR("")
                                                      : json_path_str(volume, "emptyDir.sizeLimit");
}

/* The sum of those that run together, or an init container's if that is more; 0: none. */
static int64_t pod_limit(const struct json *spec)
{
    struct quantity sum = {0};
    int64_t max = 0;
    for (int init = 0; init < 2; init++)
        for (const struct json *c =
                 json_first(json_get(spec, init ? "initContainers" : "containers"));
             c; c = c->next) {
            int64_t bytes = quantity_text_value(container_limit(c));
            const struct quantity own = quantity_from_i64(bytes, QUANTITY_BINARY_SI);
            if (!init || str_is(json_path_str(c, "restartPolicy"), "Always"))
                quantity_add(&sum, &own);
            max = bytes > max ? bytes : max;
        }
    return quantity_value(&sum) > max ? quantity_value(&sum) : max;
}

bool ephemeral_is_limited(const struct json *spec)
{
    bool any = pod_limit(spec) > 0;
    for (const struct json *v = json_first(json_get(spec, "volumes")); v; v = v->next)
        any |= volume_limit(v).n > 0;
    return any && !qos_is_critical(spec);
}

static void count(struct pod *p, const char *id, runtime_usage_fn *done, void *ctx)
{
    struct runtime *rt = p->node->runtime;
    p->allocation->storage_checks++;
    pod_ref(p);
    rt->ops->usage(rt->self, id, done, ctx);
}

static bool is_counted(struct pod *p, const struct runtime_result *r, const struct runtime_usage *u)
{
    if (r->rc < 0 || !u)
        return false;
    if (u->inodes < 0) /* fs_bytes is then unknown, or a lower bound */
        events_pod(
            p, NULL, "Warning", "FailedStorageCheck",
            "Cannot measure all of the pod's files, so it can exceed its ephemeral storage limits. "
            "It may have too many; the node's log has the reason");
    return u->fs_bytes >= 0;
}

static void part_counted(void *ctx, const struct runtime_result *r, const struct runtime_usage *u)
{
    struct part *part = ctx;
    if (is_counted(part->pod, r, u) && u->fs_bytes > part->limit_bytes)
        pod_evict(part->pod, 0, part->message);
    part->pod->allocation->storage_checks--;
    pod_unref(part->pod);
    mem_free(part);
}

static void check_part(struct pod *p, int64_t whole_bytes, const char *id, struct str limit,
                       const char *message)
{
    int64_t limit_bytes = quantity_text_value(limit);
    if (limit_bytes <= 0 || whole_bytes <= limit_bytes || !id || !message)
        return;
    size_t size = strlen(message) + 1;
    struct part *part = mem_alloc(sizeof *part + size);
    if (!part)
        return;
    part->pod = p;
    part->limit_bytes = limit_bytes;
    memcpy(part->message, message, size);
    count(p, id, part_counted, part);
}

static void check_parts(struct pod *p, int64_t whole_bytes)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    const struct json *spec = json_get(pod_tree(p, &a), "spec");
    CLEANUP_CONTAINER_SPECS struct container_specs containers = {.spec = spec};
    int64_t total = pod_limit(spec);
    if (total > 0 && whole_bytes > total) {
        const struct quantity q = quantity_from_i64(total, QUANTITY_BINARY_SI);
        char text[QUANTITY_TEXT];
        quantity_format(&q, text);
        const char *message = arena_printf(
            &a, "Pod ephemeral local storage usage exceeds the total limit of containers %s. ",
            text);
        pod_evict(p, 0, message ? message : "");
        return;
    }
    for (const struct json *v = json_first(json_get(spec, "volumes")); v; v = v->next) {
        const char *name = json_path_cstr(v, "name");
        struct str limit = volume_limit(v);
        check_part(
            p, whole_bytes, arena_printf(&a, "%s/%s", p->uid, name), limit,
            arena_printf(&a, "Usage of EmptyDir volume \"%s\" exceeds the limit \"" STR_FMT "\". ",
                         name, STR_ARG(limit)));
    }
    for (size_t i = 0; i < p->main_end; i++) {
        const struct container *c = p->containers[i];
        struct str limit = container_limit(container_specs_get(&containers, c));
        check_part(p, whole_bytes, container_running(c) ? c->now.id : NULL, limit,
                   arena_printf(&a,
                                "Container %s exceeded its local ephemeral storage limit \"" STR_FMT
                                "\". ",
                                c->name, STR_ARG(limit)));
    }
}

static void whole_counted(void *ctx, const struct runtime_result *r, const struct runtime_usage *u)
{
    struct pod *p = ctx;
    if (is_counted(p, r, u))
        check_parts(p, u->fs_bytes);
    p->allocation->storage_checks--;
    pod_unref(p);
}

void ephemeral_check(struct pod *p)
{
    if (p->allocation->storage_limited && p->source != POD_SOURCE_STATIC &&
        p->state == POD_RUNNING && !p->allocation->storage_checks)
        count(p, p->uid, whole_counted, p);
}
