/* A directory of secret files (secret_file.h), by plain name. Calls block, and writes are durable.
 */
#ifndef PORT_SECRET_DIR_H
#define PORT_SECRET_DIR_H

#include "lib/base/buf.h"

struct secret_dir_ops {
    /* Appends the content. -E_NOT_FOUND; otherwise as secret_file_read. */
    int (*read)(void *ctx, const char *name, struct buf *content, struct err *err);
    int (*write)(void *ctx, const char *name, struct str content, struct err *err);
    int (*remove)(void *ctx, const char *name, struct err *err); /* 0 if there is none */
    /* fn may remove the file. A negative result of fn ends the listing, and is returned. */
    int (*list)(void *ctx, int (*fn)(void *arg, const char *name), void *arg);
    void (*close)(void *ctx);
};

struct secret_dir {
    const struct secret_dir_ops *ops;
    void *ctx;
};

/* Creates it if it is missing. It is for copies: if the process has gained or lost its disk key
 * since they were written, they are erased. */
int secret_dir_open(int at_fd, const char *path, struct secret_dir *ret_dir,
                    struct err *err) MUST_CHECK;
/* Erases its files. 0 if there is no such directory. */
int secret_dir_erase(int at_fd, const char *path, struct err *err) MUST_CHECK;
/* For a process that has got its key while the directory is open: encrypts the files. */
int secret_dir_encrypt(int at_fd, const char *path, struct err *err) MUST_CHECK;

#endif
