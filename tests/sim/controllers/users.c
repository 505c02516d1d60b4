/* See users.h. */
#include "tests/sim/controllers/users.h"

#include <stdlib.h>

#include "tests/sim/controllers/requests.h"

#define NAMESPACES "/api/v1/namespaces"

enum { USERS = 6, STEPS = 30, MAX_REPLICAS = 4 };

/* A write is repeated until it has a final response, so its earlier attempts may arrive late. To
 * make them harmless, a patch tests `serial`, and each Deployment has a new name. */
static struct user {
    int number;
    const char *name; /* of its last Deployment, or NULL */
    bool exists, may_return;
    long long serial, replicas, version, revision;
} users[USERS];

static int64_t period_ns, end_ns;

static const char *collection(const struct user *u, const char *group, const char *resource)
{
    return sim_text("%s/namespaces/shop%d/%s", group, u->number % 2, resource);
}

/* ---- the Deployment ---- */

static const char *deployment_path(const struct user *u)
{
    return sim_text("%s/%s", collection(u, "/apis/apps/v1", "deployments"), u->name);
}

static const char *try_request(const char *method, const char *path, const char *yaml,
                               struct response *ret_response)
{
    *ret_response = request(method, path, yaml);
    return response_is_final(*ret_response) ? NULL : owner_failure(path, *ret_response);
}

/* `if_repeated` is the status that an earlier attempt explains. Returns whether there was one. */
static bool write_deployment(const char *method, const char *path, const char *yaml,
                             int if_repeated)
{
    struct response r;
    int attempts = 0;
    UNTIL((attempts++, try_request(method, path, yaml, &r)));
    if (r.status / 100 != 2 && (attempts == 1 || r.status != if_repeated))
        sim_fail("%s %s: %d %s", method, path, r.status, r.message);
    return attempts > 1;
}

static void check_deployment(struct user *u)
{
    struct response r;
    if (!u->exists && (!u->name || u->may_return))
        return;
    UNTIL(try_request("GET", deployment_path(u), "", &r));
    if (r.status != (u->exists ? 200 : 404))
        sim_fail("%s was %s, but a read returns %d", u->name, u->exists ? "created" : "deleted",
                 r.status);
    if (!u->exists)
        return;
    const long long replicas = json_path_i64(r.body, "spec.replicas", -1),
                    version =
                        atoll(json_path_cstr(r.body, "spec.template.metadata.annotations.version"));
    if (replicas != u->replicas || version != u->version)
        sim_fail("%s has %lld replicas of version %lld, not %lld of %lld", u->name, replicas,
                 version, u->replicas, u->version);
    if (revision_of(r.body) < u->revision)
        sim_fail("%s went back from revision %lld", u->name, u->revision);
    u->revision = revision_of(r.body);
}

static void create_deployment(struct user *u)
{
    *u = (struct user){.number = u->number,
                       .name = owner_new_name("app"),
                       .exists = true,
                       .replicas = (long long)sim_below(MAX_REPLICAS + 1)};
    const char *labels = sim_text("{app: app%d, name: %s}", u->number, u->name);
    const char *yaml = sim_text("metadata: {name: %s, annotations: {serial: '0'}}\n"
                                "spec: {replicas: %lld, selector: {matchLabels: %s}, template: {\n"
                                "  metadata: {labels: %s, annotations: {version: '0'}},\n"
                                "  spec: {automountServiceAccountToken: false,\n"
                                "    containers: [{name: main, image: 'app:1'}]}}}",
                                u->name, u->replicas, labels, labels);
    u->may_return =
        write_deployment("POST", collection(u, "/apis/apps/v1", "deployments"), yaml, 409);
}

static void patch_deployment(struct user *u, const char *field, const char *value)
{
    const char *yaml =
        sim_text("[{op: replace, path: %s, value: %s},"
                 " {op: test, path: /metadata/annotations/serial, value: '%lld'},"
                 " {op: replace, path: /metadata/annotations/serial, value: '%lld'}]",
                 field, value, u->serial, u->serial + 1);
    u->serial++;
    write_deployment("PATCH", deployment_path(u), yaml, 422);
}

static void change_deployment(struct user *u)
{
    if (!u->exists) {
        create_deployment(u);
    } else if (sim_chance(4)) {
        write_deployment("DELETE", deployment_path(u), "", 404);
        u->exists = false;
    } else if (sim_chance(2)) {
        u->replicas = (long long)sim_below(MAX_REPLICAS + 1);
        patch_deployment(u, "/spec/replicas", sim_text("%lld", u->replicas));
    } else {
        patch_deployment(u, "/spec/template/metadata/annotations/version",
                         sim_text("'%lld'", ++u->version));
    }
    check_deployment(u);
}

/* ---- other objects: there are few names, so each is created and deleted again and again ---- */

static void create_or_delete(const char *path, const char *name, const char *fields)
{
    if (sim_chance(3))
        request("DELETE", sim_text("%s/%s?propagationPolicy=Background", path, name), "");
    else
        request("POST", path, sim_text("metadata: {name: %s}\n%s", name, fields));
}

static void change_service(struct user *u)
{
    create_or_delete(collection(u, "/api/v1", "services"), sim_text("app%d", u->number),
                     sim_text("spec: {selector: {app: app%d}, ports: [{port: 80}]}", u->number));
}

static void change_config_map(struct user *u)
{
    (void)u;
    create_or_delete(NAMESPACES "/counted/configmaps", sim_text("config%d", (int)sim_below(16)),
                     "");
}

static void change_claim(struct user *u)
{
    create_or_delete(collection(u, "/api/v1", "persistentvolumeclaims"),
                     sim_text("data%d", (int)sim_below(6)),
                     "spec: {storageClassName: '', accessModes: [ReadWriteOnce],\n"
                     "  resources: {requests: {storage: 1Gi}}}");
}

static void change_volume(struct user *u)
{
    (void)u;
    create_or_delete("/api/v1/persistentvolumes", sim_text("data%d", (int)sim_below(6)),
                     "spec: {accessModes: [ReadWriteOnce], capacity: {storage: 1Gi},\n"
                     "  hostPath: {path: /data}}");
}

static void change_job(struct user *u)
{
    create_or_delete(
        collection(u, "/apis/batch/v1", "jobs"), sim_text("work%d", u->number),
        sim_text("spec: {completions: %d, parallelism: 2, backoffLimit: 1000, template: {spec: {\n"
                 "  restartPolicy: Never, automountServiceAccountToken: false,\n"
                 "  containers: [{name: main, image: 'app:1', args: [exit=1500]}]}}}",
                 JOB_COMPLETIONS));
}

/* At the end of each period, all users change the same kind of object at once. */
static void work(void *ctx)
{
    static void (*const changes[])(struct user *u) = {
        change_deployment, change_deployment, change_deployment, change_service,
        change_claim,      change_volume,     change_job};
    static void (*const rushes[])(struct user *u) = {change_config_map, change_claim,
                                                     change_config_map, change_volume};
    while (sim.now_ns < end_ns) {
        const int64_t delay_ns = (int64_t)sim_below((uint64_t)period_ns),
                      rush_ns = period_ns - sim.now_ns % period_ns;
        task_sleep(delay_ns < rush_ns ? delay_ns : rush_ns);
        (delay_ns < rush_ns ? DRAW(changes) : rushes[sim.now_ns / period_ns % COUNT(rushes)])(ctx);
    }
}

void users_create_namespaces(void)
{
    request_create(NAMESPACES, "metadata: {name: shop0}");
    request_create(NAMESPACES, "metadata: {name: shop1}");
    request_create(NAMESPACES, "metadata: {name: counted}");
    request_create(NAMESPACES "/shop0/resourcequotas",
                   "{metadata: {name: many}, spec: {hard: {count/pods: 900}}}");
    request_create(
        NAMESPACES "/counted/resourcequotas",
        sim_text("{metadata: {name: few}, spec: {hard: {configmaps: %d}}}", CONFIG_MAP_QUOTA));
}

void users_run(int64_t duration_ns)
{
    struct task *tasks[USERS];
    period_ns = 3 * duration_ns / STEPS;
    end_ns = sim.now_ns + duration_ns;
    for (int i = 0; i < USERS; i++) {
        users[i].number = i;
        tasks[i] = task_start(work, &users[i]);
    }
    for (int i = 0; i < USERS; i++)
        task_join(tasks[i]);
}

void users_check(void)
{
    for (int i = 0; i < USERS; i++)
        check_deployment(&users[i]);
}
