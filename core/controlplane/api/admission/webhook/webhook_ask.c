/* What goes through admission without being stored: evictions, tokens, connections. */
#include "controlplane/api/admission/webhook/webhook.h"

static struct hook_request request(struct write *w)
{
    return (struct hook_request){.w = w,
                                 .operation = w->operation,
                                 .resource = w->r->resource,
                                 .ns = w->ns,
                                 .name = w->name,
                                 .object = w->view};
}

static void validated(struct write *w, struct json *object)
{
    (void)object;
    w->asked(w);
}

static const struct hook_ops validate_ops = {NULL, validated};

static void mutated(struct write *w, struct json *object)
{
    w->view = object;
    struct hook_request q = request(w);
    if (hooks_validate(&q, &validate_ops) == 0)
        w->asked(w);
}

int hooks_ask(struct write *w, const char *operation, void (*go_on)(struct write *w))
{
    static const struct hook_ops ops = {NULL, mutated};
    w->operation = operation;
    w->asked = go_on;
    struct hook_request q = request(w);
    int rc = hooks_mutate(&q, &ops);
    return rc ? rc : hooks_validate(&q, &validate_ops);
}
