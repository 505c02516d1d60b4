/* The installer's decision: which of the machine's disks it writes to, if any. */
#ifndef INSTALL_SELECTION_H
#define INSTALL_SELECTION_H

#include "machine/config/disk_selector.h"
#include "machine/install/target.h"

struct install_candidate {
    const char *path, *model, *serial;
    uint64_t size_bytes;
    bool is_source, read_only; /* is_source: the installer runs from it */
    enum target_content content;
};

/* A disk that this installer has installed, whatever the selector says now, since device names
 * change; else the one match, if it may be written. NULL: err says why not, and the remedy. */
const struct install_candidate *selection_choose(const struct install_candidate *disks,
                                                 size_t count, const struct disk_selector *selector,
                                                 bool wipe, struct err *err);
/* Appends a table of the disks, as far as it fits into out's limit. */
void selection_list(const struct install_candidate *disks, size_t count,
                    const struct disk_selector *selector, struct buf *out);
/* The same as a list, without the installer's own medium. */
struct json *selection_describe(struct arena *a, const struct install_candidate *disks,
                                size_t count);

#endif
