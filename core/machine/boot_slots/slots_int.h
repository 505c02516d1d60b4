/* What the files of core/machine/boot_slots share. */
#ifndef SLOTS_SLOTS_INT_H
#define SLOTS_SLOTS_INT_H

#include "machine/boot_slots/arguments.h"

#define SLOT_DIRECTORY "EFI/Linux"
#define ATTEMPT_FILE   "attempt.json"
#define GOOD_ENDING    ".1.conf" /* of an entry; see entries.c */
#define GRUB_SIGNATURE "# GRUB Environment Block\n"
/* Under this name, release 0.2.0 removes it with the slot. */
#define SLOT_HEAD_PATH SLOT_DIRECTORY "/keelson-a.head"

struct slot_path {
    char text[sizeof SLOT_DIRECTORY + SLOT_FILE_BYTES];
};

/* slots.c */
int slot_rename(const struct slots *s, struct slot *slot, enum slot_state state,
                uint32_t generation, struct err *err) MUST_CHECK;
/* These two change only the memory. */
void slot_set_name(struct slot *slot, enum slot_state state, uint32_t generation);
void slot_set_staged(struct slot *slot, const char *version);
struct slot_path slot_path_of(const struct slot *slot);
/* Whether the path is a present or former name of the slot's file. A fat_select_fn. */
bool slot_has_name(const void *slot, const char *path);
/* Fails unless the node runs a good slot, and no trial. */
int slots_check_settled(const struct slots *s, struct err *err) MUST_CHECK;
/* The same, and it must have a second slot. */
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

/* bios.c: the record of the file that GRUB has tried. A name can be armed a second time. */
int slots_bios_forget_try(const struct slots *s, struct err *err) MUST_CHECK;
bool slots_bios_has_tried(const struct slots *s, struct str name);

/* entries.c */
struct slot_entry {
    const char *built_in; /* the kernel image's command line, which an entry replaces */
    const char *arguments;
};
/* Sets has_entries and trial_entry. */
int slot_entries_find(const struct slots *s, struct slot *slot, struct err *err) MUST_CHECK;
/* The slot's confirmed arguments, in the arena; or "". */
int slot_entry_read(const struct slots *s, const struct slot *slot, const char **ret_arguments,
                    struct err *err) MUST_CHECK;
int slot_entry_init(const struct slots *s, const struct slot *slot, const char *arguments,
                    struct slot_entry *ret_entry, struct err *err) MUST_CHECK;
/* state: of the entry, ARMED or GOOD. It counts while the kernel image has this slot's name. */
int slot_entry_write(const struct slots *s, const struct slot *slot, const struct slot_entry *e,
                     enum slot_state state, struct err *err) MUST_CHECK;
/* Renames its ARMED entry as the boot loader would. */
int slot_entry_spend(const struct slots *s, struct slot *slot, struct err *err) MUST_CHECK;
/* Removes all but the slots' GOOD entries, and also that of `cleared` unless it is NULL. */
int slots_entries_remove(const struct slots *s, const struct slot *cleared,
                         struct err *err) MUST_CHECK;

/* variables.c */
/* Saves the attempt that has just begun. If the firmware allows it, the boot loader then starts
 * that attempt's entry or kernel image once, and afterwards the running slot. */
int slots_variables_set(struct slots *s, bool entry_has_try, struct err *err) MUST_CHECK;
bool slots_have_variables(const struct slots *s);
/* Leaves the choice to the slots' names again. */
int slots_variables_remove(struct slots *s, struct err *err) MUST_CHECK;

/* arguments.c */
/* Gives the running slot's arguments to the other one, which then needs *ret_state to boot once. */
int slots_arguments_pass_on(const struct slots *s, uint32_t generation, enum slot_state *ret_state,
                            struct err *err) MUST_CHECK;
int slots_arguments_confirm(struct slots *s, struct err *err) MUST_CHECK;
/* Records the outcome of their trial in an earlier boot. */
int slots_arguments_settle(struct slots *s, struct err *err) MUST_CHECK;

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

/* attempt.c */
/* A missing or unreadable record is an empty one, unless this boot has kernel arguments. */
int slots_attempt_read(struct slots *s, struct err *err) MUST_CHECK;
/* Removes what the last attempt has left, and makes a new record, for slots_variables_set. */
int slots_attempt_begin(struct slots *s, const struct slots_activation *a, uint32_t generation,
                        struct err *err) MUST_CHECK;
int slots_attempt_save(const struct slots *s, struct err *err) MUST_CHECK;
int slots_attempt_end(struct slots *s, const char *phase, struct str message,
                      struct err *err) MUST_CHECK;
/* Whether an unfinished attempt is about this slot, which may be NULL. */
bool slots_is_attempted(const struct slots *s, const struct slot *slot);
bool slots_has_rebooted(const struct slots *s); /* since the attempt began */
void slots_explain_rollback(const struct slots *s, struct buf *out);

#endif
