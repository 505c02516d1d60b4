/* See listener.h. */
#include "controlplane/etcd_api/listener.h"

#include "lib/port/crypto.h"

int etcd_listener_open(struct role_env *env, struct store *store, struct etcd **ret_etcd,
                       struct err *err)
{
    struct etcd_options o = {.loop = env->loop,
                             .net = env->net,
                             .store = store,
                             .name = env->start.node_name,
                             .listen_fd = role_env_socket(env, ROLE_SOCKET_ETCD)};
    if (o.listen_fd < 0)
        return 0;
    crypto_random(&o.seed, sizeof o.seed);
    int rc = o.net.ops->local_addr(o.net.ctx, o.listen_fd, &o.listen);
    if (rc == 0)
        rc = etcd_new(&o, ret_etcd);
    if (rc == 0)
        return 0;
    o.net.ops->close(o.net.ctx, o.listen_fd);
    return err_set(err, -rc, "etcd API: %s", err_text(rc));
}
