/* API requests whose bodies are written as YAML. A PATCH is a JSON patch if its body is a list,
 * and otherwise a merge patch. All of these block. */
#ifndef TESTS_SIM_CONTROLLERS_REQUESTS_H
#define TESTS_SIM_CONTROLLERS_REQUESTS_H

#include "tests/sim/cluster/machines.h"

struct response request_at(int server, const char *method, const char *path, const char *yaml);
struct response request(const char *method, const char *path, const char *yaml); /* at any member */
void request_create(const char *path, const char *yaml); /* until it exists */

/* False: a fault may explain the response, and a write may still take effect. */
bool response_is_final(struct response r);
int64_t revision_of(const struct json *object);
struct machine *find_leader(void); /* waits for one */

#endif
