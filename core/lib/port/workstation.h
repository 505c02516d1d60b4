/* What the command line needs of the machine that it runs on. drivers/workstation implements it. */
#ifndef PORT_WORKSTATION_H
#define PORT_WORKSTATION_H

#include <limits.h>

#include "lib/base/buf.h"
#include "lib/port/net.h"
#include "lib/port/poll.h"

int workstation_poll_open(struct poll *ret_poll) MUST_CHECK;
struct net workstation_net(void);

/* The width of the terminal behind fd; 0 if it is not a terminal. */
unsigned workstation_terminal_columns(int fd);

struct workstation_program {
    const char *const *argv; /* a name without a slash is searched in PATH */
    const char *const *env;  /* NAME=VALUE, added to the caller's environment; may be NULL */
    bool interactive;        /* it gets the caller's standard input */
};

/* Runs it and appends its standard output to `out`; its standard error is the caller's.
 * -E_NOT_FOUND: there is no such program. -E_INVALID: it failed. -E_TOO_LARGE: `out` is full. */
int workstation_run(const struct workstation_program *p, struct buf *out,
                    struct err *err) MUST_CHECK;

/* Runs a program with fd as its standard output. With fd -1, all that it prints is discarded. */
int workstation_run_into(const char *const *argv, int fd, struct err *err) MUST_CHECK;

/* A file that gets its name only once it is complete and durable, with mode 0600. "-" is standard
 * output; that, a pipe and a device are written directly. */
struct workstation_output {
    int fd;
    bool direct; /* otherwise fd can be read too */
    const char *name;
    char path[PATH_MAX], temporary[PATH_MAX]; /* temporary: "" while the file has no name */
};

/* name must outlive the output. */
int workstation_output_open(struct workstation_output *o, const char *name,
                            struct err *err) MUST_CHECK;
int workstation_output_write(struct workstation_output *o, struct str bytes,
                             struct err *err) MUST_CHECK;
/* After a failure, a former file of that name is unchanged. */
int workstation_output_commit(struct workstation_output *o, struct err *err) MUST_CHECK;
/* Discards what was not committed. Only after a successful open. */
void workstation_output_close(struct workstation_output *o);
/* Writes a new file with mode 0600. Fails if the name exists. */
int workstation_create(const char *path, struct str content, struct err *err) MUST_CHECK;

#endif
