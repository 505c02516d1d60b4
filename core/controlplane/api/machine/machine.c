/* Which requests of the group are more than objects. See machine.h. */
#include "controlplane/api/machine/machine.h"

#include "controlplane/api/metrics/handlers.h"
#include "controlplane/api/machine/backups.h"
#include "controlplane/api/machine/power.h"
#include "controlplane/api/machine/node_configuration.h"
#include "controlplane/api/machine/quorum.h"
#include "controlplane/api/metrics/usage.h"

static const struct {
    const char *resource, *subresource;
    void (*handle)(struct api_request *r);
} special[] = {
    {"backups", "content", backup_content},
    {"backups", "restore", backup_restore},
    {"clustershutdowns", "", cluster_shutdown_handle},
    {"costs", "", serve_costs},
    {"members", "recover", quorum_recover},
    {"namespaceusages", "", serve_usage},
    {"nodeusages", "", serve_usage},
    {"nodemachines", "reboot", power_handle},
    {"nodemachines", "reset", power_handle},
    {"nodemachines", "shutdown", power_handle},
    {"nodemachines", "layers", node_configuration_serve_layers},
    {"nodemachines", "volumejob", volume_job_serve},
};

bool machine_handle(struct api_request *r)
{
    if (!cstr_eq(schema_resource_group(r->resource), MACHINE_GROUP))
        return false;
    if (resource_connects(r->resource)) {
        repair_handle(r);
        return true;
    }
    for (size_t i = 0; i < sizeof special / sizeof special[0]; i++)
        if (cstr_eq(schema_resource_plural(r->resource), special[i].resource) &&
            cstr_eq(schema_resource_subresource(r->resource), special[i].subresource)) {
            special[i].handle(r);
            return true;
        }
    return false;
}
