/* The rows of the audit log's backends, for the table of config_keys.c, whose macros they use. */
#ifndef CONFIG_CONFIG_AUDIT_H
#define CONFIG_CONFIG_AUDIT_H

#include "machine/config/config_keys.h"

const char *config_check_audit_url(struct config_value *v);
const char *config_check_audit_webhook(struct config_value *v);

#define AUDIT_ROWS                                                                               \
    {"api.audit_log_file_size",                                                                  \
     .type = CONFIG_BYTES,                                                                       \
     .restarts = RESTART(CONTROL),                                                               \
     .min = 1 << 20,                                                                             \
     .expected = "a quantity of at least 1Mi",                                                   \
     .default_text = "`16Mi`",                                                                   \
     .description = "size at which the audit log is rotated; one rotated file is kept"},         \
        {"api.audit_webhook",                                                                    \
         .type = CONFIG_OBJECT,                                                                  \
         .restarts = RESTART(CONTROL),                                                           \
         KEEP(audit_webhook),                                                                    \
         .secret = ROLE_SOCKET_AUDIT_WEBHOOK,                                                    \
         .check = config_check_audit_webhook},                                                   \
        {"api.audit_webhook.url",                                                                \
         .type = CONFIG_TEXT,                                                                    \
         .required = true,                                                                       \
         .check = config_check_audit_url,                                                        \
         .default_text = "no webhook",                                                           \
         .description = "`https` or `http` URL to which audit events are posted"},               \
        {"api.audit_webhook.ca",                                                                 \
         .type = CONFIG_TEXT,                                                                    \
         .ok = config_certificates_ok,                                                           \
         .expected = CERTIFICATES,                                                               \
         .default_text = "the public CAs and `outbound.ca`",                                     \
         .description = "CA certificates to verify the receiver with"},                          \
        {"api.audit_webhook.cert", .type = CONFIG_TEXT,    .ok = config_certificates_ok,         \
         .expected = CERTIFICATES, .default_text = "none", .description = "client certificate"}, \
        {"api.audit_webhook.key", .type = CONFIG_TEXT,                                           \
         .ok = config_pem_ok,     .expected = "a PEM private key",                               \
         .default_text = "none",  .description = "private key of `cert`"},                       \
        {"api.audit_webhook.token", .type = CONFIG_TEXT, .default_text = "none",                 \
         .description = "bearer token"},                                                         \
        {"api.audit_webhook.username", .type = CONFIG_TEXT, .default_text = "none",              \
         .description = "user name for basic authentication, instead of `token`"},               \
        {"api.audit_webhook.password", .type = CONFIG_TEXT, .default_text = "none",              \
         .description = "password for `username`"}

#endif
