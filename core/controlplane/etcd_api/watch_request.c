/* Requests of Watch, decoded. See watch.h. */
#include "lib/codec/protowire.h"
#include "controlplane/etcd_api/watch.h"

enum { NO_PUT = 0, NO_DELETE = 1 };

static void filter(struct watch_create *c, uint64_t which)
{
    c->no_put = c->no_put || which == NO_PUT;
    c->no_delete = c->no_delete || which == NO_DELETE;
}

/* Filters come packed (proto3) or one by one. */
static int take_filters(struct watch_create *c, const struct protowire_field *f)
{
    if (f->wire == PROTOWIRE_VARINT) {
        filter(c, f->value);
        return 0;
    }
    if (f->wire != PROTOWIRE_BYTES)
        return -E_SYNTAX;
    for (size_t i = 0; i < f->bytes.n; i++)
        filter(c, (unsigned char)f->bytes.p[i]); /* those that exist take one byte each */
    return 0;
}

static int take_create(struct watch_create *c, const struct protowire_field *f)
{
    bool text = f->number == 1 || f->number == 2;
    if (f->number == 5)
        return take_filters(c, f);
    if (f->number > 8)
        return 0;
    if (f->wire != (text ? PROTOWIRE_BYTES : PROTOWIRE_VARINT))
        return -E_SYNTAX;
    if (f->number == 1)
        c->key = f->bytes;
    else if (f->number == 2)
        c->end = f->bytes;
    else if (f->number == 3)
        c->start = (int64_t)f->value;
    else if (f->number == 4)
        c->progress = f->value;
    else if (f->number == 6)
        c->prev_kv = f->value;
    else if (f->number == 7)
        c->id = (int64_t)f->value;
    else
        c->fragment = f->value;
    return 0;
}

static int create_decode(struct str m, struct watch_create *ret_create)
{
    struct watch_create c = {0};
    struct protowire_field f;
    int rc;
    while ((rc = protowire_next(&m, &f)) > 0)
        if ((rc = take_create(&c, &f)) < 0)
            return rc;
    if (rc == 0)
        *ret_create = c;
    return rc;
}

int watch_request_decode(struct str m, struct watch_request *ret_request)
{
    struct watch_request r = {0};
    struct protowire_field f;
    uint64_t numbers[5];
    int rc;
    while ((rc = protowire_next(&m, &f)) > 0) {
        if (f.number < WATCH_REQUEST_CREATE || f.number > WATCH_REQUEST_PROGRESS)
            continue;
        if (f.wire != PROTOWIRE_BYTES)
            return -E_SYNTAX;
        r.kind = (enum watch_request_kind)f.number;
        if (r.kind == WATCH_REQUEST_CREATE)
            rc = create_decode(f.bytes, &r.create);
        else if (r.kind == WATCH_REQUEST_CANCEL && (rc = msg_numbers_decode(f.bytes, numbers)) == 0)
            r.cancel_id = (int64_t)numbers[1];
        if (rc < 0)
            return rc;
    }
    if (rc == 0)
        *ret_request = r;
    return rc;
}

struct str watch_prefix(const struct space_range *r)
{
    size_t n = 0;
    if (r->one)
        return r->from;
    while (n < r->from.n && n < r->to.n && r->from.p[n] == r->to.p[n])
        n++;
    /* [xa, xb) is all that begins with xa */
    if (n < r->from.n && r->to.n == n + 1 && (unsigned char)r->from.p[n] + 1 == (unsigned char)r->to.p[n])
        n++;
    return str_make(r->from.p, n);
}
