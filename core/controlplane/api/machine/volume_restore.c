/* Validation of VolumeRestores. core/controlplane/backup/volumes.h acts on them. */
#include "controlplane/api/machine/machine.h"
#include "controlplane/api/server.h"
#include "controlplane/store/backup/volume_jobs.h"
#include "controlplane/store/format.h"
#include "kube/volume/restore_point.h"
#include "kube/volume/volume_backup.h"
#include "lib/codec/names.h"

enum { MAX_PATH_BYTES = 1024, MIN_SNAPSHOT_DIGITS = 8, MAX_SNAPSHOT_DIGITS = 64 };

static bool is_relative_path(struct str path)
{
    if (path.n > MAX_PATH_BYTES || str_find_byte(path, 0) >= 0 || str_ends(path, STR("/")))
        return false;
    for (struct str part; path.n && str_split(&path, '/', &part);)
        if (!part.n || str_is(part, ".") || str_is(part, ".."))
            return false;
    return true;
}

static void check_optional(struct write *w, const struct field *f, struct str value,
                           const char *(*rule)(struct str))
{
    if (value.n)
        field_check_name(&w->errors, f, value, rule);
}

static void check_snapshot(struct write *w, const struct field *f, const struct json *spec)
{
    const struct str id = json_path_str(spec, "snapshot");
    if (!id.n)
        return;
    if (id.n < MIN_SNAPSHOT_DIGITS || id.n > MAX_SNAPSHOT_DIGITS ||
        strspn(id.p, "0123456789abcdef") != id.n)
        field_invalid_str(&w->errors, f, id, "must be 8 to 64 lowercase hexadecimal digits");
    if (json_path_str(spec, "time").n)
        field_forbidden(&w->errors, f, "cannot be set together with time");
}

static void check_reason(struct write *w, const struct field *f, const struct json *spec)
{
    const struct str reason = json_path_str(spec, "reason");
    if (!reason.n)
        return;
    if (!str_is(reason, RESTORE_POINT_OLDER) && !str_is(reason, RESTORE_POINT_OTHER_CLUSTER))
        field_invalid_str(&w->errors, f, reason,
                          "must be " RESTORE_POINT_OLDER " or " RESTORE_POINT_OTHER_CLUSTER);
    else if (!json_path_str(spec, "snapshot").n)
        field_forbidden(&w->errors, f, "can be set only together with snapshot");
}

static void check_run(struct write *w, const struct field *f, const struct json *spec)
{
    const struct str cluster = json_path_str(spec, "source.cluster");
    const bool needs_run = json_path_bool(spec, "allowOtherBackups", false) ||
                           json_path_str(spec, "source.notBefore").n;
    check_optional(w, FIELD(FIELD(f, "source"), "cluster"), cluster, names_dns1123_label);
    if (cluster.n && !json_path_str(spec, "time").n)
        field_required(&w->errors, FIELD(f, "time"), "with source.cluster");
    if (!cluster.n && needs_run)
        field_required(&w->errors, FIELD(FIELD(f, "source"), "cluster"),
                       "with allowOtherBackups or source.notBefore");
}

/* It brings back only the claim's own data, so it needs no right to a Backup. */
static void check_undo(struct write *w, const struct field *f, const struct json *spec)
{
    if (json_count(spec) > 1)
        field_forbidden(&w->errors, FIELD(f, "undo"), "cannot be set together with other fields");
}

static bool needs_jobs(const struct json *spec)
{
    return json_path_bool(spec, "undo", false) || json_path_str(spec, "snapshot").n ||
           json_path_str(spec, "source.cluster").n;
}

void volume_restore_validate_spec(struct write *w, const struct field *f, const struct json *spec)
{
    const struct field *at = FIELD(f, "source");
    const struct json *source = json_get(spec, "source");
    const struct str backup = json_path_str(spec, "backupName"), path = json_path_str(spec, "path");
    if (!format_allows(store_format(w->api->store), GATE_VOLUME_BACKUPS) ||
        (needs_jobs(spec) && !store_has_volume_jobs(w->api->store)))
        field_forbidden(&w->errors, f, VOLUME_JOBS_NEED_FORMAT);
    if (json_path_bool(spec, "undo", false)) {
        check_undo(w, f, spec);
        return;
    }
    check_snapshot(w, FIELD(f, "snapshot"), spec);
    check_reason(w, FIELD(f, "reason"), spec);
    check_run(w, f, spec);
    if (!backup.n)
        field_required(&w->errors, FIELD(f, "backupName"), "");
    check_optional(w, FIELD(f, "backupName"), backup, names_dns1123_label);
    check_optional(w, FIELD(at, "namespace"), json_path_str(source, "namespace"),
                   names_dns1123_label);
    check_optional(w, FIELD(at, "name"), json_path_str(source, "name"), names_dns1123_subdomain);
    check_optional(w, FIELD(at, "node"), json_path_str(source, "node"), names_dns1123_subdomain);
    if (!is_relative_path(path))
        field_invalid_str(&w->errors, FIELD(f, "path"), path,
                          "must be a relative path of at most 1024 bytes, without '.', '..' or a "
                          "slash at its end");
    backup_check_rights(w, FIELD(f, "backupName"), json_path_cstr(spec, "backupName"), "");
    if (json_path_bool(spec, "allowOtherBackups", false))
        backup_check_rights(w, FIELD(f, "allowOtherBackups"), "", "");
}

static void validate(struct write *w)
{
    if (w->is_create)
        volume_restore_validate_spec(w, FIELD(NULL, "spec"), json_get(w->object, "spec"));
}

static void validate_update(struct write *w)
{
    field_check_immutable(&w->errors, FIELD(NULL, "spec"), json_get(w->object, "spec"),
                          json_get(w->old, "spec"));
}

static const struct kind_field fields[] = {
    {SELECTABLE("spec.backupName")}, {SELECTABLE("status.phase")}, {.selector = NULL}};

const struct kind kind_volume_restore = {
    .group = MACHINE_GROUP,
    .resource = "volumerestores",
    .flags = KIND_STATUS | KIND_GENERATION,
    .fields = fields,
    .validate = validate,
    .validate_update = validate_update,
};
