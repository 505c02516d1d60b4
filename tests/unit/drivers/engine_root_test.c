/* What a container finds in its root, and as whom it comes there. */
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include "engine_fixture.h"
#include "tests/lib/needs.h"

static int setup(void **state)
{
    static struct fixture f;
    fixture_open(&f);
    *state = &f;
    if (fixture_pod(&f) < 0)
        fail_msg("pod_create: %s", f.message);
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;
    if (fixture_pod_remove(f) < 0)
        fail_msg("pod_remove: %s", f->message);
    fixture_close(f);
    return 0;
}

/* Runs a script as a user with mounts; what it writes must be this. */
static void expect(struct fixture *f, char digit, const char *user, const char *mounts, const char *more, const char *script,
                   const char *output)
{
    char process[2048], out[8192];
    snprintf(process, sizeof process, "\"args\":[\"sh\",\"-c\",\"%s\"],\"cwd\":\"/\",\"user\":{%s}%s", script, user, more);
    if (fixture_create(f, digit, process, "", mounts, false) < 0 || fixture_start(f, digit) < 0)
        fail_msg("%s", f->message);
    fixture_wait(f, &f->exited);
    fixture_log(f, digit, out, sizeof out);
    assert_string_equal(out, output);
}

#define ROOT "\"uid\":0,\"gid\":0"
#define BIND(to, from) "{\"destination\":\"" to "\",\"type\":\"bind\",\"source\":\"" from "\",\"options\":[\"rbind\",\"rw\"]}"

static void set_empty_dir(struct fixture *f, const char *name, enum runtime_volume_kind kind, int64_t group)
{
    struct runtime_volume v = {.pod_uid = TEST_UID, .name = name, .kind = kind, .fs_group = group};
    f->answered = false;
    f->rt.ops->volume_set(f->rt.self, &v, fixture_done, f);
    fixture_wait(f, &f->answered);
    assert_int_equal(f->rc, 0);
}

static void a_sub_path_that_is_made_is_as_writable_as_its_volume(void **state)
{
    struct fixture *f = *state;
    set_empty_dir(f, "m", RUNTIME_VOLUME_EMPTY_DIR_MEMORY, 123);
    expect(f, 'd', ROOT, BIND("/x", "volume:m/new"), "", "stat -c '%a %u %g' /x", "3777 0 123\n");
    set_empty_dir(f, "e", RUNTIME_VOLUME_EMPTY_DIR, 3000);
    expect(f, 'a', "\"uid\":1001,\"gid\":1001", BIND("/x", "volume:e/one/two"), "",
           "touch /x/f && stat -c '%a %u %g' /x", "2777 0 3000\n");
    expect(f, 'c', ROOT, BIND("/x", "volume:e"), "", "rm -r /x/one", ""); /* one in use keeps its mode */
    set_empty_dir(f, "e", RUNTIME_VOLUME_EMPTY_DIR, -1);
    expect(f, 'b', "\"uid\":1001,\"gid\":1001", BIND("/x", "volume:e/three"), "", "touch /x/f && stat -c '%a %u' /x", "777 0\n");
}

struct tally {
    int walked, unwalked;
    bool all;
};

static void tally_usage(void *ctx, const struct runtime_result *r, const struct runtime_usage *u)
{
    struct tally *t = ctx;
    assert_int_equal(r->rc, 0);
    t->walked += u->inodes > 300;
    t->unwalked += u->inodes < 0 && u->threads >= 0;
    t->all = t->walked == 50 && t->unwalked == 1;
}

static void expect_early_turn(void *ctx, const struct runtime_result *r, const struct runtime_usage *u)
{
    (void)r, (void)u;
    assert_true(((struct tally *)ctx)->walked < 5);
}

static int lowest_free_fd(void)
{
    int fd = dup(1);
    close(fd);
    return fd;
}

static void deep_directories_are_counted_by_few_processes(void **state)
{
    struct fixture *f = *state;
    struct tally t = {0};
    set_empty_dir(f, "e", RUNTIME_VOLUME_EMPTY_DIR, -1);
    expect(f, 'a', ROOT, BIND("/x", "volume:e"), "", "mkdir -p /x/$(seq -s/ 300)", "");
    int before = lowest_free_fd(); /* each process costs two */
    for (int i = 0; i < 50; i++)
        f->rt.ops->usage(f->rt.self, TEST_UID, tally_usage, &t);
    f->rt.ops->usage(f->rt.self, TEST_UID RUNTIME_USAGE_NO_DISK, tally_usage, &t);
    assert_true(lowest_free_fd() < before + 50);
    f->rt.ops->usage(f->rt.self, "of-no-namespace", expect_early_turn, &t);
    fixture_wait(f, &t.all);
}

static void expect_lower_bound(void *done, const struct runtime_result *r, const struct runtime_usage *u)
{
    assert_int_equal(r->rc, 0);
    assert_true(u->fs_bytes >= 65536);
    assert_int_equal(u->inodes, -1);
    *(bool *)done = true;
}

static void an_unfinished_walk_reports_the_bytes_that_it_found(void **state)
{
    struct fixture *f = *state;
    struct rlimit files;
    bool done = false;
    set_empty_dir(f, "e", RUNTIME_VOLUME_EMPTY_DIR, -1);
    expect(f, 'a', ROOT, BIND("/x", "volume:e"), "", "mkdir -p /x/$(seq -s/ 50); seq 99999 >/x/f", "");
    assert_int_equal(getrlimit(RLIMIT_NOFILE, &files), 0);
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &(struct rlimit){(rlim_t)lowest_free_fd() + 30, files.rlim_max}), 0);
    f->rt.ops->usage(f->rt.self, TEST_UID "/e", expect_lower_bound, &done);
    fixture_wait(f, &done);
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &files), 0);
}

static void files_are_for_the_pods_user_and_group(void **state)
{
    struct fixture *f = *state;
    const struct runtime_file files[] = {{"token", STR("t"), 0600, 1001}, {"dir/key", STR("k"), 0400, 0}, {"run", STR("r"), 0500, 0}};
    for (int group = 0; group < 2; group++) {
        struct runtime_volume v = {.pod_uid = TEST_UID, .name = group ? "g" : "f", .kind = RUNTIME_VOLUME_FILES,
                                   .fs_group = group ? 3000 : -1, .files = files, .file_count = 3};
        f->answered = false;
        f->rt.ops->volume_set(f->rt.self, &v, fixture_done, f);
        fixture_wait(f, &f->answered);
        assert_int_equal(f->rc, 0);
    }
    expect(f, 'a', "\"uid\":1001,\"gid\":1001,\"additionalGids\":[3000]", BIND("/f", "volume:f") "," BIND("/g", "volume:g"), "",
           "cat /f/token /g/token /g/dir/key; echo; cat /f/dir/key 2>/dev/null; stat -L -c '%a %u %g' /f/token /g/token /g/run",
           "ttk\n600 1001 0\n640 1001 3000\n540 0 3000\n");
}

static void a_path_of_the_machine_that_is_missing_is_made(void **state)
{
    struct fixture *f = *state;
    char mount[300];
    snprintf(mount, sizeof mount, BIND("/x", "host:%s/made/here") "," BIND("/y", "host:%s/made//sub"), f->dir, f->dir);
    expect(f, 'a', ROOT, mount, "", "touch /x/f /y/f && stat -c '%a %u' /x /y", "755 0\n755 0\n");
}

static void links_to_nothing_are_filled(void **state)
{
    struct fixture *f = *state;
    expect(f, 'a', ROOT, BIND("/etc/resolv.conf", "pod:resolv.conf") "," BIND("/spool/in", "pod:shm"), "",
           "readlink /etc/resolv.conf; test -f /run/systemd/resolve/stub-resolv.conf && touch /data/no/such/place/in/f && echo here",
           "/run/systemd/resolve/stub-resolv.conf\nhere\n");
}

static void what_an_image_declares_is_writable_in_a_read_only_root(void **state)
{
    struct fixture *f = *state;
    char path[120];
    snprintf(path, sizeof path, "%s/data", f->layer);
    assert_int_equal(chown(path, 1001, 1002), 0);
    assert_int_equal(chmod(path, 0700), 0);
    f->read_only = true;
    expect(f, 'a', "\"uid\":1001,\"gid\":1002",
           BIND("/data", "image-volume:0") "," BIND("/etc", "image-volume:1") "," BIND("/not/there", "image-volume:2"), "",
           "touch /data/f /f /not/there/f 2>/dev/null; stat -c '%a %u %g' /data /not/there; ls /data; grep -c web /etc/passwd",
           "700 1001 1002\n755 0 0\nf\n1\n");
    f->read_only = false;
}

static void a_working_directory_is_made_in_a_read_only_root(void **state)
{
    struct fixture *f = *state;
    f->read_only = true;
    assert_int_equal(fixture_create(f, 'a', "\"args\":[\"pwd\"],\"cwd\":\"/new/place\"", "", "", false), 0);
    if (fixture_start(f, 'a') < 0)
        fail_msg("%s", f->message);
    fixture_wait(f, &f->exited);
    assert_int_equal(f->exit.code, 0);
    f->read_only = false;
}

static void only_the_kernels_own_may_lie_at_proc(void **state)
{
    struct fixture *f = *state;
    set_empty_dir(f, "e", RUNTIME_VOLUME_EMPTY_DIR, -1);
    assert_int_equal(fixture_create(f, 'a', "\"args\":[\"true\"],\"cwd\":\"/\"", "", BIND("/proc", "volume:e"), false), 0);
    assert_int_equal(fixture_start(f, 'a'), -E_PERM);
}

/* In place of more annotations. */
#define HOOK(stage, script) "},\"hooks\":{\"" stage "\":[{\"path\":\"/bin/sh\",\"args\":[\"sh\",\"-c\",\"" script "\"]}]"

static void hooks_find_the_root_and_what_nobody_does_is_refused(void **state)
{
    static const char process[] = "\"args\":[\"true\"],\"cwd\":\"/\"";
    struct fixture *f = *state;
    f->annotations = HOOK("createContainer", "b=$(grep -o '/.*/bundle'); grep -q $b/rootfs $b/config.json && echo hi >$b/rootfs/made");
    expect(f, 'a', "\"uid\":0", "", "", "cat /made", "hi\n");
    f->annotations = HOOK("poststop", "true");
    assert_int_equal(fixture_create(f, 'b', process, "", "", false), -E_UNSUPPORTED);
    assert_non_null(strstr(f->message, "poststop hook #0"));
    f->annotations = "";
    assert_int_equal(fixture_create(f, 'b', process, ",\"cgroupsPath\":\"/x\"", "", false), -E_UNSUPPORTED);
    assert_non_null(strstr(f->message, "linux.cgroupsPath"));
}

static void groups_are_those_of_the_image_and_the_pod(void **state)
{
    struct fixture *f = *state;
    expect(f, 'a', "\"username\":\"web:0\",\"additionalGids\":[77]", "", "", "id -G", "0 77 2000\n");
    expect(f, 'b', "\"username\":\"1001\",\"uid\":1001,\"additionalGids\":[77]", "", "", "id -G", "1002 77 2000\n");
    f->annotations = ",\"dev.keelson.groups\":\"Strict\"";
    expect(f, 'c', "\"username\":\"web\",\"additionalGids\":[77]", "", "", "id -G", "1002 77\n");
    f->annotations = "";
}

static void variables_and_arguments_have_their_exact_bytes(void **state)
{
    struct fixture *f = *state;
    f->annotations = ",\"dev.keelson.bytes.env.1\":\"Sz3/\",\"dev.keelson.bytes.args.2\":\"ZWNobyAkS+Q=\""; /* K=\xff; echo $K\xe4 */
    expect(f, 'a', ROOT, "", "", "replaced", "\xff\xe4\n");
    f->annotations = ",\"dev.keelson.start-error\":\"variable N contains a NUL byte\"";
    assert_int_equal(fixture_create(f, 'b', "\"args\":[\"true\"],\"cwd\":\"/\"", "", "", false), 0);
    assert_int_equal(fixture_start(f, 'b'), -E_INVALID);
    assert_non_null(strstr(f->message, "variable N contains a NUL byte"));
    f->annotations = "";
}

static void the_highest_ids_of_the_api_can_be_used(void **state)
{
    expect(*state, 'a', "\"uid\":2147483647,\"gid\":2147483647,\"additionalGids\":[2147483647]", "", "", "id -u", "2147483647\n");
}

static void everybody_may_open_the_own_output(void **state)
{
    struct fixture *f = *state;
    expect(f, 'a', "\"uid\":1001,\"gid\":1001", "", "", "echo a >/dev/stdout", "a\n");
    expect(f, 'b', "\"uid\":1001,\"gid\":1001", "", "", "echo b >/proc/self/fd/2", "b\n");
}

static void everybody_may_serve_port_80_and_ping(void **state)
{
    struct fixture *f = *state;
    expect(f, 'a', "\"uid\":1001,\"gid\":1001", "", "",
           "cat /proc/sys/net/ipv4/ip_unprivileged_port_start /proc/sys/net/ipv4/ping_group_range | tr '\\\\t' ' '", "0\n0 2147483647\n");
}

/* The host of the test may not let limits be raised: then it is what it has. */
static void settings_of_the_kernel_are_the_pods_own(void **state)
{
    static const char *const good[] = {"kernel/shm_rmid_forced=1", "net.ipv4.ip_unprivileged_port_start=1000", NULL};
    static const char *const bad[][2] = {{"kernel.hostname=x"}, {"kernel/../kernel/hostname=x"}, {"net.//.//kernel.hostname=x"}, {"vm/swappiness=1"}};
    struct fixture *f = *state;
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        assert_int_equal(fixture_pod_remove(f), 0);
        f->sysctls = bad[i];
        assert_true(fixture_pod(f) < 0);
    }
    assert_int_equal(fixture_pod_remove(f), 0);
    f->sysctls = good;
    if (fixture_pod(f) < 0)
        fail_msg("%s", f->message);
    f->sysctls = NULL;
    expect(f, 'a', ROOT, "", "", "cat /proc/sys/kernel/shm_rmid_forced /proc/sys/net/ipv4/ip_unprivileged_port_start", "1\n1000\n");
}

static void limits_go_as_far_as_the_host_lets_them(void **state)
{
    struct fixture *f = *state;
    expect(f, 'a', ROOT, "",
           ",\"oomScoreAdj\":-997,\"rlimits\":[{\"type\":\"RLIMIT_NOFILE\",\"soft\":1048576,\"hard\":1048576},"
           "{\"type\":\"RLIMIT_NPROC\",\"soft\":-1,\"hard\":-1},{\"type\":\"RLIMIT_CORE\",\"soft\":0,\"hard\":0}]",
           "test $(ulimit -n) = $(ulimit -Hn) && test $(ulimit -n) -ge 1024 && ulimit -c", "0\n");
}

static void a_debugger_sees_the_processes_of_its_target(void **state)
{
    struct fixture *f = *state;
    static char target[100];
    assert_int_equal(fixture_create(f, 'a', "\"args\":[\"sleep\",\"100\"],\"cwd\":\"/\"", "", "", false), 0);
    assert_int_equal(fixture_start(f, 'a'), 0);
    snprintf(target, sizeof target, ",\"dev.keelson.target\":\"%s\"", fixture_id('a'));
    f->annotations = target;
    f->share_pid = true;
    expect(f, 'b', ROOT, "", "", "cat /proc/1/comm; test $$ -gt 1 && ls /proc/1/root/bin/busybox", "sleep\n/proc/1/root/bin/busybox\n");
    snprintf(target, sizeof target, ",\"dev.keelson.target\":\"%s\"", fixture_id('b')); /* that has ended */
    assert_int_equal(fixture_create(f, 'c', "\"args\":[\"true\"],\"cwd\":\"/\"", "", "", false), 0);
    assert_int_equal(fixture_start(f, 'c'), -E_NOT_FOUND);
    f->share_pid = false;
    f->annotations = "";
}

/* A program for i386: writes "32" and ends. */
static void programs_of_32_bits_run(void **state)
{
    static const unsigned char program[] = {
        0x7f, 'E', 'L', 'F', 1, 1, 1, 0, 0, 0, 0, 0, 0, 0, 0, 0, 2, 0, 3, 0, 1, 0, 0, 0, 0x54, 0x80, 4, 8, 52, 0, 0, 0,
        0, 0, 0, 0, 0, 0, 0, 0, 52, 0, 32, 0, 1, 0, 0, 0, 0, 0, 0, 0,                       /* header */
        1, 0, 0, 0, 0, 0, 0, 0, 0, 0x80, 4, 8, 0, 0x80, 4, 8, 0x7d, 0, 0, 0, 0x7d, 0, 0, 0, 5, 0, 0, 0, 0, 0x10, 0, 0,
        0xb8, 4, 0, 0, 0, 0xbb, 1, 0, 0, 0, 0xb9, 0x7a, 0x80, 4, 8, 0xba, 3, 0, 0, 0, 0xcd, 0x80, /* write(1, text, 3) */
        0xb8, 1, 0, 0, 0, 0xbb, 0, 0, 0, 0, 0xcd, 0x80, 0x90, 0x90, 0x90, 0x90,                /* exit(0) */
        '3', '2', '\n'};
    struct fixture *f = *state;
    char path[120];
    snprintf(path, sizeof path, "%s/bin/small", f->layer);
    int fd = open(path, O_WRONLY | O_CREAT, 0755);
    assert_int_equal(write(fd, program, sizeof program), (ssize_t)sizeof program);
    close(fd);
    expect(f, 'a', ROOT, "", "", "small", "32\n");
}

int main(void)
{
    if (needs_skip("engine_root_test", NEED_CONTAINERS))
        return 0;
#define T(f) cmocka_unit_test_setup_teardown(f, setup, teardown)
    const struct CMUnitTest tests[] = {
        T(a_sub_path_that_is_made_is_as_writable_as_its_volume),
        T(deep_directories_are_counted_by_few_processes),
        T(an_unfinished_walk_reports_the_bytes_that_it_found),
        T(files_are_for_the_pods_user_and_group),
        T(a_path_of_the_machine_that_is_missing_is_made),
        T(links_to_nothing_are_filled),
        T(what_an_image_declares_is_writable_in_a_read_only_root),
        T(a_working_directory_is_made_in_a_read_only_root),
        T(only_the_kernels_own_may_lie_at_proc),
        T(hooks_find_the_root_and_what_nobody_does_is_refused),
        T(groups_are_those_of_the_image_and_the_pod),
        T(variables_and_arguments_have_their_exact_bytes),
        T(the_highest_ids_of_the_api_can_be_used),
        T(everybody_may_open_the_own_output),
        T(everybody_may_serve_port_80_and_ping),
        T(settings_of_the_kernel_are_the_pods_own),
        T(limits_go_as_far_as_the_host_lets_them),
        T(a_debugger_sees_the_processes_of_its_target),
        NEEDING(NEED_I386, T(programs_of_32_bits_run)),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
