/* See address_group.h. */
#include "client/address_group.h"

#include "base/limits.h"
#include "port/crypto.h"
#include "port/rules.h"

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

static uint16_t port_of_container(const struct json *container, const struct json *port)
{
    const enum rules_protocol protocol = rules_protocol_of(json_path_cstr(port, "protocol"));
    for (const struct json *p = json_first(json_get(container, "ports")); p; p = p->next)
        if (str_eq(json_path_str(p, "name"), json_path_str(port, "port")) &&
            rules_protocol_of(json_path_cstr(p, "protocol")) == protocol)
            return (uint16_t)json_path_i64(p, "containerPort", 0);
    return 0;
}

uint16_t address_group_port(const struct json *pod, const struct json *port)
{
    const struct json *c;
    uint16_t number = 0;
    for (c = json_first(json_path(pod, "spec.containers")); c && !number; c = c->next)
        number = port_of_container(c, port);
    for (c = json_first(json_path(pod, "spec.initContainers")); c && !number; c = c->next)
        if (cstr_eq(json_path_cstr(c, "restartPolicy"), "Always"))
            number = port_of_container(c, port);
    return number;
}

void address_group_add(const struct address_group *g, struct arena *a, const struct json *pod,
                       const struct json *namespace_labels, struct json *addresses)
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
        addr.port = named ? address_group_port(pod, g->spec) : 0;
        if (addr.port || !named)
            json_append(a, addresses, json_new_cstr(a, net_addr_format(&addr, named, text)));
    }
}
