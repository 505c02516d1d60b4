/* Sets of CPUs and kinds of memory. See machine_layout.h. */
#include "lib/port/machine_layout.h"

#include <stdio.h>

const struct memory_kind_names memory_kinds[MEMORY_KINDS] = {
    [MEMORY_PLAIN] = {"memory", "", "", 4096},
    [MEMORY_HUGE_2M] = {"hugepages-2Mi", "2Mi", "2MB", 2 << 20},
    [MEMORY_HUGE_1G] = {"hugepages-1Gi", "1Gi", "1GB", 1 << 30},
};

bool cpu_set_has(const struct cpu_set *s, unsigned cpu)
{
    return cpu < MACHINE_CPUS && (s->bits[cpu / 64] >> cpu % 64 & 1);
}

void cpu_set_put(struct cpu_set *s, unsigned cpu, bool member)
{
    if (cpu < MACHINE_CPUS && cpu_set_has(s, cpu) != member)
        s->bits[cpu / 64] ^= 1ULL << cpu % 64;
}

unsigned cpu_set_count(const struct cpu_set *s)
{
    unsigned count = 0;
    for (size_t i = 0; i < MACHINE_CPUS / 64; i++)
        count += (unsigned)__builtin_popcountll(s->bits[i]);
    return count;
}

int cpu_set_parse(struct str text, struct cpu_set *ret_set)
{
    struct cpu_set s = {0};
    struct str rest = str_trim(text), range, from;
    for (bool any = rest.n > 0; any && str_split(&rest, ',', &range);) {
        uint64_t first = 0, last = 0;
        if (!str_split(&range, '-', &from) || str_to_u64(from, &first) < 0 ||
            str_to_u64(range.p ? range : from, &last) < 0 || first > last || last >= MACHINE_CPUS)
            return -E_SYNTAX;
        while (first <= last)
            cpu_set_put(&s, (unsigned)first++, true);
    }
    *ret_set = s;
    return 0;
}

const char *cpu_set_format(const struct cpu_set *s, char ret_text[CPU_SET_TEXT])
{
    size_t n = 0;
    ret_text[0] = 0;
    for (unsigned cpu = 0; cpu < MACHINE_CPUS; cpu++) {
        bool follows = cpu > 0 && cpu_set_has(s, cpu - 1);
        char sign = follows ? '-' : ',';
        if (cpu_set_has(s, cpu) && !(follows && cpu_set_has(s, cpu + 1)))
            n += (size_t)(n ? snprintf(ret_text + n, CPU_SET_TEXT - n, "%c%u", sign, cpu)
                            : snprintf(ret_text, CPU_SET_TEXT, "%u", cpu));
    }
    return ret_text;
}
