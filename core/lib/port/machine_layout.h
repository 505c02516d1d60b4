/* The machine's CPU and NUMA topology. Implemented by kernel-glue/abi; needs no privileges. */
#ifndef PORT_MACHINE_LAYOUT_H
#define PORT_MACHINE_LAYOUT_H

#include "lib/base/str.h"

enum { MACHINE_CPUS = 1024, MACHINE_NODES = 8, CPU_SET_TEXT = 4 * MACHINE_CPUS };

struct cpu_set {
    uint64_t bits[MACHINE_CPUS / 64];
};

bool cpu_set_has(const struct cpu_set *s, unsigned cpu);
void cpu_set_put(struct cpu_set *s, unsigned cpu, bool member);
unsigned cpu_set_count(const struct cpu_set *s);
/* "0-3,8", as in cpuset(7). -E_SYNTAX, also for a number from MACHINE_CPUS on. */
int cpu_set_parse(struct str text, struct cpu_set *ret_set) MUST_CHECK;
const char *cpu_set_format(const struct cpu_set *s, char ret_text[CPU_SET_TEXT]);

enum memory_kind { MEMORY_PLAIN, MEMORY_HUGE_2M, MEMORY_HUGE_1G, MEMORY_KINDS };

struct memory_kind_names {
    const char *resource, *size, *cgroup; /* "hugepages-2Mi", "2Mi", "2MB" */
    int64_t page_bytes;
};
extern const struct memory_kind_names memory_kinds[MEMORY_KINDS];

struct machine_memory {
    int64_t huge_bytes[MEMORY_KINDS]; /* set aside; 0 for MEMORY_PLAIN */
    int64_t swap_bytes;
};

struct machine_room { /* the whole machine, or a part of it */
    struct cpu_set cpus;
    int64_t bytes[MEMORY_KINDS][MACHINE_NODES]; /* by NUMA node */
};

struct machine_layout {
    struct machine_room all;
    unsigned nodes;              /* a bit for each NUMA node */
    uint8_t node[MACHINE_CPUS];  /* of each CPU */
    uint16_t core[MACHINE_CPUS]; /* the first CPU that it shares a core with */
};

void machine_memory_read(struct machine_memory *ret_memory);
/* -E_LIMIT: more CPUs or NUMA nodes than there is room for here. */
int machine_layout_read(struct machine_layout *ret_layout, struct err *err) MUST_CHECK;
/* Needs root. The kernel may find fewer: machine_memory_read tells. */
int machine_huge_pages_set(enum memory_kind kind, int64_t count, struct err *err) MUST_CHECK;

#endif
