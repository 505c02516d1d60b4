/* It is root only to open the tap, before it reads its first packet. See tunnel_role.h. */
#include "cmd/main/tunnel_role.h"

#include "drivers/netif/relay.h"
#include "kernel-glue/boot/confine.h"
#include "lib/ipc/role_exit.h"
#include "lib/ipc/role_rights.h"

int tunnel_role_run(struct role_env *env, struct err *err)
{
    const uint16_t port = (uint16_t)json_path_i64(env->settings, "network.tunnel_port", 0);
    struct relay *relay = NULL;
    int rc = relay_new(env->loop, port, &relay, err);
    if (rc == 0 && (rc = confine_apply(role_rights(ROLE_TUNNEL), -1, err)) == 0) {
        role_env_ready(env);
        rc = role_env_loop(env, err);
    }
    if (rc == 0 && !role_exit_is_planned(env)) /* the relay has stopped the loop */
        role_exit_restart(env, "the tunnel's interface was deleted");
    relay_free(relay);
    return rc;
}
