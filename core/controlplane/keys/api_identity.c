/* See api_identity.h. */
#include "controlplane/keys/api_identity.h"

#include <stdlib.h>

#include "lib/port/crypto_derive.h"

enum { TEMPLATE_MAX_BYTES = 64 * 1024 };

static int compare_addresses(const void *a, const void *b)
{
    const struct net_addr *x = a, *y = b;
    return x->family != y->family ? x->family - y->family
                                  : memcmp(x->ip, y->ip, x->family == 4 ? 4 : sizeof x->ip);
}

/* The secret covers a certificate with all but the final key and serial number, so that no two
 * certificates share either. That template never leaves this function. */
static int derive_secret(const struct pki_ca *ca, const struct pki_subject *subject, int64_t now_s,
                         uint8_t ret_secret[SHA256_BYTES], struct err *err)
{
    CLEANUP_BUF struct buf message;
    buf_init(&message, TEMPLATE_MAX_BYTES);
    buf_puts(&message, "keelson API serving key\n");
    const int rc = pki_issue(ca, KEYS_FRONT_SERVING, subject, ca->key, now_s, &message, NULL, err);
    if (rc == 0 && hmac_sha256(str_trim(buf_str(&ca->key_pem)), buf_str(&message), ret_secret) < 0)
        return err_set(err, E_NOMEM, "out of memory");
    return rc;
}

int api_identity_derive(const struct pki_ca *ca, const struct pki_subject *subject, int64_t now_s,
                        struct buf *out_cert, struct buf *out_key, struct err *err)
{
    uint8_t secret[SHA256_BYTES];
    struct crypto_key *key = NULL;
    struct machine_net net = *subject->net;
    struct pki_subject fixed = *subject;
    qsort(net.addrs, net.addr_count, sizeof net.addrs[0], compare_addresses);
    fixed.net = &net;
    int rc = derive_secret(ca, &fixed, now_s, secret, err);
    if (rc == 0)
        rc = crypto_key_from_secret(secret, &key, err);
    if (rc == 0)
        rc = pki_issue(ca, KEYS_FRONT_SERVING, &fixed, key, now_s, out_cert, NULL, err);
    if (rc == 0 && crypto_key_private_pem(key, out_key) < 0)
        rc = err_set(err, E_NOMEM, "out of memory");
    mem_wipe(secret, sizeof secret);
    crypto_key_free(key);
    return rc < 0 ? err_wrap(err, rc, "the API server's certificate") : 0;
}
