/* A role's environment as it is, but process.c runs its loop. */
#define role_env_loop unused_role_env_loop
#include "link/role_env.c"
