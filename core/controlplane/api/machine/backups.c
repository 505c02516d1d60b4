/*
 * Backups: the wish for backups on schedule, or for one. Who writes them and says so in the status
 * is core/main/control/backups.
 */
#include "controlplane/api/machine/machine.h"

#include "controlplane/api/machine/backups.h"
#include "controlplane/api/object.h"
#include "controlplane/api/server.h"
#include "lib/codec/names.h"
#include "lib/codec/cron.h"
#include "controlplane/store/backup/backup.h"
#include "controlplane/store/format.h"

enum { KEEP_MOST = 1000, KEEP_DEFAULT = 7 };

void api_backups_set(struct api *api, struct api_backups backups)
{
    api->backups = backups;
}

static void set_defaults(struct write *w)
{
    struct json *spec = json_object_at(w->a, w->object, "spec");
    set_missing_i64(w->a, spec, "keep", KEEP_DEFAULT);
    backup_s3_set_defaults(w);
}

static void check_schedule(struct write *w, const struct field *f, struct str schedule)
{
    struct cron cron;
    struct err why = {0};
    int64_t next_us;
    if (!schedule.n)
        return;
    if (cron_parse(schedule, &w->r->api->zones, w->a, &cron, &why) < 0)
        field_invalid_str(&w->errors, f, schedule, arena_strdup(w->a, why.text));
    else if (cron_next(&cron, api_now_us(w->api), NULL, &next_us) < 0)
        request_warn(w->r, "spec.schedule has no time within the next five years");
}

/* A member of an older release would ignore these fields, and write files that they forbid. */
static void check_disk_fields(struct write *w, const struct field *f, const struct json *spec)
{
    static const char gated[] = "requires that all control plane nodes are confirmed on this release";
    const int64_t percent = json_path_i64(spec, "maxDiskPercent", 0);
    const bool allowed = format_allows(store_format(w->api->store), GATE_BACKUP_DISK_FIELDS);
    if (percent < 0 || percent > 100)
        field_invalid_int(&w->errors, FIELD(f, "maxDiskPercent"), percent, "must be between 0 and 100");
    else if (percent && !allowed)
        field_forbidden(&w->errors, FIELD(f, "maxDiskPercent"), gated);
    if (json_path_bool(spec, "encryptAtRest", false) && !allowed)
        field_forbidden(&w->errors, FIELD(f, "encryptAtRest"), gated);
}

/* Not errors: what is missing may be added later, and earlier releases accepted such a Backup. */
static void warn_of_what_is_missing(struct write *w, const struct json *spec)
{
    const struct str secret = json_path_str(spec, "s3.secretName");
    const bool may_stay_plain =
        json_path_bool(spec, "encryptAtRest", false) && (!secret.n || json_path_bool(spec, "s3.allowPlain", false));
    if (!w->api->backups.seal && !json_path_bool(spec, "plain", false) && !may_stay_plain)
        request_warn(w->r, "this Backup fails until backup.passphrase is set on the control plane nodes. For backups "
                           "that need none and stay on the nodes, set spec.encryptAtRest");
    if (secret.n && !object_load(w->api, w->a, "", "secrets", STR("kube-system"), secret, NULL))
        request_warn(w->r, "uploads fail until the Secret kube-system/" STR_FMT " exists", STR_ARG(secret));
}

static void validate(struct write *w)
{
    const struct field *f = FIELD(NULL, "spec");
    const struct json *spec = json_get(w->object, "spec");
    int64_t keep = json_path_i64(spec, "keep", KEEP_DEFAULT);
    if (w->is_create && str_is(w->name, "now"))
        field_invalid_str(&w->errors, FIELD(FIELD(NULL, "metadata"), "name"), w->name,
                          "this name is reserved for on-demand backups, which need no object");
    check_schedule(w, FIELD(f, "schedule"), json_path_str(spec, "schedule"));
    if (keep < 1 || keep > KEEP_MOST)
        field_invalid_int(&w->errors, FIELD(f, "keep"), keep, "must be between 1 and 1000");
    check_disk_fields(w, f, spec);
    backup_s3_validate(w);
    backup_volumes_validate(w);
    /* After the check of the caller's rights to the Secret. */
    if (!w->errors.count && (w->is_create || !json_equal(spec, json_get(w->old, "spec"))))
        warn_of_what_is_missing(w, spec);
}

/* The name is part of files' names. */
static const char *name_rule(struct str name)
{
    return names_dns1123_label(name);
}

const struct kind kind_backup = {
    .group = MACHINE_GROUP,
    .resource = "backups",
    .flags = KIND_STATUS | KIND_GENERATION,
    .name_rule = name_rule,
    .set_defaults = set_defaults,
    .validate = validate,
};
