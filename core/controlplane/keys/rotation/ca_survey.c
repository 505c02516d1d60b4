/* Finds out who has followed the stored set of CAs, and who still depends on a previous CA. */
#include "controlplane/keys/rotation/ca_controller_int.h"
#include "lib/base/limits.h"
#include "lib/base/map.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/condition.h"

/* With an external etcd, a member that takes longer than this is taken to be off. */
enum { RESPONSE_MS = 30 * 1000 };
/* There, too, members are known only by their reports, which need a moment to arrive. */
enum { FIRST_REPORT_MS = 3000 };

struct survey {
    struct ca_pass *pass;
    struct map users; /* name -> a nonzero pointer if it has used the signing CA */
    bool admin_seen;
    int rc;
};

static void add(struct ca_pass *pass, struct json *list, const char *kind, struct str name)
{
    const char *text = arena_printf(pass->arena, "%s" STR_FMT, kind, STR_ARG(name));
    uint32_t at = 0;
    if (!text)
        return;
    /* Sorted and unique, so that the status does not change with the order of a cache. */
    for (const struct json *j = json_first(list); j && strcmp(json_cstr(j), text) <= 0;
         j = j->next, at++)
        if (cstr_eq(json_cstr(j), text))
            return;
    struct json *entry = json_new_cstr(pass->arena, text);
    if (entry && list)
        json_insert_at(list, at, entry);
}

/* ---- nodes ---- */

static void announce_trust(struct ca_pass *pass, const char *name)
{
    struct arena *a = pass->arena;
    struct json *patch = json_new(a, JSON_OBJECT);
    const char *path = client_path(a, NULL, "v1", NULL, "nodes", name, NULL);
    json_set_cstr(a, json_object_at(a, json_object_at(a, patch, "metadata"), "annotations"),
                  NODE_WANTED_TRUST, pass->trust_id);
    if (path)
        plan_patch(pass->plan, path, "application/merge-patch+json", patch, pass->controller->nodes,
                   PLAN_TOLERATE_ANY);
}

static bool survey_node(void *ctx, struct object *o)
{
    struct survey *s = ctx;
    struct ca_pass *pass = s->pass;
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct json *node = object_json(o, &a), *notes = json_path(node, "metadata.annotations");
    const struct str trust = json_str(json_get(notes, NODE_TRUST)), name = str_of(o->name);
    const bool reissued = str_is(json_str(json_get(notes, NODE_ISSUER)), pass->issuer_id);
    if (!node) {
        s->rc = -E_NOMEM;
        return false;
    }
    if (!trust.n && !str_starts(json_path_str(node, "status.nodeInfo.osImage"), STR("Keelson")))
        return true;
    if (!reissued)
        add(pass, pass->survey.dependents, "node ", name);
    if (!trust.n) {
        add(pass, pass->survey.old_releases, "", name);
    } else if (pass->stored && condition_is_true(node, "Ready") &&
               !(reissued && str_is(trust, pass->trust_id))) {
        add(pass, pass->survey.lagging_nodes, "node ", name);
        if (json_get(notes, NODE_CLIENT_KEY) &&
            !str_is(json_str(json_get(notes, NODE_WANTED_TRUST)), pass->trust_id))
            announce_trust(pass, o->name);
    }
    return true;
}

/* ---- members, and the clients that they have seen ---- */

static void survey_clients(struct survey *s, const struct json *report)
{
    for (const struct json *c = json_first(json_get(report, "clients")); c; c = c->next) {
        const struct str user = json_path_str(c, "user");
        const bool renewed = str_is(json_path_str(c, "issuer"), s->pass->issuer_id);
        s->admin_seen |= renewed && json_path_bool(c, "admin", false);
        if ((renewed || !map_has(&s->users, user)) &&
            map_set(&s->users, user, renewed ? s : NULL, NULL) < 0)
            s->rc = -E_NOMEM;
    }
}

/* Returns whether it uses the stored set. report: NULL if it has written none. */
static bool survey_member(struct survey *s, const struct json *report, struct str id, bool is_up)
{
    struct ca_pass *pass = s->pass;
    const struct str node = json_path_str(report, "node");
    const bool in_sync = str_is(json_path_str(report, "set"), pass->controller->set_id);
    if (!in_sync && is_up)
        add(pass, pass->survey.lagging_members, "member ", node.n ? node : id);
    if (!str_is(json_path_str(report, "issuer"), pass->issuer_id))
        add(pass, pass->survey.dependents, "member ", node.n ? node : id);
    if (is_up)
        survey_clients(s, report);
    return in_sync;
}

static const struct json *parse_report(struct survey *s, const struct store_value *v)
{
    struct json *report = NULL;
    if (v && json_parse(s->pass->arena, store_value_bytes(v), NULL, &report, NULL) == -E_NOMEM)
        s->rc = -E_NOMEM;
    return report;
}

static void survey_replicas(struct survey *s, struct store *store)
{
    const struct ca_controller_options *o = &s->pass->controller->o;
    const struct raft_members *members = store_members(store);
    unsigned voters = 0, in_sync = 0;
    for (uint32_t i = 0; i < members->count; i++) {
        const struct raft_member *m = &members->at[i];
        char key[sizeof CA_REPORTS + CERTIFICATE_ID_BYTES];
        STR_MUST_FORMAT(key, sizeof key, CA_REPORTS "%016llx", (unsigned long long)m->id);
        const bool is_up = m->id == store_id(store) || o->connected(o->ctx, m->id);
        const bool has_set = survey_member(s, parse_report(s, store_get(store, str_of(key))),
                                           str_of(key + strlen(CA_REPORTS)), is_up);
        voters += !m->learner;
        in_sync += !m->learner && has_set;
    }
    s->pass->survey.quorum = in_sync > voters / 2;
}

static bool survey_report(void *ctx, struct store_value *v)
{
    struct survey *s = ctx;
    struct ca_pass *pass = s->pass;
    struct ca_controller *c = pass->controller;
    const struct ca_member_options *o = ca_member_options(c->o.member);
    const struct str key = store_value_key(v);
    const struct str id = str_make(key.p + strlen(CA_REPORTS), key.n - strlen(CA_REPORTS));
    if (!o->external_etcd) {
        if (!ca_member_is_member(c->o.member, id))
            json_append(pass->arena, pass->survey.former_members, json_new_str(pass->arena, id));
        return true;
    }
    const struct json *report = parse_report(s, v);
    const bool in_sync = str_is(json_path_str(report, "set"), c->set_id);
    const bool own = str_is(id, o->node_name), is_up = in_sync || own || pass->age_ms < RESPONSE_MS;
    if (!is_up && !cache_get(c->nodes, "", json_path_cstr(report, "node")))
        json_append(pass->arena, pass->survey.former_members, json_new_str(pass->arena, id));
    else if (survey_member(s, report, id, is_up) && own)
        pass->survey.quorum = pass->age_ms >= FIRST_REPORT_MS;
    return true;
}

static void survey_members(struct survey *s)
{
    const struct ca_member_options *o = ca_member_options(s->pass->controller->o.member);
    struct store_snapshot *snapshot;
    if (!o->external_etcd)
        survey_replicas(s, o->store);
    int rc = store_snapshot_take(o->store, &snapshot);
    if (rc < 0) {
        s->rc = rc;
        return;
    }
    store_snapshot_range(snapshot, STR(CA_REPORTS), STR(CA_REPORTS_END), survey_report, s);
    store_snapshot_release(snapshot);
}

int ca_survey(struct ca_pass *pass)
{
    struct arena *a = pass->arena;
    struct survey s = {.pass = pass};
    struct map_iter it;
    struct str user;
    void *renewed;
    pass->survey = (struct ca_survey){.lagging_members = json_new(a, JSON_ARRAY),
                                      .lagging_nodes = json_new(a, JSON_ARRAY),
                                      .old_releases = json_new(a, JSON_ARRAY),
                                      .dependents = json_new(a, JSON_ARRAY),
                                      .missing_admin = json_new(a, JSON_ARRAY),
                                      .former_members = json_new(a, JSON_ARRAY)};
    if (pass->stored || cache_count(pass->controller->rotations))
        cache_each(pass->controller->nodes, survey_node, &s);
    if (pass->stored)
        survey_members(&s);
    map_iter_init(&s.users, &it);
    while (map_iter_next(&s.users, &it, &user, &renewed))
        if (!renewed)
            add(pass, pass->survey.dependents, "user ", user);
    if (!s.admin_seen)
        add(pass, pass->survey.missing_admin, "",
            STR("the administrators, none of whom has used a certificate of the new CA"));
    map_done(&s.users, NULL);
    return a->failed ? -E_NOMEM : s.rc;
}
