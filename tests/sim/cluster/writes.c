/* See writes.h. */
#include "tests/sim/cluster/writes.h"

#include <ctype.h>
#include <stdlib.h>

#include "lib/base/assert.h"
#include "lib/codec/json_format.h"
#include "tests/sim/cluster/machines.h"

#define WRITES "/api/v1/namespaces/writes/configmaps"

enum { MAX_RESTORES = 512, WATCH_S = 20 };

static struct write_set current;
static struct write_set during_restore[MAX_RESTORES]; /* `current` as each began */
static bool settled[MAX_WRITES]; /* acknowledged, and overlapped by no restore */
static unsigned begun, begun_before_restore;
static bool restoring, writing;
static int64_t newest_revision;
static struct task *writer;

static struct {
    struct task *task;
    struct write_set seen;
    int64_t revision;
    bool listed;
} informer;

static int64_t revision_of(const struct json *object)
{
    return atoll(json_path_cstr(object, "metadata.resourceVersion"));
}

static void write_one(void)
{
    const unsigned n = begun++, restores = current.restores;
    const bool overlaps = restoring;
    ASSERT(n < MAX_WRITES);
    current.state[n] = WRITE_UNKNOWN;
    const struct response r = owner_request(
        "POST", WRITES, json_format_arena(&sim.arena, "{\"metadata\":{\"name\":\"%u\"}}", n));
    if (r.status != 201)
        return;
    if (revision_of(r.body) <= newest_revision)
        sim_fail("write %u has revision %lld, after %lld", n, (long long)revision_of(r.body),
                 (long long)newest_revision);
    newest_revision = revision_of(r.body);
    settled[n] = !overlaps && restores == current.restores;
    if (settled[n])
        current.state[n] = WRITE_PRESENT;
}

/* It slows down, so that a long round costs little more than a short one. */
static void write_all(void *ctx)
{
    (void)ctx;
    for (const int64_t since_ns = sim.now_ns; writing;) {
        write_one();
        task_sleep(200 * MS + (sim.now_ns - since_ns) / 20);
    }
}

void writes_add(struct write_set *set, const char *name)
{
    if (isdigit(name[0]))
        set->state[atoi(name) % MAX_WRITES] = WRITE_PRESENT;
}

static const char *list_at(int server, struct write_set *ret_set, int64_t *ret_revision)
{
    const struct response r = world_request(owner_api(server), "GET", WRITES, NULL);
    *ret_set = (struct write_set){0};
    *ret_revision = revision_of(r.body);
    JSON_EACH (item, json_get(r.body, "items"))
        writes_add(ret_set, name_of(item));
    return owner_failure(sim_text("the writes at node%d", server + 1), r);
}

static void advance_informer(int64_t revision, int64_t min_step)
{
    if (revision < informer.revision + min_step)
        sim_fail("an informer went from revision %lld to %lld", (long long)informer.revision,
                 (long long)revision);
    informer.revision = revision;
}

static bool take_event(void *ctx, const char *type, const struct json *object)
{
    (void)ctx;
    if (cstr_eq(type, "ERROR")) {
        informer.listed = json_path_i64(object, "code", 0) != 410;
        return false;
    }
    advance_informer(revision_of(object), 1);
    writes_add(&informer.seen, name_of(object));
    return true;
}

static void follow(void *ctx)
{
    (void)ctx;
    for (;; task_sleep(500 * MS)) {
        int64_t revision;
        if (!informer.listed) {
            if (list_at(owner_server(), &informer.seen, &revision))
                continue;
            advance_informer(revision, 0);
            informer.listed = true;
        }
        const char *path =
            sim_text(WRITES "?watch=1&resourceVersion=%lld", (long long)informer.revision);
        if (world_watch(owner_api(owner_server()), path, WATCH_S, take_event, NULL) == 410)
            informer.listed = false;
    }
}

void writes_start(void)
{
    writing = true;
    writer = task_start(write_all, NULL);
    if (!informer.task)
        informer.task = task_start(follow, NULL);
}

void writes_stop(void)
{
    writing = false;
    task_join(writer);
}

static void allow_either(struct write_set *set, const struct write_set *other)
{
    for (unsigned n = 0; n < begun; n++)
        if (set->state[n] != other->state[n])
            set->state[n] = WRITE_UNKNOWN;
}

void writes_backup_begin(struct write_set *ret_backup)
{
    *ret_backup = current;
}

void writes_backup_end(struct write_set *backup)
{
    for (unsigned i = backup->restores; i < current.restores; i++)
        allow_either(backup, &during_restore[i]);
    allow_either(backup, &current);
}

void writes_restore_begin(const struct write_set *backup, struct write_set *ret_replaced)
{
    ASSERT(current.restores < MAX_RESTORES);
    *ret_replaced = current;
    allow_either(&current, backup);
    during_restore[current.restores] = current;
    current.restores++;
    begun_before_restore = begun;
    restoring = true;
}

void writes_restore_end(const struct write_set *backup, struct write_set *replaced)
{
    for (unsigned n = 0; n < begun; n++)
        if (settled[n])
            current.state[n] = backup->state[n];
    for (unsigned n = begun_before_restore; n < begun; n++)
        replaced->state[n] = WRITE_UNKNOWN;
    restoring = false;
}

void writes_check(const char *where, const struct write_set *expected,
                  const struct write_set *found)
{
    for (unsigned n = 0; n < MAX_WRITES; n++)
        if (expected->state[n] != WRITE_UNKNOWN && expected->state[n] != found->state[n])
            sim_fail("%s %s write %u", where,
                     found->state[n] ? "has the later or replaced" : "lacks the acknowledged", n);
}

const char *writes_converged(void)
{
    EACH_MEMBER (m) {
        struct write_set found;
        int64_t revision;
        const char *reason = list_at(m->id, &found, &revision);
        if (reason)
            return reason;
        writes_check(m->name, &current, &found);
        if (memcmp(found.state, informer.seen.state, sizeof found.state) != 0)
            return sim_text("the informer has other writes than %s", m->name);
    }
    return NULL;
}
