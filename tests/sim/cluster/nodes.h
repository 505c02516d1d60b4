/*
 * The procedures of docs/install/nodes.md, and of lost-nodes.md, address-changes.md,
 * machines.md and upgrade.md in docs/operate. Each draws a machine on which no other operation
 * works. The members are changed by one procedure at a time, as the manual requires.
 */
#ifndef TESTS_SIM_CLUSTER_NODES_H
#define TESTS_SIM_CLUSTER_NODES_H

#include <stdbool.h>

void nodes_add(bool control);
void nodes_join(void); /* in either role */
void nodes_remove(void);
void nodes_replace(void); /* a control plane node that has failed for good */
void nodes_recover_quorum(void);
void nodes_rename(void);
void nodes_drain(void);
void nodes_keep_cordoned(void (*meanwhile)(void)); /* one of them; the cordon must last */
void nodes_restart(void); /* each service in turn, as in an upgrade of Linux hosts */
void nodes_reinstall(void);
void nodes_reset(void); /* and join again; a second owner requests another reset at once */

struct machine;
void nodes_drain_locked(const struct machine *m); /* and uncordons it; the caller has set `busy` */
/* Runs the command that the survivor's error names. */
const char *nodes_recover(const struct machine *survivor);

#endif
