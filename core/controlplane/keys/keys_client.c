/* See keys_client.h. What was asked stays in a list until answered; a new link gets all of it. */
#include "controlplane/keys/keys_client.h"

#include "lib/base/assert.h"
#include "lib/base/log.h"
#include "controlplane/keys/hand_over.h"
#include "controlplane/keys/keys_backup.h"
#include "lib/port/fd.h"

enum { PEM_MOST = 64 * 1024, SIGN_WAITING = 256, INFO_ID = 1, IDENTITY_ID = 16, SIGN_ID = 1024 };

struct identity {
    struct crypto_key *key; /* NULL: it comes with each certificate */
    uint64_t value;         /* of KEYS_ISSUE */
    struct buf cert_pem, key_pem, ca_pem;
    void (*fn)(void *ctx, const struct keys_identity *id);
    void *ctx;
};

struct sign { /* a signature (done), a backup's seal (sealed), a certificate or other bytes (granted) that are waited for */
    struct list link;
    uint32_t id;
    enum keys_msg_type type;
    void (*done)(void *arg, int rc, const uint8_t sig[64]);
    void (*granted)(void *arg, int rc, struct str pem, struct str why);
    void (*sealed)(void *arg, int rc, const struct backup_seal *seal);
    void *arg;
    struct keys_grant grant;
    bool renew, sent;
    int64_t made_s;
    uint64_t key; /* that the message says signs it */
    struct str message, ca; /* behind this struct */
};

struct keys_client {
    struct role_env *env;
    int fd;
    struct loop_fd watch;
    struct identity identities[KEYS_PROFILE__COUNT];
    void (*info_fn)(void *ctx, const struct keys_info *info);
    void *info_ctx;
    struct buf info_ca, info_public;
    uint64_t info_key; /* names the signing key that info told of */
    struct list signs;
    unsigned sign_count;
    uint32_t last_id;
    unsigned char buffer[LIMIT_IMSG_BYTES], out[LIMIT_IMSG_BYTES];
};

/* ---- asking ---- */

/* false: the socket is full. */
static bool send(struct keys_client *k, const struct imsg_out *m)
{
    int rc = k->fd < 0 ? 0 : imsg_send(k->fd, m);
    if (rc < 0 && rc != -E_CLOSED) /* the link is replaced when keys comes back: then asked again */
        log_warn("request to keys: %s", err_text(rc));
    return rc != -E_AGAIN;
}

static void ask_identity(struct keys_client *k, enum keys_profile profile)
{
    struct imsg_out m;
    CLEANUP_BUF struct buf der;
    buf_init(&der, PEM_MOST);
    const struct crypto_key *key = k->identities[profile].key;
    if (key && crypto_key_public_der(key, &der) < 0)
        return;
    imsg_begin(&m, k->out, sizeof k->out, KEYS_ISSUE, IDENTITY_ID + (uint32_t)profile);
    imsg_put_u64(&m, KEYS_TAG_PROFILE, profile);
    if (key)
        imsg_put(&m, KEYS_TAG_PUBLIC, buf_str(&der));
    imsg_put_u64(&m, KEYS_TAG_VALUE, k->identities[profile].value);
    send(k, &m);
}

static void ask_info(struct keys_client *k)
{
    struct imsg_out m;
    imsg_begin(&m, k->out, sizeof k->out, KEYS_INFO, INFO_ID);
    send(k, &m);
}

static bool ask_sign(struct keys_client *k, const struct sign *s)
{
    struct imsg_out m;
    imsg_begin(&m, k->out, sizeof k->out, s->type, s->id);
    if (s->type == KEYS_HAND_OVER)
        imsg_put(&m, KEYS_TAG_PUBLIC, s->message);
    else if (s->type != KEYS_WANTED)
        imsg_put(&m, KEYS_TAG_MESSAGE, s->message);
    if (s->type == KEYS_SIGN)
        imsg_put_u64(&m, KEYS_TAG_VALUE, s->key);
    if (s->type == KEYS_ADOPT || s->type == KEYS_CA_APPLY)
        imsg_put(&m, KEYS_TAG_CA, s->ca);
    if (s->type == KEYS_STORE) {
        imsg_put_u64(&m, KEYS_TAG_VALUE, s->renew);
        imsg_put_u64(&m, KEYS_TAG_SECONDS, (uint64_t)s->made_s);
    }
    if (s->type == KEYS_GRANT) {
        imsg_put_u64(&m, KEYS_TAG_PROFILE, s->grant.signer);
        imsg_put_u64(&m, KEYS_TAG_USAGE, s->grant.usage);
        imsg_put_u64(&m, KEYS_TAG_SECONDS, s->grant.seconds);
    }
    return send(k, &m);
}

/* A few at a time, so that neither they nor their responses overflow the socket. */
static void send_waiting(struct keys_client *k)
{
    enum { IN_FLIGHT = 16 };
    unsigned count = 0;
    struct sign *s;
    LIST_EACH(s, &k->signs, link)
        if (count++ == IN_FLIGHT || !(s->sent = s->sent || ask_sign(k, s)))
            return;
}

/* ---- answers ---- */

static void issued(struct keys_client *k, const struct imsg_in *m)
{
    uint32_t profile = m->id - IDENTITY_ID;
    struct str cert, ca, key;
    if (profile >= KEYS_PROFILE__COUNT || !k->identities[profile].fn || !imsg_get(m, KEYS_TAG_CERT, &cert) ||
        !imsg_get(m, KEYS_TAG_CA, &ca))
        return;
    struct identity *i = &k->identities[profile];
    buf_clear(&i->cert_pem);
    buf_clear(&i->ca_pem);
    buf_append_str(&i->cert_pem, cert);
    buf_append_str(&i->ca_pem, ca);
    if (imsg_get(m, KEYS_TAG_PRIVATE, &key)) {
        buf_clear(&i->key_pem);
        buf_append_str(&i->key_pem, key);
    }
    if (i->cert_pem.failed || i->key_pem.failed || i->ca_pem.failed) {
        log_err("certificate: out of memory");
        return;
    }
    struct keys_identity id = {buf_str(&i->cert_pem), buf_str(&i->key_pem), buf_str(&i->ca_pem)};
    i->fn(i->ctx, &id);
}

static struct sign *find_sign(struct keys_client *k, uint32_t id)
{
    struct sign *s;
    LIST_EACH(s, &k->signs, link)
        if (s->id == id)
            return s;
    return NULL;
}

static void seal_end(const struct sign *s, int rc, struct str answer)
{
    struct backup_seal seal = {0};
    if (rc == 0)
        rc = answer.n ? keys_backup_unpack(answer, &seal) : -E_NOT_FOUND;
    s->sealed(s->arg, rc, rc == 0 ? &seal : NULL);
    mem_wipe(&seal, sizeof seal);
}

static void sign_end(struct sign *s, int rc, struct str answer, struct str why)
{
    if (s->sealed)
        seal_end(s, rc, answer);
    else if (s->granted)
        s->granted(s->arg, rc, answer, why);
    else if (rc == 0 && answer.n != 64)
        s->done(s->arg, -E_SYNTAX, NULL);
    else
        s->done(s->arg, rc, rc == 0 ? (const uint8_t *)answer.p : NULL);
    mem_free(s);
}

static void signed_now(struct keys_client *k, uint32_t id, int rc, struct str answer, struct str why)
{
    struct sign *s = find_sign(k, id);
    if (!s)
        return;
    list_remove(&s->link);
    ASSERT(k->sign_count > 0);
    k->sign_count--;
    send_waiting(k);
    sign_end(s, rc, answer, why);
}

static void info_is(struct keys_client *k, const struct imsg_in *m)
{
    struct str ca, public;
    if (!k->info_fn || !imsg_get(m, KEYS_TAG_CA, &ca) || !imsg_get(m, KEYS_TAG_PUBLIC, &public))
        return;
    buf_clear(&k->info_ca);
    buf_clear(&k->info_public);
    buf_append_str(&k->info_ca, ca);
    buf_append_str(&k->info_public, public);
    if (!imsg_get_u64(m, KEYS_TAG_VALUE, &k->info_key) || k->info_ca.failed || k->info_public.failed)
        return;
    struct keys_info info = {.ca_pem = buf_str(&k->info_ca), .service_account_public_pem = buf_str(&k->info_public)};
    if (!imsg_get(m, KEYS_TAG_CA_SET, &info.ca_set))
        return;
    if (!imsg_get(m, KEYS_TAG_CERT, &info.recovery_pem))
        info.recovery_pem = STR("");
    if (!imsg_get(m, KEYS_TAG_BACKUP_KEY, &info.backup_key))
        info.backup_key = STR("");
    uint64_t has_passphrase;
    info.has_backup_passphrase = imsg_get_u64(m, KEYS_TAG_HAS_PASSPHRASE, &has_passphrase) && has_passphrase;
    k->info_fn(k->info_ctx, &info);
}

static void refused(struct keys_client *k, const struct imsg_in *m)
{
    struct str why = STR("");
    uint64_t code = E_INTERNAL;
    bool told = imsg_get(m, KEYS_TAG_TEXT, &why);
    bool coded = imsg_get_u64(m, KEYS_TAG_VALUE, &code) && code && code < E__COUNT;
    (void)told;
    log_err("the keys process rejected a request: " STR_FMT, STR_ARG(why));
    if (m->id >= SIGN_ID)
        signed_now(k, m->id, -(int)(coded ? code : E_INTERNAL), STR(""), why);
    else
        role_env_status(k->env, "the keys process rejected a request: " STR_FMT, STR_ARG(why));
}

static void readable(void *ctx, unsigned events)
{
    struct keys_client *k = ctx;
    struct imsg_in m;
    struct str sig = STR("");
    (void)events;
    for (int i = 0; i < 16 && k->fd >= 0; i++) {
        int rc = imsg_recv(k->fd, k->buffer, sizeof k->buffer, &m);
        if (rc == -E_AGAIN)
            return;
        if (rc < 0) { /* keys has ended; the next link comes with its successor */
            loop_fd_remove(k->env->loop, &k->watch);
            fd_close(k->fd);
            k->fd = -1;
            return;
        }
        imsg_close_fds(&m);
        switch (m.type) {
        case KEYS_ISSUED: issued(k, &m); break;
        case KEYS_SIGNED:
            if (imsg_get(&m, KEYS_TAG_SIGNATURE, &sig))
                signed_now(k, m.id, 0, sig, STR(""));
            break;
        case KEYS_ADOPTED: signed_now(k, m.id, 0, STR(""), STR("")); break;
        case KEYS_WANTED_IS:
            if (!imsg_get(&m, KEYS_TAG_PUBLIC, &sig))
                sig = STR("");
            signed_now(k, m.id, 0, sig, STR(""));
            break;
        case KEYS_HANDED_OVER:
        case KEYS_GRANTED:
            if (imsg_get(&m, KEYS_TAG_CERT, &sig))
                signed_now(k, m.id, 0, sig, STR(""));
            break;
        case KEYS_CA_IS:
        case KEYS_STORE_IS:
        case KEYS_BACKUP_SEAL:
            if (imsg_get(&m, KEYS_TAG_MESSAGE, &sig))
                signed_now(k, m.id, 0, sig, STR(""));
            break;
        case KEYS_INFO_IS: info_is(k, &m); break;
        case KEYS_REFUSED: refused(k, &m); break;
        default: log_warn("message %u from keys is unknown", m.type);
        }
    }
}

static void linked(void *ctx, int fd)
{
    struct keys_client *k = ctx;
    struct sign *s;
    if (k->fd >= 0) {
        loop_fd_remove(k->env->loop, &k->watch);
        fd_close(k->fd);
        k->fd = -1;
    }
    if (loop_fd_add(k->env->loop, &k->watch, fd, POLL_IN) < 0) {
        fd_close(fd);
        return;
    }
    k->fd = fd;
    for (int p = 0; p < KEYS_PROFILE__COUNT; p++)
        if (k->identities[p].fn)
            ask_identity(k, (enum keys_profile)p);
    if (k->info_fn)
        ask_info(k);
    LIST_EACH(s, &k->signs, link)
        s->sent = false;
    send_waiting(k);
}

/* ---- for the role ---- */

int keys_client_new(struct role_env *env, struct keys_client **ret_client)
{
    struct keys_client *k = mem_zalloc(sizeof *k);
    if (!k)
        return -E_NOMEM;
    k->env = env;
    k->fd = -1;
    k->last_id = SIGN_ID;
    loop_fd_init(&k->watch, readable, k);
    list_init(&k->signs);
    buf_init(&k->info_ca, PEM_MOST);
    buf_init(&k->info_public, PEM_MOST);
    role_env_on_link(env, ROLE_KEYS, linked, k);
    *ret_client = k;
    return 0;
}

void keys_client_free(struct keys_client *k)
{
    struct sign *s, *next;
    if (!k)
        return;
    role_env_on_link(k->env, ROLE_KEYS, NULL, NULL);
    if (k->fd >= 0) {
        loop_fd_remove(k->env->loop, &k->watch);
        fd_close(k->fd);
    }
    LIST_EACH_SAFE(s, next, &k->signs, link) {
        list_remove(&s->link);
        sign_end(s, -E_CLOSED, STR(""), STR(""));
    }
    for (int p = 0; p < KEYS_PROFILE__COUNT; p++) {
        struct identity *i = &k->identities[p];
        crypto_key_free(i->key);
        if (i->key_pem.data)
            mem_wipe(i->key_pem.data, i->key_pem.cap);
        buf_done(&i->key_pem);
        buf_done(&i->cert_pem);
        buf_done(&i->ca_pem);
    }
    buf_done(&k->info_ca);
    buf_done(&k->info_public);
    mem_free(k);
}

int keys_client_identity(struct keys_client *k, enum keys_profile profile,
                         void (*fn)(void *ctx, const struct keys_identity *id), void *ctx)
{
    struct identity *i = &k->identities[profile];
    struct err err = {0};
    struct crypto_key *key = NULL;
    int rc = profile == KEYS_FRONT_SERVING ? 0 : crypto_key_generate(&key, &err);
    if (rc < 0) {
        log_err("%s", err.text);
        return rc;
    }
    buf_init(&i->cert_pem, PEM_MOST);
    buf_init(&i->key_pem, PEM_MOST);
    buf_init(&i->ca_pem, PEM_MOST);
    if (key && (rc = crypto_key_private_pem(key, &i->key_pem)) < 0) {
        crypto_key_free(key);
        return rc;
    }
    i->key = key;
    i->fn = fn;
    i->ctx = ctx;
    ask_identity(k, profile);
    return 0;
}

void keys_client_set_proxy_trust(struct keys_client *k, enum keys_proxy_trust trust)
{
    k->identities[KEYS_PROXY_CLIENT].value = trust;
    if (k->identities[KEYS_PROXY_CLIENT].fn)
        ask_identity(k, KEYS_PROXY_CLIENT);
}

int keys_client_peer(struct keys_client *k, uint64_t member, void (*fn)(void *ctx, const struct keys_identity *id),
                     void *ctx)
{
    k->identities[KEYS_PEER].value = member;
    return keys_client_identity(k, KEYS_PEER, fn, ctx);
}

int keys_client_info(struct keys_client *k, void (*fn)(void *ctx, const struct keys_info *info), void *ctx)
{
    k->info_fn = fn;
    k->info_ctx = ctx;
    ask_info(k);
    return 0;
}

static int ask(struct keys_client *k, const struct sign *what, struct str message)
{
    if (message.n > (what->type == KEYS_ADOPT ? HAND_OVER_SEALED_MAX : KEYS_SIGN_MOST))
        return -E_TOO_LARGE;
    if (k->sign_count >= SIGN_WAITING)
        return -E_BUSY;
    struct sign *s = mem_alloc(sizeof *s + message.n + what->ca.n);
    if (!s)
        return -E_NOMEM;
    if (++k->last_id < SIGN_ID) /* wrapped */
        k->last_id = SIGN_ID;
    *s = *what;
    s->id = k->last_id;
    s->key = k->info_key;
    s->message = str_make(s + 1, message.n);
    memcpy(s + 1, message.p, message.n);
    if (what->ca.n) {
        memcpy((char *)(s + 1) + message.n, what->ca.p, what->ca.n);
        s->ca = str_make((char *)(s + 1) + message.n, what->ca.n);
    }
    list_push_back(&k->signs, &s->link);
    k->sign_count++;
    send_waiting(k);
    return 0;
}

int keys_client_sign(void *client, struct str message, void (*done)(void *arg, int rc, const uint8_t sig[64]),
                     void *arg)
{
    return ask(client, &(struct sign){.type = KEYS_SIGN, .done = done, .arg = arg}, message);
}

void keys_client_rotate(void *client)
{
    struct keys_client *k = client;
    struct imsg_out m;
    imsg_begin(&m, k->out, sizeof k->out, KEYS_ROTATE, INFO_ID);
    imsg_put_u64(&m, KEYS_TAG_VALUE, k->info_key);
    send(k, &m);
}

int keys_client_backup(void *client, void (*done)(void *arg, int rc, const struct backup_seal *seal), void *arg)
{
    return ask(client, &(struct sign){.type = KEYS_BACKUP, .sealed = done, .arg = arg}, STR(""));
}

int keys_client_grant(struct keys_client *client, const struct keys_grant *grant,
                      void (*done)(void *arg, int rc, struct str pem, struct str why), void *arg)
{
    return ask(client, &(struct sign){.type = KEYS_GRANT, .granted = done, .arg = arg, .grant = *grant}, grant->csr_pem);
}

int keys_client_hand_over(struct keys_client *client, struct str public_der,
                          void (*done)(void *arg, int rc, struct str sealed, struct str why), void *arg)
{
    return ask(client, &(struct sign){.type = KEYS_HAND_OVER, .granted = done, .arg = arg}, public_der);
}

int keys_client_wanted(struct keys_client *client,
                       void (*done)(void *arg, int rc, struct str public_der, struct str why), void *arg)
{
    return ask(client, &(struct sign){.type = KEYS_WANTED, .granted = done, .arg = arg}, STR(""));
}

int keys_client_adopt(struct keys_client *client, struct str sealed, struct str ca_pem,
                      void (*done)(void *arg, int rc, struct str nothing, struct str why), void *arg)
{
    return ask(client, &(struct sign){.type = KEYS_ADOPT, .granted = done, .arg = arg, .ca = ca_pem}, sealed);
}

int keys_client_ca_create(struct keys_client *client, struct str request,
                          void (*done)(void *arg, int rc, struct str set, struct str why), void *arg)
{
    return ask(client, &(struct sign){.type = KEYS_CA_CREATE, .granted = done, .arg = arg}, request);
}

int keys_client_ca_apply(struct keys_client *client, struct str set, struct str sealed,
                         void (*done)(void *arg, int rc, struct str public_der, struct str why), void *arg)
{
    return ask(client, &(struct sign){.type = KEYS_CA_APPLY, .granted = done, .arg = arg, .ca = set}, sealed);
}

int keys_client_ca_seal(struct keys_client *client, struct str public_der,
                        void (*done)(void *arg, int rc, struct str sealed, struct str why), void *arg)
{
    return ask(client, &(struct sign){.type = KEYS_CA_SEAL, .granted = done, .arg = arg}, public_der);
}

int keys_client_store(struct keys_client *client, struct str packed, bool renew, int64_t made_s,
                      void (*done)(void *arg, int rc, struct str packed, struct str why), void *arg)
{
    const struct sign what = {.type = KEYS_STORE, .granted = done, .arg = arg, .renew = renew, .made_s = made_s};
    return ask(client, &what, packed);
}
