/* See role_secrets.h. */
#include "cmd/main/role_secrets.h"

#include <fcntl.h>
#include <unistd.h>

#include "controlplane/join/offline_open.h"
#include "lib/base/log.h"
#include "lib/ipc/role_exit.h"
#include "lib/port/secret_dir.h"
#include "lib/port/secret_file.h"
#include "lib/release/format_gate.h"

/* The process keeps only the key of its own files. */
static int protect(struct role_secrets *s, struct err *err)
{
    const struct role *role = role_get(s->env->role);
    struct err why = {0};
    const int key_fd = role_env_socket(s->env, ROLE_SOCKET_DISK_KEY);
    const int rc = secret_file_load_key(key_fd, role->name, err);
    if (key_fd >= 0)
        close(key_fd);
    if (rc < 0 || s->dir_fd < 0)
        return rc;
    if (secret_file_migrate(s->dir_fd, NULL, &why) < 0 ||
        secret_dir_encrypt(s->dir_fd, OFFLINE_DIR, &why) < 0)
        log_err("cannot encrypt the keys in %s/; the next start tries again: %s", role->dir,
                why.text);
    if (format_allows(s->env->start.stored_format, GATE_SECRET_FILES)) {
        close(s->dir_fd);
        s->dir_fd = -1;
    }
    return 0;
}

static void format_raised(void *ctx)
{
    struct role_secrets *s = ctx;
    struct err err = {0};
    if (protect(s, &err) == 0)
        return;
    role_exit_fail(s->env, "%s", err.text);
}

int role_secrets_init(struct role_secrets *s, struct role_env *env, struct err *err)
{
    const int dir_fd = env->sockets[ROLE_SOCKET_DIR];
    *s = (struct role_secrets){.env = env, .dir_fd = -1};
    if (!(role_get(env->role)->sockets >> ROLE_SOCKET_DISK_KEY & 1))
        return 0;
    /* The store encrypts its own files. */
    if (env->role != ROLE_CONTROL && dir_fd >= 0 &&
        (s->dir_fd = fcntl(dir_fd, F_DUPFD_CLOEXEC, 3)) < 0)
        return err_set_errno(err, "the directory of %s", role_get(env->role)->name);
    if (!format_allows(env->start.stored_format, GATE_SECRET_FILES))
        env->key_hook = (struct role_env_hook){format_raised, s};
    return protect(s, err);
}
