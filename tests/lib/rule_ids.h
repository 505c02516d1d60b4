/* For tests that write service rules without the proxy, which assigns their IDs (lib/port/rules.h).
 */
#ifndef TESTS_LIB_RULE_IDS_H
#define TESTS_LIB_RULE_IDS_H

#include "lib/base/assert.h"
#include "lib/port/rules.h"

/* A rule without an affinity ID gets IDs of its own, which follow from its address and port. The
 * result is valid until the next call. */
static inline const struct rules_table *with_rule_ids(const struct rules_table *t)
{
    static struct rules_service rules[10000];
    static struct rules_table copy;
    ASSERT(t->former_count + t->service_count <= sizeof rules / sizeof rules[0]);
    for (size_t i = 0; i < t->former_count + t->service_count; i++) {
        struct rules_service *s = &rules[i];
        *s = i < t->former_count ? t->former[i] : t->services[i - t->former_count];
        if (s->affinity_id)
            continue;
        const uint64_t key[] = {str_hash_stable(str_make(s->vip.ip, sizeof s->vip.ip)), s->vip.port,
                                s->protocol};
        s->affinity_id = (uint32_t)str_hash_stable(str_make(key, sizeof key));
        for (uint32_t which = 0; which < RULES_LISTS; which++)
            s->list_ids[which] = s->affinity_id + which;
    }
    copy = *t;
    copy.former = rules;
    copy.services = rules + t->former_count;
    return &copy;
}

#endif
