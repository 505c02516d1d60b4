/*
 * See packer.h. Values whose keys have the same stem and whose sizes are close share a slot, which
 * holds the latest base made for one of them. A value that differs too much becomes the next base.
 */
#include "controlplane/store/packer.h"

#include <string.h>

#include "controlplane/store/delta.h"
#include "controlplane/store/value.h"
#include "lib/base/assert.h"
#include "lib/base/mem.h"

enum {
    SLOTS = 4096,
    SIZE_STEP = 256,
    DELTA_SHARE = 4, /* a delta has at most this fraction of its text's size */
};

void packer_init(struct packer *p, struct store_packing o)
{
    *p = (struct packer){.o = o};
}

void packer_done(struct packer *p)
{
    for (size_t i = 0; p->slots && i < SLOTS; i++)
        if (p->slots[i])
            p->slots[i]->slot = NULL;
    mem_free(p->slots);
    p->slots = NULL;
}

void packer_base_unref(struct packer_base *base)
{
    ASSERT(base->refs > 0);
    if (--base->refs > 0)
        return;
    if (base->slot)
        *base->slot = NULL;
    mem_free(base);
}

/* The stem leaves out digits and what follows the last dash or slash, which is where the names of
 * one workload's pods differ. */
static size_t slot_of(const struct store_value *v)
{
    struct str key = store_value_key(v);
    uint64_t hash = v->size / SIZE_STEP;
    while (key.n && key.p[key.n - 1] != '-' && key.p[key.n - 1] != '/')
        key.n--;
    for (size_t i = 0; i < key.n; i++)
        if (key.p[i] < '0' || key.p[i] > '9')
            hash = (hash * 0x100000001b3u) ^ (unsigned char)key.p[i];
    return (size_t)(hash * 0x9e3779b97f4a7c15u >> 32) % SLOTS;
}

static struct packer_base *base_new(struct packer_base **slot, struct str text)
{
    struct packer_base *base = mem_alloc(sizeof *base + text.n);
    if (!base)
        return NULL;
    *base = (struct packer_base){.refs = 1, .size = (uint32_t)text.n, .slot = slot};
    memcpy(base->text, text.p, text.n);
    if (*slot)
        (*slot)->slot = NULL;
    *slot = base;
    return base;
}

/* Takes over the reference to the base. */
static void replace(struct store_value **value, struct packer_base *base, struct str delta)
{
    struct store_value *plain = *value;
    const struct packed_head head = {base, store_value_checksum(plain)};
    struct store_value *v = mem_alloc(sizeof *v + plain->key_size + sizeof head + delta.n);
    if (!v) {
        packer_base_unref(base);
        return;
    }
    memcpy(v, plain, sizeof *v + plain->key_size);
    memcpy(v->bytes + v->key_size, &head, sizeof head);
    memcpy(v->bytes + v->key_size + sizeof head, delta.p, delta.n);
    v->refs = 1;
    v->delta_size = (uint32_t)delta.n;
    plain->attached = NULL;
    store_value_unref(plain);
    *value = v;
}

void packer_pack(struct packer *p, uint64_t held_bytes, struct store_value **value)
{
    const struct str text = store_value_bytes(*value);
    if (!p->o.prefix || held_bytes < p->o.from_bytes || !text.n || text.n > DELTA_TEXT_MAX ||
        !str_starts(store_value_key(*value), str_of(p->o.prefix)))
        return;
    if (!p->slots && !(p->slots = mem_calloc(SLOTS, sizeof(struct packer_base *))))
        return;
    NOT_ZEROED char delta[DELTA_TEXT_MAX / DELTA_SHARE];
    struct packer_base **slot = &p->slots[slot_of(*value)], *base = *slot;
    const size_t room = text.n / DELTA_SHARE;
    size_t size = base && base->size <= text.n + room && base->refs < UINT32_MAX
                      ? delta_encode(str_make(base->text, base->size), text, delta, room)
                      : 0;
    if (size)
        base->refs++;
    else if ((base = base_new(slot, text)))
        size = delta_encode(text, text, delta, DELTA_STEP_BYTES);
    if (size)
        replace(value, base, str_make(delta, size));
}
