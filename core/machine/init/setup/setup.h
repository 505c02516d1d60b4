/*
 * The role `setup`: a one-shot child of the supervisor. It receives one step of port/boot.h with its
 * arguments, executes it, responds with MSG_DONE and exits.
 */
#ifndef INIT_SETUP_SETUP_H
#define INIT_SETUP_SETUP_H

#include "lib/ipc/start_msg.h"
#include "lib/ipc/step_msg.h"

int setup_main(int argc, char **argv);

struct setup {
    struct boot_arguments in;
    int fd, secret_fd;       /* what was handed over, or -1 */
    /* The disk key, or -1. With GATE_SECRET_FILES, it is installed for the files of `setup`. */
    int key_fd;
    uint32_t stored_format;  /* the node's */
    struct imsg_out *result; /* fields and descriptors of the answer, added by the step */
};

#endif
