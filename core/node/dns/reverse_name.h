/* Names below in-addr.arpa (RFC 1035, 3.5) and ip6.arpa (RFC 3596, 2.5), as prefixes. */
#ifndef DNS_REVERSE_NAME_H
#define DNS_REVERSE_NAME_H

#include "lib/port/net_prefix.h"

enum { REVERSE_KEY_BYTES = 34 };

/* name: in lower case, without a final dot. Each label adds 8 bits, or 4 for IPv6. False for any
 * other name, also the two domains themselves. */
bool reverse_name_parse(const char *name, struct net_prefix *ret_prefix);
bool reverse_is_address(const struct net_prefix *p); /* it has all bits */
struct net_prefix reverse_of_address(const struct net_addr *a);
/* For an ordered index. Keys sort by family and address, and that of a prefix begins the keys of
 * all its addresses. Returns ret_key. */
const char *reverse_key(const struct net_prefix *p, char ret_key[REVERSE_KEY_BYTES]);

#endif
