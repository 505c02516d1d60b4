/* See apply_schema.h. */
#include "controlplane/api/crd/apply_schema.h"

#include "kube/schema/apply/apply_custom.h"

static const struct apply_ops ops;

/* The same place in the schema's JSON. */
static struct apply_node plain(struct apply_node n)
{
    const struct crd_node *node = n.at;
    struct apply_node same = apply_node_of_custom(node->schema);
    same.level = n.level;
    return same;
}

static struct apply_node compiled(const struct crd_node *node, struct apply_node otherwise)
{
    return node ? (struct apply_node){&ops, node, otherwise.level} : otherwise;
}

static enum apply_shape shape(struct apply_node n)
{
    return apply_shape_of(plain(n), NULL);
}

static bool field(struct apply_node n, struct str key, struct apply_node *ret, bool *ret_named)
{
    const struct crd_node *node = n.at, *child = crd_node_property(node, key);
    const bool found =
        apply_custom_field(plain(n), key, child ? child->schema : NULL, ret, ret_named);
    if (!*ret_named)
        *ret = compiled(node->additional, *ret);
    else if (child && ret->at == child->schema) /* a resource's metadata has a built-in type */
        *ret = compiled(child, *ret);
    return found;
}

static struct apply_node element(struct apply_node n)
{
    const struct crd_node *node = n.at;
    return compiled(node->items, apply_element(plain(n)));
}

static bool list_key(struct apply_node n, uint32_t index, struct apply_key *ret)
{
    const struct crd_node *node = n.at;
    const struct json *key = json_at(node->list_keys, index);
    if (!json_is(key, JSON_STRING))
        return false;
    const struct crd_node *property =
        node->items ? crd_node_property(node->items, key->string) : NULL;
    *ret = (struct apply_key){.name = key->string,
                              .default_value = property ? property->preset : NULL};
    return true;
}

static const struct apply_ops ops = {shape, field, element, list_key};

struct apply_node crd_apply_schema(const struct crd_node *root)
{
    return compiled(root, apply_node_of_custom(NULL));
}
