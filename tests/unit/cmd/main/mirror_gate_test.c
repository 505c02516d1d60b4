/* The conversion of a data disk to a mirror waits for its stored format. The disks are files. */
#include <fcntl.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "tests/lib/tree.h"

#include "lib/release/format_gate.h"
#include "machine/config/config_format.h"
#include "machine/init/operations/data_disks_int.h"

#define DISK(key) "{disk: {serial: A}, " key "}"

static struct data_disk_candidate make_disk(const char *dir, const char *serial)
{
    const char *path = arena_printf(&arena, "%s/%s", dir, serial);
    const int fd = open(path, O_RDWR | O_CREAT | O_EXCL, 0600);
    assert_int_equal(ftruncate(fd, (off_t)DATA_DISK_MIN_MIB << 20), 0);
    close(fd);
    return (struct data_disk_candidate){.path = path, .model = "", .serial = serial, .is_read = 1};
}

/* What the disk holds after its step MOUNT, and what its status says while it is plain. */
static enum data_disk_content mount_with(uint32_t format, const char **ret_message)
{
    CLEANUP_RAW_DISK struct raw_disk disk = {.fd = -1};
    struct data_disk_layout layout;
    char dir[] = "/tmp/mirror-gate-XXXXXX";
    assert_non_null(mkdtemp(dir));
    const char *records = arena_printf(&arena, "%s/" DATA_DISKS_DIR, dir);
    assert_int_equal(mkdir(records, 0700), 0);
    struct data_disk_candidate disks[] = {make_disk(dir, "A"), make_disk(dir, "B")};
    assert_int_equal(raw_disk_open(&disk, disks[0].path, RAW_DISK_WRITE, &err), 0);
    assert_int_equal(data_disk_layout_begin(&disk.io, &layout, &err), 0);
    assert_int_equal(data_disk_layout_finish(&disk.io, &err), 0);

    struct operation_call call = {.arena = &arena,
                                  .stored_format = format,
                                  .data_dir = dir,
                                  .appliance = true,
                                  .result = parse("{}")};
    struct data_disk d = {.call = &call,
                          .config = parse_yaml(DISK("mirror: {serial: B}")),
                          .name = "bulk",
                          .status = parse("{}"),
                          .step = DATA_DISK_STEP_MOUNT,
                          .machine = {disks, 2},
                          .disk = &disks[0],
                          .found = data_disk_layout_inspect(&disk.io)};
    assert_int_equal(data_disk_record_read(&call, d.name, &d.record, &err), 0);
    mirror_report_plain(&d, disks[0].path);
    *ret_message = json_path_cstr(d.status, "mirror.message");
    if (data_disk_take_step(&d, &err) < 0) /* a file has no partitions to mount */
        assert_non_null(strstr(err.text, "cannot update partition"));

    assert_int_equal(unlink(arena_printf(&arena, "%s/bulk.json", records)), 0);
    assert_int_equal(rmdir(records) | unlink(disks[0].path) | unlink(disks[1].path), 0);
    assert_int_equal(rmdir(dir), 0);
    return data_disk_layout_inspect(&disk.io).content;
}

/* keelson.yaml can have the key, although the API refuses it. */
static void a_disk_stays_plain_while_the_node_can_roll_back(void **state)
{
    const uint32_t format = format_of_gate(GATE_MIRRORS);
    const char *message;
    (void)state;
    assert_int_equal(mount_with(format - 1, &message), DATA_DISK_FORMATTED);
    assert_non_null(strstr(message, "Finish the upgrade"));
    assert_int_equal(mount_with(format, &message), DATA_DISK_HALF);
    assert_non_null(strstr(message, "is converted before it is next mounted"));
}

static void the_api_refuses_the_keys_until_then(void **state)
{
    static const char *const disks[] = {DISK("mirror: {serial: B}"), DISK("mirror_wipe: code"),
                                        DISK("use_half: code")};
    const uint32_t format = format_of_gate(GATE_MIRRORS);
    (void)state;
    for (size_t i = 0; i < sizeof disks / sizeof disks[0]; i++) {
        const struct json *value,
            *layer =
                parse_yaml(arena_printf(&arena, "storage: {data_disks: {bulk: %s}}", disks[i]));
        assert_non_null(config_format_find_refused(config_additions, layer, format - 1, &value));
        assert_null(config_format_find_refused(config_additions, layer, format, &value));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_disk_stays_plain_while_the_node_can_roll_back, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(the_api_refuses_the_keys_until_then, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
