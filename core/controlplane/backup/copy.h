/* Copies one recorded file from another member into this node's directory. */
#ifndef BACKUP_COPY_H
#define BACKUP_COPY_H

#include "controlplane/api/api.h"
#include "controlplane/backup/record.h"

struct backup_copy;

struct backup_copy_options {
    struct api *api;
    struct backup_dir *dir;        /* is idle, and gets no other job until the end */
    struct backup_dir_order order; /* its name outlives the copy */
    backup_dir_done *done;         /* may free the copy */
    void *ctx;
};

/* The entry is borrowed for the call. On failure, done is not called. */
int backup_copy_start(const struct backup_copy_options *o, const struct backup_entry *entry,
                      struct backup_copy **ret_copy, struct err *err) MUST_CHECK;
/* After done, or after backup_dir_stop. Accepts NULL. */
void backup_copy_free(struct backup_copy *c);

#endif
