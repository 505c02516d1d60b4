/* See proxy_ca.h. */
#include "controlplane/keys/proxy_ca.h"

#include "controlplane/keys/secret_buf.h"
#include "lib/base/str_buffer.h"
#include "lib/port/crypto_derive.h"

enum { NAME_BYTES = 64, NAME_HASH_BYTES = 4 };

struct proxy_ca {
    struct pki_ca ca; /* without key_pem and trust_pem */
    struct cert_info cluster;
};

static void proxy_ca_done(struct proxy_ca *p)
{
    pki_ca_done(&p->ca);
}
#define CLEANUP_PROXY_CA __attribute__((cleanup(proxy_ca_done)))

/* Appends the certificate of `p`. issuer: NULL for the self-signed one. */
static int certify(const struct proxy_ca *p, const struct pki_ca *issuer, struct buf *out,
                   struct err *err)
{
    char name[NAME_BYTES], hash[2 * NAME_HASH_BYTES + 1] = "";
    struct cert_info validity = p->cluster;
    const struct str issuer_pem = issuer ? buf_str(&issuer->cert_pem) : STR("");
    const int rc = issuer ? cert_parse(issuer_pem, &validity, err) : 0;
    if (rc < 0)
        return rc;
    hex_encode(hash, p->cluster.public_hash, NAME_HASH_BYTES);
    STR_MUST_FORMAT(name, sizeof name, "keelson front proxy %s", hash);
    const struct cert_profile profile = {.common_name = name,
                                         .use = CERT_USE_CA,
                                         .not_before_s = validity.not_before_s,
                                         .not_after_s = validity.not_after_s};
    return cert_issue_reproducible(&profile, p->ca.key, issuer ? issuer->key : p->ca.key,
                                   issuer_pem, out, err);
}

/* Members of different releases must agree on the result. The key is encoded again, because an
 * owner may have given each member another text of it. */
static int derive(const struct pki_ca *cluster, struct proxy_ca *p, struct err *err)
{
    CLEANUP_SECRET_BUF struct buf key_pem;
    uint8_t secret[SHA256_BYTES];
    buf_init(&key_pem, CA_SET_MAX_BYTES);
    buf_init(&p->ca.cert_pem, CA_SET_MAX_BYTES);
    buf_init(&p->ca.chain_pem, CA_SET_MAX_BYTES);
    if (crypto_key_private_pem(cluster->key, &key_pem) < 0 ||
        hmac_sha256(str_trim(buf_str(&key_pem)), STR("keelson front proxy CA\n"), secret) < 0)
        return err_set(err, E_NOMEM, "out of memory");
    int rc = crypto_key_from_secret(secret, &p->ca.key, err);
    mem_wipe(secret, sizeof secret);
    if (rc == 0)
        rc = cert_parse(buf_str(&cluster->cert_pem), &p->cluster, err);
    return rc < 0 ? rc : certify(p, NULL, &p->ca.cert_pem, err);
}

static int build_chain(struct proxy_ca *p, const struct ca_set *set, const struct pki_ca *cluster,
                       enum keys_proxy_trust trust, struct err *err)
{
    struct buf *chain = &p->ca.chain_pem;
    if (trust != KEYS_PROXY_TRUST_CLUSTER_CA)
        for (size_t i = set->signing; i > 0 && set->at[i].proxy.cross_pem.n; i--)
            buf_append_str(chain, set->at[i].proxy.cross_pem);
    if (buf_len(chain) || trust == KEYS_PROXY_TRUST_OWN_CA || p->cluster.forbids_sub_ca)
        return 0;
    const int rc = certify(p, cluster, chain, err);
    buf_append_str(chain, buf_str(&cluster->chain_pem));
    return rc;
}

int proxy_ca_issue(const struct ca_set *set, const struct pki_ca *cluster,
                   enum keys_proxy_trust trust, const struct crypto_key *public_key, int64_t now_s,
                   struct buf *out_chain, struct buf *out_bundle, struct err *err)
{
    CLEANUP_PROXY_CA struct proxy_ca p = {0};
    int rc = derive(cluster, &p, err);
    if (rc < 0 || (rc = build_chain(&p, set, cluster, trust, err)) < 0)
        return err_wrap(err, rc, "the front proxy CA");
    buf_append_str(out_bundle, buf_str(&p.ca.cert_pem));
    for (size_t i = set->signing; i > set->trusted_from; i--)
        buf_append_str(out_bundle, set->at[i].proxy.previous_pem);
    if (out_bundle->failed || p.ca.chain_pem.failed)
        return err_set(err, E_NOMEM, "the front proxy CA: out of memory");
    const bool direct = trust == KEYS_PROXY_TRUST_CLUSTER_CA && p.cluster.forbids_sub_ca;
    return pki_issue(direct ? cluster : &p.ca, KEYS_PROXY_CLIENT,
                     &(struct pki_subject){.node_name = ""}, public_key, now_s, out_chain, NULL,
                     err);
}

static int derive_next(const struct ca_set *set, struct str keys_pem, struct proxy_ca *p,
                       struct err *err)
{
    struct ca_set switched = *set;
    struct pki_ca cluster = {0};
    switched.signing++;
    int rc = ca_set_signer(&switched, CA_CLUSTER, keys_pem, &cluster, err);
    if (rc == 0)
        rc = derive(&cluster, p, err);
    pki_ca_done(&cluster);
    return rc;
}

int proxy_ca_sign_next(struct ca_set *set, const struct pki_ca *cluster, struct str next_keys_pem,
                       struct err *err)
{
    CLEANUP_PROXY_CA struct proxy_ca current = {0}, next = {0};
    int rc = derive(cluster, &current, err);
    if (rc < 0 || (rc = derive_next(set, next_keys_pem, &next, err)) < 0 ||
        (rc = certify(&next, &current.ca, &next.ca.chain_pem, err)) < 0)
        return err_wrap(err, rc, "the next front proxy CA");
    set->at[set->signing + 1].proxy =
        (struct ca_proxy){.previous_pem = arena_str(&set->arena, buf_str(&current.ca.cert_pem)),
                          .cross_pem = arena_str(&set->arena, buf_str(&next.ca.chain_pem))};
    for (size_t i = 0; i + PROXY_CA_ROTATIONS_KEPT < set->count; i++)
        set->at[i].proxy = (struct ca_proxy){0};
    return set->arena.failed ? err_set(err, E_NOMEM, "out of memory") : ca_set_reparse(set, err);
}
