/*
 * Exec, attach and port-forward for clients of the CRI: a URL on loopback that works once, within a
 * minute, without a certificate. The port is open only while tickets are out.
 */
#ifndef NODE_SERVER_TICKETS_H
#define NODE_SERVER_TICKETS_H

#include "node/types.h"

enum { TICKET_URL_BYTES = 128 };

struct tickets;

struct ticket_target {
    const char *pod_uid, *container_id; /* without a container: port-forward */
    bool exec;                          /* or attach */
    struct str query;                   /* as port 10250 takes it */
};

int tickets_issue(struct server *s, const struct ticket_target *t, char ret_url[TICKET_URL_BYTES],
                  struct err *err) MUST_CHECK;
void tickets_free(struct tickets *all); /* accepts NULL */

#endif
