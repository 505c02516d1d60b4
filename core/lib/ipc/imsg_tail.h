/*
 * Messages that end with bytes of the caller, which are not copied into the message's buffer first.
 */
#ifndef LINK_IMSG_TAIL_H
#define LINK_IMSG_TAIL_H

#include "lib/ipc/role_link.h"

/* Puts the tag and the length of the last field. Its bytes are the tail. */
void imsg_put_tail_head(struct imsg_out *m, uint8_t tag, size_t size_bytes);

/* As imsg_send and role_link_send. */
int imsg_send_with_tail(int sock, const struct imsg_out *m, struct str tail) MUST_CHECK;
int role_link_send_with_tail(struct role_link *k, const struct imsg_out *m,
                             struct str tail) MUST_CHECK;

#endif
