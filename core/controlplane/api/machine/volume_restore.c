/* Validation of VolumeRestores. core/controlplane/backup/volumes.h acts on them. */
#include "controlplane/api/machine/machine.h"
#include "controlplane/api/server.h"
#include "controlplane/store/format.h"
#include "kube/volume/volume_backup.h"
#include "lib/codec/names.h"

enum { MAX_PATH_BYTES = 1024 };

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

static void validate(struct write *w)
{
    const struct field *f = FIELD(NULL, "spec"), *at = FIELD(f, "source");
    const struct json *spec = json_get(w->object, "spec"), *source = json_get(spec, "source");
    const struct str backup = json_path_str(spec, "backupName"), path = json_path_str(spec, "path");
    if (!w->is_create)
        return;
    if (!format_allows(store_format(w->api->store), GATE_VOLUME_BACKUPS))
        field_forbidden(&w->errors, f,
                        "requires that all control plane nodes are confirmed on this release");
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
}

static void validate_update(struct write *w)
{
    field_check_immutable(&w->errors, FIELD(NULL, "spec"), json_get(w->object, "spec"),
                          json_get(w->old, "spec"));
}

const struct kind kind_volume_restore = {
    .group = MACHINE_GROUP,
    .resource = "volumerestores",
    .flags = KIND_STATUS | KIND_GENERATION,
    .validate = validate,
    .validate_update = validate_update,
};
