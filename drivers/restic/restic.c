/* See restic.h. verify.c has restic_verify. */
#include "drivers/restic/restic.h"

#include <fcntl.h>
#include <unistd.h>

#include "drivers/restic/command.h"
#include "drivers/restic/sandbox.h"
#include "drivers/restic/supplement.h"
#include "kernel-glue/abi/path.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/restic_output.h"
#include "lib/codec/restic_snapshots.h"
#include "lib/codec/time.h"
#include "lib/port/fd.h"
#include "lib/port/file.h"

enum { OPEN_STUCK_S = 60, MAX_LISTINGS = 3, SPARSE_VERSION = 15 };
enum { MIB = 1024 * 1024, LISTING_MEMORY_DIVISOR = 4 };

static const char *text(const struct restic_call *c, const char *path)
{
    return json_path_cstr(c->job, path);
}

static void add_each(struct restic_command *r, const char *prefix, const struct json *words)
{
    for (const struct json *word = json_first(words); word; word = word->next)
        restic_command_add(r, prefix, json_cstr(word));
}

static void add_warning(struct restic_result *result, const char *warning)
{
    str_shorten_append(result->warning, sizeof result->warning, "%s%s",
                       result->warning[0] ? "; " : "", warning);
}

static int copy_supplement(const struct restic_call *c, int from_fd, int to_fd, struct err *err)
{
    struct str bytes;
    int rc = fd_read_all(from_fd, RESTIC_SUPPLEMENT_MAX_BYTES, c->arena, &bytes, err);
    if (rc == 0)
        rc = fd_write_all(to_fd, bytes, err);
    return rc < 0 ? err_wrap(err, rc, RESTIC_SUPPLEMENT_PATH) : 0;
}

/* ---- the list of snapshots ---- */

struct listing {
    bool has_corrupt, has_unread;
};

static bool note_skipped(void *ctx, struct str line)
{
    struct listing *l = ctx;
    struct str id;
    if (restic_output_damage(line, &id) == RESTIC_CORRUPT_SNAPSHOT)
        l->has_corrupt = true;
    else if (str_starts(line, STR("Ignoring ")) || str_starts(line, STR("could not load snapshot")))
        l->has_unread = true;
    return true;
}

static bool misses_object(const struct restic_command *r)
{
    return restic_command_says(r, "The specified key does not exist") ||
           restic_command_says(r, "no such file or directory");
}

/* restic skips a snapshot that it cannot read. Without it, another could be taken for the point,
 * so only one that is lost for good is left out. One that a commit or retention has just removed is
 * not in the next list. -E_NOT_FOUND: there is no repository. */
int restic_list_snapshots(const struct restic_call *c, const char *option, const char *value,
                          struct restic_result *result, struct restic_listing *l, struct err *err)
{
    const int64_t max_mib = json_path_i64(c->job, "memoryMiB", 0) / LISTING_MEMORY_DIVISOR;
    struct restic_listing_reader reader;
    struct listing listing;
    struct restic_command r;
    restic_command_init(&r, c, "snapshots")->reader = &reader;
    r.on_line = note_skipped;
    r.ctx = &listing;
    restic_command_add(&r, "--json", "");
    restic_command_add(&r, "--no-lock", "");
    if (option[0])
        restic_command_add(&r, option, value);
    int rc, parsed, listings = 0;
    do {
        listing = (struct listing){0};
        restic_listing_done(l);
        restic_listing_init(l, (size_t)max_mib * MIB);
        restic_listing_reader_init(&reader, l);
        rc = restic_command_must_run(&r, err);
        parsed = restic_listing_reader_finish(&reader);
    } while (rc == 0 && listing.has_unread && misses_object(&r) && ++listings < MAX_LISTINGS);
    if (rc < 0 && restic_command_says(&r, "Is there a repository") &&
        (restic_command_says(&r, "The specified key does not exist") ||
         restic_command_says(&r, "config: no such file or directory")))
        return err_set(err, E_NOT_FOUND, "the target has no repository %s",
                       text(c, "secrets.directory"));
    if (rc < 0)
        return rc;
    if (listing.has_unread)
        return err_set(err, E_IO, "a snapshot could not be read: %s", r.complaint);
    if (listing.has_corrupt)
        add_warning(result, "the repository has a corrupt snapshot, which is left out");
    if (parsed == -E_NOMEM)
        return err_set(
            err, E_LIMIT,
            "the list of snapshots needs more than %lld MiB: raise spec.volumes.memoryMiB",
            (long long)max_mib);
    if (parsed < 0)
        return err_set(err, E_SYNTAX, "restic's list of snapshots is malformed");
    return 0;
}

int restic_list(const struct restic_call *c, struct restic_result *result, struct err *err)
{
    CLEANUP_BUF struct buf out;
    CLEANUP_RESTIC_LISTING struct restic_listing snapshots = {0};
    buf_init(&out, RESTIC_POINTS_MAX_BYTES);
    int rc = restic_list_snapshots(c, "", "", result, &snapshots, err);
    if (rc == -E_LIMIT &&
        (rc = restic_list_snapshots(c, "--path=", c->path, result, &snapshots, err)) == 0)
        add_warning(result, "the repository has too many snapshots to compare those of a pod's "
                            "volumes: raise spec.volumes.memoryMiB");
    if (rc < 0 && rc != -E_NOT_FOUND)
        return rc;
    const struct json *points = restic_points(c->arena, &snapshots, str_of(c->path));
    if (!points)
        return err_set(err, E_NOMEM, "out of memory");
    json_write(&out, points);
    if (out.failed)
        return err_set(err, E_LIMIT, "the claim has too many backups to list: lower `keep`");
    return fd_write_all(RESTIC_SANDBOX_EXCHANGE_FD, buf_str(&out), err);
}

/* ---- retention ---- */

static int forget(const struct restic_call *c, const struct json *ids, struct err *err)
{
    struct restic_command r;
    int rc = 0;
    for (const struct json *id = json_first(ids); id && rc == 0;) {
        restic_command_init(&r, c, "forget");
        for (size_t count = 0; id && count < RESTIC_MAX_IDS; count++, id = id->next)
            restic_command_add(&r, "", json_cstr(id));
        rc = restic_command_must_run_silently(&r, err);
    }
    return rc;
}

/* It would make a restore on this node begin again, so that is left to the next run. */
static int prune(const struct restic_call *c, bool repacks, struct err *err)
{
    struct restic_command r;
    if (restic_lane_sees_restore(RESTIC_SANDBOX_LOCK_FD))
        return 0;
    restic_command_init(&r, c, "prune");
    if (!repacks)
        restic_command_add(&r, "--max-repack-size=0", "");
    return restic_command_must_run(&r, err);
}

static int forget_expired(const struct restic_call *c, struct restic_result *result,
                          bool *has_forgotten, struct err *err)
{
    CLEANUP_RESTIC_LISTING struct restic_listing snapshots = {0};
    int rc = restic_list_snapshots(c, "--tag=" RESTIC_TAG_CLUSTER, text(c, "cluster"), result,
                                   &snapshots, err);
    while (rc == 0) {
        const struct json *ids = restic_snapshots_expired(c->arena, &snapshots, c->job);
        if (!ids || restic_listing_remove(&snapshots, ids) < 0)
            return err_set(err, E_NOMEM, "out of memory");
        if (!json_count(ids))
            break;
        rc = forget(c, ids, err);
        *has_forgotten = true;
    }
    return rc;
}

/* A prune locks the repository and reads every snapshot, so it follows only a deletion, or an
 * attempt whose prune may have failed. During a restore, both are left to the next run. */
int restic_expire(const struct restic_call *c, struct restic_result *result, struct err *err)
{
    bool is_due = json_path_bool(c->job, "retry", false);
    if (restic_lane_sees_restore(RESTIC_SANDBOX_LOCK_FD))
        return 0;
    const int rc = forget_expired(c, result, &is_due, err);
    return rc < 0 || !is_due ? rc : prune(c, true, err);
}

/* ---- backups ---- */

static void remove_temporary_files_in(int parent_fd, const char *name)
{
    DIR *dir = path_open_dir(parent_fd, name);
    for (const char *entry; dir && (entry = path_next_name(dir));)
        if (strstr(entry, "-tmp-"))
            (void)unlinkat(dirfd(dir), entry, 0);
    if (dir)
        closedir(dir);
}

/* A killed run leaves half a pack in a directory's repository, which `prune` ignores. */
static void remove_partial_packs(const struct restic_call *c)
{
    CLEANUP_FD const int fd = open(RESTIC_SANDBOX_REPOSITORY, O_RDONLY | O_CLOEXEC);
    DIR *data = fd < 0 ? NULL : path_open_dir(fd, "data");
    for (const char *entry;
         data && restic_watchdog_beat(c->watchdog, NULL) == 0 && (entry = path_next_name(data));)
        remove_temporary_files_in(dirfd(data), entry);
    if (data)
        closedir(data);
}

int restic_open(const struct restic_call *c, struct restic_result *result, struct err *err)
{
    struct restic_command r;
    int64_t version;
    (void)result;
    int rc = restic_command_version(c, &version, err);
    if (rc < 0)
        return rc;
    remove_partial_packs(c);
    restic_command_init(&r, c, "unlock")->stuck_s = OPEN_STUCK_S;
    rc = restic_command_run(&r, err);
    if (rc <= 0 || !restic_command_says(&r, "Is there a repository"))
        return rc == 0 ? 0 : -err->code;
    restic_command_init(&r, c, "init")->stuck_s = OPEN_STUCK_S;
    return restic_command_must_run(&r, err);
}

/* The volumes of a pod are of one moment, however long restic takes to get to each. */
static void add_time(struct restic_command *r, int64_t time_s)
{
    char time[TIME_TEXT];
    time_format((time_s & UINT32_MAX) * 1000000, time);
    time[strlen("YYYY-MM-DD")] = ' ';
    time[strlen("YYYY-MM-DD hh:mm:ss")] = 0;
    restic_command_add(r, "--time=", time);
}

/* Frees what the attempt has written, and what a lowered `keep` no longer needs. */
static int fail_on_full_target(const struct restic_call *c, struct restic_result *result,
                               struct err *err)
{
    struct err why = {0};
    struct restic_command r;
    remove_partial_packs(c);
    int rc = restic_command_must_run(restic_command_init(&r, c, "unlock"), &why);
    if (rc == 0 && (rc = prune(c, false, &why)) == 0)
        rc = restic_expire(c, result, &why);
    return err_set(err, E_NO_SPACE,
                   "no space left on device: lower `keep`, or free space on the target%s%s",
                   rc < 0 ? ". Cleaning it up has failed: " : "", rc < 0 ? why.text : "");
}

static int add_supplement(struct restic_command *r, struct err *err)
{
    if (fd_size(RESTIC_SANDBOX_EXCHANGE_FD) <= 0)
        return 0;
    CLEANUP_FD const int fd = open(RESTIC_SUPPLEMENT_PATH, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    restic_command_add(r, RESTIC_SUPPLEMENT_PATH, "");
    return fd < 0 ? err_set_errno(err, "cannot create " RESTIC_SUPPLEMENT_PATH)
                  : copy_supplement(r->call, RESTIC_SANDBOX_EXCHANGE_FD, fd, err);
}

int restic_backup(const struct restic_call *c, struct restic_result *result, struct err *err)
{
    CLEANUP_FD const int target_fd = open(RESTIC_SANDBOX_REPOSITORY, O_RDONLY | O_CLOEXEC);
    const bool live = json_path_bool(c->job, "live", false);
    struct restic_command r;
    restic_command_init(&r, c, "backup")->disk_fd = target_fd; /* -1 for S3 */
    restic_command_add(&r, "--json", "");
    add_each(&r, "--tag=", restic_backup_tags(c->arena, c->job));
    if (json_path_bool(c->job, "force", false))
        restic_command_add(&r, "--force", "");
    if (!live)
        add_time(&r, json_path_i64(c->job, "copiedSeconds", 0));
    restic_command_add(&r, c->path, "");
    int rc = add_supplement(&r, err);
    if (rc < 0)
        return rc;
    rc = restic_command_run(&r, err);
    if (rc == -E_NO_SPACE ||
        (rc != 0 && target_fd >= 0 && restic_command_says(&r, "no space left on device")))
        return fail_on_full_target(c, result, err);
    if (rc == RESTIC_EXIT_INCOMPLETE && live) /* files come and go */
        str_shorten_format(result->warning, sizeof result->warning, "some files are missing: %s",
                           err->text);
    else if (rc != 0)
        return -err->code;
    const struct json *summary = restic_output_summary(c->arena, r.output);
    const struct str id = json_path_str(summary, "snapshot_id");
    if (!summary)
        return err_set(err, E_IO, "restic backup has not named its snapshot");
    memcpy(result->snapshot, id.p, id.n);
    result->size_bytes = json_path_i64(summary, "total_bytes_processed", 0);
    result->added_bytes = json_path_i64(summary, "data_added", 0);
    return 0;
}

int restic_commit(const struct restic_call *c, struct restic_result *result, struct err *err)
{
    struct restic_command r;
    (void)result;
    restic_command_init(&r, c, "tag");
    add_each(&r, "--remove=", restic_commit_removed_tags(c->arena));
    add_each(&r, "--add=", restic_commit_added_tags(c->arena, c->job));
    add_each(&r, "", json_get(c->job, "snapshots"));
    return restic_command_must_run_silently(&r, err);
}

/* ---- restores ---- */

/* With a pattern that matches only that path. */
static void add_part(struct restic_command *r, const char *part)
{
    struct arena *a = r->call->arena;
    char *escaped = arena_zalloc(a, 2 * strlen(part) + 1), *to = escaped;
    for (; to && *part; *to++ = *part++)
        if (strchr("*?[]\\", *part))
            *to++ = '\\';
    const char *pattern = escaped ? arena_printf(a, "%s/%s", r->call->path, escaped) : NULL;
    restic_command_add(r, "--include=", pattern ? pattern : "");
    restic_command_add(r, "--include=", RESTIC_SUPPLEMENT_PATH);
}

static int list_indexes(const struct restic_call *c, struct str *ret_ids, struct err *err)
{
    struct restic_command r;
    restic_command_add(restic_command_init(&r, c, "list"), "--no-lock", "");
    restic_command_add(&r, "index", "");
    const int rc = restic_command_must_run(&r, err);
    if (rc == 0)
        *ret_ids = r.output;
    return rc;
}

/* restic removes the index files that name a pack before it removes the pack. */
static bool was_pruned(const struct restic_call *c, struct str indexes_before)
{
    struct str indexes, id;
    struct err err = {0};
    if (list_indexes(c, &indexes, &err) < 0)
        return false;
    while (str_split(&indexes_before, '\n', &id))
        if (id.n && str_find(indexes, id) < 0)
            return true;
    return false;
}

static int finish_restore(const struct restic_call *c, const struct restic_intercept *i,
                          struct restic_result *result, struct err *err)
{
    CLEANUP_FD int fd = -1;
    struct err missing = {0};
    if (i->forbidden)
        add_warning(result,
                    "holes may be filled and extended attributes missing, because this host "
                    "lets no process handle another's system calls");
    if (i->missing) {
        err_set(&missing, E_IO, "%lld extended attributes or link targets are missing, first %s",
                (long long)i->missing, i->first_missing);
        add_warning(result, missing.text);
    }
    if (!i->has_supplement)
        return 0;
    const int rc = file_open(FILE_HERE, RESTIC_TARGET RESTIC_SUPPLEMENT_PATH, &fd, err);
    return rc < 0 ? rc : copy_supplement(c, fd, RESTIC_SANDBOX_EXCHANGE_FD, err);
}

int restic_restore(const struct restic_call *c, struct restic_result *result, struct err *err)
{
    CLEANUP_RESTIC_LISTING struct restic_listing snapshots = {0};
    struct restic_command r;
    struct str indexes;
    int64_t version = 0;
    int rc = restic_command_version(c, &version, err);
    if (rc < 0 || (rc = restic_list_snapshots(c, "--path=", c->path, result, &snapshots, err)) < 0)
        return rc;
    result->warning[0] = 0; /* other snapshots do not matter */
    const struct restic_snapshot *snapshot =
        restic_snapshots_get(&snapshots, str_of(c->path), str_of(text(c, "snapshot")));
    if (!snapshot)
        return err_set(err, E_NOT_FOUND,
                       "the snapshot %.8s of that claim is no longer in the repository %s: delete "
                       "the VolumeRestore, and choose another backup",
                       text(c, "snapshot"), text(c, "secrets.directory"));
    if ((rc = list_indexes(c, &indexes, err)) < 0)
        return rc;
    struct restic_intercept intercept = {
        .prefix = arena_printf(c->arena, RESTIC_TARGET "%s", c->path),
        .has_supplement = str_is(snapshot->second_path, RESTIC_SUPPLEMENT_PATH)};
    restic_command_init(&r, c, "restore")->disk_fd = RESTIC_SANDBOX_DISK_FD;
    r.intercept = &intercept;
    restic_command_add(&r, "--no-lock", "");
    restic_command_add(&r, "--target=", RESTIC_TARGET);
    if (version >= SPARSE_VERSION)
        restic_command_add(&r, "--sparse", "");
    if (text(c, "part")[0])
        add_part(&r, text(c, "part"));
    restic_command_add(&r, "", snapshot->id.p);
    rc = restic_command_must_run(&r, err);
    if (rc == -E_NO_SPACE)
        return err_wrap(err, rc, "the files must fit beside the volume, so free space on its disk");
    result->was_pruned = rc < 0 && was_pruned(c, indexes);
    return rc < 0 ? rc : finish_restore(c, &intercept, result, err);
}
