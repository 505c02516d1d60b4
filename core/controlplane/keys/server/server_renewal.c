/* Decides when certificates and keys are renewed: on a timer, and when the clock is stepped. */
#include "controlplane/keys/server/keys_server_int.h"

#include <stdlib.h>

#include "lib/base/log.h"

enum { RENEW_MS = 12 * 3600 * 1000, CLOCK_WATCH_MS = 10000, CLOCK_STEP_MS = 60000 };

static void renew(void *ctx)
{
    struct keys_server *k = ctx;
    keys_certificates_renew(k);
    keys_signing_rotate(k);
    loop_timer_set(k->env->loop, &k->renew_timer, RENEW_MS);
}

static int64_t clock_base_ms(struct keys_server *k)
{
    return loop_realtime_ns(k->env->loop) / 1000000 - loop_now_ms(k->env->loop);
}

/* On an ordinary host, others step the clock. On the appliance PID 1 does, and restarts this
 * process. */
static void watch_clock(void *ctx)
{
    struct keys_server *k = ctx;
    int64_t before_ms = k->clock_base_ms;
    k->clock_base_ms = clock_base_ms(k);
    loop_timer_set(k->env->loop, &k->clock_timer, CLOCK_WATCH_MS);
    if (llabs(k->clock_base_ms - before_ms) < CLOCK_STEP_MS)
        return;
    log_info("the clock was stepped: renewing certificates");
    renew(k);
}

void keys_renewal_start(struct keys_server *k)
{
    loop_timer_init(&k->renew_timer, renew, k);
    loop_timer_init(&k->clock_timer, watch_clock, k);
    k->clock_base_ms = clock_base_ms(k);
    loop_timer_set(k->env->loop, &k->renew_timer, RENEW_MS);
    if (!k->env->start.appliance)
        watch_clock(k);
}
