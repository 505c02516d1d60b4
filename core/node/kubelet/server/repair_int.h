/* What repair.c shares with the actions in repair_images.c and repair_volumes.c. */
#ifndef NODE_SERVER_REPAIR_INT_H
#define NODE_SERVER_REPAIR_INT_H

#include "lib/net/http/body_pipe.h"
#include "node/kubelet/server/server_int.h"

/* An action has one call to the runtime or one operation pending until it calls repair_end, so a
 * repair outlives a client that goes away. Only the wait for a copy ends with the client. */
struct repair {
    struct list link; /* in server.repairs */
    struct server *server;
    struct request *request; /* NULL: the client has gone */
    const struct repair_action *action;
    struct arena arena;
    struct json *arguments; /* the request's parameters */
    struct body_pipe pipe;
    struct buf first;    /* what the response begins with */
    const char *warning; /* for its header, or NULL */
    bool responding;     /* its head has been sent */
    bool ended;
    struct err failure;
    const char *importing;       /* the name of a PersistentVolume, or NULL */
    struct loop_timer key_timer; /* armed while an import waits for its disk's key */
    int archive_fd;              /* meanwhile */
    struct volume_copy *copy;    /* that is exported, or NULL */
    bool awaits_copy;
    char *image_id; /* that is to be removed */
};

/* Responds, once the pipe is empty, and frees the repair. */
void repair_end(struct repair *r, int rc, const char *message);
/* Runs the action's operation with the pipe, and ends with its result. */
void repair_stream(struct repair *r);
/* `done` gets the repair, also if the operation cannot be started. Closes fd, which may be -1. */
void repair_request(struct repair *r, enum machine_operation operation, int fd,
                    operation_done_fn *done);

void repair_disk_usage(struct repair *r);
void repair_list_images(struct repair *r);
void repair_remove_image(struct repair *r);

/* Clients name a volume by its spec.local.path. This changes `path` to where the volume lies. */
void repair_locate_path(struct repair *r);
void repair_read_files(struct repair *r);
void repair_remove_files(struct repair *r);
void repair_import_volume(struct repair *r);

#endif
