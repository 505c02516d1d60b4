/* See ingress_settings.h. */
#include "kube/machine_api/ingress_settings.h"

#include "lib/port/net_prefix.h"

bool ingress_port_parse(struct str text, int64_t *ret_port)
{
    uint64_t port;
    if (str_to_u64(text, &port) < 0 || port > UINT16_MAX)
        return false;
    *ret_port = (int64_t)port;
    return true;
}

bool ingress_count_parse(struct str text, int64_t *ret_count)
{
    int64_t count;
    if (str_to_i64(text, &count) < 0 || count < 0)
        return false;
    *ret_count = count;
    return true;
}

bool ingress_ranges_parse(struct arena *a, struct str text, struct json **ret_list)
{
    struct json *list = json_new(a, JSON_ARRAY);
    struct net_prefix prefix;
    struct str part;
    while (str_split(&text, ',', &part)) {
        if (!(part = str_trim(part)).n)
            continue;
        if (net_addr_parse(part, false, &prefix.addr) == 0) {
            const struct str parts[] = {part, prefix.addr.family == 4 ? STR("/32") : STR("/128")};
            part = arena_join(a, parts, 2);
        }
        if (a->failed || net_prefix_parse(part, &prefix) < 0)
            return false;
        json_append(a, list, json_new_str(a, part));
    }
    *ret_list = list;
    return true;
}

bool ingress_annotations_parse(struct arena *a, struct str text, struct json **ret_object)
{
    struct json *object;
    if (json_parse(a, text, NULL, &object, NULL) < 0 || !json_is(object, JSON_OBJECT))
        return false;
    for (const struct json *member = json_first(object); member; member = member->next)
        if (!json_is(member, JSON_STRING))
            return false;
    *ret_object = object;
    return true;
}
