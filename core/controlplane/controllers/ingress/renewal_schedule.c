/* See renewal_schedule.h. */
#include "controlplane/controllers/ingress/renewal_schedule.h"

#include "lib/base/backoff.h"

enum { MIN_BACKOFF_S = 120, LIFETIME_PER_JITTER = 30 };

static int64_t fraction_of(const struct cert_info *cert, int64_t span_s)
{
    return span_s * (cert->fingerprint[0] << 8 | cert->fingerprint[1]) / (UINT16_MAX + 1);
}

int64_t renewal_due_s(const struct cert_info *cert, int64_t window_start_s, int64_t window_end_s)
{
    const int64_t lifetime_s = cert->not_after_s - cert->not_before_s;
    if (window_end_s <= window_start_s)
        return cert->not_after_s - lifetime_s / 3 -
               fraction_of(cert, lifetime_s / LIFETIME_PER_JITTER);
    const int64_t latest_s = cert->not_after_s - lifetime_s / 10,
                  chosen_s = window_start_s + fraction_of(cert, window_end_s - window_start_s);
    return chosen_s < latest_s ? chosen_s : latest_s;
}

int64_t renewal_backoff_s(int64_t attempts, struct prng *prng)
{
    const int64_t delay_s =
        backoff_delay(MIN_BACKOFF_S, RENEWAL_MAX_BACKOFF_S, attempts > 0 ? attempts - 1 : 0);
    return backoff_jitter(delay_s, prng_next(prng));
}
