/*
 * Who may have a node's name. A name carries the node's rights: the Secrets of its pods, its
 * NodeConfigurations, and the connections to its kubelet.
 *
 *   the name is that of                   requests for its certificate   requested certificates
 *   a Member, or this API server's node   are refused                    are refused
 *   a Node with the control plane label   only renewals                  work
 *   a worker that renews its Lease        only renewals                  work
 *
 * A control plane node never requests a certificate: it has the CA (lib/port/credentials.h). So the
 * first row holds also for what was issued before the name became a control plane node's;
 * revocations.h enforces that. The other rows do not bind users who may approve such requests.
 *
 * These functions are steps of a write (write.h). They respond with 409, which a joining machine
 * shows on its console and retries.
 */
#ifndef API_AUTH_NODE_NAMES_H
#define API_AUTH_NODE_NAMES_H

#include "controlplane/api/write.h"

#define MEMBERS_KEY     "/machine.keelson.dev/members/"
#define MEMBERS_KEY_END "/machine.keelson.dev/members0"

/* For a new CertificateSigningRequest of one of the cluster's signers. */
int node_name_check_request(struct write *w, const char *common_name, bool may_approve);
/* For a new Member, which would cut off a running worker of the same name. */
int node_name_check_member(struct write *w);
/* For a node's own Lease. With a Member's disk ID, a worker would pass for that node under a new
 * name, and get its volumes and its Member (controlplane/controllers/nodes/node_rename.c). This one
 * responds with 403.
 */
int node_name_check_lease(struct write *w);

#endif
