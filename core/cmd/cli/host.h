/* The node on this Linux host, for the commands that change it: uninstall and restore. */
#ifndef CLI_HOST_H
#define CLI_HOST_H

#include "lib/base/arena.h"

struct host_node { /* strings are in the arena */
    const char *data_dir;
    const char *usual_dir; /* that of the service, or the default */
    int data_fd;           /* -1: the default directory does not exist */
    bool has_service;      /* keelson.service uses this data directory */
    /* Of the service; "" without one. */
    const char *config_file, *unit_file;
};

/* command: for messages. data_dir NULL: that of the service, or the default. Refuses the appliance,
 * a user other than root, and a directory that is not Keelson's. The caller closes data_fd. */
int host_node_open(struct arena *a, const char *command, const char *data_dir,
                   struct host_node *ret_node, struct err *err) MUST_CHECK;
/* Stops the service, and removes pods, mounts and the pod network, as a reboot would. Prints each
 * step. -E_BUSY: the node runs outside of the service. */
int host_node_stop(const struct host_node *node, struct err *err) MUST_CHECK;
/* `systemctl VERB`, or with unit true `systemctl VERB keelson.service`. */
int host_systemctl(const char *verb, bool unit, struct err *err) MUST_CHECK;

#endif
