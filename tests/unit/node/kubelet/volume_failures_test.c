/* Work on local volumes that keeps failing is a problem in health, until it succeeds or is void. */
#include "resources_fixture.h"

#include "kube/health/node.h"
#include "kube/volume/volume_copy.h"

#define MADE  "'machine.keelson.dev/made':'true'"
#define CLONE "'" STORAGE_CLONE_OF "':'source'"
#define DELETED \
    ",'deletionTimestamp':'2026-01-01T00:00:00Z','finalizers':['machine.keelson.dev/local']"

static void begin(void)
{
    w.volumes_dir = "/disk/volumes";
    configure("");
}

static void put_volume(const char *name, const char *annotations, const char *metadata)
{
    api_put(
        &w, "persistentvolumes", "", name,
        quoted(arena_printf(
            &a,
            "{'metadata':{'name':'%s','uid':'%s','labels':{'machine.keelson.dev/node':'n1'},"
            "'annotations':{'pv.kubernetes.io/provisioned-by':'machine.keelson.dev/local',%s}%s},"
            "'spec':{'persistentVolumeReclaimPolicy':'Delete','capacity':{'storage':'1Mi'},"
            "'local':{'path':'/disk/volumes/%s'},'claimRef':{'namespace':'shop','name':'data'}}}",
            name, name, annotations, metadata, name)));
}

/* text: NULL for none. It never fails a trial. */
static void expect_problem(int seconds, const char *text)
{
    struct health_report report;
    struct json *node;
    world_run(&w, 1000LL * seconds);
    assert_int_equal(json_parse(&a, str_of(api_get(&w, "nodes", "", "n1")), NULL, &node, NULL), 0);
    health_report_init(&report, &a, 0);
    health_node_check(&report, node, NULL);
    if (text ? !strstr(health_report_first(&report), text) : json_count(report.problems) > 0)
        fail_msg("expected %s, got: %s", text ? text : "nothing", health_report_first(&report));
    assert_int_equal(health_node_compare(NULL, node, NULL, NULL), 0);
}

static void a_directory_that_cannot_be_removed(void **state)
{
    (void)state;
    begin();
    w.rt.volume_error = "it is stuck";
    put_volume("v", MADE, DELETED);
    expect_problem(25, NULL);
    expect_problem(
        15, "n1: the controller local-volumes keeps failing on persistentvolumes v: it is stuck");
    api_remove(&w, "persistentvolumes", "", "v");
    expect_problem(3, NULL);
}

static void a_finalizer_that_cannot_be_removed(void **state)
{
    (void)state;
    begin();
    w.api.rejects = "finalizers";
    put_volume("v", MADE, DELETED);
    expect_problem(40, "on persistentvolumes v: ");
    w.api.rejects = NULL;
    expect_problem(8, NULL);
}

static void a_clone_that_always_fails(void **state)
{
    (void)state;
    begin();
    w.rt.volume_error = "it is stuck";
    put_volume("source", MADE, "");
    put_volume("v", CLONE, "");
    put_volume("waiting", "'" STORAGE_CLONE_OF "':'v'", "");
    expect_problem(200, "on persistentvolumes v: the clone for the claim shop/data: ");
    api_remove(&w, "persistentvolumes", "", "waiting");
    api_remove(&w, "persistentvolumes", "", "v");
    expect_problem(3, NULL);
}

static void deleted_volumes_that_cannot_be_read(void **state)
{
    (void)state;
    begin();
    w.rt.volume_error = "it is stuck";
    w.rt.deleted_count = 1;
    expect_problem(400, "deleted-volumes keeps failing on /disk/volumes: it is stuck");
    w.rt.volume_error = NULL;
    w.rt.deleted_count = 0;
    expect_problem(90, NULL);
}

static void a_purge_that_leaves_files_behind(void **state)
{
    (void)state;
    begin();
    w.rt.purging_count = 1;
    w.rt.futile_listings = 100;
    expect_problem(100, NULL);
    expect_problem(100, "on /disk/volumes: cannot finish an interrupted purge or restore");
    expect_problem(3 * 3600, "cannot finish");
    assert_in_range(w.rt.listings, 10, 14);
    w.rt.futile_listings = 0;
    expect_problem(3630, NULL);
}

static void remains_that_a_listing_removes_are_no_problem(void **state)
{
    (void)state;
    begin();
    for (int i = 0; i < 8; i++) {
        w.rt.purging_count = 1;
        w.rt.futile_listings = i % 3;
        expect_problem(60, NULL);
        assert_int_equal(w.rt.purging_count, 0);
    }
}

static void new_remains_do_not_wait_for_the_backoff_of_old_ones(void **state)
{
    (void)state;
    begin();
    w.rt.purging_count = 1;
    w.rt.futile_listings = 100;
    expect_problem(1500, "cannot finish");
    w.rt.purging_count = 2;
    w.rt.futile_listings = 1;
    expect_problem(40, NULL);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        T(a_directory_that_cannot_be_removed),
        T(a_finalizer_that_cannot_be_removed),
        T(a_clone_that_always_fails),
        T(deleted_volumes_that_cannot_be_read),
        T(a_purge_that_leaves_files_behind),
        T(remains_that_a_listing_removes_are_no_problem),
        T(new_remains_do_not_wait_for_the_backoff_of_old_ones),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
