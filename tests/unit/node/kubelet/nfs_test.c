/* NFS volumes in the kubelet: options, negotiation, clean-up, and their place in a shutdown. */
#include <errno.h>
#include <stdio.h>
#include <sys/mman.h>
#include <unistd.h>

#include "resources_fixture.h"

#include "lib/base/field.h"
#include "lib/port/shutdown.h"
#include "lib/port/volume_dir.h"
#include "node/kubelet/volumes/nfs_options.h"

#define VOLUME   "'volumes':[{'name':'v','nfs':{'server':'192.0.2.7','path':'/x'}}],"
#define MOUNT    ",'volumeMounts':[{'name':'v','mountPath':'/v'}]"
#define DIR(pod) "pods/uid-" pod "/volumes/kubernetes.io~nfs/v"

enum { CALLS_MAX = 64, DIRS_MAX = 8 };

/* The runtime's volume_dir, with a server behind it. */
static struct {
    struct runtime_ops ops;
    int refusals[NFS_3 + 1]; /* an errno for each version */
    bool busy;               /* nothing can be unmounted */
    const char *mounted[DIRS_MAX];
    struct response {
        struct loop_timer timer;
        runtime_streams_fn *done;
        void *ctx;
        struct runtime_result result;
        int fd;
    } responses[CALLS_MAX];
} fake;

static const char **mount_at(const char *path)
{
    for (size_t i = 0; i < DIRS_MAX; i++)
        if (path ? cstr_eq(fake.mounted[i], path) : !fake.mounted[i])
            return &fake.mounted[i];
    return NULL;
}

static struct runtime_result mount(const struct volume_dir_call *c)
{
    buf_printf(&w.rt.log, "mount %s %s\n", c->source, c->options);
    for (enum nfs_version v = NFS_4_1; v <= NFS_3; v++)
        if (fake.refusals[v] &&
            strstr(c->options, arena_printf(&a, "vers=%s,", nfs_version_text(v))))
            return (struct runtime_result){-E_IO, arena_printf(&a, "%d refused", fake.refusals[v])};
    *mount_at(NULL) = arena_strdup(&a, c->path);
    return (struct runtime_result){0, arena_printf(&a, "/k/%s", c->path)};
}

static int list(const char *pattern)
{
    CLEANUP_BUF struct buf fields;
    int fd = memfd_create("list", 0);
    buf_init(&fields, 4096);
    for (size_t i = 0; i < DIRS_MAX; i++)
        if (fake.mounted[i] && strstr(pattern, "~nfs"))
            field_put_cstr(&fields, VOLUME_DIR_FIELD_PATH, fake.mounted[i]);
    assert_int_equal(write(fd, buf_str(&fields).p, buf_len(&fields)), buf_len(&fields));
    return fd;
}

static void respond(void *ctx)
{
    struct response r = *(struct response *)ctx;
    r.done(r.ctx, &r.result, &(struct runtime_streams){.out = r.fd});
}

static void volume_dir(void *self, const struct volume_dir_call *c, runtime_streams_fn *done,
                       void *ctx)
{
    struct response *r = fake.responses;
    const char **mounted = mount_at(c->path);
    (void)self;
    while (loop_timer_armed(&r->timer))
        r++;
    *r = (struct response){.done = done, .ctx = ctx, .result = {0, ""}, .fd = -1};
    if (c->action == VOLUME_DIR_LIST)
        r->fd = list(c->path);
    else if (c->action == VOLUME_DIR_MOUNT)
        r->result = mount(c);
    else if (c->action == VOLUME_DIR_CREATE)
        r->result.message = arena_printf(&a, "/k/%s", c->path);
    else if (c->action == VOLUME_DIR_IS_MOUNTED && mounted)
        r->result.message = VOLUME_DIR_MOUNTED;
    else if (c->action == VOLUME_DIR_UNMOUNT && mounted && !fake.busy)
        *mounted = NULL;
    else if (mounted)
        r->result = (struct runtime_result){-E_BUSY, "it is busy"};
    loop_timer_init(&r->timer, respond, r);
    loop_timer_set(w.clock.loop, &r->timer, 1);
}

static bool went_down;

static void go_down(void *ctx)
{
    (void)ctx;
    went_down = true;
}

static int start(void **state)
{
    setup(state);
    memset(&fake, 0, sizeof fake);
    fake.ops = *w.rt.runtime.ops;
    fake.ops.volume_dir = volume_dir;
    w.rt.runtime.ops = &fake.ops;
    w.accepts = true;
    went_down = false;
    return 0;
}

/* "FIRST-LAST PORT KERNEL-OPTIONS", or the error. */
static const char *parsed(const char *list)
{
    static const struct net_addr server = {.family = 4, .ip = {192, 0, 2, 7}};
    char text[NFS_KERNEL_OPTIONS_BYTES];
    struct nfs_options o;
    struct json *json;
    struct err err = {0};
    assert_int_equal(json_parse(&a, str_of(quoted(list)), NULL, &json, &err), 0);
    if (nfs_options_parse(json, &o, &err) < 0)
        return arena_strdup(&a, err.text);
    nfs_options_format(&o, o.first, &server, false, text);
    return arena_printf(&a, "to %s at %u: %s", nfs_version_text(o.last), o.probe_port, text);
}

static void options_are_read_as_by_mount_nfs(void **state)
{
    static const char *const rows[][2] = {
        {"[]", "to 3 at 2049: vers=4.1,addr=192.0.2.7"},
        {"['vers=4.2,user']", "to 4.2 at 2049: vers=4.2,addr=192.0.2.7,noexec,nosuid,nodev"},
        {"['nfsvers=4,hard','bg','x-a=b','addr=1.2.3.4',',ro']",
         "to 4.0 at 2049: vers=4.1,addr=192.0.2.7,hard,ro"},
        {"['vers=4','minorversion=1']", "to 4.1 at 2049: vers=4.1,addr=192.0.2.7"},
        {"['vers=4.1','v3']", "to 3 at 111: vers=3,addr=192.0.2.7"},
        {"['mountport=7','port=8']", "to 3 at 8: vers=3,addr=192.0.2.7,mountport=7,port=8"},
        {"['proto=udp','port=8']", "to 3 at 111: vers=3,addr=192.0.2.7,proto=udp,port=8"},
        {"['vers=5']", "mount option vers=5 is not supported: use 3, 4, 4.0, 4.1 or 4.2"},
        {"['port=65536']", "mount option port=65536 is not supported: use a number up to 65535"},
        {"['mounthost=a']", "mount option mounthost is not resolved: add mountaddr=IP"},
    };
    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++)
        assert_string_equal(parsed(rows[i][0]), rows[i][1]);
    assert_non_null(
        strstr(parsed(arena_printf(&a, "['%0*d']", NFS_OPTIONS_MAX_BYTES, 0)), "more than"));
}

static void only_a_refusal_of_the_version_leads_to_the_next_one(void **state)
{
    (void)state;
    fake.refusals[NFS_4_1] = EPROTONOSUPPORT;
    fake.refusals[NFS_4_2] = ECONNREFUSED;
    run("p", VOLUME, MOUNT);
    assert_true(api_has_event(&w, "FailedMount", "NFS 4.2: the server refuses the connection"));
    world_run(&w, 10 * 60 * 1000);
    assert_in_range(rt_count(&w, "vers=4.2"), 20, 30); /* with a back-off */
    assert_int_equal(rt_count(&w, "vers=3"), 0);
    fake.refusals[NFS_4_2] = ENOENT;
    world_run(&w, 31 * 1000);
    assert_int_equal(rt_count(&w, "vers=4.0"), 0);
    assert_int_equal(rt_count(&w, "mount 192.0.2.7:/x vers=3"), 1);
    assert_non_null(strstr(rt_container(&w, "p")->spec, "/k/" DIR("p")));
}

static void a_restarted_kubelet_needs_no_server_and_unmounts_orphans(void **state)
{
    (void)state;
    run("kept", VOLUME, MOUNT);
    run("gone", VOLUME, MOUNT);
    *mount_at(NULL) = DIR("unknown");
    w.accepts = false;
    world_restart_node(&w);
    api_remove(&w, "pods", "default", "gone");
    world_run(&w, 6 * TICK_MS);
    assert_false(mount_at(DIR("gone")) || mount_at(DIR("unknown")));
    rt_exit(&w, "kept", 1);
    world_run(&w, 2 * TICK_MS);
    assert_true(rt_container(&w, "kept")->running && mount_at(DIR("kept")));
    assert_int_equal(rt_count(&w, "mount 192"), 2);
}

static void a_pod_is_deleted_only_after_its_volume_is_unmounted(void **state)
{
    (void)state;
    run("p", VOLUME, MOUNT);
    fake.busy = true;
    api_delete_pod(&w, "p", 1);
    world_run(&w, 6 * TICK_MS);
    assert_true(api_has_event(&w, "FailedUnmount", "it is busy"));
    assert_int_equal(rt_count(&w, "pod_remove") + api_count(&w, "DELETE", "/pods/p"), 0);
    fake.busy = false;
    world_run(&w, 6 * TICK_MS);
    assert_null(mount_at(DIR("p")));
    assert_null(api_get(&w, "pods", "default", "p"));
}

static void run_driver_and_workloads(void)
{
    run("driver", "", ",'securityContext':{'privileged':true}");
    run("plain", "", "");
    run("db", "'priority':2000000000," VOLUME, MOUNT);
}

static void a_shutdown_stops_drivers_after_the_volumes_are_unmounted(void **state)
{
    (void)state;
    run_driver_and_workloads();
    fake.busy = true;
    node_shut_down(w.node, true, go_down);
    world_run(&w, SHUTDOWN_UNMOUNT_MS / 2);
    assert_string_equal(STATUS("plain", "reason"), "Terminated");
    assert_string_equal(STATUS("db", "reason"), "Terminated");
    assert_true(rt_container(&w, "driver")->running && !went_down);
    fake.busy = false;
    world_run(&w, SHUTDOWN_UNMOUNT_MS / 2 - 1000);
    assert_null(mount_at(DIR("db")));
    assert_string_equal(STATUS("driver", "reason"), "Terminated");
    assert_true(went_down);
}

static void a_shutdown_does_not_wait_for_ever(void **state)
{
    (void)state;
    run_driver_and_workloads();
    run("idle", "'restartPolicy':'Never'," VOLUME, MOUNT);
    fake.busy = true;
    rt_exit(&w, "idle", 0);
    w.rt.ignore_term = w.rt.ignore_kill = w.api.down = true;
    node_shut_down(w.node, true, go_down);
    world_run(&w, (int64_t)shutdown_limit_ms(DEFAULT_SHUTDOWN_MS));
    assert_true(went_down && rt_count(&w, "container_kill driver"));
}

static void without_graceful_shutdown_volumes_are_unmounted_and_no_pod_fails(void **state)
{
    (void)state;
    run_driver_and_workloads();
    w.rt.ignore_term = true;
    node_shut_down(w.node, false, go_down);
    world_run(&w, SHUTDOWN_BRIEF_GRACE_MS + 1000);
    assert_true(went_down && !rt_container(&w, "db")->running && !mount_at(DIR("db")));
    assert_true(rt_container(&w, "driver")->running && rt_container(&w, "plain")->running);
    assert_string_equal(STATUS("db", "phase"), "Running");
    world_restart_node(&w);
    world_run(&w, 2 * TICK_MS);
    assert_true(rt_container(&w, "db")->running && mount_at(DIR("db")));
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, start, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(options_are_read_as_by_mount_nfs),
        TEST(only_a_refusal_of_the_version_leads_to_the_next_one),
        TEST(a_restarted_kubelet_needs_no_server_and_unmounts_orphans),
        TEST(a_pod_is_deleted_only_after_its_volume_is_unmounted),
        TEST(a_shutdown_stops_drivers_after_the_volumes_are_unmounted),
        TEST(a_shutdown_does_not_wait_for_ever),
        TEST(without_graceful_shutdown_volumes_are_unmounted_and_no_pod_fails),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
