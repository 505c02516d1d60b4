/* See recovery.h. */
#include "machine/init/recovery.h"

#include <unistd.h>

#include "lib/base/log.h"
#include "lib/port/credentials.h"
#include "lib/port/file.h"

enum { OFFER_MS = 60 * 60 * 1000 };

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

void recovery_offer_open(struct recovery_offer *r, const struct supervisor *s)
{
    if (r->pending || file_open(FILE_HERE, RECOVERY_COPY, &r->fd, NULL) < 0)
        return;
    if (!s->start.with_control) {
        log_err(RECOVERY_FILE " is ignored: only a control plane node can issue a certificate");
        close(r->fd);
        return;
    }
    r->pending = true;
}

void recovery_offer_send(struct recovery_offer *r, struct supervisor *s)
{
    if (r->pending && r->until_ms && loop_now_ms(s->o.loop) > r->until_ms) {
        r->pending = false;
        close(r->fd);
    }
    if (r->pending)
        recovery_request(s, r->fd);
}

bool recovery_offer_accepted(struct recovery_offer *r, const struct supervisor *s)
{
    if (!r->pending || r->until_ms)
        return false;
    r->until_ms = loop_now_ms(s->o.loop) + OFFER_MS;
    return true;
}
