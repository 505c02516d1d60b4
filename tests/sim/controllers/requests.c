/* See requests.h. */
#include "tests/sim/controllers/requests.h"

#include <stdlib.h>

#include "lib/base/limits.h"
#include "lib/codec/yaml/yaml.h"

enum { TIMEOUT_MS = 4000 };

struct response request_at(int server, const char *method, const char *path, const char *yaml)
{
    struct client_request r = {.method = method, .path = path, .timeout_ms = TIMEOUT_MS};
    CLEANUP_BUF struct buf body;
    struct json *tree;
    struct err err = {0};
    buf_init(&body, LIMIT_BODY_BYTES);
    if (yaml_parse(&sim.arena, str_of(yaml), NULL, &tree, NULL, &err) < 0)
        sim_fail("the scenario's request for %s: %s", path, err.text);
    if (yaml[0])
        json_write(&body, tree);
    r.body = buf_str(&body);
    if (cstr_eq(method, "PATCH"))
        r.content_type =
            yaml[0] == '[' ? "application/json-patch+json" : "application/merge-patch+json";
    const struct response response = world_send(owner_api(server), &r);
    sim_trace("%s %s %.80s at node%d: %d %s", method, path, yaml, server + 1, response.status,
              response.message);
    return response;
}

struct response request(const char *method, const char *path, const char *yaml)
{
    return request_at(owner_server(), method, path, yaml);
}

static const char *create(const char *path, const char *yaml)
{
    const struct response r = request("POST", path, yaml);
    return r.status == 409 ? NULL : owner_failure(path, r);
}

void request_create(const char *path, const char *yaml)
{
    UNTIL(create(path, yaml));
}

/* A member whose clock is wrong responds with 401. */
bool response_is_final(struct response r)
{
    return r.status && r.status < 500 && r.status != 401 && r.status != 429 &&
           !cstr_eq(json_path_cstr(r.body, "reason"), "Conflict");
}

int64_t revision_of(const struct json *object)
{
    return atoll(json_path_cstr(object, "metadata.resourceVersion"));
}

static const char *read_leader(struct machine **ret_leader)
{
    const struct json *members;
    const char *reason = owner_list(MACHINE_API "/members", &members);
    JSON_EACH (member, members)
        EACH_MEMBER (m)
            if (cstr_eq(json_path_cstr(member, "status.role"), "Leader") &&
                cstr_eq(name_of(member), m->name)) {
                *ret_leader = m;
                return NULL;
            }
    return reason ?: "no Member is the leader";
}

struct machine *find_leader(void)
{
    struct machine *leader = NULL;
    UNTIL(read_leader(&leader));
    return leader;
}
