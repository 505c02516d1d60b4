/* See image_role.h. The socket blocks: these roles do one thing at a time. */
#include "node/image_store/image_role.h"

#include "lib/port/fd.h"
#include "lib/port/hash/sha512.h"

int image_role_receive(unsigned char *buffer, struct imsg_in *ret_m, struct err *err)
{
    int rc;
    do {
        rc = fd_wait_readable(IMAGE_ROLE_SOCKET, -1);
        if (rc == 0)
            rc = imsg_recv(IMAGE_ROLE_SOCKET, buffer, LIMIT_IMSG_BYTES, ret_m);
    } while (rc == -E_AGAIN);
    return rc < 0 ? err_set(err, -rc, "no message from runtime: %s", err_text(rc)) : 0;
}

int image_role_send(const struct imsg_out *m, struct err *err)
{
    int rc = m->failed ? -E_TOO_LARGE : imsg_send(IMAGE_ROLE_SOCKET, m);
    return rc < 0 ? err_set(err, -rc, "cannot respond to runtime: %s", err_text(rc)) : 0;
}

void image_role_fail(const struct err *err)
{
    unsigned char buffer[1024];
    struct imsg_out m;
    imsg_begin(&m, buffer, sizeof buffer, IMAGE_FAILED, 0);
    imsg_put_u64(&m, IMAGE_TAG_CODE, (uint64_t)(err->code ? err->code : E_INTERNAL));
    imsg_put_cstr(&m, IMAGE_TAG_TEXT, err->text);
    (void)!image_role_send(&m, NULL); /* who does not listen learns it from our end */
}

void image_role_put_digest(struct imsg_out *m, uint8_t tag, const char *digest)
{
    uint8_t raw[SHA512_BYTES];
    const struct str hex = str_of(digest + strlen("sha256:"));
    if (hex.n > 2 * sizeof raw || hex_decode(raw, hex.n / 2, hex) < 0)
        m->failed = true;
    else
        imsg_put(m, tag, str_make(raw, hex.n / 2));
}
