/* The role front: its identity, its link to control, its listener. See front.h. */
#include "cmd/main/front_role.h"

#include "lib/base/log.h"
#include "controlplane/frontend/front_int.h"

struct front_role {
    struct role_env *env;
    struct front front;
};

/* Creates *context, or updates it with a renewed certificate. */
static int set_context(const struct keys_identity *id, bool server, struct tls_context **context)
{
    static const char *const alpn[] = {"h2", "http/1.1", NULL}; /* kubelets speak the latter */
    struct tls_config c = {.server = server,
                           .cert_chain_pem = id->cert_pem,
                           .key_pem = id->key_pem,
                           .trust_pem = id->ca_pem,
                           .peer = server ? TLS_PEER_OPTIONAL : TLS_PEER_REQUIRED,
                           .lazy = !server,
                           .updatable = true,
                           .alpn = server ? alpn : alpn + 1};
    struct err err = {0};
    int rc = *context ? tls_context_update(*context, &c, &err) : tls_context_new(&c, context, &err);
    if (rc < 0)
        log_err("%s", err.text);
    return rc;
}

static void serving_ready(void *ctx, const struct keys_identity *id)
{
    struct front_role *role = ctx;
    struct front *f = &role->front;
    if (set_context(id, true, &f->serving) < 0 || f->server)
        return;
    int rc = front_listen(f, role_env_socket(role->env, ROLE_SOCKET_API));
    if (rc < 0) {
        role_env_status(role->env, "API socket: %s", err_text(rc));
        log_err("API socket: %s", err_text(rc));
        return;
    }
    role_env_ready(role->env);
}

static void kubelet_client_ready(void *ctx, const struct keys_identity *id)
{
    struct front *f = ctx;
    set_context(id, false, &f->kubelet_client);
}

int front_run(struct role_env *env, struct err *err)
{
    struct front_role *role = mem_zalloc(sizeof *role);
    if (!role)
        return err_set(err, E_NOMEM, "front: out of memory");
    struct front *f = &role->front;
    role->env = env;
    f->web_console = env->start.web_console;
    int rc = front_init(f, env->loop, env->net);
    if (rc == 0)
        rc = keys_client_new(env, &f->keys);
    if (rc == 0)
        rc = keys_client_identity(f->keys, KEYS_FRONT_SERVING, serving_ready, role);
    if (rc == 0)
        rc = keys_client_identity(f->keys, KEYS_KUBELET_CLIENT, kubelet_client_ready, f);
    if (rc == 0)
        rc = reverse_tunnels_new(env, front_pools_reporter(f), &f->reverse_tunnels);
    if (rc < 0)
        return err_set(err, -rc, "front: %s", err_text(rc));
    role_env_on_link(env, ROLE_CONTROL, front_link_control, f);
    rc = role_env_loop(env, err); /* the process ends with it: nothing is taken down by hand */
    return rc == 0 && f->failure.code ? err_set(err, f->failure.code, "%s", f->failure.text) : rc;
}
