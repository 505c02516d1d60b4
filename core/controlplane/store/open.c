/*
 * Opening: the hard state says whether there is a store at all; the newest snapshot gives the
 * state; the log's entries behind it go back to Raft, which says when they are committed. A cluster
 * of one knows that at once and leads when store_open returns.
 */
#include <stdio.h>
#include <string.h>

#include "lib/base/assert.h"
#include "lib/base/mem.h"
#include "lib/base/prng.h"
#include "lib/base/str_buffer.h"
#include "controlplane/store/backup/restore.h"
#include "controlplane/store/survivor.h"
#include "controlplane/store/store_int.h"

/* What the log holds behind the snapshot; a later record replaces those of its index and after. */
struct restored {
    struct store *store;
    struct raft_entry **entries;
    size_t count, capacity;
};

static int restored_add(struct restored *r, const struct raft_entry *head, struct str bytes)
{
    if (r->count == r->capacity) {
        size_t capacity = r->capacity ? r->capacity * 2 : 256;
        struct raft_entry **p = mem_realloc(r->entries, capacity * sizeof(*p));
        if (!p)
            return -E_NOMEM;
        r->entries = p;
        r->capacity = capacity;
    }
    struct raft_entry *e;
    int rc = raft_entry_new((enum raft_entry_kind)head->kind, bytes.n, &e);
    if (rc)
        return rc;
    e->index = head->index;
    e->term = head->term;
    memcpy(e->bytes, bytes.p, bytes.n);
    r->entries[r->count++] = e;
    return 0;
}

static int recovered_entry(void *ctx, const struct raft_entry *head, struct str bytes)
{
    struct restored *r = ctx;
    while (r->count && r->entries[r->count - 1]->index >= head->index)
        raft_entry_unref(r->entries[--r->count]);
    uint64_t index = r->count ? r->entries[r->count - 1]->index : r->store->applied;
    uint64_t term = r->count ? r->entries[r->count - 1]->term : r->store->applied_term;
    /* Older than the snapshot that came from the leader: never committed, and void. */
    if (head->term < term && r->count == 0)
        return 0;
    if (head->index != index + 1 || head->term < term)
        return -E_CORRUPT;
    return restored_add(r, head, bytes);
}

static void restored_clear(struct restored *r)
{
    while (r->count)
        raft_entry_unref(r->entries[--r->count]);
}

static void restored_free(struct restored *r)
{
    restored_clear(r);
    mem_free(r->entries);
}

static uint64_t id_draw(struct prng *p)
{
    uint64_t id;
    do
        id = prng_next(p);
    while (!id);
    return id;
}

static int any_fn(void *arg, const char *name)
{
    bool *any = arg;
    if (strncmp(name, "log-", 4) == 0 || strncmp(name, "snap-", 5) == 0)
        *any = true;
    return 0;
}

/* The hard file says whether there is a store at all. */
static int hard_recover(struct store *s, struct err *err)
{
    struct worker *w = &s->worker;
    int rc = hard_open(&s->disk, &w->hard, err);
    if (rc != -E_NOT_FOUND)
        return rc;
    bool any = false;
    err_clear(err);
    rc = s->disk.ops->list(s->disk.ctx, any_fn, &any);
    if (rc)
        return err_set(err, -rc, "store directory: listing: %s", err_text(rc));
    if (any)
        return err_set(err, E_CORRUPT,
                       "store file hard: missing, though there is a log or a snapshot. Restore the "
                       "store directory from a backup, or move it away to start empty");
    struct prng prng;
    prng_init(&prng, s->o.seed);
    rc = hard_create(&s->disk, id_draw(&prng), s->o.join, err);
    return rc ? rc : hard_open(&s->disk, &w->hard, err);
}

/*
 * One of several: what is damaged is dropped, and comes back from the others. The promise to
 * confirm nothing by voting until then is durable before anything goes (raft.h, invariant 10).
 */
static int repair_begin(struct store *s, struct err *err)
{
    struct hard_file *hard = &s->worker.hard;
    if (s->o.on_damaged)
        s->o.on_damaged(s->o.ctx, err->text);
    err_clear(err);
    return s->repaired++ ? 0 : hard_save_lost(&s->disk, hard, err);
}

static bool may_repair(const struct store *s, int rc)
{
    return rc == -E_CORRUPT && s->worker.hard.others > 0 && !s->worker.hard.alone;
}

/* -E_NOT_FOUND: there is none (any more). */
static int snapshot_recover(struct store *s, struct snapfile_loaded *ret_loaded, struct err *err)
{
    static const struct journal_damage all = {0, 0};
    int rc = snapfile_load(&s->disk, s->o.seal, s->worker.hard.log_id, s->o.attach_free, &s->packer, ret_loaded, err);
    if (!may_repair(s, rc))
        return rc;
    rc = repair_begin(s, err);
    if (!rc)
        rc = snapfile_trim(&s->disk, UINT64_MAX, err);
    if (!rc)
        rc = journal_cut(&s->disk, &all, err);
    return rc ? rc : -E_NOT_FOUND;
}

static int journal_recover(struct store *s, struct restored *r, bool fresh, struct err *err)
{
    struct worker *w = &s->worker;
    struct journal_options o = {
        .disk = &s->disk,
        .seal = s->o.seal,
        .log_id = w->hard.log_id,
        .segment_bytes = s->o.segment_bytes,
        .snapshot_index = s->applied,
        .snapshot_key = w->snapshot_key,
        .fresh = fresh || s->repaired,
    };
    int rc = journal_open(&w->journal, &o, recovered_entry, r, err);
    if (!may_repair(s, rc))
        return rc;
    restored_clear(r);
    struct journal_damage damage = w->journal.damage;
    rc = repair_begin(s, err);
    if (!rc)
        rc = journal_cut(&s->disk, &damage, err);
    o.fresh = true;
    return rc ? rc : journal_open(&w->journal, &o, recovered_entry, r, err);
}

static int log_recover(struct store *s, struct restored *r, struct err *err)
{
    struct worker *w = &s->worker;
    struct snapfile_loaded loaded = {.least_key = UINT32_MAX, .sealed = true};
    int rc = snapshot_recover(s, &loaded, err);
    if (!rc) {
        const struct snapfile_meta meta = loaded.meta;
        s->root = loaded.root;
        s->revision = meta.revision;
        s->applied = meta.index;
        s->applied_term = meta.term;
        s->members = meta.members;
        history_init(&s->history, &s->o, meta.revision);
        s->hash_from = meta.index;
        store_count(s);
    } else if (rc != -E_NOT_FOUND) {
        return rc;
    }
    bool fresh = s->o.restore || (w->hard.hard.term == 0 && rc == -E_NOT_FOUND);
    w->seal = s->o.seal;
    w->snapshot_key = loaded.least_key;
    rc = journal_recover(s, r, fresh, err);
    if (rc)
        return rc;
    /* What is plain goes with the next snapshot: that is due. */
    if (s->o.seal && (!loaded.sealed || journal_plain(&w->journal)))
        w->journal.written += s->o.snapshot_after_bytes + s->value_bytes;
    uint64_t term = r->count ? r->entries[r->count - 1]->term : s->applied_term;
    if (term > w->hard.hard.term)
        return err_set(err, E_CORRUPT,
                       "store file hard, offset 32: term %llu is older than the log's term %llu. "
                       "Restore the store directory from a backup",
                       (unsigned long long)w->hard.hard.term, (unsigned long long)term);
    return 0;
}

/* Before its first change a cluster has one member, unless this store waits to be added to one. */
static void members_begin(struct store *s)
{
    if (s->applied || s->worker.hard.joins)
        return;
    s->members = (struct raft_members){.count = 1, .at = {{.id = s->worker.hard.member_id}}};
    STR_MUST_COPY(s->members.at[0].address, RAFT_ADDRESS_MAX, str_of(s->o.address));
}

static int raft_open(struct store *s, const struct restored *r)
{
    members_begin(s);
    struct raft_config config = {
        .id = s->worker.hard.member_id,
        .members = s->members,
        .seed = s->o.seed,
        .election_ticks = (s->o.election_timeout_ms + s->o.tick_ms - 1) / s->o.tick_ms,
        .hard = s->worker.hard.hard,
        .base_index = s->applied,
        .base_term = s->applied_term,
        .lost_term = s->worker.hard.lost_term,
    };
    s->hard = s->durable_hard = s->worker.hard.hard;
    s->others = s->others_saved = s->worker.hard.others;
    s->removed = s->worker.hard.removed;
    s->apply_to = s->applied;
    int rc = raft_init(&s->raft, &config);
    for (size_t i = 0; !rc && i < r->count; i++)
        rc = raft_restore(&s->raft, r->entries[i]);
    s->durable_index = raft_last_index(&s->raft);
    s->durable_term = raft_term_at(&s->raft, s->durable_index);
    return rc;
}

/* Nobody else keeps the address of an only member: it may change from start to start. The snapshot and the
 * log may both have an older one. */
static void use_current_address(const struct store *s, struct raft_members *m)
{
    if (m->count == 1 && m->at[0].id == s->worker.hard.member_id && s->o.address && s->o.address[0])
        STR_MUST_COPY(m->at[0].address, RAFT_ADDRESS_MAX, str_of(s->o.address));
}

/* A cluster of one elects itself: its vote, then the first entry of the term, both durable. */
static int start(struct store *s, struct err *err)
{
    struct raft_event event = {.kind = RAFT_START};
    int rc = replica_step(s, &event);
    while (!rc && replica_job_fill(s)) {
        rc = worker_perform(&s->worker, &s->worker.job, err);
        replica_job_done(s);
        if (!rc)
            rc = replica_advance(s);
    }
    if (!rc && s->queue_count) /* no memory for the job's list */
        rc = -E_NOMEM;
    if (rc == -E_NOMEM)
        return err_set(err, E_NOMEM, "store: %s", err_text(rc));
    if (rc)
        return rc;
    if (s->failed)
        return err_set(err, E_CORRUPT, "store: the log contains a command that this version does not know");
    if (replica_alone(s))
        ASSERT(s->raft.role == RAFT_LEADER && s->applied == raft_last_index(&s->raft));
    use_current_address(s, &s->members);
    use_current_address(s, &s->raft.members);
    return 0;
}

static int recover(struct store *s, struct err *err)
{
    struct restored r = {.store = s};
    int rc = s->o.restore ? restore_begin(s, err) : restore_check(s, err);
    if (!rc)
        rc = hard_recover(s, err);
    if (!rc && s->o.restore)
        rc = restore_write(s, err);
    if (!rc && s->worker.hard.alone && !(rc = log_recover(s, &r, err))) {
        rc = survivor_begin(s, r.entries, r.count, err);
        restored_clear(&r);
    }
    if (!rc)
        rc = log_recover(s, &r, err);
    if (!rc) {
        struct prng prng;
        prng_init(&prng, s->o.seed ^ s->worker.hard.log_id ^ s->worker.hard.sequence);
        s->session = id_draw(&prng);
        /* An answer to a question of an earlier opening is none to a later one. */
        s->read_seq = s->session >> 1;
        rc = raft_open(s, &r);
    }
    restored_free(&r);
    if (!rc && !s->removed)
        rc = start(s, err);
    return !rc && s->o.restore ? restore_end(s, err) : rc;
}

int replica_open(struct store *s, struct err *err)
{
    struct worker *w = &s->worker;
    w->disk = &s->disk;
    keepalive_init(&s->keepalive, s->o.transport, !s->o.synchronous);
    struct err own = {0};
    uint64_t slack = s->o.reserve_slack_bytes;
    int rc = slack ? reserve_open(&s->disk, s->o.segment_bytes + JOURNAL_RESERVE_BYTES, slack, &w->reserve) : 0;
    if (rc)
        return err_set(err, -rc, "store directory: spare files: %s", err_text(rc));
    rc = recover(s, &own);
    if (!rc) {
        if (w->reserve)
            reserve_set_snapshot_bytes(w->reserve, store_snapshot_bytes(s));
        if (s->disk.ops->free_bytes(s->disk.ctx, &s->free_bytes))
            s->free_bytes = UINT64_MAX;
        s->room = worker_room(w);
        full_disk_note(s);
        rc = worker_begin(w, &s->disk, s->o.synchronous);
        if (rc)
            err_set(&own, -rc, "store: starting the disk thread: %s", err_text(rc));
    }
    if (!rc && worker_fd(w) >= 0) {
        rc = loop_fd_add(s->o.loop, &s->fd, worker_fd(w), POLL_IN);
        if (rc)
            err_set(&own, -rc, "store: watching the disk thread: %s", err_text(rc));
    }
    if (rc)
        return err_set(err, -rc, "%s", own.text[0] ? own.text : err_text(rc));
    s->log_written = w->journal.written;
    s->log_bytes = journal_bytes(&w->journal);
    s->sealing = worker_sealing(w);
    if (s->removed)
        return 0;
    if (!replica_alone(s))
        loop_timer_set(s->o.loop, &s->tick, s->o.tick_ms);
    replica_progress(s);
    return 0;
}

void replica_close(struct store *s)
{
    keepalive_done(&s->keepalive);
    loop_fd_remove(s->o.loop, &s->fd);
    worker_stop(&s->worker);
    for (size_t i = 0; i < s->worker.job.count; i++)
        raft_entry_unref(s->worker.job.entries[i]);
    for (size_t i = 0; i < s->queue_count; i++)
        raft_entry_unref(s->queue[i].entry);
    mem_free(s->queue);
    mem_free(s->outbox);
    mem_free(s->job_entries);
    stream_close(s);
    raft_done(&s->raft);
    tree_unref(s->snapshot_root);
}
