/* The procedures of docs/operate/configuration.md and disable.md. */
#ifndef TESTS_SIM_CLUSTER_CONFIGURATION_H
#define TESTS_SIM_CLUSTER_CONFIGURATION_H

void configuration_change(void);
void configuration_disable_part(void); /* and enables it again */
void configuration_add_manifest(void);
/* Each node runs with the last configuration, and the built-in parts have their objects. */
/* For all nodes. It has succeeded once every NodeConfiguration is Applied. */
const char *configuration_apply(const char *name, const char *config);
const char *configuration_converged(void);

#endif
