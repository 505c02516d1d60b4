/*
 * Repair of a node, as the API server, the node and the command line share it.
 *
 *   POST nodemachines/NODE/ACTION?QUERY  -->  POST /repair/ACTION?QUERY on the kubelet's port
 *
 * docs/operate/node-tools.md lists the actions and their parameters. Without quorum, `reboot` and
 * `shutdown` take the same route.
 */
#ifndef PORT_REPAIR_H
#define PORT_REPAIR_H

#define REPAIR_KUBELET_PATH "/repair/"
/* client-go adds this parameter to every request, and enforces it itself. Actions ignore it. */
#define REPAIR_CLIENT_TIMEOUT "timeout"
/* An import unpacks into the volume's path with this suffix, which no object's name can have. */
#define REPAIR_IMPORT_SUFFIX "+import"

enum {
    REPAIRS_MAX = 4,         /* on one node at a time */
    REPAIRS_WAITING_MAX = 2, /* of these, those that follow a log or capture packets */

    CAPTURE_DEFAULT_S = 30,
    CAPTURE_MAX_S = 3600,
    CAPTURE_DEFAULT_BYTES = 16 * 1024 * 1024,
    CAPTURE_MIN_BYTES = 1024,
    CAPTURE_MAX_BYTES = 64 * 1024 * 1024,
    CAPTURE_PACKET_MIN_BYTES = 64,
    CAPTURE_PACKET_MAX_BYTES = 256 * 1024,
};

#endif
