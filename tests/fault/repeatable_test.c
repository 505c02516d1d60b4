/* Test programs get the same random values in every run, and a clock that leaves out stalls. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <sys/wait.h>

#include "kernel-glue/abi/subprocess.h"
#include "lib/loop/loop.h"
#include "lib/port/crypto.h"
#include "tests/lib/needs.h"
#include "tests/unit/drivers/steady_poll.h"

enum { TEXT_BYTES = 4096, UUID_BYTES = 37 };

static int print_random_values(void)
{
    CLEANUP_BUF struct buf pem = {.max_bytes = TEXT_BYTES};
    struct crypto_key *key;
    uint8_t signature[64];
    char uuid[UUID_BYTES];
    if (crypto_key_generate(&key, NULL) < 0 || crypto_key_public_pem(key, &pem) < 0 ||
        crypto_sign(key, STR("message"), signature) < 0)
        return 1;
    crypto_key_free(key);
    crypto_uuid(uuid);
    printf("%s%s", buf_cstr(&pem), uuid);
    return fwrite(signature, sizeof signature, 1, stdout) != 1;
}

static struct str values_of_a_run(const char *variable, struct buf *out)
{
    const struct subprocess s = {.argv = (const char *const[]){"/proc/self/exe", "print", NULL},
                                 .env = (const char *const[]){variable, NULL},
                                 .streams = {SUBPROCESS_NULL, SUBPROCESS_CAPTURE, STDERR_FILENO}};
    buf_clear(out);
    assert_int_equal(subprocess_run(&s, out, NULL), 0);
    return buf_str(out);
}

static void keys_signatures_and_uuids_follow_the_seed(void **state)
{
    CLEANUP_BUF struct buf first = {.max_bytes = TEXT_BYTES}, other = {.max_bytes = TEXT_BYTES};
    (void)state;
    const struct str values = values_of_a_run(NULL, &first);
    assert_true(str_eq(values, values_of_a_run(NULL, &other)));
    assert_false(str_eq(values, values_of_a_run("RANDOM_SEED=2", &other)));
}

static int draw(const void *ctx, void *uuid)
{
    (void)ctx;
    crypto_uuid(uuid);
    return 0;
}

static void children_repeat_neither_their_parent_nor_each_other(void **state)
{
    const struct subprocess_function child = {.name = "draw", .fn = draw};
    char uuids[3][UUID_BYTES];
    (void)state;
    for (int i = 0; i < 2; i++)
        assert_int_equal(subprocess_call(&child, uuids[i], UUID_BYTES, NULL), 0);
    crypto_uuid(uuids[2]);
    for (int i = 0; i < 3; i++)
        assert_string_not_equal(uuids[i], uuids[(i + 1) % 3]);
}

static void the_clock_stands_while_a_child_is_stalled(void **state)
{
    struct poll poll;
    struct loop *loop;
    (void)state;
    assert_int_equal(steady_poll_open(&poll), 0);
    assert_int_equal(loop_new(poll, &loop), 0);
    const int64_t start_ms = loop_now_ms(loop);
    const pid_t pid = fork();
    if (pid == 0)
        _exit(raise(SIGSTOP));
    assert_int_equal(waitpid(pid, NULL, WUNTRACED), pid);
    assert_int_equal(loop_turn(loop, 20), 0);
    assert_true(kill(pid, SIGKILL) == 0 && waitpid(pid, NULL, 0) == pid);
    assert_int_equal(loop_turn(loop, 3), 0);
    assert_int_equal(loop_now_ms(loop) - start_ms, 3);
    loop_free(loop);
}

int main(int argc, char **argv)
{
    (void)argv;
    if (argc > 1)
        return print_random_values();
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(keys_signatures_and_uuids_follow_the_seed),
        cmocka_unit_test(children_repeat_neither_their_parent_nor_each_other),
        NEEDING(NEED_PROC_CHILDREN, cmocka_unit_test(the_clock_stands_while_a_child_is_stalled)),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
