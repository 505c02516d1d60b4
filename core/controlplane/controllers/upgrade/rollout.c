/* Which node is next, and whether the Upgrade has ended. See upgrade_int.h. */
#include "controlplane/controllers/upgrade/upgrade_int.h"

enum { NAMES_MAX = 5 }; /* in one message */

static bool is_failed(const struct upgrade_node *n)
{
    return n->phase == UPGRADE_REFUSED || n->phase == UPGRADE_ROLLED_BACK ||
           n->phase == UPGRADE_TIMED_OUT;
}

static bool is_included(const struct upgrade_node *n)
{
    return n->phase != UPGRADE_UNSELECTED && n->phase != UPGRADE_SKIPPED;
}

static bool is_unfinished(const struct upgrade_node *n)
{
    return is_included(n) && n->phase != UPGRADE_UPGRADED;
}

static bool is_unfinished_control_plane(const struct upgrade_node *n)
{
    return n->control_plane && is_unfinished(n);
}

static bool is_disrupted(const struct upgrade_node *n)
{
    return upgrade_phase_disruptive(n->phase);
}

static bool is_worker(const struct upgrade_node *n)
{
    return !n->control_plane && is_included(n);
}

static bool is_staging(const struct upgrade_node *n)
{
    return n->phase == UPGRADE_STAGING;
}

static bool is_staging_with_message(const struct upgrade_node *n)
{
    return is_staging(n) && n->message[0];
}

static bool is_staged(const struct upgrade_node *n)
{
    return n->phase == UPGRADE_STAGED;
}

static bool is_skipped(const struct upgrade_node *n)
{
    return n->phase == UPGRADE_SKIPPED;
}

typedef bool node_filter(const struct upgrade_node *n);

static struct upgrade_node *first(const struct upgrade_pass *pass, node_filter *matches)
{
    UPGRADE_EACH_NODE (n, pass) {
        if (matches(n))
            return n;
    }
    return NULL;
}

static int64_t count(const struct upgrade_pass *pass, node_filter *matches)
{
    int64_t found = 0;
    UPGRADE_EACH_NODE (n, pass) {
        found += matches(n);
    }
    return found;
}

static const char *names(struct upgrade_pass *pass, node_filter *matches)
{
    const char *text = "";
    long long found = 0;
    UPGRADE_EACH_NODE (n, pass) {
        if (matches(n) && found++ < NAMES_MAX)
            text = upgrade_text(pass, "%s%s%s", text, text[0] ? ", " : "", n->name);
    }
    return found > NAMES_MAX ? upgrade_text(pass, "%s and %lld more", text, found - NAMES_MAX)
                             : text;
}

static const char *describe(struct upgrade_pass *pass, const struct upgrade_node *n)
{
    return upgrade_text(pass, "%s: %s", n->name, n->message);
}

static bool finish(struct upgrade_pass *pass)
{
    const struct upgrade_node *n = first(pass, is_failed);
    const char *why, *skipped = names(pass, is_skipped);
    if (n)
        upgrade_finish(pass, false, upgrade_phase_name(n->phase), describe(pass, n));
    else if ((why = upgrade_check_same_cluster(pass)))
        upgrade_finish(pass, false, "ClusterRestored", why);
    else if (!first(pass, is_included))
        upgrade_finish(pass, false, "NoNodes",
                       skipped[0] ? upgrade_text(pass, "no selected node can be upgraded; %s",
                                                 describe(pass, first(pass, is_skipped)))
                                  : "no node is selected");
    else if (!first(pass, is_unfinished))
        upgrade_finish(pass, true, "Upgraded",
                       upgrade_text(pass, "upgraded to %s%s%s", pass->version,
                                    skipped[0] ? "; skipped " : "", skipped));
    else if ((why = upgrade_check_skew(pass)))
        upgrade_finish(pass, false, "VersionSkew", why);
    else
        return false;
    UPGRADE_EACH_NODE (other, pass) {
        if (is_staging(other) || is_staged(other)) {
            other->phase = UPGRADE_PENDING;
            other->message = "the upgrade has stopped";
        }
    }
    return true;
}

static void hold_lock(struct upgrade_pass *pass, const struct upgrade_node *n)
{
    maintenance_hold(&pass->maintenance, n->name, MAINTENANCE_UPGRADE,
                     json_path_cstr(pass->upgrade, "metadata.name"));
}

static void load_maintenance(struct upgrade_pass *pass)
{
    pass->maintenance = ctl_maintenance_load(&pass->controller->maintenance, NULL, pass->plan);
    maintenance_set_limits(&pass->maintenance, pass->spec, count(pass, is_worker));
    UPGRADE_EACH_NODE (n, pass) {
        if (is_disrupted(n))
            hold_lock(pass, n);
    }
}

static const char *check_reboot(struct upgrade_pass *pass, const struct upgrade_node *n)
{
    const struct maintenance_request request = {n->name, MAINTENANCE_UPGRADE, is_disrupted(n)};
    return maintenance_check(&pass->maintenance, request);
}

/* The cluster can have changed since the node was started, so each step checks again. */
static void advance(struct upgrade_pass *pass, struct upgrade_node *n)
{
    const char *why = NULL;
    if (n->phase == UPGRADE_DRAINING) {
        why = n->has_baseline ? upgrade_drain(pass, n) : "recording its state before the upgrade";
        if (!why && !(why = check_reboot(pass, n))) {
            n->phase = UPGRADE_REBOOTING;
            n->message = upgrade_text(pass, "rebooting into %s", pass->version);
        }
    } else if (n->phase == UPGRADE_REBOOTING && !n->activate) {
        why = n->ready && n->has_machine ? check_reboot(pass, n) : "is not Ready";
        n->may_activate = !why;
    }
    if (why)
        n->message = why;
}

/* Returns what keeps the node from starting, or NULL. */
static const char *start(struct upgrade_pass *pass, struct upgrade_node *n)
{
    const char *why = check_reboot(pass, n);
    if (why)
        return upgrade_text(pass, "%s: %s", n->name, why);
    hold_lock(pass, n);
    n->phase = UPGRADE_DRAINING;
    n->message = upgrade_cordons(pass) ? "cordoning" : "the only node: its pods are not evicted";
    return NULL;
}

/* The leader is last, so that leadership moves once. */
static const char *start_control_plane(struct upgrade_pass *pass)
{
    const struct ctl_replicas *replicas = pass->controller->unit.ctl->replicas;
    struct upgrade_node *next = NULL;
    UPGRADE_EACH_NODE (n, pass) {
        if (n->control_plane && is_staged(n) &&
            (!next || (replicas && cstr_eq(next->name, replicas->node_name))))
            next = n;
    }
    return next ? start(pass, next) : describe(pass, first(pass, is_unfinished_control_plane));
}

static const char *start_workers(struct upgrade_pass *pass)
{
    struct maintenance *m = &pass->maintenance;
    const char *why = NULL;
    UPGRADE_EACH_NODE (n, pass) {
        if (is_worker(n) && (!n->ready || maintenance_find(m, n->name)->causes.down))
            maintenance_hold(m, n->name, MAINTENANCE_UNAVAILABLE, NULL);
    }
    UPGRADE_EACH_NODE (n, pass) {
        const struct maintenance_request request = {n->name, MAINTENANCE_UPGRADE, false};
        const char *obstacle = is_staged(n) ? start(pass, n) : NULL;
        why = why ? why : obstacle;
        /* A node's volumes hold up no other node, whose upgrade may be their repair. */
        if (obstacle && !maintenance_check_volumes(m, request))
            break;
    }
    return why;
}

/* Returns what keeps the next node from starting, or NULL. */
static const char *start_nodes(struct upgrade_pass *pass)
{
    const char *why = upgrade_check_window(pass);
    const struct upgrade_node *retrying = first(pass, is_staging_with_message);
    if (first(pass, is_staging))
        return upgrade_text(pass, "staging the release on %s%s%s", names(pass, is_staging),
                            retrying ? "; " : "", retrying ? describe(pass, retrying) : "");
    if (json_path_bool(pass->spec, "paused", false))
        return "paused by spec.paused";
    if (!first(pass, is_staged))
        return NULL;
    if (why || (why = upgrade_backup(pass)))
        return why;
    return first(pass, is_unfinished_control_plane) ? start_control_plane(pass)
                                                    : start_workers(pass);
}

static void begin(struct upgrade_pass *pass)
{
    json_set_cstr(pass->arena, pass->status, "startTime", plan_now_text(pass->plan));
    upgrade_event(pass, false, "Started", upgrade_text(pass, "Upgrading to %s", pass->version));
}

void upgrade_decide(struct upgrade_pass *pass)
{
    if (pass->stopped || finish(pass))
        return;
    load_maintenance(pass);
    if (!json_get(pass->status, "startTime")) {
        const char *why = first(pass, is_unfinished_control_plane)
                              ? maintenance_check_two_members(&pass->maintenance)
                              : NULL;
        if (why) {
            upgrade_set_phase(pass, "Pending", why);
            return;
        }
        begin(pass);
    }
    upgrade_record_members(pass);
    UPGRADE_EACH_NODE (n, pass) {
        advance(pass, n);
    }
    const char *message = start_nodes(pass);
    const struct upgrade_node *n = first(pass, is_disrupted);
    if (n || !message)
        message = describe(pass, n ? n : first(pass, is_unfinished));
    upgrade_set_phase(pass, json_path_bool(pass->spec, "paused", false) ? "Paused" : "Progressing",
                      message);
}
