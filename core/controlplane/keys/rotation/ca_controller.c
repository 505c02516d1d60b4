/* See ca_controller.h. */
#include "controlplane/keys/rotation/ca_controller_int.h"
#include "controlplane/store/format.h"
#include "lib/base/log.h"

#define KEY "ca"

enum {
    START_MS = 10 * 1000,
    ACTIVE_MS = 500,
    BLOCKED_MS = 2000,
    IDLE_MS = 60 * 1000,
    KEYS_LOST_MS = 60 * 1000,
    /* Leaves room for a rotation that revokes, and for an automatic one after that. */
    VALID_MAX = CA_GENERATIONS_MAX - 2,
};

static void store_set(struct ca_pass *pass, const struct ca_set *set)
{
    CLEANUP_BUF struct buf text;
    buf_init(&text, CA_SET_MAX_BYTES);
    ca_set_write(set, &text);
    if (!text.failed && !pass->changed)
        ca_member_store(pass->controller->o.member, buf_str(&text));
    pass->changed = pass->active = true;
}

static void drop_next(struct ca_pass *pass)
{
    struct ca_set set = pass->set;
    set.count--;
    store_set(pass, &set);
}

static struct ca_progress waiting(struct ca_pass *pass, const char *phase, const char *what,
                                  const struct json *list)
{
    const char *failure = ca_member_failure(pass->controller->o.member);
    const char *names = ca_list_text(pass->arena, list);
    return (struct ca_progress){
        .phase = phase,
        .reason = phase,
        .message = arena_printf(pass->arena, "%s%s%s%s%s", what, names[0] ? ": " : "", names,
                                failure[0] ? "; last error: " : "", failure)};
}

static struct ca_progress blocked(const char *phase, const char *reason, const char *message)
{
    return (struct ca_progress){
        .phase = phase, .reason = reason, .message = message, .blocked = true};
}

/* ---- the phases ---- */

static struct ca_progress pending(struct ca_pass *pass, const struct json *rotation)
{
    struct ca_member *member = pass->controller->o.member;
    const struct ca_survey *s = &pass->survey;
    const bool revokes = json_path_bool(rotation, "spec.revokePrevious", false);
    if (json_count(s->old_releases) && !pass->due)
        return blocked("Pending", "UnsupportedRelease",
                       arena_printf(pass->arena,
                                    "Upgrade or delete these nodes, which have not reported that "
                                    "their release can rotate the CA (0.1.0 cannot): %s",
                                    ca_list_text(pass->arena, s->old_releases)));
    if (!format_allows(store_format(ca_member_options(member)->store), GATE_CA_ROTATION))
        return blocked("Pending", "UnsupportedRelease",
                       "A control plane node may still run, or roll back to, a release that cannot "
                       "rotate the CA. Finish upgrading all of them");
    if (!pass->due && ca_set_valid_count(&pass->set, pass->now_s) >= (size_t)VALID_MAX + revokes)
        return blocked("Pending", "TooManyCAs",
                       "Too many previous CAs are still trusted. Set revokePrevious on the last "
                       "completed KeyRotation");
    if (ca_set_has_next(&pass->set))
        return waiting(pass, "Pending", "Waiting for another rotation", NULL);
    if (json_count(s->lagging_members))
        return waiting(pass, "Pending", "Waiting for the current CA to reach", s->lagging_members);
    if (!pass->changed)
        ca_member_create_next(member, json_path_cstr(rotation, "metadata.uid"));
    pass->changed = true;
    return waiting(pass, "Pending", "Creating the new CA", NULL);
}

static struct ca_progress distributing(struct ca_pass *pass, const struct json *rotation)
{
    const struct ca_survey *s = &pass->survey;
    const bool force = json_path_bool(rotation, "spec.force", false) || pass->urgent;
    if (json_count(s->lagging_members) || !s->quorum)
        return waiting(pass, "Distributing", "Waiting for the new keys to reach a quorum and",
                       s->lagging_members);
    if (json_count(s->lagging_nodes) && !force)
        return waiting(pass, "Distributing", "Waiting for the new CA to reach", s->lagging_nodes);
    if (!pass->set.at[pass->set.signing + 1].ca[CA_CLUSTER].cross_pem.n && !force)
        return blocked("Distributing", "CannotCrossSign",
                       "The current CA has a path length of 0, so clients that trust only it will "
                       "reject the new CA. Give them the bundle from " TRUST_BUNDLE_PATH
                       ", restart pods that use the API, and then set spec.force");
    struct ca_set set = pass->set;
    set.signing++;
    store_set(pass, &set);
    return waiting(pass, "Distributing", "Switching to the new CA", NULL);
}

static struct ca_progress revoking(struct ca_pass *pass, bool force)
{
    const struct ca_survey *s = &pass->survey;
    const struct json *obstacles = json_count(s->dependents) ? s->dependents : s->missing_admin;
    if (json_count(obstacles) && !force)
        return blocked(
            "Revoking", "HasDependents",
            arena_printf(pass->arena,
                         "Revoking the previous CA would lock out: %s. Renew their "
                         "certificates and use them, start or delete the nodes, or set spec.force",
                         ca_list_text(pass->arena, obstacles)));
    struct ca_set set = pass->set;
    set.trusted_from = set.signing;
    store_set(pass, &set);
    return waiting(pass, "Revoking", "Revoking the previous CA", NULL);
}

static struct ca_progress in_use(struct ca_pass *pass, const struct json *rotation, size_t index)
{
    const struct ca_survey *s = &pass->survey;
    const bool revokes = json_path_bool(rotation, "spec.revokePrevious", false);
    const bool force = json_path_bool(rotation, "spec.force", false);
    const bool revoked = pass->set.trusted_from >= index;
    const char *phase = revoked ? "Revoking" : "Reissuing";
    if (json_count(s->lagging_members) || !s->quorum)
        return waiting(pass, phase, "Waiting for a quorum and", s->lagging_members);
    /* Ready nodes are given a moment even with force, which is meant for those that are off. */
    if (json_count(s->lagging_nodes) && !(force && pass->age_ms >= KEYS_LOST_MS))
        return waiting(pass, phase, "Waiting for", s->lagging_nodes);
    if (revokes && !revoked)
        return revoking(pass, force);
    return (struct ca_progress){
        .phase = "Complete",
        .reason = revoked ? "Revoked" : "Rotated",
        .message = revoked ? "The new CA is in use, and the previous ones are revoked"
                           : "The new CA is in use. The previous one is trusted until it expires"};
}

/* ---- the KeyRotations ---- */

struct walk {
    struct ca_pass *pass;
    bool next_is_requested, some_pending;
};

static bool names_ca(const struct json *rotation)
{
    for (const struct json *k = json_first(json_path(rotation, "spec.keys")); k; k = k->next)
        if (str_is(json_str(k), "CA"))
            return true;
    return false;
}

static bool reconcile_rotation(void *ctx, struct object *o)
{
    struct walk *w = ctx;
    struct ca_pass *pass = w->pass;
    const struct ca_set *set = &pass->set;
    struct json *rotation = object_json(o, pass->arena);
    struct ca_progress progress = {0};
    size_t index = 0;
    if (!names_ca(rotation))
        return true;
    while (index < set->count && !cstr_eq(set->at[index].request, o->uid))
        index++;
    w->next_is_requested |= index > set->signing && index < set->count;
    if (ca_rotation_is_complete(rotation) && (index <= set->signing || index == set->count)) {
        ca_status_write(pass, rotation, NULL);
        return true;
    }
    if (index == set->count)
        progress = pending(pass, rotation);
    else if (index > set->signing)
        progress = distributing(pass, rotation);
    else
        progress = in_use(pass, rotation, index);
    w->some_pending |= index == set->count;
    progress.generation = index < set->count ? &set->at[index] : NULL;
    ca_status_write(pass, rotation, &progress);
    if (progress.blocked)
        plan_requeue(pass->plan, BLOCKED_MS);
    else
        pass->active = true;
    return true;
}

static void request_rotation(struct ca_pass *pass)
{
    struct arena *a = pass->arena;
    struct json *rotation = json_new(a, JSON_OBJECT);
    json_set_cstr(a, rotation, "apiVersion", "machine.keelson.dev/v1alpha1");
    json_set_cstr(a, rotation, "kind", "KeyRotation");
    json_set_path(a, rotation, "metadata.generateName", json_new_cstr(a, "ca-renewal-"));
    json_append(a, json_array_at(a, json_object_at(a, rotation, "spec"), "keys"),
                json_new_cstr(a, "CA"));
    plan_create(pass->plan, CA_ROTATIONS, rotation, pass->controller->rotations,
                PLAN_TOLERATE_NOTHING);
}

/* ---- a set whose keys are lost ---- */

static bool is_revoked(const struct ca_set *set, const struct ca_set *local)
{
    for (size_t i = 0; i < set->trusted_from; i++)
        if (set->at[i].ca[CA_CLUSTER].subject_id ==
            local->at[local->signing].ca[CA_CLUSTER].subject_id)
            return true;
    return false;
}

/* The leader has not received the keys of the stored set: their creator crashed before it saved
 * them, or the store was restored without them. Cross-signing makes going back harmless. */
static int recover_set(struct ca_pass *pass, struct err *err)
{
    struct ca_member *member = pass->controller->o.member;
    const struct ca_member_options *o = ca_member_options(member);
    const bool alone = !o->external_etcd && store_members(o->store)->count == 1;
    CLEANUP_CA_SET struct ca_set local = {0};
    if (!ca_member_lacks_keys(member) || (!alone && pass->age_ms < KEYS_LOST_MS))
        return 0;
    int rc = ca_set_parse(ca_member_local(member), &local, err);
    if (rc < 0)
        return rc;
    if (ca_set_has_next(&pass->set)) {
        log_warn("CA rotation: no member has the keys of the new CA; starting again");
        drop_next(pass);
    } else if (alone || !is_revoked(&pass->set, &local)) {
        log_warn("CA rotation: no member has the keys of the cluster's CA; using this node's CA");
        store_set(pass, &local);
    } else {
        return err_set(err, E_NOT_FOUND,
                       "this node has only a revoked CA: start a control plane node that has the "
                       "current one");
    }
    return 0;
}

/* ---- the controller ---- */

static int begin_pass(struct ca_pass *pass, struct err *err)
{
    struct ca_controller *c = pass->controller;
    const struct str stored = ca_member_stored(c->o.member);
    const struct str text = stored.n ? stored : ca_member_local(c->o.member);
    CLEANUP_BUF struct buf trust;
    char id[CERTIFICATE_ID_BYTES];
    buf_init(&trust, CA_SET_MAX_BYTES);
    int rc = ca_set_parse(text, &pass->set, err);
    if (rc < 0)
        return rc;
    trust_id_format(text, id);
    if (!cstr_eq(id, c->set_id))
        c->set_seen_ms = loop_now_ms(c->o.client->loop);
    memcpy(c->set_id, id, sizeof id);
    pass->stored = stored.n > 0;
    pass->age_ms = loop_now_ms(c->o.client->loop) - c->set_seen_ms;
    const struct ca_generation *signing = &pass->set.at[pass->set.signing];
    for (int kind = 0; kind < CA_KINDS; kind++) {
        const int64_t left_s = signing->ca[kind].not_after_s - pass->now_s;
        pass->due |= left_s < ca_rotation_margin_s(&signing->ca[kind]);
        pass->urgent |= left_s < ca_rotation_margin_s(&signing->ca[kind]) / 4;
    }
    ca_set_write_trust(&pass->set, CA_CLUSTER, &trust);
    trust_id_format(buf_str(&trust), pass->trust_id);
    issuer_id_format(signing->ca[CA_CLUSTER].subject_id, pass->issuer_id);
    return trust.failed ? err_set(err, E_NOMEM, "out of memory") : 0;
}

static int run_pass(struct ca_pass *pass, struct err *err)
{
    struct ca_controller *c = pass->controller;
    struct walk walk = {.pass = pass};
    int rc = begin_pass(pass, err);
    if (rc < 0 || (rc = recover_set(pass, err)) < 0)
        return rc;
    if (!pass->stored && pass->set.count > 1) /* the store was restored from before a rotation */
        store_set(pass, &pass->set);
    if ((rc = ca_survey(pass)) < 0)
        return err_set(err, -rc, "%s", err_text(rc));
    cache_each(c->rotations, reconcile_rotation, &walk);
    if (pass->arena->failed)
        return err_set(err, E_NOMEM, "out of memory");
    if (ca_set_has_next(&pass->set) && !walk.next_is_requested)
        drop_next(pass);
    else if (pass->due && !ca_set_has_next(&pass->set) && !walk.some_pending && !pass->changed)
        request_rotation(pass);
    if (json_count(pass->survey.former_members))
        ca_member_delete_report(c->o.member, json_str(json_first(pass->survey.former_members)));
    ca_expiry_warn(pass);
    if (pass->active || json_count(pass->survey.lagging_members))
        plan_requeue(pass->plan, ACTIVE_MS);
    return 0;
}

static int reconcile(void *ctx, const char *key, struct arena *a, struct plan *p, struct err *err)
{
    struct ca_controller *c = ctx;
    struct ca_pass pass = {.controller = c, .arena = a, .plan = p, .now_s = plan_now_s(p)};
    (void)key;
    plan_requeue(p, IDLE_MS);
    int rc = ca_member_local(c->o.member).n ? run_pass(&pass, err) : 0;
    ca_set_done(&pass.set);
    return rc;
}

static void rotation_changed(void *ctx, struct object *old, struct object *new)
{
    const struct ca_controller *c = ctx;
    (void)old;
    (void)new;
    controller_enqueue(c->controller, KEY);
}

int ca_controller_new(const struct ca_controller_options *o, struct ca_controller **ret_controller)
{
    static const struct cache_handlers handlers = {.changed = rotation_changed};
    struct ca_controller *c = mem_zalloc(sizeof *c);
    if (!c)
        return -E_NOMEM;
    c->o = *o;
    const struct controller_options options = {
        .client = o->client, .name = "ca-rotation", .workers = 1, .reconcile = reconcile, .ctx = c};
    int rc = controller_new(&options, &c->controller);
    if (rc < 0 || (rc = cache_set_get(o->caches, "/api/v1/nodes", &c->nodes)) < 0 ||
        (rc = cache_set_get(o->caches, CA_ROTATIONS, &c->rotations)) < 0 ||
        (rc = controller_await(c->controller, c->nodes)) < 0 ||
        (rc = controller_await(c->controller, c->rotations)) < 0 ||
        (rc = cache_listen(c->rotations, &handlers, c, &c->listener)) < 0) {
        ca_controller_free(c);
        return rc;
    }
    controller_enqueue_after(c->controller, KEY, START_MS);
    *ret_controller = c;
    return 0;
}

void ca_controller_free(struct ca_controller *c)
{
    if (!c)
        return;
    if (c->listener)
        cache_unlisten(c->listener);
    if (c->controller)
        controller_free(c->controller);
    mem_free(c);
}
