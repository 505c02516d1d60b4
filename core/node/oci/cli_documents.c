/* The commands `spec`, which writes a default config.json, and `features` (features.md of the
 * runtime specification). */
#include <unistd.h>

#include "lib/base/version.h"
#include "lib/port/container_names.h"
#include "lib/port/file.h"
#include "node/oci/cli_int.h"

static void put_text(struct arena *a, struct json *root, const char *path, const char *text)
{
    json_set_path(a, root, path, json_new_cstr(a, text));
}

static void put_bool(struct arena *a, struct json *root, const char *path, bool value)
{
    json_set_path(a, root, path, json_new_bool(a, value));
}

static struct json *put_list(struct arena *a, struct json *root, const char *path)
{
    return json_set_path(a, root, path, json_new(a, JSON_ARRAY));
}

static struct json *add_object(struct arena *a, struct json *list)
{
    return json_append(a, list, json_new(a, JSON_OBJECT));
}

static void put_words(struct arena *a, struct json *root, const char *path, const char *words)
{
    struct json *list = put_list(a, root, path);
    struct str rest = str_of(words), word;
    while (str_split(&rest, ' ', &word))
        json_append(a, list, json_new_str(a, word));
}

static void put_names(struct arena *a, struct json *root, const char *path,
                      const char *const *names)
{
    for (struct json *list = put_list(a, root, path); *names; names++)
        json_append(a, list, json_new_cstr(a, *names));
}

/* ---- spec ---- */

static void put_process(struct arena *a, struct json *process)
{
    static const char capabilities[] = "CAP_AUDIT_WRITE CAP_KILL CAP_NET_BIND_SERVICE";
    put_bool(a, process, "terminal", true);
    json_set_path(a, process, "user.uid", json_new_i64(a, 0));
    json_set_path(a, process, "user.gid", json_new_i64(a, 0));
    put_words(a, process, "args", "sh");
    put_words(a, process, "env",
              "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin TERM=xterm");
    put_text(a, process, "cwd", "/");
    put_words(a, process, "capabilities.bounding", capabilities);
    put_words(a, process, "capabilities.effective", capabilities);
    put_words(a, process, "capabilities.permitted", capabilities);
    struct json *limit = add_object(a, put_list(a, process, "rlimits"));
    put_text(a, limit, "type", "RLIMIT_NOFILE");
    json_set_i64(a, limit, "hard", 1024);
    json_set_i64(a, limit, "soft", 1024);
    put_bool(a, process, "noNewPrivileges", true);
}

static void put_mounts(struct arena *a, struct json *list, bool rootless)
{
    static const struct {
        enum { BOTH, ROOT, ROOTLESS } who;
        const char *destination, *type, *source, *options;
    } rows[] = {
        {BOTH, "/proc", "proc", "proc", "nosuid noexec nodev"},
        {BOTH, "/dev", "tmpfs", "tmpfs", "nosuid strictatime mode=755 size=65536k"},
        {ROOT, "/dev/pts", "devpts", "devpts",
         "nosuid noexec newinstance ptmxmode=0666 mode=0620 gid=5"},
        {ROOTLESS, "/dev/pts", "devpts", "devpts",
         "nosuid noexec newinstance ptmxmode=0666 mode=0620"},
        {BOTH, "/dev/shm", "tmpfs", "shm", "nosuid noexec nodev mode=1777 size=65536k"},
        {BOTH, "/dev/mqueue", "mqueue", "mqueue", "nosuid noexec nodev"},
        {ROOT, "/sys", "sysfs", "sysfs", "nosuid noexec nodev ro"},
        {ROOTLESS, "/sys", "none", "/sys", "rbind nosuid noexec nodev ro"},
        {ROOT, "/sys/fs/cgroup", "cgroup", "cgroup", "nosuid noexec nodev relatime ro"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        if (rows[i].who == (rootless ? ROOT : ROOTLESS))
            continue;
        struct json *m = add_object(a, list);
        put_text(a, m, "destination", rows[i].destination);
        put_text(a, m, "type", rows[i].type);
        put_text(a, m, "source", rows[i].source);
        put_words(a, m, "options", rows[i].options);
    }
}

static void put_map(struct arena *a, struct json *section, const char *name, uint32_t own)
{
    struct json *map = add_object(a, put_list(a, section, name));
    json_set_i64(a, map, "containerID", 0);
    json_set_i64(a, map, "hostID", own);
    json_set_i64(a, map, "size", 1);
}

static void put_linux(struct arena *a, struct json *section, bool rootless)
{
    const char *const types[] = {"pid",   rootless ? "user" : "network", "ipc", "uts", "mount",
                                 "cgroup"};
    if (rootless) {
        put_map(a, section, "uidMappings", geteuid());
        put_map(a, section, "gidMappings", getegid());
    } else {
        struct json *rule = add_object(a, put_list(a, section, "resources.devices"));
        put_bool(a, rule, "allow", false);
        put_text(a, rule, "access", "rwm");
    }
    struct json *namespaces = put_list(a, section, "namespaces");
    for (size_t i = 0; i < sizeof types / sizeof types[0]; i++)
        put_text(a, add_object(a, namespaces), "type", types[i]);
    put_names(a, section, "maskedPaths", container_masked_paths);
    put_names(a, section, "readonlyPaths", container_read_only_paths);
}

int oci_spec(struct oci_call *call, struct err *err)
{
    struct arena *a = call->a;
    const char *bundle = oci_option(call, "bundle");
    const char *path = arena_printf(a, "%s/config.json", bundle && bundle[0] ? bundle : ".");
    struct json *root = json_new(a, JSON_OBJECT);
    put_text(a, root, "ociVersion", CONTAINER_OCI_VERSION);
    put_process(a, json_object_at(a, root, "process"));
    put_text(a, root, "root.path", "rootfs");
    put_bool(a, root, "root.readonly", true);
    put_text(a, root, "hostname", "keelson");
    put_mounts(a, put_list(a, root, "mounts"), oci_switch(call, "rootless"));
    put_linux(a, json_object_at(a, root, "linux"), oci_switch(call, "rootless"));
    oci_print(call, root);
    if (a->failed || call->out.failed)
        return err_set(err, E_NOMEM, "out of memory");
    if (file_exists(FILE_HERE, path))
        return err_set(err, E_EXISTS, "%s exists: remove it first", path);
    int rc = file_write_atomic(FILE_HERE, path, buf_str(&call->out), 0644, err);
    buf_clear(&call->out);
    return rc;
}

/* ---- features ---- */

int oci_features(struct oci_call *call, struct err *err)
{
    static const struct {
        const char *path;
        bool on;
    } switches[] = {
        {"cgroup.v1", false},        {"cgroup.v2", true},
        {"cgroup.systemd", true},    {"cgroup.systemdUser", true},
        {"cgroup.rdma", true},       {"seccomp.enabled", true},
        {"apparmor.enabled", true},  {"selinux.enabled", false},
        {"intelRdt.enabled", false}, {"mountExtensions.idmap.enabled", true},
    };
    struct buf options CLEANUP_BUF, capabilities CLEANUP_BUF;
    struct arena *a = call->a;
    struct json *root = json_new(a, JSON_OBJECT);
    buf_init(&options, OCI_OUTPUT_BYTES);
    buf_init(&capabilities, OCI_OUTPUT_BYTES);
    standalone_vocabulary(&options, &capabilities);
    put_text(a, root, "ociVersionMin", "1.0.0");
    put_text(a, root, "ociVersionMax", CONTAINER_OCI_VERSION);
    put_names(a, root, "hooks", oci_hook_stages);
    put_words(a, root, "mountOptions", buf_cstr(&options));
    struct json *section = json_object_at(a, root, "linux");
    put_names(a, section, "namespaces", oci_namespaces);
    put_words(a, section, "capabilities", buf_cstr(&capabilities));
    for (size_t i = 0; i < sizeof switches / sizeof switches[0]; i++)
        put_bool(a, section, switches[i].path, switches[i].on);
    put_names(a, section, "seccomp.actions", oci_seccomp_actions);
    put_names(a, section, "seccomp.operators", oci_seccomp_operators);
    put_names(a, section, "seccomp.archs", oci_seccomp_architectures);
    put_names(a, section, "seccomp.knownFlags", oci_seccomp_flags);
    put_names(a, section, "seccomp.supportedFlags", oci_seccomp_flags);
    struct json *notes = json_object_at(a, root, "annotations");
    json_set_cstr(a, notes, "dev.keelson.version", keelson_version);
    json_set_cstr(a, notes, "org.opencontainers.runc.checkpoint.enabled", "false");
    oci_print(call, root);
    return options.failed || capabilities.failed ? err_set(err, E_NOMEM, "out of memory") : 0;
}
