/* What the roles `pull` and `unpack` have in common: their socket and their last words. */
#ifndef IMAGE_IMAGE_ROLE_H
#define IMAGE_IMAGE_ROLE_H

#include "lib/base/buf.h"
#include "node/image_store/image_msg.h"

enum { IMAGE_ROLE_SOCKET = 3 };

/* Waits for a message. -E_CLOSED: `runtime` wants no more. buffer: LIMIT_IMSG_BYTES. */
int image_role_receive(unsigned char *buffer, struct imsg_in *ret_m, struct err *err) MUST_CHECK;
int image_role_send(const struct imsg_out *m, struct err *err) MUST_CHECK;
void image_role_fail(const struct err *err); /* IMAGE_FAILED */

/* Puts the bytes of a valid digest: as text, those of the deepest image would not fit a message. */
void image_role_put_digest(struct imsg_out *m, uint8_t tag, const char *digest);

#endif
