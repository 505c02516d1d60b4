/* See msg.h. Fields that are not known are passed over, as protobuf wants it. */
#include "controlplane/etcd_api/msg.h"

#include "controlplane/etcd_api/space.h"

enum { EVENT_DELETE = 1 };

/* Each message is a function that takes one field; this runs it over all of them. */
static int each(struct str m, int (*take)(void *to, const struct protowire_field *f), void *to)
{
    struct protowire_field f;
    int rc;
    while ((rc = protowire_next(&m, &f)) > 0)
        if ((rc = take(to, &f)) < 0)
            return rc;
    return rc;
}

static int text(const struct protowire_field *f, struct str *to)
{
    if (f->wire != PROTOWIRE_BYTES)
        return -E_SYNTAX;
    *to = f->bytes;
    return 0;
}

static int number(const struct protowire_field *f, uint64_t *to)
{
    if (f->wire != PROTOWIRE_VARINT)
        return -E_SYNTAX;
    *to = f->value;
    return 0;
}

static int integer(const struct protowire_field *f, int64_t *to)
{
    uint64_t v;
    int rc = number(f, &v);
    if (rc == 0)
        *to = (int64_t)v;
    return rc;
}

static int flag(const struct protowire_field *f, bool *to)
{
    uint64_t v;
    int rc = number(f, &v);
    if (rc == 0)
        *to = v != 0;
    return rc;
}

static int take_range(void *to, const struct protowire_field *f)
{
    struct msg_range *r = to;
    switch (f->number) {
    case 1:
        return text(f, &r->key);
    case 2:
        return text(f, &r->end);
    case 3:
        return integer(f, &r->limit);
    case 4:
        return integer(f, &r->revision);
    case 5:
        return number(f, &r->sort);
    case 6:
        return number(f, &r->target);
    case 7:
        return flag(f, &r->serializable);
    case 8:
        return flag(f, &r->keys_only);
    case 9:
        return flag(f, &r->count_only);
    case 10:
        return integer(f, &r->min_mod);
    case 11:
        return integer(f, &r->max_mod);
    case 12:
        return integer(f, &r->min_create);
    case 13:
        return integer(f, &r->max_create);
    }
    return 0;
}

int msg_range_decode(struct str m, struct msg_range *ret_range)
{
    struct msg_range r = {0};
    int rc = each(m, take_range, &r);
    if (rc == 0)
        *ret_range = r;
    return rc;
}

static int take_put(void *to, const struct protowire_field *f)
{
    struct msg_put *p = to;
    switch (f->number) {
    case 1:
        return text(f, &p->key);
    case 2:
        return text(f, &p->value);
    case 3:
        return integer(f, &p->lease);
    case 4:
        return flag(f, &p->prev_kv);
    case 5:
        return flag(f, &p->ignore_value);
    case 6:
        return flag(f, &p->ignore_lease);
    }
    return 0;
}

int msg_put_decode(struct str m, struct msg_put *ret_put)
{
    struct msg_put p = {0};
    int rc = each(m, take_put, &p);
    if (rc == 0)
        *ret_put = p;
    return rc;
}

static int take_delete(void *to, const struct protowire_field *f)
{
    struct msg_delete *d = to;
    switch (f->number) {
    case 1:
        return text(f, &d->key);
    case 2:
        return text(f, &d->end);
    case 3:
        return flag(f, &d->prev_kv);
    }
    return 0;
}

int msg_delete_decode(struct str m, struct msg_delete *ret_delete)
{
    struct msg_delete d = {0};
    int rc = each(m, take_delete, &d);
    if (rc == 0)
        *ret_delete = d;
    return rc;
}

static int take_number(void *to, const struct protowire_field *f)
{
    uint64_t *numbers = to;
    return f->number <= 4 && f->wire == PROTOWIRE_VARINT ? number(f, &numbers[f->number]) : 0;
}

int msg_numbers_decode(struct str m, uint64_t ret_numbers[5])
{
    memset(ret_numbers, 0, 5 * sizeof *ret_numbers);
    return each(m, take_number, ret_numbers);
}

/* ---- Txn ---- */

static int take_compare(void *to, const struct protowire_field *f)
{
    struct msg_compare *c = to;
    switch (f->number) {
    case 1:
        return number(f, &c->result);
    case 2:
        return number(f, &c->of);
    case 3:
        return text(f, &c->key);
    case 4:
    case 5:
    case 6:
    case 8:
        return integer(f, &c->number);
    case 7:
        return text(f, &c->value);
    case 64:
        return text(f, &c->end);
    }
    return 0;
}

static int count_compares(void *to, const struct protowire_field *f)
{
    size_t *n = to;
    *n += f->number == 1;
    return 0;
}

struct decoding {
    struct arena *arena;
    struct msg_txn *txn;
    struct msg_op **ends[2];
    unsigned depth;
    size_t *ops; /* of all */
};

static int txn_decode(struct arena *a, struct str m, unsigned depth, size_t *ops, struct msg_txn **ret_txn);

struct op_decoding {
    struct decoding *d;
    struct msg_op *op;
};

static int take_op(void *to, const struct protowire_field *f)
{
    struct op_decoding *o = to;
    struct msg_op *op = o->op;
    struct str m;
    if (f->number < 1 || f->number > 4)
        return 0;
    int rc = text(f, &m);
    if (rc)
        return rc;
    op->kind = (enum msg_op_kind)f->number;
    switch (op->kind) {
    case OP_RANGE:
        return msg_range_decode(m, &op->range);
    case OP_PUT:
        return msg_put_decode(m, &op->put);
    case OP_DELETE:
        return msg_delete_decode(m, &op->del);
    case OP_TXN:
        return txn_decode(o->d->arena, m, o->d->depth + 1, o->d->ops, &op->txn);
    case OP_NONE:
        break;
    }
    return 0;
}

static int take_txn(void *to, const struct protowire_field *f)
{
    struct decoding *d = to;
    struct str m;
    if (f->number < 1 || f->number > 3)
        return 0;
    int rc = text(f, &m);
    if (rc)
        return rc;
    if (f->number == 1) {
        struct msg_compare *c = &d->txn->compares[d->txn->compare_count++];
        *c = (struct msg_compare){0};
        return each(m, take_compare, c);
    }
    int which = f->number == 2;
    if (++*d->ops > MSG_TXN_OPS)
        return -E_LIMIT;
    struct msg_op *op = arena_zalloc(d->arena, sizeof *op);
    if (!op)
        return -E_NOMEM;
    struct op_decoding o = {d, op};
    *d->ends[which] = op;
    d->ends[which] = &op->next;
    d->txn->op_count[which]++;
    return each(m, take_op, &o);
}

static int txn_decode(struct arena *a, struct str m, unsigned depth, size_t *ops, struct msg_txn **ret_txn)
{
    size_t compares = 0;
    if (depth > MSG_TXN_DEPTH)
        return -E_LIMIT;
    int rc = each(m, count_compares, &compares);
    if (rc)
        return rc;
    if (compares > MSG_TXN_OPS)
        return -E_LIMIT;
    struct msg_txn *t = arena_zalloc(a, sizeof *t);
    if (!t || !(t->compares = arena_alloc(a, (compares + 1) * sizeof *t->compares)))
        return -E_NOMEM;
    struct decoding d = {a, t, {&t->ops[0], &t->ops[1]}, depth, ops};
    rc = each(m, take_txn, &d);
    if (rc == 0)
        *ret_txn = t;
    return rc;
}

int msg_txn_decode(struct arena *a, struct str m, struct msg_txn **ret_txn)
{
    size_t ops = 0;
    return txn_decode(a, m, 1, &ops, ret_txn);
}

/* ---- answers ---- */

void msg_put_header(struct buf *out, const struct msg_header *h)
{
    size_t n = protowire_u64_size(h->cluster) + protowire_u64_size(h->member) +
               protowire_u64_size((uint64_t)h->revision) + protowire_u64_size(h->term);
    protowire_put_head(out, 1, n);
    protowire_put_u64(out, 1, h->cluster);
    protowire_put_u64(out, 2, h->member);
    protowire_put_i64(out, 3, h->revision);
    protowire_put_u64(out, 4, h->term);
}

static size_t kv_size(const struct store_value *v, bool keys_only)
{
    return protowire_bytes_size(space_key(v).n) + protowire_u64_size((uint64_t)v->create_revision) +
           protowire_u64_size((uint64_t)v->mod_revision) + protowire_u64_size((uint64_t)v->version) +
           (keys_only ? 0 : protowire_bytes_size(space_value(v).n)) +
           protowire_u64_size((uint64_t)space_lease(v));
}

void msg_put_kv(struct buf *out, uint32_t field, const struct store_value *v, bool keys_only)
{
    protowire_put_head(out, field, kv_size(v, keys_only));
    protowire_put_bytes(out, 1, space_key(v));
    protowire_put_i64(out, 2, v->create_revision);
    protowire_put_i64(out, 3, v->mod_revision);
    protowire_put_i64(out, 4, v->version);
    if (!keys_only)
        protowire_put_bytes(out, 5, space_value(v));
    protowire_put_i64(out, 6, space_lease(v));
}

void msg_put_event(struct buf *out, uint32_t field, const struct store_event *e, bool prev_kv)
{
    const struct store_value *previous = prev_kv ? e->previous : NULL;
    struct str key = space_key(e->value ? e->value : e->previous);
    size_t kv = e->value ? kv_size(e->value, false)
                         : protowire_bytes_size(key.n) + protowire_u64_size((uint64_t)e->revision);
    size_t n = (e->value ? 0 : 2) + 1 + protowire_varint_size(kv) + kv;
    if (previous) {
        size_t before = kv_size(previous, false);
        n += 1 + protowire_varint_size(before) + before;
    }
    protowire_put_head(out, field, n);
    if (e->value) {
        msg_put_kv(out, 2, e->value, false);
    } else {
        protowire_put_u64(out, 1, EVENT_DELETE);
        protowire_put_head(out, 2, kv);
        protowire_put_bytes(out, 1, key);
        protowire_put_i64(out, 3, e->revision);
    }
    if (previous)
        msg_put_kv(out, 3, previous, false);
}
