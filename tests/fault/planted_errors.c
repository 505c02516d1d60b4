/*
 * Memory errors in a program that is built as the shipped one is, for hardening_test.py.
 *
 *   planted_errors                  lists the cases
 *   planted_errors CASE 0|1 SIZE    runs one without or with its error; SIZE is that of heap blocks
 */
#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <unistd.h>

#include "lib/base/arena.h"
#include "lib/base/mem.h"
#include "lib/base/mem_cache.h"

size_t strlcpy(char *to, const char *from, size_t n); /* the linter's libc may lack it */

enum { FIELD = 16, KIB = 1024 };

static volatile size_t wrong; /* 0 or 1 */
static size_t size;
/* Not on the stack, where the canary would find an overflow too. */
static char field[FIELD], source[4 * FIELD];

/* Hides from the compiler what it points to, and that nothing reads it. */
static void *opaque(const void *p)
{
    void *same;
    __asm__ volatile("" : "=r"(same) : "0"(p) : "memory");
    return same;
}

static const char *text(void)
{
    return opaque(memset(source, 'x', FIELD - 1 + wrong));
}

static int stack_overflow(void)
{
    char local[FIELD];
    memset(opaque(local), 1, FIELD + wrong * 9); /* into the canary, short of the return address */
    ;
    return 0;
}

static void *large_frame(void *unused)
{
    char *local = __builtin_alloca(16 + wrong * 512 * KIB);
    *(char *)opaque(local) = 1;
    return unused;
}

/* The frame ends in writable memory beyond the guard. */
static int stack_clash(void)
{
    char *area = mmap(NULL, 1024UL * KIB, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANON, -1, 0);
    pthread_attr_t attr;
    pthread_t thread;
    return mprotect(area + 832L * KIB, 64UL * KIB, PROT_NONE) || pthread_attr_init(&attr) ||
           pthread_attr_setstack(&attr, area + 896L * KIB, 128UL * KIB) ||
           pthread_create(&thread, &attr, large_frame, NULL) || pthread_join(thread, NULL);
}

static int write_to_relocated_constant(void)
{
    static char *const constant[] = {field};
    static char *variable[] = {field};
    *(char **)opaque(wrong ? (const void *)constant : (const void *)variable) = NULL;
    return 0;
}

__attribute__((noinline)) static bool finds_secret_on_stack(void)
{
    char local[200];
    const bool found = memchr(opaque(local), 's', sizeof local);
    opaque(memset(local, 's', sizeof local));
    return found;
}

/* The one error that is made harmless instead of fatal. */
static int uninitialized_local(void)
{
    finds_secret_on_stack();
    return finds_secret_on_stack();
}

#define CHECKED_CALLS(X)                                           \
    X(memcpy, memcpy(field, source, FIELD + wrong))                \
    X(memcpy_source, memcpy(source, field, FIELD + wrong))         \
    X(memmove, memmove(field, source, FIELD + wrong))              \
    X(mempcpy, mempcpy(field, source, FIELD + wrong))              \
    X(memset, memset(field, 0, FIELD + wrong))                     \
    X(explicit_bzero, explicit_bzero(field, FIELD + wrong))        \
    X(strcpy, strcpy(field, text()))                               \
    X(stpcpy, stpcpy(field, text()))                               \
    X(strncpy, strncpy(field, text(), FIELD + wrong))              \
    X(strlcpy, strlcpy(field, text(), FIELD + wrong))              \
    X(strcat, strcat(field, text()))                               \
    X(strncat, strncat(field, text(), FIELD - 1 + wrong))          \
    X(sprintf, sprintf(field, "%s", text()))                       \
    X(snprintf, snprintf(field, FIELD + wrong, "%s", text()))      \
    X(fgets, fgets(field, FIELD + (int)wrong, stdin))              \
    X(fread, fread(field, 1, FIELD + wrong, stdin))                \
    X(read, read(0, field, FIELD + wrong))                         \
    X(pread, pread(0, field, FIELD + wrong, 0))                    \
    X(write, write(0, field, FIELD + wrong))                       \
    X(readlink, readlink("/", field, FIELD + wrong))               \
    X(readlinkat, readlinkat(AT_FDCWD, "/", field, FIELD + wrong)) \
    X(getcwd, getcwd(field, FIELD + wrong))                        \
    X(recv, recv(0, field, FIELD + wrong, 0))                      \
    X(recvfrom, recvfrom(0, field, FIELD + wrong, 0, NULL, NULL))  \
    X(send, send(0, field, FIELD + wrong, 0))                      \
    X(heap_block, memset(mem_alloc(size), 0, size + wrong))        \
    X(arena_block,                                                 \
      memset(arena_alloc(&(struct arena){.cap_bytes = 1 << 24}, size), 0, size + wrong))

#define X(name, call)                   \
    static int overflow_in_##name(void) \
    {                                   \
        (void)(call);                   \
        return 0;                       \
    }
CHECKED_CALLS(X)
#undef X

/* Between blocks that stay in use. */
static char *block(void)
{
    opaque(mem_alloc(size));
    char *p = opaque(mem_zalloc(size));
    opaque(mem_alloc(size));
    return p;
}

static int heap_double_free(void)
{
    char *a = block(), *b = block();
    mem_free(a);
    mem_free(b);
    mem_free(wrong ? a : NULL);
    return 0;
}

static int heap_double_free_past_the_cache(void)
{
    char *p = block();
    mem_free(p);
    mem_cache_release();
    mem_free(wrong ? p : NULL);
    return 0;
}

static void *free_it(void *p)
{
    mem_free(p);
    return NULL;
}

static int heap_double_free_in_two_threads(void)
{
    char *p = block();
    pthread_t thread;
    if (pthread_create(&thread, NULL, free_it, p) || pthread_join(thread, NULL))
        return 1;
    mem_free(wrong ? p : NULL);
    return 0;
}

static int heap_realloc_after_free(void)
{
    char *p = block();
    mem_free(wrong ? p : NULL);
    return !mem_realloc(p, size);
}

static int heap_realloc_past_the_cache(void)
{
    char *p = block();
    mem_free(wrong ? p : NULL);
    mem_cache_release();
    return !mem_realloc(p, size);
}

static int heap_free_inside_a_block(void)
{
    mem_free(block() + 16 * wrong);
    return 0;
}

static int heap_overwritten_link(void)
{
    char *p = block();
    mem_free(p);
    if (wrong)
        *(char **)opaque(p) = source;
    return !mem_alloc(size);
}

#define CASE(name)    {#name, name}
#define X(name, call) CASE(overflow_in_##name),
static const struct {
    const char *name;
    int (*run)(void);
} cases[] = {CASE(stack_overflow),
             CASE(stack_clash),
             CASE(write_to_relocated_constant),
             CASE(uninitialized_local),
             CASE(heap_double_free),
             CASE(heap_double_free_past_the_cache),
             CASE(heap_double_free_in_two_threads),
             CASE(heap_realloc_after_free),
             CASE(heap_realloc_past_the_cache),
             CASE(heap_free_inside_a_block),
             CASE(heap_overwritten_link),
             CHECKED_CALLS(X)};

int main(int argc, char **argv)
{
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        if (argc != 4) {
            puts(cases[i].name);
        } else if (cstr_eq(argv[1], cases[i].name)) {
            wrong = strtoul(argv[2], NULL, 10);
            size = strtoul(argv[3], NULL, 10);
            _exit(cases[i].run());
        }
    }
    return argc == 4;
}
