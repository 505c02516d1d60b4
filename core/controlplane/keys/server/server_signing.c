/* Signs service account tokens, and reports the keys that verify them. */
#include "controlplane/keys/server/keys_server_int.h"

#include "lib/base/log.h"

void keys_handle_sign(struct keys_link *l, const struct imsg_in *m)
{
    struct str message;
    uint8_t sig[64];
    struct imsg_out out;
    if (!keys_allowed_sign(l->peer)) {
        keys_reject(l, m->id, -E_FORBIDDEN, "this link gets no signatures");
        return;
    }
    if (!imsg_get(m, KEYS_TAG_MESSAGE, &message) || message.n > KEYS_SIGN_MOST) {
        keys_reject(l, m->id, -E_SYNTAX, "malformed request for a signature");
        return;
    }
    uint64_t created_s = 0;
    bool named = imsg_get_u64(m, KEYS_TAG_VALUE, &created_s);
    const struct crypto_key *key =
        account_keys_find(&l->server->accounts, named ? (int64_t)created_s : 0);
    int rc = key ? crypto_sign(key, message, sig) : -E_GONE;
    if (rc < 0) {
        keys_reject(l, m->id, rc, err_text(rc));
        return;
    }
    imsg_begin(&out, l->server->out, sizeof l->server->out, KEYS_SIGNED, m->id);
    imsg_put(&out, KEYS_TAG_SIGNATURE, str_make(sig, sizeof sig));
    keys_send(l, &out);
}

static void send_info(struct keys_link *l, uint32_t id)
{
    struct imsg_out out;
    imsg_begin(&out, l->server->out, sizeof l->server->out, KEYS_INFO_IS, id);
    imsg_put(&out, KEYS_TAG_CERT, buf_str(&l->server->recovery_pem));
    imsg_put(&out, KEYS_TAG_CA, buf_str(&l->server->ca.trust_pem));
    imsg_put(&out, KEYS_TAG_CA_SET, buf_str(&l->server->ca_set));
    imsg_put(&out, KEYS_TAG_PUBLIC, buf_str(&l->server->accounts.public_pem));
    imsg_put_u64(&out, KEYS_TAG_VALUE, (uint64_t)l->server->accounts.created_s);
    keys_backups_put_info(l, &out);
    keys_send(l, &out);
}

/* The response is sent again whenever its content changes. */
void keys_handle_info(struct keys_link *l, const struct imsg_in *m)
{
    l->info_id = m->id;
    send_info(l, m->id);
}

void keys_info_announce(struct keys_server *k)
{
    for (int i = 0; i < ROLE__COUNT; i++)
        if (k->links[i].fd >= 0 && k->links[i].info_id)
            send_info(&k->links[i], k->links[i].info_id);
}

/* rc: of account_keys_turn or account_keys_rotate. */
static void report_rotation(struct keys_server *k, int rc, const struct err *err)
{
    if (rc < 0)
        log_err("cannot rotate the service account key: %s", err->text);
    if (rc > 0)
        keys_info_announce(k);
}

void keys_handle_rotate(struct keys_link *l, const struct imsg_in *m)
{
    struct keys_server *k = l->server;
    struct err err = {0};
    uint64_t created_s;
    if (!keys_allowed_sign(l->peer))
        keys_reject(l, m->id, -E_FORBIDDEN, "this link may not rotate keys");
    else if (imsg_get_u64(m, KEYS_TAG_VALUE, &created_s) &&
             created_s == (uint64_t)k->accounts.created_s)
        report_rotation(k, account_keys_rotate(&k->accounts, k->dir_fd, keys_now_s(k), &err), &err);
}

void keys_signing_rotate(struct keys_server *k)
{
    struct err err = {0};
    report_rotation(k, account_keys_turn(&k->accounts, k->dir_fd, keys_now_s(k), &err), &err);
}
