/* Shared by the files of etcd's API. */
#ifndef ETCD_API_ETCD_INT_H
#define ETCD_API_ETCD_INT_H

#include "lib/base/list.h"
#include "lib/base/map.h"
#include "lib/base/prng.h"
#include "controlplane/etcd_api/etcd.h"
#include "controlplane/etcd_api/msg.h"
#include "controlplane/etcd_api/space.h"
#include "controlplane/etcd_api/view.h"
#include "lib/net/http/grpc_server.h"

enum {
    ETCD_WORK_ARENA = 24 * 1024 * 1024,
    ETCD_TURN_BYTES = 2 * 1024 * 1024,
    ETCD_TRIES = 200, /* of one request against others that change what it compares */
};

/* What one turn of the loop has encoded. From ETCD_TURN_BYTES on, the rest waits. */
struct etcd_turn {
    int64_t at_ns;
    size_t bytes;
};

struct etcd {
    struct etcd_options o;
    struct store *store;
    struct grpc_server *grpc;
    struct list works; /* under way in the store */
    struct list jobs;  /* likewise, other than KV's */
    struct prng prng;
    struct leases *leases;
    struct loop_timer progress;
    struct list streams; /* of Watch */
    size_t watcher_count, watch_bytes;
    struct etcd_turn reads, events;
    struct list postponed; /* struct work: reads that wait for a later turn */
    struct loop_timer resume;
};

struct etcd_problem {
    enum grpc_status status; /* GRPC_OK: none */
    const char *message;
};

/* ---- etcd.c ---- */
struct msg_header etcd_header(const struct etcd *e);
bool etcd_turn_is_full(const struct etcd *e, struct etcd_turn *turn);
void etcd_name_cluster(struct etcd *e);
struct etcd_problem etcd_problem_of(int rc); /* what an -E_* of the store is to a client */
int64_t etcd_compacted(const struct etcd *e); /* up to which a client asked to compact */
/* The least revision that can be read; the store's own history counts. */
int64_t etcd_oldest(const struct etcd *e);
struct etcd_problem etcd_revision_problem(const struct etcd *e, int64_t revision);

/* ---- work.c: one request of KV on its way through the store ---- */
struct work {
    struct list link;
    struct etcd *etcd;      /* NULL: it is gone, and nobody waits for the answer */
    struct grpc_call *call; /* NULL: the client is gone */
    struct arena arena; /* the request */
    struct arena plan;  /* what plan and answer make, anew each time */
    enum msg_op_kind kind;
    struct msg_op op; /* the request; a Txn's is op.txn */
    unsigned tries;
    /* Made by plan: */
    struct store_compare *compares;
    struct store_op *ops;
    size_t compare_count, op_count;
};
/* Takes c's request over. */
void work_begin(struct etcd *e, struct grpc_call *c, enum msg_op_kind kind, struct str message);
void work_gone(struct etcd *e, struct grpc_call *c);
void works_resume(void *etcd);
void works_leave(struct etcd *e);

/* ---- to_command.c ---- */
/* What is wrong with the request whatever the state is. */
struct etcd_problem plan_check(const struct work *w);
/*
 * Decides the compares on the present state and makes the command that has the effect, guarded so that
 * it is done only if they would be decided alike. op_count 0: it only reads.
 */
struct etcd_problem plan_make(struct work *w);

/* ---- answer.c ---- */
/* After a command with this result, or (NULL) of a request that only reads, on the present state. */
struct etcd_problem answer_make(struct work *w, const struct store_result *r, struct buf *out);

/* ---- kv.c ---- */
void kv_range(void *etcd, struct grpc_call *c, struct str m);
void kv_put(void *etcd, struct grpc_call *c, struct str m);
void kv_delete(void *etcd, struct grpc_call *c, struct str m);
void kv_txn(void *etcd, struct grpc_call *c, struct str m);
void kv_compact(void *etcd, struct grpc_call *c, struct str m);
void kv_gone(void *etcd, struct grpc_call *c);

/* ---- job.c: what is under way for other calls ---- */
struct job {
    struct list link;
    struct etcd *etcd;
    struct grpc_call *call; /* NULL: nobody waits (any more) */
    void (*then)(struct job *j, const struct store_result *r);
    int64_t id, value; /* the job's own */
    unsigned tries;
};
/* NULL: out of memory, and c is finished with that. c may be NULL. */
struct job *job_new(struct etcd *e, struct grpc_call *c);
/* `then` is called exactly once, perhaps from within, unless the whole of etcd is freed before. */
void job_txn(struct job *j, const struct store_compare *compares, size_t compare_count,
             const struct store_op *ops, size_t op_count,
             void (*then)(struct job *j, const struct store_result *r));
void job_read(struct job *j, void (*then)(struct job *j, const struct store_result *r));
/* Ends it with a status; or, when it is GRPC_OK, with `answer` (NULL: a header alone). */
void job_finish(struct job *j, struct etcd_problem p, struct buf *answer);
void job_gone(void *etcd, struct grpc_call *c);
void jobs_leave(struct etcd *e);
/* A message that begins with the header. */
void job_answer_init(const struct etcd *e, struct buf *b);

/* ---- watch.c ---- */
void watch_message(void *etcd, struct grpc_call *c, struct str m);
void watch_ended(void *etcd, struct grpc_call *c);
void watch_drained(void *etcd, struct grpc_call *c);
void watch_gone(void *etcd, struct grpc_call *c);
/* Tells watchers that wanted it, and have nothing else to be told, how far they are. */
void watch_streams_progress(struct etcd *e);


/* ---- lease.c: leases, their keys, their ends ---- */
struct lease {
    int64_t id, ttl, deadline_ms;
    bool going, revoking;
    struct map keys; /* as stored, without SPACE_KEYS */
};
int leases_new(struct etcd *e, struct leases **ret_leases) MUST_CHECK;
void leases_free(struct leases *l);
struct lease *lease_find(struct etcd *e, int64_t id); /* NULL: none that is alive */
void lease_renew(struct etcd *e, struct lease *lease);
void lease_each(struct etcd *e, void (*fn)(void *ctx, const struct lease *lease), void *ctx);
/* Deletes a lease and its keys; then answers the job's call. j->id is the lease. */
void lease_revoke(struct job *j);

/* ---- lease_calls.c ---- */
void lease_grant(void *etcd, struct grpc_call *c, struct str m);
void lease_revoke_call(void *etcd, struct grpc_call *c, struct str m);
void lease_keep_alive(void *etcd, struct grpc_call *c, struct str m);
void lease_keep_alive_ended(void *etcd, struct grpc_call *c);
void lease_keep_alive_gone(void *etcd, struct grpc_call *c);
void lease_time_to_live(void *etcd, struct grpc_call *c, struct str m);
void lease_leases(void *etcd, struct grpc_call *c, struct str m);

/* ---- maintenance.c, cluster.c ---- */
void maintenance_alarm(void *etcd, struct grpc_call *c, struct str m);
void maintenance_status(void *etcd, struct grpc_call *c, struct str m);
void maintenance_defragment(void *etcd, struct grpc_call *c, struct str m);
void maintenance_hash_kv(void *etcd, struct grpc_call *c, struct str m);
void maintenance_snapshot(void *etcd, struct grpc_call *c, struct str m);
void maintenance_move_leader(void *etcd, struct grpc_call *c, struct str m);
void cluster_member_list(void *etcd, struct grpc_call *c, struct str m);
void cluster_member_add(void *etcd, struct grpc_call *c, struct str m);
void cluster_member_remove(void *etcd, struct grpc_call *c, struct str m);
void cluster_member_promote(void *etcd, struct grpc_call *c, struct str m);

#endif
