/* The phase of a node, as far as it follows from what the node reports. See upgrade_int.h. */
#include "controlplane/controllers/trial/trial.h"
#include "controlplane/controllers/upgrade/upgrade_int.h"
#include "lib/release/manifest.h"

/* A node is given up after its trial and this much more: the termination of its pods, and two boots
 * of slow firmware. */
enum { BOOTS_S = 3600 };

void upgrade_timer_free(void *timer)
{
    struct upgrade_timer *t = timer;
    if (t)
        map_done(&t->evictions, upgrade_eviction_free);
    mem_free(t);
}

struct upgrade_timer *upgrade_timer_of(struct upgrade_pass *pass, const struct upgrade_node *n)
{
    struct upgrade_controller *c = pass->controller;
    struct upgrade_timer *t = map_get(&c->timers, str_of(n->name));
    if (t && t->phase == n->recorded)
        return t;
    upgrade_timer_free(map_remove(&c->timers, str_of(n->name)));
    t = mem_zalloc(sizeof *t);
    if (!t || map_set(&c->timers, str_of(n->name), t, NULL) < 0) {
        mem_free(t);
        pass->arena->failed = true;
        return NULL;
    }
    t->phase = n->recorded;
    t->since_ms = loop_now_ms(c->unit.client.loop);
    return t;
}

void upgrade_timers_prune(struct upgrade_pass *pass)
{
    struct map *timers = &pass->controller->timers;
    struct map_iter it;
    struct str name;
    void *timer;
    map_iter_init(timers, &it);
    while (map_iter_next(timers, &it, &name, &timer)) {
        const struct upgrade_node *n =
            upgrade_node_find(pass, upgrade_text(pass, STR_FMT, STR_ARG(name)));
        if (!n || (!upgrade_phase_disruptive(n->phase) && !n->awaits_drain))
            upgrade_timer_free(map_remove(timers, name));
    }
}

static void set(struct upgrade_node *n, enum upgrade_phase phase, const char *message)
{
    n->phase = phase;
    n->message = message;
}

static bool reports(const struct upgrade_pass *pass, const struct upgrade_node *n,
                    const char *phase)
{
    return cstr_eq(n->release_request, pass->request) && cstr_eq(n->release_phase, phase);
}

/* A node that has booted the release shows its version before its trial is over. */
static bool runs_release(const struct upgrade_pass *pass, const struct upgrade_node *n)
{
    return cstr_eq(n->version, pass->version) && !upgrade_node_switching(n) &&
           (!cstr_eq(n->release_request, pass->request) || reports(pass, n, "Confirmed"));
}

static bool observe_outcome(struct upgrade_pass *pass, struct upgrade_node *n)
{
    if (reports(pass, n, "Refused"))
        set(n, UPGRADE_REFUSED, upgrade_text(pass, "refused the release: %s", n->release_message));
    else if (reports(pass, n, "RolledBack"))
        set(n, UPGRADE_ROLLED_BACK,
            upgrade_text(pass, "rolled back: %s%s", n->release_message,
                         trial_remedy(n->release_reason)));
    else if (runs_release(pass, n))
        set(n, UPGRADE_UPGRADED, "");
    else
        return false;
    return true;
}

static void observe_reboot(struct upgrade_pass *pass, struct upgrade_node *n)
{
    if (observe_outcome(pass, n))
        return;
    const struct upgrade_timer *t = upgrade_timer_of(pass, n);
    int64_t limit_s = BOOTS_S + json_path_i64(pass->spec, "trialSeconds", RELEASE_TRIAL_DEFAULT_S);
    if (t && loop_now_ms(pass->controller->unit.client.loop) - t->since_ms > limit_s * 1000)
        set(n, UPGRADE_TIMED_OUT,
            upgrade_text(pass, "has not finished its reboot in %lld minutes: check its screen",
                         (long long)limit_s / 60));
    else if (reports(pass, n, "Trial") && n->release_reason == TRIAL_REASON_SHUTTING_DOWN)
        set(n, UPGRADE_TRIAL, "rolling back: terminating its pods, then rebooting");
    else if (reports(pass, n, "Trial"))
        set(n, UPGRADE_TRIAL,
            upgrade_text(pass, "checking its health on %s%s%s", pass->version,
                         n->release_message[0] ? ": " : "", n->release_message));
    else if (pass->stopped && !n->activate && !upgrade_node_switching(n))
        set(n, UPGRADE_PENDING, "the upgrade has stopped");
    else if (reports(pass, n, "Rebooting") && n->release_message[0])
        set(n, UPGRADE_REBOOTING,
            upgrade_text(pass, "rebooting into %s: %s", pass->version, n->release_message));
    else
        set(n, UPGRADE_REBOOTING, upgrade_text(pass, "rebooting into %s", pass->version));
}

static void observe_selected(struct upgrade_pass *pass, struct upgrade_node *n)
{
    if (n->foreign)
        set(n, UPGRADE_SKIPPED, "runs another kubelet: upgrade it with its own tools");
    else if (n->has_machine ? !n->version[0] : n->newly_ready)
        set(n, UPGRADE_PENDING, "has not reported its version yet");
    else if (!n->has_machine)
        set(n, UPGRADE_SKIPPED,
            "has no NodeMachine: if it runs a release without upgrades, use `keelson migrate`");
    else if (!n->appliance && !cstr_eq(n->version, pass->version))
        set(n, UPGRADE_SKIPPED, "is a Linux host: upgrade its keelson package or binary");
    else if (observe_outcome(pass, n))
        return;
    else if (upgrade_node_switching(n))
        set(n, UPGRADE_PENDING, "has not finished an earlier upgrade");
    else if (!n->ready)
        set(n, UPGRADE_PENDING,
            "is not Ready: repair it, delete its Node, or exclude it with spec.nodeSelector");
    else if (n->going_down)
        set(n, UPGRADE_PENDING, "is rebooting or shutting down");
    else if (!reports(pass, n, "Staged"))
        set(n, UPGRADE_STAGING, reports(pass, n, "Staging") ? n->release_message : "");
    else if (n->recorded != UPGRADE_DRAINING || json_path_bool(pass->spec, "paused", false))
        set(n, UPGRADE_STAGED, "");
}

void upgrade_node_observe(struct upgrade_pass *pass, struct upgrade_node *n)
{
    if (n->exists && (n->recorded == UPGRADE_REBOOTING || n->recorded == UPGRADE_TRIAL)) {
        observe_reboot(pass, n);
    } else if (pass->stopped) {
        if (upgrade_phase_disruptive(n->recorded))
            set(n, UPGRADE_PENDING, "the upgrade has stopped");
    } else if (!n->exists && n->selected) {
        set(n, UPGRADE_SKIPPED, "is a member without a Node: upgrade it by hand");
    } else if (!n->exists && n->recorded != UPGRADE_UNSELECTED) {
        set(n, UPGRADE_SKIPPED, "was removed from the cluster");
    } else if (!n->selected) {
        set(n, UPGRADE_UNSELECTED, "");
    } else {
        observe_selected(pass, n);
        if (!n->previous_version[0] && !cstr_eq(n->version, pass->version))
            n->previous_version = n->version;
    }
}
