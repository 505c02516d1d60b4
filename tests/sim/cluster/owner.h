/*
 * How the cluster's owner reaches it from the workstation: API requests and commands.
 *
 * Throughout this folder, a function that can fail for the time being returns NULL for success, or
 * else the reason. UNTIL repeats it, as an owner would.
 */
#ifndef TESTS_SIM_CLUSTER_OWNER_H
#define TESTS_SIM_CLUSTER_OWNER_H

#include "tests/sim/world/api.h"

#define KUBECONFIG      "/tmp/admin.kubeconfig"
#define MACHINE_VERSION "machine.keelson.dev/v1alpha1"
#define MACHINE_API     "/apis/" MACHINE_VERSION
#define CORE_API        "/api/v1/namespaces/default"
#define APPS_API        "/apis/apps/v1/namespaces/default"

#define COUNT(array) (sizeof(array) / sizeof(array)[0])
#define DRAW(array)  ((array)[sim_below(COUNT(array))])
#define JSON_EACH(item, list) \
    for (const struct json *item = json_first(list); item; item = item->next)

/* Fails the run if there is still a reason after 12 minutes, which is longer than any fault. */
#define UNTIL(reason)                                                                       \
    for (const int64_t since_ns = sim.now_ns; owner_waits(since_ns, __func__, (reason));) { \
    }
bool owner_waits(int64_t since_ns, const char *where, const char *reason);

/* For procedures that the manual tells an owner not to overlap. */
void owner_lock(bool *lock);
/* Up to max_ms, with each order of magnitude equally likely. */
int64_t owner_draw_delay_ns(int64_t max_ms);
void owner_pause(int64_t max_ms); /* for such a delay */
const char *owner_new_name(const char *prefix);

void owner_connect(void); /* after each change of KUBECONFIG */
struct world_api *owner_api(int machine);
int owner_server(void); /* a control plane node; if possible, one that has not just failed */

struct response owner_request(const char *method, const char *path, const char *body);
const char *owner_failure(const char *what, struct response r);
const char *owner_get(const char *path, const struct json **ret_object);
const char *owner_list(const char *path, const struct json **ret_items);
const char *owner_apply(const char *path, const char *yaml); /* server-side */
const char *owner_patch(const char *path, const char *json);
/* By its UID, so that a request that is delivered late cannot delete a successor. */
const char *owner_delete_object(const char *path, const struct json *object);
const char *owner_delete(const char *path); /* also succeeds if there is no such object */
const char *owner_is_gone(const char *path);

/* Runs `keelson WORDS`, which are separated by spaces. ret_output may be NULL. */
const char *owner_run_at(int server, const char *words, const char **ret_output);
const char *owner_run(const char *words);

const char *name_of(const struct json *object);
const char *namespace_of(const struct json *object);
bool is_deleting(const struct json *object);

#endif
