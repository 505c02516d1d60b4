/*
 * Has the disks of `storage.existing_disks` mounted, and reports them in status.existingDisks. That
 * works without the API, at hotplug and at least every minute. Reading what the disks hold, for
 * status.diskContents, wakes them, so that happens only at the start and at hotplug, and for an
 * entry that is not mounted also in the minute after. A node that has only its system disk and has
 * never had such an entry requests nothing.
 */
#include "lib/base/backoff.h"
#include "lib/base/limits.h"
#include "lib/port/existing_disk.h"
#include "lib/port/file.h"
#include "machine/agent/parts.h"
#include "machine/agent/throttle.h"

enum { SETTLE_MS = 1000, BUSY_MS = 5000, POLL_MAX_MS = 60 * 1000 };

/* An operation that is requested by a timer, once at a time. */
struct job {
    struct existing_disks *part;
    enum machine_operation operation;
    operation_done_fn *done;
    struct loop_timer timer;
    struct backoff backoff;
    bool wanted, running, again;
    bool unchanged; /* the next run only polls */
};

struct existing_disks {
    struct machine_agent *agent;
    const struct machine_agent_options *options;
    const struct json *configured;
    struct job mount, list;
    struct throttle contents;
    uint64_t device_changes;
};

static void run_in(struct job *j, int64_t delay_ms)
{
    backoff_reset(&j->backoff);
    j->unchanged = false;
    j->again = j->running;
    if (j->wanted && !j->running)
        loop_timer_set(j->part->options->loop, &j->timer, delay_ms);
}

static bool is_passing(int rc)
{
    return rc == -E_BUSY || rc == -E_UNAVAILABLE;
}

static void finish(struct job *j, int rc, bool repeat)
{
    j->running = false;
    if (j->again || is_passing(rc)) {
        run_in(j, j->again ? SETTLE_MS : BUSY_MS);
    } else if (repeat) {
        const int64_t delay_ms = backoff_next_exact(&j->backoff, BUSY_MS, POLL_MAX_MS);
        j->unchanged = rc == 0 && delay_ms == POLL_MAX_MS; /* a new disk may be slow to respond */
        loop_timer_set(j->part->options->loop, &j->timer, delay_ms);
    }
}

static void run(void *ctx)
{
    struct job *j = ctx;
    const struct machine_operations *o = &j->part->options->operations;
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    struct json *arguments = json_new(&a, JSON_OBJECT);
    json_set_bool(&a, arguments, "unchanged", j->unchanged);
    j->running = true;
    if (o->request(o->self, j->operation, arguments, -1, j->done, j) < 0)
        finish(j, -E_BUSY, true);
}

static void announce(struct existing_disks *d, const struct json *disk, const struct json *before)
{
    for (const struct json *was = json_first(before); was; was = was->next)
        if (json_equal(json_get(was, "name"), json_get(disk, "name")) &&
            json_equal(json_get(was, "phase"), json_get(disk, "phase")) &&
            str_eq(json_path_str(was, "message"), json_path_str(disk, "message")))
            return;
    const char *phase = json_path_cstr(disk, "phase"), *message = json_path_cstr(disk, "message");
    const bool ready = cstr_eq(phase, "Ready");
    machine_agent_event(d->agent, !ready, ready ? "ExistingDiskReady" : "ExistingDiskUnavailable",
                        "existing disk \"%s\" is %s%s%s", json_path_cstr(disk, "name"), phase,
                        message[0] ? ": " : "", message);
}

static struct json *all_failed(struct existing_disks *d, struct arena *a,
                               const struct operation_result *r)
{
    struct json *disks = json_new(a, JSON_ARRAY);
    const bool on_host = r->rc == -E_UNSUPPORTED;
    for (const struct json *entry = json_first(d->configured); entry; entry = entry->next) {
        struct json *disk = json_append(a, disks, json_new(a, JSON_OBJECT));
        json_set_cstr(a, disk, "message",
                      on_host ? "only the appliance mounts disks. Mount it yourself" : r->message);
        json_set_str(a, disk, "name", entry->key);
        json_set_cstr(a, disk, "phase", on_host ? "Refused" : "Failed");
    }
    return disks;
}

static void mounted(void *ctx, const struct operation_result *r)
{
    struct job *j = ctx;
    struct existing_disks *d = j->part;
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    const struct json *disks = r->rc == 0 ? json_get(r->body, "disks") : all_failed(d, &a, r);
    const struct json *before = machine_agent_get_status(d->agent, &a, "existingDisks");
    if (!is_passing(r->rc) && !a.failed) {
        for (const struct json *disk = json_first(disks); disk; disk = disk->next)
            announce(d, disk, before);
        machine_agent_set_status(d->agent, "existingDisks", json_count(disks) ? disks : NULL);
    }
    finish(j, r->rc, r->rc != -E_UNSUPPORTED && (r->rc < 0 || json_count(disks)));
}

static void listed(void *ctx, const struct operation_result *r)
{
    struct job *j = ctx;
    const struct json *contents = json_get(r->body, "contents");
    if (!is_passing(r->rc))
        throttle_set(&j->part->contents, json_count(contents) ? contents : NULL);
    if (r->rc < 0 && !is_passing(r->rc))
        machine_agent_event(j->part->agent, true, "HardwareScanFailed",
                            "Cannot read what the disks hold: %s", r->message);
    finish(j, r->rc, false);
}

static void want(struct job *j, bool wanted)
{
    if (wanted && !j->wanted) {
        j->wanted = true;
        run_in(j, 0);
    }
}

static void sync_existing_disks(void *self, const struct json *machine, const struct json *node)
{
    struct existing_disks *d = self;
    bool has_others = json_path(machine, "status.diskContents");
    (void)node;
    for (const struct json *m = json_first(json_path(machine, "status.disks")); m; m = m->next)
        has_others |= !json_path_bool(m, "system", false);
    want(&d->list, has_others && d->options->appliance);
    want(&d->mount, json_path(machine, "status.existingDisks")); /* the last one was removed */
}

static void take_report(void *self, const struct machine_report *report)
{
    struct existing_disks *d = self;
    if (report->device_changes == d->device_changes)
        return;
    d->device_changes = report->device_changes;
    run_in(&d->list, SETTLE_MS);
    if (json_count(d->configured))
        run_in(&d->mount, SETTLE_MS);
}

static int start(struct machine_agent *agent, void **ret_self)
{
    struct existing_disks *d = mem_zalloc(sizeof *d);
    if (!d)
        return -E_NOMEM;
    d->agent = agent;
    d->options = machine_agent_options(agent);
    d->configured = json_path(d->options->settings, "storage.existing_disks");
    d->mount = (struct job){.part = d, .operation = OPERATION_EXISTING_DISKS, .done = mounted};
    d->list = (struct job){.part = d, .operation = OPERATION_DISK_CONTENTS, .done = listed};
    loop_timer_init(&d->mount.timer, run, &d->mount);
    loop_timer_init(&d->list.timer, run, &d->list);
    throttle_init(&d->contents, agent, "diskContents");
    /* A restored status may not know of a disk that is still mounted. */
    want(&d->mount, json_count(d->configured) ||
                        (d->options->appliance && file_exists(FILE_HERE, EXISTING_DISKS_DIR)));
    *ret_self = d;
    return 0;
}

static void cancel(struct job *j)
{
    const struct machine_agent_options *o = j->part->options;
    o->operations.cancel(o->operations.self, j);
    loop_timer_cancel(o->loop, &j->timer);
}

static void stop(void *self)
{
    struct existing_disks *d = self;
    cancel(&d->mount);
    cancel(&d->list);
    throttle_done(&d->contents);
    mem_free(d);
}

const struct machine_part machine_part_existing_disks = {.name = "existing disks",
                                                         .start = start,
                                                         .sync = sync_existing_disks,
                                                         .report = take_report,
                                                         .stop = stop};
