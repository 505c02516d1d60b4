/* See failures.h. */
#include "node/kubelet/status/failures.h"

#include "lib/loop/failure_reporter.h"
#include "node/kubelet/context.h"
#include "node/kubelet/status/register.h"

struct failure {
    struct list link;
    char *message; /* NULL: out of memory */
    char id[];
};

static struct failure *find(const struct node *n, const char *id)
{
    struct failure *f;
    LIST_EACH (f, node_failures(n), link)
        if (cstr_eq(f->id, id))
            return f;
    return NULL;
}

static struct failure *add(struct node *n, const char *id)
{
    const size_t size = strlen(id) + 1;
    struct failure *f = mem_zalloc(sizeof *f + size);
    if (!f)
        return NULL;
    memcpy(f->id, id, size);
    list_push_back(node_failures(n), &f->link);
    return f;
}

static void failure_free(struct failure *f)
{
    list_remove(&f->link);
    mem_free(f->message);
    mem_free(f);
}

static void report(void *ctx, const char *id, const struct failure_report *r)
{
    const char *message = r ? r->message : NULL;
    struct node *n = ctx;
    struct failure *f = find(n, id);
    if (!f && (!message || !(f = add(n, id))))
        return;
    if (!message)
        failure_free(f);
    else if (f->message && cstr_eq(f->message, message))
        return;
    else
        node_text_set(&f->message, message);
    registration_refresh(n->registration);
}

void node_failures_init(struct node *n)
{
    list_init(node_failures(n));
    *loop_failure_reporter(n->loop) = (struct failure_reporter){report, n};
}

void node_failures_done(struct node *n)
{
    struct failure *f, *next;
    *loop_failure_reporter(n->loop) = (struct failure_reporter){0};
    LIST_EACH_SAFE (f, next, node_failures(n), link)
        failure_free(f);
}

const char *node_failures_message(const struct node *n, struct arena *a)
{
    const char *all = NULL;
    const struct failure *f;
    LIST_EACH (f, node_failures(n), link)
        if (f->message)
            all = all ? arena_printf(a, "%s; %s", all, f->message) : f->message;
    return all;
}
