/* See thread.h. */
#include "lib/base/thread.h"

#include <signal.h>

int thread_start(size_t stack_bytes, void *(*fn)(void *ctx), void *ctx, pthread_t *ret_thread)
{
    pthread_attr_t attr;
    sigset_t all, before;
    int rc = pthread_attr_init(&attr);
    if (rc)
        return -err_from_errno(rc);
    sigfillset(&all);
    sigdelset(&all, SIGSYS); /* its handler logs a denied system call */
    rc = pthread_attr_setstacksize(&attr, stack_bytes);
    if (!rc)
        rc = pthread_sigmask(SIG_SETMASK, &all, &before);
    if (!rc) {
        rc = pthread_create(ret_thread, &attr, fn, ctx);
        pthread_sigmask(SIG_SETMASK, &before, NULL);
    }
    pthread_attr_destroy(&attr);
    return rc ? -err_from_errno(rc) : 0;
}
