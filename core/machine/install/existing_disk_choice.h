/*
 * Which of the machine's file systems an entry of `storage.existing_disks` stands for.
 *
 * When an entry is first mounted, it is bound to that file system's UUID and to its disk's serial
 * number. So neither a copy nor another file system with its label ever takes its place, whichever
 * disk appears first. A change of the entry's uuid, label or serial ends the binding.
 */
#ifndef INSTALL_EXISTING_DISK_CHOICE_H
#define INSTALL_EXISTING_DISK_CHOICE_H

#include "lib/codec/json.h"

/* found: an element of a NodeMachine's status.diskContents. */
bool existing_disk_selects(const struct json *entry, const struct json *found);
struct json *existing_disk_binding(struct arena *a, const struct json *entry,
                                   const struct json *found);
/* binding may be NULL. */
bool existing_disk_is_bound(const struct json *entry, const struct json *binding);
/* An element of contents, or NULL with -E_NOT_FOUND or -E_CONFLICT in err. */
const struct json *existing_disk_choose(const struct json *contents, const struct json *entry,
                                        const struct json *binding, struct err *err);

#endif
