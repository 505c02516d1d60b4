/*
 * Finds the state of a mirrored data disk for machine/install/mirror_plan.h, and reports it in
 * status.dataDisks[].mirror. See data_disks_int.h. Only reads, and no disk while both members are
 * in the array and the selectors are unchanged.
 */
#include <stdlib.h>
#include <sys/sysmacros.h>
#include <time.h>

#include "drivers/boot/sysfs.h"
#include "kernel-glue/boot/md.h"
#include "lib/codec/time.h"
#include "lib/port/file.h"
#include "lib/release/format_gate.h"
#include "machine/init/operations/data_disks_int.h"
#include "machine/install/volume.h"

#define BROKEN "the only half of its mirror has failed a write, so the kernel refuses writes"

enum { SETTLED_AFTER_S = 30, CHECK_INTERVAL_S = 30 * 24 * 3600, CHECK_SAVED_PARTS = 20 };

static const char *const keys[MIRROR_MEMBERS] = {"disk", "mirror"};

/* A running array. */
struct view {
    struct data_disk *d;
    struct arena *a;
    const char *md; /* its directory in /sys */
    struct mirror_array array;
    bool broken;                            /* until it is stopped */
    const char *partitions[MIRROR_MEMBERS]; /* of the record's members, in /sys; or NULL */
    const char *paths[MIRROR_MEMBERS];      /* of their disks; or NULL */
    struct mirror_disk spare;
    struct json *spare_status;
};

bool mirror_is_due(const struct data_disk *d)
{
    return json_get(d->config, "mirror") && format_allows(d->call->stored_format, GATE_MIRRORS);
}

const char *mirror_array_path(struct arena *a, const char *id)
{
    const char *path = arena_printf(a, "/dev/md_%.8s%s", id, id + strlen(id) * 2 / 3);
    return path ? path : "";
}

static struct json *status_of(struct data_disk *d)
{
    return json_object_at(d->call->arena, d->status, "mirror");
}

static void report(struct data_disk *d, const char *state, const char *message)
{
    json_set_cstr(d->call->arena, status_of(d), "state", state);
    if (message)
        json_set_cstr(d->call->arena, status_of(d), "message", message);
}

/* Why a disk cannot join a mirror of that size and sector size; NULL: it can. */
static const char *why_unfit(struct data_disk *d, const struct data_disk_candidate *c,
                             uint64_t size_bytes, unsigned sector_bytes)
{
    CLEANUP_RAW_DISK struct raw_disk disk = {.fd = -1};
    struct arena *a = d->call->arena;
    if (c->owner)
        return arena_printf(a, "is the data disk \"%s\"", c->owner);
    if (c->read_only)
        return "is read-only";
    if (raw_disk_open(&disk, c->path, RAW_DISK_READ, NULL) < 0)
        return "is unreadable";
    const char *existing = data_disk_find_existing(d, c);
    if (existing)
        return arena_printf(a, DATA_DISK_HOLDS_EXISTING, existing);
    if (raw_disk_is_claimed(c->path))
        return "is in use";
    if (disk.io.sector_bytes != sector_bytes)
        return arena_printf(a, "does not have sectors of %u bytes", sector_bytes);
    if (data_disk_layout_room_bytes(&disk.io) < size_bytes)
        return arena_printf(a, "is too small: it needs %llu MiB",
                            (unsigned long long)(size_bytes >> 20) + 2);
    return NULL;
}

static const char *describe_selection(struct arena *a, const struct json *selector, size_t count)
{
    return arena_printf(a, "`%s` selects %s", selector->key.p,
                        count ? "several disks. Select one by its serial"
                              : "no second disk. Attach it, or correct the selector");
}

const char *mirror_find_obstacle(struct data_disk *d, const char *path)
{
    CLEANUP_RAW_DISK struct raw_disk disk = {.fd = -1};
    struct arena *a = d->call->arena;
    const struct json *selector = json_get(d->config, "mirror");
    const struct data_disk_candidate *found = NULL;
    size_t count = 0;
    data_disk_list_own(d);
    for (size_t i = 0; i < d->machine.count; i++) {
        const struct data_disk_candidate *c = &d->machine.disks[i];
        if (!cstr_eq(c->path, path) && data_disk_selects(d, selector, c)) {
            found = c;
            count++;
        }
    }
    const char *why = NULL;
    if (count != 1)
        why = describe_selection(a, selector, count);
    else if (raw_disk_open(&disk, path, RAW_DISK_READ, NULL) < 0)
        why = "the disk is unreadable";
    else if ((why =
                  why_unfit(d, found, data_disk_layout_room_bytes(&disk.io), disk.io.sector_bytes)))
        why = arena_printf(a, "%s %s. Select another disk", found->path, why);
    return a->failed ? "out of memory" : why;
}

void mirror_report_plain(struct data_disk *d, const char *path)
{
    const char *why = "the node can still roll back to a release without mirrors. Finish the "
                      "upgrade, and reboot the node";
    if (mirror_is_due(d))
        why = mirror_find_obstacle(d, path);
    report(d, "Pending",
           why ? why : "the disk is converted before it is next mounted. Reboot the node");
}

static struct json *report_member(struct data_disk *d, const struct json *selector,
                                  const char *path, const char *serial, const char *state)
{
    struct arena *a = d->call->arena;
    struct json *member =
        json_append(a, json_array_at(a, status_of(d), "members"), json_new(a, JSON_OBJECT));
    if (selector)
        json_set_str(a, member, "key", selector->key);
    if (path)
        json_set_cstr(a, member, "device", path);
    if (serial && serial[0])
        json_set_cstr(a, member, "serial", serial);
    json_set_cstr(a, member, "state", state);
    return member;
}

static void report_history(struct data_disk *d)
{
    struct arena *a = d->call->arena;
    const struct mirror_history *h = &d->record.history;
    char text[TIME_TEXT];
    if (h->failures) {
        json_set_i64(a, status_of(d), "failures", h->failures);
        json_set_cstr(a, status_of(d), "lastFailure", h->failure);
    }
    if (h->checked_s) {
        time_format(h->checked_s * 1000000, text);
        json_set_cstr(a, status_of(d), "lastCheckTime", text);
        json_set_i64(a, status_of(d), "mismatchedSectors", h->mismatched_sectors);
    }
}

/* The configuration's selector that is equal to this one; or NULL. */
static const struct json *configured(const struct data_disk *d, const struct json *selector)
{
    for (size_t i = 0; selector && i < MIRROR_MEMBERS; i++)
        if (json_equal(json_get(d->config, keys[i]), selector))
            return json_get(d->config, keys[i]);
    return NULL;
}

static const struct json *matching(struct data_disk *d, const struct data_disk_candidate *disk,
                                   const struct json *taken)
{
    for (size_t i = 0; i < MIRROR_MEMBERS; i++) {
        const struct json *selector = json_get(d->config, keys[i]);
        if (selector != taken && data_disk_selects(d, selector, disk))
            return selector;
    }
    return NULL;
}

static void take_plan(struct data_disk *d, struct mirror_plan plan)
{
    const struct mirror_member *lost = plan.lost;
    d->mirror.plan = plan;
    d->mirror.history.went_back |= plan.may_be_old;
    if (!lost || !configured(d, lost->selector) || !json_get(d->config, "mirror"))
        return;
    d->mirror.history.check_at = 0;
    d->mirror.history.failures++;
    d->mirror.history.failure = arena_printf(
        d->call->arena,
        "the data disk %s has lost its member `%s`%s%s, and went on with one copy. Check that "
        "disk and its cable, and replace it if it has failed",
        d->name, configured(d, lost->selector)->key.p, lost->serial[0] ? " with the serial " : "",
        lost->serial);
}

/* ---- a running array ---- */

static int64_t number(const struct view *v, const char *name)
{
    return strtoll(sysfs_text(v->a, v->md, name), NULL, 10);
}

static void read_member(struct view *v, size_t i)
{
    struct data_disk *d = v->d;
    const struct mirror_member *m = &d->record.mirror.members[i];
    struct md_member member;
    if (!m->id || md_get_member(d->mirror.array, m->number, &member, NULL) < 0 || !member.device)
        return;
    d->mirror.devices[i] = member.device;
    const char *link =
        arena_printf(v->a, "/sys/dev/block/%u:%u", major(member.device), minor(member.device));
    v->partitions[i] = link ? *sysfs_list(v->a, link) : NULL;
    const char *up = v->partitions[i] ? arena_printf(v->a, "%s/..", v->partitions[i]) : NULL;
    const char *disk = up ? *sysfs_list(v->a, up) : NULL;
    v->paths[i] = disk ? arena_printf(v->a, "/dev/%s", sysfs_name(disk)) : NULL;
    v->array.states[i] = !v->paths[i]     ? MIRROR_GONE
                         : member.faulty  ? MIRROR_FAILED
                         : member.in_sync ? MIRROR_CURRENT
                                          : MIRROR_REBUILDING;
}

/* A member keeps its selector, since device names change. */
static void assign_selectors(struct view *v)
{
    struct data_disk *d = v->d;
    const struct json **selectors = v->array.selectors;
    for (size_t i = 0; i < MIRROR_MEMBERS; i++)
        selectors[i] = configured(d, d->record.mirror.members[i].selector);
    if (selectors[0] == selectors[1])
        selectors[v->array.states[0] == MIRROR_CURRENT] = NULL;
    for (size_t i = 0; i < MIRROR_MEMBERS; i++) {
        if (selectors[i] || !v->paths[i])
            continue;
        data_disk_list_own(d);
        for (size_t k = 0; k < d->machine.count; k++)
            if (cstr_eq(d->machine.disks[k].path, v->paths[i]))
                selectors[i] =
                    matching(d, &d->machine.disks[k], v->paths[!i] ? selectors[!i] : NULL);
        if (selectors[i] == selectors[!i])
            selectors[!i] = NULL;
    }
}

/* False: it does not exist. */
static bool read_array(struct view *v, struct data_disk *d)
{
    struct arena *a = d->call->arena;
    d->mirror = (struct data_disk_mirror){.id = d->record.id,
                                          .array = mirror_array_path(a, d->record.id),
                                          .history = d->record.history};
    *v = (struct view){.d = d,
                       .a = a,
                       .md = arena_printf(a, "/sys/block/%s/md", sysfs_name(d->mirror.array)),
                       .array.wants_two = json_get(d->config, "mirror")};
    const char *state = v->md && d->record.id[0] ? sysfs_text(a, v->md, "array_state") : "";
    if (!state[0] || cstr_eq(state, "clear"))
        return false;
    v->broken = cstr_eq(state, "broken");
    for (size_t i = 0; i < MIRROR_MEMBERS; i++)
        read_member(v, i);
    assign_selectors(v);
    d->mirror.plan = mirror_plan_next(&d->record.mirror, &v->array);
    return true;
}

/* Returns its sector size; 0: it cannot be read. */
static unsigned read_source(struct view *v, const char *path)
{
    CLEANUP_RAW_DISK struct raw_disk disk = {.fd = -1};
    if (raw_disk_open(&disk, path, RAW_DISK_READ, NULL) < 0 ||
        !mirror_half_read(&disk.io, &v->d->mirror.source_half))
        return 0;
    v->array.source = &v->d->mirror.source_half;
    return disk.io.sector_bytes;
}

static struct mirror_disk disk_of(const struct data_disk *d, const struct data_disk_candidate *c,
                                  const struct json *selector)
{
    return (struct mirror_disk){c->serial, selector, cstr_eq(c->id, d->mirror.id) ? c->half : NULL,
                                c->read_only, false};
}

static void refuse_spare(struct view *v, const char *state, const char *message)
{
    json_set_cstr(v->a, v->spare_status, "state", state);
    json_set_cstr(v->a, v->spare_status, "message", message ? message : "");
}

/* The member that has left the array, or else the only disk that the selector matches. */
static size_t select_spare(struct view *v, const struct json *selector, bool is_new, int kept)
{
    struct data_disk *d = v->d;
    size_t count = 0;
    data_disk_list_own(d);
    for (const struct data_disk_candidate *c = d->machine.disks;
         c < d->machine.disks + d->machine.count; c++) {
        const struct mirror_disk disk = disk_of(d, c, selector);
        const bool returns = !is_new && mirror_record_find(&d->record.mirror, &disk) ==
                                            &d->record.mirror.members[!kept];
        if (!returns && (cstr_eq(c->path, v->paths[kept]) || !data_disk_selects(d, selector, c)))
            continue;
        v->spare = disk;
        d->disk = c;
        count++;
        if (returns)
            return 1;
    }
    return count;
}

/* Returns why it cannot be used; or NULL. */
static const char *inspect_spare(struct view *v, unsigned sector_bytes)
{
    CLEANUP_RAW_DISK struct raw_disk disk = {.fd = -1};
    struct data_disk *d = v->d;
    const char *why = why_unfit(d, d->disk, v->array.source->size_bytes, sector_bytes);
    if (why)
        return why;
    if (raw_disk_open(&disk, d->disk->path, RAW_DISK_READ, NULL) < 0)
        return "is unreadable";
    d->found = data_disk_layout_inspect(&disk.io);
    return d->found.content == DATA_DISK_UNREADABLE ? "is unreadable" : NULL;
}

static void find_spare(struct view *v, const struct json *selector, unsigned sector_bytes,
                       bool locked)
{
    struct data_disk *d = v->d;
    const int kept = d->mirror.plan.kept;
    const bool is_new = v->array.selectors[!kept] != selector;
    const size_t count = select_spare(v, selector, is_new, kept);
    const struct data_disk_candidate *c = count == 1 ? d->disk : NULL;
    v->spare_status = report_member(d, selector, c ? c->path : NULL,
                                    c        ? c->serial
                                    : is_new ? NULL
                                             : d->record.mirror.members[!kept].serial,
                                    "Pending");
    if (!c) {
        refuse_spare(v, count ? "Refused" : "Missing", describe_selection(v->a, selector, count));
        return;
    }
    if (!locked || !sector_bytes) {
        refuse_spare(v, "Pending",
                     locked ? "the current half's superblock cannot be read. Copy its volumes"
                            : "waiting until work on a data disk has finished");
        return;
    }
    const char *why = inspect_spare(v, sector_bytes);
    if (why) {
        refuse_spare(v, "Refused", arena_printf(v->a, "%s %s. Select another disk", c->path, why));
        return;
    }
    struct data_disk_request request = data_disk_request_of(d);
    request.key = "mirror_wipe";
    data_disk_wipe_code(c, &d->found, &request, d->decision.wipe_code);
    const bool ordered = cstr_eq(json_path_cstr(d->config, "mirror_wipe"), d->decision.wipe_code);
    const bool is_blank = d->found.content == DATA_DISK_BLANK;
    d->decision.action = is_blank && !ordered ? DATA_DISK_FORMAT_IF_BLANK : DATA_DISK_FORMAT;
    v->spare.chosen = ordered || (is_blank && is_new) || d->found.content == DATA_DISK_UNFINISHED;
    v->array.spare = &v->spare;
    d->mirror.other = c;
    d->mirror.selector = selector;
    json_set_cstr(v->a, v->spare_status, "wipeCode", d->decision.wipe_code);
}

static void ask_about_spare(struct view *v)
{
    const struct data_disk *d = v->d;
    const char *what = "holds data";
    char own[TIME_TEXT], mounted[TIME_TEXT];
    if (v->spare.half) {
        time_format(v->spare.half->time_s * 1000000, own);
        time_format(v->array.source->time_s * 1000000, mounted);
        what = arena_printf(
            v->a,
            "has run apart from the mounted half, and may have data that it lacks. It was last "
            "written at %s, and the mounted one at %s. To use it instead, stop the pods, remove "
            "`mirror`, select it with `disk`, and set the useCode that then appears",
            own, mounted);
    } else if (d->found.content == DATA_DISK_BLANK) {
        what = "is blank, and not the former member";
    } else if (d->found.id[0]) {
        json_set_cstr(v->a, v->spare_status, "id", d->found.id);
        what = arena_printf(v->a, "is %sthe data disk %s",
                            d->found.content == DATA_DISK_HALF ? "a half of " : "", d->found.id);
    }
    const bool misplaced = cstr_eq(json_path_cstr(d->config, "wipe"), d->decision.wipe_code);
    refuse_spare(v, v->spare.half ? "Stale" : "Refused",
                 arena_printf(v->a, "%s %s. To erase it and mirror to it, set mirror_wipe: %s%s",
                              d->disk->path, what ? what : "", d->decision.wipe_code,
                              misplaced ? ". That code has no effect in wipe" : ""));
}

/* Returns what is wrong with one of them; or NULL. */
static const char *report_members(struct view *v)
{
    static const char *const names[] = {[MIRROR_REBUILDING] = "Rebuilding",
                                        [MIRROR_CURRENT] = "Current",
                                        [MIRROR_FAILED] = "Failed"};
    const char *problem = NULL;
    for (size_t i = 0; i < MIRROR_MEMBERS; i++) {
        if (!v->paths[i])
            continue;
        struct json *member =
            report_member(v->d, v->array.selectors[i], v->paths[i],
                          v->d->record.mirror.members[i].serial, names[v->array.states[i]]);
        const char *file = arena_printf(v->a, "dev-%s/errors", sysfs_name(v->partitions[i]));
        if (file && number(v, file))
            json_set_i64(v->a, member, "readErrors", number(v, file));
        if (v->array.states[i] != MIRROR_FAILED)
            continue;
        problem =
            arena_printf(v->a, "%s has failed. Select a new disk, or attach it again", v->paths[i]);
        json_set_cstr(v->a, member, "message", problem ? problem : "");
    }
    return json_get(v->spare_status, "message") ? json_path_cstr(v->spare_status, "message")
                                                : problem;
}

/* A check that a reboot has interrupted goes on. */
static void plan_check(struct view *v, const char *action, int64_t done, int64_t total)
{
    struct data_disk *d = v->d;
    struct mirror_history *h = &d->mirror.history;
    const int64_t now_s = time(NULL), mismatched = h->mismatched_before + number(v, "mismatch_cnt");
    const bool idle = cstr_eq(action, "idle");
    if (cstr_eq(action, "check") && done - h->check_at > total / CHECK_SAVED_PARTS) {
        h->check_at = done;
        h->mismatched_so_far = mismatched;
    } else if (idle && h->check_at &&
               cstr_eq(sysfs_text(v->a, v->md, "last_sync_action"), "check")) {
        h->check_at = 0;
        h->check_stopped = number(v, "sync_min") != 0;
        h->checked_s = h->check_stopped ? h->checked_s : now_s;
        h->check_due_s = now_s + CHECK_INTERVAL_S;
        h->mismatched_sectors = mismatched;
    } else if (!h->check_due_s || h->check_due_s > now_s + 2 * (int64_t)CHECK_INTERVAL_S) {
        h->check_due_s = now_s + CHECK_INTERVAL_S;
    } else {
        d->step =
            idle && now_s >= h->check_due_s ? DATA_DISK_STEP_CHECK_MIRROR : DATA_DISK_STEP_NONE;
        return;
    }
    d->step = DATA_DISK_STEP_CHANGE_MIRROR;
    d->mirror.plan.step = MIRROR_STEP_RECORD;
}

static void report_array(struct view *v)
{
    struct data_disk *d = v->d;
    const enum mirror_state *states = v->array.states;
    const char *problem = report_members(v), *action = sysfs_text(v->a, v->md, "sync_action");
    const char *of = strchr(sysfs_text(v->a, v->md, "sync_completed"), '/');
    const int64_t done = number(v, "sync_completed"), total = of ? strtoll(of + 1, NULL, 10) : 0;
    const bool both = states[0] == MIRROR_CURRENT && states[1] == MIRROR_CURRENT;
    const bool idle = cstr_eq(action, "idle");
    if (total > 0)
        json_set_i64(v->a, status_of(d), "progressPercent", done * 100 / total);
    if (both && !problem && d->record.history.check_stopped)
        problem = "its last check stopped early, as it does at a sector that neither half can "
                  "read. Copy its volumes, and replace both disks";
    if (both && !problem && d->record.history.mismatched_sectors)
        problem =
            "its halves differed at the last check, as they do after trimming or a read error";
    if (both && d->mirror.plan.step == MIRROR_STEP_RECORD)
        report(d, "Rebuilding", problem); /* the new half cannot boot alone before that */
    else if (both)
        report(d,
               idle                       ? "Synchronized"
               : cstr_eq(action, "check") ? "Checking"
                                          : "Rebuilding",
               problem);
    else if (states[0] != MIRROR_REBUILDING && states[1] != MIRROR_REBUILDING)
        report(d, "Degraded", problem ? problem : "the other disk is being added");
    else if (idle)
        report(d, "Degraded",
               "the rebuild has stopped. If the current half has read errors, copy its volumes");
    else
        report(d, "Rebuilding", "it has one copy until that is done");
    report_history(d);
    if (both && !d->step)
        plan_check(v, action, done, total);
}

/* A `use_half` that was not needed, as when the other half returned first, must not choose its half
 * at a later boot. All codes depend on this value. */
static void plan_spending_code(struct data_disk *d)
{
    const struct str code = json_path_str(d->config, "use_half");
    const int64_t spent = code.n ? (int64_t)(str_hash_stable(code) >> 16) : 0;
    if (!spent || spent == d->record.history.spent_code)
        return;
    d->mirror.history.spent_code = spent;
    d->step = DATA_DISK_STEP_CHANGE_MIRROR;
    d->mirror.plan.step = MIRROR_STEP_RECORD;
}

const char *mirror_plan_mounted(struct data_disk *d, bool locked)
{
    struct view v;
    if (!read_array(&v, d) ||
        (v.array.states[0] != MIRROR_CURRENT && v.array.states[1] != MIRROR_CURRENT))
        return "the disk has been disconnected";
    if (v.broken)
        return BROKEN;
    const int kept = d->mirror.plan.kept;
    if (kept < 0) {
        take_plan(d, d->mirror.plan);
        return "no selector selects a current half of its mirror";
    }
    const struct json *selector =
        json_get(d->config, keys[v.array.selectors[kept] == json_get(d->config, keys[0])]);
    const bool is_vacant = selector && (!v.paths[!kept] || !v.array.selectors[!kept]);
    const bool changes =
        is_vacant || d->mirror.plan.lost || (!selector && d->mirror.devices[!kept]);
    const unsigned sector_bytes = changes ? read_source(&v, v.paths[kept]) : 0;
    if (is_vacant)
        find_spare(&v, selector, sector_bytes, locked);
    take_plan(d, mirror_plan_next(&d->record.mirror, &v.array));
    if (d->mirror.plan.step == MIRROR_STEP_ASK)
        ask_about_spare(&v);
    else if (d->mirror.plan.step)
        d->step = DATA_DISK_STEP_CHANGE_MIRROR;
    json_set_cstr(v.a, d->status, "device", d->mirror.array);
    if (selector)
        report_array(&v);
    if (!d->step)
        plan_spending_code(d);
    return NULL;
}

/* ---- before it is mounted ---- */

static void forget_plain(struct data_disk *d)
{
    const bool can_wipe = d->found.content == DATA_DISK_HALF && cstr_eq(d->found.id, d->mirror.id);
    d->step = DATA_DISK_STEP_NONE;
    json_remove(d->status, "message");
    if (!can_wipe)
        json_remove(d->status, "wipeCode");
    json_set_cstr(d->call->arena, d->status, "id", d->mirror.id);
    json_set_cstr(d->call->arena, d->status, "device", d->mirror.array);
}

/* Containers may still have it mounted. False: the name now stands for another disk. */
static bool plan_running(const struct view *v)
{
    struct data_disk *d = v->d;
    const bool works = v->array.states[0] == MIRROR_CURRENT || v->array.states[1] == MIRROR_CURRENT;
    const bool in_use = raw_disk_is_claimed(d->mirror.array);
    if (in_use && works && d->mirror.plan.kept < 0)
        return false;
    forget_plain(d);
    d->mirror.plan.step = MIRROR_STEP_NONE;
    if (!in_use) {
        d->step = DATA_DISK_STEP_STOP_MIRROR;
        data_disk_report(d, "Mounting", "%s", "");
    } else if (works && v->broken) {
        data_disk_report(d, "Failed", BROKEN ". Delete the pods that use it, and copy its volumes");
    } else if (works) {
        data_disk_plan_mount(d, d->mirror.array, &(struct gpt_partition){0}, d->mirror.id, true,
                             DATA_DISK_STEP_MOUNT_MIRROR);
    } else {
        data_disk_report(d, "Missing",
                         "its mirror has been disconnected. Delete the pods that use it");
    }
    return true;
}

struct halves {
    struct mirror_disk disks[MIRROR_HALVES_MAX];
    const struct data_disk_candidate *candidates[MIRROR_HALVES_MAX];
    char codes[MIRROR_HALVES_MAX][DATA_DISK_WIPE_CODE_BYTES];
    size_t count;
    const struct mirror_record *record;
};

static void make_use_code(struct data_disk *d, const struct data_disk_candidate *c,
                          char ret_code[DATA_DISK_WIPE_CODE_BYTES])
{
    const struct data_disk_request request = data_disk_request_of(d);
    const struct mirror_half *half = c->half;
    struct data_disk_inspection found;
    const char *text = arena_printf(d->call->arena, "use %s %d %lld %lld %lld", half->id,
                                    half->number, (long long)half->events, (long long)half->time_s,
                                    (long long)d->record.history.spent_code);
    sha256_of(str_of(text ? text : ""), found.digest);
    data_disk_wipe_code(c, &found, &request, ret_code);
}

/* False: none is selected. */
static bool find_halves(struct data_disk *d, const char *id, struct halves *h)
{
    static const struct mirror_record none;
    const bool is_bound = cstr_eq(id, d->record.id);
    const bool imported = cstr_eq(id, json_path_cstr(d->config, "import"));
    bool selected = false;
    d->mirror = (struct data_disk_mirror){.id = id, .array = mirror_array_path(d->call->arena, id)};
    *h = (struct halves){.record = is_bound ? &d->record.mirror : &none};
    if (is_bound)
        d->mirror.history = d->record.history;
    for (size_t i = 0; i < d->machine.count && h->count < MIRROR_HALVES_MAX; i++) {
        const struct data_disk_candidate *c = &d->machine.disks[i];
        struct mirror_disk *disk = &h->disks[h->count];
        *disk = disk_of(d, c, NULL);
        if (!disk->half || c->owner)
            continue;
        const struct mirror_member *member = mirror_record_find(h->record, disk);
        disk->selector = member ? configured(d, member->selector) : NULL;
        if (!disk->selector)
            disk->selector = matching(d, c, NULL);
        /* A disk that was plain at its last mount has become a half only if it is the same one. */
        if (is_bound && !imported && !mirror_record_exists(h->record)) {
            const bool same = cstr_eq(c->serial, d->record.serial) && cstr_eq(c->half->id, id);
            const struct json *own = configured(d, d->record.selector);
            disk->selector = !same ? NULL : own ? own : disk->selector;
        }
        make_use_code(d, c, h->codes[h->count]);
        disk->chosen = cstr_eq(json_path_cstr(d->config, "use_half"), h->codes[h->count]);
        selected |= disk->selector != NULL;
        h->candidates[h->count++] = c;
    }
    return selected;
}

static bool is_current(const struct mirror_record *r, const struct mirror_disk *disk)
{
    const struct mirror_member *member = mirror_record_find(r, disk);
    return member && member->state == MIRROR_CURRENT;
}

static void ask_about_halves(struct data_disk *d, const struct halves *h)
{
    struct arena *a = d->call->arena;
    const char *choices = "";
    size_t whole = 0;
    for (size_t i = 0; i < h->count && choices; i++) {
        const struct mirror_disk *disk = &h->disks[i];
        const char *path = h->candidates[i]->path;
        struct json *member =
            report_member(d, disk->selector, path, disk->serial,
                          is_current(h->record, disk) && !disk->selector ? "Current" : "Stale");
        char time[TIME_TEXT];
        time_format(disk->half->time_s * 1000000, time);
        json_set_cstr(a, member, "message",
                      disk->half->whole ? arena_printf(a, "last written at %s", time)
                                        : "its rebuild has not finished");
        whole += disk->half->whole;
        if (!disk->half->whole || !disk->selector)
            continue;
        json_set_cstr(a, member, "useCode", h->codes[i]);
        choices =
            arena_printf(a, "%s. To use %s as it is, set use_half: %s", choices, path, h->codes[i]);
    }
    const char *why = "its halves have run apart, or the selected one is out of date";
    if (whole < 2)
        why = whole ? "the attached half may be out of date. Attach the other"
                    : "only an unfinished half is attached. Attach the other";
    report(d, "Degraded", NULL);
    data_disk_report(d, "Refused", "%s%s", why, choices ? choices : "");
}

/* Since it was first seen as a half. If that cannot be noted, since the boot. */
static int64_t attached_s(struct arena *a, const char *disk)
{
    struct timespec up;
    clock_gettime(CLOCK_BOOTTIME, &up);
    const char *dir = arena_printf(a, "/sys/block/%s", sysfs_name(disk));
    const char *path = arena_printf(a, "/run/half-%s", dir ? sysfs_text(a, dir, "diskseq") : "");
    const char *now = arena_printf(a, "%lld", (long long)up.tv_sec);
    if (a->failed || (!file_exists(FILE_HERE, path) &&
                      file_write_atomic(FILE_HERE, path, str_of(now), 0600, NULL) < 0))
        return up.tv_sec;
    return up.tv_sec - strtoll(sysfs_text(a, "/run", sysfs_name(path)), NULL, 10);
}

/* md reads the other half if one cannot be read. */
static void plan_mount(struct data_disk *d)
{
    CLEANUP_RAW_DISK struct raw_disk disk = {.fd = -1};
    struct volume_ext4 fs;
    const struct data_disk_candidate *probed = d->mirror.source, *other = d->mirror.other;
    const bool opened = raw_disk_open(&disk, probed->path, RAW_DISK_READ, NULL) == 0;
    const struct gpt_partition data = {.first = MIRROR_DATA_AT / disk.io.sector_bytes};
    if (other && other->half->whole && volume_read_ext4(&disk.io, &data, &fs, NULL) == -E_IO)
        probed = other;
    data_disk_plan_mount(d, probed->path, opened ? &data : NULL, d->mirror.id, false,
                         DATA_DISK_STEP_MOUNT_MIRROR);
}

static void plan_start(struct data_disk *d, const struct halves *h)
{
    bool settled = true;
    for (size_t i = 0; i < h->count; i++)
        settled &= attached_s(d->call->arena, h->candidates[i]->path) >= SETTLED_AFTER_S;
    forget_plain(d);
    take_plan(d, mirror_plan_start(h->record, h->disks, h->count, settled));
    const struct mirror_plan *plan = &d->mirror.plan;
    if (plan->step == MIRROR_STEP_WAIT) {
        data_disk_report(d, "Mounting", "waiting for the other half of its mirror");
    } else if (plan->step == MIRROR_STEP_ASK) {
        ask_about_halves(d, h);
    } else {
        d->mirror.source = h->candidates[plan->source - h->disks];
        d->mirror.other = plan->other ? h->candidates[plan->other - h->disks] : NULL;
        plan_mount(d);
    }
    d->mirror.plan.source = d->mirror.plan.other = NULL; /* they point into h */
}

void mirror_plan_without(struct data_disk *d, const struct data_disk_candidate *half)
{
    struct halves h;
    d->machine.disks[half - d->machine.disks].read_only = true;
    find_halves(d, d->mirror.id, &h);
    plan_start(d, &h);
}

/* A blank replacement of its other half must not take the name. */
static void offer_import(struct data_disk *d, const struct data_disk_candidate *half)
{
    d->step = DATA_DISK_STEP_NONE;
    json_set_cstr(d->call->arena, d->status, "id", half->id);
    data_disk_report(d, "Refused",
                     "%s is a half of a mirror of another node or name, or from before a reset. To "
                     "use it with its data, set import: %s%s%s",
                     half->path, half->id,
                     d->decision.wipe_code[0] ? ". To erase it, set wipe: " : "",
                     d->decision.wipe_code);
}

static void plan_stopped(struct data_disk *d)
{
    const char *import = json_path_cstr(d->config, "import");
    const char *const ids[] = {d->record.id, import, d->record.former_id};
    struct halves h;
    for (size_t i = 0; i < sizeof ids / sizeof ids[0]; i++) {
        if (ids[i][0] && find_halves(d, ids[i], &h)) {
            plan_start(d, &h);
            return;
        }
    }
    d->mirror = (struct data_disk_mirror){0};
    for (size_t i = 0; !d->record.id[0] && !d->found.id[0] && i < d->machine.count; i++) {
        const struct data_disk_candidate *c = &d->machine.disks[i];
        if (c->half && !c->owner && data_disk_selects(d, json_get(d->config, "mirror"), c))
            offer_import(d, c);
    }
}

/* Any other advice would lead away from it. */
static void point_to_current(struct data_disk *d, const char *path, const char *serial)
{
    struct arena *a = d->call->arena;
    const char *rest = json_path_cstr(d->status, "message");
    const char *message = arena_printf(
        a, "%s%s%s has the current data. Select it with `disk` or `mirror`. Otherwise: %s", path,
        serial[0] ? " with the serial " : "", serial, rest);
    if (message && rest[0] && !d->step)
        json_set_cstr(a, d->status, "message", message);
}

void mirror_plan_unmounted(struct data_disk *d)
{
    const struct mirror_record *r = &d->record.mirror;
    struct halves h;
    struct view v;
    if (read_array(&v, d) && plan_running(&v))
        return;
    const char *path = NULL, *serial = NULL;
    for (size_t i = 0; i < MIRROR_MEMBERS; i++) {
        if (v.array.states[i] == MIRROR_CURRENT) {
            path = v.paths[i];
            serial = r->members[i].serial;
        }
    }
    data_disk_list(d);
    find_halves(d, d->record.id, &h);
    bool is_selected = false;
    for (size_t i = 0; i < h.count; i++) {
        if (!is_current(r, &h.disks[i]))
            continue;
        is_selected |= h.disks[i].selector != NULL;
        path = h.candidates[i]->path;
        serial = h.disks[i].serial;
    }
    plan_stopped(d);
    if (path && !is_selected)
        point_to_current(d, path, serial);
}
