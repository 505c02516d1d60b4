/* See findings.h. */
#include "machine/agent/findings.h"

#include "kube/health/findings.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/port/file.h"

#define RECORD "findings.json"

enum { RECORD_MAX_BYTES = 1024 * 1024, ALL_SCANS = (1 << FINDINGS_SCAN__COUNT) - 1 };

static int64_t now_ms(const struct findings *f)
{
    return loop_now_ms(machine_agent_options(f->agent)->loop);
}

/* ---- the list ---- */

static struct json *parse_list(const struct findings *f, struct arena *a)
{
    struct json *list = NULL;
    const struct str text = arena_str(a, buf_str(&f->list));
    return text.n && json_parse(a, text, NULL, &list, &(struct err){0}) == 0 &&
                   json_is(list, JSON_ARRAY)
               ? list
               : json_new(a, JSON_ARRAY);
}

static void load(struct findings *f)
{
    const int dir_fd = machine_agent_options(f->agent)->dir_fd;
    CLEANUP_FREE char *text = file_exists(dir_fd, RECORD) ? mem_alloc(RECORD_MAX_BYTES) : NULL;
    struct err err = {0};
    size_t n;
    if (text && file_read(dir_fd, RECORD, text, RECORD_MAX_BYTES, &n, &err) == 0)
        buf_append(&f->list, text, n);
    else if (text)
        log_warn("cannot read this node's findings: %s", err.text);
}

static void save(struct findings *f, bool again)
{
    struct err err = {0};
    f->unsaved = file_write_atomic(machine_agent_options(f->agent)->dir_fd, RECORD,
                                   buf_str(&f->list), 0600, &err) < 0;
    if (f->unsaved && !again)
        log_warn("only the API keeps this node's findings: %s", err.text);
}

/* False: out of memory. */
static bool commit(struct findings *f, struct arena *a, const struct json *list)
{
    struct buf text;
    buf_init(&text, RECORD_MAX_BYTES);
    if (!a->failed && json_count(list))
        json_write(&text, list);
    if (a->failed || text.failed) {
        buf_done(&text);
        return false;
    }
    const bool changed = !str_eq(buf_str(&text), buf_str(&f->list));
    buf_done(&f->list);
    f->list = text;
    if (f->merged)
        machine_agent_set_status(f->agent, "findings", json_count(list) ? list : NULL);
    if (changed) {
        machine_agent_wake(f->agent, 0); /* for the screen */
        save(f, f->unsaved);
    }
    return true;
}

static bool observe(struct findings *f, const struct json *observations)
{
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    struct json *list = parse_list(f, &a);
    const int64_t time_ms = loop_realtime_ns(machine_agent_options(f->agent)->loop) / 1000000;
    for (const struct json *o = json_first(observations); o && !a.failed; o = o->next) {
        /* Network disks and removable media often disappear with errors. */
        if (json_get(o, "absent") && !map_get(&f->fixed_disks, json_path_str(o, "source")))
            continue;
        struct json *observation = json_clone(&a, o);
        if (!observation)
            break;
        json_remove(observation, "absent");
        const struct json *raised = health_findings_observe(&a, list, observation, time_ms);
        if (raised)
            machine_agent_event(f->agent, true, json_path_cstr(raised, "reason"), "%s",
                                json_path_cstr(raised, "message"));
    }
    return commit(f, &a, list);
}

/* ---- scans ---- */

static void scan_next(struct findings *f);

/* Only the disk of the data directory can hold up a scan. No other can start then, so that is a
 * finding of its own. */
static void observe_timeout(struct findings *f, bool timed_out)
{
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    struct json *list = json_new(&a, JSON_ARRAY);
    struct json *o = json_append(&a, list, json_new(&a, JSON_OBJECT));
    json_set_cstr(&a, o, "reason", FINDING_IO_ERRORS);
    json_set_cstr(&a, o, "source", "kernel");
    json_set_i64(&a, o, "count", timed_out);
    json_set_cstr(&a, o, "message",
                  "a disk has not responded for minutes, and other faults may go unreported until "
                  "it does. Read the kernel's log, and copy that disk's volumes");
    if (a.failed || !observe(f, list))
        log_warn("cannot record the state of a disk scan: out of memory");
}

static void scanned(void *ctx, const struct operation_result *result)
{
    struct findings *f = ctx;
    const unsigned scan = 1u << f->running;
    const bool must_wait =
        result->rc == -E_BUSY || result->rc == -E_UNAVAILABLE || result->rc == -E_NOMEM;
    f->running = -1;
    if (must_wait || (result->rc == 0 && !observe(f, json_get(result->body, "observations")))) {
        f->due |= scan; /* with the next sample */
        return;
    }
    if (result->rc == -E_TIMEOUT)
        observe_timeout(f, true);
    else if (result->rc < 0 && !(f->failing & scan))
        machine_agent_event(f->agent, true, "HardwareScanFailed",
                            "Cannot read the disks' health: %s", result->message);
    f->failing = result->rc < 0 ? f->failing | scan : f->failing & ~scan;
    f->incomplete = json_path_bool(result->body, "incomplete", false) ? f->incomplete | scan
                                                                      : f->incomplete & ~scan;
    if (!f->failing)
        observe_timeout(f, false);
    scan_next(f);
}

static void scan_next(struct findings *f)
{
    const struct machine_operations *operations = &machine_agent_options(f->agent)->operations;
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    if (f->running >= 0 || !f->due)
        return;
    const int scan = __builtin_ctz(f->due);
    struct json *arguments = json_new(&a, JSON_OBJECT);
    json_set_i64(&a, arguments, "scan", scan);
    if (!a.failed &&
        operations->request(operations->self, OPERATION_FAULTS, arguments, -1, scanned, f) == 0) {
        f->running = scan;
        f->due &= ~(1u << scan);
    }
}

/* The node's record of a mirror counts its failures, so none is missed. */
static bool observe_mirror(struct findings *f, struct arena *a, const struct json *disk)
{
    struct json *list = json_new(a, JSON_ARRAY);
    struct json *o = json_append(a, list, json_new(a, JSON_OBJECT));
    json_set_cstr(a, o, "reason", FINDING_MIRROR_DEGRADED);
    json_set_str(a, o, "source", json_path_str(disk, "name"));
    json_set_str(a, o, "epoch", json_path_str(disk, "id"));
    json_set_i64(a, o, "count", json_path_i64(disk, "mirror.failures", 0));
    json_set_str(a, o, "message", json_path_str(disk, "mirror.lastFailure"));
    return !a->failed && observe(f, list);
}

/* e2fsck runs only before a disk is mounted. */
static void follow_data_disks(struct findings *f)
{
    CLEANUP_ARENA struct arena a;
    uint64_t hash = 0;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    for (const struct json *d = json_first(machine_agent_get_status(f->agent, &a, "dataDisks")); d;
         d = d->next) {
        hash += json_get(d, "path") ? str_hash(json_path_str(d, "path")) : 0;
        if (json_get(d, "path") && json_path(d, "mirror.members") && !observe_mirror(f, &a, d))
            return; /* until the next sample */
    }
    if (hash && hash != f->data_disks_hash)
        f->due |= 1 << FINDINGS_SCAN_DATA_DISK_REPAIRS | 1 << FINDINGS_SCAN_ERRORS;
    f->data_disks_hash = hash;
}

/* Most disks get their drivers after the first scan of a boot. */
static void follow_disks(struct findings *f)
{
    CLEANUP_ARENA struct arena a;
    uint64_t hash = 0;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    for (const struct json *d = json_first(machine_agent_get_status(f->agent, &a, "disks")); d;
         d = d->next) {
        const struct str name = json_path_str(d, "name"), transport = json_path_str(d, "transport");
        if (json_path_bool(d, "removable", false) || !transport.n || str_is(transport, "iscsi"))
            map_remove(&f->fixed_disks, name);
        else if (map_set(&f->fixed_disks, name, f, NULL) < 0)
            return; /* until the next sample */
        else
            hash += str_hash(name) ^ str_hash(json_path_str(d, "serial"));
    }
    if (hash != f->disks_hash)
        f->due |= 1 << FINDINGS_SCAN_SMART;
    f->disks_hash = hash;
}

void findings_sample(struct findings *f, const struct json *fingerprint)
{
    if (!fingerprint)
        return;
    if (json_i64(fingerprint, 0) != f->fingerprint)
        f->due |= 1 << FINDINGS_SCAN_ERRORS;
    f->fingerprint = json_i64(fingerprint, 0);
    if (now_ms(f) >= f->routine_ms) {
        f->due |=
            (ALL_SCANS & ~(1u << FINDINGS_SCAN_DATA_DISK_REPAIRS)) | f->failing | f->incomplete;
        f->routine_ms = now_ms(f) + FINDINGS_INTERVAL_MS;
    }
    if (f->unsaved)
        save(f, true);
    follow_disks(f);
    follow_data_disks(f);
    scan_next(f);
}

void findings_sync(struct findings *f, const struct json *machine)
{
    const struct json *stored = json_path(machine, "status.findings");
    const bool merges = !f->merged;
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    struct json *list = parse_list(f, &a);
    if (merges)
        health_findings_merge(&a, list, stored);
    health_findings_acknowledge(
        &a, list,
        json_str(json_get(json_path(machine, "metadata.annotations"), FINDINGS_ANNOTATION)));
    f->merged = true;
    if (!commit(f, &a, list))
        f->merged = !merges;
    if (merges && stored) /* it may have replaced what has been observed */
        f->due = ALL_SCANS;
    follow_data_disks(f);
    scan_next(f);
}

void findings_init(struct findings *f, struct machine_agent *agent)
{
    *f = (struct findings){.agent = agent, .running = -1};
    buf_init(&f->list, RECORD_MAX_BYTES);
    load(f);
}

void findings_done(struct findings *f)
{
    const struct machine_operations *operations = &machine_agent_options(f->agent)->operations;
    operations->cancel(operations->self, f);
    map_done(&f->fixed_disks, NULL);
    buf_done(&f->list);
}
