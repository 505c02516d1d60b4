/* See restic_snapshots.h. */
#include "lib/codec/restic_snapshots.h"

#include <stdlib.h>

#include "lib/base/map.h"
#include "lib/codec/time.h"

/* ---- tags ---- */

static void add_tag(struct arena *a, struct json *tags, const char *prefix, const char *value)
{
    const char *tag = value ? arena_printf(a, "%s%s", prefix, value) : NULL;
    if (tag)
        json_append(a, tags, json_new_cstr(a, tag));
}

struct json *restic_backup_tags(struct arena *a, const struct json *job)
{
    struct json *tags = json_new(a, JSON_ARRAY);
    add_tag(a, tags, RESTIC_TAG_UNFINISHED, "");
    add_tag(a, tags, RESTIC_TAG_CLUSTER, json_path_cstr(job, "cluster"));
    add_tag(a, tags, RESTIC_TAG_VOLUME, json_path_cstr(job, "volume"));
    add_tag(a, tags, RESTIC_TAG_ATTEMPT,
            arena_printf(a, "%s/%s/%s", json_path_cstr(job, "attempt"),
                         json_path_cstr(job, "backup"), json_path_cstr(job, "time")));
    if (json_path_bool(job, "retry", false))
        add_tag(a, tags, RESTIC_TAG_RETRY, "");
    return a->failed ? NULL : tags;
}

struct json *restic_commit_added_tags(struct arena *a, const struct json *job)
{
    struct json *tags = json_new(a, JSON_ARRAY);
    const char *ids = "";
    for (const struct json *id = json_first(json_get(job, "snapshots")); id && ids; id = id->next)
        ids = arena_printf(a, "%s%s%.*s", ids, ids[0] ? "+" : "", RESTIC_SHORT_ID_BYTES,
                           json_cstr(id));
    add_tag(a, tags, RESTIC_TAG_BACKUP, json_path_cstr(job, "backup"));
    add_tag(a, tags, RESTIC_TAG_TIME, json_path_cstr(job, "time"));
    add_tag(a, tags, RESTIC_TAG_COMMITS, ids);
    if (json_path_bool(job, "incomplete", false))
        add_tag(a, tags, RESTIC_TAG_INCOMPLETE, "");
    if (json_path_bool(job, "retry", false))
        add_tag(a, tags, RESTIC_TAG_RETRY, "");
    return a->failed ? NULL : tags;
}

struct json *restic_commit_removed_tags(struct arena *a)
{
    struct json *tags = json_new(a, JSON_ARRAY);
    add_tag(a, tags, RESTIC_TAG_UNFINISHED, "");
    return a->failed ? NULL : tags;
}

const char *restic_claim_path(struct arena *a, struct str namespace, struct str claim)
{
    return arena_printf(a, "/volumes/" STR_FMT "/" STR_FMT, STR_ARG(namespace), STR_ARG(claim));
}

const struct restic_snapshot *restic_snapshots_get(const struct restic_listing *l, struct str path,
                                                   struct str id)
{
    const struct restic_snapshot *replacement = NULL;
    for (const struct restic_snapshot *s = l->first; s && id.n; s = s->next) {
        if (!str_eq(s->path, path))
            continue;
        if (str_eq(s->id, id))
            return s;
        if (str_eq(s->original, id))
            replacement = s;
    }
    return replacement;
}

/* ---- attempts ---- */

struct attempt {
    const struct snapshot *first; /* by claim */
    size_t claims;
    int64_t read_s;
    bool committed, incomplete, retry;
    /* Forgetting one of its claims could change another's point: it competes with another attempt,
     * or has a claim that counts only because another is committed. */
    bool indivisible;
    bool needed; /* it has a claim that has not expired, or it hides a worse attempt */
};

struct snapshot {
    const struct restic_snapshot *listed;
    struct str id, path, volume;
    struct str cluster, backup, time; /* its run; the last two are empty if unknown */
    struct str attempt_id;
    bool committed;
    struct attempt *attempt;
    const struct snapshot *next;  /* of that attempt */
    const struct snapshot *point; /* of its claim and run; NULL if its attempt is not committed */
    bool expired;                 /* set in points */
};

struct repository {
    struct arena arena;
    struct snapshot **at;
    size_t count;
};

static void repository_done(struct repository *r)
{
    arena_done(&r->arena);
}

#define CLEANUP_REPOSITORY __attribute__((cleanup(repository_done)))

typedef int compare_fn(const struct snapshot *x, const struct snapshot *y);

static int compare_numbers(int64_t x, int64_t y)
{
    return (x > y) - (x < y);
}

static int compare_attempt_ids(const struct snapshot *x, const struct snapshot *y)
{
    const int order = str_cmp(x->cluster, y->cluster);
    return order ? order : str_cmp(x->attempt_id, y->attempt_id);
}

static int compare_runs(const struct snapshot *x, const struct snapshot *y)
{
    int order = str_cmp(y->time, x->time); /* the newest first */
    if (!order)
        order = str_cmp(x->cluster, y->cluster);
    return order ? order : str_cmp(x->backup, y->backup);
}

static int compare_attempts(const struct snapshot *x, const struct snapshot *y)
{
    const int order = compare_attempt_ids(x, y);
    return order ? order : compare_runs(x, y);
}

static int compare_claims_of_runs(const struct snapshot *x, const struct snapshot *y)
{
    const int order = str_cmp(x->path, y->path);
    return order ? order : compare_runs(x, y);
}

/* A new claim with a deleted one's name has the same path, but another PersistentVolume. */
static int compare_volumes(const struct snapshot *x, const struct snapshot *y)
{
    const int order = str_cmp(x->path, y->path);
    return order ? order : str_cmp(x->volume, y->volume);
}

static int by_attempt_then_claim(const void *a, const void *b)
{
    const struct snapshot *x = *(struct snapshot *const *)a, *y = *(struct snapshot *const *)b;
    const int order = compare_attempts(x, y);
    return order ? order : str_cmp(x->path, y->path);
}

static int by_claim_and_run_then_best(const void *a, const void *b)
{
    const struct snapshot *x = *(struct snapshot *const *)a, *y = *(struct snapshot *const *)b;
    int order = compare_claims_of_runs(x, y);
    if (!order)
        order = compare_numbers(y->attempt->committed, x->attempt->committed);
    if (!order)
        order = compare_numbers((int64_t)y->attempt->claims, (int64_t)x->attempt->claims);
    if (!order)
        order = compare_numbers(x->attempt->read_s, y->attempt->read_s);
    if (!order)
        order = str_cmp(x->attempt_id, y->attempt_id);
    if (!order)
        order = compare_numbers(y->committed, x->committed);
    return order ? order : str_cmp(x->id, y->id);
}

static int by_volume_then_newest(const void *a, const void *b)
{
    const struct snapshot *x = *(struct snapshot *const *)a, *y = *(struct snapshot *const *)b;
    const int order = compare_volumes(x, y);
    return order ? order : compare_runs(x, y);
}

static void sort(struct repository *r, int (*order)(const void *, const void *))
{
    qsort(r->at, r->count, sizeof(struct snapshot *), order);
}

/* The index after the snapshots that equal the one at `first`. */
static size_t group_end(const struct repository *r, size_t first, compare_fn *compare)
{
    size_t end = first + 1;
    while (end < r->count && compare(r->at[first], r->at[end]) == 0)
        end++;
    return end;
}

/* An unfinished snapshot of 0.4.0 does not name its run. It takes that of the committed ones with
 * its time, if they agree. It is sorted after them. */
static void infer_runs(struct repository *r)
{
    for (size_t first = 0, end; first < r->count; first = end) {
        const size_t others = group_end(r, first, compare_attempts);
        end = group_end(r, first, compare_attempt_ids);
        for (size_t i = others; i < end && !r->at[i]->time.n; i++) {
            r->at[i]->backup = r->at[first]->backup;
            r->at[i]->time = r->at[first]->time;
        }
    }
}

static void describe_attempt(struct attempt *attempt, struct snapshot *const *at, size_t count)
{
    bool claim_is_committed = false;
    attempt->first = at[0];
    for (size_t i = 0; i < count; i++) {
        struct snapshot *s = at[i];
        s->attempt = attempt;
        s->next = i + 1 < count ? at[i + 1] : NULL;
        if (s->listed->read_s > attempt->read_s)
            attempt->read_s = s->listed->read_s;
        attempt->committed |= s->committed;
        attempt->incomplete |= s->listed->incomplete;
        attempt->retry |= s->listed->retry;
        claim_is_committed |= s->committed;
        if (i + 1 < count && str_eq(s->path, at[i + 1]->path))
            continue;
        attempt->claims++;
        attempt->indivisible |= !claim_is_committed;
        claim_is_committed = false;
    }
}

static void choose_points(struct repository *r)
{
    for (size_t first = 0, end; first < r->count; first = end) {
        end = group_end(r, first, compare_claims_of_runs);
        for (size_t i = first; i < end && r->at[i]->attempt->committed; i++) {
            struct attempt *attempt = r->at[i]->attempt;
            r->at[i]->point = r->at[first];
            if (i > first && r->at[i - 1]->attempt != attempt) {
                struct attempt *better = r->at[i - 1]->attempt;
                attempt->indivisible = better->indivisible = true;
                better->needed = true;
            }
        }
    }
}

/* Leaves the snapshots sorted by claim, with the newest run first. */
static bool read_repository(const struct restic_listing *l, struct repository *r)
{
    const size_t capacity = l->count + 1;
    arena_init(&r->arena, l->arena.cap_bytes);
    struct snapshot *next = arena_alloc(&r->arena, capacity * sizeof *next);
    struct attempt *attempts = arena_zalloc(&r->arena, capacity * sizeof *attempts);
    r->at = arena_alloc(&r->arena, capacity * sizeof(struct snapshot *));
    r->count = 0;
    if (!next || !attempts || !r->at)
        return false;
    for (const struct restic_snapshot *s = l->first; s; s = s->next) {
        if (!s->committed && !s->unfinished) /* it is no volume backup */
            continue;
        *next = (struct snapshot){.listed = s,
                                  .id = s->id,
                                  .path = s->path,
                                  .volume = s->volume,
                                  .cluster = s->cluster,
                                  .backup = s->backup,
                                  .time = s->time,
                                  .attempt_id = s->attempt_id,
                                  .committed = s->committed};
        r->at[r->count++] = next++;
    }
    sort(r, by_attempt_then_claim);
    infer_runs(r);
    sort(r, by_attempt_then_claim);
    for (size_t first = 0, end; first < r->count; first = end) {
        end = group_end(r, first, compare_attempts);
        describe_attempt(attempts++, r->at + first, end - first);
    }
    sort(r, by_claim_and_run_then_best);
    choose_points(r);
    return true;
}

/* ---- points ---- */

static void put_text(struct arena *a, struct json *point, const char *name, struct str value)
{
    if (value.n)
        json_set_str(a, point, name, value);
}

static struct json *describe_point(struct arena *a, const struct snapshot *s)
{
    struct json *point = json_new(a, JSON_OBJECT);
    char read[TIME_TEXT];
    time_format(s->attempt->read_s * 1000000, read);
    put_text(a, point, "snapshot", s->id);
    put_text(a, point, "original", s->listed->original);
    put_text(a, point, "cluster", s->cluster);
    put_text(a, point, "backupName", s->backup);
    put_text(a, point, "time", s->time);
    put_text(a, point, "readTime", str_of(read));
    put_text(a, point, "volumeName", s->volume);
    if (s->attempt->incomplete)
        json_set_bool(a, point, "incomplete", true);
    if (s->attempt->retry)
        json_set_bool(a, point, "retry", true);
    return point;
}

/* Returns their number. What is taken for an attempt of 0.4.0 may span namespaces. */
static size_t put_claims(struct arena *a, struct json *point, const struct snapshot *of)
{
    struct json *claims = json_new(a, JSON_OBJECT);
    struct str directory = of->path;
    while (directory.n && !str_ends(directory, STR("/")))
        directory.n--;
    for (const struct snapshot *s = of->attempt->first; s; s = s->next) {
        if (!str_starts(s->path, directory))
            continue;
        const struct str name = str_make(s->path.p + directory.n, s->path.n - directory.n);
        if (s->committed || !json_get_str(claims, name))
            json_set_key(a, claims, name, json_new_str(a, s->id));
    }
    if (json_count(claims) > 1)
        json_set(a, point, "claims", claims);
    return json_count(json_get(point, "claims"));
}

struct json *restic_points(struct arena *a, const struct restic_listing *l, struct str path)
{
    struct json *points = json_new(a, JSON_ARRAY);
    CLEANUP_REPOSITORY struct repository r;
    if (!read_repository(l, &r))
        return NULL;
    for (size_t i = 0, named = 0; i < r.count; i++) {
        const struct snapshot *s = r.at[i];
        if (s->point != s || !str_eq(s->path, path))
            continue;
        struct json *point = json_append(a, points, describe_point(a, s));
        if (s->attempt->claims > 1 && named < RESTIC_POINTS_MAX_CLAIMS)
            named += put_claims(a, point, s);
    }
    return a->failed ? NULL : points;
}

struct json *restic_backups_lost(struct arena *a, const struct restic_listing *l,
                                 const struct json *job)
{
    struct json *lost = json_new(a, JSON_ARRAY);
    CLEANUP_REPOSITORY struct repository r;
    struct map newest = {0}; /* points, by their paths */
    int rc = read_repository(l, &r) ? 0 : -E_NOMEM;
    for (size_t i = 0; i < r.count && rc == 0; i++) {
        struct snapshot *s = r.at[i];
        if (s->point == s && !map_has(&newest, s->path) &&
            str_eq(json_path_str(job, "cluster"), s->cluster) &&
            str_eq(json_path_str(job, "backup"), s->backup))
            rc = map_set(&newest, s->path, s, NULL);
    }
    for (const struct json *b = json_first(json_get(job, "stored")); b; b = b->next) {
        const char *path =
            restic_claim_path(a, json_path_str(b, "namespace"), json_path_str(b, "name"));
        const struct snapshot *s = map_get(&newest, str_of(path));
        if (!s || str_cmp(s->time, json_path_str(b, "time")) < 0)
            json_append(a, lost, json_clone(a, b));
    }
    map_done(&newest, NULL);
    return rc < 0 || a->failed ? NULL : lost;
}

/* ---- retention ---- */

/* The newest complete point stays, because it has the files that are unreadable since. */
static void expire_points(struct repository *r, const struct json *job)
{
    const struct str cluster = json_path_str(job, "cluster"), backup = json_path_str(job, "backup");
    const struct str present = json_path_str(job, "time");
    const int64_t keep = json_path_i64(job, "keep", 0);
    sort(r, by_volume_then_newest);
    for (size_t first = 0, end; first < r->count; first = end) {
        int64_t newer = 0;
        bool has_complete = false;
        end = group_end(r, first, compare_volumes);
        for (size_t i = first; i < end; i++) {
            struct snapshot *s = r->at[i];
            if (s->point != s || !str_eq(s->cluster, cluster) || !str_eq(s->backup, backup) ||
                str_cmp(s->time, present) > 0)
                continue;
            s->expired = keep > 0 && newer >= keep && (has_complete || s->attempt->incomplete);
            has_complete |= !s->attempt->incomplete;
            newer++;
        }
    }
}

/* Competing attempts go one at a time, the worst first, so that none ever takes another's place. */
static bool can_be_forgotten(const struct snapshot *s)
{
    if (!s->attempt->committed)
        return true;
    return s->attempt->indivisible ? !s->attempt->needed : s->point->expired;
}

/* A restore may have chosen it before its commit. */
static bool is_being_restored(const struct snapshot *s, const struct json *job)
{
    const struct json *ids = json_get(job, "restoring");
    return json_get_str(ids, s->id) ||
           (s->listed->original.n && json_get_str(ids, s->listed->original));
}

struct json *restic_snapshots_expired(struct arena *a, const struct restic_listing *l,
                                      const struct json *job)
{
    struct json *ids = json_new(a, JSON_ARRAY);
    CLEANUP_REPOSITORY struct repository r;
    if (!read_repository(l, &r))
        return NULL;
    expire_points(&r, job);
    for (size_t i = 0; i < r.count; i++)
        if (r.at[i]->point && !r.at[i]->point->expired)
            r.at[i]->attempt->needed = true;
    for (size_t i = 0; i < r.count; i++)
        if (str_eq(r.at[i]->cluster, json_path_str(job, "cluster")) && can_be_forgotten(r.at[i]) &&
            !is_being_restored(r.at[i], job))
            json_append(a, ids, json_new_str(a, r.at[i]->id));
    return a->failed ? NULL : ids;
}
