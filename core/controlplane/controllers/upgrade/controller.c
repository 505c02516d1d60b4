/* The Upgrade controller's caches, and which Upgrade has its turn. See upgrade_int.h. */
#include "controlplane/controllers/upgrade/upgrade_int.h"
#include "kube/machine_api/machine_configuration.h"
#include "kube/machine_api/trial.h"

#define FINALIZER "machine.keelson.dev/upgrade"
#define INDEX     "upgrade"
#define MARKED    "marked"

/* A reconcile reads all nodes, so larger clusters get fewer: each node adds a millisecond. */
enum { DEBOUNCE_MS = 20, POLL_MS = 500 };

struct upgrade_list {
    struct arena *arena;
    struct ctl_list items;
    int rc;
};

static bool collect(void *ctx, struct object *o)
{
    struct upgrade_list *all = ctx;
    all->rc = ctl_list_add(all->arena, &all->items, o);
    return all->rc == 0;
}

static bool is_stopped(const struct ctl_item *u)
{
    return u->object->deleting || upgrade_finished(u->tree);
}

/* The one with the highest rank has its turn. 0: it needs none. */
static int rank(const struct ctl_item *u)
{
    if (upgrade_disrupts_nodes(u->tree))
        return 3;
    if (is_stopped(u))
        return 0;
    return json_path(u->tree, "status.startTime") ? 2 : 1;
}

static bool precedes(const struct ctl_item *a, const struct ctl_item *b)
{
    if (rank(a) != rank(b))
        return rank(a) > rank(b);
    int order = str_cmp(json_path_str(a->tree, "metadata.creationTimestamp"),
                        json_path_str(b->tree, "metadata.creationTimestamp"));
    return (order ? order : strcmp(a->object->name, b->object->name)) < 0;
}

/* The finalizer keeps a deleted Upgrade until its nodes are back. True: the object is written. */
static bool update_finalizer(struct upgrade_pass *pass, const struct ctl_item *u, bool wanted)
{
    struct arena *a = pass->arena;
    struct json *meta = json_get(u->tree, "metadata"), *list = json_get(meta, "finalizers");
    const struct json *found = json_first(list);
    uint32_t index = 0;
    for (; found && !str_is(json_str(found), FINALIZER); found = found->next)
        index++;
    if (wanted == (found != NULL) || (wanted && u->object->deleting))
        return false;
    if (wanted)
        json_append(a, json_array_at(a, meta, "finalizers"), json_new_cstr(a, FINALIZER));
    else
        json_remove_at(list, index);
    plan_update(pass->plan, upgrade_text(pass, UPGRADES_PATH "/%s", u->object->name), u->tree,
                pass->controller->upgrades);
    return true;
}

static void select_upgrade(struct upgrade_pass *pass, const struct ctl_item *u)
{
    const struct json *status = json_get(u->tree, "status");
    pass->upgrade = u->tree;
    pass->spec = json_get(u->tree, "spec");
    pass->status = status ? json_clone(pass->arena, status) : json_new(pass->arena, JSON_OBJECT);
    pass->request =
        json_get(status, "request") ? json_path_cstr(status, "request") : u->object->uid;
    pass->version = json_path_cstr(pass->spec, "version");
    pass->stopped = is_stopped(u);
}

static void reconcile_waiting(struct upgrade_pass pass, const struct ctl_item *u,
                              const struct ctl_item *current)
{
    if ((rank(u) == 0 && update_finalizer(&pass, u, false)) || u->object->deleting)
        return;
    select_upgrade(&pass, u);
    if (!pass.stopped)
        upgrade_set_phase(&pass, "Pending",
                          upgrade_text(&pass, "waiting for Upgrade %s", current->object->name));
    upgrade_write_status(&pass); /* one that has ended still observes its generation */
}

static int reconcile_nodes(struct upgrade_pass *pass)
{
    int rc = upgrade_nodes_load(pass);
    if (rc < 0)
        return rc;
    if (pass->upgrade) {
        UPGRADE_EACH_NODE (n, pass) {
            upgrade_node_observe(pass, n);
        }
        upgrade_decide(pass);
    } else if (upgrade_format_pending(pass->controller)) {
        rc = upgrade_format_raise(pass);
    }
    upgrade_timers_prune(pass);
    const bool recalls = upgrade_recall(pass);
    upgrade_release_nodes(pass);
    if (pass->upgrade) {
        plan_barrier(pass->plan);
        upgrade_report_nodes(pass);
        upgrade_write_status(pass);
        plan_barrier(pass->plan);
        upgrade_drive_nodes(pass);
    }
    if (upgrade_drain_for_configuration(pass) || recalls)
        plan_requeue(pass->plan, POLL_MS + (int64_t)pass->node_count);
    return rc;
}

static bool has_leftovers(const struct upgrade_controller *c)
{
    return cache_index_count(c->nodes, INDEX, MARKED) ||
           cache_index_count(c->machines, INDEX, MARKED);
}

static int reconcile(void *ctx, const char *key, struct arena *a, struct plan *p, struct err *err)
{
    struct upgrade_controller *c = ctx;
    struct upgrade_pass pass = {.controller = c, .arena = a, .plan = p, .request = ""};
    struct upgrade_list all = {.arena = a};
    const struct ctl_item *current = NULL;
    (void)key;
    (void)err;
    cache_each(c->upgrades, collect, &all);
    if (all.rc < 0)
        return all.rc;
    for (size_t i = 0; i < all.items.count; i++)
        if (rank(&all.items.at[i]) && (!current || precedes(&all.items.at[i], current)))
            current = &all.items.at[i];
    c->has_work = current || upgrade_format_pending(c);
    if (current) {
        plan_requeue(p, POLL_MS + (int64_t)cache_count(c->nodes));
        if (update_finalizer(&pass, current, true))
            return 0;
    }
    struct upgrade_pass own = pass;
    if (current)
        select_upgrade(&own, current);
    int rc = c->has_work || has_leftovers(c) || c->timers.count || c->recall.since_ms
                 ? reconcile_nodes(&own)
                 : 0;
    upgrade_format_warn(c, own.format_warning);
    plan_barrier(p);
    for (size_t i = 0; i < all.items.count; i++)
        if (&all.items.at[i] != current)
            reconcile_waiting(pass, &all.items.at[i], current);
    return rc;
}

static void upgrade_changed(void *unit, struct object *old, struct object *new)
{
    struct upgrade_controller *c = unit;
    (void)old;
    (void)new;
    controller_enqueue(c->unit.controller, UPGRADE_KEY);
}

static void other_changed(void *unit, struct object *old, struct object *new)
{
    struct upgrade_controller *c = unit;
    (void)old;
    (void)new;
    if (c->has_work || has_leftovers(c))
        controller_enqueue_after(c->unit.controller, UPGRADE_KEY,
                                 DEBOUNCE_MS + (int64_t)cache_count(c->nodes));
}

static void index_cordon(const struct json *node, void (*emit)(void *, const char *), void *arg)
{
    if (json_get(json_path(node, "metadata.annotations"), UPGRADE_CORDON))
        emit(arg, MARKED);
}

static void index_request(const struct json *machine, void (*emit)(void *, const char *), void *arg)
{
    if (json_get(json_path(machine, "metadata.annotations"), UPGRADE_REQUEST) ||
        node_configuration_awaits_drain(machine) ||
        trial_awaits_recall(machine, json_path(machine, "spec.trial")))
        emit(arg, MARKED);
}

static void done(struct ctl_unit *u)
{
    struct upgrade_controller *c = (struct upgrade_controller *)u;
    upgrade_format_warn(c, NULL);
    map_done(&c->timers, upgrade_timer_free);
}

int upgrade_start(struct ctl *ctl)
{
    struct ctl_unit *u;
    int rc = ctl_unit_new(ctl, sizeof(struct upgrade_controller), "upgrade", reconcile, &u);
    if (rc < 0)
        return rc;
    struct upgrade_controller *c = (struct upgrade_controller *)u;
    u->done = done;
    if ((rc = ctl_unit_listen(u, UPGRADES_PATH, upgrade_changed, &c->upgrades)) < 0 ||
        (rc = ctl_unit_listen(u, "/api/v1/nodes", other_changed, &c->nodes)) < 0 ||
        (rc = ctl_unit_listen(u, UPGRADE_API "nodemachines", other_changed, &c->machines)) < 0 ||
        (rc = ctl_unit_listen(u, UPGRADE_API "members", other_changed, &c->members)) < 0 ||
        (rc = ctl_unit_listen(u, UPGRADE_API "backups", other_changed, &c->backups)) < 0 ||
        (rc = ctl_unit_cache(u, "/api/v1/pods", &c->pods)) < 0 ||
        (rc = ctl_unit_cache(u, "/apis/policy/v1/poddisruptionbudgets", &c->budgets)) < 0 ||
        (rc = ctl_maintenance_init(&c->maintenance, u)) < 0 ||
        (rc = cache_index_add(c->budgets, "namespace", cache_index_namespace)) < 0 ||
        (rc = cache_index_add(c->pods, "namespace", cache_index_namespace)) < 0 ||
        (rc = cache_index_add(c->pods, "node", ctl_index_pod_node)) < 0 ||
        (rc = cache_index_add(c->nodes, INDEX, index_cordon)) < 0 ||
        (rc = cache_index_add(c->machines, INDEX, index_request)) < 0)
        return rc;
    if (upgrade_format_pending(c))
        controller_enqueue(u->controller, UPGRADE_KEY);
    return 0;
}
