/*
 * See verify.h. OpenSSL validates paths (RFC 5280, section 6), but it builds only one and gives up
 * if that fails. Cross-signed CAs and rotated CAs that keep their name need the others tried too.
 * So this file lists the candidate paths by name, and X509_verify_cert judges each.
 */
#include "drivers/tls/openssl/verify.h"

#include <openssl/x509v3.h>
#include <time.h>

#include "drivers/tls/messages.h"
#include "lib/base/identities.h"
#include "lib/base/str_buffer.h"
#include "lib/port/credentials.h"
#include "lib/port/net.h"

enum {
    PATH_MAX_CERTS = 12,
    MAX_STEPS = 100, /* a peer chooses the certificates, and paths multiply */
    MAX_PATHS = 16,
    AUTH_LEVEL = 1, /* no SHA-1 or MD5 signatures, no RSA keys below 1024 bits */
    NAMES_BYTES = 4096,
    WHO_TEXT = TLS_NAME_TEXT + 16,
};

struct search {
    X509_STORE_CTX *presented;
    struct openssl_anchors *anchors;
    bool of_server, accept_expired_leaf;
    X509 *path[PATH_MAX_CERTS]; /* from the leaf */
    int length, steps, paths;
    int problem;  /* of the first path whose signatures are not known to be wrong */
    X509 *orphan; /* the last certificate of the longest path */
    int orphan_length;
    bool other_key; /* an issuer had the right name, but its signature did not match */
    struct err *err;
};

/* ---- messages ---- */

static const char *name_text(const X509_NAME *name, char text[TLS_NAME_TEXT])
{
    BIO *bio = BIO_new(BIO_s_mem());
    int n = 0;
    if (bio && X509_NAME_print_ex(bio, name, 0, XN_FLAG_RFC2253) > 0)
        n = BIO_read(bio, text, TLS_NAME_TEXT - 1);
    text[n > 0 ? n : 0] = 0;
    BIO_free(bio);
    return text;
}

static void describe(struct search *s, int problem, int depth)
{
    X509 *cert = s->path[depth > 0 && depth < s->length ? depth : 0];
    char who[WHO_TEXT] = "it", name[TLS_NAME_TEXT];
    if (cert != s->path[0])
        str_shorten_format(who, sizeof who, "its issuer \"%s\"",
                           name_text(X509_get_subject_name(cert), name));
    const char *what = NULL;
    switch (problem) {
    case X509_V_ERR_CERT_HAS_EXPIRED:
        tls_error_expired(s->err, who, openssl_time_s(X509_get0_notAfter(cert)));
        return;
    case X509_V_ERR_CERT_NOT_YET_VALID:
        tls_error_not_yet_valid(s->err, who, openssl_time_s(X509_get0_notBefore(cert)));
        return;
    case X509_V_ERR_INVALID_PURPOSE:
        tls_error_usage(s->err, who, s->of_server);
        return;
    case X509_V_ERR_PERMITTED_VIOLATION:
    case X509_V_ERR_EXCLUDED_VIOLATION:
        what = "has a name that the name constraints of its CA do not permit";
        break;
    case X509_V_ERR_INVALID_CA:
    case X509_V_ERR_KEYUSAGE_NO_CERTSIGN:
        what = "is not a CA certificate";
        break;
    case X509_V_ERR_CA_MD_TOO_WEAK:
        what = "is signed with an insecure algorithm, such as SHA-1";
        break;
    case X509_V_ERR_NO_EXPLICIT_POLICY:
        what = "lacks a certificate policy that its CA requires";
        break;
    }
    if (what)
        err_set(s->err, E_UNAUTHORIZED, "%s %s", who, what);
    else
        err_set(s->err, E_UNAUTHORIZED, "%s is invalid: %s", who,
                X509_verify_cert_error_string(problem));
}

static int describe_unknown_authority(struct search *s)
{
    char issuer[TLS_NAME_TEXT];
    const char *remark = "";
    if (s->other_key)
        remark = " (a CA of that name is known, but it has another key)";
    else if (s->anchors->unreadable)
        remark = " (the CA bundle has malformed entries)";
    else if (s->anchors->pinned)
        remark = " (a CA that is known only by its hash must be sent after the certificate)";
    else if (!s->anchors->count)
        remark = " (no CA certificates are configured)";
    tls_error_authority(s->err, name_text(X509_get_issuer_name(s->orphan), issuer), remark);
    return X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY;
}

/* ---- one path ---- */

/* Key identifiers are only hints: there are several ways to compute them, and Go ignores a
 * mismatch. Signatures are checked later. */
static int follows_in_path(X509_STORE_CTX *ctx, X509 *cert, X509 *issuer)
{
    const struct search *s = X509_STORE_CTX_get_app_data(ctx);
    for (int i = 0; s && i + 1 < s->length; i++)
        if (s->path[i] == cert)
            return s->path[i + 1] == issuer;
    return 0;
}

void openssl_verify_prepare(X509_STORE *store)
{
    X509_STORE_set_check_issued(store, follows_in_path);
}

/* A certificate that was requested while a clock was ahead starts in the future. Rejecting it would
 * leave a node no way to get another one, nor a user who has replaced the previous one. A user's is
 * accepted only as far ahead as it lasts, so that a short lifetime stays short. */
static bool may_start_later(const struct cert_info *c, int64_t now_s)
{
    if (c->org_count == 1 && identity_is_worker_group(c->orgs[0]))
        return true;
    return certificate_was_requested(c->not_before_s, c->issued_s) &&
           c->not_before_s - now_s <= c->not_after_s - c->not_before_s;
}

static int judge_dates(int ok, X509_STORE_CTX *ctx)
{
    const struct search *s = X509_STORE_CTX_get_app_data(ctx);
    struct cert_info info;
    if (!ok && X509_STORE_CTX_get_error(ctx) == X509_V_ERR_CERT_HAS_EXPIRED)
        return s->accept_expired_leaf && X509_STORE_CTX_get_error_depth(ctx) == 0;
    if (ok || X509_STORE_CTX_get_error(ctx) != X509_V_ERR_CERT_NOT_YET_VALID)
        return ok;
    if (s->anchors->accept_early)
        return 1;
    return X509_STORE_CTX_get_error_depth(ctx) == 0 &&
           openssl_cert_info(X509_STORE_CTX_get_current_cert(ctx), &info, NULL) == 0 &&
           may_start_later(&info, time(NULL));
}

static bool set_rules(X509_VERIFY_PARAM *param)
{
    X509_VERIFY_PARAM_set_auth_level(param, AUTH_LEVEL);
    X509_VERIFY_PARAM_set_hostflags(param, X509_CHECK_FLAG_NEVER_CHECK_SUBJECT);
    return X509_VERIFY_PARAM_set_flags(param,
                                       X509_V_FLAG_PARTIAL_CHAIN | X509_V_FLAG_POLICY_CHECK) &&
           X509_VERIFY_PARAM_add0_policy(param, OBJ_nid2obj(NID_any_policy));
}

static int validate_path(struct search *s, int *ret_depth)
{
    X509_STORE_CTX *ctx = X509_STORE_CTX_new();
    STACK_OF(X509) *anchor = sk_X509_new_null();
    int problem = X509_V_ERR_OUT_OF_MEM;
    *ret_depth = 0;
    if (ctx && anchor && sk_X509_push(anchor, s->path[s->length - 1]) &&
        X509_STORE_CTX_init(ctx, X509_STORE_CTX_get0_store(s->presented), s->path[0],
                            X509_STORE_CTX_get0_untrusted(s->presented)) &&
        X509_STORE_CTX_set_app_data(ctx, s) && set_rules(X509_STORE_CTX_get0_param(ctx))) {
        X509_STORE_CTX_set0_trusted_stack(ctx, anchor);
        X509_STORE_CTX_set_verify_cb(ctx, judge_dates);
        if (X509_verify_cert(ctx) > 0)
            problem = X509_V_OK;
        else if ((problem = X509_STORE_CTX_get_error(ctx)) == X509_V_OK)
            problem = X509_V_ERR_UNSPECIFIED;
        *ret_depth = X509_STORE_CTX_get_error_depth(ctx);
    }
    X509_STORE_CTX_free(ctx);
    sk_X509_free(anchor);
    return problem;
}

/* The path ends in a trust anchor. Extended key usages restrict everything below them. */
static bool try_path(struct search *s)
{
    int depth;
    if (s->paths++ >= MAX_PATHS)
        return false;
    int problem = validate_path(s, &depth);
    for (int i = 0; problem == X509_V_OK && i < s->length; i++)
        if (!(openssl_cert_use(s->path[i]) & (s->of_server ? CERT_USE_SERVER : CERT_USE_CLIENT))) {
            problem = X509_V_ERR_INVALID_PURPOSE;
            depth = i;
        }
    if (problem == X509_V_ERR_CERT_SIGNATURE_FAILURE ||
        problem == X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT ||
        problem == X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN) {
        s->other_key = true;
    } else if (problem != X509_V_OK && s->problem == X509_V_OK) {
        s->problem = problem;
        describe(s, problem, depth);
    }
    return problem == X509_V_OK;
}

/* ---- all paths ---- */

static bool in_path(const struct search *s, const X509 *cert)
{
    for (int i = 0; i < s->length; i++)
        if (X509_cmp(s->path[i], cert) == 0)
            return true;
    return false;
}

static bool has_pinned_key(const struct openssl_anchors *anchors, const X509 *cert)
{
    unsigned char *der = NULL;
    uint8_t digest[SHA256_BYTES];
    const int n = anchors->pinned ? i2d_X509_PUBKEY(X509_get_X509_PUBKEY(cert), &der) : 0;
    if (n <= 0)
        return false;
    sha256_of(str_make(der, (size_t)n), digest);
    OPENSSL_free(der);
    return memcmp(digest, anchors->pin, sizeof digest) == 0;
}

static bool extend(struct search *s)
{
    X509 *last = s->path[s->length - 1], *issuer;
    const X509_NAME *name = X509_get_issuer_name(last);
    STACK_OF(X509) *sent = X509_STORE_CTX_get0_untrusted(s->presented);
    bool valid = false;
    if (s->length > s->orphan_length) {
        s->orphan = last;
        s->orphan_length = s->length;
    }
    if (s->length == PATH_MAX_CERTS || s->steps++ >= MAX_STEPS)
        return false;
    for (size_t at = 0; !valid && (issuer = openssl_anchors_next(s->anchors, name, &at));) {
        s->path[s->length++] = issuer;
        valid = try_path(s);
        s->length--;
    }
    for (int i = 0; !valid && i < sk_X509_num(sent); i++) {
        issuer = sk_X509_value(sent, i);
        if (X509_NAME_cmp(X509_get_subject_name(issuer), name) != 0 || in_path(s, issuer))
            continue;
        s->path[s->length++] = issuer;
        valid = has_pinned_key(s->anchors, issuer) ? try_path(s) : extend(s);
        s->length--;
    }
    return valid;
}

static bool is_anchor(struct openssl_anchors *anchors, const X509 *cert)
{
    X509 *anchor;
    for (size_t at = 0; (anchor = openssl_anchors_next(anchors, X509_get_subject_name(cert), &at));)
        if (X509_cmp(anchor, cert) == 0)
            return true;
    return false;
}

/* ---- the server's name ---- */

/* A wildcard is the whole first label, and matches one label (RFC 9525, section 6.3). OpenSSL's own
 * check also refuses "*.corp" and labels with an underscore. */
static bool dns_name_matches(struct str pattern, struct str name)
{
    const ptrdiff_t dot = str_find_byte(name, '.');
    if (str_starts(pattern, STR("*.")) && dot > 0)
        return str_eq_nocase(str_make(pattern.p + 1, pattern.n - 1),
                             str_make(name.p + dot, name.n - (size_t)dot));
    return name.n && str_eq_nocase(pattern, name);
}

static bool has_name(X509 *leaf, const char *name, struct err *err)
{
    GENERAL_NAMES *all = X509_get_ext_d2i(leaf, NID_subject_alt_name, NULL, NULL);
    struct buf listed CLEANUP_BUF;
    struct net_addr addr;
    const bool is_address = net_addr_parse(str_of(name), false, &addr) == 0;
    bool found = false;
    buf_init(&listed, NAMES_BYTES);
    for (int i = 0; !found && i < sk_GENERAL_NAME_num(all); i++) {
        int type;
        const ASN1_STRING *value = GENERAL_NAME_get0_value(sk_GENERAL_NAME_value(all, i), &type);
        if (type != GEN_DNS && type != GEN_IPADD)
            continue;
        const struct str one =
            str_make(ASN1_STRING_get0_data(value), (size_t)ASN1_STRING_length(value));
        if (is_address)
            found = type == GEN_IPADD && str_eq(one, str_make(addr.ip, addr.family == 4 ? 4 : 16));
        else
            found = type == GEN_DNS && dns_name_matches(one, str_of(name));
        tls_names_add(&listed, one, type == GEN_IPADD);
    }
    GENERAL_NAMES_free(all);
    if (!found)
        tls_error_name(err, name, &listed);
    return found;
}

/* Either side may have a wildcard. */
static bool is_listed(struct str names, int type, struct str value)
{
    struct str name;
    while (str_split(&names, '\n', &name))
        if (str_find_byte(name, ':') >= 0 ? type == GEN_URI && str_eq(name, value)
                                          : type == GEN_DNS && (dns_name_matches(value, name) ||
                                                                dns_name_matches(name, value)))
            return true;
    return false;
}

static bool has_listed_name(X509 *leaf, const char *names, struct err *err)
{
    GENERAL_NAMES *all = X509_get_ext_d2i(leaf, NID_subject_alt_name, NULL, NULL);
    bool found = false;
    for (int i = 0; !found && i < sk_GENERAL_NAME_num(all); i++) {
        int type;
        const ASN1_STRING *value = GENERAL_NAME_get0_value(sk_GENERAL_NAME_value(all, i), &type);
        found =
            (type == GEN_DNS || type == GEN_URI) &&
            is_listed(str_of(names), type,
                      str_make(ASN1_STRING_get0_data(value), (size_t)ASN1_STRING_length(value)));
    }
    GENERAL_NAMES_free(all);
    if (!found)
        err_set(err, E_UNAUTHORIZED, "it has none of the expected subject alternative names");
    return found;
}

int openssl_verify_peer(X509_STORE_CTX *presented, struct openssl_anchors *anchors,
                        const char *server_name, const char *names, struct err *err)
{
    X509 *leaf = X509_STORE_CTX_get0_cert(presented);
    struct search s = {.presented = presented,
                       .anchors = anchors,
                       .of_server = server_name != NULL,
                       .path = {leaf},
                       .length = 1,
                       .orphan = leaf,
                       .err = err};
    if (server_name && anchors->pinned) {
        if (has_pinned_key(anchors, leaf))
            return X509_V_OK;
        err_set(err, E_UNAUTHORIZED, "its public key does not match the pin");
        return X509_V_ERR_CERT_UNTRUSTED;
    }
    if (server_name &&
        !(names ? has_listed_name(leaf, names, err) : has_name(leaf, server_name, err)))
        return X509_V_ERR_HOSTNAME_MISMATCH;
    if (is_anchor(anchors, leaf) ? try_path(&s) : extend(&s))
        return X509_V_OK;
    return s.problem != X509_V_OK ? s.problem : describe_unknown_authority(&s);
}

bool openssl_verify_expired_client(X509_STORE_CTX *presented, struct openssl_anchors *anchors)
{
    struct search s = {.presented = presented,
                       .anchors = anchors,
                       .accept_expired_leaf = true,
                       .path = {X509_STORE_CTX_get0_cert(presented)},
                       .length = 1};
    return extend(&s);
}
