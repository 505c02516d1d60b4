/* A copy's requests to the API: its record, and its Secret. */
#include "kube/volume/replica_record.h"
#include "kube/volume/replicated.h"
#include "lib/base/base64.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "node/kubelet/replicas/replicas_int.h"
#include "node/kubelet/volumes/volume_space.h"

/* Writes wait for a claim, and the API server may have died with the peer. */
enum { REQUEST_MS = 3 * 1000, RETRY_MS = 500, KEY_RETRY_MS = 2 * 1000 };
enum { PROGRESS_MS = 10 * 1000, FAILED_CONNECTS = 4 };

/* ---- the record ---- */

static int64_t revision_of(const struct json *object)
{
    int64_t revision;
    return str_to_i64(json_path_str(object, "metadata.resourceVersion"), &revision) == 0 ? revision
                                                                                         : 0;
}

void replica_lose_record(struct replica *r)
{
    if (!r->text)
        return;
    node_text_set(&r->text, NULL);
    r->orphaned_ms = replica_now_ms(r);
    r->usable = false;
    r->granted_bytes = 0;
    if (r->call)
        client_cancel(r->all->node->client, r->call);
    r->call = NULL;
    volume_space_invalidate(r->all->node->volume_space);
    replica_wake(r);
}

void replica_take_record(struct replica *r, struct arena *a, const struct json *object)
{
    if (r->text && revision_of(object) <= r->revision)
        return;
    if (!replicated_copy(object, str_of(r->all->node->o.node_name))) {
        replica_lose_record(r);
        return;
    }
    char *text = mem_strdup(node_json_text(a, object));
    if (!text || a->failed) {
        mem_free(text);
        r->must_read = true;
        return;
    }
    if (!r->text) { /* it may have changed while it was an orphan */
        r->presence = REPLICA_UNREADABLE;
        r->unreadable = (struct err){0};
        r->inspect_ms = 0;
    }
    mem_free(r->text);
    r->text = text;
    r->revision = revision_of(object);
    replica_locate(r, a, object);
    replica_wake(r);
}

/* A response is the newest record, whatever its revision, unless another has arrived meanwhile. */
static void responded(void *ctx, const struct client_reply *reply)
{
    struct replica *r = ctx;
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    struct json *object;
    const bool is_latest = r->revision == r->call_revision;
    r->call = NULL;
    r->must_read = false;
    if (reply->rc == 0 && json_parse(&a, reply->body, NULL, &object, NULL) == 0) {
        if (is_latest)
            r->revision = 0;
        replica_take_record(r, &a, object);
    } else if (reply->rc == -E_CONFLICT) {
        r->must_read = is_latest;
    } else {
        if (reply->status >= 400 && reply->status < 500)
            log_warn("replicated volume %s: %s", r->name, reply->message);
        r->call_retry_ms = replica_now_ms(r) + (reply->status ? KEY_RETRY_MS : RETRY_MS);
        replicas_hurry(r->all);
    }
    replica_wake(r);
}

/* body NULL: a GET. */
static void request(struct replica *r, struct arena *a, const struct json *body)
{
    const struct client_request q = {
        .method = body ? "PUT" : "GET",
        .path = arena_printf(a, REPLICATED_VOLUMES_PATH "/%s%s", r->name, body ? "/status" : ""),
        .body = body ? str_of(node_json_text(a, body)) : STR(""),
        .timeout_ms = REQUEST_MS};
    r->call_revision = r->revision;
    r->written_ms = replica_now_ms(r);
    if (a->failed || client_do(r->all->node->client, &q, responded, r, &r->call) < 0)
        r->call_retry_ms = replica_now_ms(r) + RETRY_MS;
}

/* ---- the report ---- */

static const char *message_of(const struct replica *r, struct arena *a)
{
    const struct err *const failures[] = {&r->unreadable, &r->devices.failure, &r->files.failure,
                                          &r->key_failure};
    for (size_t i = 0; i < sizeof failures / sizeof failures[0]; i++)
        if (failures[i]->code)
            return failures[i]->text;
    if (r->device.link != DRBD_UNCONFIGURED && r->device.disk == DRBD_DISKLESS)
        return "its disk has failed";
    if (r->connect_backoff.failures >= FAILED_CONNECTS)
        return arena_printf(
            a, "DRBD refuses to connect on port %u; the kernel's log has the reason", r->port);
    return "";
}

static void put_text(struct arena *a, struct json *report, const char *key, const char *text)
{
    if (text && text[0])
        json_set_cstr(a, report, key, text);
    else
        json_remove(report, key);
}

static void put_number(struct arena *a, struct json *report, const char *key, int64_t value)
{
    if (value)
        json_set_i64(a, report, key, value);
    else
        json_remove(report, key);
}

static void complete_report(const struct replica *r, struct arena *a, struct json *report)
{
    const struct net_addr address = replicas_own_address(r->all->node);
    const bool syncing = r->device.link == DRBD_SYNC_SOURCE;
    char text[NET_ADDR_TEXT];
    if (address.family)
        json_set_cstr(a, report, "address", net_addr_format(&address, false, text));
    put_text(a, report, "peer", r->stored.peer);
    put_text(a, report, "message", message_of(r, a));
    put_number(a, report, "deviceBytes", r->stored.device_bytes);
    put_number(a, report, "neededBytes", replica_needed_bytes(r));
    if (!syncing || !json_get(report, "outOfSyncBytes") ||
        replica_now_ms(r) - r->written_ms >= PROGRESS_MS)
        put_number(a, report, "outOfSyncBytes", syncing ? r->device.out_of_sync_bytes : 0);
    if (r->mounted && r->mounted_bytes == r->stored.device_bytes && r->device.primary)
        json_set_bool(a, report, "mounted", true);
    else if (!r->mounted || r->mounted_bytes)
        json_remove(report, "mounted");
}

void replica_write(struct replica *r, struct arena *a, const struct json *object,
                   const struct replica_decision *d)
{
    const struct str node = str_of(r->all->node->o.node_name);
    struct json *next = json_clone(a, object);
    struct json *report = next ? replica_record_write(a, next, node, d) : NULL;
    if (report)
        complete_report(r, a, report);
    if (report && !a->failed && !r->must_read && !d->change &&
        json_equal(report, replicated_report(object, node)))
        return;
    r->settled = false;
    if (!report || r->call || replica_now_ms(r) < r->call_retry_ms)
        return;
    json_remove(json_get(next, "metadata"), "managedFields");
    request(r, a, r->must_read ? NULL : next);
}

/* ---- the Secret ---- */

static void key_fetched(void *ctx, const struct client_reply *reply)
{
    struct replica *r = ctx;
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    struct json *secret = NULL;
    uint8_t key[2 * REPLICA_KEY_BYTES];
    size_t size = 0;
    r->key_call = NULL;
    const bool parsed = reply->rc == 0 && json_parse(&a, reply->body, NULL, &secret, NULL) == 0;
    const struct str text = json_path_str(parsed ? secret : NULL, "data." REPLICATED_SECRET_KEY);
    if (text.n <= sizeof key && base64_decode(key, &size, text) == 0 && size == sizeof r->key) {
        memcpy(r->key, key, sizeof r->key);
        r->has_key = true;
    } else if (!r->has_key && r->key_retry_ms && reply->status && reply->status < 500) {
        err_set(&r->key_failure, E_NOT_FOUND,
                "cannot get the key in the Secret " REPLICATED_SECRET_NAMESPACE
                "/" REPLICATED_SECRET_PREFIX "%s: %s",
                r->name, reply->rc < 0 ? reply->message : "it has the wrong size");
    }
    mem_wipe(key, sizeof key);
    if (r->has_key)
        r->key_failure = (struct err){0};
    r->key_retry_ms =
        r->has_key ? 0 : replica_now_ms(r) + (r->key_retry_ms ? KEY_RETRY_MS : RETRY_MS);
    replica_wake(r);
}

void replica_fetch_key(struct replica *r)
{
    if (r->key_call || (r->has_key && !r->key_retry_ms) || replica_now_ms(r) < r->key_retry_ms)
        return;
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct client_request q = {
        .method = "GET",
        .path = arena_printf(&a,
                             "/api/v1/namespaces/" REPLICATED_SECRET_NAMESPACE
                             "/secrets/" REPLICATED_SECRET_PREFIX "%s",
                             r->name),
        .timeout_ms = REQUEST_MS};
    if (!q.path || client_do(r->all->node->client, &q, key_fetched, r, &r->key_call) < 0)
        r->key_retry_ms = replica_now_ms(r) + KEY_RETRY_MS;
}
