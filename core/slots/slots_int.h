/* What the files of core/slots share. */
#ifndef SLOTS_SLOTS_INT_H
#define SLOTS_SLOTS_INT_H

#include "slots/slots.h"

#define SLOT_DIRECTORY "EFI/Linux"
#define ATTEMPT_FILE   "attempt.json"

/* slots.c. These update *slot. */
int slot_rename(const struct slots *s, struct slot *slot, enum slot_state state,
                uint32_t generation, struct err *err) MUST_CHECK;
int slot_clear(struct slot *slot, struct err *err) MUST_CHECK;
int slot_write(const struct slots *s, struct slot *slot, const char *version, struct str kernel,
               struct err *err) MUST_CHECK;
int slot_read_kernel(const struct slot *slot, struct buf *out, struct err *err) MUST_CHECK;
/* The size of the largest kernel image that slot_write can store after slot_clear. */
int slot_capacity(const struct slot *slot, uint64_t *ret_bytes, struct err *err) MUST_CHECK;
/* Fails unless the node runs a good slot and has a second one. */
int slots_check_changeable(const struct slots *s, struct err *err) MUST_CHECK;

/* stage.c: applies check_kernel to the other slot. */
int slots_check_other_kernel(const struct slots *s, struct err *err) MUST_CHECK;

/* files.c: whole files of a directory. */
/* -E_NOT_FOUND; -E_TOO_LARGE: out cannot hold it. */
int slots_file_read(const struct disk *dir, const char *name, struct buf *out,
                    struct err *err) MUST_CHECK;
/* Atomic and durable. */
int slots_file_write(const struct disk *dir, const char *name, struct str content,
                     struct err *err) MUST_CHECK;
int slots_file_measure(const struct disk *dir, const char *name, struct release_file *ret_file,
                       struct err *err) MUST_CHECK;
/* Atomic and durable. The copy gets its name only if the bytes written are the expected ones. */
int slots_file_copy(const struct disk *from, const char *from_name, const struct disk *to,
                    const char *to_name, const struct release_file *expected,
                    struct err *err) MUST_CHECK;
/* -E_CORRUPT if they differ. */
int slots_file_compare(const char *name, const struct release_file *found,
                       const struct release_file *expected, struct err *err) MUST_CHECK;

/* attempt.c. A missing or unreadable record is an empty one. */
struct json *slots_attempt_read(struct arena *a, const struct disk *system);

#endif
