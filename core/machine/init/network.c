/* See network.h. */
#include "machine/init/network.h"

#include <unistd.h>

#include "drivers/host/host_paths.h"
#include "kernel-glue/abi/mount.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/port/confinement.h"
#include "lib/port/file.h"
#include "machine/init/machine.h"

#define LEASE_MOUNT CONFINEMENT_LATE_DIRECTORY "/state"

static void write_resolv_conf(const struct machine_net *net)
{
    char text[MACHINE_MAX_RESOLVERS * (NET_ADDR_TEXT + 16) + MACHINE_SEARCH + 16];
    char addr[NET_ADDR_TEXT];
    struct err err = {0};
    text[0] = 0;
    for (size_t r = 0; r < net->resolver_count; r++)
        STR_MUST_FIT(str_append(text, sizeof text, "nameserver %s\n",
                                net_addr_format(&net->resolvers[r], false, addr)));
    if (net->search[0])
        STR_MUST_FIT(str_append(text, sizeof text, "search %s\n", net->search));
    if (host_paths_set_resolv_conf(str_of(text), &err) < 0)
        log_warn("%s", err.text);
}

void init_network_set(struct supervisor *s, const struct machine_net *net)
{
    write_resolv_conf(net);
    supervisor_set_net(s, net);
}

/* The same directory below a path where a `lease` that already runs has rights. */
static int mount_for_lease(int dir_fd, int *ret_fd, struct err *err)
{
    int target_fd, mount_fd = -1;
    int rc = file_open_dir(FILE_HERE, LEASE_MOUNT, &target_fd, err);
    if (rc < 0)
        return rc;
    if (mount_clone(dir_fd, false, &mount_fd) < 0 ||
        mount_set(mount_fd, 0, 0, MOUNT_PRIVATE, false) < 0 ||
        mount_attach(mount_fd, target_fd) < 0)
        rc = err_set_errno(err, "mount " LEASE_MOUNT);
    close(target_fd);
    if (mount_fd >= 0)
        close(mount_fd);
    return rc < 0 ? rc : file_open_dir(FILE_HERE, LEASE_MOUNT, ret_fd, err);
}

static void give_directory_to_lease(struct supervisor *s, int dir_fd)
{
    unsigned char buffer[64];
    struct imsg_out m;
    struct err err = {0};
    int fd = -1;
    if (mount_for_lease(dir_fd, &fd, &err) < 0) {
        log_err("DHCP leases are not saved: %s", err.text);
        return;
    }
    imsg_begin(&m, buffer, sizeof buffer, MSG_STATE_DIR, 0);
    imsg_put_fd(&m, fd);
    supervisor_send(s, ROLE_LEASE, &m);
    close(fd);
}

void init_network_state_mounted(struct supervisor *s)
{
    const struct supervised *lease = &s->roles[ROLE_LEASE];
    if (lease->pid && lease->dir_fd >= 0)
        give_directory_to_lease(s, lease->dir_fd);
}

void init_network_name_changed(struct supervisor *s)
{
    unsigned char buffer[START_NAME + 64];
    struct imsg_out m;
    imsg_begin(&m, buffer, sizeof buffer, MSG_NODE_NAME, 0);
    imsg_put_cstr(&m, TAG_NODE_NAME, s->start.node_name);
    if (s->roles[ROLE_LEASE].pid)
        supervisor_send(s, ROLE_LEASE, &m);
}

void init_network_start(void)
{
    /* Held so that the kernel sends no ICMP errors for the DHCP packets that lwIP reads. */
    const struct net_addr dhcp_client = {.family = 4, .port = 68};
    struct err err = {0};
    int fd;
    if (file_make_dir(FILE_HERE, LEASE_MOUNT, 0755, (uid_t)-1, &fd, &err) < 0)
        log_warn("%s", err.text);
    else
        close(fd);
    write_resolv_conf(&(struct machine_net){0});
    if (machine_hold(&dhcp_client, &err) < 0)
        log_warn("%s", err.text);
}
