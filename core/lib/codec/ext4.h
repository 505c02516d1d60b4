/* The ext4 superblock, from Documentation/filesystems/ext4/super.rst of Linux. */
#ifndef CODEC_EXT4_H
#define CODEC_EXT4_H

enum { EXT4_SUPERBLOCK_AT = 1024, EXT4_MAGIC = 0xef53, EXT4_STATE_CLEAN = 1 };
enum ext4_offset { /* of little-endian fields */
                   EXT4_AT_BLOCKS_LOW = 0x4,
                   EXT4_AT_FREE_LOW = 0xc,
                   EXT4_AT_LOG_BLOCK_SIZE = 0x18,
                   EXT4_AT_MOUNT_TIME = 0x2c,
                   EXT4_AT_MOUNT_COUNT = 0x34,
                   EXT4_AT_MAGIC = 0x38,
                   EXT4_AT_STATE = 0x3a,
                   EXT4_AT_COMPAT = 0x5c,
                   EXT4_AT_RO_COMPAT = 0x64,
                   EXT4_AT_UUID = 0x68,
                   EXT4_AT_JOURNAL_SIZE = 0x14c,
                   EXT4_AT_BLOCKS_HIGH = 0x150,
                   EXT4_AT_FREE_HIGH = 0x158,
                   EXT4_AT_ERROR_COUNT = 0x194,
};

#endif
