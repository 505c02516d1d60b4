/* See external.h. */
#include "drivers/runtime/external.h"

#include <fcntl.h>
#include <limits.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "drivers/shim/bundle.h"
#include "kernel-glue/abi/path.h"
#include "kernel-glue/abi/process.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/json.h"
#include "lib/port/container_names.h"
#include "lib/port/file.h"

#define KEY "pods.external_runtimes"
/* In the pod's directory of specifications: the runtime's state repeats them. */
#define STATE_DIR  "runtime-state"
#define BUNDLE_DIR "bundle"

enum { FD_PLAN, FD_DIR, FD_LOG_DIR, FD_ROOT, FD_CGROUP, FDS }; /* as SHIM_START takes them */

struct starting {
    struct engine *e;
    char uid[ENGINE_UID_BYTES];
    const struct json *runtime; /* in the engine's settings */
    char *summary;              /* of the network: the message of a success */
    runtime_done_fn *done;
    void *ctx;
};

static const struct json *find(const struct engine *e, const char *name)
{
    return json_get(json_path(e->o.settings, KEY), name);
}

/* ---- checks ---- */

/* It runs as root, so nobody else may be able to replace it. */
static int resolve_program(const struct json *runtime, char ret_path[PATH_MAX], struct err *err)
{
    const char *given = json_path_cstr(runtime, "path");
    char path[PATH_MAX];
    struct stat st;
    if (!realpath(given, ret_path) || stat(ret_path, &st) < 0)
        return err_set_errno(err, "install it, or correct " KEY ": %s", given);
    if (!S_ISREG(st.st_mode) || !(st.st_mode & S_IXUSR))
        return err_set(err, E_INVALID, "%s is not an executable file", given);
    STR_MUST_COPY(path, sizeof path, str_of(ret_path));
    for (char *slash; (slash = strrchr(path, '/')); *slash = 0) {
        if (stat(path, &st) < 0)
            return err_set_errno(err, "%s", path);
        const bool sticky = S_ISDIR(st.st_mode) && st.st_mode & S_ISVTX;
        if (st.st_uid != 0 || (st.st_mode & (S_IWGRP | S_IWOTH) && !sticky))
            return err_set(err, E_PERM, "%s must belong to root and be writable only by root",
                           path);
    }
    return 0;
}

static int refuse(const char *feature, struct err *err)
{
    return err_set(err, E_UNSUPPORTED,
                   "%s cannot be used with an external runtime: remove that, or runtimeClassName",
                   feature);
}

int external_check_pod(const struct engine *e, const struct runtime_pod *pod, struct err *err)
{
    const char *name = pod->external_runtime;
    char path[PATH_MAX];
    if (!name || !name[0])
        return 0;
    if (!find(e, name))
        return err_set(err, E_NOT_FOUND, "runtime \"%s\" is not in " KEY, name);
    const int rc = resolve_program(find(e, name), path, err);
    if (rc < 0)
        return err_wrap(err, rc, "runtime \"%s\" cannot be run", name);
    const char *feature = pod->host_network                 ? "hostNetwork"
                          : pod->host_pid                   ? "hostPID"
                          : pod->host_ipc                   ? "hostIPC"
                          : pod->own_users                  ? "hostUsers: false"
                          : pod->sysctls && pod->sysctls[0] ? "sysctls"
                                                            : NULL;
    return feature ? refuse(feature, err) : 0;
}

int external_check_container(const struct container_spec *s, struct err *err)
{
    if (container_annotation(s, "dev.keelson.privileged")[0])
        return refuse("privileged", err);
    if (container_annotation(s, "dev.keelson.target")[0])
        return refuse("targetContainerName", err);
    if (str_starts(str_of(container_annotation(s, "dev.keelson.seccomp")), STR("Localhost:")))
        return refuse("a Localhost seccompProfile", err);
    if (s->apparmor_profile[0] && !cstr_eq(s->apparmor_profile, APPARMOR_DEFAULT))
        return refuse("a Localhost appArmorProfile", err);
    for (size_t i = 0; i < s->annotation_count; i++)
        if (str_starts(str_of(s->annotations[i].name), STR("dev.keelson.bytes.")))
            return refuse("a variable or argument that is not UTF-8", err);
    if (s->device_count || s->hook_count)
        return refuse("a device of a plugin or DRA driver", err);
    for (const struct container_mount *m = s->mounts; m < s->mounts + s->mount_count; m++) {
        if (str_starts(str_of(m->source), STR("device:")))
            return refuse("volumeDevices", err);
        if (prepare_has_option(m, "rshared"))
            return refuse("Bidirectional mountPropagation", err);
    }
    return 0;
}

/* ---- the sandbox ---- */

static void put_config(struct buf *plan, const struct sandbox *p)
{
    CLEANUP_BUF struct buf text;
    buf_init(&text, ENGINE_RECORD_BYTES);
    buf_puts(&text,
             "{\"process\":{\"args\":[\"" BUNDLE_PAUSE_PROGRAM "\"],\"cwd\":\"/\","
             "\"user\":{\"uid\":65535,\"gid\":65535},\"capabilities\":{},\"noNewPrivileges\":true},"
             "\"mounts\":[{\"destination\":\"/proc\",\"type\":\"proc\",\"source\":\"proc\"},"
             "{\"destination\":\"/dev\",\"type\":\"tmpfs\",\"source\":\"tmpfs\"}],"
             "\"linux\":{\"namespaces\":[{\"type\":\"mount\"},{\"type\":\"pid\"}]},"
             "\"hostname\":");
    json_write_string(&text, str_of(p->hostname));
    buf_putc(&text, '}');
    field_put(plan, PLAN_CONFIG, buf_str(&text));
    plan->failed |= text.failed;
}

static int seal_plan(const struct sandbox *p, const struct json *runtime, int dir, int *ret_fd,
                     struct err *err)
{
    CLEANUP_BUF struct buf plan;
    char path[PATH_MAX], below[PATH_MAX + 32];
    buf_init(&plan, PREPARE_PLAN_BYTES);
    const int rc = resolve_program(runtime, path, err);
    if (rc < 0)
        return rc;
    field_put_cstr(&plan, PLAN_ARG, path);
    for (const struct json *j = json_first(json_get(runtime, "args")); j; j = j->next)
        field_put(&plan, PLAN_ARG, json_str(j));
    if (!file_real_path(dir, path, sizeof path))
        return err_set(err, E_LIMIT, "the path of the pod's directory is too long");
    STR_MUST_FORMAT(below, sizeof below, "--root=%s/" STATE_DIR, path);
    field_put_cstr(&plan, PLAN_ARG, below);
    STR_MUST_FORMAT(below, sizeof below, "%s/" BUNDLE_DIR, path);
    field_put_cstr(&plan, PLAN_ROOT_PATH, below);
    field_put_u64(&plan, PLAN_FLAGS, PLAN_SANDBOX | PLAN_ROOT_READ_ONLY);
    put_config(&plan, p);
    if (plan.failed)
        return err_set(err, E_NOMEM, "out of memory");
    return process_sealed_memory("plan", plan.data, buf_len(&plan), false, ret_fd) < 0
               ? err_set_errno(err, "launch plan")
               : 0;
}

static int open_fds(struct sandbox *p, const struct json *runtime, int fds[FDS], struct err *err)
{
    CLEANUP_FD int bundle = -1;
    int rc = specs_open_pod(p, &fds[FD_DIR], err);
    if (rc == 0 && (rc = path_remove_tree(fds[FD_DIR], STATE_DIR)) < 0)
        return err_set_errno(err, "remove the state of the previous sandbox");
    if (rc == 0)
        rc = record_dir(fds[FD_DIR], STATE_DIR, 0700, &fds[FD_LOG_DIR], err);
    if (rc == 0)
        rc = record_dir(fds[FD_DIR], BUNDLE_DIR, 0700, &bundle, err);
    if (rc == 0)
        rc = mount_new("tmpfs", "sandbox", (const char *[]){"mode=0755", NULL},
                       MOUNT_NO_SUID | MOUNT_NO_DEV, &fds[FD_ROOT], err);
    if (rc == 0)
        rc = pod_make_leaf(p, "sandbox", &fds[FD_CGROUP], err);
    return rc == 0 ? seal_plan(p, runtime, fds[FD_DIR], &fds[FD_PLAN], err) : rc;
}

static void finish(struct starting *s, int rc, const char *message)
{
    struct sandbox *p = engine_pod(s->e, s->uid);
    if (p && rc < 0)
        pod_give_up(p);
    s->done(s->ctx, &(struct runtime_result){rc, message});
    mem_free(s->summary);
    mem_free(s);
}

static void started(void *ctx, struct shim_msg *m)
{
    struct starting *s = ctx;
    struct sandbox *p = engine_pod(s->e, s->uid);
    struct err err = {0};
    struct str text = STR("the shim died");
    int rc = m && p ? -(int)field_get_u64(m->fields, SHIM_F_RC, E_INTERNAL) : -E_UNAVAILABLE;
    if (m && rc < 0)
        field_get(m->fields, SHIM_F_TEXT, &text);
    if (rc < 0)
        err_set(&err, -rc, STR_FMT, STR_ARG(text));
    if (p) {
        p->adding = false;
        p->awaits_sandbox = rc < 0;
    }
    if (rc == 0)
        rc = record_pod_write(p, &err);
    finish(s, rc, rc < 0 ? err.text : s->summary);
}

static int request_start(struct starting *s, struct sandbox *p, struct err *err)
{
    int fds[FDS] = {-1, -1, -1, -1, -1};
    struct buf *m = &s->e->message;
    int rc = open_fds(p, s->runtime, fds, err);
    if (rc == 0) {
        shim_link_begin(p->link, m, SHIM_START);
        field_put_cstr(m, SHIM_F_ID, p->uid);
        field_put_cstr(m, SHIM_F_LOG_NAME, "sandbox.log");
        field_put_u64(m, SHIM_F_HAS_CGROUP, true);
        if ((rc = shim_link_send(p->link, m, fds, FDS, started, NULL, s)) < 0)
            err_set(err, -rc, "request to the shim: %s", err_text(rc));
    }
    for (int i = 0; i < FDS; i++)
        path_close(&fds[i]);
    p->adding = rc == 0;
    return rc;
}

static void network_ready(void *ctx, const struct runtime_result *r)
{
    struct starting *s = ctx;
    struct sandbox *p = engine_pod(s->e, s->uid);
    struct err err = {0};
    int rc;
    if (r->rc < 0)
        finish(s, r->rc, r->message);
    else if (!p || !p->link)
        finish(s, -E_UNAVAILABLE, "the shim died");
    else if (!(s->summary = mem_strdup(r->message)))
        finish(s, -E_NOMEM, "out of memory");
    else if ((rc = request_start(s, p, &err)) < 0)
        finish(s, rc, err.text);
}

int external_begin(struct sandbox *p, const char *name, runtime_done_fn **done, void **ctx)
{
    struct starting *s = mem_alloc(sizeof *s);
    if (!s)
        return -E_NOMEM;
    *s = (struct starting){.e = p->e, .runtime = find(p->e, name), .done = *done, .ctx = *ctx};
    memcpy(s->uid, p->uid, sizeof s->uid);
    *done = network_ready;
    *ctx = s;
    return 0;
}
