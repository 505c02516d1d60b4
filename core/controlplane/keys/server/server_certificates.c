/* Issues and renews the certificates of this node's processes, and signs certificate requests. */
#include "controlplane/keys/server/keys_server_int.h"

#include "controlplane/keys/api_identity.h"
#include "controlplane/keys/proxy_ca.h"
#include "controlplane/keys/secret_buf.h"

static struct pki_subject subject_of(const struct keys_server *k, uint64_t member)
{
    const struct role_start *start = &k->env->start;
    return (struct pki_subject){.node_name = start->node_name,
                                .net = &start->net,
                                .endpoint = start->endpoint,
                                .virtual_addr = start->network.virtual_addr,
                                .member = member,
                                .cluster = &start->cluster,
                                .sans = json_path(k->env->settings, "api.cert_sans")};
}

static int sign(const struct keys_server *k, const struct keys_issued *i, struct buf *cert,
                struct buf *key, struct buf *trust, struct err *err)
{
    if (i->profile == KEYS_PROXY_CLIENT) {
        CLEANUP_CA_SET struct ca_set set = {0};
        const int rc = ca_set_parse(buf_str(&k->ca_set), &set, err);
        return rc < 0 ? rc
                      : proxy_ca_issue(&set, &k->ca, (enum keys_proxy_trust)i->value, i->public_key,
                                       keys_now_s(k), cert, trust, err);
    }
    const struct pki_subject subject = subject_of(k, i->value);
    const struct pki_ca *ca = i->profile == KEYS_PEER ? &k->peer_ca : &k->ca;
    buf_append_str(trust, buf_str(&ca->trust_pem));
    if (trust->failed)
        return err_set(err, E_NOMEM, "out of memory");
    return i->profile == KEYS_FRONT_SERVING
               ? api_identity_derive(ca, &subject, keys_now_s(k), cert, key, err)
               : pki_issue(ca, i->profile, &subject, i->public_key, keys_now_s(k), cert, NULL, err);
}

static void issue(struct keys_link *l, struct keys_issued *i)
{
    struct keys_server *k = l->server;
    CLEANUP_BUF struct buf cert, trust;
    CLEANUP_SECRET_BUF struct buf key;
    struct err err = {0};
    struct imsg_out m;
    buf_init(&cert, KEYS_FILE_MAX);
    buf_init(&trust, KEYS_FILE_MAX);
    buf_init(&key, KEYS_FILE_MAX);
    const int rc = sign(k, i, &cert, &key, &trust, &err);
    if (rc < 0) {
        keys_reject(l, i->id, rc, err.text);
        return;
    }
    imsg_begin(&m, k->out, sizeof k->out, KEYS_ISSUED, i->id);
    imsg_put(&m, KEYS_TAG_CERT, buf_str(&cert));
    imsg_put(&m, KEYS_TAG_CA, buf_str(&trust));
    if (buf_len(&key))
        imsg_put(&m, KEYS_TAG_PRIVATE, buf_str(&key));
    keys_send(l, &m);
}

void keys_certificates_renew(struct keys_server *k)
{
    for (int i = 0; i < ROLE__COUNT; i++)
        for (int p = 0; p < KEYS_PROFILE__COUNT; p++)
            if (k->links[i].issued[p].profile && k->links[i].fd >= 0)
                issue(&k->links[i], &k->links[i].issued[p]);
}

void keys_handle_issue(struct keys_link *l, const struct imsg_in *m)
{
    uint64_t profile, value = 0;
    struct str der;
    struct err err = {0};
    struct crypto_key *key = NULL;
    if (!imsg_get_u64(m, KEYS_TAG_PROFILE, &profile) ||
        (profile != KEYS_FRONT_SERVING && !imsg_get(m, KEYS_TAG_PUBLIC, &der))) {
        keys_reject(l, m->id, -E_SYNTAX, "malformed request for a certificate");
        return;
    }
    if (profile >= KEYS_PROFILE__COUNT ||
        !keys_allowed_profile(l->peer, (enum keys_profile)profile)) {
        keys_reject(l, m->id, -E_FORBIDDEN, "this link does not get certificates of that profile");
        return;
    }
    (void)imsg_get_u64(m, KEYS_TAG_VALUE, &value);
    if (profile == KEYS_PEER && !value) {
        keys_reject(l, m->id, -E_SYNTAX, "a replica's certificate needs its id");
        return;
    }
    int rc = profile == KEYS_FRONT_SERVING ? 0 : crypto_key_public_parse_der(der, &key, &err);
    if (rc < 0) {
        keys_reject(l, m->id, rc, err.text);
        return;
    }
    struct keys_issued *i = &l->issued[profile];
    crypto_key_free(i->public_key);
    *i = (struct keys_issued){(enum keys_profile)profile, m->id, key, value};
    issue(l, i);
}

void keys_handle_grant(struct keys_link *l, const struct imsg_in *m)
{
    struct keys_server *k = l->server;
    struct imsg_out out;
    struct str csr;
    uint64_t signer, usage, seconds;
    struct err err = {0};
    CLEANUP_BUF struct buf cert;
    buf_init(&cert, KEYS_FILE_MAX);
    if (!keys_allowed_sign(l->peer)) {
        keys_reject(l, m->id, -E_FORBIDDEN, "this link gets no certificates of others");
        return;
    }
    if (!imsg_get(m, KEYS_TAG_MESSAGE, &csr) || !imsg_get_u64(m, KEYS_TAG_PROFILE, &signer) ||
        !imsg_get_u64(m, KEYS_TAG_USAGE, &usage) || !imsg_get_u64(m, KEYS_TAG_SECONDS, &seconds) ||
        csr.n > KEYS_SIGN_MOST || seconds > INT32_MAX) {
        keys_reject(l, m->id, -E_SYNTAX, "malformed request for a certificate");
        return;
    }
    const struct pki_subject api = subject_of(k, 0);
    int rc = signer == KEYS_SIGNER_KUBELET_SERVING ? pki_check_not_api(&api, csr, &err) : 0;
    if (rc == 0)
        rc = pki_grant(&k->ca, (enum keys_signer)signer, csr, (unsigned)usage, (int64_t)seconds,
                       keys_now_s(k), &cert, &err);
    if (rc < 0) {
        keys_reject(l, m->id, rc, err.text);
        return;
    }
    imsg_begin(&out, k->out, sizeof k->out, KEYS_GRANTED, m->id);
    imsg_put(&out, KEYS_TAG_CERT, buf_str(&cert));
    keys_send(l, &out);
}

void keys_certificates_unlink(struct keys_link *l)
{
    for (int p = 0; p < KEYS_PROFILE__COUNT; p++) {
        crypto_key_free(l->issued[p].public_key);
        l->issued[p] = (struct keys_issued){0};
    }
}
