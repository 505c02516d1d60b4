/* See api_listener.h. */
#include "machine/init/api_listener.h"

#include <fcntl.h>
#include <unistd.h>

#include "kernel-glue/boot/filtered_listener.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/ipc/own_address.h"
#include "lib/port/file.h"
#include "machine/init/machine.h"

static int bind_unfiltered(struct supervisor *s, struct err *err)
{
    int fd;
    const int rc = machine_bind(&s->start.listen, true, &fd, err);
    if (rc == 0)
        supervisor_give_socket(s, ROLE_SOCKET_API, fd);
    return rc;
}

static void share_port(const char *marker, uint16_t port)
{
    struct err err = {0};
    log_warn("pods cannot reach the API unless a proxy forwards port %u of the node IP to it: that "
             "port is left to another program. To change that, free the port or give --listen "
             "another, remove %s, and restart",
             port, marker);
    if (!file_exists(FILE_HERE, marker) &&
        file_write_atomic(FILE_HERE, marker, STR(""), 0644, &err) < 0)
        log_warn("the next start may take port %u from that program: %s", port, err.text);
}

int api_listener_open_to_pods(struct supervisor *s, struct err *err)
{
    const struct net_addr *at = &s->start.listen;
    struct err why = {0};
    char marker[START_PATH + sizeof API_PORT_SHARED_FILE];
    int fd;
    if (!s->start.with_control || !s->start.with_node || own_address_is_wildcard(at) ||
        own_address_is_endpoint(at))
        return 0;
    STR_MUST_FORMAT(marker, sizeof marker, "%s/" API_PORT_SHARED_FILE, s->start.data_dir);
    if (file_exists(FILE_HERE, marker)) {
        share_port(marker, at->port);
        return 0;
    }
    close(s->sockets[ROLE_SOCKET_API]);
    s->sockets[ROLE_SOCKET_API] = -1;
    const int rc = filtered_listener_open(at, &fd, &why);
    if (rc == -E_CONFLICT)
        share_port(marker, at->port);
    else if (rc < 0)
        log_warn("pods may not reach the API: %s. Give --listen the node's address", why.text);
    if (rc < 0)
        return bind_unfiltered(s, err);
    supervisor_give_socket(s, ROLE_SOCKET_API, fd);
    const int copy = fcntl(fd, F_DUPFD_CLOEXEC, 0);
    if (copy < 0)
        return err_set_errno(err, "duplicate the API's socket");
    supervisor_give_socket(s, ROLE_SOCKET_API_FILTER, copy);
    return 0;
}
