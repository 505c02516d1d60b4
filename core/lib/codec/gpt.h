/*
 * GUID partition tables (UEFI specification 2.10, chapter 5) with 128 entries of 128 bytes, as
 * every common tool writes them. Sector numbers are logical blocks of the disk.
 */
#ifndef CODEC_GPT_H
#define CODEC_GPT_H

#include "lib/base/str.h"

enum {
    GPT_ENTRIES = 128,
    GPT_ENTRY_BYTES = 128,
    GPT_GUID = 16,
    GPT_GUID_TEXT = 37,
    GPT_NAME = 109
};

/* The callbacks transfer all n bytes or return -E_*. */
struct gpt_disk {
    int (*read)(void *ctx, uint64_t offset, void *p, size_t n);
    int (*write)(void *ctx, uint64_t offset, const void *p, size_t n);
    int (*sync)(void *ctx);
    void *ctx;
    uint64_t sectors;
    unsigned sector_bytes; /* 512 to 4096 */
};

struct gpt {
    uint8_t disk_guid[GPT_GUID];
    uint64_t first_usable;
    /* A copy is damaged, or the table was made for a disk of another size. */
    bool needs_write;
    uint8_t entries[GPT_ENTRIES][GPT_ENTRY_BYTES];
};

struct gpt_partition {
    uint8_t type[GPT_GUID], guid[GPT_GUID];
    uint64_t first, last, attributes;
    char name[GPT_NAME]; /* UTF-8 */
};

extern const uint8_t gpt_type_esp[GPT_GUID], gpt_type_xbootldr[GPT_GUID], gpt_type_linux[GPT_GUID];

/* The primary table, or else the backup. -E_NOT_FOUND: neither is valid. Partitions may lie beyond
 * the end of a truncated disk. */
int gpt_read(const struct gpt_disk *disk, struct gpt *ret_table, struct err *err) MUST_CHECK;
/* Writes the backup at the disk's end, the primary table and the protective MBR's size, in an
 * order that leaves a valid table at any power cut. -E_NO_SPACE: a partition does not fit. */
int gpt_write(const struct gpt_disk *disk, const struct gpt *table, struct err *err) MUST_CHECK;
/* Fills in a first sector that is all zeros behind its boot code. */
void gpt_make_protective_mbr(const struct gpt_disk *disk, uint8_t *sector);
bool gpt_is_protective_mbr(const uint8_t *sector);
uint64_t gpt_last_usable(const struct gpt_disk *disk);

/* Partitions are numbered from 1. False: unused, or it ends before it begins. */
bool gpt_get(const struct gpt *table, unsigned number, struct gpt_partition *ret_partition);
/* An existing entry keeps its name; a new one takes the partition's, which must be ASCII. */
void gpt_set(struct gpt *table, unsigned number, const struct gpt_partition *partition);
/* The number of the first partition with this name; 0: none. */
unsigned gpt_find(const struct gpt *table, const char *name, struct gpt_partition *ret_partition);

/* Lower case, as in /dev/disk/by-partuuid. */
const char *gpt_guid_format(const uint8_t guid[GPT_GUID], char ret_text[GPT_GUID_TEXT]);
/* The bytes of the UUID that has the same text. */
const uint8_t *gpt_guid_to_uuid(const uint8_t guid[GPT_GUID], uint8_t ret_uuid[GPT_GUID]);
/* Turns 16 random bytes into a version 4 GUID. */
void gpt_guid_from_random(uint8_t guid[GPT_GUID]);

#endif
