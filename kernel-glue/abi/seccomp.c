/* The filter as ranges of call numbers, in ascending order. See seccomp.h. */
#include "kernel-glue/abi/seccomp.h"

#include <errno.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <stddef.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "kernel-glue/abi/caps.h"
#include "kernel-glue/abi/seccomp_calls.h"
#include "kernel-glue/abi/syscall_table.h"

enum { NAMESPACE_FLAGS = 0x7E020000, VSOCK = 40, PART_BYTES = 16 * 1024 };

static void put(struct buf *out, uint16_t code, uint8_t jt, uint8_t jf, uint32_t k)
{
    struct sock_filter f = {code, jt, jf, k};
    buf_append(out, &f, sizeof f);
}

static void ret(struct buf *out, uint32_t action)
{
    put(out, BPF_RET | BPF_K, 0, 0, action);
}

static void load(struct buf *out, size_t offset)
{
    put(out, BPF_LD | BPF_W | BPF_ABS, 0, 0, (uint32_t)offset);
}

static const uint32_t deny = SECCOMP_RET_ERRNO | EPERM;
static const uint32_t missing = SECCOMP_RET_ERRNO | ENOSYS;

/* Before the table: calls whose first argument decides. Leaves the number loaded. */
static void put_head(struct buf *out, enum seccomp_architecture arch, bool admin)
{
    static const uint32_t personalities[] = {0, 8, 0x20000, 0x20008, 0xffffffff};
    enum { COUNT = sizeof personalities / sizeof personalities[0] };
    size_t first = offsetof(struct seccomp_data, args);
    load(out, offsetof(struct seccomp_data, nr));
    put(out, BPF_JMP | BPF_JGE | BPF_K, 0, 1, SYSCALL_X32_BIT);
    ret(out, missing);
    if (!admin) {
        put(out, BPF_JMP | BPF_JEQ | BPF_K, 0, 1, (uint32_t)syscall_index(STR("clone3"), arch));
        ret(out, missing);
        put(out, BPF_JMP | BPF_JEQ | BPF_K, 0, 4, (uint32_t)syscall_index(STR("clone"), arch));
        load(out, first);
        put(out, BPF_JMP | BPF_JSET | BPF_K, 0, 1, NAMESPACE_FLAGS);
        ret(out, deny);
        ret(out, SECCOMP_RET_ALLOW);
    }
    put(out, BPF_JMP | BPF_JEQ | BPF_K, 0, 4, (uint32_t)syscall_index(STR("socket"), arch));
    load(out, first);
    put(out, BPF_JMP | BPF_JEQ | BPF_K, 0, 1, VSOCK);
    ret(out, deny);
    ret(out, SECCOMP_RET_ALLOW);
    put(out, BPF_JMP | BPF_JEQ | BPF_K, 0, 3 + COUNT, (uint32_t)syscall_index(STR("personality"), arch));
    load(out, first);
    for (int i = 0; i < COUNT; i++)
        put(out, BPF_JMP | BPF_JEQ | BPF_K, (uint8_t)(COUNT - i), 0, personalities[i]);
    ret(out, deny);
    ret(out, SECCOMP_RET_ALLOW);
}

/* Numbers below a range that no earlier range has matched get `otherwise`. */
static void put_ranges(struct buf *out, enum seccomp_architecture arch, const bool *allowed, unsigned from, unsigned end,
                       uint32_t otherwise)
{
    for (unsigned at = from; at < end; at++) {
        unsigned first = at;
        if (!allowed[at])
            continue;
        while (at + 1 < end && allowed[at + 1])
            at++;
        put(out, BPF_JMP | BPF_JGT | BPF_K, 3, 0, syscall_number(at, arch));
        put(out, BPF_JMP | BPF_JGE | BPF_K, 0, 1, syscall_number(first, arch));
        ret(out, SECCOMP_RET_ALLOW);
        ret(out, otherwise);
    }
}

static void allow(const char *names, enum seccomp_architecture arch, bool allowed[SYSCALL_INDEXES])
{
    for (struct str rest = str_of(names), name; str_split(&rest, ' ', &name);) {
        const int index = syscall_index(name, arch);
        if (index >= 0)
            allowed[index] = true;
    }
}

/* One architecture's part; others pass it by. */
static int put_part(struct buf *out, enum seccomp_architecture arch, uint64_t capabilities)
{
    struct buf part CLEANUP_BUF;
    bool allowed[SYSCALL_INDEXES] = {false}, admin = capabilities & CAPS_BIT(CAP_SYS_ADMIN);
    buf_init(&part, PART_BYTES);
    allow(seccomp_always, arch, allowed);
    for (size_t i = 0; i < sizeof seccomp_with_capability / sizeof seccomp_with_capability[0]; i++)
        if (capabilities & CAPS_BIT(seccomp_with_capability[i].capability))
            allow(seccomp_with_capability[i].names, arch, allowed);
    put_head(&part, arch, admin);
    put_ranges(&part, arch, allowed, 0, SYSCALL_OWN_FIRST, deny);
    /* Newer than all allowed calls: programs fall back when told that the kernel lacks it. */
    put_ranges(&part, arch, allowed, SYSCALL_OWN_FIRST, SYSCALL_INDEXES, missing);
    ret(&part, missing);
    put(out, BPF_JMP | BPF_JEQ | BPF_K, 1, 0, syscall_audit_architecture(arch));
    put(out, BPF_JMP | BPF_JA, 0, 0, (uint32_t)(buf_len(&part) / sizeof(struct sock_filter)));
    buf_append_str(out, buf_str(&part));
    return part.failed || out->failed ? -E_NOMEM : 0;
}

int seccomp_default_filter(uint64_t capabilities, struct buf *out)
{
    load(out, offsetof(struct seccomp_data, arch));
    int rc = put_part(out, SECCOMP_NATIVE, capabilities);
    if (rc == 0)
        rc = put_part(out, SECCOMP_COMPAT, capabilities);
    ret(out, missing);
    return out->failed ? -E_NOMEM : rc;
}

int seccomp_install(struct str program, unsigned flags)
{
    struct sock_fprog prog = {
        .len = (unsigned short)(program.n / sizeof(struct sock_filter)),
        .filter = (struct sock_filter *)(void *)(uintptr_t)program.p,
    };
    long listener = syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, flags, &prog);
    return listener < 0 ? -err_from_errno(errno) : (int)listener;
}
