/*
 * Shared by the files of the store:
 *   store.c    the public face
 *   view.c     snapshots for readers
 *   open.c     recovery from the disk, closing
 *   replica.c  Raft's actions performed: disk jobs, messages, applying
 *   to_leader.c commands and reads of this replica on their way to the leader and back
 *   stream.c   the whole state on its way to another replica
 *   removal.c  members that are none any more
 *   admit.c    whether there is room for a command
 *   full_disk.c what a replica does while its disk is full
 *   slow_disk.c what it does while its disk is slow or stuck
 *   outbox.c   Raft's messages, and those that wait for the disk
 *   apply.c    the state machine
 *   replace.c  the command that replaces the whole state
 */
#ifndef STORE_STORE_INT_H
#define STORE_STORE_INT_H

#include "lib/base/list.h"
#include "lib/raft/raft.h"
#include "controlplane/store/command.h"
#include "controlplane/store/disk/worker.h"
#include "controlplane/store/followers.h"
#include "controlplane/store/history.h"
#include "controlplane/store/packer.h"
#include "controlplane/store/peers/keepalive.h"
#include "controlplane/store/peers/peer_msg.h"
#include "controlplane/store/peers/stream.h"
#include "controlplane/store/shares.h"
#include "controlplane/store/store.h"
#include "controlplane/store/tree.h"
#include "controlplane/store/value_set.h"
#include "controlplane/store/watch.h"

/* A command of this process between store_txn and its done. */
struct pending {
    struct list link; /* of store.pending, by sequence */
    uint64_t sequence;
    /* Proposed here, or sent to the leader, in this term: it can become part of the log in this
     * term only. 0: waits for a leader. */
    uint64_t sent_term;
    uint64_t only_term; /* nonzero: proposed in no other term (store_txn_as_leader) */
    bool was_sent;
    int64_t deadline_ms;
    uint64_t overdue_index; /* the end of the log when the deadline passed; 0: it has not */
    struct raft_entry *entry;
    store_done_fn *done;
    void *ctx;
    size_t op_count;
    struct store_value *values[]; /* made beforehand for the puts, NULL for deletes */
};

/* A read that waits for its index, or until that is applied. */
struct reader {
    struct list link; /* of store.readers, by seq */
    uint64_t seq;
    uint64_t index; /* 0: not known yet */
    int64_t deadline_ms;
    store_ready_fn *ready; /* NULL: of another replica, which shall only be told the index */
    void *ctx;
    uint64_t from, from_number;
};

/* An entry that waits for the disk, and which demand for durability it is part of. */
struct queued {
    struct raft_entry *entry;
    uint64_t demand;
};

/* A message that waits until all demands up to `demand` are durable. */
struct outgoing {
    uint64_t demand, to;
    char bytes[PEER_MSG_RAFT_HEAD];
};

/* The state after a replacement, while watches still depend on the one before (replace.h). */
struct replacement {
    bool due, writing, written;
    struct tree_node *root;
    int64_t revision;
    uint64_t index, term;
    void (*reopen)(void *ctx);
    void *ctx;
};

struct store {
    struct store_options o;
    struct disk disk;

    /* The state machine: what the commands up to `applied` made. */
    struct tree_node *root;
    int64_t revision;
    uint64_t applied, applied_term;
    struct raft_members members; /* as of applied */
    uint64_t value_bytes;
    uint64_t area_bytes; /* replace_area_bytes */
    struct store_shares shares;
    struct replacement replacement;
    uint64_t state_hash;
    struct packer packer;
    struct history history;
    struct watch_index watches;
    struct list held_snapshots;
    struct value_set held_values; /* old values that they keep alive */

    /* The replica. */
    struct raft raft;
    struct raft_actions actions;
    uint64_t apply_to;
    uint64_t kept_bytes; /* of applied entries still in raft's log */
    struct history_age kept_age; /* of those, by index */
    struct worker worker;
    struct queued *queue; /* for the log, not yet given to the worker; with references */
    size_t queue_count, queue_capacity, queue_bytes;
    bool hard_dirty;
    struct raft_hard hard;
    unsigned repaired;             /* damage found while opening */
    uint64_t others, others_saved; /* members besides this one: as applied, as in the hard file */
    uint64_t demand, job_demand, durable_demand;
    struct raft_entry **job_entries; /* the worker's at present */
    size_t job_capacity;
    bool job_runs;
    int64_t disk_progress_ms; /* when the job began, or disk_syncs was seen to change */
    uint64_t disk_syncs;
    uint32_t next_successor; /* index of the peer that a leader with a stuck disk tries next */
    bool report_due; /* of a worker without a thread */
    bool job_again; /* it waits for memory */
    bool durable_news; /* not yet stepped into raft */
    struct raft_hard durable_hard;
    uint64_t durable_index, durable_term;
    struct tree_node *snapshot_root; /* being written */
    uint64_t snapshot_from;          /* log_written when the last one began */
    bool format_changed;             /* and no snapshot has it yet: see format.h */
    int64_t snapshot_failed_ms;      /* 0: the last one did not fail */
    struct worker_room room;
    bool full_told;                           /* the log says that the disk is full */
    int64_t full_since_ms, transfer_after_ms; /* of a leader with a full disk */
    bool empty_job_due; /* it reports the free space, and marks the log */
    int64_t asked_space_ms;
    uint64_t excess_bytes, excess_next_term; /* usage between the quota and its reserve: admit.c */
    struct outgoing *outbox; /* in order */
    size_t outbox_count, outbox_capacity;
    bool heartbeat_answered; /* in this tick, ahead of the outbox; up to answered_round */
    uint64_t answered_round;
    struct keepalive keepalive;
    struct follower followers[RAFT_NODES_MAX];
    uint64_t leader_changes, leader_term; /* leader_term: the last term whose leader was known */
    uint64_t commands_failed;             /* for lack of a leader, or of time */
    bool leading; /* and said so */
    uint64_t members_told; /* raft.members_index + 1 when the transport was told last */
    uint64_t hash_at;      /* index of the newest hash noted */
    uint64_t hash_from;    /* those at or before this index were not made here */
    uint64_t hashes[16];   /* of the state after entry n * HASH_EVERY, in n % 16 */

    int64_t leaderless_ms; /* since when no leader is known; 0: one is */
    struct list pending;
    uint64_t pending_count, pending_bytes, session, sequence;
    uint64_t seen_leader, seen_term; /* for whom pending and readers were last looked at */
    uint64_t seen_applied_term;
    int64_t resend_ms; /* what the leader refused is not sent again before */
    bool unsent; /* some pending command waits for a leader that takes it */
    struct raft_entry **proposals; /* of this turn and proposal_term, not yet in raft's log */
    size_t proposal_count, proposal_capacity;
    uint64_t proposal_term;
    struct list readers;
    uint64_t reader_count, read_seq;
    uint64_t read_asked; /* number of the question to the leader under way; 0: none */
    uint32_t read_asked_ticks;
    store_ready_fn *change_ready; /* of the membership change under way, or NULL */
    void *change_ctx;
    uint64_t change_index, change_term;
    int64_t change_deadline_ms;
    store_ready_fn *seal_done; /* of the change of keys under way, or NULL */
    void *seal_ctx;
    struct worker_sealing sealing;
    struct stream_out streams[RAFT_NODES_MAX];
    uint64_t stream_count;
    struct stream_in incoming;
    struct peer_msg message; /* being taken in */

    bool removed;     /* this replica, from its cluster */
    uint64_t doubted; /* who campaigns here and seems to be no member; 0: nobody is looked up */

    bool behind; /* see replica_is_behind */
    bool failed, closing;
    void (*on_reopen)(void *ctx, const char *reason);
    uint64_t commits, snapshots;
    uint64_t free_bytes, log_bytes, log_written, syncs;

    struct loop_fd fd;
    struct loop_task flush;  /* gives the queue to the worker at the end of the turn */
    struct loop_task watch_task;
    struct loop_timer watch_timer, retry, tick, mark_timer;
};

/* ---- apply.c ---- */
/* Applies a command (behind its origin): all of it, or -E_NOMEM and nothing. p may be NULL.
 * -E_CORRUPT: the bytes are no command. */
int store_apply(struct store *s, struct str bytes, struct pending *p, struct store_result *ret)
    MUST_CHECK;
/* Replaces the whole state; takes over root. Watches must be none. */
void store_replace(struct store *s, struct tree_node *root, const struct snapfile_meta *meta);
void store_count(struct store *s); /* value_bytes and state_hash anew, from the tree */
void pending_free(struct pending *p);

/* ---- replace.c ---- */
int replace_apply(struct store *s, struct str text, struct store_result *ret) MUST_CHECK;
void replace_write_snapshot(struct store *s); /* while replacement.due */
void replace_snapshot_done(struct store *s, bool ok);

/* ---- admit.c ---- */
/* Whether a command may be given, or, as checked bytes behind its origin, proposed: 0, -E_NO_SPACE or
 * -E_QUOTA. */
int store_admit(struct store *s, const struct command *command) MUST_CHECK;
int store_admit_bytes(struct store *s, struct str command) MUST_CHECK;
uint64_t store_used(const struct store *s); /* see store_options.quota_bytes */

/* ---- full_disk.c ---- */
uint64_t store_snapshot_bytes(const struct store *s); /* no less than a snapshot would have */
void full_disk_note(struct store *s);                 /* after free_bytes has changed */
bool full_disk_compaction_due(const struct store *s);
void full_disk_tick(struct store *s);

/* ---- slow_disk.c ---- */
struct disk_stats slow_disk_stats(const struct store *s);
uint32_t slow_disk_election_ticks(struct store *s); /* raft_event.disk_ticks */
/* Whether a request that is past its deadline shall still wait for the entry at `index`. */
bool slow_disk_extends(struct store *s, int64_t deadline_ms, uint64_t index);
void slow_disk_tick(struct store *s);

/* ---- outbox.c ---- */
void outbox_send(struct store *s, const struct raft_message *m); /* there is room for one more */
void outbox_flush(struct store *s);                              /* after durable_demand has grown */
void outbox_tick(struct store *s);                               /* also when the leader has changed */

/* ---- store.c ---- */
void store_seal_changed(struct store *s, int rc); /* the worker is done with it */

/* ---- open.c ---- */
int replica_open(struct store *s, struct err *err) MUST_CHECK;
void replica_close(struct store *s);

/* ---- replica.c ---- */
enum {
    JOB_AGAIN_MS = 10,
    HASH_EVERY = 1024,
    QUEUE_MAX_BYTES = 16 * 1024 * 1024, /* beyond it, no entries are taken until the disk catches up */
    ANSWER_MS = 8000, /* some elections: after that a command, read or change is given up */
};
int replica_step(struct store *s, const struct raft_event *e) MUST_CHECK;
bool replica_job_fill(struct store *s); /* moves what waits into the job; false: nothing does */
void replica_job_done(struct store *s);
int replica_advance(struct store *s) MUST_CHECK; /* steps what is durable, applies what is committed */
void replica_progress(struct store *s);
void replica_flush_soon(struct store *s);
void replica_on_flush(void *ctx);
void replica_on_fd(void *ctx, unsigned events);
void replica_on_retry(void *ctx);
void replica_on_quiet(void *ctx);
void replica_on_tick(void *ctx);
bool replica_alone(const struct store *s); /* the only voter, without peers: nothing to time */
void replica_send(struct store *s, uint64_t to, const struct peer_msg *m, struct str rest);
void replica_fail(struct store *s, const char *message);
void replica_change_finish(struct store *s, int rc); /* of the membership change under way */

/* ---- removal.c ---- */
void removal_doubt(struct store *s, const struct raft_message *m); /* before it is stepped */
void removal_receive(struct store *s, const struct peer_msg *m);
void removal_check(struct store *s); /* after a job: is it durable? */

/* ---- to_leader.c ---- */
void forward_add(struct store *s, struct pending *p);
/* When an answer is given up that begins to be waited for now. */
int64_t forward_deadline(const struct store *s);
void forward_propose(struct store *s); /* what this turn gathered */
/* To be called after steps: sends what waits to whom leads now. */
void forward_check(struct store *s);
void forward_tick(struct store *s);
/* The pending command that this entry is, or NULL. */
struct pending *forward_find(struct store *s, struct command_origin o);
void forward_finish(struct store *s, struct pending *p, const struct store_result *result);
/* The state was replaced by one of a later position: what was sent is perhaps done. */
void forward_uncertain(struct store *s);
void forward_close(struct store *s);
int forward_receive(struct store *s, uint64_t from, const struct peer_msg *m) MUST_CHECK;
void reads_done(struct store *s, uint64_t seq, uint64_t index);
void reads_failed(struct store *s);  /* this replica ceased to lead */
void reads_serve(struct store *s);   /* those whose index is applied */

#endif
