/* A batch of a restore in place is staged, merged and committed. That may fail, within bounds. */
#include "controlplane/store/backup/in_place.h"
#include "tests/unit/controlplane/store/sim_disk.c"
#include "tests/unit/controlplane/store/sim_node.c"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void restore(struct store *s, struct arena *a, struct str batch)
{
    static struct in_place_ops ops;
    struct in_place_merge m = {
        .report_arena = a, .volumes = json_new(a, JSON_ARRAY), .objects = json_new(a, JSON_ARRAY)};
    struct err err = {0};
    const struct store_op required = {.key = STR(REPLACE_AREA "u/core/namespaces/kube-system"),
                                      .value = STR("{}")};
    ASSERT(replace_apply_offline(s, &required, 1) == 0);
    if (in_place_stage(s, a, batch, &ops, &err) < 0 ||
        replace_apply_offline(s, ops.at, ops.count) < 0)
        return;
    int rc = store_snapshot_take(s, &m.snapshot);
    while (rc == 0 && (rc = in_place_merge(&m, a, &ops, &err)) > 0)
        rc = replace_apply_offline(s, ops.at, ops.count);
    in_place_merge_done(&m);
    const struct store_op commit = in_place_commit(a, 1);
    if (rc == 0 && !a->failed && replace_apply_offline(s, &commit, 1) == 0)
        ASSERT(replace_area_bytes(s) == 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    CLEANUP_ARENA struct arena a = {0};
    struct sim_disk *disk = sim_disk_new(1);
    struct sim_node node;
    arena_init(&a, 1 << 26);
    node_init(&node);
    ASSERT(node_open(&node, sim_disk_port(disk)) == 0);
    restore(node.store, &a, str_make((const char *)data, size));
    node_done(&node);
    sim_disk_free(disk);
    return 0;
}
