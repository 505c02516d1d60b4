/*
 * Certifies the public key that the supervisor found on the boot partition, for an owner who has
 * lost all credentials. Only the supervisor can ask for this. Control learns of the certificate
 * with KEYS_INFO_IS, records it, and serves it.
 */
#include "controlplane/keys/server/keys_server_int.h"

#include "lib/base/log.h"
#include "lib/port/credentials.h"
#include "lib/port/fd.h"
#include "lib/port/file.h"

static int certify(struct keys_server *k, int fd, struct buf *out, struct err *err)
{
    CLEANUP_FREE char *text = mem_alloc(KEYS_FILE_MAX);
    struct crypto_key *key = NULL;
    size_t n;
    int rc = text ? file_read_fd(fd, text, KEYS_FILE_MAX, &n, err)
                  : err_set(err, E_NOMEM, "out of memory");
    if (rc < 0)
        return rc;
    if (str_find(str_make(text, n), STR("PRIVATE KEY")) >= 0)
        return err_set(err, E_INVALID,
                       "it is a private key; generate another, and copy only its public half");
    if ((rc = crypto_key_parse(str_make(text, n), &key, err)) < 0)
        return err_wrap(err, rc, "expected a P-256 public key in PEM");
    rc = pki_issue_recovery(&k->ca, key, keys_now_s(k), out, err);
    crypto_key_free(key);
    return rc;
}

void keys_recovery_handle(struct keys_server *k, struct imsg_in *m)
{
    struct imsg_out response;
    struct err err = {0};
    struct buf certificate;
    const int fd = imsg_take_fd(m);
    if (fd < 0)
        return;
    buf_init(&certificate, KEYS_FILE_MAX);
    const int rc = certify(k, fd, &certificate, &err);
    fd_close(fd);
    if (rc < 0) {
        buf_done(&certificate);
        err_wrap(&err, rc, RECOVERY_FILE " is refused");
        log_err("%s", err.text);
    } else {
        log_warn("issued an administrator's certificate for " RECOVERY_FILE);
        buf_done(&k->recovery_pem);
        k->recovery_pem = certificate;
        keys_info_announce(k);
    }
    imsg_begin(&response, k->out, sizeof k->out, MSG_RECOVERY, 0);
    imsg_put_cstr(&response, TAG_TEXT, rc < 0 ? err.text : "");
    role_env_send(k->env, &response);
}
