/* Whether a node will accept a release, by what its NodeMachine reports. See upgrade.h. This only
 * saves an upload: the node verifies the release itself. */
#include "cmd/cli/node.h"
#include "cmd/cli/upgrade.h"

/* NULL: the running release has not reported it. */
static const struct json *accepts_of(const struct json *machine)
{
    const struct json *accepts = json_path(machine, "status.accepts");
    return str_eq(json_path_str(accepts, "reportedBy"), json_path_str(machine, "status.version"))
               ? accepts
               : NULL;
}

static int check_accepted(const struct release_signed *r, const struct json *accepts,
                          struct err *err)
{
    if (!accepts)
        return 0;
    const int64_t max_bytes = json_path_i64(accepts, "maxKernelBytes", RELEASE_MAX_BYTES);
    const int rc = release_manifest_check_size(&r->manifest, (uint64_t)max_bytes, err);
    if (rc < 0)
        return rc;
    return release_manifest_verify(r->text, r->signature, json_path_str(accepts, "keys"), err);
}

int release_check_node(const struct release_signed *r, const struct json *machine, struct err *err)
{
    const char *running = json_path_cstr(machine, "status.version");
    int rc = r->signature.n ? 0 : err_set(err, E_FORBIDDEN, RELEASE_NOT_SIGNED);
    if (rc < 0 || (rc = release_manifest_check_skew(&r->manifest, running, err)) < 0 ||
        (rc = check_accepted(r, accepts_of(machine), err)) < 0)
        return err_wrap(err, rc, "nothing was uploaded, because %s would refuse release %s",
                        object_name(machine), r->manifest.version);
    return 0;
}
