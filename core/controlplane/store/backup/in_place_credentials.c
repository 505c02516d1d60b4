/* CA bundles, token Secrets and service accounts in a restore. See in_place_objects.h. */
#include "controlplane/store/backup/in_place_objects.h"
#include "kube/object_restore/object.h"
#include "lib/port/crypto.h"

#define TOKEN_TYPE "kubernetes.io/service-account-token"

bool in_place_is_ca_bundle(struct str key, struct str value)
{
    const size_t prefix_bytes = store_key_resource(key).n;
    struct str namespace, name = str_make(key.p + prefix_bytes, key.n - prefix_bytes);
    (void)value;
    return str_split(&name, '/', &namespace) && restore_config_map_has_ca(namespace, name);
}

bool in_place_may_be_token(struct str key, struct str value)
{
    (void)key;
    return str_find(value, STR(TOKEN_TYPE)) >= 0;
}

static struct str account_of(const struct json *secret)
{
    return json_str(
        json_get(json_path(secret, "metadata.annotations"), "kubernetes.io/service-account.name"));
}

/* The current token may be the successor that keeps the backup's valid. Deleting a Secret has
 * revoked its token. */
struct json *in_place_merge_token(struct in_place_merge *m, struct json *backup,
                                  struct json *current)
{
    if (!str_is(json_path_str(backup, "type"), TOKEN_TYPE))
        return backup;
    if (in_place_same(backup, current, "type") && !in_place_is_deleting(current) &&
        str_eq(account_of(backup), account_of(current)) &&
        in_place_current(m, in_place_key(m, "/core/serviceaccounts/", in_place_namespace_of(backup),
                                         account_of(backup).p))) {
        in_place_follow_owners(m, current);
        return current;
    }
    restore_secret_remove_token(backup);
    in_place_report(m, "Secret", backup, "NewToken");
    return backup;
}

/* Tokens are bound to the UID: those of running pods stay valid, and earlier ones stay revoked. */
struct json *in_place_merge_account(struct in_place_merge *m, struct json *backup,
                                    struct json *current)
{
    uint16_t id[8];
    if (current) {
        in_place_copy(m, backup, current, "metadata", "uid");
        return backup;
    }
    crypto_random(id, sizeof id);
    const char *uid = arena_printf(m->arena, "%04x%04x-%04x-4%03x-8%03x-%04x%04x%04x", id[0], id[1],
                                   id[2], id[3] & 0xfff, id[4] & 0xfff, id[5], id[6], id[7]);
    json_set_cstr(m->arena, json_get(backup, "metadata"), "uid", uid ? uid : "");
    in_place_report(m, "ServiceAccount", backup, "NewUID");
    return backup;
}
