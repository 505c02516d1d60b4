/* The names of all of Keelson's nftables tables. `keelson uninstall` removes these. */
#ifndef DRIVERS_RULES_TABLES_H
#define DRIVERS_RULES_TABLES_H

#define RULES_TABLE         "keelson" /* also in the bridge family */
#define RULES_TUNNEL_TABLE  "keelson-tunnels"
#define RULES_POLICY_TABLES "keelson-policy-a", "keelson-policy-b"
/* These end with the supervisor: see port_filter.h. */
#define RULES_FIREWALL_TABLE_PREFIX "keelson-firewall-"

#endif
