/* Claims find volumes, and volumes follow their claims. */
#include "unit_fixture.h"

#define CLAIMS "/api/v1/persistentvolumeclaims"
#define VOLUMES "/api/v1/persistentvolumes"
#define CLASSES "/apis/storage.k8s.io/v1/storageclasses"
#define DATA "/api/v1/namespaces/x/persistentvolumeclaims/data"

static const char *claim(const char *metadata, const char *spec, const char *phase)
{
    static char text[2][2048];
    static int turn;
    char *t = text[turn ^= 1];
    snprintf(t, sizeof text[0],
             "{\"apiVersion\":\"v1\",\"kind\":\"PersistentVolumeClaim\",\"metadata\":{\"name\":\"data\",\"namespace\":\"x\","
             "\"uid\":\"u1\",\"resourceVersion\":\"5\"%s},\"spec\":{\"accessModes\":[\"ReadWriteOnce\"],\"resources\":"
             "{\"requests\":{\"storage\":\"1Gi\"}}%s},\"status\":{\"phase\":\"%s\"}}", metadata, spec, phase);
    return t;
}

static const char *volume(const char *name, const char *size, const char *spec, const char *phase)
{
    static char text[4][2048];
    static int turn;
    char *t = text[turn = (turn + 1) % 4];
    snprintf(t, sizeof text[0],
             "{\"apiVersion\":\"v1\",\"kind\":\"PersistentVolume\",\"metadata\":{\"name\":\"%s\",\"uid\":\"u-%s\","
             "\"resourceVersion\":\"4\"},\"spec\":{\"capacity\":{\"storage\":\"%s\"},\"accessModes\":[\"ReadWriteOnce\"]%s},"
             "\"status\":{\"phase\":\"%s\"}}", name, name, size, spec, phase);
    return t;
}

static void open_with(struct unit_fixture *f, const char *classes, const char *volumes, const char *claims)
{
    unit_open(f);
    unit_start(f, volume_binder_start);
    unit_list(f, CLASSES, 10, classes);
    unit_list(f, "/api/v1/pods", 10, "");
    unit_list(f, VOLUMES, 10, volumes);
    unit_list(f, CLAIMS, 10, claims);
}

static void the_smallest_that_fits_is_bound_and_the_claim_is_told_last(void **state)
{
    struct unit_fixture f;
    char volumes[8192];
    (void)state;
    snprintf(volumes, sizeof volumes, "%s,%s,%s", volume("big", "9Gi", "", "Available"), volume("fits", "2Gi", "", "Available"),
             volume("small", "1Mi", "", "Available"));
    open_with(&f, "", volumes, claim("", "", "Pending"));
    struct script_call *c = unit_write(&f, "PUT", VOLUMES "/fits");
    assert_non_null(c);
    assert_non_null(strstr(c->body, "\"claimRef\":{\"apiVersion\":\"v1\",\"kind\":\"PersistentVolumeClaim\",\"name\":\"data\","
                                    "\"namespace\":\"x\",\"resourceVersion\":\"5\",\"uid\":\"u1\"}"));
    assert_non_null(strstr(c->body, "\"pv.kubernetes.io/bound-by-controller\":\"yes\""));
    assert_null(unit_write(&f, "PUT", DATA));
    script_answer(c, 200, volume("fits", "2Gi", "", "Available"));
    unit_pass(&f, 1);
    c = unit_write(&f, "PUT", DATA);
    assert_non_null(c);
    assert_non_null(strstr(c->body, "\"volumeName\":\"fits\""));
    assert_non_null(strstr(c->body, "\"pv.kubernetes.io/bind-completed\":\"yes\""));
    unit_close(&f);
}

static void a_claim_that_lost_the_race_for_a_volume_looks_again(void **state)
{
    struct unit_fixture f;
    (void)state;
    open_with(&f, "", volume("only", "1Gi", "", "Available"), claim("", "", "Pending"));
    struct script_call *c = unit_write(&f, "PUT", VOLUMES "/only");
    assert_non_null(c);
    script_answer(c, 409, "{\"kind\":\"Status\",\"code\":409,\"reason\":\"Conflict\",\"message\":\"changed\"}");
    unit_event(&f, VOLUMES, "MODIFIED",
               volume("only", "1Gi", ",\"claimRef\":{\"name\":\"other\",\"namespace\":\"x\",\"uid\":\"u9\"}", "Available"));
    unit_pass(&f, 3000);
    assert_null(unit_write(&f, "PUT", DATA));
    assert_non_null(strstr(f.events, "no persistent volumes available for this claim and no storage class is set"));
    unit_close(&f);
}

#define BOUND ",\"annotations\":{\"pv.kubernetes.io/bind-completed\":\"yes\"}"
#define REF ",\"claimRef\":{\"name\":\"data\",\"namespace\":\"x\",\"uid\":\"u1\"}"

static void both_say_bound_when_both_name_each_other(void **state)
{
    struct unit_fixture f;
    (void)state;
    open_with(&f, "", volume("v", "2Gi", REF, "Available"), claim(BOUND, ",\"volumeName\":\"v\"", "Pending"));
    struct script_call *c = unit_write(&f, "PUT", DATA "/status");
    assert_non_null(c);
    assert_non_null(strstr(c->body, "\"phase\":\"Bound\""));
    assert_non_null(strstr(c->body, "\"capacity\":{\"storage\":\"2Gi\"}"));
    c = unit_write(&f, "PUT", VOLUMES "/v/status");
    assert_non_null(c);
    assert_non_null(strstr(c->body, "\"phase\":\"Bound\""));
    unit_close(&f);
}

static void a_claim_whose_volume_is_gone_is_lost(void **state)
{
    struct unit_fixture f;
    (void)state;
    open_with(&f, "", "", claim(BOUND, ",\"volumeName\":\"v\"", "Bound"));
    struct script_call *c = unit_write(&f, "PUT", DATA "/status");
    assert_non_null(c);
    assert_non_null(strstr(c->body, "\"phase\":\"Lost\""));
    script_answer(c, 200, claim(BOUND, ",\"volumeName\":\"v\"", "Lost"));
    unit_pass(&f, 1);
    assert_non_null(strstr(f.events, "Bound claim has lost its PersistentVolume. Data on the volume is lost!"));
    unit_close(&f);
}

/* policy, who made it, phase -> phase, event */
static void what_becomes_of_a_volume_without_its_claim(void **state)
{
    static const struct {
        const char *policy, *phase, *next, *event, *source;
    } rows[] = {
        {"Retain", "Bound", "Released", NULL, ""},
        {"Retain", "Released", NULL, NULL, ""},
        {"Delete", "Released", "Failed", "VolumeFailedDelete", ""},
        {"Delete", "Released", NULL, NULL, ",\"csi\":{\"driver\":\"d\"}"}, /* its driver deletes it */
        {"Recycle", "Bound", "Failed", "VolumeFailedRecycle", ""},
    };
    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct unit_fixture f;
        char spec[512], phase[64];
        snprintf(spec, sizeof spec, REF ",\"persistentVolumeReclaimPolicy\":\"%s\"%s", rows[i].policy, rows[i].source);
        open_with(&f, "", volume("v", "1Gi", spec, rows[i].phase), "");
        struct script_call *c = unit_write(&f, "PUT", VOLUMES "/v/status");
        snprintf(phase, sizeof phase, "\"phase\":\"%s\"", rows[i].next ? rows[i].next : "");
        if (!c != !rows[i].next || (c && !strstr(c->body, phase)))
            fail_msg("row %zu: %s", i, c ? c->body : "nothing written");
        if (c)
            script_answer(c, 200, volume("v", "1Gi", spec, rows[i].next));
        unit_pass(&f, 1);
        if (rows[i].event && !strstr(f.events, rows[i].event))
            fail_msg("row %zu: events %s", i, f.events);
        unit_close(&f);
    }
}

#define LATE \
    "{\"metadata\":{\"name\":\"late\",\"uid\":\"c1\",\"resourceVersion\":\"3\"},\"provisioner\":\"disks.example.com\"," \
    "\"volumeBindingMode\":\"WaitForFirstConsumer\"}"

static void a_class_may_wait_for_the_first_pod_and_then_its_provisioner_is_asked(void **state)
{
    struct unit_fixture f;
    (void)state;
    open_with(&f, LATE, volume("free", "1Gi", ",\"storageClassName\":\"late\"", "Available"),
              claim("", ",\"storageClassName\":\"late\"", "Pending"));
    assert_null(unit_write(&f, "PUT", "/api/v1/"));
    assert_non_null(strstr(f.events, "waiting for first consumer to be created before binding"));
    unit_event(&f, VOLUMES, "DELETED", volume("free", "1Gi", ",\"storageClassName\":\"late\"", "Available"));
    unit_event(&f, CLAIMS, "MODIFIED",
               claim(",\"annotations\":{\"volume.kubernetes.io/selected-node\":\"n1\"}", ",\"storageClassName\":\"late\"", "Pending"));
    struct script_call *c = unit_write(&f, "PUT", DATA);
    assert_non_null(c);
    assert_non_null(strstr(c->body, "\"volume.kubernetes.io/storage-provisioner\":\"disks.example.com\""));
    assert_non_null(strstr(c->body, "\"volume.beta.kubernetes.io/storage-provisioner\":\"disks.example.com\""));
    unit_close(&f);
}

static void a_claim_of_a_class_that_is_not_there_says_so(void **state)
{
    struct unit_fixture f;
    (void)state;
    open_with(&f, "", "", claim("", ",\"storageClassName\":\"fast\"", "Pending"));
    assert_true(strstr(f.events, "ProvisioningFailed") && strstr(f.events, "\\\"fast\\\" not found"));
    unit_close(&f);
}

static void a_claim_that_is_being_provisioned_takes_no_free_volume(void **state)
{
    struct unit_fixture f;
    (void)state;
    open_with(&f, LATE, volume("elsewhere", "1Gi", ",\"storageClassName\":\"late\"", "Available"),
              claim(",\"annotations\":{\"volume.kubernetes.io/selected-node\":\"n1\"}", ",\"storageClassName\":\"late\"", "Pending"));
    assert_null(unit_write(&f, "PUT", VOLUMES "/elsewhere"));
    assert_non_null(strstr(unit_write(&f, "PUT", DATA)->body, "storage-provisioner"));
    unit_close(&f);
}

static void modes_and_attributes_must_match_even_in_a_reserved_volume(void **state)
{
    static const struct {
        const char *volume, *claim;
        bool binds;
    } rows[] = {
        {REF ",\"storageClassName\":\"other\"", "", true},
        {REF ",\"volumeMode\":\"Block\"", "", false},
        {REF, ",\"volumeAttributesClassName\":\"fast\"", false},
        {"", ",\"volumeAttributesClassName\":\"fast\"", false},
        {",\"volumeAttributesClassName\":\"fast\"", "", false},
        {",\"volumeAttributesClassName\":\"fast\"", ",\"volumeAttributesClassName\":\"fast\"", true},
    };
    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct unit_fixture f;
        open_with(&f, "", volume("v", "1Gi", rows[i].volume, "Available"), claim("", rows[i].claim, "Pending"));
        if ((unit_write(&f, "PUT", DATA) || unit_write(&f, "PUT", VOLUMES "/v")) != rows[i].binds)
            fail_msg("row %zu", i);
        unit_close(&f);
    }
}

/* Releasing it would delete the data of a claim that exists. */
static void a_volume_is_not_released_while_its_claim_may_be_newer_than_the_cache(void **state)
{
    static const char *const versions[] = {",\"resourceVersion\":\"20\"", "", ",\"resourceVersion\":\"999\""};
    (void)state;
    for (size_t i = 0; i < sizeof versions / sizeof versions[0]; i++) {
        struct unit_fixture f;
        char text[512];
        open_with(&f, "", "", claim("", "", "Pending")); /* an earlier claim of the same name */
        snprintf(text, sizeof text,
                 "{\"metadata\":{\"name\":\"v\",\"resourceVersion\":\"21\"},\"spec\":{\"claimRef\":{\"name\":\"data\","
                 "\"namespace\":\"x\",\"uid\":\"u2\"%s}},\"status\":{\"phase\":\"Pending\"}}", versions[i]);
        unit_event(&f, VOLUMES, "ADDED", text);
        unit_pass(&f, 1000);
        assert_null(unit_write(&f, "PUT", VOLUMES "/v/status"));
        unit_event(&f, CLAIMS, "BOOKMARK", "{\"metadata\":{\"resourceVersion\":\"21\"}}");
        unit_pass(&f, 1000);
        assert_non_null(strstr(unit_write(&f, "PUT", VOLUMES "/v/status")->body, "Released"));
        unit_close(&f);
    }
}

static void an_unreadable_capacity_before_a_resize_is_ignored(void **state)
{
    struct unit_fixture f;
    (void)state;
    open_with(&f, "",
              "{\"metadata\":{\"name\":\"v\",\"uid\":\"v\",\"annotations\":{\"volume.alpha.kubernetes.io/pre-resize-capacity\":\"x\"}},"
              "\"spec\":{\"capacity\":{\"storage\":\"2Gi\"},\"claimRef\":{\"namespace\":\"x\",\"name\":\"data\",\"uid\":\"u1\"}}}",
              claim(",\"annotations\":{\"pv.kubernetes.io/bind-completed\":\"yes\"}", ",\"volumeName\":\"v\"", "Pending"));
    assert_non_null(strstr(unit_write(&f, "PUT", DATA "/status")->body, "\"capacity\":{\"storage\":\"2Gi\"}"));
    unit_close(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_claim_that_is_being_provisioned_takes_no_free_volume),
        cmocka_unit_test(modes_and_attributes_must_match_even_in_a_reserved_volume),
        cmocka_unit_test(a_volume_is_not_released_while_its_claim_may_be_newer_than_the_cache),
        cmocka_unit_test(an_unreadable_capacity_before_a_resize_is_ignored),
        cmocka_unit_test(a_claim_of_a_class_that_is_not_there_says_so),
        cmocka_unit_test(the_smallest_that_fits_is_bound_and_the_claim_is_told_last),
        cmocka_unit_test(a_claim_that_lost_the_race_for_a_volume_looks_again),
        cmocka_unit_test(both_say_bound_when_both_name_each_other),
        cmocka_unit_test(a_claim_whose_volume_is_gone_is_lost),
        cmocka_unit_test(what_becomes_of_a_volume_without_its_claim),
        cmocka_unit_test(a_class_may_wait_for_the_first_pod_and_then_its_provisioner_is_asked),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
