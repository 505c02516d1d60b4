/* See repository.h. */
#include "tests/sim/cluster/repository.h"

#include "lib/base/assert.h"
#include "lib/codec/restic_snapshots.h"
#include "lib/codec/time.h"

enum { SCRATCH_BYTES = 64 << 20 };

static struct str path_of(const struct repository_step *s)
{
    return str_of(restic_claim_path(s->arena, json_path_str(s->job, "namespace"),
                                    json_path_str(s->job, "claim")));
}

static struct str id_of(const struct snapshot *s)
{
    return json_path_str(s->json, "id");
}

/* ---- objects ---- */

static bool is_before(const struct snapshot *a, const struct snapshot *b)
{
    const int order = str_cmp(json_path_str(a->json, "time"), json_path_str(b->json, "time"));
    return (order ?: str_cmp(id_of(a), id_of(b))) < 0;
}

static struct snapshot *find(const struct repository *r, struct str id)
{
    struct snapshot *s = r->snapshots;
    while (s && !(id.n && str_starts(id_of(s), id)))
        s = s->next;
    return s;
}

static const struct snapshot *write_object(const struct repository_step *s, struct json *json,
                                           void *content)
{
    struct snapshot *new = arena_alloc(s->arena, sizeof *new), **at = &s->repository->snapshots;
    json_set_cstr(s->arena, json, "id", s->new_id(s->ctx));
    ASSERT(!s->arena->failed);
    *new = (struct snapshot){.json = json, .content = content};
    while (*at && is_before(*at, new))
        at = &(*at)->next;
    new->next = *at;
    *at = new;
    s->after(s->ctx, new, true);
    return new;
}

static enum object_outcome remove_object(const struct repository_step *s, struct str id)
{
    const enum object_outcome outcome = s->before(s->ctx);
    const struct snapshot *old = find(s->repository, id);
    struct snapshot **at = &s->repository->snapshots;
    if (outcome != OBJECT_CHANGES || !old)
        return outcome;
    while (*at != old)
        at = &(*at)->next;
    *at = old->next;
    s->after(s->ctx, old, false);
    return outcome;
}

static void list_snapshots(const struct repository *r, struct restic_listing *ret_listing)
{
    restic_listing_init(ret_listing, SCRATCH_BYTES);
    for (const struct snapshot *s = r->snapshots; s; s = s->next) {
        const int rc = restic_listing_add(ret_listing, s->json);
        ASSERT(rc == 0);
    }
}

/* ---- steps ---- */

const struct snapshot *repository_back_up(const struct repository_step *s, void *content)
{
    char time[TIME_TEXT];
    struct arena *a = s->arena;
    struct json *json = json_new(a, JSON_OBJECT);
    time_format(json_path_i64(s->job, "copiedSeconds", 0) * 1000000, time);
    json_set_cstr(a, json, "time", time);
    json_append(a, json_array_at(a, json, "paths"), json_new_str(a, path_of(s)));
    json_set(a, json, "tags", restic_backup_tags(a, s->job));
    return s->before(s->ctx) == OBJECT_CHANGES ? write_object(s, json, content) : NULL;
}

static bool has_tag(const struct json *tags, const struct json *tag)
{
    const struct json *t = json_first(tags);
    while (t && !json_equal(t, tag))
        t = t->next;
    return t != NULL;
}

static void add_tags(struct arena *a, struct json *to, const struct json *tags,
                     const struct json *except)
{
    for (const struct json *t = json_first(tags); t; t = t->next)
        if (!has_tag(to, t) && !has_tag(except, t))
            json_append(a, to, json_clone(a, t));
}

static struct json *with_commit_tags(const struct repository_step *s, const struct snapshot *old)
{
    struct arena *a = s->arena;
    struct json *json = json_clone(a, old->json), *tags = json_new(a, JSON_ARRAY);
    const struct json *removed = restic_commit_removed_tags(a);
    add_tags(a, tags, json_get(json, "tags"), removed);
    add_tags(a, tags, restic_commit_added_tags(a, s->job), removed);
    json_set(a, json, "tags", tags);
    json_set_str(a, json, "original", id_of(old));
    return json;
}

static enum object_outcome rewrite(const struct repository_step *s, struct str id)
{
    const struct snapshot *old = find(s->repository, id);
    const enum object_outcome outcome = old ? s->before(s->ctx) : OBJECT_FAILS;
    if (outcome != OBJECT_CHANGES)
        return outcome;
    write_object(s, with_commit_tags(s, old), old->content);
    return remove_object(s, id_of(old));
}

bool repository_commit(const struct repository_step *s)
{
    bool failed = false;
    for (const struct json *id = json_first(json_get(s->job, "snapshots")); id; id = id->next) {
        const enum object_outcome outcome = rewrite(s, json_str(id));
        if (outcome == OBJECT_ENDS)
            return false;
        failed |= outcome == OBJECT_FAILS;
    }
    return !failed;
}

static bool forget(const struct repository_step *s, struct arena *a, const struct json *ids)
{
    size_t count = 0;
    struct str *left = arena_alloc(a, (json_count(ids) + 1) * sizeof *left);
    ASSERT(left);
    for (const struct json *id = json_first(ids); id; id = id->next)
        left[count++] = json_str(id);
    while (count) {
        const size_t i = s->pick(s->ctx, left, count);
        if (remove_object(s, left[i]) != OBJECT_CHANGES)
            return false;
        left[i] = left[--count];
    }
    return true;
}

bool repository_expire(const struct repository_step *s)
{
    ASSERT(json_path_str(s->job, "time").n);
    for (;;) {
        CLEANUP_RESTIC_LISTING struct restic_listing l;
        list_snapshots(s->repository, &l);
        const struct json *ids = restic_snapshots_expired(&l.arena, &l, s->job);
        ASSERT(ids);
        if (!json_count(ids))
            return true;
        if (!forget(s, &l.arena, ids))
            return false;
    }
}

struct json *repository_points(const struct repository_step *s)
{
    CLEANUP_RESTIC_LISTING struct restic_listing l;
    list_snapshots(s->repository, &l);
    return restic_points(s->arena, &l, path_of(s));
}

bool repository_lacks_backup(const struct repository_step *s)
{
    CLEANUP_RESTIC_LISTING struct restic_listing l;
    list_snapshots(s->repository, &l);
    return json_count(restic_backups_lost(&l.arena, &l, s->job)) > 0;
}

const struct snapshot *repository_find(const struct repository_step *s)
{
    CLEANUP_RESTIC_LISTING struct restic_listing l;
    list_snapshots(s->repository, &l);
    const struct restic_snapshot *found =
        restic_snapshots_get(&l, path_of(s), json_path_str(s->job, "snapshot"));
    return found ? find(s->repository, found->id) : NULL;
}
