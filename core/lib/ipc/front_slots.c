/* See front_slots.h. */
#include "lib/ipc/front_slots.h"

#include "lib/base/assert.h"
#include "lib/base/log.h"
#include "lib/ipc/front_msg.h"
#include "lib/port/fd.h"

enum { MEMORY_BYTES = FRONT_SLOTS * FRONT_SLOT_BYTES, MESSAGE_BYTES = 32 };
enum { ALL_SLOTS = (1 << FRONT_SLOTS) - 1 };

static void log_failure(int rc)
{
    log_warn("large responses are slower, because control and front cannot share memory: %s",
             err_text(rc));
}

/* ---- control ---- */

static void on_idle(void *ctx)
{
    const struct front_slots *s = ctx;
    if (s->free == ALL_SLOTS)
        shared_memory_discard(&s->memory);
}

void front_slots_init(struct front_slots *s, struct loop *loop, struct role_link *link)
{
    unsigned char buffer[MESSAGE_BYTES];
    struct imsg_out m;
    int fd;
    *s = (struct front_slots){.loop = loop};
    loop_timer_init(&s->idle, on_idle, s);
    const int rc = shared_memory_create(MEMORY_BYTES, &s->memory, &fd);
    if (rc < 0) {
        log_failure(rc);
        return;
    }
    imsg_begin(&m, buffer, sizeof buffer, FRONT_SLOTS_OFFER, 0);
    imsg_put_fd(&m, fd);
    (void)!role_link_send(link, &m); /* a new link has room, and a dead one reports itself */
    fd_close(fd);
}

void front_slots_done(struct front_slots *s)
{
    loop_timer_cancel(s->loop, &s->idle);
    shared_memory_close(&s->memory);
}

/* The lowest slot is the most likely to have pages, and to be in the CPU's cache. */
bool front_slots_put(struct front_slots *s, struct str bytes, struct imsg_out *m)
{
    ASSERT(bytes.n <= FRONT_SLOT_BYTES);
    if (!s->free)
        return false;
    const unsigned slot = (unsigned)__builtin_ctz(s->free);
    s->free &= ~(UINT32_C(1) << slot);
    memcpy(s->memory.p + (size_t)slot * FRONT_SLOT_BYTES, bytes.p, bytes.n);
    imsg_put_u64(m, FRONT_TAG_SLOT, slot);
    imsg_put_u64(m, FRONT_TAG_VALUE, bytes.n);
    return true;
}

void front_slots_freed(struct front_slots *s, const struct imsg_in *m)
{
    uint64_t slots;
    if (!s->memory.p || !imsg_get_u64(m, FRONT_TAG_VALUE, &slots))
        return;
    s->free |= (uint32_t)slots & ALL_SLOTS;
    if (s->accepted && s->free == ALL_SLOTS)
        loop_timer_set(s->loop, &s->idle, FRONT_SLOTS_IDLE_MS);
    s->accepted = true;
}

bool front_slots_busy(const struct front_slots *s)
{
    return s->accepted && !s->free;
}

/* ---- front ---- */

static void send_free(struct role_link *link, uint32_t slots)
{
    unsigned char buffer[MESSAGE_BYTES];
    struct imsg_out m;
    imsg_begin(&m, buffer, sizeof buffer, FRONT_SLOTS_FREE, 0);
    imsg_put_u64(&m, FRONT_TAG_VALUE, slots);
    (void)!role_link_send(link, &m); /* a dead link reports itself */
}

void front_slots_accept(struct shared_memory *memory, struct role_link *link, struct imsg_in *m)
{
    shared_memory_close(memory);
    const int rc = m->fd_count ? shared_memory_open(m->fds[0], MEMORY_BYTES, memory) : -E_LIMIT;
    if (rc < 0)
        log_failure(rc);
    else
        send_free(link, ALL_SLOTS);
}

static bool slot_of(const struct imsg_in *m, uint64_t *ret_slot)
{
    return imsg_get_u64(m, FRONT_TAG_SLOT, ret_slot) && *ret_slot < FRONT_SLOTS;
}

struct str front_slots_read(const struct shared_memory *memory, const struct imsg_in *m)
{
    uint64_t slot, size_bytes;
    if (!memory->p || !slot_of(m, &slot) || !imsg_get_u64(m, FRONT_TAG_VALUE, &size_bytes) ||
        size_bytes > FRONT_SLOT_BYTES)
        return STR("");
    return str_make(memory->p + slot * FRONT_SLOT_BYTES, size_bytes);
}

void front_slots_return(struct role_link *link, const struct imsg_in *m)
{
    uint64_t slot;
    if (slot_of(m, &slot))
        send_free(link, UINT32_C(1) << slot);
}
