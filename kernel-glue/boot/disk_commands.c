/* See disk_commands.h. */
#include "kernel-glue/boot/disk_commands.h"

#include <errno.h>
#include <linux/nvme_ioctl.h>
#include <scsi/sg.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/syscall.h>
#include <unistd.h>

enum { TIMEOUT_MS = 60 * 1000 }; /* when it expires, the kernel resets the disk */
enum {
    ATA_CHECK_POWER_MODE = 0xe5,
    ATA_SMART = 0xb0,
    ATA_IDENTIFY = 0xec,
    ATA_READ_LOG_EXT = 0x2f
};
enum {
    SMART_READ_DATA = 0xd0,
    SMART_READ_THRESHOLDS = 0xd1,
    SMART_READ_LOG = 0xd5,
    SMART_RETURN_STATUS = 0xda
};

/* NOLINTNEXTLINE(readability-non-const-parameter): the kernel writes to it */
int disk_command_nvme_health_log(int fd, uint8_t ret_page[DISK_COMMAND_PAGE_BYTES])
{
    enum { GET_LOG_PAGE = 0x02, HEALTH_LOG = 0x02 };
    struct nvme_admin_cmd command = {.opcode = GET_LOG_PAGE,
                                     .nsid = UINT32_MAX, /* the whole controller */
                                     .addr = (uintptr_t)ret_page,
                                     .data_len = DISK_COMMAND_PAGE_BYTES,
                                     .cdw10 = (DISK_COMMAND_PAGE_BYTES / 4 - 1) << 16 | HEALTH_LOG,
                                     .timeout_ms = TIMEOUT_MS};
    const long status = syscall(SYS_ioctl, fd, NVME_IOCTL_ADMIN_CMD, &command);
    return status < 0 ? -err_from_errno(errno) : status ? -E_IO : 0;
}

struct ata_command {
    uint8_t command, feature, pages, log, first_page;
};

/* ATA PASS-THROUGH (16) of SAT-3. page: NULL for a command without data. */
static int pass_through(int fd, struct ata_command c, void *page,
                        uint8_t sense[DISK_COMMAND_SENSE_BYTES])
{
    enum { NON_DATA = 3 << 1, PIO_DATA_IN = 4 << 1, CHECK_CONDITION = 0x20, READS_SECTORS = 0x0e };
    uint8_t cdb[16] = {[0] = 0x85,
                       [1] = (page ? PIO_DATA_IN : NON_DATA) |
                             (c.command == ATA_READ_LOG_EXT) /* 48 bits */,
                       [2] = page ? READS_SECTORS : CHECK_CONDITION,
                       [4] = c.feature,
                       [6] = c.pages,
                       [8] = c.log,
                       [10] = c.command == ATA_SMART ? 0x4f : c.first_page,
                       [12] = c.command == ATA_SMART ? 0xc2 : 0,
                       [14] = c.command};
    sg_io_hdr_t io = {.interface_id = 'S',
                      .dxfer_direction = page ? SG_DXFER_FROM_DEV : SG_DXFER_NONE,
                      .cmd_len = sizeof cdb,
                      .mx_sb_len = DISK_COMMAND_SENSE_BYTES,
                      .dxfer_len = c.pages * (unsigned)DISK_COMMAND_PAGE_BYTES,
                      .dxferp = page,
                      .cmdp = cdb,
                      .sbp = sense,
                      .timeout = TIMEOUT_MS};
    memset(sense, 0, DISK_COMMAND_SENSE_BYTES);
    if (syscall(SYS_ioctl, fd, SG_IO, &io) < 0)
        return -err_from_errno(errno);
    if (io.host_status)
        return -E_TIMEOUT;
    return page && io.status ? -E_IO : 0;
}

int disk_command_ata_power_mode(int fd, uint8_t ret_sense[DISK_COMMAND_SENSE_BYTES])
{
    return pass_through(fd, (struct ata_command){.command = ATA_CHECK_POWER_MODE}, NULL, ret_sense);
}

int disk_command_ata_smart_status(int fd, uint8_t ret_sense[DISK_COMMAND_SENSE_BYTES])
{
    return pass_through(fd,
                        (struct ata_command){.command = ATA_SMART, .feature = SMART_RETURN_STATUS},
                        NULL, ret_sense);
}

int disk_command_ata_read(int fd, enum ata_page which, uint8_t ret_page[DISK_COMMAND_PAGE_BYTES])
{
    enum { STATISTICS = 4, SSD_PAGE = 7 };
    static const struct ata_command commands[] = {
        [ATA_PAGE_IDENTITY] = {ATA_IDENTIFY, 0, 1, 0, 0},
        [ATA_PAGE_ATTRIBUTES] = {ATA_SMART, SMART_READ_DATA, 1, 0, 0},
        [ATA_PAGE_THRESHOLDS] = {ATA_SMART, SMART_READ_THRESHOLDS, 1, 1, 0},
        [ATA_PAGE_LOG_DIRECTORY] = {ATA_READ_LOG_EXT, 0, 1, 0, 0},
        [ATA_PAGE_SSD_STATISTICS] = {ATA_READ_LOG_EXT, 0, 1, STATISTICS, SSD_PAGE},
        [ATA_PAGE_SMART_LOG_DIRECTORY] = {ATA_SMART, SMART_READ_LOG, 1, 0, 0},
        /* This command can only begin with the log's first page. */
        [ATA_PAGE_SMART_SSD_STATISTICS] = {ATA_SMART, SMART_READ_LOG, SSD_PAGE + 1, STATISTICS, 0},
    };
    uint8_t sense[DISK_COMMAND_SENSE_BYTES], pages[SSD_PAGE + 1][DISK_COMMAND_PAGE_BYTES] = {0};
    const int rc = pass_through(fd, commands[which], pages, sense);
    if (rc == 0)
        memcpy(ret_page, pages[commands[which].pages - 1], DISK_COMMAND_PAGE_BYTES);
    return rc;
}
