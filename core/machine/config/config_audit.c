/* See config_audit.h. */
#include "machine/config/config_audit.h"

#include "controlplane/api/audit/audit_webhook.h"
#include "lib/net/http/http_url.h"
#include "machine/config/config_check.h"

_Static_assert((int)CONFIG_AUDIT_WEBHOOK == (int)AUDIT_WEBHOOK_SETTINGS_BYTES,
               "the API server reads all of the settings");

static bool has(const struct config_value *v, const char *key)
{
    return !json_absent(json_get(v->json, key));
}

const char *config_check_audit_url(struct config_value *v)
{
    struct http_url url;
    return http_url_parse(json_str(v->json), &url, &v->scratch) < 0
               ? "an https or http URL without a user name"
               : NULL;
}

const char *config_check_audit_webhook(struct config_value *v)
{
    struct http_url url;
    const bool https =
        http_url_parse(json_path_str(v->json, "url"), &url, &v->scratch) == 0 && url.https;
    if (has(v, "cert") != has(v, "key"))
        return "both cert and key, or neither";
    if (has(v, "username") != has(v, "password"))
        return "both username and password, or neither";
    if (has(v, "token") && has(v, "username"))
        return "either token or username, not both";
    if (strpbrk(json_path_cstr(v->json, "token"), "\r\n"))
        return config_blame(v, "token", "a token without a line break");
    if (!https && (has(v, "ca") || has(v, "cert") || has(v, "token") || has(v, "username")))
        return config_blame(v, "url", "an https URL, since a CA or credentials are set");
    return NULL;
}
