/* See survivor.h. */
#include "controlplane/store/survivor.h"

#include <stdio.h>

#include "lib/base/prng.h"
#include "lib/base/str_buffer.h"
#include "controlplane/store/backup/replica_records.h"
#include "controlplane/store/backup/restore.h"
#include "controlplane/store/disk/snapfile.h"
#include "controlplane/store/store_int.h"

int survivor_choose(struct disk *d, uint64_t seed, struct err *err)
{
    struct hard_file hard;
    struct prng prng;
    uint64_t id;
    int rc = hard_open(d, &hard, err);
    if (rc)
        return rc;
    prng_init(&prng, seed);
    do
        id = prng_next(&prng);
    while (!id || id == hard.member_id);
    rc = hard_save_alone(d, &hard, id, err);
    hard_close(d, &hard);
    return rc;
}

void survivor_log_end(const struct store *s, uint64_t *ret_term, uint64_t *ret_index)
{
    *ret_index = raft_last_index(&s->raft);
    *ret_term = raft_term_at(&s->raft, *ret_index);
}

static int apply(struct store *s, const struct raft_entry *e)
{
    struct command_origin origin;
    struct store_result result;
    struct str command;
    if (e->kind != RAFT_ENTRY_COMMAND)
        return 0;
    int rc = command_origin_read(str_make(e->bytes, e->size), &origin, &command);
    return rc ? rc : store_apply(s, command, NULL, &result);
}

static int write_state(struct store *s, uint64_t index, struct err *err)
{
    const struct hard_file *hard = &s->worker.hard;
    struct snapfile_writer w = {0};
    struct snapfile_meta meta = {.log_id = hard->log_id,
                                 .index = index,
                                 .term = hard->hard.term,
                                 .revision = s->revision + RESTORE_SKIP,
                                 .members = {.count = 1, .at = {{.id = hard->member_id}}}};
    STR_MUST_COPY(meta.members.at[0].address, RAFT_ADDRESS_MAX, str_of(s->o.address));
    int rc = snapfile_begin(&w, &s->disk, s->o.seal, &meta, s->root, err);
    while (rc >= 0 && (rc = snapfile_step(&w, err)) > 0)
        ;
    return rc;
}

int survivor_begin(struct store *s, struct raft_entry *const *entries, size_t count, struct err *err)
{
    static const struct snapfile_meta nothing = {.revision = 1};
    uint64_t last = count ? entries[count - 1]->index : s->applied;
    int rc = 0;
    for (size_t i = 0; i < count && !rc; i++)
        if ((rc = apply(s, entries[i])) < 0)
            err_set(err, -rc, "store: log entry %llu: %s", (unsigned long long)entries[i]->index, err_text(rc));
    if (!rc)
        rc = replica_records_forget(s, s->revision + RESTORE_SKIP, err);
    if (!rc)
        rc = write_state(s, last + 1, err);
    if (!rc)
        rc = hard_save_begun(&s->disk, &s->worker.hard, err);
    store_replace(s, NULL, &nothing); /* it is loaded from there */
    journal_close(&s->worker.journal);
    return rc;
}
