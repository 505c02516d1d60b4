/* CSI volumes: what depends on minutes passing, and what they cost. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "fake_csi.h"
#include "kube/machine_api/restore_annotation.h"
#include "node/kubelet/csi/csi_int.h"
#include "node/kubelet/pods.h"

enum { SECOND = 1000, MINUTE = 60 * SECOND };

static struct world w;
static struct arena a;
static struct fake_csi *const f = &fake_csi;

static int setup(void **state)
{
    (void)state;
    world_init(&w);
    fake_csi_init(&w);
    arena_init(&a, 1 << 26);
    world_start_node(&w);
    world_run(&w, 11 * SECOND); /* until its first tick, which opens the plugin registry */
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    fake_csi_done();
    world_done(&w);
    arena_done(&a);
    return mem_live_count() == 0 ? 0 : -1;
}

#define T(test)     cmocka_unit_test_setup_teardown(test, setup, teardown)
#define PHASE(pod)  api_text(&w, &a, "pods", "default", pod, "status.phase")
#define CLAIM(path) api_text(&w, &a, "persistentvolumeclaims", "default", "claim-0", "status." path)
#define IN_USE      api_text(&w, &a, "nodes", "", "n1", "status.volumesInUse")
#define LIMIT       api_text(&w, &a, "csinodes", "", "n1", "spec.drivers.0.allocatable.count")

static void install(const char *driver_spec, const char *access_mode)
{
    fake_csi_put_driver(driver_spec);
    fake_csi_put_volume(0, false, access_mode);
    fake_csi_put_volume(1, false, access_mode);
    fake_csi_register(true);
    world_run(&w, SECOND);
}

static void start_pod(const char *name, int volume)
{
    fake_csi_put_pod(name, volume, "");
    world_run(&w, SECOND);
}

static void a_node_without_drivers_does_nothing_for_csi(void **state)
{
    (void)state;
    api_put_pod(&w, "p", "\"containers\":[{\"name\":\"c\",\"image\":\"i\"}]");
    world_run(&w, 5 * MINUTE);
    api_delete_pod(&w, "p", 0);
    world_run(&w, MINUTE);
    assert_null(api_get(&w, "pods", "default", "p"));
    assert_null(w.node->volumes->csi);
    assert_int_equal(api_count(&w, "GET", "storage.k8s.io"), 0);
}

static void a_hung_call_is_reported_and_times_out_while_other_pods_start(void **state)
{
    (void)state;
    install("", "ReadWriteOnce");
    f->faults[CSI_STAGE] = FAKE_CSI_IS_SLOW;
    f->slow_ms = 3 * MINUTE;
    start_pod("hung", 0);
    f->faults[CSI_STAGE] = FAKE_CSI_WORKS;
    start_pod("other", 1);
    assert_string_equal(PHASE("other"), "Running");
    world_run(&w, 15 * SECOND);
    assert_true(api_has_event(&w, "SlowVolumeOperation", "NodeStageVolume (CSI driver fake."));
    assert_int_equal(f->calls[CSI_STAGE], 2);
    world_run(&w, 110 * SECOND);
    assert_true(api_has_event(&w, "FailedMount", "timed out"));

    /* kubernetes/kubernetes#82190: it succeeds after the pod is gone. */
    api_delete_pod(&w, "hung", 0);
    world_run(&w, 5 * SECOND);
    assert_null(api_get(&w, "pods", "default", "hung"));
    assert_true(f->volumes[0].attached);
    world_run(&w, 3 * MINUTE);
    assert_false(f->volumes[0].staged || f->volumes[0].attached);
}

static void failures_back_off_to_two_minutes_and_a_rejected_call_is_not_reversed(void **state)
{
    (void)state;
    install("", "ReadWriteOnce");
    f->faults[CSI_STAGE] = FAKE_CSI_REJECTS;
    start_pod("a", 0);
    start_pod("b", 0);
    world_run(&w, 128 * SECOND);
    assert_int_equal(f->calls[CSI_STAGE], 9);
    world_run(&w, 10 * 122 * SECOND);
    assert_int_equal(f->calls[CSI_STAGE], 19);
    assert_true(api_has_event(&w, "FailedMount", "desc = login with ******************** failed"));
    api_delete_pod(&w, "a", 0);
    api_delete_pod(&w, "b", 0);
    world_run(&w, SECOND);
    assert_int_equal(f->calls[CSI_UNSTAGE] + f->calls[CSI_UNPUBLISH] + f->files.count, 0);
    assert_false(f->volumes[0].attached);
}

static void a_volume_that_the_driver_no_longer_knows_is_released_unless_mounted(void **state)
{
    (void)state;
    install("", "ReadWriteOnce");
    start_pod("a", 0);
    f->faults[CSI_UNPUBLISH] = f->faults[CSI_UNSTAGE] = FAKE_CSI_REJECTS;
    f->reject_status = GRPC_NOT_FOUND;
    api_delete_pod(&w, "a", 0);
    world_run(&w, MINUTE);
    assert_non_null(api_get(&w, "pods", "default", "a"));
    assert_true(api_has_event(&w, "FailedUnmount", "cannot remove its directory"));
    fake_csi_reboot();
    fake_csi_register(true);
    world_run(&w, 25 * SECOND);
    assert_null(api_get(&w, "pods", "default", "a"));
    assert_string_equal(IN_USE, "(absent)");
}

static void volumes_stay_in_use_until_the_records_are_read(void **state)
{
    (void)state;
    install("", "ReadWriteOnce");
    start_pod("a", 0);
    f->lists_fail = true;
    fake_csi_restart_node();
    api_remove(&w, "pods", "default", "a");
    world_run(&w, MINUTE);
    assert_true(api_has_event(&w, "FailedVolumeRecovery", "cannot be read"));
    assert_non_null(strstr(IN_USE, "kubernetes.io/csi/" FAKE_CSI_DRIVER "^vol-0"));
    f->lists_fail = false;
    world_run(&w, 15 * SECOND);
    assert_false(f->volumes[0].attached);
}

static void a_volume_is_staged_if_the_repeated_write_of_volumes_in_use_changes_nothing(void **state)
{
    (void)state;
    install("", "ReadWriteOnce");
    w.api.loses_responses = w.api.skips_no_ops = true;
    start_pod("a", 0);
    assert_true(f->volumes[0].attached);
    assert_int_equal(f->calls[CSI_STAGE], 0);
    w.api.loses_responses = false;
    world_run(&w, 5 * SECOND);
    assert_string_equal(PHASE("a"), "Running");
}

static void a_wiped_node_without_drivers_clears_volumes_in_use(void **state)
{
    (void)state;
    api_replace(&w, &a, "nodes", "", "n1", "\"status\":{",
                "\"status\":{\"volumesInUse\":[\"kubernetes.io/csi/d^h\"],");
    world_run(&w, 15 * SECOND);
    assert_string_equal(IN_USE, "(absent)");
}

static void containers_restart_without_the_driver_after_a_restart_of_the_kubelet(void **state)
{
    (void)state;
    install("", "ReadWriteOnce");
    start_pod("a", 0);
    fake_csi_register(false);
    fake_csi_restart_node();
    world_run(&w, 5 * SECOND);
    rt_exit(&w, "a", 1);
    world_run(&w, 30 * SECOND);
    assert_true(rt_container(&w, "a")->running);
    assert_false(api_has_event(&w, "FailedMount", ""));
    fake_csi_register(true);
    world_run(&w, SECOND);
    assert_int_equal(f->calls[CSI_STAGE], 2);
    assert_int_equal(f->calls[CSI_PUBLISH], 2);
}

static void a_volume_that_was_detached_by_force_is_staged_again(void **state)
{
    (void)state;
    install("", "ReadWriteOnce");
    start_pod("a", 0);
    f->volumes[0].attached = f->volumes[0].staged = false;
    start_pod("b", 0);
    world_run(&w, 5 * SECOND);
    assert_int_equal(f->calls[CSI_STAGE], 2);
    assert_string_equal(PHASE("b"), "Running");
}

static void the_limit_is_updated_periodically_and_when_attaching_exceeds_it(void **state)
{
    (void)state;
    f->max_volumes = 8;
    install(",\"nodeAllocatableUpdatePeriodSeconds\":600", "ReadWriteOnce");
    assert_string_equal(LIMIT, "8");
    f->max_volumes = 7;
    world_run(&w, 9 * MINUTE);
    assert_string_equal(LIMIT, "8");
    world_run(&w, MINUTE);
    assert_string_equal(LIMIT, "7");
    f->max_volumes = 6;
    f->attach_error = GRPC_RESOURCE_EXHAUSTED;
    start_pod("a", 0);
    world_run(&w, 20 * SECOND);
    assert_true(api_has_event(&w, "FailedMount", "no slot"));
    assert_string_equal(api_text(&w, &a, "pods", "default", "a", "status.reason"),
                        "VolumeAttachmentLimitExceeded");
    assert_string_equal(LIMIT, "6");
}

static void a_node_that_is_created_again_gets_its_drivers_and_volumes_back(void **state)
{
    (void)state;
    f->max_volumes = 8;
    install("", "ReadWriteOnce");
    start_pod("a", 0);
    api_remove(&w, "nodes", "", "n1");
    api_remove(&w, "csinodes", "", "n1");
    world_run(&w, 6 * MINUTE);
    assert_string_equal(LIMIT, "8");
    assert_non_null(strstr(IN_USE, "vol-0"));
}

static void a_node_without_drivers_has_a_csinode(void **state)
{
    (void)state;
    for (int i = 0; i < 2; i++) {
        const char *uid = i ? "second" : "first";
        api_put(
            &w, "nodes", "", "n1",
            arena_printf(&a, "{\"metadata\":{\"name\":\"n1\",\"uid\":\"%s\"},\"spec\":{}}", uid));
        world_run(&w, MINUTE);
        assert_string_equal(
            api_text(&w, &a, "csinodes", "", "n1", "metadata.ownerReferences.0.uid"), uid);
    }
}

static void a_claim_that_is_named_twice_is_published_once_and_an_unused_one_never(void **state)
{
    (void)state;
    install("", "ReadWriteOncePod");
    api_put_pod(&w, "a",
                "\"containers\":[{\"name\":\"a\",\"image\":\"i\",\"volumeMounts\":["
                "{\"name\":\"r\",\"mountPath\":\"/r\"},{\"name\":\"w\",\"mountPath\":\"/w\"}]}],"
                "\"volumes\":[{\"name\":\"r\",\"persistentVolumeClaim\":{\"claimName\":\"claim-0\","
                "\"readOnly\":true}},"
                "{\"name\":\"w\",\"persistentVolumeClaim\":{\"claimName\":\"claim-0\"}},"
                "{\"name\":\"x\",\"persistentVolumeClaim\":{\"claimName\":\"claim-1\"}}]");
    world_run(&w, SECOND);
    assert_string_equal(PHASE("a"), "Running");
    assert_int_equal(f->calls[CSI_PUBLISH], 1);
    assert_false(csi_mount_find(w.node->volumes->csi, "uid-a", "pv-0")->read_only);
    assert_true(volumes_find(pods_get(w.node, "uid-a"), "r").read_only);
    unsigned requests = api_count(&w, "GET", "persistentvolume");
    world_run(&w, 5 * MINUTE);
    assert_int_equal(api_count(&w, "GET", "persistentvolume"), requests);
}

static void a_volume_that_a_restore_rebinds_waits_for_its_former_pod(void **state)
{
    (void)state;
    f->attaches = false;
    install("", "ReadWriteOnce");
    w.rt.ignore_term = true;
    start_pod("old", 0);
    api_delete_pod(&w, "old", 300);
    api_replace(&w, &a, "pods", "default", "old", "\"uid\"",
                "\"annotations\":{\"" RESTORE_ANNOTATION "\":\"true\"},\"uid\"");
    api_replace(&w, &a, "persistentvolumes", "", "pv-0", "uid-claim-0", "uid-claim-1");
    api_replace(&w, &a, "persistentvolumeclaims", "default", "claim-1", "pv-1", "pv-0");
    start_pod("next", 1);
    world_run(&w, MINUTE);
    assert_string_equal(PHASE("next"), "Pending");
    rt_exit(&w, "old", 0);
    world_run(&w, MINUTE);
    assert_string_equal(PHASE("next"), "Running");
}

static void republishing_is_periodic_and_has_renewed_tokens(void **state)
{
    (void)state;
    install(",\"requiresRepublish\":true,\"tokenRequests\":[{\"audience\":\"vault\"}]",
            "ReadWriteOnce");
    start_pod("a", -1);
    world_run(&w, 10 * MINUTE);
    assert_int_equal(f->calls[CSI_PUBLISH], 11);
    assert_int_equal(w.api.tokens, 1);
    world_run(&w, 40 * MINUTE);
    assert_non_null(strstr(csi_mount_find(w.node->volumes->csi, "uid-a", "v")->tokens, "token-2"));
}

static void hung_statistics_do_not_delay_unpublishing(void **state)
{
    (void)state;
    f->capabilities |= CSI_CAN_GET_STATS;
    install("", "ReadWriteOnce");
    start_pod("a", 0);
    world_run(&w, SECOND);
    assert_int_equal(csi_stats_of(pods_get(w.node, "uid-a"), 0)->usage.size_bytes, 1000);
    f->faults[CSI_GET_STATS] = FAKE_CSI_IS_SLOW;
    f->slow_ms = 10 * MINUTE;
    world_run(&w, MINUTE);
    assert_int_equal(f->calls[CSI_GET_STATS], 2);
    api_delete_pod(&w, "a", 0);
    world_run(&w, 3 * SECOND);
    assert_null(api_get(&w, "pods", "default", "a"));
}

/* What the resizer does. status: more members of the claim's. */
static void grow(const char *status)
{
    api_replace(&w, &a, "persistentvolumes", "", "pv-0", "1Gi", "2Gi");
    api_replace(&w, &a, "persistentvolumeclaims", "default", "claim-0", "1Gi", "2Gi");
    api_replace(&w, &a, "persistentvolumeclaims", "default", "claim-0",
                "\"phase\":", arena_printf(&a, "%s\"phase\":", status));
}

static const char pending[] =
    "\"allocatedResources\":{\"storage\":\"2Gi\"},"
    "\"allocatedResourceStatuses\":{\"storage\":\"NodeResizePending\"},"
    "\"conditions\":[{\"type\":\"FileSystemResizePending\"},{\"type\":\"ModifyingVolume\"}],";

static void start_expandable(const char *access_mode)
{
    f->capabilities |= CSI_CAN_EXPAND;
    install("", access_mode);
    start_pod("a", 0);
}

static void a_failed_expansion_is_recorded_in_the_claim_and_retried(void **state)
{
    (void)state;
    start_expandable("ReadWriteOnce");
    f->faults[CSI_EXPAND] = FAKE_CSI_REJECTS;
    grow(pending);
    world_run(&w, MINUTE + SECOND);
    assert_string_equal(CLAIM("allocatedResourceStatuses.storage"), "NodeResizeInProgress");
    assert_string_equal(CLAIM("conditions.2.type"), "NodeResizeError");
    assert_true(api_has_event(&w, "VolumeResizeFailed", "injected"));
    f->faults[CSI_EXPAND] = FAKE_CSI_WORKS;
    world_run(&w, 10 * SECOND);
    assert_string_equal(CLAIM("capacity.storage"), "2Gi");
    assert_string_equal(CLAIM("allocatedResourceStatuses"), "(absent)");
    assert_string_equal(CLAIM("conditions"), "[{\"type\":\"ModifyingVolume\"}]");
    unsigned calls = f->calls[CSI_EXPAND];
    world_run(&w, 5 * MINUTE);
    assert_int_equal(f->calls[CSI_EXPAND], calls);
}

/* Neither is repeated, and neither keeps a new pod from starting. */
static void check_refused_expansion(enum grpc_status status, const char *resize_status)
{
    f->capabilities |= CSI_CAN_EXPAND;
    f->faults[CSI_EXPAND] = FAKE_CSI_REJECTS;
    f->reject_status = (int)status;
    install("", "ReadWriteOnce");
    grow(pending);
    start_pod("a", 0);
    world_run(&w, 5 * MINUTE);
    assert_string_equal(CLAIM("allocatedResourceStatuses.storage"), resize_status);
    assert_string_equal(CLAIM("capacity.storage"), "1Gi");
    assert_int_equal(f->calls[CSI_EXPAND], 1);
    assert_string_equal(PHASE("a"), "Running");
}

static void an_impossible_expansion_is_infeasible(void **state)
{
    (void)state;
    check_refused_expansion(GRPC_OUT_OF_RANGE, "NodeResizeInfeasible");
}

static void a_driver_may_refuse_to_expand_a_volume_in_use(void **state)
{
    (void)state;
    check_refused_expansion(GRPC_FAILED_PRECONDITION, "NodeResizeInProgress");
}

static void an_older_resizer_sets_no_resize_status(void **state)
{
    (void)state;
    start_expandable("ReadWriteOnce");
    grow("");
    world_run(&w, MINUTE + SECOND);
    assert_string_equal(CLAIM("capacity.storage"), "2Gi");
}

static void every_node_expands_a_shared_volume_once(void **state)
{
    (void)state;
    start_expandable("ReadWriteMany");
    grow("");
    api_replace(&w, &a, "persistentvolumeclaims", "default", "claim-0", "1Gi", "2Gi");
    world_run(&w, 5 * MINUTE);
    assert_int_equal(f->calls[CSI_EXPAND], 1);
    assert_int_equal(api_count(&w, "PATCH", "persistentvolumeclaims"), 0);
}

static unsigned cost_of_one_more(unsigned index)
{
    unsigned before = f->dir_calls + api_count(&w, "GET", "") + api_count(&w, "PATCH", "nodes");
    fake_csi_put_volume(index, false, "ReadWriteOnce");
    fake_csi_put_pod(arena_printf(&a, "p%u", index), (int)index, "");
    world_run(&w, 300);
    assert_true(fake_csi_is_published(arena_printf(&a, "p%u", index), (int)index));
    return f->dir_calls + api_count(&w, "GET", "") + api_count(&w, "PATCH", "nodes") - before;
}

static void a_volume_takes_the_same_calls_however_many_there_are(void **state)
{
    (void)state;
    install("", "ReadWriteOnce");
    cost_of_one_more(0);
    unsigned second = cost_of_one_more(1);
    for (unsigned i = 2; i < 60; i++)
        assert_in_range(cost_of_one_more(i), 0, second + 1); /* the node's own status report */
    assert_int_equal(f->calls[CSI_STAGE] + f->calls[CSI_PUBLISH], 120);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        T(a_node_without_drivers_does_nothing_for_csi),
        T(a_hung_call_is_reported_and_times_out_while_other_pods_start),
        T(failures_back_off_to_two_minutes_and_a_rejected_call_is_not_reversed),
        T(a_volume_that_the_driver_no_longer_knows_is_released_unless_mounted),
        T(volumes_stay_in_use_until_the_records_are_read),
        T(a_volume_is_staged_if_the_repeated_write_of_volumes_in_use_changes_nothing),
        T(a_wiped_node_without_drivers_clears_volumes_in_use),
        T(containers_restart_without_the_driver_after_a_restart_of_the_kubelet),
        T(a_volume_that_was_detached_by_force_is_staged_again),
        T(the_limit_is_updated_periodically_and_when_attaching_exceeds_it),
        T(a_node_that_is_created_again_gets_its_drivers_and_volumes_back),
        T(a_node_without_drivers_has_a_csinode),
        T(a_volume_that_a_restore_rebinds_waits_for_its_former_pod),
        T(a_claim_that_is_named_twice_is_published_once_and_an_unused_one_never),
        T(republishing_is_periodic_and_has_renewed_tokens),
        T(hung_statistics_do_not_delay_unpublishing),
        T(a_failed_expansion_is_recorded_in_the_claim_and_retried),
        T(an_impossible_expansion_is_infeasible),
        T(a_driver_may_refuse_to_expand_a_volume_in_use),
        T(an_older_resizer_sets_no_resize_status),
        T(every_node_expands_a_shared_volume_once),
        T(a_volume_takes_the_same_calls_however_many_there_are),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
