/*
 * The firmware and systemd-boot, after the Boot Loader Specification and without core/slots.
 * At every power-on, each entry must be a complete release, and one of them must be good.
 */
#include "port/disk_layout.h"
#include "tests/sim/boot/sim.h"

enum { ENTRIES_MAX = 8, PATH_BYTES = 160 };

char running_version[VERSION_TEXT_BYTES];

struct menu {
    struct menu_entry {
        struct fat_place volume;
        char path[PATH_BYTES];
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

static void add_entries(struct menu *menu, const char *partition_name)
{
    CLEANUP_BUF struct buf names;
    struct gpt_partition partition;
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
        e->volume = volume;
        STR_MUST_FORMAT(e->path, sizeof e->path, "EFI/Linux/" STR_FMT, STR_ARG(name));
        e->version = image_version(e->path);
        check_complete(e);
    }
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

/* Entries without tries come last, and the others by descending name. */
static bool precedes(const char *a, const char *b)
{
    const bool a_spent = strstr(a, "+0"), b_spent = strstr(b, "+0");
    return a_spent != b_spent ? b_spent : strverscmp(a, b) > 0;
}

static bool is_path(const void *wanted, const char *path)
{
    return cstr_eq(wanted, path);
}

static bool count_try(const struct menu_entry *e)
{
    char name[PATH_BYTES];
    const char *stem = strrchr(e->path, '/') + 1, *counter = strstr(stem, "+1.efi");
    if (!counter || scenario->read_only_firmware)
        return false;
    STR_MUST_FORMAT(name, sizeof name, "%.*s+0-1.efi", (int)(counter - stem), stem);
    MUST(fat_link(&e->volume, e->path, name, START_S, NULL));
    MUST(fat_purge(&e->volume, is_path, e->path, NULL));
    return true;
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
    machine.on_trial = strchr(best->path, '+');
    machine.counted = count_try(best);
    world.trials += machine.counted;
    REQUIRE(world.trials <= world.requests, "a release is tried twice for one request");
    world.counting |= machine.on_trial;
}
