/*
 * Local volumes that are kept after their deletion: the runtime's call `deleted_volume`. They stay
 * in their disk's directory of volumes, under names that no PersistentVolume can have:
 *
 *   NAME  --keep-->  NAME+deleted  --purge-->  NAME+purging  -->  gone
 *         <-restore--
 *
 * Each arrow is one durable rename, so a volume is whole under one of its first two names, or lost.
 * The directory keeps its inode, and with it its project quota. NAME+deleted.json is its record,
 * which the runtime does not interpret, and which may be missing.
 */
#ifndef PORT_DELETED_VOLUME_H
#define PORT_DELETED_VOLUME_H

#define DELETED_VOLUME_SUFFIX         "+deleted"
#define DELETED_VOLUME_RECORD_SUFFIX  "+deleted.json"
#define DELETED_VOLUME_PURGING_SUFFIX "+purging"

enum { DELETED_VOLUME_RECORD_MAX_BYTES = 1024 };

/* The path is the volume's own, without a suffix. Each succeeds if there is nothing to act on. */
enum deleted_volume_action {
    /* The path is that of a directory of volumes. Also completes interrupted purges. */
    DELETED_VOLUME_LIST,
    /* Replaces an earlier deleted volume of that name, and lists the new one. Where even a rename
     * finds no space, the volume is removed. */
    DELETED_VOLUME_KEEP,
    DELETED_VOLUME_SET_RECORD,
    DELETED_VOLUME_RESTORE, /* -E_EXISTS: the volume has a directory again */
    DELETED_VOLUME_PURGE,
    /* See replaced_volume.h. The first two list what they keep, and fail with -E_NOT_FOUND if
     * nothing is staged, or kept. */
    DELETED_VOLUME_REPLACE,
    DELETED_VOLUME_UNDO,
    DELETED_VOLUME_DISCARD, /* removes what is staged */
    DELETED_VOLUME_ACTIONS
};

/* streams->out is a file of fields (lib/base/field.h): these, in this order, for each listed
 * volume. */
enum deleted_volume_field {
    DELETED_VOLUME_FIELD_BYTES = 1,
    DELETED_VOLUME_FIELD_INODES,
    DELETED_VOLUME_FIELD_RECORD,
    DELETED_VOLUME_FIELD_UNDO_PART, /* only for what DELETED_VOLUME_UNDO would bring back */
    DELETED_VOLUME_FIELD_NAME,
};

#endif
