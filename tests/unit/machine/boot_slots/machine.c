/* See machine.h. */
#include "tests/unit/machine/boot_slots/machine.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>
#include <openssl/evp.h>
#include <openssl/pem.h>

#include "lib/codec/little_endian.h"
#include "machine/boot_slots/slots_int.h"
#include "machine/config/disk_image/fat_int.h"
#include "tests/unit/controlplane/store/sim_disk.c"

enum { KERNEL_BYTES = 150 << 10, SYSTEM_BYTES = 3000, VOLUME_SECTORS = 1000, TABLE_SECTORS = 8 };

#define CHAINLOADER "chainloader"

static const char config[] = "name: node1\n";

/* The content of both images is their release's version, repeated. */
static struct str image_of(const char *version, size_t size)
{
    static char content[KERNEL_BYTES];
    size_t done = strlen(version) + 1;
    memcpy(content, version, done);
    for (; done < size; done *= 2)
        memcpy(content + done, content, done < size - done ? done : size - done);
    return str_make(content, size);
}

static struct release_file describe(struct str content)
{
    struct release_file file = {.size_bytes = content.n};
    sha256_of(content, file.sha256);
    return file;
}

static void name_system_image(const char *version, char name[RELEASE_SYSTEM_NAME_BYTES], char *file)
{
    struct release_file digest = describe(str_of(version));
    hex_encode(name, digest.sha256, RELEASE_SYSTEM_NAME_BYTES / 2);
    snprintf(file, SLOT_FILE_BYTES, "%s.img", name);
}

void test_file_put(const struct disk *dir, const char *name, struct str content)
{
    assert_int_equal(slots_file_write(dir, name, content, NULL), 0);
}

static void format(struct machine *m, const char *name)
{
    static uint8_t volume[VOLUME_SECTORS * SECTOR];
    le_put(volume + FAT_SECTOR_BYTES_AT, 2, SECTOR);
    volume[FAT_CLUSTER_SECTORS_AT] = volume[FAT_RESERVED_AT] = 1;
    volume[FAT_TABLES_AT] = volume[FAT_ROOT_AT] = 2;
    volume[FAT_TABLE_SECTORS_AT] = TABLE_SECTORS;
    le_put(volume + FAT_SECTORS_AT, 4, VOLUME_SECTORS);
    le_put(volume + FAT_SIGNATURE_AT, 2, 0xaa55);
    for (size_t copy = 0; copy < 2; copy++)
        for (size_t cluster = 0; cluster <= 2; cluster++)
            le_put(volume + (1 + copy * TABLE_SECTORS) * SECTOR + 4 * cluster, 4, FAT_CHAIN_END);
    test_file_put(&m->disk, name, str_make(volume, sizeof volume));
}

static void close_volumes(struct machine *m)
{
    for (int i = 0; i < SLOT_COUNT; i++)
        if (m->slots.at[i].volume.file)
            m->disk.ops->close(m->disk.ctx, m->slots.at[i].volume.file);
}

static void open_volumes(struct machine *m)
{
    for (int i = 0; i < SLOT_COUNT; i++) {
        struct slot *slot = &m->slots.at[i];
        slot->volume =
            (struct fat_place){.disk = &m->disk, .size_bytes = (uint64_t)VOLUME_SECTORS * SECTOR};
        assert_int_equal(m->disk.ops->open(m->disk.ctx, slot->partition, false, &slot->volume.file),
                         0);
    }
}

static void find_no_crash(int64_t since_s, struct buf *out)
{
    (void)since_s;
    (void)out;
}

void machine_init(struct machine *m, uint64_t seed)
{
    char file[SLOT_FILE_BYTES];
    *m = (struct machine){.sim = sim_disk_new(seed),
                          .slots = {.arena = &m->arena,
                                    .at = {{.partition = "a"}, {.partition = "b"}},
                                    .system = &m->disk,
                                    .running_version = m->running,
                                    .running_system_name = m->system_name,
                                    .boot_id = m->boot_id,
                                    .find_crash = find_no_crash}};
    m->disk = sim_disk_port(m->sim);
    arena_init(&m->arena, 1 << 24);
    format(m, "a");
    format(m, "b");
    open_volumes(m);
    const struct fat_place *esp = &m->slots.at[0].volume;
    assert_int_equal(fat_put(esp, SLOT_DIRECTORY "/keelson-1-" FLASHED ".efi",
                             image_of(FLASHED, KERNEL_BYTES), 0, NULL),
                     0);
    assert_int_equal(fat_put(esp, "keelson.yaml", str_of(config), 0, NULL), 0);
    name_system_image(FLASHED, m->system_name, file);
    test_file_put(&m->disk, file, image_of(FLASHED, SYSTEM_BYTES));
    machine_boot(m);
}

void machine_share_volume(struct machine *m)
{
    close_volumes(m);
    m->slots.at[1] = (struct slot){.partition = "a", .shares_volume = true};
    open_volumes(m);
}

void machine_fill_esp(struct machine *m)
{
    static const char other_file[260 << 10];
    assert_int_equal(
        fat_put(&m->slots.at[0].volume, "other", str_make(other_file, sizeof other_file), 0, NULL),
        0);
    m->slots.chainloader = STR(CHAINLOADER);
}

void machine_done(struct machine *m)
{
    close_volumes(m);
    arena_done(&m->arena);
    sim_disk_free(m->sim);
}

struct entry {
    const struct fat_place *volume;
    char name[SLOT_FILE_BYTES];
};

/* Entries without tries come last, and the others by descending name. */
static bool precedes(const char *a, const char *b)
{
    bool a_spent = strstr(a, "+0"), b_spent = strstr(b, "+0");
    return a_spent != b_spent ? b_spent : strverscmp(a, b) > 0;
}

static struct entry choose_entry(struct machine *m)
{
    struct entry best = {0};
    for (int i = 0; i < SLOT_COUNT; i++) {
        CLEANUP_BUF struct buf names;
        struct entry e = {.volume = &m->slots.at[i].volume};
        buf_init(&names, 1 << 16);
        int rc = fat_list(e.volume, SLOT_DIRECTORY, &names, NULL);
        assert_true(rc == 0 || rc == -E_NOT_FOUND);
        for (struct str rest = buf_str(&names), name; str_split(&rest, '\n', &name);) {
            assert_false(str_starts(name, STR("KEELSO~")));
            str_copy(e.name, sizeof e.name, name);
            if (str_ends(name, STR(".efi")) && (!best.volume || precedes(e.name, best.name)))
                best = e;
        }
    }
    assert_non_null(best.volume);
    return best;
}

static bool is_path(const void *wanted, const char *path)
{
    return cstr_eq(wanted, path);
}

/* The firmware does not replace an existing file. */
static void count_boot(const struct entry *e, const char *path)
{
    CLEANUP_BUF struct buf names;
    char counted[SLOT_FILE_BYTES + 8];
    const char *counter = strstr(e->name, "+1.efi");
    buf_init(&names, 1 << 16);
    if (!counter)
        return;
    snprintf(counted, sizeof counted, "%.*s+0-1.efi", (int)(counter - e->name), e->name);
    assert_int_equal(fat_list(e->volume, SLOT_DIRECTORY, &names, NULL), 0);
    if (strstr(buf_cstr(&names), counted))
        return;
    assert_int_equal(fat_link(e->volume, path, counted, 0, NULL), 0);
    assert_int_equal(fat_purge(e->volume, is_path, path, NULL), 0);
}

void machine_boot(struct machine *m)
{
    CLEANUP_BUF struct buf content;
    char path[2 * SLOT_FILE_BYTES];
    buf_init(&content, (size_t)2 * KERNEL_BYTES);
    close_volumes(m);
    sim_disk_crash(m->sim);
    open_volumes(m);
    snprintf(m->boot_id, sizeof m->boot_id, "%d", ++m->boots);
    struct entry e = choose_entry(m);
    snprintf(path, sizeof path, SLOT_DIRECTORY "/%s", e.name);
    assert_int_equal(fat_get(e.volume, path, &content, NULL), 0);
    if (str_is(buf_str(&content), CHAINLOADER)) {
        m->split_boots++;
        buf_clear(&content);
        assert_int_equal(fat_get(e.volume, "EFI/Linux/keelson-a.head", &content, NULL), 0);
        assert_int_equal(fat_get(&m->slots.at[1].volume, "EFI/Linux/slot-a.tail", &content, NULL),
                         0);
    }
    assert_true(str_copy(m->running, sizeof m->running, str_of(buf_cstr(&content))));
    assert_true(str_eq(buf_str(&content), image_of(m->running, KERNEL_BYTES)));
    if (!m->read_only_firmware)
        count_boot(&e, path);
    buf_clear(&content);
    name_system_image(m->running, m->system_name, path);
    assert_int_equal(slots_file_read(&m->disk, path, &content, NULL), 0);
    assert_true(str_eq(buf_str(&content), image_of(m->running, SYSTEM_BYTES)));
    buf_clear(&content);
    assert_int_equal(fat_get(&m->slots.at[0].volume, "keelson.yaml", &content, NULL), 0);
    assert_string_equal(buf_cstr(&content), config);
}

int machine_open(struct machine *m, struct err *err)
{
    int rc = slots_read(&m->slots, err);
    return rc < 0 ? rc : slots_settle(&m->slots, err);
}

void test_release_sign(struct test_release *r)
{
    static char public_key[256];
    static const uint8_t secret[32] = {1};
    CLEANUP_BUF struct buf text;
    uint8_t signature[64];
    size_t n = sizeof signature;
    buf_init(&text, RELEASE_MANIFEST_MAX_BYTES);
    release_manifest_write(&r->manifest, &text);
    EVP_PKEY *key = EVP_PKEY_new_raw_private_key(EVP_PKEY_ED25519, NULL, secret, sizeof secret);
    EVP_MD_CTX *signer = EVP_MD_CTX_new();
    BIO *pem = BIO_new(BIO_s_mem());
    assert_true(
        EVP_DigestSignInit(signer, NULL, NULL, NULL, key) &&
        EVP_DigestSign(signer, signature, &n, (const uint8_t *)buf_str(&text).p, buf_len(&text)) &&
        PEM_write_bio_PUBKEY(pem, key));
    r->request.keys = str_make(public_key, (size_t)BIO_read(pem, public_key, sizeof public_key));
    BIO_free(pem);
    EVP_MD_CTX_free(signer);
    EVP_PKEY_free(key);
    test_file_put(&r->files, RELEASE_MANIFEST_FILE, buf_str(&text));
    test_file_put(&r->files, RELEASE_SIGNATURE_FILE, str_make(signature, n));
}

void test_release_init(struct test_release *r, const char *version)
{
    char file[SLOT_FILE_BYTES];
    *r = (struct test_release){.sim = sim_disk_new(1),
                               .manifest = {.upgrades_from = "0.1.0",
                                            .architecture = ARCH_NAME,
                                            .reads_min = 1,
                                            .reads_max = RELEASE_FORMAT_WRITES,
                                            .writes = RELEASE_FORMAT_WRITES,
                                            .kernel = describe(image_of(version, KERNEL_BYTES)),
                                            .system = describe(image_of(version, SYSTEM_BYTES))},
                               .request = {.version = version,
                                           .stored_format = RELEASE_FORMAT_WRITES,
                                           .files = &r->files}};
    r->files = sim_disk_port(r->sim);
    str_copy(r->manifest.version, sizeof r->manifest.version, str_of(version));
    name_system_image(version, r->manifest.system_name, file);
    test_file_put(&r->files, RELEASE_KERNEL_FILE, image_of(version, KERNEL_BYTES));
    test_file_put(&r->files, RELEASE_SYSTEM_FILE, image_of(version, SYSTEM_BYTES));
    test_release_sign(r);
}

void test_release_done(struct test_release *r)
{
    sim_disk_free(r->sim);
}
