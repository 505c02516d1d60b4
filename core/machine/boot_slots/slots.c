/* The kernel images in the slots, and their names. See slots.h. */
#include <stdio.h>
#include <strings.h>

#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "machine/boot_slots/slots_int.h"

#define SHARED_SUFFIX "_b" /* no version has an underscore */

enum { LISTING_BYTES = 1 << 20, GENERATION_MAX = 1000000000 };

static bool take_suffix(struct str *s, struct str suffix)
{
    if (s->n < suffix.n || !str_eq_nocase(str_make(s->p + s->n - suffix.n, suffix.n), suffix))
        return false;
    s->n -= suffix.n;
    return true;
}

/* Takes "+LEFT" or "+LEFT-DONE" from the end. SLOT_EMPTY: it is malformed. */
static enum slot_state take_counter(struct str *s)
{
    struct str stem, left;
    uint64_t tries;
    struct str rest = *s;
    if (!str_split(&rest, '+', &stem) || !str_split(&rest, '-', &left))
        return SLOT_GOOD;
    *s = stem;
    return str_to_u64(left, &tries) < 0 ? SLOT_EMPTY : tries ? SLOT_ARMED : SLOT_SPENT;
}

bool slot_parse_name(struct str name, struct slot *ret_slot)
{
    struct release_version version;
    struct str rest = name, word;
    uint64_t generation = 0;
    enum slot_state state = take_suffix(&rest, STR(".staged")) ? SLOT_STAGED
                            : take_suffix(&rest, STR(".efi"))  ? take_counter(&rest)
                                                               : SLOT_EMPTY;
    bool shares_volume = take_suffix(&rest, STR(SHARED_SUFFIX));
    if (state == SLOT_EMPTY || name.n >= SLOT_FILE_BYTES || !str_split(&rest, '-', &word) ||
        !str_eq_nocase(word, STR("keelson")) || !rest.p)
        return false;
    /* Releases before 0.2.0 wrote no generation. */
    if (release_version_parse(rest, &version, NULL) < 0 &&
        (!str_split(&rest, '-', &word) || !rest.p || str_to_u64(word, &generation) < 0 ||
         generation > GENERATION_MAX || release_version_parse(rest, &version, NULL) < 0))
        return false;
    ret_slot->shares_volume = shares_volume;
    ret_slot->state = state;
    ret_slot->generation = (uint32_t)generation;
    if (!str_copy(ret_slot->version, sizeof ret_slot->version, rest))
        return false;
    if (!str_copy(ret_slot->file, sizeof ret_slot->file, name))
        return false;
    return true;
}

void slot_set_name(struct slot *slot, enum slot_state state, uint32_t generation)
{
    static const char *const endings[] = {[SLOT_STAGED] = ".staged",
                                          [SLOT_SPENT] = "+0-1.efi",
                                          [SLOT_ARMED] = "+1.efi",
                                          [SLOT_GOOD] = ".efi"};
    char version[VERSION_TEXT_BYTES];
    memcpy(version, slot->version, sizeof version);
    slot->state = state;
    slot->generation = generation;
    STR_MUST_FORMAT(slot->file, sizeof slot->file, "keelson-%u-%s%s%s", generation, version,
                    slot->shares_volume ? SHARED_SUFFIX : "", endings[state]);
}

void slot_set_staged(struct slot *slot, const char *version)
{
    STR_MUST_COPY(slot->version, sizeof slot->version, str_of(version));
    slot_set_name(slot, SLOT_STAGED, 0);
}

struct slot_path slot_path_of(const struct slot *slot)
{
    struct slot_path path;
    STR_MUST_FORMAT(path.text, sizeof path.text, SLOT_DIRECTORY "/%s", slot->file);
    return path;
}

static void forget(struct slot *slot)
{
    *slot = (struct slot){
        .partition = slot->partition, .volume = slot->volume, .shares_volume = slot->shares_volume};
}

/* After an interrupted rename the image has two names, and the later one counts. */
static int read_slot(struct slot *slot, struct err *err)
{
    CLEANUP_BUF struct buf names;
    buf_init(&names, LISTING_BYTES);
    forget(slot);
    struct slot found = *slot;
    int rc = slot->volume.disk ? fat_list(&slot->volume, SLOT_DIRECTORY, &names, err) : 0;
    if (rc < 0)
        return rc == -E_NOT_FOUND ? 0 : err_wrap(err, rc, "%s", slot->partition);
    for (struct str rest = buf_str(&names), name; str_split(&rest, '\n', &name);)
        if (slot_parse_name(name, &found) && found.shares_volume == slot->shares_volume &&
            (found.generation != slot->generation ? found.generation > slot->generation
                                                  : found.state > slot->state))
            *slot = found;
    return 0;
}

int slots_read(struct slots *s, struct err *err)
{
    int failure = 0;
    s->booted = s->other = NULL;
    for (int i = 0; i < SLOT_COUNT; i++) {
        struct slot *slot = &s->at[i];
        int rc = read_slot(slot, err);
        if (rc == 0 && (rc = slot_entries_find(s, slot, err)) < 0)
            forget(slot);
        slot->unreadable = rc == -E_IO;
        failure = rc < 0 ? rc : failure;
        if (slot->state > SLOT_STAGED && cstr_eq(slot->version, s->running_version) &&
            (!s->booted || slot->generation > s->booted->generation)) {
            s->booted = slot;
            s->other = &s->at[SLOT_COUNT - 1 - i];
        }
    }
    /* A damaged other slot counts as empty, so that a trial can still be confirmed. */
    if (failure < 0 && (!s->booted || failure == -E_NOMEM))
        return failure;
    if (failure < 0 && err)
        log_warn("%s", err->text);
    return s->system ? slots_attempt_read(s, err) : 0;
}

struct json *slots_describe(const struct slots *s)
{
    static const char *const names[SLOT_COUNT] = {"a", "b"};
    static const char *const states[] = {[SLOT_EMPTY] = "Empty",
                                         [SLOT_STAGED] = "Staged",
                                         [SLOT_SPENT] = "Bad",
                                         [SLOT_ARMED] = "Trial",
                                         [SLOT_GOOD] = "Good"};
    struct arena *a = s->arena;
    struct json *list = json_new(a, JSON_ARRAY);
    for (int i = 0; i < SLOT_COUNT; i++) {
        const struct slot *slot = &s->at[i];
        struct json *j = json_append(a, list, json_new(a, JSON_OBJECT));
        if (slot == s->booted)
            json_set_bool(a, j, "booted", true);
        json_set_cstr(a, j, "name", names[i]);
        json_set_cstr(a, j, "state",
                      slot == s->booted && slots_on_trial(s) ? "Trial" : states[slot->state]);
        if (slot->state != SLOT_EMPTY)
            json_set_cstr(a, j, "version", slot->version);
    }
    return list;
}

int slots_check_settled(const struct slots *s, struct err *err)
{
    if (!s->booted)
        return err_set(err, E_UNSUPPORTED,
                       "the running release %s is in neither boot slot: boot this node with "
                       "the boot loader on its disk",
                       s->running_version);
    if (slots_on_trial(s))
        return err_set(err, E_BUSY, "the running release %s is still on trial", s->running_version);
    if (slots_arguments_on_trial(s))
        return err_set(err, E_BUSY, "the running kernel arguments are still on trial");
    return 0;
}

int slots_check_changeable(const struct slots *s, struct err *err)
{
    const int rc = slots_check_settled(s, err);
    if (rc < 0)
        return rc;
    if (!s->other->volume.disk)
        return err_set(err, E_UNSUPPORTED,
                       "the system disk has no partition %s for a second release: enlarge the disk "
                       "by 64 MiB and reboot, or reinstall the node",
                       s->other->partition);
    return 0;
}

static bool has_prefix(const char *path, const char *prefix)
{
    return strncasecmp(path, prefix, strlen(prefix)) == 0;
}

/* KEELSO~1.EFI is what remains of a long name if the firmware's rename is interrupted. */
bool slot_has_name(const void *ctx, const char *path)
{
    const struct slot *slot = ctx;
    if (strcasecmp(path, SLOT_HEAD_PATH) == 0)
        return false;
    if (has_prefix(path, SLOT_DIRECTORY "/keelson-"))
        return (strcasestr(path, SHARED_SUFFIX) != NULL) == slot->shares_volume;
    return has_prefix(path, SLOT_DIRECTORY "/keelso~");
}

static bool is_former_name(const void *slot, const char *path)
{
    struct slot_path current = slot_path_of(slot);
    return slot_has_name(slot, path) && strcasecmp(path, current.text) != 0;
}

int slot_rename(const struct slots *s, struct slot *slot, enum slot_state state,
                uint32_t generation, struct err *err)
{
    struct slot_path from = slot_path_of(slot);
    slot_set_name(slot, state, generation);
    int rc = fat_link(&slot->volume, from.text, slot->file, s->now_s, err);
    if (rc == 0)
        rc = fat_purge(&slot->volume, is_former_name, slot, err);
    return rc < 0 ? err_wrap(err, rc, "%s", slot->partition) : 0;
}
