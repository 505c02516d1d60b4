/* Faults in the text that the kernel and e2fsck write. Results point into the input. */
#ifndef CODEC_FAULT_TEXT_H
#define CODEC_FAULT_TEXT_H

#include "lib/base/str.h"

struct kernel_record {
    int64_t sequence; /* in this boot */
    unsigned level;   /* 0 (emergency) to 7 (debug) */
    struct str text;
};

/* Whether a line of /dev/kmsg is a message of the kernel, and not of a program. */
bool fault_text_record(struct str line, struct kernel_record *ret_record);
/* Splits the first line of a message at its first ": ", which follows the device's name. */
bool fault_text_split(struct str text, struct str *ret_prefix, struct str *ret_rest);

struct io_error {
    struct str kind; /* such as "critical medium error" */
    struct str disk; /* such as "sda" */
    bool is_write;
};

/* Whether a message is the block layer's report of a failed read, write or flush. */
bool fault_text_io_error(struct str line, struct io_error *ret_error);

/* Finds the panic in a dump of pstore. ret_line begins with the time since that boot. */
bool fault_text_panic(struct str dump, struct str *ret_line, struct str *ret_reason);

/* Whether e2fsck's output names this path, or something in it. */
bool fault_text_names_path(struct str output, struct str path);

#endif
