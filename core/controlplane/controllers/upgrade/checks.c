/* What must hold for an Upgrade to continue. See upgrade_int.h. */
#include <stdio.h>

#include "controlplane/controllers/upgrade/upgrade_int.h"
#include "kube/maintenance/window.h"
#include "lib/codec/time.h"
#include "lib/release/version.h"

enum { ID_BYTES = 17 };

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

const char *upgrade_check_window(struct upgrade_pass *pass)
{
    const struct json *spec = json_get(pass->spec, "window");
    const int64_t now_s = plan_now_s(pass->plan);
    struct maintenance_window window;
    struct err err = {0};
    const char *member;
    char time[TIME_TEXT];
    json_remove(pass->status, "nextWindowTime");
    if (json_absent(spec))
        return NULL;
    if (maintenance_window_parse(spec, &pass->controller->unit.ctl->zones, pass->arena, &window,
                                 &member, &err) < 0)
        return upgrade_text(pass, "spec.window.%s: %s", member, err.text);
    const int64_t next_s = maintenance_window_next_s(&window, now_s);
    if (next_s == now_s)
        return NULL;
    if (next_s == INT64_MAX)
        return "spec.window never opens";
    time_format(next_s * 1000000, time);
    json_set_cstr(pass->arena, pass->status, "nextWindowTime", time);
    return upgrade_text(pass, "waiting for spec.window, which opens at %s", time);
}

/* NULL with an external etcd. */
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
