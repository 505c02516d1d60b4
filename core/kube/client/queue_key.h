/* The keys of a work queue (queue.h). */
#ifndef CLIENT_QUEUE_KEY_H
#define CLIENT_QUEUE_KEY_H

#include "lib/base/str.h"

/* Of a key that ends in NAMESPACE/NAME; otherwise empty. */
struct str queue_key_namespace(const char *key);

#endif
