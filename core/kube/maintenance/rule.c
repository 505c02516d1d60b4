/*
 * A node may go down if all of these hold:
 *  1. The control plane works without it, and without the members that are down or hold the lock.
 *  2. It can take the lock. Workers share it, up to max_unavailable. A control plane node or a
 *     configuration change has it alone.
 *  3. For an upgrade, its replicated volumes work without it (volumes.c).
 * The removal of a Member needs only the first: it is the remedy for a dead holder.
 */
#include <stdarg.h>

#include "kube/maintenance/maintenance.h"
#include "lib/base/str_buffer.h"

enum { NAMES_MAX = 10, MESSAGE_BYTES = 2048 };

const char *maintenance_message(const struct maintenance *m, const char *fmt, ...)
{
    char text[MESSAGE_BYTES];
    va_list args;
    va_start(args, fmt);
    str_shorten_vformat(text, sizeof text, fmt, args);
    va_end(args);
    const char *copy = arena_strdup(m->arena, text);
    return copy ? copy : "out of memory";
}

static const char *cause_name(const struct maintenance *m, const struct maintenance_node *n,
                              unsigned causes)
{
    if (causes & MAINTENANCE_UPGRADE)
        return n->upgrade ? maintenance_message(m, "Upgrade %s", n->upgrade) : "upgrade";
    return causes & MAINTENANCE_CONFIGURATION ? "configuration change"
           : causes & MAINTENANCE_RESET       ? "reset"
           : causes & MAINTENANCE_REBOOT      ? "reboot"
           : causes & MAINTENANCE_SHUTDOWN    ? "shutdown"
                                              : "not Ready";
}

static unsigned all_causes(const struct maintenance_node *n)
{
    return n->causes.held | n->causes.down;
}

/* ---- the control plane ---- */

static bool is_quorum(unsigned available, unsigned voters)
{
    return available > voters / 2;
}

bool maintenance_has_quorum_without(const struct maintenance *m, uint64_t id)
{
    unsigned voters = 0, connected = 0;
    for (const struct maintenance_voter *v = m->voters; v < m->voters + m->voter_count; v++) {
        voters += v->id != id;
        connected += v->id != id && v->connected;
    }
    return is_quorum(connected, voters);
}

/* The control plane nodes besides one. */
struct others {
    unsigned count, available;
    const char *problem; /* of one that is not available */
};

static void count_other(struct others *o, const char *problem)
{
    o->count++;
    if (problem)
        o->problem = problem;
    else
        o->available++;
}

static const char *describe_down(const struct maintenance *m, const struct maintenance_node *n,
                                 unsigned causes)
{
    return causes ? maintenance_message(m, "%s is out of service (%s)", n->name,
                                        cause_name(m, n, causes))
                  : NULL;
}

static const struct maintenance_node *node_of(const struct maintenance *m, uint64_t id)
{
    const struct maintenance_node *n = m->nodes;
    while (n && n->member_id != id)
        n = n->next;
    return n;
}

/* A removal does not wait for a drain, which may be waiting for it. If the member is lost either
 * way, keeping its vote would help nobody, so only connections count. */
static struct others other_voters(const struct maintenance *m, const struct maintenance_voter *own,
                                  bool removal, bool lost)
{
    struct others o = {0};
    for (const struct maintenance_voter *v = m->voters; v < m->voters + m->voter_count; v++) {
        const struct maintenance_node *n = node_of(m, v->id);
        if (v == own || (!n && v->connected)) /* its Member is deleted: it is about to leave */
            continue;
        if (!n)
            count_other(
                &o, maintenance_message(m, "%016llx is not connected", (unsigned long long)v->id));
        else if (!v->connected)
            count_other(&o, maintenance_message(m, "%s is not connected", n->name));
        else if (removal)
            count_other(&o, lost ? NULL : describe_down(m, n, n->causes.down));
        else if (v->lagging)
            count_other(&o, maintenance_message(m, "%s has not caught up", n->name));
        else
            count_other(&o, describe_down(m, n, all_causes(n)));
    }
    return o;
}

static const char *check_only_control_plane(enum maintenance_cause cause)
{
    switch (cause) {
    case MAINTENANCE_REMOVAL:
        return "it is the only voting member: removing it would destroy the cluster";
    case MAINTENANCE_RESET:
        return "it is the last control plane node, so the cluster would be destroyed";
    case MAINTENANCE_REBOOT:
    case MAINTENANCE_SHUTDOWN:
        return "this is the only control plane node: the API is unavailable until it has started "
               "again";
    default:
        return NULL;
    }
}

static const char two_members[] =
    "with two control plane nodes, the API is unavailable while either reboots: add a third, or "
    "set spec.allowQuorumLoss";

const char *maintenance_check_two_members(const struct maintenance *m)
{
    return m->voter_count == 2 && !m->allow_quorum_loss ? two_members : NULL;
}

static const char *check_quorum(const struct maintenance *m, const struct maintenance_node *n,
                                const struct maintenance_voter *own, enum maintenance_cause cause)
{
    const bool removal = cause == MAINTENANCE_REMOVAL;
    const bool leaves = removal || cause == MAINTENANCE_RESET;
    const struct others o = other_voters(m, own, removal, !own->connected || n->forced_reset);
    const unsigned voters = o.count + !leaves;
    if (!o.count)
        return check_only_control_plane(cause);
    if (is_quorum(o.available, voters))
        return NULL;
    if (leaves)
        return maintenance_message(
            m,
            "only %u of the other %u voting members are available, so the cluster would "
            "lose quorum: member %s. Wait for it, or repair or remove it first",
            o.available, o.count, o.problem);
    if (cause == MAINTENANCE_REBOOT || cause == MAINTENANCE_SHUTDOWN)
        return maintenance_message(
            m,
            "the cluster loses quorum until this node has started again: only %u of %u "
            "voting members remain available%s%s",
            o.available, voters, o.problem ? ", and " : "", o.problem ? o.problem : "");
    if (o.problem)
        return maintenance_message(m, "its %s would lose quorum: member %s",
                                   cause == MAINTENANCE_UPGRADE ? "reboot" : "restart", o.problem);
    return cause == MAINTENANCE_UPGRADE && !m->allow_quorum_loss ? two_members : NULL;
}

/* With an external etcd, one API server is enough. */
static const char *check_api_servers(const struct maintenance *m, const struct maintenance_node *n,
                                     enum maintenance_cause cause)
{
    struct others o = {0};
    for (const struct maintenance_node *other = m->nodes; other; other = other->next)
        if (other != n && other->serves_api)
            count_other(&o, describe_down(m, other, all_causes(other)));
    if (!o.count)
        return check_only_control_plane(cause);
    return o.available ? NULL
                       : maintenance_message(m, "it is the last control plane node in service: %s",
                                             o.problem);
}

static const char *check_control_plane(const struct maintenance *m,
                                       const struct maintenance_node *n,
                                       enum maintenance_cause cause)
{
    bool has_members = false;
    for (const struct maintenance_voter *v = m->voters; v < m->voters + m->voter_count; v++) {
        if (v->id == n->member_id)
            return check_quorum(m, n, v, cause);
        has_members |= node_of(m, v->id) != NULL;
    }
    if (has_members || cause == MAINTENANCE_REMOVAL)
        return NULL;
    /* A single replica has no Member if nobody can join it. */
    return m->voter_count ? check_only_control_plane(cause) : check_api_servers(m, n, cause);
}

bool maintenance_stops_api(const struct maintenance *m, const char *node)
{
    const struct maintenance_node *n = maintenance_find(m, node);
    return n->control_plane && check_control_plane(m, n, MAINTENANCE_REBOOT);
}

/* ---- the lock ---- */

struct holders {
    int64_t count;
    bool exclusive;
    const char *names;
};

static struct holders holders_besides(const struct maintenance *m,
                                      const struct maintenance_node *own, bool only_down,
                                      bool with_names)
{
    struct holders h = {.names = ""};
    for (const struct maintenance_node *n = m->nodes; n; n = n->next) {
        if (n == own || !n->causes.held || (only_down && !n->causes.down))
            continue;
        h.exclusive |= n->control_plane || (n->causes.held & MAINTENANCE_CONFIGURATION);
        if (h.count++ < NAMES_MAX && with_names)
            h.names = maintenance_message(m, "%s%s%s (%s)", h.names, h.names[0] ? ", " : "",
                                          n->name, cause_name(m, n, all_causes(n)));
    }
    if (h.count > NAMES_MAX && with_names)
        h.names =
            maintenance_message(m, "%s and %lld more", h.names, (long long)h.count - NAMES_MAX);
    return h;
}

const char *maintenance_holders(const struct maintenance *m)
{
    return holders_besides(m, NULL, false, true).names;
}

static const char *check_lock(const struct maintenance *m, const struct maintenance_node *n,
                              struct maintenance_request request)
{
    const unsigned unfinished = all_causes(n) & ~(unsigned)request.cause;
    const struct holders h = holders_besides(m, n, request.drained, false);
    const bool shared =
        !h.exclusive && !n->control_plane && request.cause != MAINTENANCE_CONFIGURATION;
    if (unfinished)
        return maintenance_message(m, "its %s has not finished", cause_name(m, n, unfinished));
    if (!h.count || (shared && h.count < m->max_unavailable))
        return NULL;
    return maintenance_message(m, "%s by %s",
                               shared && request.cause == MAINTENANCE_UPGRADE
                                   ? "spec.maxUnavailable is used up"
                                   : "the maintenance lock is held",
                               holders_besides(m, n, request.drained, true).names);
}

const char *maintenance_check(const struct maintenance *m, struct maintenance_request request)
{
    const struct maintenance_node *n = maintenance_find(m, request.node);
    const char *why = n->control_plane ? check_control_plane(m, n, request.cause) : NULL;
    if (why || request.cause == MAINTENANCE_REMOVAL)
        return why;
    why = check_lock(m, n, request);
    return why || request.cause != MAINTENANCE_UPGRADE ? why
                                                       : maintenance_check_volumes(m, request);
}
