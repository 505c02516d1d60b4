/* See volume_secrets.h. */
#include "controlplane/api/auth/volume_secrets.h"

#include "kube/client/selector_index.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"

#define PREFIX "/core/persistentvolumes/"

enum { KEY_BYTES = 1024 }; /* holds two namespaces and two valid names */

struct volume {
    struct selector_index_entry *entries;
};

struct volume_secrets {
    struct store_watch *watch;
    struct map volumes;         /* store key -> struct volume, of those with Secrets */
    struct selector_index uses; /* "CLAIM SECRET" -> struct volume */
};

/* False: it is too long to name an object. */
static bool make_key(char key[KEY_BYTES], struct str claim, struct str secret_namespace,
                     struct str secret_name)
{
    return str_format(key, KEY_BYTES, STR_FMT " " STR_FMT "/" STR_FMT, STR_ARG(claim),
                      STR_ARG(secret_namespace), STR_ARG(secret_name));
}

bool volume_secrets_has(const struct volume_secrets *index, struct str claim,
                        struct str secret_namespace, struct str secret_name)
{
    char key[KEY_BYTES];
    return make_key(key, claim, secret_namespace, secret_name) &&
           selector_index_count(&index->uses, key) > 0;
}

static void forget(struct volume_secrets *index, struct str store_key)
{
    struct volume *v = map_remove(&index->volumes, store_key);
    if (v)
        selector_index_remove(&index->uses, &v->entries);
    mem_free(v);
}

static int add(struct volume_secrets *index, struct str store_key, const char *key)
{
    struct volume *v = map_get(&index->volumes, store_key);
    if (!v) {
        v = mem_zalloc(sizeof *v);
        if (!v || map_set(&index->volumes, store_key, v, NULL) < 0) {
            mem_free(v);
            return -E_NOMEM;
        }
    }
    return selector_index_add(&index->uses, key, v, &v->entries);
}

static int read_volume(struct volume_secrets *index, struct store_value *value)
{
    static const char *const paths[] = {"spec.csi.nodeStageSecretRef",
                                        "spec.csi.nodePublishSecretRef",
                                        "spec.csi.nodeExpandSecretRef"};
    struct arena a CLEANUP_ARENA;
    struct json *volume = NULL;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    int rc = json_parse(&a, store_value_bytes(value), &json_options_trusted, &volume, NULL);
    const struct json *ref = json_path(volume, "spec.claimRef");
    if (rc < 0 || json_absent(ref))
        return rc;
    const char *claim =
        arena_printf(&a, "%s/%s", json_path_cstr(ref, "namespace"), json_path_cstr(ref, "name"));
    if (!claim)
        return -E_NOMEM;
    for (size_t i = 0; i < sizeof paths / sizeof paths[0] && rc == 0; i++) {
        const struct json *secret = json_path(volume, paths[i]);
        char key[KEY_BYTES];
        if (!json_absent(secret) && make_key(key, str_of(claim), json_path_str(secret, "namespace"),
                                             json_path_str(secret, "name")))
            rc = add(index, store_value_key(value), key);
    }
    return rc;
}

static bool load(void *index, struct store_value *value)
{
    if (str_find(store_value_bytes(value), STR("SecretRef\"")) >= 0 &&
        read_volume(index, value) < 0)
        log_err("out of memory indexing " STR_FMT ": nodes are denied access to its Secrets",
                STR_ARG(store_value_key(value)));
    return true;
}

static void changed(void *index, const struct store_event *e)
{
    if (e->previous)
        forget(index, store_value_key(e->previous));
    if (e->value)
        load(index, e->value);
}

int volume_secrets_new(struct store *store, struct volume_secrets **ret_index)
{
    struct store_snapshot *snapshot;
    struct volume_secrets *index = mem_zalloc(sizeof *index);
    int rc = index ? store_snapshot_take(store, &snapshot) : -E_NOMEM;
    if (rc == 0) {
        store_snapshot_range(snapshot, STR(PREFIX), STR("/core/persistentvolumes0"), load, index);
        rc = store_watch_new(store, STR(PREFIX), store_snapshot_revision(snapshot), changed, index,
                             &index->watch);
        store_snapshot_release(snapshot);
    }
    if (rc < 0)
        volume_secrets_free(index);
    else
        *ret_index = index;
    return rc;
}

void volume_secrets_free(struct volume_secrets *index)
{
    struct map_iter it;
    void *volume;
    if (!index)
        return;
    if (index->watch)
        store_watch_free(index->watch);
    for (map_iter_init(&index->volumes, &it); map_iter_next(&index->volumes, &it, NULL, &volume);)
        selector_index_remove(&index->uses, &((struct volume *)volume)->entries);
    map_done(&index->volumes, mem_free);
    mem_free(index);
}
