/*
 * The repair subresources of nodemachines (lib/port/repair.h). Each is authorized as `create`, so
 * that no read-only role has it, and is then passed to the node. Nothing is written to the store,
 * and no admission webhook is asked: its pod may be what needs the repair.
 */
#include "lib/port/repair.h"

#include "controlplane/api/auth/administrator.h"
#include "controlplane/api/machine/machine.h"
#include "controlplane/api/object.h"
#include "controlplane/api/status.h"
#include "controlplane/api/verbs/connect.h"
#include "kube/volume/storage.h"
#include "kube/volume/volume_encryption.h"
#include "lib/base/log.h"

/* Counts the parameters that are meant for the action. */
static size_t parameter_count(const struct url_query *query)
{
    size_t count = 0;
    for (size_t i = 0; i < query->count; i++)
        count += !str_is(query->params[i].name, REPAIR_CLIENT_TIMEOUT);
    return count;
}

static void put_parameters(const struct url_query *query, struct buf *target)
{
    for (size_t i = 0; i < query->count; i++) {
        const struct url_param *p = &query->params[i];
        buf_putc(target, str_find_byte(buf_str(target), '?') < 0 ? '?' : '&');
        url_encode(target, p->name);
        buf_putc(target, '=');
        url_encode(target, p->value);
    }
}

/* The node learns the volume's path from the store, not from the client. nonzero: answered. */
static int put_volume(struct api_request *r, struct buf *target)
{
    const struct str name = url_param(&r->url, "volume");
    const struct str strip = url_param(&r->url, "stripComponents");
    if (!name.n || parameter_count(&r->url.query) !=
                       1u + (url_param(&r->url, "allowIncomplete").p != NULL) + (strip.p != NULL))
        return fail_bad_request(r, "expected the parameter volume, a PersistentVolume's name, and "
                                   "at most allowIncomplete and stripComponents");
    const struct json *volume =
        object_load(r->api, &r->work, "", "persistentvolumes", STR(""), name, NULL);
    if (!volume)
        return fail_not_found(r, schema_resource_find(STR(""), STR("v1"), STR("persistentvolumes")),
                              name);
    if (!str_is(storage_annotation(volume, STORAGE_PROVISIONED_BY), STORAGE_LOCAL) ||
        !str_eq(json_str(json_get(json_path(volume, "metadata.labels"), STORAGE_LOCAL_NODE)),
                r->url.name))
        return fail_bad_request(r, "%s is not a local volume of node " STR_FMT, name.p,
                                STR_ARG(r->url.name));
    if (!json_absent(json_path(volume, "metadata.deletionTimestamp")))
        return fail_bad_request(r, "the volume %s is being deleted", name.p);
    url_query_append(target, "volume", name);
    url_query_append(target, "path", json_path_str(volume, "spec.local.path"));
    url_query_append(target, "namespace", json_path_str(volume, "spec.claimRef.namespace"));
    url_query_append(target, "claim", json_path_str(volume, "spec.claimRef.name"));
    if (url_query_flag(&r->url.query, "allowIncomplete"))
        url_query_append(target, "allowIncomplete", STR("true"));
    if (strip.n)
        url_query_append(target, "stripComponents", strip);
    if (storage_is_encrypted(volume))
        url_query_append(target, "encrypted", STR("true"));
    buf_printf(target, "&sizeBytes=%lld", (long long)storage_volume_size(volume));
    return 0;
}

/*
 * Only the node can tell the state disk's lost+found from others, and it refuses to read that
 * without this parameter. Other paths need no further authorization.
 * A step (request.h).
 */
static int put_administrator(struct api_request *r, struct buf *target)
{
    if (url_param(&r->url, "administrator").p)
        return fail_bad_request(r, "only the API server sets the parameter administrator");
    if (str_find(url_param(&r->url, "path"), STR("lost+found")) < 0)
        return 0;
    if (auth_is_administrator(r))
        url_query_append(target, "administrator", STR("true"));
    return auth_wait(r, repair_handle);
}

/* Also without an audit policy. One line, whatever the names contain. */
static void log_request(struct api_request *r, const char *action)
{
    CLEANUP_BUF struct buf text;
    buf_init(&text, LIMIT_BODY_BYTES);
    url_encode(&text, r->url.name);
    buf_puts(&text, " requested by user ");
    json_write_string(&text, str_of(r->user.name));
    buf_puts(&text, ": ");
    json_write_string(&text, r->url.query.text);
    log_info("%s on node %s", action, buf_cstr(&text));
}

void repair_handle(struct api_request *r)
{
    const char *action = schema_resource_subresource(r->resource);
    CLEANUP_BUF struct buf target;
    buf_init(&target, LIMIT_HEADER_BYTES);
    if (!cstr_eq(r->url.verb, "create")) {
        fail_method(r);
        return;
    }
    buf_printf(&target, REPAIR_KUBELET_PATH "%s", action);
    if (cstr_eq(action, "importvolume")) {
        if (put_volume(r, &target) != 0)
            return;
    } else if (r->url.query.dropped) {
        fail_bad_request(r, URL_QUERY_DROPPED);
        return;
    } else {
        put_parameters(&r->url.query, &target);
    }
    if (cstr_eq(action, "readfiles") && put_administrator(r, &target) != 0)
        return;
    log_request(r, action);
    connect_to_kubelet(r, r->url.name,
                       target.failed ? NULL : arena_strdup(&r->arena, buf_cstr(&target)), NULL);
}
