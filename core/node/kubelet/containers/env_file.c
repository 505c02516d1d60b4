/* See env_file.h. */
#include "node/kubelet/containers/env_file.h"

#include "lib/base/limits.h"
#include "lib/port/fd.h"
#include "node/kubelet/containers/container.h"
#include "node/kubelet/context.h"
#include "node/kubelet/plugins/plugins.h"
#include "node/kubelet/pod.h"

enum { FILE_BYTES = 1 << 20 };

struct env_file {
    struct container *container;
    struct str volume, path;
    struct map values;  /* see env_file_parse */
    struct err failure; /* for the keys that `values` lacks */
};

struct env_files {
    struct arena arena;
    struct map by_path; /* "volume/path" -> struct env_file */
    unsigned waiting;
};

static struct str after(struct str s, size_t n)
{
    return str_make(s.p + n, s.n - n);
}

/* Takes a value, and the end of its last line, from *rest. */
static bool take_value(struct str *rest, struct str *ret_value)
{
    struct str tail;
    if (!str_starts(*rest, STR("'")))
        return str_split(rest, '\n', ret_value) && !str_starts(*ret_value, STR("\""));
    *rest = after(*rest, 1);
    if (!str_split(rest, '\'', ret_value) || !str_split(rest, '\n', &tail))
        return false;
    tail = str_trim(tail);
    return !tail.n || tail.p[0] == '#';
}

/* Takes a variable from *rest, which is the end of text. 1: there was one; 0; -E_SYNTAX. */
static int next_variable(struct str text, struct str *rest, struct str *ret_name,
                         struct str *ret_value, struct err *err)
{
    struct str line;
    while (str_split(rest, '\n', &line)) {
        line = str_trim(line);
        if (!line.n || line.p[0] == '#')
            continue;
        ptrdiff_t sign = str_find_byte(line, '=');
        *rest = after(text, (size_t)(line.p - text.p + sign + 1));
        if (sign <= 0 || !take_value(rest, ret_value) || str_find_byte(*ret_value, 0) >= 0) {
            size_t number = 1;
            for (const char *p = text.p; p < line.p; p++)
                number += *p == '\n';
            return err_set(err, E_SYNTAX, "line %zu: expected NAME='value'", number);
        }
        *ret_name = str_make(line.p, (size_t)sign);
        return 1;
    }
    return 0;
}

int env_file_parse(struct arena *a, struct str text, struct map *values, struct err *err)
{
    struct str rest = text, name = {0}, value = {0};
    int rc;
    while ((rc = next_variable(text, &rest, &name, &value, err)) > 0) {
        if (map_has(values, name))
            continue;
        struct str *kept = arena_alloc(a, sizeof *kept);
        if (!kept || map_set(values, name, kept, NULL) < 0)
            return err_set(err, E_NOMEM, "out of memory");
        *kept = value;
    }
    return rc;
}

/* ---- fetching ---- */

static struct str key_of(struct env_files *all, const struct json *ref)
{
    return str_of(arena_printf(&all->arena, "%s/%s", json_path_cstr(ref, "volumeName"),
                               json_path_cstr(ref, "path")));
}

static const struct env_file *file_of(const struct container *c, const struct json *ref)
{
    return c->env_files ? map_get(&c->env_files->by_path, key_of(c->env_files, ref)) : NULL;
}

static void file_done(void *file)
{
    map_done(&((struct env_file *)file)->values, NULL);
}

int env_files_value(const struct container *c, const struct json *ref, struct str *ret_value,
                    struct err *err)
{
    const struct env_file *f = file_of(c, ref);
    if (!f)
        return err_set(err, E_NOMEM, "out of memory");
    const struct str key = json_path_str(ref, "key"), *value = map_get(&f->values, key);
    if (value) {
        *ret_value = *value;
        return 0;
    }
    int rc = f->failure.code
                 ? err_set(err, f->failure.code, "%s", f->failure.text)
                 : err_set(err, E_NOT_FOUND, "environment variable key \"" STR_FMT "\" not found",
                           STR_ARG(key));
    return err_wrap(err, rc, "file \"%s\" of volume \"%s\"", f->path.p, f->volume.p);
}

void env_files_free(struct container *c)
{
    if (!c->env_files)
        return;
    map_done(&c->env_files->by_path, file_done);
    arena_done(&c->env_files->arena);
    mem_free(c->env_files);
    c->env_files = NULL;
}

static void one_less(struct container *c)
{
    if (--c->env_files->waiting)
        return;
    if (container_still_wanted(c))
        plugins_create_container(c);
    pod_unref(c->pod);
}

static void read_text(struct env_file *f, int fd)
{
    struct arena *a = &f->container->env_files->arena;
    struct str text;
    const int rc = fd_read_all(fd, FILE_BYTES, a, &text, &f->failure);
    if (rc == 0)
        (void)!env_file_parse(a, text, &f->values, &f->failure);
    else if (rc == -E_TOO_LARGE)
        err_set(&f->failure, E_TOO_LARGE, "more than 1 MiB");
    fd_close(fd);
}

static void file_opened(void *ctx, const struct runtime_result *r, const struct runtime_streams *s)
{
    struct env_file *f = ctx;
    if (r->rc < 0)
        err_set(&f->failure, -r->rc, "%s", r->message);
    else
        read_text(f, s->out);
    one_less(f->container);
}

static void fetch_file(struct container *c, const struct json *ref)
{
    struct runtime *rt = c->pod->node->runtime;
    struct arena *a = &c->env_files->arena;
    struct env_file *f = arena_alloc(a, sizeof *f);
    const char *volume = arena_strdup(a, json_path_cstr(ref, "volumeName")),
               *path = arena_strdup(a, json_path_cstr(ref, "path"));
    const struct str key = key_of(c->env_files, ref);
    const char *whole = a->failed ? NULL : arena_printf(a, "%s/%s/%s", c->pod->uid, volume, path);
    if (!whole || map_set(&c->env_files->by_path, key, f, NULL) < 0)
        return;
    *f = (struct env_file){.container = c, .volume = str_of(volume), .path = str_of(path)};
    c->env_files->waiting++;
    rt->ops->volume_open(rt->self, whole, file_opened, f);
}

void env_files_fetch(struct container *c)
{
    env_files_free(c);
    if (str_find(c->pod->object->json, STR("\"fileKeyRef\"")) < 0 ||
        !(c->env_files = mem_zalloc(sizeof *c->env_files))) {
        plugins_create_container(c);
        return;
    }
    arena_init(&c->env_files->arena, LIMIT_RECONCILE_ARENA);
    const struct json *spec = json_get(pod_tree(c->pod, &c->env_files->arena), "spec");
    c->env_files->waiting = 1; /* this function's own */
    pod_ref(c->pod);
    for (const struct json *v = json_first(json_get(container_spec(spec, c), "env")); v;
         v = v->next) {
        const struct json *ref = json_path(v, "valueFrom.fileKeyRef");
        if (ref && !file_of(c, ref))
            fetch_file(c, ref);
    }
    one_less(c);
}
