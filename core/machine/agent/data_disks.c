/*
 * Has the data disks prepared, and reports them in status.dataDisks and in an annotation of the
 * Node, which the scheduler and the provisioner read. It works without the API, and not at all on a
 * node that has no data disks.
 *
 *   read the status --> a step is due --> take it, for one disk at a time --+
 *        ^ ^        --> nothing is due: wait, or for hotplug --+            |
 *        | `---------------------------------------------------'            |
 *        `------------------------------------------------------------------'
 *
 * The status is also read during a long step. A step that fails is retried after a growing pause,
 * and its message stands for the disk meanwhile.
 *
 * After a restore or a reinstallation, only status.dataDisks still says which disks are this
 * node's. So it is not replaced until the appliance has stored their IDs.
 */
#include <stdlib.h>

#include "lib/base/backoff.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/base/map.h"
#include "lib/base/str_buffer.h"
#include "machine/agent/data_disks_annotation.h"
#include "machine/agent/parts.h"

enum {
    NEXT_STEP_MS = 100,
    POLL_MIN_MS = 1000,
    POLL_MAX_MS = 10 * 1000,
    SCAN_MAX_MS = 60 * 1000,
    RETRY_MIN_MS = 5000,
    RETRY_MAX_MS = 3600 * 1000,
    NAME_BYTES = 64,
    CAPACITY_STEP_PERCENT = 1,
};

struct failure {
    uint64_t step; /* see step_hash */
    int rc;
    char message[sizeof((struct err *)0)->text];
    int64_t retry_at_ms;
    struct backoff backoff;
};

enum former_state { FORMER_UNREAD, FORMER_DUE, FORMER_SENT, FORMER_DONE };

struct data_disks {
    struct machine_agent *agent;
    const struct machine_agent_options *options;
    const struct json *configured;
    struct arena arena;     /* of `published` */
    struct json *published; /* NULL: not known yet */
    enum former_state former;
    struct arena arguments_arena;
    struct json *arguments; /* of each poll; or NULL */
    struct node_writer annotation;
    struct map failures; /* by name */
    struct loop_timer poll;
    struct backoff poll_backoff;
    uint64_t device_changes;
    bool active, polling, poll_again;
    char preparing[NAME_BYTES]; /* or "" */
    char preparing_phase[sizeof "Formatting"];
    uint64_t preparing_step;
};

static void poll_in(struct data_disks *d, int64_t delay_ms)
{
    backoff_reset(&d->poll_backoff);
    d->poll_again = d->polling;
    if (d->active && !d->polling)
        loop_timer_set(d->options->loop, &d->poll, delay_ms);
}

/* Differs for another step, and for another disk. */
static uint64_t step_hash(const struct json *disk)
{
    const struct str id = json_path_str(disk, "id");
    return (str_hash(json_path_str(disk, "phase")) * 31 + str_hash(json_path_str(disk, "device"))) *
               31 +
           str_hash(json_path_str(disk, "step")) * 7 +
           str_hash(id.n ? id : json_path_str(disk, "wipeCode"));
}

static bool is_passing(int rc)
{
    return rc == -E_BUSY || rc == -E_UNAVAILABLE;
}

static void note_failure(struct data_disks *d, int rc, const char *message)
{
    struct failure *f = map_get(&d->failures, str_of(d->preparing));
    if (!f && (!(f = mem_zalloc(sizeof *f)) ||
               map_set(&d->failures, str_of(d->preparing), f, NULL) < 0)) {
        mem_free(f);
        return;
    }
    int64_t pause_ms = POLL_MIN_MS;
    if (is_passing(rc))
        backoff_reset(&f->backoff);
    else
        pause_ms = backoff_next(&f->backoff, RETRY_MIN_MS, RETRY_MAX_MS);
    f->retry_at_ms = loop_now_ms(d->options->loop) + pause_ms;
    f->step = d->preparing_step;
    f->rc = rc;
    str_shorten(f->message, sizeof f->message, str_of(message));
}

static void prepared(void *ctx, const struct operation_result *r)
{
    struct data_disks *d = ctx;
    const char *reason = json_path_cstr(r->body, "reason");
    if (r->rc < 0)
        note_failure(d, r->rc, r->message);
    else
        mem_free(map_remove(&d->failures, str_of(d->preparing)));
    if (reason[0])
        machine_agent_event(
            d->agent,
            !cstr_eq(reason, "DataDiskFormatted") && !str_starts(str_of(reason), STR("Mirror")),
            reason, "data disk \"%s\": %s", d->preparing, json_path_cstr(r->body, "message"));
    d->preparing[0] = 0;
    poll_in(d, r->rc < 0 ? POLL_MIN_MS : NEXT_STEP_MS);
}

static void prepare(struct data_disks *d, struct arena *a, const struct json *disk)
{
    const struct machine_operations *o = &d->options->operations;
    struct json *arguments = json_new(a, JSON_OBJECT);
    json_set_str(a, arguments, "name", json_path_str(disk, "name"));
    if (a->failed ||
        o->request(o->self, OPERATION_DATA_DISK_PREPARE, arguments, -1, prepared, d) < 0)
        return; /* it is still due at the next poll */
    str_shorten(d->preparing, sizeof d->preparing, json_path_str(disk, "name"));
    str_shorten(d->preparing_phase, sizeof d->preparing_phase, json_path_str(disk, "phase"));
    d->preparing_step = step_hash(disk);
    backoff_reset(&d->poll_backoff);
}

static bool has_phase(const struct json *disk, const char *phase)
{
    return str_is(json_path_str(disk, "phase"), phase);
}

/* While a step is being taken, the state of disks that are not mounted cannot be read. */
static bool is_hidden(const struct json *disk)
{
    return has_phase(disk, "Pending") && !json_get(disk, "due");
}

/* Of the step that is due; forgets that of any other. */
static const struct failure *failure_of(struct data_disks *d, const struct json *disk)
{
    const struct str name = json_path_str(disk, "name");
    const struct failure *f = map_get(&d->failures, name);
    if (f && f->step == step_hash(disk))
        return f;
    if (!is_hidden(disk))
        mem_free(map_remove(&d->failures, name));
    return NULL;
}

/* A step that can take hours comes last. */
static const struct json *next_due(struct data_disks *d, const struct json *disks)
{
    const struct json *slow = NULL;
    for (const struct json *disk = json_first(disks); disk; disk = disk->next) {
        const struct failure *f = failure_of(d, disk);
        if (!json_path_bool(disk, "due", false) ||
            (f && f->retry_at_ms > loop_now_ms(d->options->loop)))
            continue;
        if (!has_phase(disk, "Checking") && !has_phase(disk, "Formatting") &&
            !(has_phase(disk, "Ready") && json_get(disk, "step")))
            return disk;
        slow = slow ? slow : disk;
    }
    return slow;
}

static const struct json *find(const struct json *disks, struct str name)
{
    const struct json *disk = json_first(disks);
    while (disk && !str_eq(json_path_str(disk, "name"), name))
        disk = disk->next;
    return disk;
}

/* The size of a ZFS or Btrfs file system varies with its use. */
static void steady_capacity(struct arena *a, struct json *disk, const struct json *before)
{
    const int64_t was = json_path_i64(before, "capacityBytes", 0);
    const int64_t is = json_path_i64(disk, "capacityBytes", 0);
    if (is && llabs(is - was) < was / 100 * CAPACITY_STEP_PERCENT)
        json_set_i64(a, disk, "capacityBytes", was);
}

static struct json *describe(struct data_disks *d, struct arena *a, const struct json *found)
{
    const struct str name = json_path_str(found, "name");
    const struct json *before = find(d->published, name);
    const struct failure *f = failure_of(d, found);
    if (is_hidden(found) && before && !has_phase(before, "Ready")) {
        struct json *last = json_clone(a, before);
        if (has_phase(before, "Pending") && str_is(name, d->preparing)) { /* the wait is over */
            json_set_cstr(a, last, "phase", d->preparing_phase);
            json_remove(last, "message");
        }
        return last;
    }
    struct json *disk = json_clone(a, found);
    if (f && !has_phase(disk, "Ready")) {
        json_set_cstr(a, disk, "message", f->message);
        json_set_cstr(a, disk, "phase",
                      is_passing(f->rc)                            ? "Pending"
                      : f->rc == -E_EXISTS || f->rc == -E_CONFLICT ? "Refused"
                                                                   : "Failed");
    }
    if (f && has_phase(disk, "Ready") && json_get(disk, "mirror"))
        json_set_cstr(a, json_get(disk, "mirror"), "message", f->message);
    json_remove(disk, "due");
    json_remove(disk, "step");
    if (!has_phase(disk, "Refused") && !has_phase(disk, "Failed"))
        json_remove(disk, "wipeCode");
    steady_capacity(a, disk, before);
    return disk;
}

/* A former disk is refused until it is known as one. No event may advise to wipe it. */
static void warn_unavailable(struct data_disks *d, const struct json *disk)
{
    const char *name = json_path_cstr(disk, "name"), *message = json_path_cstr(disk, "message");
    if (has_phase(disk, "Refused") && d->former != FORMER_DONE)
        log_info("data disk \"%s\", unless the cluster knows it: %s", name, message);
    else
        machine_agent_event(d->agent, true, "DataDiskUnavailable", "data disk \"%s\": %s", name,
                            message);
}

static void finish_former(struct data_disks *d)
{
    d->former = FORMER_DONE;
    for (const struct json *disk = json_first(d->published); disk; disk = disk->next)
        if (has_phase(disk, "Refused"))
            warn_unavailable(d, disk);
    machine_agent_wake(d->agent, 0);
}

static void announce(struct data_disks *d, const struct json *disk)
{
    const char *name = json_path_cstr(disk, "name"), *message = json_path_cstr(disk, "message");
    const struct json *before = find(d->published, str_of(name));
    if (has_phase(before, json_path_cstr(disk, "phase")) &&
        cstr_eq(json_path_cstr(before, "message"), message))
        return;
    if (has_phase(disk, "Ready"))
        machine_agent_event(d->agent, false, "DataDiskReady", "data disk \"%s\" is ready", name);
    else if (has_phase(disk, "Missing") || has_phase(disk, "Refused") || has_phase(disk, "Failed"))
        warn_unavailable(d, disk);
}

static void publish(struct data_disks *d, const struct json *found)
{
    struct arena a;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    struct json *disks = json_new(&a, JSON_ARRAY);
    for (const struct json *disk = json_first(found); disk; disk = disk->next)
        json_append(&a, disks, describe(d, &a, disk));
    if (a.failed || (d->published && json_equal(disks, d->published))) {
        arena_done(&a);
        return;
    }
    for (const struct json *disk = json_first(disks); disk; disk = disk->next)
        announce(d, disk);
    arena_done(&d->arena);
    d->arena = a;
    d->published = disks;
    backoff_reset(&d->poll_backoff);
    machine_agent_wake(d->agent, 0);
}

static struct json *all_failed(struct data_disks *d, struct arena *a, const char *message)
{
    struct json *disks = json_new(a, JSON_ARRAY);
    const char *text = arena_printf(a, "cannot read the state of the data disks: %s", message);
    for (const struct json *m = json_first(d->configured); m && text; m = m->next) {
        struct json *disk = json_append(a, disks, json_new(a, JSON_OBJECT));
        json_set_str(a, disk, "name", m->key);
        json_set_cstr(a, disk, "phase", "Failed");
        json_set_cstr(a, disk, "message", text);
    }
    return disks;
}

/* The appliance reads all disks while one is not found, and hears of a new one by hotplug. Only a
 * poll records that a mirror has lost a member. */
static int64_t max_poll_ms(const struct data_disks *d)
{
    int64_t ms = POLL_MAX_MS;
    for (const struct json *disk = json_first(d->published); disk; disk = disk->next) {
        if (has_phase(disk, "Ready") && json_path(disk, "mirror.members"))
            return POLL_MAX_MS;
        if (d->options->appliance && (has_phase(disk, "Missing") || has_phase(disk, "Refused")))
            ms = SCAN_MAX_MS;
    }
    return ms;
}

static void polled(void *ctx, const struct operation_result *r)
{
    struct data_disks *d = ctx;
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    const struct json *found = r->rc == 0 ? json_get(r->body, "disks") : NULL;
    const struct json *due = d->preparing[0] || d->poll_again ? NULL : next_due(d, found);
    d->polling = false;
    if (r->rc == 0)
        publish(d, found);
    else if (!is_passing(r->rc))
        publish(d, all_failed(d, &a, r->message));
    if (d->former == FORMER_SENT && !is_passing(r->rc))
        finish_former(d);
    if (due)
        prepare(d, &a, due);
    d->active = r->rc < 0 || json_count(found) || d->former == FORMER_DUE;
    const int64_t poll_ms = backoff_next_exact(&d->poll_backoff, POLL_MIN_MS, max_poll_ms(d));
    if (d->active)
        loop_timer_set(d->options->loop, &d->poll, d->poll_again ? 0 : poll_ms);
    d->poll_again = false;
}

static void poll_status(void *ctx)
{
    struct data_disks *d = ctx;
    const struct machine_operations *o = &d->options->operations;
    const int rc = o->request(o->self, OPERATION_DATA_DISKS_STATUS, d->arguments, -1, polled, d);
    d->polling = rc == 0;
    if (d->polling && d->former == FORMER_DUE)
        d->former = FORMER_SENT;
    if (rc < 0)
        loop_timer_set(d->options->loop, &d->poll, POLL_MIN_MS);
}

/* In other phases, the ID may be that of a foreign disk. */
static struct str own_id(const struct json *disk)
{
    const bool is_own = has_phase(disk, "Ready") || has_phase(disk, "Missing") ||
                        has_phase(disk, "Mounting") || has_phase(disk, "Checking");
    return is_own ? json_path_str(disk, "id") : STR("");
}

static void read_former(struct data_disks *d, const struct json *machine)
{
    struct arena *a = &d->arguments_arena;
    struct json *arguments = NULL;
    for (const struct json *disk = json_first(json_path(machine, "status.dataDisks")); disk;
         disk = disk->next) {
        const struct str name = json_path_str(disk, "name"), id = own_id(disk);
        if (!id.n || str_eq(id, own_id(find(d->published, name))))
            continue;
        arguments = arguments ? arguments : json_new(a, JSON_OBJECT);
        json_set_str(a, json_object_at(a, arguments, "former"), name.p, id);
    }
    if (a->failed) {
        arena_done(a);
        arena_init(a, LIMIT_RECONCILE_ARENA);
        machine_agent_wake(d->agent, POLL_MIN_MS);
        return;
    }
    if (!arguments) {
        finish_former(d);
        return;
    }
    d->arguments = arguments;
    d->former = FORMER_DUE;
    d->active = true;
    poll_in(d, 0);
}

static void sync_data_disks(void *self, const struct json *machine, const struct json *node)
{
    struct data_disks *d = self;
    if (d->former == FORMER_UNREAD)
        read_former(d, machine);
    if (d->published) {
        if (d->former == FORMER_DONE)
            machine_agent_set_status(d->agent, "dataDisks",
                                     json_count(d->published) ? d->published : NULL);
        data_disks_annotation_sync(&d->annotation, d->agent, d->published, node);
    } else if (!d->active &&
               (json_path(machine, "status.dataDisks") || data_disks_annotation_of(node).n)) {
        d->active = true; /* the last one has been removed from the configuration */
        poll_in(d, 0);
    }
}

static void take_report(void *self, const struct machine_report *report)
{
    struct data_disks *d = self;
    const bool first = !d->published && !d->polling;
    if (report->device_changes != d->device_changes && !first)
        poll_in(d, POLL_MIN_MS);
    d->device_changes = report->device_changes;
}

static int start(struct machine_agent *agent, void **ret_self)
{
    struct data_disks *d = mem_zalloc(sizeof *d);
    if (!d)
        return -E_NOMEM;
    d->agent = agent;
    d->options = machine_agent_options(agent);
    d->configured = json_path(d->options->settings, "storage.data_disks");
    d->active = json_count(d->configured);
    arena_init(&d->arena, LIMIT_RECONCILE_ARENA);
    arena_init(&d->arguments_arena, LIMIT_RECONCILE_ARENA);
    d->former = d->options->appliance ? FORMER_UNREAD : FORMER_DONE;
    loop_timer_init(&d->poll, poll_status, d);
    poll_in(d, 0);
    *ret_self = d;
    return 0;
}

static void stop(void *self)
{
    struct data_disks *d = self;
    d->options->operations.cancel(d->options->operations.self, d);
    loop_timer_cancel(d->options->loop, &d->poll);
    node_writer_done(&d->annotation);
    map_done(&d->failures, mem_free);
    arena_done(&d->arena);
    arena_done(&d->arguments_arena);
    mem_free(d);
}

const struct machine_part machine_part_data_disks = {.name = "data disks",
                                                     .start = start,
                                                     .sync = sync_data_disks,
                                                     .report = take_report,
                                                     .stop = stop};
