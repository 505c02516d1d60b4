/* The texts are those of Linux 6.12. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "lib/port/drbd_status.h"

#define HEAD        "version: 8.4.11 (api:1/proto:86-101)\nsrcversion: 8A6ECBB384627AB4D9C4760 \n\n"
#define COUNTS(oos) "    ns:260 nr:0 dw:272 dr:256 al:3 bm:0 lo:0 pe:0 ua:0 ap:0 ep:1 wo:f oos:" oos
#define CONNECTED   "62000: cs:Connected ro:Primary/Secondary ds:UpToDate/UpToDate C r-----\n"
#define WAITING     "62000: cs:WFConnection ro:Primary/Unknown ds:UpToDate/DUnknown C s---d-\n"
#define ALONE       "62001: cs:StandAlone ro:Primary/Unknown ds:UpToDate/DUnknown   s-----\n"

static struct drbd_status find(const char *text, uint32_t minor)
{
    struct drbd_status s = {.link = DRBD_SYNC_TARGET};
    assert_int_equal(drbd_status_find(str_of(text), minor, &s, NULL), 0);
    return s;
}

static void a_missing_device_differs_from_an_empty_one(void **state)
{
    (void)state;
    assert_int_equal(find("", 5).link, DRBD_UNCONFIGURED);
    assert_int_equal(find(HEAD CONNECTED COUNTS("0\n"), 6200).link, DRBD_UNCONFIGURED);
    const struct drbd_status s = find(HEAD " 5: cs:Unconfigured\n\n" CONNECTED COUNTS("0\n"), 5);
    assert_true(s.link == DRBD_STANDALONE && s.disk == DRBD_DISKLESS && !s.primary);
}

static void only_equal_disks_are_in_sync(void **state)
{
    (void)state;
    struct drbd_status s = find(HEAD CONNECTED COUNTS("0\n"), 62000);
    assert_true(drbd_is_in_sync(&s) && s.primary && !s.peer_primary && !s.suspended);
    s = find(HEAD CONNECTED COUNTS("4\n"), 62000);
    assert_true(drbd_is_connected(&s) && !drbd_is_in_sync(&s));
    s = find(HEAD "62000: cs:Connected ro:Primary/Secondary ds:Diskless/UpToDate C r-----\n" COUNTS(
                 "0\n"),
             62000);
    assert_true(s.disk == DRBD_DISKLESS && s.peer_disk == DRBD_UP_TO_DATE && !drbd_is_in_sync(&s));
}

static void the_lines_of_progress_are_skipped(void **state)
{
    static const char text[] = HEAD
        "62000: cs:SyncSource ro:Primary/Secondary ds:UpToDate/Inconsistent C r-----\n"
        "    ns:588904 nr:0 dw:10728 dr:590056 al:15 bm:0 lo:0 pe:3 ua:2 ap:0 ep:1 wo:f oos:43300\n"
        "\t[=================>..] sync'ed: 93.6% (43300/632000)K\n"
        "\tfinish: 0:00:10 speed: 4,200 (4,744) K/sec\n"
        "62001: cs:SyncTarget ro:Secondary/Primary ds:Inconsistent/UpToDate C r-----\n" COUNTS(
            "8\n");
    (void)state;
    const struct drbd_status source = find(text, 62000), target = find(text, 62001);
    assert_true(source.link == DRBD_SYNC_SOURCE && source.peer_disk == DRBD_INCONSISTENT);
    assert_int_equal(source.out_of_sync_bytes, 43300 * 1024);
    assert_true(target.link == DRBD_SYNC_TARGET && target.peer_primary && !target.primary);
    assert_int_equal(target.out_of_sync_bytes, 8 * 1024);
}

static void a_suspension_is_read_with_and_without_a_protocol(void **state)
{
    static const char text[] = HEAD WAITING COUNTS("0\n") ALONE COUNTS("0\n");
    (void)state;
    const struct drbd_status waiting = find(text, 62000), alone = find(text, 62001);
    assert_true(waiting.link == DRBD_CONNECTING && waiting.suspended);
    assert_true(alone.link == DRBD_STANDALONE && alone.suspended &&
                alone.peer_disk == DRBD_UNKNOWN);
}

static void other_texts_are_refused(void **state)
{
    static const char *const texts[] = {
        "version: 9.2.12 (api:2/proto:118-122)\n",
        HEAD CONNECTED,
        HEAD CONNECTED COUNTS("-1\n"),
        HEAD CONNECTED COUNTS("9223372036854775807\n"),
        HEAD "62000: cs:Other ro:Primary/Secondary ds:UpToDate/UpToDate C r-----\n" COUNTS("0\n"),
        HEAD "62000: cs:Connected ro:Primary ds:UpToDate/UpToDate C r-----\n" COUNTS("0\n"),
        HEAD "62000: cs:Connected ro:Primary/Secondary ds:UpToDate/UpToDate C\n" COUNTS("0\n"),
        HEAD "4294967296: cs:Unconfigured\n"};
    struct drbd_status s;
    (void)state;
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++)
        assert_int_equal(drbd_status_find(str_of(texts[i]), 1, &s, NULL), -E_INVALID);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_missing_device_differs_from_an_empty_one),
        cmocka_unit_test(only_equal_disks_are_in_sync),
        cmocka_unit_test(the_lines_of_progress_are_skipped),
        cmocka_unit_test(a_suspension_is_read_with_and_without_a_protocol),
        cmocka_unit_test(other_texts_are_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
