/* See owner.h. */
#include "tests/sim/cluster/owner.h"

#include <stdio.h>

#include "lib/base/assert.h"
#include "lib/codec/json_format.h"
#include "tests/sim/cluster/machines.h"

enum { WAIT_S = 720, MAX_POLL_S = 10, AVOID_S = 15, COMMAND_S = 120, MAX_WORDS = 24 };

static struct world_api *clients[MACHINES];
static int64_t avoided_until_ns[MACHINES];

/* For the reader of a trace. */
static void print_objects(void)
{
    static const char *const paths[] = {"/api/v1/nodes",
                                        "/api/v1/pods",
                                        "/api/v1/persistentvolumes",
                                        "/api/v1/persistentvolumeclaims",
                                        "/api/v1/events",
                                        "/apis/coordination.k8s.io/v1/leases",
                                        MACHINE_API "/members",
                                        MACHINE_API "/nodemachines"};
    for (size_t i = 0; i < COUNT(paths); i++)
        printf("%s " STR_FMT "\n", paths[i], STR_ARG(owner_request("GET", paths[i], NULL).text));
}

bool owner_waits(int64_t since_ns, const char *where, const char *reason)
{
    const int64_t waited_ns = sim.now_ns - since_ns;
    if (!reason)
        return false;
    if (waited_ns > WAIT_S * SECOND) {
        if (sim.trace)
            print_objects();
        sim_fail("%s does not finish: %s", where, reason);
    }
    sim_trace("%s waits: %s", where, reason);
    task_sleep(waited_ns / 4 < MAX_POLL_S * SECOND ? 200 * MS + waited_ns / 4
                                                   : MAX_POLL_S * SECOND);
    return true;
}

void owner_lock(bool *lock)
{
    while (*lock)
        task_sleep(100 * MS);
    *lock = true;
}

int64_t owner_draw_delay_ns(int64_t max_ms)
{
    return (int64_t)sim_below((uint64_t)(max_ms * MS) >> sim_below(10));
}

void owner_pause(int64_t max_ms)
{
    task_sleep(owner_draw_delay_ns(max_ms));
}

const char *owner_new_name(const char *prefix)
{
    static int serial;
    return sim_text("%s-%d", prefix, ++serial);
}

void owner_connect(void)
{
    for (int i = 0; i < MACHINES; i++) {
        if (clients[i])
            world_api_close(clients[i]);
        clients[i] = world_api_open(i, world_read(WORKSTATION, KUBECONFIG), NULL);
    }
}

struct world_api *owner_api(int machine)
{
    return clients[machine];
}

int owner_server(void)
{
    int best = -1;
    uint64_t best_score = 0;
    EACH_MEMBER (m) {
        const bool promising = world_powered(m->id) && sim.now_ns >= avoided_until_ns[m->id];
        const uint64_t score = 1 + prng_below(&sim.entropy, 1000) + (promising ? 1000 : 0);
        if (score > best_score) {
            best_score = score;
            best = m->id;
        }
    }
    ASSERT(best >= 0);
    return best;
}

static struct response send_request(const char *method, const char *path, const char *type,
                                    const char *body)
{
    const int server = owner_server();
    const struct client_request request = {.method = method,
                                           .path = path,
                                           .content_type = type,
                                           .body = str_of(body),
                                           .timeout_ms = 5000};
    const struct response r = world_send(clients[server], &request);
    if (!r.status || r.status >= 500)
        avoided_until_ns[server] = sim.now_ns + AVOID_S * SECOND;
    if (!cstr_eq(method, "GET"))
        sim_trace("%s %s at node%d: %d", method, path, server + 1, r.status);
    return r;
}

struct response owner_request(const char *method, const char *path, const char *body)
{
    return send_request(method, path, NULL, body);
}

const char *owner_failure(const char *what, struct response r)
{
    return r.status / 100 == 2 ? NULL : sim_text("%s: %d %s", what, r.status, r.message);
}

const char *owner_get(const char *path, const struct json **ret_object)
{
    const struct response r = owner_request("GET", path, NULL);
    *ret_object = r.body;
    return owner_failure(path, r);
}

const char *owner_list(const char *path, const struct json **ret_items)
{
    const char *reason = owner_get(path, ret_items);
    *ret_items = json_get(*ret_items, "items");
    return reason;
}

const char *owner_apply(const char *path, const char *yaml)
{
    return owner_failure(path,
                         send_request("PATCH", sim_text("%s?fieldManager=owner&force=true", path),
                                      "application/apply-patch+yaml", yaml));
}

const char *owner_patch(const char *path, const char *json)
{
    return owner_failure(path, send_request("PATCH", path, "application/merge-patch+json", json));
}

const char *owner_delete_object(const char *path, const struct json *object)
{
    const char *options = json_format_arena(&sim.arena, "{\"preconditions\":{\"uid\":\"%s\"}}",
                                            json_path_cstr(object, "metadata.uid"));
    return is_deleting(object) ? NULL : owner_failure(path, owner_request("DELETE", path, options));
}

const char *owner_delete(const char *path)
{
    const struct response r = owner_request("GET", path, NULL);
    return r.status == 404 ? NULL : owner_failure(path, r) ?: owner_delete_object(path, r.body);
}

const char *owner_is_gone(const char *path)
{
    const struct response r = owner_request("GET", path, NULL);
    return r.status == 404 ? NULL : owner_failure(path, r) ?: sim_text("%s still exists", path);
}

const char *owner_run_at(int server, const char *words, const char **ret_output)
{
    const char *argv[MAX_WORDS + 1] = {0};
    struct str word,
        rest = str_of(sim_text("keelson %s --kubeconfig " KUBECONFIG " --server https://%s", words,
                               machine_endpoint(&machines[server])));
    for (size_t i = 0; str_split(&rest, ' ', &word); i++) {
        ASSERT(i < MAX_WORDS);
        argv[i] = sim_text(STR_FMT, STR_ARG(word));
    }
    sim_trace("keelson %s, at node%d", words, server + 1);
    const struct command_result r = world_run(WORKSTATION, argv, NULL, COMMAND_S);
    if (ret_output)
        *ret_output = r.out;
    if (r.status == 0)
        return NULL;
    avoided_until_ns[server] = sim.now_ns + AVOID_S * SECOND;
    return sim_text("keelson %s: status %d at node%d: %s%s", words, r.status, server + 1, r.err,
                    r.out);
}

const char *owner_run(const char *words)
{
    return owner_run_at(owner_server(), words, NULL);
}

const char *name_of(const struct json *object)
{
    return json_path_cstr(object, "metadata.name");
}

const char *namespace_of(const struct json *object)
{
    return json_path_cstr(object, "metadata.namespace");
}

bool is_deleting(const struct json *object)
{
    return json_path(object, "metadata.deletionTimestamp") != NULL;
}
