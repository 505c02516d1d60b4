/*
 * restic_verify of restic.h: `restic check`, and the repair of what it finds.
 *
 * A backup stores no data that the index has. So whatever is lost or corrupt is taken out of the
 * index. No snapshot is changed: an older one is whole again if the next backup has the same data.
 * Only restic's reports of damage count. Any other failure is one of the step.
 */
#include <errno.h>
#include <fcntl.h>

#include "drivers/restic/command.h"
#include "drivers/restic/sandbox.h"
#include "kernel-glue/abi/path.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/restic_output.h"
#include "lib/codec/restic_snapshots.h"
#include "lib/port/file.h"

#define DAMAGED_DIR "damaged" /* in a directory's repository; restic ignores it */

enum { REPAIR_INDEX_VERSION = 16, REPAIR_PACKS_VERSION = 17 };
enum { MAX_PARTS = 256, MAX_FILES = 32, ID_BYTES = 64 };

struct files {
    char ids[MAX_FILES][ID_BYTES + 1];
    size_t count;
    bool has_more;
};

struct verification {
    const struct restic_call *call;
    int64_t version;
    bool found[RESTIC_DAMAGE__COUNT];
    char first[200];               /* the line that reports the first damage */
    struct files packs, snapshots; /* that are corrupt */
    bool cannot_list;              /* then restic takes all packs for lost */
    bool has_checked, has_rebuilt_index;
};

static void add_file(struct files *f, struct str id)
{
    for (size_t i = 0; i < f->count; i++)
        if (str_is(id, f->ids[i]))
            return;
    if (f->count == MAX_FILES)
        f->has_more = true;
    else
        STR_MUST_COPY(f->ids[f->count++], sizeof f->ids[0], id);
}

/* restic 0.14 retries each read of a lost pack for a minute, so it is not waited for. */
static bool take_line(void *ctx, struct str line)
{
    struct verification *v = ctx;
    const struct restic_request request = restic_output_request(line);
    struct str id;
    const enum restic_damage damage = restic_output_damage(line, &id);
    if (str_starts(request.name, STR("List(")))
        v->cannot_list = request.outcome != RESTIC_REQUEST_HAS_RECOVERED;
    if (request.outcome == RESTIC_REQUEST_IS_RETRIED)
        return !v->found[RESTIC_LOST_PACK] || v->has_rebuilt_index;
    if (!damage || (damage == RESTIC_LOST_PACK && v->cannot_list))
        return true;
    v->found[damage] = true;
    if (!v->first[0])
        str_shorten(v->first, sizeof v->first, str_trim(line));
    if (damage == RESTIC_CORRUPT_PACK)
        add_file(&v->packs, id);
    if (damage == RESTIC_CORRUPT_SNAPSHOT)
        add_file(&v->snapshots, id);
    return true;
}

/* Each check needs an empty cache. The first takes the lane's, so that the listing which follows
 * reads no snapshot again; for a later one, restic makes its own. */
static int run_check(struct verification *v, int64_t part, int64_t parts, struct err *err)
{
    struct restic_command r;
    char subset[48];
    restic_command_init(&r, v->call, "check");
    r.on_line = take_line;
    r.ctx = v;
    v->cannot_list = false;
    if (!v->has_checked)
        restic_command_add(&r, "--with-cache", "");
    v->has_checked = true;
    STR_MUST_FORMAT(subset, sizeof subset, "%lld/%lld", (long long)part, (long long)parts);
    if (parts)
        restic_command_add(&r, "--read-data-subset=", subset);
    const int rc = restic_command_run(&r, err);
    if (rc == 0 || rc == -E_CORRUPT)
        return 0;
    const bool has_finished = restic_command_says(&r, "repository contains errors") ||
                              restic_command_says(&r, "LoadIndex returned errors");
    return rc > 0 && has_finished && v->first[0] ? 0 : -err->code;
}

static int rebuild_index(struct verification *v, struct err *err)
{
    struct restic_command r;
    if (v->version < REPAIR_INDEX_VERSION)
        restic_command_init(&r, v->call, "rebuild-index");
    else
        restic_command_add(restic_command_init(&r, v->call, "repair"), "index", "");
    v->has_rebuilt_index = true;
    return restic_command_must_run(&r, err);
}

/* A wrong index can keep restic from reading the data, so it checks again once that is right. */
static int check(struct verification *v, int64_t part, int64_t parts, struct err *err)
{
    int rc = run_check(v, part, parts, err);
    const bool is_wrong = v->found[RESTIC_LOST_PACK] || v->found[RESTIC_CORRUPT_INDEX];
    if (rc < 0 || v->has_rebuilt_index || !(is_wrong || v->found[RESTIC_MISSING_BLOB]))
        return rc;
    rc = rebuild_index(v, err);
    return rc == 0 && is_wrong ? run_check(v, part, parts, err) : rc;
}

static bool is_directory(const struct verification *v)
{
    return !json_get(v->call->job, "s3");
}

static bool can_repair_packs(const struct verification *v)
{
    return v->version >= REPAIR_PACKS_VERSION || is_directory(v);
}

/* All data is read if there is corruption that its part may not show. A pack that could not be
 * repaired is read each time instead of the part, so that it stays reported. */
static int find_damage(struct verification *v, struct err *err)
{
    const struct restic_call *c = v->call;
    const int rc = c->unrepaired ? check(v, c->unrepaired, MAX_PARTS, err)
                                 : check(v, json_path_i64(c->job, "part", 0),
                                         json_path_i64(c->job, "parts", 0), err);
    const bool may_have_more = c->unrepaired ? !v->packs.count || can_repair_packs(v)
                                             : !v->packs.count && v->found[RESTIC_CORRUPT_BLOB];
    return rc == 0 && may_have_more ? check(v, 1, 1, err) : rc;
}

/* Moves the files whose names start so out of restic's sight. A newer one can salvage a pack. */
static int set_aside(const char *directory, const char *id, struct err *err)
{
    CLEANUP_FD int top_fd = -1, damaged_fd = -1;
    char from[128], to[128];
    int rc = file_open_dir(FILE_HERE, RESTIC_SANDBOX_REPOSITORY, &top_fd, err);
    if (rc < 0 || (rc = file_make_dir(top_fd, DAMAGED_DIR, 0700, (uid_t)-1, &damaged_fd, err)) < 0)
        return rc;
    DIR *dir = path_open_dir(top_fd, directory);
    if (!dir)
        return err_set_errno(err, "cannot open %s", directory);
    for (const char *name; rc == 0 && (name = path_next_name(dir));)
        if (str_starts(str_of(name), str_of(id)) &&
            str_format(from, sizeof from, "%s/%s", directory, name) &&
            str_format(to, sizeof to, DAMAGED_DIR "/%s", name) &&
            (rc = file_rename(top_fd, from, to)) < 0)
            err_set(err, -rc, "cannot move %s: %s", from, err_text(rc));
    closedir(dir);
    return rc;
}

static int repair_packs(struct verification *v, struct err *err)
{
    struct restic_command r;
    int rc = 0;
    if (v->version >= REPAIR_PACKS_VERSION) {
        restic_command_add(restic_command_init(&r, v->call, "repair"), "packs", "");
        for (size_t i = 0; i < v->packs.count; i++)
            restic_command_add(&r, v->packs.ids[i], "");
        return restic_command_must_run(&r, err);
    }
    for (size_t i = 0; i < v->packs.count && rc == 0; i++) {
        char directory[sizeof "data/00"];
        STR_MUST_FORMAT(directory, sizeof directory, "data/%.2s", v->packs.ids[i]);
        rc = set_aside(directory, v->packs.ids[i], err);
    }
    return rc < 0 ? rc : rebuild_index(v, err);
}

static int repair(struct verification *v, struct err *err)
{
    int rc = 0;
    for (size_t i = 0; is_directory(v) && i < v->snapshots.count && rc == 0; i++)
        rc = set_aside("snapshots", v->snapshots.ids[i], err);
    return rc == 0 && v->packs.count && can_repair_packs(v) ? repair_packs(v, err) : rc;
}

/* The remedy comes first, in case the text is shortened. */
static void describe(const struct verification *v, const struct err *failure,
                     struct restic_result *result)
{
    char *out = result->warning;
    const size_t size = sizeof result->warning;
    str_shorten_format(out, size, "the repository %s is damaged",
                       json_path_cstr(v->call->job, "secrets.directory"));
    if (failure)
        str_shorten_append(out, size, ", and repairing it has failed: %.300s", failure->text);
    else if (v->packs.count && !can_repair_packs(v))
        str_shorten_append(out, size,
                           ", also for new backups, until you install restic 0.17 or later, or "
                           "delete its object data/%.2s/%s",
                           v->packs.ids[0], v->packs.ids[0]);
    else if (v->snapshots.count && !is_directory(v))
        str_shorten_append(out, size, ", and one backup is lost: delete its object snapshots/%s*",
                           v->snapshots.ids[0]);
    else
        str_shorten_append(out, size,
                           ". The next backup stores its data again. Older backups may lack files "
                           "until they expire, or you run `restic repair snapshots --forget` of "
                           "restic 0.16 or later");
    str_shorten_append(out, size, ". restic reports: %s", v->first);
}

/* `restic check` knows of no snapshot that has been deleted. */
static int find_lost_backups(const struct restic_call *c, struct restic_result *result,
                             struct err *err)
{
    CLEANUP_RESTIC_LISTING struct restic_listing snapshots = {0};
    if (!json_count(json_get(c->job, "stored")))
        return 0;
    const int rc = restic_list_snapshots(
        c, "--tag=" RESTIC_TAG_CLUSTER, json_path_cstr(c->job, "cluster"), result, &snapshots, err);
    if (rc < 0)
        return rc;
    const struct json *lost = restic_backups_lost(c->arena, &snapshots, c->job);
    const struct json *first = json_first(lost);
    if (!lost)
        return err_set(err, E_NOMEM, "out of memory");
    if (!first)
        return 0;
    result->damaged = true;
    str_shorten_format(result->warning, sizeof result->warning,
                       "the repository %s lacks the last backup of the claim %s/%s, of %s",
                       json_path_cstr(c->job, "secrets.directory"),
                       json_path_cstr(first, "namespace"), json_path_cstr(first, "name"),
                       json_path_cstr(first, "time"));
    if (first->next)
        str_shorten_append(result->warning, sizeof result->warning, ", and of %u more",
                           (unsigned)json_count(lost) - 1);
    str_shorten_append(result->warning, sizeof result->warning,
                       ". The next backup stores its data again. Find out what deletes snapshots, "
                       "such as a script, or a bucket's lifecycle rule");
    return 0;
}

int restic_verify(const struct restic_call *c, struct restic_result *result, struct err *err)
{
    struct verification v = {.call = c};
    int rc = restic_command_version(c, &v.version, err);
    if (rc == 0 && (rc = find_damage(&v, err)) == 0)
        rc = repair(&v, err);
    if (!v.first[0] && rc == 0)
        return find_lost_backups(c, result, err);
    if (!v.first[0] || rc == -E_CLOSED)
        return rc;
    uint8_t first_byte;
    result->damaged = true;
    result->unrepaired = rc < 0 ? c->unrepaired : 0;
    if (v.packs.count && (rc < 0 || v.packs.has_more || !can_repair_packs(&v)) &&
        hex_decode(&first_byte, 1, str_make(v.packs.ids[0], 2)) == 0)
        result->unrepaired = first_byte + 1;
    describe(&v, rc < 0 ? err : NULL, result);
    return 0;
}
