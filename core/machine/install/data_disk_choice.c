/* See data_disk_choice.h. */
#include "machine/install/data_disk_choice.h"

#include "lib/base/str_buffer.h"

static bool matches(const struct data_disk_candidate *d, const struct data_disk_request *r)
{
    return disk_selector_matches(&r->selector, d->path, d->size_bytes, d->model, d->serial);
}

static bool is_bound(const char *id, const struct data_disk_request *r)
{
    return id[0] && cstr_eq(id, r->bound_id);
}

static bool is_own(const char *id, const struct data_disk_request *r)
{
    return is_bound(id, r) || (id[0] && cstr_eq(id, r->former_id));
}

/* A mirror's former members have its ID too. Its record tells them apart: see mirror_plan.h. */
static bool is_found_by_id(const struct data_disk_candidate *d, const struct data_disk_request *r)
{
    return is_bound(d->id, r) && !(d->half && r->mirrored);
}

static bool may_be_copy(const struct data_disk_candidate *d, const struct data_disk_request *r)
{
    return !r->selector_changed && is_found_by_id(d, r) && !cstr_eq(d->serial, r->bound_serial);
}

struct tally {
    const struct data_disk_candidate *last;
    size_t count;
};

static void add(struct tally *t, const struct data_disk_candidate *d, bool counts)
{
    if (counts)
        *t = (struct tally){d, t->count + 1};
}

const struct data_disk_candidate *data_disk_choose(const struct data_disk_candidate *disks,
                                                   size_t count, const struct data_disk_request *r,
                                                   struct err *err)
{
    struct tally matching = {0}, bound = {0}, both = {0}, system = {0}, copies = {0};
    for (const struct data_disk_candidate *d = disks; d < disks + count; d++) {
        if (may_be_copy(d, r)) {
            add(&copies, d, true);
            continue;
        }
        add(&system, d, d->is_system && matches(d, r));
        add(&matching, d, !d->is_system && matches(d, r));
        add(&bound, d, !d->is_system && is_found_by_id(d, r));
        add(&both, d, !d->is_system && is_own(d->id, r) && matches(d, r));
    }
    if (both.count == 1)
        return both.last;
    if (bound.count > 1 && (both.count || !r->selector_changed)) {
        err_set(err, E_CONFLICT,
                "%zu disks are copies of data disk %s. Remove the others, or select one by its "
                "serial",
                bound.count, r->bound_id);
        return NULL;
    }
    if (bound.count && !r->selector_changed)
        return bound.last;
    if (matching.count == 1)
        return matching.last;
    if (matching.count)
        err_set(err, E_CONFLICT,
                "the selector matches %zu disks, among them %s. Select one by its serial or path",
                matching.count, matching.last->path);
    else if (copies.count)
        err_set(err, E_NOT_FOUND,
                "%s has this disk's ID, but not its serial \"%s\", so it may be a copy. Attach the "
                "original. To use %s instead, change the selector to its serial or path",
                copies.last->path, r->bound_serial, copies.last->path);
    else if (system.count)
        err_set(err, E_NOT_FOUND, "the selector matches only the system disk, %s",
                system.last->path);
    else
        err_set(err, E_NOT_FOUND,
                "the selector matches no disk. Attach the disk, or correct the selector; it cannot "
                "select a partition");
    return NULL;
}

void data_disk_wipe_code(const struct data_disk_candidate *d,
                         const struct data_disk_inspection *found,
                         const struct data_disk_request *r, char code[DATA_DISK_WIPE_CODE_BYTES])
{
    const char *const texts[] = {r->machine_id, r->name, d->model, d->serial, d->wwid};
    const uint64_t numbers[] = {d->size_bytes, (uint64_t)r->formats};
    uint8_t digest[SHA256_BYTES];
    char hex[SHA256_HEX];
    struct sha256 h;
    sha256_init(&h);
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++)
        sha256_update(&h, texts[i], strlen(texts[i]) + 1);
    if (r->key)
        sha256_update(&h, r->key, strlen(r->key));
    sha256_update(&h, numbers, sizeof numbers);
    sha256_update(&h, found->digest, sizeof found->digest);
    sha256_final(&h, digest);
    hex_encode(hex, digest, sizeof digest);
    STR_MUST_FORMAT(code, DATA_DISK_WIPE_CODE_BYTES, "%.4s-%.4s-%.4s-%.4s", hex, hex + 4, hex + 8,
                    hex + 12);
}

static bool is_usable(const struct data_disk_candidate *d, const struct data_disk_inspection *found,
                      bool own, struct err *err)
{
    if (d->owner)
        err_set(err, E_BUSY, "%s is the data disk \"%s\". Select another disk", d->path, d->owner);
    else if ((d->read_only && !own) || found->content == DATA_DISK_UNREADABLE)
        err_set(err, E_IO, "%s is %s", d->path, d->read_only ? "read-only" : "unreadable");
    return !err->code;
}

static void explain(const struct data_disk_candidate *d, const struct data_disk_inspection *found,
                    const struct data_disk_request *r, struct data_disk_decision *decision)
{
    const char *stale = r->wipe[0] ? " (the present code was for other content)" : "";
    if (found->content == DATA_DISK_FORMATTED && r->mirrored && is_bound(found->id, r))
        err_set(&decision->refusal, E_EXISTS,
                "%s is a copy from before it was mirrored. To use it anyway, set import: %s",
                d->path, found->id);
    else if (found->content == DATA_DISK_FORMATTED || found->content == DATA_DISK_HALF)
        err_set(&decision->refusal, E_EXISTS,
                "%s is a data disk of another node or name, or from before a reset. To use it with "
                "its data, set import: %s. To erase it, set wipe: %s%s",
                d->path, found->id, decision->wipe_code, stale);
    else if (found->content == DATA_DISK_FOREIGN)
        err_set(&decision->refusal, E_EXISTS, "%s holds data. To erase it, set wipe: %s%s", d->path,
                decision->wipe_code, stale);
    else
        err_set(&decision->refusal, E_EXISTS, "%s is blank. To use it instead, set wipe: %s%s",
                d->path, decision->wipe_code, stale);
    const char *expected = r->bound_id[0] ? r->bound_id : r->former_id;
    if (expected[0])
        err_wrap(&decision->refusal, -E_EXISTS,
                 "the selected disk is not disk %s, which has the volumes", expected);
}

struct data_disk_decision data_disk_decide(const struct data_disk_candidate *disk,
                                           const struct data_disk_inspection *found, bool in_use,
                                           const struct data_disk_request *r)
{
    struct data_disk_decision d = {.action = DATA_DISK_REFUSE};
    const bool formatted = found->content == DATA_DISK_FORMATTED, own = is_own(found->id, r);
    if (!is_usable(disk, found, formatted && own, &d.refusal))
        return d;
    if (!in_use && !disk->read_only && !r->existing)
        data_disk_wipe_code(disk, found, r, d.wipe_code);
    if (d.wipe_code[0] && cstr_eq(r->wipe, d.wipe_code))
        d.action = DATA_DISK_FORMAT;
    else if (formatted && ((own && !r->mirrored) || cstr_eq(r->import, found->id)))
        d.action = DATA_DISK_MOUNT; /* containers may still have it mounted */
    else if (r->existing)
        err_set(&d.refusal, E_EXISTS,
                "%s " DATA_DISK_HOLDS_EXISTING ". Select another disk, or remove that entry",
                disk->path, r->existing);
    else if (in_use)
        err_set(&d.refusal, E_BUSY, "%s is in use. Stop what uses it, or select another disk",
                disk->path);
    else if (found->content == DATA_DISK_UNFINISHED && (own || !r->bound_id[0]))
        d.action = DATA_DISK_FORMAT;
    else if (found->content == DATA_DISK_BLANK && !r->bound_id[0])
        d.action = DATA_DISK_FORMAT_IF_BLANK;
    else
        explain(disk, found, r, &d);
    return d;
}
