/* See certificate_usage.h. */
#include "controlplane/keys/rotation/certificate_usage.h"

#include <stdio.h>

#include "controlplane/keys/ca_set.h"
#include "kube/client/controller.h"
#include "kube/health/expiry.h"
#include "kube/machine_api/node_certificates.h"
#include "lib/base/map.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/time.h"

enum {
    KEEP_MS = 24 * 3600 * 1000,
    WARN_AGAIN_MS = 3600 * 1000,
    KEY_BYTES = CERTIFICATE_ID_BYTES + 256,
    ID_DIGITS = CERTIFICATE_ID_BYTES - 1,
};

struct entry { /* by the issuer's ID, followed by the user */
    int64_t seen_ms, warned_ms;
    int64_t expiring_s;                /* notAfter, while a warning is to be sent */
    int64_t issued_s;                  /* of the newest certificate */
    uint8_t public_hash[SHA256_BYTES]; /* all zeros, unless all certificates have this key */
    bool admin;
};

struct certificate_usage {
    struct client client;
    const char *node_name;
    struct controller *controller;
    struct metric *client_expiry, *ca_expiry;
    struct map entries;
    int64_t pruned_ms;
};

static const double buckets[] = {1800,   3600,   7200,    21600,   43200,    86400,    172800,
                                 345600, 604800, 2592000, 7776000, 15552000, 31104000, 0};
static const struct metric_spec client_spec = {
    "apiserver_client_certificate_expiration_seconds",
    "Remaining lifetime of the certificates that authenticate requests, in seconds.",
    METRIC_HISTOGRAM, NULL, buckets};
static const char *const ca_labels[] = {"ca", "state", "generation", NULL};
static const struct metric_spec ca_spec = {"keelson_ca_expiration_timestamp_seconds",
                                           "Expiry of each trusted CA, in seconds since the epoch.",
                                           METRIC_GAUGE, ca_labels, NULL};

static void prune(struct certificate_usage *u, int64_t now_ms)
{
    struct map_iter it;
    struct str key;
    void *value;
    u->pruned_ms = now_ms;
    map_iter_init(&u->entries, &it);
    while (map_iter_next(&u->entries, &it, &key, &value))
        if (now_ms - ((struct entry *)value)->seen_ms > KEEP_MS)
            mem_free(map_remove(&u->entries, key));
}

static bool is_admin(const char *const *groups)
{
    for (; *groups; groups++)
        if (cstr_eq(*groups, "system:masters") || cstr_eq(*groups, "keelson:admins"))
            return true;
    return false;
}

static void add_certificate(struct entry *e, const struct certificate_use *use, bool is_first)
{
    if (is_first || use->issued_s > e->issued_s)
        e->issued_s = use->issued_s;
    if (is_first && use->public_hash)
        memcpy(e->public_hash, use->public_hash, SHA256_BYTES);
    else if (!use->public_hash || memcmp(e->public_hash, use->public_hash, SHA256_BYTES) != 0)
        memset(e->public_hash, 0, SHA256_BYTES);
}

void certificate_usage_add(struct certificate_usage *u, const struct certificate_use *use)
{
    const int64_t now_ms = loop_now_ms(u->client.loop);
    const int64_t left_s = use->not_after_s - loop_realtime_ns(u->client.loop) / 1000000000;
    const struct str user = str_of(use->user);
    char key[KEY_BYTES];
    metric_observe(u->client_expiry, NULL, (double)left_s);
    if (str_starts(user, STR("system:")) || str_starts(user, STR("keelson:")))
        return;
    issuer_id_format(use->issuer_id, key);
    str_shorten(key + ID_DIGITS, sizeof key - ID_DIGITS, user);
    struct entry *e = map_get(&u->entries, str_of(key));
    const bool is_first = !e;
    if (!e && now_ms - u->pruned_ms > WARN_AGAIN_MS)
        prune(u, now_ms);
    if (!e && (!(e = mem_zalloc(sizeof *e)) || map_set(&u->entries, str_of(key), e, NULL) < 0)) {
        mem_free(e); /* the next request tries again */
        return;
    }
    add_certificate(e, use, is_first);
    e->seen_ms = now_ms;
    e->admin |= is_admin(use->groups);
    if (left_s >= CERTIFICATE_WARNING_S || left_s >= (use->not_after_s - use->not_before_s) / 5 ||
        (e->warned_ms && now_ms - e->warned_ms < WARN_AGAIN_MS))
        return;
    e->warned_ms = now_ms;
    e->expiring_s = use->not_after_s;
    controller_enqueue(u->controller, key);
}

static int warn(void *ctx, const char *key, struct arena *a, struct plan *p, struct err *err)
{
    const struct certificate_usage *u = ctx;
    const struct entry *e = map_get(&u->entries, str_of(key));
    struct json *node = json_new(a, JSON_OBJECT), *meta = json_object_at(a, node, "metadata");
    char when[TIME_TEXT];
    if (!e)
        return 0;
    time_format(e->expiring_s * 1000000, when);
    json_set_cstr(a, node, "apiVersion", "v1");
    json_set_cstr(a, node, "kind", "Node");
    json_set_cstr(a, meta, "name", u->node_name);
    json_set_cstr(a, meta, "uid", u->node_name); /* as kubelets refer to their own */
    const char *message = arena_printf(
        a, "The client certificate of user %s expires at %s. Renew it", key + ID_DIGITS, when);
    if (a->failed)
        return err_set(err, E_NOMEM, "out of memory");
    plan_event(p, node, "Warning", "ClientCertificateExpiring", "ca-rotation-controller", message);
    return 0;
}

void certificate_usage_list(struct certificate_usage *u, const struct revocation_list *revoked,
                            struct arena *a, struct json *array)
{
    struct map_iter it;
    struct str key;
    void *value;
    prune(u, loop_now_ms(u->client.loop));
    map_iter_init(&u->entries, &it);
    while (map_iter_next(&u->entries, &it, &key, &value)) {
        const struct entry *e = value;
        char user[KEY_BYTES];
        STR_MUST_COPY(user, sizeof user, str_make(key.p + ID_DIGITS, key.n - ID_DIGITS));
        if (revoked && revocation_list_has(revoked, user, e->public_hash, e->issued_s))
            continue;
        struct json *client = json_append(a, array, json_new(a, JSON_OBJECT));
        json_set_str(a, client, "user", str_make(key.p + ID_DIGITS, key.n - ID_DIGITS));
        json_set_str(a, client, "issuer", str_make(key.p, ID_DIGITS));
        json_set_bool(a, client, "admin", e->admin);
    }
}

void certificate_usage_set_cas(struct certificate_usage *u, struct str set_text)
{
    CLEANUP_CA_SET struct ca_set set = {0};
    char number[24];
    metric_clear(u->ca_expiry);
    if (ca_set_parse(set_text, &set, NULL) < 0) /* ca_member.c reports that */
        return;
    for (size_t i = set.trusted_from; i < set.count; i++) {
        const char *state = i < set.signing ? "previous" : i > set.signing ? "next" : "signing";
        snprintf(number, sizeof number, "%lld", (long long)set.at[i].number);
        for (int kind = 0; kind < CA_KINDS; kind++) {
            const struct str labels[] = {str_of(kind == CA_PEER ? "peer" : "cluster"),
                                         str_of(state), str_of(number)};
            metric_set(u->ca_expiry, labels, (double)set.at[i].ca[kind].not_after_s);
        }
    }
}

int certificate_usage_new(struct client client, struct metrics *registry, const char *node_name,
                          struct certificate_usage **ret_usage)
{
    struct certificate_usage *u = mem_zalloc(sizeof *u);
    if (!u)
        return -E_NOMEM;
    u->client = client;
    u->node_name = node_name;
    const struct controller_options o = {.client = &u->client,
                                         .name = "certificate-expiry",
                                         .workers = 1,
                                         .reconcile = warn,
                                         .ctx = u};
    int rc = controller_new(&o, &u->controller);
    if (rc < 0) {
        mem_free(u);
        return rc;
    }
    u->client_expiry = metrics_add(registry, &client_spec);
    u->ca_expiry = metrics_add(registry, &ca_spec);
    *ret_usage = u;
    return 0;
}

void certificate_usage_free(struct certificate_usage *u)
{
    if (!u)
        return;
    controller_free(u->controller);
    u->client.ops->close(u->client.self);
    map_done(&u->entries, mem_free);
    mem_free(u);
}
