/*
 * Handlers of privileged operations (lib/port/machine_operation.h). Each runs as root in a `setup`
 * child of its own, so it may block. The caller is unprivileged: every argument is checked.
 * A handler can be killed at any point, by its time limit or by a power cut.
 */
#ifndef INIT_OPERATIONS_OPERATIONS_H
#define INIT_OPERATIONS_OPERATIONS_H

#include "lib/codec/json.h"
#include "machine/init/setup/setup.h"

struct operation_call {
    struct arena *arena;
    const struct json *arguments;
    int input_fd; /* or -1 */
    int key_fd;   /* see struct setup */
    uint32_t stored_format;
    const char *data_dir;
    const char *settings; /* JSON; "" unless the operation has with_settings */
    bool appliance;
    bool on_installer; /* this and the next: see rescue_disk.h */
    int lock_fd;
    struct json *result; /* an empty object, which the handler fills */
    int output_fd;       /* -1, or a file that the handler returns to the caller */
    /* Fields and descriptors for supervisor_options.operation_done, from TAG_STEP_FIRST on. */
    struct imsg_out *to_supervisor;
};

/* The step `operation NAME DATA-DIRECTORY appliance|host SETTINGS`. */
int setup_operation(struct setup *s, struct err *err) MUST_CHECK;

#endif
