/*
 * A load on one whole node, for callgrind to count: see tests/sim/instructions_test.py. For each
 * sample of an operation, callgrind writes a profile with the title "NAME TIMES".
 *
 *   instructions_sim PROGRAM [OPERATION...] [trace=1]
 */
#include <stdio.h>
#include <stdlib.h>
#include <valgrind/callgrind.h>

#include "lib/codec/condition.h"
#include "tests/sim/runtime/host/containers.h"
#include "tests/sim/world/api.h"

#define DATA_DIR    "/var/lib/keelson"
#define CONFIG_MAPS "/api/v1/namespaces/default/configmaps"
#define PODS        "/api/v1/namespaces/default/pods"
#define WATCHED     "/api/v1/namespaces/kube-public/configmaps"

enum { NODE = 0, CLIENTS = 32, OBJECTS = 300, DATA_BYTES = 1000, WATCHERS = 30, PATIENCE_S = 60 };
enum { SAMPLES = 9 };     /* about one in five takes a tenth more */
enum { FEW_SAMPLES = 3 }; /* of an operation that hardly varies, without EXHAUSTIVE */

struct operation {
    const char *name;
    void (*perform)(struct world_api *api, unsigned serial);
    unsigned times, clients;
    unsigned results; /* that each time counts for; 0: one */
    void (*prepare)(void);
    bool varies;
};

static struct {
    struct world_api *apis[CLIENTS]; /* each keeps its connection */
    const struct operation *operation;
    unsigned serial, last_serial, config_maps, events;
    char data[DATA_BYTES + 1];
} run;

/* ---- requests ---- */

static struct response send_checked(struct world_api *api, const struct client_request *request)
{
    const struct response r = world_send(api, request);
    if (r.status < 200 || r.status > 299)
        sim_fail("%s %s: %d %s", request->method, request->path, r.status, r.message);
    return r;
}

static struct response request(struct world_api *api, const char *method, const char *path,
                               const char *body)
{
    return send_checked(
        api, &(struct client_request){.method = method, .path = path, .body = str_of(body)});
}

static const char *config_map(const char *prefix, unsigned number, unsigned round)
{
    return sim_text("{\"apiVersion\":\"v1\",\"kind\":\"ConfigMap\",\"metadata\":{\"name\":"
                    "\"%s-%u\"},\"data\":{\"round\":\"%u\",\"x\":\"%s\"}}",
                    prefix, number, round, run.data);
}

static const char *pod(unsigned number, const char *scheduler)
{
    return sim_text(
        "{\"apiVersion\":\"v1\",\"kind\":\"Pod\",\"metadata\":{\"name\":\"%s-%u\",\"labels\":{"
        "\"app\":\"web\",\"pod-template-hash\":\"5d9c7f6b8\",\"tier\":\"front\"},\"annotations\":{"
        "\"example.com/revision\":\"7\"}},\"spec\":{\"schedulerName\":\"%s\",\"containers\":[{"
        "\"name\":\"web\",\"image\":\"web:1\",\"ports\":[{\"name\":\"http\",\"containerPort\":8080}"
        "],\"env\":[{\"name\":\"LANGUAGE\",\"value\":\"hello\"},{\"name\":\"POD_NAME\","
        "\"valueFrom\":{\"fieldRef\":{\"fieldPath\":\"metadata.name\"}}}],\"resources\":{"
        "\"requests\":{\"cpu\":\"100m\",\"memory\":\"64Mi\"},\"limits\":{\"cpu\":\"500m\","
        "\"memory\":\"128Mi\"}},\"readinessProbe\":{\"exec\":{\"command\":[\"ready\"]}},"
        "\"livenessProbe\":{\"exec\":{\"command\":[\"alive\"]}},\"volumeMounts\":[{\"name\":"
        "\"config\",\"mountPath\":\"/etc/web\"}]}],\"volumes\":[{\"name\":\"config\",\"configMap\":"
        "{\"name\":\"kube-root-ca.crt\"}}]}}",
        scheduler, number, scheduler);
}

/* ---- operations ---- */

static void create_config_map(struct world_api *api, unsigned serial)
{
    (void)serial;
    request(api, "POST", CONFIG_MAPS, config_map("created", run.config_maps++, 0));
}

static void get(struct world_api *api, unsigned serial)
{
    request(api, "GET", sim_text(CONFIG_MAPS "/created-%u", serial % OBJECTS), NULL);
}

static void list(struct world_api *api, unsigned serial)
{
    const char *path = sim_text(CONFIG_MAPS "?limit=%d", OBJECTS);
    (void)serial;
    if (json_count(json_get(request(api, "GET", path, NULL).body, "items")) != OBJECTS)
        sim_fail("the list is short");
}

static void apply(struct world_api *api, unsigned serial)
{
    send_checked(
        api, &(struct client_request){
                 .method = "PATCH",
                 .path = sim_text(CONFIG_MAPS "/applied-%u?fieldManager=load", serial % CLIENTS),
                 .content_type = "application/apply-patch+yaml",
                 .body = str_of(config_map("applied", serial % CLIENTS, serial))});
}

static void create_pod(struct world_api *api, unsigned serial)
{
    request(api, "POST", PODS, pod(serial, "nobody"));
}

static const char *all_events_have_come(void *ctx)
{
    return run.events == *(unsigned *)ctx ? NULL : "events are missing";
}

static void change_watched(struct world_api *api, unsigned serial)
{
    unsigned expected = run.events + WATCHERS;
    request(api, "POST", WATCHED, config_map("watched", serial, 0));
    task_await(PATIENCE_S, all_events_have_come, &expected);
}

static bool count_event(void *ctx, const char *type, const struct json *object)
{
    (void)ctx, (void)type, (void)object;
    run.events++;
    return true;
}

static void watch(void *path)
{
    world_watch(run.apis[1], path, 10 * PATIENCE_S, count_event, NULL);
}

static void open_watches(void)
{
    const struct json *list = request(run.apis[0], "GET", WATCHED, NULL).body;
    const char *version = json_path_cstr(list, "metadata.resourceVersion");
    for (int i = 0; i < WATCHERS; i++)
        task_start(watch, (void *)sim_text(WATCHED "?watch=1&resourceVersion=%s", version));
    task_sleep(SECOND);
}

struct poll_target {
    struct world_api *api;
    const char *path;
};

static const char *is_ready(void *ctx)
{
    const struct poll_target *t = ctx;
    const struct response r = world_request(t->api, "GET", t->path, NULL);
    return condition_is_true(r.body, "Ready") ? NULL : sim_text("%s is not Ready", t->path);
}

static const char *is_gone(void *ctx)
{
    const struct poll_target *t = ctx;
    return world_request(t->api, "GET", t->path, NULL).status == 404 ? NULL : "the pod remains";
}

/* It is created, scheduled, started, probed, stopped and deleted. */
static void run_pod(struct world_api *api, unsigned serial)
{
    struct poll_target target = {api, sim_text(PODS "/default-scheduler-%u", serial)};
    request(api, "POST", PODS, pod(serial, "default-scheduler"));
    task_await(PATIENCE_S, is_ready, &target);
    request(api, "DELETE", target.path, NULL);
    task_await(PATIENCE_S, is_gone, &target);
}

static void repeat(const struct operation *o, unsigned times);

static void create_objects(void)
{
    static const struct operation create = {.perform = create_config_map, .clients = CLIENTS};
    if (run.config_maps < OBJECTS)
        repeat(&create, OBJECTS - run.config_maps);
}

static const struct operation operations[] = {
    {"pod-life", run_pod, .times = 8, .clients = 8, .varies = true},
    {"create", create_config_map, .times = 96, .clients = CLIENTS},
    {"get", get, .times = 96, .clients = CLIENTS, .prepare = create_objects},
    {"list-item", list, .times = 1, .clients = 1, OBJECTS, create_objects},
    {"apply", apply, .times = 64, .clients = CLIENTS, .varies = true},
    {"create-pod", create_pod, .times = 64, .clients = CLIENTS},
    {"watch-event", change_watched, .times = 4, .clients = 1, WATCHERS, open_watches,
     .varies = true},
};

/* ---- measuring ---- */

static void client(void *api)
{
    while (run.serial < run.last_serial)
        run.operation->perform(api, run.serial++);
}

static void repeat(const struct operation *o, unsigned times)
{
    struct task *tasks[CLIENTS];
    const unsigned clients = o->clients;
    run.operation = o;
    run.last_serial = run.serial + times;
    for (unsigned i = 0; i < clients; i++)
        tasks[i] = task_start(client, run.apis[i]);
    for (unsigned i = 0; i < clients; i++)
        task_join(tasks[i]);
}

static void measure(const struct operation *o)
{
    const int samples = o->varies || getenv("EXHAUSTIVE") ? SAMPLES : FEW_SAMPLES;
    if (o->prepare)
        o->prepare();
    repeat(o, 2 * o->clients); /* opens connections, and fills caches */
    CALLGRIND_START_INSTRUMENTATION;
    for (int i = 0; i < samples; i++) {
        const char *title = sim_text("%s %u", o->name, o->times * (o->results ?: 1));
        CALLGRIND_ZERO_STATS;
        repeat(o, o->times);
        CALLGRIND_DUMP_STATS_AT(title);
    }
}

static const char *has_kubeconfig(void *ctx)
{
    (void)ctx;
    return world_read(NODE, DATA_DIR "/admin.kubeconfig").n ? NULL : "there is no kubeconfig";
}

static void start_node(const char *program)
{
    /* With a small window, a list takes 40 % more. */
    world_init(&(struct world_options){
        .program = program, .window_bytes = 1 << 20, .call = containers_call});
    world_start(NODE, ARGV("keelson", "run", "--data", DATA_DIR, "--listen", "0.0.0.0:6443"));
    task_await(PATIENCE_S, has_kubeconfig, NULL);
    for (int i = 0; i < CLIENTS; i++)
        run.apis[i] = world_api_open(NODE, world_read(NODE, DATA_DIR "/admin.kubeconfig"), NULL);
    task_await(PATIENCE_S, is_ready, &(struct poll_target){run.apis[0], "/api/v1/nodes/node1"});
    task_sleep(10 * SECOND); /* the work of a new cluster ends */
}

static bool is_selected(char **words, const char *name)
{
    bool any = false;
    for (; *words; words++) {
        if (cstr_eq(*words, name))
            return true;
        any |= !strchr(*words, '=');
    }
    return !any;
}

int main(int argc, char **argv)
{
    sim_seed(1);
    sim.trace = (int)sim_option(argv, "trace", 0);
    if (argc < 2)
        sim_fail("usage: %s PROGRAM [OPERATION...] [trace=1]", argv[0]);
    memset(run.data, 'x', DATA_BYTES);
    start_node(argv[1]);
    for (size_t i = 0; i < sizeof operations / sizeof *operations; i++)
        if (is_selected(argv + 2, operations[i].name))
            measure(&operations[i]);
    return 0;
}
