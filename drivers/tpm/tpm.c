/* See tpm.h. Numbers are big-endian; an answer is believed only as far as its bytes go. */
#include "drivers/tpm/tpm.h"

#include "lib/base/mem.h"

enum {
    NO_SESSIONS = 0x8001, /* TPM_ST */
    SESSIONS = 0x8002,
    CREATE_PRIMARY = 0x131, /* TPM_CC */
    CREATE = 0x153,
    LOAD = 0x157,
    UNSEAL = 0x15e,
    FLUSH_CONTEXT = 0x165,
    OWNER = 0x40000001, /* TPM_RH_OWNER */
    PASSWORD = 0x40000009, /* TPM_RS_PW */
    TRIES = 5,
};

enum { /* TPM_RC; those of the first format without what says which parameter they are about */
    RC_FORMAT_ONE = 0x80,
    RC_FORMAT_ONE_MASK = 0xbf,
    RC_YIELDED = 0x908,
    RC_TESTING = 0x90a,
    RC_RETRY = 0x922,
    RC_AUTH_FAIL = 0x8e,
    RC_INTEGRITY = 0x9f,
    RC_BAD_AUTH = 0xa2,
};

struct chip {
    struct tpm_wire wire;
    uint8_t command[TPM_MESSAGE_MOST], answer[TPM_MESSAGE_MOST];
    size_t size; /* of the command */
};

/* ---- commands ---- */

static void put(struct chip *c, uint32_t value, size_t bytes)
{
    while (bytes-- && c->size < sizeof c->command)
        c->command[c->size++] = (uint8_t)(value >> (8 * bytes));
}

static void put_bytes(struct chip *c, struct str s)
{
    for (size_t i = 0; i < s.n; i++)
        put(c, (uint8_t)s.p[i], 1);
}

/* handle: of what the command works on, with an empty password; 0: none. */
static void begin(struct chip *c, uint32_t code, uint32_t handle)
{
    c->size = 0;
    put(c, handle ? SESSIONS : NO_SESSIONS, 2);
    put(c, 0, 4); /* the size, when it is known */
    put(c, code, 4);
    if (!handle)
        return;
    put(c, handle, 4);
    put(c, 9, 4); /* one session: */
    put(c, PASSWORD, 4);
    put(c, 0, 2); /* no nonce */
    put(c, 0, 1); /* no attributes */
    put(c, 0, 2); /* the password */
}

/* Ends CreatePrimary and Create: no outside information, no platform registers. */
static void end_create(struct chip *c)
{
    put(c, 0, 2);
    put(c, 0, 4);
}

/* ---- answers ---- */

struct reader {
    struct str rest;
    bool bad;
};

static uint32_t take(struct reader *r, size_t bytes)
{
    uint32_t value = 0;
    if (r->rest.n < bytes) {
        r->bad = true;
        return 0;
    }
    for (size_t i = 0; i < bytes; i++)
        value = value << 8 | (uint8_t)r->rest.p[i];
    r->rest = str_make(r->rest.p + bytes, r->rest.n - bytes);
    return value;
}

/* A TPM2B; whole: with its size. */
static struct str take_sized(struct reader *r, bool whole)
{
    const char *from = r->rest.p;
    size_t n = take(r, 2);
    if (r->bad || r->rest.n < n) {
        r->bad = true;
        return STR("");
    }
    struct str body = str_make(r->rest.p, n);
    r->rest = str_make(r->rest.p + n, r->rest.n - n);
    return whole ? str_make(from, n + 2) : body;
}

static int refused(uint32_t code, const char *what, struct err *err)
{
    uint32_t kind = code & RC_FORMAT_ONE ? code & RC_FORMAT_ONE_MASK : code;
    if (kind == RC_AUTH_FAIL || kind == RC_BAD_AUTH)
        return err_set(err, E_PERM, "TPM: %s: an owner password is set (0x%x)", what, code);
    if (kind == RC_INTEGRITY)
        return err_set(err, E_INVALID, "TPM: %s: the key was sealed by a different TPM, or the TPM was cleared "
                                       "since (0x%x)", what, code);
    return err_set(err, E_IO, "TPM: %s: failed with 0x%x", what, code);
}

/* Sends the command; *ret_reader begins behind the head, *ret_handle is set where one is wanted. */
static int run(struct chip *c, const char *what, uint32_t *ret_handle, struct reader *ret_reader, struct err *err)
{
    uint32_t code = RC_RETRY;
    struct reader r = {0};
    for (int i = 0; i < TRIES && (code == RC_RETRY || code == RC_YIELDED || code == RC_TESTING); i++) {
        size_t n = 0, size = c->size;
        for (size_t b = 0; b < 4; b++)
            c->command[2 + b] = (uint8_t)(size >> (24 - 8 * b));
        int rc = size < sizeof c->command
                     ? c->wire.exchange(c->wire.ctx, str_make(c->command, size), c->answer, &n, err)
                     : err_set(err, E_TOO_LARGE, "the command is too large");
        if (rc < 0)
            return err_wrap(err, rc, "TPM: %s", what);
        r = (struct reader){.rest = str_make(c->answer, n < TPM_MESSAGE_MOST ? n : TPM_MESSAGE_MOST)};
        take(&r, 2);
        if (take(&r, 4) != n)
            r.bad = true;
        code = take(&r, 4);
        if (r.bad)
            return err_set(err, E_IO, "TPM: %s: malformed response", what);
    }
    if (code)
        return refused(code, what, err);
    uint32_t handle = ret_handle ? take(&r, 4) : 0;
    if (c->command[1] == (uint8_t)SESSIONS)
        take(&r, 4); /* size of what follows, before the session's part */
    if (r.bad)
        return err_set(err, E_IO, "TPM: %s: truncated response", what);
    if (ret_handle)
        *ret_handle = handle;
    *ret_reader = r;
    return 0;
}

/* ---- what is asked ---- */

static void flush(struct chip *c, uint32_t handle)
{
    struct reader r;
    begin(c, FLUSH_CONTEXT, 0);
    put(c, handle, 4);
    (void)!run(c, "flushing a key", NULL, &r, NULL);
}

/* The same key each time: TCG's template of a storage root key on P-256. */
static int storage_key(struct chip *c, uint32_t *ret_handle, struct err *err)
{
    struct reader r;
    begin(c, CREATE_PRIMARY, OWNER);
    put(c, 4, 2); /* neither password */
    put(c, 0, 4); /* nor data */
    put(c, 26, 2);
    put(c, 0x0023, 2); /* an elliptic curve, */
    put(c, 0x000b, 2); /* named by SHA-256 */
    put(c, 0x00030472, 4); /* fixed to chip and parent, made there, no lockout, restricted, for decryption */
    put(c, 0, 2); /* no policy */
    put(c, 0x0006, 2); /* AES */
    put(c, 128, 2);
    put(c, 0x0043, 2); /* CFB */
    put(c, 0x0010, 2); /* no scheme */
    put(c, 0x0003, 2); /* P-256 */
    put(c, 0x0010, 2); /* no derivation */
    put(c, 0, 4); /* an empty point */
    end_create(c);
    return run(c, "creating the storage key", ret_handle, &r, err);
}

static int create(struct chip *c, uint32_t parent, struct str secret, struct buf *out, struct err *err)
{
    struct reader r;
    begin(c, CREATE, parent);
    put(c, (uint32_t)secret.n + 4, 2);
    put(c, 0, 2); /* no password */
    put(c, (uint32_t)secret.n, 2);
    put_bytes(c, secret);
    put(c, 14, 2);
    put(c, 0x0008, 2); /* data, */
    put(c, 0x000b, 2); /* named by SHA-256 */
    put(c, 0x00000452, 4); /* fixed to chip and parent, no lockout */
    put(c, 0, 2); /* no policy */
    put(c, 0x0010, 2); /* no scheme */
    put(c, 0, 2);
    end_create(c);
    int rc = run(c, "sealing", NULL, &r, err);
    if (rc < 0)
        return rc;
    struct str private = take_sized(&r, true), public = take_sized(&r, true);
    if (r.bad || private.n + public.n > TPM_SEALED_MOST)
        return err_set(err, E_IO, "TPM: sealing: invalid response");
    buf_append_str(out, private);
    buf_append_str(out, public);
    return out->failed ? err_set(err, E_NOMEM, "TPM: sealing: %s", err_text(E_NOMEM)) : 0;
}

static int chip_seal(void *ctx, struct str secret, struct buf *out, struct err *err)
{
    struct chip *c = ctx;
    uint32_t parent;
    if (secret.n > TPM_SECRET_MOST)
        return err_set(err, E_TOO_LARGE, "TPM: sealing: more than %d bytes", TPM_SECRET_MOST);
    int rc = storage_key(c, &parent, err);
    if (rc < 0)
        return rc;
    rc = create(c, parent, secret, out, err);
    mem_wipe(c->command, sizeof c->command);
    flush(c, parent);
    return rc;
}

static int unseal(struct chip *c, uint32_t object, struct buf *out, struct err *err)
{
    struct reader r;
    begin(c, UNSEAL, object);
    int rc = run(c, "opening", NULL, &r, err);
    if (rc < 0)
        return rc;
    struct str secret = take_sized(&r, false);
    if (r.bad || secret.n > TPM_SECRET_MOST)
        rc = err_set(err, E_IO, "TPM: unsealing: invalid response");
    else
        buf_append_str(out, secret);
    mem_wipe(c->answer, sizeof c->answer);
    return rc == 0 && out->failed ? err_set(err, E_NOMEM, "TPM: unsealing: %s", err_text(E_NOMEM)) : rc;
}

static int chip_unseal(void *ctx, struct str sealed, struct buf *out, struct err *err)
{
    struct chip *c = ctx;
    struct reader r = {.rest = sealed};
    uint32_t parent, object;
    take_sized(&r, true);
    take_sized(&r, true);
    if (r.bad || r.rest.n || sealed.n > TPM_SEALED_MOST)
        return err_set(err, E_INVALID, "not a TPM-sealed object");
    int rc = storage_key(c, &parent, err);
    if (rc < 0)
        return rc;
    begin(c, LOAD, parent);
    put_bytes(c, sealed);
    rc = run(c, "loading the sealed object", &object, &r, err);
    if (rc == 0) {
        rc = unseal(c, object, out, err);
        flush(c, object);
    }
    flush(c, parent);
    return rc;
}

static void chip_done(void *ctx)
{
    struct chip *c = ctx;
    c->wire.done(c->wire.ctx);
    mem_free_secret(c, sizeof *c);
}

static const struct tpm_ops ops = {.seal = chip_seal, .unseal = chip_unseal, .done = chip_done};

int tpm_new(const struct tpm_wire *wire, struct tpm *ret_tpm)
{
    struct chip *c = mem_zalloc(sizeof *c);
    if (!c) {
        wire->done(wire->ctx);
        return -E_NOMEM;
    }
    c->wire = *wire;
    *ret_tpm = (struct tpm){&ops, c};
    return 0;
}
