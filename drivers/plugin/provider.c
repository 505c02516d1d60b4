/*
 * Runs an image credential provider once: as its configured user, without capabilities, and as PID
 * 1 of a new PID namespace so that no child outlives the call. Its standard streams are in-memory
 * files.
 */
#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <unistd.h>

#include "drivers/plugin/plugin_host.h"
#include "kernel-glue/abi/caps.h"
#include "kernel-glue/abi/process.h"
#include "kernel-glue/abi/subprocess.h"

enum {
    DEADLINE_S = 60,
    NOBODY = 65534,
    WORDS = 64,
    FILE_BYTES = 16 * 1024 * 1024,
    CANNOT_RUN = 127
};

struct provider {
    struct loop *loop;
    struct loop_fd exit;
    struct loop_timer deadline;
    int pidfd, files[3];
    bool late;
    long long timeout_s;
    runtime_streams_fn *done;
    void *ctx;
};

static void provider_free(struct provider *p)
{
    loop_fd_remove(p->loop, &p->exit);
    loop_timer_cancel(p->loop, &p->deadline);
    for (int i = 0; i < 3; i++)
        if (p->files[i] >= 0)
            close(p->files[i]);
    if (p->pidfd >= 0)
        close(p->pidfd);
    mem_free(p);
}

static bool drop_rights(const void *ctx)
{
    const uint32_t *user = ctx;
    if (setrlimit(RLIMIT_FSIZE, &(struct rlimit){FILE_BYTES, FILE_BYTES}) < 0 || chdir("/") < 0 ||
        process_close_from(3, false) < 0 || caps_bound(0) < 0 ||
        caps_user(*user, *user, NULL, 0) < 0 || caps_set(0, 0, 0) < 0 || process_no_new_privs() < 0)
        return false;
    process_die_with_parent();
    return true;
}

static _Noreturn void exec_child(const struct json *config, const int files[3])
{
    const char *argv[WORDS + 2] = {json_path_cstr(config, "path")};
    const uint32_t user = (uint32_t)json_path_i64(config, "user", NOBODY);
    size_t count = 1;
    for (const struct json *j = json_first(json_get(config, "args")); j && count <= WORDS;
         j = j->next)
        argv[count++] = json_cstr(j);
    clearenv();
    setenv("PATH", "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", 1);
    for (const struct json *j = json_first(json_get(config, "env")); j; j = j->next)
        setenv(j->key.p, json_cstr(j), 1);
    subprocess_exec(&(struct subprocess){.path = argv[0],
                                         .argv = argv,
                                         .streams = {files[0], files[1], files[2]},
                                         .prepare = drop_rights,
                                         .ctx = &user});
    dprintf(2, "cannot run %s as user %u: %s", argv[0], user, strerror(errno));
    _exit(CANNOT_RUN);
}

static void ended(void *ctx, unsigned events)
{
    struct provider *p = ctx;
    struct runtime_streams s = {0, -1, -1, -1};
    struct err err = {0};
    char said[300] = "";
    int code = -1, by_signal;
    (void)events;
    if (process_reap(p->pidfd, &code, &by_signal) == PROCESS_RUNNING)
        return;
    if (code == 0) {
        s.out = p->files[1];
        p->files[1] = -1;
    } else if (p->late) {
        err_set(&err, E_TIMEOUT, "no response within %lld s", p->timeout_s);
    } else {
        (void)!pread(p->files[2], said, sizeof said - 1, 0);
        err_set(&err, E_UNAVAILABLE, "exit status %d: " STR_FMT, code,
                STR_ARG(str_trim(str_of(said))));
    }
    p->done(p->ctx, &(struct runtime_result){-err.code, err.text}, &s);
    provider_free(p);
}

static void expire(void *ctx)
{
    struct provider *p = ctx;
    p->late = process_signal(p->pidfd, SIGKILL) == 0;
}

static int start(struct provider *p, const struct json *config, struct str input)
{
    pid_t pid;
    for (int i = 0; i < 3; i++)
        if ((p->files[i] = memfd_create("provider", MFD_CLOEXEC)) < 0)
            return -err_from_errno(errno);
    if (pwrite(p->files[0], input.p, input.n, 0) != (ssize_t)input.n)
        return -E_NOMEM;
    int rc = process_clone(PROCESS_NEW_PID, -1, &pid, &p->pidfd);
    if (rc == 0 && pid == 0)
        exec_child(config, p->files);
    if (rc == 0 && (rc = loop_fd_add(p->loop, &p->exit, p->pidfd, POLL_IN)) < 0)
        subprocess_kill(pid);
    return rc;
}

int provider_run(const struct plugin_host *h, const char *name, struct str input,
                 runtime_streams_fn *done, void *ctx, struct err *err)
{
    const struct json *config =
        json_get(json_path(h->settings, "images.credential_providers"), name);
    if (!config)
        return err_set(err, E_NOT_FOUND, "keelson.yaml has no such provider");
    struct provider *p = mem_alloc(sizeof *p);
    if (!p)
        return err_set(err, E_NOMEM, "out of memory");
    *p = (struct provider){
        .loop = h->loop, .pidfd = -1, .files = {-1, -1, -1}, .done = done, .ctx = ctx};
    loop_fd_init(&p->exit, ended, p);
    loop_timer_init(&p->deadline, expire, p);
    int rc = start(p, config, input);
    if (rc < 0) {
        provider_free(p);
        return err_set(err, -rc, "cannot start it: %s", err_text(rc));
    }
    p->timeout_s = json_path_i64(config, "timeout_seconds", DEADLINE_S);
    loop_timer_set(p->loop, &p->deadline, p->timeout_s * 1000);
    return 0;
}
