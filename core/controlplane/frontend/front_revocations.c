/*
 * Control refuses the requests of a revoked certificate. Front needs the list for what control does
 * not see: connections that are open already, reverse tunnels, and the certificates of kubelets.
 */
#include "controlplane/frontend/front_int.h"

void front_revocations_receive(struct front *f, const struct imsg_in *m)
{
    struct buf *text = &f->revocations_text;
    struct str part;
    uint64_t last;
    if (!buf_len(text) && !text->failed)
        buf_init(text, REVOCATION_LIST_MAX_BYTES);
    if (imsg_get(m, FRONT_TAG_BYTES, &part))
        buf_append_str(text, part);
    if (!imsg_get_u64(m, FRONT_TAG_VALUE, &last) || !last)
        return;
    const int rc = text->failed ? -E_NOMEM : revocation_list_load(&f->revocations, buf_str(text));
    front_revocations_discard_parts(f);
    if (rc == 0) {
        revocation_list_enforce(&f->revocations, &f->connections);
        return;
    }
    /* A restart closes every connection, and brings the list again. */
    err_set(&f->failure, -rc, "revoked certificates: %s", err_text(rc));
    loop_stop(f->loop);
}

void front_revocations_discard_parts(struct front *f)
{
    buf_done(&f->revocations_text);
    f->revocations_text = (struct buf){0};
}

bool front_revocations_match(struct front *f, struct http_request *r)
{
    struct cert_info cert;
    struct err err = {0};
    return f->revocations.users.count && http_request_peer_cert(r, &cert, &err) == 0 &&
           revocation_list_has_cert(&f->revocations, &cert);
}
