/* The TPM driver against swtpm, a whole TPM 2.0 as a process: its chip alone opens what it has sealed. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "drivers/tpm/tpm.h"
#include "tests/lib/needs.h"

struct chip {
    char state[64]; /* its directory: what makes it this chip */
    pid_t pid;
    struct tpm tpm;
};

static void power_on(struct chip *c)
{
    int ends[2];
    char data[32], dir[80], ctrl[96];
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM, 0, ends), 0);
    snprintf(data, sizeof data, "%d", ends[1]);
    snprintf(dir, sizeof dir, "dir=%s", c->state);
    snprintf(ctrl, sizeof ctrl, "type=unixio,path=%s/ctrl", c->state);
    if ((c->pid = fork()) == 0) {
        close(ends[0]);
        execlp("swtpm", "swtpm", "socket", "--tpm2", "--tpmstate", dir, "--fd", data, "--ctrl", ctrl, "--flags",
               "not-need-init,startup-clear", (char *)NULL);
        perror("swtpm");
        _exit(127);
    }
    close(ends[1]);
    assert_int_equal(tpm_open(ends[0], &c->tpm), 0);
}

static void power_off(struct chip *c)
{
    c->tpm.ops->done(c->tpm.ctx);
    kill(c->pid, SIGKILL);
    waitpid(c->pid, NULL, 0);
}

static void make_chip(struct chip *c)
{
    strcpy(c->state, "/tmp/tpm-test-XXXXXX");
    assert_non_null(mkdtemp(c->state));
    power_on(c);
}

static void scrap(struct chip *c)
{
    static const char *const names[] = {"tpm2-00.permall", "TMP2-00.permall", "tpm2-00.volatilestate", ".lock", "ctrl"};
    char path[128];
    power_off(c);
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        snprintf(path, sizeof path, "%s/%s", c->state, names[i]);
        unlink(path);
    }
    assert_int_equal(rmdir(c->state), 0);
}

static int unseal(struct chip *c, struct str sealed, const char *expected)
{
    struct err err = {0};
    CLEANUP_BUF struct buf out;
    buf_init(&out, TPM_SECRET_MOST);
    int rc = c->tpm.ops->unseal(c->tpm.ctx, sealed, &out, &err);
    if (rc == 0)
        assert_true(str_is(buf_str(&out), expected));
    else
        assert_true(err.code == -rc && buf_len(&out) == 0);
    return rc;
}

static void a_chip_opens_what_it_has_sealed_and_no_other_does(void **state)
{
    static const char secret[] = "thirty-two bytes of a secret key";
    struct chip one, other;
    struct err err = {0};
    struct buf sealed;
    (void)state;
    buf_init(&sealed, TPM_SEALED_MOST);
    make_chip(&one);
    if (one.tpm.ops->seal(one.tpm.ctx, str_of(secret), &sealed, &err) < 0)
        fail_msg("%s", err.text);
    assert_true(str_find(buf_str(&sealed), str_of(secret)) < 0);
    for (int i = 0; i < 8; i++) /* more often than it has room for keys that are not let go */
        assert_int_equal(unseal(&one, buf_str(&sealed), secret), 0);
    power_off(&one);
    power_on(&one);
    assert_int_equal(unseal(&one, buf_str(&sealed), secret), 0);
    make_chip(&other);
    assert_int_equal(unseal(&other, buf_str(&sealed), secret), -E_INVALID);
    scrap(&other);
    for (size_t i = 0; i < buf_len(&sealed); i += 5) {
        sealed.data[sealed.head + i] ^= 1;
        assert_true(unseal(&one, buf_str(&sealed), secret) < 0);
        sealed.data[sealed.head + i] ^= 1;
    }
    assert_int_equal(unseal(&one, str_make(buf_str(&sealed).p, buf_len(&sealed) - 1), secret), -E_INVALID);
    assert_int_equal(unseal(&one, buf_str(&sealed), secret), 0);
    scrap(&one);
    buf_done(&sealed);
}

static void a_chip_that_is_gone_is_an_error(void **state)
{
    struct chip c;
    struct err err = {0};
    struct buf sealed;
    (void)state;
    buf_init(&sealed, TPM_SEALED_MOST);
    make_chip(&c);
    kill(c.pid, SIGKILL);
    waitpid(c.pid, NULL, 0);
    signal(SIGPIPE, SIG_IGN);
    assert_true(c.tpm.ops->seal(c.tpm.ctx, STR("x"), &sealed, &err) < 0);
    assert_non_null(strstr(err.text, "TPM: "));
    assert_int_equal(buf_len(&sealed), 0);
    scrap(&c);
    buf_done(&sealed);
}

int main(void)
{
    if (needs_skip("tpm_test", NEED_SWTPM))
        return 0;
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_chip_opens_what_it_has_sealed_and_no_other_does),
        cmocka_unit_test(a_chip_that_is_gone_is_an_error),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
