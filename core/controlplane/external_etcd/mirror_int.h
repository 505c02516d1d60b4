/*
 * Shared by the files of the mirror:
 *   mirror.c   the connection: endpoints, back-off, time
 *   follow.c   the state: first all of it, then each change
 *   txn.c      commands on their way
 *   read.c     linearizable reads
 *   lead.c     who leads
 *   space.c    compaction, and etcd's space quota
 */
#ifndef ETCD_STORE_MIRROR_INT_H
#define ETCD_STORE_MIRROR_INT_H

#include "lib/base/arena.h"
#include "lib/base/list.h"
#include "controlplane/external_etcd/mirror.h"
#include "controlplane/external_etcd/msg.h"
#include "lib/net/http/grpc_client.h"
#include "lib/net/resolve.h"

enum {
    ANSWER_MS = 8000, /* after that a command or read is given up */
    STALL_MS = 6000,  /* without progress, after which the next endpoint is tried */
    TICK_MS = 500,
    SOON_MS = 50, /* between looks while something waits for news of the state */
};

struct mirror {
    struct mirror_options o;
    struct mirror_endpoint endpoints[MIRROR_ENDPOINTS];
    char prefix[MIRROR_PREFIX + 1]; /* with its '/' */
    char name[MIRROR_HOST];
    struct store *store;

    /* The connection. */
    struct grpc_client *client; /* NULL: none */
    size_t at;                  /* the endpoint */
    struct resolve *resolve;    /* its name is being asked for */
    struct net_addr addrs[RESOLVE_ADDRS];
    size_t addr_at, addr_count; /* those that are still to be tried */
    unsigned failures;          /* connections in a row that brought nothing */
    uint64_t told[MIRROR_ENDPOINTS]; /* hash of what was last said of each; 0: nothing */
    struct loop_task over;      /* frees the client */
    struct loop_timer connect, tick;
    int64_t transfer_ms; /* when a large message last advanced */
    bool troubled, failed, closing;

    /* The state. */
    bool loaded;    /* the store has it */
    bool following; /* a watch runs: changes arrive */
    struct tree_node *root; /* being loaded, as of load_revision */
    int64_t load_revision;
    struct buf next; /* key that the next part begins with */
    int64_t limit;   /* keys in one part */
    struct grpc_client_call *load, *watch;
    struct grpc_client_call *check; /* is it the state that was seen? */
    struct buf last_key;            /* that changed last, as etcd has it */
    int64_t last_revision;          /* of that change; 0: none was seen */
    bool last_deleted, last_there;
    uint64_t cluster; /* its id; 0: not known yet */
    struct store_op *ops; /* of the revision that is being received */
    size_t op_count, op_capacity;
    int64_t op_revision;
    struct arena kept;   /* what of them came with earlier messages */
    int64_t heard_ms;    /* when the watch last said anything */
    struct grpc_client_call *probe; /* has etcd anything new at all? */
    int64_t progress_ms; /* when it was last asked how far it is; 0: it has answered */

    /* Commands and reads. */
    struct list txns, readers;
    size_t txn_count, txn_bytes;
    struct loop_task settle, ask;
    struct grpc_client_call *read; /* the question for the revision, under way */
    uint64_t read_seq, read_asked, read_count;
    bool unsure; /* some command's answer was lost */

    /* Leading. */
    struct grpc_client_call *lead; /* a question for it under way */
    int64_t lead_sent_ms, lead_again_ms;
    int64_t lease, lease_until_ms, renew_ms;
    int64_t lead_revision; /* of the key that this store has put; 0: none */
    bool resigns;
    struct loop_timer resigned;

    /* Space. */
    struct grpc_client_call *compaction;
    int64_t compact_ms, compact_revision; /* when to compact next, and up to where */
    char compaction_failure[600];
    uint64_t compaction_failures;
    bool full;
};

/* ---- mirror.c ---- */
/* The connection is no good: another is made. To be called from any handler. */
void mirror_drop(struct mirror *m, const char *why);
bool mirror_dropped(const struct mirror *m); /* what it still says does not count */
void mirror_fail(struct mirror *m, const char *fmt, ...) PRINTF_LIKE(2, 3);
void mirror_useful(struct mirror *m); /* the connection is good */
/* How long something that began at since_ms has waited. Time behind a large message does not count. */
int64_t mirror_waited_ms(const struct mirror *m, int64_t since_ms);
/* Sends a request for one answer; a failure drops the connection and gives NULL. */
struct grpc_client_call *mirror_call(struct mirror *m, const char *path, struct buf *message,
                                     const struct grpc_client_handlers *h, void *ctx);
void mirror_put_key(struct buf *out, const struct mirror *m, struct str key); /* as it is in etcd */

/* ---- follow.c ---- */
void follow_begin(struct mirror *m); /* on a new connection */
void follow_over(struct mirror *m);  /* the connection is gone */
void follow_tick(struct mirror *m);
void follow_ask(struct mirror *m); /* how far is the watch? */
void follow_done(struct mirror *m);

/* ---- txn.c ---- */
int txn_take(void *self, const struct command *c, size_t size, store_done_fn *done, void *ctx) MUST_CHECK;
void txn_send_all(struct mirror *m); /* those that wait */
void txn_over(struct mirror *m);     /* the connection is gone */
void txn_certain(struct mirror *m);  /* a new connection: what became of those whose answer was lost? */
void txn_settle(struct mirror *m);   /* the store has news */
bool txn_waits(const struct mirror *m); /* for the store to reach a revision */
void txn_tick(struct mirror *m);
void txn_close(struct mirror *m);

/* ---- read.c ---- */
int read_take(void *self, store_ready_fn *ready, void *ctx) MUST_CHECK;
void read_ask(void *ctx); /* for all that wait */
void read_over(struct mirror *m);
void read_settle(struct mirror *m);
bool read_waits(const struct mirror *m); /* for the store to reach a revision */
void read_tick(struct mirror *m);
void read_close(struct mirror *m);

/* ---- lead.c ---- */
void lead_check(struct mirror *m); /* who leads now, and what is to be done about it */
void lead_over(struct mirror *m);

/* ---- space.c ---- */
void mirror_space_tick(struct mirror *m);
void mirror_space_rejected(struct mirror *m, const char *message); /* etcd has rejected a write: for lack of space? */
void mirror_space_available(struct mirror *m);                     /* etcd has stored a value */
void mirror_space_stats(const void *self, struct store_stats *stats);

#endif
