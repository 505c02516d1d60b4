/* See offline_open.h. */
#include "controlplane/join/offline_open.h"

#include "lib/base/log.h"

struct offline *offline_open(struct role_env *env,
                             void (*warn)(void *ctx, const char *reason, const char *message),
                             void *ctx)
{
    static const char path[] = OFFLINE_DIR;
    const int dir_fd = env->sockets[ROLE_SOCKET_DIR];
    struct offline_options options = {.loop = env->loop, .warn = warn, .ctx = ctx};
    struct offline *offline = NULL;
    struct err err = {0};
    if (!json_path_bool(env->settings, "pods.offline_restart", false)) {
        if (secret_dir_erase(dir_fd, path, &err) < 0)
            log_err("cannot erase the copies of pods.offline_restart: %s", err.text);
    } else if (secret_dir_open(dir_fd, path, &options.dir, &err) < 0 ||
               offline_new(&options, &offline) < 0) {
        log_err("pods.offline_restart is suspended: %s", err.code ? err.text : "out of memory");
    }
    return offline;
}
