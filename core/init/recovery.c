/* See recovery.h. */
#include "init/recovery.h"

void recovery_request(struct supervisor *s, int fd)
{
    unsigned char buffer[64];
    struct imsg_out m;
    imsg_begin(&m, buffer, sizeof buffer, MSG_RECOVERY, 0);
    imsg_put_fd(&m, fd);
    supervisor_send(s, ROLE_KEYS, &m);
}

struct str recovery_refusal(const struct imsg_in *m)
{
    struct str text;
    return imsg_get(m, TAG_TEXT, &text) ? text : STR("");
}
