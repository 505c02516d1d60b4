/* See cdi.h. */
#include "node/kubelet/plugins/cdi.h"

#include "lib/base/field.h"
#include "lib/codec/yaml/yaml.h"
#include "lib/port/device_node.h"
#include "node/kubelet/plugins/plugins_int.h"
#include "node/kubelet/volumes/volumes.h"

static struct json *add_object(struct arena *a, struct json *to, const char *list)
{
    return json_append(a, json_array_at(a, to, list), json_new(a, JSON_OBJECT));
}

static void add_text(struct arena *a, struct json *to, const char *list, struct str text)
{
    json_append(a, json_array_at(a, to, list), json_new_str(a, text));
}

struct json *cdi_edits_of_allocation(struct arena *a, struct str response)
{
    struct json *edits = json_new(a, JSON_OBJECT);
    struct str one, name;
    for (struct str rest = response; proto_next(&rest, 1, &one);)
        add_text(
            a, edits, "env",
            arena_join(a, (struct str[]){proto_bytes(one, 1), STR("="), proto_bytes(one, 2)}, 3));
    for (struct str rest = response; proto_next(&rest, 2, &one);) {
        struct json *m = add_object(a, edits, "mounts");
        json_set_str(a, m, "containerPath", proto_bytes(one, 1));
        json_set_str(a, m, "hostPath", proto_bytes(one, 2));
        json_set_bool(a, m, "create", true);
        add_text(a, m, "options", STR("rbind"));
        add_text(a, m, "options", STR("rprivate"));
        add_text(a, m, "options", proto_u64(one, 3) ? STR("ro") : STR("rw"));
    }
    for (struct str rest = response; proto_next(&rest, 3, &one);) {
        struct json *d = add_object(a, edits, "deviceNodes");
        json_set_str(a, d, "path", proto_bytes(one, 1));
        json_set_str(a, d, "hostPath", proto_bytes(one, 2));
        json_set_str(a, d, "permissions", proto_bytes(one, 3));
    }
    /* Other annotations are for runtimes' wrappers, of which there are none. */
    for (struct str rest = response; proto_next(&rest, 4, &one);)
        if (str_starts(proto_bytes(one, 1), STR("cdi.k8s.io/")))
            for (struct str names = proto_bytes(one, 2); str_split(&names, ',', &name);)
                add_text(a, edits, "cdi", name);
    for (struct str rest = response; proto_next(&rest, 5, &one);)
        add_text(a, edits, "cdi", proto_bytes(one, 1));
    return edits;
}

/* ---- directories ---- */

static const char *either_path(const struct json *device, const char *first, const char *second)
{
    return json_path_cstr(device, json_path_str(device, first).n ? first : second);
}

void cdi_device_paths(const struct json *edits, struct buf *out)
{
    for (const struct json *e = json_first(edits); e; e = e->next)
        for (const struct json *d = json_first(json_get(e, "deviceNodes")); d; d = d->next)
            field_put_cstr(out, 1, either_path(d, "hostPath", "path"));
}

static void set_path_below(struct arena *a, struct json *device, const char *member,
                           const char *directory, const char *relative)
{
    const char *path = arena_printf(a, "%s/%s", directory, relative);
    if (path)
        json_set_cstr(a, device, member, volumes_clean_path(a, path));
}

static void add_directory(struct arena *a, const struct json *directory, const struct json *found,
                          struct json *to)
{
    for (const struct json *f = json_first(found); f; f = f->next) {
        struct json *d = json_append(a, to, json_clone(a, f));
        const char *relative = json_path_cstr(f, "path");
        set_path_below(a, d, "path", either_path(directory, "path", "hostPath"), relative);
        set_path_below(a, d, "hostPath", either_path(directory, "hostPath", "path"), relative);
        json_set_str(a, d, "permissions", json_path_str(directory, "permissions"));
    }
}

int cdi_expand_directories(struct arena *a, struct str listing, struct json *edits, struct err *err)
{
    size_t at = 0;
    for (struct json *e = json_first(edits); e; e = e->next) {
        struct json *expanded = json_new(a, JSON_ARRAY), *found;
        for (const struct json *d = json_first(json_get(e, "deviceNodes")); d; d = d->next) {
            struct str text;
            uint8_t tag;
            if (field_next(listing, &at, &tag, &text) <= 0 ||
                (text.n && json_parse(a, text, NULL, &found, NULL) < 0))
                return err_set(err, E_INTERNAL, "cannot read the list of devices in %s",
                               either_path(d, "hostPath", "path"));
            if (text.n)
                add_directory(a, d, found, expanded);
            else
                json_append(a, expanded, json_clone(a, d));
        }
        json_set(a, e, "deviceNodes", expanded);
    }
    return a->failed ? err_set(err, E_NOMEM, "out of memory for the container's devices") : 0;
}

/* ---- names ---- */

/* The last file first. */
static struct json *parse_all(struct arena *a, struct str files, struct err *malformed)
{
    struct json *specs = json_new(a, JSON_ARRAY), *spec;
    struct str path, text;
    uint8_t tag;
    for (size_t at = 0; specs && field_next(files, &at, &tag, &path) > 0 &&
                        field_next(files, &at, &tag, &text) > 0;) {
        struct err why = {0};
        int rc = yaml_parse(a, text, NULL, &spec, NULL, &why);
        if (rc == 0 && !json_get(spec, "cdiVersion"))
            rc = err_set(&why, E_INVALID, "it has no cdiVersion");
        if (rc < 0)
            err_set(malformed, -rc, "; " STR_FMT " is malformed: %s", STR_ARG(path), why.text);
        else
            json_insert_at(specs, 0, spec);
    }
    return specs;
}

/* Moves them, so that what is named twice counts once. */
static void take_edits(struct arena *a, struct json *from, struct json *edits)
{
    if (!json_absent(json_get(from, "containerEdits")))
        json_append(a, edits, json_clone(a, json_get(from, "containerEdits")));
    json_remove(from, "containerEdits");
}

static bool resolve_one(struct arena *a, const struct json *specs, struct str name,
                        struct json *edits)
{
    struct str kind;
    if (!str_split(&name, '=', &kind) || !name.n)
        return false;
    for (struct json *spec = json_first(specs); spec; spec = spec->next) {
        if (!str_eq(json_path_str(spec, "kind"), kind))
            continue;
        for (struct json *d = json_first(json_get(spec, "devices")); d; d = d->next)
            if (str_eq(json_path_str(d, "name"), name)) {
                take_edits(a, spec, edits);
                take_edits(a, d, edits);
                return true;
            }
    }
    return false;
}

int cdi_resolve(struct arena *a, struct str files, const struct json *names, struct json *edits,
                struct err *err)
{
    struct err malformed = {0};
    const struct json *specs = parse_all(a, files, &malformed);
    for (const struct json *name = json_first(names); name; name = name->next)
        if (!resolve_one(a, specs, json_str(name), edits))
            return err_set(err, E_NOT_FOUND,
                           "CDI device injection failed: unresolvable CDI devices %s%s",
                           json_cstr(name), malformed.text);
    return a->failed ? err_set(err, E_NOMEM, "out of memory for CDI specifications") : 0;
}

/* ---- edits ---- */

static void remove_where(struct json *list, const char *member, struct str value)
{
    uint32_t i = 0;
    for (const struct json *j = json_first(list); j; j = j->next, i++)
        if (member ? str_eq(json_path_str(j, member), value) : str_starts(json_str(j), value)) {
            json_remove_at(list, i);
            return;
        }
}

static int put_variable(struct arena *a, const struct json *edit, struct json *root,
                        struct err *err)
{
    struct str text = json_str(edit);
    ptrdiff_t equals = str_find_byte(text, '=');
    if (equals <= 0)
        return err_set(err, E_INVALID, "\"%s\" is not NAME=VALUE", text.p);
    remove_where(json_path(root, "process.env"), NULL, str_make(text.p, (size_t)equals + 1));
    add_text(a, json_object_at(a, root, "process"), "env", text);
    return 0;
}

static int put_device(struct arena *a, const struct json *edit, struct json *root, struct err *err)
{
    const char *path = json_path_cstr(edit, "path"), *host = json_path_cstr(edit, "hostPath"),
               *type = json_path_cstr(edit, "type");
    const char *access = json_path_cstr(edit, "permissions");
    struct json *section = json_object_at(a, root, "linux");
    struct device_node node = {.type = type,
                               .major = json_path_i64(edit, "major", 0),
                               .minor = json_path_i64(edit, "minor", 0),
                               .mode = 0666,
                               .uid = (uint32_t)json_path_i64(edit, "hostUid", 0),
                               .gid = (uint32_t)json_path_i64(edit, "hostGid", 0)};
    if (!type[0] || (!node.major && type[0] != 'p')) {
        const int rc = device_node_read(host[0] ? host : path, &node, err);
        if (rc < 0)
            return rc;
    }
    remove_where(json_get(section, "devices"), "path", str_of(path));
    struct json *d = add_object(a, section, "devices");
    json_set_cstr(a, d, "type", node.type);
    json_set_i64(a, d, "major", node.major);
    json_set_i64(a, d, "minor", node.minor);
    if (node.type[0] != 'p') {
        struct json *rule =
            json_append(a, json_array_at(a, json_object_at(a, section, "resources"), "devices"),
                        json_clone(a, d));
        json_set_bool(a, rule, "allow", true);
        json_set_cstr(a, rule, "access", access[0] ? access : "rwm");
    }
    json_set_cstr(a, d, "path", path);
    json_set_i64(a, d, "fileMode", json_path_i64(edit, "fileMode", node.mode) & 0777);
    int64_t uid = json_path_i64(root, "process.user.uid", 0),
            gid = json_path_i64(root, "process.user.gid", 0);
    json_set_i64(a, d, "uid", json_path_i64(edit, "uid", uid > 0 ? uid : node.uid));
    json_set_i64(a, d, "gid", json_path_i64(edit, "gid", gid > 0 ? gid : node.gid));
    return 0;
}

/* Before the first mount that lies within it, which it would hide. */
static int put_mount(struct arena *a, const struct json *edit, struct json *root, struct err *err)
{
    const char *source = json_path_cstr(edit, "hostPath"), *type = json_path_cstr(edit, "type");
    const struct json *options = json_get(edit, "options");
    struct str path = json_path_str(edit, "containerPath");
    struct json *mounts = json_array_at(a, root, "mounts"), *m = json_new(a, JSON_OBJECT);
    bool binds = !type[0] || cstr_eq(type, "bind") || plugins_list_has(options, STR("bind")) ||
                 plugins_list_has(options, STR("rbind"));
    const char *kind = json_path_bool(edit, "create", false) ? "host" : "existing";
    uint32_t at = 0;
    if (path.p[0] != '/' || (binds && source[0] != '/'))
        return err_set(err, E_INVALID, "\"%s\" at \"%s\": both paths must be absolute", source,
                       path.p);
    while (path.n > 1 && path.p[path.n - 1] == '/')
        path.n--;
    json_set_str(a, m, "destination", path);
    json_set_cstr(a, m, "type", binds ? "bind" : type);
    json_set_cstr(a, m, "source",
                  binds ? arena_printf(a, "%s:%s", kind, volumes_clean_path(a, source)) : source);
    if (options)
        json_set(a, m, "options", json_clone(a, options));
    remove_where(mounts, "destination", path);
    for (const struct json *j = json_first(mounts); j; j = j->next, at++) {
        struct str other = json_path_str(j, "destination");
        if (str_starts(other, path) && other.p[path.n] == '/')
            break;
    }
    if (mounts && m)
        json_insert_at(mounts, at, m);
    return 0;
}

static int put_hook(struct arena *a, const struct json *edit, struct json *root, struct err *err)
{
    static const char *const moments[] = {"prestart",       "createRuntime", "createContainer",
                                          "startContainer", "poststart",     "poststop"};
    const char *moment = json_path_cstr(edit, "hookName");
    for (size_t i = 0; i < sizeof moments / sizeof moments[0]; i++)
        if (cstr_eq(moment, moments[i])) {
            json_remove(json_append(a, json_array_at(a, json_object_at(a, root, "hooks"), moment),
                                    json_clone(a, edit)),
                        "hookName");
            return 0;
        }
    return err_set(err, E_INVALID, "\"%s\" is not a valid hookName", moment);
}

static int put_group(struct arena *a, const struct json *edit, struct json *root, struct err *err)
{
    struct json *user = json_object_at(a, json_object_at(a, root, "process"), "user");
    if (!json_is(edit, JSON_INT))
        return err_set(err, E_INVALID, "a group must be a number");
    if (json_i64(edit, 0))
        json_append(a, json_array_at(a, user, "additionalGids"), json_clone(a, edit));
    return 0;
}

int cdi_apply(struct arena *a, const struct json *edits, struct json *root, struct err *err)
{
    static const struct edit_kind {
        const char *name;
        int (*put)(struct arena *a, const struct json *edit, struct json *root, struct err *err);
    } kinds[] = {{"env", put_variable}, {"deviceNodes", put_device},   {"mounts", put_mount},
                 {"hooks", put_hook},   {"additionalGids", put_group}, {0}};
    if (!json_is(edits, JSON_OBJECT))
        return err_set(err, E_INVALID, "a device's containerEdits must be an object");
    for (const struct json *list = json_first(edits); list; list = list->next) {
        const struct edit_kind *kind = kinds;
        while (kind->name && !str_is(list->key, kind->name))
            kind++;
        if (!kind->name && !json_absent(list))
            return err_set(err, E_UNSUPPORTED,
                           "a device's containerEdits.%s is not supported by this node",
                           list->key.p);
        for (const struct json *edit = json_first(list); edit; edit = edit->next) {
            int rc = kind->put(a, edit, root, err);
            if (rc < 0)
                return err_wrap(err, rc, "a device's %s", kind->name);
        }
    }
    return 0;
}
