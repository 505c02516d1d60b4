/* The methods of KV. */
#include "controlplane/etcd_api/etcd_int.h"

void kv_range(void *ctx, struct grpc_call *c, struct str m)
{
    work_begin(ctx, c, OP_RANGE, m);
}

void kv_put(void *ctx, struct grpc_call *c, struct str m)
{
    work_begin(ctx, c, OP_PUT, m);
}

void kv_delete(void *ctx, struct grpc_call *c, struct str m)
{
    work_begin(ctx, c, OP_DELETE, m);
}

void kv_txn(void *ctx, struct grpc_call *c, struct str m)
{
    work_begin(ctx, c, OP_TXN, m);
}

void kv_gone(void *ctx, struct grpc_call *c)
{
    work_gone(ctx, c);
}

/* ---- Compact ---- */

static void compacted(struct job *j, const struct store_result *r)
{
    job_finish(j, etcd_problem_of(r->rc == -E_CONFLICT ? -E_EXPIRED : r->rc), NULL);
}

/* The history goes by itself, by its size; what is asked for here is that older revisions are refused
 * from now on, by every replica. */
static void compact(struct job *j, const struct store_result *r)
{
    struct store *s = j->etcd->store;
    const struct store_value *before = store_get(s, STR(SPACE_COMPACTED));
    char value[8];
    int rc = r->rc ? r->rc
             : j->value > store_revision(s)          ? -E_BAD_REQUEST
             : j->value <= etcd_compacted(j->etcd) ? -E_EXPIRED
                                                   : 0;
    if (rc) {
        job_finish(j, etcd_problem_of(rc), NULL);
        return;
    }
    space_put_i64(value, j->value);
    struct store_compare unchanged = {.kind = STORE_COMPARE_MOD_REVISION,
                                      .key = STR(SPACE_COMPACTED),
                                      .revision = before ? before->mod_revision : 0};
    struct store_op op = {.key = STR(SPACE_COMPACTED), .value = str_make(value, sizeof value)};
    job_txn(j, &unchanged, 1, &op, 1, compacted);
}

void kv_compact(void *ctx, struct grpc_call *c, struct str m)
{
    uint64_t numbers[5];
    if (msg_numbers_decode(m, numbers) < 0) {
        grpc_finish(c, GRPC_INTERNAL, "malformed protobuf");
        return;
    }
    struct job *j = job_new(ctx, c);
    if (!j)
        return;
    j->value = (int64_t)numbers[1];
    job_read(j, compact);
}
