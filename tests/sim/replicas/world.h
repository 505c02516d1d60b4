/*
 * One replicated volume as the exploration sees it: its record, and three machines that each have
 * the real arbiter and a model of DRBD. The third is a member only after a replacement.
 *
 * Two writes are followed: the format, and one write of a pod, which may happen at any time. Once
 * all copies have that one, the format stands for it, and a pod may write again.
 */
#ifndef SIM_REPLICAS_WORLD_H
#define SIM_REPLICAS_WORLD_H

#include "kube/volume/replica_arbiter.h"
#include "tests/sim/drbd/drbd_model.h"

enum { NODES = 3, NOBODY = NODES, POD_BLOCK = 0, FORMAT_BLOCK = 1, MAX_MOVES = 128 };
enum { NEW_EPOCH_ID = 200, NEW_GENERATION_IDS = 100 }; /* above all canonical ones */

/* No struct has padding, so equal states are equal bytes. */
struct report {
    uint8_t state, epoch, id, generation[2];
    bool candidate, promoted, leaving;
};

/* All zero: none. */
struct record {
    uint8_t members, wanted, size, deletion, promote, promote_epoch; /* members: a set of nodes */
    bool takeover, is_new;
    uint8_t epoch, id, rebuild_epoch, primary, epoch_members, epoch_size;
    bool peer_current, forced;
    struct report reports[NODES];
};

/* What a node stores beside its copy; drbd_model_copy.state holds it. */
union stored {
    struct {
        uint8_t epoch, id, peer;
        bool sole;
    };
    uint32_t state;
};

struct observation {
    union stored stored;
    uint8_t presence, link, disk, peer_disk, generation[2];
    bool primary, peer_primary, suspended, out_of_sync, kept, valid;
};

struct step {
    union stored stored;
    uint8_t step, part, create, size, peer;
    bool verify, force;
    bool is_ordered; /* a mount formats; a promotion is the owner's */
};

struct node {
    struct drbd_model_node drbd;
    struct observation old_observation; /* if valid, it has not seen its device since */
    struct step step;                   /* that has not ended */
    struct record old_record;           /* it has not seen the record since */
    uint8_t peer;                       /* of its connection */
    uint8_t mounted_size;               /* 0: not mounted */
    bool off, dead, leaving, overdue;
    bool disk_broken, unreadable, never_read, kept;
    bool has_pods;
    bool overruled; /* the owner has promoted another copy, and so given up this one's writes */
};

enum write { UNWRITTEN, IN_FLIGHT, UNACKNOWLEDGED, ACKNOWLEDGED };

enum move_kind {
    NO_MOVE,
    /* These are free. */
    BOOT,
    REPAIR,
    HEAL,
    SEE_RECORD,
    SEE_DEVICE,
    COMMIT,
    CONTINUE,
    NOTICE,
    HANDSHAKE,
    RESYNC,
    BARRIER,
    RESTORE_COPY,
    DECIDE,
    POWER_OFF,
    OVERDUE,
    POD_START,
    POD_END,
    POD_WRITE,
    CLEAR_NEW,
    CLEAR_TAKEOVER,
    FAIL_OVER,
    UNDELETE,
    ROLL_BACK,
    /* Each of these counts as a fault. */
    POWER,
    BLACKOUT,
    DEATH,
    DISK,
    WIPE,
    UNREADABLE,
    PARTITION,
    HALF_HANDSHAKE,
    ERROR,
    SHUTDOWN,
    MOVE,
    TAKEOVER,
    RESIZE,
    REPLACE,
    DELETE,
    RESTORE,
    SNAPSHOT,
    PROMOTE,
    MOVE_KINDS,
    FIRST_FAULT = POWER,
    SEVERAL_FAULTS = MOVE_KINDS,
};

struct world {
    struct node nodes[NODES];
    struct record record;
    struct record late_write; /* a compare-and-swap that is on its way */
    struct record snapshot;   /* of a store that will be restored from outside */
    uint8_t writes[DRBD_MODEL_BLOCKS], writer;
    bool partitioned;
    /* These are cleared when the volume is healthy again. */
    uint8_t fault;  /* the only one, which struck a healthy volume; or SEVERAL_FAULTS */
    bool lost_copy; /* a copy was wiped or replaced, or the record of a new volume was lost */
    bool forced;    /* by the owner, or DRBD has taken a copy that is behind as UpToDate */
    bool erasing;   /* the owner has ordered it */
    bool diverged;  /* DRBD has refused to connect the copies */
    uint8_t unused[3];
};

/* DECIDE's argument. */
enum { DO_STEP = 1, DO_WRITE = 2, LATE_WRITE = 4, TIMERS = 8 };

struct move {
    uint8_t kind, node, argument;
    uint8_t stop; /* the step pauses, or with ERROR fails, before its part `stop - 1`; 0: never */
    /* Sets of nodes that do not see what this move does to the record, and to their device. */
    uint8_t miss_record, miss_device;
    uint8_t faults : 1, delays : 6; /* its cost */
    uint8_t fair : 1;               /* it happens eventually */
};

enum move_class {
    PROMPT,  /* free; the fair ones in the order in which a fair run prefers them */
    TIMEOUT, /* free if no fair move changes anything */
    OWNER,   /* free if no timeout does, and the volume is right to wait */
    COSTLY,
};

static inline bool is_member(const struct record *r, unsigned n)
{
    return r->members >> n & 1;
}

/* The other one of a set of two. */
static inline uint8_t other_of(unsigned members, unsigned n)
{
    return (uint8_t)__builtin_ctz((members & ~(1U << n)) | 1U << NOBODY);
}

/* ---- record.c ---- */

struct replica_record record_read(const struct record *r, unsigned n);
struct record record_written(const struct record *r, unsigned n, const struct replica_decision *d);
void record_forget(struct record *r);
/* Whether kube/volume/replica_record.h does the same as these three, given a real object. */
bool record_matches_object(const struct record *r, unsigned n, const struct replica_decision *d);

/* ---- node.c ---- */

struct observation node_observe(const struct node *node);
const struct record *node_record(const struct world *w, unsigned n);
struct replica_decision node_decide(const struct world *w, unsigned n, bool timers);
struct step node_step(const struct world *w, unsigned n, const struct replica_decision *d);
unsigned node_step_parts(enum replica_step step);
/* Continues its step, up to move.stop. Returns a violated invariant, or NULL. */
const char *node_run(struct world *w, unsigned n, unsigned stop);
struct drbd_model_node *node_peer(struct world *w, unsigned n);
bool node_is_stalled(const struct node *node);

/* ---- moves.c, apply.c ---- */

struct world world_new(void);
/* `kinds` is the set of faults that may happen. */
unsigned world_moves(const struct world *w, enum move_class class, uint64_t kinds,
                     struct move ret_moves[MAX_MOVES]);
/* Returns a violated invariant, or NULL. */
const char *world_apply(struct world *w, struct move move);
/* The owner gives up what that copy lacks, and what the others still acknowledge. */
void world_overrule(struct world *w, unsigned promoted);
/* The nodes that could miss the change from `before` to `after`. */
struct move world_missable(const struct world *before, const struct world *after, struct move move);

/* ---- canonical.c ---- */

/* Renames IDs and epochs, and drops what cannot matter any more. */
void world_canonicalize(struct world *w);
uint64_t hash_bytes(const void *bytes, size_t size);

/* ---- invariants.c: each returns what is violated, or NULL ---- */

bool world_is_healthy(const struct world *w);
bool world_may_wait(const struct world *w);
bool world_has_all_writes(const struct world *w, unsigned n);
const char *check_move(const struct world *before, const struct world *after, struct move move);
/* For a state in which nothing happens any more. */
const char *check_rest(const struct world *w);

/* ---- print.c ---- */

extern const char *const move_names[MOVE_KINDS];
extern const char *const step_names[], *const change_names[]; /* after a space */
void print_move(const struct world *before, struct move move);
void print_world(const struct world *w);

#endif
