/* See crash_handler.h. The signal handlers neither allocate nor lock. */
#include "controlplane/quarantine/crash_handler.h"

#include <stdlib.h>

#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/loop/activity.h"
#include "lib/port/crash_signals.h"
#include "lib/port/disk_dir.h"

#define FILE_NAME "crashes"

/* Ticks are counted, not time: a paused virtual machine, whose CPU clock may jump, adds one. */
enum {
    SPIN_TICKS = CRASH_SPIN_S * CRASH_TICKS_PER_S,
    NESTED_SPIN_TICKS = 6 * SPIN_TICKS, /* for a loop around activities that do end */
};

/* At file scope, because a signal handler has no context. */
static struct {
    bool installed;
    struct activities *volatile activities; /* NULL: nothing is recorded */
    const struct store *store;
    struct loop *loop;
    struct disk disk;
    struct disk_file *file; /* NULL: not open */
    unsigned used_slots;
} handler;

static void write_slots(unsigned from, unsigned to, const struct crash *c)
{
    for (unsigned slot = from; handler.file && slot < to; slot++) {
        const int rc =
            handler.disk.ops->write(handler.disk.ctx, handler.file, slot * sizeof *c, c, sizeof *c);
        if (rc == 0)
            continue;
        log_warn("cannot write store/" FILE_NAME ": %s; a controller that crashes may do so again",
                 err_text(rc));
        return;
    }
}

static void copy_or_omit(char *to, size_t size, const char *text)
{
    if (!str_copy(to, size, str_of(text)))
        to[0] = 0;
}

static void record(const struct activity *a, const char *cause)
{
    const unsigned slot = handler.used_slots < CRASH_SLOTS ? handler.used_slots : CRASH_SLOTS - 1;
    char text[CRASH_DESCRIPTION_BYTES];
    handler.activities = NULL;
    struct crash c = {.time_us = loop_realtime_ns(handler.loop) / 1000};
    copy_or_omit(c.release, sizeof c.release, keelson_version);
    copy_or_omit(c.component, sizeof c.component, a->component);
    copy_or_omit(c.cause, sizeof c.cause, cause);
    write_slots(slot, slot + 1, &c); /* reading the rest may crash again */
    copy_or_omit(c.index, sizeof c.index, a->index);
    copy_or_omit(c.key, sizeof c.key, a->key);
    copy_or_omit(c.resource, sizeof c.resource, a->resource);
    copy_or_omit(c.namespace, sizeof c.namespace, a->namespace);
    copy_or_omit(c.name, sizeof c.name, a->name);
    c.revision = store_revision(handler.store);
    if (a->revision > 0 && a->revision < c.revision)
        c.revision = a->revision;
    write_slots(slot, slot + 1, &c);
    crash_describe(&c, text);
    log_err("%s: this is a bug in Keelson", text);
}

static struct activity *running(void)
{
    struct activities *all = handler.activities;
    if (!all || !all->depth || all->depth > ACTIVITY_MAX_DEPTH)
        return NULL;
    struct activity *a = &all->stack[all->depth - 1];
    return a->component ? a : NULL;
}

static void on_crash(const char *cause)
{
    const struct activity *a = running();
    if (a)
        record(a, cause);
}

static void on_tick(void)
{
    struct activity *a = running();
    if (!a || a->in_api)
        return;
    if (++a->ticks <= SPIN_TICKS && ++handler.activities->total_ticks <= NESTED_SPIN_TICKS)
        return;
    record(a, "was stuck in a loop");
    abort();
}

void crash_handler_install(void)
{
    handler.installed = true;
    const int rc = crash_signals_install((struct crash_callbacks){on_crash, on_tick});
    if (rc < 0)
        log_warn("cannot watch for controllers that crash or are stuck: %s", err_text(rc));
}

bool crash_handler_read(unsigned slot, struct crash *ret_crash)
{
    struct crash c;
    const struct disk d = handler.disk;
    size_t n;
    if (!handler.file || slot >= CRASH_SLOTS ||
        d.ops->read(d.ctx, handler.file, slot * sizeof c, &c, sizeof c, &n) < 0 || n != sizeof c ||
        !crash_is_valid(&c) || !cstr_eq(c.release, keelson_version))
        return false;
    *ret_crash = c;
    return true;
}

void crash_handler_clear(void)
{
    write_slots(0, handler.used_slots, &(struct crash){0});
    handler.used_slots = 0;
}

static int open_file(int dir_fd, struct err *err)
{
    int rc = disk_dir_open(dir_fd, &handler.disk);
    if (rc == 0)
        rc = handler.disk.ops->open(handler.disk.ctx, FILE_NAME, true, &handler.file);
    return rc < 0 ? err_set(err, -rc, FILE_NAME ": open: %s", err_text(rc)) : 0;
}

void crash_handler_open(int dir_fd, struct loop *loop, const struct store *store)
{
    struct err err = {0};
    if (!handler.installed)
        return;
    const int rc = open_file(dir_fd, &err);
    for (struct crash c; crash_handler_read(handler.used_slots, &c);)
        handler.used_slots++;
    if (rc < 0)
        log_warn("store directory: %s; a controller that crashes may do so again", err.text);
    else
        write_slots(handler.used_slots, CRASH_SLOTS, &(struct crash){0});
    handler.store = store;
    handler.loop = loop;
    handler.activities = loop_activities(loop);
}

void crash_handler_close(void)
{
    handler.activities = NULL;
    if (handler.file)
        handler.disk.ops->close(handler.disk.ctx, handler.file);
    if (handler.disk.ops)
        handler.disk.ops->done(handler.disk.ctx);
    handler.file = NULL;
    handler.disk = (struct disk){0};
    handler.used_slots = 0;
}
