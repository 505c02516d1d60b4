/* The files of offline.h, and the data that is stored by owner. */
#include <stdarg.h>
#include <stdio.h>

#include "kube/client/offline_int.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/port/crypto.h"

struct offline_name offline_name(enum offline_kind kind, struct str group, struct str key)
{
    struct offline_name name = {{(char)kind}};
    uint8_t digest[SHA256_BYTES];
    sha256_of(group, digest);
    hex_encode(name.text + 1, digest, OFFLINE_HASH_BYTES);
    sha256_of(key, digest);
    hex_encode(name.text + OFFLINE_GROUP_LENGTH, digest, OFFLINE_HASH_BYTES);
    return name;
}

void offline_buf_done(struct buf *b)
{
    if (b->data)
        mem_wipe(b->data, b->cap);
    buf_done(b);
}

void offline_warn(struct offline *o, const char *reason, const char *format, ...)
{
    char text[640];
    va_list args;
    va_start(args, format);
    str_shorten_vformat(text, sizeof text, format, args);
    va_end(args);
    log_warn("%s", text);
    if (o->options.warn)
        o->options.warn(o->options.ctx, reason, text);
}

int offline_write(struct offline *o, const char *name, struct str content, struct err *err)
{
    const struct secret_dir *dir = &o->options.dir;
    CLEANUP_OFFLINE_BUF struct buf stored;
    struct err ignored = {0};
    buf_init(&stored, LIMIT_REQUEST_ARENA);
    if (dir->ops->read(dir->ctx, name, &stored, &ignored) == 0 && str_eq(buf_str(&stored), content))
        return 0;
    return dir->ops->write(dir->ctx, name, content, err);
}

void offline_put(struct offline *o, const char *owner, const char *key, struct str content)
{
    struct err err = {0};
    if (!o)
        return;
    const struct offline_name name = offline_name(OFFLINE_OWNER, str_of(owner), str_of(key));
    if (offline_write(o, name.text, content, &err) == 0)
        return;
    offline_warn(o, "OfflineCopyFailed", "cannot store %s for pods.offline_restart: %s", key,
                 err.text);
    if (o->options.dir.ops->remove(o->options.dir.ctx, name.text, &err) < 0)
        log_warn("an outdated copy of %s remains: %s", key, err.text);
}

bool offline_get(struct offline *o, const char *owner, const char *key, struct buf *content)
{
    struct err err = {0};
    if (!o)
        return false;
    const struct offline_name name = offline_name(OFFLINE_OWNER, str_of(owner), str_of(key));
    int rc = o->options.dir.ops->read(o->options.dir.ctx, name.text, content, &err);
    if (rc < 0 && rc != -E_NOT_FOUND)
        offline_warn(o, "OfflineCopyFailed", "cannot read the stored %s: %s", key, err.text);
    return rc == 0;
}

struct pruning {
    const struct secret_dir *dir;
    struct map groups;
    struct err err;
};

static int prune_file(void *arg, const char *name)
{
    struct pruning *p = arg;
    if (name[0] != OFFLINE_OWNER ||
        map_has(&p->groups, str_make(name, strnlen(name, OFFLINE_GROUP_LENGTH))))
        return 0;
    return p->dir->ops->remove(p->dir->ctx, name, &p->err);
}

void offline_prune(struct offline *o, const struct map *owners)
{
    struct map_iter it;
    struct str owner;
    void *value;
    int rc = 0;
    if (!o)
        return;
    struct pruning p = {.dir = &o->options.dir};
    for (map_iter_init(owners, &it); rc == 0 && map_iter_next(owners, &it, &owner, &value);) {
        const struct offline_name name = offline_name(OFFLINE_OWNER, owner, STR(""));
        rc = map_set(&p.groups, str_make(name.text, OFFLINE_GROUP_LENGTH), o, NULL);
    }
    if (rc == 0)
        rc = p.dir->ops->list(p.dir->ctx, prune_file, &p);
    map_done(&p.groups, NULL);
    if (rc < 0)
        offline_warn(o, "OfflineCopyFailed", "cannot erase the stored data of deleted pods: %s",
                     p.err.code ? p.err.text : err_text(rc));
}

int offline_new(const struct offline_options *options, struct offline **ret_offline)
{
    struct offline *o = mem_alloc(sizeof *o);
    if (!o) {
        options->dir.ops->close(options->dir.ctx);
        return -E_NOMEM;
    }
    *o = (struct offline){.options = *options,
                          .restore_at_ms = loop_now_ms(options->loop) + OFFLINE_AFTER_MS};
    *ret_offline = o;
    return 0;
}

void offline_free(struct offline *o)
{
    if (o)
        o->options.dir.ops->close(o->options.dir.ctx);
    mem_free(o);
}
