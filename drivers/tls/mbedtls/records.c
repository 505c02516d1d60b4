/*
 * See records.h. What is decrypted stays where the record was, in the input, until it has been taken.
 * Of messages that come after the handshake, new tickets are passed over and new keys (RFC 8446, section
 * 4.6.3) are taken; we renew ours before so many records that AES-GCM would become weak (section 5.5).
 */
#include "drivers/tls/mbedtls/records.h"

#include <mbedtls/hkdf.h>

#include "drivers/crypto/gcm_x86.h"
#include "port/crypto.h"

enum {
    HEADER = 5,
    EXPLICIT = 8, /* of the nonce, in TLS 1.2 */
    TEXT_MAX = 16384,
    SECRET_MAX = 48,
    RANDOMS = 64,
    RECORDS_A_KEY = 1 << 24,
    MESSAGE_HEADER = 4,
};

enum content { ALERT = 21, HANDSHAKE = 22, TEXT = 23 };
enum message { HELLO_REQUEST = 0, NEW_SESSION_TICKET = 4, KEY_UPDATE = 24 };

struct side {
    struct gcm_fast gcm;
    uint8_t iv[GCM_NONCE];
    uint8_t secret[SECRET_MAX]; /* TLS 1.3: the next key is made of it */
    uint64_t count;
};

struct records {
    bool old; /* TLS 1.2 */
    bool server;
    size_t secret_n, key_n, text_max;
    struct side ours, theirs;
    /* the record that is being read: relative to the input's first byte */
    size_t record_n, text_at, text_n;
    /* the message that is being read, which may lie in several records */
    uint8_t message[MESSAGE_HEADER + 1];
    size_t message_n, message_left;
    /* of the handshake */
    uint8_t client_secret[SECRET_MAX], server_secret[SECRET_MAX], randoms[RANDOMS];
    mbedtls_tls_prf_types prf;
};

/* ---- keys ---- */

static void on_secret(void *ctx, mbedtls_ssl_key_export_type type, const unsigned char *secret, size_t n,
                      const unsigned char client_random[32], const unsigned char server_random[32],
                      mbedtls_tls_prf_types prf)
{
    struct records *r = ctx;
    bool master = type == MBEDTLS_SSL_KEY_EXPORT_TLS12_MASTER_SECRET;
    if (n > SECRET_MAX)
        return;
    if (master || type == MBEDTLS_SSL_KEY_EXPORT_TLS1_3_CLIENT_APPLICATION_TRAFFIC_SECRET)
        memcpy(r->client_secret, secret, n);
    else if (type == MBEDTLS_SSL_KEY_EXPORT_TLS1_3_SERVER_APPLICATION_TRAFFIC_SECRET)
        memcpy(r->server_secret, secret, n);
    else
        return;
    r->secret_n = n;
    r->prf = prf;
    memcpy(r->randoms, server_random, RANDOMS / 2);
    memcpy(r->randoms + RANDOMS / 2, client_random, RANDOMS / 2);
}

/* HKDF-Expand-Label of RFC 8446, section 7.1, without context. */
static bool derive(const struct records *r, const uint8_t *secret, const char *label, uint8_t *ret, size_t n)
{
    uint8_t info[32] = {0, (uint8_t)n};
    size_t label_n = strlen(label);
    info[2] = (uint8_t)(6 + label_n);
    memcpy(info + 3, "tls13 ", 6);
    memcpy(info + 9, label, label_n);
    const mbedtls_md_info_t *md = mbedtls_md_info_from_type(r->secret_n == 48 ? MBEDTLS_MD_SHA384 : MBEDTLS_MD_SHA256);
    return mbedtls_hkdf_expand(md, secret, r->secret_n, info, 10 + label_n, ret, n) == 0;
}

static bool take_secret(const struct records *r, struct side *s, const uint8_t *secret)
{
    uint8_t key[32];
    memmove(s->secret, secret, r->secret_n);
    bool ok = derive(r, s->secret, "key", key, r->key_n) && derive(r, s->secret, "iv", s->iv, GCM_NONCE);
    gcm_fast_init(&s->gcm, key, r->key_n);
    s->count = 0;
    mem_wipe(key, sizeof key);
    return ok;
}

static bool next_secret(const struct records *r, struct side *s)
{
    uint8_t next[SECRET_MAX];
    bool ok = derive(r, s->secret, "traffic upd", next, r->secret_n) && take_secret(r, s, next);
    mem_wipe(next, sizeof next);
    return ok;
}

/* RFC 5246, section 6.3: both keys, then of each nonce the four bytes that stay. */
static bool take_master(struct records *r, struct side *client, struct side *server)
{
    uint8_t block[2 * 32 + 2 * 4];
    size_t n = r->key_n;
    if (mbedtls_ssl_tls_prf(r->prf, r->client_secret, r->secret_n, "key expansion", r->randoms, RANDOMS, block,
                            2 * n + 8) != 0)
        return false;
    gcm_fast_init(&client->gcm, block, n);
    gcm_fast_init(&server->gcm, block + n, n);
    memcpy(client->iv, block + 2 * n, 4);
    memcpy(server->iv, block + 2 * n + 4, 4);
    client->count = server->count = 1; /* "finished" was the first */
    mem_wipe(block, sizeof block);
    return true;
}

struct records *records_new(mbedtls_ssl_context *ssl)
{
    struct records *r = gcm_fast_there() ? mem_zalloc(sizeof *r) : NULL;
    if (r)
        mbedtls_ssl_set_export_keys_cb(ssl, on_secret, r);
    return r;
}

void records_free(struct records *r)
{
    if (!r)
        return;
    mem_wipe(r, sizeof *r);
    mem_free(r);
}

static size_t key_size(int suite)
{
    switch (suite) {
    case MBEDTLS_TLS1_3_AES_128_GCM_SHA256:
    case MBEDTLS_TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256:
    case MBEDTLS_TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256:
        return 16;
    case MBEDTLS_TLS1_3_AES_256_GCM_SHA384:
    case MBEDTLS_TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384:
    case MBEDTLS_TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384:
        return 32;
    default:
        return 0;
    }
}

bool records_begin(struct records *r, const mbedtls_ssl_context *ssl, bool server)
{
    struct side *client_side = server ? &r->theirs : &r->ours, *server_side = server ? &r->ours : &r->theirs;
    int text_max = mbedtls_ssl_get_max_out_record_payload(ssl);
    r->server = server;
    r->old = mbedtls_ssl_get_version_number(ssl) == MBEDTLS_SSL_VERSION_TLS1_2;
    r->key_n = key_size(mbedtls_ssl_get_ciphersuite_id_from_ssl(ssl));
    r->text_max = text_max > 0 && text_max < TEXT_MAX - 1 ? (size_t)text_max : TEXT_MAX; /* one less is its padding */
    if (!r->key_n || !r->secret_n)
        return false;
    bool ok = r->old ? take_master(r, client_side, server_side)
                     : take_secret(r, client_side, r->client_secret) && take_secret(r, server_side, r->server_secret);
    for (int i = 0; server && !r->old && i < 8; i++) /* tickets went out under this key */
        r->ours.count = r->ours.count << 8 | ssl->MBEDTLS_PRIVATE(cur_out_ctr)[i];
    mem_wipe(r->client_secret, SECRET_MAX);
    mem_wipe(r->server_secret, SECRET_MAX);
    return ok;
}

/* ---- one record ---- */

static void put_count(uint8_t *p, uint64_t count)
{
    for (int i = 0; i < 8; i++)
        p[i] = (uint8_t)(count >> (56 - 8 * i));
}

/* TLS 1.3: the number is mixed into the nonce. 1.2: it is a part of it, and what goes with the record says
 * number, type, version and size of the text. */
static size_t prepare(const struct records *r, const struct side *s, const uint8_t *header, const uint8_t *explicit,
                      size_t text_n, uint8_t nonce[GCM_NONCE], uint8_t extra[13])
{
    memcpy(nonce, s->iv, GCM_NONCE);
    if (!r->old) {
        uint8_t count[8];
        put_count(count, s->count);
        for (int i = 0; i < 8; i++)
            nonce[4 + i] ^= count[i];
        memcpy(extra, header, HEADER);
        return HEADER;
    }
    memcpy(nonce + 4, explicit, EXPLICIT);
    put_count(extra, s->count);
    memcpy(extra + 8, header, 3);
    extra[11] = (uint8_t)(text_n >> 8);
    extra[12] = (uint8_t)text_n;
    return 13;
}

static int seal(struct records *r, struct buf *out, enum content type, const void *text, size_t n)
{
    struct side *s = &r->ours;
    size_t before = r->old ? EXPLICIT : 0, size = before + n + !r->old + GCM_TAG;
    uint8_t nonce[GCM_NONCE], extra[13], *p = (uint8_t *)buf_reserve(out, HEADER + size);
    if (!p)
        return -E_NOMEM;
    p[0] = r->old ? type : TEXT;
    p[1] = p[2] = 3;
    p[3] = (uint8_t)(size >> 8);
    p[4] = (uint8_t)size;
    if (r->old)
        put_count(p + HEADER, s->count);
    size_t extra_n = prepare(r, s, p, p + HEADER, n, nonce, extra);
    gcm_fast_seal(&s->gcm, nonce, extra, extra_n, text, n, r->old ? -1 : (int)type, p + HEADER + before,
                  p + HEADER + size - GCM_TAG);
    s->count++;
    buf_commit(out, HEADER + size);
    return 0;
}

/* The record at p, which is complete: text in place. -E_SYNTAX: it is none of the peer's. */
static int open_record(struct records *r, uint8_t *p, size_t size, enum content *ret_type, size_t *ret_at, size_t *ret_n)
{
    struct side *s = &r->theirs;
    size_t before = r->old ? EXPLICIT : 0, at = HEADER + before;
    uint8_t nonce[GCM_NONCE], extra[13], tag[GCM_TAG];
    if (size < before + GCM_TAG + !r->old)
        return -E_SYNTAX;
    size_t n = size - before - GCM_TAG;
    size_t extra_n = prepare(r, s, p, p + HEADER, n, nonce, extra);
    gcm_fast_open(&s->gcm, nonce, extra, extra_n, p + at, n, tag);
    if (!crypto_equal(tag, p + at + n, GCM_TAG)) {
        mem_wipe(p + at, n);
        return -E_SYNTAX;
    }
    s->count++;
    enum content type = p[0];
    if (!r->old) { /* the true type is behind the text, zeros behind that */
        while (n && !p[at + n - 1])
            n--;
        if (!n || p[0] != TEXT)
            return -E_SYNTAX;
        type = p[at + --n];
    }
    if (n > TEXT_MAX)
        return -E_SYNTAX;
    *ret_type = type;
    *ret_at = at;
    *ret_n = n;
    return 0;
}

/* ---- writing ---- */

/* After it our key is the next one. */
static int renew(struct records *r, struct buf *out)
{
    static const uint8_t update[] = {KEY_UPDATE, 0, 0, 1, 0};
    int rc = seal(r, out, HANDSHAKE, update, sizeof update);
    return rc < 0 ? rc : next_secret(r, &r->ours) ? 0 : -E_NOMEM;
}

ssize_t records_write(struct records *r, struct buf *out, const void *p, size_t n)
{
    if (n > r->text_max)
        n = r->text_max;
    int rc = !r->old && r->ours.count >= RECORDS_A_KEY ? renew(r, out) : 0;
    if (rc == 0)
        rc = seal(r, out, TEXT, p, n);
    return rc < 0 ? rc : (ssize_t)n;
}

void records_close(struct records *r, struct buf *out)
{
    static const uint8_t close_notify[] = {1, 0};
    (void)!seal(r, out, ALERT, close_notify, sizeof close_notify); /* without memory the end must do */
}

/* ---- reading ---- */

static int on_message(struct records *r, struct buf *out)
{
    const uint8_t *m = r->message;
    if (r->old)
        return m[0] == HELLO_REQUEST && !r->server ? 0 : -E_SYNTAX; /* never again: we go on as agreed */
    if (m[0] == NEW_SESSION_TICKET && !r->server)
        return 0;
    if (m[0] != KEY_UPDATE || m[1] || m[2] || m[3] != 1 || m[4] > 1)
        return -E_SYNTAX;
    if (!next_secret(r, &r->theirs))
        return -E_NOMEM;
    return m[4] ? renew(r, out) : 0;
}

/* Type, size and first byte are kept of each message. */
static int read_messages(struct records *r, struct buf *out, const uint8_t *p, size_t n)
{
    if (!n)
        return -E_SYNTAX;
    while (n) {
        size_t part;
        if (r->message_n < MESSAGE_HEADER) {
            r->message[r->message_n++] = *p++;
            n--;
            if (r->message_n == MESSAGE_HEADER)
                r->message_left = (size_t)r->message[1] << 16 | (size_t)r->message[2] << 8 | r->message[3];
        } else {
            part = n < r->message_left ? n : r->message_left;
            r->message[MESSAGE_HEADER] = r->message_n == MESSAGE_HEADER ? *p : r->message[MESSAGE_HEADER];
            r->message_n = MESSAGE_HEADER + 1;
            r->message_left -= part;
            p += part;
            n -= part;
        }
        if (r->message_n < MESSAGE_HEADER || r->message_left)
            continue;
        r->message_n = 0;
        bool renewed = !r->old && r->message[0] == KEY_UPDATE;
        int rc = renewed && n ? -E_SYNTAX : on_message(r, out); /* what follows has another key */
        if (rc < 0)
            return rc;
    }
    return 0;
}

/* 1: the peer has ended in order. */
static int read_alert(const struct records *r, const uint8_t *p, size_t n)
{
    enum { WARNING = 1, CLOSE_NOTIFY = 0, USER_CANCELED = 90 };
    if (n != 2)
        return -E_SYNTAX;
    if (p[1] == CLOSE_NOTIFY)
        return 1;
    return (r->old && p[0] == WARNING) || p[1] == USER_CANCELED ? 0 : -E_CLOSED;
}

/* The next record, if it is whole. 1: the peer has ended in order. */
static int next_record(struct records *r, struct buf *in, struct buf *out)
{
    uint8_t *p = (uint8_t *)buf_str(in).p;
    size_t have = buf_len(in), at, n;
    enum content type;
    if (have < HEADER)
        return -E_AGAIN;
    size_t size = (size_t)p[3] << 8 | p[4];
    if (p[1] != 3 || size > TEXT_MAX + 256)
        return -E_SYNTAX;
    if (have < HEADER + size)
        return -E_AGAIN;
    int rc = open_record(r, p, size, &type, &at, &n);
    if (rc < 0)
        return rc;
    if (type == TEXT) {
        r->record_n = HEADER + size;
        r->text_at = at;
        r->text_n = n;
        return 0;
    }
    rc = type == HANDSHAKE ? read_messages(r, out, p + at, n) : type == ALERT ? read_alert(r, p + at, n) : -E_SYNTAX;
    buf_consume(in, HEADER + size);
    return rc;
}

ssize_t records_read(struct records *r, struct buf *in, struct buf *out, void *p, size_t n)
{
    while (!r->text_n) {
        buf_consume(in, r->record_n);
        r->record_n = 0;
        if (!buf_len(in))
            buf_done(in);
        int rc = next_record(r, in, out);
        if (rc != 0)
            return rc == 1 ? 0 : rc;
    }
    if (n > r->text_n)
        n = r->text_n;
    memcpy(p, buf_str(in).p + r->text_at, n);
    r->text_at += n;
    r->text_n -= n;
    return (ssize_t)n;
}
