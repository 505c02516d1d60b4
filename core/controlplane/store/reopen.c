/* See reopen.h. */
#include "controlplane/store/reopen.h"

#include "controlplane/store/store_int.h"

void store_on_reopen(struct store *s, void (*fn)(void *ctx, const char *reason))
{
    s->on_reopen = fn;
}

void store_request_reopen(struct store *s, const char *reason)
{
    if (s->failed)
        return;
    s->failed = true;
    (s->on_reopen ? s->on_reopen : s->o.on_fatal)(s->o.ctx, reason);
}
