/* What the store cannot read when it opens is never taken for absent, torn or empty. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "controlplane/store/crc32c.h"
#include "controlplane/store/disk/format.h"
#include "controlplane/store/disk/journal_int.h"
#include "lib/base/str_buffer.h"
#include "sim_node.h"

enum { KEYS = 120 };

static const struct disk_ops *working;
static unsigned fail_in; /* 0: never */

static bool fails(void)
{
    return fail_in && --fail_in == 0;
}

static int faulty_open(void *ctx, const char *name, bool create, struct disk_file **ret_file)
{
    return fails() ? -E_IO : working->open(ctx, name, create, ret_file);
}

static int faulty_read(void *ctx, struct disk_file *f, uint64_t at, void *p, size_t n,
                       size_t *ret_n)
{
    return fails() ? -E_IO : working->read(ctx, f, at, p, n, ret_n);
}

static int faulty_size(void *ctx, struct disk_file *f, uint64_t *ret_size)
{
    return fails() ? -E_IO : working->size(ctx, f, ret_size);
}

static int faulty_list(void *ctx, int (*fn)(void *arg, const char *name), void *arg)
{
    return fails() ? -E_IO : working->list(ctx, fn, arg);
}

static struct disk faulty_port(struct sim_disk *sim, unsigned nth)
{
    static struct disk_ops ops;
    const struct disk disk = sim_disk_port(sim);
    working = disk.ops;
    fail_in = nth;
    ops = *working;
    ops.open = faulty_open;
    ops.read = faulty_read;
    ops.size = faulty_size;
    ops.list = faulty_list;
    return (struct disk){&ops, disk.ctx};
}

static const char *key_of(int i)
{
    static char key[64];
    STR_MUST_FORMAT(key, sizeof key, "/%040d", i);
    return key;
}

/* The last file, by name, that has this prefix. */
static char *file_bytes(struct sim_disk *sim, const char *prefix)
{
    const char *last = "";
    char *bytes = NULL;
    for (size_t i = 0, size; i < sim_disk_file_count(sim); i++) {
        const char *name = sim_disk_file_name(sim, i);
        if (str_starts(str_of(name), str_of(prefix)) && strcmp(name, last) > 0) {
            last = name;
            bytes = sim_disk_file_bytes(sim, i, &size);
        }
    }
    assert_non_null(bytes);
    return bytes;
}

/* A closed store with a snapshot and a log. */
static struct sim_disk *fill(struct sim_node *node, bool encrypted)
{
    struct sim_disk *sim = sim_disk_new(1);
    node_init(node);
    node->sealed = encrypted;
    assert_int_equal(node_open(node, sim_disk_port(sim)), 0);
    for (int i = 0; i < KEYS; i++)
        assert_int_equal(node_put(node, key_of(i), key_of(i)), 0);
    node_close(node);
    file_bytes(sim, "snap");
    return sim;
}

static void assert_complete(struct sim_node *node)
{
    assert_int_equal(store_revision(node->store), KEYS + 1);
    for (int i = 0; i < KEYS; i++)
        assert_true(cstr_eq(node_get(node, key_of(i)), key_of(i)));
}

static void assert_intact_and_free(struct sim_node *node, struct sim_disk *sim)
{
    assert_int_equal(node_open(node, sim_disk_port(sim)), 0);
    assert_complete(node);
    assert_int_equal(node_put(node, "/more", "1"), 0);
    node_done(node);
    sim_disk_free(sim);
}

/* False: opening has fewer than nth operations. */
static bool open_with_error(bool encrypted, unsigned nth)
{
    struct sim_node node;
    struct sim_disk *sim = fill(&node, encrypted);
    const int rc = node_open(&node, faulty_port(sim, nth));
    const bool struck = !fail_in;
    fail_in = 0;
    if (rc == 0)
        assert_complete(&node);
    else if (rc != -E_IO) /* for corruption, the message advises to discard data */
        fail_msg("operation %u: %s", nth, node.err.text);
    node_close(&node);
    sim_disk_crash(sim);
    assert_intact_and_free(&node, sim);
    return struck;
}

static void an_error_at_any_read_loses_nothing(void **state)
{
    (void)state;
    for (int encrypted = 0; encrypted < 2; encrypted++) {
        unsigned nth = 1;
        while (open_with_error(encrypted, nth))
            nth++;
        assert_true(nth > 15);
    }
}

static void toggle_version(char *head)
{
    head[8] ^= 0x40;
    put_u32(head + 12, crc32c(crc32c(0, head, 12), head + 16, SEGMENT_HEAD - 16));
}

static void a_log_file_of_a_later_release_is_refused_and_kept(void **state)
{
    struct sim_node node;
    struct sim_disk *sim = fill(&node, false);
    (void)state;
    toggle_version(file_bytes(sim, "log"));
    assert_int_equal(node_open(&node, sim_disk_port(sim)), -E_UNSUPPORTED);
    toggle_version(file_bytes(sim, "log"));
    assert_intact_and_free(&node, sim);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_error_at_any_read_loses_nothing),
        cmocka_unit_test(a_log_file_of_a_later_release_is_refused_and_kept),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
