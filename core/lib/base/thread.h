/* A thread beside the loop's, for work that waits (disks). Signals stay with the loop's thread. */
#ifndef BASE_THREAD_H
#define BASE_THREAD_H

#include <pthread.h>
#include <stddef.h>

#include "lib/base/err.h"

/* Runs fn(ctx) until it returns; to be joined. A stack is small, so its size is given. */
int thread_start(size_t stack_bytes, void *(*fn)(void *ctx), void *ctx, pthread_t *ret_thread) MUST_CHECK;

#endif
