/* The CSI volume plugin: turns a pod's volumes into mounts, and tells the pod when they are usable.
 */
#include "kube/volume/storage.h"
#include "lib/codec/quantity.h"
#include "node/kubelet/csi/operation.h"
#include "node/kubelet/plugins/plugins.h"
#include "node/kubelet/pod.h"
#include "node/kubelet/volumes/sources.h"

static struct csi_mount *mount_of(const struct volume *v)
{
    const struct csi *c = v->pod->node->volumes->csi;
    struct csi_mount *m =
        c ? csi_mount_find(c, v->pod->uid, v->persistent ? v->persistent : v->name) : NULL;
    return m && m->volume->ephemeral == !v->persistent ? m : NULL;
}

/* ---- keeping a mount's inputs up to date ---- */

/* As the driver gets them: {audience: {"token", "expirationTimestamp"}}. */
static int collect_tokens(struct step *s, struct volume *v, const struct json *requests,
                          const char **ret_text, struct err *err)
{
    struct json *all = json_new(s->a, JSON_OBJECT);
    int worst = 0;
    for (const struct json *r = json_first(requests); r; r = r->next) {
        struct json *one = json_object_at(s->a, all, json_path_cstr(r, "audience"));
        struct str token;
        int rc = token_get(v, s->spec, r, &token, !worst || worst == -E_AGAIN ? err : NULL);
        worst = rc < 0 && (!worst || worst == -E_AGAIN) ? rc : worst;
        if (rc < 0)
            continue;
        json_set_str(s->a, one, "token", token);
        json_set_cstr(s->a, one, "expirationTimestamp", token_expiration(v, r));
    }
    const char *text = node_json_text(s->a, all);
    if (worst < 0 || s->a->failed)
        return worst < 0 ? worst : err_set(err, E_NOMEM, "out of memory");
    *ret_text = text;
    return 0;
}

static void republish_now(struct csi_mount *m)
{
    if (m->complete)
        m->backoff.due_ms = 0;
}

static void update_inputs(struct step *s, struct volume *v, struct csi_mount *m)
{
    struct csi_volume *volume = m->volume;
    const struct json *spec =
        json_get(csi_driver_object(volume->csi, s->a, volume->driver), "spec");
    const struct json *requests = volume->block_name ? NULL : json_get(spec, "tokenRequests");
    const char *tokens = NULL;
    struct err err = {0};
    int rc = 0;
    m->republish = !volume->block_name && json_path_bool(spec, "requiresRepublish", false);
    if (json_count(requests) && (m->republish || !m->complete))
        rc = collect_tokens(s, v, requests, &tokens, &err);
    else
        tokens_free(v);
    if (rc < 0 && rc != -E_AGAIN)
        volume_fail(v, err.text);
    if (!cstr_eq(m->tokens, tokens)) {
        csi_mount_set_tokens(m, tokens);
        republish_now(m);
    }
    m->inputs_ready = rc == 0 && !s->a->failed && !m->tokens == !tokens;
    if (rc == 0 && !m->inputs_ready)
        volume_fail(v, "out of memory");
}

/* As upstream, annotating a pod brings its periodic work forward. */
static void notice_annotations(struct step *s, struct csi_mount *m)
{
    uint64_t hash =
        str_hash(str_of(node_json_text(s->a, json_path(s->tree, "metadata.annotations"))));
    if (m->complete && hash != m->annotations_hash) {
        republish_now(m);
        m->volume->expand_backoff.due_ms = 0;
        m->volume->stats_due_ms = 0;
    }
    m->annotations_hash = hash;
}

static void set_ready(struct step *s, struct volume *v, const struct csi_mount *m)
{
    node_text_set(&v->path, csi_path_absolute(s->a, m->volume->csi, csi_path_target(s->a, m)));
    if (!v->path) {
        volume_fail(v, "out of memory");
        return;
    }
    if (m->claim) {
        sources_let_go(s->pod, SOURCE_CLAIM, m->claim);
        sources_let_go(s->pod, SOURCE_VOLUME, m->name);
    }
    volume_begin(v);
    volume_set_done(v, &(struct runtime_result){0, ""});
}

static bool update(struct step *s, struct volume *v)
{
    struct csi_mount *m = mount_of(v);
    if (!m || !m->spec)
        return false;
    if (cstr_eq(m->pod_volume, v->name) && m->volume->csi->driver_objects_synced) {
        update_inputs(s, v, m);
        notice_annotations(s, m);
        csi_volume_wake(m->volume);
    }
    if (m->usable && !volume_is_ready(v))
        set_ready(s, v, m);
    return m->usable || !m->spec_stale;
}

/* ---- a new mount ---- */

/* A pod may name a claim several times, but has one mount of it. As upstream, the readOnly of the
 * PersistentVolume concerns only attaching. */
static void set_read_only(struct step *s, struct volume *v, struct csi_mount *m, struct str claim)
{
    m->read_only = true;
    for (const struct json *j = json_first(json_get(s->spec, "volumes")); j; j = j->next) {
        bool read_only = json_path_bool(j, "persistentVolumeClaim.readOnly", false);
        if (str_eq(storage_claim_name(s->a, s->tree, j), claim))
            m->read_only &= read_only;
        if (str_is(json_path_str(j, "name"), v->name))
            v->read_only = read_only;
    }
}

static int get_mount(struct csi *c, struct step *s, struct volume *v, const struct json *spec,
                     struct csi_mount **ret_mount, struct err *err)
{
    const char *name = v->persistent ? v->persistent : v->name;
    const struct csi_volume_id id = {json_path_str(spec, "csi.driver"),
                                     v->persistent
                                         ? json_path_str(spec, "csi.volumeHandle")
                                         : str_of(csi_inline_handle(s->a, s->pod->uid, name)),
                                     v->block ? name : NULL, .ephemeral = !v->persistent};
    struct csi_volume *volume;
    int rc = csi_volume_get(c, &id, &volume, err);
    if (rc < 0)
        return rc;
    struct csi_mount *m = csi_mount_find(c, s->pod->uid, name);
    if (m && m->volume != volume)
        return err_set(err, E_CONFLICT, "the pod already has another CSI volume named %s", name);
    if (!m && !list_empty(&volume->mounts) &&
        plugins_list_has(json_get(spec, "accessModes"), STR("ReadWriteOncePod")))
        return err_set(err, E_CONFLICT,
                       "volume uses the ReadWriteOncePod access mode and is already in use by "
                       "another pod");
    if (!m && !(m = csi_mount_new(volume, s->pod->uid, name)))
        return err_set(err, E_NOMEM, "out of memory");
    *ret_mount = m;
    return 0;
}

static void take_claim(struct step *s, struct volume *v, struct csi_mount *m,
                       const struct json *persistent, const struct json *claim)
{
    struct csi_volume *volume = m->volume;
    node_text_set(&m->claim, json_path_cstr(claim, "metadata.name"));
    set_read_only(s, v, m, json_path_str(claim, "metadata.name"));
    bool expands =
        !m->read_only && csi_claim_awaits_expansion(claim, storage_volume_size(persistent));
    m->awaits_expansion = expands && !m->usable && !node_is_offline(s->pod->node);
    if (!volume->size_bytes) {
        volume->size_bytes = quantity_text_value(json_path_str(claim, "status.capacity.storage"));
        volume->expand_backoff.due_ms = csi_now_ms(volume->csi) + CSI_PERIOD_MS;
    }
    if (expands) {
        volume->expand_backoff = (struct csi_backoff){0};
        volume->refused_size_bytes = 0;
    }
}

static int take_spec(struct step *s, struct volume *v, struct csi_mount *m, const struct json *spec)
{
    const struct json *security = json_get(s->spec, "securityContext");
    const char *text = node_json_text(s->a, spec);
    if (m->spec && !cstr_eq(m->spec, text))
        csi_volume_retry_now(m->volume);
    if (!m->spec && v->recalled && m->found_mounted)
        m->usable = m->group_applied = true;
    if (!m->pod_volume)
        node_text_set(&m->pod_volume, v->name);
    node_text_set(&m->service_account, json_path_cstr(s->spec, "serviceAccountName"));
    m->fs_group = json_path_i64(security, "fsGroup", -1);
    m->group_once = str_is(json_path_str(security, "fsGroupChangePolicy"), "OnRootMismatch");
    m->read_only = v->read_only;
    m->spec_stale = false;
    node_text_set(&m->spec, m->pod_volume && m->service_account && !s->a->failed ? text : NULL);
    m->inputs_ready &= m->spec != NULL;
    return m->spec ? 0 : -E_NOMEM;
}

static void set_up(struct step *s, struct volume *v, const struct json *source,
                   const struct json *persistent, const struct json *claim)
{
    struct node *n = s->pod->node;
    struct csi_mount *m = NULL;
    struct err err = {.text = "out of memory"};
    if (!volume_is_used(s, v->name)) { /* as upstream, it is not mounted */
        node_text_set(&v->failure, "no container uses it");
        pod_wake(s->pod);
        return;
    }
    if (!n->runtime->ops->plugin_open) {
        volume_fail(v, "this node's runtime does not support CSI drivers");
        return;
    }
    struct csi *c = csi_get(n);
    int rc = c && !persistent == !v->persistent ? csi_watch_driver_objects(c) : -E_NOMEM;
    if (rc == 0 && !c->recovered)
        return; /* the recovery wakes all pods */
    struct json *spec = persistent ? json_get(persistent, "spec") : json_new(s->a, JSON_OBJECT);
    if (!persistent)
        json_set(s->a, spec, "csi", json_clone(s->a, source));
    if (rc == 0)
        rc = get_mount(c, s, v, spec, &m, &err);
    if (rc == 0)
        rc = take_spec(s, v, m, spec);
    if (rc < 0) {
        volume_fail(v, err.text);
        return;
    }
    if (claim)
        take_claim(s, v, m, persistent, claim);
    update(s, v);
}

/* ---- tear-down ---- */

/* Claims that this process has not looked up may be CSI volumes that an earlier one mounted. */
static bool may_have_mounts(struct step *s)
{
    const struct pod_volumes *all = s->pod->volumes;
    const struct json *j = json_first(json_get(s->spec, "volumes"));
    for (size_t i = 0; j && i < all->count; i++, j = j->next)
        if (json_get(j, "csi") || all->at[i].plugin == &csi_volume_plugin ||
            (volumes_is_claim(j) && !all->at[i].persistent))
            return true;
    return false;
}

static bool tear_down(struct step *s)
{
    struct node *n = s->pod->node;
    struct csi *c = n->volumes->csi;
    if (c && c->recovered) {
        for (size_t i = 0; i < s->pod->volumes->count; i++)
            if (s->pod->volumes->at[i].plugin == &csi_volume_plugin)
                tokens_free(&s->pod->volumes->at[i]);
        return csi_mounts_release(c, s->pod->uid);
    }
    if (!n->runtime->ops->plugin_open || !may_have_mounts(s))
        return true;
    if (!csi_get(n))
        pod_retry_later(s->pod);
    return false;
}

static bool has_node_mounts(const struct node *n)
{
    const struct csi *c = n->volumes->csi;
    struct map_iter it;
    void *value;
    if (!c)
        return false;
    for (map_iter_init(&c->volumes, &it); map_iter_next(&c->volumes, &it, NULL, &value);) {
        const struct csi_volume *v = value;
        if (!csi_volume_is_wanted(v) && csi_driver_find(c, v->driver))
            return true;
    }
    return csi_in_use_pending(c); /* so that other nodes can attach the volumes at once */
}

const struct volume_plugin csi_volume_plugin = {.kind = "csi",
                                                .set_up = set_up,
                                                .update = update,
                                                .tear_down = tear_down,
                                                .has_node_mounts = has_node_mounts};

const struct csi_stats *csi_stats_of(const struct pod *p, size_t index)
{
    static const struct csi_stats none = {0};
    const struct volume *v = &p->volumes->at[index];
    if (v->plugin != &csi_volume_plugin)
        return NULL;
    const struct csi_mount *m = mount_of(v);
    return m && m->usable ? &m->volume->stats : &none;
}
