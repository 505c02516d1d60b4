/* Which snapshots are points, and that forgetting agrees with them wherever it is interrupted. */
#include "lib/codec/restic_snapshots.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

#include <cmocka.h>

#include "lib/codec/time.h"

enum { CLAIMS = 4, SEEDS = 200 };

struct repository {
    struct arena arena;
    struct json *snapshots;
    struct restic_listing listing;
    int last_run;
    struct json *restoring;
    unsigned last_id, clock_s, random;
};

struct attempt {
    const char *claims; /* a letter each */
    int run;
    const char *cluster, *backup, *volume; /* by default own, daily and pv */
    int steps; /* of its commit, which has two for each claim; 0: all; NEVER: none */
    bool incomplete, retry, by_0_4_0;
};

enum { NEVER = -1 };

static void repository_done(struct repository *r)
{
    restic_listing_done(&r->listing);
    arena_done(&r->arena);
}

#define REPOSITORY(r)                                                    \
    __attribute__((cleanup(repository_done))) struct repository r = {0}; \
    arena_init(&(r).arena, 64 << 20);                                    \
    (r).snapshots = json_new(&(r).arena, JSON_ARRAY)

static const char *time_of(struct repository *r, int64_t seconds)
{
    char text[TIME_TEXT];
    time_format(seconds * 1000000, text);
    return arena_printf(&r->arena, "%s", text);
}

static struct str claim_path(struct repository *r, char claim)
{
    return str_of(restic_claim_path(&r->arena, STR("shop"), str_make(&claim, 1)));
}

static void forget(struct repository *r, struct str id)
{
    uint32_t index = 0;
    for (const struct json *o = json_first(r->snapshots); !str_eq(json_path_str(o, "id"), id);
         o = o->next)
        index++;
    json_remove_at(r->snapshots, index);
}

/* IDs have no order. */
static struct json *save(struct repository *r, struct json *snapshot)
{
    json_set_cstr(&r->arena, snapshot, "id",
                  arena_printf(&r->arena, "%08x", ++r->last_id * 2654435761u));
    return json_append(&r->arena, r->snapshots, snapshot);
}

static void add_tags(struct repository *r, struct json *to, const struct json *tags,
                     const struct json *except, bool by_0_4_0)
{
    for (const struct json *tag = json_first(tags); tag; tag = tag->next) {
        const bool is_new = str_starts(json_str(tag), STR(RESTIC_TAG_ATTEMPT)) ||
                            str_starts(json_str(tag), STR(RESTIC_TAG_COMMITS));
        if (!json_equal(tag, json_first(except)) && !(by_0_4_0 && is_new))
            json_append(&r->arena, to, json_clone(&r->arena, tag));
    }
}

static struct json *job_of(struct repository *r, const struct attempt *t)
{
    struct arena *a = &r->arena;
    struct json *job = json_new(a, JSON_OBJECT);
    json_set_cstr(a, job, "cluster", t->cluster ? t->cluster : "own");
    json_set_cstr(a, job, "backup", t->backup ? t->backup : "daily");
    json_set_cstr(a, job, "volume", t->volume ? t->volume : "pv");
    json_set_cstr(a, job, "time", time_of(r, t->run));
    json_set_cstr(a, job, "attempt", arena_printf(a, "%016x", ++r->last_id * 2654435761u));
    json_set_bool(a, job, "incomplete", t->incomplete);
    json_set_bool(a, job, "retry", t->retry);
    return job;
}

/* The Nth attempt is read at second N. */
static void attempt(struct repository *r, struct attempt t)
{
    struct arena *a = &r->arena;
    struct json *job = job_of(r, &t), *written[CLAIMS];
    const size_t count = strlen(t.claims);
    r->clock_s++;
    r->last_run = t.run;
    for (size_t i = 0; i < count; i++) {
        struct json *o = written[i] = save(r, json_new(a, JSON_OBJECT));
        json_set_cstr(a, o, "time", time_of(r, r->clock_s));
        json_append(a, json_array_at(a, o, "paths"), json_new_str(a, claim_path(r, t.claims[i])));
        add_tags(r, json_array_at(a, o, "tags"), restic_backup_tags(a, job), NULL, t.by_0_4_0);
        json_append(a, json_array_at(a, job, "snapshots"), json_clone(a, json_get(o, "id")));
    }
    for (int step = 0; step < (t.steps ? t.steps : 2 * (int)count); step++) {
        const struct json *old = written[step / 2];
        if (step % 2) {
            forget(r, json_path_str(old, "id"));
            continue;
        }
        struct json *o = save(r, json_clone(a, old));
        struct json *tags = json_set(a, o, "tags", json_new(a, JSON_ARRAY));
        json_set_str(a, o, "original", json_path_str(old, "id"));
        add_tags(r, tags, json_get(old, "tags"), restic_commit_removed_tags(a), false);
        add_tags(r, tags, restic_commit_added_tags(a, job), NULL, t.by_0_4_0);
    }
}

static const struct restic_listing *listing(struct repository *r)
{
    restic_listing_done(&r->listing);
    restic_listing_init(&r->listing, 64 << 20);
    for (const struct json *o = json_first(r->snapshots); o; o = o->next)
        assert_int_equal(restic_listing_add(&r->listing, o), 0);
    return &r->listing;
}

static struct json *points_of(struct repository *r, char claim)
{
    return restic_points(&r->arena, listing(r), claim_path(r, claim));
}

/* As "RUN@ATTEMPT ...". */
static const char *summary(struct repository *r, char claim)
{
    const char *text = "";
    for (const struct json *p = json_first(points_of(r, claim)); p; p = p->next)
        text = arena_printf(&r->arena, "%s%s%d@%d", text, text[0] ? " " : "",
                            (int)(time_text_ms(json_path_str(p, "time"), 0) / 1000),
                            (int)(time_text_ms(json_path_str(p, "readTime"), 0) / 1000));
    return text;
}

static struct json *expired(struct repository *r, int keep)
{
    struct json *job = job_of(r, &(struct attempt){.run = r->last_run});
    json_set_i64(&r->arena, job, "keep", keep);
    if (r->restoring)
        json_set(&r->arena, job, "restoring", json_clone(&r->arena, r->restoring));
    return restic_snapshots_expired(&r->arena, listing(r), job);
}

static void expire(struct repository *r, int keep)
{
    for (const struct json *id; (id = json_first(expired(r, keep)));)
        for (; id; id = id->next)
            forget(r, json_str(id));
}

static void a_point_describes_its_run_and_attempt(void **state)
{
    REPOSITORY(r);
    struct json *expected;
    (void)state;
    attempt(&r, (struct attempt){
                    .claims = "ab", .run = 7, .steps = 2, .incomplete = true, .retry = true});
    struct json *point = json_first(points_of(&r, 'b'));
    const struct json *claims = json_get(point, "claims"), *of_a = json_first(points_of(&r, 'a'));
    assert_int_equal(json_count(claims), 2);
    assert_true(json_equal(json_get(claims, "a"), json_get(of_a, "snapshot")));
    assert_true(json_equal(json_get(claims, "b"), json_get(point, "snapshot")));
    assert_true(
        json_equal(json_get(of_a, "original"), json_get(json_at(r.snapshots, 1), "original")));
    assert_non_null(json_get(of_a, "original"));
    assert_true(json_remove(point, "claims"));
    assert_true(json_remove(point, "snapshot"));
    assert_int_equal(json_parse(&r.arena,
                                STR("{\"cluster\":\"own\",\"backupName\":\"daily\","
                                    "\"time\":\"1970-01-01T00:00:07Z\",\"volumeName\":\"pv\","
                                    "\"readTime\":\"1970-01-01T00:00:01Z\","
                                    "\"incomplete\":true,\"retry\":true}"),
                                NULL, &expected, NULL),
                     0);
    assert_true(json_equal(point, expected));
}

static void only_the_newest_points_name_their_claims(void **state)
{
    enum { NAMED = RESTIC_POINTS_MAX_CLAIMS / CLAIMS };
    REPOSITORY(r);
    (void)state;
    for (int run = 0; run <= NAMED; run++)
        attempt(&r, (struct attempt){.claims = "abcd", .run = run, .by_0_4_0 = run % 2});
    attempt(&r, (struct attempt){.claims = "a", .run = NAMED + 1});
    const struct json *p = json_first(points_of(&r, 'a'));
    for (int run = NAMED + 1; run >= 0; run--, p = p->next)
        assert_int_equal(json_count(json_get(p, "claims")), run && run <= NAMED ? CLAIMS : 0);
}

static void release_0_4_0_takes_no_unfinished_snapshot_for_a_backup(void **state)
{
    REPOSITORY(r);
    (void)state;
    const struct json *tags = restic_backup_tags(&r.arena, job_of(&r, &(struct attempt){0}));
    assert_string_equal(json_cstr(json_first(tags)), "unfinished");
    for (const struct json *tag = json_first(tags); tag; tag = tag->next)
        assert_false(str_starts(json_str(tag), STR("backup=")) ||
                     str_starts(json_str(tag), STR("time=")));
}

static void the_volumes_of_a_pod_choose_one_attempt(void **state)
{
    (void)state;
    for (int old = 0; old < 2; old++) {
        REPOSITORY(r);
        attempt(&r, (struct attempt){.claims = "ab", .run = 1, .steps = NEVER, .by_0_4_0 = old});
        attempt(&r, (struct attempt){.claims = "ab", .run = 1, .steps = 1, .by_0_4_0 = old});
        attempt(&r, (struct attempt){.claims = "ab", .run = 1, .by_0_4_0 = old});
        attempt(&r, (struct attempt){.claims = "a", .run = 2, .steps = 1, .by_0_4_0 = old});
        attempt(&r, (struct attempt){.claims = "ab", .run = 2, .by_0_4_0 = old});
        attempt(&r, (struct attempt){.claims = "ab", .run = 3, .steps = NEVER, .by_0_4_0 = old});
        assert_string_equal(summary(&r, 'a'), "2@5 1@2");
        assert_string_equal(summary(&r, 'b'), "2@5 1@2");
    }
}

static void an_unfinished_snapshot_of_0_4_0_is_not_guessed_into_a_run(void **state)
{
    REPOSITORY(r);
    (void)state;
    attempt(&r, (struct attempt){.claims = "ab", .run = 1, .steps = 2, .by_0_4_0 = true});
    r.clock_s--;
    attempt(&r, (struct attempt){.claims = "c", .run = 2, .by_0_4_0 = true});
    assert_string_equal(summary(&r, 'a'), "1@1");
    assert_string_equal(summary(&r, 'b'), "");
    assert_string_equal(summary(&r, 'c'), "2@1");
}

static void an_id_leads_only_to_the_same_files(void **state)
{
    REPOSITORY(r);
    (void)state;
    attempt(&r, (struct attempt){.claims = "a", .run = 1});
    const struct str path = claim_path(&r, 'a');
    struct json *committed = json_first(r.snapshots);
    const struct str id = json_path_str(committed, "id");
    const struct restic_listing *l = listing(&r);
    assert_ptr_equal(restic_snapshots_get(l, path, id), l->first);
    assert_ptr_equal(restic_snapshots_get(l, path, json_path_str(committed, "original")), l->first);
    assert_null(restic_snapshots_get(l, claim_path(&r, 'b'), id));
    assert_null(restic_snapshots_get(l, path, STR("")));
    json_set_str(&r.arena, save(&r, json_clone(&r.arena, committed)), "original", id);
    forget(&r, id); /* as `restic rewrite --forget` does */
    assert_null(restic_snapshots_get(listing(&r), path, id));
}

static void only_its_own_old_and_uncommitted_snapshots_expire(void **state)
{
    REPOSITORY(r);
    (void)state;
    attempt(&r, (struct attempt){.claims = "a", .run = 1, .cluster = "old"});
    attempt(&r, (struct attempt){.claims = "a", .run = 2, .cluster = "old", .steps = NEVER});
    attempt(&r, (struct attempt){.claims = "a", .run = 3, .backup = "weekly"});
    attempt(&r, (struct attempt){.claims = "ab", .run = 4});
    attempt(&r, (struct attempt){.claims = "a", .run = 5});
    attempt(&r, (struct attempt){.claims = "a", .run = 6});
    attempt(&r, (struct attempt){.claims = "a", .run = 7, .steps = NEVER});
    assert_int_equal(json_count(expired(&r, 0)), 1);
    expire(&r, 2);
    assert_string_equal(summary(&r, 'a'), "6@6 5@5 3@3 1@1");
    assert_string_equal(summary(&r, 'b'), "4@4");
    assert_int_equal(json_count(r.snapshots), 6);
}

static void a_former_volume_and_the_last_complete_point_stay(void **state)
{
    REPOSITORY(r);
    (void)state;
    attempt(&r, (struct attempt){.claims = "a", .run = 1, .volume = "former"});
    for (int run = 2; run <= 5; run++)
        attempt(&r, (struct attempt){.claims = "a", .run = run, .incomplete = run > 3});
    expire(&r, 1);
    assert_string_equal(summary(&r, 'a'), "5@5 3@3 1@1");
}

static void a_snapshot_stays_while_it_commits_another(void **state)
{
    REPOSITORY(r);
    (void)state;
    attempt(&r, (struct attempt){.claims = "ab", .run = 1, .steps = 2});
    attempt(&r, (struct attempt){.claims = "a", .run = 2});
    expire(&r, 1);
    assert_string_equal(summary(&r, 'b'), "1@1");
    attempt(&r, (struct attempt){.claims = "b", .run = 3});
    expire(&r, 1);
    assert_int_equal(json_count(r.snapshots), 2);
}

static void back_up_and_expire(struct repository *r, int run, int keep)
{
    attempt(r, (struct attempt){.claims = "a", .run = run});
    expire(r, keep);
}

static void points_of_a_clock_that_was_ahead_wait_for_their_time(void **state)
{
    REPOSITORY(r);
    (void)state;
    back_up_and_expire(&r, 100, 2);
    back_up_and_expire(&r, 101, 2);
    for (int run = 1; run <= 3; run++)
        back_up_and_expire(&r, run, 2);
    assert_string_equal(summary(&r, 'a'), "101@2 100@1 3@5 2@4");
    back_up_and_expire(&r, 102, 2);
    back_up_and_expire(&r, 103, 2);
    assert_string_equal(summary(&r, 'a'), "103@7 102@6");
}

static void a_clock_that_is_behind_costs_no_good_point(void **state)
{
    REPOSITORY(r);
    (void)state;
    back_up_and_expire(&r, 900, 1); /* it was once ahead too */
    back_up_and_expire(&r, 100, 1);
    back_up_and_expire(&r, 1, 1);
    back_up_and_expire(&r, 2, 1);
    assert_string_equal(summary(&r, 'a'), "900@1 100@2 2@4");
    back_up_and_expire(&r, 101, 1);
    assert_string_equal(summary(&r, 'a'), "900@1 101@5");
}

static void a_snapshot_that_is_being_restored_stays_under_either_id(void **state)
{
    static const char *const ids[] = {"id", "original"};
    (void)state;
    for (size_t i = 0; i < 2; i++) {
        REPOSITORY(r);
        back_up_and_expire(&r, 1, 1);
        r.restoring = json_new(&r.arena, JSON_OBJECT);
        json_set_bool(&r.arena, r.restoring, json_path_cstr(json_first(r.snapshots), ids[i]), true);
        back_up_and_expire(&r, 2, 1);
        back_up_and_expire(&r, 3, 1);
        assert_string_equal(summary(&r, 'a'), "3@3 1@1");
    }
}

/* ---- any history ---- */

static int draw(struct repository *r, int count)
{
    return rand_r(&r->random) % count;
}

static void draw_attempt(struct repository *r, int run)
{
    static const char *const pods[] = {"ab", "ba", "ab", "a", "b", "abc", "cd", "bcd", "d"};
    struct attempt t = {.claims = pods[draw(r, sizeof pods / sizeof pods[0])], .run = run};
    t.cluster = draw(r, 8) ? NULL : "other";
    t.backup = draw(r, 8) ? NULL : "weekly";
    t.incomplete = !draw(r, 4);
    t.by_0_4_0 = !draw(r, 4);
    if (draw(r, 2))
        t.steps = draw(r, 4) ? draw(r, 2 * (int)strlen(t.claims)) : NEVER;
    attempt(r, t);
}

static const struct json *point_of_run(const struct json *points, const struct json *like)
{
    const struct json *p = json_first(points);
    while (p && !(json_equal(json_get(p, "time"), json_get(like, "time")) &&
                  json_equal(json_get(p, "cluster"), json_get(like, "cluster")) &&
                  json_equal(json_get(p, "backupName"), json_get(like, "backupName"))))
        p = p->next;
    return p;
}

/* No point appears or moves to another attempt, and those that must stay keep their snapshot. */
static void check_points(const struct json *before, const struct json *now, int keep)
{
    int newer = 0;
    bool has_complete = false;
    for (const struct json *p = json_first(now); p; p = p->next)
        assert_true(
            json_equal(json_get(p, "readTime"), json_get(point_of_run(before, p), "readTime")));
    for (const struct json *p = json_first(before); p; p = p->next) {
        const bool complete = !json_get(p, "incomplete");
        const bool own = str_is(json_path_str(p, "cluster"), "own") &&
                         str_is(json_path_str(p, "backupName"), "daily");
        if (!own || newer < keep || (complete && !has_complete))
            assert_true(json_equal(p, point_of_run(now, p)));
        newer += own;
        has_complete |= own && complete;
    }
}

/* The snapshots of an attempt's other claims may expire first. */
static const struct json *own_points_of(struct repository *r, int claim)
{
    struct json *points = points_of(r, (char)('a' + claim));
    for (struct json *p = json_first(points); p; p = p->next)
        json_remove(p, "claims");
    return points;
}

static void expire_with_interruptions(struct repository *r, int keep)
{
    const struct json *before[CLAIMS];
    for (int i = 0; i < CLAIMS; i++)
        before[i] = own_points_of(r, i);
    for (struct json *ids; json_count(ids = expired(r, keep));) {
        do {
            const uint32_t index = (uint32_t)draw(r, (int)json_count(ids));
            forget(r, json_str(json_at(ids, index)));
            json_remove_at(ids, index);
            for (int i = 0; i < CLAIMS; i++)
                check_points(before[i], own_points_of(r, i), keep);
        } while (json_count(ids) && draw(r, 4));
    }
}

static void an_interrupted_forget_changes_no_point_and_leaves_nothing_for_good(void **state)
{
    (void)state;
    for (unsigned seed = 0; seed < SEEDS; seed++) {
        REPOSITORY(r);
        r.random = seed;
        const int keep = 1 + draw(&r, 2);
        int run = 1, own = 0;
        for (; run <= 4; run++) {
            for (int count = 1 + draw(&r, 4); count > 0; count--)
                draw_attempt(&r, run);
            if (draw(&r, 2))
                expire_with_interruptions(&r, keep);
        }
        for (int i = 0; i < keep; i++)
            attempt(&r, (struct attempt){.claims = "abcd", .run = run++});
        expire_with_interruptions(&r, keep);
        for (int i = 0; i < CLAIMS; i++)
            for (const struct json *p = json_first(points_of(&r, (char)('a' + i))); p; p = p->next)
                own += str_is(json_path_str(p, "cluster"), "own") &&
                       str_is(json_path_str(p, "backupName"), "daily");
        assert_int_equal(own, CLAIMS * keep);
    }
}

static bool is_lost(struct repository *r, const char *claim, int run)
{
    struct arena *a = &r->arena;
    struct json *job = job_of(r, &(struct attempt){0});
    struct json *stored = json_append(a, json_array_at(a, job, "stored"), json_new(a, JSON_OBJECT));
    json_set_cstr(a, stored, "namespace", "shop");
    json_set_cstr(a, stored, "name", claim);
    json_set_cstr(a, stored, "time", time_of(r, run));
    return json_count(restic_backups_lost(a, listing(r), job)) > 0;
}

static void only_an_own_point_that_is_as_new_stands_for_a_backup(void **state)
{
    REPOSITORY(r);
    (void)state;
    attempt(&r, (struct attempt){.claims = "a", .run = 1});
    attempt(&r, (struct attempt){.claims = "ab", .run = 3, .steps = 1});
    attempt(&r, (struct attempt){.claims = "a", .run = 4, .cluster = "copy"});
    attempt(&r, (struct attempt){.claims = "a", .run = 4, .backup = "weekly"});
    attempt(&r, (struct attempt){.claims = "a", .run = 4, .steps = NEVER});
    assert_false(is_lost(&r, "a", 2));
    assert_false(is_lost(&r, "a", 3));
    assert_false(is_lost(&r, "b", 3));
    assert_true(is_lost(&r, "a", 4));
    assert_true(is_lost(&r, "c", 1));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_point_describes_its_run_and_attempt),
        cmocka_unit_test(only_the_newest_points_name_their_claims),
        cmocka_unit_test(release_0_4_0_takes_no_unfinished_snapshot_for_a_backup),
        cmocka_unit_test(the_volumes_of_a_pod_choose_one_attempt),
        cmocka_unit_test(an_unfinished_snapshot_of_0_4_0_is_not_guessed_into_a_run),
        cmocka_unit_test(only_an_own_point_that_is_as_new_stands_for_a_backup),
        cmocka_unit_test(an_id_leads_only_to_the_same_files),
        cmocka_unit_test(only_its_own_old_and_uncommitted_snapshots_expire),
        cmocka_unit_test(a_former_volume_and_the_last_complete_point_stay),
        cmocka_unit_test(a_snapshot_stays_while_it_commits_another),
        cmocka_unit_test(points_of_a_clock_that_was_ahead_wait_for_their_time),
        cmocka_unit_test(a_clock_that_is_behind_costs_no_good_point),
        cmocka_unit_test(a_snapshot_that_is_being_restored_stays_under_either_id),
        cmocka_unit_test(an_interrupted_forget_changes_no_point_and_leaves_nothing_for_good),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
