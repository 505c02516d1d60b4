/* See name_claim.h. */
#include "controlplane/join/name_claim.h"

#include <inttypes.h>

#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/json_format.h"
#include "lib/codec/time.h"
#include "lib/port/crypto.h"
#include "lib/port/file.h"

#define ANNOTATION "keelson.dev/name-claim"
#define NAMESPACE  "kube-node-lease"
#define LEASES     "/apis/coordination.k8s.io/v1/namespaces/" NAMESPACE "/leases"

enum {
    OBSERVE_MS = 15000, /* a live kubelet renews its Lease every 10 s */
    CHECK_MS = 15000,
    RETRY_MS = 1000,
    TIMEOUT_MS = 5000,
    LEASE_SECONDS = 40,
    CLAIM_TEXT = 64,
    VERSION_TEXT = 32,
};

static const char claim_file[] = "name-claim";

struct claim_id {
    uint64_t owner, generation;
};

struct name_claim {
    struct name_claim_options o;
    struct loop_timer timer;
    struct client_call *call;
    struct claim_id id;
    char text[CLAIM_TEXT];
    char observed_version[VERSION_TEXT]; /* of another machine's Lease, at the last look; or "" */
    bool former_holder;                  /* this disk has held the name and not seen it lost */
    bool granted, told_taken, told_unreachable;
};

static bool parse_claim(struct str text, struct claim_id *ret_id)
{
    struct str owner, generation;
    return str_split(&text, '.', &owner) && str_split(&text, '.', &generation) &&
           str_to_u64(owner, &ret_id->owner) == 0 &&
           str_to_u64(generation, &ret_id->generation) == 0;
}

static uint64_t random_number(void)
{
    uint64_t n;
    crypto_random(&n, sizeof n);
    return n >> 16;
}

/* A failure costs the next start a wait of OBSERVE_MS, no more. */
static void store(const struct name_claim *c, const char *text)
{
    struct err err = {0};
    if (file_write_atomic(c->o.dir_fd, claim_file, str_of(text), 0600, &err) < 0)
        log_warn("cannot store the claim to the node's name: %s", err.text);
}

static void set_id(struct name_claim *c, struct claim_id id)
{
    c->id = id;
    STR_MUST_FORMAT(c->text, sizeof c->text, "%" PRIu64 ".%" PRIu64 ".%" PRIu64, id.owner,
                    id.generation, random_number());
}

static void look_in(struct name_claim *c, int64_t delay_ms)
{
    loop_timer_set(c->o.client->loop, &c->timer, delay_ms);
}

static void grant(struct name_claim *c)
{
    if (c->granted)
        return;
    if (!c->former_holder)
        store(c, c->text);
    c->former_holder = c->granted = true;
    c->o.granted(c->o.ctx);
}

static void failed(struct name_claim *c, const char *message)
{
    char text[400];
    look_in(c, RETRY_MS);
    c->observed_version[0] = 0; /* the holder may not reach the API either */
    if (c->former_holder) {
        grant(c);
        str_shorten_format(text, sizeof text, "cannot reach the API server: %s", message);
        c->o.status(c->o.ctx, text);
        c->told_unreachable = true;
        return;
    }
    str_shorten_format(text, sizeof text, "cannot check that the name %s is free: %s",
                       c->o.node_name, message);
    c->o.status(c->o.ctx, text);
}

/* A POST goes to the collection, any other request to this node's Lease. */
static void send_request(struct name_claim *c, const char *method, struct str body,
                         client_reply_fn *done)
{
    char path[256];
    STR_MUST_FORMAT(path, sizeof path, LEASES "/%s", c->o.node_name);
    const struct client_request request = {
        .method = method,
        .path = cstr_eq(method, "POST") ? LEASES : path,
        .content_type = cstr_eq(method, "PATCH") ? "application/merge-patch+json" : NULL,
        .body = body,
        .timeout_ms = TIMEOUT_MS,
    };
    int rc = client_do(c->o.client, &request, done, c, &c->call);
    if (rc < 0)
        failed(c, err_text(rc));
}

static void claimed(void *ctx, const struct client_reply *reply)
{
    struct name_claim *c = ctx;
    c->call = NULL;
    c->observed_version[0] = 0;
    if (reply->status == 409 || (reply->status == 404 && c->granted)) {
        look_in(c, 0); /* another write came first */
    } else if (reply->rc < 0) {
        failed(c, reply->message);
    } else {
        look_in(c, CHECK_MS);
        grant(c);
    }
}

/* version: of the Lease that is replaced; "" creates it. */
static void claim(struct name_claim *c, const char *version)
{
    char now[TIME_TEXT], body[768];
    time_format_micro(loop_realtime_ns(c->o.client->loop) / 1000, now);
    STR_MUST_FIT(json_format_fixed(
        body, sizeof body,
        "{\"apiVersion\":\"coordination.k8s.io/v1\",\"kind\":\"Lease\",\"metadata\":{"
        "\"name\":\"%s\",\"namespace\":\"" NAMESPACE "\",\"resourceVersion\":\"%s\","
        "\"annotations\":{\"" ANNOTATION "\":\"%s\"}},\"spec\":{\"holderIdentity\":\"%s\","
        "\"leaseDurationSeconds\":%d,\"renewTime\":\"%s\"}}",
        c->o.node_name, version, c->text, c->o.node_name, LEASE_SECONDS, now));
    send_request(c, version[0] ? "PATCH" : "POST", str_of(body), claimed);
}

/* From here on this disk is a stranger to the name, also after a restart. */
static void disown(struct name_claim *c)
{
    store(c, "");
    c->former_holder = false;
    set_id(c, (struct claim_id){.owner = random_number()});
}

static void say_taken(struct name_claim *c)
{
    char text[256];
    str_shorten_format(text, sizeof text,
                       "the name %s is taken by another machine: set another name in keelson.yaml, "
                       "or switch that one off",
                       c->o.node_name);
    if (!c->told_taken)
        log_warn("%s", text);
    c->told_taken = true;
    c->o.status(c->o.ctx, text);
}

static void held_by_another(struct name_claim *c, const char *version)
{
    if (c->former_holder)
        disown(c);
    if (c->granted) {
        log_warn("the name %s is taken by another machine: this one stops acting as that node",
                 c->o.node_name);
        c->o.lost(c->o.ctx);
        return;
    }
    if (cstr_eq(version, c->observed_version)) {
        log_info("the Lease of node %s is not being renewed: taking it over", c->o.node_name);
        claim(c, c->observed_version);
        return;
    }
    if (c->observed_version[0])
        say_taken(c);
    else
        c->o.status(c->o.ctx, "checking whether another machine uses this node's name");
    STR_MUST_COPY(c->observed_version, sizeof c->observed_version, str_of(version));
    look_in(c, OBSERVE_MS);
}

static bool is_earlier_own(const struct name_claim *c, struct str holder)
{
    struct claim_id id;
    if (!holder.n)
        return c->former_holder;
    return parse_claim(holder, &id) && id.owner == c->id.owner && id.generation < c->id.generation;
}

static void looked(void *ctx, const struct client_reply *reply)
{
    struct name_claim *c = ctx;
    struct arena a CLEANUP_ARENA;
    struct json *lease = NULL;
    char version[VERSION_TEXT];
    arena_init(&a, LIMIT_REQUEST_ARENA);
    c->call = NULL;
    if (c->told_unreachable && (reply->rc == 0 || reply->status == 404)) {
        c->told_unreachable = false;
        c->o.status(c->o.ctx, "");
    }
    if (reply->status == 404) {
        claim(c, "");
        return;
    }
    if (reply->rc < 0 || json_parse(&a, reply->body, NULL, &lease, NULL) < 0 ||
        !str_copy(version, sizeof version, json_path_str(lease, "metadata.resourceVersion"))) {
        failed(c, reply->rc < 0 ? reply->message : "malformed Lease");
        return;
    }
    struct str holder = json_str(json_get(json_path(lease, "metadata.annotations"), ANNOTATION));
    if (str_is(holder, c->text)) {
        look_in(c, CHECK_MS);
        grant(c);
    } else if (is_earlier_own(c, holder)) {
        claim(c, version);
    } else {
        held_by_another(c, version);
    }
}

static void look(void *ctx)
{
    send_request(ctx, "GET", STR(""), looked);
}

int name_claim_new(const struct name_claim_options *o, struct name_claim **ret_claim)
{
    struct name_claim *c = mem_zalloc(sizeof *c);
    struct claim_id id;
    char text[CLAIM_TEXT];
    size_t n;
    if (!c)
        return -E_NOMEM;
    c->o = *o;
    c->former_holder = file_read(o->dir_fd, claim_file, text, sizeof text, &n, NULL) == 0 &&
                       parse_claim(str_make(text, n), &id);
    if (c->former_holder) {
        set_id(c, (struct claim_id){id.owner, id.generation + 1});
        store(c, c->text);
    } else {
        set_id(c, (struct claim_id){.owner = random_number()});
    }
    loop_timer_init(&c->timer, look, c);
    look_in(c, 0);
    *ret_claim = c;
    return 0;
}

void name_claim_free(struct name_claim *c)
{
    if (!c)
        return;
    loop_timer_cancel(c->o.client->loop, &c->timer);
    if (c->call)
        client_cancel(c->o.client, c->call);
    mem_free(c);
}
