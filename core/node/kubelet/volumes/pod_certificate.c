/*
 * The projected source podCertificate (KEP-4317). See volumes.h.
 *
 *   DUE -> KEYING -> KEYED -> SENDING -> WAITING --issued--> RESTING --beginRefreshAt--> DUE
 *
 * What goes wrong on the way, a request that is deleted too, leads to RESTING for a back-off. A
 * request that is denied or has failed leads to REFUSED, for good. The pod keeps the key and the
 * chain that it has until there is a new pair. Keys never leave the node.
 */
#include "lib/base/assert.h"
#include "lib/base/backoff.h"
#include "lib/base/limits.h"
#include "lib/codec/pem.h"
#include "lib/codec/time.h"
#include "lib/port/pod_key.h"
#include "node/kubelet/context.h"
#include "node/kubelet/pod.h"
#include "node/kubelet/pods.h"
#include "node/kubelet/status/events.h"
#include "node/kubelet/volumes/sources.h"
#include "node/kubelet/volumes/volumes_int.h"

enum {
    RETRY_FIRST_MS = 1000,
    RETRY_LONGEST_MS = 5 * 60 * 1000,
    TIMEOUT_MS = 10 * 1000, /* then the pod's events say whom it waits for */
    MIN_REST_MS = 5 * 1000, /* whatever beginRefreshAt says */
    KEY_POLL_MS = 20,
    KEY_PEM_BYTES = 8 * 1024,
};

enum certificate_state { DUE, KEYING, KEYED, SENDING, WAITING, RESTING, REFUSED };

struct certificate {
    struct list link;
    struct pod *pod;
    size_t place;
    enum certificate_state state;
    struct pod_key *key, *next_key;
    char *chain;       /* of key; NULL: none yet */
    char *request;     /* its name, while WAITING */
    bool request_seen; /* by the watch */
    struct err failure;
    struct client_call *call;
    struct loop_timer timer;
    struct backoff backoff;
};

void certificates_free(struct volume *v)
{
    struct certificate *c, *next;
    LIST_EACH_SAFE (c, next, &v->certificates, link) {
        loop_timer_cancel(v->pod->node->loop, &c->timer);
        if (c->call)
            client_cancel(v->pod->node->client, c->call);
        list_remove(&c->link);
        pod_key_free(c->key);
        pod_key_free(c->next_key);
        mem_free(c->chain);
        mem_free(c->request);
        mem_free(c);
    }
}

static void enter(struct certificate *c, enum certificate_state state, int64_t timer_ms)
{
    c->state = state;
    loop_timer_set(c->pod->node->loop, &c->timer, timer_ms);
}

static void retry(struct certificate *c, const char *why)
{
    err_set(&c->failure, E_UNAVAILABLE, "requesting a pod certificate: %s", why);
    enter(c, RESTING, backoff_next(&c->backoff, RETRY_FIRST_MS, RETRY_LONGEST_MS));
    volumes_changed(c->pod);
}

/* ---- the key ---- */

static void begin_key(struct certificate *c, const char *type)
{
    pod_key_free(c->next_key);
    c->next_key = NULL;
    int rc = pod_key_new(type, &c->next_key);
    if (rc < 0)
        retry(c, rc == -E_UNSUPPORTED ? "its keyType is unknown" : err_text(rc));
    else
        enter(c, KEYING, 0);
}

static void on_timer(void *ctx)
{
    struct certificate *c = ctx;
    int rc = c->state == KEYING ? pod_key_make(c->next_key) : 0;
    if (rc == -E_AGAIN) {
        enter(c, KEYING, KEY_POLL_MS);
        return;
    }
    if (rc < 0)
        retry(c, "key generation failed");
    else if (c->state == KEYING)
        c->state = KEYED;
    else if (c->state == RESTING)
        c->state = DUE;
    volumes_changed(c->pod);
}

/* ---- the request ---- */

static void request_changed(void *ctx, struct object *old, struct object *new)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    struct pod *p = pods_get(ctx, json_path_cstr(object_read(new ? new : old, &a), "spec.podUID"));
    if (p)
        volumes_changed(p);
}

static void sent(void *ctx, const struct client_reply *r)
{
    struct certificate *c = ctx;
    struct arena a CLEANUP_ARENA;
    struct json *tree = NULL;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    ASSERT(c->state == SENDING);
    c->call = NULL;
    bool made = r->rc == 0 && json_parse(&a, r->body, NULL, &tree, NULL) == 0;
    node_text_set(&c->request, made ? json_path_cstr(tree, "metadata.name") : NULL);
    if (!c->request) {
        retry(c, r->rc < 0 ? r->message : "cannot parse the API server's response");
        return;
    }
    c->request_seen = false;
    c->failure = (struct err){0};
    enter(c, WAITING, TIMEOUT_MS);
    volumes_changed(c->pod);
}

static struct json *request_of(struct step *s, const struct json *source,
                               const struct json *account, const struct object *node,
                               struct str der)
{
    struct arena *a = s->a;
    struct json *o = json_new(a, JSON_OBJECT), *meta = json_object_at(a, o, "metadata");
    struct json *owner =
        json_append(a, json_array_at(a, meta, "ownerReferences"), json_new(a, JSON_OBJECT));
    struct json *spec = json_object_at(a, o, "spec");
    char *stub = arena_alloc(a, base64_encoded_size(der.n));
    json_set_cstr(a, o, "apiVersion", "certificates.k8s.io/v1");
    json_set_cstr(a, o, "kind", "PodCertificateRequest");
    json_set_cstr(a, meta, "generateName", "req-");
    json_set_cstr(a, owner, "apiVersion", "v1");
    json_set_cstr(a, owner, "kind", "Pod");
    json_set_cstr(a, owner, "name", s->pod->name);
    json_set_cstr(a, owner, "uid", s->pod->uid);
    json_set_str(a, spec, "signerName", json_path_str(source, "signerName"));
    json_set_cstr(a, spec, "podName", s->pod->name);
    json_set_cstr(a, spec, "podUID", s->pod->uid);
    json_set_str(a, spec, "serviceAccountName", json_path_str(account, "metadata.name"));
    json_set_str(a, spec, "serviceAccountUID", json_path_str(account, "metadata.uid"));
    json_set_cstr(a, spec, "nodeName", node->name);
    json_set_cstr(a, spec, "nodeUID", node->uid);
    if (json_get(source, "maxExpirationSeconds"))
        json_set(a, spec, "maxExpirationSeconds",
                 json_clone(a, json_get(source, "maxExpirationSeconds")));
    if (json_get(source, "userAnnotations"))
        json_set(a, spec, "unverifiedUserAnnotations",
                 json_clone(a, json_get(source, "userAnnotations")));
    if (stub)
        json_set_str(a, spec, "stubPKCS10Request",
                     str_make(stub, base64_encode(stub, der.p, der.n)));
    return o;
}

static void send_request(struct step *s, struct certificate *c, const struct json *source)
{
    static const struct cache_handlers handlers = {request_changed, NULL};
    struct node *n = s->pod->node;
    const struct object *node = cache_get(n->self, "", n->o.node_name);
    struct json *account = NULL;
    struct buf body CLEANUP_BUF;
    buf_init(&body, LIMIT_BODY_BYTES);
    if (sources_read(s->pod, s->a, SOURCE_ACCOUNT, json_path_cstr(s->spec, "serviceAccountName"),
                     &account, &c->failure) < 0)
        return; /* the source wakes the pod */
    if (!node) {
        retry(c, "the node is not registered yet");
        return;
    }
    json_write(&body, request_of(s, source, account, node, pod_key_request(c->next_key)));
    const char *ours = arena_printf(s->a, "spec.nodeName=%s", node->name);
    const struct client_request q = {.method = "POST",
                                     .body = buf_str(&body),
                                     .path = client_path(s->a, "certificates.k8s.io", "v1",
                                                         s->pod->namespace,
                                                         "podcertificaterequests", NULL, NULL)};
    c->state = SENDING;
    if (s->a->failed || body.failed ||
        node_watch_open(n, &n->volumes->certificate_requests,
                        "/apis/certificates.k8s.io/v1/podcertificaterequests", ours,
                        &handlers) < 0 ||
        client_do(n->client, &q, sent, c, &c->call) < 0)
        retry(c, "cannot send a request to the API server");
}

/* ---- the response ---- */

/* Only the certificates reach the pod, nothing that stands between them. */
static void take_issued(struct step *s, struct certificate *c, const struct json *status)
{
    struct str rest = json_path_str(status, "certificateChain"), der;
    struct buf pem CLEANUP_BUF;
    struct pem_block block;
    size_t size;
    buf_init(&pem, LIMIT_BODY_BYTES);
    while (pem_next(&rest, &block, NULL) == 0)
        if (str_is(block.label, "CERTIFICATE") && pem_decode(s->a, &block, &der) == 0)
            pem_write(&pem, "CERTIFICATE", der);
    char *chain = buf_len(&pem) && !s->a->failed ? buf_take(&pem, &size) : NULL;
    if (!chain) {
        retry(c, "the issued chain cannot be read");
        return;
    }
    mem_free(c->chain);
    pod_key_free(c->key);
    c->chain = chain;
    c->key = c->next_key;
    c->next_key = NULL;
    backoff_reset(&c->backoff);
    int64_t now_ms = loop_realtime_ns(s->pod->node->loop) / 1000000;
    int64_t rest_ms = time_text_ms(json_path_str(status, "beginRefreshAt"), now_ms) - now_ms;
    enter(c, RESTING, rest_ms > MIN_REST_MS ? rest_ms : MIN_REST_MS);
}

static void look_at_request(struct step *s, struct certificate *c)
{
    const struct object *o =
        cache_get(s->pod->node->volumes->certificate_requests.cache, s->pod->namespace, c->request);
    bool late = !loop_timer_armed(&c->timer);
    if (!o) {
        if (c->request_seen || late)
            retry(c, "its PodCertificateRequest was deleted");
        return;
    }
    c->request_seen = true;
    const struct json *tree = object_json(o, s->a), *status = json_get(tree, "status");
    const struct json *end = json_first(json_get(status, "conditions")); /* there is one at most */
    if (str_is(json_path_str(end, "type"), "Issued")) {
        take_issued(s, c, status);
    } else if (end) {
        bool denied = str_is(json_path_str(end, "type"), "Denied");
        c->state = REFUSED;
        err_set(&c->failure, E_FORBIDDEN, "PodCertificateRequest %s %s: %s: %s", c->request,
                denied ? "was denied" : "failed", json_path_cstr(end, "reason"),
                json_path_cstr(end, "message"));
        events_pod(s->pod, NULL, "Warning", denied ? "Denied" : "Failed", "%s", c->failure.text);
    } else if (late) {
        err_set(&c->failure, E_UNAVAILABLE,
                "credential bundle is not issued yet: PodCertificateRequest %s waits for signer %s",
                c->request, json_path_cstr(tree, "spec.signerName"));
    }
}

/* ---- for the volume ---- */

static struct certificate *certificate_at(struct volume *v, size_t place)
{
    struct certificate *c;
    LIST_EACH (c, &v->certificates, link)
        if (c->place == place)
            return c;
    c = mem_zalloc(sizeof *c);
    if (!c)
        return NULL;
    *c = (struct certificate){.pod = v->pod, .place = place};
    loop_timer_init(&c->timer, on_timer, c);
    list_push_back(&v->certificates, &c->link);
    return c;
}

int certificate_get(struct step *s, struct volume *v, size_t place, const struct json *source,
                    struct credential *ret_credential, struct err *err)
{
    struct certificate *c = certificate_at(v, place);
    struct buf key CLEANUP_BUF;
    buf_init(&key, KEY_PEM_BYTES);
    if (!c)
        return err_set(err, E_NOMEM, "out of memory");
    if (c->state == DUE)
        begin_key(c, json_path_cstr(source, "keyType"));
    else if (c->state == KEYED)
        send_request(s, c, source);
    else if (c->state == WAITING)
        look_at_request(s, c);
    if (!c->chain)
        return err_set(err, c->failure.code ? c->failure.code : E_AGAIN, "%s", c->failure.text);
    pem_write(&key, "PRIVATE KEY", pod_key_private(c->key));
    const char *both = arena_printf(s->a, STR_FMT "%s", STR_ARG(buf_str(&key)), c->chain);
    if (!both || key.failed)
        return err_set(err, E_NOMEM, "out of memory");
    *ret_credential = (struct credential){.bundle = str_of(both),
                                          .key = str_make(both, buf_len(&key)),
                                          .chain = str_of(both + buf_len(&key))};
    return 0;
}
