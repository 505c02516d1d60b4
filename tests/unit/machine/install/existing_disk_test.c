/* Which file system an existing disk stands for, and which ones are never mounted. */
#include "tests/lib/tree.h"

#include "lib/codec/little_endian.h"
#include "machine/install/existing_disk_choice.h"
#include "machine/install/superblock.h"

#define ORIGINAL \
    "{\"device\":\"original\",\"uuid\":\"AB-12\",\"label\":\"Photos\",\"serial\":\"1\"}"
#define COPY     "{\"device\":\"copy\",\"uuid\":\"AB-12\",\"label\":\"Photos\",\"serial\":\"2\"}"
#define NAMESAKE "{\"device\":\"other\",\"uuid\":\"CD-34\",\"label\":\"Photos\",\"serial\":\"1\"}"
#define BY_LABEL "{\"label\":\"Photos\"}"

static const char *chosen(const char *contents, const char *entry, const struct json *binding)
{
    const struct json *found = existing_disk_choose(parse(contents), parse(entry), binding, &err);
    if (found)
        return json_path_cstr(found, "device");
    return err.code == E_NOT_FOUND ? "missing" : "refused";
}

static void only_a_single_match_is_chosen(void **state)
{
    (void)state;
    assert_string_equal(chosen("[" ORIGINAL "]", BY_LABEL, NULL), "original");
    assert_string_equal(chosen("[" ORIGINAL "]", "{\"label\":\"photos\"}", NULL), "missing");
    assert_non_null(strstr(err.text, "original has the label \"Photos\""));
    assert_string_equal(chosen("[" ORIGINAL ",{}]", "{\"uuid\":\"EF-56\"}", NULL), "missing");
    assert_non_null(strstr(err.text, "compare with status.diskContents"));
    assert_string_equal(chosen("[" ORIGINAL "," NAMESAKE "]", BY_LABEL, NULL), "refused");
    assert_string_equal(chosen("[" NAMESAKE "," COPY "]", "{\"uuid\":\"ab-12\"}", NULL), "copy");
    assert_string_equal(chosen("[" ORIGINAL "," COPY "]", "{\"uuid\":\"AB-12\"}", NULL), "refused");
    assert_string_equal(
        chosen("[" ORIGINAL "," COPY "]", "{\"uuid\":\"AB-12\",\"serial\":\"2\"}", NULL), "copy");
    assert_string_equal(chosen("[{\"label\":\"Photos\",\"message\":\"is\"}]", BY_LABEL, NULL),
                        "refused");
}

static void nothing_replaces_the_first_choice_until_the_selector_changes(void **state)
{
    (void)state;
    const struct json *binding = existing_disk_binding(&arena, parse(BY_LABEL), parse(ORIGINAL));
    assert_string_equal(chosen("[" COPY "]", BY_LABEL, binding), "missing");
    assert_string_equal(chosen("[" NAMESAKE "]", BY_LABEL, binding), "missing");
    assert_string_equal(chosen("[" COPY "," ORIGINAL "," NAMESAKE "]", BY_LABEL, binding),
                        "original");
    assert_string_equal(chosen("[" ORIGINAL "," ORIGINAL "]", BY_LABEL, binding), "refused");
    assert_string_equal(chosen("[" COPY "]", "{\"label\":\"Photos\",\"writable\":true}", binding),
                        "missing");
    assert_string_equal(chosen("[" COPY "]", "{\"label\":\"Photos\",\"serial\":\"2\"}", binding),
                        "copy");
}

static uint8_t bytes[(1 << 20) + 512];

static int read_at(void *ctx, uint64_t at, void *p, size_t n)
{
    (void)ctx;
    memcpy(p, bytes + at, n);
    return 0;
}

static const struct gpt_disk disk = {
    .read = read_at, .sectors = sizeof bytes / 512, .sector_bytes = 512};

static struct superblock probe(void)
{
    struct superblock s;
    assert_int_equal(superblock_read(&disk, &s), 0);
    return s;
}

/* An ext4 file system with these bytes added. */
static struct superblock ext4_with(size_t at, struct str text)
{
    memset(bytes, 0, sizeof bytes);
    bytes[1024 + 0x38] = 0x53;
    bytes[1024 + 0x39] = 0xef;
    memcpy(bytes + at, text.p, text.n);
    return probe();
}

static void a_raid_member_or_a_device_with_two_formats_is_not_mounted(void **state)
{
    (void)state;
    const size_t places[] = {0, 4096, (1 << 20) - 8192, (1 << 20) - 65536};
    assert_null(ext4_with(0, STR("")).obstacle);
    for (size_t i = 0; i < sizeof places / sizeof places[0]; i++) {
        const struct superblock s = ext4_with(places[i], STR("\xfc\x4e\x2b\xa9"));
        assert_string_equal(s.type, "linux_raid_member");
        assert_non_null(s.obstacle);
        assert_int_equal(superblock_raid_type(&disk) != NULL, places[i] > 4096);
    }
    assert_string_equal(ext4_with(sizeof bytes - 1024, STR("Intel Raid ISM Cfg Sig. 1.1")).type,
                        "isw_raid_member");
    assert_non_null(ext4_with(0, STR("LUKS\xba\xbe")).obstacle);
    assert_non_null(ext4_with(3, STR("NTFS    ")).obstacle);
}

static void a_label_is_printable_and_ends_with_its_field(void **state)
{
    (void)state;
    const struct superblock s = ext4_with(1024 + 0x78, STR("\033[\xff\xc2\x9bö789012345/mnt"));
    assert_string_equal(s.label, "?[???ö789012345");
}

enum { CLUSTER = 4096, LOG_CLUSTER = 0x21, LOG_IS_CLEAN = 2 };

static void put_restart_page(size_t which, uint8_t sequence, uint8_t version, uint8_t flags)
{
    uint8_t *page = bytes + (LOG_CLUSTER + which) * CLUSTER;
    le_put(page, 4, 0x52545352);
    page[24] = 48;
    page[28] = version;
    page[48] = sequence;
    page[48 + 14] = flags;
}

static void the_later_restart_page_of_an_ntfs_log_counts(void **state)
{
    uint8_t *record = bytes + CLUSTER + 2048, *data = record + 56;
    (void)state;
    memset(bytes, 0, sizeof bytes);
    memcpy(bytes + 3, "NTFS    \0\2\10", 11); /* 8 sectors of 512 bytes in a cluster */
    bytes[48] = 1;                            /* the MFT's cluster */
    bytes[64] = 256 - 10;                     /* records of 1 KiB */
    assert_true(probe().needs_check);         /* it has no log */
    memcpy(record, "FILE\60", 6);
    record[20] = 56;
    memcpy(data, (uint8_t[]){0x80, [4] = 72, [8] = 1, [32] = 64, [64] = 0x11, 2, LOG_CLUSTER}, 67);
    assert_false(probe().needs_check);

    put_restart_page(0, 1, 1, 0);
    assert_true(probe().unclean && probe().needs_check && !probe().held_by_windows);
    put_restart_page(1, 2, 2, LOG_IS_CLEAN);
    assert_true(probe().held_by_windows);
    put_restart_page(0, 3, 1, LOG_IS_CLEAN);
    assert_false(probe().unclean || probe().needs_check || probe().held_by_windows);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(only_a_single_match_is_chosen),
        TEST(nothing_replaces_the_first_choice_until_the_selector_changes),
        TEST(a_raid_member_or_a_device_with_two_formats_is_not_mounted),
        TEST(a_label_is_printable_and_ends_with_its_field),
        TEST(the_later_restart_page_of_an_ntfs_log_counts),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
