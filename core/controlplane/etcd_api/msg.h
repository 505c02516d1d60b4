/*
 * etcd's messages (etcdserverpb, mvccpb): requests of KV decoded, answers encoded. Texts are views
 * into the request. Decoding: -E_SYNTAX, -E_NOMEM, -E_LIMIT (MSG_TXN_DEPTH, MSG_TXN_OPS).
 */
#ifndef ETCD_API_MSG_H
#define ETCD_API_MSG_H

#include "lib/base/arena.h"
#include "lib/base/buf.h"
#include "lib/codec/protowire.h"
#include "controlplane/store/store.h"

enum { MSG_TXN_DEPTH = 8, MSG_TXN_OPS = 512 /* of all nested ones together */ };

enum msg_sort { SORT_NONE, SORT_ASCEND, SORT_DESCEND };
enum msg_target { TARGET_KEY, TARGET_VERSION, TARGET_CREATE, TARGET_MOD, TARGET_VALUE };
struct msg_range {
    struct str key, end;
    int64_t limit, revision;
    uint64_t sort, target; /* as sent; may be of none of the above */
    bool serializable, keys_only, count_only;
    int64_t min_mod, max_mod, min_create, max_create;
};
struct msg_put {
    struct str key, value;
    int64_t lease;
    bool prev_kv, ignore_value, ignore_lease;
};
struct msg_delete {
    struct str key, end;
    bool prev_kv;
};
enum msg_result { RESULT_EQUAL, RESULT_GREATER, RESULT_LESS, RESULT_NOT_EQUAL };
enum msg_compare_of { COMPARE_VERSION, COMPARE_CREATE, COMPARE_MOD, COMPARE_VALUE, COMPARE_LEASE };
struct msg_compare {
    uint64_t result, of;
    struct str key, end;
    int64_t number;
    struct str value;
};
enum msg_op_kind { OP_NONE, OP_RANGE, OP_PUT, OP_DELETE, OP_TXN };
struct msg_op {
    enum msg_op_kind kind;
    union {
        struct msg_range range;
        struct msg_put put;
        struct msg_delete del;
        struct msg_txn *txn;
    };
    struct msg_op *next;
};
struct msg_txn {
    struct msg_compare *compares;
    size_t compare_count;
    struct msg_op *ops[2]; /* when a compare fails; when all hold */
    size_t op_count[2];
    bool holds; /* its compares, when last looked at */
};

int msg_range_decode(struct str m, struct msg_range *ret_range) MUST_CHECK;
int msg_put_decode(struct str m, struct msg_put *ret_put) MUST_CHECK;
int msg_delete_decode(struct str m, struct msg_delete *ret_delete) MUST_CHECK;
int msg_txn_decode(struct arena *a, struct str m, struct msg_txn **ret_txn) MUST_CHECK;
/* A message of which only numbers are wanted: fields 1 to 4 (varints). */
int msg_numbers_decode(struct str m, uint64_t ret_numbers[5]) MUST_CHECK;

struct msg_header {
    uint64_t cluster, member, term;
    int64_t revision;
};
void msg_put_header(struct buf *out, const struct msg_header *h); /* as field 1 */
/* A KeyValue as field `number`; deleted_at: only key and that as mod_revision, when not 0. */
void msg_put_kv(struct buf *out, uint32_t number, const struct store_value *v, bool keys_only);
void msg_put_event(struct buf *out, uint32_t number, const struct store_event *e, bool prev_kv);

#endif
