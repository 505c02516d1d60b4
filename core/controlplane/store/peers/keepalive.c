/* See keepalive.h. */
#include "controlplane/store/peers/keepalive.h"

#include <time.h>

#include "lib/base/log.h"
#include "lib/base/thread.h"

enum { STACK_BYTES = 128 * 1024 };

void keepalive_init(struct keepalive *k, struct store_transport transport, bool threaded)
{
    pthread_condattr_t monotonic;
    *k = (struct keepalive){.transport = transport, .threaded = threaded};
    pthread_mutex_init(&k->lock, NULL);
    pthread_condattr_init(&monotonic);
    pthread_condattr_setclock(&monotonic, CLOCK_MONOTONIC);
    pthread_cond_init(&k->wake, &monotonic);
    pthread_condattr_destroy(&monotonic);
}

void keepalive_poll(struct keepalive *k)
{
    pthread_mutex_lock(&k->lock);
    const struct keepalive_message m = k->message;
    const bool due = k->polls < KEEPALIVE_MAX_MS / KEEPALIVE_PERIOD_MS && k->polls++ > 0;
    pthread_mutex_unlock(&k->lock);
    for (unsigned i = 0; due && i < m.count; i++)
        k->transport.ops->send_now(k->transport.ctx, m.to[i], str_make(m.bytes, sizeof m.bytes));
}

/* False: the thread shall end. */
static bool wait_period(struct keepalive *k)
{
    struct timespec until;
    clock_gettime(CLOCK_MONOTONIC, &until);
    until.tv_nsec += KEEPALIVE_PERIOD_MS * 1000000L;
    until.tv_sec += until.tv_nsec / 1000000000;
    until.tv_nsec %= 1000000000;
    pthread_mutex_lock(&k->lock);
    while (!k->stop && pthread_cond_timedwait(&k->wake, &k->lock, &until) == 0)
        continue;
    const bool stop = k->stop;
    pthread_mutex_unlock(&k->lock);
    return !stop;
}

static void *run(void *ctx)
{
    while (wait_period(ctx))
        keepalive_poll(ctx);
    return NULL;
}

void keepalive_set(struct keepalive *k, const struct keepalive_message *message)
{
    if (!k->transport.ops || !k->transport.ops->send_now)
        return;
    pthread_mutex_lock(&k->lock);
    k->message = *message;
    k->polls = 0;
    pthread_mutex_unlock(&k->lock);
    if (!message->count || !k->threaded || k->started)
        return;
    const int rc = thread_start(STACK_BYTES, run, k, &k->thread);
    if (rc < 0 && !k->start_failed)
        log_err("cannot start the heartbeat thread yet, so load may cause elections: %s",
                err_text(rc));
    k->started = rc == 0;
    k->start_failed = rc < 0;
}

void keepalive_done(struct keepalive *k)
{
    pthread_mutex_lock(&k->lock);
    k->stop = true;
    pthread_cond_signal(&k->wake);
    pthread_mutex_unlock(&k->lock);
    if (k->started)
        pthread_join(k->thread, NULL);
    pthread_cond_destroy(&k->wake);
    pthread_mutex_destroy(&k->lock);
}
