/* See revocation_list.h. */
#include "lib/net/revocation_list.h"

#include "lib/base/identities.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/time.h"
#include "lib/port/credentials.h"

enum { NODE_USER_BYTES = 272 };

struct revoked_user {
    int64_t issued_before_s, requested_before_s;
    bool reserved;
};

void revocation_list_write(struct buf *out, const struct json *revocation)
{
    const char *key = json_path_cstr(revocation, "spec.publicKeySHA256");
    const char *field = key[0] ? "metadata.creationTimestamp" : "spec.issuedBefore";
    const int64_t seconds = time_text_ms(json_path_str(revocation, field), 0) / 1000;
    buf_put_i64(out, key[0] ? seconds + REVOCATION_MARGIN_S : seconds);
    buf_printf(out, " %s %s\n", key[0] ? key : "-", json_path_cstr(revocation, "spec.user"));
}

void revocation_list_write_reserved(struct buf *out, struct str node_name)
{
    buf_printf(out, "0 * " IDENTITY_NODE_PREFIX STR_FMT "\n", STR_ARG(node_name));
}

static struct revoked_user *add_user(struct revocation_list *list, struct str name)
{
    struct revoked_user *user = map_get(&list->users, name);
    if (user || !(user = mem_alloc(sizeof *user)))
        return user;
    *user = (struct revoked_user){INT64_MIN, INT64_MIN, false};
    if (map_set(&list->users, name, user, NULL) == 0)
        return user;
    mem_free(user);
    return NULL;
}

static int add_line(struct revocation_list *list, struct str line)
{
    struct str number, key;
    uint8_t hash[SHA256_BYTES];
    int64_t seconds;
    if (!str_split(&line, ' ', &number) || !str_split(&line, ' ', &key) || !line.n ||
        str_to_i64(number, &seconds) < 0)
        return -E_SYNTAX;
    struct revoked_user *user = add_user(list, line);
    if (!user)
        return -E_NOMEM;
    if (str_is(key, "*")) {
        user->reserved = true;
        return 0;
    }
    if (seconds > user->requested_before_s)
        user->requested_before_s = seconds;
    if (!str_is(key, "-"))
        return hex_decode(hash, sizeof hash, key) < 0
                   ? -E_SYNTAX
                   : map_set(&list->keys, str_make(hash, sizeof hash), user, NULL);
    if (seconds > user->issued_before_s)
        user->issued_before_s = seconds;
    return 0;
}

int revocation_list_load(struct revocation_list *list, struct str text)
{
    struct revocation_list fresh = {0};
    for (struct str line; text.n && str_split(&text, '\n', &line);) {
        const int rc = add_line(&fresh, line);
        if (rc < 0) {
            revocation_list_done(&fresh);
            return rc;
        }
    }
    revocation_list_done(list);
    *list = fresh;
    return 0;
}

void revocation_list_done(struct revocation_list *list)
{
    map_done(&list->keys, NULL);
    map_done(&list->users, mem_free);
    *list = (struct revocation_list){0};
}

static bool has_user(const struct revocation_list *list, const char *user, int64_t issued_s)
{
    const struct revoked_user *revoked = map_get(&list->users, str_of(user));
    return revoked && issued_s < revoked->issued_before_s;
}

/* A node's disk also holds the certificate of its `dns` process. */
static bool has_node_of(const struct revocation_list *list, const char *user, int64_t issued_s)
{
    char node[NODE_USER_BYTES];
    if (!str_starts(str_of(user), STR(IDENTITY_DNS_PREFIX)))
        return false;
    if (!str_format(node, sizeof node, "system:node:%s", user + strlen(IDENTITY_DNS_PREFIX)))
        return false; /* no node has such a name */
    return has_user(list, node, issued_s);
}

bool revocation_list_has(const struct revocation_list *list, const char *user,
                         const uint8_t public_hash[SHA256_BYTES], int64_t issued_s)
{
    if (!list->users.count)
        return false;
    return has_user(list, user, issued_s) || has_node_of(list, user, issued_s) ||
           map_has(&list->keys, str_make(public_hash, SHA256_BYTES));
}

bool revocation_list_reserves(const struct revocation_list *list, const char *user)
{
    const struct revoked_user *revoked = map_get(&list->users, str_of(user));
    return revoked && revoked->reserved;
}

bool revocation_list_has_cert(const struct revocation_list *list, const struct cert_info *cert)
{
    return revocation_list_has(list, cert->common_name, cert->public_hash, cert->issued_s) ||
           (certificate_was_requested(cert->not_before_s, cert->issued_s) &&
            revocation_list_reserves(list, cert->common_name));
}

bool revocation_list_has_peer(const struct revocation_list *list, struct conn *conn)
{
    struct cert_info cert;
    struct err err = {0};
    return list->users.count && conn_tls(conn) && tls_peer_cert(conn_tls(conn), &cert, &err) == 0 &&
           revocation_list_has_cert(list, &cert);
}

bool revocation_list_voids_request(const struct revocation_list *list, const char *user,
                                   int64_t created_s)
{
    const struct revoked_user *revoked = map_get(&list->users, str_of(user));
    return revoked && created_s < revoked->requested_before_s;
}

static bool is_revoked(const void *list, struct conn *conn)
{
    return revocation_list_has_peer(list, conn);
}

void revocation_list_enforce(const struct revocation_list *list, struct conn_group *connections)
{
    conn_group_abort(connections, is_revoked, list, -E_UNAUTHORIZED, REVOKED_MESSAGE);
}
