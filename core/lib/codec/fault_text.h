/* Faults in the text that the kernel and e2fsck write. Results point into the input. */
#ifndef CODEC_FAULT_TEXT_H
#define CODEC_FAULT_TEXT_H

#include "lib/base/str.h"

struct io_error {
    int64_t sequence; /* of the record, in this boot */
    struct str kind;  /* such as "critical medium error" */
    struct str disk;  /* such as "sda" */
    bool is_write;
};

/* Whether a line of /dev/kmsg is the block layer's report of a failed read, write or flush. */
bool fault_text_io_error(struct str line, struct io_error *ret_error);

/* Finds the panic in a dump of pstore. ret_line begins with the time since that boot. */
bool fault_text_panic(struct str dump, struct str *ret_line, struct str *ret_reason);

/* Whether e2fsck's output names this path, or something in it. */
bool fault_text_names_path(struct str output, struct str path);

#endif
