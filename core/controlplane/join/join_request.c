/*
 * See join_request.h.
 *
 *   POST --created--> look --neither--> (pause) look ... --certificate--> done
 *                          \--Denied, Failed, gone, 10 minutes over--> done with an error
 */
#include "controlplane/join/join_request.h"

#include "lib/base/limits.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/json_format.h"

#define REQUESTS "/apis/certificates.k8s.io/v1/certificatesigningrequests"

enum { LOOK_FIRST_MS = 200, LOOK_LONGEST_MS = 5000, WAIT_MS = 10 * 60 * 1000, NAME_MOST = 128, PEM_MOST = 64 * 1024 };

struct join_request {
    struct join_request_options o;
    const struct crypto_key *key;
    struct client_call *call;
    struct loop_timer timer;
    int64_t begun_ms, pause_ms;
    bool told;
    char name[NAME_MOST];
};

static void finish(struct join_request *r, int rc, struct str pem, const char *message)
{
    loop_timer_cancel(r->o.client->loop, &r->timer);
    r->o.done(r->o.ctx, rc, pem, message);
}

static const struct json *condition(const struct json *request, const char *type)
{
    for (const struct json *c = json_first(json_path(request, "status.conditions")); c; c = c->next)
        if (str_is(json_path_str(c, "type"), type) && str_is(json_path_str(c, "status"), "True"))
            return c;
    return NULL;
}

static void take(struct join_request *r, struct arena *a, struct str text)
{
    char *pem = arena_alloc(a, text.n + 1);
    size_t n;
    if (!pem || base64_decode(pem, &n, text) < 0 || !cert_is_of_key(str_make(pem, n), r->key))
        finish(r, -E_INVALID, STR(""), "the cluster's certificate is not for this node's key");
    else
        finish(r, 0, str_make(pem, n), "");
}

static void wait_on(struct join_request *r)
{
    struct loop *loop = r->o.client->loop;
    if (loop_now_ms(loop) - r->begun_ms > WAIT_MS) {
        char text[2 * NAME_MOST + 80];
        str_shorten_format(text, sizeof text, "nobody has approved the certificate request %s: kubectl certificate approve %s",
                           r->name, r->name);
        finish(r, -E_TIMEOUT, STR(""), text);
        return;
    }
    if (!r->told && r->o.waiting && r->pause_ms >= LOOK_LONGEST_MS) {
        r->told = true;
        r->o.waiting(r->o.ctx, r->name);
    }
    loop_timer_set(loop, &r->timer, r->pause_ms);
    r->pause_ms = r->pause_ms * 2 < LOOK_LONGEST_MS ? r->pause_ms * 2 : LOOK_LONGEST_MS;
}

static void judge(struct join_request *r, struct arena *a, const struct json *request)
{
    const struct json *denied = condition(request, "Denied"), *failed = condition(request, "Failed");
    struct str certificate = json_path_str(request, "status.certificate");
    if (denied || failed) {
        const char *why = json_path_cstr(denied ? denied : failed, "message");
        char text[512];
        str_shorten_format(text, sizeof text, "the certificate request %s was %s%s%s", r->name, denied ? "denied" : "refused",
                           why[0] ? ": " : "", why);
        finish(r, -E_FORBIDDEN, STR(""), text);
    } else if (certificate.n) {
        take(r, a, certificate);
    } else {
        wait_on(r);
    }
}

static void looked(void *ctx, const struct client_reply *reply)
{
    struct join_request *r = ctx;
    struct arena a CLEANUP_ARENA;
    struct json *request;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    r->call = NULL;
    if (reply->rc < 0 && reply->status >= 400 && reply->status < 500)
        finish(r, reply->rc, STR(""), reply->message);
    else if (reply->rc < 0)
        wait_on(r); /* the server is away: the request is kept by the others */
    else if (json_parse(&a, reply->body, NULL, &request, NULL) < 0)
        finish(r, -E_SYNTAX, STR(""), "the response is not a CertificateSigningRequest");
    else
        judge(r, &a, request);
}

static void look(void *ctx)
{
    struct join_request *r = ctx;
    char path[sizeof REQUESTS + NAME_MOST + 1];
    STR_MUST_FORMAT(path, sizeof path, REQUESTS "/%s", r->name);
    struct client_request q = {.method = "GET", .path = path};
    int rc = client_do(r->o.client, &q, looked, r, &r->call);
    if (rc < 0)
        finish(r, rc, STR(""), err_text(rc));
}

static void created(void *ctx, const struct client_reply *reply)
{
    struct join_request *r = ctx;
    struct arena a CLEANUP_ARENA;
    struct json *request = NULL;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    r->call = NULL;
    if (reply->rc < 0) {
        finish(r, reply->rc, STR(""), reply->message);
    } else if (json_parse(&a, reply->body, NULL, &request, NULL) < 0 ||
               !str_copy(r->name, sizeof r->name, json_path_str(request, "metadata.name")) || !r->name[0]) {
        finish(r, -E_SYNTAX, STR(""), "the response is not a CertificateSigningRequest");
    } else {
        r->begun_ms = loop_now_ms(r->o.client->loop);
        r->pause_ms = LOOK_FIRST_MS;
        wait_on(r);
    }
}

static int post(struct join_request *r, struct err *err)
{
    CLEANUP_BUF struct buf pem, body;
    buf_init(&pem, PEM_MOST);
    buf_init(&body, PEM_MOST * 2);
    int rc = csr_make(r->o.profile, r->key, &pem, err);
    if (rc < 0)
        return rc;
    CLEANUP_FREE char *encoded = mem_alloc(base64_encoded_size(buf_len(&pem)));
    if (!encoded)
        return err_set(err, E_NOMEM, "out of memory");
    base64_encode(encoded, buf_str(&pem).p, buf_len(&pem));
    json_format(&body,
                "{\"apiVersion\":\"certificates.k8s.io/v1\",\"kind\":\"CertificateSigningRequest\",\"metadata\":"
                "{\"generateName\":\"%s\"},\"spec\":{\"signerName\":\"%s\",\"usages\":%s,\"request\":\"%s\"",
                r->o.prefix, r->o.signer, r->o.usages, encoded);
    if (r->o.expiration_s)
        buf_printf(&body, ",\"expirationSeconds\":%lld", (long long)r->o.expiration_s);
    buf_puts(&body, "}}");
    struct client_request q = {.method = "POST", .path = REQUESTS, .body = buf_str(&body)};
    rc = body.failed ? -E_NOMEM : client_do(r->o.client, &q, created, r, &r->call);
    return rc < 0 ? err_set(err, -rc, "certificate request: %s", err_text(rc)) : 0;
}

int join_request_new(const struct join_request_options *o, const struct crypto_key *key,
                     struct join_request **ret_request, struct err *err)
{
    struct join_request *r = mem_zalloc(sizeof *r);
    if (!r)
        return err_set(err, E_NOMEM, "out of memory");
    r->o = *o;
    r->key = key;
    loop_timer_init(&r->timer, look, r);
    int rc = post(r, err);
    r->o.profile = NULL;
    if (rc < 0) {
        mem_free(r);
        return rc;
    }
    *ret_request = r;
    return 0;
}

void join_request_free(struct join_request *r)
{
    if (!r)
        return;
    loop_timer_cancel(r->o.client->loop, &r->timer);
    if (r->call)
        client_cancel(r->o.client, r->call);
    mem_free(r);
}
