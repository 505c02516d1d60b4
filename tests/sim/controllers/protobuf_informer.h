/*
 * An informer that lists the large Secrets as protobuf, whole or in pages, and watches them. Each
 * request goes to any member.
 *
 * Invariant: after each list and event, it has what the cluster had at that revision.
 */
#ifndef TESTS_SIM_CONTROLLERS_PROTOBUF_INFORMER_H
#define TESTS_SIM_CONTROLLERS_PROTOBUF_INFORMER_H

void protobuf_informer_start(void);
void protobuf_informer_stop(void); /* after the writers; blocks until it has caught up */

#endif
