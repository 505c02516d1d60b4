/*
 * All work on the disk after opening: hard state, log, snapshots, in one thread, or, synchronous,
 * in the caller's. One job at a time: the caller gathers what waits while it runs (that is the
 * group commit). A snapshot is written between jobs, in blocks.
 *
 *   caller: fill job -> worker_submit -> (fd readable) -> worker_collect -> job is the caller's again
 */
#ifndef STORE_DISK_WORKER_H
#define STORE_DISK_WORKER_H

#include <pthread.h>

#include "controlplane/store/disk/hard.h"
#include "controlplane/store/disk/journal.h"
#include "controlplane/store/disk/reserve.h"
#include "controlplane/store/disk/snapfile.h"

/* One with neither hard state nor entries marks the log (journal_mark), as worker_stop does. */
struct worker_job {
    bool save_hard;
    struct raft_hard hard;
    uint64_t others; /* members besides this one; saved with hard, as is the next */
    bool removed;
    struct raft_entry **entries; /* the caller holds references until it has collected */
    size_t count;
    uint64_t snapshot_bytes; /* that the state would take */
};

/* What can be written without a single free block. */
struct worker_room {
    uint64_t log_bytes, snapshot_bytes;
    uint64_t compact_index; /* a snapshot from here on returns a segment to the reserve; 0: none is needed */
};

struct worker_report {
    bool job_done;
    bool job_again; /* not done for lack of memory, or before a compaction; nothing was promised: submit it again */
    bool snapshot_done; /* with or without success: snapshot_ok */
    bool snapshot_ok;   /* false: no space; tried again later */
    bool seal_done; /* seal_rc: 0; -E_NO_SPACE, -E_NOMEM: as before; or rc too */
    int seal_rc;
    struct worker_sealing {
        uint32_t number, generation; /* of the key that seals; 0: plain */
        int64_t made_s;
        uint64_t count; /* sealed with it since it was opened or begun */
    } sealing;
    int rc;             /* an error is final */
    struct err err;
    struct worker_room room;
    uint64_t free_bytes, log_bytes, log_written, syncs;
};

struct worker {
    struct disk *disk;
    struct reserve *reserve; /* that disk is, or NULL; the thread's */
    bool reserve_due;
    struct hard_file hard; /* these six: the thread's while it runs */
    struct journal journal;
    struct snapfile_writer snapshot;
    struct seal *seal;     /* NULL: plain */
    uint32_t snapshot_key; /* that the newest snapshot needs; UINT32_MAX: none */
    struct worker_job job;

    bool synchronous, started;
    pthread_t thread;
    pthread_mutex_t lock; /* guards what follows */
    pthread_cond_t wake;
    bool stop;
    bool job_waits;
    bool snapshot_wanted; /* snapshot_meta and snapshot_root are set */
    struct snapfile_meta snapshot_meta;
    const struct tree_node *snapshot_root;
    struct seal *seal_next; /* or NULL */
    bool failed; /* nothing more is written */
    struct worker_report report;
    int fds[2]; /* a pipe: bytes for each report */
};

/* hard and journal are open. */
int worker_begin(struct worker *w, struct disk *d, bool synchronous) MUST_CHECK;
void worker_stop(struct worker *w); /* after the running job; closes hard and journal too */
int worker_fd(const struct worker *w); /* -1 when synchronous */

void worker_submit(struct worker *w);
/* The caller keeps root until snapshot_done was reported. */
void worker_snapshot(struct worker *w, const struct snapfile_meta *meta,
                     const struct tree_node *root);
/* Seals with next from then on; taken over. Until seal_done was reported, no other. */
void worker_seal(struct worker *w, struct seal *next);
struct worker_sealing worker_sealing(const struct worker *w); /* before the start; then see the report */
struct worker_room worker_room(const struct worker *w);       /* likewise */
/* Does what waits, in this thread: only when synchronous. False when there was nothing. */
bool worker_turn(struct worker *w);
/* False when nothing was reported since. */
bool worker_collect(struct worker *w, struct worker_report *ret_report);

/* What a job does; for opening, before the worker starts. */
int worker_perform(struct worker *w, const struct worker_job *job, struct err *err) MUST_CHECK;

#endif
