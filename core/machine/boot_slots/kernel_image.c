/*
 * Stores a slot's kernel image. See slots_int.h.
 *
 * The ESP of an installed node cannot grow, and KEELSON-BOOT has room to spare. So an image that is
 * too large for slot a is split: its head is on the ESP, its tail on KEELSON-BOOT, and the slot's
 * own file is the chainloader (image/boot/chainloader), which joins and starts them.
 *
 *   1. The slot's file is written last and removed first: while it exists, its parts are complete.
 *   2. The slot is split exactly if there is a head.
 *   3. The tail takes at most a quarter of its volume, which leaves slot b room for any release.
 */
#include <strings.h>

#include "machine/boot_slots/slots_int.h"

/* Not named like the images of slot b, which every release removes from that volume. */
#define SLOT_TAIL_PATH SLOT_DIRECTORY "/slot-a.tail"

enum { DIRECTORY_CLUSTERS_BYTES = 128 << 10, TAIL_SHARE = 4 };

static int named(const struct slot *slot, int rc, struct err *err)
{
    return rc < 0 ? err_wrap(err, rc, "%s", slot->partition) : 0;
}

static uint64_t smaller(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

/* The slot whose volume has this one's tail. NULL: it is never split. */
static const struct slot *tail_holder(const struct slots *s, const struct slot *slot)
{
    const struct slot *b = &s->at[1];
    return slot != b && b->volume.disk && !b->shares_volume ? b : NULL;
}

static bool is_tail(const void *slot, const char *path)
{
    (void)slot;
    return strcasecmp(path, SLOT_TAIL_PATH) == 0;
}

/* `keelson migrate` leaves a system image beside the kernel image. */
static bool is_of_release(const void *slot, const char *path)
{
    return slot_has_name(slot, path) || strcasecmp(path, SLOT_HEAD_PATH) == 0 ||
           (strncasecmp(path, "system/", strlen("system/")) == 0 &&
            str_ends(str_of(path), STR(".img")));
}

static int room_without(const struct slot *slot, fat_select_fn *select, uint64_t *ret_bytes,
                        struct err *err)
{
    uint64_t bytes;
    const int rc = fat_free_bytes_after_purge(&slot->volume, select, slot, &bytes, err);
    if (rc == 0)
        *ret_bytes = bytes - smaller(bytes, DIRECTORY_CLUSTERS_BYTES);
    return named(slot, rc, err);
}

int slot_plan(const struct slots *s, const struct slot *slot, uint64_t kernel_bytes,
              size_t *ret_tail_bytes, struct err *err)
{
    const struct slot *holder = tail_holder(s, slot);
    uint64_t room = 0, tail = 0;
    int rc = room_without(slot, is_of_release, &room, err);
    if (rc == 0 && kernel_bytes > room && holder && s->chainloader.n) {
        rc = room_without(holder, is_tail, &tail, err);
        tail = smaller(smaller(tail, holder->volume.size_bytes / TAIL_SHARE), kernel_bytes / 2);
        room += tail - smaller(tail, s->chainloader.n);
    }
    if (rc < 0)
        return rc;
    if (kernel_bytes > room)
        return err_set(err, E_NO_SPACE,
                       "its kernel image is too large: it has %llu KiB, and %s has room for %llu "
                       "KiB. Remove other files from that partition",
                       (unsigned long long)kernel_bytes >> 10, slot->partition,
                       (unsigned long long)room >> 10);
    if (tail && s->check_kernel && (rc = s->check_kernel(s->chainloader, err)) < 0)
        return err_wrap(err, rc,
                        "a kernel image of this size needs the running release's chainloader");
    *ret_tail_bytes = tail;
    return 0;
}

static int purge(const struct slot *slot, fat_select_fn *select, struct err *err)
{
    return named(slot, fat_purge(&slot->volume, select, slot, err), err);
}

int slot_clear(const struct slots *s, struct slot *slot, struct err *err)
{
    const struct slot *holder = tail_holder(s, slot);
    slot->state = SLOT_EMPTY;
    int rc = purge(slot, slot_has_name, err);
    if (rc == 0)
        rc = purge(slot, is_of_release, err);
    return rc == 0 && holder ? purge(holder, is_tail, err) : rc;
}

static int put(const struct slots *s, const struct slot *slot, const char *path, struct str content,
               struct err *err)
{
    return named(slot, fat_put(&slot->volume, path, content, s->now_s, err), err);
}

int slot_write(const struct slots *s, struct slot *slot, const char *version, struct str kernel,
               size_t tail_bytes, struct err *err)
{
    const struct str head = str_make(kernel.p, kernel.n - tail_bytes);
    const struct str tail = str_make(kernel.p + head.n, tail_bytes);
    int rc;
    if (tail.n && ((rc = put(s, &s->at[1], SLOT_TAIL_PATH, tail, err)) < 0 ||
                   (rc = put(s, slot, SLOT_HEAD_PATH, head, err)) < 0))
        return rc;
    slot_set_staged(slot, version);
    const struct slot_path path = slot_path_of(slot);
    return put(s, slot, path.text, tail.n ? s->chainloader : kernel, err);
}

int slot_read_file(const struct slot *slot, struct buf *out, struct err *err)
{
    const struct slot_path path = slot_path_of(slot);
    return named(slot, fat_get(&slot->volume, path.text, out, err), err);
}

int slot_read_kernel(const struct slots *s, const struct slot *slot, struct buf *out,
                     struct err *err)
{
    const struct slot *holder = tail_holder(s, slot);
    struct err why = {0};
    const int rc = holder ? fat_get(&slot->volume, SLOT_HEAD_PATH, out, &why) : -E_NOT_FOUND;
    if (rc == -E_NOT_FOUND)
        return slot_read_file(slot, out, err);
    if (rc < 0)
        return err_set(err, -rc, "%s: %s", slot->partition, why.text);
    return named(holder, fat_get(&holder->volume, SLOT_TAIL_PATH, out, err), err);
}
