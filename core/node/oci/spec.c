/* See spec.h. */
#include "node/oci/spec.h"

#include "node/oci/reader.h"

const char *const oci_namespaces[] = {"cgroup", "ipc",  "mount", "network", "pid",
                                      "time",   "user", "uts",   NULL};
const char *const oci_hook_stages[] = {
    [CONTAINER_PRESTART] = "prestart",
    [CONTAINER_CREATE_RUNTIME] = "createRuntime",
    [CONTAINER_CREATE_CONTAINER] = "createContainer",
    [CONTAINER_START_CONTAINER] = "startContainer",
    [CONTAINER_POSTSTART] = "poststart",
    [CONTAINER_POSTSTOP] = "poststop",
    [CONTAINER_STAGES] = NULL,
};

static const struct container_id_map *read_map(struct oci_reader *r, const struct json *section,
                                               const char *where, const char *name,
                                               size_t *ret_count)
{
    const struct json *array = oci_array(r, section, where, name);
    struct container_id_map *out = oci_room(r, json_count(array), sizeof *out);
    size_t n = 0;
    for (const struct json *j = json_first(array); out && j; j = j->next, n++) {
        out[n].inside = (uint32_t)oci_number_in(r, j, name, "containerID", 0, UINT32_MAX, 0);
        out[n].outside = (uint32_t)oci_number_in(r, j, name, "hostID", 0, UINT32_MAX, 0);
        out[n].count = (uint32_t)oci_number_in(r, j, name, "size", 0, UINT32_MAX, 0);
    }
    *ret_count = n;
    return out;
}

static void read_maps(struct oci_reader *r, const struct json *o, const char *where,
                      struct container_id_maps *ids)
{
    ids->uids = read_map(r, o, where, "uidMappings", &ids->uid_count);
    ids->gids = read_map(r, o, where, "gidMappings", &ids->gid_count);
    if (!ids->uid_count != !ids->gid_count)
        oci_wrong(r, where, "uidMappings", "set together with gidMappings");
}

static void read_mounts(struct oci_reader *r, const struct json *root, struct container_spec *s)
{
    const struct json *array = oci_array(r, root, "", "mounts");
    struct container_mount *out = oci_room(r, json_count(array), sizeof *out);
    for (const struct json *j = json_first(array); out && j; j = j->next) {
        struct container_mount *m = &out[s->mount_count++];
        m->destination = oci_text(r, j, "mounts", "destination");
        m->type = oci_text(r, j, "mounts", "type");
        m->source = oci_text(r, j, "mounts", "source");
        m->options = oci_texts(r, j, "mounts", "options");
        read_maps(r, j, "mounts", &m->ids);
        if (!m->destination[0])
            oci_wrong(r, "mounts", "destination", "a path");
        int n = (int)strlen(m->destination);
        while (n > 1 && m->destination[n - 1] == '/') /* also a file may be mounted there */
            n--;
        m->destination =
            arena_printf(r->a, "%s%.*s", m->destination[0] == '/' ? "" : "/", n, m->destination);
    }
    s->mounts = out;
}

static void read_namespaces(struct oci_reader *r, const struct json *section,
                            struct container_spec *s)
{
    static const char where[] = "linux.namespaces";
    const struct json *array = oci_array(r, section, "linux", "namespaces");
    struct container_namespace *out = oci_room(r, json_count(array), sizeof *out);
    s->namespaces = out;
    for (const struct json *j = json_first(array); r->rc == 0 && j; j = j->next) {
        const char *type = oci_namespaces[oci_choice(r, j, where, "type", oci_namespaces)];
        if (container_namespace(s, type))
            oci_wrong(r, where, "type", "a Linux namespace type, listed only once");
        out[s->namespace_count++] =
            (struct container_namespace){type, oci_text(r, j, where, "path")};
    }
}

static const char *read_time_offsets(struct oci_reader *r, const struct json *object)
{
    static const char where[] = "linux.timeOffsets";
    const char *text = "";
    for (const struct json *j = json_first(object); text && r->rc == 0 && j; j = j->next) {
        long long seconds = oci_number(r, j, where, "secs", 0);
        long long nanoseconds = oci_number_in(r, j, where, "nanosecs", 0, 999999999, 0);
        if (!str_is(j->key, "monotonic") && !str_is(j->key, "boottime"))
            oci_wrong(r, where, j->key.p, "monotonic or boottime");
        text = arena_printf(r->a, "%s%s %lld %lld\n", text, j->key.p, seconds, nanoseconds);
    }
    return text;
}

static void read_hooks(struct oci_reader *r, const struct json *hooks, struct container_spec *s)
{
    size_t count = 0;
    for (int stage = 0; stage < CONTAINER_STAGES; stage++)
        count += json_count(oci_array(r, hooks, "hooks", oci_hook_stages[stage]));
    struct container_hook *out = oci_room(r, count, sizeof *out);
    for (int stage = 0; r->rc == 0 && stage < CONTAINER_STAGES; stage++) {
        const char *where = oci_hook_stages[stage];
        int index = 0;
        for (const struct json *j = json_first(json_get(hooks, where)); j; j = j->next) {
            struct container_hook *h = &out[s->hook_count++];
            h->stage = stage;
            h->name = arena_printf(r->a, "%s hook #%d", where, index++);
            h->path = oci_text(r, j, where, "path");
            h->args = oci_texts(r, j, where, "args");
            h->env = oci_texts(r, j, where, "env");
            h->timeout_s = (int)oci_number_in(r, j, where, "timeout", 1, INT32_MAX / 1000, 0);
            if (h->path[0] != '/')
                oci_wrong(r, where, "path", "an absolute path");
        }
    }
    s->hooks = out;
}

static void read_device_rules(struct oci_reader *r, const struct json *resources,
                              struct container_spec *s)
{
    static const char where[] = "linux.resources.devices";
    const struct json *array = oci_array(r, resources, "linux.resources", "devices");
    struct container_device_rule *out = oci_room(r, json_count(array), sizeof *out);
    for (const struct json *j = json_first(array); out && j; j = j->next) {
        struct container_device_rule *d = &out[s->device_rule_count++];
        const char *type = oci_text(r, j, where, "type"), *access = oci_text(r, j, where, "access");
        d->allow = oci_boolean(r, j, where, "allow");
        d->type = type[0] ? type[0] : 'a';
        d->major = oci_number_in(r, j, where, "major", 0, INT32_MAX, -1);
        d->minor = oci_number_in(r, j, where, "minor", 0, INT32_MAX, -1);
        d->access = (strchr(access, 'r') ? CONTAINER_READ : 0) |
                    (strchr(access, 'w') ? CONTAINER_WRITE : 0) |
                    (strchr(access, 'm') ? CONTAINER_MKNOD : 0);
        if (!access[0])
            d->access = CONTAINER_ANY_ACCESS;
        if (!strchr("abc", d->type) || strlen(type) > 1)
            oci_wrong(r, where, "type", "a, b or c");
        if (access[strspn(access, "rwm")])
            oci_wrong(r, where, "access", "a combination of r, w and m");
    }
    s->device_rules = out;
}

static void read_devices(struct oci_reader *r, const struct json *section, struct container_spec *s)
{
    static const char where[] = "linux.devices";
    const struct json *array = oci_array(r, section, "linux", "devices");
    struct container_device *out = oci_room(r, json_count(array), sizeof *out);
    for (const struct json *j = json_first(array); out && j; j = j->next) {
        struct container_device *d = &out[s->device_count++];
        d->path = oci_text(r, j, where, "path");
        d->type = oci_text(r, j, where, "type")[0];
        d->type = d->type == 'u' ? 'c' : d->type;
        d->major = oci_number(r, j, where, "major", 0);
        d->minor = oci_number(r, j, where, "minor", 0);
        d->mode = (uint32_t)oci_number(r, j, where, "fileMode", 0666) & 07777;
        d->uid = (uint32_t)oci_number(r, j, where, "uid", 0);
        d->gid = (uint32_t)oci_number(r, j, where, "gid", 0);
        if (d->path[0] != '/' || !d->type || !strchr("cbp", d->type))
            oci_wrong(r, where, "path", "absolute, and type one of c, b, u, p");
    }
    s->devices = out;
}

static void read_resources(struct oci_reader *r, const struct json *o,
                           struct container_resources *out)
{
    out->files = oci_read_limits(r, o, "max", &out->count);
    out->memory_limit = json_path_i64(o, "memory.limit", 0);
}

static void read_linux(struct oci_reader *r, const struct json *root, struct container_spec *s)
{
    const struct json *section = oci_object(r, root, "", "linux");
    const struct json *resources = oci_object(r, section, "linux", "resources");
    const struct json *personality = oci_object(r, section, "linux", "personality");
    static const char *const domains[] = {"LINUX", "LINUX32", NULL};
    read_namespaces(r, section, s);
    read_maps(r, section, "linux", &s->ids);
    s->time_offsets = read_time_offsets(r, oci_object(r, section, "linux", "timeOffsets"));
    s->linux32 = personality && oci_choice(r, personality, "linux.personality", "domain", domains);
    read_devices(r, section, s);
    s->masked_paths = oci_texts(r, section, "linux", "maskedPaths");
    s->read_only_paths = oci_texts(r, section, "linux", "readonlyPaths");
    s->sysctls = oci_pairs(r, section, "linux", "sysctl", &s->sysctl_count);
    s->cgroups_path = oci_text(r, section, "linux", "cgroupsPath");
    s->root_propagation = oci_text(r, section, "linux", "rootfsPropagation");
    s->seccomp = oci_read_seccomp(r, oci_object(r, section, "linux", "seccomp"));
    read_resources(r, resources, &s->resources);
    read_device_rules(r, resources, s);
    oci_refuse(r, personality, "linux.personality", "flags", "the specification defines none");
    oci_refuse(r, section, "linux", "mountLabel", "SELinux is not supported");
    oci_refuse(r, section, "linux", "intelRdt", "Intel RDT is not supported");
    oci_refuse(r, section, "linux", "netDevices", "is newer than specification 1.2");
    oci_refuse(r, section, "linux", "memoryPolicy", "is newer than specification 1.2");
}

void oci_read_spec(struct oci_reader *r, const struct json *root, struct container_spec *s)
{
    if (!str_starts(json_path_str(root, "ociVersion"), STR("1.")))
        oci_wrong(r, "", "ociVersion", "1.x");
    const struct json *top = oci_object(r, root, "", "root");
    oci_read_process(r, oci_object(r, root, "", "process"), s);
    s->root_path = oci_text(r, top, "root", "path");
    s->root_read_only = oci_boolean(r, top, "root", "readonly");
    s->hostname = oci_text(r, root, "", "hostname");
    s->domainname = oci_text(r, root, "", "domainname");
    read_hooks(r, oci_object(r, root, "", "hooks"), s);
    read_mounts(r, root, s);
    read_linux(r, root, s);
    s->annotations = oci_pairs(r, root, "", "annotations", &s->annotation_count);
    if (r->rc == 0 && r->a->failed)
        r->rc = err_set(r->err, E_NOMEM, "out of memory");
}

int oci_spec_decode(struct arena *a, struct str json, struct container_spec *ret_spec,
                    struct err *err)
{
    struct oci_reader r = {.a = a, .err = err};
    struct container_spec s = {0};
    oci_read_spec(&r, oci_read_document(&r, json), &s);
    if (r.rc == 0)
        *ret_spec = s;
    return r.rc;
}

int oci_resources_decode(struct arena *a, struct str json,
                         struct container_resources *ret_resources, struct err *err)
{
    struct oci_reader r = {.a = a, .err = err};
    struct container_resources out = {0};
    read_resources(&r, oci_read_document(&r, json), &out);
    if (r.rc == 0)
        *ret_resources = out;
    return r.rc;
}
