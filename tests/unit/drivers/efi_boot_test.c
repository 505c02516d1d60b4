/* Which disk a boot entry of the firmware means. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "drivers/boot/efi_boot.h"

/* An EFI_LOAD_OPTION called "x", and nodes of its device path. */
#define OPTION(path)         STR("\1\0\0\0\0\0x\0\0\0" path "\x7f\xff\4\0")
#define ROOT                 "\2\1\x0c\0\xd0\x41\3\x0a\0\0\0\0"
#define PCI(function_device) "\1\1\6\0" function_device
#define USB                  "\3\5\6\0\1\0"
#define SCSI(target)         "\3\2\x08\0" target "\0\0\0"
#define SATA(port)           "\3\x12\x0a\0" port "\0\xff\xff\0\0"
#define ZEROS                "\0\0\0\0\0\0\0\0"
#define PARTITION(first_byte) \
    "\4\1\x2a\0\1\0\0\0" ZEROS ZEROS first_byte "\0\0\0\0\0\0\0" ZEROS "\2\2"
#define MAC           "\3\x0b\x25\0" ZEROS ZEROS ZEROS ZEROS "\1"
#define FIRMWARE_MENU "\4\7\x14\0" ZEROS ZEROS

#define BUS "/sys/devices/pci0000:00/"
static const char guid[] = "00000001-0000-0000-0000-000000000000";
static const char stick[] = BUS "0000:00:14.0/usb2/2-1/2-1:1.0/host6/target6:0:0/6:0:0:0/block/sdb";
static const char virtio[] = BUS "0000:00:1c.4/0000:03:00.0/virtio1/block/vda";
static const char scsi[] = BUS "0000:00:05.0/virtio2/host0/target0:0:3/0:0:3:0/block/sda";

static enum place_match match(struct str option, const char *dir)
{
    struct disk_place booted = efi_boot_parse_option(option, guid), disk = disk_place_of(dir);
    return disk_place_match(&booted, &disk);
}

static void a_stick_and_an_inner_disk_are_told_apart(void **state)
{
    (void)state;
    assert_int_equal(match(OPTION(ROOT PCI("\0\x14") USB), virtio), PLACE_OTHER_BUS);
    assert_int_equal(match(OPTION(ROOT PCI("\0\x17") SATA("\1")), stick), PLACE_OTHER_BUS);
    /* The firmware used the EHCI controller. */
    assert_int_equal(match(OPTION(ROOT PCI("\0\x1d") USB USB PARTITION("\1")), stick),
                     PLACE_POSSIBLE);
}

static void controllers_are_compared_through_bridges(void **state)
{
    (void)state;
    assert_int_equal(match(OPTION(ROOT PCI("\4\x1c") PCI("\0\0")), virtio), PLACE_EXACT);
    assert_int_equal(match(OPTION(ROOT PCI("\5\x1c") PCI("\0\0")), virtio), PLACE_UNLIKELY);
    assert_int_equal(match(OPTION(ROOT PCI("\0\5") SCSI("\3") PARTITION("\1")), scsi), PLACE_EXACT);
    assert_int_equal(match(OPTION(ROOT PCI("\0\5") SCSI("\2")), scsi), PLACE_POSSIBLE);
}

static void other_sata_ports_are_unlikely(void **state)
{
    (void)state;
    struct disk_place one = efi_boot_parse_option(OPTION(ROOT PCI("\2\x1f") SATA("\1")), guid);
    struct disk_place two = efi_boot_parse_option(OPTION(ROOT PCI("\2\x1f") SATA("\2")), guid);
    assert_int_equal(disk_place_match(&one, &one), PLACE_EXACT);
    assert_int_equal(disk_place_match(&one, &two), PLACE_UNLIKELY);
}

static void an_entry_that_says_nothing_rules_nothing_out(void **state)
{
    const struct str options[] = {
        OPTION(PARTITION("\1")),                               /* short form */
        OPTION(ROOT PCI("\0\x17") SATA("\1") PARTITION("\2")), /* another disk's boot loader */
        OPTION(FIRMWARE_MENU),
        OPTION(ROOT PCI("\0\3") MAC),
        OPTION(ROOT PCI("\0\x17") "\3\x12\xff\0"), /* a node that is longer than the entry */
        STR(""),
    };
    (void)state;
    for (size_t i = 0; i < sizeof options / sizeof options[0]; i++) {
        assert_int_equal(match(options[i], stick), PLACE_POSSIBLE);
        assert_int_equal(match(options[i], virtio), PLACE_POSSIBLE);
    }
}

#define ENTRY(generation) "k\0e\0e\0l\0s\0o\0n\0-\0" generation "\0\0\0"

static void the_default_of_an_earlier_installation_makes_no_boot_a_trial(void **state)
{
    const struct str entries = STR(ENTRY("2") ENTRY("1"));
    (void)state;
    assert_true(efi_boot_is_one_shot(STR(ENTRY("2")), STR(ENTRY("1")), entries));
    assert_false(efi_boot_is_one_shot(STR(ENTRY("1")), STR(ENTRY("1")), entries));
    assert_false(efi_boot_is_one_shot(STR(ENTRY("2")), STR(ENTRY("7")), entries));
    assert_false(efi_boot_is_one_shot(STR(ENTRY("2")), STR(""), entries));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_stick_and_an_inner_disk_are_told_apart),
        cmocka_unit_test(controllers_are_compared_through_bridges),
        cmocka_unit_test(other_sata_ports_are_unlikely),
        cmocka_unit_test(an_entry_that_says_nothing_rules_nothing_out),
        cmocka_unit_test(the_default_of_an_earlier_installation_makes_no_boot_a_trial),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
