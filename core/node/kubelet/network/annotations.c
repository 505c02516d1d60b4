/* A pod's network annotations (bandwidth, secondary networks) as CNI capability arguments. */
#include "lib/base/limits.h"
#include "lib/codec/quantity.h"
#include "lib/port/rules.h"
#include "node/kubelet/context.h"
#include "node/kubelet/network/network.h"
#include "node/kubelet/pod.h"
#include "node/kubelet/status/events.h"

#define NETWORKS "machine.keelson.dev/networks"
static const int64_t RATE_MIN = 1000, RATE_MAX = 1000000000000000; /* upstream's, in bit/s */

static const struct {
    const char *annotation, *rate, *burst;
} directions[] = {{"kubernetes.io/ingress-bandwidth", "ingressRate", "ingressBurst"},
                  {"kubernetes.io/egress-bandwidth", "egressRate", "egressBurst"}};

static int put_bandwidth(struct arena *a, const struct json *notes, struct json *to,
                         struct err *err)
{
    enum { BURST_MIN_BITS = 8 * 32 * 1024 };
    for (int i = 0; i < 2; i++) {
        const struct json *note = json_get(notes, directions[i].annotation);
        if (!note)
            continue;
        const int64_t rate = quantity_text_value(json_str(note)),
                      burst = rate / 10 + BURST_MIN_BITS;
        if (rate < RATE_MIN || rate > RATE_MAX)
            return err_set(err, E_INVALID,
                           "the annotation %s must be in bits per second, from 1k to 1P, like 10M",
                           directions[i].annotation);
        struct json *bandwidth = json_object_at(a, to, "bandwidth");
        json_set_i64(a, bandwidth, directions[i].rate, rate);
        json_set_i64(a, bandwidth, directions[i].burst, burst < INT32_MAX ? burst : INT32_MAX);
    }
    return 0;
}

static void put_networks(struct arena *a, struct str rest, struct json *to)
{
    struct str selection, name;
    for (int n = 0; n <= RUNTIME_MAX_ADDRS && rest.n && str_split(&rest, ',', &selection); n++) {
        struct json *one =
            json_append(a, json_array_at(a, to, "networks"), json_new(a, JSON_OBJECT));
        if (str_split(&selection, '=', &name))
            json_set_str(a, one, "name", str_trim(name));
        if (selection.n)
            json_set_str(a, one, "ip", str_trim(selection));
    }
}

static void put_ranges(struct arena *a, const struct net_prefix *ranges, struct json *to)
{
    char ip[NET_ADDR_TEXT];
    for (int i = 0; ranges && i < 2 && ranges[i].addr.family; i++) {
        struct json *set =
            json_append(a, json_array_at(a, to, "ipRanges"), json_new(a, JSON_ARRAY));
        const char *text =
            arena_printf(a, "%s/%u", net_addr_format(&ranges[i].addr, false, ip), ranges[i].bits);
        json_set_str(a, json_append(a, set, json_new(a, JSON_OBJECT)), "subnet", str_of(text));
    }
}

bool network_annotations(struct step *s, struct str *ret_json)
{
    const struct network *w = s->pod->node->network;
    const struct json *notes = json_path(s->tree, "metadata.annotations");
    struct json *all = json_new(s->a, JSON_OBJECT);
    struct buf text CLEANUP_BUF = {0};
    struct err err = {0};
    if (!network_is_host(s->pod) && put_bandwidth(s->a, notes, all, &err) < 0) {
        events_pod(s->pod, NULL, "Warning", "FailedCreatePodSandBox",
                   "Failed to create pod sandbox: %s", err.text);
        return false;
    }
    put_networks(s->a, json_str(json_get(notes, NETWORKS)), all);
    if (network_by_plugins(w)) {
        put_ranges(s->a, network_range(w), all);
        if (notes)
            json_set(s->a, all, "io.kubernetes.cri.pod-annotations", json_clone(s->a, notes));
    }
    buf_init(&text, LIMIT_OBJECT_BYTES);
    if (json_count(all))
        json_write(&text, all);
    *ret_json = arena_str(s->a, buf_str(&text));
    return !text.failed;
}
