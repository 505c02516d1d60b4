/* See config_node.h. */
#include "machine/config/config_node.h"

#include "controlplane/api/admission/node_restriction.h"
#include "lib/codec/names.h"
#include "lib/codec/taint.h"
#include "machine/config/config_check.h"

static bool is_set_by_kubelet(struct str key)
{
    return config_choice(CONFIG_CHOICES("kubernetes.io/hostname", "kubernetes.io/os",
                                        "kubernetes.io/arch", "beta.kubernetes.io/os",
                                        "beta.kubernetes.io/arch"),
                         key);
}

/* A label without a value is an empty one. */
const char *config_check_label(struct config_value *v)
{
    const struct str key = v->json->key;
    if (names_qualified(key))
        return "the key of a label, like disk or example.com/disk";
    if (is_set_by_kubelet(key))
        return "another label: the node sets this one itself";
    if (!node_restriction_allows_label(key))
        return "a label that a node may give itself. Set this one with `kubectl label node`, or "
               "choose a key outside kubernetes.io and k8s.io";
    if (!json_absent(v->json) && !json_is(v->json, JSON_STRING))
        return "a string" CONFIG_QUOTES_HINT;
    return names_label_value(json_str(v->json))
               ? "at most 63 letters, digits, '-', '_' and '.', with a letter or digit at each end"
               : NULL;
}

bool config_taint_ok(struct str text)
{
    struct taint_text unused;
    return taint_parse(text, &unused);
}

const char *config_check_taints(struct config_value *v)
{
    struct taint_text first, second;
    for (const struct json *a = json_first(v->json); a; a = a->next)
        for (const struct json *b = a->next; b; b = b->next)
            if (taint_parse(json_str(a), &first) && taint_parse(json_str(b), &second) &&
                str_eq(first.key, second.key) && str_eq(first.effect, second.effect)) {
                v->json = b;
                return "each key only once with the same effect";
            }
    return NULL;
}

bool config_san_ok(struct str text)
{
    struct net_addr unused;
    return net_addr_parse(text, false, &unused) == 0 || config_host_name_ok(text) ||
           !names_wildcard_subdomain(text);
}
