/* See assignments.h. */
#include "node/kubelet/resources/assignments.h"

#include "lib/base/limits.h"
#include "lib/port/file.h"
#include "node/kubelet/context.h"
#include "node/kubelet/resources/numa.h"

enum { FILE_BYTES = 1 << 20 };
static const char file_name[] = "placement.json";

struct assignment *assignment_new(struct list *assignments, const char *pod_uid,
                                  const char *container)
{
    struct assignment *g = mem_zalloc(sizeof *g);
    if (!g)
        return NULL;
    bool fits = str_copy(g->pod_uid, sizeof g->pod_uid, str_of(pod_uid));
    if (!fits || !str_copy(g->container, sizeof g->container, str_of(container))) {
        mem_free(g);
        return NULL;
    }
    list_push_back(assignments, &g->link);
    return g;
}

void assignment_free(struct assignment *g)
{
    list_remove(&g->link);
    mem_free(g);
}

static bool decode_assignment(const struct json *j, const struct machine_layout *l,
                              struct assignment *g)
{
    const struct json *taken = json_get(j, "taken");
    g->nodes = (unsigned)json_path_i64(j, "nodes", 0);
    for (size_t k = 0; k < MEMORY_KINDS; k++)
        for (uint32_t node = 0; node < MACHINE_NODES; node++)
            g->taken.bytes[k][node] =
                json_i64(json_at(json_get(taken, memory_kinds[k].resource), node), 0);
    if (cpu_set_parse(json_path_str(j, "cpus"), &g->cpus) < 0 ||
        cpu_set_parse(json_path_str(taken, "cpus"), &g->taken.cpus) < 0)
        return false;
    struct machine_room lost = {.cpus = g->cpus};
    room_remove(&lost, &l->all);
    return g->nodes && !(g->nodes & ~l->nodes) && !cpu_set_count(&lost.cpus);
}

int assignments_load(struct list *assignments, int dir_fd, const struct machine_layout *l,
                     struct err *err)
{
    struct arena a CLEANUP_ARENA;
    struct json *all = NULL;
    size_t n = 0;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    char *text = arena_alloc(&a, FILE_BYTES);
    int rc = text ? file_read(dir_fd, file_name, text, FILE_BYTES, &n, err)
                  : err_set(err, E_NOMEM, "out of memory");
    if (rc == 0)
        rc = json_parse(&a, str_make(text, n), NULL, &all, err);
    if (rc < 0)
        return rc == -E_NOT_FOUND ? 0 : err_wrap(err, rc, "%s", file_name);
    for (const struct json *j = json_first(all); j; j = j->next) {
        struct assignment *g =
            assignment_new(assignments, json_path_cstr(j, "pod"), json_path_cstr(j, "container"));
        if (!g)
            return err_set(err, E_NOMEM, "out of memory");
        if (!decode_assignment(j, l, g))
            assignment_free(g);
    }
    return 0;
}

static struct json *encode_assignment(struct arena *a, const struct assignment *g)
{
    char cpus[CPU_SET_TEXT];
    struct json *j = json_new(a, JSON_OBJECT);
    json_set_cstr(a, j, "pod", g->pod_uid);
    json_set_cstr(a, j, "container", g->container);
    json_set_cstr(a, j, "cpus", cpu_set_format(&g->cpus, cpus));
    json_set_i64(a, j, "nodes", g->nodes);
    struct json *taken = json_object_at(a, j, "taken");
    json_set_cstr(a, taken, "cpus", cpu_set_format(&g->taken.cpus, cpus));
    for (size_t k = 0; k < MEMORY_KINDS; k++)
        for (size_t node = 0; g->nodes >> node; node++)
            json_append(a, json_array_at(a, taken, memory_kinds[k].resource),
                        json_new_i64(a, g->taken.bytes[k][node]));
    return j;
}

int assignments_save(struct list *assignments, int dir_fd, struct err *err)
{
    struct arena a CLEANUP_ARENA;
    struct assignment *g;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    struct json *all = json_new(&a, JSON_ARRAY);
    LIST_EACH (g, assignments, link) {
        json_append(&a, all, encode_assignment(&a, g));
    }
    struct str text = str_of(node_json_text(&a, all));
    if (a.failed || text.n >= FILE_BYTES)
        return err_set(err, E_LIMIT, "%s: too many containers", file_name);
    return file_write_atomic(dir_fd, file_name, text, 0600, err);
}
