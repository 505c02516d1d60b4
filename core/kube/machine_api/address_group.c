/* See address_group.h. */
#include "kube/machine_api/address_group.h"

#include "lib/base/limits.h"
#include "lib/port/crypto.h"
#include "lib/port/rules.h"

enum { NAME_DIGEST_BYTES = 10 };

const struct json *address_group_of_peer(const struct json *peer)
{
    return json_absent(json_get(peer, "ipBlock")) ? peer : NULL;
}

const struct json *address_group_of_port(struct arena *a, const struct json *port)
{
    struct json *spec = json_is(json_get(port, "port"), JSON_STRING) ? json_clone(a, port) : NULL;
    return spec && json_object_at(a, spec, "namespaceSelector") ? spec : NULL;
}

/* An absent selector is no restriction here. */
static int read_selector(struct arena *a, const struct json *j, struct selector *ret)
{
    struct err ignored = {0};
    *ret = (struct selector){0};
    return json_absent(j) ? 0 : selector_from_object(a, j, ret, &ignored);
}

int address_group_init(struct address_group *g, struct arena *a, const char *namespace,
                       const struct json *spec)
{
    const struct json *namespaces = json_get(spec, "namespaceSelector");
    g->namespace = json_absent(namespaces) ? namespace : NULL;
    g->spec = spec;
    int rc = read_selector(a, json_get(spec, "podSelector"), &g->pods);
    return rc < 0 ? rc : read_selector(a, namespaces, &g->namespaces);
}

const char *address_group_name(struct arena *a, const struct json *spec)
{
    struct buf text CLEANUP_BUF = {0};
    uint8_t digest[SHA256_BYTES];
    buf_init(&text, LIMIT_OBJECT_BYTES);
    json_write(&text, spec);
    sha256_of(buf_str(&text), digest);
    buf_consume(&text, buf_len(&text));
    for (size_t i = 0; i < NAME_DIGEST_BYTES; i++)
        buf_printf(&text, "%02x", digest[i]);
    a->failed |= text.failed;
    return text.failed ? NULL : arena_str(a, buf_str(&text)).p;
}

uint16_t address_group_port(const struct named_ports *pod, const struct json *port)
{
    return named_ports_find(pod, json_path_str(port, "port"), json_path_cstr(port, "protocol"));
}

void address_group_add(const struct address_group *g, struct arena *a, const struct json *pod,
                       const struct named_ports *ports, const struct json *namespace_labels,
                       struct json *addresses)
{
    const char *phase = json_path_cstr(pod, "status.phase");
    const bool named = json_path_str(g->spec, "port").n;
    if (g->namespace ? !cstr_eq(g->namespace, json_path_cstr(pod, "metadata.namespace"))
                     : !selector_matches(&g->namespaces, namespace_labels))
        return;
    if (!selector_matches(&g->pods, json_path(pod, "metadata.labels")) ||
        json_path_bool(pod, "spec.hostNetwork", false) || cstr_eq(phase, "Succeeded") ||
        cstr_eq(phase, "Failed"))
        return;
    for (const struct json *j = json_first(json_path(pod, "status.podIPs")); j; j = j->next) {
        struct net_addr addr;
        char text[NET_ADDR_TEXT];
        if (net_addr_parse(json_path_str(j, "ip"), false, &addr) < 0)
            continue;
        addr.port = named ? address_group_port(ports, g->spec) : 0;
        if (addr.port || !named)
            json_append(a, addresses, json_new_cstr(a, net_addr_format(&addr, named, text)));
    }
}
