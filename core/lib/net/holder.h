/*
 * The name under which a client holds shared resources (lib/base/share.h):
 *
 *   address IP           it has not authenticated
 *   namespace NAME       a service account, of which a tenant can make any number
 *   user NAME
 *   node NAME            a kubelet or its DNS server
 *   administrator NAME   a member of system:masters
 *   the control plane
 */
#ifndef WIRE_HOLDER_H
#define WIRE_HOLDER_H

#include "lib/base/str.h"

#define HOLDER_CONTROL_PLANE "the control plane"

enum { HOLDER_BYTES = 96 };

struct holder_name {
    char text[HOLDER_BYTES]; /* printable ASCII; a name that had to be changed ends with its hash */
};

struct cert_info;
struct net_addr;

struct holder_name holder_of_address(const struct net_addr *address);
/* The same from "192.0.2.1:80" or "[2001:db8::1]:80". */
struct holder_name holder_of_endpoint(struct str endpoint);
struct holder_name holder_of_namespace(struct str name);
struct holder_name holder_of_user(const char *name, const char *const *groups, size_t group_count);
struct holder_name holder_of_certificate(const struct cert_info *cert);

bool holder_is_address(const char *holder);
bool holder_is_namespace(const char *holder);
/* How far this holder may overfill a pool: nodes by an eighth, administrators and the control plane
 * by a quarter. 0 for others, and for one that already holds a sixteenth. */
uint64_t holder_reserve(const char *holder, uint64_t capacity, uint64_t held);
/* share_allows, or the reserve. */
bool holder_allows(const char *holder, uint64_t capacity, uint64_t used, uint64_t held,
                   uint64_t amount);

#endif
