/*
 * A file system in memory that forgets like a real one. Syncing a file makes only its content
 * durable. Syncing a directory commits all changes of names, as a journal does. A power cut keeps a
 * prefix of the other changes of names, and keeps, loses or tears each other write.
 */
#ifndef TESTS_SIM_WORLD_FILE_SYSTEM_H
#define TESTS_SIM_WORLD_FILE_SYSTEM_H

#include <sys/stat.h>

#include "lib/base/list.h"
#include "lib/base/prng.h"
#include "lib/base/str.h"

/* Zeros follow `filled` up to `size`: most of what is allocated is never written. */
struct sparse_bytes {
    char *data;
    size_t size, filled, capacity;
};

struct inode {
    struct list link;
    struct sim_fs *fs;
    uint64_t number;
    mode_t mode;
    uid_t uid;
    gid_t gid;
    int64_t modified_ns;
    void *device;                     /* of a device node: its user's */
    unsigned names, opens, journaled; /* it is freed when all are zero */
    struct sparse_bytes now, durable;
    struct list unsynced;
    uint64_t writes;      /* counts the changes of its content */
    struct inode *parent; /* of a directory */
    struct dir_entry {
        char *name;
        struct inode *inode;
    } *entries;
    size_t entry_count;
};

struct sim_fs {
    struct inode *root;
    struct list inodes, journal;
    uint64_t last_number, uncommitted;
    bool in_memory; /* it keeps no durable state */
};

void sim_fs_init(struct sim_fs *fs, bool in_memory);
void sim_fs_done(struct sim_fs *fs);
uint64_t sim_fs_used_bytes(const struct sim_fs *fs);
void sim_fs_sync(struct sim_fs *fs);
void sim_fs_power_cut(struct sim_fs *fs, struct prng *prng); /* NULL: all that can be is lost */

struct inode *inode_new(struct sim_fs *fs, mode_t mode); /* name it or open it */
struct inode *inode_open(struct inode *inode);
void inode_close(struct inode *inode);
size_t inode_read(const struct inode *file, uint64_t at, void *p, size_t n);
char *inode_bytes(struct inode *file); /* all of `now`, terminated; valid until it changes */
void inode_write(struct inode *file, uint64_t at, const void *p, size_t n);
void inode_resize(struct inode *file, uint64_t size);
void inode_sync(struct inode *inode);
/* For a sync that began when file->writes had this value: later writes stay unsynced. */
void inode_sync_first(struct inode *file, uint64_t writes);
/* As in Linux, the pages count as clean afterwards, so no later sync writes them. */
void inode_fail_sync(struct inode *file, struct prng *prng);

struct inode *inode_find(const struct inode *dir, struct str name);       /* or NULL */
void inode_link(struct inode *dir, struct str name, struct inode *inode); /* NULL: removes it */
void inode_rename(struct inode *dir, struct str name, struct inode *to_dir, struct str to_name,
                  bool exchange);

#endif
