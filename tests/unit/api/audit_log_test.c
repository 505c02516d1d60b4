/* The audit log's file, as a reader gets it. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/audit/audit_log.h"
#include "tests/unit/store/sim_disk.h"

static void a_line_that_is_being_written_is_left_out(void **state)
{
    const struct str text = STR("{\"a\":1}\n{\"b\":");
    struct sim_disk *sim = sim_disk_new(1);
    const struct disk disk = sim_disk_port(sim);
    struct audit_log *log = NULL;
    struct disk_file *file = NULL;
    struct buf out CLEANUP_BUF;
    (void)state;
    buf_init(&out, 1024);
    assert_int_equal(audit_log_new(disk, &log, NULL), 0);
    assert_int_equal(disk.ops->open(disk.ctx, "audit.log", false, &file), 0);
    assert_int_equal(disk.ops->write(disk.ctx, file, 0, text.p, text.n), 0);
    disk.ops->close(disk.ctx, file);
    const struct api_audit_sink sink = audit_log_sink(log);
    assert_int_equal(sink.read(sink.ctx, &out), 0);
    assert_true(str_is(buf_str(&out), "{\"a\":1}\n"));
    audit_log_free(log);
    sim_disk_free(sim);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_line_that_is_being_written_is_left_out)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
