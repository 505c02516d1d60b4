/* A confined process does its work and nothing else. Each case runs in a child. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "kernel-glue/abi/path.h"
#include "kernel-glue/boot/confine.h"
#include "lib/base/log.h"
#include "lib/base/thread.h"
#include "tests/lib/needs.h"

/* Exits with its line number, which the failed assertion prints. */
#define CHECK(condition)     \
    do {                     \
        if (!(condition))    \
            _exit(__LINE__); \
    } while (0)

static char top[64], log_text[4096];
static int top_fd, own_fd;

static int make_directories(void **state)
{
    (void)state;
    strcpy(top, "/tmp/confine_test.XXXXXX");
    if (!mkdtemp(top) || chmod(top, 0777) < 0)
        return -1;
    umask(0);
    top_fd = open(top, O_RDONLY | O_DIRECTORY);
    mkdirat(top_fd, "own", 0777);
    own_fd = openat(top_fd, "own", O_RDONLY | O_DIRECTORY);
    return close(openat(top_fd, "public", O_WRONLY | O_CREAT, 0666));
}

static int remove_directories(void **state)
{
    (void)state;
    return path_remove_tree(top_fd, "own") < 0 || unlinkat(top_fd, "public", 0) < 0 || rmdir(top);
}

static void run_confined(struct confine c, void (*fn)(void))
{
    int status, log_fd = memfd_create("log", 0);
    c.uid = 2000000050;
    pid_t pid = fork();
    assert_true(pid >= 0);
    if (pid == 0) {
        struct err err = {0};
        log_init("child", log_fd, LOG_INFO);
        CHECK(confine_apply(&c, own_fd, &err) == 0);
        fn();
        _exit(0);
    }
    assert_int_equal(waitpid(pid, &status, 0), pid);
    memset(log_text, 0, sizeof log_text);
    assert_true(pread(log_fd, log_text, sizeof log_text - 1, 0) >= 0);
    close(log_fd);
    assert_true(WIFEXITED(status));
    assert_int_equal(WEXITSTATUS(status), 0);
}

static void leave_the_list(void)
{
    static char name[] = "true";
    char *argv[] = {name, NULL};
    CHECK(execve("/bin/true", argv, argv + 1) < 0 && errno == EPERM);
    CHECK(fork() < 0 && errno == EPERM);
    CHECK(unshare(CLONE_NEWUSER) < 0 && errno == EPERM);
    CHECK(mmap(NULL, 4096, PROT_EXEC, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0) == MAP_FAILED);
    CHECK(socket(AF_INET, SOCK_STREAM, 0) < 0 && errno == EPERM);
    CHECK(socket(AF_INET6, SOCK_STREAM, 0) < 0 && errno == EPERM);
    CHECK(socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0) >= 0);
}

static void a_denied_call_fails_and_is_logged_once_by_name(void **state)
{
    (void)state;
    run_confined((struct confine){.syscalls = SYSCALLS_THREADS | SYSCALLS_UDP}, leave_the_list);
    assert_non_null(strstr(log_text, "error child: system call execve is not allowed"));
    const char *first = strstr(log_text, "system call socket is not allowed");
    assert_non_null(first);
    assert_null(strstr(first + 1, "system call socket"));
}

static void *open_socket(void *error)
{
    *(int *)error = socket(AF_INET, SOCK_DGRAM, 0) < 0 ? errno : 0;
    return NULL;
}

static void open_socket_in_thread(void)
{
    pthread_t thread;
    int error = 0;
    CHECK(thread_start((size_t)256 * 1024, open_socket, &error, &thread) == 0);
    CHECK(pthread_join(thread, NULL) == 0 && error == EPERM);
}

static void a_thread_has_the_same_filter(void **state)
{
    (void)state;
    run_confined((struct confine){.syscalls = SYSCALLS_THREADS}, open_socket_in_thread);
    assert_non_null(strstr(log_text, "system call socket is not allowed"));
}

static void use_files(void)
{
    CHECK(mkdirat(own_fd, "below", 0700) == 0);
    CHECK(openat(own_fd, "below/a", O_RDWR | O_CREAT | O_TRUNC, 0600) >= 0);
    CHECK(renameat(own_fd, "below/a", own_fd, "b") == 0 && unlinkat(own_fd, "b", 0) == 0);
    CHECK(open("/etc/passwd", O_RDONLY) >= 0);
    CHECK(openat(own_fd, "../public", O_RDONLY) < 0 && errno == EACCES);
    CHECK(openat(top_fd, "public", O_WRONLY) < 0 && errno == EACCES);
    CHECK(openat(top_fd, "new", O_WRONLY | O_CREAT, 0600) < 0 && errno == EACCES);
    CHECK(unlinkat(top_fd, "public", 0) < 0 && errno == EACCES);
    CHECK(open("/sys/kernel/uevent_seqnum", O_RDONLY) < 0 && errno == EACCES);
}

static void only_its_directory_and_its_paths_are_accessible(void **state)
{
    (void)state;
    run_confined((struct confine){.syscalls = SYSCALLS_FILES, .paths = PATHS_RESOLVER}, use_files);
    assert_string_equal(log_text, "");
}

static void check_privileges(void)
{
    CHECK(getuid() == 2000000050 && getgid() == 2000000050);
    CHECK(prctl(PR_GET_NO_NEW_PRIVS, 0, 0, 0, 0) == 1);
    for (int capability = 0; capability < 40; capability++)
        CHECK(prctl(PR_CAPBSET_READ, capability, 0, 0, 0) != 1);
}

static void root_is_given_up_for_good(void **state)
{
    (void)state;
    run_confined((struct confine){0}, check_privileges);
}

int main(void)
{
    const unsigned needs = NEED_SECCOMP | (geteuid() == 0 ? NEED_SETUID : 0);
    const struct CMUnitTest tests[] = {
        NEEDING(needs, cmocka_unit_test(a_denied_call_fails_and_is_logged_once_by_name)),
        NEEDING(needs, cmocka_unit_test(a_thread_has_the_same_filter)),
        NEEDING(needs | NEED_LANDLOCK,
                cmocka_unit_test(only_its_directory_and_its_paths_are_accessible)),
        NEEDING(needs | NEED_SETUID, cmocka_unit_test(root_is_given_up_for_good)),
    };
    return cmocka_run_group_tests(tests, make_directories, remove_directories);
}
