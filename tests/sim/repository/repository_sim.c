/*
 * Compares the model of cluster/repository.h with restic. Prints TAP.
 *
 *   repository_sim [seed=1] [attempts=6] [trace=1]
 *
 * Each step runs on restic first. The model gets the IDs that restic has chosen, and must write and
 * remove the same objects in the same order. Both are then cut short at the same object. They must
 * have the same snapshots and points, and restore the same rows.
 */
#include <stdio.h>

#include "lib/base/str_buffer.h"
#include "lib/codec/time.h"
#include "lib/port/repair.h"
#include "tests/lib/needs.h"
#include "tests/sim/cluster/owner.h"
#include "tests/sim/cluster/repository.h"
#include "tests/sim/repository/real.h"

enum { ATTEMPTS = 6, MAX_JSON_BYTES = 1 << 20 };

static const char *const claims[] = {"data", "log"};
static struct repository model;
static unsigned cuts, removals;

/* One step, on both. */
struct step {
    struct repository_step on;
    const struct json *result; /* restic's */
    struct changes changes;
    size_t done, end; /* of the changes */
};

static const char *text_of(const struct json *j)
{
    CLEANUP_BUF struct buf text;
    buf_init(&text, MAX_JSON_BYTES);
    json_write(&text, j);
    return arena_str(&sim.arena, buf_str(&text)).p;
}

/* ---- the model follows restic ---- */

static const struct change *next_change(const struct step *s)
{
    if (s->done == s->changes.count)
        sim_fail("the model changes more than restic's %zu objects", s->done);
    return &s->changes.at[s->done];
}

static bool is_cut(const struct step *s)
{
    return s->end < s->changes.count;
}

static const char *new_id(void *ctx)
{
    return next_change(ctx)->id;
}

static size_t pick(void *ctx, const struct str *ids, size_t count)
{
    for (size_t i = 0; i < count; i++)
        if (str_is(ids[i], next_change(ctx)->id))
            return i;
    sim_fail("restic forgets %s, and the model does not", next_change(ctx)->id);
}

static enum object_outcome before(void *ctx)
{
    const struct step *s = ctx;
    return is_cut(s) && s->done == s->end ? OBJECT_ENDS : OBJECT_CHANGES;
}

static void after(void *ctx, const struct snapshot *snapshot, bool written)
{
    struct step *s = ctx;
    const struct change *c = next_change(s);
    if (c->written != written || !str_is(json_path_str(snapshot->json, "id"), c->id))
        sim_fail("restic %s %s, but the model %s %s", c->written ? "writes" : "removes", c->id,
                 written ? "writes" : "removes", text_of(snapshot->json));
    s->done++;
}

static void begin(struct step *s, struct json *job, const char *action, uint64_t cut_one_in)
{
    json_set_cstr(&sim.arena, job, "action", action);
    *s = (struct step){.on = {&model, job, &sim.arena, new_id, pick, before, after, s}};
    s->result = real_run(job, &s->changes);
    s->end = s->changes.count;
    if (s->end && sim_chance(cut_one_in)) {
        s->end = sim_below(s->end);
        real_cut(&s->changes, s->end);
        cuts++;
    }
    sim_trace("%s changes %zu of %zu objects", text_of(job), s->end, s->changes.count);
}

static bool finish(const struct step *s, bool succeeded)
{
    if (s->done != s->end || succeeded == is_cut(s))
        sim_fail("the model has changed %zu objects, and restic %zu", s->done, s->end);
    return succeeded;
}

/* ---- comparisons ---- */

static bool has_tags_of(const struct json *snapshot, const struct json *other)
{
    unsigned common = 0;
    JSON_EACH (tag, json_get(snapshot, "tags"))
        JSON_EACH (others, json_get(other, "tags"))
            common += json_equal(tag, others);
    return common == json_count(json_get(snapshot, "tags")) &&
           common == json_count(json_get(other, "tags"));
}

static bool is_same_snapshot(const struct json *a, const struct json *b)
{
    return str_eq(json_path_str(a, "id"), json_path_str(b, "id")) &&
           str_eq(json_path_str(a, "original"), json_path_str(b, "original")) &&
           str_eq(json_path_str(a, "time"), json_path_str(b, "time")) &&
           json_equal(json_get(a, "paths"), json_get(b, "paths")) && has_tags_of(a, b);
}

static void compare_snapshots(void)
{
    const struct json *real = real_snapshots();
    unsigned count = 0;
    for (const struct snapshot *s = model.snapshots; s; s = s->next, count++) {
        const struct json *other = json_first(real);
        while (other && !is_same_snapshot(s->json, other))
            other = other->next;
        if (!other)
            sim_fail("the model has %s, but restic has %s", text_of(s->json), text_of(real));
    }
    if (count != json_count(real))
        sim_fail("the model has %u snapshots, but restic has %s", count, text_of(real));
}

static void compare_points(struct json *job)
{
    struct step s;
    json_set_cstr(&sim.arena, job, "claim", DRAW(claims));
    begin(&s, job, "list", 1);
    const struct json *points = repository_points(&s.on), *real = json_get(s.result, "points");
    if (json_count(points) != json_count(real) || (json_count(real) && !json_equal(points, real)))
        sim_fail("the model has the points %s, but restic %s", text_of(points), text_of(real));
    if (!json_count(points))
        return;
    const struct json *point = json_at(points, (uint32_t)sim_below(json_count(points)));
    const char *path = real_volume_path("restored");
    json_set_str(&sim.arena, job, "snapshot", json_path_str(point, "snapshot"));
    json_set_cstr(&sim.arena, job, "path", path);
    begin(&s, job, "restore", 1);
    const char *rows = real_read_rows(sim_text("%s" REPAIR_IMPORT_SUFFIX, path));
    if (!cstr_eq(rows, repository_find(&s.on)->content))
        sim_fail("restic restores \"%s\" from %s", rows, text_of(point));
}

/* ---- the sequence ---- */

static struct json *draw_job(int attempt)
{
    static int64_t run_s = START_S;
    struct arena *a = &sim.arena;
    struct json *job = json_new(a, JSON_OBJECT);
    char time[TIME_TEXT];
    const bool retry = attempt > 0 && sim_chance(3);
    run_s += retry ? 0 : 100;
    time_format(run_s * 1000000, time);
    json_set_cstr(a, job, "cluster", sim_chance(6) ? "copy" : "original");
    json_set_cstr(a, job, "backup", sim_chance(6) ? "weekly" : "daily");
    json_set_cstr(a, job, "time", time);
    json_set_cstr(a, job, "attempt", sim_text("%016x", attempt));
    json_set_cstr(a, job, "namespace", "default");
    json_set_i64(a, job, "copiedSeconds", run_s + attempt);
    json_set_i64(a, job, "keep", sim_chance(3) ? 2 : 1);
    json_set_bool(a, job, "retry", retry);
    json_set_bool(a, job, "incomplete", sim_chance(6));
    return job;
}

static bool back_up(struct json *job, const char *claim)
{
    struct step s;
    const char *rows = sim_text("%s of attempt %s", claim, json_path_cstr(job, "attempt"));
    const char *volume = sim_text("pvc-%s", claim), *path = real_volume_path(volume);
    real_write_rows(path, rows);
    json_set_cstr(&sim.arena, job, "claim", claim);
    json_set_cstr(&sim.arena, job, "volume", volume);
    json_set_cstr(&sim.arena, job, "path", path);
    begin(&s, job, "backup", 10);
    json_append(&sim.arena, json_array_at(&sim.arena, job, "snapshots"),
                json_new_str(&sim.arena, json_path_str(s.result, "snapshot")));
    return finish(&s, repository_back_up(&s.on, (void *)rows));
}

static void make_attempt(int attempt)
{
    struct step s;
    struct json *job = draw_job(attempt);
    if (back_up(job, claims[0]) && (sim_chance(5) || back_up(job, claims[1]))) {
        begin(&s, job, "commit", 2);
        finish(&s, repository_commit(&s.on));
    }
    compare_snapshots();
    if (sim_below(2))
        return;
    begin(&s, job, "expire", 3);
    finish(&s, repository_expire(&s.on));
    removals += (unsigned)s.done;
    compare_snapshots();
    compare_points(job);
}

int main(int argc, char **argv)
{
    const unsigned long long seed = sim_option(argv, "seed", 1);
    const int attempts = (int)sim_option(argv, "attempts", ATTEMPTS);
    const char *name = "the model of a repository agrees with restic";
    (void)argc;
    if (needs_skip(name, NEED_MOUNTS | NEED_SECCOMP))
        return 0;
    sim_seed(seed);
    sim.trace = (int)sim_option(argv, "trace", 0);
    STR_MUST_FORMAT(sim.replay, sizeof sim.replay, "%s seed=%llu attempts=%d trace=1", argv[0],
                    seed, attempts);
    real_create();
    for (int i = 0; i < attempts; i++)
        make_attempt(i);
    printf("ok %s, seed=%llu: %u steps cut short, %u snapshots forgotten\n", name, seed, cuts,
           removals);
    return 0;
}
