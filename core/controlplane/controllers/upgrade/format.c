/* Enables a new stored format: see lib/release/format_gate.h. */
#include "controlplane/controllers/upgrade/upgrade_int.h"
#include "lib/release/version.h"

bool upgrade_format_pending(const struct upgrade_controller *c)
{
    return ctl_format(c->unit.ctl) < c->unit.ctl->format.newest;
}

/* Builds of one release, such as with another kernel, differ in version, so the node's own word
 * comes first. Otherwise, a release that is no older reads what this one writes. */
static bool can_read(const struct upgrade_node *n, int64_t format,
                     const struct release_version *own)
{
    struct release_version running;
    struct err err = {0};
    if (n->reads_max)
        return n->reads_max >= format;
    return release_version_parse(str_of(n->version), &running, &err) == 0 &&
           release_version_compare(&running, own) >= 0;
}

/* A release in its trial may still roll back. */
static bool is_confirmed(const struct upgrade_node *n)
{
    return (n->has_machine || !n->exists) && !upgrade_node_switching(n) && !n->activate;
}

void upgrade_format_warn(const struct upgrade_controller *c, const char *text)
{
    const struct ctl *ctl = c->unit.ctl;
    if (ctl->warn)
        ctl->warn(ctl->client_ctx, "stored-format", text);
}

static const char *request_annotation(struct upgrade_pass *pass, const struct upgrade_node *n)
{
    return upgrade_text(pass,
                        "the upgrade is not finished, because member %s reports no version: remove "
                        "it if it is gone, or once all members run this release, run kubectl "
                        "annotate --overwrite members --all " UPGRADE_MEMBER_VERSION "=%s",
                        n->name, keelson_version);
}

int upgrade_format_raise(struct upgrade_pass *pass)
{
    const struct stored_format *format = &pass->controller->unit.ctl->format;
    struct release_version own;
    struct err err = {0};
    const struct upgrade_node *without_version = NULL;
    size_t members = 0;
    int rc = release_version_parse(str_of(keelson_version), &own, &err);
    if (rc < 0)
        return rc;
    /* With an external etcd there are no Members, and any node may read the store. */
    const bool all =
        !pass->controller->unit.ctl->replicas && !cache_count(pass->controller->members);
    UPGRADE_EACH_NODE (n, pass) {
        const bool reads_store = n->control_plane || (all && !n->foreign);
        members += reads_store;
        if (!reads_store || (is_confirmed(n) && can_read(n, format->newest, &own)))
            continue;
        if (n->exists)
            return 0;
        without_version = n;
    }
    if (without_version) {
        pass->format_warning = request_annotation(pass, without_version);
        return 0;
    }
    return members ? format->raise(format->ctx, format->newest) : 0;
}
