/*
 * The setup steps that obtain keelson.yaml for an installer in memory. Both parse it without any
 * rights, and respond with its descriptor and TAG_INSTALL_SETTINGS (setup_install.h).
 *
 *   install-find [keep]   reads it from the ISO. If there is none, the result is empty or, with
 *                         `keep`, has the TAG_INSTALL_DEVICE of any disk with Keelson on it
 *   install-fetch         downloads it from the URL of the kernel's command line, or else of DHCP
 */
#ifndef INIT_SETUP_SETUP_INSTALL_CONFIG_H
#define INIT_SETUP_SETUP_INSTALL_CONFIG_H

#include "init/setup/setup.h"

int setup_install_find(struct setup *s, struct err *err) MUST_CHECK;
int setup_install_fetch(struct setup *s, struct err *err) MUST_CHECK;

#endif
