/* The command of a write: the object's own op, and what kinds and admission add. See write.h. */
#include "controlplane/api/server.h"
#include "controlplane/api/status.h"
#include "controlplane/api/write.h"

enum { FIRST_ROOM = 4 };

/* Beside the object's own. */
static size_t max_added(const struct write *w)
{
    return store_max_ops(w->api->store) - 1;
}

bool write_is_full(const struct write *w)
{
    return w->compare_count == max_added(w) || w->op_count == max_added(w);
}

/* The array, or a larger copy, with room for one more item. NULL: that is an error of the write. */
static void *with_room(struct write *w, void *items, size_t count, size_t item_bytes, size_t *room)
{
    if (count == max_added(w)) {
        field_forbidden(&w->errors, FIELD(NULL, "spec"),
                        "the object needs too many allocations for one write; change it in steps");
        return NULL;
    }
    if (count < *room)
        return items;
    const size_t larger = count ? 2 * count : FIRST_ROOM;
    void *copy = arena_alloc(w->a, larger * item_bytes);
    if (copy && count)
        memcpy(copy, items, count * item_bytes);
    if (copy)
        *room = larger;
    return copy;
}

/* A key is NULL only if the arena has failed, which fails the request. */
static void add_compare(struct write *w, struct store_compare compare)
{
    struct store_compare *all = compare.key.p ? with_room(w, w->compares, w->compare_count,
                                                          sizeof compare, &w->compare_room)
                                              : NULL;
    if (all) {
        w->compares = all;
        all[w->compare_count++] = compare;
    }
}

static void add_op(struct write *w, struct store_op op)
{
    struct store_op *all =
        op.key.p ? with_room(w, w->ops, w->op_count, sizeof op, &w->op_room) : NULL;
    if (all) {
        w->ops = all;
        all[w->op_count++] = op;
    }
}

void write_compare(struct write *w, struct str key, int64_t revision)
{
    if (revision < 0)
        add_compare(w, (struct store_compare){STORE_COMPARE_EXISTS, key, 0, STR("")});
    else
        add_compare(w, (struct store_compare){STORE_COMPARE_MOD_REVISION, key, revision, STR("")});
}

void write_compare_value(struct write *w, struct str key, struct str value)
{
    add_compare(w, (struct store_compare){STORE_COMPARE_VALUE, key, store_hash(value), STR("")});
}

void write_put(struct write *w, struct str key, struct str value)
{
    add_op(w, (struct store_op){.key = key, .value = value});
}

void write_remove(struct write *w, struct str key)
{
    add_op(w, (struct store_op){.is_delete = true, .key = key});
}

int write_submit(struct write *w, struct store_op own,
                 void (*on_stored)(struct api_request *r, const struct store_result *result))
{
    struct store_compare *compares = arena_alloc(w->a, (w->compare_count + 1) * sizeof *compares);
    struct store_op *ops = arena_alloc(w->a, (w->op_count + 1) * sizeof *ops);
    if (!compares || !ops) {
        api_attached_free(own.attached);
        return fail_memory(w->r);
    }
    compares[0] = (struct store_compare){STORE_COMPARE_MOD_REVISION, w->key,
                                         w->current ? w->current->mod_revision : 0, STR("")};
    ops[0] = own;
    for (size_t i = 0; i < w->compare_count; i++)
        compares[i + 1] = w->compares[i];
    for (size_t i = 0; i < w->op_count; i++)
        ops[i + 1] = w->ops[i];
    return request_txn(w->r, compares, w->compare_count + 1, ops, w->op_count + 1, on_stored);
}
