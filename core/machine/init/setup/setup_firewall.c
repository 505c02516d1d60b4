/* The setup step that adds the rules of `firewall:`. See machine/init/supervisor_firewall.h. */
#include <unistd.h>

#include "drivers/rules/port_filter.h"
#include "lib/ipc/disable.h"
#include "lib/port/dns_socket.h"
#include "lib/port/file.h"
#include "lib/port/ingress_identity.h"
#include "machine/config/config.h"
#include "machine/init/setup/setup_int.h"

enum { ARENA_BYTES = 8 << 20, ADDRESSES_MAX_BYTES = 1024 };

static struct net_addr address_of(const struct json *addresses, const char *key)
{
    struct net_addr at;
    return net_addr_parse(json_path_str(addresses, key), true, &at) == 0 ? at
                                                                         : (struct net_addr){0};
}

static struct net_prefix prefix_of(const struct json *addresses, const char *key)
{
    struct net_prefix p;
    return net_prefix_parse(json_path_str(addresses, key), &p) == 0 ? p : (struct net_prefix){0};
}

/* The port of a disabled part may belong to its replacement. */
static void add_node_ports(struct port_filter *f, const struct json *settings)
{
    const struct json *disabled = json_get(settings, DISABLE_KEY);
    if (!disable_has(disabled, PART_SERVICE_PROXY))
        f->health_port = (uint16_t)json_path_i64(settings, "services.health_port", 0);
    if (!disable_has(disabled, PART_INGRESS))
        f->ingress_metrics_port = INGRESS_METRICS_PORT;
    if (!disable_has(disabled, PART_DNS))
        f->dns_port = CLUSTER_DNS_SOCKET_PORT;
    if (!str_is(json_path_str(settings, "network.tunnel"), "none"))
        f->udp_tunnel_port = (uint16_t)json_path_i64(settings, "network.tunnel_port", 0);
}

int setup_firewall(struct setup *s, struct err *err)
{
    CLEANUP_ARENA struct arena a;
    char text[ADDRESSES_MAX_BYTES];
    const struct json *settings;
    struct json *addresses;
    size_t n;
    arena_init(&a, ARENA_BYTES);
    int fd, rc = file_read_fd(s->fd, text, sizeof text, &n, err);
    if (rc < 0 || (rc = json_parse(&a, str_make(text, n), NULL, &addresses, err)) < 0 ||
        (rc = config_settings(&a, s->in.settings, &settings, err)) < 0)
        return rc;
    const struct cluster_net cluster = {.pods6 = prefix_of(addresses, "pods6")};
    struct port_filter filter = {
        .sources = json_get(settings, "firewall"),
        .pods = {prefix_of(addresses, "pods"), cluster_net_pods6(&cluster, settings)},
        .api = address_of(addresses, "api"),
        .peers = address_of(addresses, "peers"),
        .kubelet = address_of(addresses, "kubelet"),
        .rescue = address_of(addresses, "rescue"),
    };
    const bool persistent = json_path_bool(addresses, "persistent", false);
    if (json_absent(filter.sources))
        return persistent ? port_filter_set_persistent(&filter, err) : 0;
    if (filter.kubelet.port)
        add_node_ports(&filter, settings);
    if ((rc = port_filter_open(&filter, &fd, err)) < 0)
        return rc;
    if (persistent && (rc = port_filter_set_persistent(&filter, err)) < 0)
        close(fd);
    else
        imsg_put_fd(s->result, fd);
    return rc;
}
