/* When a copy of the boot disk is used in place of the stick that the firmware has started. The
 * disks and the clock are fakes. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <time.h>

#include <cmocka.h>

#define sysfs_list         fake_sysfs_list
#define block_device_open  fake_block_device_open
#define block_device_close fake_block_device_close
#define boot_disk_find     unused_boot_disk_find
static int fake_clock_gettime(clockid_t clock, struct timespec *t);
#define clock_gettime fake_clock_gettime
#include "drivers/boot/boot_disk.c"

#define BUS "/sys/devices/pci0000:00/"

static time_t now_s;
static int usb_rc; /* of opening the USB disk; 1: there is none */

static int fake_clock_gettime(clockid_t clock, struct timespec *t)
{
    (void)clock;
    *t = (struct timespec){.tv_sec = now_s};
    return 0;
}

const char *const *fake_sysfs_list(struct arena *a, const char *pattern)
{
    static const char *const disks[] = {
        BUS "0000:00:14.0/usb2/2-1/2-1:1.0/host0/target0:0:0/0:0:0:0/block/sda",
        BUS "0000:00:03.0/virtio1/block/vda", NULL};
    (void)a, (void)pattern;
    return disks + (usb_rc == 1);
}

int fake_block_device_open(struct block_device *d, const char *path, int flags, struct err *err)
{
    (void)flags, (void)err;
    if (cstr_eq(path, "/dev/sda") && usb_rc < 0)
        return usb_rc;
    *d = (struct block_device){.fd = -1};
    gpt_set(&d->table, 1,
            &(struct gpt_partition){.type = {1}, .first = 1, .last = 1, .name = PARTITION_ESP});
    gpt_set(&d->table, 2,
            &(struct gpt_partition){.type = {1}, .first = 2, .last = 2, .name = PARTITION_STATE});
    return 0;
}

void fake_block_device_close(struct block_device *d)
{
    (void)d;
}

/* The USB disk opens with rc from second 10 on, and is the boot disk from ready_s on. Returns when
 * one is chosen. */
static time_t choose(int rc, time_t ready_s, const char *expected)
{
    struct search s = {.guid = "00000000-0000-0000-0000-000000000000",
                       .place.bus = DISK_BUS_USB,
                       .by_firmware = true};
    buf_init(&s.seen, 4096);
    for (now_s = 1; now_s < 100; now_s++) {
        usb_rc = now_s < 10 ? 1 : now_s < ready_s ? rc : 0;
        if (found(&s))
            break;
    }
    buf_done(&s.seen);
    assert_string_equal(s.path, expected);
    return now_s;
}

static void a_stick_that_is_not_ready_is_no_other_boot_loader(void **state)
{
    (void)state;
    assert_int_equal(choose(-E_IO, 20, "/dev/sda"), 22);
    assert_int_equal(choose(-E_NOT_FOUND, 11, "/dev/sda"), 13); /* its device file comes late */
}

static void the_only_match_is_used_in_the_end(void **state)
{
    (void)state;
    assert_int_equal(choose(-E_NOT_FOUND, 100, "/dev/vda"), 15);
    assert_int_equal(choose(-E_IO, 100, "/dev/vda"), 31);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_stick_that_is_not_ready_is_no_other_boot_loader),
        cmocka_unit_test(the_only_match_is_used_in_the_end),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
