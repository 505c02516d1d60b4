/*
 * The two boot slots of the appliance (docs/internals/boot.md). A slot is a FAT volume with one
 * kernel image, whose name is its state. systemd-boot starts the highest generation that has tries
 * left, and renames +1 to +0-1 before it does.
 *
 *   EFI/Linux/keelson-0-VERSION.staged           STAGED   written; the boot loader ignores it
 *   EFI/Linux/keelson-GENERATION-VERSION+1.efi   ARMED    boots once
 *   EFI/Linux/keelson-GENERATION-VERSION+0-1.efi SPENT    on trial if it is running, else bad
 *   EFI/Linux/keelson-GENERATION-VERSION.efi     GOOD
 *
 *   any --stage--> STAGED --activate--> ARMED --boot--> SPENT --confirm--> GOOD
 *                                         ^---activate--- SPENT, GOOD (manual rollback)
 *
 * Where both slots are on one volume, the second has _b after VERSION. A kernel image that is too
 * large for the first volume continues on the second (kernel_image.c). With kernel arguments
 * (arguments.h), a boot loader entry has the try, and the activation goes straight to SPENT.
 *
 * Firmware that cannot write to the disk does not rename anything. So an activation also sets EFI
 * variables (variables.c), and PID 1 takes the try as soon as it has found the disk.
 *
 * The two slots never hold the same version, so the version says which one is running. The system
 * directory on the state partition has each slot's system image (NAME.img) and manifest
 * (VERSION.json), and the last attempt (attempt.json).
 *
 * Whichever call is interrupted, a good slot stays bootable, and the call can be repeated: the
 * running slot changes only from SPENT to GOOD, and a rename adds the new name before it removes
 * the old one. All calls block. The caller keeps other writers away.
 */
#ifndef SLOTS_SLOTS_H
#define SLOTS_SLOTS_H

#include "lib/release/manifest.h"
#include "machine/config/disk_image/fat.h"

/* In the system directory. PID 1 writes it when it ends a trial boot: "timeout" followed by what it
 * knows of the cause, or "restart". */
#define SLOTS_TRIAL_END_FILE "trial-end"

enum { SLOT_COUNT = 2, SLOT_FILE_BYTES = 128, SLOTS_TEXT_BYTES = 504 };
enum slot_state { SLOT_EMPTY, SLOT_STAGED, SLOT_SPENT, SLOT_ARMED, SLOT_GOOD };
enum slots_boot { SLOTS_NO_ARGUMENTS, SLOTS_GOOD_ARGUMENTS, SLOTS_TRIAL_ARGUMENTS };

struct slot {
    const char *partition;   /* its name, for messages */
    struct fat_place volume; /* disk NULL: the partition does not exist */
    bool shares_volume;      /* with the first slot */
    /* Set by slots_read. */
    enum slot_state state;
    bool unreadable; /* EMPTY only because of an I/O error, which may pass */
    uint32_t generation;
    char version[VERSION_TEXT_BYTES], file[SLOT_FILE_BYTES];
    bool has_entries;            /* on its volume (entries.c) */
    enum slot_state trial_entry; /* EMPTY, ARMED or SPENT */
};

struct slots {
    struct arena *arena;
    struct slot at[SLOT_COUNT];
    const struct disk *system; /* NULL: only for slots_take_try */
    const char *running_version, *running_system_name, *boot_id;
    int64_t now_s;
    /* Appends why the previous boot ended, if the kernel or a watchdog recorded that after since_s.
     * Called once for each rollback. */
    void (*find_crash)(int64_t since_s, struct buf *out);
    /* Fails if the firmware would not start this kernel image. NULL: it starts any. */
    int (*check_kernel)(struct str kernel, struct err *err);
    int (*find_command_line)(struct str kernel, struct str *ret_text, struct err *err);
    /* As boot_entry_choose of drivers/install/boot_entry.h. NULL: the firmware has no variables. */
    int (*choose_entry)(const char *once, const char *afterwards, struct err *err);
    struct str chainloader;    /* starts a split kernel image; empty: none is split */
    struct str loader_entries; /* what systemd-boot found at this boot, in lines; empty: unknown */
    bool legacy_bios;          /* GRUB boots the slots (bios.c) */
    bool secure_boot;
    enum slots_boot booted_with;
    /* Set by slots_read. */
    struct slot *booted, *other; /* NULL: this release is in neither slot */
    /* {request, version, generation, trialSeconds, nodeUID, bootID, time, started, check, phase,
     * message, hasVariables}; phase is Rebooting, Confirmed or RolledBack. Empty if there is none.
     */
    struct json *attempt;
    bool attempt_unreadable; /* it is empty only because of an I/O error */
};

/* The caller sets the other members first. */
int slots_read(struct slots *s, struct err *err) MUST_CHECK;
/* The check_kernel of a machine with a legacy BIOS. */
int slots_bios_check_kernel(struct str kernel, struct err *err) MUST_CHECK;
/* Sets shares_volume too. False: not the name of a slot's kernel image. */
bool slot_parse_name(struct str name, struct slot *ret_slot);
/* [{name, version, state, booted}], as in NodeMachine. */
struct json *slots_describe(const struct slots *s);

struct slots_release {
    const char *version;
    int64_t stored_format;
    const struct disk *files; /* of the release (manifest.h); NULL: it is in the other slot */
    struct str keys;          /* trusted, in PEM */
    struct str modules;       /* that it must have, separated by spaces */
};

/* Verifies a release, and then writes it to the other slot. One that is there already is only
 * verified. -E_BUSY: the running release is on trial. */
int slots_stage(struct slots *s, const struct slots_release *r, struct err *err) MUST_CHECK;

struct slots_activation {
    const char *request, *version, *node_uid;
    int64_t trial_s;
};

/* Makes the other slot, which must hold that version, boot once. */
int slots_activate(struct slots *s, const struct slots_activation *a, struct err *err) MUST_CHECK;

/* The running release is not yet marked good. */
bool slots_on_trial(const struct slots *s);
/* The time from boot after which this trial must be rolled back; 0: it is no trial, or there is no
 * good slot to return to. */
int64_t slots_trial_seconds(const struct slots *s);
/* Whether the system directory has an unfinished attempt to boot this version. */
bool slots_attempt_is_pending(const struct disk *system, const char *version);

/* If systemd-boot has not found the other slot's kernel image at this boot: the cause and the
 * remedy. Otherwise NULL. */
const char *slots_other_not_found(const struct slots *s);

/* Whether this boot is a trial whose try the boot loader has not taken, and taking it. */
bool slots_have_try_left(const struct slots *s);
int slots_take_try(struct slots *s, struct err *err) MUST_CHECK;

/* Whether slots_settle will write to a volume. */
bool slots_settle_renames(const struct slots *s);
/* Records what has become of the attempt: it has started, was confirmed, or was rolled back. */
int slots_settle(struct slots *s, struct err *err) MUST_CHECK;
/* Records the health check that is failing, for the report after a rollback. `reason` is a name of
 * kube/machine_api/trial_reason.h. */
int slots_note_check(struct slots *s, struct str check, struct str reason,
                     struct err *err) MUST_CHECK;
/* Marks the running slot good, or the kernel arguments that are on trial. */
int slots_confirm(struct slots *s, struct err *err) MUST_CHECK;

#endif
