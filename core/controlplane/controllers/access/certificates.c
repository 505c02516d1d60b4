/*
 * CertificateSigningRequests: those of nodes for their client certificates are approved when an
 * access review says so, those for their kubelets' port when the names are theirs (serving.h), approved ones of Kubernetes' own signers are signed by the role keys, and
 * old ones are deleted. A question to the API or to keys is remembered until its answer comes,
 * which brings the request's key back.
 *
 *   undecided --review allows--> approved --keys grants--> certificate
 *                                        \--keys refuses-> Failed
 */
#include "controlplane/controllers/ctl_int.h"
#include "lib/base/identities.h"
#include "controlplane/controllers/objects/question.h"
#include "controlplane/controllers/objects/serving.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "kube/machine_api/node_certificates.h"
#include "lib/codec/condition.h"
#include "lib/codec/pem.h"
#include "lib/port/credentials.h"
#include "lib/port/crypto.h"

static const char group[] = "certificates.k8s.io";

enum {
    PENDING_S = 24 * 3600, /* how long upstream keeps them */
    DECIDED_S = 3600,
    REQUEST_MOST = LIMIT_IMSG_BYTES - 1024, /* it goes to the role keys in one message */
    SERVING_AGAIN_MS = 10 * 1000,
};

struct certificates {
    struct ctl_unit unit;
    struct cache *requests, *nodes, *slices, *members;
    struct questions questions;
};

/* ---- what a request is ---- */

static bool is_true(const struct json *request, const char *type)
{
    return str_is(json_path_str(ctl_condition(request, type), "status"), "True");
}

static const struct {
    const char *name;
    enum ctl_signer signer;
} signers[] = {
    {"kubernetes.io/kube-apiserver-client", CTL_SIGNER_CLIENT},
    {"kubernetes.io/kube-apiserver-client-kubelet", CTL_SIGNER_CLIENT_KUBELET},
    {"kubernetes.io/kubelet-serving", CTL_SIGNER_KUBELET_SERVING},
};

static enum ctl_signer signer_of(const struct json *request)
{
    struct str name = json_path_str(request, "spec.signerName");
    for (size_t i = 0; i < sizeof signers / sizeof signers[0]; i++)
        if (str_is(name, signers[i].name))
            return signers[i].signer;
    return CTL_SIGNER_NONE;
}

static unsigned usages_of(const struct json *request)
{
    static const struct {
        const char *name;
        unsigned bit;
    } known[] = {{"digital signature", CTL_USAGE_SIGNATURE},
                 {"key encipherment", CTL_USAGE_ENCIPHERMENT},
                 {"client auth", CTL_USAGE_CLIENT},
                 {"server auth", CTL_USAGE_SERVER}};
    unsigned bits = 0;
    for (const struct json *u = json_first(json_path(request, "spec.usages")); u; u = u->next) {
        unsigned bit = CTL_USAGE_OTHER;
        for (size_t i = 0; i < sizeof known / sizeof known[0]; i++)
            if (str_is(json_str(u), known[i].name))
                bit = known[i].bit;
        bits |= bit;
    }
    return bits;
}

static struct str request_pem(struct arena *a, const struct json *request)
{
    struct str text = json_path_str(request, "spec.request");
    char *to = arena_alloc(a, text.n / 4 * 3 + 4);
    size_t n;
    return to && base64_decode(to, &n, text) == 0 ? str_make(to, n) : STR("");
}

static bool is_own_dns(const struct csr_info *info, struct str user)
{
    static const char node[] = "system:node:", dns[] = IDENTITY_DNS_PREFIX;
    return cstr_eq(info->orgs[0], IDENTITY_DNS_GROUP) && str_starts(user, str_of(node)) &&
           str_starts(str_of(info->common_name), str_of(dns)) &&
           str_is(str_make(user.p + strlen(node), user.n - strlen(node)), info->common_name + strlen(dns));
}

/* For a client certificate of a node or of its DNS server: the subresource that the requester must be
 * allowed to create. NULL for any other request. */
static const char *required_subresource(struct arena *a, const struct json *request)
{
    struct csr_info *info = arena_zalloc(a, sizeof *info);
    struct str user = json_path_str(request, "spec.username");
    unsigned usage = usages_of(request);
    if (!info || csr_parse(request_pem(a, request), info, NULL) < 0 || info->org_count != 1 ||
        info->dns_count || info->ip_count || info->other_names ||
        (usage & ~(unsigned)CTL_USAGE_ENCIPHERMENT) != (CTL_USAGE_SIGNATURE | CTL_USAGE_CLIENT))
        return NULL;
    if (signer_of(request) == CTL_SIGNER_CLIENT)
        return is_own_dns(info, user) ? "dnsclient" : NULL;
    if (signer_of(request) != CTL_SIGNER_CLIENT_KUBELET || !cstr_eq(info->orgs[0], "system:nodes") ||
        !str_starts(str_of(info->common_name), STR("system:node:")))
        return NULL;
    return str_is(user, info->common_name) ? "selfnodeclient" : "nodeclient";
}

/* ---- approval ---- */

static void reviewed(void *ctx, const struct client_reply *reply)
{
    struct question *q = ctx;
    struct arena a CLEANUP_ARENA;
    struct json *answer = NULL;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    if (!question_take(q, reply->rc))
        return;
    if (reply->rc == 0 && json_parse(&a, reply->body, NULL, &answer, NULL) == 0)
        q->allowed = json_path_bool(answer, "status.allowed", false);
    question_answered(q);
}

static int ask_review(struct certificates *c, struct arena *a, const char *key,
                      const struct json *request, const char *subresource)
{
    struct question *q = question_new(&c->questions, key, json_path_cstr(request, "metadata.uid"), 0);
    struct json *review = json_new(a, JSON_OBJECT), *spec = json_object_at(a, review, "spec"),
                *what = json_object_at(a, spec, "resourceAttributes");
    static const char *const same[] = {"uid", "groups", "extra"};
    struct buf body CLEANUP_BUF;
    buf_init(&body, LIMIT_BODY_BYTES);
    json_set_cstr(a, spec, "user", json_path_cstr(request, "spec.username"));
    for (size_t i = 0; i < 3; i++) {
        const struct json *from = json_get(json_get(request, "spec"), same[i]);
        if (from)
            json_set(a, spec, same[i], json_clone(a, from));
    }
    json_set_cstr(a, what, "verb", "create");
    json_set_cstr(a, what, "group", group);
    json_set_cstr(a, what, "version", "*");
    json_set_cstr(a, what, "resource", "certificatesigningrequests");
    json_set_cstr(a, what, "subresource", subresource);
    json_write(&body, review);
    struct client_request r = {.method = "POST",
                               .path = "/apis/authorization.k8s.io/v1/subjectaccessreviews",
                               .body = buf_str(&body)};
    int rc = !q || body.failed || a->failed ? -E_NOMEM
                                            : client_do(&c->unit.client, &r, reviewed, q, &q->call);
    if (rc < 0 && q)
        question_free(q);
    return rc;
}

static void set_condition(struct arena *a, struct json *request, const char *type,
                          const char *reason, const char *message, const char *now)
{
    const struct condition_update update = {
        .type = type, .status = "True", .reason = reason, .message = message, .now = now,
        .other_time = CONDITION_UPDATE_TIME};
    condition_set(a, json_object_at(a, request, "status"), &update);
}

static void write_part(struct certificates *c, struct plan *p, struct arena *a,
                       const struct json *request, const char *subresource)
{
    char *path = client_path(a, group, "v1", NULL, "certificatesigningrequests",
                             json_path_cstr(request, "metadata.name"), subresource);
    if (path)
        plan_update(p, path, request, c->requests);
}

static int approve_serving(struct certificates *c, struct arena *a, struct plan *p, struct json *request)
{
    struct csr_info *info = arena_zalloc(a, sizeof *info);
    struct serving_request r = {.user = json_path_str(request, "spec.username"),
                                .usages = usages_of(request),
                                .info = info,
                                .nodes = c->nodes,
                                .slices = c->slices,
                                .members = c->members,
                                .api_addrs = c->unit.ctl->api_addrs,
                                .cluster = c->unit.ctl->cluster};
    if (!info || csr_parse(request_pem(a, request), info, NULL) < 0)
        return info ? 0 : -E_NOMEM;
    const char *why = serving_refused(a, &r);
    if (why) {
        log_info("certificate request %s is not approved: %s", json_path_cstr(request, "metadata.name"), why);
        plan_requeue(p, SERVING_AGAIN_MS); /* addresses change hands */
        return 0;
    }
    set_condition(a, request, "Approved", "AutoApproved", "Auto approving kubelet serving certificate: its names "
                                                          "belong to the node.",
                  plan_now_text(p));
    write_part(c, p, a, request, "approval");
    return 0;
}

/* A node whose certificate has expired asks with the key that its Node names. */
static int approve_expired(struct certificates *c, struct arena *a, struct plan *p, struct json *request,
                           const char *name)
{
    const struct object *node = cache_get(c->nodes, "", name);
    struct csr_info *info = arena_zalloc(a, sizeof *info);
    struct str pem = request_pem(a, request), der;
    uint8_t digest[SHA256_BYTES];
    char key[SHA256_HEX];
    if (!info || !node || node->deleting || signer_of(request) != CTL_SIGNER_CLIENT_KUBELET ||
        csr_parse(pem, info, NULL) < 0 || !cstr_eq(info->common_name, arena_printf(a, "system:node:%s", name)) ||
        pem_find(a, pem, "CERTIFICATE REQUEST", &der, NULL) < 0 || csr_public_hash(der, digest, NULL) < 0)
        return a->failed ? -E_NOMEM : 0;
    hex_encode(key, digest, sizeof digest);
    if (!str_is(json_str(json_get(json_path(object_json(node, a), "metadata.annotations"), NODE_CLIENT_KEY)), key))
        return a->failed ? -E_NOMEM : 0;
    set_condition(a, request, "Approved", "AutoApproved",
                  "Auto approving the renewal of an expired kubelet client certificate: the Node has this key.",
                  plan_now_text(p));
    write_part(c, p, a, request, "approval");
    return 0;
}

static int approve(struct certificates *c, struct arena *a, struct plan *p, const char *key,
                   struct json *request, struct question *q)
{
    if (signer_of(request) == CTL_SIGNER_KUBELET_SERVING)
        return approve_serving(c, a, p, request);
    const char *user = json_path_cstr(request, "spec.username");
    if (str_starts(str_of(user), STR(EXPIRED_NODE_PREFIX)))
        return approve_expired(c, a, p, request, user + strlen(EXPIRED_NODE_PREFIX));
    const char *subresource = required_subresource(a, request);
    if (!subresource)
        return 0;
    if (!q)
        return ask_review(c, a, key, request, subresource);
    int rc = q->rc;
    if (rc == 0 && q->allowed) {
        const char *what = cstr_eq(subresource, "dnsclient")        ? "DNS"
                           : cstr_eq(subresource, "selfnodeclient") ? "self kubelet"
                                                                    : "kubelet";
        set_condition(a, request, "Approved", "AutoApproved",
                      arena_printf(a, "Auto approving %s client certificate after SubjectAccessReview.", what),
                      plan_now_text(p));
        write_part(c, p, a, request, "approval");
    }
    question_free(q);
    return rc;
}

/* ---- signing ---- */

static int64_t lifetime_s(struct arena *a, const struct json *request)
{
    int64_t seconds = json_path_i64(request, "spec.expirationSeconds", CLIENT_LIFETIME_MAX_S);
    if (seconds <= CLIENT_LIFETIME_MAX_S)
        return seconds;
    struct csr_info *info = arena_zalloc(a, sizeof *info);
    if (info && signer_of(request) == CTL_SIGNER_CLIENT && csr_parse(request_pem(a, request), info, NULL) == 0)
        for (size_t i = 0; i < info->org_count; i++)
            if (cstr_eq(info->orgs[i], ADMIN_GROUP))
                return seconds < ADMIN_LIFETIME_MAX_S ? seconds : ADMIN_LIFETIME_MAX_S;
    return CLIENT_LIFETIME_MAX_S;
}

static int ask_grant(struct certificates *c, struct arena *a, const char *key,
                     const struct json *request)
{
    struct ctl *ctl = c->unit.ctl;
    struct ctl_grant g = {.signer = signer_of(request),
                          .usage = usages_of(request),
                          .csr_pem = request_pem(a, request),
                          .seconds = (uint32_t)lifetime_s(a, request)};
    struct question *q = question_new(&c->questions, key, json_path_cstr(request, "metadata.uid"), LIMIT_IMSG_BYTES);
    if (!q)
        return -E_NOMEM;
    q->is_grant = true;
    int rc = ctl->grant(ctl->client_ctx, &g, question_on_response, q);
    if (rc < 0)
        question_free(q);
    return rc;
}

static int sign(struct certificates *c, struct arena *a, struct plan *p, const char *key,
                struct json *request, struct question *q)
{
    if (!c->unit.ctl->grant || signer_of(request) == CTL_SIGNER_NONE)
        return 0;
    if (!q && request_pem(a, request).n > REQUEST_MOST) {
        set_condition(a, request, "Failed", "SignerValidationFailure", "spec.request is larger than 63 KiB: remove names or extensions",
                      plan_now_text(p));
        write_part(c, p, a, request, "status");
        return 0;
    }
    if (!q)
        return ask_grant(c, a, key, request);
    int rc = q->rc;
    bool refused = rc == -E_FORBIDDEN || rc == -E_INVALID || rc == -E_BAD_REQUEST;
    if (rc == 0 && !q->text.failed) {
        struct str pem = buf_str(&q->text);
        char *text = arena_alloc(a, base64_encoded_size(pem.n));
        if (text) {
            size_t n = base64_encode(text, pem.p, pem.n);
            json_set_str(a, json_object_at(a, request, "status"), "certificate", str_make(text, n));
            write_part(c, p, a, request, "status");
        }
    } else if (refused) {
        set_condition(a, request, "Failed", "SignerValidationFailure", q->why, plan_now_text(p));
        write_part(c, p, a, request, "status");
        rc = 0;
    }
    question_free(q);
    return rc;
}

/* ---- the whole ---- */

/* When it was last approved, denied or failed; otherwise when it was created. */
static int64_t decided_at_s(const struct json *request)
{
    int64_t latest = ctl_time(json_path(request, "metadata.creationTimestamp"));
    for (const struct json *c = json_first(json_path(request, "status.conditions")); c; c = c->next)
        if (ctl_time(json_get(c, "lastUpdateTime")) > latest)
            latest = ctl_time(json_get(c, "lastUpdateTime"));
    return latest;
}

/* Upstream's cleaner: what nobody needs any more goes. True: the request goes now. */
static bool expire(struct certificates *c, struct arena *a, struct plan *p, struct object *o,
                   const struct json *request)
{
    bool decided = json_path_str(request, "status.certificate").n || is_true(request, "Denied") ||
                   is_true(request, "Failed");
    int64_t age = plan_now_s(p) - decided_at_s(request);
    int64_t most = decided ? DECIDED_S : PENDING_S;
    char *path = client_path(a, group, "v1", NULL, "certificatesigningrequests", o->name, NULL);
    if (age >= most && path)
        plan_delete(p, path, o, NULL, c->requests);
    else
        plan_requeue(p, (most - age) * 1000 + 1000);
    return age >= most;
}

static int reconcile(void *ctx, const char *key, struct arena *a, struct plan *p, struct err *err)
{
    struct certificates *c = ctx;
    const char *none, *name;
    int rc = controller_key(a, key, &none, &name);
    if (rc < 0)
        return err_set(err, -rc, "key: %s", err_text(rc));
    struct question *q = question_find(&c->questions, key);
    struct object *o = cache_get(c->requests, "", name);
    if (q && !q->answered)
        return 0;
    if (q && (!o || !cstr_eq(o->uid, q->uid))) {
        question_free(q);
        q = NULL;
    }
    if (!o || o->deleting)
        return 0;
    struct json *request = object_json(o, a);
    if (!request)
        return err_set(err, E_NOMEM, "out of memory");
    bool approved = is_true(request, "Approved");
    bool over = is_true(request, "Denied") || is_true(request, "Failed") ||
                json_path_str(request, "status.certificate").n;
    if (q && (over || q->is_grant != approved)) { /* the answer to another question */
        question_free(q);
        q = NULL;
    }
    if (expire(c, a, p, o, request) || over)
        return 0;
    rc = approved ? sign(c, a, p, key, request, q) : approve(c, a, p, key, request, q);
    return rc < 0 ? err_set(err, -rc, "certificate request: %s", err_text(rc)) : 0;
}

static void done(struct ctl_unit *u)
{
    questions_done(&((struct certificates *)u)->questions, &u->client);
}

int certificates_start(struct ctl *ctl)
{
    struct ctl_unit *u;
    int rc = ctl_unit_new(ctl, sizeof(struct certificates), "certificates", reconcile, &u);
    if (rc < 0)
        return rc;
    struct certificates *c = (struct certificates *)u;
    questions_init(&c->questions, u->client.loop, u->controller);
    u->done = done;
    if ((rc = ctl_unit_cache(u, "/api/v1/nodes", &c->nodes)) < 0 ||
        (rc = ctl_unit_cache(u, "/apis/discovery.k8s.io/v1/endpointslices", &c->slices)) < 0 ||
        (rc = ctl_unit_cache(u, "/apis/machine.keelson.dev/v1alpha1/members", &c->members)) < 0 ||
        (rc = serving_index(c->nodes, c->slices)) < 0)
        return rc;
    return ctl_unit_listen(u, "/apis/certificates.k8s.io/v1/certificatesigningrequests",
                           ctl_enqueue_self, &c->requests);
}
