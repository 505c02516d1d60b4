/* Validation of a Backup's spec.volumes. core/controlplane/backup/volumes.h acts on it. */
#include "controlplane/api/machine/machine.h"
#include "controlplane/api/server.h"
#include "controlplane/store/backup/volume_jobs.h"
#include "controlplane/store/format.h"
#include "kube/volume/volume_backup.h"
#include "lib/codec/names.h"
#include "lib/net/http/http_url.h"

static bool has_path(struct str endpoint)
{
    struct http_url url;
    return http_url_parse(endpoint, &url, NULL) == 0 && !cstr_eq(url.target, "/");
}

static void check_target(struct write *w, const struct field *f, const struct json *spec)
{
    const struct str disk = json_path_str(spec, "volumes.disk"),
                     path = json_path_str(spec, "volumes.path"),
                     secret = json_path_str(spec, "volumes.secretName");
    if (!disk.n && !path.n && json_absent(json_get(spec, "s3")))
        field_required(&w->errors, f, "a target: spec.s3, spec.volumes.disk or spec.volumes.path");
    else if (!disk.n && !path.n && has_path(json_path_str(spec, "s3.endpoint")))
        field_forbidden(&w->errors, f, "restic does not support an endpoint with a path");
    if (disk.n && path.n)
        field_forbidden(&w->errors, FIELD(f, "path"), "cannot be set together with disk");
    if (disk.n)
        field_check_name(&w->errors, FIELD(f, "disk"), disk, names_dns1123_label);
    if (path.n && (path.p[0] != '/' || str_find_byte(path, 0) >= 0))
        field_invalid_str(&w->errors, FIELD(f, "path"), path, "must be an absolute path");
    if (secret.n && (disk.n || path.n))
        field_forbidden(&w->errors, FIELD(f, "secretName"), "is not used with disk or path");
    else if (secret.n)
        field_check_name(&w->errors, FIELD(f, "secretName"), secret, names_dns1123_subdomain);
}

/* Whoever chooses the target decides where the data and the credentials go. */
static void check_rights(struct write *w, const struct field *f, const struct json *spec)
{
    const struct json *before = w->is_create ? NULL : json_get(w->old, "spec");
    const char *own = json_path_cstr(spec, "volumes.secretName");
    if (before && json_equal(json_get(before, "volumes"), json_get(spec, "volumes")) &&
        json_equal(json_get(before, "s3"), json_get(spec, "s3")))
        return;
    backup_check_rights(w, f, json_path_cstr(w->object, "metadata.name"),
                        own[0] ? own : json_path_cstr(spec, "s3.secretName"));
}

static void check_verify_percent(struct write *w, const struct field *f, const struct json *value)
{
    const int64_t percent = json_i64(value, 0);
    if (percent < 0 || percent > 100)
        field_invalid_int(&w->errors, f, percent, "must be between 0 and 100");
    if (!json_absent(value) && !store_has_volume_jobs(w->api->store))
        field_forbidden(&w->errors, f, VOLUME_JOBS_NEED_FORMAT);
}

void backup_volumes_validate(struct write *w)
{
    const struct field *f = FIELD(FIELD(NULL, "spec"), "volumes");
    const struct json *spec = json_get(w->object, "spec"), *volumes = json_get(spec, "volumes");
    const int64_t memory_mib = json_path_i64(volumes, "memoryMiB", VOLUME_BACKUP_MEMORY_MIB);
    const char *missing = NULL;
    int64_t i = 0;
    if (json_absent(volumes))
        return;
    if (!format_allows(store_format(w->api->store), GATE_VOLUME_BACKUPS))
        field_forbidden(&w->errors, f,
                        "requires that all control plane nodes are confirmed on this release");
    for (const struct json *n = json_first(json_get(volumes, "namespaces")); n; n = n->next, i++) {
        field_check_name(&w->errors, FIELD_AT(FIELD(f, "namespaces"), i), json_str(n),
                         names_dns1123_label);
        if (!missing && !names_dns1123_label(json_str(n)) &&
            !object_load(w->api, w->a, "", "namespaces", STR(""), json_str(n), NULL))
            missing = json_cstr(n);
    }
    if (missing)
        request_warn(w->r, "spec.volumes.namespaces: there is no namespace %s", missing);
    field_check_label_selector(&w->errors, FIELD(f, "selector"), json_get(volumes, "selector"));
    if (memory_mib < VOLUME_BACKUP_MIN_MEMORY_MIB || memory_mib > VOLUME_BACKUP_MAX_MEMORY_MIB)
        field_invalid_int(&w->errors, FIELD(f, "memoryMiB"), memory_mib,
                          "must be between 256 and 65536");
    check_verify_percent(w, FIELD(f, "verifyPercent"), json_get(volumes, "verifyPercent"));
    check_target(w, f, spec);
    check_rights(w, f, spec);
}
