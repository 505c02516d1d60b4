/*
 * Deletes the conntrack entries of TCP connections that a Service's backend has not replied to.
 * Such an entry takes each retransmitted SYN to that backend, and each new connection from the same
 * port, also after the backend has been removed.
 *
 * A sweep finds the unanswered connections to the addresses whose rules have changed, and the next
 * deletes those that are still unanswered. So no handshake in progress loses its NAT, and a change
 * does not wait for the kernel to read its whole table.
 */
#ifndef DRIVERS_RULES_UNANSWERED_H
#define DRIVERS_RULES_UNANSWERED_H

#include "lib/base/map.h"
#include "lib/loop/loop.h"
#include "lib/port/rules.h"

enum { UNANSWERED_SWEEP_MS = 500 };

struct unanswered {
    struct loop *loop;
    struct loop_timer timer;
    struct map targets[2], suspects[2]; /* IPv4, IPv6 */
};

void unanswered_init(struct unanswered *u, struct loop *loop);
void unanswered_done(struct unanswered *u);
/* After each rules_apply. Failures are logged. */
void unanswered_note_change(struct unanswered *u, const struct rules_table *t);

#endif
