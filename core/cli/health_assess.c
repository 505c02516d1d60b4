/* See health.h. docs/operate/commands.md lists what counts as a problem. */
#include "base/str_buffer.h"
#include "cli/health.h"
#include "cli/node.h"
#include "cli/upgrade.h"
#include "client/node_certificates.h"
#include "codec/time.h"
#include "release/version.h"

/* A process that keeps failing does so at least every ten seconds. */
enum { RECENT_FAILURE_MS = 60 * 1000 };

struct assessment {
    struct arena *arena;
    const struct health_objects *objects;
    struct health_report report;
};

static void add(struct assessment *h, bool problem, const char *fmt, ...) PRINTF_LIKE(3, 4);
static void add(struct assessment *h, bool problem, const char *fmt, ...)
{
    char text[1024];
    va_list ap;
    va_start(ap, fmt);
    str_shorten_vformat(text, sizeof text, fmt, ap);
    va_end(ap);
    json_append(h->arena, problem ? h->report.problems : h->report.notes,
                json_new_cstr(h->arena, text));
}

static const struct json *first_item(const struct json *list)
{
    return json_first(json_get(list, "items"));
}

static void assess_members(struct assessment *h)
{
    unsigned voters = 0, connected = 0;
    const char *leader = "unknown";
    for (const struct json *m = first_item(h->objects->members); m; m = m->next) {
        const char *role = json_path_cstr(m, "status.role");
        const char *message = json_path_cstr(m, "status.message");
        const bool votes = cstr_eq(role, "Leader") || cstr_eq(role, "Voter");
        const bool up = json_path_bool(m, "status.connected", false);
        voters += votes;
        connected += votes && up;
        leader = cstr_eq(role, "Leader") ? object_name(m) : leader;
        if (!votes)
            add(h, true, "member %s does not vote yet: %s", object_name(m),
                message[0] ? message
                : role[0]  ? role
                           : "Joining");
        else if (!up)
            add(h, true, "member %s at %s is not connected to the leader", object_name(m),
                json_path_cstr(m, "spec.address"));
    }
    const unsigned quorum = voters / 2 + 1;
    h->report.quorum =
        !voters ? "The API is ready. It lists no voting members, as with an external etcd."
                : arena_printf(h->arena,
                               "%u of %u voting members are connected; the quorum is %u, so %u may "
                               "fail. The leader is %s.",
                               connected, voters, quorum,
                               connected > quorum ? connected - quorum : 0, leader);
}

static void assess_reports(struct assessment *h)
{
    if (h->objects->reports_forbidden)
        add(h, false, "the members' own reports were not checked: you may not get /problems");
    for (const struct json *r = first_item(h->objects->reports); r; r = r->next) {
        const char *member = json_path_cstr(r, "member");
        for (const struct json *line = json_first(json_get(r, "problems")); line; line = line->next)
            add(h, true, "member %s: %s", member, json_cstr(line));
        for (const struct json *line = json_first(json_get(r, "warnings")); line; line = line->next)
            add(h, false, "member %s: %s", member, json_cstr(line));
    }
}

static void assess_processes(struct assessment *h, const char *node, const struct json *status)
{
    for (const struct json *p = json_first(json_get(status, "processes")); p; p = p->next) {
        const char *error = json_path_cstr(p, "lastError"), *name = json_path_cstr(p, "name");
        const struct str time = json_path_str(p, "lastErrorTime");
        const bool recent = h->objects->now_ms - time_text_ms(time, 0) < RECENT_FAILURE_MS;
        if (error[0])
            add(h, recent || cstr_eq(json_path_cstr(p, "state"), "Restarting"),
                "%s: the process %s failed at %s (%lld restarts): %s", node, name, time.p,
                (long long)json_path_i64(p, "restarts", 0), error);
    }
}

static void assess_machine(struct assessment *h, const char *node, const struct json *status)
{
    const struct json *configuration = json_get(status, "configuration");
    const char *phase = json_path_cstr(configuration, "phase");
    assess_processes(h, node, status);
    for (const struct json *t = json_first(json_get(status, "temperatures")); t; t = t->next)
        if (json_path_i64(t, "celsius", 0) >= json_path_i64(t, "criticalCelsius", INT64_MAX))
            add(h, true, "%s: %s %s is at the critical temperature of %lld C", node,
                json_path_cstr(t, "chip"), json_path_cstr(t, "label"),
                (long long)json_path_i64(t, "celsius", 0));
    if (!json_path_bool(status, "clock.synchronized", true))
        add(h, false, "%s: the clock is not synchronized", node);
    for (const struct json *slot = json_first(json_get(status, "slots")); slot; slot = slot->next)
        if (json_path_bool(slot, "booted", false) &&
            !cstr_eq(json_path_cstr(slot, "state"), "Good"))
            add(h, false, "%s: the release that it runs is not confirmed", node);
    if (phase[0] && !cstr_eq(phase, "Confirmed") && !cstr_eq(phase, "Superseded"))
        add(h, false, "%s: its last configuration change: %s%s%s", node, phase,
            json_path_cstr(configuration, "message")[0] ? ": " : "",
            json_path_cstr(configuration, "message"));
}

/* False, with a problem, if the status may be from before a restart of the node or the cluster. */
static bool check_current(struct assessment *h, const struct json *node, const struct json *machine)
{
    const char *name = object_name(node);
    const struct str renewed = json_path_str(list_find(h->objects->leases, name), "spec.renewTime");
    const struct str boot = json_path_str(machine, "bootID");
    if (h->objects->leases && time_text_ms(renewed, 0) < h->objects->started_ms)
        add(h, true, "%s has not reported since the API server started", name);
    else if (boot.n && !str_eq(boot, json_path_str(node, "status.nodeInfo.bootID")))
        add(h, true, "%s has not updated its NodeMachine since it booted", name);
    else
        return true;
    h->report.awaits_nodes = true;
    return false;
}

static void assess_node(struct assessment *h, const struct json *node)
{
    static const char *const troubles[] = {"MemoryPressure", "DiskPressure", "PIDPressure",
                                           "NetworkUnavailable"};
    const char *name = object_name(node);
    if (json_path_bool(node, "spec.unschedulable", false))
        add(h, false, "%s is cordoned", name);
    if (!node_is_ready(node)) { /* all else that it reported is out of date */
        add(h, true, "%s is not Ready: %s", name,
            json_path_cstr(node_condition(node, "Ready"), "message"));
        return;
    }
    const struct json *machine = json_get(list_find(h->objects->machines, name), "status");
    if (!check_current(h, node, machine))
        return;
    for (size_t i = 0; i < sizeof troubles / sizeof troubles[0]; i++) {
        const struct json *c = node_condition(node, troubles[i]);
        if (cstr_eq(json_path_cstr(c, "status"), "True"))
            add(h, true, "%s has %s: %s", name, troubles[i], json_path_cstr(c, "message"));
    }
    assess_machine(h, name, machine);
}

static void assess_versions(struct assessment *h)
{
    struct release_version oldest = {0}, newest = {0}, version;
    const char *oldest_text = NULL, *newest_text = NULL;
    for (const struct json *m = first_item(h->objects->machines); m; m = m->next) {
        const struct str text = json_path_str(m, "status.version");
        if (release_version_parse(text, &version, NULL) < 0)
            continue;
        if (!oldest_text || release_version_compare(&version, &oldest) < 0) {
            oldest = version;
            oldest_text = text.p;
        }
        if (!newest_text || release_version_compare(&version, &newest) > 0) {
            newest = version;
            newest_text = text.p;
        }
    }
    if (cstr_eq(oldest_text, newest_text))
        return;
    const bool too_far = release_version_check_skew(&oldest, &newest, NULL) < 0;
    add(h, too_far, "the nodes run versions from %s to %s%s", oldest_text, newest_text,
        too_far ? ", which are too far apart" : "");
}

static void assess_rollouts(struct assessment *h)
{
    const struct json *upgrade = upgrade_current(h->objects->upgrades);
    const char *phase = json_path_cstr(upgrade, "status.phase");
    if (h->objects->leases_forbidden)
        add(h, false,
            "the API server has just started, and you may not list Leases: the nodes' status may "
            "be outdated");
    if (h->objects->upgrades_forbidden)
        add(h, false, "Upgrades were not checked: you may not list them");
    if (h->objects->configurations_forbidden)
        add(h, false, "NodeConfigurations were not checked: you may not list them");
    if (upgrade && !cstr_eq(phase, "Succeeded"))
        add(h, upgrade_is_finished(upgrade), "the Upgrade %s to %s is %s: %s", object_name(upgrade),
            json_path_cstr(upgrade, "spec.version"), phase[0] ? phase : "Pending",
            json_path_cstr(upgrade, "status.message"));
    for (const struct json *c = first_item(h->objects->configurations); c; c = c->next) {
        phase = json_path_cstr(c, "status.phase");
        if (!cstr_eq(phase, "Applied"))
            add(h, cstr_eq(phase, "Failed"), "the NodeConfiguration %s is %s: %s", object_name(c),
                phase[0] ? phase : "Pending", json_path_cstr(c, "status.message"));
    }
}

static void assess_backups(struct assessment *h)
{
    if (h->objects->backups_forbidden)
        add(h, false, "Backups were not checked: you may not list them");
    for (const struct json *b = first_item(h->objects->backups); b; b = b->next) {
        if (str_is(json_path_str(b, "status.phase"), "Failed"))
            add(h, json_path_str(b, "spec.schedule").n > 0, "the Backup %s has failed: %s",
                object_name(b), json_path_cstr(b, "status.message"));
        if (str_is(json_path_str(b, "status.s3.phase"), "Failed"))
            add(h, true, "the upload of the Backup %s has failed: %s", object_name(b),
                json_path_cstr(b, "status.s3.message"));
    }
}

/* Returns ", WHAT DATE" for the summary. */
static const char *assess_expiry(struct assessment *h, const char *what, int64_t expiry_ms,
                                 const char *remedy, bool problem)
{
    char when[TIME_TEXT];
    if (!expiry_ms || !what)
        return "";
    time_format(expiry_ms * 1000, when);
    if (expiry_ms - h->objects->now_ms < CERTIFICATE_WARNING_S * 1000LL)
        add(h, problem, "%s %s at %s: %s", what,
            expiry_ms > h->objects->now_ms ? "expires" : "expired", when, remedy);
    const char *text = arena_printf(h->arena, ", %s %.10s", what, when);
    return text ? text : "";
}

static void assess_certificates(struct assessment *h)
{
    const struct health_objects *o = h->objects;
    const char *ca =
        assess_expiry(h, "the cluster CA", o->ca_expiry_ms, "see kubectl get keyrotations", true);
    const char *own = assess_expiry(h, "your certificate", o->own_expiry_ms, "renew it", false);
    const char *worker = "";
    int64_t first_ms = INT64_MAX;
    for (const struct json *node = first_item(o->nodes); node; node = node->next) {
        const struct json *when = json_get(json_path(node, "metadata.annotations"), NODE_EXPIRY);
        const int64_t expiry_ms = time_text_ms(json_str(when), 0);
        const char *text =
            assess_expiry(h, arena_printf(h->arena, "the certificate of %s", object_name(node)),
                          expiry_ms, "see kubectl get csr", true);
        if (expiry_ms && expiry_ms < first_ms) {
            first_ms = expiry_ms;
            worker = text;
        }
    }
    const char *all = arena_printf(h->arena, "%s%s%s", ca, own, worker);
    h->report.certificates = all && all[0] ? arena_printf(h->arena, "Expiry:%s.", all + 1) : "";
}

int health_assess(struct arena *a, const struct health_objects *objects,
                  struct health_report *ret_report)
{
    struct assessment h = {
        .arena = a,
        .objects = objects,
        .report = {.problems = json_new(a, JSON_ARRAY), .notes = json_new(a, JSON_ARRAY)}};
    assess_members(&h);
    assess_reports(&h);
    if (!first_item(objects->nodes))
        add(&h, true, "the cluster has no nodes");
    for (const struct json *node = first_item(objects->nodes); node; node = node->next)
        assess_node(&h, node);
    assess_versions(&h);
    assess_rollouts(&h);
    assess_backups(&h);
    assess_certificates(&h);
    if (a->failed)
        return -E_NOMEM;
    *ret_report = h.report;
    return 0;
}
