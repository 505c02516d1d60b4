/* See certificate_issue.h. */
#include "controlplane/api/kinds/access/certificate_issue.h"

#include "controlplane/api/auth/administrator.h"
#include "controlplane/api/auth/auth.h"
#include "controlplane/api/auth/node_names.h"
#include "controlplane/api/auth/revocations.h"
#include "controlplane/api/client_certificate.h"
#include "controlplane/api/kinds/kinds.h"
#include "controlplane/api/status.h"
#include "lib/codec/condition.h"
#include "lib/codec/time.h"
#include "lib/port/credentials.h"

#define CLIENT_SIGNER "kubernetes.io/kube-apiserver-client"

enum { FIELD_MAX_BYTES = 64 * 1024 };

struct str certificate_field_pem(struct write *w, const char *path)
{
    const struct str text = json_path_str(w->object, path);
    char *to = text.n && text.n <= FIELD_MAX_BYTES ? arena_alloc(w->a, text.n / 4 * 3 + 4) : NULL;
    size_t n;
    return to && base64_decode(to, &n, text) == 0 ? str_make(to, n) : STR("");
}

static bool has_client_signer(const struct write *w)
{
    return str_is(json_path_str(w->object, "spec.signerName"), CLIENT_SIGNER);
}

/* The request was valid when it was created, so a failure means that memory ran out. */
static const struct csr_info *read_request(struct write *w)
{
    struct csr_info *info = arena_zalloc(w->a, sizeof *info);
    if (info && csr_parse(certificate_field_pem(w, "spec.request"), info, NULL) == 0)
        return info;
    w->a->failed = true;
    return NULL;
}

static bool has_own_signer(const struct write *w)
{
    return str_starts(json_path_str(w->object, "spec.signerName"), STR("kubernetes.io/"));
}

int certificate_check_node_name(struct write *w)
{
    if (!has_own_signer(w))
        return 0;
    const struct csr_info *info = read_request(w);
    if (!info)
        return fail_memory(w->r);
    const char *signer = json_path_cstr(w->object, "spec.signerName");
    return node_name_check_request(w, info->common_name, signer_allows(w, "approve", signer));
}

/* False unless this update delivers a certificate of one of the cluster's signers. */
static bool read_issued(struct write *w, struct client_certificate *ret)
{
    if (json_path_str(w->old, "status.certificate").n ||
        !json_path_str(w->object, "status.certificate").n || !has_own_signer(w))
        return false;
    struct client_certificate c = {.requested_by = json_path_cstr(w->object, "spec.username")};
    const int rc = cert_outline(certificate_field_pem(w, "status.certificate"), &c.outline);
    const struct csr_info *info = rc < 0 ? NULL : read_request(w);
    w->a->failed |= rc == -E_NOMEM;
    if (!info)
        return false;
    c.user = info->common_name;
    for (; c.group_count < info->org_count; c.group_count++)
        c.groups[c.group_count] = info->orgs[c.group_count];
    *ret = c;
    return true;
}

static const char *find_revocation(struct write *w, const struct revocation_list *list)
{
    const int64_t created_ms = time_text_ms(json_path_str(w->old, "metadata.creationTimestamp"), 0);
    struct client_certificate c;
    if (!list->users.count || !read_issued(w, &c))
        return NULL;
    if (revocation_list_reserves(list, c.user))
        return "the name is taken by a control plane node: set another name";
    if (revocation_list_voids_request(list, c.requested_by, created_ms / 1000))
        return "a certificate of the requester was revoked after this request was made";
    if (revocation_list_has(list, c.user, c.outline.public_hash, c.outline.issued_s))
        return "a CertificateRevocation covers this key or user: request again with a new key";
    return NULL;
}

void certificate_withhold_revoked(struct write *w)
{
    const struct revocation_list *list = revocations_current(w->api);
    const char *why = list ? find_revocation(w, list) : NULL;
    w->a->failed |= !list;
    if (!why)
        return;
    struct json *status = json_get(w->object, "status");
    const struct condition_update update = {
        .type = "Failed", .status = "True", .reason = "Revoked", .message = why};
    json_remove(status, "certificate");
    condition_set(w->a, status, &update);
}

int certificate_check_admin_approval(struct write *w)
{
    if (!has_client_signer(w) || !condition_find(w->object, "Approved") ||
        condition_find(w->old, "Approved") || auth_is_administrator(w->r))
        return 0;
    const struct csr_info *info = read_request(w);
    if (!info)
        return fail_memory(w->r);
    for (size_t i = 0; i < info->org_count; i++)
        if (cstr_eq(info->orgs[i], ADMIN_GROUP))
            return fail_forbidden(
                w->r, w->resource, w->name,
                "only a cluster administrator may approve a certificate of " ADMIN_GROUP);
    return 0;
}

int certificate_record_issue(struct write *w)
{
    struct client_certificate c;
    if (has_client_signer(w) && read_issued(w, &c))
        return client_certificate_record(w, &c);
    return w->a->failed ? fail_memory(w->r) : 0;
}
