/* See own_front.h. */
#include "cmd/main/control/own_front.h"

#include "kube/client/https.h"
#include "lib/port/tls.h"

/* Where the fronts listen, as this machine reaches it. */
static struct net_addr own_address(const struct role_env *env)
{
    static const uint8_t any[16] = {0};
    struct net_addr at = env->start.listen;
    if (memcmp(at.ip, any, sizeof any) == 0)
        at = (struct net_addr){.family = 4, .ip = {127, 0, 0, 1}, .port = at.port};
    return at;
}

int own_front_open(struct own_front *f, struct role_env *env, const struct keys_identity *id, struct err *err)
{
    struct tls_config config = {.cert_chain_pem = id->cert_pem, .key_pem = id->key_pem, .trust_pem = id->ca_pem,
                                .peer = TLS_PEER_REQUIRED, .resume = true, .updatable = true, .library = TLS_MBEDTLS};
    struct client_https_options o = {.loop = env->loop, .net = env->net, .server = own_address(env),
                                     .user_agent = "horizontal-pod-autoscaler"};
    if (f->tls)
        return tls_context_update(f->tls, &config, err);
    int rc = tls_context_new(&config, &f->tls, err);
    if (rc < 0)
        return rc;
    o.tls = f->tls;
    rc = client_https_new(&o, &f->client);
    if (rc < 0) {
        own_front_close(f);
        return err_set(err, -rc, "client of the local frontend: %s", err_text(rc));
    }
    return 0;
}

void own_front_close(struct own_front *f)
{
    if (f->client.ops)
        client_https_free(&f->client);
    if (f->tls)
        tls_context_free(f->tls);
    *f = (struct own_front){0};
}
