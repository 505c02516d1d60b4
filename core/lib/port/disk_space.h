/*
 * How much of a disk its local volumes and hostPaths hold: the runtime's call `disk_space`.
 *
 * The same call sets the quota of the appliance's hostPath directories, because that follows from
 * numbers which must be read together. They may hold what is left of the system disk once every
 * volume is full and `keep` is still free, and never less than min_host_bytes.
 */
#ifndef PORT_DISK_SPACE_H
#define PORT_DISK_SPACE_H

#include "lib/port/runtime.h"

enum disk_unit { DISK_BYTES, DISK_INODES, DISK_UNITS };
enum { DISK_GRANT_NAME = 1, DISK_GRANT_BYTES, DISK_GRANT_HAS_DATA /* if so, after the size */ };

struct disk_space_request {
    const char *directory; /* of the volumes: DATA/volumes, or a data disk's (data_disk.h) */
    struct str grants;     /* fields (lib/base/field.h): each volume's name, then its size */
    bool grants_unknown;   /* the directories that have a quota stand for them */
    int64_t keep[DISK_UNITS], min_host_bytes;
};

struct disk_space {
    int64_t available_bytes;
    int64_t granted_bytes;
    int64_t filled_bytes;        /* of those; a volume without a quota may hold more */
    int64_t volumes[DISK_UNITS]; /* all that they hold */
    int64_t host[DISK_UNITS];    /* likewise; -1: hostPaths have no quota here */
    int64_t host_room_bytes;     /* until the quota; an inode counts with its share of the disk */
    int64_t deleted_count;       /* of deleted_volume.h; nothing above includes them */
    int64_t purging_count;
    int64_t missing_count; /* of the grants that should have data, and have no directory */
    uint64_t missing_hash; /* str_hash_stable of the name of one of them */
    int64_t slow;          /* 1: it took a process, and may have walked directories */
};

#endif
