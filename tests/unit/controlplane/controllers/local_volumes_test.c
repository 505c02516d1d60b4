/* What a node's disk is promised to: never more than it has, and given back in the end. */
#include "unit_fixture.h"

#define CLAIMS "/api/v1/persistentvolumeclaims"
#define VOLUMES "/api/v1/persistentvolumes"
#define NODES "/api/v1/nodes"
#define CLASSES "/apis/storage.k8s.io/v1/storageclasses"

#define CLASS "{\"metadata\":{\"name\":\"local\",\"resourceVersion\":\"1\"},\"provisioner\":\"machine.keelson.dev/local\"}"
#define NODE \
    "{\"metadata\":{\"name\":\"n1\",\"uid\":\"n\",\"resourceVersion\":\"2\",\"labels\":{\"kubernetes.io/hostname\":\"n1\"}," \
    "\"annotations\":{\"machine.keelson.dev/volumes\":\"/disk/volumes\"}},\"status\":{\"allocatable\":{\"ephemeral-storage\":\"10Gi\"}}}"

static const char *claim(const char *name, const char *size, const char *spec)
{
    static char text[4][2048];
    static int turn;
    char *t = text[turn = (turn + 1) % 4];
    snprintf(t, sizeof text[0],
             "{\"apiVersion\":\"v1\",\"kind\":\"PersistentVolumeClaim\",\"metadata\":{\"name\":\"%s\",\"namespace\":\"x\",\"uid\":"
             "\"u-%s\",\"resourceVersion\":\"5\",\"annotations\":{\"volume.kubernetes.io/storage-provisioner\":"
             "\"machine.keelson.dev/local\",\"volume.kubernetes.io/selected-node\":\"n1\"}},\"spec\":{\"storageClassName\":"
             "\"local\",\"accessModes\":[\"ReadWriteOnce\"],\"resources\":{\"requests\":{\"storage\":\"%s\"}}%s}}",
             name, name, size, spec);
    return t;
}

static const char *volume(const char *size, const char *metadata, const char *phase)
{
    static char text[2048];
    snprintf(text, sizeof text,
             "{\"apiVersion\":\"v1\",\"kind\":\"PersistentVolume\",\"metadata\":{\"name\":\"pvc-u-old\",\"uid\":\"v\",\"resourceVersion\":"
             "\"4\",\"labels\":{\"machine.keelson.dev/node\":\"n1\"},\"annotations\":{\"pv.kubernetes.io/provisioned-by\":"
             "\"machine.keelson.dev/local\"},\"finalizers\":[\"machine.keelson.dev/local\",\"other\"]%s},\"spec\":{\"capacity\":{\"storage\":"
             "\"%s\"},\"persistentVolumeReclaimPolicy\":\"Delete\",\"claimRef\":{\"name\":\"old\",\"namespace\":\"x\",\"uid\":\"u-old\"}},"
             "\"status\":{\"phase\":\"%s\"}}", metadata, size, phase);
    return text;
}

static void start(struct unit_fixture *f)
{
    unit_start(f, local_volumes_start);
    unit_list(f, "/apis/machine.keelson.dev/v1alpha1/replicatedvolumes", 10, "");
    unit_list(f, "/api/v1/pods", 10, "");
}

static void open_with(struct unit_fixture *f, const char *nodes, const char *volumes, const char *claims)
{
    unit_open(f);
    start(f);
    unit_list(f, CLASSES, 10, CLASS);
    unit_list(f, NODES, 10, nodes);
    unit_list(f, VOLUMES, 10, volumes);
    unit_list(f, CLAIMS, 10, claims);
}

static void a_volume_lies_on_the_chosen_node(void **state)
{
    struct unit_fixture f;
    (void)state;
    open_with(&f, NODE, "", claim("a", "1Gi", ""));
    struct script_call *c = unit_write(&f, "POST", VOLUMES);
    assert_non_null(c);
    assert_non_null(strstr(c->body, "\"name\":\"pvc-u-a\""));
    assert_non_null(strstr(c->body, "\"local\":{\"path\":\"/disk/volumes/pvc-u-a\"}"));
    assert_non_null(strstr(c->body, "{\"key\":\"kubernetes.io/hostname\",\"operator\":\"In\",\"values\":[\"n1\"]}"));
    assert_non_null(strstr(c->body, "\"persistentVolumeReclaimPolicy\":\"Delete\""));
    unit_close(&f);
}

static void two_claims_are_not_promised_the_same_bytes(void **state)
{
    struct unit_fixture f;
    char claims[8192];
    (void)state;
    snprintf(claims, sizeof claims, "%s,%s", claim("a", "3Gi", ""), claim("b", "3Gi", ""));
    open_with(&f, NODE, volume("5Gi", "", "Bound"), claims);
    struct script_call *made = unit_write(&f, "POST", VOLUMES), *back = unit_write(&f, "PUT", "/api/v1/namespaces/x/");
    assert_non_null(made);
    assert_non_null(back);
    assert_null(strstr(back->body, "selected-node")); /* the scheduler looks elsewhere */
    script_answer(made, 201, "{}");
    assert_null(unit_write(&f, "POST", VOLUMES));
    script_answer(back, 200, "{}");
    unit_pass(&f, 1);
    assert_non_null(strstr(f.events, "node n1 has 2Gi left for volumes, but the claim requests 3Gi"));
    unit_close(&f);
}

static void what_a_directory_cannot_be_is_refused_by_name(void **state)
{
    static const struct {
        const char *spec, *why;
    } rows[] = {
        {",\"volumeMode\":\"Block\"", "volumeMode Block is not supported"},
        {",\"selector\":{\"matchLabels\":{\"a\":\"b\"}}", "claim.spec.selector is not supported"},
        {",\"dataSource\":{\"kind\":\"VolumeSnapshot\",\"name\":\"s\"}", "claim.spec.dataSource is not supported"},
    };
    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct unit_fixture f;
        open_with(&f, NODE, "", claim("a", "1Gi", rows[i].spec));
        assert_null(unit_write(&f, "POST", VOLUMES));
        if (!strstr(f.events, rows[i].why))
            fail_msg("row %zu: %s", i, f.events);
        unit_close(&f);
    }
}

static void a_volume_without_its_claim_is_deleted_and_waits_for_its_node_while_there_is_one(void **state)
{
    struct unit_fixture f;
    (void)state;
    open_with(&f, NODE, volume("5Gi", "", "Released"), "");
    assert_non_null(unit_write(&f, "DELETE", VOLUMES "/pvc-u-old"));
    unit_close(&f);

    open_with(&f, NODE, volume("5Gi", ",\"deletionTimestamp\":\"2026-01-01T00:00:00Z\"", "Released"), "");
    assert_null(unit_write(&f, "PUT", VOLUMES));
    unit_event(&f, NODES, "DELETED", NODE);
    struct script_call *c = unit_write(&f, "PUT", VOLUMES "/pvc-u-old");
    assert_non_null(c);
    assert_non_null(strstr(c->body, "\"finalizers\":[\"other\"]"));
    unit_close(&f);
}

static void a_claim_grows_while_there_is_room(void **state)
{
    struct unit_fixture f;
    (void)state;
    open_with(&f, NODE, volume("5Gi", "", "Bound"), claim("old", "6Gi", ",\"volumeName\":\"pvc-u-old\""));
    struct script_call *c = unit_write(&f, "PUT", VOLUMES "/pvc-u-old");
    assert_non_null(c);
    assert_non_null(strstr(c->body, "\"capacity\":{\"storage\":\"6Gi\"}"));
    unit_close(&f);

    open_with(&f, NODE, volume("5Gi", "", "Bound"), claim("old", "11Gi", ",\"volumeName\":\"pvc-u-old\""));
    assert_null(unit_write(&f, "PUT", VOLUMES));
    assert_non_null(strstr(f.events, "node n1 has 5Gi left for volumes, but the claim requests 6Gi more"));
    unit_close(&f);
}

#define MEASURED(runtime, bytes) \
    "{\"metadata\":{\"name\":\"n1\",\"resourceVersion\":\"" #bytes "\",\"annotations\":{\"machine.keelson.dev/volumes\":\"/disk/volumes\"," \
    "\"machine.keelson.dev/volume-capacity\":\"{\\\"runtime\\\":\\\"" runtime "\\\",\\\"system\\\":" #bytes "}\"}},\"status\":{" \
    "\"nodeInfo\":{\"containerRuntimeVersion\":\"new\"},\"allocatable\":{\"ephemeral-storage\":\"10Gi\"}}}"

static void only_what_the_node_has_measured_is_granted(void **state)
{
    struct unit_fixture f;
    (void)state;
    open_with(&f, MEASURED("new", 6442450944), volume("5Gi", "", "Bound"), claim("old", "7Gi", ",\"volumeName\":\"pvc-u-old\""));
    assert_null(unit_write(&f, "PUT", VOLUMES));
    assert_non_null(strstr(f.events, "node n1 has 1Gi left for volumes, but the claim requests 2Gi more"));
    unit_event(&f, NODES, "MODIFIED", MEASURED("new", 7516192768));
    assert_non_null(unit_write(&f, "PUT", VOLUMES "/pvc-u-old"));
    unit_close(&f);

    open_with(&f, MEASURED("new", 1073741824), "", claim("a", "2Gi", ""));
    assert_null(unit_write(&f, "POST", VOLUMES));
    unit_close(&f);

    open_with(&f, MEASURED("rolled back from", 1), "", claim("a", "2Gi", ""));
    assert_non_null(unit_write(&f, "POST", VOLUMES));
    unit_close(&f);
}

#define ENCRYPTING(value) \
    "{\"metadata\":{\"name\":\"local\",\"resourceVersion\":\"1\"},\"provisioner\":\"machine.keelson.dev/local\"," \
    "\"parameters\":{\"encrypted\":\"" value "\"}}"
#define NODE_ENCRYPTS(value) \
    "{\"metadata\":{\"name\":\"n1\",\"resourceVersion\":\"2\",\"annotations\":{\"machine.keelson.dev/volumes\":\"/disk/volumes\"," \
    "\"machine.keelson.dev/encrypt-volumes\":\"" value "\"}},\"status\":{\"allocatable\":{\"ephemeral-storage\":\"10Gi\"}}}"

static uint32_t format_at(void *ctx)
{
    return *(const uint32_t *)ctx;
}

static void a_volume_is_encrypted_as_requested_or_not_created(void **state)
{
    static const struct {
        const char *class, *node;
        uint32_t format;
        bool encrypted;
        const char *refusal;
    } cases[] = {
        {ENCRYPTING("true"), NODE_ENCRYPTS("false"), 4, true, NULL},
        {ENCRYPTING("false"), NODE_ENCRYPTS("true"), 4, true, NULL},
        {ENCRYPTING("false"), NODE, 3, false, NULL},
        {ENCRYPTING("True"), NODE_ENCRYPTS("false"), 4, false, "encrypted must be"},
        {ENCRYPTING("true"), NODE, 4, false, "release cannot encrypt"},
        {ENCRYPTING("true"), NODE_ENCRYPTS("false"), 3, false, "upgrade is complete"},
        {CLASS, NODE_ENCRYPTS("true"), 3, false, "upgrade is complete"},
    };
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct unit_fixture f;
        uint32_t format = cases[i].format;
        unit_open(&f);
        f.ctl.format = (struct stored_format){.current = format_at, .ctx = &format};
        start(&f);
        unit_list(&f, CLASSES, 10, cases[i].class);
        unit_list(&f, NODES, 10, cases[i].node);
        unit_list(&f, VOLUMES, 10, "");
        unit_list(&f, CLAIMS, 10, claim("a", "1Gi", ""));
        const struct script_call *c = unit_write(&f, "POST", VOLUMES);
        assert_int_equal(!c, cases[i].refusal != NULL);
        if (c)
            assert_int_equal(strstr(c->body, "\"machine.keelson.dev/encrypted\":\"true\"") != NULL, cases[i].encrypted);
        else
            assert_non_null(strstr(f.events, cases[i].refusal));
        unit_close(&f);
    }
}

static void a_clone_waits_for_its_stored_format(void **state)
{
    (void)state;
    for (uint32_t format = 3; format <= 4; format++) {
        struct unit_fixture f;
        unit_open(&f);
        f.ctl.format = (struct stored_format){.current = format_at, .ctx = &format};
        start(&f);
        unit_list(&f, CLASSES, 10, CLASS);
        unit_list(&f, NODES, 10, NODE);
        unit_list(&f, VOLUMES, 10, volume("1Gi", "", "Bound"));
        unit_list(&f, CLAIMS, 10, claim("old", "1Gi", ",\"volumeName\":\"pvc-u-old\""));
        unit_event(&f, CLAIMS, "ADDED", claim("a", "1Gi", ",\"dataSource\":{\"kind\":\"PersistentVolumeClaim\",\"name\":\"old\"}"));
        assert_int_equal(unit_write(&f, "POST", VOLUMES) != NULL, format == 4);
        assert_int_equal(strstr(f.events, "cannot be cloned until") != NULL, format == 3);
        unit_close(&f);
    }
}

static void large_claims_of_one_namespace_hold_up_no_other(void **state)
{
    struct unit_fixture f;
    (void)state;
    unit_open(&f);
    start(&f);
    unit_list(&f, CLASSES, 10, CLASS);
    unit_list(&f, NODES, 10, NODE);
    unit_list(&f, VOLUMES, 10, "");
    unit_list_large(&f, CLAIMS,
                    "{\"metadata\":{\"name\":\"c#\",\"namespace\":\"red\",\"uid\":\"u#\",\"finalizers\":[@],\"annotations\":{"
                    "\"volume.kubernetes.io/storage-provisioner\":\"machine.keelson.dev/local\",\"volume.kubernetes.io/selected-node\":"
                    "\"n1\"}},\"spec\":{\"storageClassName\":\"local\"}}", 30, 200 * 1024);
    unit_event(&f, CLAIMS, "ADDED", claim("a", "1Gi", ""));
    const struct script_call *c = unit_write(&f, "POST", VOLUMES);
    assert_non_null(c);
    assert_non_null(strstr(c->body, "\"name\":\"pvc-u-a\""));
    unit_close(&f);
}

static void a_volume_that_is_refused_takes_no_room(void **state)
{
    struct unit_fixture f;
    (void)state;
    open_with(&f, NODE, "", claim("a", "6Gi", ""));
    for (int i = 0; i < 12; i++) { /* until its backoff is long */
        unit_pass(&f, 5 << i);
        script_answer(unit_write(&f, "POST", VOLUMES), 422, "{\"message\":\"denied\"}");
    }
    unit_event(&f, CLAIMS, "ADDED", claim("b", "6Gi", ""));
    const struct script_call *c = unit_write(&f, "POST", VOLUMES);
    assert_non_null(c);
    assert_non_null(strstr(c->body, "\"name\":\"pvc-u-b\""));
    assert_non_null(strstr(f.events, "cannot create the volume: denied"));
    unit_close(&f);
}

static void a_claim_grows_once_another_volume_has_gone(void **state)
{
    static const char other[] =
        "{\"metadata\":{\"name\":\"other\",\"resourceVersion\":\"11\",\"labels\":{\"machine.keelson.dev/node\":\"n1\"}},"
        "\"spec\":{\"capacity\":{\"storage\":\"5Gi\"}}}";
    struct unit_fixture f;
    (void)state;
    open_with(&f, NODE, other, claim("old", "6Gi", ",\"volumeName\":\"pvc-u-old\""));
    unit_event(&f, VOLUMES, "ADDED", volume("5Gi", "", "Bound"));
    assert_null(unit_write(&f, "PUT", VOLUMES));
    unit_event(&f, VOLUMES, "DELETED", other);
    unit_pass(&f, 1000);
    assert_non_null(unit_write(&f, "PUT", VOLUMES "/pvc-u-old"));
    unit_close(&f);
}

static void a_claim_without_its_class_waits_for_it(void **state)
{
    struct unit_fixture f;
    (void)state;
    open_with(&f, NODE, "", "");
    unit_event(&f, CLASSES, "DELETED", CLASS);
    unit_event(&f, CLAIMS, "ADDED", claim("a", "1Gi", ""));
    assert_null(unit_write(&f, "POST", VOLUMES));
    assert_non_null(strstr(f.events, "StorageClass does not exist"));
    unit_event(&f, CLASSES, "ADDED", CLASS);
    assert_non_null(unit_write(&f, "POST", VOLUMES));
    unit_close(&f);
}

static void metadata_is_kept_only_once_no_node_can_roll_back(void **state)
{
    struct unit_fixture f;
    uint32_t format = 4;
    (void)state;
    unit_open(&f);
    f.ctl.format = (struct stored_format){.current = format_at, .ctx = &format};
    start(&f);
    unit_list(&f, CLASSES, 10, "");
    unit_list(&f, NODES, 10, NODE);
    unit_list(&f, VOLUMES, 10,
              "{\"metadata\":{\"name\":\"v\",\"labels\":{\"machine.keelson.dev/node\":\"n1\"},\"annotations\":{"
              "\"pv.kubernetes.io/provisioned-by\":\"machine.keelson.dev/local\",\"machine.keelson.dev/keep-deleted\":\"true\"}},"
              "\"spec\":{\"claimRef\":{\"name\":\"a\",\"namespace\":\"x\"}},\"status\":{\"phase\":\"Bound\"}}");
    unit_list(&f, CLAIMS, 10, "{\"metadata\":{\"name\":\"a\",\"namespace\":\"x\",\"labels\":{\"app\":\"db\"}},\"spec\":{\"volumeName\":\"v\"}}");
    assert_null(unit_write(&f, "PUT", VOLUMES));
    format = 5;
    unit_pass(&f, 60 * 1000);
    const struct script_call *c = unit_write(&f, "PUT", VOLUMES);
    assert_non_null(c);
    assert_non_null(strstr(c->body, "claim-metadata\":\"{\\\"labels\\\":{\\\"app\\\":\\\"db\\\"}"));
    unit_close(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_volume_lies_on_the_chosen_node),
        cmocka_unit_test(only_what_the_node_has_measured_is_granted),
        cmocka_unit_test(two_claims_are_not_promised_the_same_bytes),
        cmocka_unit_test(what_a_directory_cannot_be_is_refused_by_name),
        cmocka_unit_test(a_volume_without_its_claim_is_deleted_and_waits_for_its_node_while_there_is_one),
        cmocka_unit_test(a_claim_grows_while_there_is_room),
        cmocka_unit_test(a_volume_is_encrypted_as_requested_or_not_created),
        cmocka_unit_test(a_clone_waits_for_its_stored_format),
        cmocka_unit_test(large_claims_of_one_namespace_hold_up_no_other),
        cmocka_unit_test(a_volume_that_is_refused_takes_no_room),
        cmocka_unit_test(a_claim_grows_once_another_volume_has_gone),
        cmocka_unit_test(a_claim_without_its_class_waits_for_it),
        cmocka_unit_test(metadata_is_kept_only_once_no_node_can_roll_back),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
