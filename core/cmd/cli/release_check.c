/* Whether a node will accept a release, by what its NodeMachine reports. See upgrade.h. This only
 * saves an upload: the node verifies the release itself. */
#include "cmd/cli/node.h"
#include "cmd/cli/release_key.h"
#include "cmd/cli/upgrade.h"

enum { KEYS_MAX_BYTES = 1 << 20 };

/* NULL for release 0.2.0, which after a rollback keeps what its successor has reported. */
static const struct json *accepts_of(const struct json *machine)
{
    const struct json *accepts = json_path(machine, "status.accepts");
    return str_eq(json_path_str(accepts, "reportedBy"), json_path_str(machine, "status.version"))
               ? accepts
               : NULL;
}

/* An API server of 0.2.0 drops the field, so a newer node can lack it too. */
static bool has_former_limit(const struct json *machine, const struct json *all)
{
    for (const struct json *m = json_first(json_get(all, "items")); m; m = m->next)
        if (accepts_of(m) &&
            str_eq(json_path_str(m, "status.version"), json_path_str(machine, "status.version")))
            return false;
    return true;
}

static int check_size(const struct release_manifest *m, const struct json *machine,
                      const struct json *all, struct err *err)
{
    if (!cstr_eq(m->architecture, "amd64") || !has_former_limit(machine, all))
        return release_manifest_check_size(
            m, (uint64_t)json_path_i64(accepts_of(machine), "maxKernelBytes", RELEASE_MAX_BYTES),
            err);
    const int rc = release_manifest_check_size(m, RELEASE_KERNEL_AMD64_FORMER_MAX_BYTES, err);
    return rc < 0 ? err_wrap(err, rc, "first upgrade to a smaller release, which raises the limit")
                  : 0;
}

static int check_trust(struct arena *a, const struct release_signed *r, const struct json *machine,
                       struct err *err)
{
    CLEANUP_BUF struct buf keys;
    const struct json *accepts = accepts_of(machine);
    buf_init(&keys, KEYS_MAX_BYTES);
    if (accepts)
        return release_manifest_verify(r->text, r->signature, json_path_str(accepts, "keys"), err);
    for (const struct json *k = json_first(release_keys_of_machine(a, machine)); k; k = k->next)
        buf_printf(&keys, "%s\n", json_cstr(k));
    if (keys.failed || a->failed)
        return err_set(err, E_NOMEM, "out of memory");
    if (release_manifest_verify(r->text, r->signature, buf_str(&keys), NULL) < 0)
        terminal_line(stderr,
                      "Warning: %s will refuse the release unless the signer's key is built into "
                      "its image, which it does not report. Otherwise, " RELEASE_TRUST_REMEDY ".",
                      object_name(machine));
    return 0;
}

int release_check_node(struct arena *a, const struct release_signed *r, const struct json *machine,
                       const struct json *all_machines, struct err *err)
{
    const char *running = json_path_cstr(machine, "status.version");
    int rc = r->signature.n ? 0 : err_set(err, E_FORBIDDEN, RELEASE_NOT_SIGNED);
    if (rc < 0 || (rc = release_manifest_check_skew(&r->manifest, running, err)) < 0 ||
        (rc = check_size(&r->manifest, machine, all_machines, err)) < 0 ||
        (rc = check_trust(a, r, machine, err)) < 0)
        return err_wrap(err, rc, "nothing was uploaded, because %s would refuse release %s",
                        object_name(machine), r->manifest.version);
    return 0;
}
