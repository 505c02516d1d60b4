/* The machineID of the Node: machine-id(5). */
#ifndef NODE_STATUS_MACHINE_ID_H
#define NODE_STATUS_MACHINE_ID_H

enum { MACHINE_ID_TEXT = 33 };

/* The first valid one of systemd and D-Bus, in lower case. A host without one, such as a container
 * or an image before its first boot, gets one that is derived from the node's name. */
void machine_id_read(const char *node_name, char ret_id[MACHINE_ID_TEXT]);

#endif
