/* Pairs of a backup and a current state, for in_place_test.c. Both have the namespace n. */
#ifndef IN_PLACE_CASES_H
#define IN_PLACE_CASES_H

#include <stddef.h>

struct merge_object {
    const char *key;
    const char *backup, *current; /* JSON members, with ' for "; NULL: absent */
    const char *result; /* words that it has, or lacks if they start with !; NULL: absent */
};

struct merge_case {
    const char *name, *report;
    struct merge_object objects[9];
};

#define UID(uid) "'metadata':{'uid':'" uid "'}"
#define OWNED(uid, version, kind, name, owner)                                                 \
    "'metadata':{'uid':'" uid "','ownerReferences':[{'controller':true,'apiVersion':'" version \
    "','kind':'" kind "','name':'" name "','uid':'" owner "'}]}"
#define OF_WEB(uid, owner)       OWNED(uid, "apps/v1", "Deployment", "web", owner)
#define OF_CRON(uid)             OWNED(uid, "batch/v1", "CronJob", "cron", "C")
#define SPEC(replicas, template) ",'spec':{'replicas':" #replicas ",'template':'" template "'}"
#define ON_NODE                  ",'spec':{'nodeName':'a'}"
#define WEB_POD(set, owner)      OWNED("P", "apps/v1", "ReplicaSet", set, owner) ON_NODE
#define DB_SET(policy)                                                \
    UID("S")                                                          \
    ",'spec':{'volumeClaimTemplates':[{'metadata':{'name':'v-1'}}],'" \
    "persistentVolumeClaimRetentionPolicy':{'whenScaled':'" policy "'}}"
#define DB_POD                                      \
    OWNED("P", "apps/v1", "StatefulSet", "db", "S") \
    ",'spec':{'nodeName':'a','volumes':[{'persistentVolumeClaim':{'claimName':'v-1-db-0'}}]}"
#define DB_CLAIM(uid)  UID(uid) ",'spec':{'volumeName':'" uid "'}"
#define DB_VOLUME(uid) "'spec':{'claimRef':{'namespace':'n','name':'v-1-db-0','uid':'" uid "'}}"
#define COMPLETE       ",'status':{'conditions':[{'type':'Complete','status':'True'}]}"
#define TOKEN(text)                                                                  \
    "'metadata':{'annotations':{'kubernetes.io/service-account.name':'recreated'}}," \
    "'type':'kubernetes.io/service-account-token','data':{'token':'" text "'}"
#define SLICE(text)                                                                          \
    "'metadata':{'labels':{'kubernetes.io/service-name':'web','endpointslice.kubernetes.io/" \
    "managed-by':'endpointslice-controller.k8s.io'}},'endpoints':'" text "'"
#define BOTH(text) text, text
#define THEN_NOW   "'data':'then'", "'data':'now'"

#define WEB_KEY      "/apps/deployments/n/web"
#define DB_KEY       "/apps/statefulsets/n/db"
#define DB_CLAIM_KEY "/core/persistentvolumeclaims/n/v-1-db-0"

static const struct merge_case merge_cases[] = {
    {"the replaced pods of an unchanged workload continue",
     "",
     {{WEB_KEY, BOTH(UID("D") SPEC(1, "a")), ""},
      {"/apps/replicasets/n/a", BOTH(OF_WEB("R", "D")), ""},
      {"/core/pods/n/old", WEB_POD("a", "R"), NULL, NULL},
      {"/core/pods/n/new", NULL, WEB_POD("a", "R"), "!deletion"}}},
    {"a recreated workload keeps its pods",
     "Deployment n/web ScalesDown;",
     {{WEB_KEY, UID("D1") SPEC(1, "a"), UID("D2") SPEC(2, "a"), "D1"},
      {"/apps/replicasets/n/a", OF_WEB("R1", "D1"), OF_WEB("R2", "D2"), "R1 D1"},
      {"/core/pods/n/p", NULL, WEB_POD("a", "R2"), "R1 !deletion"}}},
    {"a Deployment rolls back by its strategy",
     "Deployment n/web Restarts;",
     {{WEB_KEY, UID("D") SPEC(3, "a"), UID("D") SPEC(3, "b"), ""},
      {"/apps/replicasets/n/a", OF_WEB("A", "D") SPEC(3, "a"), NULL, ":0 !:3"},
      {"/apps/replicasets/n/b", NULL, OF_WEB("B", "D") SPEC(3, "b"), ":3"},
      {"/core/pods/n/p", NULL, WEB_POD("b", "B"), "!deletion"},
      {"/core/pods/n/q", NULL, WEB_POD("b", "B"), "!deletion"}}},
    {"a workload with another selector stops",
     "Deployment n/web Stops;",
     {{WEB_KEY, UID("D1") ",'spec':{'selector':1}", UID("D2"), "D1"},
      {"/apps/replicasets/n/a", NULL, OF_WEB("R", "D2"), NULL},
      {"/core/pods/n/p", NULL, WEB_POD("a", "R"), "deletion"}}},
    {"owners of any kind count",
     "Goose n/b Stops;",
     {{"/x.io/ducks/n/b", BOTH(UID("X")), ""},
      {"/x.io/geese/n/a", BOTH(UID("A")), ""},
      {"/x.io/geese/n/b", NULL, UID("B"), NULL},
      {"/core/nodes/a", NULL, UID("N"), ""},
      {"/core/pods/n/a", NULL, OWNED("P", "x.io/v1", "Goose", "a", "A") ON_NODE, "!deletion"},
      {"/core/pods/n/b", NULL, OWNED("Q", "x.io/v1", "Goose", "b", "B") ON_NODE, "deletion"},
      {"/core/pods/n/static", NULL, OWNED("M", "v1", "Node", "a", "N") ON_NODE, "!deletion"}}},
    {"a newer namespace outlasts its running pods",
     "StatefulSet shop/db Stops;",
     {{"/core/namespaces/shop", NULL, "", "deletion Terminating kubernetes"},
      {"/core/namespaces/idle", NULL, "", NULL},
      {"/apps/statefulsets/shop/db", NULL, DB_SET(""), NULL},
      {"/core/pods/shop/db-0", NULL, DB_POD, "deletion stopped-by-restore"},
      {"/core/pods/idle/unscheduled", NULL, "", NULL}}},
    {"a pod of the backup replaces no running one",
     "Pod n/a NameInUse;Pod n/b RunsAgain;",
     {{"/core/pods/n/a", UID("then") ON_NODE, UID("now") ON_NODE, "now !deletion"},
      {"/core/pods/n/b", "'status':{'podIP':'x'}" ON_NODE, NULL, "Pending !podIP"}}},
    {"a scale-down erases no volume",
     "",
     {{DB_KEY, DB_SET("Delete"), DB_SET("Retain"), ""},
      {DB_CLAIM_KEY, BOTH(DB_CLAIM("a")), ""},
      {"/core/persistentvolumes/a", BOTH(DB_VOLUME("a")), "Retain"}}},
    {"a claim that was leaving with its pod stays for the next one",
     "",
     {{DB_KEY, BOTH(DB_SET("Delete")), ""},
      {"/core/pods/n/db-0", NULL, DB_POD, "!deletion"},
      {DB_CLAIM_KEY, OWNED("a", "v1", "Pod", "db-0", "gone") ",'spec':{'volumeName':'a'}",
       DB_CLAIM("a"), "!gone"},
      {"/core/persistentvolumes/a", BOTH(DB_VOLUME("a")), "Retain"}}},
    {"a terminating claim does not take the volume from its successor",
     "",
     {{DB_KEY, BOTH(DB_SET("")), ""},
      {"/core/pods/n/db-0", NULL, DB_POD, "!deletion"},
      {DB_CLAIM_KEY,
       "'metadata':{'uid':'then','deletionTimestamp':'x'},'spec':{'volumeName':'now'}",
       DB_CLAIM("now"), "!deletion"},
      {"/core/persistentvolumes/now", DB_VOLUME("then"), DB_VOLUME("now"), "!then Retain"}}},
    {"a pod stops if its claim gets its former volume",
     "StatefulSet n/db Restarts;",
     {{DB_KEY, BOTH(DB_SET("")), ""},
      {"/core/pods/n/db-0", NULL, DB_POD, "deletion"},
      {DB_CLAIM_KEY, DB_CLAIM("then"), DB_CLAIM("now"), "then"},
      {"/core/persistentvolumes/then", BOTH(DB_VOLUME("then")), "!Retain"},
      {"/core/persistentvolumes/now", NULL, DB_VOLUME("now"), "Retain"}}},
    {"but not for one that was erased",
     "",
     {{DB_KEY, BOTH(UID("S")), ""},
      {"/core/pods/n/db-0", NULL, DB_POD, "!deletion"},
      {DB_CLAIM_KEY, DB_CLAIM("then"), DB_CLAIM("now"), "now"},
      {"/core/persistentvolumes/then", DB_VOLUME("then"), NULL, NULL}}},
    {"a StatefulSet keeps a newer claim between two pods",
     "",
     {{DB_KEY, BOTH(DB_SET("")), ""},
      {DB_CLAIM_KEY, NULL, DB_CLAIM("now"), "now"},
      {"/core/persistentvolumeclaims/n/other-db-0", NULL, DB_CLAIM("x"), NULL}}},
    {"Jobs continue or run again",
     "Job n/deleted RunsAgain;Job n/ended RunsAgain;",
     {{"/batch/jobs/n/deleted", UID("J"), NULL, ""},
      {"/batch/jobs/n/done", UID("J") COMPLETE, NULL, "Complete"},
      {"/batch/jobs/n/ended", UID("J"), UID("J") COMPLETE, "!Complete"},
      {"/batch/jobs/n/running", UID("J"), UID("J") ",'status':{'succeeded':2}", "succeeded"}}},
    {"a Job with less parallelism loses pods",
     "Job n/j ScalesDown;",
     {{"/batch/jobs/n/j", UID("J"), UID("J") ",'spec':{'parallelism':2}", "!parallelism"},
      {"/core/pods/n/p", NULL, OWNED("P", "batch/v1", "Job", "j", "J") ON_NODE, "!deletion"}}},
    {"nothing runs again in a namespace that was being deleted",
     "",
     {{"/core/namespaces/old", "'metadata':{'deletionTimestamp':'x'}", NULL, "deletion"},
      {"/core/pods/old/p", UID("P") ON_NODE, NULL, NULL},
      {"/batch/jobs/old/j", UID("J"), NULL, ""},
      {"/batch/cronjobs/old/c", UID("C"), NULL, ""}}},
    {"a CronJob repeats nothing",
     "CronJob n/deleted MayRunAgain;",
     {{"/batch/cronjobs/n/cron", UID("C"), UID("C") ",'status':'now'", "now"},
      {"/batch/cronjobs/n/deleted", UID("X"), NULL, ""},
      {"/batch/jobs/n/old", OF_CRON("J1"), NULL, NULL},
      {"/batch/jobs/n/new", NULL, OF_CRON("J2"), ""},
      {"/core/pods/n/p", NULL, OWNED("P", "batch/v1", "Job", "new", "J2") ON_NODE, "!deletion"}}},
    {"what describes running pods stays current",
     "",
     {{"/core/services/n/web", BOTH(""), ""},
      {"/discovery.k8s.io/endpointslices/n/a", SLICE("then"), NULL, NULL},
      {"/discovery.k8s.io/endpointslices/n/b", NULL, SLICE("now"), "now"},
      {"/discovery.k8s.io/endpointslices/n/manual", THEN_NOW, "then"},
      {"/coordination.k8s.io/leases/n/leader", THEN_NOW, "now"},
      {"/policy/poddisruptionbudgets/n/web", BOTH("'status':{'disruptionsAllowed':1}"), ":0"},
      {"/core/pods/n/p", BOTH(UID("P") ON_NODE), "!deletion"},
      {"/resource.k8s.io/resourceclaims/n/gpu", "", "'status':{'reservedFor':['P']}",
       "reservedFor"}}},
    {"no former CA is published",
     "",
     {{"/core/configmaps/n/kube-root-ca.crt", THEN_NOW, "now"},
      {"/core/configmaps/deleted/kube-root-ca.crt", "", NULL, NULL},
      {"/core/configmaps/kube-public/cluster-info", THEN_NOW, "now"},
      {"/core/configmaps/kube-system/extension-apiserver-authentication", THEN_NOW, "now"},
      {"/certificates.k8s.io/clustertrustbundles/kubernetes.io:kube-apiserver-serving:a", "", NULL,
       NULL},
      {"/core/configmaps/n/cluster-info", THEN_NOW, "then"}}},
    {"tokens stay valid, or revoked",
     "Secret n/deleted NewToken;ServiceAccount n/deleted NewUID;",
     {{"/core/secrets/n/renewed", TOKEN("then"), TOKEN("now"), "now"},
      {"/core/secrets/n/deleted", TOKEN("then"), NULL, "!then"},
      {"/core/secrets/n/opaque", THEN_NOW, "then"},
      {"/core/serviceaccounts/n/deleted", UID("then"), NULL, "uid !then"},
      {"/core/serviceaccounts/n/recreated", UID("then"), UID("now"), "now"}}},
    {0},
};

#endif
