/* Tells the kubelet whether the cluster has CertificateRevocations, which it then watches. */
#include "lib/port/credentials.h"
#include "machine/agent/parts.h"

static int start(struct machine_agent *agent, void **ret_self)
{
    *ret_self = agent;
    return 0;
}

static void sync_revocations(void *self, const struct json *machine, const struct json *node)
{
    const struct machine_agent_options *o = machine_agent_options(self);
    const struct json *annotations = json_path(machine, "metadata.annotations");
    (void)node;
    if (o->announce_revocations)
        o->announce_revocations(o->ctx, json_get(annotations, REVOCATIONS_ANNOTATION) != NULL);
}

const struct machine_part machine_part_revocations = {
    .name = "revocations", .start = start, .sync = sync_revocations};
