/* What authentication and authorization keep while the API lives. See auth.h. */
#include "controlplane/api/auth/auth.h"

#include "controlplane/api/auth/default_roles.h"
#include "controlplane/api/auth/issuer.h"
#include "controlplane/api/auth/node_graph.h"
#include "controlplane/api/auth/oidc/oidc_auth.h"
#include "controlplane/api/auth/seen.h"
#include "controlplane/api/auth/signing/key_registry.h"
#include "controlplane/api/auth/webhook/webhooks.h"
#include "controlplane/api/server.h"

enum { ARENA_BYTES = 256 * 1024 };

int api_account_keys(struct api *api, struct str public_pem, struct err *err)
{
    int rc = key_registry_set_own(api->signing_keys, public_pem);
    return rc < 0 ? err_set(err, -rc, "service account key: %s", err_text(rc)) : 0;
}

int api_account_keys_start(struct api *api, void (*rotate)(void *ctx), void *ctx)
{
    return key_registry_start(api->signing_keys, rotate, ctx);
}

int auth_new(struct api *api, const struct api_options *o, struct err *err)
{
    arena_init(&api->auth_arena, ARENA_BYTES);
    if (!(api->seen = mem_zalloc(sizeof *api->seen)) || key_registry_new(api, &api->signing_keys) < 0)
        return err_set(err, E_NOMEM, "out of memory");
    int rc = api_account_keys(api, o->service_account_public_pem, err);
    if (rc < 0)
        return rc;
    if (!(api->issuer = issuer_new(&api->auth_arena, api)) || oidc_auth_new(api, &api->oidc) < 0)
        return err_set(err, E_NOMEM, "out of memory");
    rc = default_rules_of(&api->auth_arena, "system:node", &api->node_rules);
    if (rc == 0)
        rc = rbac_new(api->store, &api->rbac);
    if (rc == 0)
        rc = node_graph_new(api->store, &api->node_graph);
    return rc < 0 ? err_set(err, -rc, "authorization: %s", err_text(rc)) : 0;
}

void auth_free(struct api *api)
{
    rbac_free(api->rbac);
    node_graph_free(api->node_graph);
    auth_webhooks_free(api->auth_webhooks);
    oidc_auth_free(api->oidc);
    mem_free(api->seen);
    arena_done(&api->auth_arena);
    key_registry_free(api->signing_keys);
}
