/*
 * Keeps the rules of `firewall:` in step with the running configuration. A child adds them, and the
 * supervisor holds the socket that they belong to (drivers/rules/port_filter.h). They therefore
 * last exactly as long as its listening sockets, and need neither repair nor cleanup. On a host,
 * the child also writes or removes the persistent copy of the tunnels' rules.
 *
 * If they cannot be added, the previous ones stay, a trial fails, and the step is retried.
 */
#ifndef INIT_SUPERVISOR_FIREWALL_H
#define INIT_SUPERVISOR_FIREWALL_H

#include "lib/loop/loop.h"

struct supervisor;

struct supervisor_firewall {
    int rules_fd;                /* -1: none */
    uint64_t applied, attempted; /* hashes of the step's input; 0: no firewall */
    bool busy;
    char failure[250]; /* of the last attempt; or "" */
    struct loop_timer retry;
};

void supervisor_firewall_init(struct supervisor *s);
void supervisor_firewall_done(struct supervisor *s);
/* True if the rules are in force, or none are wanted. Otherwise it works towards that, and then
 * calls supervisor_start. */
bool supervisor_firewall_sync(struct supervisor *s);

#endif
