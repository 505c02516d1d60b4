/*
 * Which of the machine's disks a name in `storage.data_disks` stands for, and what is to be done
 * with it. Only decides.
 *
 * A name is bound to the disk that was formatted or imported for it. It finds that disk by its ID,
 * since device names change, until its selector is changed. No other disk takes its place unasked,
 * and neither does one with that ID and another serial number, which may be a copy.
 *
 * A disk does not say whose it is, and the binding is lost with the system disk. A name that has
 * never been bound here mounts its former disk, the one that the cluster last saw under this node
 * and name, if the selector matches it. That never causes a format.
 *
 * A request to wipe a disk quotes the disk's wipe code: a digest of the machine, the name, the
 * disk's identity and content, and the number of formats under that name. So it applies to one
 * disk, once.
 */
#ifndef INSTALL_DATA_DISK_CHOICE_H
#define INSTALL_DATA_DISK_CHOICE_H

#include "machine/config/disk_selector.h"
#include "machine/install/data_disk_layout.h"

#define DATA_DISK_HOLDS_EXISTING "holds the existing disk \"%s\""

enum { DATA_DISK_WIPE_CODE_BYTES = sizeof "0123-4567-89ab-cdef" };

struct data_disk_candidate {
    const char *path, *model, *serial, *wwid;
    uint64_t size_bytes;
    bool is_system, read_only;
    bool is_read;                   /* otherwise the rest is empty */
    char id[GPT_GUID_TEXT];         /* if it is formatted, or a half; else "" */
    const struct mirror_half *half; /* or NULL */
    const char *owner;              /* another configured name that is bound to it; or NULL */
};

struct data_disk_request {
    const char *name, *machine_id;
    struct disk_selector selector;
    const char *key;           /* that is to quote the code; NULL: `wipe` */
    const char *wipe, *import; /* or "" */
    const char *bound_id;      /* "": the name is not bound */
    const char *bound_serial;  /* of the disk, when it was bound */
    const char *former_id;     /* "": it has none, or has been bound */
    const char *existing;      /* an existing disk that the chosen disk holds; or NULL */
    bool selector_changed;     /* since it was bound */
    bool mirrored;             /* the bound disk has become a mirror */
    int64_t formats;           /* under this name, ever */
};

/* NULL: err says why and the remedy. -E_NOT_FOUND: no disk matches; -E_CONFLICT: several do. */
const struct data_disk_candidate *data_disk_choose(const struct data_disk_candidate *disks,
                                                   size_t count, const struct data_disk_request *r,
                                                   struct err *err);

enum data_disk_action {
    DATA_DISK_REFUSE,
    DATA_DISK_MOUNT,
    DATA_DISK_FORMAT_IF_BLANK, /* once BLANK_THOROUGH has confirmed it */
    DATA_DISK_FORMAT,
};

struct data_disk_decision {
    enum data_disk_action action;
    char wipe_code[DATA_DISK_WIPE_CODE_BYTES]; /* "": it may not be wiped */
    struct err refusal;
};

void data_disk_wipe_code(const struct data_disk_candidate *disk,
                         const struct data_disk_inspection *found,
                         const struct data_disk_request *r,
                         char ret_code[DATA_DISK_WIPE_CODE_BYTES]);

/* For the chosen disk. It never mounts a half: see mirror_plan.h. in_use: it is mounted or
 * otherwise claimed. */
struct data_disk_decision data_disk_decide(const struct data_disk_candidate *disk,
                                           const struct data_disk_inspection *found, bool in_use,
                                           const struct data_disk_request *r);

#endif
