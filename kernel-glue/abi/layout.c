/* See lib/port/machine_layout.h; the kernel's cputopology.rst and hugetlbpage.rst. */
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/sysinfo.h>

#include "lib/base/str_buffer.h"
#include "lib/port/file.h"
#include "lib/port/machine_layout.h"

#define NODE_DIR   "/sys/devices/system/node/node%u/"
#define HUGE_PAGES "hugepages/hugepages-%lldkB/nr_hugepages"

enum { PATH_BYTES = 128 };

/* "" where there is no such file. */
PRINTF_LIKE(2, 3) static const char *text_at(char text[CPU_SET_TEXT], const char *format, ...)
{
    char path[PATH_BYTES];
    size_t n;
    va_list ap;
    va_start(ap, format);
    STR_MUST_FIT(str_vformat(path, sizeof path, format, ap));
    va_end(ap);
    return file_read(FILE_HERE, path, text, CPU_SET_TEXT, &n, NULL) == 0 ? text : "";
}

static long long page_kib(enum memory_kind kind)
{
    return memory_kinds[kind].page_bytes / 1024;
}

void machine_memory_read(struct machine_memory *ret_memory)
{
    char text[CPU_SET_TEXT];
    struct sysinfo info;
    *ret_memory = (struct machine_memory){0};
    if (sysinfo(&info) == 0)
        ret_memory->swap_bytes = (int64_t)info.totalswap * info.mem_unit;
    for (enum memory_kind k = MEMORY_HUGE_2M; k < MEMORY_KINDS; k++)
        ret_memory->huge_bytes[k] = memory_kinds[k].page_bytes *
                                    atoll(text_at(text, "/sys/kernel/mm/" HUGE_PAGES, page_kib(k)));
}

int machine_huge_pages_set(enum memory_kind kind, int64_t count, struct err *err)
{
    char path[PATH_BYTES], number[24];
    STR_MUST_FORMAT(path, sizeof path, "/sys/kernel/mm/" HUGE_PAGES, page_kib(kind));
    snprintf(number, sizeof number, "%lld", (long long)count);
    return file_put(path, number, err);
}

static int read_node(struct machine_layout *l, unsigned node)
{
    char text[CPU_SET_TEXT];
    struct cpu_set cpus;
    if (node >= MACHINE_NODES ||
        cpu_set_parse(str_of(text_at(text, NODE_DIR "cpulist", node)), &cpus) < 0)
        return -E_LIMIT;
    l->nodes |= 1u << node;
    for (unsigned cpu = 0; cpu < MACHINE_CPUS; cpu++) {
        if (!cpu_set_has(&cpus, cpu))
            continue;
        text_at(text, "/sys/devices/system/cpu/cpu%u/topology/thread_siblings_list", cpu);
        cpu_set_put(&l->all.cpus, cpu, true);
        l->node[cpu] = (uint8_t)node;
        l->core[cpu] = (uint16_t)(strtoul(text, NULL, 10) % MACHINE_CPUS);
    }
    const char *total = strchr(text_at(text, NODE_DIR "meminfo", node), ':');
    l->all.bytes[MEMORY_PLAIN][node] = total ? atoll(total + 1) * 1024 : 0;
    for (enum memory_kind k = MEMORY_HUGE_2M; k < MEMORY_KINDS; k++) {
        l->all.bytes[k][node] = memory_kinds[k].page_bytes *
                                atoll(text_at(text, NODE_DIR HUGE_PAGES, node, page_kib(k)));
        l->all.bytes[MEMORY_PLAIN][node] -= l->all.bytes[k][node];
    }
    return 0;
}

int machine_layout_read(struct machine_layout *ret_layout, struct err *err)
{
    char text[CPU_SET_TEXT];
    struct machine_layout l = {0};
    struct cpu_set nodes;
    if (cpu_set_parse(str_of(text_at(text, "/sys/devices/system/node/online")), &nodes) < 0 ||
        !cpu_set_count(&nodes))
        return err_set(err, E_UNSUPPORTED, "the kernel shows no NUMA nodes (CONFIG_NUMA)");
    for (unsigned node = 0; node < MACHINE_CPUS; node++)
        if (cpu_set_has(&nodes, node) && read_node(&l, node) < 0)
            return err_set(err, E_LIMIT, "the machine has more than %d CPUs or %d NUMA nodes",
                           MACHINE_CPUS, MACHINE_NODES);
    *ret_layout = l;
    return 0;
}
