/* Keys of pods, by OpenSSL. An RSA key takes seconds, so a thread generates it; a process runs one
 * such thread at a time. See lib/port/pod_key.h. */
#include "lib/port/pod_key.h"

#include <openssl/ec.h>
#include <openssl/rsa.h>
#include <stdatomic.h>

#include "drivers/crypto/openssl_util.h"
#include "lib/base/mem.h"
#include "lib/base/mem_cache.h"
#include "lib/base/thread.h"

enum { STACK_BYTES = 256 * 1024 };

static const struct key_type {
    const char *name, *algorithm, *curve, *digest;
    int rsa_bits;
} types[] = {
    {"RSA3072", "RSA", NULL, "SHA256", 3072},  {"RSA4096", "RSA", NULL, "SHA256", 4096},
    {"ECDSAP256", "EC", "P-256", "SHA256", 0}, {"ECDSAP384", "EC", "P-384", "SHA384", 0},
    {"ECDSAP521", "EC", "P-521", "SHA512", 0}, {"ED25519", "ED25519", NULL, NULL, 0},
};

struct der {
    unsigned char *bytes;
    int size; /* not above 0: missing */
};

struct pod_key {
    const struct key_type *type;
    struct der private, request;
    pthread_t thread;
    bool started;
    atomic_bool finished, cancelled;
};

static atomic_bool thread_running;

static int keep_generating(EVP_PKEY_CTX *ctx)
{
    const struct pod_key *k = EVP_PKEY_CTX_get_app_data(ctx);
    return !k->cancelled;
}

static EVP_PKEY *generate(struct pod_key *k)
{
    const struct key_type *t = k->type;
    EVP_PKEY *key = NULL;
    EVP_PKEY_CTX *ctx = EVP_PKEY_CTX_new_from_name(NULL, t->algorithm, NULL);
    if (ctx && EVP_PKEY_keygen_init(ctx) == 1 &&
        (!t->rsa_bits || EVP_PKEY_CTX_set_rsa_keygen_bits(ctx, t->rsa_bits) == 1) &&
        (!t->curve || EVP_PKEY_CTX_set_group_name(ctx, t->curve) == 1)) {
        EVP_PKEY_CTX_set_app_data(ctx, k);
        EVP_PKEY_CTX_set_cb(ctx, keep_generating);
        EVP_PKEY_generate(ctx, &key);
    }
    EVP_PKEY_CTX_free(ctx);
    return key;
}

static bool sign_request(X509_REQ *request, EVP_PKEY *key, const char *digest)
{
    EVP_MD_CTX *ctx = EVP_MD_CTX_new();
    const bool ok = ctx && X509_REQ_set_pubkey(request, key) &&
                    EVP_DigestSignInit_ex(ctx, NULL, digest, NULL, NULL, key, NULL) == 1 &&
                    X509_REQ_sign_ctx(request, ctx) > 0;
    EVP_MD_CTX_free(ctx);
    return ok;
}

static void make(struct pod_key *k)
{
    EVP_PKEY *key = generate(k);
    PKCS8_PRIV_KEY_INFO *info = key ? EVP_PKEY2PKCS8(key) : NULL;
    X509_REQ *request = X509_REQ_new();
    if (info && request && sign_request(request, key, k->type->digest)) {
        k->private.size = i2d_PKCS8_PRIV_KEY_INFO(info, &k->private.bytes);
        k->request.size = i2d_X509_REQ(request, &k->request.bytes);
    }
    X509_REQ_free(request);
    PKCS8_PRIV_KEY_INFO_free(info);
    EVP_PKEY_free(key);
    ERR_clear_error();
    k->finished = true;
}

static void *thread_main(void *k)
{
    make(k);
    OPENSSL_thread_stop(); /* before the cache goes, into which it frees */
    mem_cache_release();
    thread_running = false;
    return NULL;
}

static void join(struct pod_key *k)
{
    if (k->started)
        pthread_join(k->thread, NULL);
    k->started = false;
}

int pod_key_new(const char *type, struct pod_key **ret_key)
{
    for (size_t i = 0; i < sizeof types / sizeof types[0]; i++) {
        if (!cstr_eq(types[i].name, type))
            continue;
        struct pod_key *k = mem_zalloc(sizeof *k);
        if (!k)
            return -E_NOMEM;
        k->type = &types[i];
        *ret_key = k;
        return 0;
    }
    return -E_UNSUPPORTED;
}

void pod_key_free(struct pod_key *k)
{
    if (!k)
        return;
    k->cancelled = true;
    join(k);
    OPENSSL_clear_free(k->private.bytes, k->private.size > 0 ? (size_t)k->private.size : 0);
    OPENSSL_free(k->request.bytes);
    mem_free(k);
}

int pod_key_make(struct pod_key *k)
{
    if (!k->type->rsa_bits) {
        make(k);
    } else if (!k->started && !atomic_exchange(&thread_running, true)) {
        int rc = thread_start(STACK_BYTES, thread_main, k, &k->thread);
        if (rc < 0) {
            thread_running = false;
            return rc == -E_AGAIN ? -E_NOMEM : rc;
        }
        k->started = true;
    }
    if (!k->finished)
        return -E_AGAIN;
    join(k);
    return k->private.size > 0 && k->request.size > 0 ? 0 : -E_INTERNAL;
}

struct str pod_key_private(const struct pod_key *k)
{
    return str_make(k->private.bytes, (size_t)k->private.size);
}

struct str pod_key_request(const struct pod_key *k)
{
    return str_make(k->request.bytes, (size_t)k->request.size);
}
