/* AddressPools: addresses for Services of the type LoadBalancer. See machine.h. */
#include "kube/machine_api/address_pool.h"

#include "controlplane/api/machine/machine.h"

enum { RANGES_MAX = 256, LOOPBACK_NET = 127, MULTICAST_NET = 224, LOCAL_NET6 = 0xfe };

static const char *range_error(struct str text)
{
    struct address_range r;
    if (address_range_parse(text, &r) < 0)
        return "must be an IP address (192.0.2.7), a CIDR without host bits (2001:db8::10/124), or "
               "a range of one family, lower address first and without spaces "
               "(192.0.2.10-192.0.2.20)";
    const unsigned first = r.first.ip[0], last = r.last.ip[0];
    if (r.first.family == 6)
        return first == 0 || last >= LOCAL_NET6
                   ? "may include only global and unique local addresses"
                   : NULL;
    if (first == 0 || last >= MULTICAST_NET || (first <= LOOPBACK_NET && last >= LOOPBACK_NET))
        return "may not include unspecified, loopback or multicast addresses";
    return NULL;
}

static void validate(struct write *w)
{
    const struct field *f = FIELD(FIELD(NULL, "spec"), "addresses");
    const struct json *list = json_path(w->object, "spec.addresses");
    int64_t i = 0;
    if (!json_count(list))
        field_required(&w->errors, f, "at least one IP address, CIDR or range");
    if (json_count(list) > RANGES_MAX)
        field_too_many(&w->errors, f, json_count(list), RANGES_MAX);
    for (const struct json *j = json_first(list); j && i < RANGES_MAX; j = j->next, i++)
        field_faults(&w->errors, FIELD_AT(f, i), json_str(j), range_error(json_str(j)));
}

const struct kind kind_address_pool = {
    .group = MACHINE_GROUP,
    .resource = "addresspools",
    .flags = KIND_GENERATION,
    .validate = validate,
};
