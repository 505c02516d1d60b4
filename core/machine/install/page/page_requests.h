/* Serves the requests of the setup page. See page.h for the routes. */
#ifndef INSTALL_PAGE_PAGE_REQUESTS_H
#define INSTALL_PAGE_PAGE_REQUESTS_H

#include "controlplane/frontend/page_access.h"
#include "lib/ipc/operation.h"
#include "lib/net/http/http_server.h"
#include "machine/install/page/page_plan.h"

struct page_request;

/* The context of page_handlers. */
struct page_server {
    struct role_env *env;
    struct machine_operations operations;
    struct page_access access;
    void (*code_changed)(struct page_server *s);
    struct arena arena;
    struct json *machine; /* in the arena: the hardware as it was last listed, or NULL */
    struct page_plan plan;
    int backup_fd;                /* or -1 */
    const char *backup_source;    /* for messages */
    bool installing;              /* PID 1 has the plan */
    struct page_request *waiting; /* for the result of that, or NULL */
};

extern const struct http_server_handlers page_handlers;

/* Takes the body of OPERATION_INSTALL_HARDWARE. -E_NOMEM. */
int page_server_set_machine(struct page_server *s, const struct json *machine) MUST_CHECK;
/* Responds to /setup/install. failure: empty if it has succeeded. */
void page_server_installed(struct page_server *s, struct str failure);
/* After its HTTP server is freed. */
void page_server_done(struct page_server *s);

#endif
