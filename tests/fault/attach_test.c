/* The attach/detach controller, one behavior at a time. */
#include "attach_world.h"

#include <string.h>

#define FINALIZER "{'metadata':{'finalizers':['external-attacher/disk-example-com']}}"

static int setup(void **state)
{
    (void)state;
    world_begin(1);
    node_create("a");
    node_create("b");
    volume_create("data", "h", "ReadWriteOnce");
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    world_end();
    return 0;
}

static bool exists(const char *node)
{
    return get(attachment_path(node, "h"));
}

static bool detaching(const char *node)
{
    return json_path(get(attachment_path(node, "h")), "metadata.deletionTimestamp");
}

static void set_status(const char *node, const char *status)
{
    expect(request("PATCH", attachment_path(node, "h"), FINALIZER), 200);
    expect(request("PATCH", text("%s/status", attachment_path(node, "h")),
                   text("{'status':%s}", status)),
           200);
    world_settle(0);
}

static void finish_detach(const char *node)
{
    assert_true(detaching(node));
    expect(request("PATCH", attachment_path(node, "h"), "{'metadata':{'finalizers':null}}"), 200);
    world_settle(0);
}

static size_t events(const char *about, const char *message)
{
    size_t count = 0;
    for (const struct json *e = json_first(json_get(get("/api/v1/events"), "items")); e;
         e = e->next)
        if (str_starts(json_path_str(e, "involvedObject.name"), str_of(about)) &&
            strstr(json_path_cstr(e, "message"), message))
            count += (size_t)json_path_i64(e, "count", 1);
    return count;
}

/* The pod `old` has the volume mounted on node a. */
static void mount_on_a(void)
{
    pod_create("old", "a", "data");
    node_set_in_use("a", "h", true);
    world_settle(0);
    set_status("a", "{'attached':true}");
    assert_true(node_lists("a", "h"));
}

static void replace_pod_on_b(void)
{
    pod_delete("old");
    pod_create("new", "b", "data");
    world_settle(0);
}

static void a_volume_follows_its_pod_once_it_is_unmounted(void **state)
{
    (void)state;
    pod_create("old", "a", "data");
    world_settle(0);
    /* printf hdisk.example.coma | sha256sum */
    const struct json *o =
        get(ATTACHMENTS "/csi-d5c6a14f751dddb6cf6e92c5353e4380bc81a7bf0f9c4fede13d04c8725ba5e2");
    assert_string_equal(json_path_cstr(o, "spec.attacher"), DRIVER);
    assert_string_equal(json_path_cstr(o, "spec.nodeName"), "a");
    assert_string_equal(
        json_cstr(json_get(json_path(o, "metadata.annotations"), ATTACHMENT_NAMESPACE)), "default");
    assert_string_equal(json_path_cstr(o, "spec.source.persistentVolumeName"), "data");
    assert_false(node_lists("a", "h"));
    node_set_in_use("a", "h", true);
    set_status("a", "{'attached':true}");
    o = json_first(json_path(get("/api/v1/nodes/a"), "status.volumesAttached"));
    assert_string_equal(json_path_cstr(o, "name"), "kubernetes.io/csi/" DRIVER "^h");
    assert_int_equal(events("old", "AttachVolume.Attach succeeded for volume \"data\""), 1);

    pod_create("new", "b", "data");
    world_settle(0);
    assert_int_equal(
        events("new",
               "Multi-Attach error for volume \"data\" Volume is already used by pod(s) old"),
        1);
    pod_delete("old");
    world_settle(0);
    world_settle(20 * MINUTE_MS); /* a healthy node is never forced */
    assert_true(node_lists("a", "h") && !detaching("a") && !exists("b"));
    node_set_in_use("a", "h", false);
    world_settle(0);
    assert_true(!node_lists("a", "h") && detaching("a") && !exists("b"));
    set_status("a", "{'detachError':{'message':'busy'}}");
    assert_int_equal(events("new", "can't be attached to another; detaching it failed: busy"), 1);
    assert_false(exists("b"));
    finish_detach("a");
    assert_true(exists("b"));
    assert_int_equal(events("csi-", "Force"), 0);
    assert_int_equal(world.refused_creates + world.refused_deletes, 0);
}

static void forced_detach_can_be_disabled(void **state)
{
    struct arena a CLEANUP_ARENA;
    (void)state;
    arena_init(&a, 65536);
    struct json *disabled = json_new(&a, JSON_ARRAY);
    json_append(&a, disabled, json_new_cstr(&a, "forced-detach"));
    world.leaders[0].ctl.disabled = disabled;
    mount_on_a();
    node_set_ready("a", false);
    replace_pod_on_b();
    world_settle(20 * MINUTE_MS);
    assert_true(node_lists("a", "h") && !detaching("a"));
    world.leaders[0].ctl.disabled = NULL;
}

static void an_unhealthy_node_loses_the_volume_after_six_minutes(void **state)
{
    (void)state;
    mount_on_a();
    node_set_ready("a", false);
    world_settle(0);
    world_settle(10 * MINUTE_MS); /* its pod still exists */
    replace_pod_on_b();
    world_settle(6 * MINUTE_MS - 2000);
    assert_true(node_lists("a", "h") && !detaching("a"));
    world_settle(2000);
    assert_false(node_lists("a", "h"));
    assert_int_equal(events("csi-", "Force detaching volume \"data\""), 1);
    finish_detach("a");
    assert_true(exists("b"));
}

static void a_returning_pod_and_a_new_leader_restart_the_timeout(void **state)
{
    (void)state;
    mount_on_a();
    node_set_ready("a", false);
    pod_delete("old");
    world_settle(0);
    world_settle(5 * MINUTE_MS);
    pod_create("old", "a", "data");
    world_settle(0);
    pod_delete("old");
    world_settle(0);
    world_settle(5 * MINUTE_MS);
    assert_false(detaching("a"));
    leader_start(0);
    world_settle(0);
    world_settle(5 * MINUTE_MS);
    assert_false(detaching("a"));
    world_settle(MINUTE_MS);
    assert_true(detaching("a"));
}

static void an_out_of_service_node_loses_the_volume_once_its_pod_is_gone(void **state)
{
    (void)state;
    mount_on_a();
    node_set_ready("a", false);
    node_set_out_of_service("a", true);
    world_settle(0);
    assert_false(detaching("a"));
    replace_pod_on_b();
    finish_detach("a");
    assert_true(exists("b"));
}

static void a_deleted_node_that_used_the_volume_counts_as_unhealthy(void **state)
{
    (void)state;
    mount_on_a();
    expect(request("DELETE", "/api/v1/nodes/a", NULL), 200);
    replace_pod_on_b();
    world_settle(5 * MINUTE_MS);
    assert_false(detaching("a"));
    world_settle(MINUTE_MS);
    finish_detach("a");
    assert_true(exists("b"));
}

static void a_deleted_node_that_had_unmounted_the_volume_loses_it_at_once(void **state)
{
    (void)state;
    mount_on_a();
    node_set_in_use("a", "h", false);
    expect(request("DELETE", "/api/v1/nodes/a", NULL), 200);
    replace_pod_on_b();
    assert_true(detaching("a"));
}

static void a_failed_attachment_counts_until_it_is_gone(void **state)
{
    (void)state;
    pod_create("old", "a", "data");
    world_settle(0);
    world_settle(2 * MINUTE_MS);
    assert_int_equal(events("old", "timed out waiting for external-attacher of " DRIVER), 1);
    set_status("a", "{'attachError':{'message':'deadline exceeded'}}");
    assert_int_equal(
        events("old", "AttachVolume.Attach failed for volume \"data\" : deadline exceeded"), 1);
    world_settle(31 * MINUTE_MS);
    world_settle(MINUTE_MS); /* the recorder delays a new count */
    assert_int_equal(events("old", "deadline exceeded"), 2);
    replace_pod_on_b();
    assert_false(exists("b"));
    pod_delete("new");
    pod_create("back", "a", "data");
    world_settle(0);
    assert_int_equal(events("back", "volume attachment is being deleted"), 1);
    finish_detach("a");
    assert_true(exists("a") && !detaching("a"));
}

static void a_deleted_attachment_and_a_lost_list_entry_are_restored(void **state)
{
    (void)state;
    mount_on_a();
    expect(request("PATCH", "/api/v1/nodes/a/status",
                   "{'status':{'volumesAttached':[{'name':'other/x','devicePath':''}]}}"),
           200);
    world_settle(0);
    assert_true(node_lists("a", "h"));
    assert_true(attachment_node_lists(get("/api/v1/nodes/a"), STR("other/x")));
    expect(request("DELETE", attachment_path("a", "h"), NULL), 200);
    world_settle(0);
    assert_false(node_lists("a", "h"));
    finish_detach("a");
    assert_true(exists("a") && !detaching("a"));
}

static void an_attachment_is_not_restored_for_terminating_pods_of_a_failed_node(void **state)
{
    (void)state;
    mount_on_a();
    expect(request("PATCH", PODS "/old/status",
                   "{'status':{'containerStatuses':[{'name':'c','state':{'running':{}}}]}}"),
           200);
    node_set_ready("a", false);
    expect(request("DELETE", attachment_path("a", "h"), NULL), 200);
    finish_detach("a");
    assert_true(exists("a")); /* its pod is not terminating yet */
    set_status("a", "{'attached':true}");

    expect(request("DELETE", PODS "/old", NULL), 200);
    expect(request("DELETE", attachment_path("a", "h"), NULL), 200);
    finish_detach("a");
    assert_false(exists("a") || node_lists("a", "h"));
    node_set_ready("a", true);
    world_settle(0);
    assert_true(exists("a"));
    set_status("a", "{'attached':true}");

    node_set_ready("a", false);
    expect(request("DELETE", attachment_path("a", "h"), NULL), 200);
    finish_detach("a");
    replace_pod_on_b();
    assert_true(exists("b")); /* without the six minutes of a forced detach */
}

static void only_pods_that_may_run_need_their_volumes(void **state)
{
    static const struct {
        const char *status;
        bool deleting, needs;
    } rows[] = {
        {"{'phase':'Succeeded'}", false, false},
        {"{'containerStatuses':[{'name':'c','state':{'running':{}}}]}", true, true},
        {"{'containerStatuses':[{'name':'c','state':{'waiting':{}}}]}", true, false},
        {"{'containerStatuses':[{'name':'c','state':{'waiting':{}}}]}", false, true},
    };
    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        pod_create("p", "a", "data");
        world_settle(0);
        expect(request("PATCH", PODS "/p/status", text("{'status':%s}", rows[i].status)), 200);
        if (rows[i].deleting)
            expect(request("DELETE", PODS "/p", NULL), 200);
        world_settle(0);
        if (exists("a") != rows[i].needs)
            fail_msg("row %zu", i);
        pod_delete("p");
    }
}

static void shared_volumes_attach_to_many_nodes_and_one_handle_is_one_volume(void **state)
{
    (void)state;
    volume_create("shared", "s", "ReadWriteMany");
    volume_create("twin", "h", "ReadWriteOnce");
    pod_create("s1", "a", "shared");
    pod_create("s2", "b", "shared");
    mount_on_a();
    pod_create("t", "b", "twin");
    world_settle(0);
    assert_true(get(attachment_path("a", "s")) && get(attachment_path("b", "s")));
    assert_false(exists("b"));
}

static void drivers_and_nodes_may_do_without_attaching(void **state)
{
    (void)state;
    expect(request("POST", "/apis/storage.k8s.io/v1/csidrivers",
                   "{'metadata':{'name':'" DRIVER "'},'spec':{'attachRequired':false}}"),
           201);
    pod_create("p", "a", "data");
    world_settle(0);
    assert_false(exists("a"));
    expect(request("PATCH", "/api/v1/nodes/a", "{'metadata':{'annotations':null}}"), 200);
    world_settle(0);
    expect(request("DELETE", "/apis/storage.k8s.io/v1/csidrivers/" DRIVER, NULL), 200);
    world_settle(0);
    assert_false(exists("a"));
    expect(request("PATCH", "/api/v1/nodes/a",
                   "{'metadata':{'annotations':{'" ATTACHMENT_MANAGED_NODE "':'true'}}}"),
           200);
    world_settle(0);
    assert_true(exists("a"));
}

static void an_attachment_made_by_others_blocks_the_volume_and_is_left_alone(void **state)
{
    (void)state;
    expect(request("POST", ATTACHMENTS,
                   "{'metadata':{'name':'manual'},'spec':{'attacher':'" DRIVER
                   "','nodeName':'b','source':{'persistentVolumeName':'data'}}}"),
           201);
    pod_create("p", "a", "data");
    world_settle(0);
    assert_false(exists("a"));
    expect(request("DELETE", ATTACHMENTS "/manual", NULL), 200);
    world_settle(0);
    assert_true(exists("a"));
}

static void a_volume_whose_objects_are_gone_is_still_detached(void **state)
{
    (void)state;
    mount_on_a();
    leader_stop(0);
    pod_delete("old");
    node_set_in_use("a", "h", false);
    expect(request("DELETE", "/api/v1/persistentvolumes/data", NULL), 200);
    expect(request("PATCH", "/api/v1/persistentvolumes/data", "{'metadata':{'finalizers':null}}"),
           200);
    leader_start(0);
    world_settle(0);
    assert_true(detaching("a") && !node_lists("a", "h"));
}

static const char *exclusive_attachment(const char *name)
{
    return text("{\"metadata\":{\"name\":\"%s\",\"annotations\":{\"" ATTACHMENT_VOLUME
                "\":\"v\",\"" ATTACHMENT_EXCLUSIVE "\":\"true\"}},\"spec\":{\"attacher\":\"d\","
                "\"nodeName\":\"%s\",\"source\":{\"persistentVolumeName\":\"data\"}}}",
                name, name);
}

static uint64_t locks(void)
{
    struct store_snapshot *snapshot;
    assert_int_equal(store_snapshot_take(world.api->node.store, &snapshot), 0);
    uint64_t count =
        store_snapshot_count(snapshot, STR("/alloc/attachments/"), STR("/alloc/attachments0"));
    store_snapshot_release(snapshot);
    return count;
}

static void the_api_admits_one_of_two_concurrent_exclusive_attachments(void **state)
{
    (void)state;
    struct answer *first = begin(world.api, "POST", ATTACHMENTS, exclusive_attachment("a"));
    struct answer *second = begin(world.api, "POST", ATTACHMENTS, exclusive_attachment("b"));
    world_settle(0);
    expect(first, 201);
    expect(second, 409);
    answer_free(first);
    answer_free(second);
    /* Release 0.1.0 deletes the object and leaves the key. */
    assert_int_equal(node_delete(&world.api->node, "/storage.k8s.io/volumeattachments/a"), 0);
    assert_int_equal(locks(), 1);
    expect(request("POST", ATTACHMENTS, exclusive_attachment("b")), 201);
    expect(request("PATCH", ATTACHMENTS "/b", FINALIZER), 200);
    expect(request("DELETE", ATTACHMENTS "/b", NULL), 200);
    expect(request("POST", ATTACHMENTS, exclusive_attachment("a")), 409);
    expect(request("PATCH", ATTACHMENTS "/b", "{'metadata':{'finalizers':null}}"), 200);
    assert_int_equal(locks(), 0);
}

static int late_delete_status(void)
{
    world.api->impersonate = "system:serviceaccount:kube-system:attachdetach-controller";
    int status = request("DELETE", attachment_path("a", "h"), NULL)->status;
    world.api->impersonate = NULL;
    return status;
}

static void the_api_rejects_a_former_leaders_detach_of_a_mounted_volume(void **state)
{
    (void)state;
    mount_on_a();
    leader_stop(0);
    node_set_in_use("a", "h", false);
    assert_int_equal(late_delete_status(), 409); /* the kubelet may still mount it */
    node_set_in_use("a", "h", true);
    expect(request("PATCH", "/api/v1/nodes/a/status", "{'status':{'volumesAttached':null}}"), 200);
    assert_int_equal(late_delete_status(), 409);
    node_set_ready("a", false);
    assert_int_equal(late_delete_status(), 200);
}

static void without_csi_volumes_only_nodes_and_volumes_are_watched(void **state)
{
    (void)state;
    world_begin(1);
    node_create("a");
    expect(request("POST", "/api/v1/persistentvolumes",
                   "{'metadata':{'name':'v'},'spec':{'accessModes':['ReadWriteOnce'],'capacity':{'s"
                   "torage':'1Gi'},'hostPath':{'path':'/v'}}}"),
           201);
    world_settle(0);
    assert_int_equal(world.watches, 2);
    world_end();
}

int main(void)
{
#define T(x) cmocka_unit_test_setup_teardown(x, setup, teardown)
    const struct CMUnitTest tests[] = {
        T(a_volume_follows_its_pod_once_it_is_unmounted),
        T(forced_detach_can_be_disabled),
        T(an_unhealthy_node_loses_the_volume_after_six_minutes),
        T(a_returning_pod_and_a_new_leader_restart_the_timeout),
        T(an_out_of_service_node_loses_the_volume_once_its_pod_is_gone),
        T(a_deleted_node_that_used_the_volume_counts_as_unhealthy),
        T(a_deleted_node_that_had_unmounted_the_volume_loses_it_at_once),
        T(a_failed_attachment_counts_until_it_is_gone),
        T(a_deleted_attachment_and_a_lost_list_entry_are_restored),
        T(an_attachment_is_not_restored_for_terminating_pods_of_a_failed_node),
        T(only_pods_that_may_run_need_their_volumes),
        T(shared_volumes_attach_to_many_nodes_and_one_handle_is_one_volume),
        T(drivers_and_nodes_may_do_without_attaching),
        T(an_attachment_made_by_others_blocks_the_volume_and_is_left_alone),
        T(a_volume_whose_objects_are_gone_is_still_detached),
        T(the_api_admits_one_of_two_concurrent_exclusive_attachments),
        T(the_api_rejects_a_former_leaders_detach_of_a_mounted_volume),
        cmocka_unit_test(without_csi_volumes_only_nodes_and_volumes_are_watched),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
