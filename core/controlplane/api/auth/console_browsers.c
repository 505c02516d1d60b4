/* See console_browsers.h. */
#include "controlplane/api/auth/console_browsers.h"

#include "controlplane/api/auth/auth.h"
#include "controlplane/api/auth/console_record.h"
#include "controlplane/api/reply.h"
#include "controlplane/api/server.h"
#include "controlplane/api/status.h"
#include "lib/base/base64.h"
#include "lib/codec/time.h"
#include "lib/port/crypto.h"

enum { COORDINATE_BYTES = 32, UNCOMPRESSED = 4, USER_AGENT_BYTES = 256 };

static bool decode(struct str text, uint8_t *bytes, size_t size_bytes)
{
    size_t n;
    return text.n == (4 * size_bytes + 2) / 3 && base64url_decode(bytes, &n, text) == 0 &&
           n == size_bytes;
}

int console_browser_verify(struct str key, struct str text, struct str signature)
{
    uint8_t point[1 + 2 * COORDINATE_BYTES + 2], proof[2 * COORDINATE_BYTES + 2];
    const size_t proof_bytes = (size_t)2 * COORDINATE_BYTES;
    struct crypto_jwk *verifier;
    if (!decode(key, point, 1 + proof_bytes) || point[0] != UNCOMPRESSED)
        return -E_UNAUTHORIZED;
    const int rc =
        crypto_jwk_ec(STR("P-256"), str_make(point + 1, COORDINATE_BYTES),
                      str_make(point + 1 + COORDINATE_BYTES, COORDINATE_BYTES), &verifier);
    if (rc < 0)
        return rc == -E_NOMEM ? rc : -E_UNAUTHORIZED;
    const bool valid =
        !text.n || (decode(signature, proof, proof_bytes) &&
                    crypto_jwk_verify(verifier, STR("ES256"), text, str_make(proof, proof_bytes)));
    crypto_jwk_free(verifier);
    return valid ? 0 : -E_UNAUTHORIZED;
}

static void set_time(struct arena *a, struct json *o, const char *member, int64_t time_us)
{
    char text[TIME_TEXT];
    time_format(time_us, text);
    json_set_cstr(a, o, member, text);
}

struct json *console_browser_label(struct api_request *r)
{
    struct arena *a = &r->arena;
    struct json *label = json_new(a, JSON_OBJECT);
    char address[NET_ADDR_TEXT];
    struct str agent = str_make(r->user_agent.p, 0); /* as far as it is printable ASCII */
    while (agent.n < r->user_agent.n && agent.n < USER_AGENT_BYTES && agent.p[agent.n] >= ' ')
        agent.n++;
    json_set_cstr(a, label, "user", r->user.name);
    json_set_str(a, label, "userAgent", agent.n ? agent : STR(""));
    if (r->source.family)
        json_set_cstr(a, label, "address", net_addr_format(&r->source, false, address));
    set_time(a, label, "creationTimestamp", api_now_us(r->api));
    return label;
}

struct listing {
    struct api_request *request;
    bool of_all_users;
    struct json *items;
};

static void add_item(void *ctx, const struct console_browser *browser)
{
    struct listing *l = ctx;
    struct arena *a = &l->request->arena;
    if (!l->of_all_users && !str_is(json_path_str(browser->label, "user"), l->request->user.name))
        return;
    struct json *item = json_append(a, l->items, json_clone(a, browser->label));
    json_set_str(a, item, "id", arena_str(a, browser->id));
    set_time(a, item, "expirationTimestamp", browser->expires_s * 1000000);
}

static void revoked(struct api_request *r, const struct store_result *result)
{
    if (result->rc < 0)
        fail_store(r, result->rc);
    else
        reply_bytes(r, 200, "application/json", STR("{}\n"));
}

static void revoke_one(struct api_request *r, const struct json *items)
{
    const struct str id = url_param(&r->url, "id");
    const struct json *item = json_first(items);
    struct store_op op = {.is_delete = true};
    while (item && !str_eq(json_path_str(item, "id"), id))
        item = item->next;
    if (!item)
        fail_status(r, 404, "NotFound", NULL, "no browser that you may revoke has this id");
    else if (console_record_key_of_id(&r->arena, id, &op.key) < 0)
        fail_memory(r);
    else
        request_txn(r, NULL, 0, &op, 1, revoked);
}

void console_browsers_serve(struct api_request *r)
{
    struct auth_ask ask;
    /* Another member may have stored one a moment ago. */
    if (request_catch_up(r, console_browsers_serve) != 0 || auth_ask_of(r, &ask) != 0)
        return;
    struct listing l = {.request = r, .of_all_users = auth_allows(r, &ask, NULL)};
    if (auth_wait(r, console_browsers_serve) != 0)
        return;
    struct json *list = json_new(&r->arena, JSON_OBJECT);
    l.items = json_array_at(&r->arena, list, "items");
    const int64_t now_s = api_now_us(r->api) / 1000000;
    if (console_record_each_browser(r->api->store, now_s, add_item, &l) < 0 || r->arena.failed)
        fail_memory(r);
    else if (cstr_eq(r->method, "DELETE"))
        revoke_one(r, l.items);
    else
        reply_tree(r, 200, list);
}
