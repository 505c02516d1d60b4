/*
 * port/peer_tls.h for simulated replicas: names, records, windows and refusals as in TLS, without
 * cryptography, which would take most of a simulation's time. A certificate is its name, a CA its text.
 * Records are u16 size and that many bytes; the first in each direction is name, NUL, CA.
 */
#include <stdlib.h>
#include <string.h>

#include "lib/base/mem.h"
#include "lib/port/peer_tls.h"

enum { HEAD = 2, RECORD_MOST = 16 * 1024, CA_MOST = 64 };

struct peer_tls_identity {
    unsigned refs;
    char name[PEER_TLS_NAME], ca[CA_MOST];
};

struct record {
    size_t size, done; /* plain bytes; of it with its head, how much is through */
    bool whole;        /* out: to be sent as it is; in: complete, to be read */
    char bytes[HEAD + RECORD_MOST];
};

struct peer_tls {
    struct peer_tls_identity *id;
    char expected[PEER_TLS_NAME], name[PEER_TLS_NAME]; /* expected: of a client */
    bool greeted, open;
    int rc;
    const char *why;
    size_t read; /* of in, by the caller */
    struct record in, out;
};

int peer_tls_identity_new(struct str cert_pem, struct str key_pem, struct str ca_pem,
                          struct peer_tls_identity **ret_identity, struct err *err)
{
    struct peer_tls_identity *id = mem_zalloc(sizeof *id);
    if (!id)
        return err_set(err, E_NOMEM, "out of memory");
    if (!str_eq(cert_pem, key_pem) || cert_pem.n >= sizeof id->name || ca_pem.n >= sizeof id->ca) {
        mem_free(id);
        return err_set(err, E_INVALID, "not a certificate, or not of this key");
    }
    str_copy(id->name, sizeof id->name, cert_pem);
    str_copy(id->ca, sizeof id->ca, ca_pem);
    id->refs = 1;
    *ret_identity = id;
    return 0;
}

struct peer_tls_identity *peer_tls_identity_ref(struct peer_tls_identity *id)
{
    id->refs++;
    return id;
}

void peer_tls_identity_unref(struct peer_tls_identity *id)
{
    if (id && --id->refs == 0)
        mem_free(id);
}

static void greet(struct peer_tls *t)
{
    size_t name = strlen(t->id->name) + 1, ca = strlen(t->id->ca);
    memcpy(t->out.bytes + HEAD, t->id->name, name);
    memcpy(t->out.bytes + HEAD + name, t->id->ca, ca);
    t->out.size = name + ca;
    peer_tls_flush(t);
    t->greeted = true;
}

int peer_tls_new(struct peer_tls_identity *id, const char *name, int64_t now_s, struct peer_tls **ret_tls)
{
    struct peer_tls *t = mem_alloc(sizeof *t); /* its buffers need not be zeros */
    (void)now_s;
    if (!t)
        return -E_NOMEM;
    memset(t, 0, offsetof(struct peer_tls, in));
    t->in.size = t->in.done = t->out.size = t->out.done = 0;
    t->in.whole = t->out.whole = false;
    t->id = peer_tls_identity_ref(id);
    if (name) {
        str_copy(t->expected, sizeof t->expected, str_of(name));
        greet(t);
    }
    *ret_tls = t;
    return 0;
}

void peer_tls_free(struct peer_tls *t)
{
    if (!t)
        return;
    peer_tls_identity_unref(t->id);
    mem_free(t);
}

static void fail(struct peer_tls *t, int rc, const char *why)
{
    t->rc = rc;
    t->why = why;
    t->open = false;
}

static void got_greeting(struct peer_tls *t)
{
    const char *name = t->in.bytes + HEAD, *end = memchr(name, 0, t->in.size);
    struct str ca = end ? str_make(end + 1, (size_t)(name + t->in.size - end - 1)) : STR("");
    t->in.size = t->in.done = 0;
    t->in.whole = false;
    if (!end || end - name >= PEER_TLS_NAME) {
        fail(t, -E_INVALID, "its greeting is malformed");
    } else if (!str_eq(ca, str_of(t->id->ca))) {
        fail(t, -E_UNAUTHORIZED, "its certificate is of another authority");
    } else if (t->expected[0] && strcmp(t->expected, name) != 0) {
        fail(t, -E_UNAUTHORIZED, "its certificate names another");
    } else {
        memcpy(t->name, name, (size_t)(end - name) + 1);
        if (!t->greeted)
            greet(t);
        t->open = true;
    }
}

/* Of the record that arrives: what its head still lacks, or its rest. */
static size_t missing(const struct record *r)
{
    return r->done < HEAD ? HEAD - r->done : HEAD + r->size - r->done;
}

void *peer_tls_window(struct peer_tls *t, enum peer_tls_window which, size_t *ret_n)
{
    *ret_n = 0;
    if (which == PEER_TLS_FROM_NETWORK && !t->rc && !t->in.whole) {
        *ret_n = missing(&t->in);
        return t->in.bytes + t->in.done;
    }
    if (which == PEER_TLS_READ && t->open && t->in.whole) {
        *ret_n = t->in.size - t->read;
        return t->in.bytes + HEAD + t->read;
    }
    if (which == PEER_TLS_TO_NETWORK && t->out.whole) {
        *ret_n = HEAD + t->out.size - t->out.done;
        return t->out.bytes + t->out.done;
    }
    if (which == PEER_TLS_WRITE && t->open && !t->out.whole) {
        *ret_n = RECORD_MOST - t->out.size;
        return t->out.bytes + HEAD + t->out.size;
    }
    return NULL;
}

static void arrived(struct peer_tls *t, size_t n)
{
    struct record *r = &t->in;
    r->done += n;
    if (r->done == HEAD)
        r->size = (unsigned char)r->bytes[0] | (size_t)(unsigned char)r->bytes[1] << 8;
    if (r->done >= HEAD && (!r->size || r->size > RECORD_MOST))
        fail(t, -E_INVALID, "a record has no good size");
    else if (r->done >= HEAD && r->done == HEAD + r->size)
        r->whole = true;
    if (r->whole && !t->open)
        got_greeting(t);
}

void peer_tls_done(struct peer_tls *t, enum peer_tls_window which, size_t n)
{
    if (which == PEER_TLS_FROM_NETWORK) {
        arrived(t, n);
    } else if (which == PEER_TLS_READ && (t->read += n) == t->in.size) {
        t->read = t->in.size = t->in.done = 0;
        t->in.whole = false;
    } else if (which == PEER_TLS_TO_NETWORK && (t->out.done += n) == HEAD + t->out.size) {
        t->out.size = t->out.done = 0;
        t->out.whole = false;
    } else if (which == PEER_TLS_WRITE && (t->out.size += n) == RECORD_MOST) {
        peer_tls_flush(t);
    }
}

void peer_tls_flush(struct peer_tls *t)
{
    if (!t->out.size || t->out.whole)
        return;
    t->out.bytes[0] = (char)t->out.size;
    t->out.bytes[1] = (char)(t->out.size >> 8);
    t->out.whole = true;
}

bool peer_tls_open(const struct peer_tls *t)
{
    return t->open;
}

int peer_tls_error(const struct peer_tls *t, const char **ret_text)
{
    *ret_text = t->why;
    return t->rc;
}

const char *peer_tls_name(const struct peer_tls *t)
{
    return t->name;
}
