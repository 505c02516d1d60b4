/* An open FAT32 volume: its table (fat_table.c) and its directories (fat_directory.c). */
#ifndef CONFIG_DISK_IMAGE_FAT_INT_H
#define CONFIG_DISK_IMAGE_FAT_INT_H

#include "machine/config/disk_image/fat.h"

enum { FAT_ENTRY = 32, FAT_ATTRIBUTES_AT = 11, FAT_SHORT_NAME = 11 };
enum { FAT_VOLUME_LABEL = 0x08, FAT_DIRECTORY = 0x10, FAT_ARCHIVE = 0x20 }; /* attributes */
enum { FAT_CHAIN_END = 0x0fffffff, FAT_BOOT_BYTES = 512 };
enum { /* offsets in the boot sector */
       FAT_SECTOR_BYTES_AT = 11,
       FAT_CLUSTER_SECTORS_AT = 13,
       FAT_RESERVED_AT = 14,
       FAT_TABLES_AT = 16,
       FAT_SECTORS_AT = 32,
       FAT_TABLE_SECTORS_AT = 36,
       FAT_ROOT_AT = 44,
       FAT_INFO_AT = 48,
       FAT_SIGNATURE_AT = 510,
};
enum { FAT_INFO_LEAD = 0x41615252, FAT_INFO_MAGIC = 0x61417272 };
enum { FAT_INFO_MAGIC_AT = 484, FAT_INFO_FREE_AT = 488, FAT_INFO_NEXT_AT = 492 };

struct fat {
    const struct fat_place *place;
    uint32_t sector_bytes, cluster_bytes, reserved_bytes;
    uint32_t tables, info_sector, root;
    uint64_t table_bytes, data_at; /* data_at: of cluster 2, within the volume */
    uint32_t end;                  /* clusters are 2 to end - 1 */
    uint8_t *table;                /* the first copy */
    struct err *err;
};

struct fat_chain {
    uint32_t *clusters;
    uint32_t count;
};

/* Set place and err first. fat_close is due also after a failure. */
int fat_open(struct fat *f) MUST_CHECK;
void fat_close(struct fat *f);
int fat_write(struct fat *f, uint64_t at, const void *p, size_t n) MUST_CHECK;
int fat_sync(struct fat *f) MUST_CHECK;
uint64_t fat_cluster_at(const struct fat *f, uint32_t cluster);
uint32_t fat_free_clusters(const struct fat *f);

/* These two fill an empty chain. first 0: no clusters. */
int fat_chain_follow(struct fat *f, uint32_t first, uint32_t max_count,
                     struct fat_chain *chain) MUST_CHECK;
int fat_chain_allocate(struct fat *f, uint64_t bytes, struct fat_chain *chain) MUST_CHECK;
void fat_chain_done(struct fat_chain *chain);
int fat_chain_read(struct fat *f, const struct fat_chain *chain, void *p, size_t n) MUST_CHECK;
/* Fills the rest of the chain with zeros. Durable. */
int fat_chain_write(struct fat *f, const struct fat_chain *chain, struct str content) MUST_CHECK;
/* This and allocating change the table in memory only. next 0 frees the cluster. */
void fat_set_next(struct fat *f, uint32_t cluster, uint32_t next);
/* Writes every copy where it differs, and the count of free clusters. Durable. */
int fat_write_table(struct fat *f) MUST_CHECK;

struct fat_directory {
    struct fat_chain chain;
    uint8_t *entries;
};

struct fat_file {
    uint32_t slot; /* of its short entry */
    uint8_t attributes;
    uint32_t first, size_bytes;
    char name[FAT_NAME + 1]; /* other than printable ASCII: '?' */
};

/* Replaces what d holds. */
int fat_directory_load(struct fat *f, uint32_t first, struct fat_directory *d) MUST_CHECK;
void fat_directory_done(struct fat_directory *d);
/* *cursor starts as 0. False at the end. */
bool fat_directory_next(const struct fat *f, const struct fat_directory *d, uint32_t *cursor,
                        struct fat_file *file);
bool fat_directory_find(const struct fat *f, const struct fat_directory *d, struct str name,
                        struct fat_file *file);
/* Both are durable, and take effect with the write of one sector. add sets file->slot. */
int fat_directory_add(struct fat *f, struct fat_directory *d, struct str name,
                      struct fat_file *file, int64_t now_s) MUST_CHECK;
int fat_directory_update(struct fat *f, struct fat_directory *d, const struct fat_file *file,
                         int64_t now_s) MUST_CHECK;
/* Removes the entry, and leaves its clusters allocated. Durable. */
int fat_directory_remove(struct fat *f, struct fat_directory *d,
                         const struct fat_file *file) MUST_CHECK;
/* Creates an empty directory in d. */
int fat_directory_create(struct fat *f, struct fat_directory *d, struct str name,
                         struct fat_file *file, int64_t now_s) MUST_CHECK;

#endif
