/* See nat_report.h. */
#include "controlplane/join/nat_report.h"

#include "kube/machine_api/dns_endpoints.h"
#include "lib/base/limits.h"

static void report(void *ctx)
{
    struct nat_report *r = ctx;
    CLEANUP_ARENA struct arena a;
    const struct object *node = cache_get(r->self, "", r->node_name);
    const struct str value = api_client_behind_nat(r->api) ? STR("true") : STR("");
    arena_init(&a, LIMIT_REQUEST_ARENA);
    if (node && r->known)
        node_writer_sync(&r->writer, &a, object_read(node, &a),
                         node_annotation_patch(&a, NODE_BEHIND_NAT, value), NULL);
}

static void became_known(void *ctx)
{
    struct nat_report *r = ctx;
    r->known = true;
    node_writer_wake(&r->writer);
}

static void node_changed(void *ctx, struct object *old, struct object *new)
{
    (void)old, (void)new;
    node_writer_wake(&((struct nat_report *)ctx)->writer);
}

int nat_report_start(struct nat_report *r, struct api_client *api, struct client *client,
                     struct cache *self, const char *node_name)
{
    static const struct cache_handlers handlers = {.changed = node_changed};
    if (r->api)
        return 0;
    *r = (struct nat_report){.api = api, .self = self, .node_name = node_name};
    node_writer_init(&r->writer, &(struct node_writer_options){.client = client,
                                                               .node_name = node_name,
                                                               .subject = "NAT annotation",
                                                               .ready = report,
                                                               .ctx = r});
    api_client_on_nat_known(api, became_known, r);
    return cache_listen(self, &handlers, r, &r->listener);
}

void nat_report_done(struct nat_report *r)
{
    if (r->api)
        api_client_on_nat_known(r->api, NULL, NULL);
    if (r->listener)
        cache_unlisten(r->listener);
    node_writer_done(&r->writer);
}
