/* See volume_encryption.h. */
#include "kube/health/volume_encryption.h"

#include "kube/volume/volume_encryption.h"

void health_volume_encryption_check(struct health_report *r, const struct json *node)
{
    const char *name = json_path_cstr(node, "metadata.name");
    const struct json *problems = storage_encryption_problems(r->arena, node);
    for (const struct json *p = json_first(problems); p; p = p->next) {
        const char *locked = json_path_cstr(p, "locked"), *message = json_path_cstr(p, "message");
        const struct health_finding finding = {
            {"v1", "Node", node}, true, locked[0] ? "Volumes locked" : "Volume key problem", NULL};
        if (locked[0])
            health_report_add(r, finding, "%s has locked volumes (%s) in %s: %s", name, locked,
                              p->key.p, message);
        else
            health_report_add(r, finding, "%s: the encryption of volumes in %s: %s", name, p->key.p,
                              message);
    }
}
