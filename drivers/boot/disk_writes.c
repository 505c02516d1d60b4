/* See disk_writes.h. Each line of the file is a struct entry. */
#include "drivers/boot/disk_writes.h"

#include <inttypes.h>
#include <stdio.h>

#include "lib/base/str_buffer.h"
#include "lib/port/file.h"

#define RECORD "/run/keelson-disk-writes"

enum { MAX_DOUBLINGS = 14, MAX_BLANK_DOUBLINGS = 3 }; /* about a day; 40 s */

struct entry {
    char device[32];
    uint64_t count;
    unsigned content, doublings;
};

static void read_record(char text[DISK_WRITES_FILE_BYTES])
{
    size_t n;
    if (file_read(FILE_HERE, RECORD, text, DISK_WRITES_FILE_BYTES, &n, NULL) < 0)
        text[0] = 0;
}

static bool next_entry(const char **text, struct entry *e)
{
    int n = 0;
    const int fields = sscanf(*text, "%31s %" SCNu64 " %u %u%n", e->device, &e->count, &e->content,
                              &e->doublings, &n);
    *text += n;
    return fields == 4 && e->doublings <= MAX_DOUBLINGS;
}

uint64_t disk_writes_count(const char *device)
{
    char path[128], stat[512];
    uint64_t sectors;
    size_t n;
    const bool known = str_format(path, sizeof path, "/sys/class/block/%s/stat", device) &&
                       file_read(FILE_HERE, path, stat, sizeof stat, &n, NULL) == 0 &&
                       sscanf(stat, "%*s %*s %*s %*s %*s %*s %" SCNu64, &sectors) == 1;
    return known ? sectors : 0;
}

void disk_writes_begin(struct disk_writes *w)
{
    read_record(w->before);
    buf_init(&w->after, DISK_WRITES_FILE_BYTES - 1);
}

static bool is_skipped(const char *device, enum disk_content content)
{
    static const char *const types[] = {"ext4", "xfs"};
    char path[128];
    for (size_t i = 0; content == DISK_RECOGNIZED && i < sizeof types / sizeof types[0]; i++)
        if (str_format(path, sizeof path, "/sys/fs/%s/%s", types[i], device) &&
            file_exists(FILE_HERE, path))
            return true;
    return false;
}

void disk_writes_add(struct disk_writes *w, const char *device, uint64_t count,
                     enum disk_content content)
{
    const unsigned max = content == DISK_BLANK ? MAX_BLANK_DOUBLINGS : MAX_DOUBLINGS;
    unsigned doublings = 0;
    struct entry e;
    for (const char *text = w->before; next_entry(&text, &e);)
        if (cstr_eq(e.device, device) && e.content == content && !is_skipped(device, content))
            doublings = e.doublings + (e.count != count && e.doublings < max);
    buf_printf(&w->after, "%s %" PRIu64 " %u %u\n", device, count, (unsigned)content, doublings);
}

int disk_writes_end(struct disk_writes *w, struct err *err)
{
    const int rc = w->after.failed
                       ? err_set(err, E_LIMIT, RECORD ": too many disks, or out of memory")
                       : file_write_atomic(FILE_HERE, RECORD, buf_str(&w->after), 0600, err);
    buf_done(&w->after);
    return rc;
}

bool disk_writes_poll(uint64_t poll)
{
    NOT_ZEROED char record[DISK_WRITES_FILE_BYTES];
    struct entry e;
    read_record(record);
    for (const char *text = record; next_entry(&text, &e);)
        if (poll % (UINT64_C(1) << e.doublings) == 0 && !is_skipped(e.device, e.content) &&
            disk_writes_count(e.device) != e.count)
            return true;
    return false;
}
