/* What the engine writes down. Small JSON files, replaced whole. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/json.h"
#include "drivers/runtime/engine_int.h"

bool record_name_ok(const char *name, size_t max)
{
    size_t n = name ? strlen(name) : 0;
    if (!n || n >= max || name[0] == '.')
        return false;
    for (const char *p = name; *p; p++)
        if (!(*p >= 'a' && *p <= 'z') && !(*p >= 'A' && *p <= 'Z') && !(*p >= '0' && *p <= '9') &&
            *p != '-' && *p != '_' && *p != '.')
            return false;
    return true;
}

int record_dir(int parent, const char *path, mode_t mode, int *ret_fd, struct err *err)
{
    if (mkdirat(parent, path, mode) < 0 && errno != EEXIST)
        return err_set_errno(err, "mkdir %s", path);
    int fd = openat(parent, path, O_RDONLY | O_DIRECTORY | O_CLOEXEC | O_NOFOLLOW);
    if (fd < 0)
        return err_set_errno(err, "open %s", path);
    *ret_fd = fd;
    return 0;
}

int record_write(int dir, const char *name, struct str bytes, struct err *err)
{
    char temporary[300];
    STR_MUST_FORMAT(temporary, sizeof temporary, "%s.new", name);
    int fd = openat(dir, temporary, O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW | O_CLOEXEC, 0600);
    if (fd < 0)
        return err_set_errno(err, "%s", name);
    ssize_t n = bytes.n ? write(fd, bytes.p, bytes.n) : 0;
    if (n >= 0 && (size_t)n < bytes.n)
        errno = ENOSPC;
    bool failed = n != (ssize_t)bytes.n || renameat(dir, temporary, dir, name) < 0;
    int rc = failed ? err_set_errno(err, "%s", name) : 0;
    if (failed)
        unlinkat(dir, temporary, 0);
    close(fd);
    return rc;
}

int record_read(int dir, const char *name, struct buf *out, struct err *err)
{
    int fd = openat(dir, name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC), rc = 0;
    if (fd < 0)
        return err_set_errno(err, "%s", name);
    char chunk[8192];
    ssize_t n = 0;
    while (!out->failed && (n = read(fd, chunk, sizeof chunk)) > 0)
        buf_append(out, chunk, (size_t)n);
    if (out->failed)
        rc = err_set(err, E_TOO_LARGE, "%s: too large", name);
    else if (n < 0)
        rc = err_set_errno(err, "%s", name);
    close(fd);
    return rc;
}

void record_boot_id(char ret_id[40])
{
    int fd = open("/proc/sys/kernel/random/boot_id", O_RDONLY | O_CLOEXEC);
    ssize_t n = fd < 0 ? -1 : read(fd, ret_id, 36);
    if (fd >= 0)
        close(fd);
    ret_id[n > 0 ? n : 0] = 0;
}

/* For a full disk: one write over the old record, which is no shorter. Spaces may follow JSON. */
static bool overwrite_json(int dir, const char *name, struct buf *text)
{
    struct stat st;
    int fd = openat(dir, name, O_WRONLY | O_NOFOLLOW | O_CLOEXEC);
    if (fd < 0)
        return false;
    bool fits = fstat(fd, &st) == 0 && buf_len(text) <= (size_t)st.st_size;
    while (fits && !text->failed && buf_len(text) < (size_t)st.st_size)
        buf_putc(text, ' ');
    bool written = fits && !text->failed && write(fd, buf_str(text).p, buf_len(text)) == st.st_size;
    close(fd);
    return written;
}

static int write_json(int dir, const char *name, struct arena *a, const struct json *j, struct err *err)
{
    struct buf out CLEANUP_BUF;
    buf_init(&out, ENGINE_RECORD_BYTES);
    json_write(&out, j);
    int rc = out.failed || a->failed ? err_set(err, E_NOMEM, "out of memory") : record_write(dir, name, buf_str(&out), err);
    if (rc != -E_NO_SPACE || !overwrite_json(dir, name, &out))
        return rc;
    err_clear(err);
    return 0;
}

static int read_json(int dir, const char *name, struct arena *a, struct json **ret_j, struct err *err)
{
    struct buf in CLEANUP_BUF;
    buf_init(&in, ENGINE_RECORD_BYTES);
    int rc = record_read(dir, name, &in, err);
    if (rc == 0)
        rc = json_parse(a, buf_str(&in), NULL, ret_j, err);
    return rc;
}

static char *copy(const struct json *j, const char *key)
{
    return mem_strdup(json_path_cstr(j, key));
}

/* ---- pod ---- */

int record_pod_write(const struct sandbox *p, struct err *err)
{
    struct arena a CLEANUP_ARENA;
    char text[NET_ADDR_TEXT];
    arena_init(&a, ENGINE_RECORD_BYTES);
    struct json *j = json_new(&a, JSON_OBJECT), *addrs;
    json_set_cstr(&a, j, "uid", p->uid);
    json_set_cstr(&a, j, "namespace", p->namespace);
    json_set_cstr(&a, j, "name", p->name);
    json_set_cstr(&a, j, "hostname", p->hostname);
    json_set_cstr(&a, j, "cgroup", p->cgroup);
    json_set_bool(&a, j, "hostNetwork", p->host_network);
    json_set_bool(&a, j, "hostPID", p->host_pid);
    json_set_bool(&a, j, "hostIPC", p->host_ipc);
    json_set_cstr(&a, j, "boot", p->e->boot_id);
    if (!p->early_shim)
        json_set_i64(&a, j, "firstId", p->first_id);
    if (p->external)
        json_set_bool(&a, j, "externalRuntime", true);
    json_set_i64(&a, j, "shimPid", p->awaits_sandbox ? 0 : p->shim_pid);
    addrs = json_array_at(&a, j, "addrs");
    for (size_t i = 0; i < p->addr_count; i++)
        json_append(&a, addrs, json_new_cstr(&a, net_addr_format(&p->addrs[i], false, text)));
    for (size_t i = 0; i < p->joined_count; i++)
        json_append(&a, json_array_at(&a, j, "joined"), json_new_cstr(&a, net_addr_format(&p->joined[i], false, text)));
    return write_json(p->dir, "pod.json", &a, j, err);
}

int record_pod_read(struct sandbox *p, struct err *err)
{
    struct arena a CLEANUP_ARENA;
    struct json *j;
    arena_init(&a, ENGINE_RECORD_BYTES);
    int rc = read_json(p->dir, "pod.json", &a, &j, err);
    if (rc < 0)
        return rc;
    p->namespace = copy(j, "namespace");
    p->name = copy(j, "name");
    p->hostname = copy(j, "hostname");
    p->cgroup = copy(j, "cgroup");
    p->host_network = json_path_bool(j, "hostNetwork", false);
    p->host_pid = json_path_bool(j, "hostPID", false);
    p->host_ipc = json_path_bool(j, "hostIPC", false);
    p->external = json_path_bool(j, "externalRuntime", false);
    p->early_shim = !json_get(j, "firstId");
    p->first_id = (uint32_t)json_path_i64(j, "firstId", 0);
    p->shim_pid = cstr_eq(json_path_cstr(j, "boot"), p->e->boot_id) ? (pid_t)json_path_i64(j, "shimPid", 0) : 0;
    for (struct json *m = json_first(json_get(j, "addrs")); m && p->addr_count < RUNTIME_MAX_ADDRS; m = m->next)
        if (net_addr_parse(json_str(m), false, &p->addrs[p->addr_count]) == 0)
            p->addr_count++;
    for (struct json *m = json_first(json_get(j, "joined")); m && p->joined_count < RUNTIME_MAX_ADDRS; m = m->next)
        if (net_addr_parse(json_str(m), false, &p->joined[p->joined_count]) == 0)
            p->joined_count++;
    return p->namespace && p->name && p->hostname && p->cgroup ? 0 : -E_NOMEM;
}

/* ---- container ---- */

int record_container_write(const struct task *c, struct err *err)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, ENGINE_RECORD_BYTES);
    struct json *j = json_new(&a, JSON_OBJECT);
    json_set_cstr(&a, j, "id", c->id);
    json_set_cstr(&a, j, "name", c->name);
    json_set_cstr(&a, j, "image", c->image_id);
    json_set_cstr(&a, j, "log", c->log_path);
    json_set_i64(&a, j, "attempt", c->attempt);
    json_set_bool(&a, j, "readOnlyRoot", c->read_only_root);
    json_set_bool(&a, j, "tty", c->tty);
    json_set_bool(&a, j, "stdin", c->stdin_open);
    json_set_bool(&a, j, "stdinOnce", c->stdin_once);
    return write_json(c->dir, "container.json", &a, j, err);
}

int record_container_read(struct task *c, struct err *err)
{
    struct arena a CLEANUP_ARENA;
    struct json *j;
    arena_init(&a, ENGINE_RECORD_BYTES);
    int rc = read_json(c->dir, "container.json", &a, &j, err);
    if (rc < 0)
        return rc;
    c->name = copy(j, "name");
    c->image_id = copy(j, "image");
    c->log_path = copy(j, "log");
    c->attempt = (uint32_t)json_path_i64(j, "attempt", 0);
    c->read_only_root = json_path_bool(j, "readOnlyRoot", false);
    c->tty = json_path_bool(j, "tty", false);
    c->stdin_open = json_path_bool(j, "stdin", false);
    c->stdin_once = json_path_bool(j, "stdinOnce", false);
    return c->name && c->image_id && c->log_path ? 0 : -E_NOMEM;
}

/* "code signal started finished interrupted" as the shim writes it. That of release 0.1.0 omits the last. */
int record_exit_read(const struct task *c, struct runtime_exit *ret_exit, bool *ret_interrupted, struct err *err)
{
    struct buf in CLEANUP_BUF;
    struct str rest, part;
    int64_t v[5];
    int n = 0;
    buf_init(&in, 4096);
    int rc = record_read(c->dir, "exit", &in, err);
    if (rc < 0)
        return rc;
    rest = str_trim(buf_str(&in));
    while (n < 5 && str_split(&rest, ' ', &part) && str_to_i64(part, &v[n]) == 0)
        n++;
    if (n < 4)
        return err_set(err, E_SYNTAX, "exit: incomplete record");
    *ret_exit = (struct runtime_exit){.code = (int)v[0], .signal = (int)v[1], .started_ns = v[2], .finished_ns = v[3]};
    *ret_interrupted = n == 4 || v[4];
    return 0;
}

#define EARLIER_SANDBOX_FILE "earlier-sandbox"

void record_earlier_sandbox(struct sandbox *p)
{
    struct task *c;
    LIST_EACH(c, &p->containers, link) {
        struct err err = {0};
        if (!c->exit.earlier_sandbox && record_write(c->dir, EARLIER_SANDBOX_FILE, STR(""), &err) < 0)
            log_warn("container %s of pod %s: %s", c->id, p->uid, err.text);
        c->exit.earlier_sandbox = true;
    }
}

bool record_is_earlier_sandbox(const struct task *c)
{
    struct stat st;
    return fstatat(c->dir, EARLIER_SANDBOX_FILE, &st, AT_SYMLINK_NOFOLLOW) == 0;
}

#define STOP_REASON_FILE "stop-reason"

void record_stop_reason_write(struct task *c, uint8_t reason)
{
    struct err err = {0};
    if (reason != c->exit.stop_reason && record_write(c->dir, STOP_REASON_FILE, str_make(&reason, 1), &err) < 0)
        log_warn("container %s of pod %s: %s", c->id, c->pod->uid, err.text);
    c->exit.stop_reason = reason;
}

uint8_t record_stop_reason_read(const struct task *c)
{
    struct buf in CLEANUP_BUF;
    buf_init(&in, ENGINE_RECORD_BYTES);
    return record_read(c->dir, STOP_REASON_FILE, &in, NULL) == 0 && buf_len(&in) == 1 ? (uint8_t)buf_str(&in).p[0] : 0;
}

#define USER_FILE "user.json"

void record_user_write(const struct task *c, struct str json)
{
    struct err err = {0};
    if (record_write(c->dir, USER_FILE, json, &err) < 0)
        log_warn("container %s of pod %s: %s", c->id, c->pod->uid, err.text);
}

bool record_user_read(const struct task *c, struct arena *a, struct container_user *user)
{
    struct json *j;
    if (read_json(c->dir, USER_FILE, a, &j, NULL) < 0)
        return false;
    const struct json *list = json_get(j, "supplementalGroups");
    uint32_t *groups = arena_alloc(a, (json_count(list) + 1) * sizeof *groups);
    if (!groups)
        return false;
    user->uid = json_path_i64(j, "uid", user->uid);
    user->gid = json_path_i64(j, "gid", user->gid);
    user->groups = groups;
    user->group_count = 0;
    for (const struct json *g = json_first(list); g; g = g->next)
        groups[user->group_count++] = (uint32_t)json_i64(g, user->gid);
    return true;
}
