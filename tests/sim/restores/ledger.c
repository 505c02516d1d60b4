/* See ledger.h. */
#include "tests/sim/restores/ledger.h"

#include "lib/base/assert.h"
#include "lib/base/map.h"

static struct map keeps;    /* by the name of a Backup */
static struct map pod_runs; /* by copy: since when its pod had been running, if it was */

static const struct cluster *cluster_of(const struct restic_record *r)
{
    return site_cluster_with_id(r->cluster);
}

static bool is_committed(const struct restic_record *r)
{
    return r->attempt->committed_ns != NEVER;
}

const char *ledger_describe(const struct restic_record *r)
{
    if (!r)
        return "no backup";
    return sim_text("\"%s\" (cluster %d, %s, run %lld, node%d, %s copy %s)", r->rows,
                    cluster_of(r)->number, r->backup, (long long)(r->run_s - START_S),
                    r->machine + 1, is_committed(r) ? "committed" : "uncommitted",
                    r->attempt->copy);
}

const char *ledger_describe_rows(const char *rows)
{
    EACH_RECORD (r)
        if (cstr_eq(r->rows, rows))
            return ledger_describe(r);
    return sim_text("\"%s\" (of no backup)", rows);
}

/* ---- jobs ---- */

void ledger_check_job(int machine, const struct json *job)
{
    struct cluster *c = site_cluster_on(machine);
    const char *id = json_path_cstr(job, "cluster");
    const struct cluster *owner = site_cluster_with_id(id);
    if (!owner && !c->id)
        c->id = id;
    else if (owner != c)
        sim_fail("node%d of cluster %d runs a job of cluster %d", machine + 1, c->number,
                 owner ? owner->number : 0);
}

void ledger_check_read(const struct restic_record *r)
{
    struct cluster *c = site_cluster_on(r->machine);
    if (r->run_s < c->born_s)
        sim_fail("cluster %d backs up a run of its predecessor: %s", c->number, ledger_describe(r));
    if (r->read_s < r->run_s || r->read_s > site_now_s())
        sim_fail("%s is said to be read at %lld", ledger_describe(r),
                 (long long)(r->read_s - START_S));
    EACH_CLAIM (claim, c)
        if (cstr_eq(claim->name, r->claim) && site_is_running(c, claim->app)) {
            int64_t *since_s = arena_alloc(&sim.arena, sizeof *since_s);
            *since_s = c->started_s[claim->app];
            const int rc = map_set(&pod_runs, str_of(r->attempt->copy), since_s, NULL);
            ASSERT(rc == 0);
        }
}

/* ---- retention ---- */

void ledger_note_keep(const struct backup *b)
{
    const int rc = map_set(&keeps, str_of(b->name), (void *)(intptr_t)b->keep, NULL);
    ASSERT(rc == 0);
}

static bool is_same_series(const struct restic_record *a, const struct restic_record *b)
{
    return cstr_eq(a->cluster, b->cluster) && cstr_eq(a->backup, b->backup) &&
           cstr_eq(a->claim, b->claim) && cstr_eq(a->volume, b->volume) &&
           cstr_eq(a->repository, b->repository);
}

static bool may_expire(const struct restic_record *old)
{
    intptr_t newer = 0;
    int64_t last_s = 0;
    EACH_RECORD (r)
        if (is_committed(r) && is_same_series(r, old) && r->run_s > old->run_s &&
            r->run_s != last_s) {
            last_s = r->run_s;
            newer++;
        }
    return newer >= (intptr_t)map_get(&keeps, str_of(old->backup));
}

static bool is_same_run(const struct restic_record *a, const struct restic_record *b)
{
    return cstr_eq(a->cluster, b->cluster) && cstr_eq(a->backup, b->backup) && a->run_s == b->run_s;
}

void ledger_check_forgotten(const struct restic_record *gone)
{
    if (!is_committed(gone) || may_expire(gone))
        return;
    EACH_RECORD (r)
        if (r->objects && is_committed(r) && is_same_series(r, gone) && is_same_run(r, gone))
            return;
    sim_fail("retention forgets %s, which is among the newest", ledger_describe(gone));
}

/* ---- choices ---- */

/* What one cluster's Backup has of a claim, up to a run. */
struct series {
    const struct cluster *cluster;
    const char *backup, *claim;
    int64_t max_run_s;
    int64_t max_read_s;
    int64_t
        max_known_s; /* a later run may be in a repository that the restored file does not name */
};

static bool is_in(const struct series *s, const struct restic_record *r)
{
    return is_committed(r) && s->cluster->id && cstr_eq(r->cluster, s->cluster->id) &&
           cstr_eq(r->backup, s->backup) && cstr_eq(r->claim, s->claim) && r->run_s <= s->max_run_s;
}

/* A run's own time selects it too, unless it was retried. */
static bool is_read_in_time(const struct series *s, const struct restic_record *r)
{
    return r->read_s <= s->max_read_s || (r->run_s == s->max_read_s && !r->attempt->retry);
}

/* Any committed attempt may stand for its run, so each must qualify. */
static bool is_certain(const struct choice *c, const struct series *s,
                       const struct restic_record *one)
{
    bool in_time = false;
    if (one->run_s > s->max_known_s)
        return false;
    EACH_RECORD (r) {
        if (!is_in(s, r) || r->run_s != one->run_s)
            continue;
        if (!is_read_in_time(s, r) || (r->attempt->forgotten && may_expire(r)))
            return false;
        in_time |= r->attempt->committed_ns <= c->since_ns;
    }
    return in_time;
}

static const struct restic_record *newest_certain(const struct choice *c, const struct series *s)
{
    const struct restic_record *best = NULL;
    EACH_RECORD (r)
        if (is_in(s, r) && (!best || r->run_s > best->run_s) && is_certain(c, s, r))
            best = r;
    return best;
}

/* The next cluster of the lineage. What it did after the restored file is no part of a file's
 * history, but a command takes its newest backup. */
static bool go_back(const struct choice *c, struct series *s)
{
    const struct file *origin = s->cluster->origin;
    if (!origin)
        return false;
    s->cluster = origin->cluster;
    s->max_known_s = origin->time_s;
    if (c->file && origin->time_s < s->max_run_s)
        s->max_run_s = origin->time_s;
    return true;
}

static struct series first_series(const struct choice *c, const char *backup, const char *claim)
{
    if (c->file)
        return (struct series){c->file->cluster, backup,    claim,
                               c->file->time_s,  INT64_MAX, INT64_MAX};
    const int64_t max_s = c->time_s ?: INT64_MAX;
    return (struct series){c->cluster, backup, claim, max_s, max_s, INT64_MAX};
}

static const struct restic_record *promise_of(const struct choice *c, const char *backup,
                                              const char *claim)
{
    struct series s = first_series(c, backup, claim);
    const struct restic_record *r;
    while (!(r = newest_certain(c, &s)) && go_back(c, &s))
        continue;
    return r;
}

static bool is_of_file(const struct restic_record *r, const struct file *f)
{
    return r && cluster_of(r) == f->cluster && cstr_eq(r->backup, f->backup) &&
           r->run_s == f->time_s;
}

const struct restic_record *ledger_promise(const struct choice *c, const char *claim)
{
    if (!c->file)
        return promise_of(c, c->backup, claim);
    const struct restic_record *r = promise_of(c, c->file->backup, claim);
    for (size_t i = 0; i < MAX_BACKUPS && !r; i++)
        if (c->file->objects.backups[i].name)
            r = promise_of(c, c->file->objects.backups[i].name, claim);
    return r;
}

/* Whether it is of the lineage, and nothing better is certain there. */
static bool is_best_of_lineage(const struct choice *c, const struct restic_record *r)
{
    struct series s = first_series(c, r->backup, r->claim);
    do {
        const struct restic_record *certain = newest_certain(c, &s);
        if (is_in(&s, r))
            return is_read_in_time(&s, r) && (!certain || r->run_s >= certain->run_s);
        if (certain)
            return false;
    } while (go_back(c, &s));
    return false;
}

static struct verdict judge_record(const struct choice *c, const struct restic_record *r)
{
    const struct verdict wrong = {0}, right = {r, false}, flagged = {r, true};
    if (c->file && is_of_file(r, c->file))
        return right;
    if (c->file)
        return !is_of_file(ledger_promise(c, r->claim), c->file) && is_best_of_lineage(c, r)
                   ? flagged
                   : wrong;
    if (!cstr_eq(r->backup, c->backup) || (c->time_s && r->run_s > c->time_s))
        return wrong;
    if (is_best_of_lineage(c, r))
        return right;
    return cluster_of(r) != c->cluster && !ledger_promise(c, r->claim) ? flagged : wrong;
}

/* Several backups have the same data if the pod has not run in between. The one that restic has
 * read counts, if it is right. */
struct verdict ledger_judge(const struct choice *c, const char *claim, const char *rows)
{
    struct verdict best = {0};
    EACH_RECORD (r) {
        if (!is_committed(r) || !cstr_eq(r->claim, claim) || !cstr_eq(r->rows, rows))
            continue;
        const struct verdict v = judge_record(c, r);
        if (v.record && r->restored_ns > c->since_ns)
            return v;
        if (v.record && (!best.record || best.needs_problem))
            best = v;
    }
    return best;
}

unsigned ledger_count_changes(const char *backup)
{
    unsigned count = 0;
    EACH_RECORD (r)
        if (cstr_eq(r->backup, backup) && is_committed(r))
            count += 1 + !r->objects;
    return count;
}

/* ---- moments ---- */

static bool also_has(const struct restic_record *one, const char *claim)
{
    EACH_RECORD (r)
        if (r->attempt == one->attempt && cstr_eq(r->claim, claim))
            return true;
    return false;
}

static bool still_has(const struct restic_record *one, const char *claim)
{
    return also_has(one, claim) && !one->attempt->forgotten;
}

/* A claim that was restored by itself has the data of an earlier backup, and is known by that. */
static bool has_data_of(const struct restic_record *one, const struct restic_record *other)
{
    EACH_RECORD (r)
        if (r->attempt == one->attempt && cstr_eq(r->claim, other->claim) &&
            cstr_eq(r->rows, other->rows))
            return true;
    return false;
}

/* A backup of what has just been restored proves nothing. */
static bool are_of_one_attempt(const struct choice *c, const struct restic_record *a,
                               const struct restic_record *b)
{
    const int64_t began_s = site_now_s() - (sim.now_ns - c->since_ns) / SECOND;
    EACH_RECORD (r)
        if (is_committed(r) && (cluster_of(r) != c->cluster || r->read_s < began_s) &&
            cstr_eq(r->claim, a->claim) && cstr_eq(r->rows, a->rows) && has_data_of(r, b))
            return true;
    return false;
}

/* Volumes are copied together only while a pod has both. */
static bool shared_a_pod(const struct restic_record *r)
{
    const int64_t *since_s = map_get(&pod_runs, str_of(r->attempt->copy));
    return since_s && *since_s < r->run_s;
}

void ledger_check_moment(const struct choice *c, const struct restic_record *a,
                         const struct restic_record *b)
{
    /* As a restore orders them: a late run of one Backup can be read after a newer one of another.
     */
    const bool a_is_newer = a->run_s != b->run_s ? a->run_s > b->run_s : a->read_s > b->read_s;
    const struct restic_record *newer = a_is_newer ? a : b, *older = a_is_newer ? b : a;
    if (a->attempt == b->attempt || are_of_one_attempt(c, a, b) ||
        cstr_eq(site_moment_of(a->rows), site_moment_of(b->rows)))
        return;
    /* Of two Backups' runs of one second, a restore may prefer either. */
    const bool is_tie = a->run_s == b->run_s && !cstr_eq(a->backup, b->backup);
    const bool has_both =
        still_has(newer, older->claim) && (!is_tie || still_has(older, newer->claim));
    if (has_both || (is_same_run(a, b) && (also_has(older, newer->claim) || shared_a_pod(older))))
        sim_fail("the volumes of a pod are restored from two moments: %s and %s",
                 ledger_describe(a), ledger_describe(b));
}
