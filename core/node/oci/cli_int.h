/* Internal interfaces of the OCI command line. Messages that container engines match on are worded
 * as runc's. */
#ifndef OCI_CLI_INT_H
#define OCI_CLI_INT_H

#include "lib/port/standalone.h"
#include "node/oci/reader.h"

enum { OCI_OUTPUT_BYTES = 64 * 1024 * 1024 };

struct oci_call {
    struct arena *a;
    struct json *options;        /* by long name, each a list of its values */
    const char **words;          /* behind the container's id; NULL-terminated */
    struct standalone container; /* open, for the commands that take one that exists */
    struct buf out;              /* printed at the end */
    int status;                  /* of a call that succeeds */
};

/* The last value of an option, or NULL. */
const char *oci_option(const struct oci_call *call, const char *name);
bool oci_switch(const struct oci_call *call, const char *name);
/* ctx: the call. */
void oci_warn(void *ctx, const char *text);
/* Indented, on lines of its own. */
void oci_print(struct oci_call *call, const struct json *document);

typedef int oci_command_fn(struct oci_call *call, struct err *err);
/* cli_processes.c */
oci_command_fn oci_create, oci_run, oci_start, oci_exec, oci_delete;
/* cli_control.c */
oci_command_fn oci_kill, oci_pause, oci_resume, oci_update;
/* cli_state.c */
oci_command_fn oci_state, oci_list, oci_ps;
/* cli_events.c */
oci_command_fn oci_events;
/* cli_documents.c */
oci_command_fn oci_spec, oci_features;

#endif
