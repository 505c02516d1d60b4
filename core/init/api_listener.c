/* See api_listener.h. */
#include "init/api_listener.h"

#include <fcntl.h>
#include <unistd.h>

#include "base/log.h"
#include "init/machine.h"
#include "kernel-glue/boot/filtered_listener.h"
#include "link/own_address.h"

static int bind_unfiltered(struct supervisor *s, struct err *err)
{
    int fd;
    const int rc = machine_bind(&s->start.listen, true, &fd, err);
    if (rc == 0)
        supervisor_give_socket(s, ROLE_SOCKET_API, fd);
    return rc;
}

int api_listener_open_to_pods(struct supervisor *s, struct err *err)
{
    const struct net_addr *at = &s->start.listen;
    struct err why = {0};
    int fd;
    if (!s->start.with_control || !s->start.with_node || own_address_is_wildcard(at) ||
        own_address_is_endpoint(at))
        return 0;
    close(s->sockets[ROLE_SOCKET_API]);
    s->sockets[ROLE_SOCKET_API] = -1;
    if (filtered_listener_open(at, &fd, &why) < 0) {
        log_warn("pods may not reach the API: %s. Give --listen a free port, or the node's address",
                 why.text);
        return bind_unfiltered(s, err);
    }
    supervisor_give_socket(s, ROLE_SOCKET_API, fd);
    const int copy = fcntl(fd, F_DUPFD_CLOEXEC, 0);
    if (copy < 0)
        return err_set_errno(err, "duplicate the API's socket");
    supervisor_give_socket(s, ROLE_SOCKET_API_FILTER, copy);
    return 0;
}
