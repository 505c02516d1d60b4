/* The names of all of Keelson's nftables tables. `keelson uninstall` removes these. */
#ifndef DRIVERS_RULES_TABLES_H
#define DRIVERS_RULES_TABLES_H

#define RULES_TABLE         "keelson" /* also in the bridge family */
#define RULES_TUNNEL_TABLE  "keelson-tunnels"
#define RULES_REPLICA_TABLE "keelson-replicas"
#define RULES_POLICY_TABLES "keelson-policy-a", "keelson-policy-b"
/* See port_filter.h. Only the second outlasts the supervisor. */
#define RULES_FIREWALL_TABLE_PREFIX "keelson-firewall-"
#define RULES_FIREWALL_TUNNEL_TABLE "keelson-firewall-tunnels"

#endif
