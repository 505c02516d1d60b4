/* See cluster.h. docs/operate/commands.md lists what counts as a problem. */
#include "kube/health/cluster.h"

#include "kube/health/expiry.h"
#include "kube/health/node.h"
#include "kube/health/ports.h"
#include "kube/health/volume_backups.h"
#include "kube/health/workloads.h"
#include "kube/machine_api/node_certificates.h"
#include "kube/volume/replicated.h"
#include "lib/codec/condition.h"
#include "lib/codec/cron.h"
#include "lib/codec/time.h"

#define GROUP   "machine.keelson.dev"
#define VERSION GROUP "/v1alpha1"

#define CONTROL_PLANE_LABEL "node-role.kubernetes.io/control-plane"

enum { BACKUP_LATE_MS = 3600 * 1000, BACKUP_OLD_MS = 7 * 24 * 3600 * 1000 };

const struct health_kind health_kinds[HEALTH_KINDS] = {
    [HEALTH_MEMBERS] = {GROUP, VERSION, "members", "Member", false},
    [HEALTH_NODES] = {"", "v1", "nodes", "Node", false},
    [HEALTH_UPGRADES] = {GROUP, VERSION, "upgrades", "Upgrade", false},
    [HEALTH_CONFIGURATIONS] = {GROUP, VERSION, "nodeconfigurations", "NodeConfiguration", false},
    [HEALTH_BACKUPS] = {GROUP, VERSION, "backups", "Backup", false},
    [HEALTH_VOLUME_RESTORES] = {GROUP, VERSION, "volumerestores", "VolumeRestore", false},
    [HEALTH_REPLICATED_VOLUMES] = {GROUP, VERSION, "replicatedvolumes", "ReplicatedVolume", false},
    [HEALTH_DEPLOYMENTS] = {"apps", "apps/v1", "deployments", "Deployment", true},
    [HEALTH_STATEFUL_SETS] = {"apps", "apps/v1", "statefulsets", "StatefulSet", true},
    [HEALTH_DAEMON_SETS] = {"apps", "apps/v1", "daemonsets", "DaemonSet", true},
    [HEALTH_SERVICES] = {"", "v1", "services", "Service", true},
};

/* since_path: of a time in the object, or NULL. */
static struct health_finding about(enum health_kind_id kind, const struct json *object,
                                   bool problem, const char *reason, const char *since_path)
{
    return (struct health_finding){
        {health_kinds[kind].api_version, health_kinds[kind].kind, object},
        problem,
        reason,
        since_path ? json_path_cstr(object, since_path) : NULL};
}

static const char *name_of(const struct json *object)
{
    return json_path_cstr(object, "metadata.name");
}

static const char *phase_of(const struct json *object)
{
    const char *phase = json_path_cstr(object, "status.phase");
    return phase[0] ? phase : "Pending";
}

static struct json *named(struct health_cluster *c, const char *name)
{
    struct arena *a = c->report.arena;
    struct json *object = json_new(a, JSON_OBJECT);
    json_set_path(a, object, "metadata.name", json_new_cstr(a, name));
    return object;
}

/* Copies what health_cluster_finish reads. */
static void keep(struct arena *a, struct json *list, const struct json *object)
{
    static const char *const paths[] = {"metadata.name",        "metadata.creationTimestamp",
                                        "spec.address",         "spec.version",
                                        "status.phase",         "status.message",
                                        "status.completionTime"};
    struct json *copy = json_append(a, list, json_new(a, JSON_OBJECT));
    for (size_t i = 0; i < sizeof paths / sizeof paths[0]; i++)
        json_set_path(a, copy, paths[i], json_new_str(a, json_path_str(object, paths[i])));
}

static void add_member(struct health_cluster *c, const struct json *m)
{
    const char *role = json_path_cstr(m, "status.role");
    const char *message = json_path_cstr(m, "status.message");
    struct arena *a = c->report.arena;
    json_set_bool(a, c->members, name_of(m), true);
    if (!cstr_eq(role, "Leader") && !cstr_eq(role, "Voter")) {
        health_report_add(
            &c->report, about(HEALTH_MEMBERS, m, true, "Not voting", "metadata.creationTimestamp"),
            "member %s does not vote yet: %s", name_of(m),
            message[0] ? message
            : role[0]  ? role
                       : "Joining");
        return;
    }
    c->voters++;
    if (cstr_eq(role, "Leader"))
        c->leader = arena_strdup(c->report.arena, name_of(m));
    if (json_path_bool(m, "status.connected", false))
        c->connected++;
    else
        keep(c->report.arena, c->disconnected, m);
}

static void check_expiry(struct health_cluster *c, struct health_subject subject, bool problem,
                         const char *what, int64_t expiry_ms, const char *remedy)
{
    const bool valid = expiry_ms > c->report.now_ms;
    const struct health_finding finding = {
        subject, problem, valid ? "Certificate expiring" : "Certificate expired", NULL};
    char when[TIME_TEXT];
    if (!expiry_ms || expiry_ms - c->report.now_ms >= CERTIFICATE_WARNING_S * 1000LL)
        return;
    time_format(expiry_ms * 1000, when);
    health_report_add(&c->report, finding, "%s%s %s at %s: %s", what, name_of(subject.object),
                      valid ? "expires" : "expired", when, remedy);
}

static const struct json *find_setting(const struct json *machine, const char *key)
{
    const struct json *e = json_first(json_path(machine, "configuration.effective"));
    while (e && !str_is(json_path_str(e, "key"), key))
        e = e->next;
    return e;
}

const char *health_virtual_ip(const struct json *machine)
{
    const struct json *e = find_setting(machine, "network.virtual_ip");
    if (str_is(json_path_str(e, "source"), "default"))
        return "";
    return str_is(json_path_str(e, "source"), "file") ? json_path_cstr(e, "value") : NULL;
}

static void add_node(struct health_cluster *c, const struct json *node, const struct json *machine)
{
    struct arena *a = c->report.arena;
    const struct str text = json_path_str(machine, "version");
    const int64_t expiry_ms =
        time_text_ms(json_str(json_get(json_path(node, "metadata.annotations"), NODE_EXPIRY)), 0);
    struct health_version version = {.text = arena_str(a, text).p};
    const bool control_plane = json_get(json_path(node, "metadata.labels"), CONTROL_PLANE_LABEL);
    if (control_plane)
        keep(a, c->control_planes, node);
    else if (json_path_bool(machine, "controlPlane", false))
        keep(a, c->unlabeled, node);
    const char *vip = health_virtual_ip(machine);
    if (vip && control_plane)
        json_set_cstr(a, c->virtual_ips, name_of(node), vip);
    const struct json *passphrase = find_setting(machine, "backup.passphrase");
    if (passphrase && control_plane)
        json_set_bool(a, c->backup_passphrases, name_of(node),
                      !str_is(json_path_str(passphrase, "source"), "default"));
    c->nodes++;
    health_node_check(&c->report, node, machine);
    check_expiry(c, (struct health_subject){"v1", "Node", node}, true, "the certificate of ",
                 expiry_ms, "see kubectl get csr");
    if (expiry_ms && (!c->first_expiring || expiry_ms < c->first_expiry_ms)) {
        c->first_expiring = arena_strdup(a, name_of(node));
        c->first_expiry_ms = expiry_ms;
    }
    if (!version.text || release_version_parse(str_of(version.text), &version.parsed, NULL) < 0)
        return;
    if (!c->oldest.text || release_version_compare(&version.parsed, &c->oldest.parsed) < 0)
        c->oldest = version;
    if (!c->newest.text || release_version_compare(&version.parsed, &c->newest.parsed) > 0)
        c->newest = version;
}

static void add_configuration(struct health_cluster *c, const struct json *object)
{
    const bool failed = cstr_eq(phase_of(object), "Failed");
    c->reconfiguring |= !failed && !cstr_eq(phase_of(object), "Applied");
    if (!cstr_eq(phase_of(object), "Applied"))
        health_report_add(&c->report,
                          about(HEALTH_CONFIGURATIONS, object, failed,
                                failed ? "Configuration failed" : "Configuration change", NULL),
                          "the NodeConfiguration %s is %s: %s", name_of(object), phase_of(object),
                          json_path_cstr(object, "status.message"));
}

/* nextTime moves on even if a file is never finished. Without time zones, only that is known. */
static int64_t backup_due_ms(struct health_report *r, const struct json *b)
{
    const int64_t next_ms = time_text_ms(json_path_str(b, "status.nextTime"), r->now_ms);
    const int64_t created_ms =
        time_text_ms(json_path_str(b, "metadata.creationTimestamp"), next_ms);
    const int64_t last_ms = time_text_ms(json_path_str(b, "status.time"), created_ms);
    struct cron cron;
    int64_t due_us;
    return cstr_eq(phase_of(b), "Writing") &&
                   cron_parse(json_path_str(b, "spec.schedule"), &(struct zone_files){0}, r->arena,
                              &cron, NULL) == 0 &&
                   cron_next(&cron, last_ms * 1000, NULL, &due_us) == 0
               ? due_us / 1000
               : next_ms;
}

static void add_backup(struct health_cluster *c, const struct json *b)
{
    struct health_report *r = &c->report;
    const bool scheduled = json_path_str(b, "spec.schedule").n > 0;
    const int64_t due_ms = backup_due_ms(r, b);
    const bool suspended = json_path_bool(b, "spec.suspend", false);
    char due[TIME_TEXT];
    time_format(due_ms * 1000, due);
    c->active_schedules += scheduled && !suspended;
    c->suspended_schedules += scheduled && suspended;
    if (cstr_eq(phase_of(b), "Failed"))
        health_report_add(r, about(HEALTH_BACKUPS, b, scheduled, "Backup failed", "status.time"),
                          "the Backup %s has failed: %s", name_of(b),
                          json_path_cstr(b, "status.message"));
    else if (scheduled && !suspended && r->now_ms - due_ms > BACKUP_LATE_MS)
        health_report_add(r, about(HEALTH_BACKUPS, b, true, "Backup overdue", "status.time"),
                          "the scheduled Backup %s has not written the file that was due at %s: "
                          "see its status, and the log of the leader",
                          name_of(b), due);
    else if (cstr_eq(phase_of(b), "Waiting") && due_ms > r->now_ms)
        c->first_backup_ahead = true;
    if (str_is(json_path_str(b, "status.s3.phase"), "Failed"))
        health_report_add(r, about(HEALTH_BACKUPS, b, true, "Upload failed", "status.s3.time"),
                          "the upload of the Backup %s has failed: %s", name_of(b),
                          json_path_cstr(b, "status.s3.message"));
    health_volume_backups_check(r, b);
    for (const struct json *f = json_first(json_path(b, "status.files")); f; f = f->next) {
        if (json_get(f, "sha256") && !json_get(f, "holders"))
            continue; /* it is lost */
        const int64_t time_ms = time_text_ms(json_path_str(f, "time"), 0);
        c->last_backup_ms = time_ms > c->last_backup_ms ? time_ms : c->last_backup_ms;
    }
}

/* Without members, as with an external etcd, any other control plane node is enough. */
static bool is_vital(const struct health_cluster *c, const char *node)
{
    if (c->voters)
        return c->voters - 1 <= c->voters / 2 && json_get(c->members, node);
    return json_count(c->control_planes) == 1 &&
           cstr_eq(name_of(json_first(c->control_planes)), node);
}

static void add_replicated_volume(struct health_cluster *c, const struct json *v)
{
    const bool waiting = cstr_eq(phase_of(v), REPLICATED_WAITING);
    if (json_path_str(v, "spec.deletion").n)
        return;
    for (const struct json *copy = json_first(json_path(v, "spec.copies")); copy; copy = copy->next)
        if (!c->vital_holder && is_vital(c, json_path_cstr(copy, "node")))
            c->vital_holder = arena_strdup(c->report.arena, json_path_cstr(copy, "node"));
    /* One that waits is an outage, which others must not hide. */
    if (waiting || (cstr_eq(phase_of(v), REPLICATED_DEGRADED) &&
                    ++c->degraded_volumes <= HEALTH_NAMED_VOLUMES))
        health_report_add(&c->report,
                          about(HEALTH_REPLICATED_VOLUMES, v, true,
                                waiting ? "Volume waiting" : "Volume degraded", NULL),
                          "the replicated volume of the claim %s/%s is %s: %s",
                          json_path_cstr(v, "spec.claim.namespace"),
                          json_path_cstr(v, "spec.claim.name"), phase_of(v),
                          json_path_cstr(v, "status.message"));
}

static void add_workload(struct health_cluster *c, enum health_kind_id kind, const struct json *w)
{
    struct health_replicas replicas = {0};
    health_workload_replicas(health_kinds[kind].kind, w, &replicas);
    struct health_finding finding = about(kind, w, false, "Not ready", NULL);
    const struct json *cause = NULL;
    if (condition_is_true(w, "ReplicaFailure")) {
        cause = condition_find(w, "ReplicaFailure");
        finding.reason = "Cannot create pods";
    } else if (condition_is_false(w, "Progressing")) {
        cause = condition_find(w, "Progressing");
        finding.reason = "Rollout stalled";
    }
    if ((replicas.ready >= replicas.desired && !cause) ||
        json_path_str(w, "metadata.deletionTimestamp").n ||
        ++c->unready_workloads > HEALTH_NAMED_WORKLOADS)
        return;
    finding.since = json_path_cstr(cause, "lastTransitionTime");
    health_report_add(&c->report, finding, "the %s %s/%s has %lld of %lld pods ready%s%s",
                      health_kinds[kind].kind, json_path_cstr(w, "metadata.namespace"), name_of(w),
                      (long long)replicas.ready, (long long)replicas.desired, cause ? ": " : "",
                      json_path_cstr(cause, "message"));
}

static void add_service(struct health_cluster *c, const struct json *service)
{
    const char *conflict = health_ports_of_service(service);
    if (conflict && ++c->port_conflicts <= HEALTH_NAMED_WORKLOADS)
        health_report_add(&c->report, about(HEALTH_SERVICES, service, false, "Port conflict", NULL),
                          "the Service %s/%s does not get all its ports: %s",
                          json_path_cstr(service, "metadata.namespace"), name_of(service),
                          conflict);
}

void health_cluster_init(struct health_cluster *c, struct arena *a, int64_t now_ms)
{
    *c = (struct health_cluster){.leader = "unknown",
                                 .disconnected = json_new(a, JSON_ARRAY),
                                 .members = json_new(a, JSON_OBJECT),
                                 .virtual_ips = json_new(a, JSON_OBJECT),
                                 .backup_passphrases = json_new(a, JSON_OBJECT),
                                 .control_planes = json_new(a, JSON_ARRAY),
                                 .unlabeled = json_new(a, JSON_ARRAY),
                                 .upgrades = json_new(a, JSON_OBJECT)};
    health_report_init(&c->report, a, now_ms);
}

void health_cluster_add(struct health_cluster *c, enum health_kind_id kind,
                        const struct json *object, const struct json *machine)
{
    struct arena *a = c->report.arena;
    if (kind == HEALTH_MEMBERS)
        add_member(c, object);
    else if (kind == HEALTH_NODES)
        add_node(c, object, machine);
    else if (kind == HEALTH_UPGRADES)
        keep(a, json_array_at(a, c->upgrades, "items"), object);
    else if (kind == HEALTH_CONFIGURATIONS)
        add_configuration(c, object);
    else if (kind == HEALTH_BACKUPS)
        add_backup(c, object);
    else if (kind == HEALTH_VOLUME_RESTORES)
        health_volume_restore_check(&c->report, object, &c->bad_restores);
    else if (kind == HEALTH_REPLICATED_VOLUMES)
        add_replicated_volume(c, object);
    else if (kind == HEALTH_SERVICES)
        add_service(c, object);
    else
        add_workload(c, kind, object);
}

/* Failing reconciles have a reason of their own, so that a notifier does not take the control
 * plane's next problem for a change of their alert. subject: see about/problem_reports.h; or "". */
static void add_line(struct health_cluster *c, const char *member, struct str list,
                     const char *line, struct str subject)
{
    enum { REASON, API_VERSION, KIND, NAMESPACE, PARTS };
    struct arena *a = c->report.arena;
    /* With an external etcd, there are no Member objects. */
    struct json *object = named(c, json_get(c->members, member) ? member : "");
    struct json *metadata = json_get(object, "metadata");
    const bool reconcile = str_is(list, "reconciles");
    struct health_finding finding =
        about(HEALTH_MEMBERS, object, reconcile || str_is(list, "problems"),
              reconcile ? "Reconcile failing" : "Control plane", NULL);
    struct str parts[PARTS];
    size_t count = 0;
    while (count < PARTS && str_split(&subject, ',', &parts[count]))
        count++;
    if (subject.n) { /* the name */
        finding.reason = arena_str(a, parts[REASON]).p;
        finding.subject.api_version = arena_str(a, parts[API_VERSION]).p;
        finding.subject.kind = arena_str(a, parts[KIND]).p;
        json_set_str(a, metadata, "namespace", parts[NAMESPACE]);
        json_set_str(a, metadata, "name", subject);
    }
    json_set_cstr(a, health_report_add(&c->report, finding, "member %s: %s", member, line),
                  "member", member);
}

void health_cluster_add_reports(struct health_cluster *c, const struct json *list)
{
    for (const struct json *r = json_first(json_get(list, "items")); r; r = r->next)
        for (const struct json *lines = json_first(r); lines; lines = lines->next) {
            unsigned index = 0;
            for (const struct json *line = json_first(lines); line; line = line->next) {
                const char *key = arena_printf(c->report.arena, "%s[%u]", lines->key.p, index++);
                add_line(c, json_path_cstr(r, "member"), lines->key, json_cstr(line),
                         json_str(json_get_str(r, str_of(key))));
            }
        }
}

unsigned health_cluster_spare_members(const struct health_cluster *c)
{
    const unsigned quorum = c->voters / 2 + 1;
    return c->connected > quorum ? c->connected - quorum : 0;
}

bool upgrade_is_finished(const struct json *upgrade)
{
    return cstr_eq(phase_of(upgrade), "Succeeded") || cstr_eq(phase_of(upgrade), "Failed");
}

static int compare_at(const struct json *a, const struct json *b, const char *path)
{
    return strcmp(json_path_cstr(a, path), json_path_cstr(b, path));
}

const struct json *upgrade_current(const struct json *list)
{
    const struct json *active = NULL, *finished = NULL;
    for (const struct json *u = json_first(json_get(list, "items")); u; u = u->next) {
        const struct json **best = upgrade_is_finished(u) ? &finished : &active;
        /* An old Upgrade may have taken a new release. */
        int order = best == &finished ? compare_at(u, *best, "status.completionTime") : 0;
        order = order ? order : compare_at(u, *best, "metadata.creationTimestamp");
        if (!*best || (best == &finished ? order >= 0 : order < 0))
            *best = u;
    }
    return active ? active : finished;
}

static void check_releases(struct health_cluster *c)
{
    const struct json *u = upgrade_current(c->upgrades);
    if (c->oldest.text && !cstr_eq(c->oldest.text, c->newest.text)) {
        const bool too_far =
            release_version_check_skew(&c->oldest.parsed, &c->newest.parsed, NULL) < 0;
        health_report_add(&c->report, about(HEALTH_NODES, NULL, too_far, "Mixed versions", NULL),
                          "the nodes run versions from %s to %s%s", c->oldest.text, c->newest.text,
                          too_far ? ", which are too far apart" : "");
    }
    if (!u || cstr_eq(phase_of(u), "Succeeded"))
        return;
    const bool failed = upgrade_is_finished(u);
    health_report_add(&c->report,
                      about(HEALTH_UPGRADES, u, failed, failed ? "Upgrade failed" : "Upgrading",
                            "status.completionTime"),
                      "the Upgrade %s to %s is %s: %s", name_of(u),
                      json_path_cstr(u, "spec.version"), phase_of(u),
                      json_path_cstr(u, "status.message"));
}

/* With an external etcd, there are no members. */
static void check_membership(struct health_cluster *c)
{
    for (const struct json *n = json_first(c->control_planes); n && c->voters; n = n->next)
        if (!json_get(c->members, name_of(n)))
            health_report_add(&c->report, about(HEALTH_NODES, n, false, "Not a member", NULL),
                              "%s has the label of a control plane node, but is not a member: wipe "
                              "it and add it again with a new keelson.yaml, or delete its Node. If "
                              "it is a worker, remove the label " CONTROL_PLANE_LABEL,
                              name_of(n));
    for (const struct json *n = json_first(c->unlabeled); n && c->voters; n = n->next)
        if (!json_get(c->members, name_of(n)))
            health_report_add(&c->report, about(HEALTH_NODES, n, false, "Not a member", NULL),
                              "%s was removed from the control plane, but has registered again: "
                              "power it off, delete its Node, and wipe it before it joins again",
                              name_of(n));
}

static void check_virtual_ip(struct health_cluster *c)
{
    const struct json *holder = json_first(c->members);
    while (holder && !json_str(json_get(c->virtual_ips, holder->key.p)).n)
        holder = holder->next;
    if (!holder || c->reconfiguring)
        return;
    for (const struct json *n = json_first(c->virtual_ips); n; n = n->next)
        if (!json_str(n).n && json_get(c->members, n->key.p))
            health_report_add(
                &c->report, about(HEALTH_MEMBERS, named(c, n->key.p), true, "No virtual IP", NULL),
                "member %s lacks network.virtual_ip, which %s has, so nobody holds "
                "%s while it leads: set it in its keelson.yaml, or for all nodes in "
                "a NodeConfiguration",
                n->key.p, holder->key.p, json_cstr(json_get(c->virtual_ips, holder->key.p)));
}

static void check_backup_passphrase(struct health_cluster *c)
{
    const struct json *holder = json_first(c->members);
    while (holder && !json_bool(json_get(c->backup_passphrases, holder->key.p), false))
        holder = holder->next;
    if (!holder || c->reconfiguring)
        return;
    for (const struct json *n = json_first(c->backup_passphrases); n; n = n->next)
        if (!json_bool(n, false) && json_get(c->members, n->key.p))
            json_set_cstr(c->report.arena,
                          health_report_add(
                              &c->report,
                              about(HEALTH_BACKUPS, NULL, false, "No backup passphrase", NULL),
                              "member %s lacks backup.passphrase, which %s has, so while it leads, "
                              "backups fail or lack the cluster's keys; set it in its "
                              "keelson.yaml, or in a NodeConfiguration",
                              n->key.p, holder->key.p),
                          "member", n->key.p);
}

/* An active schedule is judged by its own times, and an owner who has deleted all schedules has
 * chosen so. A suspended one is easily forgotten. */
static void check_last_backup(struct health_cluster *c)
{
    const bool forgotten = c->suspended_schedules && !c->active_schedules;
    const char *remedy =
        forgotten ? "resume a suspended Backup, or delete it" : "create a Backup with a schedule";
    char when[TIME_TEXT];
    time_format(c->last_backup_ms * 1000, when);
    if (!c->last_backup_ms && !c->first_backup_ahead)
        health_report_add(&c->report, about(HEALTH_BACKUPS, NULL, forgotten, "No backup", NULL),
                          "the cluster keeps no backup; %s", remedy);
    else if (c->last_backup_ms && c->report.now_ms - c->last_backup_ms > BACKUP_OLD_MS)
        health_report_add(&c->report, about(HEALTH_BACKUPS, NULL, forgotten, "Old backup", NULL),
                          "the newest backup is from %s%s%s", when, forgotten ? "; " : "",
                          forgotten ? remedy : "");
}

static void check_replicated_volumes(struct health_cluster *c)
{
    if (c->degraded_volumes > HEALTH_NAMED_VOLUMES)
        health_report_add(
            &c->report, about(HEALTH_REPLICATED_VOLUMES, NULL, true, "Volume degraded", NULL),
            "%u more replicated volumes are Degraded: see kubectl get replicatedvolumes",
            c->degraded_volumes - HEALTH_NAMED_VOLUMES);
    if (c->vital_holder)
        health_report_add(&c->report,
                          about(HEALTH_REPLICATED_VOLUMES, NULL, false, "Manual failover", NULL),
                          "%s has a copy of a replicated volume, and the cluster has no quorum "
                          "without it, so failover is manual: use three control plane nodes",
                          c->vital_holder);
}

void health_cluster_finish(struct health_cluster *c, int64_t ca_expiry_ms, int64_t own_expiry_ms)
{
    struct health_report *r = &c->report;
    if (c->unready_workloads > HEALTH_NAMED_WORKLOADS)
        health_report_add(r, about(HEALTH_DEPLOYMENTS, NULL, false, "Not ready", NULL),
                          "%u more workloads are not ready",
                          c->unready_workloads - HEALTH_NAMED_WORKLOADS);
    if (c->port_conflicts > HEALTH_NAMED_WORKLOADS)
        health_report_add(r, about(HEALTH_SERVICES, NULL, false, "Port conflict", NULL),
                          "%u more Services do not get all their ports",
                          c->port_conflicts - HEALTH_NAMED_WORKLOADS);
    for (const struct json *m = json_first(c->disconnected); m; m = m->next)
        health_report_add(r, about(HEALTH_MEMBERS, m, true, "Disconnected", NULL),
                          "member %s at %s is not connected to the leader%s", name_of(m),
                          json_path_cstr(m, "spec.address"),
                          health_cluster_spare_members(c) ? "" : ". One more failure loses quorum");
    if (c->listed[HEALTH_NODES] && !c->nodes)
        health_report_add(r, about(HEALTH_NODES, NULL, true, "No nodes", NULL),
                          "the cluster has no nodes");
    check_replicated_volumes(c);
    check_membership(c);
    check_releases(c);
    check_virtual_ip(c);
    check_backup_passphrase(c);
    if (c->listed[HEALTH_BACKUPS])
        check_last_backup(c);
    check_expiry(c, (struct health_subject){VERSION, "KeyRotation", NULL}, true, "the cluster CA",
                 ca_expiry_ms, "see kubectl get keyrotations");
    check_expiry(c, (struct health_subject){VERSION, "ClientCertificate", NULL}, false,
                 "your certificate", own_expiry_ms, "renew it");
}
