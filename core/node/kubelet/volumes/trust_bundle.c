/* The projected source clusterTrustBundle (KEP-3257). See volumes.h. */
#include <stdlib.h>

#include "lib/base/limits.h"
#include "lib/codec/pem.h"
#include "lib/codec/selector.h"
#include "node/kubelet/context.h"
#include "node/kubelet/pod.h"
#include "node/kubelet/volumes/volumes_int.h"

struct anchors {
    struct arena *a;
    struct selector selector;
    size_t bundles;
    struct map by_der; /* each certificate once; the keys are all that counts */
    int rc;
};

static void wake_users(void *ctx)
{
    struct node *n = ctx;
    struct map_iter it;
    void *value;
    for (map_iter_init(&n->pods, &it); map_iter_next(&n->pods, &it, NULL, &value);)
        if (((struct pod *)value)->volumes->use_trust_bundles)
            volumes_changed(value);
}

static void changed(void *ctx, struct object *old, struct object *new)
{
    (void)old, (void)new;
    wake_users(ctx);
}

static void index_signer(const struct json *tree, void (*emit)(void *, const char *), void *arg)
{
    emit(arg, json_path_cstr(tree, "spec.signerName"));
}

/* Only a node that has such a pod watches them. */
static int watch(struct node *n)
{
    static const struct cache_handlers handlers = {changed, wake_users};
    struct node_watch *w = &n->volumes->trust_bundles;
    if (w->cache)
        return 0;
    int rc =
        node_watch_open(n, w, "/apis/certificates.k8s.io/v1/clustertrustbundles", NULL, &handlers);
    if (rc == 0)
        rc = cache_index_add(w->cache, "signer", index_signer);
    if (rc < 0)
        node_watch_close(w);
    return rc;
}

static bool add_bundle(void *ctx, struct object *o)
{
    struct anchors *all = ctx;
    struct arena a CLEANUP_ARENA;
    struct pem_block block;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct json *tree = object_json(o, &a);
    struct str rest = json_path_str(tree, "spec.trustBundle"), der;
    if (tree && !selector_matches(&all->selector, json_path(tree, "metadata.labels")))
        return true;
    all->rc = tree ? 0 : -E_NOMEM;
    all->bundles++;
    while (all->rc == 0 && pem_next(&rest, &block, NULL) == 0) {
        all->rc = pem_decode(&a, &block, &der);
        if (all->rc == 0)
            all->rc = map_set(&all->by_der, der, all, NULL);
    }
    return all->rc == 0;
}

static int by_bytes(const void *a, const void *b)
{
    return str_cmp(*(const struct str *)a, *(const struct str *)b);
}

/* In an order of their own, so that the file changes only when the set does. */
static int write_anchors(const struct anchors *all, struct str *ret_pem)
{
    struct str *sorted = arena_alloc(all->a, (all->by_der.count + 1) * sizeof *sorted);
    struct buf pem CLEANUP_BUF;
    struct map_iter it;
    size_t count = 0;
    void *unused;
    buf_init(&pem, LIMIT_BODY_BYTES);
    if (!sorted)
        return -E_NOMEM;
    map_iter_init(&all->by_der, &it);
    while (map_iter_next(&all->by_der, &it, &sorted[count], &unused))
        count++;
    qsort(sorted, count, sizeof *sorted, by_bytes);
    for (size_t i = 0; i < count; i++)
        pem_write(&pem, "CERTIFICATE", sorted[i]);
    if (pem.failed)
        return -E_TOO_LARGE;
    *ret_pem = count ? arena_str(all->a, buf_str(&pem)) : STR("");
    return 0;
}

int trust_bundle_get(struct step *s, const struct json *source, struct str *ret_pem,
                     struct err *err)
{
    struct node *n = s->pod->node;
    const char *name = json_path_cstr(source, "name"),
               *signer = json_path_cstr(source, "signerName");
    struct anchors all = {.a = s->a};
    s->pod->volumes->use_trust_bundles = true;
    if (watch(n) < 0)
        return err_set(err, E_NOMEM, "out of memory");
    struct cache *bundles = n->volumes->trust_bundles.cache;
    if (!cache_synced(bundles))
        return err_set(err, E_AGAIN, "ClusterTrustBundles are being fetched");
    if (!name[0]) {
        int rc = selector_from_object(s->a, json_get(source, "labelSelector"), &all.selector, err);
        if (rc < 0)
            return rc;
        cache_index_each(bundles, "signer", signer, add_bundle, &all);
    } else if (cache_get(bundles, "", name)) {
        add_bundle(&all, cache_get(bundles, "", name));
    }
    if (!all.bundles && !json_path_bool(source, "optional", false))
        return name[0] ? err_set(err, E_NOT_FOUND, "clustertrustbundle \"%s\" not found", name)
                       : err_set(err, E_NOT_FOUND,
                                 "combination of signerName and labelSelector matched zero "
                                 "ClusterTrustBundles");
    int rc = all.rc < 0 ? all.rc : write_anchors(&all, ret_pem);
    map_done(&all.by_der, NULL);
    return rc < 0 ? err_set(err, -rc, "ClusterTrustBundles of %s%s: %s", name, signer, err_text(rc))
                  : 0;
}
