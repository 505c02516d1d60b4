/* Collects, while a backup is read, the nodes that this machine could replace, and their volumes.
 * Pure. */
#ifndef INSTALL_PAGE_BACKUP_NODES_H
#define INSTALL_PAGE_BACKUP_NODES_H

#include "machine/install/page/backup_volumes.h"

/* Workers beyond this number are listed only if they are the chosen one. */
enum { BACKUP_NODES_MAX_WORKERS = 100 };

struct backup_nodes {
    /* Set by the caller. */
    struct arena *arena;                /* of the results */
    const struct json *machine, *given; /* as in node_settings.h */
    struct str chosen;                  /* the name of the node to replace, or empty */

    /* By name: {name, controlPlane}, and node_settings.report if there is a NodeMachine, or
     * `tooLarge` if its settings do not fit into memory. */
    struct json *nodes;
    size_t workers;
    struct json *chosen_values;    /* node_settings.values, or NULL */
    bool sets_passphrase;          /* a NodeConfiguration has backup.passphrase */
    struct backup_volumes volumes; /* the caller sets its arena, and ends it */
};

/* Takes each key and value of the backup, in their order. -E_NOMEM. */
int backup_nodes_add(struct backup_nodes *b, struct str key, struct str value) MUST_CHECK;

#endif
