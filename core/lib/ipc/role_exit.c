/* See role_exit.h. */
#include "lib/ipc/role_exit.h"

#include <stdarg.h>

#include "lib/base/log.h"
#include "lib/base/str_buffer.h"

enum { REASON_BYTES = 512 };

void role_exit_restart(struct role_env *env, const char *fmt, ...)
{
    char reason[REASON_BYTES];
    va_list args;
    va_start(args, fmt);
    str_shorten_vformat(reason, sizeof reason, fmt, args);
    va_end(args);
    log_info("%s: restarting", reason);
    role_env_status(env, "%s", reason);
    env->stopping = true;
    loop_stop(env->loop);
}

void role_exit_fail(struct role_env *env, const char *fmt, ...)
{
    char reason[REASON_BYTES];
    va_list args;
    va_start(args, fmt);
    str_shorten_vformat(reason, sizeof reason, fmt, args);
    va_end(args);
    log_err("%s", reason);
    role_env_status(env, "%s", reason);
    loop_stop(env->loop);
}

bool role_exit_is_planned(const struct role_env *env)
{
    return env->stopping;
}

int role_exit_status(const struct role_env *env, int rc)
{
    return rc >= 0 && (role_exit_is_planned(env) || role_get(env->role)->activated_by) ? 0 : 1;
}
