/* See syscall_table.h. */
#include "kernel-glue/abi/syscall_table.h"

#include <linux/audit.h>
#include <stdlib.h>

enum { ARM_PRIVATE_BASE = 0xf0000 };

static const struct row {
    char name[30];
    short indexes[SECCOMP_ARCHITECTURES];
} rows[] = {
#include "syscall_names.h"
};

static int by_name(const void *name, const void *row)
{
    return str_cmp(*(const struct str *)name, str_of(((const struct row *)row)->name));
}

int syscall_index(struct str name, enum seccomp_architecture architecture)
{
    const struct row *row = bsearch(&name, rows, sizeof rows / sizeof *row, sizeof *row, by_name);
    const int index = row ? row->indexes[architecture] : -1;
    return index < SYSCALL_INDEXES - 1 ? index : -1;
}

uint32_t syscall_number(unsigned index, enum seccomp_architecture architecture)
{
    if (architecture == SECCOMP_ARM && index >= SYSCALL_OWN_FIRST)
        return ARM_PRIVATE_BASE + index - SYSCALL_OWN_FIRST;
    return architecture == SECCOMP_X32 ? SYSCALL_X32_BIT + index : index;
}

uint32_t syscall_audit_architecture(enum seccomp_architecture architecture)
{
    static const uint32_t values[SECCOMP_ARCHITECTURES] = {
        [SECCOMP_X86_64] = AUDIT_ARCH_X86_64, [SECCOMP_X86] = AUDIT_ARCH_I386,
        [SECCOMP_X32] = AUDIT_ARCH_X86_64,    [SECCOMP_AARCH64] = AUDIT_ARCH_AARCH64,
        [SECCOMP_ARM] = AUDIT_ARCH_ARM,
    };
    return values[architecture];
}

const char *syscall_name(int number)
{
    for (size_t i = 0; number >= 0 && i < sizeof rows / sizeof rows[0]; i++)
        if (rows[i].indexes[SECCOMP_NATIVE] == number)
            return rows[i].name;
    return "(unknown)";
}
