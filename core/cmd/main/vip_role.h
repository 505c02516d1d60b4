/*
 * The role `vip`: gives this node the virtual address of keelson.yaml while its replica leads, and takes it
 * back when control says otherwise, falls silent or is gone (wire/vip.h decides). May change addresses and
 * send frames, reads nothing but who has that address.
 */
#ifndef MAIN_VIP_ROLE_H
#define MAIN_VIP_ROLE_H

#include "lib/ipc/role_env.h"

int vip_role_run(struct role_env *env, struct err *err);

#endif
