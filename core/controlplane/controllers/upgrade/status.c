/* The status of an Upgrade, and its events. See upgrade_int.h. */
#include <stdarg.h>
#include <stdio.h>

#include "controlplane/controllers/upgrade/upgrade_int.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/condition.h"
#include "lib/release/format_gate.h"

/* The limits keep the object small, and the events few, with thousands of nodes. */
enum { MESSAGE_BYTES = 768, NODE_MESSAGES_MAX = 200, EVENTS_MAX = 20 };

static const struct {
    const char *name;
    const char *event; /* reason of the event when a node enters the phase; NULL: none */
    bool warning;
} phases[] = {
    [UPGRADE_UNSELECTED] = {"", NULL, false},
    [UPGRADE_PENDING] = {"Pending", NULL, false},
    [UPGRADE_STAGING] = {"Staging", NULL, false},
    [UPGRADE_STAGED] = {"Staged", NULL, false},
    [UPGRADE_DRAINING] = {"Draining", "NodeDraining", false},
    [UPGRADE_REBOOTING] = {"Rebooting", "NodeRebooting", false},
    [UPGRADE_TRIAL] = {"Trial", NULL, false},
    [UPGRADE_UPGRADED] = {"Upgraded", "NodeUpgraded", false},
    [UPGRADE_SKIPPED] = {"Skipped", "NodeSkipped", true},
    [UPGRADE_REFUSED] = {"Refused", "NodeRefused", true},
    [UPGRADE_ROLLED_BACK] = {"RolledBack", "NodeRolledBack", true},
    [UPGRADE_TIMED_OUT] = {"TimedOut", "NodeTimedOut", true},
};
_Static_assert(sizeof phases / sizeof phases[0] == UPGRADE_PHASE_COUNT, "a row for each phase");

const char *upgrade_phase_name(enum upgrade_phase phase)
{
    return phases[phase].name;
}

enum upgrade_phase upgrade_phase_parse(struct str name)
{
    for (int phase = UPGRADE_PENDING; phase < UPGRADE_PHASE_COUNT; phase++)
        if (str_is(name, phases[phase].name))
            return (enum upgrade_phase)phase;
    return UPGRADE_PENDING;
}

bool upgrade_phase_disruptive(enum upgrade_phase phase)
{
    return phase == UPGRADE_DRAINING || phase == UPGRADE_REBOOTING || phase == UPGRADE_TRIAL;
}

bool upgrade_disrupts_nodes(const struct json *upgrade)
{
    for (const struct json *n = json_first(json_path(upgrade, "status.nodes")); n; n = n->next)
        if (maintenance_entry_holds(n))
            return true;
    return false;
}

bool upgrade_finished(const struct json *upgrade)
{
    struct str phase = json_path_str(upgrade, "status.phase");
    return str_is(phase, "Succeeded") || str_is(phase, "Failed");
}

/* Messages quote nodes and webhooks: one line of bounded length, cut between characters. */
const char *upgrade_text(struct upgrade_pass *pass, const char *fmt, ...)
{
    char text[MESSAGE_BYTES + 2] = "";
    va_list args;
    va_start(args, fmt);
    str_shorten_vformat(text, sizeof text, fmt, args);
    va_end(args);
    size_t n = strnlen(text, MESSAGE_BYTES);
    while (n && ((unsigned char)text[n] & 0xc0) == 0x80)
        n--;
    for (size_t i = 0; i < n; i++)
        if ((unsigned char)text[i] < ' ' || text[i] == 0x7f)
            text[i] = ' ';
    const char *copy = arena_strndup(pass->arena, text, n);
    return copy ? copy : "";
}

void upgrade_event(struct upgrade_pass *pass, bool warning, const char *reason, const char *message)
{
    plan_event(pass->plan, pass->upgrade, warning ? "Warning" : "Normal", reason, UPGRADE_COMPONENT,
               message);
}

void upgrade_event_if_failed(struct upgrade_pass *pass, const char *what, const char *name)
{
    if (pass->upgrade)
        plan_event_failed(pass->plan, pass->upgrade, "WriteFailed", UPGRADE_COMPONENT,
                          upgrade_text(pass, "Cannot %s %s", what, name));
}

void upgrade_set_phase(struct upgrade_pass *pass, const char *phase, const char *message)
{
    bool was_paused = str_is(json_path_str(pass->status, "phase"), "Paused");
    if (!was_paused && cstr_eq(phase, "Paused"))
        upgrade_event(pass, false, "Paused", "The upgrade is paused");
    else if (was_paused && cstr_eq(phase, "Progressing"))
        upgrade_event(pass, false, "Resumed", "The upgrade is resumed");
    json_set_cstr(pass->arena, pass->status, "phase", phase);
    json_set_cstr(pass->arena, pass->status, "message", message);
}

void upgrade_finish(struct upgrade_pass *pass, bool succeeded, const char *reason,
                    const char *message)
{
    struct arena *a = pass->arena;
    const char *now = plan_now_text(pass->plan), *phase = succeeded ? "Succeeded" : "Failed";
    upgrade_set_phase(pass, phase, message);
    json_set_cstr(a, pass->status, "completionTime", now);
    json_remove(pass->status, "nextWindowTime");
    const struct condition_update update = {.type = succeeded ? "Complete" : "Failed",
                                            .status = "True",
                                            .reason = reason,
                                            .message = message,
                                            .now = now};
    condition_set(a, pass->status, &update);
    upgrade_event(pass, !succeeded, phase, message);
}

static void set_unless_empty(struct arena *a, struct json *object, const char *key,
                             const char *text)
{
    if (text[0])
        json_set_cstr(a, object, key, text);
}

static struct json *node_entry(struct upgrade_pass *pass, const struct upgrade_node *n,
                               bool with_message)
{
    struct arena *a = pass->arena;
    struct json *entry = json_new(a, JSON_OBJECT);
    json_set_cstr(a, entry, "name", n->name);
    json_set_cstr(a, entry, "phase", phases[n->phase].name);
    set_unless_empty(a, entry, "message", with_message ? n->message : "");
    set_unless_empty(a, entry, "previousVersion", n->previous_version);
    set_unless_empty(a, entry, "startTime",
                     n->phase == n->recorded ? n->start_time : plan_now_text(pass->plan));
    return entry;
}

void upgrade_report_nodes(struct upgrade_pass *pass)
{
    struct arena *a = pass->arena;
    struct json *list = json_new(a, JSON_ARRAY);
    int64_t total = 0, upgraded = 0, messages = 0, events = 0;
    UPGRADE_EACH_NODE (n, pass) {
        if (n->phase == UPGRADE_UNSELECTED)
            continue;
        total += n->phase != UPGRADE_SKIPPED;
        upgraded += n->phase == UPGRADE_UPGRADED;
        messages += n->message[0] != '\0';
        bool with_message = messages <= NODE_MESSAGES_MAX || upgrade_phase_disruptive(n->phase);
        json_append(a, list, node_entry(pass, n, with_message));
        if (n->phase != n->recorded && phases[n->phase].event && events++ < EVENTS_MAX)
            upgrade_event(pass, phases[n->phase].warning, phases[n->phase].event,
                          upgrade_text(pass, "%s: %s", n->name,
                                       n->message[0] ? n->message : "runs the release"));
    }
    json_remove(pass->status, "nodes");
    if (json_count(list))
        json_set(a, pass->status, "nodes", list);
    json_set_i64(a, pass->status, "totalNodes", total);
    json_set_i64(a, pass->status, "upgradedNodes", upgraded);
}

/* The conditions that kstatus reads. A leader of release 0.4.0 would leave them outdated. */
static void set_conditions(struct upgrade_pass *pass)
{
    const char *phase = json_path_cstr(pass->status, "phase");
    const bool succeeded = cstr_eq(phase, "Succeeded"), failed = cstr_eq(phase, "Failed");
    struct condition_update update = {
        .type = "Ready",
        .status = condition_status(succeeded),
        .reason = phase,
        .message = json_path_cstr(pass->status, "message"),
        .generation = json_path_i64(pass->status, "observedGeneration", 0),
        .now = plan_now_text(pass->plan),
    };
    if (!format_allows(ctl_format(pass->controller->unit.ctl), GATE_DECLARATIVE_UPGRADES))
        return;
    condition_set(pass->arena, pass->status, &update);
    if (succeeded || failed)
        condition_remove(pass->status, "Reconciling");
    update.type = failed ? "Stalled" : "Reconciling";
    update.status = "True";
    if (!succeeded)
        condition_set(pass->arena, pass->status, &update);
}

void upgrade_write_status(struct upgrade_pass *pass)
{
    struct arena *a = pass->arena;
    const struct json *before = json_get(pass->upgrade, "status");
    json_set_i64(a, pass->status, "observedGeneration",
                 json_path_i64(pass->upgrade, "metadata.generation", 1));
    set_conditions(pass);
    if (before && json_equal(before, pass->status))
        return;
    json_set(a, pass->upgrade, "status", pass->status);
    plan_update(pass->plan,
                upgrade_text(pass, UPGRADES_PATH "/%s/status",
                             json_path_cstr(pass->upgrade, "metadata.name")),
                pass->upgrade, pass->controller->upgrades);
}
