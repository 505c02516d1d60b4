/* See join_info.h. */
#include "controlplane/join/join_info.h"

#include "lib/codec/pem.h"
#include "lib/codec/yaml/yaml.h"
#include "lib/port/crypto.h"

enum { TOKEN_ID = 6, SIGNATURE_MOST = 1024, CA_MOST = 64 * 1024 };

/* text is header "." "." signature: the payload between is the content, which travels beside it. */
static bool signature_fits(struct arena *a, struct str jws, struct str content, struct str id, struct str secret)
{
    char header_text[SIGNATURE_MOST];
    uint8_t expected[SHA256_BYTES], got[SIGNATURE_MOST];
    size_t header_n, got_n;
    struct json *header;
    struct str rest = jws, head, payload;
    if (jws.n >= SIGNATURE_MOST || !str_split(&rest, '.', &head) || !str_split(&rest, '.', &payload) || payload.n ||
        base64url_decode(header_text, &header_n, head) < 0 || base64url_decode(got, &got_n, rest) < 0 ||
        json_parse(a, str_make(header_text, header_n), NULL, &header, NULL) < 0)
        return false;
    char *encoded = arena_alloc(a, base64_encoded_size(content.n));
    if (!encoded || !str_is(json_path_str(header, "alg"), "HS256") || !str_eq(json_path_str(header, "kid"), id))
        return false;
    base64url_encode(encoded, content.p, content.n);
    char *message = arena_printf(a, STR_FMT ".%s", STR_ARG(head), encoded);
    if (!message || hmac_sha256(secret, str_of(message), expected) < 0)
        return false;
    return got_n == sizeof expected && crypto_equal(got, expected, sizeof expected);
}

/* The certificate of the bundle that has this hash; empty if none has. */
static struct str find_pinned(struct str bundle, const char *ca_hash)
{
    uint8_t digest[SHA256_BYTES];
    char hex[SHA256_HEX];
    struct pem_block block;
    while (ca_hash[0] && pem_next(&bundle, &block, NULL) == 0) {
        if (cert_public_hash(block.text, digest, NULL) < 0)
            continue;
        hex_encode(hex, digest, sizeof digest);
        if (cstr_eq(hex, ca_hash + strlen("sha256:")))
            return block.text;
    }
    return STR("");
}

int join_info_check_ca(struct str ca_pem, const char *ca_hash, struct err *err)
{
    uint8_t digest[SHA256_BYTES];
    char hex[SHA256_HEX];
    int rc = cert_public_hash(ca_pem, digest, err);
    if (rc < 0)
        return err_wrap(err, rc, "the cluster's CA");
    hex_encode(hex, digest, sizeof digest);
    if (!ca_hash[0] || find_pinned(ca_pem, ca_hash).n)
        return 0;
    return err_set(err, E_UNAUTHORIZED,
                   "the cluster's CA has the hash sha256:%s, not the one that was given: it is another cluster, that CA was revoked, or "
                   "somebody stands between; compare join.ca_hash with the cluster", hex);
}

static int take_ca(struct arena *a, struct str config, struct str *ret_pem, struct err *err)
{
    struct json *root;
    int rc = yaml_parse(a, config, NULL, &root, NULL, err);
    if (rc < 0)
        return err_wrap(err, rc, "kubeconfig of cluster-info");
    const struct json *clusters = json_get(root, "clusters"), *first = json_first(clusters);
    struct str data = json_path_str(first, "cluster.certificate-authority-data");
    char *pem = data.n && data.n <= CA_MOST ? arena_alloc(a, data.n) : NULL;
    size_t n;
    if (!pem || json_count(clusters) != 1 || base64_decode(pem, &n, data) < 0)
        return err_set(err, E_INVALID, "cluster-info names no CA");
    *ret_pem = str_make(pem, n);
    return 0;
}

int join_info_read(struct arena *a, struct str map, struct str token, const char *ca_hash, struct join_info *ret_info,
                   struct err *err)
{
    struct json *root;
    struct str pem;
    int rc = json_parse(a, map, NULL, &root, err);
    if (rc < 0)
        return err_wrap(err, rc, "cluster-info");
    struct str id = str_make(token.p, TOKEN_ID), secret = str_make(token.p + TOKEN_ID + 1, token.n - TOKEN_ID - 1);
    struct str config = json_path_str(root, "data.kubeconfig");
    char *key = arena_printf(a, "jws-kubeconfig-" STR_FMT, STR_ARG(id));
    if (!key)
        return err_set(err, E_NOMEM, "out of memory");
    struct str jws = json_str(json_get(json_get(root, "data"), key));
    if (!config.n)
        return err_set(err, E_INVALID, "the server's cluster-info is empty");
    if (!jws.n)
        return err_set(err, E_UNAUTHORIZED,
                       "the cluster does not know the token " STR_FMT " (any more): make a new one, and put it in join.token",
                       STR_ARG(id));
    if (!signature_fits(a, jws, config, id, secret))
        return err_set(err, E_UNAUTHORIZED,
                       "cluster-info is not signed with the token " STR_FMT
                       ": its second half is wrong, or somebody stands between", STR_ARG(id));
    rc = take_ca(a, config, &pem, err);
    if (rc == 0)
        rc = join_info_check_ca(pem, ca_hash, err);
    if (rc < 0)
        return rc;
    /* Whoever knows the token could add a CA beside the pinned one, so only that is trusted. */
    struct str pinned = str_trim(find_pinned(pem, ca_hash));
    if (pinned.n && !(pem = arena_join(a, (struct str[]){pinned, STR("\n")}, 2)).p)
        return err_set(err, E_NOMEM, "out of memory");
    ret_info->ca_pem = pem;
    return rc;
}
