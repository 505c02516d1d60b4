/* The API server (api.c) and the controllers (controllers.c) of the simulated node. See sim.h. */
#ifndef TESTS_SIM_BOOT_API_H
#define TESTS_SIM_BOOT_API_H

#include "kube/client/client.h"
#include "tests/sim/boot/sim.h"

/* Objects are found by resource, such as "pods", and name. Namespaces and selectors are ignored.
 * The name NULL finds the only Node or NodeMachine, whose name changes in a reset. */
struct api_change {
    struct api_change *previous;
    const char *resource, *name;
    struct str object;
    int revision;
    bool is_deletion, is_outdated;
};

/* api.c */
struct client *api_connect(struct loop *loop);
struct arena *api_arena(void);           /* of the trees below; cleared before each request */
struct json *api_parse(struct str text); /* NULL if it is empty */
struct str api_text(const char *resource, const char *name);  /* empty: there is no such object */
struct json *api_get(const char *resource, const char *name); /* NULL: likewise */
void api_put(const char *resource, struct json *object);
void api_delete(const char *resource, const char *name);

/* controllers.c */
void controllers_respond(const char *resource, struct json *object); /* to a write of the node */
void controllers_renew_verdict(void);
struct json *controllers_layers(void); /* of the NodeConfigurations */

#endif
