/* Answers of an external etcd: whatever they are, what is read lies within them and can be. */
#include "lib/base/assert.h"
#include "controlplane/external_etcd/msg.h"

int LLVMFuzzerTestOneInput(const unsigned char *data, size_t n);

static void check(struct str all, int (*next)(struct mirror_answer *a, struct mirror_kv *kv))
{
    struct mirror_answer a;
    struct mirror_kv kv;
    if (mirror_read(all, &a) < 0)
        return;
    while (next(&a, &kv) > 0) {
        ASSERT(kv.key.n && kv.key.p >= all.p && kv.key.p + kv.key.n <= all.p + all.n);
        ASSERT(!kv.value.n || (kv.value.p >= all.p && kv.value.p + kv.value.n <= all.p + all.n));
        ASSERT(kv.mod_revision > 0 && (kv.is_deleted || kv.create_revision <= kv.mod_revision));
    }
}

int LLVMFuzzerTestOneInput(const unsigned char *data, size_t n)
{
    struct str all = str_make(data, n);
    struct mirror_answer a;
    uint64_t changes;
    check(all, mirror_next_kv);
    check(all, mirror_next_event);
    if (mirror_read(all, &a) == 0 && mirror_changes(&a, &changes) < 0)
        return 0;
    return 0;
}
