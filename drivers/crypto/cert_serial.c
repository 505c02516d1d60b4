/* See cert_serial.h. */
#include "drivers/crypto/cert_serial.h"

#include "lib/port/crypto.h"

#define MARKER "KSN"

enum { TIME_AT = sizeof MARKER - 1, TIME_BYTES = 5 };

void cert_serial(int64_t issued_s, uint8_t ret_serial[CERT_SERIAL_BYTES])
{
    const uint64_t seconds = issued_s > 0 ? (uint64_t)issued_s : 0;
    crypto_random(ret_serial, CERT_SERIAL_BYTES);
    memcpy(ret_serial, MARKER, TIME_AT);
    for (int i = 0; i < TIME_BYTES; i++)
        ret_serial[TIME_AT + i] = (uint8_t)(seconds >> (8 * (TIME_BYTES - 1 - i)));
}

int64_t cert_serial_issued_s(struct str serial, int64_t not_before_s)
{
    int64_t seconds = 0;
    if (serial.n != CERT_SERIAL_BYTES || !str_starts(serial, STR(MARKER)))
        return not_before_s;
    for (int i = 0; i < TIME_BYTES; i++)
        seconds = seconds << 8 | (uint8_t)serial.p[TIME_AT + i];
    return seconds ? seconds : not_before_s;
}
