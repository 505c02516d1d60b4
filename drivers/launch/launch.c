/*
 * From clone to exec, in this order: own session, root (or the joined namespaces), terminal, working
 * directory, limits, user, capabilities, seccomp, gate, exec. Nothing of the host is open any more when
 * the working directory is entered.
 */
#include "drivers/launch/launch.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "drivers/launch/report.h"
#include "drivers/launch/users.h"
#include "kernel-glue/abi/caps.h"
#include "kernel-glue/abi/mount.h"
#include "kernel-glue/abi/own_users.h"
#include "kernel-glue/abi/path.h"
#include "kernel-glue/abi/process.h"
#include "kernel-glue/abi/seccomp.h"

enum { CODE_NOT_FOUND = 127, CODE_NOT_EXECUTABLE = 126, CODE_SETUP = 128 };

static int set_streams(const struct launch *l, struct err *err)
{
    int null = open("/dev/null", O_RDWR | O_CLOEXEC);
    int fds[3] = {l->in, l->out, l->error};
    for (int i = 0; i < 3; i++)
        if (dup2(fds[i] >= 0 ? fds[i] : null, i) < 0)
            return err_set_errno(err, "standard streams");
    return 0;
}

/* Programs open /dev/stdout by its name, for which they must own the pipe behind it. */
static int give_streams(uint32_t uid)
{
    struct stat st;
    for (int i = 0; i < 3; i++)
        if (fstat(i, &st) == 0 && S_ISFIFO(st.st_mode) && fchown(i, uid, (gid_t)-1) < 0 && errno != EPERM &&
            errno != EINVAL && errno != EROFS)
            return -1;
    return 0;
}

/* The same for a user namespace, within which a pipe of the machine cannot be given away. */
static void open_streams(void)
{
    for (int i = 0; i < 3; i++)
        if (mount_magic(i) == MOUNT_MAGIC_PIPE)
            fchmod(i, 0666);
}

/* ---- AppArmor ---- */

/* Opened in the machine's /proc, which no image has had a hand in (CVE-2019-16884). */
static int open_apparmor(struct launch *l, struct err *err)
{
    const char *profile = l->plan->apparmor;
    char enabled = 'N';
    l->apparmor_fd = -1;
    if (!profile[0])
        return 0;
    int fd = open("/sys/module/apparmor/parameters/enabled", O_RDONLY | O_CLOEXEC);
    if (fd < 0 || read(fd, &enabled, 1) != 1 || enabled != 'Y')
        return cstr_eq(profile, "unconfined") ? 0 :
               err_set(err, E_UNSUPPORTED, "AppArmor profile %s: AppArmor is not enabled on the host", profile);
    l->apparmor_fd = open("/proc/self/attr/apparmor/exec", O_WRONLY | O_CLOEXEC);
    return l->apparmor_fd < 0 ? err_set_errno(err, "AppArmor profile %s", profile) : 0;
}

static int set_apparmor(const struct launch *l, struct err *err)
{
    const char *profile = l->plan->apparmor;
    if (l->apparmor_fd < 0)
        return 0;
    const char *request = arena_printf(l->a, "exec %s", profile);
    if (request && write(l->apparmor_fd, request, strlen(request)) > 0)
        return 0;
    if (errno == ENOENT)
        return err_set(err, E_NOT_FOUND, "apparmor profile not found %s: load it on the host with apparmor_parser", profile);
    return err_set_errno(err, "AppArmor profile %s", profile);
}

/* ---- the working directory ---- */

static int set_directory(const struct plan *p, struct err *err)
{
    char path[4096];
    int root = open("/", O_PATH | O_DIRECTORY | O_CLOEXEC), fd, rc;
    if (root < 0)
        return err_set_errno(err, "working directory %s", p->cwd);
    rc = path_open_in(root, p->cwd, O_PATH | O_DIRECTORY, 0, &fd);
    if (rc < 0)
        err_set_errno(err, "working directory %s", p->cwd);
    close(root);
    if (rc < 0)
        return rc;
    rc = fchdir(fd) < 0 ? err_set_errno(err, "working directory %s", p->cwd) : 0;
    close(fd);
    /* A directory outside of the root shows as "(unreachable)..." (CVE-2024-21626). */
    if (rc == 0 && (!getcwd(path, sizeof path) || path[0] != '/'))
        rc = err_set(err, E_PERM, "working directory %s is outside of the container", p->cwd);
    return rc;
}

/* ---- rights ---- */

static int set_filter(const struct launch *l, struct err *err)
{
    int listener = l->plan->seccomp.n ? seccomp_install(l->plan->seccomp, l->plan->seccomp_flags) : 0;
    if (listener < 0 || (listener > 0 && launch_report_send(l->report, REPORT_LISTENER, listener) < 0))
        return err_set_errno(err, "seccomp");
    return 0;
}

/* Who maps only the own ids, without being root, may not set groups. */
static int set_user(const struct users_identity *who)
{
    int rc = caps_user(who->uid, who->gid, who->groups, who->group_count);
    bool asks = who->group_count > 1 || (who->group_count && who->groups[0] != who->gid);
    return rc == -E_PERM && !asks && !process_is_real_root() ? caps_ids(who->uid, who->gid) : rc;
}

static int set_rights(const struct launch *l, const struct users_identity *who, struct err *err)
{
    const struct plan *p = l->plan;
    if (caps_bound(p->bounding) < 0 || caps_keep() < 0)
        return err_set_errno(err, "bounding capabilities");
    if (set_user(who) < 0)
        return own_users_explain(err, err_set_errno(err, "user %u:%u", who->uid, who->gid));
    if (!(p->flags & PLAN_STANDALONE))
        process_die_with_parent(); /* the change of user has cleared it */
    if (p->flags & PLAN_NO_NEW_PRIVS && process_no_new_privs() < 0)
        return err_set_errno(err, "no_new_privs");
    /* Without no_new_privs a filter needs CAP_SYS_ADMIN: it goes in while that is still there. */
    if (!(p->flags & PLAN_NO_NEW_PRIVS) && p->seccomp.n) {
        int rc = caps_set(UINT64_MAX, UINT64_MAX, 0) < 0 ? err_set_errno(err, "capabilities") : set_filter(l, err);
        if (rc < 0)
            return rc;
    }
    if (caps_set(p->effective, p->permitted, p->inheritable & p->bounding) < 0 || caps_set_ambient(p->ambient) < 0)
        return err_set_errno(err, "capabilities");
    return 0;
}

/* ---- exec ---- */

static const char *variable(char **env, const char *name)
{
    size_t n = strlen(name);
    for (; *env; env++)
        if (strncmp(*env, name, n) == 0 && (*env)[n] == '=')
            return *env + n + 1;
    return NULL;
}

static bool executable(const char *path)
{
    struct stat st;
    return stat(path, &st) == 0 && S_ISREG(st.st_mode) && st.st_mode & 0111 &&
           (faccessat(AT_FDCWD, path, X_OK, AT_EACCESS) == 0 || errno != EACCES); /* a filter may forbid asking */
}

/* Looks through PATH as execvp does, and says what was wrong as other runtimes do. */
static const char *find_program(struct arena *a, const char *name, const char *path, int *ret_code, struct err *err)
{
    struct str rest = str_of(path ? path : ""), dir;
    struct stat st;
    *ret_code = CODE_NOT_FOUND;
    if (strchr(name, '/')) {
        if (stat(name, &st) < 0) {
            err_set_errno(err, "exec: \"%s\": stat %s", name, name);
            return NULL;
        }
        if (executable(name))
            return name;
        *ret_code = CODE_NOT_EXECUTABLE;
        err_set(err, E_PERM, "exec: \"%s\": %s", name, S_ISDIR(st.st_mode) ? "is a directory: permission denied" : "permission denied");
        return NULL;
    }
    while (name[0] && str_split(&rest, ':', &dir)) {
        char *full = arena_printf(a, STR_FMT "/%s", dir.n ? (int)dir.n : 1, dir.n ? dir.p : ".", name);
        if (full && executable(full))
            return full;
    }
    err_set(err, E_NOT_FOUND, "exec: \"%s\": executable file not found in $PATH", name);
    return NULL;
}

static void default_signals(void)
{
    sigset_t none;
    for (int i = 1; i < 65; i++)
        signal(i, SIG_DFL);
    sigemptyset(&none);
    sigprocmask(SIG_SETMASK, &none, NULL);
}

/* HOME as login would set it, unless the container says otherwise. */
static int add_home(struct launch *l, const char *directory)
{
    const struct plan *p = l->plan;
    if (variable(p->env, "HOME"))
        return 0;
    char *home = arena_printf(l->a, "HOME=%s", directory);
    char **env = arena_zalloc(l->a, (p->env_count + 2) * sizeof *env);
    if (!home || !env)
        return -E_NOMEM;
    memcpy(env, p->env, p->env_count * sizeof *env);
    env[p->env_count] = home;
    l->plan->env = env;
    return 0;
}

static int close_rest(const struct launch *l)
{
    int kept[] = {l->report, l->gate, l->gate_report};
    return process_close_others(3 + (int)l->plan->kept_fds, kept, l->plan->flags & PLAN_GATED ? 3 : 1);
}

static void leave(int signal)
{
    _exit(128 + signal);
}

static int pass_gate(struct launch *l, struct err *err)
{
    char byte;
    if (launch_report_send(l->report, REPORT_READY, -1) < 0 || read(l->gate, &byte, 1) != 1)
        return err_set_errno(err, "wait for the start");
    l->report = l->gate_report;
    return 0;
}

static int enter(struct launch *l, struct err *err)
{
    const struct plan *p = l->plan;
    int rc = 0;
    default_signals();
    if (p->flags & PLAN_GATED) { /* a process 1 gets no signal that it has no handler for */
        signal(SIGTERM, leave);
        signal(SIGINT, leave);
        signal(SIGHUP, leave);
    }
    setsid();
    if (!(p->flags & PLAN_STANDALONE)) {
        process_die_with_parent();
        rc = launch_privileged_settings(p, err);
    }
    /* Processes that share the namespace must not look into this one before it is theirs. */
    if (rc == 0 && process_set_dumpable(false) < 0)
        rc = err_set_errno(err, "dumpable");
    if (rc == 0 && !(p->flags & PLAN_TERMINAL))
        rc = set_streams(l, err);
    if (rc < 0 || (rc = open_apparmor(l, err)) < 0)
        return rc;
    if (p->flags & PLAN_USERS)
        open_streams();
    if (!(p->flags & PLAN_KEEP_KEYRING))
        process_new_keyring();
    return launch_enter(l, err);
}

static int report_user(const struct launch *l, const struct users_identity *who, struct err *err)
{
    struct buf text CLEANUP_BUF;
    buf_init(&text, REPORT_USER_BYTES);
    buf_printf(&text, "%c{\"gid\":%u,\"supplementalGroups\":[", REPORT_USER, who->gid);
    for (size_t i = 0; i < who->group_count; i++)
        buf_printf(&text, "%s%u", i ? "," : "", who->groups[i]);
    buf_printf(&text, "],\"uid\":%u}", who->uid);
    if (text.failed) /* too many groups: the status has no user rather than a wrong one */
        return 0;
    return launch_report_send_bytes(l->report, buf_str(&text), -1) < 0 ? err_set_errno(err, "report the user") : 0;
}

static int look_up_user(struct launch *l, int root_fd, struct err *err)
{
    const struct plan *p = l->plan;
    return users_find(l->a, root_fd, p->user, p->uid, p->gid, p->groups, p->group_count,
                      !(p->flags & PLAN_OWN_GROUPS), &l->user, err);
}

int launch_find_image_user(struct launch *l, struct err *err)
{
    struct err cause = {0};
    const int rc = look_up_user(l, l->root_fd, &cause);
    return rc == 0 || rc == -E_NOT_FOUND ? 0 : err_set(err, -rc, "%s", cause.text);
}

/* The image's result stands unless the mounts add the user. They may also hide its group. */
static int look_up_mounted_user(struct launch *l, int root_fd, struct err *err)
{
    const struct users_identity of_image = l->user;
    const int rc = look_up_user(l, root_fd, err);
    if (!of_image.groups || (rc == 0 ? l->user.in_passwd : rc != -E_NOT_FOUND))
        return rc;
    l->user = of_image;
    return 0;
}

int launch_find_user(struct launch *l, int root_fd, struct err *err)
{
    const struct plan *p = l->plan;
    const int rc = l->user.in_passwd ? 0 : look_up_mounted_user(l, root_fd, err);
    if (p->flags & PLAN_STANDALONE) {
        l->user.groups = p->groups;
        l->user.group_count = p->group_count;
    }
    return rc < 0 || p->flags & (PLAN_STANDALONE | PLAN_EXEC) ? rc : report_user(l, &l->user, err);
}

static int become_user(struct launch *l, struct err *err)
{
    const struct plan *p = l->plan;
    const char *home = NULL;
    int root = open("/", O_PATH | O_DIRECTORY | O_CLOEXEC);
    int rc = launch_find_user(l, root, err);
    const struct users_identity who = l->user;
    if (rc == 0)
        rc = users_home(l->a, root, who.uid, &home, err);
    if (rc == 0 && p->flags & PLAN_TERMINAL)
        rc = launch_terminal(l, who.uid, err);
    if (rc < 0 || (rc = set_apparmor(l, err)) < 0)
        return rc;
    if (give_streams(who.uid) < 0)
        return err_set_errno(err, "owner of the standard streams");
    if (close_rest(l) < 0 || add_home(l, home) < 0)
        return err_set_errno(err, "close descriptors");
    umask(p->umask);
    /* A directory may be open to root and not to the user, or (on NFS) the other way round. */
    int entered = set_directory(p, err);
    if (entered < 0 && entered != -E_PERM)
        return entered;
    if ((rc = launch_process_settings(p, err)) < 0 || (rc = set_rights(l, &who, err)) < 0)
        return rc;
    return entered < 0 ? set_directory(p, err) : 0;
}

void launch_child(struct launch *l)
{
    const struct plan *p = l->plan;
    struct err err = {0};
    int code = CODE_SETUP;
    const char *program = NULL;
    if (enter(l, &err) < 0 || become_user(l, &err) < 0 ||
        (p->arg_count && !(program = find_program(l->a, p->args[0], variable(p->env, "PATH"), &code, &err))))
        launch_report_fail(l->report, code, &err);
    environ = p->env; /* for hooks: nothing of the runtime's is handed into the container */
    if ((p->flags & PLAN_NO_NEW_PRIVS && set_filter(l, &err) < 0) || (p->flags & PLAN_GATED && pass_gate(l, &err) < 0) ||
        launch_hooks(l, CONTAINER_START_CONTAINER, &err) < 0)
        launch_report_fail(l->report, CODE_SETUP, &err);
    if (!program) {
        err_set(&err, E_INVALID, "process.args: must name a program");
        launch_report_fail(l->report, CODE_SETUP, &err);
    }
    execve(program, p->args, p->env);
    code = errno == ENOENT ? CODE_NOT_FOUND : CODE_NOT_EXECUTABLE;
    err_set_errno(&err, "exec %s", program);
    if (p->flags & PLAN_GATED) { /* engines look for this in the container's output, as runc puts it there */
        dprintf(2, "%s\n", err.text);
        _exit(1);
    }
    launch_report_fail(l->report, code, &err);
}
