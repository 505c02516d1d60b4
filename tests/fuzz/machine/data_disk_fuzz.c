/* What is read of a disk that a data disk's selector matches, and of a Node's annotation. */
#include "kube/volume/data_disks.h"
#include "kube/volume/volume_capacity.h"
#include "lib/base/assert.h"
#include "machine/install/data_disk_layout.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { SECTORS = 1 << 17, ARENA_BYTES = 1 << 24 };

/* Zeros follow the input. */
static int read_at(void *ctx, uint64_t at, void *p, size_t n)
{
    const struct str *input = ctx;
    memset(p, 0, n);
    if (at < input->n)
        memcpy(p, input->p + at, n < input->n - at ? n : input->n - at);
    return 0;
}

/* The input is the superblock, which lies too far behind the tables for the fuzzer. */
static int read_superblock(void *ctx, uint64_t at, void *p, size_t n)
{
    return read_at(ctx, at - MIRROR_SUPERBLOCK_AT, p, n);
}

static void read_half(struct str input)
{
    const struct gpt_disk disk = {.read = read_superblock, .ctx = &input};
    struct mirror_half half;
    if (mirror_half_read(&disk, &half))
        ASSERT(data_disk_id_ok(str_of(half.id)) && half.events >= 0 &&
               half.partner != half.number && half.number < half.unused_number &&
               half.partner < half.unused_number);
}

static void read_annotation(struct str text)
{
    CLEANUP_ARENA struct arena a;
    struct storage_disk disk;
    arena_init(&a, ARENA_BYTES);
    struct json *node = json_new(&a, JSON_OBJECT);
    json_set_str(&a, json_object_at(&a, json_object_at(&a, node, "metadata"), "annotations"),
                 DATA_DISKS_ANNOTATION, text);
    if (storage_disk_by_name(storage_disks_of_node(&a, node), STR("bulk"), &disk))
        ASSERT(data_disk_id_ok(disk.id) && disk.capacity_bytes > 0);
    json_set_str(&a, json_path(node, "metadata.annotations"), STORAGE_CAPACITY_ANNOTATION, text);
    json_set_path(&a, node, "status.nodeInfo.containerRuntimeVersion", json_new_cstr(&a, "r"));
    const int64_t bytes = storage_capacity(storage_capacities_of_node(&a, node), STR(""), SECTORS);
    ASSERT(bytes >= 0 && bytes <= SECTORS);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct str input = str_make(data, size);
    const struct gpt_disk disk = {
        .read = read_at, .ctx = &input, .sectors = SECTORS, .sector_bytes = 512};
    const struct data_disk_inspection found = data_disk_layout_inspect(&disk);
    const struct str id = data_disk_id_of_volume(input);
    ASSERT(!found.id[0] || data_disk_id_ok(str_of(found.id)));
    ASSERT(!id.n || data_disk_id_ok(id));
    read_annotation(input);
    read_half(input);
    return 0;
}
