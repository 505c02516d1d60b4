/* What a node reports of its encryption at rest. */
#include "tests/sim/cluster/encryption.h"
#include "tests/sim/scenarios/observe.h"

static const char *clear_text(void)
{
    return field(MACHINE_API "/nodemachines/node1", "status.encryption.clear");
}

/* The model of the operation stores no key, so the scenario does. */
static void first_volume(void)
{
    task_sleep(3600 * SECOND); /* the periodic inspections are far apart by then */
    world_write(NODE1->id, DATA_DIR "/volume-key/disk-key/key", STR(""));
    THROUGHOUT(30, lacks(clear_text(), "volume-key"));
    encryption_use_volume();
    WITHIN(5, matches(clear_text(), "volume-key"));
}

const struct scenario encryption_scenarios[] = {
    {"encryption/first-volume", ONE_NODE, first_volume},
    {0},
};
