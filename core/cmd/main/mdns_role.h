/*
 * The role `mdns`: announces this control-plane node's API on its LAN (wire/mdns.h), and answers who looks
 * for one. Only while control says that the API serves (control_reach.h). No rights, no secrets: what it
 * reads comes from anybody. It uses the kernel's sockets, not lwIP in `lease`, so that hosts are found too.
 */
#ifndef MAIN_MDNS_ROLE_H
#define MAIN_MDNS_ROLE_H

#include "lib/ipc/role_env.h"

int mdns_role_run(struct role_env *env, struct err *err);

#endif
