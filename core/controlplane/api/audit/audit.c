#include "controlplane/api/audit/audit.h"
#include "controlplane/api/audit/backends.h"
#include "controlplane/api/server.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/port/crypto.h"
#include "kube/schema/protobuf/protobuf.h"

static void tell(struct api_request *r, enum audit_stage stage)
{
    struct audit_request *q = r->audit;
    struct audit *a = r->api ? r->api->audit : NULL;
    struct buf line CLEANUP_BUF;
    buf_init(&line, AUDIT_EVENT_BYTES);
    if (!a || !q || q->decision.omits[stage])
        return;
    bool encoded = audit_event(r, q, stage, &line);
    if (!encoded) {
        q->truncated = true;
        buf_clear(&line);
        encoded = audit_event(r, q, stage, &line);
    }
    if (!a->log) {
        struct err err = {0};
        buf_putc(&line, '\n');
        if (!encoded || line.failed || a->write(a->stream_fd, buf_str(&line), &err) < 0)
            log_err("an audit event is lost: %s", err.code ? err.text : "it is too large");
    } else if (audit_log_append(a->log, r->holder.text, encoded ? buf_str(&line) : STR(""))) {
        client_pool_report(&r->api->pools[API_POOL_AUDIT_BYTES], r->holder.text);
    }
    metric_add(a->events, NULL, 1);
}

/* ---- the stages ---- */

static bool good_id(struct str id)
{
    for (size_t i = 0; i < id.n; i++)
        if (id.p[i] <= ' ' || id.p[i] > '~')
            return false;
    return id.n > 0;
}

/* Without its port: "192.0.2.1:80", "[2001:db8::1]:80". */
static const char *address_of(struct arena *a, const char *text)
{
    struct str s = str_of(text ? text : "");
    const char *colon = s.n ? strrchr(text, ':') : NULL;
    if (colon && (s.p[0] == '[' || memchr(s.p, ':', s.n) == colon))
        s.n = (size_t)(colon - s.p);
    if (s.n > 1 && s.p[0] == '[')
        s = str_make(s.p + 1, s.n - 1 - (s.p[s.n - 1] == ']'));
    return arena_strndup(a, s.p, s.n);
}

/* The bodies of these can hold the secrets of keelson.yaml or of volume backups, so no policy
 * records them. */
static bool holds_configuration(const struct url *url)
{
    return url->is_resource && str_is(url->group, "machine.keelson.dev") &&
           (str_is(url->resource, "nodeconfigurations") ||
            (str_is(url->resource, "nodemachines") &&
             (str_is(url->subresource, "layers") || str_is(url->subresource, "volumejob"))));
}

static void apply_policy(struct api_request *r, const struct api_peer *peer)
{
    struct audit *a = r->api->audit;
    if (!a)
        return;
    struct audit_decision d = audit_policy_decide(a->policy, r);
    struct audit_request *q =
        d.level == AUDIT_NONE ? NULL : arena_zalloc(&r->arena, sizeof *q);
    if (!q)
        return;
    if (d.level > AUDIT_METADATA && holds_configuration(&r->url))
        d.level = AUDIT_METADATA;
    q->decision = d;
    q->user = r->user;
    q->address = address_of(&r->arena, peer->address);
    q->agent = arena_strndup(&r->arena, r->user_agent.p, r->user_agent.n);
    if (!q->address || !q->agent)
        return;
    if (!good_id(r->audit_header) || !str_copy(q->id, sizeof q->id, r->audit_header)) {
        char id[37];
        crypto_uuid(id);
        STR_MUST_COPY(q->id, sizeof q->id, str_of(id));
    }
    r->audit = q;
}

void audit_begin(struct api_request *r, const struct api_peer *peer)
{
    apply_policy(r, peer);
    tell(r, AUDIT_REQUEST_RECEIVED);
}

void audit_unauthenticated(struct api_request *r, const struct api_peer *peer)
{
    r->user = (struct user){.name = ""};
    r->body = STR("");
    apply_policy(r, peer);
    tell(r, AUDIT_RESPONSE_STARTED);
}

void audit_name(struct api_request *r, struct str name)
{
    if (r->audit)
        r->audit->name = arena_str(&r->arena, name);
}

static bool long_running(const struct api_request *r)
{
    return r->watching || (r->resource && (schema_resource_verbs(r->resource) & SCHEMA_CONNECT));
}

void audit_head(struct api_request *r)
{
    if (r->audit && !r->audit->begun && long_running(r)) {
        r->audit->begun = true;
        tell(r, AUDIT_RESPONSE_STARTED);
    }
}

void audit_answer(struct api_request *r, const char *content_type, struct str bytes)
{
    struct audit_request *q = r->audit;
    struct json *o = NULL;
    if (!q || (q->decision.level < AUDIT_REQUEST_RESPONSE && r->status < 400))
        return;
    if (holds_configuration(&r->url)) /* an error can quote the request */
        return;
    int rc = str_starts(bytes, str_make("k8s", 4))
                 ? protobuf_decode(&r->arena, bytes, &o, NULL)
             : strncmp(content_type, "application/json", 16) == 0
                 ? json_parse(&r->arena, bytes, NULL, &o, NULL)
                 : -E_UNSUPPORTED;
    if (rc == 0)
        q->response = o;
}

/* There is no status if the client has left, or if a frontend has taken over to proxy it. */
void audit_end(struct api_request *r)
{
    audit_head(r);
    tell(r, AUDIT_RESPONSE_COMPLETE);
}

void audit_annotate(struct api_request *r, const char *key, const char *value)
{
    struct audit_request *q = r->audit;
    struct arena *a = &r->arena;
    if (!q)
        return;
    if (!q->annotations)
        q->annotations = json_new(a, JSON_OBJECT);
    struct str copy = arena_str(a, str_of(key));
    if (copy.p)
        json_set_key(a, q->annotations, copy, json_new_cstr(a, value));
}

const char *audit_annotation(const struct api_request *r, const char *key)
{
    return json_cstr(r->audit ? json_get(r->audit->annotations, key) : NULL);
}

const char *audit_id(const struct api_request *r)
{
    return r->audit ? r->audit->id : NULL;
}
