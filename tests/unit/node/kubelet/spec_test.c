/* From a pod's spec to what the runtime is given: OCI specification, environment, volumes. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>

#include "fake_world.h"
#include "node/kubelet/containers/env_file.h"
#include "node/kubelet/containers/spec.h"
#include "node/kubelet/network/ipam.h"
#include "node/kubelet/qos.h"
#include "node/kubelet/server/logs.h"

static struct world w;
static struct arena a;

static int setup(void **state)
{
    (void)state;
    world_init(&w);
    arena_init(&a, 1 << 26);
    world_start_node(&w);
    world_run(&w, 2000);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    world_done(&w);
    arena_done(&a);
    return mem_live_count() == 0 ? 0 : -1;
}

#define T(f) cmocka_unit_test_setup_teardown(f, setup, teardown)
#define STATUS(pod, path) api_text(&w, &a, "pods", "default", pod, "status." path)

static struct json *parse(const char *text)
{
    struct json *j = NULL;
    assert_int_equal(json_parse(&a, str_of(text), NULL, &j, NULL), 0);
    return j;
}

/* Runs a pod of one container and gives its OCI specification. */
static struct json *spec_of(const char *pod, const char *container)
{
    char text[6000];
    snprintf(text, sizeof text, "%s%s\"containers\":[{\"name\":\"app\",\"image\":\"i\"%s%s}]", pod, pod[0] ? "," : "",
             container[0] ? "," : "", container);
    api_put_pod(&w, "p1", text);
    world_run(&w, 3000);
    struct fake_container *c = rt_container(&w, "app");
    return c ? parse(c->spec) : NULL;
}

static const char *text_of(const struct json *j)
{
    struct buf b CLEANUP_BUF = {0};
    buf_init(&b, 1 << 20);
    json_write(&b, j);
    return arena_strdup(&a, buf_cstr(&b));
}

static bool has_env(const struct json *spec, const char *entry)
{
    for (struct json *e = json_first(json_path(spec, "process.env")); e; e = e->next)
        if (cstr_eq(json_cstr(e), entry))
            return true;
    return false;
}

static const struct json *mount_at(const struct json *spec, const char *destination)
{
    for (struct json *m = json_first(json_get(spec, "mounts")); m; m = m->next)
        if (cstr_eq(json_path_cstr(m, "destination"), destination))
            return m;
    return NULL;
}

static bool has_capability(const struct json *spec, const char *name)
{
    for (struct json *c = json_first(json_path(spec, "process.capabilities.bounding")); c; c = c->next)
        if (cstr_eq(json_cstr(c), name))
            return true;
    return false;
}

static void the_image_gives_what_the_pod_does_not_say(void **state)
{
    (void)state;
    const struct json *s = spec_of("", "");
    assert_string_equal(text_of(json_path(s, "process.args")), "[\"/bin/app\",\"serve\"]");
    assert_string_equal(json_path_cstr(s, "process.cwd"), "/srv");
    assert_string_equal(json_path_cstr(s, "process.user.username"), "app");
    assert_true(has_env(s, "COLOR=red"));
    assert_true(has_env(s, "PATH=/bin"));
    assert_true(has_env(s, "HOSTNAME=p1"));
    assert_false(json_path_bool(s, "process.noNewPrivileges", true));
    assert_int_equal(json_path_i64(s, "process.oomScoreAdj", 0), 1000);
    assert_true(has_capability(s, "CAP_CHOWN"));
    assert_false(has_capability(s, "CAP_SYS_ADMIN"));
    assert_string_equal(json_path_cstr(mount_at(s, "/dev/shm"), "source"), "pod:shm");
    assert_string_equal(json_path_cstr(mount_at(s, "/etc/hosts"), "source"), "pod:hosts");
    assert_string_equal(json_path_cstr(mount_at(s, "/dev/termination-log"), "source"), "pod:termination/app");
    assert_string_equal(json_cstr(json_get(json_get(s, "annotations"), "dev.keelson.seccomp")), "RuntimeDefault");
    assert_true(json_count(json_path(s, "linux.maskedPaths")) > 5);
}

static void command_and_args_replace_those_of_the_image(void **state)
{
    (void)state;
    const struct json *s = spec_of("", "\"command\":[\"/x\",\"$(A)\",\"$$(A)\",\"$(NONE)\"],\"env\":[{\"name\":\"A\",\"value\":\"1\"}]");
    assert_string_equal(text_of(json_path(s, "process.args")), "[\"/x\",\"1\",\"$(A)\",\"$(NONE)\"]");
}

static void args_alone_keep_the_entry_point(void **state)
{
    (void)state;
    const struct json *s = spec_of("", "\"args\":[\"-v\"],\"workingDir\":\"/tmp\"");
    assert_string_equal(text_of(json_path(s, "process.args")), "[\"/bin/app\",\"-v\"]");
    assert_string_equal(json_path_cstr(s, "process.cwd"), "/tmp");
}

static void security_settings_are_carried_over(void **state)
{
    (void)state;
    const struct json *s = spec_of(
        "\"securityContext\":{\"runAsUser\":7,\"fsGroup\":50,\"supplementalGroups\":[60]}",
        "\"securityContext\":{\"runAsUser\":1000,\"runAsGroup\":1001,\"allowPrivilegeEscalation\":false,"
        "\"capabilities\":{\"drop\":[\"ALL\"],\"add\":[\"NET_ADMIN\"]},\"seccompProfile\":{\"type\":\"Unconfined\"}}");
    assert_int_equal(json_path_i64(s, "process.user.uid", -1), 1000);
    assert_int_equal(json_path_i64(s, "process.user.gid", -1), 1001);
    assert_string_equal(text_of(json_path(s, "process.user.additionalGids")), "[60,50]");
    assert_true(json_path_bool(s, "process.noNewPrivileges", false));
    assert_string_equal(text_of(json_path(s, "process.capabilities.effective")), "[\"CAP_NET_ADMIN\"]");
    assert_string_equal(json_cstr(json_get(json_get(s, "annotations"), "dev.keelson.seccomp")), "Unconfined");
    assert_false(api_has_event(&w, "UnknownCapability", ""));
}

static void unknown_capabilities_are_reported(void **state)
{
    (void)state;
    spec_of("", "\"securityContext\":{\"capabilities\":{\"add\":[\"cap_kill\",\"NETADMIN\"],\"drop\":[\"all\",\"RAW\"]}}");
    assert_true(api_has_event(&w, "UnknownCapability", "add: ignoring unknown capability NETADMIN"));
    assert_true(api_has_event(&w, "UnknownCapability", "drop: ignoring unknown capability RAW"));
}

static void privileged_containers_get_everything(void **state)
{
    (void)state;
    const struct json *s = spec_of("", "\"securityContext\":{\"privileged\":true}");
    assert_true(has_capability(s, "CAP_SYS_ADMIN"));
    assert_null(json_path(s, "linux.maskedPaths"));
    assert_string_equal(json_cstr(json_get(json_get(s, "annotations"), "dev.keelson.privileged")), "true");
}

static void run_as_non_root_refuses_an_image_with_a_user_by_name(void **state)
{
    (void)state;
    assert_null(spec_of("\"securityContext\":{\"runAsNonRoot\":true}", ""));
    assert_string_equal(STATUS("p1", "containerStatuses.0.state.waiting.reason"), "CreateContainerConfigError");
    assert_non_null(strstr(STATUS("p1", "containerStatuses.0.state.waiting.message"), "non-numeric user (app)"));
}

static void resources_become_cgroup_limits(void **state)
{
    (void)state;
    const struct json *s = spec_of("", "\"resources\":{\"requests\":{\"cpu\":\"250m\",\"memory\":\"2Gi\"},"
                                       "\"limits\":{\"cpu\":\"500m\",\"memory\":\"4Gi\"}}");
    assert_int_equal(json_path_i64(s, "linux.resources.cpu.shares", 0), 256);
    assert_int_equal(json_path_i64(s, "linux.resources.cpu.quota", 0), 50000);
    assert_int_equal(json_path_i64(s, "linux.resources.memory.limit", 0), 4LL << 30);
    assert_int_equal(json_path_i64(s, "process.oomScoreAdj", 0), 750);
    assert_string_equal(STATUS("p1", "qosClass"), "Burstable");
    assert_int_equal(rt_count(&w, "cgroup=burstable/poduid-p1"), 1);
}

static void environment_from_fields_and_resources(void **state)
{
    (void)state;
    const struct json *s = spec_of(
        "", "\"resources\":{\"limits\":{\"memory\":\"64Mi\"}},\"env\":["
            "{\"name\":\"N\",\"valueFrom\":{\"fieldRef\":{\"fieldPath\":\"metadata.name\"}}},"
            "{\"name\":\"L\",\"valueFrom\":{\"fieldRef\":{\"fieldPath\":\"metadata.labels['app']\"}}},"
            "{\"name\":\"IP\",\"valueFrom\":{\"fieldRef\":{\"fieldPath\":\"status.podIP\"}}},"
            "{\"name\":\"HOST\",\"valueFrom\":{\"fieldRef\":{\"fieldPath\":\"status.hostIP\"}}},"
            "{\"name\":\"CPU\",\"valueFrom\":{\"resourceFieldRef\":{\"resource\":\"limits.cpu\"}}},"
            "{\"name\":\"MEM\",\"valueFrom\":{\"resourceFieldRef\":{\"resource\":\"limits.memory\",\"divisor\":\"1Mi\"}}},"
            "{\"name\":\"URL\",\"value\":\"http://$(IP)/\"}]");
    assert_true(has_env(s, "N=p1"));
    assert_true(has_env(s, "L=p1"));
    assert_true(has_env(s, "IP=10.244.0.2"));
    assert_true(has_env(s, "HOST=192.168.1.5"));
    assert_true(has_env(s, "CPU=4"));
    assert_true(has_env(s, "MEM=64"));
    assert_true(has_env(s, "URL=http://10.244.0.2/"));
}

static void environment_from_config_maps_and_secrets(void **state)
{
    (void)state;
    api_put(&w, "configmaps", "default", "cm", "{\"metadata\":{\"name\":\"cm\",\"namespace\":\"default\"},\"data\":{\"K\":\"v\",\"J\":\"w\"}}");
    api_put(&w, "secrets", "default", "se", "{\"metadata\":{\"name\":\"se\",\"namespace\":\"default\"},\"data\":{\"PW\":\"aHVudGVyMg==\"}}");
    const struct json *s = spec_of(
        "", "\"envFrom\":[{\"prefix\":\"CM_\",\"configMapRef\":{\"name\":\"cm\"}},{\"secretRef\":{\"name\":\"none\",\"optional\":true}}],\"env\":["
            "{\"name\":\"A\",\"valueFrom\":{\"configMapKeyRef\":{\"name\":\"cm\",\"key\":\"K\"}}},"
            "{\"name\":\"B\",\"valueFrom\":{\"secretKeyRef\":{\"name\":\"se\",\"key\":\"PW\"}}},"
            "{\"name\":\"C\",\"valueFrom\":{\"configMapKeyRef\":{\"name\":\"cm\",\"key\":\"none\",\"optional\":true}}}]");
    assert_true(has_env(s, "CM_K=v"));
    assert_true(has_env(s, "CM_J=w"));
    assert_true(has_env(s, "A=v"));
    assert_true(has_env(s, "B=hunter2"));
    assert_null(strstr(text_of(json_path(s, "process.env")), "\"C="));
}

/* A copy of the ConfigMap for each variable would not fit the memory of a step. */
static void many_variables_come_from_one_large_config_map(void **state)
{
    struct buf text CLEANUP_BUF = {.max_bytes = 1 << 21};
    (void)state;
    buf_puts(&text, "{\"metadata\":{\"name\":\"cm\",\"namespace\":\"default\"},\"data\":{\"K\":\"v\",\"big\":\"");
    for (int i = 0; i < 1000 * 1000; i++)
        buf_putc(&text, 'x');
    buf_puts(&text, "\"}}");
    api_put(&w, "configmaps", "default", "cm", buf_cstr(&text));
    buf_clear(&text);
    buf_puts(&text, "\"containers\":[{\"name\":\"app\",\"image\":\"i\",\"env\":[{\"name\":\"U\",\"value\":\"$($($$\"}");
    for (int i = 0; i < 90; i++)
        buf_printf(&text, ",{\"name\":\"V%d\",\"valueFrom\":{\"configMapKeyRef\":{\"name\":\"cm\",\"key\":\"K\"}}}", i);
    buf_puts(&text, "]}]");
    api_put_pod(&w, "p1", buf_cstr(&text));
    world_run(&w, 3000);
    assert_non_null(rt_container(&w, "app"));
    assert_true(has_env(parse(rt_container(&w, "app")->spec), "V89=v"));
    assert_true(has_env(parse(rt_container(&w, "app")->spec), "U=$($($"));
}

/* Each of its 70 volumes has one key of a large ConfigMap. */
static void run_pod_with_many_volumes(const char *key)
{
    struct buf text CLEANUP_BUF = {.max_bytes = 1 << 21};
    buf_printf(&text,
               "{\"metadata\":{\"name\":\"cm\",\"namespace\":\"default\"},\"data\":{\"K\":\"v\","
               "\"big\":\"%01000000d\"}}",
               0);
    api_put(&w, "configmaps", "default", "cm", buf_cstr(&text));
    buf_clear(&text);
    buf_puts(&text, "\"containers\":[{\"name\":\"app\",\"image\":\"i\"}],\"volumes\":[");
    for (int i = 0; i < 70; i++)
        buf_printf(&text,
                   "%s{\"name\":\"v%d\",\"configMap\":{\"name\":\"cm\",\"items\":[{\"key\":\"%s\","
                   "\"path\":\"f\"}]}}",
                   i ? "," : "", i, key);
    buf_puts(&text, "]");
    api_put_pod(&w, "p1", buf_cstr(&text));
    world_run(&w, 1000);
}

static void many_volumes_come_from_one_large_config_map(void **state)
{
    (void)state;
    run_pod_with_many_volumes("K");
    assert_false(api_has_event(&w, "FailedMount", ""));
    assert_non_null(rt_container(&w, "app"));
}

static void too_many_bytes_of_files_are_reported(void **state)
{
    (void)state;
    run_pod_with_many_volumes("big");
    assert_true(api_has_event(&w, "FailedMount", "exceed 64 MiB"));
}

static void a_memory_request_makes_room_for_more_files(void **state)
{
    struct buf text CLEANUP_BUF = {.max_bytes = 1 << 20};
    (void)state;
    run_pod_with_many_volumes("K");
    buf_puts(&text, "\"containers\":[{\"name\":\"second\",\"image\":\"i\",\"resources\":{\"requests\":{\"memory\":\"32Mi\"}}}],"
                    "\"volumes\":[");
    for (int i = 0; i < 5; i++) {
        buf_printf(&text, "%s{\"name\":\"w%d\",\"configMap\":{\"name\":\"cm\",\"items\":[", i ? "," : "", i);
        for (int k = 0; k < 17; k++)
            buf_printf(&text, "%s{\"key\":\"big\",\"path\":\"f%d\"}", k ? "," : "", k);
        buf_puts(&text, "]}}");
    }
    buf_puts(&text, "]");
    api_put_pod(&w, "p2", buf_cstr(&text));
    world_run(&w, 1000);
    assert_false(api_has_event(&w, "FailedMount", ""));
    assert_non_null(rt_container(&w, "second"));
}

static void variables_that_double_each_other_are_reported(void **state)
{
    struct buf env CLEANUP_BUF = {.max_bytes = 1 << 20};
    (void)state;
    buf_puts(&env, "\"env\":[{\"name\":\"V0\",\"value\":\"x\"}");
    for (int i = 0; i < 64; i++)
        buf_printf(&env, ",{\"name\":\"V%d\",\"value\":\"$(V%d)$(V%d)\"}", i + 1, i, i);
    buf_puts(&env, "]");
    assert_null(spec_of("", buf_cstr(&env)));
    assert_non_null(strstr(STATUS("p1", "containerStatuses.0.state.waiting.message"),
                           "variables, arguments and mounts exceed"));
}

static void an_env_file_has_the_first_values_before_an_error(void **state)
{
    struct map values = {0};
    struct err err = {0};
    (void)state;
    assert_int_equal(env_file_parse(&a, STR("# c\nA='1\n2'\nA=3\nB=4\nwrong\nC=5\n"), &values, &err), -E_SYNTAX);
    assert_non_null(strstr(err.text, "line 6"));
    assert_int_equal(values.count, 2);
    assert_true(str_is(*(struct str *)map_get(&values, STR("A")), "1\n2"));
    map_done(&values, NULL);
}

static void a_missing_config_map_is_waited_for(void **state)
{
    (void)state;
    assert_null(spec_of("", "\"env\":[{\"name\":\"A\",\"valueFrom\":{\"configMapKeyRef\":{\"name\":\"cm\",\"key\":\"K\"}}}]"));
    assert_string_equal(STATUS("p1", "containerStatuses.0.state.waiting.reason"), "CreateContainerConfigError");
    assert_string_equal(STATUS("p1", "containerStatuses.0.state.waiting.message"), "configmap \"cm\" not found");
    api_put(&w, "configmaps", "default", "cm", "{\"metadata\":{\"name\":\"cm\",\"namespace\":\"default\"},\"data\":{\"K\":\"v\"}}");
    world_run(&w, 45000);
    assert_string_equal(STATUS("p1", "phase"), "Running");
}

static void services_are_in_the_environment(void **state)
{
    (void)state;
    api_put(&w, "services", "default", "web-1",
            "{\"metadata\":{\"name\":\"web-1\",\"namespace\":\"default\"},\"spec\":{\"clusterIP\":\"10.96.1.1\",\"ports\":[{\"port\":80,\"name\":\"http\",\"protocol\":\"TCP\"}]}}");
    api_put(&w, "services", "default", "3d",
            "{\"metadata\":{\"name\":\"3d\",\"namespace\":\"default\"},\"spec\":{\"clusterIP\":\"10.96.1.3\",\"ports\":[{\"port\":80}]}}");
    api_put(&w, "services", "other", "far",
            "{\"metadata\":{\"name\":\"far\",\"namespace\":\"other\"},\"spec\":{\"clusterIP\":\"10.96.1.2\",\"ports\":[{\"port\":80}]}}");
    world_run(&w, 100);
    const struct json *s = spec_of("", "");
    assert_true(has_env(s, "3D_SERVICE_HOST=10.96.1.3"));
    assert_true(has_env(s, "WEB_1_SERVICE_HOST=10.96.1.1"));
    assert_true(has_env(s, "WEB_1_SERVICE_PORT=80"));
    assert_true(has_env(s, "WEB_1_SERVICE_PORT_HTTP=80"));
    assert_true(has_env(s, "WEB_1_PORT=tcp://10.96.1.1:80"));
    assert_true(has_env(s, "WEB_1_PORT_80_TCP_ADDR=10.96.1.1"));
    assert_null(strstr(text_of(json_path(s, "process.env")), "FAR_SERVICE"));
}

static void volumes_are_mounted(void **state)
{
    (void)state;
    const struct json *s = spec_of(
        "\"volumes\":[{\"name\":\"e\",\"emptyDir\":{\"medium\":\"Memory\"}},{\"name\":\"h\",\"hostPath\":{\"path\":\"/data\",\"type\":\"Directory\"}}]",
        "\"volumeMounts\":[{\"name\":\"e\",\"mountPath\":\"/e\",\"subPath\":\"in/side\"},{\"name\":\"h\",\"mountPath\":\"/h\",\"readOnly\":true}]");
    assert_string_equal(json_path_cstr(mount_at(s, "/e"), "source"), "volume:e/in/side");
    assert_string_equal(json_path_cstr(mount_at(s, "/h"), "source"), "existing:/data");
    assert_non_null(strstr(text_of(mount_at(s, "/h")), "\"ro\""));
    assert_int_equal(rt_count(&w, "volume_set e kind=2"), 1);
    assert_int_equal(rt_count(&w, "host_path /data Directory"), 1);
}

static int place_of(const struct json *spec, const char *destination)
{
    int n = 0, found = -1;
    for (struct json *m = json_first(json_get(spec, "mounts")); m; m = m->next, n++)
        if (cstr_eq(json_path_cstr(m, "destination"), destination)) {
            assert_int_equal(found, -1); /* once */
            found = n;
        }
    return found;
}

static void no_mount_hides_another(void **state)
{
    (void)state;
    const struct json *s = spec_of("\"volumes\":[{\"name\":\"e\",\"emptyDir\":{}}]",
                                   "\"terminationMessagePath\":\"/data/conf/end\",\"volumeMounts\":["
                                   "{\"name\":\"e\",\"mountPath\":\"/data/conf\",\"subPath\":\"a\"},{\"name\":\"e\",\"mountPath\":\"/data/\"},"
                                   "{\"name\":\"e\",\"mountPath\":\"etc\",\"subPath\":\"b\"},{\"name\":\"e\",\"mountPath\":\"/etc//hosts\",\"subPath\":\"c\"},"
                                   "{\"name\":\"e\",\"mountPath\":\"/dev\",\"subPath\":\"d\"}]");
    assert_true(place_of(s, "/data") > 0 && place_of(s, "/data") < place_of(s, "/data/conf"));
    assert_true(place_of(s, "/data/conf") < place_of(s, "/data/conf/end"));
    assert_true(place_of(s, "/etc") < place_of(s, "/etc/hostname"));
    assert_string_equal(json_path_cstr(mount_at(s, "/etc/hosts"), "source"), "volume:e/c");
    assert_true(place_of(s, "/dev") < place_of(s, "/dev/shm"));
    assert_int_equal(place_of(s, "/dev/pts"), -1);
}

static void volumes_that_an_image_declares_are_made(void **state)
{
    (void)state;
    w.rt.image_config = "{\"config\":{\"Cmd\":[\"x\"],\"Volumes\":{\"/var/lib/x/\":{},\"/db/data\":{},\"/db2\":{},\"/../etc\":{},\"/\":{}}}}";
    const struct json *s = spec_of("\"volumes\":[{\"name\":\"e\",\"emptyDir\":{}}]", "\"volumeMounts\":[{\"name\":\"e\",\"mountPath\":\"/db\"}]");
    assert_string_equal(json_path_cstr(mount_at(s, "/var/lib/x"), "source"), "image-volume:0");
    assert_int_equal(place_of(s, "/db/data"), -1); /* the pod's volume is for that */
    assert_string_equal(json_path_cstr(mount_at(s, "/db2"), "source"), "image-volume:2");
    assert_string_equal(json_path_cstr(mount_at(s, "/etc"), "source"), "image-volume:3");
    assert_int_equal(place_of(s, "/"), -1);
}

static void a_debugger_joins_its_target(void **state)
{
    (void)state;
    api_put_pod(&w, "p1", "\"securityContext\":{\"supplementalGroupsPolicy\":\"Strict\"},\"containers\":[{\"name\":\"app\",\"image\":\"i\"}],"
                          "\"ephemeralContainers\":[{\"name\":\"d\",\"image\":\"i\",\"targetContainerName\":\"app\"}]");
    world_run(&w, 15000);
    const struct json *s = parse(rt_container(&w, "d")->spec);
    assert_string_equal(json_cstr(json_get(json_get(s, "annotations"), "dev.keelson.target")), rt_container(&w, "app")->id);
    assert_null(strstr(text_of(json_path(s, "linux.namespaces")), "pid"));
    assert_string_equal(json_cstr(json_get(json_get(s, "annotations"), "dev.keelson.groups")), "Strict");
}

static void a_sub_path_that_climbs_is_refused(void **state)
{
    (void)state;
    assert_null(spec_of("\"volumes\":[{\"name\":\"e\",\"emptyDir\":{}}]",
                        "\"volumeMounts\":[{\"name\":\"e\",\"mountPath\":\"/e\",\"subPath\":\"a/../../b\"}]"));
    assert_string_equal(STATUS("p1", "containerStatuses.0.state.waiting.reason"), "CreateContainerConfigError");
}

static void a_sub_path_needs_values_for_its_names(void **state)
{
    (void)state;
    assert_null(spec_of("\"volumes\":[{\"name\":\"e\",\"emptyDir\":{}}]",
                        "\"env\":[{\"name\":\"A\",\"value\":\"a\"},{\"name\":\"B\",\"value\":\"\"}],"
                        "\"volumeMounts\":[{\"name\":\"e\",\"mountPath\":\"/e\",\"subPathExpr\":\"$(A)$$(X)/$(B)\"}]"));
    assert_non_null(strstr(STATUS("p1", "containerStatuses.0.state.waiting.message"), "missing value for \"B\""));
}

static void config_map_volumes_follow_their_object(void **state)
{
    (void)state;
    api_put(&w, "configmaps", "default", "cm", "{\"metadata\":{\"name\":\"cm\",\"namespace\":\"default\"},\"data\":{\"a\":\"1\",\"b\":\"2\"}}");
    assert_non_null(spec_of("\"volumes\":[{\"name\":\"c\",\"configMap\":{\"name\":\"cm\",\"defaultMode\":256,\"items\":[{\"key\":\"a\",\"path\":\"dir/a\"}]}}]", ""));
    assert_string_equal(w.rt.files, "dir/a=1:400;");
    unsigned before = rt_count(&w, "volume_set c");
    world_run(&w, 130 * 1000);
    assert_int_equal(rt_count(&w, "volume_set c"), before); /* nothing changed: nothing written */
    api_put(&w, "configmaps", "default", "cm", "{\"metadata\":{\"name\":\"cm\",\"namespace\":\"default\"},\"data\":{\"a\":\"9\"}}");
    world_run(&w, 61 * 1000);
    assert_string_equal(w.rt.files, "dir/a=9:400;");
}

static void a_missing_secret_keeps_the_pod_waiting_and_says_so(void **state)
{
    (void)state;
    assert_null(spec_of("\"volumes\":[{\"name\":\"s\",\"secret\":{\"secretName\":\"se\"}}]",
                        "\"volumeMounts\":[{\"name\":\"s\",\"mountPath\":\"/s\"}]"));
    assert_true(api_has_event(&w, "FailedMount", "secret \\\"se\\\" not found"));
    assert_string_equal(STATUS("p1", "containerStatuses.0.state.waiting.reason"), "ContainerCreating");
    api_put(&w, "secrets", "default", "se", "{\"metadata\":{\"name\":\"se\",\"namespace\":\"default\"},\"data\":{\"k\":\"dg==\"}}");
    world_run(&w, 40 * 1000);
    assert_string_equal(STATUS("p1", "phase"), "Running");
    assert_string_equal(w.rt.files, "k=v:644;");
}

static void projected_volumes_hold_token_certificate_and_namespace(void **state)
{
    (void)state;
    api_put(&w, "configmaps", "default", "kube-root-ca.crt", "{\"metadata\":{\"name\":\"kube-root-ca.crt\",\"namespace\":\"default\"},\"data\":{\"ca.crt\":\"PEM\"}}");
    assert_non_null(spec_of(
        "\"serviceAccountName\":\"default\",\"volumes\":[{\"name\":\"kube-api-access\",\"projected\":{\"sources\":["
        "{\"serviceAccountToken\":{\"expirationSeconds\":3600,\"path\":\"token\"}},"
        "{\"configMap\":{\"name\":\"kube-root-ca.crt\",\"items\":[{\"key\":\"ca.crt\",\"path\":\"ca.crt\"}]}},"
        "{\"downwardAPI\":{\"items\":[{\"path\":\"namespace\",\"fieldRef\":{\"fieldPath\":\"metadata.namespace\"}}]}}]}}]", ""));
    assert_string_equal(w.rt.files, "token=token-1:644;ca.crt=PEM:644;namespace=default:644;");
    world_run(&w, 49 * 60 * 1000); /* past 80 % of its hour */
    assert_non_null(strstr(w.rt.files, "token=token-2"));
}

static void a_token_is_for_the_user_of_the_pod(void **state)
{
    static const struct {
        const char *context, *container, *token;
    } cases[] = {
        {"\"runAsUser\":1001", "", "token=token-1:600:1001;"},
        {"\"runAsUser\":1001", "\"securityContext\":{\"runAsUser\":1002}", "token=token-1:600:1002;"},
        {"\"fsGroup\":3000", "", "token=token-1:600;"}, /* the group is added when it is written */
        {"\"runAsGroup\":7", "\"securityContext\":{\"runAsUser\":0}", "token=token-1:600;"},
    };
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        char text[600];
        if (i) {
            teardown(NULL);
            setup(NULL);
        }
        snprintf(text, sizeof text, "\"securityContext\":{%s},\"volumes\":[{\"name\":\"t\",\"projected\":{\"sources\":["
                                    "{\"serviceAccountToken\":{\"path\":\"token\"}}]}}]", cases[i].context);
        assert_non_null(spec_of(text, cases[i].container));
        assert_string_equal(w.rt.files, cases[i].token);
    }
}

static void labels_reach_a_downward_volume(void **state)
{
    (void)state;
    assert_non_null(spec_of("\"volumes\":[{\"name\":\"d\",\"downwardAPI\":{\"items\":[{\"path\":\"labels\",\"fieldRef\":{\"fieldPath\":\"metadata.labels\"}}]}}]", ""));
    assert_string_equal(w.rt.files, "labels=app=\"p1\":644;");
}

static void annotations_are_quoted_as_go_does(void **state)
{
    (void)state;
    api_put(&w, "pods", "default", "p1",
            "{\"metadata\":{\"name\":\"p1\",\"namespace\":\"default\",\"uid\":\"u1\",\"annotations\":{\"a\":"
            "\"\\u0007\\u000b\\u001b \\u00a0\\u00e4\\ufeff\\udb40\\udc01\"}},\"spec\":{\"nodeName\":\"n1\","
            "\"volumes\":[{\"name\":\"d\",\"downwardAPI\":{\"items\":[{\"path\":\"all\",\"fieldRef\":{\"fieldPath\":\"metadata.annotations\"}}]}}],"
            "\"containers\":[{\"name\":\"app\",\"image\":\"i\"}]}}");
    world_run(&w, 3000);
    assert_string_equal(w.rt.files, "all=a=\"\\a\\v\\x1b \\u00a0\xc3\xa4\\ufeff\\U000e0001\":644;");
}

static void paths_are_cleaned_and_the_last_file_of_a_path_wins(void **state)
{
    (void)state;
    api_put(&w, "configmaps", "default", "cm", "{\"metadata\":{\"name\":\"cm\",\"namespace\":\"default\"},\"data\":{\"a\":\"1\",\"b\":\"2\"}}");
    assert_non_null(spec_of("\"volumes\":[{\"name\":\"p\",\"projected\":{\"sources\":[{\"configMap\":{\"name\":\"cm\"}},"
                            "{\"configMap\":{\"name\":\"cm\",\"items\":[{\"key\":\"b\",\"path\":\"./a\",\"mode\":0},{\"key\":\"a\",\"path\":\"d//e/\"}]}},"
                            "{\"downwardAPI\":{\"items\":[{\"path\":\"d/./e\",\"fieldRef\":{\"fieldPath\":\"metadata.name\"}}]}}]}}]", ""));
    assert_string_equal(w.rt.files, "a=2:0;b=2:644;d/e=p1:644;");
}

static void a_path_with_a_nul_keeps_the_pod_from_being_ready_to_start(void **state)
{
    (void)state;
    assert_null(spec_of("\"volumes\":[{\"name\":\"d\",\"downwardAPI\":{\"items\":[{\"path\":\"a\\u0000b\",\"fieldRef\":{\"fieldPath\":\"metadata.name\"}}]}}]",
                        "\"volumeMounts\":[{\"name\":\"d\",\"mountPath\":\"/d\"}]"));
    assert_string_equal(STATUS("p1", "conditions.0.type"), "PodReadyToStartContainers");
    assert_string_equal(STATUS("p1", "conditions.0.status"), "False");
}

static void bytes_that_are_not_text_reach_the_runtime(void **state)
{
    (void)state;
    api_put(&w, "secrets", "default", "s", "{\"metadata\":{\"name\":\"s\",\"namespace\":\"default\"},\"data\":{\"K\":\"/w==\",\"N\":\"YQBi\"}}");
    const struct json *s = spec_of("", "\"envFrom\":[{\"secretRef\":{\"name\":\"s\"}}],\"args\":[\"$(K)\"]");
    const struct json *notes = json_get(s, "annotations");
    const unsigned count = json_count(json_path(s, "process.env"));
    assert_string_equal(json_cstr(json_get(notes, "dev.keelson.bytes.args.1")), "/w==");
    assert_string_equal(json_cstr(json_get(notes, arena_printf(&a, "dev.keelson.bytes.env.%u", count - 2))), "Sz3/");
    assert_string_equal(json_cstr(json_get(notes, "dev.keelson.start-error")), "variable N contains a NUL byte; mount the value as a file");
    assert_true(has_env(s, "N=a"));
}

static void a_relative_working_directory_fails_the_start(void **state)
{
    (void)state;
    const struct json *s = spec_of("", "\"workingDir\":\"srv\"");
    assert_string_equal(json_path_cstr(s, "process.cwd"), "/");
    assert_non_null(json_get(json_get(s, "annotations"), "dev.keelson.start-error"));
}

static void a_name_with_a_dot_gets_its_subdomain(void **state)
{
    (void)state;
    api_put_pod(&w, "a.b", "\"subdomain\":\"s\",\"containers\":[{\"name\":\"one\",\"image\":\"i\"}]");
    api_put_pod(&w, "c.d", "\"subdomain\":\"s\",\"setHostnameAsFQDN\":true,\"containers\":[{\"name\":\"two\",\"image\":\"i\"}]");
    world_run(&w, 3000);
    assert_int_equal(rt_count(&w, "\ta.b.s.default.svc.cluster.local\ta.b\n"), 1);
    assert_int_equal(rt_count(&w, "\tc.d.s.default.svc.cluster.local\tc.d\n"), 1);
}

static void pull_secrets_are_found_by_registry(void **state)
{
    (void)state;
    w.rt.image_missing = true;
    /* {"auths":{"reg.example:5000":{"auth":"dTpw"}}} */
    api_put(&w, "secrets", "default", "regcred",
            "{\"metadata\":{\"name\":\"regcred\",\"namespace\":\"default\"},\"data\":{\".dockerconfigjson\":"
            "\"eyJhdXRocyI6eyJyZWcuZXhhbXBsZTo1MDAwIjp7ImF1dGgiOiJkVHB3In19fQ==\"}}");
    api_put_pod(&w, "p1", "\"imagePullSecrets\":[{\"name\":\"regcred\"}],\"containers\":[{\"name\":\"app\",\"image\":\"reg.example:5000/x:1\"}]");
    world_run(&w, 2000);
    assert_int_equal(rt_count(&w, "image_pull reg.example:5000/x:1 auth=[{\"auth\":\"dTpw\"}]"), 1);
}

static void dns_config_and_host_aliases_are_written(void **state)
{
    (void)state;
    spec_of("\"dnsPolicy\":\"None\",\"dnsConfig\":{\"nameservers\":[\"1.1.1.1\"],\"searches\":[\"x.y\"],\"options\":[{\"name\":\"ndots\",\"value\":\"2\"},{\"name\":\"edns0\"}]},"
            "\"hostAliases\":[{\"ip\":\"9.9.9.9\",\"hostnames\":[\"a.b\",\"c.d\"]}]", "");
    assert_int_equal(rt_count(&w, "search x.y\nnameserver 1.1.1.1\noptions ndots:2 edns0\n"), 1);
    assert_int_equal(rt_count(&w, "# Entries added by HostAliases.\n9.9.9.9\ta.b\tc.d\n"), 1);
}

static void an_overridden_hostname_has_no_subdomain(void **state)
{
    (void)state;
    spec_of("\"hostnameOverride\":\"other\",\"subdomain\":\"sub\"", "");
    assert_int_equal(rt_count(&w, "\tother\n"), 1);
    assert_int_equal(rt_count(&w, "other.sub"), 0);
}

static void all_dns_options_are_written(void **state)
{
    const char *options = "", *line = "";
    (void)state;
    for (int i = 0; i < 100; i++) {
        options = arena_printf(&a, "%s{\"name\":\"o%d\"},", options, i);
        line = arena_printf(&a, "%s o%d", line, i);
    }
    spec_of(arena_printf(&a, "\"dnsConfig\":{\"options\":[%s{\"name\":\"timeout\",\"value\":\"1\"},"
                             "{\"name\":\"ndots\",\"value\":\"2\"}]}", options), "");
    assert_int_equal(rt_count(&w, arena_printf(&a, "options ndots:2%s timeout:1\n", line)), 1);
    assert_false(api_has_event(&w, "DNSConfigForming", ""));
}

static void omitted_nameservers_and_search_domains_are_reported(void **state)
{
    const char *searches = "\"s0\"";
    (void)state;
    for (int i = 1; i < 32; i++)
        searches = arena_printf(&a, "%s,\"s%d\"", searches, i);
    spec_of(arena_printf(&a, "\"dnsConfig\":{\"nameservers\":[\"192.0.2.1\",\"192.0.2.2\",\"192.0.2.3\"],"
                             "\"searches\":[%s]}", searches), "");
    assert_true(api_has_event(&w, "DNSConfigForming", "at most 3 nameservers, so those after 192.0.2.2 are omitted"));
    assert_true(api_has_event(&w, "DNSConfigForming", "at most 32 search domains"));
}

static void the_search_line_has_a_limit(void **state)
{
    const char *searches = "\"first\"";
    (void)state;
    for (int i = 0; i < 8; i++)
        searches = arena_printf(&a, "%s,\"%0253d\"", searches, i);
    spec_of(arena_printf(&a, "\"dnsConfig\":{\"searches\":[%s]}", searches), "");
    assert_true(api_has_event(&w, "DNSConfigForming", "at most 2048 bytes of search domains"));
}

static void a_host_file_is_created_again_if_a_container_lacks_it(void **state)
{
    (void)state;
    w.rt.create_error = "mount source: No such file or directory";
    spec_of("\"volumes\":[{\"name\":\"h\",\"hostPath\":{\"path\":\"/f\",\"type\":\"FileOrCreate\"}}]", "");
    assert_int_equal(rt_count(&w, "host_path /f FileOrCreate"), 2);
    assert_int_equal(rt_count(&w, "host_path /f FileOrCreate with parents"), 1);
}

static void pods_of_the_machines_network_know_its_names(void **state)
{
    (void)state;
    spec_of("\"hostNetwork\":true", "");
    assert_int_equal(rt_count(&w, "# Kubernetes-managed hosts file (host network).\n127.0.0.1\tlocalhost\n"), 1);
    assert_int_equal(rt_count(&w, "192.168.1.5\tn1\n"), 1);
}

static void quality_of_service_follows_requests_and_limits(void **state)
{
    (void)state;
    assert_int_equal(qos_of(parse("{\"containers\":[{}]}")), QOS_BEST_EFFORT);
    assert_int_equal(qos_of(parse("{\"containers\":[{\"resources\":{\"limits\":{\"cpu\":\"1\",\"memory\":\"1Gi\"}}}]}")), QOS_GUARANTEED);
    assert_int_equal(qos_of(parse("{\"containers\":[{\"resources\":{\"limits\":{\"cpu\":\"1\",\"memory\":\"1Gi\"}}},{}]}")), QOS_BURSTABLE);
    const struct json *spec = parse("{\"initContainers\":[{\"resources\":{\"requests\":{\"cpu\":\"2\"}}},"
                                    "{\"restartPolicy\":\"Always\",\"resources\":{\"requests\":{\"cpu\":\"100m\"}}}],"
                                    "\"containers\":[{\"resources\":{\"requests\":{\"cpu\":\"500m\"}}}]}");
    assert_int_equal(qos_pod_request(spec, "cpu", true), 2000);
    spec = parse("{\"initContainers\":[{\"restartPolicy\":\"Always\",\"resources\":{\"limits\":{\"cpu\":\"1\"}}},"
                 "{\"resources\":{\"limits\":{\"cpu\":\"4\"}}}],\"overhead\":{\"cpu\":\"250m\",\"memory\":\"1Mi\"},"
                 "\"containers\":[{\"resources\":{\"limits\":{\"cpu\":\"2\"}}}]}");
    assert_int_equal(qos_pod_limit(spec, "cpu", true), 5250);
    assert_int_equal(qos_pod_limit(spec, "memory", false), 0);
}

static void addresses_are_given_taken_and_returned(void **state)
{
    struct ipam *m;
    struct net_addr cidr, got[4];
    char text[NET_ADDR_TEXT];
    (void)state;
    assert_int_equal(net_addr_parse(STR("10.1.0.0"), false, &cidr), 0);
    assert_int_equal(ipam_new(&cidr, 29, &m), 0); /* .2 to .6 */
    for (int i = 0; i < 4; i++)
        assert_int_equal(ipam_give(m, "a", &got[i]), 0);
    assert_string_equal(net_addr_format(&got[3], false, text), "10.1.0.5");
    struct net_addr last;
    assert_int_equal(ipam_give(m, "b", &last), 0);
    assert_int_equal(ipam_give(m, "b", &last), -E_LIMIT);
    ipam_return(m, got, 1, "b"); /* not its own */
    assert_int_equal(ipam_give(m, "b", &last), -E_LIMIT);
    ipam_return(m, got, 1, "a");
    assert_int_equal(ipam_give(m, "b", &last), 0);
    assert_string_equal(net_addr_format(&last, false, text), "10.1.0.2");
    ipam_free(m);
    assert_int_equal(ipam_new(&cidr, 31, &m), -E_INVALID);
}

static void log_lines_are_read_and_their_end_kept(void **state)
{
    struct logs_line l;
    char text[32];
    (void)state;
    assert_int_equal(logs_parse(STR("2026-01-01T00:00:00Z stderr P half"), &l), 0);
    assert_true(l.error && l.partial);
    assert_int_equal(logs_parse(STR("2026-01-01T00:00:00Z stdnull F x"), &l), -E_SYNTAX);
    assert_int_equal(logs_parse(STR("nothing"), &l), -E_SYNTAX);
    logs_tail_text(STR("t stdout F one\nt stdout F two\nt stdout F three\n"), 2, text, sizeof text);
    assert_string_equal(text, "two\nthree\n");
    logs_tail_text(STR("t stdout F one\nt stdout P half\nt stdout P last"), 2, text, sizeof text);
    assert_string_equal(text, "one\nhalflast");
    logs_tail_text(STR("t stdout F a long line\n"), 2, text, 6);
    assert_string_equal(text, "line\n");
}

static void stop_signals_come_from_pod_or_image(void **state)
{
    (void)state;
    assert_int_equal(spec_stop_signal(parse("{}"), parse("{}")), 15);
    assert_int_equal(spec_stop_signal(parse("{\"config\":{\"StopSignal\":\"SIGQUIT\"}}"), parse("{}")), 3);
    assert_int_equal(spec_stop_signal(parse("{\"config\":{\"StopSignal\":\"9\"}}"), parse("{\"lifecycle\":{\"stopSignal\":\"SIGUSR1\"}}")), 10);
    assert_int_equal(spec_stop_signal(parse("{\"config\":{\"StopSignal\":\"SIGRTMIN+3\"}}"), parse("{}")), 37);
}

static void the_image_overrides_defaults_and_the_last_value_wins(void **state)
{
    (void)state;
    w.rt.image_config = "{\"config\":{\"Entrypoint\":[\"\"],\"Cmd\":[\"run\"],"
                        "\"Env\":[\"PATH=/a\",\"HOSTNAME=::\",\"TERM=vt100\",\"PATH=/b\",\"HOME=\",\"BARE\"]}}";
    const struct json *s = spec_of("", "\"tty\":true");
    assert_string_equal(text_of(json_path(s, "process.args")), "[\"run\"]");
    assert_string_equal(text_of(json_path(s, "process.env")), "[\"PATH=/b\",\"TERM=vt100\",\"HOSTNAME=::\"]");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        T(the_image_overrides_defaults_and_the_last_value_wins),
        T(the_image_gives_what_the_pod_does_not_say),
        T(command_and_args_replace_those_of_the_image),
        T(args_alone_keep_the_entry_point),
        T(security_settings_are_carried_over),
        T(privileged_containers_get_everything),
        T(unknown_capabilities_are_reported),
        T(run_as_non_root_refuses_an_image_with_a_user_by_name),
        T(resources_become_cgroup_limits),
        T(environment_from_fields_and_resources),
        T(environment_from_config_maps_and_secrets),
        T(many_variables_come_from_one_large_config_map),
        T(many_volumes_come_from_one_large_config_map),
        T(too_many_bytes_of_files_are_reported),
        T(a_memory_request_makes_room_for_more_files),
        T(variables_that_double_each_other_are_reported),
        T(an_env_file_has_the_first_values_before_an_error),
        T(a_missing_config_map_is_waited_for),
        T(services_are_in_the_environment),
        T(volumes_are_mounted),
        T(no_mount_hides_another),
        T(volumes_that_an_image_declares_are_made),
        T(a_debugger_joins_its_target),
        T(a_sub_path_that_climbs_is_refused),
        T(a_sub_path_needs_values_for_its_names),
        T(config_map_volumes_follow_their_object),
        T(a_missing_secret_keeps_the_pod_waiting_and_says_so),
        T(projected_volumes_hold_token_certificate_and_namespace),
        T(a_token_is_for_the_user_of_the_pod),
        T(labels_reach_a_downward_volume),
        T(annotations_are_quoted_as_go_does),
        T(paths_are_cleaned_and_the_last_file_of_a_path_wins),
        T(a_path_with_a_nul_keeps_the_pod_from_being_ready_to_start),
        T(bytes_that_are_not_text_reach_the_runtime),
        T(a_relative_working_directory_fails_the_start),
        T(a_name_with_a_dot_gets_its_subdomain),
        T(the_search_line_has_a_limit),
        T(a_host_file_is_created_again_if_a_container_lacks_it),
        T(pull_secrets_are_found_by_registry),
        T(an_overridden_hostname_has_no_subdomain),
        T(dns_config_and_host_aliases_are_written),
        T(all_dns_options_are_written),
        T(omitted_nameservers_and_search_domains_are_reported),
        T(pods_of_the_machines_network_know_its_names),
        T(quality_of_service_follows_requests_and_limits),
        T(addresses_are_given_taken_and_returned),
        T(log_lines_are_read_and_their_end_kept),
        T(stop_signals_come_from_pod_or_image),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
