/* The rows of api.auth_webhooks, for the table of config_keys.c, whose macros they use. */
#ifndef CONFIG_CONFIG_AUTH_WEBHOOKS_H
#define CONFIG_CONFIG_AUTH_WEBHOOKS_H

#include "machine/config/config_keys.h"

const char *config_check_auth_webhooks(struct config_value *v);
const char *config_check_webhook_kubeconfig(struct config_value *v);
const char *config_check_webhook_ttl(struct config_value *v);
const char *config_check_authorization(struct config_value *v);

#define AUTH_WEBHOOK_ROWS                                                                         \
    {"api.auth_webhooks",                                                                         \
     .type = CONFIG_OBJECT,                                                                       \
     .restarts = RESTART(CONTROL),                                                                \
     KEEP(auth_webhooks),                                                                         \
     .secret = ROLE_SOCKET_AUTH_WEBHOOKS,                                                         \
     .check = config_check_auth_webhooks},                                                        \
        {"api.auth_webhooks.kubeconfigs", .type = CONFIG_MAP, .default_text = "none",             \
         .description = "the kubeconfigs of [token and authorization "                            \
                        "webhooks](../operate/auth-webhooks.md), by name"},                       \
        {"api.auth_webhooks.kubeconfigs.*", .type = CONFIG_ANY,                                   \
         .check = config_check_webhook_kubeconfig},                                               \
        {"api.auth_webhooks.token", .type = CONFIG_OBJECT},                                       \
        {"api.auth_webhooks.token.kubeconfig", .type = CONFIG_TEXT, .required = true,             \
         .default_text = "no token webhook",                                                      \
         .description = "name of the token webhook's kubeconfig"},                                \
        {"api.auth_webhooks.token.version", .type = CONFIG_TEXT,                                  \
         .choices = CONFIG_CHOICES("v1", "v1beta1"), .default_text = "`v1beta1`",                 \
         .description = "version of the TokenReview: `v1` or `v1beta1`"},                         \
        {"api.auth_webhooks.token.cache_ttl", .type = CONFIG_TEXT,                                \
         .check = config_check_webhook_ttl, .default_text = "`2m`",                               \
         .description = "how long a response is cached; `0s` turns that off"},                    \
        {"api.auth_webhooks.authorization", .type = CONFIG_ANY,                                   \
         .check = config_check_authorization, .default_text = "Node, then RBAC",                  \
         .description = "an AuthorizationConfiguration, whose `kubeConfigFile` values are names " \
                        "in `kubeconfigs`"}

#endif
