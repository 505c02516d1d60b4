/* See spec.h. */
#include "node/kubelet/containers/spec.h"

#include <signal.h>
#include <stdio.h>

#include "lib/base/limits.h"
#include "lib/codec/utf8.h"
#include "node/kubelet/containers/container.h"
#include "node/kubelet/containers/env.h"
#include "node/kubelet/context.h"
#include "node/kubelet/plugins/plugins.h"
#include "node/kubelet/pod.h"
#include "node/kubelet/qos.h"
#include "node/kubelet/resources/limits.h"
#include "node/kubelet/sandbox.h"
#include "node/kubelet/status/events.h"

static const char default_path[] = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/* ---- process ---- */

static void append_expanded(struct arena *a, struct json *to, const struct json *from, const struct env *env)
{
    size_t bytes = 0;
    for (struct json *j = json_first(from); j && !a->failed; j = j->next) {
        const struct str word = env ? env_expand(a, env, json_str(j)) : json_str(j);
        json_append(a, to, json_new_str(a, word));
        a->failed |= (bytes += word.n) > LIMIT_OBJECT_BYTES;
    }
}

/* command replaces ENTRYPOINT and with it CMD; args replaces CMD. */
static int put_args(struct arena *a, const struct json *container, const struct json *image,
                    const struct env *env, struct json *process, struct err *err)
{
    const struct json *command = json_get(container, "command"), *args = json_get(container, "args");
    const struct json *entry = json_path(image, "config.Entrypoint"), *cmd = json_path(image, "config.Cmd");
    struct json *out = json_array_at(a, process, "args");
    if (json_count(command))
        append_expanded(a, out, command, env);
    else if (json_count(entry) != 1 || json_str(json_first(entry)).n) /* [""] resets it */
        append_expanded(a, out, entry, NULL);
    if (json_count(args))
        append_expanded(a, out, args, env);
    else if (!json_count(command))
        append_expanded(a, out, cmd, NULL);
    if (a->failed)
        return env_too_large(err);
    return json_count(out) ? 0 : err_set(err, E_INVALID, "no command specified: neither the container nor its image has one");
}

/* The defaults, then the image's, then the container's: the last value of a name wins. */
static void put_env(struct arena *a, const struct json *image, const struct env *own,
                    const char *hostname, bool tty, struct json *process)
{
    struct json *out = json_array_at(a, process, "env");
    struct env all = {0};
    struct buf text CLEANUP_BUF = {.max_bytes = LIMIT_OBJECT_BYTES};
    env_set(a, &all, STR("PATH"), str_of(default_path));
    if (tty)
        env_set(a, &all, STR("TERM"), STR("xterm"));
    env_set(a, &all, STR("HOSTNAME"), str_of(hostname));
    for (struct json *j = json_first(json_path(image, "config.Env")); j; j = j->next) {
        struct str value = json_str(j), name;
        if (str_split(&value, '=', &name) && name.n && value.p)
            env_set(a, &all, name, value);
    }
    for (size_t i = 0; i < own->count; i++)
        env_set(a, &all, own->pairs[i].name, own->pairs[i].value);
    for (size_t i = 0; i < all.count; i++) {
        const struct env_pair *p = &all.pairs[i];
        if (!p->value.n && str_is(p->name, "HOME")) /* the runtime sets the user's */
            continue;
        buf_clear(&text);
        buf_append_str(&text, p->name);
        buf_putc(&text, '=');
        buf_append_str(&text, p->value);
        a->failed |= text.failed;
        json_append(a, out, json_new_str(a, buf_str(&text)));
    }
}

/* What upstream's runtimes find only at the start, so that it is a failed run. */
static void put_start_error(struct arena *a, struct json *root, const char *message)
{
    json_set_cstr(a, json_object_at(a, root, "annotations"), "dev.keelson.start-error", message ? message : "");
}

/* For the strings of process.args or process.env that are not text. No message has a value, which may be secret. */
static void put_exact_bytes(struct arena *a, struct json *root, const char *list)
{
    unsigned index = 0;
    for (struct json *j = json_first(json_get(json_get(root, "process"), list)); j; j = j->next, index++) {
        const struct str bytes = json_str(j);
        if (str_find_byte(bytes, 0) >= 0) {
            const char *what = cstr_eq(list, "env") ? arena_printf(a, "variable %.*s", (int)strcspn(bytes.p, "="), bytes.p)
                                                    : arena_printf(a, "argument %u of the command", index);
            put_start_error(a, root, arena_printf(a, "%s contains a NUL byte; mount the value as a file", what ? what : ""));
            j->string = str_of(bytes.p);
        } else if (!utf8_valid(bytes)) {
            const char *name = arena_printf(a, "dev.keelson.bytes.%s.%u", list, index);
            char *coded = arena_alloc(a, base64_encoded_size(bytes.n));
            if (!name || !coded)
                return;
            base64_encode(coded, bytes.p, bytes.n);
            json_set_cstr(a, json_object_at(a, root, "annotations"), name, coded);
        }
    }
}

/* As containerd runs them: open files up to the kernel's own bound, and no bound on the processes of a
 * user id, which all pods of a node would share. The pod's cgroup bounds them. */
static void put_rlimits(struct arena *a, struct json *process)
{
    static const struct {
        const char *type;
        int64_t most;
    } limits[] = {{"RLIMIT_NOFILE", 1048576}, {"RLIMIT_NPROC", -1}};
    struct json *list = json_array_at(a, process, "rlimits");
    for (size_t i = 0; i < sizeof limits / sizeof limits[0]; i++) {
        struct json *one = json_new(a, JSON_OBJECT);
        json_set_cstr(a, one, "type", limits[i].type);
        json_set_i64(a, one, "soft", limits[i].most);
        json_set_i64(a, one, "hard", limits[i].most);
        json_append(a, list, one);
    }
}

static int put_process(struct step *s, const struct json *container, const struct json *image,
                       const struct env *env, struct json *root, struct err *err)
{
    struct arena *a = s->a;
    struct json *process = json_object_at(a, root, "process");
    struct str cwd = json_path_str(container, "workingDir");
    bool tty = json_path_bool(container, "tty", false);
    int rc = put_args(a, container, image, env, process, err);
    if (rc == 0)
        rc = security_user(s, container, image, process, err);
    if (rc < 0)
        return rc;
    if (!cwd.n)
        cwd = json_path_str(image, "config.WorkingDir");
    if (cwd.n && (cwd.p[0] != '/' || str_find_byte(cwd, 0) >= 0)) {
        put_start_error(a, root, arena_printf(a, "the working directory %.200s must be an absolute path without NUL", cwd.p));
        cwd.n = 0;
    }
    json_set_bool(a, process, "terminal", tty);
    json_set_cstr(a, process, "cwd", cwd.n ? cwd.p : "/");
    put_env(a, image, env, sandbox_hostname(s), tty, process);
    security_capabilities(a, container, process);
    put_rlimits(a, process);
    json_set_bool(a, process, "noNewPrivileges",
                  !security_privileged(container) &&
                      !json_path_bool(container, "securityContext.allowPrivilegeEscalation", true));
    json_set_i64(a, process, "oomScoreAdj",
                 qos_oom_score_adj(s->spec, container, s->pod->node->o.memory_bytes));
    return security_apparmor(s, container, process, err);
}

/* ---- linux ---- */

/* An ephemeral container may look at the processes of another one. */
static int find_target(struct step *s, const struct json *container, const char **ret_id, struct err *err)
{
    const char *name = json_path_cstr(container, "targetContainerName");
    *ret_id = NULL;
    if (!name[0])
        return 0;
    const struct container *target = pod_container(s->pod, name);
    if (!target || !container_alive(target) || !target->now.id[0])
        return err_set(err, E_NOT_FOUND, "unable to find target container %s: it is not running", name);
    *ret_id = target->now.id;
    return 0;
}

static int put_linux(struct step *s, const struct json *container, struct json *root, struct err *err)
{
    struct arena *a = s->a;
    struct json *section = json_object_at(a, root, "linux");
    struct json *namespaces = json_array_at(a, section, "namespaces");
    static const char *const own[] = {"mount", "cgroup", "pid"};
    bool host_pid = json_path_bool(s->spec, "hostPID", false);
    bool shared = json_path_bool(s->spec, "shareProcessNamespace", false);
    const char *target;
    int rc = find_target(s, container, &target, err);
    if (rc < 0)
        return rc;
    for (int i = 0; i < (host_pid || shared || target ? 2 : 3); i++) {
        struct json *one = json_new(a, JSON_OBJECT);
        json_set_cstr(a, one, "type", own[i]);
        json_append(a, namespaces, one);
    }
    json_set(a, section, "resources",
             limits_of_container(a, pod_container(s->pod, json_path_cstr(container, "name")), s->spec));
    security_paths(a, container, section);
    struct json *notes = json_object_at(a, root, "annotations");
    json_set_cstr(a, notes, "dev.keelson.seccomp", security_seccomp(a, s->spec, container));
    if (shared && !host_pid)
        json_set_cstr(a, notes, "dev.keelson.share-pid", "true");
    if (security_privileged(container))
        json_set_cstr(a, notes, "dev.keelson.privileged", "true");
    if (cstr_eq(json_path_cstr(s->spec, "securityContext.supplementalGroupsPolicy"), "Strict"))
        json_set_cstr(a, notes, "dev.keelson.groups", "Strict");
    if (target && !host_pid && !shared)
        json_set_cstr(a, notes, "dev.keelson.target", target);
    return 0;
}

/* ---- all ---- */

/* Without SELinux a label means nothing, here as upstream, and the container runs. */
static int check_selinux(struct step *s, const struct container *c, const struct json *container, struct err *err)
{
    if (!json_count(json_path(container, "securityContext.seLinuxOptions")) &&
        !json_count(json_path(s->spec, "securityContext.seLinuxOptions")))
        return 0;
    if (s->pod->node->o.selinux)
        return err_set(err, E_UNSUPPORTED, "seLinuxOptions is not supported by this node: remove it from the pod");
    events_pod(s->pod, c, "Warning", "SELinuxDisabled", "seLinuxOptions has no effect: this node runs without SELinux");
    return 0;
}

int spec_build(struct step *s, struct container *c, const struct json *image, struct str *ret_text,
               struct err *err)
{
    struct arena *a = s->a;
    const struct json *container = step_container(s, c);
    struct buf text CLEANUP_BUF = {0};
    struct env env;
    int rc = check_selinux(s, c, container, err);
    if (rc < 0 || (rc = env_build(s, container, &env, err)) < 0)
        return rc;
    security_report_unknown_capabilities(s, c, container);
    struct json *root = json_new(a, JSON_OBJECT);
    json_set_cstr(a, root, "ociVersion", "1.2.0");
    rc = put_process(s, container, image, &env, root, err);
    if (rc == 0)
        rc = mounts_build(s, c, container, image, &env, json_array_at(a, root, "mounts"), err);
    if (rc == 0)
        rc = put_linux(s, container, root, err);
    if (rc == 0)
        rc = mounts_add_devices(s, container, root, err);
    if (rc == 0)
        rc = plugins_edit(s, c, root, err);
    if (rc < 0)
        return rc;
    put_exact_bytes(a, root, "args");
    put_exact_bytes(a, root, "env");
    buf_init(&text, LIMIT_OBJECT_BYTES);
    json_write(&text, root);
    *ret_text = arena_str(a, buf_str(&text));
    return text.failed || a->failed ? env_too_large(err) : 0;
}

int spec_signal_number(struct str name)
{
    int number = container_signal(name);
    return number > 0 ? number : SIGTERM;
}

int spec_stop_signal(const struct json *image, const struct json *container)
{
    struct str own = json_path_str(container, "lifecycle.stopSignal");
    return spec_signal_number(own.n ? own : json_path_str(image, "config.StopSignal"));
}
