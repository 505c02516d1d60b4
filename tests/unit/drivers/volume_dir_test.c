/* The calls of lib/port/volume_dir.h on a real engine, in a mount namespace of the test's own. */
#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

#include "drivers/volume/ownership.h"
#include "engine_fixture.h"
#include "lib/base/field.h"
#include "lib/port/file.h"
#include "lib/port/volume_dir.h"
#include "tests/lib/needs.h"

#define VOLUME "pods/" TEST_UID "/volumes/kubernetes.io~csi/pv"
#define TARGET VOLUME "/mount"
#define RECORD VOLUME "/" VOLUME_DIR_RECORD

static int setup(void **state)
{
    static struct fixture f;
    char path[200];
    fixture_open(&f);
    *state = &f;
    snprintf(path, sizeof path, "%s/kubelet", f.data);
    return chdir(path);
}

static int teardown(void **state)
{
    fixture_close(*state);
    return chdir("/");
}

static int call(struct fixture *f, struct volume_dir_call request)
{
    f->answered = false;
    f->rt.ops->volume_dir(f->rt.self, &request, fixture_streams, f);
    fixture_wait(f, &f->answered);
    return f->rc;
}

static int act(struct fixture *f, enum volume_dir_action action, const char *path)
{
    return call(f, (struct volume_dir_call){.action = action, .path = path});
}

static int mount_tmpfs(struct fixture *f, const char *options)
{
    return call(f, (struct volume_dir_call){.action = VOLUME_DIR_MOUNT,
                                            .path = TARGET,
                                            .type = "tmpfs",
                                            .source = "test",
                                            .options = options});
}

static void publish(struct fixture *f)
{
    assert_int_equal(call(f, (struct volume_dir_call){.action = VOLUME_DIR_CREATE,
                                                      .path = VOLUME,
                                                      .record = STR("{}")}),
                     0);
    assert_int_equal(mount_tmpfs(f, "noexec,size=1m,_netdev"), 0);
    assert_int_equal(file_write_atomic(FILE_HERE, TARGET "/data", STR("x"), 0600, NULL), 0);
}

static bool exists(const char *path)
{
    return file_exists(FILE_HERE, path);
}

static void nothing_is_removed_while_mounted_or_holding_data(void **state)
{
    struct fixture *f = *state;
    publish(f);
    assert_int_equal(mount_tmpfs(f, ""), 0); /* covers nothing */
    assert_int_equal(act(f, VOLUME_DIR_IS_MOUNTED, TARGET), 0);
    assert_string_equal(f->message, VOLUME_DIR_MOUNTED);
    assert_int_equal(act(f, VOLUME_DIR_REMOVE, VOLUME), -E_BUSY);
    assert_true(exists(TARGET "/data") && exists(RECORD));
    assert_int_equal(act(f, VOLUME_DIR_UNMOUNT, TARGET), 0);
    assert_int_equal(act(f, VOLUME_DIR_IS_MOUNTED, TARGET), 0);
    assert_string_equal(f->message, "");
    assert_int_equal(file_write_atomic(FILE_HERE, TARGET "/stray", STR("x"), 0600, NULL), 0);
    assert_int_equal(act(f, VOLUME_DIR_REMOVE, VOLUME), -E_CONFLICT);
    assert_true(exists(RECORD));
    assert_int_equal(unlink(TARGET "/stray"), 0);
    for (int i = 0; i < 2; i++)
        assert_int_equal(act(f, VOLUME_DIR_REMOVE, VOLUME), 0);
    assert_true(!exists("pods/" TEST_UID) && exists("pods"));
}

static void a_pods_removal_leaves_its_csi_volumes(void **state)
{
    struct fixture *f = *state;
    assert_int_equal(fixture_pod(f), 0);
    publish(f);
    assert_int_equal(fixture_pod_remove(f), 0);
    assert_true(exists(TARGET "/data") && exists(RECORD));
    assert_int_equal(act(f, VOLUME_DIR_UNMOUNT, TARGET), 0);
}

static void directories_that_drivers_mount_stay(void **state)
{
    struct fixture *f = *state;
    assert_int_equal(act(f, VOLUME_DIR_CREATE, "plugins/kubernetes.io/csi/d/sum/globalmount"), 0);
    assert_int_equal(act(f, VOLUME_DIR_REMOVE, "plugins/kubernetes.io/csi/d/sum/globalmount"), 0);
    assert_true(exists("plugins/kubernetes.io/csi/d") &&
                !exists("plugins/kubernetes.io/csi/d/sum"));
}

static void a_listing_has_records_and_mount_points(void **state)
{
    struct fixture *f = *state;
    char bytes[1024];
    struct str content;
    size_t n;
    publish(f);
    assert_int_equal(
        act(f, VOLUME_DIR_LIST, "pods/*/volumes/kubernetes.io~csi/*/" VOLUME_DIR_RECORD), 0);
    assert_int_equal(file_read_fd(f->streams.out, bytes, sizeof bytes, &n, NULL), 0);
    close(f->streams.out);
    assert_true(field_get(str_make(bytes, n), VOLUME_DIR_FIELD_PATH, &content) &&
                str_is(content, RECORD));
    assert_true(field_get(str_make(bytes, n), VOLUME_DIR_FIELD_CONTENT, &content) &&
                str_is(content, "{}"));
    assert_int_equal(act(f, VOLUME_DIR_LIST, "pods/*/volumes/*/*/mount"), 0);
    assert_int_equal(file_read_fd(f->streams.out, bytes, sizeof bytes, &n, NULL), 0);
    close(f->streams.out);
    assert_int_equal(field_get_u64(str_make(bytes, n), VOLUME_DIR_FIELD_MOUNTED, 0), 1);
    assert_int_equal(act(f, VOLUME_DIR_UNMOUNT, TARGET), 0);
}

static void a_group_gets_the_volume(void **state)
{
    struct fixture *f = *state;
    struct stat st;
    publish(f);
    assert_int_equal(call(f, (struct volume_dir_call){.action = VOLUME_DIR_SET_GROUP,
                                                      .path = TARGET,
                                                      .fs_group = 7,
                                                      .read_only = true}),
                     0);
    assert_int_equal(stat(TARGET "/data", &st), 0);
    assert_true(st.st_gid == 7 && (st.st_mode & 07777) == 0640);
    assert_int_equal(act(f, VOLUME_DIR_UNMOUNT, TARGET), 0);
}

static void a_read_only_file_system_is_not_walked_for_a_group(void **state)
{
    struct fixture *f = *state;
    uint64_t visited = 0;
    publish(f);
    assert_int_equal(mount(NULL, TARGET, NULL, MS_REMOUNT | MS_RDONLY, NULL), 0);
    const int fd = open(TARGET, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    assert_int_equal(ownership_apply(fd, &(struct ownership){.group = 7, .progress = &visited}), 0);
    assert_int_equal(visited, 0);
    close(fd);
    assert_int_equal(act(f, VOLUME_DIR_UNMOUNT, TARGET), 0);
}

static void bad_paths_and_options_are_refused(void **state)
{
    static const char *const paths[] = {"",          "pods",    "pods/",   "/pods/a",
                                        "pods/../a", "pods//a", "pods/a/", "other/a"};
    struct fixture *f = *state;
    for (size_t i = 0; i < sizeof paths / sizeof paths[0]; i++)
        assert_int_equal(act(f, VOLUME_DIR_CREATE, paths[i]), -E_BAD_REQUEST);
    assert_int_equal(symlink(f->layer, "pods/link"), 0);
    assert_true(act(f, VOLUME_DIR_CREATE, "pods/link/new") < 0 && !exists("pods/link/new"));
    assert_true(mount_tmpfs(f, "unknown=1") < 0);
    assert_int_equal(atoi(f->message), EINVAL);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(nothing_is_removed_while_mounted_or_holding_data),
        TEST(a_pods_removal_leaves_its_csi_volumes),
        TEST(directories_that_drivers_mount_stay),
        TEST(a_listing_has_records_and_mount_points),
        TEST(a_group_gets_the_volume),
        TEST(a_read_only_file_system_is_not_walked_for_a_group),
        TEST(bad_paths_and_options_are_refused),
    };
    if (needs_skip("volume_dir_test", NEED_CONTAINERS))
        return 0;
    if (unshare(CLONE_NEWNS) < 0 || mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL) < 0)
        return 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
