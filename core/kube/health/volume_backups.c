/* See volume_backups.h. A finding names the first claim of a namespace, and counts the others. */
#include "kube/health/volume_backups.h"

#include "kube/volume/restore_point.h"
#include "kube/volume/volume_backup.h"
#include "lib/codec/time.h"

/* A first backup of a large volume takes hours. */
enum { LATE_MS = 3600 * 1000, FIRST_LATE_MS = 24 * 3600 * 1000 };
enum { NAMED_NAMESPACES = 4, NAMED_RESTORES = 20 };

struct line {
    const struct json *first;
    unsigned count;
    bool is_problem;
};

struct claims {
    struct line lines[NAMED_NAMESPACES + 1]; /* the last one also counts further namespaces */
    size_t used;
    unsigned total;
};

/* A status lists its claims by namespace. */
static void count(struct claims *c, const struct json *claim, bool is_problem)
{
    if (!c->used || (c->used <= NAMED_NAMESPACES &&
                     !str_eq(json_path_str(c->lines[c->used - 1].first, "namespace"),
                             json_path_str(claim, "namespace"))))
        c->lines[c->used++].first = claim;
    c->lines[c->used - 1].count++;
    c->lines[c->used - 1].is_problem |= is_problem;
    c->total++;
}

static void report(struct health_report *r, const struct health_subject *subject,
                   const char *reason, const struct claims *c, const char *verb)
{
    for (const struct line *l = c->lines; l < c->lines + c->used; l++) {
        const char *message = json_path_cstr(l->first, "message");
        const char *more = l->count > 1 ? arena_printf(r->arena, " and %u more", l->count - 1) : "";
        health_report_add(r,
                          (struct health_finding){*subject, l->is_problem, reason,
                                                  json_path_cstr(l->first, "dueTime")},
                          "in the Backup %s, the backup of the claim %s/%s%s %s%s%s",
                          json_path_cstr(subject->object, "metadata.name"),
                          json_path_cstr(l->first, "namespace"), json_path_cstr(l->first, "name"),
                          more ? more : "", verb, message[0] ? ": " : "", message);
    }
}

/* Before GATE_VOLUME_JOBS, a status has only the message. */
static struct str reason_of(const struct json *claim)
{
    const struct str reason = json_path_str(claim, "reason");
    const struct str message = json_path_str(claim, "message");
    if (!reason.n && str_is(message, VOLUME_BACKUP_RESTORE_FAILED_MESSAGE))
        return STR(VOLUME_BACKUP_RESTORE_FAILED);
    if (!reason.n && str_is(message, VOLUME_BACKUP_HELD_MESSAGE))
        return STR(VOLUME_BACKUP_HELD);
    return reason;
}

/* A restore that proceeds is no problem until the claim has missed a backup. One that has failed is
 * a problem by itself. */
static bool is_held_up(const struct json *backup, const struct json *claim)
{
    const struct str reason = reason_of(claim);
    return (str_is(reason, VOLUME_BACKUP_RESTORE_FAILED) || str_is(reason, VOLUME_BACKUP_HELD)) &&
           json_get(claim, "node") &&
           !json_equal(json_get(claim, "time"), json_path(backup, "status.volumes.time"));
}

static int64_t late_ms(const struct health_report *r, const struct json *entry)
{
    return r->now_ms - time_text_ms(json_path_str(entry, "dueTime"), r->now_ms);
}

static void check_repositories(struct health_report *r, const struct health_subject *subject)
{
    const char *name = json_path_cstr(subject->object, "metadata.name");
    for (const struct json *e =
             json_first(json_path(subject->object, "status.volumes.repositories"));
         e; e = e->next) {
        const char *node = json_path_cstr(e, "node"), *message = json_path_cstr(e, "message");
        if (json_path_bool(e, "damaged", false))
            health_report_add(
                r, (struct health_finding){*subject, true, "Repository damaged", NULL},
                "in the Backup %s, the repository of node %s is damaged: %s", name, node, message);
        else if (volume_backup_has_phase(e, "Failed"))
            health_report_add(r,
                              (struct health_finding){*subject, true, "Verification failed", NULL},
                              "in the Backup %s, the verification of node %s's repository has "
                              "failed: %s",
                              name, node, message);
        else if (late_ms(r, e) > FIRST_LATE_MS)
            health_report_add(r,
                              (struct health_finding){*subject, true, "Verification overdue",
                                                      json_path_cstr(e, "dueTime")},
                              "in the Backup %s, the verification of node %s's repository is "
                              "overdue, and old backups do not expire: see that node's log",
                              name, node);
    }
}

static void check_selection(struct health_report *r, const struct health_subject *subject)
{
    const struct json *backup = subject->object, *spec = json_path(backup, "spec.volumes");
    const struct json *c = json_first(json_path(backup, "status.volumes.claims"));
    while (c && volume_backup_has_phase(c, "Removed"))
        c = c->next;
    if (!c && json_path(backup, "status.volumes") && !json_path(backup, "status.volumes.counts") &&
        (json_count(json_get(spec, "selector")) || json_count(json_get(spec, "namespaces"))))
        health_report_add(r, (struct health_finding){*subject, false, "No claim selected", NULL},
                          "the Backup %s selects no claim: check spec.volumes.namespaces and "
                          "spec.volumes.selector",
                          json_path_cstr(backup, "metadata.name"));
}

void health_volume_restore_check(struct health_report *r, const struct json *restore,
                                 unsigned *count)
{
    const struct json *status = json_get(restore, "status");
    const char *ns = json_path_cstr(restore, "metadata.namespace");
    const char *name = json_path_cstr(restore, "metadata.name");
    const bool failed = volume_backup_has_phase(status, "Failed");
    struct health_finding finding = {{"machine.keelson.dev/v1alpha1", "VolumeRestore", restore},
                                     true,
                                     failed ? "Volume restore failed" : "Other backup restored",
                                     json_path_cstr(restore, "metadata.creationTimestamp")};
    const bool is_other =
        volume_backup_has_phase(status, "Succeeded") && json_get(status, "reason");
    if ((!failed && !is_other) || ++*count > NAMED_RESTORES + 1)
        return;
    if (*count > NAMED_RESTORES) {
        finding.subject.object = NULL;
        health_report_add(r, finding,
                          "more restores have failed or taken another backup: see kubectl get "
                          "volumerestores --all-namespaces");
    } else if (failed) {
        health_report_add(r, finding,
                          "the claim %s/%s is held, because its VolumeRestore has failed: %s", ns,
                          name, json_path_cstr(status, "message"));
    } else {
        health_report_add(r, finding,
                          "in the restore of the claim %s/%s, %s. To acknowledge that: kubectl "
                          "delete volumerestore %s --namespace %s",
                          ns, name, restore_point_explain(r->arena, status), name, ns);
    }
}

void health_volume_backups_check(struct health_report *r, const struct json *backup)
{
    const struct health_subject subject = {"machine.keelson.dev/v1alpha1", "Backup", backup};
    struct claims failed = {0}, late = {0}, warned = {0}, held = {0};
    for (const struct json *c = json_first(json_path(backup, "status.volumes.claims")); c;
         c = c->next) {
        if (volume_backup_has_phase(c, "Failed"))
            count(&failed, c, true);
        else if (late_ms(r, c) > LATE_MS)
            count(&late, c, late_ms(r, c) > FIRST_LATE_MS || json_get(c, "time"));
        else if (volume_backup_has_phase(c, "Succeeded") && json_get(c, "message"))
            count(&warned, c, false);
        else if (is_held_up(backup, c))
            count(&held, c, true);
    }
    const int64_t unlisted =
        json_path_i64(backup, "status.volumes.counts.failed", 0) - failed.total;
    if (failed.used && unlisted > 0)
        failed.lines[failed.used - 1].count += (unsigned)unlisted;
    check_repositories(r, &subject);
    check_selection(r, &subject);
    report(r, &subject, "Volume backup failed", &failed, "has failed");
    report(r, &subject, "Volume backup overdue", &late, "is overdue");
    report(r, &subject, "Volume backup skipped", &held,
           "is skipped until you finish or delete a restore");
    report(r, &subject, "Volume backup warning", &warned, "has a warning");
}
