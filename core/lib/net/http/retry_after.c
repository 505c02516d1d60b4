/* See retry_after.h. */
#include "lib/net/http/retry_after.h"

#include <time.h>

bool http_date_parse(struct str s, int64_t *ret_s)
{
    static const char *const formats[] = {"%a, %d %b %Y %H:%M:%S GMT", "%a, %d-%b-%y %H:%M:%S GMT",
                                          "%a %b %d %H:%M:%S %Y"};
    char text[48];
    if (!s.n || !str_copy(text, sizeof text, s))
        return false;
    for (size_t i = 0; i < sizeof formats / sizeof formats[0]; i++) {
        struct tm t = {0};
        const char *end = strptime(text, formats[i], &t);
        if (end && !*end) {
            *ret_s = timegm(&t);
            return true;
        }
    }
    return false;
}

int64_t retry_after_ms(struct str value, struct str date, int64_t now_s)
{
    int64_t seconds = 0, at_s;
    size_t digits = 0;
    for (; digits < value.n && value.p[digits] >= '0' && value.p[digits] <= '9'; digits++)
        if (seconds < INT32_MAX)
            seconds = seconds * 10 + (value.p[digits] - '0');
    if (digits && digits == value.n)
        return seconds * 1000;
    if (!http_date_parse(value, &at_s))
        return -1;
    http_date_parse(date, &now_s);
    return at_s > now_s ? (at_s - now_s) * 1000 : 0;
}
