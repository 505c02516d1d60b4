/*
 * Divides node ports and cluster IPs among namespaces by the rule of lib/base/share.h. Each
 * protocol and each address family is one pool, counted from the keys that service_alloc.c stores.
 */
#ifndef API_KINDS_NETWORK_SERVICE_SHARES_H
#define API_KINDS_NETWORK_SERVICE_SHARES_H

#include "controlplane/api/write.h"

#define IP_KEYS   "/alloc/clusterips/"
#define PORT_KEYS "/alloc/nodeports/"

struct reservations {
    struct str *keys; /* sorted */
    size_t count;
};

/* Adds a field error if the Service grows, and takes its namespace beyond its share of a pool. */
void service_shares_check(struct write *w, const struct reservations *held,
                          const struct reservations *wanted);
/* Tells health if the new status says that the namespace is over its share of an AddressPool. */
void service_shares_note_status(struct write *w);

#endif
