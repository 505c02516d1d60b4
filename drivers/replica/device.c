/* The DRBD device, its loop devices and its metadata. */
#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

#include "drivers/replica/replica_int.h"
#include "kernel-glue/abi/loop_device.h"
#include "kernel-glue/abi/path.h"
#include "lib/base/str_buffer.h"
#include "lib/port/file.h"

/* While the application is busy, a resynchronization slows down to c-min-rate. */
#define DISK_OPTIONS                                                               \
    "--on-io-error=detach --resync-rate=20M --c-plan-ahead=10 --c-fill-target=1M " \
    "--c-max-rate=100M --c-min-rate=10M"

enum { SECTOR_BYTES = 512, READ_BYTES = 4096 };
enum { FIRST_LOOP = 12000 }; /* the last one exists even with loop.max_part=63 */

/* The start of the metadata in the format v08, big-endian. */
struct superblock {
    _Alignas(LOOP_DEVICE_BLOCK_BYTES) uint64_t device_sectors;
    uint64_t ids[6];
    uint32_t flags, magic, metadata_sectors;
};
_Static_assert(sizeof(struct superblock) == LOOP_DEVICE_BLOCK_BYTES, "it is one direct transfer");

enum { FLAG_CONSISTENT = 1 << 0, FLAG_WAS_UP_TO_DATE = 1 << 4, FLAG_PEER_OUTDATED = 1 << 5 };

/* What `drbdsetup show` prints. */
struct configuration {
    char resource[REPLICA_WORD_BYTES];
    char addresses[2][REPLICA_WORD_BYTES]; /* the local one first; empty without a connection */
};

static unsigned loop_number(const struct replica_job *job, int file)
{
    return FIRST_LOOP + job->minor - REPLICA_FIRST_PORT + (unsigned)file * REPLICA_PORTS;
}

/* ---- reading ---- */

int replica_device_read_all(struct buf *out, struct err *err)
{
    CLEANUP_FD int fd = -1;
    const int rc = file_open(FILE_HERE, "/proc/drbd", &fd, NULL);
    ssize_t n = rc < 0 ? -1 : 1;
    for (char *room; n > 0 && (room = buf_reserve(out, READ_BYTES));)
        if ((n = read(fd, room, READ_BYTES)) > 0)
            buf_commit(out, (size_t)n);
    if (out->failed)
        return err_set(err, E_NOMEM, "out of memory");
    return n < 0 && rc != -E_NOT_FOUND ? err_set_errno(err, "cannot read /proc/drbd") : 0;
}

int replica_device_status(const struct replica_job *job, struct drbd_status *ret_status)
{
    CLEANUP_BUF struct buf text;
    buf_init(&text, REPLICA_OUTPUT_MAX_BYTES);
    const int rc = replica_device_read_all(&text, job->err);
    return rc < 0 ? rc : drbd_status_find(buf_str(&text), job->minor, ret_status, job->err);
}

/* The lines are "resource NAME {", and "address ipv4 IP:PORT;" in _remote_host and _this_host. */
static int read_configuration(const struct replica_job *job, struct configuration *c)
{
    CLEANUP_BUF struct buf text;
    buf_init(&text, REPLICA_OUTPUT_MAX_BYTES);
    const int rc = replica_host_run(job, &text, "drbdsetup-84 show %u", job->minor);
    bool is_remote = false, ok = true;
    for (struct str rest = buf_str(&text), line, word; rc == 0 && str_split(&rest, '\n', &line);) {
        line = str_trim(line);
        if (str_starts(line, STR("_")))
            is_remote = str_starts(line, STR("_remote_host"));
        if (str_starts(line, STR("resource ")) && str_split(&line, ' ', &word) &&
            str_split(&line, ' ', &word))
            ok &= str_copy(c->resource, sizeof c->resource, word);
        if (!str_starts(line, STR("address")) || !str_ends(line, STR(";")))
            continue;
        line = str_trim(str_make(line.p + strlen("address"), line.n - strlen("address;")));
        ok &= str_split(&line, ' ', &word) &&
              str_format(c->addresses[is_remote], REPLICA_WORD_BYTES, STR_FMT ":" STR_FMT,
                         STR_ARG(word), STR_ARG(line));
    }
    return rc < 0 || (ok && c->resource[0])
               ? rc
               : err_set(job->err, E_INVALID, "cannot parse drbdsetup-84 show %u", job->minor);
}

int replica_device_check_name(const struct replica_job *job)
{
    struct configuration c = {0};
    const int rc = read_configuration(job, &c);
    return rc < 0 || cstr_eq(c.resource, job->resource)
               ? rc
               : err_set(job->err, E_EXISTS, "/dev/drbd%u still belongs to %s", job->minor,
                         c.resource);
}

int replica_device_ids(const struct replica_job *job, uint64_t ret_ids[REPLICA_IDS])
{
    CLEANUP_BUF struct buf text;
    buf_init(&text, READ_BYTES);
    const int rc = replica_host_run(job, &text, "drbdsetup-84 get-gi %u", job->minor);
    const char *at = buf_cstr(&text);
    for (int i = 0; rc == 0 && i < REPLICA_IDS; i++) {
        char *end;
        ret_ids[i] = strtoull(at, &end, 16) & ~(uint64_t)1;
        if (*end != ':')
            return err_set(job->err, E_INVALID, "cannot parse drbdsetup-84 get-gi %u", job->minor);
        at = end + 1;
    }
    return rc;
}

/* ---- ending ---- */

/* DRBD may end the connection by itself at any time, and the command then fails. */
int replica_device_disconnect(const struct replica_job *job, struct drbd_status *ret_status)
{
    for (int round = 0; round < REPLICA_WAIT_ROUNDS; round++) {
        struct configuration c = {0};
        int rc = replica_device_status(job, ret_status);
        if (rc == 0 && ret_status->link <= DRBD_STANDALONE)
            err_clear(job->err);
        if (rc < 0 || ret_status->link <= DRBD_STANDALONE || (rc = read_configuration(job, &c)) < 0)
            return rc;
        if (!c.addresses[0][0] ||
            replica_host_run(job, NULL, "drbdsetup-84 disconnect %s %s --force", c.addresses[0],
                             c.addresses[1]) < 0)
            usleep(REPLICA_WAIT_US);
    }
    return err_wrap(job->err, -E_IO, "/dev/drbd%u does not disconnect", job->minor);
}

/* DRBD closes a disk in the background. */
static int remove_loop(const struct replica_job *job, unsigned number)
{
    int rc;
    for (int round = 0; (rc = loop_device_remove(number)) == -E_BUSY && round < REPLICA_WAIT_ROUNDS;
         round++)
        usleep(REPLICA_WAIT_US);
    return rc < 0 ? err_set(job->err, -rc, "cannot remove /dev/loop%u: %s", number, strerror(errno))
                  : 0;
}

static int remove_device(const struct replica_job *job)
{
    struct configuration c = {0};
    struct drbd_status s;
    int rc = replica_device_disconnect(job, &s);
    if (rc < 0 || (rc = read_configuration(job, &c)) < 0)
        return rc;
    return replica_host_run(job, NULL, "drbdsetup-84 down %s", c.resource);
}

/* Until the attribute has disappeared, or consists of the characters in `text` (may be NULL). */
static int wait_for_loop(const struct replica_job *job, enum replica_file file, const char *name,
                         const char *text)
{
    char path[REPLICA_WORD_BYTES], value[REPLICA_WORD_BYTES];
    size_t n;
    const unsigned number = loop_number(job, file);
    STR_MUST_FORMAT(path, sizeof path, "/sys/block/loop%u/%s", number, name);
    for (int round = 0; round < REPLICA_WAIT_ROUNDS; round++, usleep(REPLICA_WAIT_US)) {
        const int rc = file_read(FILE_HERE, path, value, sizeof value, &n, NULL);
        if (rc == -E_NOT_FOUND || (rc == 0 && text && strspn(value, text) == n))
            return 0;
    }
    return err_set(
        job->err, E_BUSY,
        "/dev/loop%u, the disk of /dev/drbd%u, stays busy; if that lasts, reboot the node", number,
        job->minor);
}

/* The kernel panics if a request succeeds after DRBD has given it up. And until DRBD has closed the
 * disk, resuming would write a new generation to it. But writes that wait for room in the activity
 * log keep it open until DRBD resumes. The metadata is then left as a power cut would leave it. */
int replica_device_detach(const struct replica_job *job, const struct drbd_status *status)
{
    int rc = wait_for_loop(job, REPLICA_DATA, "inflight", "0 \n");
    if (rc == 0 && status->disk != DRBD_DISKLESS)
        rc = replica_host_run(job, NULL, "drbdsetup-84 detach %u --force", job->minor);
    if (rc < 0 || wait_for_loop(job, REPLICA_DATA, "loop/offset", NULL) == 0)
        return rc;
    err_clear(job->err);
    if ((rc = wait_for_loop(job, REPLICA_METADATA, "inflight", "0 \n")) < 0)
        return rc;
    const unsigned metadata = loop_number(job, REPLICA_METADATA);
    return loop_device_disable(metadata) < 0
               ? err_set_errno(job->err, "cannot disable /dev/loop%u", metadata)
               : 0;
}

int replica_device_down(const struct replica_job *job)
{
    struct drbd_status s;
    int rc = replica_device_status(job, &s);
    if (rc == 0 && s.primary)
        return err_set(job->err, E_BUSY, "/dev/drbd%u is the primary", job->minor);
    if (rc == 0 && s.link != DRBD_UNCONFIGURED)
        rc = remove_device(job);
    for (int i = 0; rc == 0 && i < REPLICA_FILES; i++) {
        char path[LOOP_DEVICE_PATH_BYTES];
        if (file_exists(FILE_HERE, loop_device_path(loop_number(job, i), path)))
            rc = remove_loop(job, loop_number(job, i));
    }
    return rc;
}

/* ---- attaching ---- */

static int run_drbdmeta(const struct replica_job *job, const char *command)
{
    return replica_host_run(job, NULL, "drbdmeta --force - v08 /dev/loop%u flex-external %s",
                            loop_number(job, REPLICA_METADATA), command);
}

static int create_metadata(const struct replica_job *job)
{
    char command[REPLICA_WORD_BYTES];
    const int rc = run_drbdmeta(job, "create-md");
    if (rc < 0 || job->call->create != REPLICA_INITIAL)
        return rc;
    /* Small IDs have special meanings, and the lowest bit is the role. */
    const uint64_t id = (str_hash_stable(str_of(job->call->name)) | 1ULL << 63) & ~1ULL;
    STR_MUST_FORMAT(command, sizeof command, "set-gi %016llX:0:0:0:1:1", (unsigned long long)id);
    return run_drbdmeta(job, command);
}

static int check_promotable(const struct replica_job *job, uint32_t flags)
{
    if (!(flags & FLAG_CONSISTENT))
        return err_set(job->err, E_CORRUPT, "the copy is inconsistent; it needs its peer");
    return flags & FLAG_WAS_UP_TO_DATE || job->call->force
               ? 0
               : err_set(job->err, E_CORRUPT, "the copy is outdated; it needs its peer");
}

/*
 * Two things that drbdmeta cannot set. DRBD would mark all blocks beyond the recorded size as out
 * of sync, though they are zero in both copies. And it would attach the disk as UpToDate if the
 * peer was behind when they last met, which proves nothing now.
 */
static int prepare_metadata(const struct replica_job *job, const struct replica_copy *copy, int fd)
{
    const struct replica_call *call = job->call;
    struct superblock block;
    int rc = !copy->exists || call->create == REPLICA_REBUILD ? create_metadata(job) : 0;
    if (rc < 0 || (rc = run_drbdmeta(job, "apply-al")) < 0)
        return rc;
    if (pread(fd, &block, sizeof block, 0) != sizeof block)
        return err_set_errno(job->err, "cannot read the metadata of %s", call->name);
    if (call->action == REPLICA_PROMOTE && (rc = check_promotable(job, be32toh(block.flags))) < 0)
        return rc;
    block.flags &= ~htobe32(FLAG_PEER_OUTDATED);
    block.device_sectors = htobe64((uint64_t)replica_copy_size(copy, REPLICA_DATA) / SECTOR_BYTES);
    block.metadata_sectors =
        htobe32((uint32_t)(replica_copy_size(copy, REPLICA_METADATA) / SECTOR_BYTES));
    return pwrite(fd, &block, sizeof block, 0) != sizeof block || fsync(fd) < 0
               ? err_set_errno(job->err, "cannot write the metadata of %s", call->name)
               : 0;
}

/* DRBD takes a block for copied once the peer has written it, without a flush during a
 * resynchronization, and otherwise even if the flush fails. So no write may stay in a cache. */
static int attach(const struct replica_job *job, const struct replica_copy *copy)
{
    CLEANUP_FD int metadata_fd = -1, data_fd = -1;
    const unsigned metadata = loop_number(job, REPLICA_METADATA),
                   data = loop_number(job, REPLICA_DATA);
    int rc;
    if (loop_device_open(metadata, copy->fds[REPLICA_METADATA], &metadata_fd) < 0 ||
        loop_device_open(data, copy->fds[REPLICA_DATA], &data_fd) < 0)
        return err_set_errno(job->err, "cannot set up /dev/loop%u and /dev/loop%u", metadata, data);
    if ((rc = prepare_metadata(job, copy, metadata_fd)) < 0 ||
        (rc = replica_copy_store_state(job, copy)) < 0)
        return rc;
    return replica_host_run(
        job, NULL,
        "drbdsetup-84 attach %u /dev/loop%u /dev/loop%u flexible --fencing=%s " DISK_OPTIONS,
        job->minor, data, metadata,
        job->call->action == REPLICA_PROMOTE ? "dont-care" : "resource-and-stonith");
}

/* The minor comes first: that fails if the volume still has a device with another port. */
int replica_device_attach(const struct replica_job *job, const struct replica_copy *copy)
{
    int rc = replica_host_load_module(job);
    if (rc == 0)
        rc = replica_host_run(job, NULL,
                              "drbdsetup-84 new-resource %s --on-no-data-accessible=suspend-io",
                              job->resource);
    if (rc == 0)
        rc = replica_host_run(job, NULL, "drbdsetup-84 new-minor %s %u 0", job->resource,
                              job->minor);
    if (rc == 0 && (rc = attach(job, copy)) < 0) {
        struct replica_job undo = *job;
        undo.err = &(struct err){0};
        (void)!replica_device_down(&undo); /* if it stays, the status shows it */
    }
    return rc;
}

int replica_device_grow(const struct replica_job *job, const struct replica_copy *copy)
{
    char path[REPLICA_WORD_BYTES], sectors[32];
    size_t n;
    STR_MUST_FORMAT(path, sizeof path, "/sys/block/drbd%u/size", job->minor);
    const int rc = file_read(FILE_HERE, path, sectors, sizeof sectors, &n, job->err);
    if (rc < 0 ||
        strtoll(sectors, NULL, 10) * SECTOR_BYTES >= replica_copy_size(copy, REPLICA_DATA))
        return rc;
    for (int i = 0; i < REPLICA_FILES; i++)
        if (loop_device_grow(loop_number(job, i)) < 0)
            return err_set_errno(job->err, "cannot grow /dev/loop%u", loop_number(job, i));
    /* The new blocks are zero in both copies. DRBD accepts that only if it has ended the last
     * connection itself, so that it still knows the peer's version. Otherwise it sends them. */
#define RESIZE "drbdsetup-84 resize %u --assume-peer-has-space"
    if (replica_host_run(job, NULL, RESIZE " --assume-clean", job->minor) == 0)
        return 0;
    err_clear(job->err);
    return replica_host_run(job, NULL, RESIZE, job->minor);
}
