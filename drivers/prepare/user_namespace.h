/* User namespaces with their maps, made before anybody is in them: mounts are id-mapped by them
 * first. */
#ifndef DRIVERS_PREPARE_USER_NAMESPACE_H
#define DRIVERS_PREPARE_USER_NAMESPACE_H

#include <sys/types.h>

#include "lib/port/container.h"

/* A child that does nothing but keep new namespaces alive. */
struct namespace_holder {
    pid_t pid;
    int pidfd;
};

/* `others` (enum process_namespace) are made too, and belong to the user namespace. A caller who is
 * not root maps more than the own ids through newuidmap(1) and newgidmap(1). */
int user_namespace_hold(const struct container_id_maps *ids, unsigned others,
                        struct namespace_holder *ret_holder, struct err *err) MUST_CHECK;
void user_namespace_release(const struct namespace_holder *holder);

/* A user namespace alone, as a descriptor. */
int user_namespace_open(const struct container_id_maps *ids, int *ret_fd,
                        struct err *err) MUST_CHECK;

#endif
