/* Bringing AppArmor profiles into the kernel. One that is loaded already is never replaced. */
#ifndef DRIVERS_PREPARE_APPARMOR_H
#define DRIVERS_PREPARE_APPARMOR_H

#include "lib/port/container_names.h"

/* The text of APPARMOR_DEFAULT; empty on a machine without AppArmor or without apparmor_parser. */
struct str apparmor_default(void);
/* policy: text for the machine's apparmor_parser, or what `apparmor_parser -S` has compiled. */
int apparmor_load(const char *name, struct str policy, struct err *err) MUST_CHECK;

#endif
