/* When a certificate is renewed, and when a failed order is retried. Times are Unix seconds. */
#ifndef CTL_INGRESS_RENEWAL_SCHEDULE_H
#define CTL_INGRESS_RENEWAL_SCHEDULE_H

#include "lib/base/prng.h"
#include "lib/port/crypto.h"

enum { RENEWAL_MAX_BACKOFF_S = 6 * 3600 };

/* A time in the CA's suggested window (RFC 9773), but no later than 90% of the lifetime. Without a
 * window (end <= start), shortly before two thirds of the lifetime. The jitter is derived from the
 * fingerprint, so every control-plane node arrives at the same time. */
int64_t renewal_due_s(const struct cert_info *cert, int64_t window_start_s, int64_t window_end_s);
/* The delay after that many consecutive attempts (>= 1): 2 minutes, doubling up to
 * RENEWAL_MAX_BACKOFF_S, less a random part of up to a quarter. */
int64_t renewal_backoff_s(int64_t attempts, struct prng *prng);

#endif
