/* Translates the CRI's PodSandboxConfig and ContainerConfig into the equivalent Pod fields. */
#include <ctype.h>

#include "lib/codec/utf8.h"
#include "node/kubelet/cri/cri_int.h"

enum { NAME_BYTES = 63, MAX_FIELDS = 1024, DEFAULT_PERIOD_US = 100000 };

enum kind {
    REFUSED,
    NUMBER,
    FLAG,
    UNLESS, /* a flag, reversed */
    CHOICE,
    TEXT, /* from here on they come as bytes */
    NAME,
    PATH,
    WORD,    /* a text in which a Pod would have $(VARIABLES) */
    ID,      /* Int64Value */
    PAIR,    /* of a map */
    MESSAGE, /* without a path its fields go where its parent's do */
};

struct field {
    uint32_t number;
    enum kind kind;
    const char *name, *path; /* path: ends in [] for one more of a list */
    const void *of;          /* MESSAGE: its fields; CHOICE: three names */
};

static const char *const modes[] = {"POD", "CONTAINER", "NODE"};
static const char *const profiles[] = {"RuntimeDefault", "Unconfined", "Localhost"};
static const char *const propagations[] = {"None", "HostToContainer", "Bidirectional"};

static const struct field namespaces[] = {
    {1, CHOICE, "network", "cri.network", modes}, {2, CHOICE, "pid", "cri.pid", modes},
    {3, CHOICE, "ipc", "cri.ipc", modes},         {4, REFUSED, "target_id", NULL, NULL},
    {5, REFUSED, "userns_options", NULL, NULL},   {0},
};

static const struct field pod_metadata[] = {
    {1, NAME, "name", "metadata.name", NULL},
    {2, TEXT, "uid", "cri.uid", NULL},
    {3, NAME, "namespace", "metadata.namespace", NULL},
    {4, NUMBER, "attempt", "cri.attempt", NULL},
    {0},
};

static const struct field dns[] = {
    {1, TEXT, "servers", "nameservers[]", NULL},
    {2, TEXT, "searches", "searches[]", NULL},
    {3, TEXT, "options", "words[]", NULL},
    {0},
};

static const struct field sysctl[] = {
    {1, TEXT, "key", "name", NULL}, {2, TEXT, "value", "value", NULL}, {0}};

/* What is refused here is about a pause container, and there is none. */
static const struct field pod_security[] = {
    {1, MESSAGE, "namespace_options", NULL, namespaces},
    {2, REFUSED, "selinux_options", NULL, NULL},
    {3, REFUSED, "run_as_user", NULL, NULL},
    {4, REFUSED, "readonly_rootfs", NULL, NULL},
    {5, REFUSED, "supplemental_groups", NULL, NULL},
    {6, FLAG, "privileged", "cri.privileged", NULL},
    {8, REFUSED, "run_as_group", NULL, NULL},
    {9, REFUSED, "seccomp", NULL, NULL},
    {10, REFUSED, "apparmor", NULL, NULL},
    {0},
};

static const struct field pod_linux[] = {
    {1, REFUSED, "cgroup_parent", NULL, NULL},
    {2, MESSAGE, "security_context", NULL, pod_security},
    {3, MESSAGE, "sysctls", "spec.securityContext.sysctls[]", sysctl},
    {4, REFUSED, "overhead", NULL, NULL},
    {5, REFUSED, "resources", NULL, NULL},
    {0},
};

static const struct field pod_config[] = {
    {1, MESSAGE, "metadata", NULL, pod_metadata},
    {2, NAME, "hostname", "spec.hostname", NULL},
    {3, TEXT, "log_directory", "cri.log", NULL},
    {4, MESSAGE, "dns_config", "spec.dnsConfig", dns},
    {5, REFUSED, "port_mappings", NULL, NULL},
    {6, PAIR, "labels", "cri.labels", NULL},
    {7, PAIR, "annotations", "cri.annotations", NULL},
    {8, MESSAGE, "linux", NULL, pod_linux},
    {0},
};

static const struct field metadata[] = {
    {1, NAME, "name", "name", NULL}, {2, NUMBER, "attempt", "cri.attempt", NULL}, {0}};
static const struct field image[] = {
    {1, TEXT, "image", "image", NULL}, {18, TEXT, "user_specified_image", "cri.image", NULL}, {0}};
static const struct field variable[] = {
    {1, TEXT, "key", "name", NULL}, {2, WORD, "value", "value", NULL}, {0}};
static const struct field profile[] = {{1, CHOICE, "profile_type", "type", profiles},
                                       {2, TEXT, "localhost_ref", "localhostProfile", NULL},
                                       {0}};

static const struct field mount[] = {
    {1, PATH, "container_path", "mountPath", NULL},
    {2, PATH, "host_path", "hostPath.path", NULL},
    {3, FLAG, "readonly", "readOnly", NULL},
    {4, REFUSED, "selinux_relabel", NULL, NULL},
    {5, CHOICE, "propagation", "mountPropagation", propagations},
    {6, REFUSED, "uidMappings", NULL, NULL},
    {8, REFUSED, "recursive_read_only", NULL, NULL},
    {9, REFUSED, "image", NULL, NULL},
    {0},
};

static const struct field resources[] = {
    {1, NUMBER, "cpu_period", "cri.period", NULL},
    {2, NUMBER, "cpu_quota", "cri.quota", NULL},
    {3, NUMBER, "cpu_shares", "cri.shares", NULL},
    {4, NUMBER, "memory_limit_in_bytes", "cri.memory", NULL},
    {5, REFUSED, "oom_score_adj", NULL, NULL},
    {6, REFUSED, "cpuset_cpus", NULL, NULL},
    {7, REFUSED, "cpuset_mems", NULL, NULL},
    {8, REFUSED, "hugepage_limits", NULL, NULL},
    {9, REFUSED, "unified", NULL, NULL},
    {10, REFUSED, "memory_swap_limit_in_bytes", NULL, NULL},
    {0},
};

static const struct field capabilities[] = {
    {1, TEXT, "add_capabilities", "add[]", NULL},
    {2, TEXT, "drop_capabilities", "drop[]", NULL},
    {3, REFUSED, "add_ambient_capabilities", NULL, NULL},
    {0},
};

static const struct field security[] = {
    {1, MESSAGE, "capabilities", "securityContext.capabilities", capabilities},
    {2, FLAG, "privileged", "securityContext.privileged", NULL},
    {3, MESSAGE, "namespace_options", NULL, namespaces},
    {4, REFUSED, "selinux_options", NULL, NULL},
    {5, ID, "run_as_user", "securityContext.runAsUser", NULL},
    {6, REFUSED, "run_as_username", NULL, NULL},
    {7, FLAG, "readonly_rootfs", "securityContext.readOnlyRootFilesystem", NULL},
    {8, REFUSED, "supplemental_groups", NULL, NULL},
    {11, UNLESS, "no_new_privs", "securityContext.allowPrivilegeEscalation", NULL},
    {12, ID, "run_as_group", "securityContext.runAsGroup", NULL},
    {13, REFUSED, "masked_paths", NULL, NULL},
    {14, REFUSED, "readonly_paths", NULL, NULL},
    {15, MESSAGE, "seccomp", "securityContext.seccompProfile", profile},
    {16, REFUSED, "apparmor", NULL, NULL},
    {0},
};

static const struct field container_linux[] = {{1, MESSAGE, "resources", NULL, resources},
                                               {2, MESSAGE, "security_context", NULL, security},
                                               {0}};

static const struct field container_config[] = {
    {1, MESSAGE, "metadata", NULL, metadata},
    {2, MESSAGE, "image", NULL, image},
    {3, WORD, "command", "command[]", NULL},
    {4, WORD, "args", "args[]", NULL},
    {5, PATH, "working_dir", "workingDir", NULL},
    {6, MESSAGE, "envs", "env[]", variable},
    {7, MESSAGE, "mounts", "volumeMounts[]", mount},
    {8, REFUSED, "devices", NULL, NULL},
    {9, PAIR, "labels", "cri.labels", NULL},
    {10, PAIR, "annotations", "cri.annotations", NULL},
    {11, TEXT, "log_path", "cri.log", NULL},
    {12, FLAG, "stdin", "stdin", NULL},
    {13, FLAG, "stdin_once", "stdinOnce", NULL},
    {14, FLAG, "tty", "tty", NULL},
    {15, MESSAGE, "linux", NULL, container_linux},
    {17, REFUSED, "CDI_devices", NULL, NULL},
    {0},
};

static bool is_text(struct str s)
{
    return utf8_valid(s) && str_find_byte(s, 0) < 0;
}

/* Names become parts of paths. */
static bool is_name(struct str s)
{
    for (size_t i = 0; i < s.n; i++)
        if (!isalnum((unsigned char)s.p[i]) && (!i || !strchr("-_.", s.p[i])))
            return false;
    return s.n <= NAME_BYTES;
}

static struct json *literal(struct arena *a, struct str s)
{
    char *text = arena_alloc(a, 2 * s.n + 1);
    size_t n = 0;
    for (size_t i = 0; text && i < s.n; i++) {
        text[n++] = s.p[i];
        if (s.p[i] == '$')
            text[n++] = '$';
    }
    return text ? json_new_str(a, str_make(text, n)) : NULL;
}

static struct json *made_at(struct arena *a, struct json *to, const char *path, enum json_type type)
{
    struct json *there = json_path(to, path);
    return there ? there : json_set_path(a, to, path, json_new(a, type));
}

static struct json *put(struct arena *a, struct json *to, const char *path, struct json *value)
{
    if (!strchr(path, '['))
        return json_set_path(a, to, path, value);
    path = arena_strndup(a, path, strcspn(path, "["));
    return path ? json_append(a, made_at(a, to, path, JSON_ARRAY), value) : NULL;
}

static int read_number(struct arena *a, const struct field *f, uint64_t value, struct json *to,
                       struct err *err)
{
    uint64_t max = f->kind == NUMBER ? 1ULL << 50
                   : f->kind == ID   ? INT32_MAX
                                     : 1 + (f->kind == CHOICE);
    if (value > max)
        return err_set(err, E_INVALID, "must be from 0 to %llu", (unsigned long long)max);
    if (f->kind == CHOICE)
        put(a, to, f->path, json_new_cstr(a, ((const char *const *)f->of)[value]));
    else if (f->kind == FLAG || f->kind == UNLESS)
        put(a, to, f->path, json_new_bool(a, value == (f->kind == FLAG)));
    else
        put(a, to, f->path, json_new_i64(a, (int64_t)value));
    return 0;
}

static int read_text(struct arena *a, const struct field *f, struct str bytes, struct json *to,
                     struct err *err)
{
    struct str key = f->kind == PAIR ? proto_bytes(bytes, 1) : STR("");
    struct str text = f->kind == PAIR ? proto_bytes(bytes, 2) : bytes;
    if (!is_text(key) || !is_text(text))
        return err_set(err, E_INVALID, "must be UTF-8 without NUL");
    if (f->kind == NAME && !is_name(text))
        return err_set(err, E_INVALID,
                       "must be up to %d letters, digits, and after the first - _ .", NAME_BYTES);
    if (f->kind == PATH && !str_starts(text, STR("/")))
        return err_set(err, E_INVALID, "must be absolute");
    if (f->kind == PAIR)
        json_set_key(a, made_at(a, to, f->path, JSON_OBJECT), key, json_new_str(a, text));
    else
        put(a, to, f->path, f->kind == WORD ? literal(a, text) : json_new_str(a, text));
    return 0;
}

static int read_message(struct arena *a, const struct field *fields, struct str rest,
                        struct json *to, struct err *err)
{
    struct protowire_field got;
    for (int count = 0, rc; rest.n; count++) {
        const struct field *f = fields;
        if (count == MAX_FIELDS || protowire_next(&rest, &got) < 0)
            return err_set(err, E_INVALID, "is malformed, or has over %d entries", MAX_FIELDS);
        while (f->name && f->number != got.number)
            f++;
        if (!f->name)
            return err_set(err, E_UNSUPPORTED, "field %u is not supported", got.number);
        if (f->kind == REFUSED)
            rc = err_set(err, E_UNSUPPORTED, "not supported here: leave it out, or use a Pod");
        else if (got.wire != (f->kind < TEXT ? PROTOWIRE_VARINT : PROTOWIRE_BYTES))
            rc = err_set(err, E_INVALID, "has the wrong type");
        else if (f->kind == MESSAGE)
            rc = read_message(a, f->of, got.bytes,
                              f->path ? put(a, to, f->path, json_new(a, JSON_OBJECT)) : to, err);
        else if (f->kind < TEXT || f->kind == ID)
            rc = read_number(a, f, f->kind == ID ? proto_u64(got.bytes, 1) : got.value, to, err);
        else
            rc = read_text(a, f, got.bytes, to, err);
        if (rc < 0)
            return err_wrap(err, rc, "%s", f->name);
    }
    return 0;
}

int cri_read_sandbox(struct arena *a, struct str config, struct json *pod, struct err *err)
{
    int rc = read_message(a, pod_config, config, pod, err);
    if (rc < 0)
        return rc;
    if (!json_path_str(pod, "metadata.name").n || !json_path_str(pod, "metadata.namespace").n)
        return err_set(err, E_INVALID, "metadata: name and namespace are required");
    struct json *spec = json_object_at(a, pod, "spec");
    struct str pid = json_path_str(pod, "cri.pid");
    json_set_bool(a, spec, "hostNetwork", str_is(json_path_str(pod, "cri.network"), "NODE"));
    json_set_bool(a, spec, "hostIPC", str_is(json_path_str(pod, "cri.ipc"), "NODE"));
    json_set_bool(a, spec, "hostPID", str_is(pid, "NODE"));
    json_set_bool(a, spec, "shareProcessNamespace", !pid.n || str_is(pid, "POD"));
    json_set_bool(a, spec, "enableServiceLinks", false);
    json_set_cstr(a, spec, "dnsPolicy", json_get(spec, "dnsConfig") ? "None" : "Default");
    for (const struct json *j = json_first(json_path(spec, "dnsConfig.words")); j; j = j->next)
        json_set_str(a, put(a, spec, "dnsConfig.options[]", json_new(a, JSON_OBJECT)), "name",
                     json_str(j));
    return 0;
}

static void put_quantity(struct arena *a, struct json *container, const char *path, int64_t value,
                         const char *unit)
{
    if (value > 0)
        put(a, container, path,
            json_new_cstr(a, arena_printf(a, "%lld%s", (long long)value, unit)));
}

int cri_read_container(struct arena *a, struct str config, struct json *container, struct err *err)
{
    int rc = read_message(a, container_config, config, container, err);
    if (rc < 0)
        return rc;
    if (!json_path_str(container, "name").n || !json_path_str(container, "image").n)
        return err_set(err, E_INVALID, "metadata.name and image are required");
    for (const struct json *m = json_first(json_get(container, "volumeMounts")); m; m = m->next)
        if (!json_get(m, "mountPath") || !json_get(m, "hostPath"))
            return err_set(err, E_INVALID, "mounts: container_path and host_path are required");
    int64_t period = json_path_i64(container, "cri.period", 0);
    int64_t quota = json_path_i64(container, "cri.quota", 0),
            shares = json_path_i64(container, "cri.shares", 0);
    if (quota > INT32_MAX || shares > INT32_MAX)
        return err_set(err, E_INVALID, "cpu_quota and cpu_shares must be below 2^31");
    put_quantity(a, container, "resources.limits.cpu",
                 quota * 1000 / (period ? period : DEFAULT_PERIOD_US), "m");
    put_quantity(a, container, "resources.requests.cpu", shares * 1000 / 1024, "m");
    put_quantity(a, container, "resources.limits.memory", json_path_i64(container, "cri.memory", 0),
                 "");
    json_set_cstr(a, container, "imagePullPolicy", "Never");
    return 0;
}
