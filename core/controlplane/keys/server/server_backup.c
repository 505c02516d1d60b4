/* Provides the encryption keys of backups. */
#include "controlplane/keys/server/keys_server_int.h"

#include "controlplane/keys/backup_key.h"
#include "lib/base/log.h"

enum { DERIVE_POLL_MS = 20 };

static void send_backup_keys(struct keys_link *l, uint32_t id)
{
    struct keys_server *k = l->server;
    struct imsg_out out;
    struct err err = {0};
    CLEANUP_BUF struct buf seal;
    buf_init(&seal, LIMIT_IMSG_BYTES);
    int rc = keys_backup_seal(&k->backup, k->dir_fd, &seal, &err);
    if (rc < 0) {
        keys_reject(l, id, rc, err.text);
        return;
    }
    imsg_begin(&out, k->out, sizeof k->out, KEYS_BACKUP_SEAL, id);
    imsg_put(&out, KEYS_TAG_MESSAGE, buf_str(&seal));
    keys_send(l, &out);
    if (seal.data)
        mem_wipe(seal.data, seal.cap);
}

/* Requests that arrive while the key is being derived wait for it. */
static void derive(void *ctx)
{
    struct keys_server *k = ctx;
    int rc = keys_backup_derive(&k->backup);
    if (rc == -E_AGAIN) {
        loop_timer_set(k->env->loop, &k->derive_timer, DERIVE_POLL_MS);
        return;
    }
    for (size_t i = 0; i < k->backup_request_count; i++)
        if (rc < 0)
            keys_reject(k->backup_requests[i].link, k->backup_requests[i].id, rc,
                        "deriving the backup key: out of memory");
        else
            send_backup_keys(k->backup_requests[i].link, k->backup_requests[i].id);
    k->backup_request_count = 0;
}

void keys_handle_backup(struct keys_link *l, const struct imsg_in *m)
{
    struct keys_server *k = l->server;
    if (!keys_allowed_sign(l->peer))
        keys_reject(l, m->id, -E_FORBIDDEN, "this link may not request backup keys");
    else if (k->backup_request_count == KEYS_BACKUPS_MAX)
        keys_reject(l, m->id, -E_BUSY, "too many backups at once");
    else {
        k->backup_requests[k->backup_request_count++] = (struct keys_backup_request){l, m->id};
        derive(k);
    }
}

/* Without the key only those backups fail that need it. */
void keys_backups_put_info(struct keys_link *l, struct imsg_out *info)
{
    uint8_t key[SHA256_BYTES];
    struct err err = {0};
    if (!keys_allowed_sign(l->peer))
        return;
    imsg_put_u64(info, KEYS_TAG_HAS_PASSPHRASE, l->server->backup.there);
    if (backup_key_open(l->server->dir_fd, key, &err) < 0)
        log_err("backups cannot be encrypted at rest: %s", err.text);
    else
        imsg_put(info, KEYS_TAG_BACKUP_KEY, str_make(key, sizeof key));
    mem_wipe(key, sizeof key);
}

int keys_backups_open(struct keys_server *k, struct err *err)
{
    loop_timer_init(&k->derive_timer, derive, k);
    return keys_backup_open(&k->backup, role_env_socket(k->env, ROLE_SOCKET_PASSPHRASE), err);
}

void keys_backups_unlink(struct keys_link *l)
{
    struct keys_server *k = l->server;
    size_t kept = 0;
    for (size_t i = 0; i < k->backup_request_count; i++)
        if (k->backup_requests[i].link != l)
            k->backup_requests[kept++] = k->backup_requests[i];
    k->backup_request_count = kept;
}
