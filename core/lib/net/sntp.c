/* See sntp.h. */
#include "lib/net/sntp.h"

#include "lib/net/octets.h"

enum { VERSION = 4 << 3, MODE_CLIENT = 3, MODE_SERVER = 4, LEAP_UNKNOWN = 3, MAX_STRATUM = 15 };
enum { STRATUM = 1, REFERENCE_ID = 12, ORIGINATE = 24, RECEIVE = 32, TRANSMIT = 40 }; /* offsets */

static uint64_t get64(const char *p)
{
    return (uint64_t)octets_get32(p) << 32 | octets_get32(p + 4);
}

/* Seconds count from 1900, and wrap to 0 in 2036. */
static int64_t unix_ns(uint64_t timestamp)
{
    int64_t seconds = (int64_t)(timestamp >> 32) + (timestamp >> 63 ? 0 : 0x100000000) - 2208988800;
    return seconds * 1000000000 + (int64_t)((timestamp & UINT32_MAX) * 1000000000 >> 32);
}

void sntp_request(uint64_t nonce, unsigned char ret_message[SNTP_BYTES])
{
    memset(ret_message, 0, SNTP_BYTES);
    ret_message[0] = VERSION | MODE_CLIENT;
    octets_set32(ret_message + TRANSMIT, (uint32_t)(nonce >> 32));
    octets_set32(ret_message + TRANSMIT + 4, (uint32_t)nonce);
}

static enum sntp_status status_of(struct str m)
{
    unsigned stratum = (unsigned char)m.p[STRATUM], leap = (unsigned char)m.p[0] >> 6;
    struct str code = str_make(m.p + REFERENCE_ID, 4);
    if (stratum == 0 && str_is(code, "RATE"))
        return SNTP_RATE;
    if (stratum == 0 && (str_is(code, "DENY") || str_is(code, "RSTR")))
        return SNTP_DENY;
    if (stratum == 0 || stratum > MAX_STRATUM || leap == LEAP_UNKNOWN || !get64(m.p + TRANSMIT))
        return SNTP_UNSYNCHRONIZED;
    return SNTP_OK;
}

int sntp_parse(struct str m, uint64_t nonce, int64_t round_trip_ns,
               struct sntp_response *ret_response)
{
    if (m.n < SNTP_BYTES || (m.p[0] & 7) != MODE_SERVER || get64(m.p + ORIGINATE) != nonce)
        return -E_SYNTAX;
    int64_t sent_ns = unix_ns(get64(m.p + TRANSMIT));
    int64_t held_ns = sent_ns - unix_ns(get64(m.p + RECEIVE));
    if (held_ns < 0 || held_ns > round_trip_ns) /* a coarse clock, or no receive timestamp */
        held_ns = 0;
    int64_t one_way_ns = (round_trip_ns - held_ns) / 2;
    *ret_response = (struct sntp_response){status_of(m), sent_ns + one_way_ns, one_way_ns};
    return 0;
}
