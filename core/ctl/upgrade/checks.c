/* What must hold before an Upgrade takes a node down. See upgrade_int.h. */
#include <stdio.h>

#include "ctl/upgrade/upgrade_int.h"
#include "release/version.h"

/* A busy log is always somewhat ahead of its followers. */
enum { ID_BYTES = 17 };

static const char two_members[] =
    "with two control plane nodes, the API is unavailable while either reboots: add a third, or "
    "set spec.allowQuorumLoss";

/* Nodes that are not selected, or skipped, will have to work with the release too. */
const char *upgrade_check_skew(struct upgrade_pass *pass)
{
    struct release_version target, running;
    struct err err = {0};
    if (release_version_parse(str_of(pass->version), &target, &err) < 0)
        return upgrade_text(pass, "spec.version: %s", err.text);
    UPGRADE_EACH_NODE (n, pass) {
        if (release_version_parse(str_of(n->version), &running, &err) == 0 &&
            release_version_check_skew(&running, &target, &err) < 0)
            return upgrade_text(pass, "%s runs %s: %s", n->name, n->version, err.text);
    }
    return NULL;
}

const char *upgrade_check_configuration(struct upgrade_pass *pass)
{
    UPGRADE_EACH_NODE (n, pass) {
        if (n->configuring)
            return upgrade_text(pass, "waiting for the configuration change on %s", n->name);
    }
    return NULL;
}

/* NULL with an external etcd, whose quorum no node affects. */
static const struct raft_members *members_of(const struct upgrade_pass *pass)
{
    const struct ctl_replicas *r = pass->controller->unit.ctl->replicas;
    return r ? r->members(r->ctx) : NULL;
}

static void format_id(uint64_t id, char text[ID_BYTES])
{
    snprintf(text, ID_BYTES, "%016llx", (unsigned long long)id);
}

void upgrade_record_members(struct upgrade_pass *pass)
{
    const struct raft_members *members = members_of(pass);
    struct arena *a = pass->arena;
    char id[ID_BYTES];
    json_remove(pass->status, "memberIDs");
    for (uint32_t i = 0; members && i < members->count; i++) {
        format_id(members->at[i].id, id);
        json_append(a, json_array_at(a, pass->status, "memberIDs"), json_new_cstr(a, id));
    }
}

/* The automatic backup holds this Upgrade, in progress. Whoever restores it wants the old release.
 */
const char *upgrade_check_same_cluster(struct upgrade_pass *pass)
{
    const struct raft_members *members = members_of(pass);
    const struct json *recorded = json_first(json_get(pass->status, "memberIDs"));
    char id[ID_BYTES];
    if (!members || !recorded)
        return NULL;
    for (uint32_t i = 0; i < members->count; i++) {
        format_id(members->at[i].id, id);
        for (const struct json *r = recorded; r; r = r->next)
            if (str_is(json_str(r), id))
                return NULL;
    }
    return "the cluster was restored or recovered during this upgrade: create a new Upgrade to "
           "continue";
}

static unsigned count_voters(const struct raft_members *members)
{
    unsigned voters = 0;
    for (uint32_t i = 0; members && i < members->count; i++)
        voters += !members->at[i].learner;
    return voters;
}

const char *upgrade_check_two_members(struct upgrade_pass *pass)
{
    bool allowed = json_path_bool(pass->spec, "allowQuorumLoss", false);
    return count_voters(members_of(pass)) == 2 && !allowed ? two_members : NULL;
}

struct member_search {
    struct arena *arena;
    char id[ID_BYTES];
    const char *name;
};

static bool match_member(void *ctx, struct object *o)
{
    struct member_search *s = ctx;
    if (str_is(json_path_str(object_json(o, s->arena), "spec.id"), s->id))
        s->name = o->name;
    return !s->name;
}

/* The name of a replica's Member, or else its ID. */
static const char *member_name(struct upgrade_pass *pass, uint64_t id)
{
    struct member_search s = {.arena = pass->arena};
    format_id(id, s.id);
    cache_each(pass->controller->members, match_member, &s);
    return s.name ? s.name : upgrade_text(pass, "%s", s.id);
}

const char *upgrade_member_problem(const struct ctl_replicas *r, uint64_t id)
{
    if (id == r->self(r->ctx))
        return NULL;
    if (!r->connected(r->ctx, id))
        return "is not connected";
    return r->caught_up(r->ctx, id) ? NULL : "has not caught up";
}

/* NULL if the voter can be relied on while another is down. */
static const char *voter_problem(struct upgrade_pass *pass, uint64_t id, const char *name)
{
    const struct ctl_replicas *r = pass->controller->unit.ctl->replicas;
    const struct upgrade_node *n = upgrade_node_find(pass, name);
    if (n && upgrade_node_switching(n))
        return "has not finished its upgrade";
    if (n && n->going_down)
        return "is rebooting or shutting down";
    return upgrade_member_problem(r, id);
}

const char *upgrade_check_quorum(struct upgrade_pass *pass, const struct upgrade_node *n)
{
    const struct raft_members *members = members_of(pass);
    const char *why = upgrade_check_two_members(pass);
    unsigned voters = count_voters(members), healthy = 0;
    if (why || voters <= 1)
        return why;
    for (uint32_t i = 0; i < members->count; i++) {
        const char *name = member_name(pass, members->at[i].id);
        if (members->at[i].learner || cstr_eq(name, n->name))
            continue;
        const char *problem = voter_problem(pass, members->at[i].id, name);
        if (problem)
            why = upgrade_text(pass, "its reboot would lose quorum: member %s %s", name, problem);
        else
            healthy++;
    }
    return healthy >= voters / 2 + 1 ? NULL : why;
}
