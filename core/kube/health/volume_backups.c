/* See volume_backups.h. One finding of each kind names the first claim, and counts the others. */
#include "kube/health/volume_backups.h"

#include "kube/volume/volume_backup.h"
#include "lib/codec/time.h"

/* A first backup of a large volume takes hours. */
enum { LATE_MS = 3600 * 1000, FIRST_LATE_MS = 24 * 3600 * 1000 };

struct claims {
    const struct json *first;
    unsigned count;
};

static void count(struct claims *c, const struct json *claim)
{
    if (!c->count++)
        c->first = claim;
}

static void report(struct health_report *r, struct health_finding finding, const struct claims *c,
                   const char *verb)
{
    const char *message = json_path_cstr(c->first, "message");
    if (!c->count)
        return;
    const char *more = c->count > 1 ? arena_printf(r->arena, " and %u more", c->count - 1) : "";
    finding.since = json_path_cstr(c->first, "dueTime");
    health_report_add(r, finding, "in the Backup %s, the backup of the claim %s/%s%s %s%s%s",
                      json_path_cstr(finding.subject.object, "metadata.name"),
                      json_path_cstr(c->first, "namespace"), json_path_cstr(c->first, "name"),
                      more ? more : "", verb, message[0] ? ": " : "", message);
}

/* Before GATE_BACKUP_CLAIM_REASONS, a status has only the message. */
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

/* A restore that proceeds is no problem until the claim has missed a backup. */
static bool is_held_up(const struct json *backup, const struct json *claim)
{
    const struct str reason = reason_of(claim);
    return str_is(reason, VOLUME_BACKUP_RESTORE_FAILED) ||
           (str_is(reason, VOLUME_BACKUP_HELD) && json_get(claim, "node") &&
            !json_equal(json_get(claim, "time"), json_path(backup, "status.volumes.time")));
}

void health_volume_backups_check(struct health_report *r, const struct json *backup)
{
    const struct health_subject subject = {"machine.keelson.dev/v1alpha1", "Backup", backup};
    struct claims failed = {0}, late = {0}, warned = {0}, held = {0};
    bool is_problem = false;
    for (const struct json *c = json_first(json_path(backup, "status.volumes.claims")); c;
         c = c->next) {
        const int64_t late_ms = r->now_ms - time_text_ms(json_path_str(c, "dueTime"), r->now_ms);
        if (volume_backup_has_phase(c, "Failed")) {
            count(&failed, c);
        } else if (late_ms > LATE_MS) {
            count(&late, c);
            is_problem |= late_ms > FIRST_LATE_MS || json_get(c, "time");
        } else if (volume_backup_has_phase(c, "Succeeded") && json_get(c, "message")) {
            count(&warned, c);
        } else if (is_held_up(backup, c)) {
            count(&held, c);
        }
    }
    report(r, (struct health_finding){subject, true, "Volume backup failed", NULL}, &failed,
           "has failed");
    report(r, (struct health_finding){subject, is_problem, "Volume backup overdue", NULL}, &late,
           "is overdue");
    report(r, (struct health_finding){subject, true, "Volume backup skipped", NULL}, &held,
           "is skipped until you finish or delete a restore");
    report(r, (struct health_finding){subject, false, "Volume backup warning", NULL}, &warned,
           "has a warning");
}
