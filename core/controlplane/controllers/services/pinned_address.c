/*
 * Addresses that a Service pins with an annotation of Cilium or kube-vip. Sources: Cilium's "LB
 * IPAM", and kube-vip's "Kubernetes Load-Balancer service".
 *
 * Release 0.2.0 ignored these annotations, and an upgrade must not change an address. So a Service
 * that already has other addresses keeps them, with a warning. The condition records which case it
 * is.
 */
#include "controlplane/controllers/services/load_balancer_int.h"
#include "lib/codec/condition.h"

#define PINNED_CONDITION "machine.keelson.dev/AddressPinned"

const struct json *pinned_address_annotation(const struct json *service)
{
    static const char *const names[] = {"lbipam.cilium.io/ips", "io.cilium/lb-ipam-ips",
                                        "kube-vip.io/loadbalancerIPs"};
    const struct json *all = json_path(service, "metadata.annotations");
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++)
        if (json_str(json_get(all, names[i])).n)
            return json_get(all, names[i]);
    return NULL;
}

static bool has_family(const struct json *service, uint8_t family)
{
    return balancer_family_count(service) == 2 || balancer_family(service, 0) == family;
}

/* Adds the annotation's addresses to a request. Returns what is wrong, or NULL. */
static const char *add_addresses(struct balancer_job *j, struct str list, struct address_request *r)
{
    char text[NET_ADDR_TEXT];
    struct net_addr addr;
    struct str part;
    while (str_split(&list, ',', &part)) {
        if (net_addr_parse(str_trim(part), false, &addr) < 0)
            return "must be a comma-separated list of IP addresses";
        const char **address = &r->address[addr.family == 6];
        net_addr_format(&addr, false, text);
        if (!has_family(j->service, addr.family))
            return "has an address whose family is not in spec.ipFamilies";
        if (**address && !cstr_eq(*address, text))
            return "requests a second address of one family: request only one, also in "
                   "spec.loadBalancerIP and other annotations";
        const char *copy = arena_strdup(j->a, text);
        *address = copy ? copy : "";
    }
    return NULL;
}

static bool is_fulfilled(const struct json *ingress, const struct address_request *r)
{
    unsigned missing = (*r->address[0] != 0) + (*r->address[1] != 0);
    for (const struct json *e = json_first(ingress); e && missing; e = e->next) {
        const char *ip = json_path_cstr(e, "ip");
        missing -= cstr_eq(ip, r->address[0]) || cstr_eq(ip, r->address[1]);
    }
    return !missing && !r->error;
}

bool pinned_address_request(struct balancer_job *j)
{
    const struct json *pin = pinned_address_annotation(j->service);
    const struct json *ingress = balancer_ingress(j->service);
    struct address_request r = j->request;
    if (!pin)
        return false;
    const char *error = add_addresses(j, json_str(pin), &r);
    if (error && !r.error)
        r.error = arena_printf(j->a, "The annotation %s %s", pin->key.p, error);
    if (!address_request_is_specific(&j->request))
        r.address_source = pin->key.p;
    if (json_count(ingress) && !condition_is_true(j->service, PINNED_CONDITION) &&
        !is_fulfilled(ingress, &r))
        return false;
    j->request = r;
    return true;
}

void pinned_address_report(struct balancer_job *j, bool provided, bool requested)
{
    const struct json *pin = pinned_address_annotation(j->service);
    const struct json *ingress = json_path(j->status, "loadBalancer.ingress");
    if (!pin || !provided || !json_count(ingress)) {
        condition_remove(j->status, PINNED_CONDITION);
        return;
    }
    const char *message =
        requested
            ? arena_printf(j->a, "The annotation %s applies", pin->key.p)
            : arena_printf(j->a,
                           "The annotation %s requests %.100s, but the Service keeps the "
                           "address that it had. To change that, also set spec.loadBalancerIP",
                           pin->key.p, json_cstr(pin));
    if (!message)
        return;
    if (!requested &&
        !cstr_eq(message, json_path_cstr(condition_find(j->service, PINNED_CONDITION), "message")))
        plan_event(j->plan, j->service, "Warning", "PinnedAddressIgnored", LB_COMPONENT, message);
    balancer_condition_put(j, PINNED_CONDITION, requested, requested ? "Applied" : "Ignored",
                           message);
}
