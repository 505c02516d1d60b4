/*
 * A work queue of keys: a key waits once however often it is added, is worked on by one worker at
 * a time, and comes back after a failure with back-off (5 ms doubling to 1,000 s, as upstream's
 * default controller rate limiter).
 *
 * Namespaces take turns. A key that has one ends in NAMESPACE/NAME.
 */
#ifndef CLIENT_QUEUE_H
#define CLIENT_QUEUE_H

#include "lib/loop/loop.h"
#include "lib/base/str.h"

struct queue;

/* work is called from the loop; it must end in queue_done for that key, now or later. At most
 * `workers` keys are out at once. If that is more than 1, a namespace without any may start one more. */
int queue_new(struct loop *l, unsigned workers, void (*work)(void *ctx, const char *key), void *ctx,
              struct queue **ret_queue) MUST_CHECK;
void queue_free(struct queue *q);
void queue_add(struct queue *q, const char *key); /* added while out: works again after queue_done */
void queue_add_after(struct queue *q, const char *key, int64_t delay_ms);
/* rc 0: back-off is forgotten; else the key comes back after its back-off. */
void queue_done(struct queue *q, const char *key, int rc);
/* No key is started for that long. */
void queue_pause(struct queue *q, int64_t delay_ms);
size_t queue_len(const struct queue *q);

#endif
