/*
 * What lib/port/tls.h needs from a TLS library. tls.c owns the buffers and the lifetimes; an engine
 * reads ciphertext with tls_take_input and appends to `out`.
 */
#ifndef DRIVERS_TLS_ENGINE_H
#define DRIVERS_TLS_ENGINE_H

#include "lib/port/tls.h"

struct tls {
    struct tls_context *context;
    struct tls_credentials *credentials; /* that it was opened with */
    unsigned distrusts;                  /* of the context, when the peer was last checked */
    const struct tls_engine *engine;
    void *session; /* the engine's */
    struct buf in, out;
    const char *alpn, *version; /* set by the engine when the handshake completes */
    char *read_error;
    char *label, *names; /* see lib/port/tls_peer.h; NULL: none */
    int read_rc;         /* once reading has failed */
    bool input_ended, established;
};

/* -E_AGAIN always means that `in` is empty, even if no more input can come. */
struct tls_engine {
    /* -E_UNSUPPORTED, without a message, leaves these credentials to OpenSSL. */
    int (*load)(const struct tls_config *c, void **ret_shared, struct err *err);
    void (*unload)(void *shared);
    /* Sets t->session. `close` follows even if it fails. */
    int (*open)(struct tls *t, void *shared, const char *server_name);
    void (*close)(struct tls *t);
    int (*handshake)(struct tls *t, struct err *err);
    ssize_t (*read)(struct tls *t, void *p, size_t n, struct err *err);
    ssize_t (*write)(struct tls *t, const void *p, size_t n); /* at least one byte, or -E_* */
    void (*shutdown)(struct tls *t);
    int (*peer_cert)(const struct tls *t, struct cert_info *ret_info, struct err *err);
    bool (*peer_expired_cert)(const struct tls *t, struct cert_info *ret_info); /* may be NULL */
    /* Did the peer present no certificate, or one that is signed by one of these anchors? */
    bool (*peer_anchored)(const struct tls *t, struct str trust_pem);
};

extern const struct tls_engine tls_openssl, tls_mbedtls;

/* Moves up to n bytes of input to p, and returns how many. */
size_t tls_take_input(struct tls *t, void *p, size_t n);

#endif
