/* Volumes in containers: mounts and block devices. See pod_parts.h. */
#include "controlplane/api/kinds/pods/pod_parts.h"
#include "lib/codec/json_list_index.h"
#include "lib/codec/names.h"

static void check_propagation(struct field_errors *e, const struct field *f,
                              const struct json *mount, const struct json *container)
{
    static const char *const modes[] = {"Bidirectional", "HostToContainer", "None", NULL};
    const struct json *mode = json_get(mount, "mountPropagation"),
                      *recursive = json_get(mount, "recursiveReadOnly");
    static const char *const recursions[] = {"Disabled", "Enabled", "IfPossible", NULL};
    field_check_choice(e, FIELD(f, "mountPropagation"), mode, modes);
    if (str_is(json_str(mode), "Bidirectional") &&
        !json_path_bool(container, "securityContext.privileged", false))
        field_forbidden(
            e, FIELD(f, "mountPropagation"),
            "Bidirectional mount propagation is available only to privileged containers");
    if (json_absent(recursive))
        return;
    field_check_choice(e, FIELD(f, "recursiveReadOnly"), recursive, recursions);
    if (str_is(json_str(recursive), "Disabled"))
        return;
    if (!json_path_bool(mount, "readOnly", false))
        field_forbidden(e, FIELD(f, "recursiveReadOnly"),
                        "may only be specified when readOnly is true");
    if (!json_absent(mode) && !str_is(json_str(mode), "None"))
        field_forbidden(e, FIELD(f, "recursiveReadOnly"),
                        "may only be specified when mountPropagation is None or not specified");
}

void mounts_validate(struct field_errors *e, const struct field *f, const struct json *container,
                     const struct map *volumes)
{
    const struct json *mounts = json_get(container, "volumeMounts"),
                      *devices = json_get(container, "volumeDevices");
    CLEANUP_JSON_LIST_INDEX struct json_list_index paths = json_list_index_of(mounts, "mountPath");
    CLEANUP_JSON_LIST_INDEX struct json_list_index device_names = json_list_index_of(devices, "name");
    CLEANUP_JSON_LIST_INDEX struct json_list_index device_paths = json_list_index_of(devices, "devicePath");
    int64_t i = 0;
    f = FIELD(f, "volumeMounts");
    for (const struct json *m = json_first(mounts); m; m = m->next, i++) {
        const struct field *at = FIELD_AT(f, i);
        struct str name = json_path_str(m, "name"), path = json_path_str(m, "mountPath"),
                   sub = json_path_str(m, "subPath"), expr = json_path_str(m, "subPathExpr");
        if (!name.n)
            field_required(e, FIELD(at, "name"), NULL);
        if (!map_has(volumes, name))
            field_not_found(e, FIELD(at, "name"), name);
        if (!path.n)
            field_required(e, FIELD(at, "mountPath"), NULL);
        if (path.n && json_list_index_get(&paths, path) != m)
            field_invalid_str(e, FIELD(at, "mountPath"), path, "must be unique");
        if (name.n && json_list_index_get(&device_names, name))
            field_invalid_str(e, FIELD(at, "name"), name,
                              "must not already exist in volumeDevices");
        if (path.n && json_list_index_get(&device_paths, path))
            field_invalid_str(e, FIELD(at, "mountPath"), path,
                              "must not already exist as a path in volumeDevices");
        descending_path_validate(e, FIELD(f, "subPath"), sub);
        if (sub.n && expr.n)
            field_invalid_str(e, FIELD(at, "subPathExpr"), expr,
                              "subPathExpr and subPath are mutually exclusive");
        descending_path_validate(e, FIELD(f, "subPathExpr"), expr);
        check_propagation(e, at, m, container);
    }
}

void devices_validate(struct field_errors *e, const struct field *f, const struct json *container,
                      const struct map *volumes)
{
    const struct json *mounts = json_get(container, "volumeMounts"),
                      *devices = json_get(container, "volumeDevices");
    CLEANUP_JSON_LIST_INDEX struct json_list_index names = json_list_index_of(devices, "name");
    CLEANUP_JSON_LIST_INDEX struct json_list_index paths = json_list_index_of(devices, "devicePath");
    CLEANUP_JSON_LIST_INDEX struct json_list_index mount_names = json_list_index_of(mounts, "name");
    CLEANUP_JSON_LIST_INDEX struct json_list_index mount_paths = json_list_index_of(mounts, "mountPath");
    int64_t i = 0;
    for (const struct json *d = json_first(devices); d; d = d->next, i++) {
        const struct field *at = FIELD_AT(FIELD(f, "volumeDevices"), i);
        struct str name = json_path_str(d, "name"), path = json_path_str(d, "devicePath"),
                   rest = path, part;
        const struct json *volume = map_get(volumes, name);
        bool back = false;
        if (!name.n)
            field_required(e, FIELD(at, "name"), NULL);
        if (name.n && json_list_index_get(&names, name) != d)
            field_invalid_str(e, FIELD(at, "name"), name, "must be unique");
        if (!volume)
            field_not_found(e, FIELD(at, "name"), name);
        else if (!json_get(volume, "persistentVolumeClaim") && !json_get(volume, "ephemeral"))
            field_invalid_str(e, FIELD(at, "name"), name,
                              "can only use volume source type of PersistentVolumeClaim or "
                              "Ephemeral for block mode");
        if (!path.n)
            field_required(e, FIELD(at, "devicePath"), NULL);
        if (path.n && json_list_index_get(&paths, path) != d)
            field_invalid_str(e, FIELD(at, "devicePath"), path, "must be unique");
        while (path.n && str_split(&rest, '/', &part))
            back = back || str_is(part, "..");
        if (back)
            field_invalid_str(e, FIELD(at, "devicePath"), path, "can not contain backsteps ('..')");
        if (name.n && json_list_index_get(&mount_names, name))
            field_invalid_str(e, FIELD(at, "name"), name, "must not already exist in volumeMounts");
        if (path.n && json_list_index_get(&mount_paths, path))
            field_invalid_str(e, FIELD(at, "devicePath"), path,
                              "must not already exist as a path in volumeMounts");
    }
}
