/*
 * The firmware and systemd-boot, after the Boot Loader Specification and without
 * core/machine/boot_slots. At every power-on, each entry must be a complete release, and one of
 * them must be good.
 */
#include <fnmatch.h>

#include "kernel-glue/boot/early.h"
#include "lib/port/disk_layout.h"
#include "machine/install/efi_image.h"
#include "tests/sim/boot/sim.h"

enum { ENTRIES_MAX = 8, PATH_BYTES = 160 };

char running_version[VERSION_TEXT_BYTES];

struct menu {
    struct menu_entry {
        struct fat_place volume;
        char path[PATH_BYTES], options[sizeof machine.command_line];
        const char *version;
    } entries[ENTRIES_MAX];
    size_t count;
};

static void check_complete(const struct menu_entry *e)
{
    CLEANUP_BUF struct buf kernel;
    buf_init(&kernel, SCRATCH_BYTES);
    REQUIRE(fat_get(&e->volume, e->path, &kernel, NULL) == 0 &&
                str_eq(buf_str(&kernel), image_kernel(e->version)),
            "%s is damaged", e->path);
    REQUIRE(str_eq(state_file(image_system_path(e->version)), image_system(e->version)),
            "the system image of %s is missing or damaged", e->path);
}

/* The rest of the line or word that starts with this key. */
static struct str value_of(const char *text, const char *key, const char *ends)
{
    const char *at = strstr(text, key);
    return at ? str_make(at + strlen(key), strcspn(at + strlen(key), ends)) : STR("");
}

static void add_type_1_entries(struct menu *menu, const struct fat_place *volume, size_t first)
{
    CLEANUP_BUF struct buf names, text;
    const size_t end = menu->count;
    buf_init(&names, SCRATCH_BYTES);
    buf_init(&text, SCRATCH_BYTES);
    if (fat_list(volume, "loader/entries", &names, NULL) < 0)
        return;
    for (struct str rest = buf_str(&names), name; str_split(&rest, '\n', &name);) {
        struct menu_entry e = {.volume = *volume};
        if (!str_ends(name, STR(".conf")))
            continue;
        STR_MUST_FORMAT(e.path, sizeof e.path, "loader/entries/" STR_FMT, STR_ARG(name));
        buf_clear(&text);
        MUST(fat_get(volume, e.path, &text, NULL));
        STR_MUST_COPY(e.options, sizeof e.options, value_of(buf_cstr(&text), "\noptions ", "\n"));
        REQUIRE(str_starts(str_of(e.options), STR(IMAGE_ARGUMENTS " ")), "%s is damaged", e.path);
        REQUIRE(strchr(e.path, '+') || str_ends(str_of(e.options), STR(GOOD_ARGUMENT)),
                "arguments that were never healthy are marked good");
        for (size_t i = first; i < end; i++)
            if (str_is(value_of(buf_cstr(&text), "\nefi /", "\n"), menu->entries[i].path))
                e.version = menu->entries[i].version;
        REQUIRE(menu->count < ENTRIES_MAX, "old boot entries are not removed");
        if (e.version)
            menu->entries[menu->count++] = e;
    }
}

static void add_entries(struct menu *menu, const char *partition_name)
{
    CLEANUP_BUF struct buf names;
    struct gpt_partition partition;
    const size_t first = menu->count;
    buf_init(&names, SCRATCH_BYTES);
    if (!disk_partition(disk_booted(), partition_name, &partition))
        return;
    const struct fat_place volume = volume_of(&disk_booted()->io, &partition);
    const int rc = fat_list(&volume, "EFI/Linux", &names, NULL);
    REQUIRE(rc == 0 || rc == -E_NOT_FOUND, "%s is damaged", partition_name);
    for (struct str rest = buf_str(&names), name; str_split(&rest, '\n', &name);) {
        if (!str_ends(name, STR(".efi")) && !str_ends(name, STR(".EFI")))
            continue;
        REQUIRE(menu->count < ENTRIES_MAX, "old boot entries are not removed");
        struct menu_entry *e = &menu->entries[menu->count++];
        *e = (struct menu_entry){.volume = volume, .options = IMAGE_ARGUMENTS};
        STR_MUST_FORMAT(e->path, sizeof e->path, "EFI/Linux/" STR_FMT, STR_ARG(name));
        e->version = image_version(e->path);
        check_complete(e);
    }
    add_type_1_entries(menu, &volume, first);
}

static void read_menu(struct menu *menu)
{
    menu->count = 0;
    add_entries(menu, PARTITION_ESP);
    if (!scenario->loader_misses_slot_b)
        add_entries(menu, PARTITION_BOOT);
}

static bool has_good(const struct menu *menu, const char *version)
{
    for (size_t i = 0; i < menu->count; i++)
        if (cstr_eq(menu->entries[i].version, version) && !strchr(menu->entries[i].path, '+'))
            return true;
    return false;
}

bool loader_is_good(const char *version)
{
    struct menu menu;
    read_menu(&menu);
    return has_good(&menu, version);
}

bool loader_has_trial_entry(void)
{
    struct menu menu;
    read_menu(&menu);
    for (size_t i = 0; i < menu.count; i++)
        if (strstr(menu.entries[i].path, "+1.conf"))
            return true;
    return false;
}

bool loader_has_passed(const char *argument)
{
    return strstr(machine.command_line, argument);
}

bool early_cmdline(const char *key, char *value, size_t size)
{
    const struct str rest = value_of(machine.command_line, key, " ");
    return rest.n && str_copy(value, size, str_make(rest.p + 1, rest.n - 1));
}

int efi_image_parse(struct str file, struct efi_image *ret_image, struct err *err)
{
    (void)file;
    (void)err;
    *ret_image = (struct efi_image){.command_line = STR(IMAGE_ARGUMENTS)};
    return 0;
}

/* Entries without tries come last, and the others by descending name. */
static bool precedes(const char *a, const char *b)
{
    const bool a_spent = strstr(a, "+0"), b_spent = strstr(b, "+0");
    return a_spent != b_spent ? b_spent : strverscmp(strrchr(a, '/'), strrchr(b, '/')) > 0;
}

static bool is_path(const void *wanted, const char *path)
{
    return cstr_eq(wanted, path);
}

static bool count_try(const struct menu_entry *e)
{
    char name[PATH_BYTES];
    const char *stem = strrchr(e->path, '/') + 1, *counter = strstr(stem, "+1.");
    if (!counter || scenario->read_only_firmware)
        return false;
    STR_MUST_FORMAT(name, sizeof name, "%.*s+0-1%s", (int)(counter - stem), stem, counter + 2);
    MUST(fat_link(&e->volume, e->path, name, START_S, NULL));
    MUST(fat_purge(&e->volume, is_path, e->path, NULL));
    return true;
}

/* An entry's ID is its name without the counter. */
static const struct menu_entry *find_entry(const struct menu *menu, const char *pattern)
{
    for (const struct menu_entry *e = menu->entries; e < menu->entries + menu->count; e++) {
        char id[PATH_BYTES];
        const char *name = strrchr(e->path, '/') + 1;
        STR_MUST_FORMAT(id, sizeof id, "%.*s%s", (int)strcspn(name, "+"), name,
                        strchr(name, '+') ? strrchr(name, '.') : "");
        if (fnmatch(pattern, id, 0) == 0)
            return e;
    }
    return NULL;
}

void loader_boot(void)
{
    struct menu menu;
    uint8_t mbr[SECTOR_BYTES];
    world.boot_disk = world.prefers_second_disk;
    disk_booted()->io.read(disk_booted(), 0, mbr, sizeof mbr);
    REQUIRE(gpt_is_protective_mbr(mbr), "the firmware finds no partitions on the boot disk");
    read_menu(&menu);
    const bool new_is_good = has_good(&menu, NEW_VERSION);
    REQUIRE(new_is_good || has_good(&menu, OLD_VERSION), "no slot is good");
    REQUIRE(!new_is_good || (world.new_release_probed && !scenario->defect),
            "a release that was never healthy is marked good");
    const struct menu_entry *best = menu.entries;
    for (size_t i = 1; i < menu.count; i++)
        best = precedes(menu.entries[i].path, best->path) ? &menu.entries[i] : best;
    const struct menu_entry *by_default = find_entry(&menu, world.default_entry);
    best = find_entry(&menu, world.one_shot_entry) ?: by_default ?: best;
    world.one_shot_entry[0] = 0;
    machine.loader_entries[0] = 0;
    for (size_t i = 0; i < menu.count; i++) {
        const char *name = strrchr(menu.entries[i].path, '/') + 1;
        STR_MUST_FIT(str_append(machine.loader_entries, sizeof machine.loader_entries, "%.*s%s\n",
                                (int)strcspn(name, "+"), name, strchr(name, '+') ? ".efi" : ""));
    }
    trace("POWER ON: %s %s", disk_path(disk_booted()), best->path);
    STR_MUST_COPY(running_version, sizeof running_version, str_of(best->version));
    REQUIRE(!world.confirmed || cstr_eq(best->version, NEW_VERSION),
            "the old release boots after the new one was reported as confirmed");
    STR_MUST_COPY(machine.command_line, sizeof machine.command_line, str_of(best->options));
    const bool tries_arguments = loader_has_passed("keelson.arguments=trial");
    machine.on_trial = strchr(best->path, '+') && !tries_arguments;
    machine.counted = count_try(best) || (by_default && by_default != best);
    world.trials += machine.on_trial && (machine.counted || !scenario->read_only_variables ||
                                         (scenario->defect == DEFECT_STATE && !world.fault));
    world.argument_trials += tries_arguments && world.stage != PREPARING;
    REQUIRE(world.argument_trials <= (world.fault ? 3 : 1), "arguments are tried again and again");
    REQUIRE(!scenario->final_argument || !cstr_eq(best->version, NEW_VERSION) ||
                loader_has_passed(scenario->final_argument),
            "the new release boots without the arguments");
    REQUIRE(world.trials <= world.requests, "a release is tried twice for one request");
    world.counting |= machine.on_trial;
    if (loader_has_passed(PANIC_ARGUMENT) || has_defect(DEFECT_PANIC))
        power_cycle(FAULT_NONE);
}
