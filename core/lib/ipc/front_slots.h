/*
 * The memory in which large parts of responses pass from control to front. Through the socket, the
 * kernel would allocate, clear and free pages for each part, and copy it twice.
 *
 * Control fills a free slot and names it in a FRONT_DATA_SLOT. Front sends the bytes on, and
 * returns the slot with a FRONT_SLOTS_FREE. Its first one returns all slots, so a front that cannot
 * map the memory gets every part in a message.
 *
 * Control never reads this memory. A front that writes to it, or returns a slot early, can damage
 * only its own responses. Its system call filter keeps it from shrinking the memory.
 */
#ifndef LINK_FRONT_SLOTS_H
#define LINK_FRONT_SLOTS_H

#include "lib/ipc/role_link.h"
#include "lib/port/shared_memory.h"

/* A small response waits for all filled slots, and more of them make large ones no faster. */
enum { FRONT_SLOTS = 12, FRONT_SLOT_BYTES = 64 * 1024, FRONT_SLOTS_IDLE_MS = 10 * 1000 };

/* ---- control ---- */

struct front_slots {
    struct loop *loop;
    struct shared_memory memory;
    struct loop_timer idle; /* frees the pages */
    uint32_t free;          /* a bit for each slot */
    bool accepted;          /* front has mapped the memory */
};

/* Offers the memory to front. Call it before anything else is sent. It logs a failure. */
void front_slots_init(struct front_slots *s, struct loop *loop, struct role_link *link);
void front_slots_done(struct front_slots *s);
/* Copies at most FRONT_SLOT_BYTES into a slot, and adds the fields of a FRONT_DATA_SLOT to m.
 * False: none is free. */
bool front_slots_put(struct front_slots *s, struct str bytes, struct imsg_out *m);
void front_slots_freed(struct front_slots *s, const struct imsg_in *m); /* FRONT_SLOTS_FREE */
/* Front has yet to read all of them. */
bool front_slots_busy(const struct front_slots *s);

/* ---- front ---- */

/* For a FRONT_SLOTS_OFFER. It logs a failure. */
void front_slots_accept(struct shared_memory *memory, struct role_link *link, struct imsg_in *m);
/* The bytes of a FRONT_DATA_SLOT, valid until front_slots_return. None if it is malformed. */
struct str front_slots_read(const struct shared_memory *memory, const struct imsg_in *m);
void front_slots_return(struct role_link *link, const struct imsg_in *m);

#endif
