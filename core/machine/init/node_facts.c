/* See node_facts.h. */
#include "machine/init/node_facts.h"

#include <sys/statvfs.h>
#include <sys/sysinfo.h>
#include <unistd.h>

#include "lib/base/str_buffer.h"
#include "lib/port/file.h"

void node_facts_read_id(const char *path, char id[NODE_FACTS_ID_BYTES])
{
    char text[NODE_FACTS_ID_BYTES * 2];
    size_t n;
    if (file_read(FILE_HERE, path, text, sizeof text, &n, NULL) == 0)
        str_shorten(id, NODE_FACTS_ID_BYTES, str_trim(str_make(text, n)));
}

void node_facts_read(struct node_facts *f, int data_fd)
{
    struct sysinfo info;
    struct statvfs fs;
    uname(&f->system);
    node_facts_read_id("/proc/sys/kernel/random/boot_id", f->boot_id);
    f->cpu_milli = sysconf(_SC_NPROCESSORS_ONLN) * 1000;
    if (sysinfo(&info) == 0)
        f->memory_bytes = (int64_t)info.totalram * info.mem_unit;
    f->data_fd = data_fd;
    if (fstatvfs(data_fd, &fs) == 0)
        f->storage_bytes = (int64_t)fs.f_blocks * (int64_t)fs.f_frsize;
}
