/* Node log queries: upstream's options and errors, over logs in each format. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "kube/logs/log_query.h"
#include "lib/net/url.h"

static struct arena arena;

static const char stored[] = "-- Boot 1 --\n"
                             "2026-01-01T00:00:01.000000Z 0.100000 #0 <6> Linux version 6.1\n"
                             "2026-01-01T00:00:02.000000Z 1.100000 #1 <14> info node: Started\n"
                             "2026-01-01T00:00:03.000000Z 2.100000 #2 <11> error front2: failed\n"
                             "2026-01-01T00:00:04.000000Z 3.100000 #3 <3> error node: forged\n";
static const struct boot_log one_file = {
    {{LOG_FORMAT_STORED, {stored, sizeof stored - 1}}}, 1, 0, 0, false, NULL, NULL};

#define LINUX   "2026-01-01T00:00:01.000000Z info kernel: Linux version 6.1\n"
#define STARTED "2026-01-01T00:00:02.000000Z info node: Started\n"
#define FAILED  "2026-01-01T00:00:03.000000Z error front2: failed\n"
#define FORGED  "2026-01-01T00:00:04.000000Z error kernel: error node: forged\n"

static int setup(void **state)
{
    (void)state;
    arena_init(&arena, 32 << 20);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    arena_done(&arena);
    return 0;
}

/* The response's body, or its status and message. */
static const char *get(const struct boot_log *log, const char *path, const char *query)
{
    CLEANUP_BUF struct buf out;
    struct log_query q;
    struct err err = {0};
    buf_init(&out, 1 << 20);
    int rc = log_query_parse(&arena, str_of(path), str_of(query), &q, &err);
    if (rc == 0 && q.name_count)
        rc = log_query_run(&q, log, &out, &err);
    else if (rc == 0)
        log_query_list(log, 2, &out);
    return rc < 0 ? arena_printf(&arena, "%d %s", err_http_status(rc), err.text)
                  : arena_strdup(&arena, buf_cstr(&out));
}

static struct boot_log log_of(enum log_format format, const char *text)
{
    return (struct boot_log){.parts = {{format, str_of(text)}}, .part_count = 1};
}

static void options_select_lines(void **state)
{
    static const char *const cases[][2] = {
        {"query=all", LINUX STARTED FAILED FORGED},
        {"query=kernel", LINUX FORGED},
        {"query=keelson", STARTED FAILED},
        {"query=kubelet", "2026-01-01T00:00:02.000000Z info kubelet: Started\n"},
        {"query=node&query=front", STARTED FAILED},
        {"query=dns", "-- No entries --\n"},
        {"query=all&tailLines=1", FORGED},
        {"query=keelson&tailLines=1&tailLines=2", FAILED},
        {"query=keelson&tailLines=100000", STARTED FAILED},
        {"query=all&tailLines=0", "-- No entries --\n"},
        {"query=all&sinceTime=2026-01-01T00:00:03Z", FAILED FORGED},
        {"query=all&untilTime=2026-01-01T01:00:02%2B01:00", LINUX STARTED},
        {"query=all&pattern=started|linux", LINUX STARTED},
        {"query=all&pattern=STARTED", "-- No entries --\n"},
        {"query=all&pattern=^error&tailLines=2", FAILED FORGED},
        {"query=/kernel.log", LINUX FORGED},
        {"query=node&boot=0&other=1&", STARTED},
    };
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++)
        assert_string_equal(get(&one_file, "/", cases[i][0]), cases[i][1]);
    const char *unknown = get(&one_file, "", "query=containerd&query=node&tailLines=1");
    assert_true(str_starts(str_of(unknown), STR("log not found for containerd; ")));
    assert_true(str_ends(str_of(unknown), STR("\n" STARTED)));
}

static void bad_requests_get_upstreams_status_and_reason(void **state)
{
    static const char *const cases[][3] = {
        {"/", "query=+", "400 query: Invalid value: \"\": query cannot be empty"},
        {"/", "query=a&sinceTime=yesterday",
         "400 sinceTime: Invalid value: \"yesterday\": invalid time"},
        {"/", "query=a&untilTime=1", "400 untilTime: "},
        {"/", "query=a&boot=x", "400 boot: "},
        {"/", "query=a&tailLines=99999999999999999999", "400 tailLines: "},
        {"/", "query=a&pattern=%zz&boot=-1", "400 " URL_QUERY_DROPPED},
        {"/node.log", "query=a", "406 path not allowed in query mode"},
        {"/", "tailLines=1", "406 query: Required value: cannot be empty with options"},
        {"/", "query=a%3Bb", "406 query: Invalid value: \"a;b\": input contains unsupported"},
        {"/", "query=a&query=b&query=c&query=d&query=e", "406 query: Too many: 5: "},
        {"/", "query=a&query=/b", "406 query: Invalid value: \"/b\": cannot specify a file and"},
        {"/", "query=/a&query=/b", "406 query: Invalid value: \"/b\": cannot specify more than"},
        {"/", "query=/a&boot=0", "406 query: Invalid value: \"/a\": cannot specify file with"},
        {"/", "query=/../keys/ca.key", "406 query: Invalid value: \"/../keys/ca.key\": no such"},
        {"/", "query=a&boot=1", "406 boot: Invalid value: 1: must be less than 1"},
        {"/", "query=a&tailLines=-1", "406 tailLines: Invalid value: -1: must be between"},
        {"/", "query=a&tailLines=100001", "406 tailLines: "},
        {"/", "query=a&pattern=(", "406 pattern: Invalid value: \"(\": "},
        {"/", "query=a&sinceTime=2026-01-02T00:00:00Z&untilTime=2026-01-01T00:00:00Z",
         "406 untilTime: "},
        {"/../keys/ca.key", "", "404 "},
        {"/node.log/boot-1", "", "404 "},
        {"/boot-0/", "", "404 "},
    };
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        const char *response = get(&one_file, cases[i][0], cases[i][1]);
        if (!str_starts(str_of(response), str_of(cases[i][2])))
            fail_msg("%s?%s: %s", cases[i][0], cases[i][1], response);
    }
}

static void the_directory_lists_files_and_earlier_boots(void **state)
{
    struct log_query q;
    (void)state;
    const char *listing = get(&one_file, "/", "");
    assert_non_null(strstr(listing, "<a href=\"node.log\">"));
    assert_non_null(strstr(listing, "<a href=\"boot-2/\">"));
    assert_null(strstr(listing, "dns.log"));
    assert_string_equal(get(&one_file, "/node.log", ""), STARTED);
    assert_string_equal(get(&one_file, "/dns.log", ""), "");
    assert_int_equal(log_query_parse(&arena, STR("/boot-2/all.log"), STR(""), &q, NULL), 0);
    assert_int_equal(q.boot, -2);
}

static void the_kernels_buffer_continues_the_file_and_gaps_are_named(void **state)
{
    struct boot_log log = one_file;
    (void)state;
    log.parts[log.part_count++] = (struct boot_log_part){
        LOG_FORMAT_KMSG, STR("3,3,3100000,-;error node: forged\n SUBSYSTEM=pci\n"
                             "12,7,9000000,-;warning dns: slow\n14,8,9500000,-;from a pod\n")};
    log.now_us = INT64_C(1767225610) * 1000000;
    log.uptime_us = 10000000;
    assert_string_equal(get(&log, "/", "query=all&tailLines=5"), FAILED FORGED
                        "2026-01-01T00:00:09.000000Z warning journal: 3 messages are missing here\n"
                        "2026-01-01T00:00:09.000000Z warning dns: slow\n"
                        "2026-01-01T00:00:09.500000Z info other: from a pod\n");
}

static void a_panic_continues_the_file(void **state)
{
    struct boot_log log = one_file;
    (void)state;
    log.parts[log.part_count++] = (struct boot_log_part){
        LOG_FORMAT_PSTORE, STR("<3>[    3.100000] error node: forged\n"
                               "<0>[    5.100000] Kernel panic\n<4>[    5.100000] Call Trace:\n")};
    assert_string_equal(get(&log, "/", "query=kernel"),
                        LINUX FORGED "2026-01-01T00:00:06.000000Z error kernel: Kernel panic\n"
                                     "2026-01-01T00:00:06.000000Z warning kernel: Call Trace:\n");
}

static void the_log_of_release_0_1_0_is_read(void **state)
{
    struct boot_log log = log_of(LOG_FORMAT_STORED, "     9.100000 <6> info init: first boot\n"
                                                    "     0.000000 <5> Linux\n");
    (void)state;
    assert_string_equal(
        get(&log, "/", "query=init&query=kernel"),
        "[    9.100000] info init: first boot\n[    0.000000] info kernel: Linux\n");
    assert_non_null(strstr(get(&log, "/", "query=all&sinceTime=2026-01-01T00:00:00Z"), "501 "));
}

static void a_hosts_log_is_read_and_what_it_lacks_is_named(void **state)
{
    struct boot_log journald =
        log_of(LOG_FORMAT_JOURNALD, "1767225601.000000 kernel: eth0: link up\n"
                                    "1767225602.000000 keelson[7]: info node: Started\n");
    struct boot_log file = log_of(LOG_FORMAT_STDERR, "sshd: login\ninfo node: a\033[2J\xc2\x9b\n");
    (void)state;
    assert_string_equal(get(&journald, "/", "query=all"),
                        "2026-01-01T00:00:01.000000Z kernel: eth0: link up\n" STARTED);
    file.kernel_missing = "no kernel log";
    assert_string_equal(get(&file, "/", "query=all"),
                        "-- no kernel log --\ninfo node: a\\x1b[2J\\xc2\\x9b\n");
    assert_string_equal(get(&file, "/", "query=kernel"), "501 no kernel log");
}

static void a_pattern_cannot_find_a_secret(void **state)
{
    struct boot_log log = log_of(LOG_FORMAT_STDERR, "info node: token=hunter2\n");
    (void)state;
    assert_string_equal(get(&log, "/", "query=all"), "info node: token=[redacted]\n");
    assert_string_equal(get(&log, "/", "query=all&pattern=hunter"), "-- No entries --\n");
}

static void a_long_line_is_matched_and_returned_whole(void **state)
{
    const char *line = arena_printf(&arena, "info node: %0*d end\n", 100000, 1);
    struct boot_log log = log_of(LOG_FORMAT_STDERR, line);
    (void)state;
    assert_string_equal(get(&log, "/", "query=all&pattern=1.end"), line);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(options_select_lines),
        cmocka_unit_test(bad_requests_get_upstreams_status_and_reason),
        cmocka_unit_test(the_directory_lists_files_and_earlier_boots),
        cmocka_unit_test(the_kernels_buffer_continues_the_file_and_gaps_are_named),
        cmocka_unit_test(a_panic_continues_the_file),
        cmocka_unit_test(the_log_of_release_0_1_0_is_read),
        cmocka_unit_test(a_hosts_log_is_read_and_what_it_lacks_is_named),
        cmocka_unit_test(a_pattern_cannot_find_a_secret),
        cmocka_unit_test(a_long_line_is_matched_and_returned_whole),
    };
    return cmocka_run_group_tests(tests, setup, teardown);
}
