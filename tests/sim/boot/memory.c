/* The world's memory, which can be saved, and the machine's, which a power cycle frees at once. */
#include <stdlib.h>

#include "lib/base/mem.h"
#include "tests/sim/boot/sim.h"
#include "tests/sim/runtime/host/containers.h"

enum { ALIGNMENT = 16, CLASS_MIN = 5, CLASS_COUNT = 32 };

struct block {
    size_t class; /* it has room for 2^class bytes */
    struct block *next;
};

static _Alignas(ALIGNMENT) char lasting[64 * MIB], ram[256 * MIB];
static size_t ram_used;
static struct block *unused[CLASS_COUNT];

void *world_alloc(size_t size_bytes)
{
    void *p = lasting + world.used_bytes;
    world.used_bytes += (size_bytes + ALIGNMENT - 1) / ALIGNMENT * ALIGNMENT;
    REQUIRE(world.used_bytes <= sizeof lasting, "the machine writes without end");
    return memset(p, 0, size_bytes);
}

struct str world_copy(struct str text)
{
    return str_make(memcpy(world_alloc(text.n + 1), text.p, text.n), text.n);
}

struct world *world_save(void)
{
    struct world *saved = malloc(sizeof world + world.used_bytes);
    REQUIRE(saved, "out of memory");
    world.saved = sim;
    world.saved_pods = *containers_table(0);
    *saved = world;
    memcpy(saved + 1, lasting, world.used_bytes);
    return saved;
}

void world_restore(const struct world *saved)
{
    world = *saved;
    sim = world.saved;
    *(struct pod_table *)containers_table(0) = world.saved_pods;
    memcpy(lasting, saved + 1, world.used_bytes);
}

void memory_power_on(void)
{
    ram_used = 0;
    memset(unused, 0, sizeof unused);
}

void *mem_alloc(size_t size_bytes)
{
    size_t class = CLASS_MIN;
    while ((size_t)1 << class < size_bytes)
        class ++;
    struct block *b = unused[class];
    if (b) {
        unused[class] = b->next;
        return b + 1;
    }
    b = (struct block *)(ram + ram_used);
    ram_used += sizeof *b + ((size_t)1 << class);
    REQUIRE(ram_used <= sizeof ram, "the machine is out of memory");
    b->class = class;
    return b + 1;
}

void mem_free(void *p)
{
    if (!p)
        return;
    struct block *b = (struct block *)p - 1;
    b->next = unused[b->class];
    unused[b->class] = b;
}

void *mem_realloc(void *p, size_t size_bytes)
{
    if (!p)
        return mem_alloc(size_bytes);
    const size_t room = (size_t)1 << ((struct block *)p - 1)->class;
    if (size_bytes <= room)
        return p;
    void *larger = memcpy(mem_alloc(size_bytes), p, room);
    mem_free(p);
    return larger;
}

void *mem_zalloc(size_t size_bytes)
{
    return memset(mem_alloc(size_bytes), 0, size_bytes);
}

void *mem_calloc(size_t count, size_t size)
{
    return mem_zalloc(count * size);
}

void *mem_dup(const void *p, size_t size_bytes)
{
    return memcpy(mem_alloc(size_bytes), p, size_bytes);
}

char *mem_strndup(const char *s, size_t n)
{
    return memcpy(mem_zalloc(n + 1), s, n);
}

char *mem_strdup(const char *s)
{
    return mem_strndup(s, strlen(s));
}

void mem_free_secret(void *p, size_t size_bytes)
{
    (void)size_bytes;
    mem_free(p);
}

void mem_free_ptr(void *pp)
{
    mem_free(*(void **)pp);
}
