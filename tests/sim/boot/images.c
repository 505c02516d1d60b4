/* The disk image, and releases of a few kilobytes. */
#include <openssl/evp.h>
#include <openssl/pem.h>
#include <stdlib.h>

#include "drivers/boot/efi_boot.h"
#include "drivers/boot/system_image.h"
#include "drivers/host/host_paths.h"
#include "lib/codec/little_endian.h"
#include "lib/port/disk_layout.h"
#include "lib/release/manifest.h"
#include "machine/config/disk_image/fat_int.h"
#include "tests/sim/boot/sim.h"

enum { FAT_SECTORS = 380, TABLE_SECTORS = 3, MIB_SECTORS = MIB / SECTOR_BYTES };

static struct release {
    const char *version, *system_name, *system_path;
    char kernel[1500], system[700];
} releases[] = {
    {.version = OLD_VERSION, "aaaaaaaaaaaaaaaa", "system/aaaaaaaaaaaaaaaa.img"},
    {.version = NEW_VERSION, "bbbbbbbbbbbbbbbb", "system/bbbbbbbbbbbbbbbb.img"},
    {.version = OLDEST_VERSION, "cccccccccccccccc", "system/cccccccccccccccc.img"},
};
static char manifest[1024], public_key[256];
static uint8_t signature[64], empty_fat[(2 + 2 * TABLE_SECTORS) * SECTOR_BYTES];

static const struct release *release_of(const char *name)
{
    for (size_t i = 0; i < sizeof releases / sizeof releases[0]; i++)
        if (strstr(name, releases[i].version))
            return &releases[i];
    fail("%s names no release", name);
}

const char *image_version(const char *file_name)
{
    return release_of(file_name)->version;
}

struct str image_kernel(const char *version)
{
    return str_make(release_of(version)->kernel, sizeof releases->kernel);
}

struct str image_system(const char *version)
{
    return str_make(release_of(version)->system, sizeof releases->system);
}

const char *image_system_path(const char *version)
{
    return release_of(version)->system_path;
}

struct str image_empty_fat(void)
{
    return str_make(empty_fat, sizeof empty_fat);
}

static struct release_file measure(struct str content)
{
    struct release_file file = {.size_bytes = content.n};
    sha256_of(content, file.sha256);
    return file;
}

static void sign(void)
{
    static const uint8_t secret[32] = {1};
    CLEANUP_BUF struct buf text;
    struct release_manifest m = {.version = NEW_VERSION,
                                 .upgrades_from = OLD_VERSION,
                                 .architecture = ARCH_NAME,
                                 .reads_min = 1,
                                 .reads_max = RELEASE_FORMAT_WRITES,
                                 .writes = RELEASE_FORMAT_WRITES,
                                 .kernel = measure(image_kernel(NEW_VERSION)),
                                 .system = measure(image_system(NEW_VERSION))};
    size_t n = sizeof signature;
    STR_MUST_COPY(m.system_name, sizeof m.system_name, str_of(releases[1].system_name));
    buf_init(&text, sizeof manifest);
    release_manifest_write(&m, &text);
    STR_MUST_COPY(manifest, sizeof manifest, buf_str(&text));
    EVP_PKEY *key = EVP_PKEY_new_raw_private_key(EVP_PKEY_ED25519, NULL, secret, sizeof secret);
    EVP_MD_CTX *signer = EVP_MD_CTX_new();
    BIO *pem = BIO_new(BIO_s_mem());
    if (!EVP_DigestSignInit(signer, NULL, NULL, NULL, key) ||
        !EVP_DigestSign(signer, signature, &n, (const uint8_t *)manifest, strlen(manifest)) ||
        !PEM_write_bio_PUBKEY(pem, key) || BIO_read(pem, public_key, sizeof public_key - 1) <= 0)
        abort();
    BIO_free(pem);
    EVP_MD_CTX_free(signer);
    EVP_PKEY_free(key);
}

/* Far smaller than fat_format allows, because every call reads the whole table. */
static void format(uint8_t *volume)
{
    le_put(volume + FAT_SECTOR_BYTES_AT, 2, SECTOR_BYTES);
    volume[FAT_CLUSTER_SECTORS_AT] = volume[FAT_RESERVED_AT] = 1;
    volume[FAT_TABLES_AT] = volume[FAT_ROOT_AT] = 2;
    volume[FAT_TABLE_SECTORS_AT] = TABLE_SECTORS;
    le_put(volume + FAT_SECTORS_AT, 4, FAT_SECTORS);
    le_put(volume + FAT_SIGNATURE_AT, 2, 0xaa55);
    for (size_t copy = 0; copy < 2; copy++)
        for (size_t cluster = 0; cluster <= 2; cluster++)
            le_put(volume + (1 + copy * TABLE_SECTORS) * SECTOR_BYTES + 4 * cluster, 4,
                   FAT_CHAIN_END);
}

void images_init(void)
{
    struct prng prng;
    prng_init(&prng, 1);
    for (size_t i = 0; i < sizeof releases / sizeof releases[0]; i++) {
        prng_fill(&prng, releases[i].kernel, sizeof releases->kernel);
        prng_fill(&prng, releases[i].system, sizeof releases->system);
    }
    format(empty_fat);
    sign();
}

void image_copy_files(struct sim_disk *disk, const struct fat_place *esp, struct str config)
{
    MUST(fat_put(esp, "EFI/Linux/keelson-1-" OLD_VERSION ".efi", image_kernel(OLD_VERSION), START_S,
                 NULL));
    MUST(fat_put(esp, "keelson.yaml", config, START_S, NULL));
    sim_fs_init(&disk->state, false);
    fs_put(disk->state.root, image_system_path(OLD_VERSION), image_system(OLD_VERSION));
    fs_flush(&disk->state);
}

/* The image is smaller than the disk, so its backup table is not at the end. */
void image_flash(struct sim_disk *disk)
{
    const struct gpt_partition esp =
        volume_new_partition(PARTITION_ESP, gpt_type_esp, MIB_SECTORS, MIB_SECTORS);
    const struct gpt_partition state =
        volume_new_partition(PARTITION_STATE, gpt_type_linux, esp.last + 1, MIB_SECTORS);
    struct gpt table = {.first_usable = MIB_SECTORS};
    uint8_t mbr[SECTOR_BYTES] = {0};
    char config[256];
    disk_init(disk, 4);
    gpt_set(&table, 1, &esp);
    gpt_set(&table, 2, &state);
    gpt_make_protective_mbr(&disk->io, mbr);
    disk->io.write(disk, 0, mbr, sizeof mbr);
    disk->io.write(disk, MIB, empty_fat, sizeof empty_fat);
    MUST(gpt_write(&disk->io, &table, NULL));
    const struct fat_place volume = disk_esp(disk);
    STR_MUST_FORMAT(config, sizeof config, "name: node1\n%s", scenario->config ?: "");
    image_copy_files(disk, &volume, str_of(config));
    MUST(fat_put(&volume, FIRMWARE_FILE, STR("firmware"), START_S, NULL));
    disk_init(disk, 1024);
}

void image_fill_slot_b(void)
{
    struct sim_disk *disk = disk_booted();
    struct gpt_partition partition;
    REQUIRE(disk_partition(disk, PARTITION_BOOT, &partition), "the first boot has made no slot b");
    const struct fat_place volume = volume_of(&disk->io, &partition);
    MUST(fat_put(&volume, "EFI/Linux/keelson-0-" OLDEST_VERSION ".efi",
                 image_kernel(OLDEST_VERSION), START_S, NULL));
    fs_put(disk->state.root, image_system_path(OLDEST_VERSION), image_system(OLDEST_VERSION));
    fs_flush(&disk->state);
}

void image_upload(void)
{
    struct inode *layer = fs_make_dirs(disk_booted()->state.root, "images/layers/" LAYER_DIGEST);
    fs_put(layer, RELEASE_MANIFEST_FILE, str_of(manifest));
    fs_put(layer, RELEASE_SIGNATURE_FILE, str_make(signature, sizeof signature));
    fs_put(layer, RELEASE_KERNEL_FILE, image_kernel(NEW_VERSION));
    fs_put(layer, RELEASE_SYSTEM_FILE, image_system(NEW_VERSION));
    inode_flush(layer);
    world.uploaded = true;
}

void image_unpack_root(void)
{
    sim_fs_init(&machine.memory, true);
    struct inode *root = machine.root = machine.memory.root;
    fs_make_dirs(root, "/dev");
    fs_make_dirs(root, "/sys");
    fs_make_dirs(root, HOST_RUN_DIR);
    fs_put(root, SYSTEM_VERITY_FILE, str_of(release_of(running_version)->system_name));
    fs_put(root, EFI_ENTRIES_FILE, str_of(machine.loader_entries));
    fs_put(root, "/lib/release-keys.pem", str_of(public_key));
    fs_put(root, "/proc/sys/kernel/random/boot_id", str_of(machine.boot_id));
    for (int i = 0; i < DISK_COUNT && world.disks[i].io.sectors; i++)
        disk_add_device(&world.disks[i], 0, 0);
}
