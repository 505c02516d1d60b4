/*
 * Tracked caches; see offline.h.
 *
 * The file with the empty key marks a copy as complete. It is written when every object has been,
 * and removed when a write fails: a missing pod would be stopped, and a missing NetworkPolicy
 * would open one. Objects that come or go are written at once, and updates are gathered.
 */
#include <stdio.h>

#include "kube/client/cache_int.h"
#include "kube/client/offline_int.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"

enum {
    GATHER_MS = 2000,
    RETRY_MS = 30 * 1000,
    RESTORE_RETRY_MS = 1000,
    WRITES_MAX = 4, /* in one turn of the loop, since each waits for the disk */
    PAUSE_MS = 5,
    KEY_BYTES = 2048, /* a cache holds no object with a longer one */
};

struct copy {
    struct offline *offline;
    struct cache *cache;
    struct buf group;
    struct map pending; /* "namespace/name" of objects to write or remove */
    bool resync;        /* the files are to be compared with the whole cache */
    bool complete, failing, counted;
    struct loop_timer flush, restore;
    struct err err;
};

static const struct secret_dir *dir_of(const struct copy *c)
{
    return &c->offline->options.dir;
}

static struct offline_name name_of(const struct copy *c, struct str key)
{
    return offline_name(OFFLINE_CACHE, buf_str(&c->group), key);
}

/* ---- writing ---- */

static bool mark_pending(void *ctx, struct object *o)
{
    struct copy *c = ctx;
    char key[KEY_BYTES];
    STR_MUST_FORMAT(key, sizeof key, "%s/%s", o->namespace, o->name);
    c->resync |= map_set(&c->pending, str_of(key), c, NULL) < 0;
    return true;
}

struct sweep {
    struct copy *copy;
    struct offline_name mark;
    struct map wanted; /* file names */
};

static int sweep_file(void *arg, const char *name)
{
    struct sweep *s = arg;
    if (strncmp(name, s->mark.text, OFFLINE_GROUP_LENGTH) != 0 || cstr_eq(name, s->mark.text) ||
        map_has(&s->wanted, str_of(name)))
        return 0;
    return dir_of(s->copy)->ops->remove(dir_of(s->copy)->ctx, name, &s->copy->err);
}

static int resync(struct copy *c)
{
    struct sweep s = {.copy = c, .mark = name_of(c, STR(""))};
    struct map_iter it;
    struct str key;
    void *value;
    c->resync = false;
    cache_each(c->cache, mark_pending, c);
    int rc = c->resync ? -E_NOMEM : 0;
    for (map_iter_init(&c->pending, &it); rc == 0 && map_iter_next(&c->pending, &it, &key, &value);)
        rc = map_set(&s.wanted, str_of(name_of(c, key).text), c, NULL);
    if (rc == 0)
        rc = dir_of(c)->ops->list(dir_of(c)->ctx, sweep_file, &s);
    map_done(&s.wanted, NULL);
    return rc;
}

static int write_object(struct copy *c, struct str key)
{
    const struct offline_name file = name_of(c, key);
    char namespace[KEY_BYTES];
    STR_MUST_COPY(namespace, sizeof namespace, key);
    char *name = strchr(namespace, '/');
    *name++ = 0;
    const struct object *o = cache_get(c->cache, namespace, name);
    return o ? offline_write(c->offline, file.text, o->json, &c->err)
             : dir_of(c)->ops->remove(dir_of(c)->ctx, file.text, &c->err);
}

static void write_failed(struct copy *c, int rc)
{
    if (!c->failing)
        offline_warn(c->offline, "OfflineCopyFailed",
                     "cannot store %s, so pods.offline_restart is suspended; will retry: %s",
                     c->cache->path, c->err.code ? c->err.text : err_text(rc));
    if (dir_of(c)->ops->remove(dir_of(c)->ctx, name_of(c, STR("")).text, &c->err) < 0)
        log_warn("an outdated copy of %s remains: %s", c->cache->path, c->err.text);
    c->failing = c->resync = true;
    c->complete = false;
    loop_timer_set(c->offline->options.loop, &c->flush, RETRY_MS);
}

static void flush(void *ctx)
{
    struct copy *c = ctx;
    struct map_iter it;
    struct str key;
    void *value;
    c->err = (struct err){0};
    int rc = c->resync ? resync(c) : 0;
    map_iter_init(&c->pending, &it);
    for (int n = 0; rc == 0 && n < WRITES_MAX && map_iter_next(&c->pending, &it, &key, &value); n++)
        if ((rc = write_object(c, key)) == 0)
            map_remove(&c->pending, key);
    if (rc == 0 && !c->pending.count && !c->complete) {
        rc = offline_write(c->offline, name_of(c, STR("")).text, STR(""), &c->err);
        c->complete = rc == 0;
        c->failing &= !c->complete;
    }
    if (rc < 0)
        write_failed(c, rc);
    else if (c->pending.count)
        loop_timer_set(c->offline->options.loop, &c->flush, PAUSE_MS);
}

static void changed(void *ctx, struct object *old, struct object *new)
{
    struct copy *c = ctx;
    if (!c->cache->synced || c->cache->restored)
        return;
    mark_pending(c, new ? new : old);
    bool urgent = !old || !new || !cstr_eq(old->uid, new->uid) || old->deleting != new->deleting;
    if (!loop_timer_armed(&c->flush) || (urgent && !c->failing))
        loop_timer_set(c->offline->options.loop, &c->flush, urgent ? 0 : GATHER_MS);
}

static void stop_counting(struct copy *c)
{
    c->offline->restored -= c->counted;
    c->counted = false;
}

static void synced(void *ctx)
{
    struct copy *c = ctx;
    if (c->cache->restored)
        return;
    stop_counting(c);
    c->resync = true;
    loop_timer_cancel(c->offline->options.loop, &c->restore);
    loop_timer_set(c->offline->options.loop, &c->flush, 0);
}

/* ---- restoring ---- */

struct loading {
    struct copy *copy;
    struct offline_name mark;
    bool marked;
    struct arena arena;
    struct json *items;
};

static int load_file(void *arg, const char *name)
{
    struct loading *l = arg;
    struct copy *c = l->copy;
    CLEANUP_OFFLINE_BUF struct buf text;
    struct json *tree;
    buf_init(&text, LIMIT_REQUEST_ARENA);
    l->marked |= cstr_eq(name, l->mark.text);
    if (strncmp(name, l->mark.text, OFFLINE_GROUP_LENGTH) != 0 || cstr_eq(name, l->mark.text))
        return 0;
    int rc = dir_of(c)->ops->read(dir_of(c)->ctx, name, &text, &c->err);
    if (rc == 0)
        rc = json_parse(&l->arena, arena_str(&l->arena, buf_str(&text)), NULL, &tree, &c->err);
    if (rc == 0)
        json_append(&l->arena, l->items, tree);
    return l->arena.failed ? -E_NOMEM : rc;
}

/* Everything is read first, so that a damaged file leaves the cache untouched. */
static int load(struct copy *c)
{
    struct loading l = {.copy = c, .mark = name_of(c, STR(""))};
    arena_init(&l.arena, (size_t)LIMIT_REQUEST_ARENA * 16);
    l.items = json_new(&l.arena, JSON_ARRAY);
    int rc = dir_of(c)->ops->list(dir_of(c)->ctx, load_file, &l);
    if (rc == 0 && !l.marked)
        rc = err_set(&c->err, E_NOT_FOUND, "there is no complete copy");
    if (rc == 0) {
        c->cache->restored = c->counted = true;
        c->offline->restored++;
        cache_list_begin(c->cache);
    }
    for (const struct json *j = json_first(l.items); j && rc == 0; j = j->next)
        rc = cache_list_item(c->cache, j);
    arena_done(&l.arena);
    return rc;
}

static void restore(void *ctx)
{
    struct copy *c = ctx;
    struct cache *cache = c->cache;
    const struct reflector *r = &cache->reflector;
    if (cache->synced)
        return;
    if (r->continue_token || r->last_status == 401 || r->last_status == 403) {
        loop_timer_set(c->offline->options.loop, &c->restore, RESTORE_RETRY_MS);
        return;
    }
    cache->depth++; /* a listener may free the cache */
    int rc = load(c);
    if (rc < 0) {
        offline_warn(c->offline, "OfflineCopyFailed", "cannot restore %s from disk: %s",
                     cache->path, c->err.code ? c->err.text : err_text(rc));
    } else {
        offline_warn(c->offline, "OfflineRestart",
                     "no API server responded: using the last known %s", cache->path);
        cache_list_end(cache, 0);
    }
    if (--cache->depth == 0 && cache->freed)
        cache_free(cache);
}

/* ---- life ---- */

static void copy_free(void *ctx)
{
    struct copy *c = ctx;
    stop_counting(c);
    loop_timer_cancel(c->offline->options.loop, &c->flush);
    loop_timer_cancel(c->offline->options.loop, &c->restore);
    map_done(&c->pending, NULL);
    buf_done(&c->group);
    mem_free(c);
}

int offline_track(struct offline *o, struct cache *cache)
{
    static const struct cache_handlers handlers = {changed, synced};
    if (!o || !cache)
        return 0;
    struct copy *c = mem_alloc(sizeof *c);
    if (!c)
        return -E_NOMEM;
    *c = (struct copy){.offline = o, .cache = cache};
    loop_timer_init(&c->flush, flush, c);
    loop_timer_init(&c->restore, restore, c);
    buf_init(&c->group, LIMIT_HEADER_BYTES);
    buf_printf(&c->group, "%s?%s", cache->path, cache->field_selector ? cache->field_selector : "");
    if (c->group.failed || cache_listen(cache, &handlers, c, NULL) < 0) {
        copy_free(c);
        return -E_NOMEM;
    }
    cache->on_free = copy_free;
    cache->on_free_ctx = c;
    int64_t delay_ms = o->restore_at_ms - loop_now_ms(o->options.loop);
    if (delay_ms <= 0)
        delay_ms = o->restored ? 0 : OFFLINE_AFTER_MS;
    loop_timer_set(o->options.loop, &c->restore, delay_ms);
    return 0;
}
