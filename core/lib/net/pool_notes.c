/* See pool_notes.h. The first note is published at once, and further changes once a tick. */
#include "lib/net/pool_notes.h"

#include "lib/base/log.h"
#include "lib/base/mem.h"
#include "lib/base/str_buffer.h"
#include "lib/port/machine_report.h"

struct note {
    struct list link;
    const char *pool_name;
    int64_t until_ms;
    char message[CLIENT_POOL_MESSAGE_BYTES];
};

static void remove_expired(struct pool_notes *n, int64_t now_ms)
{
    struct note *note, *next;
    LIST_EACH_SAFE (note, next, &n->notes, link) {
        if (note->until_ms > now_ms)
            continue;
        list_remove(&note->link);
        mem_free(note);
        n->changed = true;
    }
}

static void tick(void *ctx)
{
    struct pool_notes *n = ctx;
    char lines[REPORT_POOLS_BYTES];
    const struct note *note;
    size_t size = 0;
    remove_expired(n, loop_now_ms(n->loop));
    LIST_EACH (note, &n->notes, link)
        if (str_format(lines + size, sizeof lines - size, "%s\n", note->message))
            size += strlen(lines + size);
    if (n->changed)
        n->publish(n->ctx, str_make(lines, size));
    n->changed = false;
    if (!list_empty(&n->notes))
        loop_timer_set(n->loop, &n->tick, POOL_NOTES_TICK_MS);
}

static struct note *find(const struct pool_notes *n, const char *pool_name)
{
    struct note *note;
    LIST_EACH (note, &n->notes, link)
        if (cstr_eq(note->pool_name, pool_name))
            return note;
    return NULL;
}

static void report(void *ctx, const char *pool_name, const char *message)
{
    struct pool_notes *n = ctx;
    struct note *note = find(n, pool_name);
    if (!note) {
        log_warn("%s", message);
        if (!(note = mem_zalloc(sizeof *note)))
            return;
        note->pool_name = pool_name;
        list_push_back(&n->notes, &note->link);
    }
    note->until_ms = loop_now_ms(n->loop) + SHARE_REPORTED_MS;
    n->changed |= !cstr_eq(note->message, message);
    str_shorten(note->message, sizeof note->message, str_of(message));
    if (!loop_timer_armed(&n->tick))
        tick(n);
}

struct client_pool_reporter pool_notes_reporter(struct pool_notes *n)
{
    return (struct client_pool_reporter){n ? report : NULL, n};
}

void pool_notes_init(struct pool_notes *n, struct loop *loop,
                     void (*publish)(void *ctx, struct str lines), void *ctx)
{
    *n = (struct pool_notes){.loop = loop, .publish = publish, .ctx = ctx};
    list_init(&n->notes);
    loop_timer_init(&n->tick, tick, n);
}

void pool_notes_done(struct pool_notes *n)
{
    remove_expired(n, INT64_MAX);
    loop_timer_cancel(n->loop, &n->tick);
}
