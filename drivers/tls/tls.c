/* The part of lib/port/tls.h that is the same for each library. Empty buffers hold no memory. */
#include "drivers/tls/engine.h"
#include "lib/base/assert.h"
#include "lib/base/log.h"
#include "lib/codec/pem.h"
#include "lib/port/tls_peer.h"

enum {
    INPUT_MAX = 256 * 1024,
    OUTPUT_MAX = 1024 * 1024,
    OUTPUT_HIGH = 64 * 1024,
    RECORD_BYTES = 16 * 1024,
};

/* One configuration of a context. It lasts while it is the current one or has connections. */
struct tls_credentials {
    const struct tls_engine *engine;
    void *shared;             /* the engine's; NULL until a lazy context is used */
    struct tls_config config; /* the texts that are still needed are in `pem` */
    char *pem;
    size_t pem_bytes;
    unsigned refs;
};

struct tls_context {
    struct tls_credentials *current;
    unsigned distrusts; /* updates that dropped a trust anchor */
    unsigned connections;
    bool released;
};

static int keep_config(struct tls_credentials *c, const struct tls_config *config, struct err *err)
{
    struct str *texts[] = {&c->config.cert_chain_pem, &c->config.key_pem, &c->config.trust_pem};
    c->config = *config;
    if (!config->lazy)
        c->config.cert_chain_pem = c->config.key_pem = STR("");
    c->pem = mem_alloc(texts[0]->n + texts[1]->n + texts[2]->n);
    if (!c->pem)
        return err_set(err, E_NOMEM, "TLS context: out of memory");
    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++) {
        if (texts[i]->n)
            texts[i]->p = memcpy(c->pem + c->pem_bytes, texts[i]->p, texts[i]->n);
        c->pem_bytes += texts[i]->n;
    }
    return 0;
}

static void credentials_unref(struct tls_credentials *c)
{
    if (--c->refs)
        return;
    if (c->shared)
        c->engine->unload(c->shared);
    mem_free_secret(c->pem, c->pem_bytes);
    mem_free(c);
}

static int load(struct tls_credentials *c, const struct tls_config *config, struct err *err)
{
    if (config->library == TLS_MBEDTLS) {
        c->engine = &tls_mbedtls;
        const int rc = c->engine->load(config, &c->shared, err);
        if (rc != -E_UNSUPPORTED)
            return rc;
    }
    c->engine = &tls_openssl;
    return c->engine->load(config, &c->shared, err);
}

static int credentials_new(const struct tls_config *config,
                           struct tls_credentials **ret_credentials, struct err *err)
{
    struct tls_credentials *c = mem_zalloc(sizeof *c);
    if (!c)
        return err_set(err, E_NOMEM, "TLS context: out of memory");
    c->refs = 1;
    int rc = config->lazy || config->updatable ? keep_config(c, config, err) : 0;
    if (rc == 0 && !config->lazy)
        rc = load(c, config, err);
    if (rc < 0)
        credentials_unref(c);
    else
        *ret_credentials = c;
    return rc;
}

int tls_context_new(const struct tls_config *config, struct tls_context **ret_ctx, struct err *err)
{
    struct tls_context *c = mem_zalloc(sizeof *c);
    if (!c)
        return err_set(err, E_NOMEM, "TLS context: out of memory");
    const int rc = credentials_new(config, &c->current, err);
    if (rc < 0) {
        mem_free(c);
        return rc;
    }
    *ret_ctx = c;
    return 0;
}

int tls_context_update(struct tls_context *c, const struct tls_config *config, struct err *err)
{
    struct tls_credentials *next = NULL;
    ASSERT(config->updatable && c->current->config.updatable);
    ASSERT(config->library == c->current->config.library);
    const int rc = credentials_new(config, &next, err);
    if (rc < 0)
        return rc;
    c->distrusts += !pem_contains_all(config->trust_pem, c->current->config.trust_pem);
    credentials_unref(c->current);
    c->current = next;
    return 0;
}

void tls_context_free(struct tls_context *c)
{
    if (!c)
        return;
    ASSERT(c->connections == 0);
    credentials_unref(c->current);
    mem_free(c);
}

void tls_context_release(struct tls_context *c)
{
    if (c && c->connections)
        c->released = true;
    else
        tls_context_free(c);
}

static int load_lazily(struct tls_context *c)
{
    struct err err = {0};
    const int rc = load(c->current, &c->current->config, &err);
    if (rc < 0)
        log_err("%s", err.text);
    return rc;
}

int tls_new(struct tls_context *c, const char *server_name, struct tls **ret_tls)
{
    int rc = c->current->shared ? 0 : load_lazily(c);
    if (rc < 0)
        return rc;
    struct tls *t = mem_zalloc(sizeof *t);
    if (!t)
        return -E_NOMEM;
    t->context = c;
    t->credentials = c->current;
    t->distrusts = c->distrusts;
    t->engine = c->current->engine;
    c->current->refs++;
    c->connections++;
    buf_init(&t->in, INPUT_MAX);
    buf_init(&t->out, OUTPUT_MAX);
    rc = t->engine->open(t, c->current->shared, server_name ? server_name : "");
    if (rc < 0) {
        tls_free(t);
        return rc;
    }
    *ret_tls = t;
    return 0;
}

void tls_free(struct tls *t)
{
    if (!t)
        return;
    if (t->session)
        t->engine->close(t);
    buf_done(&t->in);
    buf_done(&t->out);
    credentials_unref(t->credentials);
    if (--t->context->connections == 0 && t->context->released)
        tls_context_free(t->context);
    mem_free(t->read_error);
    mem_free(t->label);
    mem_free(t->names);
    mem_free(t);
}

static int replace_text(char **text, struct str value)
{
    char *copy = mem_strndup(value.p, value.n);
    if (!copy)
        return -E_NOMEM;
    mem_free(*text);
    *text = copy;
    return 0;
}

int tls_expect_names(struct tls *t, struct str names)
{
    return t->engine == &tls_openssl ? replace_text(&t->names, names) : -E_UNSUPPORTED;
}

int tls_set_label(struct tls *t, struct str label)
{
    return replace_text(&t->label, label);
}

struct str tls_label(const struct tls *t)
{
    return t && t->label ? str_of(t->label) : STR("");
}

bool tls_outdated(const struct tls *t)
{
    return t && t->credentials != t->context->current;
}

/* Verifies the peer again if the context has dropped a trust anchor. */
static bool peer_distrusted(struct tls *t)
{
    if (t->distrusts == t->context->distrusts || !t->established)
        return false;
    if (!t->engine->peer_anchored(t, t->context->current->config.trust_pem))
        return true;
    t->distrusts = t->context->distrusts;
    return false;
}

int tls_feed(struct tls *t, struct str from_network)
{
    buf_append_str(&t->in, from_network);
    return t->in.failed ? -E_TOO_LARGE : 0;
}

void tls_feed_end(struct tls *t)
{
    t->input_ended = true;
}

size_t tls_take_input(struct tls *t, void *p, size_t n)
{
    const struct str have = buf_str(&t->in);
    if (n > have.n)
        n = have.n;
    memcpy(p, have.p, n);
    buf_consume(&t->in, n);
    if (buf_len(&t->in) == 0)
        buf_done(&t->in);
    return n;
}

struct buf *tls_output(struct tls *t)
{
    return &t->out;
}

int tls_handshake(struct tls *t, struct err *err)
{
    if (t->established)
        return 0;
    const int rc = t->engine->handshake(t, err);
    t->established = rc == 0;
    if (rc == -E_AGAIN && t->input_ended)
        return err_set(err, E_CLOSED, "the peer closed the connection during the TLS handshake");
    return rc;
}

ssize_t tls_read(struct tls *t, void *p, size_t n)
{
    struct err err;
    if (t->read_rc)
        return t->read_rc;
    err.code = 0;
    const ssize_t got = peer_distrusted(t) ? err_set(&err, E_UNAUTHORIZED,
                                                     "the CA of the peer's certificate was revoked")
                                           : t->engine->read(t, p, n, &err);
    if (got == -E_AGAIN)
        return t->input_ended ? -E_CLOSED : got;
    if (got < 0) {
        t->read_rc = (int)got;
        t->read_error = err.code ? mem_strdup(err.text) : NULL;
    }
    return got;
}

const char *tls_read_error(const struct tls *t)
{
    return t->read_error;
}

ssize_t tls_write(struct tls *t, const void *p, size_t n)
{
    size_t done = 0;
    if (peer_distrusted(t))
        return -E_CLOSED;
    while (done < n && buf_len(&t->out) < OUTPUT_HIGH) {
        const size_t step = n - done < RECORD_BYTES ? n - done : RECORD_BYTES;
        const ssize_t taken = t->engine->write(t, (const char *)p + done, step);
        if (taken < 0)
            return done ? (ssize_t)done : taken;
        done += (size_t)taken;
    }
    return done || n == 0 ? (ssize_t)done : -E_AGAIN;
}

void tls_shutdown(struct tls *t)
{
    if (t->established && !t->read_rc)
        t->engine->shutdown(t);
}

const char *tls_alpn(const struct tls *t)
{
    return t->alpn;
}

const char *tls_version(const struct tls *t)
{
    return t->version;
}

int tls_peer_cert(const struct tls *t, struct cert_info *ret_info, struct err *err)
{
    return t->established ? t->engine->peer_cert(t, ret_info, err) : -E_NOT_FOUND;
}

bool tls_peer_expired_cert(const struct tls *t, struct cert_info *ret_info)
{
    return t->established && t->engine->peer_expired_cert &&
           t->engine->peer_expired_cert(t, ret_info);
}
