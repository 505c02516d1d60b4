/* The bootstrap token with which a control plane node joins. */
#ifndef MAIN_CONTROL_JOIN_TOKEN_H
#define MAIN_CONTROL_JOIN_TOKEN_H

#include "controlplane/join/join_member.h"

/* Reads and closes the file that the supervisor has passed. -E_NOT_FOUND: there is none. */
int join_token_read(struct role_env *env, char ret_token[JOIN_TOKEN], struct err *err) MUST_CHECK;

#endif
