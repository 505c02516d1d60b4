/* Obtains a client certificate through the certificates API. See access.h. */
#include "cmd/cli/access.h"
#include "kube/machine_api/node_certificates.h"
#include "lib/codec/condition.h"

#define REQUESTS_PATH "/apis/certificates.k8s.io/v1/certificatesigningrequests"

struct pending {
    const char *name, *path;
    struct str certificate;
};

static int generate(struct arena *a, const struct access_request *request, struct str *ret_key,
                    struct str *ret_csr, struct err *err)
{
    CLEANUP_BUF struct buf key_pem = {0}, csr_pem = {0};
    const struct cert_profile profile = {
        .common_name = request->user, .orgs = {request->group}, .org_count = !!request->group};
    struct crypto_key *key = NULL;
    buf_init(&key_pem, ACCESS_PEM_MAX_BYTES);
    buf_init(&csr_pem, ACCESS_PEM_MAX_BYTES);
    int rc = crypto_key_generate(&key, err);
    if (rc == 0)
        rc = csr_make(&profile, key, &csr_pem, err);
    if (rc == 0 && crypto_key_private_pem(key, &key_pem) < 0)
        rc = err_set(err, E_NOMEM, "out of memory");
    crypto_key_free(key);
    *ret_key = arena_str(a, buf_str(&key_pem));
    *ret_csr = arena_str(a, buf_str(&csr_pem));
    return rc;
}

static int submit(struct session *s, const struct access_request *request, struct str csr,
                  struct json **ret_created, struct err *err)
{
    struct arena *a = s->arena;
    struct json *object = json_new(a, JSON_OBJECT), *spec = json_object_at(a, object, "spec");
    char *encoded = arena_alloc(a, base64_encoded_size(csr.n));
    if (!encoded)
        return err_set(err, E_NOMEM, "out of memory");
    json_set_cstr(a, object, "apiVersion", "certificates.k8s.io/v1");
    json_set_cstr(a, object, "kind", "CertificateSigningRequest");
    json_set_path(a, object, "metadata.generateName", json_new_cstr(a, "access-"));
    json_set_str(a, spec, "request", str_make(encoded, base64_encode(encoded, csr.p, csr.n)));
    json_set_cstr(a, spec, "signerName", "kubernetes.io/kube-apiserver-client");
    json_set_i64(a, spec, "expirationSeconds", request->lifetime_s);
    json_append(a, json_array_at(a, spec, "usages"), json_new_cstr(a, "digital signature"));
    json_append(a, json_array_at(a, spec, "usages"), json_new_cstr(a, "client auth"));
    const struct session_request r = {.method = "POST", .path = REQUESTS_PATH, .object = object};
    const int rc = session_request(s, &r, ret_created, err);
    return s->status == 403 ? err_wrap(err, rc, "ask an administrator to issue the kubeconfig")
                            : rc;
}

static int approve(struct session *s, struct json *object, const struct pending *p, struct err *err)
{
    struct arena *a = s->arena;
    const struct condition_update update = {
        .type = "Approved", .status = "True", .reason = "KeelsonAccess"};
    condition_set(a, json_object_at(a, object, "status"), &update);
    const struct session_request r = {
        .method = "PUT", .path = arena_printf(a, "%s/approval", p->path), .object = object};
    const int rc = session_request(s, &r, NULL, err);
    if (s->status == 403)
        terminal_line(stderr, "Waiting for an administrator to run: kubectl certificate approve %s",
                      p->name);
    return s->status == 403 || s->status == 409 ? 0 : rc; /* 409: another approver has decided */
}

static int check_issued(struct session *s, void *ctx, struct err *err)
{
    struct pending *p = ctx;
    struct json *object;
    const int rc = session_get(s, p->path, &object, err);
    if (rc < 0)
        return rc;
    const struct json *denied = condition_find(object, "Denied");
    const struct json *refusal = denied ? denied : condition_find(object, "Failed");
    if (refusal)
        return err_set(err, E_INVALID, "certificate request %s: %s: %s", p->name,
                       json_path_cstr(refusal, "type"), json_path_cstr(refusal, "message"));
    const struct str text = json_path_str(object, "status.certificate");
    if (!text.n) {
        progress_update(&s->progress, "waiting for the certificate of request %s", p->name);
        return 0;
    }
    char *pem = arena_zalloc(&s->memory, text.n + 4);
    p->certificate.p = pem;
    if (!pem || base64_decode(pem, &p->certificate.n, text) < 0)
        return err_set(err, E_INVALID, "certificate request %s: invalid certificate", p->name);
    return 1;
}

static int append_to(void *ctx, struct str bytes, struct err *err)
{
    struct buf *out = ctx;
    buf_append_str(out, bytes);
    return out->failed ? err_set(err, E_TOO_LARGE, "the CA bundle is too large") : 0;
}

int access_fetch_ca(struct session *s, struct str *ret_ca, struct err *err)
{
    CLEANUP_BUF struct buf bundle = {0};
    buf_init(&bundle, ACCESS_PEM_MAX_BYTES);
    const struct session_request r = {.path = TRUST_BUNDLE_PATH, .sink = append_to, .ctx = &bundle};
    const int rc = session_request(s, &r, NULL, err);
    const bool unknown = s->status == 403 || s->status == 404;
    if (rc < 0 && !unknown)
        return err_wrap(err, rc, "the CA bundle");
    *ret_ca = unknown ? s->config.ca_pem : arena_str(s->arena, buf_str(&bundle));
    return 0;
}

int access_verify(struct session *s, bool admin, struct err *err)
{
    struct arena *a = s->arena;
    struct json *review = json_new(a, JSON_OBJECT), *result;
    struct json *what = json_object_at(a, json_object_at(a, review, "spec"), "resourceAttributes");
    json_set_cstr(a, what, "verb", "*");
    json_set_cstr(a, what, "group", "*");
    json_set_cstr(a, what, "resource", "*");
    const struct session_request r = {.method = "POST",
                                      .path =
                                          "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews",
                                      .object = review};
    int rc = session_request(s, &r, &result, err);
    if (rc == 0 && admin && !json_path_bool(result, "status.allowed", false))
        rc = err_set(err, E_FORBIDDEN,
                     "the group " ADMIN_GROUP " is not bound to cluster-admin; upgrade the control "
                     "plane, or restore the ClusterRoleBinding " ADMIN_GROUP);
    return rc < 0 ? err_wrap(err, rc, "the new certificate does not work, and was discarded") : 0;
}

int access_obtain(struct session *s, const struct access_request *request,
                  struct access_credential *ret_credential, struct err *err)
{
    struct access_credential c = {0};
    struct pending p = {0};
    struct json *object = NULL;
    struct str csr;
    int rc = generate(s->arena, request, &c.key, &csr, err);
    if (rc < 0 || (rc = submit(s, request, csr, &object, err)) < 0)
        return rc;
    p.name = json_path_cstr(object, "metadata.name");
    p.path = session_path(s, REQUESTS_PATH "/", p.name, "");
    if (!p.path)
        return err_set(err, E_NOMEM, "out of memory");
    if ((rc = approve(s, object, &p, err)) < 0 ||
        (rc = session_wait(s, request->timeout_ms, check_issued, &p, err)) < 0 ||
        (rc = access_fetch_ca(s, &c.ca, err)) < 0)
        return rc;
    c.certificate = p.certificate;
    session_use_certificate(s, c.ca, c.certificate, c.key);
    if ((rc = access_verify(s, cstr_eq(request->group, ADMIN_GROUP), err)) == 0)
        *ret_credential = c;
    return rc;
}
