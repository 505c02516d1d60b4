/*
 * A machine that begins with a backup: what is done between the configuration and the first role.
 * Shared by init and `keelson run`.
 */
#ifndef INIT_SETUP_RESTORE_H
#define INIT_SETUP_RESTORE_H

#include "machine/init/supervisor.h"

struct restore {
    struct supervisor *sup;
    const char *data; /* directory of the roles' directories */
    int fd;           /* of the backup; taken over */
    /* rc 0: the roles can start. message: what went wrong. */
    void (*done)(void *ctx, int rc, const char *message);
    void *ctx;
};

/* 1: into this data directory a backup may be restored. 0: it holds a store, which a machine that
 * was told to restore at its first start goes on with; -E_EXISTS (must): which is wrong. */
int restore_wanted(int data_fd, bool must, struct err *err) MUST_CHECK;
/* Runs the steps of setup; done is called once, perhaps from inside. r stays the caller's until then. */
void restore_run(struct restore *r);

#endif
