/* Defaults and validation of a Backup's spec.s3. core/controlplane/backup/uploads.h does the
 * uploads. */
#include <ctype.h>

#include "controlplane/api/auth/auth.h"
#include "controlplane/api/machine/machine.h"
#include "controlplane/api/server.h"
#include "lib/codec/names.h"
#include "lib/codec/pem.h"
#include "lib/net/http/http_url.h"

enum { MAX_NAME_BYTES = 63, MAX_PATH_BYTES = 512, MAX_CA_BYTES = 64 * 1024, MAX_KEEP = 100 * 1000 };

#define WORD_RULE "letters, digits, '.', '-' and '_'"

void backup_s3_set_defaults(struct write *w)
{
    struct json *s3 = json_path(w->object, "spec.s3");
    if (json_absent(s3))
        return;
    if (!json_path_str(s3, "region").n)
        json_set_cstr(w->a, s3, "region", "us-east-1");
    if (!json_path_str(s3, "addressing").n)
        json_set_cstr(w->a, s3, "addressing", "Path");
}

/* It needs no escaping in a URL or in XML. */
static bool is_word(struct str s)
{
    for (size_t i = 0; i < s.n; i++)
        if (!isalnum((unsigned char)s.p[i]) && s.p[i] != '.' && s.p[i] != '-' && s.p[i] != '_')
            return false;
    return s.n && !str_is(s, ".") && !str_is(s, "..");
}

/* Words with slashes between them and perhaps after the last; or nothing. */
static bool is_path(struct str s)
{
    if (s.n > MAX_PATH_BYTES)
        return false;
    for (struct str word; s.n && str_split(&s, '/', &word);)
        if (!is_word(word))
            return false;
    return true;
}

static void check_word(struct write *w, const struct field *f, struct str value)
{
    if (!value.n)
        field_required(&w->errors, f, "");
    else if (value.n > MAX_NAME_BYTES || !is_word(value))
        field_invalid_str(&w->errors, f, value, "must be at most 63 " WORD_RULE);
}

/* The value is not repeated: it may have a password in it. */
static void check_endpoint(struct write *w, const struct field *f, const struct json *s3)
{
    const struct str addressing = json_path_str(s3, "addressing");
    struct http_url url;
    struct net_addr address;
    if (http_url_parse(json_path_str(s3, "endpoint"), &url, NULL) < 0 ||
        !is_path(str_of(url.target + 1)))
        field_required(&w->errors, FIELD(f, "endpoint"),
                       "an http or https URL without credentials or a query, such as "
                       "https://s3.example.com");
    else if (str_is(addressing, "VirtualHost") &&
             net_addr_parse(str_of(url.host), false, &address) == 0)
        field_invalid_str(&w->errors, FIELD(f, "addressing"), addressing,
                          "requires an endpoint with a host name");
    if (!str_is(addressing, "Path") && !str_is(addressing, "VirtualHost"))
        field_invalid_str(&w->errors, FIELD(f, "addressing"), addressing,
                          "must be Path or VirtualHost");
}

void machine_check_ca(struct write *w, const struct field *f, struct str pem)
{
    struct str der;
    if (pem.n > MAX_CA_BYTES)
        field_too_long(&w->errors, f, MAX_CA_BYTES);
    else if (pem.n && (pem_find(w->a, pem, "CERTIFICATE", &der, NULL) < 0 ||
                       str_find(pem, STR("PRIVATE KEY")) >= 0))
        field_forbidden(&w->errors, f, "must be PEM certificates, without a private key");
}

bool machine_may_get(struct write *w, const char *group, const char *resource,
                     const char *subresource, const char *ns, const char *name)
{
    const struct auth_ask ask = {.user = &w->r->user,
                                 .verb = "get",
                                 .is_resource = true,
                                 .group = group,
                                 .version = group[0] ? "v1alpha1" : "v1",
                                 .resource = resource,
                                 .subresource = subresource,
                                 .ns = ns,
                                 .name = name,
                                 .path = ""};
    return auth_allows(w->r, &ask, NULL);
}

void backup_check_rights(struct write *w, const struct field *f, const char *backup,
                         const char *secret)
{
    if (!machine_may_get(w, MACHINE_GROUP, "backups", "content", "", backup) ||
        (secret[0] && !machine_may_get(w, "", "secrets", "", "kube-system", secret)))
        field_forbidden(&w->errors, f,
                        secret[0]
                            ? "requires the rights to get backups/content and to get the Secret"
                            : "requires the right to get backups/content");
}

/* Whoever chooses the endpoint receives the backups, and parts of the Secret. */
static void check_rights(struct write *w, const struct field *f, const struct json *s3)
{
    const struct json *before = w->is_create ? NULL : json_path(w->old, "spec.s3");
    if (!before || !json_equal(before, s3))
        backup_check_rights(w, f, json_path_cstr(w->object, "metadata.name"),
                            json_path_cstr(s3, "secretName"));
}

void backup_s3_validate(struct write *w)
{
    const struct field *f = FIELD(FIELD(NULL, "spec"), "s3");
    const struct json *s3 = json_path(w->object, "spec.s3");
    const struct str prefix = json_path_str(s3, "prefix"), secret = json_path_str(s3, "secretName");
    const int64_t keep = json_path_i64(s3, "keep", 0);
    if (json_absent(s3))
        return;
    check_endpoint(w, f, s3);
    check_word(w, FIELD(f, "bucket"), json_path_str(s3, "bucket"));
    check_word(w, FIELD(f, "region"), json_path_str(s3, "region"));
    machine_check_ca(w, FIELD(f, "ca"), json_path_str(s3, "ca"));
    if (!is_path(prefix))
        field_invalid_str(&w->errors, FIELD(f, "prefix"), prefix,
                          "must be a relative path of at most 512 " WORD_RULE);
    if (secret.n)
        field_check_name(&w->errors, FIELD(f, "secretName"), secret, names_dns1123_subdomain);
    else
        field_required(&w->errors, FIELD(f, "secretName"), "the name of a Secret in kube-system");
    if (keep < 0 || keep > MAX_KEEP)
        field_invalid_int(&w->errors, FIELD(f, "keep"), keep, "must be between 0 and 100000");
    if (json_path_bool(w->object, "spec.plain", false) && !json_path_bool(s3, "allowPlain", false))
        field_required(
            &w->errors, FIELD(f, "allowPlain"),
            "a plain backup has all Secrets in clear text. Set this to upload it anyway, "
            "or remove spec.plain");
    check_rights(w, f, s3);
}
