/*
 * Boot loader entries (UAPI.1, type 1) that start a slot's kernel image with more arguments. See
 * slots_int.h. They are on the slot's volume, and systemd-boot prefers them in this order:
 *
 *   loader/entries/keelson-GENERATION.2+1.conf   boots once; the boot loader makes it +0-1
 *   loader/entries/keelson-GENERATION.1.conf     the confirmed arguments
 *   EFI/Linux/keelson-GENERATION-VERSION.efi     none; always in the boot menu
 *
 * It ignores an entry whose kernel image is missing, so a rename of the image switches entries
 * atomically. Each entry is also a GRUB environment block, from which image/boot/grub.cfg reads
 * `arguments`.
 */
#include <strings.h>

#include "lib/base/str_buffer.h"
#include "machine/boot_slots/slots_int.h"

#define ENTRY_DIRECTORY "loader/entries"
#define ARMED_ENDING    ".2+1.conf"
#define SPENT_ENDING    ".2+0-1.conf"
#define GRUB_VARIABLE   GRUB_SIGNATURE "arguments="

/* The kernel cuts its command line at 2,047 bytes, and boot loaders add to it. */
enum { OPTIONS_MAX_BYTES = 1900, ENTRY_BYTES = 8192, LISTING_BYTES = 1 << 20 };

static struct slot_path entry_path(const struct slot *slot, const char *ending)
{
    struct slot_path path;
    STR_MUST_FORMAT(path.text, sizeof path.text, ENTRY_DIRECTORY "/keelson-%u%s", slot->generation,
                    ending);
    return path;
}

/* Also KEELSO~1.CON, which an interrupted rename of the firmware leaves. */
static bool is_own_name(struct str name)
{
    return name.n > strlen("keelso") && strncasecmp(name.p, "keelso", strlen("keelso")) == 0;
}

int slot_entries_find(const struct slots *s, struct slot *slot, struct err *err)
{
    CLEANUP_BUF struct buf names;
    const struct slot_path armed = entry_path(slot, ARMED_ENDING);
    const struct slot_path spent = entry_path(slot, ".2+0"); /* also without -1: image/media/rpi4 */
    buf_init(&names, LISTING_BYTES);
    const int rc = slot->volume.disk ? fat_list(&slot->volume, ENTRY_DIRECTORY, &names, err) : 0;
    if (rc < 0)
        return rc == -E_NOT_FOUND ? 0 : err_wrap(err, rc, "%s", slot->partition);
    for (struct str rest = buf_str(&names), name; str_split(&rest, '\n', &name);) {
        slot->has_entries |= is_own_name(name);
        if (str_eq_nocase(name, str_of(armed.text + sizeof ENTRY_DIRECTORY)))
            slot->trial_entry = slots_bios_has_tried(s, name) ? SLOT_SPENT : SLOT_ARMED;
        else if (str_starts(name, str_of(spent.text + sizeof ENTRY_DIRECTORY)))
            slot->trial_entry = SLOT_SPENT;
    }
    return 0;
}

int slot_entry_read(const struct slots *s, const struct slot *slot, const char **ret_arguments,
                    struct err *err)
{
    CLEANUP_BUF struct buf text;
    const struct slot_path path = entry_path(slot, GOOD_ENDING);
    struct str line = STR("");
    buf_init(&text, ENTRY_BYTES);
    const int rc = slot->has_entries ? fat_get(&slot->volume, path.text, &text, err) : 0;
    if (rc < 0 && rc != -E_NOT_FOUND)
        return err_wrap(err, rc, "%s", slot->partition);
    struct str rest = buf_str(&text);
    if (str_starts(rest, STR(GRUB_VARIABLE))) {
        rest = str_make(rest.p + strlen(GRUB_VARIABLE), rest.n - strlen(GRUB_VARIABLE));
        str_split(&rest, '\n', &line);
    }
    const char *arguments = arena_strndup(s->arena, line.p, line.n);
    if (!arguments)
        return err_set(err, E_NOMEM, "out of memory");
    *ret_arguments = arguments;
    return 0;
}

int slot_entry_init(const struct slots *s, const struct slot *slot, const char *arguments,
                    struct slot_entry *ret_entry, struct err *err)
{
    CLEANUP_BUF struct buf kernel;
    struct str built_in;
    buf_init(&kernel, RELEASE_KERNEL_MAX_BYTES + 1);
    int rc = slot_read_kernel(s, slot, &kernel, err);
    if (rc < 0 || (rc = s->find_command_line(buf_str(&kernel), &built_in, err)) < 0)
        return err_wrap(err, rc, "the kernel image of %s", slot->version);
    if (built_in.n + strlen(arguments) > OPTIONS_MAX_BYTES)
        return err_set(err, E_TOO_LARGE,
                       "the kernel's command line would exceed %d bytes, of which the image has "
                       "%zu: shorten kernel.arguments",
                       OPTIONS_MAX_BYTES, built_in.n);
    const char *copy = arena_strndup(s->arena, built_in.p, built_in.n);
    if (!copy)
        return err_set(err, E_NOMEM, "out of memory");
    *ret_entry = (struct slot_entry){.built_in = copy, .arguments = arguments};
    return 0;
}

/* The sort key and the version are those of every kernel image (image/boot/mkuki). */
int slot_entry_write(const struct slots *s, const struct slot *slot, const struct slot_entry *e,
                     enum slot_state state, struct err *err)
{
    char text[ENTRY_BYTES];
    const struct slot_path path = entry_path(slot, state == SLOT_GOOD ? GOOD_ENDING : ARMED_ENDING);
    const bool are_new = state == SLOT_ARMED && slot->state == SLOT_GOOD;
    STR_MUST_FORMAT(text, sizeof text,
                    GRUB_VARIABLE "%s\ntitle Keelson %s with %skernel.arguments\n"
                                  "sort-key keelson\nversion 1\nefi /" SLOT_DIRECTORY "/%s\n"
                                  "options %s " SLOTS_ARGUMENTS_KEY "=%s %s\n",
                    e->arguments, slot->version, are_new ? "new " : "", slot->file, e->built_in,
                    are_new ? "trial" : "good", e->arguments);
    const int rc = fat_put(&slot->volume, path.text, str_of(text), s->now_s, err);
    return rc < 0 ? err_wrap(err, rc, "%s", slot->partition) : 0;
}

static bool is_path(const void *wanted, const char *path)
{
    return strcasecmp(wanted, path) == 0;
}

int slot_entry_spend(const struct slots *s, struct slot *slot, struct err *err)
{
    const struct slot_path armed = entry_path(slot, ARMED_ENDING);
    const struct slot_path spent = entry_path(slot, SPENT_ENDING);
    int rc =
        fat_link(&slot->volume, armed.text, spent.text + sizeof ENTRY_DIRECTORY, s->now_s, err);
    if (rc == 0 && (rc = fat_purge(&slot->volume, is_path, armed.text, err)) == 0)
        slot->trial_entry = SLOT_SPENT;
    return rc < 0 ? err_wrap(err, rc, "%s", slot->partition) : 0;
}

/* kept: how the paths end that stay. */
static bool is_removed(const void *kept, const char *path)
{
    return strncasecmp(path, ENTRY_DIRECTORY "/", sizeof ENTRY_DIRECTORY) == 0 &&
           is_own_name(str_of(path + sizeof ENTRY_DIRECTORY)) && !strcasestr(path, kept);
}

int slots_entries_remove(const struct slots *s, const struct slot *cleared, struct err *err)
{
    const struct slot_path other = entry_path(cleared == s->at ? &s->at[1] : s->at, GOOD_ENDING);
    const char *kept = cleared ? other.text : GOOD_ENDING;
    for (const struct slot *slot = s->at; slot < s->at + SLOT_COUNT; slot++) {
        const int rc = slot->has_entries ? fat_purge(&slot->volume, is_removed, kept, err) : 0;
        if (rc < 0)
            return err_wrap(err, rc, "%s", slot->partition);
    }
    return 0;
}
