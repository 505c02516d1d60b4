/* See host_notes.h. */
#include "controlplane/api/host_notes.h"

#include "lib/port/fd.h"
#include "lib/port/file.h"
#include "lib/port/host_feature.h"
#include "lib/port/zone_dir.h"

enum { PERIOD_MS = 10 * 1000 };

static void report(struct api *api, enum host_feature_id id, bool missing)
{
    const struct host_feature *f = host_feature_get(id);
    if (missing)
        api_problem_set(api, f->name, API_WARNING, "the host lacks %s (%s): %s", f->name, f->effect,
                        f->remedy);
    else
        api_problem_clear(api, f->name);
}

static void check(void *ctx)
{
    struct host_notes *h = ctx;
    int fd;
    const int rc = file_open_authorities(&fd);
    if (rc == 0)
        fd_close(fd);
    report(h->api, HOST_CA_BUNDLE, rc == -E_NOT_FOUND);
    report(h->api, HOST_TIME_ZONES, !zone_dir_is_installed());
    loop_timer_set(h->loop, &h->timer, PERIOD_MS);
}

void host_notes_start(struct host_notes *h, struct api *api, struct loop *loop)
{
    *h = (struct host_notes){.api = api, .loop = loop};
    loop_timer_init(&h->timer, check, h);
    check(h);
}

void host_notes_stop(struct host_notes *h)
{
    if (h->loop)
        loop_timer_cancel(h->loop, &h->timer);
}
