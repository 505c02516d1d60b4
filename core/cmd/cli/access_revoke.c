/* `keelson access list` and `keelson access revoke`. */
#include "cmd/cli/access.h"
#include "cmd/cli/commands.h"
#include "kube/machine_api/node_certificates.h"
#include "lib/codec/pem.h"
#include "lib/codec/time.h"
#include "lib/net/revocation_list.h"

enum { KEY_PREFIX_DIGITS = 16, EFFECT_TIMEOUT_MS = 60 * 1000 };

static int64_t seconds_of(const struct json *object, const char *path)
{
    return time_text_ms(json_path_str(object, path), 0) / 1000;
}

static int get_items(struct session *s, const char *path, const struct json **ret_items,
                     struct err *err)
{
    struct json *list = NULL;
    const int rc = session_get(s, path, &list, err);
    if (s->status == 404)
        return err_set(err, E_UNSUPPORTED, "this cluster cannot revoke certificates: upgrade it");
    *ret_items = json_get(list, "items");
    return rc;
}

static int get_revocations(struct session *s, const struct json **ret_items,
                           struct revocation_list *revoked, struct err *err)
{
    CLEANUP_BUF struct buf text = {0};
    buf_init(&text, REVOCATION_LIST_MAX_BYTES);
    int rc = get_items(s, REVOCATIONS_PATH, ret_items, err);
    if (rc < 0)
        return rc;
    for (const struct json *r = json_first(*ret_items); r; r = r->next)
        revocation_list_write(&text, r);
    rc = text.failed ? -E_NOMEM : revocation_list_load(revoked, buf_str(&text));
    return rc < 0 ? err_set(err, -rc, "the revocations: %s", err_text(rc)) : 0;
}

static bool has_trusted_issuer(const struct json *record, struct str bundle)
{
    const struct str issuer = json_path_str(record, "spec.issuerID");
    char id[CERTIFICATE_ID_BYTES];
    struct pem_block block;
    struct cert_outline ca;
    while (pem_next(&bundle, &block, NULL) == 0 && cert_outline(block.text, &ca) == 0) {
        issuer_id_format(ca.subject_id, id);
        if (str_is(issuer, id))
            return true;
    }
    return !issuer.n;
}

static const char *status_of(const struct session *s, const struct json *record,
                             const struct revocation_list *revoked, struct str bundle)
{
    uint8_t hash[SHA256_BYTES];
    if (seconds_of(record, "spec.expirationTime") < s->server_time_ms / 1000)
        return "expired";
    if (hex_decode(hash, sizeof hash, json_path_str(record, "spec.publicKeySHA256")) == 0 &&
        revocation_list_has(revoked, json_path_cstr(record, "spec.user"), hash,
                            seconds_of(record, "spec.issueTime")))
        return "revoked";
    return has_trusted_issuer(record, bundle) ? "valid" : "revoked";
}

/* ---- list ---- */

static const char *key_prefix(struct arena *a, const struct json *object)
{
    const char *key = json_path_cstr(object, "spec.publicKeySHA256");
    return arena_printf(a, "%.*s", KEY_PREFIX_DIGITS, key);
}

static void add_record(struct session *s, struct terminal_table *table, const struct json *record,
                       const struct revocation_list *revoked, struct str bundle)
{
    const char *user = json_path_cstr(record, "spec.user"), *groups = "";
    for (const struct json *g = json_first(json_path(record, "spec.groups")); g && groups;
         g = g->next)
        groups = arena_printf(s->arena, "%s%s%s", groups, groups[0] ? "," : "", json_cstr(g));
    struct json *item = terminal_table_add(table, user, groups, key_prefix(s->arena, record),
                                           status_of(s, record, revoked, bundle),
                                           json_path_cstr(record, "spec.expirationTime"),
                                           json_path_cstr(record, "spec.requestedBy"), NULL);
    json_set(s->arena, item, "groups",
             json_clone(s->arena, json_path(record, "spec.groups"))
                 ?: json_new(s->arena, JSON_ARRAY));
    json_set_cstr(s->arena, item, "key", json_path_cstr(record, "spec.publicKeySHA256"));
}

static int print_tables(struct session *s, const struct terminal_table *certificates,
                        const struct json *revocations, struct err *err)
{
    struct terminal_table table;
    terminal_table_init(&table, s->arena, "REVOCATION", "USER", "KEY", "ISSUED BEFORE", "REASON",
                        NULL);
    for (const struct json *r = json_first(revocations); r; r = r->next) {
        struct json *item = terminal_table_add(
            &table, json_path_cstr(r, "metadata.name"), json_path_cstr(r, "spec.user"),
            key_prefix(s->arena, r), json_path_cstr(r, "spec.issuedBefore"),
            json_path_cstr(r, "spec.reason"), NULL);
        json_set_cstr(s->arena, item, "key", json_path_cstr(r, "spec.publicKeySHA256"));
    }
    if (s->output) {
        struct json *document = json_new(s->arena, JSON_OBJECT);
        json_set(s->arena, document, "items", certificates->items);
        json_set(s->arena, document, "revocations", table.items);
        return terminal_print_document(s->output, s->arena, document, err);
    }
    const int rc = terminal_table_print(certificates, err);
    if (rc < 0 || !json_count(revocations))
        return rc;
    putchar('\n');
    return terminal_table_print(&table, err);
}

static int list(struct session *s, struct err *err)
{
    const struct json *records = NULL, *revocations = NULL;
    struct revocation_list revoked = {0};
    struct terminal_table table;
    struct str bundle = {0};
    int rc = session_open(s, err);
    if (rc < 0 || (rc = get_items(s, CLIENT_CERTIFICATES_PATH, &records, err)) < 0 ||
        (rc = access_fetch_ca(s, &bundle, err)) < 0 ||
        (rc = get_revocations(s, &revocations, &revoked, err)) < 0)
        return rc;
    terminal_table_init(&table, s->arena, "USER", "GROUPS", "KEY", "STATUS", "EXPIRES",
                        "REQUESTED BY", NULL);
    for (const struct json *r = json_first(records); r; r = r->next)
        add_record(s, &table, r, &revoked, bundle);
    revocation_list_done(&revoked);
    rc = print_tables(s, &table, revocations, err);
    terminal_line(stderr,
                  "Certificates of nodes, and admin.kubeconfig (the user kubernetes-admin), "
                  "are not recorded.");
    return rc;
}

int access_list_main(const struct args *a)
{
    struct session s;
    struct err err = {0};
    session_init(&s, a);
    return session_finish(&s, list(&s, &err), &err);
}

/* ---- revoke ---- */

struct revoke {
    const char *user, *key, *reason;
    bool yes, force;
    const struct json *records;
    int64_t effective_ms;
};

static int complete_key(struct revoke *r, struct err *err)
{
    const char *found = NULL;
    if (!r->key || strlen(r->key) == SHA256_HEX - 1)
        return 0;
    for (const struct json *c = json_first(r->records); c; c = c->next) {
        const char *key = json_path_cstr(c, "spec.publicKeySHA256");
        if (!cstr_eq(json_path_cstr(c, "spec.user"), r->user) ||
            !str_starts(str_of(key), str_of(r->key)))
            continue;
        if (found && !cstr_eq(found, key))
            return err_set(err, E_INVALID, "several keys begin with %s: give more digits", r->key);
        found = key;
    }
    if (!found)
        return err_set(err, E_NOT_FOUND, "%s has no key %s; see keelson access list", r->user,
                       r->key);
    r->key = found;
    return 0;
}

static bool revokes_own_credential(const struct session *s, const struct revoke *r)
{
    const struct str pem = s->config.exec ? s->credential.cert_pem : s->config.cert_pem;
    struct cert_outline outline;
    struct cert_info info;
    uint8_t key[SHA256_BYTES];
    if (!r->key)
        return pem.n && cert_parse(pem, &info, NULL) == 0 && cstr_eq(info.common_name, r->user);
    return pem.n && cert_outline(pem, &outline) == 0 &&
           hex_decode(key, sizeof key, str_of(r->key)) == 0 &&
           memcmp(key, outline.public_hash, sizeof key) == 0;
}

/* A mistyped name would otherwise look like a success. */
static const char *warning_for(const struct revoke *r)
{
    const struct str user = str_of(r->user);
    if (r->key || str_is(user, "kubernetes-admin"))
        return "";
    if (str_starts(user, STR("system:node:")))
        return " If that node is in use, it is cut off from the cluster.";
    if (str_starts(user, STR("system:")) || str_is(user, "kube-apiserver-kubelet-client"))
        return " If Keelson uses this name, restart each control plane node afterwards.";
    for (const struct json *c = json_first(r->records); c; c = c->next)
        if (str_eq(json_path_str(c, "spec.user"), user))
            return "";
    return " No certificate of this user is on record: check the spelling.";
}

static int mention_derived(struct session *s, const char *user, struct err *err)
{
    const struct json *records = NULL, *revocations = NULL;
    struct revocation_list revoked = {0};
    struct str bundle = {0};
    int rc = get_items(s, CLIENT_CERTIFICATES_PATH, &records, err);
    if (rc < 0 || (rc = access_fetch_ca(s, &bundle, err)) < 0 ||
        (rc = get_revocations(s, &revocations, &revoked, err)) < 0)
        return rc;
    for (const struct json *c = json_first(records); c; c = c->next)
        if (cstr_eq(json_path_cstr(c, "spec.requestedBy"), user) &&
            cstr_eq(status_of(s, c, &revoked, bundle), "valid"))
            terminal_line(stdout,
                          "Not covered: the certificate that it requested for %s (key %.*s).",
                          json_path_cstr(c, "spec.user"), KEY_PREFIX_DIGITS,
                          json_path_cstr(c, "spec.publicKeySHA256"));
    revocation_list_done(&revoked);
    return 0;
}

static int create_revocation(struct session *s, struct revoke *r, struct err *err)
{
    struct arena *a = s->arena;
    struct json *object = json_new(a, JSON_OBJECT), *spec = json_object_at(a, object, "spec");
    json_set_cstr(a, object, "apiVersion", MACHINE_API_VERSION);
    json_set_cstr(a, object, "kind", "CertificateRevocation");
    json_set_path(a, object, "metadata.generateName", json_new_cstr(a, "revocation-"));
    json_set_cstr(a, spec, "user", r->user);
    if (r->key)
        json_set_cstr(a, spec, "publicKeySHA256", r->key);
    if (r->reason)
        json_set_cstr(a, spec, "reason", r->reason);
    const struct session_request post = {
        .method = "POST", .path = REVOCATIONS_PATH, .object = object};
    const int rc = session_request(s, &post, &object, err);
    if (rc < 0)
        return rc;
    r->effective_ms =
        (seconds_of(object, "metadata.creationTimestamp") + REVOCATION_MARGIN_S) * 1000;
    terminal_line(stdout, "Revoked. To undo it: kubectl delete certificaterevocation %s",
                  json_path_cstr(object, "metadata.name"));
    return 0;
}

/* After the margin, the user can be issued a certificate again. */
static int check_margin_passed(struct session *s, void *ctx, struct err *err)
{
    const struct revoke *r = ctx;
    const int rc = session_get(s, "/version", NULL, err);
    return rc < 0 ? rc : s->server_time_ms >= r->effective_ms;
}

static int run_revoke(struct session *s, struct revoke *r, struct err *err)
{
    int rc = session_open(s, err);
    if (rc < 0 || (rc = get_items(s, CLIENT_CERTIFICATES_PATH, &r->records, err)) < 0 ||
        (rc = complete_key(r, err)) < 0)
        return rc;
    const bool own = revokes_own_credential(s, r);
    if (own && !r->force)
        return err_set(err, E_PERM,
                       "this would revoke the kubeconfig in use: first run keelson access issue "
                       "NAME --admin and revoke with that kubeconfig, or add --force");
    rc = terminal_confirm(r->yes, NULL, err, "%s of %s will be revoked.%s",
                          r->key ? "One key" : "All certificates", r->user, warning_for(r));
    if (rc == 0 && r->yes && warning_for(r)[0])
        terminal_line(stderr, "Warning:%s", warning_for(r));
    if (rc < 0 || (rc = create_revocation(s, r, err)) < 0 || own)
        return rc;
    rc = session_wait(s, EFFECT_TIMEOUT_MS, check_margin_passed, r, err);
    return rc < 0 ? rc : mention_derived(s, r->user, err);
}

int access_revoke_main(const struct args *a)
{
    struct revoke r = {.user = a->words[0],
                       .key = a->flags[FLAG_KEY],
                       .reason = a->flags[FLAG_REASON],
                       .yes = a->flags[FLAG_YES],
                       .force = a->flags[FLAG_FORCE]};
    struct session s;
    struct err err = {0};
    session_init(&s, a);
    if (!r.user[0])
        return args_error(a, "access revoke requires a USER, such as alice or system:node:NAME");
    if (r.key && (!r.key[0] || strlen(r.key) >= SHA256_HEX))
        return args_error(a, "--key: expected a key of keelson access list, or its 64 digits");
    return session_finish(&s, run_revoke(&s, &r, &err), &err);
}
