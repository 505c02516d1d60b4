/* All counters of the node's cgroups as one document, read by one worker. See lib/port/runtime.h.
 */
#include <dirent.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

#include "drivers/runtime/usage.h"
#include "drivers/runtime/worker.h"
#include "kernel-glue/abi/path.h"
#include "lib/base/limits.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/json.h"
#include "lib/port/container_names.h"
#include "lib/port/file.h"

enum { DEADLINE_MS = 25000, TEXT_BYTES = 256 * 1024, PATH_BYTES = 512 };

struct count {
    struct engine *e;
    bool disks;
    int out;
    runtime_streams_fn *done;
    void *ctx;
    struct arena a; /* from here on: the worker's */
    char *text;
    struct worker_output *worker;
};

static const char *const files[] = {"cpu.stat",        "cpu.max",        "cpu.weight",
                                    "cpu.pressure",    "memory.current", "memory.peak",
                                    "memory.max",      "memory.min",     "memory.swap.current",
                                    "memory.swap.max", "memory.stat",    "memory.pressure",
                                    "memory.events",   "io.stat",        "io.pressure",
                                    "pids.current",    "pids.max"};

/* Empty when it cannot be read; valid until the next call. */
static struct str text_of(struct count *c, int dir, const char *name)
{
    size_t n = 0;
    int rc = file_read(dir, name, c->text, TEXT_BYTES, &n, NULL);
    return str_trim(str_make(c->text, rc == 0 ? n : 0));
}

static struct json *number(struct arena *a, struct str word)
{
    struct json *j = NULL;
    return json_parse(a, word, NULL, &j, NULL) == 0 ? j : json_new_i64(a, 0);
}

/* "7" is a number, "7 8" a list, "a=7 b=8" an object. */
static struct json *value_of(struct arena *a, struct str words)
{
    struct str word, name;
    bool named = str_find_byte(words, '=') >= 0;
    if (!named && str_find_byte(words, ' ') < 0)
        return number(a, words);
    struct json *all = json_new(a, named ? JSON_OBJECT : JSON_ARRAY);
    while (str_split(&words, ' ', &word)) {
        if (word.n && !named)
            json_append(a, all, number(a, word));
        else if (word.n && str_split(&word, '=', &name))
            json_set_key(a, all, name, number(a, word));
    }
    return all;
}

/* A pod names its links itself, and need not use UTF-8. */
static bool is_ascii(struct str name)
{
    while (name.n && (unsigned char)name.p[name.n - 1] < 0x80)
        name.n--;
    return !name.n;
}

/* Lines that begin with a name. */
static struct json *table_of(struct arena *a, struct str text, char behind_name)
{
    struct json *table = json_new(a, JSON_OBJECT);
    struct str line, name;
    while (str_split(&text, '\n', &line))
        if (str_split(&line, behind_name, &name) && line.n && is_ascii(name))
            json_set_key(a, table, str_trim(name), value_of(a, str_trim(line)));
    return table;
}

static void name_devices(struct count *c, struct json *by_number)
{
    for (struct json *device = json_first(by_number); device; device = device->next) {
        char path[PATH_BYTES], target[PATH_BYTES] = "";
        STR_MUST_FORMAT(path, sizeof path, "/sys/dev/block/%s", device->key.p);
        const char *name =
            readlink(path, target, sizeof target - 1) > 0 ? strrchr(target, '/') : NULL;
        if (name && json_is(device, JSON_OBJECT))
            json_set_str(&c->a, device, "device",
                         arena_join(&c->a, (struct str[]){STR("/dev"), str_of(name)}, 2));
    }
}

static struct json *group_of(struct count *c, const char *path)
{
    struct json *group = json_new(&c->a, JSON_OBJECT);
    int fd = -1;
    json_set_str(&c->a, group, "id", arena_join(&c->a, (struct str[]){STR("/"), str_of(path)}, 2));
    if (path_open_plain(c->e->cgroup, path[0] ? path : ".", O_RDONLY | O_DIRECTORY, true, &fd) < 0)
        return group;
    for (size_t i = 0; i < sizeof files / sizeof files[0]; i++) {
        struct str name = str_of(files[i]), text = text_of(c, fd, files[i]);
        bool table = str_ends(name, STR("stat")) || str_find_byte(text, '\n') >= 0;
        if (text.n)
            json_set_path(&c->a, group, files[i],
                          table ? table_of(&c->a, text, ' ') : value_of(&c->a, text));
    }
    close(fd);
    name_devices(c, json_path(group, "io.stat"));
    return group;
}

static void add_links(struct count *c, struct json *group, pid_t pid)
{
    char path[PATH_BYTES];
    snprintf(path, sizeof path, "/proc/%d/net/dev", (int)pid);
    json_remove(json_set(&c->a, group, "links", table_of(&c->a, text_of(c, FILE_HERE, path), ':')),
                "lo");
}

static void add_tree(struct count *c, struct json *to, const char *name, int dir, const char *path)
{
    int64_t values[4] = {0};
    if (usage_of_tree(dir, path, values) < 0) /* no metric is better than a wrong one */
        return;
    struct json *tree = json_object_at(&c->a, to, name);
    json_set_i64(&c->a, tree, "bytes", values[USAGE_DISK_BYTES]);
    json_set_i64(&c->a, tree, "inodes", values[USAGE_INODES]);
}

static void add_volumes(struct count *c, struct json *group, const struct sandbox *p)
{
    int fd = -1;
    add_tree(c, group, "volumesOnDisk", p->dir, "volumes");
    DIR *d = path_open_plain(p->dir, "volumes", O_RDONLY | O_DIRECTORY, true, &fd) == 0
                 ? fdopendir(fd)
                 : NULL;
    if (!d)
        return;
    for (const struct dirent *e = readdir(d); e; e = readdir(d))
        if (e->d_name[0] != '.')
            add_tree(c, json_object_at(&c->a, group, "volumes"), e->d_name, fd, e->d_name);
    closedir(d);
}

static void add_to(struct count *c, struct json *group, const char *path, int64_t more)
{
    json_set_path(&c->a, group, path, json_new_i64(&c->a, json_path_i64(group, path, 0) + more));
}

/* Without the memory controller, the root cgroup has no memory.stat. */
static void add_machine_rss(struct count *c, struct json *root)
{
    if (json_path(root, "memory.stat.anon"))
        return;
    const struct json *kib = json_first(
        json_get(table_of(&c->a, text_of(c, FILE_HERE, "/proc/meminfo"), ':'), "AnonPages"));
    if (kib)
        add_to(c, root, "memory.stat.anon", json_i64(kib, 0) * 1024);
}

static void add_container(struct count *c, struct json *pod, const struct task *t)
{
    char path[PATH_BYTES];
    container_cgroup_path(t, path);
    struct json *group =
        json_set(&c->a, json_object_at(&c->a, pod, "containers"), t->id, group_of(c, path));
    if (!json_path(group, "memory.current")) {
        int64_t values[4] = {0};
        usage_of_processes(t, c->worker, values);
        add_to(c, group, "memory.current", values[USAGE_RESIDENT_BYTES]);
        add_to(c, pod, "memory.current", values[USAGE_RESIDENT_BYTES]);
    }
    if (!c->disks)
        return;
    char logs[POD_LOG_DIR_BYTES];
    pod_log_dir(t->pod->namespace, t->pod->name, t->pod->uid, logs);
    if (!str_format(path, sizeof path, "%s/%s", logs, t->name))
        return;
    add_tree(c, group, "logs", c->e->logs_dir, path);
    add_tree(c, group, "rootfs", t->dir, "upper");
}

static void add_pod(struct count *c, struct json *pods, const struct sandbox *p)
{
    char path[ENGINE_PATH_BYTES];
    struct task *t;
    pod_cgroup_path(p, "", path);
    struct json *group = json_set(&c->a, pods, p->uid, group_of(c, path));
    if (!p->host_network)
        add_links(c, group, p->shim_pid);
    if (c->disks)
        add_volumes(c, group, p);
    LIST_EACH (t, &p->containers, link)
        if (t->state == RUNTIME_RUNNING)
            add_container(c, group, t);
}

/* Roles have their own cgroups only on an appliance. */
static void add_system_container(struct count *c, struct json *groups, const char *name,
                                 const char *path)
{
    struct json *group = group_of(c, path);
    if (!json_path(group, "memory.current"))
        return;
    json_set_cstr(&c->a, group, "systemContainer", name);
    json_append(&c->a, groups, group);
}

static int count_in_child(void *ctx, struct worker_output *result)
{
    static const char *const above[] = {"", "kubepods", "kubepods/burstable",
                                        "kubepods/besteffort"};
    struct count *c = ctx;
    struct buf out CLEANUP_BUF = {0};
    struct map_iter it;
    void *value;
    c->worker = result;
    arena_init(&c->a, LIMIT_REQUEST_ARENA);
    buf_init(&out, LIMIT_REQUEST_ARENA);
    c->text = arena_alloc(&c->a, TEXT_BYTES);
    if (!c->text)
        return -E_NOMEM;
    struct json *all = json_new(&c->a, JSON_OBJECT), *groups = json_array_at(&c->a, all, "groups");
    for (size_t i = 0; i < sizeof above / sizeof above[0]; i++)
        json_append(&c->a, groups, group_of(c, above[i]));
    add_system_container(c, groups, "kubelet", "keelson/node");
    add_system_container(c, groups, "runtime", "keelson/runtime");
    add_links(c, json_first(groups), getpid());
    add_machine_rss(c, json_first(groups));
    map_iter_init(&c->e->pods, &it);
    while (map_iter_next(&c->e->pods, &it, NULL, &value))
        if (((const struct sandbox *)value)->alive)
            add_pod(c, json_object_at(&c->a, all, "pods"), value);
    json_write(&out, all);
    const ssize_t n = pwrite(c->out, buf_str(&out).p, buf_len(&out), 0);
    return c->a.failed || out.failed || n != (ssize_t)buf_len(&out) ? -E_NOMEM : 0;
}

static void counted(void *ctx, const struct worker_output *w)
{
    struct count *c = ctx;
    if (w->rc == 0) {
        c->done(c->ctx, &(struct runtime_result){0, ""},
                &(struct runtime_streams){0, -1, c->out, -1});
    } else {
        if (c->out >= 0)
            close(c->out);
        engine_streams_failed(c->done, c->ctx, w->rc, err_text(w->rc));
    }
    mem_free(c);
}

void counters_read(void *self, bool disks, runtime_streams_fn *done, void *ctx)
{
    struct count *c = mem_alloc(sizeof *c);
    if (!c) {
        engine_streams_failed(done, ctx, -E_NOMEM, "out of memory");
        return;
    }
    *c = (struct count){.e = self,
                        .disks = disks,
                        .out = memfd_create("counters", MFD_CLOEXEC),
                        .done = done,
                        .ctx = ctx};
    if (c->out < 0)
        counted(c, &(struct worker_output){.rc = -E_LIMIT});
    else
        worker_start(&c->e->workers, &(struct worker_job){.deadline_ms = DEADLINE_MS,
                                                          .fn = count_in_child,
                                                          .done = counted,
                                                          .ctx = c});
}
