/* What may still be created when the store has reached its quota, and how the owner hears of it. */
#ifndef MAIN_CONTROL_QUOTA_RESERVE_H
#define MAIN_CONTROL_QUOTA_RESERVE_H

#include "store/store.h"

extern const struct store_reserved quota_reserve[]; /* for store_options.quota_reserved */

/* A store_alarm_fn for `keelson health`. */
void quota_report(void *api, bool reached, const char *message);

#endif
