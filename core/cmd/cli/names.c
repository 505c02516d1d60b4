/* See names.h. */
#include "cmd/cli/names.h"

#include "cmd/cli/session.h"

const struct names_kind names_kinds[] = {
    {"NODE", "/api/v1", "nodes", "no", "", false},
    {"CLAIM", "/api/v1", "persistentvolumeclaims", "pvc", "", true},
    {"CLAIM", NULL, "persistentvolumes", "pv", "pv/", false},
    {"DELETED-CLAIM", NULL, "persistentvolumeclaims", "pvc", "", true},
    {"DELETED-CLAIM", NULL, "persistentvolumes", "pv", "pv/", false},
    {"PLACE", "/api/v1", "nodes", "no", "", false},
    {"PLACE", "/api/v1", "persistentvolumeclaims", "pvc", "pvc/", true},
    {"PLACE", NULL, "persistentvolumes", "pv", "pv/", false},
    {"NAMESPACE", "/api/v1", "namespaces", "ns", "", false},
    {"CLASS", "/apis/storage.k8s.io/v1", "storageclasses", "sc", "", false},
    {"BACKUP", MACHINE_API, "backups", NULL, "", false},
    {"UPGRADE", MACHINE_API, "upgrades", NULL, "", false},
    {0},
};

bool names_match(const struct names_kind *k, struct str placeholder)
{
    str_split(&(struct str){placeholder.p, placeholder.n}, ',', &placeholder);
    return str_is(placeholder, k->placeholder);
}

bool names_is_kind(const struct names_kind *k, const char *word)
{
    const struct str kind = str_make(word, strcspn(word, "./"));
    const size_t n = strlen(k->plural), ending = str_ends(str_of(k->plural), STR("sses")) ? 2 : 1;
    return strchr(word, '/') && (str_is(kind, k->short_name ? k->short_name : k->plural) ||
                                 str_eq_nocase(kind, str_make(k->plural, n)) ||
                                 str_eq_nocase(kind, str_make(k->plural, n - ending)));
}

const char *names_without_kind(struct arena *a, struct str placeholder, const char *word)
{
    const char *slash = strchr(word, '/');
    if (!slash || !slash[1])
        return word;
    const char *comma = str_find_byte(placeholder, ',') >= 0 ? strchr(word, ',') : NULL;
    const char *first = comma ? arena_strndup(a, word, (size_t)(comma - word)) : NULL;
    if (first)
        return arena_printf(a, "%s,%s", names_without_kind(a, placeholder, first),
                            names_without_kind(a, placeholder, comma + 1))
                   ?: word;
    for (const struct names_kind *k = names_kinds; k->placeholder; k++)
        if (names_match(k, placeholder) && names_is_kind(k, word))
            return arena_printf(a, "%s%s", k->prefix, slash + 1) ?: word;
    return word;
}

void names_explain(const char *path, struct str missing, struct err *err)
{
    static const struct {
        const char *plural, *noun, *lister;
    } kinds[] = {{"nodes", "a node", "kubectl get nodes"},
                 {"nodemachines", "a node", "kubectl get nodes"},
                 {"persistentvolumeclaims", "a claim", "keelson volume list"},
                 {"persistentvolumes", "a volume", "keelson volume list"},
                 {"backups", "a Backup", "keelson backup list"},
                 {"upgrades", "an Upgrade", "kubectl get upgrades"}};
    const struct err before = *err;
    struct str rest = str_make(path, strcspn(path, "?")), plural = STR(""), ns = STR(""), name;
    for (; str_split(&rest, '/', &name); plural = name) {
        const ptrdiff_t slash = str_find(name, STR("%2F"));
        if (str_is(plural, "namespaces")) {
            ns = name;
            name = STR(""); /* a namespace may be named like a resource */
        }
        for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++) {
            if (!str_is(plural, kinds[i].plural))
                continue;
            if (slash >= 0)
                err_set(err, before.code, "'%.*s/%.*s' is not the name of %s%s; see: %s",
                        (int)slash, name.p, (int)(name.n - (size_t)slash - 3), name.p + slash + 3,
                        kinds[i].noun, ns.n ? " (give the namespace with -n)" : "",
                        kinds[i].lister);
            else if (missing.n && str_eq(missing, name))
                err_set(err, before.code, "%s%s" STR_FMT "; see: %s", before.text,
                        ns.n ? " in the namespace " : "", STR_ARG(ns), kinds[i].lister);
            return;
        }
    }
}
