/*
 * The installer's setup steps. SETTINGS is `install` of keelson.yaml, as JSON.
 *
 *   install-select SETTINGS [keep] waits for the disks to appear and chooses one. Only reads.
 *                                  keep: any Keelson node counts as this installation
 *   install-write SETTINGS DEVICE  installs, with the keelson.yaml that is handed over
 *   install-boot DEVICE            makes the firmware boot that disk; fails if that did not work
 *                                  twice in a row
 */
#ifndef INIT_SETUP_SETUP_INSTALL_H
#define INIT_SETUP_SETUP_INSTALL_H

#include "init/setup/setup.h"

/* Fields of the result of install-select. It has a descriptor, of the disk's keelson.yaml, unless
 * the disk is installed already. */
enum {
    TAG_INSTALL_DISKS = TAG_STEP_FIRST, /* a table for the console */
    TAG_INSTALL_REFUSAL,                /* text; absent if there is a device */
    TAG_INSTALL_DEVICE,
    TAG_INSTALL_SETTINGS, /* of the steps in setup_install_config.h */
};

int setup_install_select(struct setup *s, struct err *err) MUST_CHECK;
int setup_install_write(struct setup *s, struct err *err) MUST_CHECK;
int setup_install_boot(struct setup *s, struct err *err) MUST_CHECK;

#endif
