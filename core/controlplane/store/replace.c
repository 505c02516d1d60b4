/* See replace.h. */
#include "controlplane/store/replace.h"

#include "controlplane/store/reopen.h"
#include "controlplane/store/store_int.h"
#include "controlplane/store/value.h"
#include "lib/base/log.h"

enum { SNAPSHOT_RETRY_MS = 1000 };

struct builder {
    struct store *store;
    struct tree_node *root;
    struct str prefix;
    int64_t revision;
    int rc;
};

static bool add(struct builder *b, struct store_value *v)
{
    struct store_value *old = NULL;
    b->rc = tree_put(&b->root, v, &old);
    store_value_unref(old);
    return b->rc == 0;
}

static bool add_kept(void *ctx, struct store_value *v)
{
    struct builder *b = ctx;
    return str_starts(store_value_key(v), b->prefix) && add(b, v);
}

static bool add_staged(void *ctx, struct store_value *staged)
{
    struct builder *b = ctx;
    struct store *s = b->store;
    struct store_value *v;
    struct str key = store_value_key(staged);
    if (!str_starts(key, STR(REPLACE_STAGED)))
        return false;
    key = str_make(key.p + strlen(REPLACE_STAGED), key.n - strlen(REPLACE_STAGED));
    if ((b->rc = store_value_new(key, store_value_bytes(staged), s->o.attach_free, &v)) < 0)
        return false;
    packer_pack(&s->packer, s->value_bytes, &v);
    const struct store_value *old = tree_get(s->root, key);
    v->mod_revision = b->revision;
    v->create_revision = old ? old->create_revision : b->revision;
    v->version = old ? old->version + 1 : 1;
    add(b, v);
    store_value_unref(v);
    return b->rc == 0;
}

static int build(struct builder *b, struct str text)
{
    const struct store *s = b->store;
    struct str line;
    if (!str_split(&text, '\n', &line) || str_to_i64(line, &b->revision) < 0 ||
        b->revision > INT64_MAX / 2)
        return -E_CORRUPT;
    b->revision = (b->revision > s->revision ? b->revision : s->revision) + 1;
    while (b->rc == 0 && text.n && str_split(&text, '\n', &b->prefix))
        tree_range(s->root, b->prefix, STR(""), add_kept, b);
    if (b->rc == 0)
        tree_range(s->root, STR(REPLACE_STAGED), STR(""), add_staged, b);
    return b->rc;
}

static void hold(struct store *s, struct tree_node *root, int64_t revision, uint64_t index)
{
    s->replacement.due = true;
    s->replacement.root = root;
    s->replacement.revision = revision;
    s->replacement.index = index;
    s->replacement.term = raft_term_at(&s->raft, index);
}

int replace_apply(struct store *s, struct str text, struct store_result *ret)
{
    struct builder b = {.store = s};
    const int rc = build(&b, text);
    if (rc < 0) {
        tree_unref(b.root);
        return rc;
    }
    if (watch_index_empty(&s->watches)) {
        const struct snapfile_meta meta = {.index = s->applied,
                                           .term = s->applied_term,
                                           .revision = b.revision,
                                           .members = s->members};
        store_replace(s, b.root, &meta);
    } else {
        hold(s, b.root, b.revision, s->applied + 1);
    }
    *ret = (struct store_result){.failed_compare = -1, .revision = b.revision};
    return 0;
}

int replace_apply_offline(struct store *s, const struct store_op *ops, size_t count)
{
    const struct command command = {.ops = ops, .op_count = count};
    struct store_result result;
    int rc;
    ASSERT(replica_alone(s) && watch_index_empty(&s->watches));
    const size_t size = command_size(&command, &rc);
    CLEANUP_FREE char *bytes = rc < 0 ? NULL : mem_alloc(size);
    if (!bytes)
        return rc < 0 ? rc : -E_NOMEM;
    command_encode(&command, bytes);
    if ((rc = store_apply(s, str_make(bytes, size), NULL, &result)) < 0)
        return rc;
    if (count == 1 && str_is(ops[0].key, REPLACE_COMMIT)) {
        hold(s, tree_ref(s->root), s->revision, s->applied);
        replica_flush_soon(s);
    }
    return 0;
}

void replace_write_snapshot(struct store *s)
{
    struct replacement *r = &s->replacement;
    if (s->snapshot_root || r->written)
        return;
    const int64_t wait_ms = s->snapshot_failed_ms + SNAPSHOT_RETRY_MS - loop_now_ms(s->o.loop);
    if (s->snapshot_failed_ms && wait_ms > 0) {
        loop_timer_set(s->o.loop, &s->retry, wait_ms);
        return;
    }
    const struct snapfile_meta meta = {s->worker.hard.log_id, r->index, r->term, r->revision,
                                       s->members};
    r->writing = true;
    s->snapshot_root = tree_ref(r->root);
    worker_snapshot(&s->worker, &meta, s->snapshot_root);
    if (s->o.synchronous)
        replica_flush_soon(s);
}

void replace_snapshot_done(struct store *s, bool ok)
{
    struct replacement *r = &s->replacement;
    r->writing = false;
    r->written = ok;
    if (!ok)
        log_warn("cannot write the restored state; retrying. Free space on this node's disk");
    else if (r->reopen)
        r->reopen(r->ctx);
    else
        store_request_reopen(s, "the state was replaced by a backup");
}

void replace_on_reopen(struct store *s, void (*fn)(void *ctx), void *ctx)
{
    s->replacement.reopen = fn;
    s->replacement.ctx = ctx;
}

uint64_t replace_area_bytes(const struct store *s)
{
    return s->area_bytes;
}
