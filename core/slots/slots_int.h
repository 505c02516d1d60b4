/* What the files of core/slots share. */
#ifndef SLOTS_SLOTS_INT_H
#define SLOTS_SLOTS_INT_H

#include "slots/slots.h"

#define SLOT_DIRECTORY "EFI/Linux"
#define ATTEMPT_FILE   "attempt.json"
/* Under this name, release 0.2.0 removes it with the slot. */
#define SLOT_HEAD_PATH SLOT_DIRECTORY "/keelson-a.head"

struct slot_path {
    char text[sizeof SLOT_DIRECTORY + SLOT_FILE_BYTES];
};

/* slots.c */
int slot_rename(const struct slots *s, struct slot *slot, enum slot_state state,
                uint32_t generation, struct err *err) MUST_CHECK;
void slot_set_staged(struct slot *slot, const char *version); /* in memory only */
struct slot_path slot_path_of(const struct slot *slot);
/* Whether the path is a present or former name of the slot's file. A fat_select_fn. */
bool slot_has_name(const void *slot, const char *path);
/* Fails unless the node runs a good slot and has a second one. */
int slots_check_changeable(const struct slots *s, struct err *err) MUST_CHECK;

/* kernel_image.c */
/* How slot_write can store an image after slot_clear; a tail of 0: in one piece. -E_NO_SPACE. */
int slot_plan(const struct slots *s, const struct slot *slot, uint64_t kernel_bytes,
              size_t *ret_tail_bytes, struct err *err) MUST_CHECK;
int slot_clear(const struct slots *s, struct slot *slot, struct err *err) MUST_CHECK;
int slot_write(const struct slots *s, struct slot *slot, const char *version, struct str kernel,
               size_t tail_bytes, struct err *err) MUST_CHECK;
/* What the boot loader starts: the kernel image, or the chainloader. */
int slot_read_file(const struct slot *slot, struct buf *out, struct err *err) MUST_CHECK;
int slot_read_kernel(const struct slots *s, const struct slot *slot, struct buf *out,
                     struct err *err) MUST_CHECK;

/* bios.c: the record of the kernel image that GRUB has tried. A name can be armed a second time. */
int slots_bios_forget_try(const struct slots *s, struct err *err) MUST_CHECK;
bool slots_bios_has_tried(const struct slots *s, const struct slot *slot);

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
