/*
 * The state machine: one command against the tree, all or nothing. Deterministic: the result
 * depends on the tree and the command's bytes alone.
 *
 * A command works on a root of its own; the store's root, revision and history change only when
 * nothing can fail any more.
 */
#include "lib/base/assert.h"
#include "lib/base/mem.h"
#include "controlplane/store/format.h"
#include "controlplane/store/order.h"
#include "controlplane/store/replace.h"
#include "controlplane/store/store_int.h"
#include "controlplane/store/value.h"

void pending_free(struct pending *p)
{
    if (!p)
        return;
    for (size_t i = 0; i < p->op_count; i++)
        store_value_unref(p->values[i]);
    raft_entry_unref(p->entry);
    mem_free(p);
}

static bool is_not_newer(void *ctx, struct store_value *v)
{
    const int64_t *revision = ctx;
    return v->mod_revision <= *revision;
}

static bool compare_holds(const struct store *s, const struct store_compare *c)
{
    const struct store_value *v = tree_get(s->root, c->key);
    switch (c->kind) {
    case STORE_COMPARE_MOD_REVISION:
        return (v ? v->mod_revision : 0) == c->revision;
    case STORE_COMPARE_EXISTS:
        return v != NULL;
    case STORE_COMPARE_VALUE:
        return v && store_value_hash(v) == c->revision;
    case STORE_COMPARE_RANGE:
        return tree_range(s->root, c->key, c->end, is_not_newer, (void *)&c->revision);
    }
    return false;
}

/* 0: all hold; 1: *ret_failed does not; -E_CORRUPT. */
static int compares_check(const struct store *s, struct command_reader *r, int *ret_failed)
{
    struct store_compare c;
    int rc, failed = -1;
    for (int i = 0; (rc = command_next_compare(r, &c)) > 0; i++)
        if (failed < 0 && !compare_holds(s, &c))
            failed = i;
    if (rc)
        return rc;
    *ret_failed = failed;
    return failed >= 0;
}

/* The value to put: the one made beforehand, or a new one. The caller gets a reference. */
static int value_for(struct store *s, const struct store_op *op, struct store_value *made,
                     struct store_value **ret_value)
{
    if (made) {
        *ret_value = store_value_ref(made);
        return 0;
    }
    return store_value_new(op->key, op->value, s->o.attach_free, ret_value);
}

static int put_apply(struct store *s, struct tree_node **root, const struct store_op *op,
                     struct store_value *made)
{
    struct store_value *v, *old = NULL;
    int rc = value_for(s, op, made, &v);
    if (rc)
        return rc;
    packer_pack(&s->packer, s->value_bytes, &v);
    rc = tree_put(root, v, &old);
    if (rc) {
        store_value_unref(v);
        return rc;
    }
    v->mod_revision = s->revision + 1;
    v->create_revision = old ? old->create_revision : v->mod_revision;
    v->version = old ? old->version + 1 : 1;
    history_stage(&s->history,
                  (struct store_event){.revision = s->revision + 1, .value = v, .previous = old});
    return 0;
}

static int delete_apply(struct store *s, struct tree_node **root, const struct store_op *op)
{
    struct store_value *old = NULL;
    int rc = tree_delete(root, op->key, &old);
    if (!rc && old)
        history_stage(&s->history,
                      (struct store_event){.revision = s->revision + 1, .previous = old});
    return rc;
}

struct range_delete {
    struct store *store;
    struct tree_node **root;
    int rc;
};

static bool delete_one(void *ctx, struct store_value *v)
{
    struct range_delete *d = ctx;
    struct store_op op = {.is_delete = true, .key = store_value_key(v)};
    d->rc = history_reserve(&d->store->history, 1);
    if (!d->rc)
        d->rc = delete_apply(d->store, d->root, &op);
    return !d->rc;
}

/* Goes through the tree as it was, which the reference keeps. */
static int range_apply(struct store *s, struct tree_node **root, const struct store_op *op)
{
    struct range_delete d = {.store = s, .root = root};
    struct tree_node *before = tree_ref(*root);
    tree_range(before, op->key, op->end, delete_one, &d);
    tree_unref(before);
    return d.rc;
}

static int op_apply(struct store *s, struct tree_node **root, const struct store_op *op,
                    struct store_value *made)
{
    if (!op->is_delete)
        return put_apply(s, root, op, made);
    return op->end.n ? range_apply(s, root, op) : delete_apply(s, root, op);
}

static int ops_apply(struct store *s, struct command_reader *r, struct pending *p,
                     struct tree_node **root)
{
    struct store_op op;
    int rc = history_reserve(&s->history, r->ops);
    if (rc)
        return rc;
    for (size_t i = 0; (rc = command_next_op(r, &op)) > 0; i++) {
        ASSERT(!p || i < p->op_count);
        rc = history_reserve(&s->history, 1 + r->ops); /* ranges may have used what was there */
        if (!rc)
            rc = op_apply(s, root, &op, p ? p->values[i] : NULL);
        if (rc)
            break;
    }
    return rc;
}

/* A sum over all values, so that it follows each change and says nothing of the order. */
static uint64_t value_hash(const struct store_value *v)
{
    uint64_t h = store_value_checksum(v);
    h = (h ^ (uint64_t)v->mod_revision) * 0xbf58476d1ce4e5b9u;
    h = (h ^ (uint64_t)v->create_revision) * 0x94d049bb133111ebu;
    h = (h ^ (uint64_t)v->version) * 0x9e3779b97f4a7c15u;
    return h ^ h >> 32;
}

static void count(struct store *s, const struct store_value *v, bool here)
{
    uint64_t bytes = (uint64_t)v->size + v->key_size, hash = value_hash(v);
    s->value_bytes += here ? bytes : -bytes;
    if (replace_is_in_area(store_value_key(v)))
        s->area_bytes += here ? store_value_quota_bytes(v) : -store_value_quota_bytes(v);
    s->state_hash += here ? hash : -hash;
}

static bool count_one(void *ctx, struct store_value *v)
{
    count(ctx, v, true);
    return true;
}

void store_count(struct store *s)
{
    s->value_bytes = s->area_bytes = s->state_hash = 0;
    tree_range(s->root, STR(""), STR(""), count_one, s);
    shares_recount(s);
}

void store_replace(struct store *s, struct tree_node *root, const struct snapfile_meta *meta)
{
    ASSERT(watch_index_empty(&s->watches) && s->history.staged == 0);
    tree_unref(s->root);
    s->root = root;
    s->revision = meta->revision;
    s->applied = meta->index;
    s->applied_term = meta->term;
    s->members = meta->members;
    history_done(&s->history);
    history_init(&s->history, &s->o, meta->revision);
    s->hash_at = 0;
    s->hash_from = meta->index;
    store_count(s);
}

static void publish(struct store *s, struct tree_node *root)
{
    uint64_t from = s->history.next, to = from + s->history.staged;
    tree_unref(s->root);
    s->root = root;
    s->revision++;
    history_publish(&s->history);
    for (uint64_t i = from; i < to; i++) {
        const struct store_event *e = history_at(&s->history, i);
        if (e->value) {
            count(s, e->value, true);
            s->format_changed |= str_is(store_value_key(e->value), STORE_FORMAT_KEY);
        }
        if (e->previous)
            count(s, e->previous, false);
        shares_count(s, e->previous, e->value);
    }
    watch_dispatch(&s->watches, from, to);
    history_trim(&s->history, watch_pinned(&s->watches), loop_now_ms(s->o.loop));
}

/* One put that can no longer fail once it begins to change the tree. */
static bool is_easy(const struct store *s, struct command_reader r)
{
    struct store_op op;
    return r.ops == 1 && command_next_op(&r, &op) > 0 && !op.is_delete && tree_put_is_easy(s->root, op.key);
}

static bool is_replacement(struct command_reader r, struct store_op *ret_op)
{
    return r.ops == 1 && command_next_op(&r, ret_op) > 0 && !ret_op->is_delete && str_is(ret_op->key, REPLACE_COMMIT);
}

int store_apply(struct store *s, struct str bytes, struct pending *p, struct store_result *ret)
{
    struct command_reader r;
    int failed = -1;
    int rc = command_read(bytes, &r);
    if (!rc)
        rc = compares_check(s, &r, &failed);
    if (rc < 0)
        return rc;
    if (rc > 0) {
        *ret = (struct store_result){-E_CONFLICT, failed, s->revision, 0};
        return 0;
    }
    struct store_op op;
    if (is_replacement(r, &op))
        return replace_apply(s, op.value, ret);
    /* With two references on the old root every node it shares is copied, not edited. */
    bool easy = is_easy(s, r);
    struct tree_node *root = easy ? s->root : tree_ref(s->root);
    rc = ops_apply(s, &r, p, &root);
    if (rc) {
        history_unstage(&s->history);
        if (!easy)
            tree_unref(root);
        return rc;
    }
    uint64_t changes = s->history.staged;
    ASSERT(changes || !easy);
    if (easy)
        s->root = NULL; /* it is this one */
    if (changes == 0)
        tree_unref(root);
    else
        publish(s, root);
    *ret = (struct store_result){0, -1, s->revision, changes};
    return 0;
}

/* ---- commands that are ordered elsewhere ---- */

int store_order_failed(const struct store *s, struct str command)
{
    struct command_reader r;
    int failed = -1;
    int rc = command_read(command, &r);
    if (!rc)
        rc = compares_check(s, &r, &failed);
    ASSERT(rc >= 0);
    return failed;
}

int store_order_apply(struct store *s, int64_t revision, const struct store_op *ops, size_t count)
{
    int64_t before = s->revision;
    ASSERT(revision > before);
    struct tree_node *root = tree_ref(s->root);
    s->revision = revision - 1;
    int rc = history_reserve(&s->history, count);
    for (size_t i = 0; !rc && i < count; i++)
        rc = op_apply(s, &root, &ops[i], NULL);
    if (rc) {
        history_unstage(&s->history);
        tree_unref(root);
        s->revision = before;
        return rc;
    }
    s->commits++;
    publish(s, root);
    return 0;
}

void store_order_advance(struct store *s, int64_t revision)
{
    if (revision > s->revision)
        s->revision = revision;
}

void store_order_load(struct store *s, struct tree_node *root, int64_t revision)
{
    /* A member that has no vote: there is nobody here to vote with. */
    struct snapfile_meta meta = {.revision = revision,
                                 .members = {.count = 1, .at = {{.id = s->raft.id, .learner = true}}}};
    store_replace(s, root, &meta);
    s->raft.members = s->members;
}

void store_order_lead(struct store *s, uint64_t leader)
{
    bool leading = leader && leader == s->raft.id;
    s->raft.leader = leader;
    if (leading == s->leading)
        return;
    s->leading = leading;
    if (s->o.on_leading)
        s->o.on_leading(s->o.ctx, leading);
}
