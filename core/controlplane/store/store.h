/*
 * The store: bytes to bytes with revisions, durable, watched. One command is compares plus puts
 * and deletes on many keys, applied atomically or not at all; every command that changes anything
 * makes one new revision. A deterministic state machine under a Raft log; one replica is the
 * smallest cluster. Any replica takes commands: one that does not lead sends them to the leader and
 * answers when it has applied them itself, so that its caller reads what it wrote.
 *
 * Thread: the loop's. Disk work runs on one disk thread inside; commits waiting share one fsync.
 * Values are immutable and reference-counted (struct store_value): readers, caches and watchers
 * share them.
 *
 * Durability: a done callback with 0 means the command is fsynced on a majority. After an fsync
 * error the store fails for good (on_fatal) and the role must end.
 */
#ifndef STORE_STORE_H
#define STORE_STORE_H

#include "lib/base/assert.h"
#include "lib/base/str.h"
#include "lib/loop/loop.h"
#include "lib/port/disk.h"
#include "lib/raft/raft.h"

struct store;

enum {
    STORE_KEY_MAX = 1024,
    STORE_OPS_MAX = 1024,                    /* compares, and ops, of one command */
    STORE_ETCD_OPS_MAX = 128,                /* the default of etcd's --max-txn-ops */
    STORE_COMMAND_MAX = 4 * 1024 * 1024,     /* bytes of one command */
    STORE_PENDING_MAX = 8192,                /* commands in flight */
    STORE_PENDING_BYTES = 16 * 1024 * 1024,
    STORE_MESSAGE_MAX = 8 * 1024 * 1024, /* between replicas */
    STORE_KEY_COST = 256, /* of memory, beside key and value: the value's head, its place in the tree, what
                             readers attach */
};

/* What carries messages to other replicas. */
struct store_transport_ops {
    /* Copies the parts, which together are one message (<= STORE_MESSAGE_MAX), for member `to`, and
     * sends it when it can; or drops it (no connection, queue full): a message may be lost, but
     * none arrives twice or overtakes another of the same sender and receiver. Never blocks, never
     * calls the store. */
    void (*send)(void *ctx, uint64_t to, const struct str *parts, size_t count);
    /* Whom to reach, and where: at the opening and at each change. Borrowed for the call. */
    void (*members)(void *ctx, const struct raft_members *members);
    /* Bytes for `to` that its machine has not acknowledged. May be NULL. */
    size_t (*backlog)(void *ctx, uint64_t to);
    /* As send, but from another thread, and without the loop's help. May be NULL. */
    void (*send_now)(void *ctx, uint64_t to, struct str message);
};
struct store_transport {
    const struct store_transport_ops *ops; /* NULL: there are no other replicas */
    void *ctx;
};

/* A key with its value at one revision. Immutable. */
struct store_value {
    uint32_t refs; /* through store_value_ref/unref only */
    uint32_t key_size, size;
    uint32_t delta_size; /* 0: plain; else it is packed (store_packing) */
    int64_t create_revision, mod_revision, version;
    /* One decoded companion (labels, owner ...), freed with attach_free (store_options) when the
     * value goes. A reader may set it once where it is NULL. */
    void *attached;
    void (*attach_free)(void *attached);
    char bytes[]; /* key, then a plain value */
};
static inline struct str store_value_key(const struct store_value *v)
{
    return str_make(v->bytes, v->key_size);
}
static inline uint64_t store_value_quota_bytes(const struct store_value *v)
{
    return (uint64_t)v->key_size + v->size + STORE_KEY_COST;
}
/* The /GROUP/RESOURCE/ of a key, or its first byte if that is no slash. Empty: it is too short. */
struct str store_key_resource(struct str key);
/* Only of a value whose key is not under store_packing.prefix. */
static inline struct str store_value_bytes(const struct store_value *v)
{
    ASSERT(!v->delta_size);
    return str_make(v->bytes + v->key_size, v->size);
}
/* The bytes of any value: borrowed from a plain one, or unpacked into the arena. {NULL, 0}, and the
 * arena has failed: out of memory. */
struct arena;
struct str store_value_text(const struct store_value *v, struct arena *a) MUST_CHECK;
struct store_value *store_value_ref(struct store_value *v);
void store_value_unref(struct store_value *v); /* accepts NULL */

/* Values that take less memory and a little longer to read (packer.h). Not with store_options.order. */
struct store_packing {
    const char *prefix;  /* of their keys; kept. NULL: none */
    uint64_t from_bytes; /* those put while the store holds fewer bytes stay plain */
};

/* Small values with the prefix may be added or grow until so much of the quota's reserve is used. */
struct store_reserved {
    const char *prefix;
    unsigned percent;
};

struct store_restore;
struct seal;

struct store_options {
    struct disk disk; /* taken over */
    /* Where commands are ordered and kept in place of this store's own log (order.h); taken over. Then
     * there is neither disk nor transport, and id is this store's. ops NULL: here. */
    struct store_order {
        const struct store_order_ops *ops;
        void *self;
        uint64_t id;
    } order;
    /* Begins a new store with the state of a backup (restore.h). NULL: opens what is there. */
    const struct store_restore *restore;
    struct seal *seal; /* seals what is on disk (seal.h); taken over. NULL: plain */
    struct loop *loop;
    /* Called once when the store can no longer keep its word; message says file, offset, remedy. */
    void (*on_fatal)(void *ctx, const char *message);
    /* From store_open: it begins without what its damaged log or snapshot held (message: file,
     * offset), and asks the others for it; see store_damaged. May be NULL. */
    void (*on_damaged)(void *ctx, const char *message);
    void (*attach_free)(void *attached);
    void *ctx;
    struct store_packing packing;
    uint64_t history_revisions; /* events kept for watches; 0: 10,000 */
    uint64_t history_bytes;     /* and the values that they replaced (history.h); 0: 4 MiB */
    int64_t history_age_ms; /* younger ones are kept beyond history_revisions; 0: none */
    /* Of memory for keys and values: their bytes and STORE_KEY_COST for each key, which is the same on
     * all replicas. From there on the leader refuses with -E_QUOTA what adds keys or grows. What deletes
     * or shrinks goes on; and so that objects can still be deleted by way of an update, and leases be
     * renewed, what changes keys may grow a little: by 1/256 of what is left of a reserve, which is a
     * quarter of the quota (admit.c says where it begins). 0: no bound. */
    uint64_t quota_bytes;
    const struct store_reserved *quota_reserved; /* ends with a NULL prefix, and is kept; may be NULL */
    /* Log bytes between snapshots (and at least half of all values' bytes); 0: 16 MiB. */
    uint64_t snapshot_after_bytes;
    uint64_t segment_bytes; /* preallocated log file; 0: 8 MiB */
    /* Below, the disk is full: what adds keys or grows much is refused with -E_NO_SPACE. Deletes and
     * other updates go on while the log has room. 0: 8 MiB. */
    uint64_t min_free_bytes;
    /* Keeps disk space for the log and for snapshots (disk/reserve.h), so that it always has room. The
     * state may grow by this much while the disk is full. 0: no reserve. */
    uint64_t reserve_slack_bytes;
    /* Prefixes of keys that may be added on a full disk, until half of the slack is used. Ends with
     * NULL, and is kept. May be NULL. */
    const char *const *essential_prefixes;
    uint64_t seed; /* random: log records are salted with it, so that no value can forge one */
    /* -- replicas -- */
    struct store_transport transport;
    /* Where the others reach this one; kept in the membership when the cluster begins with this
     * replica. Borrowed for store_open; NULL: "". */
    const char *address;
    /* A new store does not begin a cluster of itself but waits to be added to one. */
    bool join;
    uint32_t tick_ms;             /* between heartbeats; 0: 50 */
    uint32_t election_timeout_ms; /* each timeout is drawn from this to twice this; 0: 10 ticks */
    /* This replica begins or ceases to lead; also from store_open (never from store_close). What
     * only one may do (controllers, expiry) is done between the two. */
    void (*on_leading)(void *ctx, bool leading);
    /* No disk thread: its work is done in the loop's turns, in an order that depends on nothing
     * but the calls. For simulation. */
    bool synchronous;
};

/* Recovers from disk: torn tail truncated. A corrupt middle, or a snapshot: the only replica refuses
 * with file, offset and remedy in err (-E_CORRUPT); one of several drops it and all behind it, and
 * neither votes nor leads until a leader has brought it everything that it could have confirmed.
 * Term and vote stand twice; where both are bad, it refuses. -E_PERM: a key is needed that is not
 * there; nothing was changed. Blocks. The disk (and order) is taken over
 * on failure too. */
int store_open(const struct store_options *o, struct store **ret_store, struct err *err) MUST_CHECK;
/* Waits for the disk thread; commands in flight get -E_CLOSED (they may still be found done at the
 * next open). Frees watches. Not from within a callback of the store. */
void store_close(struct store *s);

/* ---- replicas ---- */
uint64_t store_id(const struct store *s); /* this replica; made with the disk's first opening */
/* It is not yet known to hold again all that its damaged disk lost. */
bool store_damaged(const struct store *s);
uint64_t store_leader(const struct store *s); /* 0: unknown */
bool store_leading(const struct store *s);
uint64_t store_pending_bytes(const struct store *s); /* see STORE_PENDING_BYTES */
const struct raft_members *store_members(const struct store *s); /* borrowed until the next turn */
/* How far member id is known to be, as of the leader; 0 when unknown or not leading. */
uint64_t store_member_match(const struct store *s, uint64_t id);
uint64_t store_last_index(const struct store *s);
uint64_t store_applied(const struct store *s); /* index of the last entry applied here */
uint64_t store_term(const struct store *s);
/* The id as which those knew this replica without whom it went on (survivor.h); 0: it never did. */
uint64_t store_former_id(const struct store *s);
/* It was told by a leader that it is no member any more: it takes no part in anything, for good
 * (-E_UNAVAILABLE from reads and commands). Its state is as old as its last snapshot. */
bool store_removed(const struct store *s);
/* Tells replica `to` just that, of whom this cluster knows that it is gone. */
void store_dismiss(struct store *s, uint64_t to);
/* A message of another replica, as its transport was given it. Bytes of a member are ours, yet
 * checked: -E_CORRUPT, and nothing changed. */
int store_receive(struct store *s, uint64_t from, struct str message) MUST_CHECK;
/* The connection says that this replica has ended: if it led, another does soon. */
void store_lost(struct store *s, uint64_t id);
/* rc: 0; -E_UNAVAILABLE: no leader, nothing was done; -E_TIMEOUT: perhaps done. */
typedef void store_ready_fn(void *ctx, int rc);
/* All that was acknowledged anywhere is applied here: no read needs store_read. */
bool store_current(const struct store *s);
/* Calls ready when everything acknowledged anywhere before this call is applied here: a read after
 * that is linearizable. Exactly once, perhaps at once, at the latest after some election timeouts.
 * Nonzero return: not called: -E_CLOSED, -E_NOMEM, -E_BUSY, -E_UNAVAILABLE (removed). */
int store_read(struct store *s, store_ready_fn *ready, void *ctx) MUST_CHECK;
/* As RAFT_CHANGE and RAFT_TRANSFER, on the leader (-E_UNAVAILABLE elsewhere). ready, when the change
 * is committed (0), can no longer be (-E_UNAVAILABLE), or is not known to be after some election
 * timeouts (-E_TIMEOUT; so for a leader that removed itself). */
int store_change_members(struct store *s, const struct raft_members *members, store_ready_fn *ready,
                         void *ctx) MUST_CHECK;
int store_transfer(struct store *s, uint64_t to) MUST_CHECK;

/* Compares, and ops, that one command can have: fewer with store_options.order. */
size_t store_max_ops(const struct store *s);

/* Latest applied; starts at 1 in a new store. With store_options.order it may leave numbers out. */
int64_t store_revision(const struct store *s);
int64_t store_compacted(const struct store *s); /* history up to and including this may be gone */
int64_t store_compacted_under(const struct store *s, struct str prefix); /* the same for these keys */

/* ---- reading: the applied state; linearizable on one replica ---- */
/* Latest value of key, borrowed until the next turn of the loop, or NULL. */
struct store_value *store_get(struct store *s, struct str key);

struct store_snapshot; /* an immutable view at one revision, O(1) to take */
int store_snapshot_take(struct store *s, struct store_snapshot **ret_snap) MUST_CHECK;
/* The keys with the prefix as they were after that revision, made from the history that watches resume from:
 * some microseconds for each key that has changed since. -E_EXPIRED, -E_BAD_REQUEST: as store_watch_new. */
int store_snapshot_take_at(struct store *s, struct str prefix, int64_t revision,
                           struct store_snapshot **ret_snap) MUST_CHECK;
/* For a snapshot that is kept for as long as a client likes; call it in the turn that took it, and release it
 * before store_close. It loses the keys without the prefix. If the old values that such snapshots keep alive
 * exceed half of the quota, or memory runs out, the one with the most expires: it is empty from then on.
 * Further calls do nothing. */
void store_snapshot_hold(struct store *s, struct store_snapshot *snap, struct str prefix);
bool store_snapshot_expired(const struct store_snapshot *snap);
/* The same revision with only those values whose keys the map has. */
struct map;
int store_snapshot_part(struct store_snapshot *snap, const struct map *keys, struct store_snapshot **ret_part) MUST_CHECK;
struct store_snapshot *store_snapshot_ref(struct store_snapshot *snap);
void store_snapshot_release(struct store_snapshot *snap);
int64_t store_snapshot_revision(const struct store_snapshot *snap);
struct store_value *store_snapshot_get(struct store_snapshot *snap, struct str key);
/* Values with from <= key < to, in key order (to.n == 0: no end). fn returns false to stop. */
void store_snapshot_range(struct store_snapshot *snap, struct str from, struct str to,
                          bool (*fn)(void *ctx, struct store_value *v), void *ctx);
uint64_t store_snapshot_count(struct store_snapshot *snap, struct str from, struct str to);

/* ---- writing ---- */
enum store_compare_kind {
    STORE_COMPARE_MOD_REVISION, /* equals; 0: the key does not exist */
    STORE_COMPARE_EXISTS,       /* any revision */
    STORE_COMPARE_VALUE,        /* its bytes' store_hash is `revision`: of what will be stored by
                                   commands still in flight, too */
    STORE_COMPARE_RANGE, /* no key in key <= k < end was changed after `revision`. (It says nothing
                            of keys that went: compare those that must be there) */
};
struct store_compare {
    enum store_compare_kind kind;
    struct str key;
    int64_t revision;
    struct str end; /* STORE_COMPARE_RANGE: not empty */
};
/* The same in every process and for ever: part of the log. Not against those who seek collisions. */
int64_t store_hash(struct str bytes);
struct store_op {
    bool is_delete;
    struct str key, value;
    struct str end; /* delete only, may be empty: of all keys from key on that are less than this */
    /* put only: companion handed to the new store_value when applied here (not stored). May be
     * NULL; ownership passes to the store when store_txn returns 0. */
    void *attached;
};
struct store_result {
    /* 0; -E_CONFLICT: a compare failed, nothing changed; -E_NO_SPACE; -E_BUSY; -E_UNAVAILABLE: no
     * leader, nothing was done; -E_TIMEOUT, -E_CLOSED: perhaps done. */
    int rc;
    int failed_compare; /* index when -E_CONFLICT, else -1 */
    int64_t revision; /* of the change, or the current one */
    uint64_t changes; /* events that it made; 0: no revision of its own */
};
typedef void store_done_fn(void *ctx, const struct store_result *r);
/* Copies compares and ops. The compares are decided when the command is applied. Ops apply in
 * order; deleting a missing key changes nothing; a command that changes nothing makes no revision.
 * done is called exactly once from the loop (or store_close), never from inside this call.
 * Nonzero return: done is not called and nothing changed: -E_NO_SPACE (disk), -E_QUOTA, -E_BUSY (too much in
 * flight: STORE_PENDING_*), -E_TOO_LARGE (LIMIT_OBJECT_BYTES, STORE_*_MAX), -E_BAD_REQUEST (an
 * empty key), -E_CLOSED (after a fatal error), -E_UNAVAILABLE (removed), -E_NOMEM. */
int store_txn(struct store *s, const struct store_compare *compares, size_t compare_count,
              const struct store_op *ops, size_t op_count, store_done_fn *done, void *ctx) MUST_CHECK;
/* The same for a decision that only the leader may take. The command is applied before the next leader
 * starts, or never (-E_UNAVAILABLE, which is also returned on a replica that does not lead). With an
 * external order, leadership is checked only in this call. */
int store_txn_as_leader(struct store *s, const struct store_compare *compares, size_t compare_count,
                        const struct store_op *ops, size_t op_count, store_done_fn *done, void *ctx) MUST_CHECK;

/* ---- watching ---- */
struct store_event {
    int64_t revision;
    struct store_value *value;    /* new state; NULL when deleted */
    struct store_value *previous; /* state before; NULL when created */
    uint64_t sequence;            /* rises with each event in this process */
};
static inline struct str store_event_key(const struct store_event *e)
{
    return store_value_key(e->value ? e->value : e->previous);
}
struct store_watch;
/* fn for every change of a key with the prefix after revision `after` (history first, then live),
 * in order, without gap, from the loop. Values are borrowed for the call: ref to keep.
 * -E_EXPIRED: after < store_compacted_under. -E_BAD_REQUEST: after is in the future.
 * Creation never calls fn from inside. */
int store_watch_new(struct store *s, struct str prefix, int64_t after,
                    void (*fn)(void *ctx, const struct store_event *e), void *ctx,
                    struct store_watch **ret_watch) MUST_CHECK;
/* A new watch needs only changes of values whose facet is or was this one: others cost it nothing,
 * though it may still be told of some. All watches of one prefix give the same function and ctx. */
typedef int store_facet_fn(const void *ctx, struct store_value *v, struct str *ret_facet);
void store_watch_narrow(struct store_watch *w, store_facet_fn *fn, const void *ctx, struct str facet);
void store_watch_free(struct store_watch *w); /* also from within fn */
/* fn for every change after revision `after` that is still known, in order, from within the call;
 * those of the newest revision always are. -E_EXPIRED, -E_BAD_REQUEST: as store_watch_new. */
int store_changes(struct store *s, int64_t after, void (*fn)(void *ctx, const struct store_event *e),
                  void *ctx) MUST_CHECK;
/* A place in the history, for a reader that sets its own pace. It keeps nothing alive. */
struct store_cursor {
    int64_t after;     /* all changes up to this revision have been read */
    uint64_t sequence; /* of the first event that has not; 0: not known */
};
/* Moves to the next change of a key with the prefix; adding 1 to the sequence passes it. 1: the event,
 * borrowed until the next turn; 0: there is none; -E_AGAIN: many other changes were skipped; -E_EXPIRED. */
int store_cursor_peek(struct store *s, struct str prefix, struct store_cursor *cursor,
                      struct store_event *ret_event) MUST_CHECK;
/* It has been told everything up to store_revision (so a bookmark may say so). */
bool store_watch_live(const struct store_watch *w);

/* ---- sealing (seal.h) ---- */
/* From some write on seals as next does, which was made from the keys of before with a later one, or
 * other wrappings; they are in the store's file first. next is taken over in any case. done, later:
 * 0; -E_NO_SPACE, -E_NOMEM: nothing changed; -E_CLOSED. Nonzero return: done is not called:
 * -E_UNSUPPORTED: the store is plain; -E_BUSY: another change is under way; -E_CLOSED. */
int store_seal_change(struct store *s, struct seal *next, store_ready_fn *done, void *ctx) MUST_CHECK;

/* Less than min_free_bytes was free at the last write. */
bool store_disk_full(const struct store *s);
#define STORE_DISK_FULL                                                                              \
    "the store's disk is full (no space or no inodes left): new objects are rejected, and deletes " \
    "still work. Delete the pods or PersistentVolumeClaims that fill it"

struct store_stats {
    uint64_t keys, value_bytes, history_events, history_bytes, log_bytes, syncs, commits, snapshots;
    uint32_t seal_key, seal_generation; /* numbers of the key that seals and of the one it is wrapped by; 0: plain */
    int64_t seal_made_s;
    uint64_t sealed; /* frames and blocks, with that key, by this process */
    uint64_t free_bytes; /* of the file system, when last asked, less what the reserve lacks */
    uint64_t used_bytes, quota_bytes; /* see store_options.quota_bytes */
    uint64_t held_bytes;              /* see store_snapshot_hold */
    bool quota_reached;
    struct {
        bool used;
        bool full;                      /* it has rejected a write for lack of space, and accepted none since */
        const char *compaction_failure; /* why the last compaction failed, with the remedy; borrowed; or NULL */
        uint64_t compaction_failures;
    } etcd; /* an external one */
};
#define STORE_ETCD_FULL                                                                                  \
    "the external etcd has reached its space quota (NOSPACE alarm). Compact it, then run `etcdctl defrag` " \
    "and `etcdctl alarm disarm`"
void store_stats(const struct store *s, struct store_stats *ret_stats);

#endif
