/* Where the copies of a replicated volume go, and what its controller writes. JSON has ' for ". */
#include "kube/volume/replicated.h"
#include "lib/base/str_buffer.h"
#include "lib/port/replica.h"
#include "unit_fixture.h"

#define CLAIMS  "/api/v1/persistentvolumeclaims"
#define VOLUMES "/api/v1/persistentvolumes"
#define NODES   "/api/v1/nodes"
#define RECORDS REPLICATED_VOLUMES_PATH
#define SECRETS "/api/v1/namespaces/kube-system/secrets"
#define THE_POD "/api/v1/namespaces/x/pods/p"
#define OURS    "'machine.keelson.dev/"

#define NODE_WITH(name, size, labels, notes, spec, ready)                                         \
    "{'metadata':{'name':'" name "','uid':'" name "','labels':{" labels "},'annotations':{" OURS  \
    "volumes':'/d/volumes'," OURS "replication':'r'," OURS "has-replicas':'true'" notes           \
    "}},'spec':{" spec "},'status':{'allocatable':{'ephemeral-storage':'" size "'},'conditions':" \
    "[{'type':'Ready','status':'" ready "'}],'nodeInfo':{'containerRuntimeVersion':'r',"          \
    "'osImage':'os'}}}"
#define FAST             "," OURS "fast-failover':'os'"
#define NODE(name, size) NODE_WITH(name, size, "", FAST, "", "True")
#define PAIR             NODE("a", "9Gi") "," NODE("b", "9Gi")
#define CLAIM_WITH(name, size, notes, spec)                                                       \
    "{'apiVersion':'v1','kind':'PersistentVolumeClaim','metadata':{'name':'" name                 \
    "','namespace':'x','uid':'" name "','annotations':{'volume.kubernetes.io/storage-provisioner" \
    "':" OURS "local'" notes "}},'spec':{'storageClassName':'c','resources':{'requests':{"        \
    "'storage':'" size "'}}" spec "}}"
#define NEW_CLAIM(name, size) \
    CLAIM_WITH(name, size, ",'volume.kubernetes.io/selected-node':'a'", "")
#define BOUND_CLAIM CLAIM_WITH("data", "1Gi", "", ",'volumeName':'v'")
#define POD(metadata, spec, more_claims)                                                        \
    "{'apiVersion':'v1','kind':'Pod','metadata':{'name':'p','namespace':'x','uid':'p'" metadata \
    "},'spec':{'volumes':[{'persistentVolumeClaim':{'claimName':'data'}}" more_claims "]" spec  \
    "}}"
#define PLACEMENT "'copies':[{'node':'a'},{'node':'b'}],'deviceBytes':1140850688,'port':29007"
#define VOLUME(notes)                                                                            \
    "{'metadata':{'name':'v','uid':'v','finalizers':[" OURS "local'],'labels':{" OURS            \
    "node':'a'},'annotations':{'pv.kubernetes.io/provisioned-by':" OURS "local'," OURS           \
    "replicated':'true'" notes "}},'spec':{'capacity':{'storage':'1Gi'},'claimRef':{'namespace'" \
    ":'x','name':'data','uid':'data'}},'status':{'phase':'Bound'}}"
#define RECORD(spec, status)                                                                     \
    "{'metadata':{'name':'v','uid':'r','finalizers':[" OURS "replicated']},'spec':{" PLACEMENT   \
    ",'sizeBytes':1073741824,'claim':{'namespace':'x','name':'data'}" spec "},'status':{" status \
    "}}"
#define EPOCH(primary, current, reports)                                                       \
    "'epoch':5,'epochID':'1','nodes':['a','b'],'primary':'" primary "','peerCurrent':" current \
    ",'copies':[" reports "]"
#define SERVES(node, more) "{'node':'" node "','state':'InSync','promoted':true" more "}"
#define CUT                   \
    RECORD(",'primary':'a'",  \
           EPOCH("a", "true", \
                 SERVES("a", "") ",{'node':'b','state':'Disconnected','candidate':true}"))

struct cluster {
    const char *parameters, *class, *nodes, *volumes, *claims, *records, *pods;
};

static char *quoted(const char *text)
{
    static char json[32768];
    STR_MUST_FORMAT(json, sizeof json, "%s", text ? text : "");
    for (char *c = json; *c; c++)
        *c = *c == '\'' ? '"' : *c;
    return json;
}

static void open_with(struct unit_fixture *f, const struct cluster *c)
{
    char class[1024];
    STR_MUST_FORMAT(class, sizeof class,
                    "{'metadata':{'name':'c'},'provisioner':" OURS "local','parameters':{%s}%s}",
                    c->parameters ? c->parameters : "'replicas':'2'", c->class ? c->class : "");
    unit_open(f);
    unit_start(f, local_volumes_start);
    unit_list(f, "/apis/storage.k8s.io/v1/storageclasses", 10, quoted(class));
    unit_list(f, NODES, 10, quoted(c->nodes ? c->nodes : PAIR));
    unit_list(f, RECORDS, 10, quoted(c->records));
    unit_list(f, "/api/v1/pods", 10, quoted(c->pods));
    unit_list(f, VOLUMES "?", 10, quoted(c->volumes));
    unit_list(f, CLAIMS, 10, quoted(c->claims));
    for (int i = 0; i < 8; i++) { /* so that they take no worker */
        struct script_call *patch = unit_write(f, "PATCH", NODES);
        if (patch)
            script_answer(patch, 200, "{}");
        unit_pass(f, 5);
    }
}

static bool has(const struct script_call *c, const char *text)
{
    return c && strstr(c->body, quoted(text));
}

static void accept_write(struct unit_fixture *f, const char *method, const char *path,
                         const char *text)
{
    struct script_call *c = unit_write(f, method, path);
    if (!has(c, text))
        fail_msg("%s %s lacks %s: %s", method, path, text, c ? c->body : "no request");
    script_answer(c, 200, "{}");
    unit_pass(f, 1);
}

static void the_record_and_the_key_come_before_the_volume(void **state)
{
    struct unit_fixture f;
    (void)state;
    open_with(&f,
              &(struct cluster){.nodes = NODE_WITH("a", "9Gi", "", "", "", "True") "," NODE_WITH(
                                    "b", "9Gi", "", "," OURS "encrypt-volumes':'true'", "", "True"),
                                .claims = NEW_CLAIM("data", "1Gi")});
    assert_null(unit_write(&f, "POST", SECRETS));
    assert_true(has(unit_write(&f, "POST", RECORDS), "'encrypted':true"));
    accept_write(&f, "POST", RECORDS, "'new':true");
    assert_null(unit_write(&f, "POST", VOLUMES));
    accept_write(&f, "POST", SECRETS, "'name':'replicated-volume-pvc-data','finalizers'");
    assert_true(has(unit_write(&f, "POST", VOLUMES), OURS "encrypted':'true'"));
    accept_write(&f, "POST", VOLUMES, "'path':'/d/replicated/pvc-data/keelson-data/pvc-data'");
    unit_close(&f);
}

#define ZONE(zone) "'topology.kubernetes.io/zone':'" zone "'"
#define A_AND      NODE("a", "9Gi") ","

static void the_second_node_is_chosen_by_merit(void **state)
{
    static const struct cluster rows[] = {
        {.nodes = A_AND NODE("b", "5Gi") "," NODE("c", "6Gi")},
        {.nodes = A_AND NODE("b", "9Gi") "," NODE_WITH("c", "2Gi", ZONE("z"), "", "", "True")},
        {.nodes = A_AND NODE("c", "2Gi") "," NODE_WITH("b", "9Gi", "'kubernetes.io/arch':'arm64'",
                                                       "", "", "True")},
        {.nodes = A_AND NODE("c", "2Gi") "," NODE_WITH(
             "b", "9Gi", "", "", "'taints':[{'key':'k','effect':'NoSchedule'}]", "True")},
        {.nodes = A_AND NODE_WITH("c", "2Gi", "'k':'v'", "", "", "True") "," NODE("b", "9Gi"),
         .pods = POD("", ",'nodeSelector':{'k':'v'}", "")},
    };
    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct unit_fixture f;
        struct cluster c = rows[i];
        c.claims = NEW_CLAIM("data", "1Gi");
        open_with(&f, &c);
        if (!has(unit_write(&f, "POST", RECORDS), "[{'node':'a'},{'node':'c'}]"))
            fail_msg("row %zu: %s", i, f.events);
        unit_close(&f);
    }
}

static void the_claims_of_one_pod_get_one_pair_and_two_ports(void **state)
{
    struct unit_fixture f;
    char first[sizeof f.s.calls[0].body];
    (void)state;
    open_with(&f, &(struct cluster){
                      .nodes = A_AND NODE("b", "9Gi") "," NODE("c", "9Gi"),
                      .claims = NEW_CLAIM("data", "1Gi") "," NEW_CLAIM("log", "1Gi"),
                      .pods = POD("", "", ",{'persistentVolumeClaim':{'claimName':'log'}}")});
    STR_MUST_FORMAT(first, sizeof first, "%.12s",
                    strstr(unit_write(&f, "POST", RECORDS)->body, "\"port\""));
    accept_write(&f, "POST", RECORDS, "[{'node':'a'},{'node':'b'}]");
    assert_false(has(unit_write(&f, "POST", RECORDS), first));
    accept_write(&f, "POST", RECORDS, "[{'node':'a'},{'node':'b'}]");
    unit_close(&f);
}

static void a_claim_is_told_what_is_missing(void **state)
{
    static const struct {
        struct cluster c;
        const char *why;
    } rows[] = {
        {{.parameters = "'replicas':'3'"}, "parameter replicas must be"},
        {{.nodes = NODE("a", "9Gi")}, "no other node for the second copy"},
        {{.nodes = NODE("a", "1Gi") "," NODE("b", "9Gi")}, "node a has 1Gi left for volumes"},
        {{.nodes = A_AND NODE("b", "1Gi")}, "(1 without enough free storage)"},
        {{.nodes = A_AND NODE("b", "2Gi"), .records = RECORD("", "")}, "1 without enough free"},
        {{.nodes = A_AND NODE_WITH("b", "9Gi", "", "", "", "False") "," NODE_WITH(
              "c", "9Gi", "", "", "'unschedulable':true", "True")},
         "2 not ready or cordoned"},
        {{.class = ",'allowedTopologies':[{'matchLabelExpressions':[{'key':'k','values':['v']}]}]"},
         "outside the class"},
    };
    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct unit_fixture f;
        struct cluster c = rows[i].c;
        c.claims = NEW_CLAIM("new", "1Gi");
        open_with(&f, &c);
        if (unit_write(&f, "PUT", "/api/v1/namespaces/x/")) /* it goes back to the scheduler */
            accept_write(&f, "PUT", "/api/v1/namespaces/x/", "");
        if (unit_write(&f, "POST", RECORDS) || !strstr(f.events, rows[i].why))
            fail_msg("row %zu: %s", i, f.events);
        unit_close(&f);
    }
}

static void two_claims_are_not_promised_the_same_second_disk(void **state)
{
    struct unit_fixture f;
    (void)state;
    open_with(&f, &(struct cluster){.nodes = A_AND NODE("b", "2Gi"),
                                    .claims = NEW_CLAIM("one", "1Gi") "," NEW_CLAIM("two", "1Gi")});
    accept_write(&f, "POST", RECORDS, "{'node':'b'}");
    assert_null(unit_write(&f, "POST", RECORDS));
    unit_event(&f, NODES, "ADDED", quoted(NODE("c", "2Gi")));
    unit_pass(&f, 1000);
    accept_write(&f, "POST", RECORDS, "{'node':'c'}");
    unit_close(&f);
}

static void a_clone_begins_on_the_node_of_its_source(void **state)
{
    struct unit_fixture f;
    (void)state;
    open_with(&f, &(struct cluster){
                      .volumes = VOLUME(""),
                      .records = RECORD(",'primary':'a'", ""),
                      .claims = BOUND_CLAIM "," CLAIM_WITH(
                          "clone", "1Gi", "",
                          ",'dataSource':{'kind':'PersistentVolumeClaim','name':'data'},"
                          "'dataSourceRef':{'kind':'PersistentVolumeClaim','name':'data'}")});
    accept_write(&f, "POST", RECORDS, "'primary':'a'");
    accept_write(&f, "POST", SECRETS, "pvc-clone");
    accept_write(&f, "POST", VOLUMES, OURS "clone-of':'v'");
    unit_close(&f);
}

static void a_lost_record_comes_back_without_being_new(void **state)
{
    struct unit_fixture f;
    (void)state;
    open_with(&f, &(struct cluster){
                      .volumes = VOLUME("," OURS "placement':'{\\'copies\\':[{\\'node\\':\\'b\\'},{"
                                        "\\'node\\':\\'a\\'}],\\'deviceBytes\\':2147483648,"
                                        "\\'port\\':29007}'"),
                      .claims = BOUND_CLAIM});
    assert_false(has(unit_write(&f, "POST", RECORDS), "'new'"));
    accept_write(&f, "POST", RECORDS,
                 "[{'node':'b'},{'node':'a'}],'deviceBytes':2147483648,'port':29007,'primary':'a'");
    unit_close(&f);
}

static void a_lost_key_is_replaced_only_if_nothing_is_encrypted(void **state)
{
    static const char *const records[] = {RECORD(",'primary':'a'", ""),
                                          RECORD(",'primary':'a','encrypted':true", "")};
    (void)state;
    for (size_t encrypted = 0; encrypted < 2; encrypted++) {
        struct unit_fixture f;
        open_with(&f, &(struct cluster){.records = records[encrypted]});
        accept_write(&f, "PUT", RECORDS "/v/status", "It has no PersistentVolume");
        unit_list(&f, SECRETS, 10, "");
        unit_pass(&f, 100);
        assert_int_equal(has(unit_write(&f, "PUT", RECORDS), "Its key is missing"), encrypted);
        assert_int_equal(!unit_write(&f, "POST", SECRETS), encrypted);
        unit_close(&f);
    }
}

#define TOLERATES(seconds) \
    ",'nodeName':'a','tolerations':[{'key':'node.kubernetes.io/unreachable'" seconds "}]"
#define TAINTED_FOR_100_S                                                                       \
    NODE_WITH("a", "9Gi", "", FAST,                                                             \
              "'taints':[{'key':'node.kubernetes.io/unreachable','timeAdded':'2023-11-14T22:11" \
              ":40Z'}]",                                                                        \
              "Unknown")                                                                        \
    "," NODE("b", "9Gi")

static void only_what_the_owner_has_asked_for_delays_a_failover(void **state)
{
    static const struct {
        struct cluster c;
        bool moves;
    } rows[] = {
        {{.pods = POD("", TOLERATES(",'tolerationSeconds':300"), "")}, true},
        {{.pods = POD("", TOLERATES(""), "")}, false},
        {{.pods = POD("", TOLERATES(",'tolerationSeconds':90"), "")}, false},
        {{.pods = POD("", TOLERATES(",'tolerationSeconds':90"), ""), .nodes = TAINTED_FOR_100_S},
         true},
        {{.pods = POD("", TOLERATES(",'tolerationSeconds':110"), ""), .nodes = TAINTED_FOR_100_S},
         false},
        {{.pods = POD("", ",'nodeName':'a'", ""),
          .nodes = NODE_WITH("a", "9Gi", "", "", "", "True") "," NODE("b", "9Gi")},
         false},
        {{.pods = POD("", ",'nodeName':'a'", ""),
          .nodes = NODE_WITH("a", "9Gi", "", FAST "," OURS "behind-nat':'true'", "",
                             "True") "," NODE("b", "9Gi")},
         true},
        {{.pods = POD("", ",'nodeName':'a'", ",{'persistentVolumeClaim':{'claimName':'local'}}")},
         false},
    };
    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct unit_fixture f;
        struct cluster c = rows[i].c;
        c.records = CUT;
        c.claims = BOUND_CLAIM "," CLAIM_WITH("local", "1Gi", "", ",'volumeName':'l'");
        c.volumes = VOLUME("") ",{'metadata':{'name':'l'},'spec':{'nodeAffinity':{'required':{"
                               "'nodeSelectorTerms':[{'matchFields':[{'key':'metadata.name',"
                               "'operator':'In','values':['a']}]}]}}}}";
        open_with(&f, &c);
        if (!has(unit_write(&f, "PUT", RECORDS),
                 rows[i].moves ? "'primary':'b'" : "until pod p is"))
            fail_msg("row %zu", i);
        unit_close(&f);
    }
}

static void a_toleration_of_the_template_is_the_pods_own(void **state)
{
    struct unit_fixture f;
    (void)state;
    open_with(&f, &(struct cluster){
                      .records = CUT,
                      .claims = BOUND_CLAIM,
                      .pods = POD(",'ownerReferences':[{'controller':true,'kind':'StatefulSet',"
                                  "'name':'db','uid':'db'}]",
                                  TOLERATES(",'tolerationSeconds':300"), "")});
    accept_write(&f, "PUT", RECORDS, "");
    unit_list(&f, "/apis/apps/v1/statefulsets", 10,
              quoted("{'metadata':{'name':'db','namespace':'x'},'spec':{'template':{'spec':{"
                     "'a':0" TOLERATES(",'tolerationSeconds':300") "}}}}"));
    unit_pass(&f, 1000);
    accept_write(&f, "PUT", RECORDS "/v/status", "because it tolerates an unreachable node");
    unit_close(&f);
}

static void the_volume_moves_before_its_pods_are_deleted(void **state)
{
    struct unit_fixture f;
    (void)state;
    open_with(&f, &(struct cluster){
                      .nodes = TAINTED_FOR_100_S,
                      .records = RECORD(",'primary':'b'", EPOCH("b", "false", SERVES("b", ""))),
                      .volumes = VOLUME(""),
                      .claims = BOUND_CLAIM,
                      .pods = POD("", ",'nodeName':'a'", "")});
    accept_write(&f, "PUT", RECORDS "/v/status", "Degraded");
    assert_null(unit_write(&f, "PATCH", THE_POD));
    assert_false(has(unit_write(&f, "PUT", VOLUMES), "'values':['a']"));
    accept_write(&f, "PUT", VOLUMES, OURS "node':'b'");
    assert_null(unit_write(&f, "DELETE", THE_POD));
    accept_write(&f, "PATCH", THE_POD, "DisruptionTarget");
    accept_write(&f, "DELETE", THE_POD, "'gracePeriodSeconds':0");
    unit_close(&f);
}

static void the_pods_of_another_claim_of_that_name_stay(void **state)
{
    struct unit_fixture f;
    (void)state;
    open_with(&f, &(struct cluster){
                      .nodes = TAINTED_FOR_100_S,
                      .records = RECORD(",'primary':'b'", EPOCH("b", "false", SERVES("b", ""))),
                      .claims = CLAIM_WITH("data", "1Gi", "", ",'volumeName':'other'"),
                      .pods = POD("", ",'nodeName':'a'", "")});
    accept_write(&f, "PUT", RECORDS "/v/status", "Degraded");
    assert_null(unit_write(&f, "PATCH", THE_POD));
    unit_close(&f);
}

#define NEEDS(bytes) \
    RECORD(",'primary':'a'", EPOCH("a", "false", SERVES("a", ",'neededBytes':" #bytes)))

static void the_primary_gets_room_within_bounds(void **state)
{
    static const struct {
        struct cluster c;
        const char *text;
    } rows[] = {
        {{.records = NEEDS(2147483647)}, "'deviceBytes':2147483648"},
        {{.records = NEEDS(3147483648)}, "'growthError':'that is more than twice"},
        {{.records = NEEDS(2147483648), .nodes = A_AND NODE("b", "2Gi")},
         "'growthError':'node b has"},
        {{.records = RECORD(",'growthError':'old','primary':'a'", "")}, "'name':'data'},'primary'"},
    };
    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct unit_fixture f;
        struct cluster c = rows[i].c;
        c.volumes = VOLUME("");
        open_with(&f, &c);
        accept_write(&f, "PUT", RECORDS, rows[i].text);
        unit_close(&f);
    }
}

static void a_volume_whose_claim_went_during_provisioning_is_erased(void **state)
{
    struct unit_fixture f;
    (void)state;
    open_with(&f, &(struct cluster){.records = RECORD(",'new':true", "")});
    accept_write(&f, "PUT", RECORDS, "'deletion':'Erase'");
    unit_close(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_record_and_the_key_come_before_the_volume),
        cmocka_unit_test(the_second_node_is_chosen_by_merit),
        cmocka_unit_test(the_claims_of_one_pod_get_one_pair_and_two_ports),
        cmocka_unit_test(a_claim_is_told_what_is_missing),
        cmocka_unit_test(two_claims_are_not_promised_the_same_second_disk),
        cmocka_unit_test(a_clone_begins_on_the_node_of_its_source),
        cmocka_unit_test(a_lost_record_comes_back_without_being_new),
        cmocka_unit_test(a_lost_key_is_replaced_only_if_nothing_is_encrypted),
        cmocka_unit_test(only_what_the_owner_has_asked_for_delays_a_failover),
        cmocka_unit_test(a_toleration_of_the_template_is_the_pods_own),
        cmocka_unit_test(the_volume_moves_before_its_pods_are_deleted),
        cmocka_unit_test(the_pods_of_another_claim_of_that_name_stay),
        cmocka_unit_test(the_primary_gets_room_within_bounds),
        cmocka_unit_test(a_volume_whose_claim_went_during_provisioning_is_erased),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
