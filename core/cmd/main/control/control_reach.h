/*
 * What control tells those who make it reachable: the role `mdns`, that this node's API serves, and of
 * which cluster it is; the role `vip`, as long as this replica leads, that the virtual address is this
 * node's. Both are told anew after they or control have started again, and take their silence from control
 * for an end.
 */
#ifndef MAIN_CONTROL_REACH_H
#define MAIN_CONTROL_REACH_H

#include "lib/ipc/role_env.h"

enum { REACH_SERVING = 1, REACH_LEADING, REACH_FOLLOWING, REACH_TAG_CA_HASH = 1, REACH_TAG_MEMBER, REACH_CA_HASH = JOIN_CA_HASH };
enum { REACH_LEADING_MS = 1000 }; /* REACH_LEADING is repeated */

struct control_reach;

int control_reach_new(struct role_env *env, struct control_reach **ret_reach) MUST_CHECK;
void control_reach_free(struct control_reach *r); /* accepts NULL */
/* member: the ID of this replica, by which the others find it; 0: it has no peers. */
void control_reach_serving(struct control_reach *r, struct str ca_pem, uint64_t member);
void control_reach_leading(struct control_reach *r, bool leading);

#endif
