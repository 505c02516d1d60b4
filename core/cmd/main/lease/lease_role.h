/*
 * The process `lease`: the appliance's host network. It configures links, addresses and routes from
 * keelson.yaml and DHCP, polls NTP servers, and reports addresses and time to PID 1.
 */
#ifndef MAIN_LEASE_LEASE_ROLE_H
#define MAIN_LEASE_LEASE_ROLE_H

#include "lib/ipc/role_env.h"

int lease_role_run(struct role_env *env, struct err *err) MUST_CHECK;

#endif
