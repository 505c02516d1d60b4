/* See notifiers.h. */
#include "controlplane/api/notify/notifiers.h"

#include "controlplane/api/about/health_report.h"
#include "controlplane/api/auth/signing/key_store.h"
#include "controlplane/api/local.h"
#include "controlplane/api/machine/quorum.h"
#include "controlplane/api/notify/notifier.h"
#include "controlplane/api/notify/quorum_record.h"
#include "controlplane/api/problems.h"
#include "controlplane/api/server.h"
#include "kube/health/report.h"
#include "lib/base/log.h"

#define KEYS     "/machine.keelson.dev/notifiers/"
#define KEYS_END "/machine.keelson.dev/notifiers0"
#define PROBLEMS HEALTH_REPORT_PATH "?" HEALTH_ONLY_PROBLEMS "=true"

struct notifiers {
    struct notifier_context context;
    struct api *api;
    struct client client;
    struct store_watch *watch;
    struct loop_timer timer;
    struct client_call *call; /* of the check in progress */
    bool changed;             /* a spec has, during that check */
    bool wants_workloads;     /* some Notifier did in the last check */
    struct map by_key;        /* of struct notifier */
};

struct round {
    struct notifiers *all;
    struct alerts_check check;
    const struct json *with_workloads; /* check.problems, and the notes about workloads; or NULL */
    bool leading;
    bool others_report; /* lost quorum */
};

static bool step_one(void *ctx, struct store_value *v)
{
    const struct round *round = ctx;
    struct notifiers *all = round->all;
    struct notifier *n = map_get(&all->by_key, store_value_key(v));
    struct alerts_check check = round->check;
    CLEANUP_ARENA struct arena a;
    struct json *object;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    if (json_parse(&a, store_value_bytes(v), &json_options_trusted, &object, NULL) < 0 ||
        (!n && (!(n = notifier_new(&all->context, object)) ||
                map_set(&all->by_key, store_value_key(v), n, NULL) < 0))) {
        if (!map_get(&all->by_key, store_value_key(v)))
            notifier_free(n);
        log_warn("notifiers: out of memory");
        return true;
    }
    if (json_path_bool(object, "spec.workloads", false)) {
        all->wants_workloads = true;
        check.problems = round->with_workloads ?: check.problems;
        check.partial |= round->leading && !round->with_workloads;
    }
    if (round->others_report && !notifier_reports_quorum(n))
        check.problems = NULL;
    notifier_step(n, object, &check, round->leading);
    return true;
}

/* Ends a check, and schedules the next one if a Notifier exists. */
static void step_all(struct round *round)
{
    struct notifiers *all = round->all;
    struct store_snapshot *snapshot;
    bool any = true;
    all->wants_workloads = false;
    round->check.now_ms = loop_now_ms(all->api->loop);
    round->check.unix_s = api_now_us(all->api) / 1000000;
    if (store_snapshot_take(all->api->store, &snapshot) == 0) {
        any = store_snapshot_count(snapshot, STR(KEYS), STR(KEYS_END)) > 0;
        store_snapshot_range(snapshot, STR(KEYS), STR(KEYS_END), step_one, round);
        store_snapshot_release(snapshot);
    }
    if (any)
        loop_timer_set(all->api->loop, &all->timer, all->changed ? 0 : ALERTS_CHECK_MS);
}

/* With an external etcd, members do not know each other. */
static bool is_first_reachable_voter(struct api *api)
{
    const struct raft_members *members = key_store_members(api->store);
    const uint64_t id = store_id(api->store);
    const struct raft_member *self = members ? raft_members_find(members, id) : NULL;
    if (members && (!self || self->learner || store_removed(api->store)))
        return false;
    for (uint32_t i = 0; members && i < members->count; i++)
        if (members->at[i].id < id && !members->at[i].learner &&
            quorum_is_connected(api, &members->at[i]))
            return false;
    return true;
}

static void check_as_follower(struct notifiers *all)
{
    CLEANUP_ARENA struct arena a;
    struct health_report report;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    health_report_init(&report, &a, 0);
    health_report_check_quorum(all->api, &report);
    step_all(&(struct round){.all = all,
                             .check = {.problems = report.problems, .partial = a.failed},
                             .others_report = !is_first_reachable_voter(all->api)});
}

/* Problems come first, so that tenants' workloads get only the room that is left for alerts. */
static const struct json *add_workloads(struct arena *a, const struct json *report)
{
    struct json *all = json_clone(a, json_get(report, "problems"));
    for (const struct json *note = json_first(json_get(report, "notes")); note; note = note->next)
        if (str_is(json_path_str(note, "object.apiVersion"), "apps/v1"))
            json_append(a, all, json_clone(a, note));
    return a->failed ? NULL : all;
}

static void report_read(void *ctx, const struct client_reply *reply)
{
    struct notifiers *all = ctx;
    CLEANUP_ARENA struct arena a;
    struct round round = {.all = all, .leading = true};
    struct json *body = NULL;
    all->call = NULL;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    if (!store_leading(all->api->store)) {
        check_as_follower(all);
        return;
    }
    if (reply->rc == 0 && json_parse(&a, reply->body, &json_options_trusted, &body, NULL) == 0) {
        round.check.problems = json_get(body, "problems");
        round.with_workloads = all->wants_workloads ? add_workloads(&a, body) : NULL;
    } else {
        const struct health_finding finding = {{"", "", NULL}, true, "Not checked", NULL};
        struct health_report report;
        arena_clear(&a);
        health_report_init(&report, &a, 0);
        health_report_add(&report, finding, "the cluster's health cannot be checked: %s",
                          reply->rc < 0 ? reply->message : "out of memory");
        round.check = (struct alerts_check){.problems = report.problems, .partial = true};
    }
    step_all(&round);
}

static void get(struct notifiers *all, const char *path, client_reply_fn *done)
{
    const struct client_request request = {.method = "GET", .path = path};
    if (client_do(&all->client, &request, done, all, &all->call) < 0)
        loop_timer_set(all->api->loop, &all->timer, ALERTS_CHECK_MS);
}

static void quorum_confirmed(void *ctx, const struct client_reply *reply)
{
    struct notifiers *all = ctx;
    all->call = NULL;
    if (reply->rc == 0)
        get(all, all->wants_workloads ? PROBLEMS "&" HEALTH_WORKLOADS "=true" : PROBLEMS,
            report_read);
    else if (store_leading(all->api->store)) /* it may lack the last leader's status */
        loop_timer_set(all->api->loop, &all->timer, ALERTS_CHECK_MS);
    else
        check_as_follower(all);
}

static void check(void *ctx)
{
    struct notifiers *all = ctx;
    all->changed = false;
    if (store_leading(all->api->store))
        get(all, NOTIFIERS_PATH "?limit=1", quorum_confirmed); /* a linearizable read */
    else
        check_as_follower(all);
}

static bool have_same_spec(const struct store_value *x, const struct store_value *y)
{
    CLEANUP_ARENA struct arena a;
    struct json *old, *new;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    return json_parse(&a, store_value_bytes(x), &json_options_trusted, &old, NULL) == 0 &&
           json_parse(&a, store_value_bytes(y), &json_options_trusted, &new, NULL) == 0 &&
           json_equal(json_get(old, "spec"), json_get(new, "spec"));
}

/* Also one that was deleted while this member was down. */
static void forget(struct notifiers *all, const struct store_event *e)
{
    CLEANUP_ARENA struct arena a;
    struct json *object;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    notifier_free(map_remove(&all->by_key, store_event_key(e)));
    if (e->previous &&
        json_parse(&a, store_value_bytes(e->previous), &json_options_trusted, &object, NULL) == 0)
        quorum_record_remove(all->context.dir_fd, json_path_cstr(object, "metadata.uid"));
}

static void object_changed(void *ctx, const struct store_event *e)
{
    struct notifiers *all = ctx;
    if (!e->value) {
        forget(all, e);
    } else if (!e->previous || !have_same_spec(e->previous, e->value)) {
        all->changed = true;
        if (!all->call)
            loop_timer_set(all->api->loop, &all->timer, 0);
    }
}

static int start(struct notifiers *all)
{
    static const char *const groups[] = {"system:masters", NULL};
    struct store *store = all->api->store;
    struct store_snapshot *snapshot;
    int rc = api_local_client(all->api, "system:apiserver", groups, &all->client);
    if (rc < 0)
        return rc;
    api_local_require_leader(&all->client);
    if ((rc = event_recorder_new(&all->client, 1, &all->context.events)) < 0 ||
        (rc = store_snapshot_take(store, &snapshot)) < 0)
        return rc;
    if (store_snapshot_count(snapshot, STR(KEYS), STR(KEYS_END)))
        loop_timer_set(all->api->loop, &all->timer, ALERTS_CHECK_MS);
    store_snapshot_release(snapshot);
    return store_watch_new(store, STR(KEYS), store_revision(store), object_changed, all,
                           &all->watch);
}

int notifiers_new(struct api *api, int dir_fd, struct notifiers **ret_notifiers)
{
    struct notifiers *all = mem_zalloc(sizeof *all);
    if (!all)
        return -E_NOMEM;
    all->api = api;
    all->context = (struct notifier_context){.api = api, .client = &all->client, .dir_fd = dir_fd};
    loop_timer_init(&all->timer, check, all);
    const int rc = start(all);
    if (rc < 0)
        notifiers_free(all);
    else
        *ret_notifiers = all;
    return rc;
}

static void free_notifier(void *n)
{
    notifier_free(n);
}

void notifiers_free(struct notifiers *all)
{
    if (!all)
        return;
    loop_timer_cancel(all->api->loop, &all->timer);
    if (all->watch)
        store_watch_free(all->watch);
    if (all->call)
        client_cancel(&all->client, all->call);
    map_done(&all->by_key, free_notifier);
    event_recorder_free(all->context.events);
    if (all->client.ops)
        all->client.ops->close(all->client.self);
    mem_free(all);
}
