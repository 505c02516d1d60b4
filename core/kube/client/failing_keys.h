/*
 * The keys of one controller that keep failing, as problems in health
 * (lib/loop/failure_reporter.h).
 *
 *   unknown --fails--> failing --for FAILING_MS and FAILING_ATTEMPTS--> reported
 *      ^------------------'---------------succeeds------------------------'
 *
 * A message names the oldest key of a namespace with its error, and counts the others. There is one
 * for the keys without a namespace, one each for the first FAILING_NAMESPACES namespaces, and one
 * that counts the rest. So no namespace can hide another's failure by having many.
 *
 * The queue's backoff would keep a message for minutes after its cause has gone. So a named key is
 * retried every FAILING_RETRY_MS, and all reported keys are once one of them has succeeded.
 *
 * While nothing fails, this has no timer and allocates nothing.
 */
#ifndef CLIENT_FAILING_KEYS_H
#define CLIENT_FAILING_KEYS_H

#include "kube/client/queue.h"
#include "lib/base/map.h"

enum {
    FAILING_MS = 30 * 1000,
    FAILING_ATTEMPTS = 5,
    FAILING_RETRY_MS = 15 * 1000,
    FAILING_NAMESPACES = 3,
    FAILING_RESOURCE_BYTES = 64,
    FAILING_ERROR_BYTES = 512,
};

struct failing_keys {
    struct loop *loop;
    struct queue *queue;
    const char *controller;
    struct map by_key;
    struct list reported; /* the oldest first */
    bool recovered;       /* a reported key has succeeded since the messages were written */
    struct loop_timer timer;
};

/* The queue and the name outlive it. Without a queue (NULL), the caller retries by itself, and
 * removes a key whose work is no longer wanted. */
void failing_keys_init(struct failing_keys *f, struct loop *l, struct queue *q,
                       const char *controller);
/* Clears its messages. Accepts one that is only zeroed. */
void failing_keys_done(struct failing_keys *f);

/* resource: the plural of the key's kind, or "". Without memory, this failure is not counted. */
void failing_keys_add(struct failing_keys *f, const char *key, const char *resource,
                      const char *error);
void failing_keys_remove(struct failing_keys *f, const char *key);

#endif
