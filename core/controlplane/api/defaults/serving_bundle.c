/* The ClusterTrustBundle with the CAs that verify the API server (KEP-3257). Its name has a hash of
 * them, so a CA rotation replaces it. The previous one stays until the new one exists. */
#include "controlplane/api/default_objects.h"
#include "controlplane/api/object.h"
#include "controlplane/api/server.h"
#include "lib/port/crypto.h"

#define GROUP    "certificates.k8s.io"
#define RESOURCE "clustertrustbundles"
#define SIGNER   "kubernetes.io/kube-apiserver-serving"
#define NAME     "kubernetes.io:kube-apiserver-serving"
#define KEYS     "/" GROUP "/" RESOURCE "/" NAME

enum { NAME_HASH_BYTES = 12 };

struct bundles {
    struct defaults *defaults;
    const char *current;
};

static int update_bundle(struct arena *a, struct json *stored, const struct json *wanted)
{
    if (json_equal(json_get(stored, "spec"), json_get(wanted, "spec")))
        return 0;
    json_set(a, stored, "spec", json_clone(a, json_get(wanted, "spec")));
    return 1;
}

static bool delete_other(void *ctx, struct store_value *v)
{
    const struct bundles *b = ctx;
    struct str ns, name;
    object_key_split(store_value_key(v), false, &ns, &name);
    if (!str_is(name, b->current))
        defaults_add(b->defaults,
                     &(struct default_object){GROUP, RESOURCE, "",
                                              arena_strndup(b->defaults->arena, name.p, name.n),
                                              .upkeep = DEFAULT_ENFORCE});
    return true;
}

static void delete_others(struct defaults *d, const char *current)
{
    struct store_snapshot *snap;
    if (store_snapshot_take(d->api->store, &snap) < 0) {
        d->arena->failed = true;
        return;
    }
    store_snapshot_range(snap, STR(KEYS ":"), STR(KEYS ";"), delete_other,
                         &(struct bundles){d, current});
    store_snapshot_release(snap);
}

void defaults_add_serving_bundle(struct defaults *d)
{
    struct arena *a = d->arena;
    const struct str pem = str_of(d->api->ca_pem);
    struct err err = {0};
    uint8_t digest[SHA256_BYTES];
    char hash[2 * NAME_HASH_BYTES + 1];
    sha256_of(pem, digest);
    hex_encode(hash, digest, NAME_HASH_BYTES);
    const char *name = arena_printf(a, NAME ":%s", hash);
    const struct str key = object_key_of(a, GROUP, RESOURCE, STR(""), str_of(name));
    if (a->failed)
        return;
    if (store_get(d->api->store, key))
        delete_others(d, name);
    else if (cert_public_hash(pem, digest, &err) < 0)
        return; /* a server without a CA has nothing to publish */
    struct json *bundle = json_new(a, JSON_OBJECT);
    json_set_path(a, bundle, "metadata.name", json_new_cstr(a, name));
    json_set_path(a, bundle, "spec.signerName", json_new_cstr(a, SIGNER));
    json_set_path(a, bundle, "spec.trustBundle", json_new_str(a, pem));
    defaults_add(d, &(struct default_object){GROUP, RESOURCE, "", name, bundle, update_bundle,
                                             .upkeep = DEFAULT_ENFORCE});
}
