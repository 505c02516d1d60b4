/* What a dry run of a NodeConfiguration says about the nodes. See node_configuration.h. */
#include "controlplane/api/machine/node_configuration.h"

#include "controlplane/api/machine/machine.h"
#include "controlplane/api/server.h"
#include "lib/ipc/role.h"

enum { NODES_MAX = 500, GROUPS_MAX = 10, NAMES_MAX = 10, TEXT_MAX_BYTES = 4096 };

/* Nodes with the same outcome share a warning. */
struct group {
    const char *outcome, *names;
    unsigned count;
};

struct preview {
    struct write *w;
    struct node_configurations before, after;
    struct arena scratch; /* of one node */
    struct group groups[GROUPS_MAX];
    unsigned affected, left_out;
};

static void add(struct preview *p, const char *name, const char *outcome)
{
    struct group *g = p->groups;
    while (g < p->groups + GROUPS_MAX && g->count && !cstr_eq(g->outcome, outcome))
        g++;
    if (g == p->groups + GROUPS_MAX) {
        p->left_out++;
    } else if (!g->count++) {
        g->outcome = arena_strdup(p->w->a, outcome);
        g->names = arena_strdup(p->w->a, name);
    } else if (g->count <= NAMES_MAX && g->names) {
        g->names = arena_printf(p->w->a, "%s, %s", g->names, name);
    }
}

/* Only processes that the node runs. */
static void describe_restarts(struct buf *out, uint32_t roles, const struct json *status)
{
    for (const struct json *p = json_first(json_get(status, "processes")); p; p = p->next) {
        enum role_id id = role_find(json_path_cstr(p, "name"));
        if (id != ROLE_NONE && (roles >> id & 1))
            buf_printf(out, "%s%s", buf_len(out) ? ", " : "would restart ", role_get(id)->name);
    }
    if (!buf_len(out))
        buf_puts(out, "would restart no process");
}

static void examine(struct preview *p, const struct json *node)
{
    struct arena *a = &p->scratch;
    CLEANUP_BUF struct buf outcome;
    struct err err = {0};
    uint32_t roles;
    buf_init(&outcome, TEXT_MAX_BYTES);
    const struct json *before = node_configurations_layers(&p->before, node, a);
    const struct json *after = node_configurations_layers(&p->after, node, a);
    struct str name = json_path_str(node, "metadata.name");
    if (!a->failed && json_equal(before, after))
        return;
    if (++p->affected > NODES_MAX) {
        p->left_out++;
        return;
    }
    const struct json *status = json_get(
        object_load(p->w->api, a, MACHINE_GROUP, "nodemachines", STR(""), name, NULL), "status");
    if (!json_get(status, "configuration"))
        buf_puts(&outcome, "selected, but has not reported its configuration yet");
    else if (p->w->api->configuration_rules->predict(a, before, after, status, &roles, &err) < 0)
        buf_printf(&outcome, "would refuse it: %s", err.text);
    else if ((roles & CONFIGURATION_REBOOTS) && json_get(status, "slots"))
        buf_puts(&outcome, "would reboot");
    else
        describe_restarts(&outcome, roles, status);
    add(p, name.p, buf_cstr(&outcome));
}

static bool visit(void *ctx, struct store_value *v)
{
    struct preview *p = ctx;
    struct json *node;
    arena_clear(&p->scratch);
    if (object_metadata(&p->scratch, store_value_bytes(v), v->mod_revision, &node) == 0)
        examine(p, node);
    else
        p->left_out++;
    return true;
}

void node_configuration_preview(struct write *w, struct json *after)
{
    struct preview p = {.w = w, .before.arena = w->a, .after.arena = w->a};
    if (!w->api->configuration_rules)
        return;
    arena_init(&p.scratch, LIMIT_REQUEST_ARENA);
    int rc = node_configurations_load(w->api, STR(""), &p.before);
    if (rc == 0 && (rc = node_configurations_load(w->api, w->name, &p.after)) == 0 && after)
        rc = node_configurations_add(&p.after, after);
    if (rc == 0)
        rc = node_configuration_each_stored(w->api, "", "nodes", visit, &p);
    arena_done(&p.scratch);
    if (rc < 0 || w->a->failed) {
        request_warn(w->r, "cannot tell which nodes would be affected: out of memory");
        return;
    }
    for (const struct group *g = p.groups; g < p.groups + GROUPS_MAX && g->count; g++)
        if (g->count > NAMES_MAX)
            request_warn(w->r, "%s and %u more: %s", g->names, g->count - NAMES_MAX, g->outcome);
        else
            request_warn(w->r, "%s: %s", g->names, g->outcome);
    if (p.left_out)
        request_warn(w->r, "%u more nodes would be affected", p.left_out);
    if (!p.affected)
        request_warn(w->r, "no node would be affected");
}
