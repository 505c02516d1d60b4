/* Collects the appliance's DNS servers and search domains, each once and as many as fit. */
#ifndef CONFIG_HOST_DNS_H
#define CONFIG_HOST_DNS_H

#include "lib/codec/json.h"
#include "lib/ipc/start_msg.h"

void host_dns_add_server(struct machine_net *net, const struct net_addr *addr);
void host_dns_add_domain(struct machine_net *net, struct str domain);
/* Those of `network:`, which may be NULL. */
void host_dns_add_configured(struct machine_net *net, const struct json *network);

#endif
