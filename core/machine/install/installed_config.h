/* The keelson.yaml of an installed disk: the installer's without `install`, so that the node never
 * takes itself for an installer. */
#ifndef INSTALL_INSTALLED_CONFIG_H
#define INSTALL_INSTALLED_CONFIG_H

#include "lib/base/buf.h"

/* Appends it to out. Comments and layout are kept if removing whole lines is enough. */
int installed_config(struct str text, struct buf *out, struct err *err) MUST_CHECK;

#endif
