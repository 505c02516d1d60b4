/* The Retry-After header (RFC 9110, section 10.2.3). */
#ifndef WIRE_HTTP_RETRY_AFTER_H
#define WIRE_HTTP_RETRY_AFTER_H

#include "lib/base/str.h"

/* An HTTP date, in seconds since 1970. False: it is none, and *ret_s is unchanged. */
bool http_date_parse(struct str s, int64_t *ret_s);

/* How long to wait, for a number of seconds or an HTTP date in any of its three formats; -1 if the
 * value is neither. A date counts from `date`, the response's Date header, so that a wrong clock
 * does not matter; if that is absent or invalid, from now_s, in seconds since 1970. */
int64_t retry_after_ms(struct str value, struct str date, int64_t now_s);

#endif
