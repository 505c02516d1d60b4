/* See runtime_msg.h. */
#include "lib/ipc/runtime_msg.h"

#include "lib/base/field.h"

/* ---- the checks that runtime_calls.h names ---- */

static bool check_addr(void *value)
{
    const struct net_addr *a = value;
    return a->family == 0 || a->family == 4 || a->family == 6;
}

static bool check_prefix(void *value)
{
    struct net_prefix *p = value;
    if (!p->addr.family)
        *p = (struct net_prefix){0};
    return p->bits <= (p->addr.family == 6 ? 128 : 32);
}

static bool check_result(void *value)
{
    struct runtime_result *r = value;
    if (r->rc > 0)
        r->rc = -r->rc;
    if (r->rc <= -E__COUNT)
        r->rc = -E_INTERNAL;
    if (r->rc < 0 && !r->message[0])
        r->message = err_text(r->rc);
    return true;
}

static bool check_pod(void *value)
{
    struct runtime_pod *p = value;
    for (size_t i = p->addr_count; i < RUNTIME_MAX_ADDRS; i++)
        p->addrs[i] = (struct net_addr){0};
    return true;
}

/* A container has a struct runtime_exit if and only if it has been started. */
static bool check_container_exit(void *value)
{
    static const struct runtime_exit unknown;
    struct runtime_container_arguments *c = value;
    if (c->state == RUNTIME_CREATED)
        c->exit = NULL;
    else if (!c->exit)
        c->exit = &unknown;
    return true;
}

/* So that sums of them cannot overflow. */
static void limit_amounts(int64_t *amounts, size_t count)
{
    for (size_t i = 0; i < count; i++)
        if (amounts[i] < 0 || amounts[i] > INT64_MAX / 2)
            amounts[i] = INT64_MAX / 2;
}

static bool check_volume_copy(void *value)
{
    struct volume_copy_call *call = value;
    limit_amounts(call->keep, DISK_UNITS);
    return true;
}

static bool check_disk_request(void *value)
{
    struct disk_space_request *request = value;
    limit_amounts(request->keep, DISK_UNITS);
    limit_amounts(&request->min_host_bytes, 1);
    if (request->grants_unknown)
        request->grants = STR("");
    return field_all_whole(request->grants);
}

static bool check_network(void *value)
{
    const struct runtime_network *n = value;
    return n->pods.addr.family != 0;
}

/* Drivers rely on IPv4 being first and IPv6 second. */
static void order_prefixes(struct net_prefix pair[2])
{
    struct net_prefix by_family[2] = {0};
    for (int i = 0; i < 2; i++)
        if (pair[i].addr.family)
            by_family[pair[i].addr.family == 6] = pair[i];
    memcpy(pair, by_family, sizeof by_family);
}

static void order_addrs(struct net_addr pair[2])
{
    struct net_addr by_family[2] = {0};
    for (int i = 0; i < 2; i++)
        if (pair[i].family)
            by_family[pair[i].family == 6] = pair[i];
    memcpy(pair, by_family, sizeof by_family);
}

static bool check_source(const void *element)
{
    const struct net_prefix *source = element;
    return source->addr.family != 0;
}

static bool check_service(void *value)
{
    const struct rules_service *s = value;
    return s->protocol == RULES_TCP || s->protocol == RULES_UDP || s->protocol == RULES_SCTP;
}

static bool check_rules(void *value)
{
    struct rules_table *t = value;
    order_prefixes(t->pods);
    order_prefixes(t->cluster);
    return (t->partial || !t->former_count) && memchr(t->scheduler, 0, sizeof t->scheduler);
}

static bool check_policy(void *value)
{
    const struct policy_table *t = value;
    return t->partial || !t->former_count;
}

static bool check_tunnel_end(void *value)
{
    struct tunnel_end *end = value;
    order_prefixes(end->pods);
    order_addrs(end->address);
    return true;
}

static bool check_routes(void *value)
{
    struct runtime_routes *routes = value;
    order_prefixes(routes->cluster);
    return true;
}

static bool check_attach_addrs(void *value)
{
    const struct runtime_check_attach_arguments *a = value;
    return a->addrs[0].family == 4 && a->addrs[1].family != 4;
}

static bool check_socket_target(void *value)
{
    const struct check_socket *request = value;
    return request->to.family != 0;
}

/* ---- layouts ---- */

/* clang-format off */
#define AS_PACKED(c, type, name, ...) __VA_ARGS__,
#define REPLY(name, ...) \
    PACKED_LAYOUT(runtime_##name##_arguments, EACH_PARAMETER(AS_PACKED, , __VA_ARGS__))
#define CALL(name, callbacks, ...) REPLY(name, __VA_ARGS__)
#define ENTRY(name, ...) [RUNTIME_MSG_##name] = runtime_##name##_arguments_layout,

RUNTIME_STRUCTS(PACKED_LAYOUT)
RUNTIME_CALLS(CALL)
RUNTIME_REPLIES(REPLY)

static const struct packed_layout *(*const layouts[RUNTIME_MSG__COUNT])(void) = {
    RUNTIME_CALLS(ENTRY) RUNTIME_REPLIES(ENTRY)
};
/* clang-format on */

_Static_assert(sizeof(struct runtime_ops) == RUNTIME_MSG_done * sizeof(void (*)(void)),
               "each member of struct runtime_ops but `listen` needs a row in RUNTIME_CALLS");

const struct packed_layout *runtime_msg_layout(uint16_t type)
{
    return type > RUNTIME_NOTHING && type < RUNTIME_MSG__COUNT ? layouts[type]() : NULL;
}

/* ---- messages ---- */

void runtime_msg_encode(enum runtime_msg_type type, const void *arguments, struct buf *body,
                        struct packed_fds *ret_fds)
{
    buf_clear(body);
    ret_fds->count = 0;
    field_put(body, RT_ARGUMENTS, STR(""));
    packed_put(runtime_msg_layout(type), arguments, body, ret_fds);
    if (!body->failed) /* the field's length is known only now */
        put_le((unsigned char *)body->data + body->head + 1, buf_len(body) - FIELD_HEAD, 4);
}

int runtime_msg_decode(struct arena *a, struct imsg_in *m, union runtime_arguments *ret_arguments)
{
    const struct packed_layout *layout = runtime_msg_layout(m->type);
    struct packed_fds fds = {0};
    struct str bytes;
    unsigned used = 0;
    if (!layout || !imsg_get(m, RT_ARGUMENTS, &bytes))
        return -E_SYNTAX;
    for (unsigned i = 0; i < m->fd_count; i++)
        if (m->fds[i] >= 0) /* the channel has taken that of a bulk message */
            fds.at[fds.count++] = m->fds[i];
    const int rc = packed_get(layout, bytes, &fds, a, ret_arguments, &used);
    while (used--)
        imsg_take_fd(m);
    return rc;
}
