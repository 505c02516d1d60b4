/* See data_disks_annotation.h. */
#include "machine/agent/data_disks_annotation.h"

#include "lib/base/limits.h"
#include "lib/port/data_disk.h"

struct str data_disks_annotation_of(const struct json *node)
{
    return json_str(json_get(json_path(node, "metadata.annotations"), DATA_DISKS_ANNOTATION));
}

static void wake(void *agent)
{
    machine_agent_wake(agent, 0);
}

/* Nothing if no disk is ready. */
static void write_value(struct arena *a, const struct json *disks, struct buf *out)
{
    struct json *ready = json_new(a, JSON_OBJECT);
    for (const struct json *disk = json_first(disks); disk; disk = disk->next) {
        if (!str_is(json_path_str(disk, "phase"), "Ready"))
            continue;
        struct json *entry = json_object_at(a, ready, json_path_cstr(disk, "name"));
        json_set_str(a, entry, "path", json_path_str(disk, "path"));
        json_set_i64(a, entry, "capacityBytes", json_path_i64(disk, "capacityBytes", 0));
    }
    if (json_count(ready))
        json_write(out, ready);
}

void data_disks_annotation_sync(struct node_writer *w, struct machine_agent *agent,
                                const struct json *disks, const struct json *node)
{
    const struct machine_agent_options *o = machine_agent_options(agent);
    CLEANUP_ARENA struct arena a;
    CLEANUP_BUF struct buf value;
    if (!w->o.client) /* the agent has none when its parts start */
        node_writer_init(w, &(struct node_writer_options){.client = o->client,
                                                          .node_name = o->node_name,
                                                          .subject = "list of data disks",
                                                          .ready = wake,
                                                          .ctx = agent});
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    buf_init(&value, LIMIT_OBJECT_BYTES);
    write_value(&a, disks, &value);
    a.failed |= value.failed;
    node_writer_sync(w, &a, node, node_annotation_patch(&a, DATA_DISKS_ANNOTATION, buf_str(&value)),
                     NULL);
}
