/* Warning events for CAs and for workers' certificates that are about to expire. */
#include <stdlib.h>

#include "controlplane/keys/rotation/ca_controller_int.h"
#include "kube/health/expiry.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/codec/time.h"

enum { REPEAT_S = 30 * 60 /* events last an hour */, PREVIOUS_WARNING_S = 90 * 24 * 3600 };

static void warn(struct ca_pass *pass, const char *node_name, const char *reason,
                 const char *message)
{
    struct arena *a = pass->arena;
    struct json *node = json_new(a, JSON_OBJECT), *meta = json_object_at(a, node, "metadata");
    json_set_cstr(a, node, "apiVersion", "v1");
    json_set_cstr(a, node, "kind", "Node");
    json_set_cstr(a, meta, "name", node_name);
    json_set_cstr(a, meta, "uid", node_name); /* as kubelets refer to their own */
    if (a->failed)
        return;
    log_warn("%s", message);
    plan_event(pass->plan, node, "Warning", reason, CA_COMPONENT, message);
}

static void warn_of_ca(struct ca_pass *pass, size_t index, enum ca_kind kind)
{
    const struct ca_certificates *ca = &pass->set.at[index].ca[kind];
    const char *own_node = ca_member_options(pass->controller->o.member)->node_name;
    const int64_t left_s = ca->not_after_s - pass->now_s;
    char when[TIME_TEXT];
    time_format(ca->not_after_s * 1000000, when);
    if (index == pass->set.signing && left_s < ca_rotation_margin_s(ca))
        warn(pass, own_node, "CAExpiring",
             arena_printf(pass->arena,
                          "The %s CA expires at %s and is being replaced. If this warning repeats, "
                          "see kubectl get keyrotations",
                          kind == CA_PEER ? "peer" : "cluster", when));
    else if (index < pass->set.signing && kind == CA_CLUSTER && left_s > 0 &&
             left_s < PREVIOUS_WARNING_S)
        warn(pass, own_node, "PreviousCAExpiring",
             arena_printf(pass->arena,
                          "A previous cluster CA expires at %s. Renew the kubeconfigs, and restart "
                          "the pods, that are older than its rotation",
                          when));
}

static bool warn_of_node(void *ctx, struct object *o)
{
    struct ca_pass *pass = ctx;
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct str when =
        json_str(json_get(json_path(object_json(o, &a), "metadata.annotations"), NODE_EXPIRY));
    const int64_t left_s = time_text_ms(when, INT64_MAX) / 1000 - pass->now_s;
    if (left_s <= 0)
        warn(pass, o->name, "NodeCertificateExpired",
             arena_printf(pass->arena,
                          "The certificate of node %s expired at %s. The node requests a new one "
                          "when it reaches the API",
                          o->name, when.p));
    else if (left_s < CERTIFICATE_WARNING_S)
        warn(pass, o->name, "NodeCertificateExpiring",
             arena_printf(pass->arena,
                          "The certificate of node %s expires at %s and has not been renewed. "
                          "Check that the node is running, and see kubectl get csr",
                          o->name, when.p));
    return true;
}

void ca_expiry_warn(struct ca_pass *pass)
{
    struct ca_controller *c = pass->controller;
    if (llabs(pass->now_s - c->warned_s) < REPEAT_S)
        return;
    c->warned_s = pass->now_s;
    for (size_t i = pass->set.trusted_from; i <= pass->set.signing; i++)
        for (int kind = 0; kind < CA_KINDS; kind++)
            warn_of_ca(pass, i, (enum ca_kind)kind);
    cache_each(c->nodes, warn_of_node, pass);
}
