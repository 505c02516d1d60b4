/*
 * What disks report about their own health: NVMe's SMART / Health Information log (NVM Express Base
 * Specification, log page 02h), ATA's SMART (ACS-3; sense data as in SAT-3), and eMMC's estimates
 * (JESD84-B51). Any bytes are accepted.
 */
#ifndef CODEC_SMART_H
#define CODEC_SMART_H

#include "lib/base/str.h"

enum { SMART_PAGE_BYTES = 512 };

/* Starts zeroed; each function below adds to it. */
struct smart_warnings {
    int64_t severity; /* 0: there are none. It rises when the disk gets worse. */
    char text[512];   /* such as "its spare blocks are used up; 3 media errors" */
};

/* Leaves out the temperature, which passes and is reported with the other sensors. */
void smart_add_nvme_log(struct smart_warnings *w, const uint8_t log[SMART_PAGE_BYTES]);

struct ata_registers {
    uint8_t count, lba_mid, lba_high;
};

/* The registers in the sense data of ATA PASS-THROUGH. False: it has none, or the command failed.
 */
bool smart_parse_ata_sense(struct str sense, struct ata_registers *ret_registers);
/* After CHECK POWER MODE. */
bool smart_ata_is_asleep(struct ata_registers registers);
/* After SMART RETURN STATUS. */
void smart_add_ata_status(struct smart_warnings *w, struct ata_registers registers);

struct ata_identity {
    bool is_ssd;
    bool has_general_logs;  /* READ LOG EXT */
    bool redefines_pending; /* its attribute 197 does not count pending sectors */
};

/* Adds what the page of IDENTIFY DEVICE says. False: it is no such page. */
bool smart_parse_ata_identity(const uint8_t page[SMART_PAGE_BYTES], struct ata_identity *identity);
/* The pages of SMART READ DATA and of SMART READ THRESHOLDS, which may be zeros. False: the first
 * is empty or has a wrong checksum. */
bool smart_add_ata_attributes(struct smart_warnings *w, const uint8_t data[SMART_PAGE_BYTES],
                              const uint8_t thresholds[SMART_PAGE_BYTES],
                              struct ata_identity identity);
/* Whether a log directory has the page for the next function. */
bool smart_ata_has_ssd_statistics(const uint8_t directory[SMART_PAGE_BYTES]);
/* Page 7 of the Device Statistics log. */
void smart_add_ata_ssd_statistics(struct smart_warnings *w, const uint8_t page[SMART_PAGE_BYTES]);

/* The attributes life_time ("0x01 0x02") and pre_eol_info ("0x01") of sysfs. */
void smart_add_emmc(struct smart_warnings *w, struct str life_time, struct str pre_eol);

#endif
