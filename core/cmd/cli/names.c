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
    for (const struct names_kind *k = names_kinds; k->placeholder; k++)
        if (names_match(k, placeholder) && names_is_kind(k, word))
            return arena_printf(a, "%s%s", k->prefix, slash + 1) ?: word;
    return word;
}
