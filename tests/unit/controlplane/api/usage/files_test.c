/* The files of usage history on a simulated disk, against an array with one number per minute. */
#include "controlplane/api/usage/files.h"

#include "../api_fixture.h"
#include "lib/base/str_buffer.h"

enum { HOUR = 60, DAY = 24 * HOUR, YEAR = 365 * DAY, START = 58 * YEAR, TOTAL = USAGE_VALUES - 1 };

static struct sim_disk *disk;
static struct usage_files *files;
static struct usage_query query;
static struct usage_result result;
static uint64_t live;

static void reopen(void)
{
    usage_files_close(files);
    assert_int_equal(usage_files_open(sim_disk_port(disk), &files), 0);
}

static void cut_power(void)
{
    if (!sim_disk_dead(disk))
        sim_disk_die_at(disk, 1);
    usage_files_close(files);
    files = NULL;
    sim_disk_crash(disk);
    sim_disk_die_at(disk, 0);
    reopen();
}

static int setup(void **state)
{
    static uint64_t seed;
    (void)state;
    live = mem_live_count();
    disk = sim_disk_new(++seed);
    files = NULL;
    reopen();
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    usage_result_done(&result);
    usage_files_close(files);
    sim_disk_free(disk);
    assert_int_equal(mem_live_count(), live);
    return 0;
}

static int add_table(int minute, struct usage_table *table)
{
    CLEANUP_BUF struct buf rows = {0};
    buf_init(&rows, USAGE_RECORD_MAX_BYTES);
    usage_rows_write(&rows, table);
    usage_table_done(table);
    return rows.failed ? -E_NOMEM
                       : usage_files_add(files, (uint32_t)(START + minute), buf_str(&rows), NULL);
}

static int add(int minute, int value)
{
    struct usage_table table;
    usage_table_init(&table);
    usage_table_add(&table, STR("s/a/uid"), (double[USAGE_VALUES]){1, value, [TOTAL] = value});
    return add_table(minute, &table);
}

static void fill(int from, int to, int step)
{
    for (int minute = from; minute < to; minute += step)
        assert_int_equal(add(minute, 1), 0);
}

/* Returns the sampled minutes. */
static int64_t read_at(int minute, const char *window, const char *key)
{
    query.scope = USAGE_NAMESPACE;
    STR_MUST_COPY(query.key, sizeof query.key, str_of(key));
    assert_int_equal(
        usage_window_parse(str_of(window), (START + minute) * 60LL, &query.window, NULL), 0);
    usage_result_done(&result);
    assert_int_equal(usage_result_init(&result, &query), 0);
    assert_int_equal(usage_files_query(files, &query, &result), 0);
    return result.sampled_minutes;
}

static int64_t total(void)
{
    double sum = 0;
    for (const struct usage_row *row = result.totals.first; row; row = row->next)
        sum += row->of[TOTAL];
    return (int64_t)sum;
}

static void compare(const int *model, int now, const char *window)
{
    int64_t all = 0, sampled = 0;
    read_at(now, window, "s/a/uid");
    int64_t minute = query.window.start_s / 60 - START;
    for (size_t point = 0; point < usage_window_points(&query.window); point++) {
        int64_t sum = 0, count = 0;
        for (int i = 0; i < query.window.step_s / 60; i++, minute++) {
            const int value = minute >= 0 && minute <= now ? model[minute] : 0;
            sum += value;
            count += value > 0;
        }
        assert_int_equal((int64_t)result.points[point][USAGE_CPU_MILLICORES], sum);
        assert_int_equal((int64_t)result.points[point][USAGE_MEASURED], count);
        all += sum;
        sampled += count;
    }
    assert_int_equal(read_at(now, window, ""), sampled);
    assert_int_equal(total(), all);
    assert_string_equal(result.damaged, "");
}

static void five_weeks_with_restarts_match_the_model(void **state)
{
    static const char *const windows[] = {"90m", "24h", "25h", "yesterday", "7d", "31d"};
    static int model[35 * DAY];
    struct prng prng;
    (void)state;
    prng_init(&prng, 1);
    for (int now = 0; now < 35 * DAY; now++) {
        model[now] = 1 + (int)prng_below(&prng, 4000);
        assert_int_equal(add(now, model[now]), 0);
        for (size_t i = 0; now % 4999 == 77 && i < sizeof windows / sizeof windows[0]; i++)
            compare(model, now, windows[i]);
        if (prng_below(&prng, 3 * DAY) == 0) {
            reopen();
            now += (int)prng_below(&prng, 2 * HOUR);
        }
    }
    assert_int_equal(sim_disk_file_count(disk), USAGE_FILES);
    assert_true(sim_disk_used(disk) < (USAGE_FILES + USAGE_MINUTE_FILES * 60) * 60);
    assert_true(sim_disk_sync_count(disk) < 35 * 24 * 15);
}

static void a_power_cut_at_any_operation_loses_at_most_five_minutes(void **state)
{
    for (uint64_t nth = 1; nth < 60; nth++) {
        int now = 26 * HOUR;
        fill(0, now, 30);
        reopen();
        sim_disk_die_at(disk, nth);
        while (add(now, 1) == 0 && !sim_disk_dead(disk))
            now++;
        cut_power();
        const int64_t kept = read_at(now, "7d", ""), added = 52 + now - 26 * HOUR;
        assert_in_range(kept, added - USAGE_FLUSH_MINUTES, added);
        fill(now + 1, now + 11, 1);
        assert_int_equal(read_at(now + 10, "7d", ""), kept + 10);
        teardown(state);
        setup(state);
    }
}

static void a_wrong_clock_neither_expires_nor_overwrites_history(void **state)
{
    (void)state;
    fill(0, 90, 1);
    fill(10 * YEAR, 10 * YEAR + 90, 1);
    assert_int_equal(read_at(10 * YEAR + 90, "31d", ""), 90);
    fill(-START, -START + 90, 1);
    reopen();
    assert_int_equal(add(70, 1000), -E_CONFLICT);
    assert_int_equal(read_at(70, "24h", ""), 71);
    fill(89, 100, 1);
    assert_int_equal(read_at(100, "24h", ""), 100);
    assert_int_equal(total(), 100);
}

static void a_full_disk_is_reported_and_leaves_a_gap(void **state)
{
    (void)state;
    fill(0, 10, 1);
    sim_disk_capacity(disk, USAGE_SPARE_BYTES);
    for (int minute = 10; minute < 20; minute++)
        assert_int_equal(add(minute, 1), -E_NO_SPACE);
    sim_disk_capacity(disk, 0);
    fill(20, 30, 1);
    reopen();
    assert_int_equal(read_at(30, "1h", ""), 20);
}

static void any_damaged_byte_loses_one_minute_and_is_reported(void **state)
{
    size_t size = 1;
    (void)state;
    fill(0, 3, 1);
    reopen();
    for (size_t i = 0; i < size; i++) {
        sim_disk_file_bytes(disk, 0, &size)[i] ^= 0x10;
        reopen();
        assert_int_equal(read_at(3, "1h", ""), 2);
        assert_string_equal(result.damaged, sim_disk_file_name(disk, 0));
        sim_disk_file_bytes(disk, 0, &size)[i] ^= 0x10;
    }
}

static void churn_is_bounded_and_keeps_the_total(void **state)
{
    enum { ROWS = USAGE_RECORD_ROWS + 100, SUM = HOUR * ROWS * (ROWS + 1) / 2 };
    (void)state;
    for (int minute = 0; minute < HOUR; minute++) {
        struct usage_table table;
        usage_table_init(&table);
        for (int i = 1; i <= ROWS; i++)
            usage_table_add(&table, str_of(arena_printf(&table.arena, "s/ci-%d-%d/uid", minute, i)),
                            (double[USAGE_VALUES]){1, [TOTAL] = i});
        assert_int_equal(add_table(minute, &table), 0);
    }
    read_at(HOUR, "2h", "s/ci-0-1/uid");
    assert_true(result.limited);
    fill(HOUR, 28 * HOUR, HOUR);
    read_at(28 * HOUR, "7d", "");
    assert_int_equal(total(), SUM + 27);
    assert_int_equal(result.totals.index.count, USAGE_RECORD_ROWS + 2);
    assert_true(map_has(&result.totals.index, STR("s/ci-0-600")));
}

static void the_stored_format_is_version_1(void **state)
{
    char hex[256];
    size_t size;
    (void)state;
    assert_int_equal(add(0, 2), 0);
    reopen();
    const char *bytes = sim_disk_file_bytes(disk, 0, &size);
    hex_encode(hex, bytes, size);
    assert_string_equal(sim_disk_file_name(disk, 0), "508080.v1");
    assert_string_equal(hex, "4b554831160000004029d101010000000101e82ee498122e143d07732f612f756964b"
                             "fe0034000000000000000000040");
}

static void files_of_another_format_are_left_alone(void **state)
{
    const struct disk d = sim_disk_port(disk);
    struct disk_file *file;
    (void)state;
    assert_int_equal(d.ops->open(d.ctx, "508080.v2", true, &file), 0);
    d.ops->close(d.ctx, file);
    fill(0, 1, 1);
    reopen();
    assert_int_equal(read_at(0, "1h", ""), 1);
    assert_int_equal(sim_disk_file_count(disk), 2);
}

static void a_lack_of_memory_loses_nothing_that_was_written(void **state)
{
    (void)state;
    fill(0, 26 * HOUR, HOUR);
    for (int nth = 1; nth < 30; nth++) {
        const int now = (25 + nth) * HOUR;
        const int64_t before = read_at(now, "7d", "");
        mem_fail_nth((uint64_t)nth);
        const int rc = add(now, 1);
        mem_fail_nth(0);
        assert_in_range(read_at(now, "7d", ""), before + (rc == 0), before + 1);
        assert_int_equal(total(), result.sampled_minutes);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(the_stored_format_is_version_1, setup, teardown),
        cmocka_unit_test_setup_teardown(five_weeks_with_restarts_match_the_model, setup, teardown),
        cmocka_unit_test_setup_teardown(a_power_cut_at_any_operation_loses_at_most_five_minutes,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(a_wrong_clock_neither_expires_nor_overwrites_history, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(a_full_disk_is_reported_and_leaves_a_gap, setup, teardown),
        cmocka_unit_test_setup_teardown(any_damaged_byte_loses_one_minute_and_is_reported, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(churn_is_bounded_and_keeps_the_total, setup, teardown),
        cmocka_unit_test_setup_teardown(files_of_another_format_are_left_alone, setup, teardown),
        cmocka_unit_test_setup_teardown(a_lack_of_memory_loses_nothing_that_was_written, setup,
                                        teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
