/* What a process learns about its machine: clocks, random numbers, hardware and /proc. */
#include <stdio.h>
#include <sys/sysinfo.h>
#include <sys/timex.h>
#include <sys/utsname.h>
#include <time.h>

#include "kernel.h"

enum { MEMORY_KIB = 8 << 20, FREE_KIB = 6 << 20, CPU_MASK = 3, BOOT_S = 10 };

static const char *random_hex(int digits)
{
    return sim_text("%016llx", (unsigned long long)prng_next(&sim.entropy)) + 16 - digits;
}

void machine_boot(struct machine *m)
{
    static const char *const mounts[] = {"proc", "run", "dev"};
    const char *const files[][2] = {
        {"/proc/stat", "cpu  0 0 0 0 0 0 0 0 0 0\n"},
        {"/proc/loadavg", "0.00 0.00 0.00 1/100 100\n"},
        {"/proc/meminfo", sim_text("MemTotal: %d kB\nMemFree: %d kB\nMemAvailable: %d kB\n",
                                   MEMORY_KIB, FREE_KIB, FREE_KIB)},
        {"/proc/sys/kernel/pid_max", "4194304\n"},
        {"/proc/sys/kernel/threads-max", "65536\n"},
        {"/proc/sys/kernel/random/boot_id",
         sim_text("00000000-0000-4000-8000-%s\n", random_hex(12))},
    };
    m->booted_ns = sim.now_ns - BOOT_S * SECOND;
    m->added_address_until_ns = 0;
    for (size_t i = 0; i < sizeof mounts / sizeof *mounts; i++)
        inode_link(m->disk.root, str_of(mounts[i]), inode_new(&m->memory, S_IFDIR | 0755));
    inode_link(inode_find(m->disk.root, STR("dev")), STR("null"),
               inode_new(&m->memory, S_IFCHR | 0666));
    for (size_t i = 0; i < sizeof files / sizeof *files; i++)
        world_write(m->number, files[i][0], str_of(files[i][1]));
    inode_sync(m->disk.root);
}

/* Enough for the supervisor to tell a stopped process from one that waits for its disk. */
struct inode *proc_file(const char *path)
{
    if (!str_starts(str_of(path), STR("/proc/")) || !str_ends(str_of(path), STR("/stat")))
        return NULL;
    const char *id = path + strlen("/proc/");
    const struct process *p = cstr_eq(id, "self/stat") ? caller() : process_by_id(atoi(id));
    const struct thread *t;
    char state = 'S';
    if (!p)
        return NULL;
    for (int slot = 0; (t = thread_next(p, &slot));)
        if (t->call == SYS_fsync || t->call == SYS_fdatasync)
            state = 'D';
    const char *text = sim_text("%d (keelson) %c\n", p->pid,
                                !p->stopped ? state
                                : p->held   ? 't'
                                            : 'T');
    struct inode *inode = inode_new(&caller()->machine->memory, S_IFREG | 0444);
    inode_write(inode, 0, text, strlen(text));
    return inode;
}

static long sys_clock_gettime(const union argument *a)
{
    const struct machine *m = caller()->machine;
    int64_t ns = sim.now_ns - m->booted_ns;
    if (a[0].i == CLOCK_REALTIME || a[0].i == CLOCK_REALTIME_COARSE)
        ns = world_realtime_ns(m->number);
    else if (a[0].i == CLOCK_PROCESS_CPUTIME_ID || a[0].i == CLOCK_THREAD_CPUTIME_ID)
        ns = 0;
    *(struct timespec *)a[1].p = (struct timespec){ns / SECOND, ns % SECOND};
    return 0;
}

/* The machine believes that its clock is synchronized. */
static long sys_adjtimex(const union argument *a)
{
    struct timex *t = a[0].p;
    if (t->modes)
        unsupported("the modes", t->modes);
    *t = (struct timex){0};
    return TIME_OK;
}

static long sys_getrandom(const union argument *a)
{
    prng_fill(&sim.entropy, a[0].p, a[1].size);
    return a[1].n;
}

static long sys_uname(const union argument *a)
{
    struct utsname *u = a[0].p;
    *u = (struct utsname){.sysname = "Linux", .release = "6.12.0", .machine = "x86_64"};
    strcpy(u->nodename, caller()->machine->host_name);
    return 0;
}

static long sys_sysinfo(const union argument *a)
{
    *(struct sysinfo *)a[0].p =
        (struct sysinfo){.uptime = (sim.now_ns - caller()->machine->booted_ns) / SECOND,
                         .totalram = MEMORY_KIB,
                         .freeram = FREE_KIB,
                         .mem_unit = 1024};
    return 0;
}

static long sys_sched_getaffinity(const union argument *a)
{
    *(uint64_t *)a[2].p = CPU_MASK;
    return sizeof(uint64_t);
}

const struct system_call machine_calls[] = {
    {SYS_clock_gettime, sys_clock_gettime},
    {SYS_adjtimex, sys_adjtimex},
    {SYS_getrandom, sys_getrandom},
    {SYS_uname, sys_uname},
    {SYS_sysinfo, sys_sysinfo},
    {SYS_sched_getaffinity, sys_sched_getaffinity},
    {0},
};
