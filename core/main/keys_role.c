/* See keys.h. */
#include "main/keys_role.h"

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/log.h"
#include "drivers/tpm/tpm.h"
#include "keys/account_keys.h"
#include "keys/clock_floor.h"
#include "keys/hand_over.h"
#include "keys/keys_backup.h"
#include "keys/pki.h"
#include "keys/wrap_keys.h"
#include "port/file.h"

enum { FILE_MOST = 32 * 1024, RENEW_MS = 12 * 3600 * 1000, SEALING_MOST = 16, DERIVE_POLL_MS = 20 };
enum { CLOCK_WATCH_MS = 10000, CLOCK_STEP_MS = 60000 };

struct issued { /* what one link asked to be certified: issued again when addresses change */
    enum keys_profile profile;
    uint32_t id;
    struct crypto_key *public_key;
    uint64_t member; /* KEYS_PEER: id of the replica */
};

struct keys_link {
    struct keys *keys;
    enum role_id peer;
    int fd;
    struct loop_fd watch;
    struct issued issued[KEYS_PROFILE__COUNT];
    uint32_t info_id; /* of the question that KEYS_INFO_IS answers; 0: not asked */
};

struct keys {
    struct role_env *env;
    int dir_fd;
    struct pki_ca ca, peer_ca;
    struct account_keys accounts;
    struct keys_backup backup;
    struct sealing { /* asked, while the key of backups is derived */
        struct keys_link *link;
        uint32_t id;
    } sealing[SEALING_MOST];
    size_t sealing_count;
    struct loop_timer deriving;
    struct wrap_keys wraps;
    struct keys_link links[ROLE__COUNT];
    struct crypto_key *wanting; /* this node joins: what the cluster's keys are to be sealed for */
    struct loop_timer renew, clock_watch;
    int64_t clock_base_ms; /* wall clock minus monotonic clock */
    unsigned char in[LIMIT_IMSG_BYTES], out[LIMIT_IMSG_BYTES];
};

static int64_t now_s(struct keys *k)
{
    return loop_realtime_ns(k->env->loop) / 1000000000;
}

/* ---- answers ---- */

static void send(struct keys_link *l, struct imsg_out *m)
{
    int rc = imsg_send(l->fd, m);
    if (rc < 0 && rc != -E_CLOSED)
        log_warn("response to %s: %s", role_get(l->peer)->name, err_text(rc));
}

static void refuse(struct keys_link *l, uint32_t id, int rc, const char *why)
{
    struct imsg_out m;
    log_warn("rejected a request from %s: %s", role_get(l->peer)->name, why);
    imsg_begin(&m, l->keys->out, sizeof l->keys->out, KEYS_REFUSED, id);
    imsg_put_u64(&m, KEYS_TAG_VALUE, (uint64_t)-rc);
    imsg_put_cstr(&m, KEYS_TAG_TEXT, why);
    send(l, &m);
}

static void issue(struct keys_link *l, struct issued *i)
{
    struct keys *k = l->keys;
    struct pki_subject subject = {k->env->start.node_name, &k->env->start.net, k->env->start.endpoint,
                                  k->env->start.network.virtual_addr, i->member};
    const struct pki_ca *ca = i->profile == KEYS_PEER ? &k->peer_ca : &k->ca;
    CLEANUP_BUF struct buf cert;
    struct err err = {0};
    struct imsg_out m;
    buf_init(&cert, FILE_MOST);
    int rc = pki_issue(ca, i->profile, &subject, i->public_key, now_s(k), &cert, NULL, &err);
    if (rc < 0) {
        refuse(l, i->id, rc, err.text);
        return;
    }
    imsg_begin(&m, k->out, sizeof k->out, KEYS_ISSUED, i->id);
    imsg_put(&m, KEYS_TAG_CERT, buf_str(&cert));
    imsg_put(&m, KEYS_TAG_CA, buf_str(&ca->cert_pem));
    send(l, &m);
}

static void issue_all(void *ctx)
{
    struct keys *k = ctx;
    for (int i = 0; i < ROLE__COUNT; i++)
        for (int p = 0; p < KEYS_PROFILE__COUNT; p++)
            if (k->links[i].issued[p].public_key && k->links[i].fd >= 0)
                issue(&k->links[i], &k->links[i].issued[p]);
    loop_timer_set(k->env->loop, &k->renew, RENEW_MS);
}

static void asked_issue(struct keys_link *l, const struct imsg_in *m)
{
    uint64_t profile, member = 0;
    struct str der;
    struct err err = {0};
    struct crypto_key *key;
    if (!imsg_get_u64(m, KEYS_TAG_PROFILE, &profile) || !imsg_get(m, KEYS_TAG_PUBLIC, &der)) {
        refuse(l, m->id, -E_SYNTAX, "malformed request for a certificate");
        return;
    }
    if (profile >= KEYS_PROFILE__COUNT || !keys_allowed_profile(l->peer, (enum keys_profile)profile)) {
        refuse(l, m->id, -E_FORBIDDEN, "this link does not get certificates of that profile");
        return;
    }
    if (profile == KEYS_PEER && (!imsg_get_u64(m, KEYS_TAG_VALUE, &member) || !member)) {
        refuse(l, m->id, -E_SYNTAX, "a replica's certificate needs its id");
        return;
    }
    int rc = crypto_key_public_parse_der(der, &key, &err);
    if (rc < 0) {
        refuse(l, m->id, rc, err.text);
        return;
    }
    struct issued *i = &l->issued[profile];
    crypto_key_free(i->public_key);
    *i = (struct issued){(enum keys_profile)profile, m->id, key, member};
    issue(l, i);
}

static void asked_sign(struct keys_link *l, const struct imsg_in *m)
{
    struct str message;
    uint8_t sig[64];
    struct imsg_out out;
    if (!keys_allowed_sign(l->peer)) {
        refuse(l, m->id, -E_FORBIDDEN, "this link gets no signatures");
        return;
    }
    if (!imsg_get(m, KEYS_TAG_MESSAGE, &message) || message.n > KEYS_SIGN_MOST) {
        refuse(l, m->id, -E_SYNTAX, "malformed request for a signature");
        return;
    }
    uint64_t created_s = 0;
    bool named = imsg_get_u64(m, KEYS_TAG_VALUE, &created_s);
    const struct crypto_key *key = account_keys_find(&l->keys->accounts, named ? (int64_t)created_s : 0);
    int rc = key ? crypto_sign(key, message, sig) : -E_GONE;
    if (rc < 0) {
        refuse(l, m->id, rc, err_text(rc));
        return;
    }
    imsg_begin(&out, l->keys->out, sizeof l->keys->out, KEYS_SIGNED, m->id);
    imsg_put(&out, KEYS_TAG_SIGNATURE, str_make(sig, sizeof sig));
    send(l, &out);
}

static void asked_grant(struct keys_link *l, const struct imsg_in *m)
{
    struct keys *k = l->keys;
    struct imsg_out out;
    struct str csr;
    uint64_t signer, usage, seconds;
    struct err err = {0};
    CLEANUP_BUF struct buf cert;
    buf_init(&cert, FILE_MOST);
    if (!keys_allowed_sign(l->peer)) {
        refuse(l, m->id, -E_FORBIDDEN, "this link gets no certificates of others");
        return;
    }
    if (!imsg_get(m, KEYS_TAG_MESSAGE, &csr) || !imsg_get_u64(m, KEYS_TAG_PROFILE, &signer) ||
        !imsg_get_u64(m, KEYS_TAG_USAGE, &usage) || !imsg_get_u64(m, KEYS_TAG_SECONDS, &seconds) ||
        csr.n > KEYS_SIGN_MOST || seconds > INT32_MAX) {
        refuse(l, m->id, -E_SYNTAX, "malformed request for a certificate");
        return;
    }
    int rc = pki_grant(&k->ca, (enum keys_signer)signer, csr, (unsigned)usage, (int64_t)seconds, now_s(k), &cert, &err);
    if (rc < 0) {
        refuse(l, m->id, rc, err.text);
        return;
    }
    imsg_begin(&out, k->out, sizeof k->out, KEYS_GRANTED, m->id);
    imsg_put(&out, KEYS_TAG_CERT, buf_str(&cert));
    send(l, &out);
}

static void answer_backup(struct keys_link *l, uint32_t id)
{
    struct keys *k = l->keys;
    struct imsg_out out;
    struct err err = {0};
    CLEANUP_BUF struct buf seal;
    buf_init(&seal, LIMIT_IMSG_BYTES);
    int rc = keys_backup_seal(&k->backup, k->dir_fd, &seal, &err);
    if (rc < 0) {
        refuse(l, id, rc, err.text);
        return;
    }
    imsg_begin(&out, k->out, sizeof k->out, KEYS_BACKUP_SEAL, id);
    imsg_put(&out, KEYS_TAG_MESSAGE, buf_str(&seal));
    send(l, &out);
    if (seal.data)
        mem_wipe(seal.data, seal.cap);
}

/* Those who asked while the key was derived are answered after it. */
static void derive(void *ctx)
{
    struct keys *k = ctx;
    int rc = keys_backup_derive(&k->backup);
    if (rc == -E_AGAIN) {
        loop_timer_set(k->env->loop, &k->deriving, DERIVE_POLL_MS);
        return;
    }
    for (size_t i = 0; i < k->sealing_count; i++)
        if (rc < 0)
            refuse(k->sealing[i].link, k->sealing[i].id, rc, "deriving the backup key: out of memory");
        else
            answer_backup(k->sealing[i].link, k->sealing[i].id);
    k->sealing_count = 0;
}

static void asked_backup(struct keys_link *l, const struct imsg_in *m)
{
    struct keys *k = l->keys;
    if (!keys_allowed_sign(l->peer))
        refuse(l, m->id, -E_FORBIDDEN, "this link may not request backup keys");
    else if (k->sealing_count == SEALING_MOST)
        refuse(l, m->id, -E_BUSY, "too many backups at once");
    else {
        k->sealing[k->sealing_count++] = (struct sealing){l, m->id};
        derive(k);
    }
}

static void tell_info(struct keys_link *l, uint32_t id)
{
    struct imsg_out out;
    imsg_begin(&out, l->keys->out, sizeof l->keys->out, KEYS_INFO_IS, id);
    imsg_put(&out, KEYS_TAG_CA, buf_str(&l->keys->ca.cert_pem));
    imsg_put(&out, KEYS_TAG_PUBLIC, buf_str(&l->keys->accounts.public_pem));
    imsg_put_u64(&out, KEYS_TAG_VALUE, (uint64_t)l->keys->accounts.created_s);
    send(l, &out);
}

/* Asked once; told again when the service-account key has changed. */
static void asked_info(struct keys_link *l, const struct imsg_in *m)
{
    l->info_id = m->id;
    tell_info(l, m->id);
}

static void turn_accounts(struct keys *k)
{
    struct err err = {0};
    int rc = account_keys_turn(&k->accounts, k->dir_fd, now_s(k), &err);
    if (rc < 0)
        log_err("service-account key: %s", err.text);
    for (int i = 0; i < ROLE__COUNT && rc > 0; i++)
        if (k->links[i].fd >= 0 && k->links[i].info_id)
            tell_info(&k->links[i], k->links[i].info_id);
}

static void renew(void *ctx)
{
    issue_all(ctx);
    turn_accounts(ctx);
}

static int64_t clock_base_ms(struct keys *k)
{
    return loop_realtime_ns(k->env->loop) / 1000000 - loop_now_ms(k->env->loop);
}

/* On an ordinary host, others step the clock. On the appliance PID 1 does, and restarts this process. */
static void watch_clock(void *ctx)
{
    struct keys *k = ctx;
    int64_t before_ms = k->clock_base_ms;
    k->clock_base_ms = clock_base_ms(k);
    loop_timer_set(k->env->loop, &k->clock_watch, CLOCK_WATCH_MS);
    if (llabs(k->clock_base_ms - before_ms) < CLOCK_STEP_MS)
        return;
    log_info("the clock was stepped: renewing certificates");
    renew(k);
}

/* ---- what is on disk ---- */

/* A CA and its two files. */
struct ca_files {
    const char *cert, *key, *what;
};
static const struct ca_files cluster_ca = {"ca.crt", "ca.key", "the cluster's CA"},
                             peer_ca = {"peer-ca.crt", "peer-ca.key", "the peer CA"};

static int keep_ca(struct keys *k, const struct ca_files *f, const struct pki_ca *ca, struct err *err)
{
    /* The key first: with a certificate there is always its key. */
    int rc = file_write_atomic(k->dir_fd, f->key, buf_str(&ca->key_pem), 0600, err);
    return rc < 0 ? rc : file_write_atomic(k->dir_fd, f->cert, buf_str(&ca->cert_pem), 0600, err);
}

/* Both files as one text of PEM blocks. */
static int load_ca(struct keys *k, const struct ca_files *f, struct pki_ca *ca, struct err *err)
{
    CLEANUP_FREE char *text = mem_alloc(2 * FILE_MOST);
    size_t cert, key;
    if (!text)
        return err_set(err, E_NOMEM, "out of memory");
    int rc = file_read(k->dir_fd, f->cert, text, FILE_MOST, &cert, err);
    if (rc == 0)
        rc = file_read(k->dir_fd, f->key, text + cert, FILE_MOST, &key, err);
    if (rc == 0)
        rc = pki_ca_parse(str_make(text, cert + key), ca, err);
    mem_wipe(text, 2 * FILE_MOST);
    return rc < 0 ? err_wrap(err, rc, "%s", f->what) : 0;
}

static int take_ca(struct keys *k, int fd, struct err *err)
{
    CLEANUP_FREE char *text = mem_alloc(FILE_MOST);
    size_t n;
    if (!text)
        return err_set(err, E_NOMEM, "out of memory");
    int rc = file_read_fd(fd, text, FILE_MOST, &n, err);
    if (rc == 0)
        rc = pki_ca_parse(str_make(text, n), &k->ca, err);
    mem_wipe(text, FILE_MOST);
    return rc < 0 ? err_wrap(err, rc, "the CA of keelson.yaml") : 0;
}

static int obtain_ca(struct keys *k, struct err *err)
{
    int fd = role_env_socket(k->env, ROLE_SOCKET_CA), rc = -E_NOT_FOUND;
    if (file_exists(k->dir_fd, cluster_ca.cert)) {
        rc = load_ca(k, &cluster_ca, &k->ca, err);
    } else if (fd >= 0) {
        rc = take_ca(k, fd, err);
        if (rc == 0)
            rc = keep_ca(k, &cluster_ca, &k->ca, err);
    } else {
        rc = pki_ca_make_backdated("keelson", now_s(k), &k->ca, err);
        if (rc == 0)
            rc = file_write_atomic(k->dir_fd, "kubeconfig.due", STR("admin.kubeconfig is to be left once\n"), 0600,
                                   err);
        if (rc == 0)
            rc = keep_ca(k, &cluster_ca, &k->ca, err);
    }
    if (fd >= 0)
        close(fd);
    return rc;
}

static int obtain_peer_ca(struct keys *k, struct err *err)
{
    if (file_exists(k->dir_fd, peer_ca.cert))
        return load_ca(k, &peer_ca, &k->peer_ca, err);
    int rc = pki_ca_make_backdated("keelson peers", now_s(k), &k->peer_ca, err);
    return rc < 0 ? rc : keep_ca(k, &peer_ca, &k->peer_ca, err);
}

static int obtain_all(struct keys *k, struct err *err)
{
    int rc = obtain_ca(k, err);
    if (rc == 0)
        rc = obtain_peer_ca(k, err);
    return rc < 0 ? rc : account_keys_open(&k->accounts, k->dir_fd, now_s(k), err);
}

/* ---- from a control-plane node to one that joins ---- */

static void asked_hand_over(struct keys_link *l, const struct imsg_in *m)
{
    struct keys *k = l->keys;
    struct imsg_out out;
    struct str der;
    struct err err = {0};
    struct crypto_key *to = NULL;
    CLEANUP_BUF struct buf sealed;
    buf_init(&sealed, FILE_MOST);
    if (!keys_allowed_sign(l->peer)) {
        refuse(l, m->id, -E_FORBIDDEN, "this link does not hand over keys");
        return;
    }
    const struct str texts[HAND_OVER_TEXTS] = {buf_str(&k->ca.cert_pem), buf_str(&k->ca.key_pem),
                                               buf_str(&k->peer_ca.cert_pem), buf_str(&k->peer_ca.key_pem)};
    int rc = imsg_get(m, KEYS_TAG_PUBLIC, &der) ? crypto_key_public_parse_der(der, &to, &err)
                                                : err_set(&err, E_SYNTAX, "malformed request for a hand-over");
    if (rc == 0)
        rc = hand_over_seal(to, texts, &sealed, &err);
    crypto_key_free(to);
    if (rc < 0) {
        refuse(l, m->id, rc, err.text);
        return;
    }
    log_warn("sending the cluster's keys, encrypted, to a joining control plane node");
    imsg_begin(&out, k->out, sizeof k->out, KEYS_HANDED_OVER, m->id);
    imsg_put(&out, KEYS_TAG_CERT, buf_str(&sealed));
    send(l, &out);
}

static void asked_wanted(struct keys_link *l, const struct imsg_in *m)
{
    struct imsg_out out;
    CLEANUP_BUF struct buf der;
    buf_init(&der, FILE_MOST);
    int rc = l->keys->wanting ? crypto_key_public_der(l->keys->wanting, &der) : 0;
    if (rc < 0) {
        refuse(l, m->id, rc, err_text(rc));
        return;
    }
    imsg_begin(&out, l->keys->out, sizeof l->keys->out, KEYS_WANTED_IS, m->id);
    if (l->keys->wanting)
        imsg_put(&out, KEYS_TAG_PUBLIC, buf_str(&der));
    send(l, &out);
}

/* Nothing is kept unless all of it is good. */
static int adopt(struct keys *k, struct str sealed, struct str expected, struct err *err)
{
    struct str texts[HAND_OVER_TEXTS];
    struct cert_info got, wanted;
    CLEANUP_BUF struct buf plain, ca, peers;
    buf_init(&plain, FILE_MOST);
    buf_init(&ca, FILE_MOST);
    buf_init(&peers, FILE_MOST);
    int rc = hand_over_open(k->wanting, sealed, &plain, texts, err);
    if (rc == 0) {
        buf_append_str(&ca, texts[0]);
        buf_append_str(&ca, texts[1]);
        buf_append_str(&peers, texts[2]);
        buf_append_str(&peers, texts[3]);
        rc = pki_ca_parse(buf_str(&ca), &k->ca, err);
    }
    if (rc == 0)
        rc = pki_ca_parse(buf_str(&peers), &k->peer_ca, err);
    if (rc == 0 && (rc = cert_parse(texts[0], &got, err)) == 0)
        rc = cert_parse(expected, &wanted, err);
    if (rc == 0 && !crypto_equal(got.fingerprint, wanted.fingerprint, sizeof got.fingerprint))
        rc = err_set(err, E_UNAUTHORIZED, "the received keys belong to another cluster");
    if (rc == 0)
        rc = keep_ca(k, &peer_ca, &k->peer_ca, err);
    if (rc == 0 && !k->env->start.appliance) /* there the administrator has one already */
        rc = file_write_atomic(k->dir_fd, "kubeconfig.due", STR("admin.kubeconfig is to be left\n"), 0600, err);
    if (rc == 0) /* last: with it the keys count as here */
        rc = keep_ca(k, &cluster_ca, &k->ca, err);
    if (plain.data)
        mem_wipe(plain.data, plain.cap);
    if (ca.data)
        mem_wipe(ca.data, ca.cap);
    if (peers.data)
        mem_wipe(peers.data, peers.cap);
    return rc;
}

static void asked_adopt(struct keys_link *l, const struct imsg_in *m)
{
    struct keys *k = l->keys;
    struct imsg_out out;
    struct str sealed, ca;
    struct err err = {0};
    int rc = -E_FORBIDDEN;
    if (!k->wanting || !keys_allowed_sign(l->peer))
        err_set(&err, E_FORBIDDEN, "this node did not request keys");
    else if (!imsg_get(m, KEYS_TAG_MESSAGE, &sealed) || !imsg_get(m, KEYS_TAG_CA, &ca))
        rc = err_set(&err, E_SYNTAX, "malformed keys");
    else
        rc = adopt(k, sealed, ca, &err);
    if (rc < 0) {
        pki_ca_done(&k->ca);
        pki_ca_done(&k->peer_ca);
        refuse(l, m->id, rc, err.text);
        return;
    }
    imsg_begin(&out, k->out, sizeof k->out, KEYS_ADOPTED, m->id);
    send(l, &out);
    log_info("received the cluster's keys");
    loop_stop(k->env->loop); /* and again, as one who has them */
}

/* ---- the store's keys ---- */

static int open_wraps(struct keys *k, struct err *err)
{
    int fd = role_env_socket(k->env, ROLE_SOCKET_TPM);
    struct tpm tpm = {0};
    int rc = fd >= 0 ? tpm_open(fd, &tpm) : 0;
    return rc < 0 ? err_set(err, -rc, "TPM: %s", err_text(rc)) : wrap_keys_open(&k->wraps, k->dir_fd, tpm, err);
}

static int answer_store(struct keys *k, const struct imsg_in *m, struct seal_keys *keys, struct err *err)
{
    struct str packed;
    uint64_t renew, made_s;
    if (!imsg_get(m, KEYS_TAG_MESSAGE, &packed) || store_keys_unpack(packed, false, keys) < 0 ||
        !imsg_get_u64(m, KEYS_TAG_VALUE, &renew) || !imsg_get_u64(m, KEYS_TAG_SECONDS, &made_s) || made_s > INT64_MAX)
        return err_set(err, E_SYNTAX, "malformed keys of the store");
    return wrap_keys_answer(&k->wraps, keys, renew != 0, (int64_t)made_s, now_s(k), err);
}

static void asked_store(struct keys_link *l, const struct imsg_in *m)
{
    struct imsg_out out;
    struct err err = {0};
    struct seal_keys *keys = mem_alloc(sizeof *keys);
    CLEANUP_BUF struct buf packed;
    buf_init(&packed, LIMIT_IMSG_BYTES);
    int rc = !keys_allowed_sign(l->peer) ? err_set(&err, E_FORBIDDEN, "this link does not get the store's keys")
             : !keys                     ? err_set(&err, E_NOMEM, "out of memory")
                                         : answer_store(l->keys, m, keys, &err);
    if (rc == 0) {
        store_keys_pack(keys, true, &packed);
        imsg_begin(&out, l->keys->out, sizeof l->keys->out, KEYS_STORE_IS, m->id);
        imsg_put(&out, KEYS_TAG_MESSAGE, buf_str(&packed));
        send(l, &out);
    } else {
        refuse(l, m->id, rc, err.text);
    }
    if (packed.data)
        mem_wipe(packed.data, packed.cap);
    mem_free_secret(keys, sizeof *keys);
}

/* ---- links ---- */

static void unlink_peer(struct keys_link *l)
{
    struct keys *k = l->keys;
    if (l->fd < 0)
        return;
    loop_fd_remove(k->env->loop, &l->watch);
    close(l->fd);
    l->fd = -1;
    l->info_id = 0;
    size_t kept = 0;
    for (size_t i = 0; i < k->sealing_count; i++)
        if (k->sealing[i].link != l)
            k->sealing[kept++] = k->sealing[i];
    k->sealing_count = kept;
    for (int p = 0; p < KEYS_PROFILE__COUNT; p++) {
        crypto_key_free(l->issued[p].public_key);
        l->issued[p] = (struct issued){0};
    }
}

static void readable(void *ctx, unsigned events)
{
    struct keys_link *l = ctx;
    struct imsg_in m;
    (void)events;
    for (int i = 0; i < 16 && l->fd >= 0; i++) {
        int rc = imsg_recv(l->fd, l->keys->in, sizeof l->keys->in, &m);
        if (rc == -E_AGAIN)
            return;
        if (rc < 0) {
            unlink_peer(l);
            return;
        }
        imsg_close_fds(&m);
        if (m.type == KEYS_WANTED)
            asked_wanted(l, &m);
        else if (m.type == KEYS_ADOPT)
            asked_adopt(l, &m);
        else if (m.type == KEYS_STORE)
            asked_store(l, &m);
        else if (l->keys->wanting)
            continue; /* asked again when they are here: the link is new then */
        else if (m.type == KEYS_HAND_OVER)
            asked_hand_over(l, &m);
        else if (m.type == KEYS_ISSUE)
            asked_issue(l, &m);
        else if (m.type == KEYS_SIGN)
            asked_sign(l, &m);
        else if (m.type == KEYS_GRANT)
            asked_grant(l, &m);
        else if (m.type == KEYS_BACKUP)
            asked_backup(l, &m);
        else if (m.type == KEYS_INFO)
            asked_info(l, &m);
        else
            refuse(l, m.id, -E_UNSUPPORTED, "unknown request");
    }
}

static void linked(void *ctx, int fd)
{
    struct keys_link *l = ctx;
    unlink_peer(l);
    if (loop_fd_add(l->keys->env->loop, &l->watch, fd, POLL_IN) < 0)
        close(fd);
    else
        l->fd = fd;
}

/* ---- the administrator ---- */

/* Where the administrator reaches the API: "" while the machine has no address yet. */
static void server_url(const struct role_start *s, char *url, size_t size)
{
    char text[NET_ADDR_TEXT];
    struct net_addr at = s->api;
    url[0] = 0;
    if (s->endpoint[0]) {
        snprintf(url, size, "https://%s", s->endpoint);
        return;
    }
    if (s->appliance) {
        if (!s->net.addr_count)
            return;
        at = s->net.addrs[0];
        at.port = s->listen.port;
    }
    snprintf(url, size, "https://%s", net_addr_format(&at, true, text));
}

/* On an ordinary host at each start of Keelson, on the appliance once, when it made its own CA. */
static bool kubeconfig_due(struct keys *k)
{
    if (k->env->start.appliance)
        return file_exists(k->dir_fd, "kubeconfig.due");
    return (k->env->start.restarts == 0 || file_exists(k->dir_fd, "kubeconfig.due")) && k->env->start.with_control;
}

static void tell_ca(void *ctx)
{
    struct keys *k = ctx;
    char url[START_ENDPOINT + 16], print[PKI_FINGERPRINT_TEXT];
    CLEANUP_BUF struct buf text;
    struct imsg_out m;
    struct err err = {0};
    int fd = -1;
    if (pki_fingerprint(buf_str(&k->ca.cert_pem), print, &err) < 0)
        print[0] = 0;
    imsg_begin(&m, k->out, sizeof k->out, MSG_CA, 0);
    imsg_put_cstr(&m, TAG_TEXT, print);
    server_url(&k->env->start, url, sizeof url);
    if (url[0] && kubeconfig_due(k)) {
        buf_init(&text, FILE_MOST);
        int rc = pki_admin_kubeconfig(&k->ca, "keelson", url, now_s(k), &text, &err);
        if (rc == 0)
            rc = file_memory("admin.kubeconfig", buf_str(&text), &fd, &err);
        if (rc < 0)
            log_err("%s", err.text);
        else
            imsg_put_fd(&m, fd);
        if (text.data)
            mem_wipe(text.data, text.cap);
    }
    role_env_send(k->env, &m);
    if (fd >= 0)
        close(fd);
}

static void told(void *ctx, struct imsg_in *m)
{
    struct keys *k = ctx;
    if (m->type != MSG_DELIVERED || !file_exists(k->dir_fd, "kubeconfig.due"))
        return;
    int rc = file_rename(k->dir_fd, "kubeconfig.due", "kubeconfig.done");
    if (rc < 0)
        log_warn("kubeconfig.due: %s", err_text(rc));
}

static void addresses_changed(void *ctx)
{
    struct keys *k = ctx;
    issue_all(k);
    if (kubeconfig_due(k))
        tell_ca(k);
}

int keys_run(struct role_env *env, struct err *err)
{
    CLEANUP_FREE struct keys *k = mem_zalloc(sizeof *k);
    if (!k)
        return err_set(err, E_NOMEM, "out of memory");
    k->env = env;
    k->dir_fd = role_env_socket(env, ROLE_SOCKET_DIR);
    for (int i = 0; i < ROLE__COUNT; i++) {
        struct keys_link *l = &k->links[i];
        *l = (struct keys_link){.keys = k, .peer = (enum role_id)i, .fd = -1};
        loop_fd_init(&l->watch, readable, l);
    }
    loop_timer_init(&k->renew, renew, k);
    loop_timer_init(&k->clock_watch, watch_clock, k);
    k->clock_base_ms = clock_base_ms(k);
    loop_timer_init(&k->deriving, derive, k);
    bool wanting = env->start.join.role == JOIN_CONTROL_PLANE && !file_exists(k->dir_fd, cluster_ca.cert);
    int rc = wanting ? crypto_key_generate(&k->wanting, err) : obtain_all(k, err);
    if (rc == 0)
        rc = keys_backup_open(&k->backup, role_env_socket(env, ROLE_SOCKET_PASSPHRASE), err);
    if (rc == 0)
        rc = open_wraps(k, err);
    if (rc < 0)
        return rc;
    for (int i = 1; i < ROLE__COUNT; i++)
        if (role_linked(ROLE_KEYS, (enum role_id)i))
            role_env_on_link(env, (enum role_id)i, linked, &k->links[i]);
    if (!wanting) {
        role_env_on_addrs(env, addresses_changed, k);
        role_env_on_message(env, told, k);
        loop_timer_set(env->loop, &k->renew, RENEW_MS);
        if (!env->start.appliance)
            watch_clock(k);
        clock_floor_report(env, buf_str(&k->ca.cert_pem));
    }
    role_env_ready(env);
    if (!wanting)
        tell_ca(k);
    rc = role_env_loop(env, err);
    for (int i = 0; i < ROLE__COUNT; i++)
        unlink_peer(&k->links[i]);
    loop_timer_cancel(env->loop, &k->renew);
    loop_timer_cancel(env->loop, &k->clock_watch);
    loop_timer_cancel(env->loop, &k->deriving);
    pki_ca_done(&k->ca);
    pki_ca_done(&k->peer_ca);
    account_keys_done(&k->accounts);
    keys_backup_done(&k->backup);
    wrap_keys_done(&k->wraps);
    crypto_key_free(k->wanting);
    close(k->dir_fd);
    return rc;
}
