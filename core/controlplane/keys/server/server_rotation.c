/*
 * The set of CAs in `keys`: creates the next generation, saves the set that the cluster has agreed
 * on, and encrypts its keys for other members. One file holds the set and its keys, so a power cut
 * leaves either the old set or the new one.
 */
#include "controlplane/keys/server/keys_server_int.h"

#include "controlplane/keys/ca_set.h"
#include "controlplane/keys/hand_over.h"
#include "controlplane/keys/proxy_ca.h"
#include "controlplane/keys/secret_buf.h"
#include "lib/base/log.h"
#include "lib/port/file.h"
#include "lib/port/secret_file.h"

enum { REQUEST_BYTES = 64, KEYS_MAX_BYTES = 16 * 1024 };

void keys_rotation_init(struct keys_server *k)
{
    buf_init(&k->ca_set, CA_SET_MAX_BYTES);
    buf_init(&k->ca_keys, KEYS_MAX_BYTES);
    buf_init(&k->proposed_keys, KEYS_MAX_BYTES);
}

void keys_rotation_done(struct keys_server *k)
{
    buf_done(&k->ca_set);
    buf_done_secret(&k->ca_keys);
    buf_done_secret(&k->proposed_keys);
    crypto_key_free(k->rotation_key);
    k->rotation_key = NULL;
}

int keys_rotation_begin(struct keys_server *k, struct err *err)
{
    CLEANUP_CA_SET struct ca_set set = {0};
    int rc = ca_set_init(&set, buf_str(&k->ca.cert_pem), buf_str(&k->peer_ca.cert_pem), err);
    if (rc < 0)
        return rc;
    ca_set_write(&set, &k->ca_set);
    buf_append_str(&k->ca_keys, buf_str(&k->ca.key_pem));
    buf_append_str(&k->ca_keys, buf_str(&k->peer_ca.key_pem));
    return k->ca_set.failed || k->ca_keys.failed ? err_set(err, E_NOMEM, "out of memory") : 0;
}

/* ---- the file ---- */

/* Erases the keys from before the first rotation. ca.crt stays, as a copy for people to read. */
static int tidy(struct keys_server *k, struct err *err)
{
    static const char *const obsolete[] = {"ca.key", "peer-ca.key", "peer-ca.crt"};
    CLEANUP_FREE char *text = mem_alloc(KEYS_FILE_MAX);
    const struct str cert_pem = buf_str(&k->ca.cert_pem);
    size_t n;
    int rc = 0;
    for (size_t i = 0; i < sizeof obsolete / sizeof *obsolete && rc == 0; i++)
        rc = secret_file_remove(k->dir_fd, obsolete[i], err);
    if (rc < 0 || (text && file_read(k->dir_fd, "ca.crt", text, KEYS_FILE_MAX, &n, NULL) == 0 &&
                   str_eq(str_make(text, n), cert_pem)))
        return rc;
    return file_write_atomic(k->dir_fd, "ca.crt", cert_pem, 0600, err);
}

static int save(struct keys_server *k, struct str set_text, struct str keys_pem, struct err *err)
{
    CLEANUP_SECRET_BUF struct buf text;
    buf_init(&text, KEYS_FILE_MAX - 1);
    buf_append_str(&text, set_text);
    buf_putc(&text, '\n');
    buf_append_str(&text, keys_pem);
    return text.failed ? err_set(err, E_NOMEM, "out of memory")
                       : secret_file_write(k->dir_fd, CA_SET_FILE, buf_str(&text), err);
}

static void swap(struct buf *a, struct buf *b)
{
    const struct buf kept = *a;
    *a = *b;
    *b = kept;
}

static int use(struct keys_server *k, struct str set_text, struct str keys_pem, bool saved,
               struct err *err)
{
    CLEANUP_CA_SET struct ca_set set = {0};
    CLEANUP_SECRET_BUF struct buf keys, text;
    struct pki_ca ca = {0}, peer_ca = {0};
    struct err untidy = {0};
    buf_init(&keys, KEYS_MAX_BYTES);
    buf_init(&text, CA_SET_MAX_BYTES);
    int rc = ca_set_parse(set_text, &set, err);
    if (rc < 0 || (rc = ca_set_select_keys(&set, keys_pem, &keys, err)) < 0)
        return rc;
    ca_set_write(&set, &text);
    rc = text.failed ? err_set(err, E_NOMEM, "out of memory")
                     : ca_set_signer(&set, CA_CLUSTER, buf_str(&keys), &ca, err);
    if (rc == 0)
        rc = ca_set_signer(&set, CA_PEER, buf_str(&keys), &peer_ca, err);
    if (rc == 0 && !saved)
        rc = save(k, buf_str(&text), buf_str(&keys), err);
    pki_ca_done(rc < 0 ? &ca : &k->ca);
    pki_ca_done(rc < 0 ? &peer_ca : &k->peer_ca);
    if (rc < 0)
        return rc;
    k->ca = ca;
    k->peer_ca = peer_ca;
    k->ca_rotated = true;
    swap(&k->ca_set, &text);
    swap(&k->ca_keys, &keys);
    if (tidy(k, &untidy) < 0)
        log_err("cannot erase the previous CA's files, until the next start: %s", untidy.text);
    return 0;
}

int keys_rotation_load(struct keys_server *k, struct err *err)
{
    char *text = mem_alloc(KEYS_FILE_MAX);
    size_t n = 0;
    int rc = text ? secret_file_read(k->dir_fd, CA_SET_FILE, text, KEYS_FILE_MAX, &n, err)
                  : err_set(err, E_NOMEM, "out of memory");
    if (rc == 0)
        rc = use(k, str_make(text, n), ca_set_file_keys(str_make(text, n)), true, err);
    mem_free_secret(text, KEYS_FILE_MAX);
    return rc < 0 ? err_wrap(err, rc, "keys/" CA_SET_FILE) : 0;
}

int keys_rotation_apply(struct keys_server *k, struct str set_text, struct str keys_pem,
                        struct err *err)
{
    return use(k, set_text, keys_pem, false, err);
}

/* ---- requests ---- */

typedef int handler_fn(struct keys_server *k, const struct imsg_in *m, struct str message,
                       struct buf *response, struct err *err);

static void handle(struct keys_link *l, const struct imsg_in *m, handler_fn *fn)
{
    struct keys_server *k = l->server;
    CLEANUP_BUF struct buf response;
    struct err err = {0};
    struct imsg_out out;
    struct str message;
    buf_init(&response, HAND_OVER_SEALED_MAX);
    int rc = !keys_allowed_sign(l->peer)
                 ? err_set(&err, E_FORBIDDEN, "this link may not rotate CAs")
             : !imsg_get(m, KEYS_TAG_MESSAGE, &message)
                 ? err_set(&err, E_SYNTAX, "malformed request for a CA rotation")
                 : fn(k, m, message, &response, &err);
    if (rc == 0 && response.failed)
        rc = -E_NOMEM;
    if (rc < 0) {
        keys_reject(l, m->id, rc, err.code ? err.text : err_text(rc));
        return;
    }
    imsg_begin(&out, k->out, sizeof k->out, KEYS_CA_IS, m->id);
    imsg_put(&out, KEYS_TAG_MESSAGE, buf_str(&response));
    keys_send(l, &out);
}

/* Before that, a member may run a release that drops the front proxy's certificates from a set. */
static bool proxy_ca_is_published(const struct keys_server *k)
{
    return k->links[ROLE_CONTROL].issued[KEYS_PROXY_CLIENT].value != KEYS_PROXY_TRUST_CLUSTER_CA;
}

static int create(struct keys_server *k, const struct imsg_in *m, struct str uid,
                  struct buf *response, struct err *err)
{
    CLEANUP_CA_SET struct ca_set set = {0};
    char request[REQUEST_BYTES];
    (void)m;
    if (!str_copy(request, sizeof request, uid))
        return err_set(err, E_SYNTAX, "the UID of the KeyRotation is too long");
    buf_clear(&k->proposed_keys);
    int rc = ca_set_parse(buf_str(&k->ca_set), &set, err);
    if (rc == 0)
        rc = ca_set_add_next(&set, buf_str(&k->ca_keys), request, keys_now_s(k), &k->proposed_keys,
                             err);
    if (rc == 0 && proxy_ca_is_published(k))
        rc = proxy_ca_sign_next(&set, &k->ca, buf_str(&k->proposed_keys), err);
    if (rc == 0)
        ca_set_write(&set, response);
    return rc;
}

static void forget_rotation_key(struct keys_server *k)
{
    crypto_key_free(k->rotation_key);
    k->rotation_key = NULL;
}

/* A key is used once. If what was sealed to it does not help, the next one is asked with. */
static void open_sealed(struct keys_server *k, struct str sealed, struct buf *keys)
{
    CLEANUP_SECRET_BUF struct buf plain;
    struct str texts[HAND_OVER_TEXTS];
    buf_init(&plain, HAND_OVER_SEALED_MAX);
    if (!sealed.n || !k->rotation_key)
        return;
    if (hand_over_open(k->rotation_key, sealed, &plain, texts, NULL) == 0)
        buf_append_str(keys, texts[1]);
    forget_rotation_key(k);
}

/* On a Linux host, admin.kubeconfig in the data directory follows the CA. */
static void report_to_admin(struct keys_server *k)
{
    struct err err = {0};
    if (!k->env->start.appliance &&
        file_write_atomic(k->dir_fd, "kubeconfig.due", STR("the CA has changed\n"), 0600, &err) < 0)
        log_warn("admin.kubeconfig is not renewed before the next start: %s", err.text);
    keys_admin_report(k);
}

static int apply(struct keys_server *k, const struct imsg_in *m, struct str sealed,
                 struct buf *response, struct err *err)
{
    CLEANUP_SECRET_BUF struct buf keys;
    struct str set_text;
    buf_init(&keys, (size_t)3 * KEYS_MAX_BYTES);
    if (!imsg_get(m, KEYS_TAG_CA, &set_text))
        return err_set(err, E_SYNTAX, "malformed set of CAs");
    buf_append_str(&keys, buf_str(&k->ca_keys));
    buf_append_str(&keys, buf_str(&k->proposed_keys));
    open_sealed(k, sealed, &keys);
    int rc = keys.failed ? -E_NOMEM : keys_rotation_apply(k, set_text, buf_str(&keys), err);
    if (rc == -E_NOT_FOUND) {
        rc = k->rotation_key ? 0 : crypto_key_generate(&k->rotation_key, err);
        return rc < 0 ? rc : crypto_key_public_der(k->rotation_key, response);
    }
    if (rc < 0)
        return rc;
    log_info("the set of CAs has changed: renewing certificates");
    buf_done_secret(&k->proposed_keys);
    buf_init(&k->proposed_keys, KEYS_MAX_BYTES);
    forget_rotation_key(k);
    keys_certificates_renew(k);
    keys_info_announce(k);
    report_to_admin(k);
    return 0;
}

static int seal(struct keys_server *k, const struct imsg_in *m, struct str public_der,
                struct buf *response, struct err *err)
{
    const struct str texts[HAND_OVER_TEXTS] = {STR(""), buf_str(&k->ca_keys), STR(""), STR("")};
    struct crypto_key *to = NULL;
    (void)m;
    int rc = crypto_key_public_parse_der(public_der, &to, err);
    if (rc == 0 && (rc = hand_over_seal(to, texts, response, err)) == 0)
        log_warn("sending the keys of the CAs, encrypted, to another control plane node");
    crypto_key_free(to);
    return rc;
}

void keys_handle_ca_create(struct keys_link *l, const struct imsg_in *m)
{
    handle(l, m, create);
}

void keys_handle_ca_apply(struct keys_link *l, const struct imsg_in *m)
{
    handle(l, m, apply);
}

void keys_handle_ca_seal(struct keys_link *l, const struct imsg_in *m)
{
    handle(l, m, seal);
}
