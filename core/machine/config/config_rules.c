/* The key table's side of kube/machine_api/configuration_rules.h. */
#include "controlplane/api/audit/policy_keys.h"
#include "lib/base/str_buffer.h"
#include "machine/config/config_capacity.h"
#include "machine/config/config_cluster.h"
#include "machine/config/config_format.h"
#include "machine/config/config_layers.h"
#include "machine/config/config_manifests.h"
#include "machine/config/config_mtu.h"

/* It is too large for the stack, and holds secrets. */
static void free_config(struct config **c)
{
    if (*c)
        mem_free_secret(*c, sizeof **c);
}
#define CLEANUP_CONFIG __attribute__((cleanup(free_config)))

static void each_secret(void (*fn)(void *ctx, const char *path), void *ctx)
{
    struct config_leaves leaves;
    config_leaves_init(&leaves);
    for (const struct config_leaf *l = leaves.at; l < leaves.at + leaves.count; l++) {
        if (!l->hidden)
            continue;
        const char *path = l->key->path, *dot = strrchr(path, '.');
        char former[128];
        fn(ctx, path);
        if (!l->key->former)
            continue;
        STR_MUST_FORMAT(former, sizeof former, "%.*s%s", dot ? (int)(dot + 1 - path) : 0, path,
                        l->key->former);
        fn(ctx, former);
    }
}

struct redacted_search {
    const struct json *config;
    struct configuration_fault *fault;
    int rc;
};

static void refuse_redacted(void *ctx, const char *path)
{
    struct redacted_search *s = ctx;
    if (!str_is(json_path_str(s->config, path), CONFIG_REDACTED))
        return;
    str_shorten(s->fault->field, sizeof s->fault->field, str_of(path));
    s->rc = err_set(&s->fault->problem, E_INVALID,
                    CONFIG_REDACTED " keeps the stored value, but this object has none: "
                                    "give the value itself");
}

static int check(struct arena *a, const struct json *config, bool cluster_wide, uint32_t format,
                 const struct cluster_net *cluster, struct configuration_traits *ret_traits,
                 struct configuration_fault *fault)
{
    CLEANUP_CONFIG struct config *c = mem_alloc(sizeof *c);
    struct json *tree = json_clone(a, config);
    struct configuration_traits traits = {0};
    struct config_leaves leaves;
    if (!c || a->failed)
        return -E_NOMEM;
    struct redacted_search redacted = {.config = config, .fault = fault};
    each_secret(refuse_redacted, &redacted);
    int rc = redacted.rc < 0 ? redacted.rc : config_layer_read(a, tree, c, fault);
    if (rc < 0)
        return rc;
    if (c->tolerated.problem.code) {
        *fault = c->tolerated;
        return -E_INVALID;
    }
    if (audit_policy_check_keys(json_path(tree, "api.audit_policy"), &fault->problem) < 0) {
        STR_MUST_COPY(fault->field, sizeof fault->field, STR("api.audit_policy"));
        return -E_INVALID;
    }
    struct config_value value = {.json = tree};
    const char *expected = config_cluster_conflict(&value, cluster);
    if (!expected)
        expected = config_check_manifest_contents(&value);
    if (expected) {
        config_fault_locate(fault, tree, value.json);
        return err_set(&fault->problem, E_INVALID, "expected %s", expected);
    }
    const struct json *mtu = config_mtu_too_small(tree, cluster);
    if (mtu) {
        config_fault_locate(fault, tree, mtu);
        return err_set(&fault->problem, E_INVALID, CONFIG_MTU_EXPECTED);
    }
    config_leaves_init(&leaves);
    for (const struct config_leaf *l = leaves.at; l < leaves.at + leaves.count; l++) {
        if (json_absent(json_path(tree, l->key->path)))
            continue;
        traits.has_secrets |= l->hidden;
        traits.addressing |= l->addressing;
        if (!l->cluster_wide || cluster_wide)
            continue;
        str_shorten(fault->field, sizeof fault->field, str_of(l->key->path));
        return err_set(&fault->problem, E_FORBIDDEN,
                       "must be the same on all nodes; set it in a NodeConfiguration that has "
                       "neither nodeSelector nor nodeName");
    }
    const struct json *refused;
    const struct config_addition *added =
        config_format_find_refused(config_additions, config, format, &refused);
    if (added) {
        config_fault_locate(fault, config, refused);
        return err_set(&fault->problem, E_FORBIDDEN,
                       "nodes may still run or roll back to a release that refuses this %s; finish "
                       "the upgrade first",
                       added->value ? "value" : "key");
    }
    *ret_traits = traits;
    return 0;
}

static bool workers_read(const struct config_leaf *l)
{
    for (enum role_id id = 1; id < ROLE__COUNT; id++)
        if ((l->restarts >> id & 1) && (role_get(id)->on & ROLE_ON_WORKER))
            return true;
    return false;
}

/* None of these secrets has a former name, so the tree need not be normalized. */
static bool withhold(struct json *config)
{
    struct config_leaves leaves;
    bool any = false;
    config_leaves_init(&leaves);
    for (const struct config_leaf *l = leaves.at; l < leaves.at + leaves.count; l++) {
        struct json *value = json_path(config, l->key->path);
        if (!l->hidden || json_absent(value) || workers_read(l))
            continue;
        value->type = JSON_NULL;
        any = true;
    }
    return any;
}

static const struct json *find_effective(const struct json *status, const char *key)
{
    const struct json *entry = json_first(json_path(status, "configuration.effective"));
    while (entry && !str_is(json_path_str(entry, "key"), key))
        entry = entry->next;
    return entry;
}

/* Whether a rule spans this leaf and others that can change. */
static bool depends_on_others(const char *path)
{
    for (enum health_key k = 0; k < HEALTH_KEYS; k++)
        if (cstr_eq(path, health_keys[k]))
            return true;
    return str_starts(str_of(path), STR("network."));
}

/* Those leaves of a node's keelson.yaml, as far as its status shows them. */
static struct json *reported_file(struct arena *a, const struct config_leaves *leaves,
                                  const struct json *status)
{
    struct json *file = json_new(a, JSON_OBJECT), *value;
    for (const struct config_leaf *l = leaves->at; l < leaves->at + leaves->count; l++) {
        if (!depends_on_others(l->key->path))
            continue;
        const struct json *entry = find_effective(status, l->key->path);
        struct str text = json_path_str(entry, "value");
        if (!str_is(json_path_str(entry, "source"), "file"))
            continue;
        if (str_ends(text, STR("...")))
            return NULL;
        if (l->key->type == CONFIG_TEXT || json_parse(a, text, NULL, &value, NULL) < 0)
            value = json_new_str(a, text);
        json_set_path(a, file, l->key->path, value);
    }
    return file;
}

static bool changes(struct arena *a, const struct config_leaf *l, const struct json *old,
                    const struct json *new, const struct json *status)
{
    if (json_absent(old) || json_absent(new) ? json_absent(old) == json_absent(new)
                                             : json_equal(old, new))
        return false;
    const struct json *entry = find_effective(status, l->key->path);
    struct str shown = json_path_str(entry, "value");
    if (str_is(json_path_str(entry, "source"), "flag"))
        return false;
    return json_absent(new) || l->hidden || str_ends(shown, STR("...")) ||
           !str_eq(shown, config_value_text(a, new));
}

/* A node's reported file, with the layers before and after a change. */
struct preview {
    struct config_leaves leaves;
    const struct json *old_tree;
    struct config_merge new;
};

static int merge_preview(struct arena *a, const struct json *before, const struct json *after,
                         const struct json *status, struct preview *p, struct err *err)
{
    CLEANUP_CONFIG struct config *c = mem_alloc(sizeof *c);
    struct config_merge old;
    config_leaves_init(&p->leaves);
    p->old_tree = reported_file(a, &p->leaves, status);
    config_merge_init(&old, a, p->old_tree);
    config_merge_init(&p->new, a, p->old_tree);
    if (!c)
        return err_set(err, E_NOMEM, "out of memory");
    if (config_merge_layers(&old, before, c, NULL) == 0)
        p->old_tree = old.tree;
    return config_merge_layers(&p->new, after, c, err);
}

static int predict(struct arena *a, const struct json *before, const struct json *after,
                   const struct json *status, uint32_t *ret_roles, struct err *err)
{
    struct preview p;
    uint32_t roles = 0;
    const int rc = merge_preview(a, before, after, status, &p, err);
    if (rc < 0)
        return rc;
    for (const struct config_leaf *l = p.leaves.at; l < p.leaves.at + p.leaves.count; l++)
        if (changes(a, l, json_path(p.old_tree, l->key->path), json_path(p.new.tree, l->key->path),
                    status))
            roles |=
                cstr_eq(l->key->path, "kernel.arguments") ? CONFIGURATION_REBOOTS : l->restarts;
    *ret_roles = roles;
    return 0;
}

static int check_capacity(struct arena *a, const struct json *before, const struct json *after,
                          const struct json *node, const struct json *status, struct err *err)
{
    struct preview p;
    const int rc = merge_preview(a, before, after, status, &p, err);
    if (rc < 0) /* only the node has the whole file, so it decides whether the layers conflict */
        return rc == -E_INVALID ? 0 : rc;
    const struct config_transition t = {.old_layers = before,
                                        .new_layers = after,
                                        .old_tree = p.old_tree,
                                        .merged = &p.new,
                                        .capacity = health_capacity_of_node(node)};
    return config_capacity_check(&t, err);
}

const struct configuration_rules config_rules = {
    .check = check,
    .withhold = withhold,
    .each_secret = each_secret,
    .predict = predict,
    .check_capacity = check_capacity,
    .describe = config_leaves_describe,
};
