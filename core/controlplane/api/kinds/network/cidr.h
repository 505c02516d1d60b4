/* Networks in text ("10.0.0.0/8"), as fields of the API hold them. */
#ifndef API_KINDS_NETWORK_CIDR_H
#define API_KINDS_NETWORK_CIDR_H

#include "controlplane/api/write.h"
#include "lib/port/net_prefix.h"

/* KEP-4858: no leading zeros, IPv4-mapped addresses or bits behind the prefix. A value that occurs anywhere
 * in `stored` (that part of the old object, or NULL) stays valid. False: an error was added. */
bool ip_validate(struct field_errors *e, const struct field *f, struct str text, const struct json *stored);
bool cidr_validate_any(struct field_errors *e, const struct field *f, struct str text, const struct json *stored);
bool ip_validate_canonical(struct field_errors *e, const struct field *f, struct str text, const struct json *stored);
/* What upstream warns of in fields that hold an address, and in those that hold a network. */
void ip_warn(struct write *w, const struct field *f, struct str text);
void cidr_warn(struct write *w, const struct field *f, struct str text);
/* Canonical, without bits behind the prefix: as upstream demands of new fields. */
void cidr_validate(struct field_errors *e, const struct field *f, struct str text);
/* The canonical text of an address, in the arena. */
const char *ip_canonical(struct arena *a, const struct net_addr *addr);

#endif
