/* securityContext: users, capabilities, seccomp, masked paths. See spec.h. */
#include "node/kubelet/containers/spec.h"
#include "node/kubelet/status/events.h"

/* What containerd and Docker give a container; upstream leaves the set to the runtime. */
static const char *const default_capabilities[] = {
    "CAP_AUDIT_WRITE", "CAP_CHOWN",  "CAP_DAC_OVERRIDE", "CAP_FOWNER",  "CAP_FSETID",
    "CAP_KILL",        "CAP_MKNOD",  "CAP_NET_BIND_SERVICE", "CAP_NET_RAW", "CAP_SETFCAP",
    "CAP_SETGID",      "CAP_SETPCAP", "CAP_SETUID",      "CAP_SYS_CHROOT", NULL};

static const char *const all_capabilities[] = {
    "CAP_CHOWN", "CAP_DAC_OVERRIDE", "CAP_DAC_READ_SEARCH", "CAP_FOWNER", "CAP_FSETID", "CAP_KILL",
    "CAP_SETGID", "CAP_SETUID", "CAP_SETPCAP", "CAP_LINUX_IMMUTABLE", "CAP_NET_BIND_SERVICE",
    "CAP_NET_BROADCAST", "CAP_NET_ADMIN", "CAP_NET_RAW", "CAP_IPC_LOCK", "CAP_IPC_OWNER",
    "CAP_SYS_MODULE", "CAP_SYS_RAWIO", "CAP_SYS_CHROOT", "CAP_SYS_PTRACE", "CAP_SYS_PACCT",
    "CAP_SYS_ADMIN", "CAP_SYS_BOOT", "CAP_SYS_NICE", "CAP_SYS_RESOURCE", "CAP_SYS_TIME",
    "CAP_SYS_TTY_CONFIG", "CAP_MKNOD", "CAP_LEASE", "CAP_AUDIT_WRITE", "CAP_AUDIT_CONTROL",
    "CAP_SETFCAP", "CAP_MAC_OVERRIDE", "CAP_MAC_ADMIN", "CAP_SYSLOG", "CAP_WAKE_ALARM",
    "CAP_BLOCK_SUSPEND", "CAP_AUDIT_READ", "CAP_PERFMON", "CAP_BPF", "CAP_CHECKPOINT_RESTORE", NULL};

bool security_privileged(const struct json *container)
{
    return json_path_bool(container, "securityContext.privileged", false);
}

/* The container's own setting, else the pod's. */
static const struct json *setting(const struct json *spec, const struct json *container, const char *name)
{
    const struct json *own = json_get(json_get(container, "securityContext"), name);
    return !json_absent(own) ? own : json_get(json_get(spec, "securityContext"), name);
}

/* ---- users ---- */

static void put_groups(struct step *s, struct json *user)
{
    const struct json *context = json_get(s->spec, "securityContext");
    struct json *gids = json_array_at(s->a, user, "additionalGids");
    int64_t fs_group = json_path_i64(context, "fsGroup", -1);
    for (struct json *g = json_first(json_get(context, "supplementalGroups")); g; g = g->next)
        json_append(s->a, gids, json_new_i64(s->a, json_i64(g, 0)));
    if (fs_group >= 0)
        json_append(s->a, gids, json_new_i64(s->a, fs_group));
    if (json_count(gids) == 0)
        json_remove(user, "additionalGids");
}

static int check_non_root(const struct json *spec, const struct json *container, int64_t uid,
                          const char *name, const char *image_user, struct err *err)
{
    uint64_t number; /* with a sign it is a name, which the image can give to UID 0 */
    struct str user = str_of(image_user);
    if (!json_bool(setting(spec, container, "runAsNonRoot"), false))
        return 0;
    if (uid == 0)
        return err_set(err, E_INVALID, "container's runAsUser breaks non-root policy (container: %s)", name);
    if (uid > 0)
        return 0;
    ptrdiff_t colon = str_find_byte(user, ':');
    if (colon >= 0)
        user.n = (size_t)colon;
    if (user.n && str_to_u64(user, &number) < 0)
        return err_set(err, E_INVALID, "container has runAsNonRoot and image has non-numeric user (" STR_FMT
                       "), cannot verify user is non-root (container: %s)", STR_ARG(user), name);
    if (!user.n || number == 0)
        return err_set(err, E_INVALID, "container has runAsNonRoot and image will run as root (container: %s)",
                       name);
    return 0;
}

int security_user(struct step *s, const struct json *container, const struct json *image,
                  struct json *process, struct err *err)
{
    int64_t uid = json_i64(setting(s->spec, container, "runAsUser"), -1);
    int64_t gid = json_i64(setting(s->spec, container, "runAsGroup"), -1);
    const char *image_user = json_path_cstr(image, "config.User");
    int rc = check_non_root(s->spec, container, uid, json_path_cstr(container, "name"), image_user, err);
    if (rc < 0)
        return rc;
    struct json *user = json_object_at(s->a, process, "user");
    const char *name = uid < 0 ? image_user : arena_printf(s->a, "%lld", (long long)uid);
    if (!name || !name[0])
        name = "0";
    if (gid >= 0 && strchr(name, ':'))
        name = arena_strndup(s->a, name, (size_t)(strchr(name, ':') - name));
    json_set_cstr(s->a, user, "username", name);
    if (uid >= 0)
        json_set_i64(s->a, user, "uid", uid);
    if (gid >= 0)
        json_set_i64(s->a, user, "gid", gid);
    put_groups(s, user);
    return 0;
}

int64_t security_one_user(const struct json *spec)
{
    static const char *const lists[] = {"initContainers", "containers"};
    int64_t one = -1;
    for (int i = 0; i < 2; i++)
        for (struct json *c = json_first(json_get(spec, lists[i])); c; c = c->next) {
            int64_t uid = json_i64(setting(spec, c, "runAsUser"), -1);
            if (uid < 0 || (one >= 0 && uid != one))
                return -1;
            one = uid;
        }
    return one;
}

/* ---- capabilities ---- */

static bool named(const struct json *list, const char *capability)
{
    for (struct json *j = json_first(list); j; j = j->next) {
        struct str name = json_str(j), full = str_of(capability);
        if (str_eq_nocase(name, STR("ALL")) || str_eq_nocase(name, full) ||
            str_eq_nocase(name, str_make(full.p + 4, full.n - 4)))
            return true;
    }
    return false;
}

static bool exactly_named(const struct json *list, const char *capability)
{
    for (struct json *j = json_first(list); j; j = j->next) {
        struct str name = json_str(j), full = str_of(capability);
        if (str_eq_nocase(name, full) || str_eq_nocase(name, str_make(full.p + 4, full.n - 4)))
            return true;
    }
    return false;
}

static bool by_default(const char *capability)
{
    for (size_t i = 0; default_capabilities[i]; i++)
        if (cstr_eq(default_capabilities[i], capability))
            return true;
    return false;
}

static bool is_capability(struct str name)
{
    for (const char *const *known = all_capabilities; *known; known++)
        if (str_eq_nocase(name, str_of(*known)) || str_eq_nocase(name, str_of(*known + strlen("CAP_"))))
            return true;
    return str_eq_nocase(name, STR("ALL"));
}

void security_report_unknown_capabilities(struct step *s, const struct container *c, const struct json *container)
{
    static const char *const lists[] = {"securityContext.capabilities.add", "securityContext.capabilities.drop"};
    for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++) {
        const struct json *name = json_first(json_path(container, lists[i]));
        while (name && is_capability(json_str(name)))
            name = name->next;
        if (name)
            events_pod(s->pod, c, "Warning", "UnknownCapability",
                       "%s: ignoring unknown capability %s; use a name from capabilities(7), such as NET_ADMIN",
                       lists[i], json_cstr(name));
    }
}

void security_capabilities(struct arena *a, const struct json *container, struct json *process)
{
    static const char *const sets[] = {"bounding", "effective", "permitted"};
    const struct json *caps = json_path(container, "securityContext.capabilities");
    const struct json *add = json_get(caps, "add"), *drop = json_get(caps, "drop");
    struct json *out = json_object_at(a, process, "capabilities");
    for (size_t i = 0; all_capabilities[i]; i++) {
        const char *name = all_capabilities[i];
        bool on = security_privileged(container) || exactly_named(add, name) ||
                  ((by_default(name) || named(add, name)) && !named(drop, name));
        if (exactly_named(drop, name) && !security_privileged(container))
            on = false;
        for (int set = 0; on && set < 3; set++)
            json_append(a, json_array_at(a, out, sets[set]), json_new_cstr(a, name));
    }
}

/* ---- the rest ---- */

const char *security_seccomp(struct arena *a, const struct json *spec, const struct json *container)
{
    const struct json *profile = setting(spec, container, "seccompProfile");
    const char *type = json_path_cstr(profile, "type");
    if (security_privileged(container))
        return "Unconfined";
    if (cstr_eq(type, "Localhost"))
        return arena_printf(a, "Localhost:%s", json_path_cstr(profile, "localhostProfile"));
    return cstr_eq(type, "Unconfined") ? "Unconfined" : "RuntimeDefault";
}

/* The container's field, else the annotation that came before fields, else the pod's field. */
int security_apparmor(struct step *s, const struct json *container, struct json *process, struct err *err)
{
    const char *key = arena_printf(s->a, "container.apparmor.security.beta.kubernetes.io/%s", json_path_cstr(container, "name"));
    struct str note = json_str(json_get_str(json_path(s->tree, "metadata.annotations"), str_of(key)));
    const struct json *profile = setting(s->spec, container, "appArmorProfile");
    const char *name = json_path_cstr(profile, "localhostProfile");
    bool standard = cstr_eq(json_path_cstr(profile, "type"), "RuntimeDefault");
    bool local = cstr_eq(json_path_cstr(profile, "type"), "Localhost");
    if (note.n && !json_path(container, "securityContext.appArmorProfile")) {
        local = str_starts(note, STR("localhost/"));
        name = local ? note.p + strlen("localhost/") : "";
        standard = str_is(note, "runtime/default");
    }
    if (local && !name[0])
        return err_set(err, E_INVALID, "invalid empty AppArmor profile name: name a profile, or use RuntimeDefault");
    if (standard && !security_privileged(container))
        name = APPARMOR_DEFAULT;
    if (name[0])
        json_set_cstr(s->a, process, "apparmorProfile", name);
    return 0;
}

static void put_list(struct arena *a, struct json *object, const char *key, const char *const *paths)
{
    struct json *list = json_array_at(a, object, key);
    for (size_t i = 0; paths[i]; i++)
        json_append(a, list, json_new_cstr(a, paths[i]));
}

void security_paths(struct arena *a, const struct json *container, struct json *section)
{
    const char *proc_mount = json_path_cstr(container, "securityContext.procMount");
    if (security_privileged(container) || cstr_eq(proc_mount, "Unmasked"))
        return;
    put_list(a, section, "maskedPaths", container_masked_paths);
    put_list(a, section, "readonlyPaths", container_read_only_paths);
}
