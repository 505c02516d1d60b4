/* The machines of the cluster, as the owner knows them. Each has the service manager of a Linux
 * host, and the boot slots of an appliance (slots.h). A process that fails without a fault to
 * explain it fails the run. */
#ifndef TESTS_SIM_CLUSTER_MACHINES_H
#define TESTS_SIM_CLUSTER_MACHINES_H

#include "tests/sim/cluster/owner.h"

#define DATA_DIR    "/var/lib/keelson"
#define CONFIG_FILE "/etc/keelson/keelson.yaml"

enum { MACHINES = WORKSTATION };

struct machine {
    int id;
    const char *name; /* of its Node */
    bool control;
    bool installed; /* its service is enabled */
    bool joined;    /* it is a node of the cluster */
    bool busy;      /* a lock: an operation works on it */
    bool disrupted; /* its pods may stop without an eviction */
    bool killed;    /* a fault may have killed one of its processes */
    bool disk_full;
    bool shutting_down;
    bool may_go_down;  /* the owner has requested a reboot or shutdown during this boot */
    bool switched_off; /* by its own shutdown; that counts as one of power_cuts */
    int power_cuts;    /* in effect now */
    int service;       /* the process ID of `keelson run` */
    int log_lines;
    struct buf log; /* all its lines so far */
};

extern struct machine machines[MACHINES];

#define EACH_MACHINE(m) for (struct machine *m = machines; m < machines + MACHINES; m++)
#define EACH_NODE(m)    for (struct machine *m = NULL; (m = machines_next(m, false));)
#define EACH_MEMBER(m)  for (struct machine *m = NULL; (m = machines_next(m, true));)
struct machine *machines_next(struct machine *previous, bool only_control);
unsigned machines_count(bool only_control);

void machines_init(const char *program); /* creates the world, and a cluster of one node */
const char *machines_converged(void);

const char *machine_endpoint(const struct machine *m);
const char *machine_node_path(const struct machine *m);
const char *machine_member_path(const struct machine *m);
const char *machine_is_ready(const struct machine *m);

void machine_restart_service(struct machine *m); /* or installs it */
/* These nest: an operation and a fault can both keep a machine off. */
void machine_power_off(struct machine *m);
void machine_power_on(struct machine *m);
void machine_wipe(struct machine *m); /* while it is off */

#endif
