/* The files of the cluster CA and the peer CA, and their hand-over to a joining control plane node.
 */
#include "controlplane/keys/server/keys_server_int.h"

#include "controlplane/keys/ca_set.h"
#include "controlplane/keys/hand_over.h"
#include "controlplane/keys/secret_buf.h"
#include "lib/base/log.h"
#include "lib/ipc/role_exit.h"
#include "lib/port/fd.h"
#include "lib/port/file.h"
#include "lib/port/secret_file.h"

/* A CA and its two files. */
struct ca_files {
    const char *cert, *key, *what;
};
static const struct ca_files cluster_ca = {"ca.crt", "ca.key", "the cluster's CA"},
                             peer_ca = {"peer-ca.crt", "peer-ca.key", "the peer CA"};

static int save_ca(struct keys_server *k, const struct ca_files *f, const struct pki_ca *ca,
                   struct err *err)
{
    /* The key first: with a certificate there is always its key. */
    int rc = secret_file_write(k->dir_fd, f->key, buf_str(&ca->key_pem), err);
    return rc < 0 ? rc : file_write_atomic(k->dir_fd, f->cert, buf_str(&ca->cert_pem), 0600, err);
}

/* Both files as one text of PEM blocks. */
static int load_ca(struct keys_server *k, const struct ca_files *f, struct pki_ca *ca,
                   struct err *err)
{
    CLEANUP_FREE char *text = mem_alloc(2 * KEYS_FILE_MAX);
    size_t cert, key;
    if (!text)
        return err_set(err, E_NOMEM, "out of memory");
    int rc = file_read(k->dir_fd, f->cert, text, KEYS_FILE_MAX, &cert, err);
    if (rc == 0)
        rc = secret_file_read(k->dir_fd, f->key, text + cert, KEYS_FILE_MAX, &key, err);
    if (rc == 0)
        rc = pki_ca_parse(str_make(text, cert + key), ca, err);
    mem_wipe(text, 2 * KEYS_FILE_MAX);
    return rc < 0 ? err_wrap(err, rc, "%s", f->what) : 0;
}

static int import_ca(struct keys_server *k, int fd, struct err *err)
{
    CLEANUP_FREE char *text = mem_alloc(KEYS_FILE_MAX);
    size_t n;
    if (!text)
        return err_set(err, E_NOMEM, "out of memory");
    int rc = file_read_fd(fd, text, KEYS_FILE_MAX, &n, err);
    if (rc == 0)
        rc = pki_ca_parse(str_make(text, n), &k->ca, err);
    mem_wipe(text, KEYS_FILE_MAX);
    return rc < 0 ? err_wrap(err, rc, "the CA of keelson.yaml") : 0;
}

static int open_ca(struct keys_server *k, struct err *err)
{
    int fd = role_env_socket(k->env, ROLE_SOCKET_CA), rc = -E_NOT_FOUND;
    if (file_exists(k->dir_fd, cluster_ca.cert)) {
        rc = load_ca(k, &cluster_ca, &k->ca, err);
    } else if (fd >= 0) {
        rc = import_ca(k, fd, err);
        if (rc == 0)
            rc = save_ca(k, &cluster_ca, &k->ca, err);
    } else {
        rc = pki_ca_make_backdated("keelson", keys_now_s(k), &k->ca, err);
        if (rc == 0)
            rc = file_write_atomic(k->dir_fd, "kubeconfig.due",
                                   STR("admin.kubeconfig is to be left once\n"), 0600, err);
        if (rc == 0)
            rc = save_ca(k, &cluster_ca, &k->ca, err);
    }
    fd_close(fd);
    return rc;
}

static int open_peer_ca(struct keys_server *k, struct err *err)
{
    if (file_exists(k->dir_fd, peer_ca.cert))
        return load_ca(k, &peer_ca, &k->peer_ca, err);
    int rc = pki_ca_make_backdated("keelson peers", keys_now_s(k), &k->peer_ca, err);
    return rc < 0 ? rc : save_ca(k, &peer_ca, &k->peer_ca, err);
}

bool keys_authorities_exist(const struct keys_server *k)
{
    return file_exists(k->dir_fd, cluster_ca.cert) || file_exists(k->dir_fd, CA_SET_FILE);
}

int keys_authorities_open(struct keys_server *k, struct err *err)
{
    if (file_exists(k->dir_fd, CA_SET_FILE)) {
        int fd = role_env_socket(k->env, ROLE_SOCKET_CA); /* only a new cluster starts from it */
        fd_close(fd);
        return keys_rotation_load(k, err);
    }
    int rc = open_ca(k, err);
    if (rc == 0)
        rc = open_peer_ca(k, err);
    return rc < 0 ? rc : keys_rotation_begin(k, err);
}

void keys_handle_hand_over(struct keys_link *l, const struct imsg_in *m)
{
    struct keys_server *k = l->server;
    struct imsg_out out;
    struct str der;
    struct err err = {0};
    struct crypto_key *to = NULL;
    CLEANUP_BUF struct buf sealed;
    buf_init(&sealed, HAND_OVER_SEALED_MAX);
    if (!keys_allowed_sign(l->peer)) {
        keys_reject(l, m->id, -E_FORBIDDEN, "this link does not hand over keys");
        return;
    }
    const struct str texts[HAND_OVER_TEXTS] = {buf_str(&k->ca.cert_pem), buf_str(&k->ca.key_pem),
                                               buf_str(&k->peer_ca.cert_pem),
                                               buf_str(&k->peer_ca.key_pem)};
    const struct str rotated[HAND_OVER_TEXTS] = {buf_str(&k->ca_set), buf_str(&k->ca_keys), STR(""),
                                                 STR("")};
    int rc = imsg_get(m, KEYS_TAG_PUBLIC, &der)
                 ? crypto_key_public_parse_der(der, &to, &err)
                 : err_set(&err, E_SYNTAX, "malformed request for a hand-over");
    if (rc == 0)
        rc = hand_over_seal(to, k->ca_rotated ? rotated : texts, &sealed, &err);
    crypto_key_free(to);
    if (rc < 0) {
        keys_reject(l, m->id, rc, err.text);
        return;
    }
    log_warn("sending the cluster's keys, encrypted, to a joining control plane node");
    imsg_begin(&out, k->out, sizeof k->out, KEYS_HANDED_OVER, m->id);
    imsg_put(&out, KEYS_TAG_CERT, buf_str(&sealed));
    keys_send(l, &out);
}

void keys_handle_wanted(struct keys_link *l, const struct imsg_in *m)
{
    struct imsg_out out;
    CLEANUP_BUF struct buf der;
    buf_init(&der, KEYS_FILE_MAX);
    int rc = l->server->join_key ? crypto_key_public_der(l->server->join_key, &der) : 0;
    if (rc < 0) {
        keys_reject(l, m->id, rc, err_text(rc));
        return;
    }
    imsg_begin(&out, l->server->out, sizeof l->server->out, KEYS_WANTED_IS, m->id);
    if (l->server->join_key)
        imsg_put(&out, KEYS_TAG_PUBLIC, buf_str(&der));
    keys_send(l, &out);
}

static int parse_ca(struct str cert_pem, struct str key_pem, struct pki_ca *ca, struct err *err)
{
    CLEANUP_SECRET_BUF struct buf pem;
    buf_init(&pem, KEYS_FILE_MAX);
    buf_append_str(&pem, cert_pem);
    buf_append_str(&pem, key_pem);
    return pki_ca_parse(buf_str(&pem), ca, err);
}

/* The first of the certificates that the node joined with must be one of the set's. */
static int check_cluster(const struct ca_set *set, struct str expected, struct err *err)
{
    struct cert_info got, wanted;
    int rc = cert_parse(expected, &wanted, err);
    for (size_t i = 0; i < set->count && rc == 0; i++)
        if ((rc = cert_parse(set->at[i].ca[CA_CLUSTER].cert_pem, &got, err)) == 0 &&
            crypto_equal(got.fingerprint, wanted.fingerprint, sizeof got.fingerprint))
            return 0;
    return rc < 0 ? rc
                  : err_set(err, E_UNAUTHORIZED, "the received keys belong to another cluster");
}

static int save_unrotated(struct keys_server *k, const struct str texts[HAND_OVER_TEXTS],
                          struct err *err)
{
    int rc = parse_ca(texts[0], texts[1], &k->ca, err);
    if (rc == 0)
        rc = parse_ca(texts[2], texts[3], &k->peer_ca, err);
    if (rc == 0)
        rc = save_ca(k, &peer_ca, &k->peer_ca, err);
    /* Last: this certificate marks the hand-over as complete. */
    return rc < 0 ? rc : save_ca(k, &cluster_ca, &k->ca, err);
}

/* No key is saved unless all are valid. */
static int adopt(struct keys_server *k, struct str sealed, struct str expected, struct err *err)
{
    struct str texts[HAND_OVER_TEXTS];
    CLEANUP_SECRET_BUF struct buf plain;
    CLEANUP_CA_SET struct ca_set set = {0};
    buf_init(&plain, HAND_OVER_SEALED_MAX);
    int rc = hand_over_open(k->join_key, sealed, &plain, texts, err);
    if (rc < 0)
        return rc;
    const bool rotated = !texts[2].n;
    rc = rotated ? ca_set_parse(texts[0], &set, err) : ca_set_init(&set, texts[0], texts[2], err);
    if (rc == 0)
        rc = check_cluster(&set, expected, err);
    if (rc == 0 && !k->env->start.appliance) /* there the administrator already has one */
        rc = file_write_atomic(k->dir_fd, "kubeconfig.due", STR("admin.kubeconfig is to be left\n"),
                               0600, err);
    if (rc < 0)
        return rc;
    return rotated ? keys_rotation_apply(k, texts[0], texts[1], err)
                   : save_unrotated(k, texts, err);
}

void keys_handle_adopt(struct keys_link *l, const struct imsg_in *m)
{
    struct keys_server *k = l->server;
    struct imsg_out out;
    struct str sealed, ca;
    struct err err = {0};
    int rc = -E_FORBIDDEN;
    if (!k->join_key || !keys_allowed_sign(l->peer))
        err_set(&err, E_FORBIDDEN, "this node did not request keys");
    else if (!imsg_get(m, KEYS_TAG_MESSAGE, &sealed) || !imsg_get(m, KEYS_TAG_CA, &ca))
        rc = err_set(&err, E_SYNTAX, "malformed keys");
    else
        rc = adopt(k, sealed, ca, &err);
    if (rc < 0) {
        pki_ca_done(&k->ca);
        pki_ca_done(&k->peer_ca);
        keys_reject(l, m->id, rc, err.text);
        return;
    }
    imsg_begin(&out, k->out, sizeof k->out, KEYS_ADOPTED, m->id);
    keys_send(l, &out);
    role_exit_restart(k->env, "received the cluster's keys");
}
