/* The setup steps that give a guest its first keelson.yaml (machine/install/nocloud.h). */
#ifndef INIT_SETUP_SETUP_NOCLOUD_H
#define INIT_SETUP_SETUP_NOCLOUD_H

#include "machine/init/setup/setup.h"

/* A link to the volume. It stays until the next boot, so that a node does not start with defaults
 * while an invalid volume is being exchanged. */
#define DEVICE_NOCLOUD "/dev/keelson/cidata"

/* For the step that has found no keelson.yaml: creates the link if the disk has never been in use
 * and there is a volume. */
int setup_nocloud_find(struct err *err) MUST_CHECK;
int setup_nocloud_read(struct setup *s, struct err *err) MUST_CHECK;
int setup_nocloud_write(struct setup *s, struct err *err) MUST_CHECK;

#endif
