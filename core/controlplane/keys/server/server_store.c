/* Wraps and unwraps the store's encryption keys. */
#include "controlplane/keys/server/keys_server_int.h"

static int unwrap_store_keys(struct keys_server *k, const struct imsg_in *m, struct seal_keys *keys,
                             struct err *err)
{
    struct str packed;
    uint64_t renew, made_s;
    if (!imsg_get(m, KEYS_TAG_MESSAGE, &packed) || store_keys_unpack(packed, false, keys) < 0 ||
        !imsg_get_u64(m, KEYS_TAG_VALUE, &renew) || !imsg_get_u64(m, KEYS_TAG_SECONDS, &made_s) ||
        made_s > INT64_MAX)
        return err_set(err, E_SYNTAX, "malformed keys of the store");
    return wrap_keys_answer(&k->wraps, keys, renew != 0, (int64_t)made_s, keys_now_s(k), err);
}

void keys_handle_store(struct keys_link *l, const struct imsg_in *m)
{
    struct imsg_out out;
    struct err err = {0};
    struct seal_keys *keys = mem_alloc(sizeof *keys);
    CLEANUP_BUF struct buf packed;
    buf_init(&packed, LIMIT_IMSG_BYTES);
    int rc = !keys_allowed_sign(l->peer)
                 ? err_set(&err, E_FORBIDDEN, "this link does not get the store's keys")
             : !keys ? err_set(&err, E_NOMEM, "out of memory")
                     : unwrap_store_keys(l->server, m, keys, &err);
    if (rc == 0) {
        store_keys_pack(keys, true, &packed);
        imsg_begin(&out, l->server->out, sizeof l->server->out, KEYS_STORE_IS, m->id);
        imsg_put(&out, KEYS_TAG_MESSAGE, buf_str(&packed));
        keys_send(l, &out);
    } else {
        keys_reject(l, m->id, rc, err.text);
    }
    if (packed.data)
        mem_wipe(packed.data, packed.cap);
    mem_free_secret(keys, sizeof *keys);
}
