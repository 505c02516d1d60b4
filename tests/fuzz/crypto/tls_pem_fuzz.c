/* The PEM of a Secret or a caBundle, as a TLS server's identity and as a client's trust anchors.
 * The two then shake hands, so that the input's chain is verified against itself. */
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include "lib/codec/pem.h"
#include "lib/port/tls.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void step(struct tls *t, struct tls *peer)
{
    struct cert_info info;
    struct err err;
    if (tls_handshake(t, &err) == 0 && tls_peer_cert(t, &info, &err) == 0 &&
        info.org_count > CERT_MAX_ORGS)
        abort();
    if (tls_feed(peer, buf_str(tls_output(t))) == 0)
        buf_clear(tls_output(t));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct str pem = str_make(data, size);
    /* Unless the input has a key: that of the corpus, Ed25519 with a seed of zeros. */
    static const char zero_key[48] =
        "\x30\x2e\x02\x01\x00\x30\x05\x06\x03\x2b\x65\x70\x04\x22\x04\x20";
    struct buf keys CLEANUP_BUF;
    buf_init(&keys, size + 1024);
    buf_append_str(&keys, pem);
    pem_write(&keys, "PRIVATE KEY", str_make(zero_key, sizeof zero_key));
    const struct tls_config serving = {
        .server = true, .cert_chain_pem = pem, .key_pem = buf_str(&keys)};
    const struct tls_config trusting = {.peer = TLS_PEER_REQUIRED, .trust_pem = pem};
    struct tls_context *server_ctx = NULL, *client_ctx = NULL;
    struct tls *server = NULL, *client = NULL;
    struct err err;
    if (tls_context_new(&trusting, &client_ctx, &err) == 0 &&
        tls_context_new(&serving, &server_ctx, &err) == 0 &&
        tls_new(server_ctx, NULL, &server) == 0 && tls_new(client_ctx, "fuzz.test", &client) == 0) {
        for (int i = 0; i < 2; i++) {
            step(client, server);
            step(server, client);
        }
    }
    tls_free(server);
    tls_free(client);
    tls_context_free(server_ctx);
    tls_context_free(client_ctx);
    return 0;
}
