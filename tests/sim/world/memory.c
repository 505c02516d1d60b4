/*
 * Address spaces. Each process has a fixed range of the simulator's own, so addresses repeat from
 * run to run. The range is mapped once, and mmap hands out parts of it without asking Linux.
 */
#include <elf.h>
#include <limits.h>
#include <stdio.h>
#include <sys/mman.h>
#include <unistd.h>

#include "guest.h"
#include "kernel.h"
#include "lib/base/str_buffer.h"

/* Offsets in a space. The program is at 0, and the gap above it catches stack overflows. */
#define STACK_START  (120ul << 20)
#define SHARED_START (128ul << 20) /* also the top of the stack */
#define HEAP_START   (256ul << 20)
#define SPACE_BYTES  (64ul << 30)

enum {
    SPACES = (SPACES_END - SPACES_START) / SPACE_BYTES,
    SEGMENTS_MAX = 16,
    SIZE_CLASSES = 64,
    LARGE_BYTES = 1 << 20,
    SAVED_PAGES_MAX = 4096,
    FRAMES_MAX = 24,
    MAPPED_FILES_MAX = 8,
    WRITABLE = PROT_READ | PROT_WRITE,
};

static struct program {
    const char *path;
    int fd;
    Elf64_Ehdr header;
    Elf64_Phdr segments[SEGMENTS_MAX];
} program;

struct space {
    char *base; /* NULL: unused */
    char *data, *code;
    size_t data_bytes, code_bytes, shared_end, heap_end;
    void *unmapped[SIZE_CLASSES];          /* lists of blocks of 2^i bytes */
    struct inode *files[MAPPED_FILES_MAX]; /* that are mapped; NULL: unused */
};

static struct space spaces[SPACES];

/* The pages that a forked child has changed, as they were before. */
static struct {
    struct space *space;
    size_t count;
    char *addresses[SAVED_PAGES_MAX], pages[SAVED_PAGES_MAX][PAGE_BYTES];
} lent;

/* ---- loading ---- */

void program_open(const char *path)
{
    struct program *p = &program;
    p->path = strdup(path);
    p->fd = open(path, O_RDONLY | O_CLOEXEC);
    if (p->fd < 0)
        sim_fail("cannot open %s: %s", path, strerror(errno));
    if (read(p->fd, &p->header, sizeof p->header) < 0 || p->header.e_type != ET_DYN ||
        p->header.e_phnum > SEGMENTS_MAX ||
        pread(p->fd, p->segments, sizeof p->segments, (off_t)p->header.e_phoff) < 0)
        sim_fail("%s is no static PIE", path);
}

static void map(void *at, size_t size, int protection, int fd, size_t offset)
{
    const int flags = MAP_PRIVATE | MAP_FIXED | MAP_NORESERVE | (fd < 0 ? MAP_ANONYMOUS : 0);
    if (mmap(at, size, protection, flags, fd, (off_t)offset) == MAP_FAILED)
        sim_fail("cannot map a process: %s; check ulimit -v and vm.overcommit_memory",
                 strerror(errno));
}

static void load_segment(struct space *s, int fd, const Elf64_Phdr *h)
{
    const size_t skew = h->p_vaddr % PAGE_BYTES, in_file = skew + h->p_filesz;
    char *at = s->base + h->p_vaddr - skew;
    if (h->p_flags & PF_W) {
        s->data = at;
        s->data_bytes = roundup(skew + h->p_memsz, PAGE_BYTES);
        map(at, s->data_bytes, WRITABLE, -1, 0);
        map(at, in_file, WRITABLE, fd, h->p_offset - skew);
        memset(at + in_file, 0, roundup(in_file, PAGE_BYTES) - in_file);
    } else if (h->p_flags & PF_X) {
        s->code = at;
        s->code_bytes = in_file;
        map(at, in_file, PROT_READ | PROT_EXEC, fd, h->p_offset - skew);
    } else {
        map(at, in_file, PROT_READ, fd, h->p_offset - skew);
    }
}

/* valgrind applies the symbols of a path to only one mapping. So if there is a link PROGRAM.N,
 * space N maps that. */
static void load_program(struct space *s)
{
    char link[PATH_MAX];
    STR_MUST_FORMAT(link, sizeof link, "%s.%td", program.path, s - spaces);
    const int own = open(link, O_RDONLY | O_CLOEXEC);
    for (int i = 0; i < program.header.e_phnum; i++)
        if (program.segments[i].p_type == PT_LOAD)
            load_segment(s, own < 0 ? program.fd : own, &program.segments[i]);
    if (own >= 0)
        close(own);
}

/* As the System V ABI has it, with an empty environment and without a vDSO. */
static void *fill_stack(const struct space *s, const char *const *argv)
{
    enum { RANDOM_BYTES = 16 };
    char *random = s->base + SHARED_START - RANDOM_BYTES, *text = random;
    const uintptr_t auxiliary[][2] = {
        {AT_PHDR, (uintptr_t)s->base + program.header.e_phoff},
        {AT_PHNUM, program.header.e_phnum},
        {AT_PHENT, sizeof(Elf64_Phdr)},
        {AT_PAGESZ, PAGE_BYTES},
        {AT_RANDOM, (uintptr_t)random},
        {AT_WORLD_ENTRY, (uintptr_t)cpu_system_call},
        {AT_NULL, 0},
    };
    size_t argc = 0;
    prng_fill(&sim.entropy, random, RANDOM_BYTES);
    while (argv[argc])
        text -= strlen(argv[argc++]) + 1;
    const size_t words = argc + 3;
    uintptr_t *sp = (void *)(((uintptr_t)text - sizeof auxiliary - words * sizeof *sp) & ~15ul);
    sp[0] = argc;
    for (size_t i = 0; i < argc; i++) {
        sp[1 + i] = (uintptr_t)text;
        text = stpcpy(text, argv[i]) + 1;
    }
    sp[words - 2] = sp[words - 1] = 0;
    memcpy(sp + words, auxiliary, sizeof auxiliary);
    return sp;
}

static void start_program(void *sp)
{
    cpu_enter(sp, caller()->space->base + program.header.e_entry);
}

struct space *space_new(const char *const *argv, struct thread *t)
{
    struct space *s = spaces;
    while (s->base)
        if (++s == spaces + SPACES)
            sim_fail("there are more than %d processes", SPACES);
    *s = (struct space){.base = (char *)SPACES_START + (size_t)(s - spaces) * SPACE_BYTES,
                        .shared_end = SHARED_START,
                        .heap_end = HEAP_START};
    load_program(s);
    map(s->base + STACK_START, SPACE_BYTES - STACK_START, WRITABLE, -1, 0);
    madvise(s->base + STACK_START, SPACE_BYTES - STACK_START, MADV_NOHUGEPAGE);
    void *sp = fill_stack(s, argv);
    thread_prepare(t, sp, start_program, sp);
    return s;
}

void space_free(struct space *s)
{
    for (int i = 0; i < MAPPED_FILES_MAX; i++)
        if (s->files[i])
            inode_close(s->files[i]);
    munmap(s->base, SPACE_BYTES);
    s->base = NULL;
}

/* ---- fork ---- */

static void protect(const struct space *s, int protection)
{
    mprotect(s->data, s->data_bytes, protection);
    mprotect(s->base + HEAP_START, SPACE_BYTES - HEAP_START, protection);
}

__attribute__((no_stack_protector)) bool space_handle_fault(void *address)
{
    const struct space *s = lent.space;
    char *page = (char *)address - (uintptr_t)address % PAGE_BYTES;
    if (!s || lent.count == SAVED_PAGES_MAX || page < s->data || page >= s->base + SPACE_BYTES ||
        mprotect(page, PAGE_BYTES, WRITABLE) < 0)
        return false;
    memcpy(lent.pages[lent.count], page, PAGE_BYTES);
    lent.addresses[lent.count++] = page;
    return true;
}

void space_lend(struct space *s, struct thread *child)
{
    static char stack[SHARED_START - STACK_START];
    const struct space before = *s;
    char *sp = child->sp;
    const size_t stack_bytes = (size_t)(s->base + SHARED_START - sp);
    memcpy(stack, sp, stack_bytes);
    lent.space = s;
    protect(s, PROT_READ);
    thread_run(child);
    protect(s, WRITABLE);
    for (lent.space = NULL; lent.count; lent.count--)
        memcpy(lent.addresses[lent.count - 1], lent.pages[lent.count - 1], PAGE_BYTES);
    memcpy(sp, stack, stack_bytes);
    *s = before;
}

/* ---- crashes ---- */

/* The program has no frame pointers, so this prints each word that points into its code. */
void space_crash(const char *what, const void *pc, const void *sp)
{
    extern const char __ehdr_start[];
    const struct process *p = kernel.current ? caller() : NULL;
    if (!p || (uintptr_t)pc >= SPACES_END)
        sim_fail("the simulator has crashed: %s; addr2line -fipe %s %#tx", what,
                 program_invocation_name, (const char *)pc - __ehdr_start);
    const struct space *s = p->space;
    const char *const *word = (const void *)MAX((const char *)sp, s->base + STACK_START);
    const char *at = pc;
    printf("# call stack: addr2line -fipse %s", program.path);
    for (int i = 0, found = 0; i < LARGE_BYTES / 8 && found < FRAMES_MAX; at = word[i++] - 1)
        if (at >= s->code && at < s->code + s->code_bytes) {
            printf(" %tx", at - s->base);
            found++;
        }
    printf("\n");
    sim_fail("%s: %s has crashed: %s", p->machine->host_name, p->name, what);
}

/* ---- system calls ---- */

static int size_class(size_t size)
{
    return SIZE_CLASSES - __builtin_clzl(MAX(size, PAGE_BYTES) - 1);
}

static void zero(void *at, size_t size)
{
    if (size < LARGE_BYTES || lent.space)
        memset(at, 0, roundup(size, PAGE_BYTES));
    else
        madvise(at, size, MADV_DONTNEED);
}

static long extend(const struct space *s, size_t *end, size_t size, size_t limit)
{
    if (size > limit - *end)
        return -ENOMEM;
    *end += size;
    return (long)(s->base + *end - size);
}

/* All processes get the file's own bytes, so it must keep its size. */
static long map_file(struct space *s, struct inode *file, size_t size)
{
    if (!file || !file->fs->in_memory || file->now.size != size)
        sim_fail("only a whole file in memory can be mapped");
    for (int i = 0; i < MAPPED_FILES_MAX; i++)
        if (!s->files[i]) {
            s->files[i] = inode_open(file);
            return (long)inode_bytes(file);
        }
    sim_fail("a process maps more than %d files", MAPPED_FILES_MAX);
}

static struct inode **mapped_file(struct space *s, const void *at)
{
    for (int i = 0; i < MAPPED_FILES_MAX; i++)
        if (s->files[i] && s->files[i]->now.data == at)
            return &s->files[i];
    return NULL;
}

static long sys_mmap(const union argument *a)
{
    struct space *s = caller()->space;
    if (a[3].i == MAP_SHARED && !a[5].size)
        return map_file(s, descriptor_inode(a[4].i), a[1].size);
    if ((a[3].i & (MAP_ANONYMOUS | MAP_FIXED)) != MAP_ANONYMOUS)
        unsupported("the flags", a[3].i);
    if (a[1].size > SPACE_BYTES)
        return -ENOMEM;
    const int class = size_class(a[1].size);
    void **block = s->unmapped[class];
    if (a[3].i & MAP_SHARED)
        return extend(s, &s->shared_end, 1ul << class, HEAP_START);
    if (!block)
        return extend(s, &s->heap_end, 1ul << class, SPACE_BYTES);
    s->unmapped[class] = *block;
    zero(block, a[1].size);
    return (long)block;
}

/* Of a whole mapping. */
static long sys_munmap(const union argument *a)
{
    struct space *s = caller()->space;
    void **block = a[0].p, **list = &s->unmapped[size_class(a[1].size)];
    struct inode **file = mapped_file(s, block);
    if (file) {
        inode_close(*file);
        *file = NULL;
    } else if ((char *)block >= s->base + HEAP_START) {
        *block = *list;
        *list = block;
    }
    return 0;
}

static long sys_madvise(const union argument *a)
{
    if (a[2].i == MADV_DONTNEED)
        zero(a[0].p, a[1].size);
    if (a[2].i == MADV_REMOVE)
        memset(a[0].p, 0, a[1].size);
    return 0;
}

const struct system_call memory_calls[] = {
    {SYS_mmap, sys_mmap}, {SYS_munmap, sys_munmap}, {SYS_madvise, sys_madvise}, {0}};
