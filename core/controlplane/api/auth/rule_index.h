/* Finds the RBAC rules that cover a verb, API group, resource or name without reading all rules. */
#ifndef API_AUTH_RULE_INDEX_H
#define API_AUTH_RULE_INDEX_H

#include "controlplane/api/auth/rules.h"
#include "lib/base/map.h"

/* The lists of a rule. URLs match by prefix, and are not indexed. */
enum rule_level { VERB, GROUP, RESOURCE, NAME, URL, LEVELS };

struct rule_set { /* sorted by address */
    const struct rule **at;
    size_t count;
};

struct rule_index {
    struct rule_set all;       /* of equal rules, only the first */
    struct rule_set unnamed;   /* those for any name */
    struct map by_value[URL];  /* struct rule_set */
    struct map by_subresource; /* the same, of wildcards with a subresource */
};

const struct strs *rule_list(const struct rule *r, enum rule_level level);
/* It points into the arena and the rules. Out of memory sets a->failed. */
void rule_index_init(struct rule_index *x, struct arena *a, const struct rules *rules);
void rule_index_done(struct rule_index *x);
/* Whether the rule lists the value, or a wildcard for it. */
bool rule_index_has(const struct rule_index *x, const struct rule *r, enum rule_level level,
                    struct str value);
/* An upper bound on the number of rules that cover any of the values. */
size_t rule_index_estimate(const struct rule_index *x, enum rule_level level, struct strs values);
/* Those of `among` that cover any of the values. room: for as many as the estimate. */
struct rule_set rule_index_select(const struct rule_index *x, enum rule_level level,
                                  struct strs values, struct rule_set among,
                                  const struct rule **room);

#endif
