/*
 * Runtime details of a container or pod, for `crictl inspect`: RUNTIME_INSPECT of
 * lib/port/runtime.h.
 */
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>

#include "drivers/runtime/engine_int.h"
#include "lib/base/limits.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/json.h"
#include "lib/port/file.h"

/* The shim knows it only by its number within the pod. Its children are listed oldest first, so a
 * container's first process comes before its execs and orphans. 0: none. */
static long first_process(const struct task *c)
{
    char path[ENGINE_PATH_BYTES], word[16], groups[4096];
    long pid = 0;
    size_t n;
    snprintf(path, sizeof path, "/proc/%d/task/%d/children", c->pod->shim_pid, c->pod->shim_pid);
    FILE *children = c->state == RUNTIME_RUNNING ? fopen(path, "re") : NULL;
    if (!children)
        return 0;
    while (!pid && fscanf(children, "%15s", word) == 1) {
        STR_MUST_FORMAT(path, sizeof path, "/proc/%s/cgroup", word);
        if (file_read(FILE_HERE, path, groups, sizeof groups, &n, NULL) == 0 &&
            strstr(groups, c->id))
            pid = strtol(word, NULL, 10);
    }
    fclose(children);
    return pid;
}

static const char *below(struct arena *a, int dir, const char *folder, const char *name)
{
    char path[PATH_MAX];
    return file_real_path(dir, path, sizeof path) ? arena_printf(a, "%s/%s%s", path, folder, name)
                                                  : "";
}

/* Where prepare_source finds it. That is not asked, since it makes what is missing. */
static const char *source_path(struct arena *a, const struct task *c, struct str source)
{
    struct str rest = source, kind;
    if (!str_split(&rest, ':', &kind) || !rest.n)
        return source.p;
    if (str_is(kind, "host") || str_is(kind, "existing") || str_is(kind, "device"))
        return rest.p;
    if (!str_is(kind, "pod"))
        return below(a, str_is(kind, "image-volume") ? c->dir : c->pod->dir, "volumes/", rest.p);
    if (str_is(rest, "shm"))
        return c->pod->host_ipc ? "/dev/shm" : below(a, c->pod->run, "", "shm");
    return str_starts(rest, STR("termination/")) ? below(a, c->dir, "", "termination")
                                                 : below(a, c->pod->dir, "files/", rest.p);
}

static int add_spec(struct arena *a, const struct task *c, struct json *info, struct err *err)
{
    struct buf text CLEANUP_BUF = {0};
    struct json *spec = NULL;
    buf_init(&text, ENGINE_RECORD_BYTES);
    struct err why = {0};
    int rc = specs_read(c, &text, &why);
    if (rc < 0)
        return rc == -E_NOT_FOUND ? 0 : err_set(err, -rc, "%s", why.text);
    if ((rc = json_parse(a, buf_str(&text), NULL, &spec, err)) < 0)
        return rc;
    for (struct json *m = json_first(json_get(spec, "mounts")); m; m = m->next)
        if (str_is(json_path_str(m, "type"), "bind"))
            json_set_cstr(a, m, "source", source_path(a, c, json_path_str(m, "source")));
    json_set_path(a, spec, "root.readonly", json_new_bool(a, c->read_only_root));
    json_set(a, info, "runtimeSpec", spec);
    return 0;
}

static void add_namespace(struct arena *a, struct json *section, const struct sandbox *p,
                          const char *type, const char *file)
{
    struct json *one =
        json_append(a, json_array_at(a, section, "namespaces"), json_new(a, JSON_OBJECT));
    json_set_cstr(a, one, "type", type);
    json_set_cstr(a, one, "path", arena_printf(a, "/proc/%d/ns/%s", p->shim_pid, file));
}

static void add_places(struct arena *a, const struct sandbox *p, const struct task *c,
                       struct json *info)
{
    struct json *section = json_object_at(a, json_object_at(a, info, "runtimeSpec"), "linux");
    char path[ENGINE_PATH_BYTES];
    pod_cgroup_path(p, c ? c->id : "", path);
    json_set_cstr(a, section, "cgroupsPath", arena_printf(a, "/%s", path));
    json_set_i64(a, info, "pid", !p->alive ? 0 : c ? first_process(c) : p->shim_pid);
    if (p->alive && !p->host_ipc)
        add_namespace(a, section, p, "ipc", "ipc");
    if (p->alive && !p->host_network) {
        add_namespace(a, section, p, "uts", "uts");
        add_namespace(a, section, p, "network", "net");
    }
}

void inspect_open(struct engine *e, const char *id, runtime_streams_fn *done, void *ctx)
{
    struct arena a CLEANUP_ARENA = {0};
    struct buf text CLEANUP_BUF = {0};
    struct runtime_streams s = {0, -1, -1, -1};
    struct err err = {0};
    const struct task *c = engine_container(e, id);
    const struct sandbox *p = c ? c->pod : engine_pod(e, id);
    if (!p) {
        engine_streams_failed(done, ctx, -E_NOT_FOUND, "no such pod or container");
        return;
    }
    arena_init(&a, LIMIT_REQUEST_ARENA);
    buf_init(&text, LIMIT_BODY_BYTES);
    struct json *info = json_new(&a, JSON_OBJECT);
    int rc = c ? add_spec(&a, c, info, &err) : 0;
    add_places(&a, p, c, info);
    json_write(&text, info);
    if (rc == 0)
        rc = a.failed || text.failed ? err_set(&err, E_NOMEM, "out of memory")
                                     : file_memory("inspect", buf_str(&text), &s.out, &err);
    done(ctx, &(struct runtime_result){rc, err.text}, &s);
}
