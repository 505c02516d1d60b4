/*
 * etcd's messages (etcdserverpb, mvccpb) as a client sees them: requests encoded, answers decoded.
 */
#ifndef ETCD_STORE_MSG_H
#define ETCD_STORE_MSG_H

#include "lib/base/buf.h"
#include "lib/codec/protowire.h"

/* ---- requests ---- */

struct mirror_wanted { /* of a Range or a Watch */
    struct str key, end; /* end.n 0: only key */
    int64_t revision;    /* Range: as of; Watch: from */
    int64_t limit;
    bool count_only;
};
void mirror_put_wanted(struct buf *out, const struct mirror_wanted *w); /* a RangeRequest */
void mirror_put_watch(struct buf *out, const struct mirror_wanted *w);  /* a WatchRequest: fragments, progress */
void mirror_put_progress(struct buf *out);                           /* a WatchRequest: how far is it? */

/* A TxnRequest is what these append, compares first. */
enum mirror_test { TEST_MOD_IS, TEST_MOD_BELOW, TEST_EXISTS };
void mirror_put_test(struct buf *out, enum mirror_test test, struct str key, struct str end, int64_t revision);
void mirror_put_put(struct buf *out, struct str key, struct str value, int64_t lease);
void mirror_put_delete(struct buf *out, struct str key, struct str end);

/* ---- answers ---- */

/* What is of interest in any of them: the header, numbers of fields 2 to 7, and the texts behind. */
struct mirror_answer {
    uint64_t cluster;
    int64_t revision;     /* of the header */
    uint64_t numbers[8];  /* by field */
    struct str reason;    /* field 6, when it is a text */
    struct str rest;      /* for the functions below */
};
enum { /* fields of `numbers` */
    RANGE_MORE = 3,
    TXN_SUCCEEDED = 2,
    WATCH_CREATED = 3,
    WATCH_CANCELED = 4,
    WATCH_COMPACTED = 5,
    WATCH_FRAGMENT = 7,
    LEASE_ID = 2,
    LEASE_TTL = 3,
};
int mirror_read(struct str m, struct mirror_answer *ret_answer) MUST_CHECK; /* -E_SYNTAX */

struct mirror_kv {
    struct str key, value;
    int64_t create_revision, mod_revision, version;
    bool is_deleted;
};
/* The next pair of a RangeResponse, the next event of a WatchResponse: 1, 0 at the end, -E_SYNTAX. */
int mirror_next_kv(struct mirror_answer *a, struct mirror_kv *ret_kv) MUST_CHECK;
int mirror_next_event(struct mirror_answer *a, struct mirror_kv *ret_kv) MUST_CHECK;
/* How many keys the operations of a TxnResponse changed. -E_SYNTAX. */
int mirror_changes(const struct mirror_answer *a, uint64_t *ret_count) MUST_CHECK;

#endif
